"""The job that saves binary logs on a host, from ``config init`` to the restore on another host."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from local_servers import mariadb_11_8
from office import until

from hasteward_sql.mysql.collect.log_settings import expiry_of, own_domain_line
from hasteward_sql.mysql.recovery.log_checks import expiry_checks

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


SECONDS, NEEDED = "binlog_expire_logs_seconds", "slave_connections_needed_for_purge"


@pytest.mark.parametrize(
    ("variables", "advice"),
    [
        ({SECONDS: "864000"}, []),
        ({SECONDS: "0"}, [f"{SECONDS}=259200"]),
        ({"expire_logs_days": "0"}, ["expire_logs_days=3"]),
        ({SECONDS: "0", NEEDED: "1"}, [f"{SECONDS}=259200, loose_{NEEDED}=0"]),
        ({SECONDS: "864000", NEEDED: "1", "Slaves_connected": "1"}, []),
        ({SECONDS: "864000", NEEDED: "2", "Slaves_connected": "1"}, [f"loose_{NEEDED}=0"]),
        ({SECONDS: "0", NEEDED: "0", "max_binlog_total_size": "1073741824"}, []),
        ({SECONDS: "60", NEEDED: "1"}, [f"loose_{NEEDED}=0", f"{SECONDS}=259200"]),
        ({SECONDS: "864000", "binlog_expire_logs_auto_purge": "OFF"}, ["binlog_expire_logs_auto_purge=ON"]),
    ],
)
def test_only_the_settings_that_a_purge_lacks_are_advised(
    variables: dict[str, str], advice: list[str]
) -> None:
    checks = expiry_checks(variables, timedelta(hours=1), "my.cnf")
    assert [check.remedy for check in checks] == [f"set {lines} in my.cnf" for lines in advice]


@pytest.mark.parametrize(
    ("own", "shared", "line"),
    [("0", "0", "gtid_domain_id=1"), ("1", "1", "gtid_domain_id=2"), ("0", "7", "")],
)
def test_local_writes_get_a_domain_that_is_not_galeras(own: str, shared: str, line: str) -> None:
    assert own_domain_line({"gtid_domain_id": own, "wsrep_gtid_domain_id": shared}) == line


def advised_options(text: str) -> list[str]:
    """Return what the text advises for the option file, as options of the server."""
    lists = re.findall(r"\bset ([\w=, ]+?) in the server's option file", text)
    return [f"--{line}" for lines in lists for line in lines.split(", ")]


@pytest.mark.servers
@pytest.mark.timeout(600)
@pytest.mark.parametrize("release", ["11.8", pytest.param("10.11", marks=pytest.mark.long)])
def test_a_server_that_is_set_up_as_advised_purges_its_logs(release: str) -> None:
    with ExitStack() as stack:
        if release == "11.8":
            stack.enter_context(mariadb_11_8())
        site = stack.enter_context(logged_site())
        assert "warning: the server never purges its binary logs" in log_checks(site, "[jobs.backup]\n")

        site.restart()
        options = advised_options(log_checks(site, LOG_JOB))
        assert f"--loose_{NEEDED}=0" in options
        site.restart(*options)
        assert "warning" not in log_checks(site, LOG_JOB)

        (first,) = site.sql("SHOW BINARY LOGS").splitlines()
        site.sql(f"DROP DATABASE b; FLUSH LOGS; SET GLOBAL {SECONDS} = 1")
        deadline = time.monotonic() + 60
        while first.split()[0] in site.sql("DO SLEEP(0.5); FLUSH LOGS; SHOW BINARY LOGS"):
            assert time.monotonic() < deadline


#: what Amazon RDS has in the schema mysql
RDS = """USE mysql; CREATE TABLE rds_configuration (name TEXT, value TEXT, description TEXT);
INSERT INTO rds_configuration VALUES ('source delay', 0, ''), ('binlog retention hours', NULL, '');
CREATE PROCEDURE rds_show_configuration() SELECT * FROM rds_configuration;
CREATE PROCEDURE rds_set_configuration(n TEXT, v INT) UPDATE rds_configuration SET value = v WHERE name = n"""


@pytest.mark.servers
@pytest.mark.timeout(600)
def test_amazon_rds_is_asked_for_its_retention_and_gets_no_advice_for_an_option_file(tmp_path: Path) -> None:
    basedir = tmp_path / "rdsdbbin" / "mariadb-10.11.9.R1"
    basedir.mkdir(parents=True)
    (basedir / "share").symlink_to("/usr/share")
    with logged_site(f"--basedir={basedir}") as site:
        site.sql(RDS)
        text = log_checks(site, LOG_JOB)
        assert "warning: 'binlog retention hours' is NULL" in text
        assert "set binlog_format=ROW in the parameter group" in text
        assert not re.search("option file|expir", text)

        (call,) = re.findall(r"CALL .*", text)
        site.sql(call)
        assert "retention" not in log_checks(site, LOG_JOB)

        site.sql("REVOKE EXECUTE ON *.* FROM root@localhost")
        site.sql("DELETE FROM mysql.procs_priv; FLUSH PRIVILEGES")
        assert "skipped: it is unknown how long Amazon RDS keeps binary logs" in log_checks(site, LOG_JOB)

        site.restart(f"--basedir={basedir}")
        text = log_checks(site, LOG_JOB)
        assert ("turn on the automated backups of RDS" in text, call in text) == (True, True)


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
        assert "warning: binlog_format is MIXED" in text

        site.sql("SET GLOBAL binlog_expire_logs_seconds = 3600, sync_binlog = 1, binlog_format = ROW")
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
        # The configuration has no prefix, so the host's own programs must be MySQL's.
        assert isinstance(site.server, MySQL)
        site.tool.environment["PATH"] = f"{site.server.path}:{site.tool.environment['PATH']}"
        assert not re.search("binlog_lock|problem", log_checks(site, LOG_JOB))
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
