"""Point-in-time recovery on a real MySQL. HASTEWARD_MYSQL chooses another release than 8.4."""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import signal
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from local_servers import free_port
from own_machine import Machine

from tests.engines.sql.mysql.support.binlog_kit import (
    CONTENT,
    LOGGING,
    LoggedSite,
    logged_site,
    moment,
    stamp,
)
from tests.engines.sql.mysql.support.mysql_kit import PROGRAMS, needs_mysql
from tests.engines.standalone.support.standalone_kit import PASSWORD

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600), needs_mysql]
GTIDS = ("--gtid-mode=ON", "--enforce-gtid-consistency")
WORK = """USE a; SET sql_generate_invisible_primary_key = ON;
CREATE TABLE docs (j JSON, k JSON, d DECIMAL(9, 2), at TIMESTAMP(3) DEFAULT NOW(3), tags JSON,
  KEY ((CAST(tags AS UNSIGNED ARRAY))));
INSERT INTO docs (j, d) WITH RECURSIVE s (n) AS (SELECT 1 UNION SELECT n + 1 FROM s WHERE n < 900)
  SELECT JSON_OBJECT('n', n, 'text', REPEAT('canary', 300)), n FROM s;
SET binlog_row_value_options = PARTIAL_JSON; UPDATE docs SET j = JSON_SET(j, '$.n', 0) WHERE d <= 700;
FLUSH BINARY LOGS; SET binlog_transaction_compression = ON; DELETE FROM docs WHERE d > 100;
SET sql_generate_invisible_primary_key = OFF; CREATE TABLE copy SELECT d FROM docs;
CREATE TABLE latin (d INT COMMENT ' START TRANSACTION') CHARSET latin1 SELECT n AS d FROM t;
CREATE USER app IDENTIFIED BY 'x'; GRANT SELECT ON a.* TO app; DROP USER app;
CREATE TRIGGER twice BEFORE INSERT ON copy FOR EACH ROW SET NEW.d = NEW.d * 2; INSERT INTO copy VALUES (1);
XA START 'x'; INSERT INTO t VALUES (2, UUID()); XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x';
CREATE TABLE child (n INT, FOREIGN KEY (n) REFERENCES t (n) ON DELETE CASCADE);
INSERT INTO child VALUES (1), (2); DELETE FROM t WHERE n = 1;
XA START 'y', 'z'; INSERT INTO t VALUES (3, ''); XA END 'y', 'z'; XA PREPARE 'y', 'z'"""
ROWS = "SELECT my_row_id, CRC32(j), d, at FROM a.docs; TABLE a.copy; TABLE a.t; TABLE a.child; TABLE a.latin"


@pytest.fixture(scope="module")
def shared() -> Iterator[LoggedSite]:
    with logged_site("--gtid-mode=OFF", mysql=True) as site:
        yield site


@pytest.fixture
def site(shared: LoggedSite) -> LoggedSite:
    shared.sql(f"DROP DATABASE a; DROP DATABASE b; {CONTENT}")
    return LoggedSite(shared.server, shared.tool)


def back_up(site: LoggedSite, *flags: str) -> str:
    output = site.said("backup", *flags)
    moment()
    return output


def changes(site: LoggedSite) -> dict[tuple[str, str, int], str]:
    listed = site.json("get", "changes", "--min-rows", "1")["changes"]
    return {(change["action"], change["subject"], change["rows"]): change["id"] for change in listed}


def wait_for(site: LoggedSite, query: str) -> None:
    while site.sql(query) in {"", "0"}:
        time.sleep(0.02)


@contextlib.contextmanager
def running(site: LoggedSite, statement: str) -> Iterator[None]:
    """Run a statement in the background, and kill it afterwards."""
    with ThreadPoolExecutor(1) as pool:
        name = f"'{id(pool)}'"
        ended = pool.submit(site.sql, f"DO GET_LOCK({name}, 0); {statement}")
        wait_for(site, f"SELECT IS_USED_LOCK({name}) IS NOT NULL")
        try:
            yield
        finally:
            assert not ended.done(), ended.exception()
            site.sql(f"KILL {site.sql(f'SELECT IS_USED_LOCK({name})')}")


