"""The job that saves binary logs on a host, from ``config init`` to the restore on another host."""

from __future__ import annotations

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Any

import pytest
from office import until

from hasteward_sql.mysql.recovery.log_checks import expiry_of

from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site
from tests.engines.sql.mysql.support.mysql_kit import MySQL, needs_mysql

LOG_JOB = '[jobs.logs]\ncommand = "backup"\nmethod = "logs"\nschedule = "* * * * *"\n'
LOG_TIMER = ("run", "--due", "--quiet", "--log-jobs", "only")


def configure(site: LoggedSite, text: str) -> tuple[str, str]:
    """Write a file with the site's cluster, whose table `text` continues. Return the flags that name it."""
    file = site.tool.folder / "config.toml"
    values = {
        "engine": "standalone",
        "namespace": "here",
        "via": "",
        "db_host": str(site.server.socket),
        "db_type": "mysql" if isinstance(site.server, MySQL) else "mariadb",
        "secret_file": str(site.tool.folder / "word"),
    }
    table = "".join(f"{key} = {json.dumps(value)}\n" for key, value in values.items())
    file.write_text(f"[clusters.{site.name}]\n{table}{text}")
    return "--config", str(file)


def log_checks(site: LoggedSite, text: str) -> str:
    """Return doctor's checks of the logs with this configuration, one on each line."""
    done = site.tool("doctor", *configure(site, text), "--output", "json")
    checks: list[dict[str, Any]] = json.loads(done.stdout)["data"]["checks"]
    lines = [
        f"{check['state']}: {check['text']}; {check['next']}" for check in checks if check["name"] == "logs"
    ]
    return "\n".join(lines).replace(f"standalone/here/{site.name}: ", "")


def is_running(site: LoggedSite, condition: str) -> Callable[[], str]:
    query = f"SELECT id FROM information_schema.processlist WHERE {condition}"  # noqa: S608 - the test's own
    return lambda: site.sql(query)


@pytest.mark.parametrize(
    ("variables", "expiry"),
    [
        ({"binlog_expire_logs_seconds": "0", "expire_logs_days": "0.000000"}, None),
        ({"binlog_expire_logs_seconds": "600", "expire_logs_days": "0"}, timedelta(minutes=10)),
        ({"expire_logs_days": "2"}, timedelta(days=2)),
        ({"binlog_expire_logs_seconds": "600", "binlog_expire_logs_auto_purge": "OFF"}, None),
    ],
)
def test_the_expiry_is_read_from_either_variable(variables: dict[str, str], expiry: timedelta | None) -> None:
    assert expiry_of(variables) == expiry


@pytest.mark.servers
@pytest.mark.timeout(600)
def test_logs_are_saved_while_a_backup_is_held_up_and_bring_a_lost_host_back() -> None:
    with logged_site() as site, ThreadPoolExecutor(1) as pool:
        config = configure(site, f"[jobs.backup]\n{LOG_JOB}")
        site.tool.said("run", "backup", *config)
        holder = pool.submit(site.server.sql, "LOCK TABLES b.t WRITE; SELECT SLEEP(500)")
        sleeper = is_running(site, "info = 'SELECT SLEEP(500)'")
        while not sleeper():
            assert not holder.done()
        with site.tool.start("run", "backup", *config) as backup:
            try:
                until(is_running(site, "state LIKE 'Waiting for table%'"), backup)
                site.sql("INSERT INTO a.t VALUES (2, '')")
                assert site.tool.said(*LOG_TIMER, *config) == ""
                assert backup.poll() is None
            finally:
                backup.terminate()
                backup.communicate()
                site.sql(f"KILL QUERY {sleeper()}")
                holder.exception()

        site.replace_server()
        new_config = site.tool.folder / "new" / "config.toml"
        adopt = ("config", "init", "--original-is-gone", "--yes", "--config", str(new_config))
        text = site.tool.said(*adopt)
        assert text.count("\nnext: ") == 2, text
        restore, timer = (
            line.removeprefix("next: ") for line in text.splitlines() if line.startswith("next: ")
        )
        assert ("--at latest" in restore, "timer install" in timer) == (True, True)
        assert 'method = "logs"' in new_config.read_text()
        done = site.tool.shell(f"{restore} --yes")
        assert done.returncode == 0, done.stdout
        assert site.numbers() == "1,2"


@pytest.mark.servers
@pytest.mark.timeout(600)
def test_doctor_names_what_the_log_job_lacks() -> None:
    with logged_site("--binlog-expire-logs-seconds=600") as site:
        assert log_checks(site, "[jobs.backup]\n").startswith("ok: the server writes logs, but no job saves")

        text = log_checks(site, f'exclude_database = ["b"]\n{LOG_JOB}')
        assert "problem: job logs cannot save the logs: the backups leave out b" in text
        assert "logs_may_contain = ['b']" in text
        assert "warning: binary logs expire after 600 seconds" in text
        assert "ok: sync_binlog is 0" in text

        site.sql("SET GLOBAL binlog_expire_logs_seconds = 0, sync_binlog = 1")
        site.tool.said("run", *configure(site, f"[jobs.backup]\n{LOG_JOB}"))
        (line,) = log_checks(site, LOG_JOB).splitlines()
        assert line.startswith("ok: the logs are saved up to 20")

        site.restart()
        assert "problem: job logs cannot save the logs: the server writes no binary log" in log_checks(
            site, LOG_JOB
        )


@pytest.mark.long
@pytest.mark.servers
@pytest.mark.timeout(600)
@needs_mysql
def test_doctor_asks_a_busy_mysql_for_binlog_lock() -> None:
    with logged_site(mysql=True) as site, ThreadPoolExecutor(1) as pool:
        assert "binlog_lock" not in log_checks(site, LOG_JOB)
        write = "UPDATE a.t SET x = UUID(); DO SLEEP(0.1)"
        loop = f"WHILE NOT EXISTS (SELECT 1 FROM b.t WHERE n = 0) DO {write}; END WHILE"  # noqa: S608 - the test's own
        site.sql(f"DELIMITER //\nCREATE PROCEDURE a.churn() {loop}//")
        writer = pool.submit(site.server.sql, "CALL a.churn()")
        try:
            assert "warning: the server is busy, so without binlog_lock" in log_checks(site, LOG_JOB)
            assert "warning" not in log_checks(site, f"binlog_lock = true\n{LOG_JOB}")
        finally:
            site.sql("INSERT INTO b.t VALUES (0, '')")
            writer.result()