@contextlib.contextmanager
def around_each_dump(site: LoggedSite, *, before: str = "DO 0", after: str = "DO 0") -> Iterator[None]:
    """Run statements whenever the tables are dumped. `after` waits until the position is proven."""
    program = site.server.path / "mysqldump"
    program.unlink()
    program.write_text(f"""#!/bin/sh
case "$HOME $*" in "{site.server.folder} "*--databases*) ;; *) exec {PROGRAMS}/mysqldump "$@" ;; esac
sql() {{ MYSQL_PWD={shlex.quote(PASSWORD)} mysql -uroot -NBe "$1" </dev/null; }}
sql {shlex.quote(before)}
{PROGRAMS}/mysqldump "$@" || exit
while [ "$(sql 'SHOW PROCESSLIST' | grep -c Sleep)" -gt 1 ]; do sleep 0.05; done
sql {shlex.quote(after)}
""")
    program.chmod(0o755)
    try:
        yield
    finally:
        program.unlink()
        program.symlink_to(PROGRAMS / "mysqldump")


def test_a_moment_is_exact_within_its_second(site: LoggedSite) -> None:
    flushes = site.sql("SHOW GLOBAL STATUS LIKE 'Com_flush'")
    back_up(site)
    assert site.sql("SHOW GLOBAL STATUS LIKE 'Com_flush'") == flushes
    site.sql(WORK)
    rows = site.sql(ROWS)
    # the last DELETE runs before the moment, and is committed after it
    then = site.sql("DELETE FROM b.t; BEGIN; DELETE FROM a.copy; SELECT UNIX_TIMESTAMP(NOW(6)); COMMIT")
    site.sql("XA COMMIT 'y', 'z'")
    assert {("UPDATE", "a.docs", 700), ("DELETE", "a.docs", 800)} <= changes(site).keys()
    site.said("restore", "--database", "a", "--at", stamp(float(then)), "--yes")
    assert site.sql(ROWS) == rows


@pytest.mark.long
def test_a_transaction_without_a_gtid_is_named_by_its_place(site: LoggedSite) -> None:
    back_up(site)
    site.sql("INSERT INTO a.t VALUES (2, '')")
    place = site.gtid
    site.sql("DROP TABLE a.t")
    back_up(site)
    assert place in changes(site).values()
    assert "replay 1 transaction " in site.said("restore", "--before", place, "--dry-run")


@pytest.mark.long
def test_a_commit_that_is_logged_but_not_visible_gives_no_position(site: LoggedSite) -> None:
    """Without a replica, a semi-synchronous commit waits between the log and InnoDB."""
    site.sql(
        "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so';"
        " SET GLOBAL rpl_semi_sync_source_timeout = 600000, GLOBAL rpl_semi_sync_source_enabled = ON"
    )
    with ThreadPoolExecutor(1) as pool:
        try:
            pool.submit(site.sql, "INSERT INTO a.t VALUES (2, '')")
            wait_for(
                site, "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE LIKE '%semi-sync%'"
            )
            assert "back up with --binlog-lock" in back_up(site)
        finally:
            site.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF")
    assert "--binlog-lock" in site.said("doctor")


@pytest.mark.long
def test_a_busy_server_gets_its_position_beside_a_long_query(site: LoggedSite) -> None:
    site.sql(
        "CREATE TABLE a.ticks (n INT AUTO_INCREMENT PRIMARY KEY); INSERT INTO a.ticks VALUES ();\n"
        "DELIMITER //\nCREATE PROCEDURE b.tick() LOOP INSERT INTO a.ticks VALUES (); DO SLEEP(.002); END LOOP"
    )
    with running(site, "SELECT SLEEP(500) FROM a.ticks"), running(site, "CALL b.tick()"):
        assert "no position" not in back_up(site, "--binlog-lock")
        # after a FLUSH TABLES, this would wait for the long query
        site.sql("SET lock_wait_timeout = 5; INSERT INTO a.ticks VALUES ()")
    site.said("restore", "--database", "a", "--as", "again", "--at", moment(), "--yes")
    assert site.sql("TABLE again.ticks") == site.sql("TABLE a.ticks")


@pytest.mark.long
def test_the_lock_holds_writes_back_and_ends_without_its_run(site: LoggedSite) -> None:
    waiting = "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE LIKE '%global read lock'"
    write = "SET lock_wait_timeout = {}; UPDATE a.t SET n = n + 1"
    with running(site, "SELECT SLEEP(500) FROM a.t"), around_each_dump(site, before=write.format(1)):
        output = back_up(site, "--binlog-lock", "--verbose")
        assert re.search("writes wait .* position in the binary log: log", output)
        command = shlex.join(["hasteward", "backup", "--binlog-lock", *site.flags])
        pid_file = site.tool.folder / "run.pid"
        with ThreadPoolExecutor(1) as pool:
            pool.submit(site.tool.shell, f"echo $$ >{pid_file}; exec {command}")
            wait_for(site, waiting)
            os.kill(int(pid_file.read_text()), signal.SIGKILL)
        site.sql(write.format(5))
        wait_for(site, "SELECT COUNT(*) = 1 FROM information_schema.PROCESSLIST WHERE STATE = 'User sleep'")
        site.sql(write.format(5))


@pytest.mark.long
def test_tables_without_transactions_are_replayed(site: LoggedSite) -> None:
    site.sql("CREATE TABLE a.still (n INT) ENGINE MyISAM; CREATE TABLE a.cache (n INT) ENGINE MEMORY")
    back_up(site)
    site.sql("INSERT INTO a.still VALUES (5); INSERT INTO a.cache VALUES (6); INSERT INTO b.t VALUES (1, '')")
    site.sql("SET binlog_format = STATEMENT; UPDATE b.t SET x = UUID()")
    then = moment()
    site.sql("DELETE FROM a.still; DELETE FROM a.cache")
    assert "b.t" in re.findall(r"b\.\w+", site.refusal())
    site.said("restore", "--database", "a", "--at", then, "--yes")
    assert (site.numbers("a.still"), site.numbers("a.cache")) == ("5", "6")


@pytest.mark.long
def test_a_restore_and_stored_programs_are_replayed(site: LoggedSite) -> None:
    site.sql("CREATE VIEW a.v AS TABLE a.t; CREATE EVENT a.e ON SCHEDULE EVERY 1 DAY DISABLE DO DO 1")
    back_up(site)
    site.said("restore", "--database", "a", "--yes")
    site.sql(
        "ALTER EVENT a.e COMMENT 'new'; CREATE FUNCTION a.f() RETURNS INT DETERMINISTIC RETURN 1;"
        " SET binlog_format = MIXED, @n = 4; INSERT INTO a.t VALUES (@n, NOW(6)); DROP DATABASE b"
    )
    content, then = site.server.content("a"), moment()
    site.sql("DROP DATABASE a; CREATE DATABASE b")
    site.said("restore", "--database", "a", "--at", then, "--yes")
    assert site.server.content("a") == content


@pytest.mark.long
def test_a_replica_is_recovered_over_the_network(site: LoggedSite) -> None:
    """Its logs are encrypted where the server has the keyring as a plugin, which is in 8.0."""
    source_port, replica_port = free_port(), free_port()
    network = ("--skip-networking=0", "--bind-address=127.0.0.1")
    options = [*network, f"--port={replica_port}", "--server-id=8"]
    if (PROGRAMS.parent / "lib/plugin/keyring_file.so").exists():
        keys = site.tool.folder / "keys"
        options += [
            "--early-plugin-load=keyring_file.so",
            f"--keyring-file-data={keys}",
            "--binlog-encryption",
        ]
    site.restart(*LOGGING, *network, f"--port={source_port}")
    site.sql("CREATE USER copier; GRANT REPLICATION SLAVE ON *.* TO copier")
    file, offset = site.gtid.split(":")
    with logged_site(*options, mysql=True) as replica:
        replica.sql(
            f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {source_port},"
            f" SOURCE_USER = 'copier', SOURCE_LOG_FILE = '{file}', SOURCE_LOG_POS = {offset}; START REPLICA"
        )
        site.sql("INSERT INTO a.t VALUES (2, '')")
        wait_for(replica, "SELECT n FROM a.t WHERE n = 2")
        back_up(replica)
        replica.sql("FLUSH BINARY LOGS; FLUSH PRIVILEGES")
        site.sql("INSERT INTO a.t VALUES (3, '')")
        wait_for(replica, "SELECT n FROM a.t WHERE n = 3")
        address = ("--no-container-login", "--db-host", "127.0.0.1", "--db-port", str(replica_port))
        replica.said(
            "restore", "--database", "a", "--as", "again", "--at", moment(), "--yes", "--force", *address
        )
        assert replica.numbers("again.t") == "1,2,3"


@pytest.mark.long
def test_a_backup_needs_no_further_privilege(site: LoggedSite) -> None:
    site.sql("CREATE USER keeper; GRANT SELECT, SHOW VIEW, TRIGGER, EVENT ON *.* TO keeper")
    keeper = (*site.flags[:-2], "--db-user", "keeper")
    output = " ".join(site.tool.said("backup", *keeper).split())
    site.sql(re.findall(r"GRANT REPLICATION CLIENT.*?`%`", output)[0])
    assert "position in the binary log: log." in site.tool.said("backup", *keeper, "--verbose")


@pytest.mark.long
def test_a_missing_mysqlbinlog_is_named_beforehand(site: LoggedSite) -> None:
    program = site.server.path / "mysqlbinlog"
    program.unlink()
    try:
        assert "position in the binary log: log." in back_up(site, "--verbose")
        assert "mysqlbinlog is not installed" in site.said("doctor")
        assert "--db-host HOST" in site.refusal(status=4)
    finally:
        program.symlink_to(PROGRAMS / "mysqlbinlog")


def test_a_file_that_is_cut_between_transactions_is_refused(site: LoggedSite) -> None:
    back_up(site)
    file, offset = site.gtid.split(":")
    site.sql("INSERT INTO a.t VALUES (2, ''); FLUSH BINARY LOGS")
    with (site.server.folder / "data" / file).open("r+b") as log:
        log.truncate(int(offset))
    assert f"{file} is truncated" in site.refusal()


@pytest.mark.long
def test_gtids_lead_across_a_crash_to_a_kept_server() -> None:
    with logged_site(*GTIDS, "--innodb-flush-log-at-trx-commit=1", mysql=True) as site:
        back_up(site)
        site.sql("INSERT INTO a.t VALUES (2, '')")
        site.restart(*LOGGING, *GTIDS, crash=True)
        site.sql(
            "/*!80300 SET gtid_next = 'AUTOMATIC:job' */; INSERT INTO a.t VALUES (3, ''); DELETE FROM a.t"
        )
        gtid = changes(site)["DELETE", "a.t", 3]
        assert site.sql(f"SELECT GTID_SUBSET('{gtid}', @@gtid_executed)") == "1"
        back_up(site)
        output = site.said("restore", "--before", gtid, "--database", "a", "--keep-server", "--yes")
        try:
            assert site.numbers() == "1,2,3"
            login = re.findall(r"--socket=\S+ --user=\S+", output)[0].split()
            query = [PROGRAMS / "mysql", "--no-defaults", *login, "-NBe", "SELECT COUNT(*) FROM a.t"]
            assert subprocess.check_output(query) == b"3\n"
        finally:
            site.said("discard", str(site.scratch_folders[0]), "--yes")


@pytest.mark.long
def test_logs_from_before_gtids_name_the_way_on() -> None:
    with logged_site("--gtid-mode=OFF", "--enforce-gtid-consistency", mysql=True) as site:
        for mode in ("OFF_PERMISSIVE", "ON_PERMISSIVE", "ON"):
            site.sql(f"SET GLOBAL gtid_mode = {mode}")
        advice = "SET GLOBAL gtid_mode = ON_PERMISSIVE"
        assert advice in site.said("get", "changes", status=21)
        site.sql(advice)
        site.said("get", "changes")


@pytest.mark.long
def test_doctor_names_the_lock_although_an_older_backup_has_a_position(site: LoggedSite) -> None:
    back_up(site)
    with around_each_dump(site, before="UPDATE a.t SET n = n + 1"):
        back_up(site)
    folder = site.tool.folder / "doctor"
    folder.mkdir()
    store = {name: site.tool.environment[name] for name in ("HASTEWARD_BACKUPS_PATH", "RESTIC_PASSWORD_FILE")}
    report = Machine(folder).run("hasteward", "doctor", *site.flags, **store).stdout
    assert "back up with --binlog-lock" in " ".join(report.split())
