# ruff: noqa: S608 - statements of the tests
"""`restore --at` and `--before` give the data that a MariaDB had, whatever its log holds."""

from __future__ import annotations

import copy
import random
import re
import time
from pathlib import Path

import local_servers
import pytest
from drills import Drills

from tests.engines.sql.mysql.support.binlog_kit import LOGGING, LoggedSite, logged_site, moment, stamp
from tests.engines.standalone.support.pod_kit import MariaDBPod, bare
from tests.engines.standalone.support.standalone_kit import PASSWORD, running

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]

#: `a` is changed while `b` is selected, which a filtered replay would skip
WORK = """USE b; TRUNCATE a.t; USE a;
CREATE TABLE kinds (n INT AUTO_INCREMENT PRIMARY KEY, at DATETIME(6), x LONGBLOB);
CREATE USER app@localhost; GRANT ALL ON *.* TO app@localhost;
CREATE DEFINER=app@localhost TRIGGER g AFTER INSERT ON t FOR EACH ROW INSERT INTO b.t VALUES (NEW.n, '');
INSERT INTO kinds (at, x) VALUES (NOW(6), RAND()); SET @v = 'ä'; INSERT INTO kinds (x) VALUES (@v), (UUID());
INSERT INTO kinds (x) VALUES ('/*!*/;\n# at 4\nERROR 1146 (42S02): canary');
FLUSH BINARY LOGS;
CREATE TEMPORARY TABLE passing SELECT 2 n; INSERT INTO t SELECT n, '' FROM passing; DROP TABLE passing;
LOAD DATA INFILE '{folder}/rows' INTO TABLE t;
XA START 'x'; INSERT INTO t VALUES (5, ''); XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x';
BEGIN; INSERT INTO t VALUES (6, ''); SAVEPOINT s; INSERT INTO t VALUES (7, ''); ROLLBACK TO s; COMMIT;
CREATE TABLE plain (n INT) ENGINE=MyISAM; INSERT INTO plain VALUES (1);
CREATE TABLE heap (n INT) ENGINE=MEMORY; INSERT INTO heap VALUES (1);
CREATE SEQUENCE numbers NOCACHE; INSERT INTO plain VALUES (NEXTVAL(numbers));
CREATE TABLE b.placed (n INT) DATA DIRECTORY = '{folder}/tmp';
CREATE EVENT e ON SCHEDULE EVERY 1 SECOND DISABLE DO DELETE FROM t; ALTER EVENT e ENABLE;
SET gtid_domain_id = 3; CREATE TABLE big (n INT PRIMARY KEY, x TEXT);
INSERT INTO big SELECT seq, CONCAT(UUID(), SHA2(seq, 512)) FROM seq_1_to_20000; SET gtid_domain_id = 0;
DELETE FROM mysql.global_priv WHERE User NOT IN ('root', 'app', 'mariadb.sys') OR Host <> 'localhost';
FLUSH PRIVILEGES;
XA START 'open'; INSERT INTO t VALUES (8, ''); XA END 'open'; XA PREPARE 'open';
"""


def round_trip(site: LoggedSite) -> None:
    (site.tool.folder / "rows").write_text("3\tcanary\n4\tcanary\n")
    site.said("backup")
    site.sql(WORK.format(folder=site.tool.folder))
    accounts = "SELECT User, Host, Password FROM mysql.user"
    then, last, at = (site.server.content("a"), site.sql(accounts)), site.gtid.split(",")[0], moment()
    site.sql("XA COMMIT 'open'; DROP TABLE a.kinds; DELETE FROM a.t")
    damaged = site.server.content("a")

    asked = ("restore", "--at", at, "--database", "a")
    (token,) = set(re.findall(r"--confirm (\w+)", site.said(*asked, "--dry-run")))
    assert f"the last commit is {last}," in site.said(*asked, "--confirm", token)

    assert (site.server.content("a"), site.sql(accounts)) == then
    assert (site.numbers(), site.numbers("b.t"), site.scratch_folders) == ("2,3,4,5,6", "2,3,4,5,6,8", [])
    site.said("undo", "--yes")
    assert site.server.content("a") == damaged


@pytest.mark.parametrize(
    "options",
    [
        "--binlog-format=MIXED",
        pytest.param("--binlog-format=ROW --binlog-checksum=NONE", marks=pytest.mark.long),
        pytest.param("--log-bin-compress --log-bin-compress-min-len=10", marks=pytest.mark.long),
    ],
)
def test_every_kind_of_event_is_replayed_and_the_restore_can_be_undone(options: str) -> None:
    with logged_site(*options.split(), zone="America/New_York") as site:
        round_trip(site)


@pytest.mark.long
def test_encrypted_logs_of_a_newer_server_are_replayed(tmp_path: Path) -> None:
    (tmp_path / "keys").write_text("1;" + "ab" * 32)
    keys = ("--plugin-load-add=file_key_management", f"--file-key-management-filename={tmp_path}/keys")
    with local_servers.mariadb_11_8(), logged_site(*keys, "--encrypt-binlog") as site:
        site.tool.environment["HASTEWARD_PROGRAMS"] = site.tool.environment["PATH"].partition(":")[0]
        round_trip(site)


@pytest.mark.long
@pytest.mark.parametrize("log_format", ["MIXED", "ROW"])
def test_random_moments_across_a_restore_an_undo_and_a_dropped_database(log_format: str) -> None:
    chance, noted = random.Random(log_format), []  # noqa: S311 - repeatable
    digest = "SELECT COUNT(*), SUM(CRC32(CONCAT(n, x))) FROM {}.t"
    with logged_site(f"--binlog-format={log_format}") as site:
        site.said("backup")
        moment()
        periods = []
        for between in ("restore --yes", "undo --yes", "backup", "restore --yes --database a", ""):
            began = time.time()
            while time.time() < began + 4:
                n, start = chance.randrange(50), time.time()
                work = chance.choice(
                    [
                        f"REPLACE INTO a.t VALUES ({n}, UUID())",
                        f"BEGIN; REPLACE INTO a.t VALUES ({n}, RAND()); UPDATE a.t SET x = MD5(x); COMMIT",
                        f"DELETE FROM a.t WHERE n = {n}; FLUSH BINARY LOGS",
                    ]
                )
                noted.append((start, site.sql(f"{work}; {digest.format('a')}"), time.time()))
                time.sleep(chance.random() / 2)
            periods.append(range(int(began) + 2, int(began) + 5))
            site.said(*between.split()) if between else site.sql("DROP DATABASE a")

        for second in (second for period in periods for second in chance.sample(period, 2)):
            done = [state for _, state, end in noted if end < second][-1:]
            under_way = [state for start, state, end in noted if start < second <= end]
            site.said("restore", "--at", stamp(second), "--database", "a", "--as", f"a{second}", "--yes")
            assert site.sql(digest.format(f"a{second}")) in done + under_way


def listed(site: LoggedSite, *options: str) -> list[tuple[str, str, int | None]]:
    changes = site.json("get", "changes", *options)["changes"]
    return [(change["action"], change["subject"], change.get("rows")) for change in changes]


COLUMNS = {
    **dict.fromkeys(("TINYINT", "SMALLINT", "MEDIUMINT", "BIGINT", "FLOAT", "DOUBLE", "YEAR", "JSON"), "1"),
    **dict.fromkeys(("DECIMAL(30,7)", "DECIMAL(3)", "BIT(9)", "BIT(8)", "ENUM('a')", "SET('a')"), "1"),
    **dict.fromkeys(("DATE", "TIME(3)", "DATETIME", "DATETIME(6)", "TIMESTAMP(1)"), "NOW()"),
    **dict.fromkeys(("CHAR(9)", "CHAR(200)", "VARCHAR(9)", "VARCHAR(300)", "TINYBLOB"), "'canary'"),
    **dict.fromkeys(("TEXT COMPRESSED", "VARCHAR(99) COMPRESSED"), "IF(seq % 2, NULL, 'canary')"),
    "POINT": "POINT(1, 2)",
    "UUID": "UUID()",
}


def test_accidents_are_listed_without_content_and_a_table_comes_back_from_before_one() -> None:
    columns = ", ".join(f"c{n} {kind}" for n, kind in enumerate(COLUMNS))
    with logged_site() as site:
        site.said("backup")
        site.sql(
            f"USE b; CREATE TABLE wide (n INT PRIMARY KEY, {columns}) CHARSET utf8mb4;"
            f" INSERT INTO wide SELECT seq, {', '.join(COLUMNS.values())} FROM seq_1_to_3000;"
            + "".join(f"UPDATE a.t SET x = 'canary {n}' WHERE n = 1;" for n in range(6))
            + "INSERT INTO a.t VALUES (2, ''); DELETE FROM a.t; SET binlog_format = ROW; FLUSH BINARY LOGS;"
            " UPDATE wide SET c0 = 2; DELETE FROM wide LIMIT 999; SET GLOBAL log_bin_compress = 1;"
            " SET binlog_row_image = MINIMAL; DELETE FROM wide; DROP TABLE a.t; DROP DATABASE b"
        )
        accident = site.json("get", "changes")["changes"][0]["id"]

        site.said("restore", "--before", accident, "--database", "a", "--table", "t", "--yes")

        assert site.numbers() == "1,2"
        assert listed(site) == [
            ("DELETE", "a.t", None),
            ("UPDATE", "b.wide", 3000),
            ("DELETE", "b.wide", 2001),
            ("DROP TABLE", "a.t", None),
            ("DROP DATABASE", "b", None),
        ]
        assert "--min-rows 1 lists them" in site.said("get", "changes")
        assert listed(site, "--min-rows", "1").count(("UPDATE", "a.t", None)) == 6


@pytest.mark.long
def test_a_statement_counts_when_it_ended_and_a_doubtful_time_is_named() -> None:
    with logged_site() as site:
        site.said("backup")
        site.sql("SET timestamp = 2100000000; INSERT INTO a.t VALUES (2, '')")
        last, at = site.gtid, moment()
        site.sql("SET timestamp = 1000000000; INSERT INTO a.t VALUES (3, '')")
        assert f"up to {last} " in site.said("restore", "--at", at, "--dry-run")

        last = site.gtid
        slow = "SET binlog_format = STATEMENT; INSERT INTO a.t VALUES (4, UNIX_TIMESTAMP() + SLEEP(2))"
        at = stamp(int(site.sql(f"{slow}; SELECT x + 1 FROM a.t WHERE n = 4")))
        assert f"up to {last} " in site.said("restore", "--at", at, "--dry-run")

        dated = "SET timestamp = 1000000000; INSERT INTO a.t VALUES ({}, UUID())"
        at = moment()
        site.sql(dated.format(5))
        doubtful = site.gtid
        site.sql(f"INSERT INTO a.t VALUES (6, ''); {dated.format(7)}")
        plan = site.said("restore", "--at", at, "--dry-run")
        assert f"{doubtful} is logged as rows" in plan
        assert "left out: 1 transaction dated before the moment" in plan


@pytest.mark.long
def test_restarts_are_named_and_a_kept_server_is_isolated() -> None:
    with logged_site("--innodb-flush-log-at-trx-commit=1") as site:
        site.said("backup")
        site.sql("INSERT INTO a.t VALUES (2, '')")
        site.restart(*LOGGING, "--binlog-checksum=NONE", crash=True)
        site.sql("INSERT INTO a.t VALUES (3, UUID())")
        site.restart(*LOGGING)
        site.sql("INSERT INTO a.t VALUES (4, UUID())")
        text = site.tool.said("restore", "--at", moment(), "--keep-server", "--yes", *site.flags)
        (folder,) = site.scratch_folders
        try:
            assert len(set(re.findall(r"started again at [^;]*", " ".join(text.split())))) == 2
            assert "crash" in text
            connect = re.findall(r"env HOME.*--user=hasteward\.recovery", text)[0]
            asked = "SELECT SUM(n) FROM a.t; SELECT @@event_scheduler, @@skip_networking, @@log_bin"
            assert site.tool.shell(f"{connect} -Ne '{asked}'").stdout.split() == ["10", "OFF", "1", "0"]
            outside = f"SELECT 1 INTO OUTFILE '{folder.parent}/out'"
            assert "ERROR 1290" in site.tool.shell(f'{connect} -e "{outside}"').stdout
            assert folder.name in site.said("get", "kept")
        finally:
            site.said("discard", str(folder), "--yes")
        assert (site.scratch_folders, running(str(folder))) == ([], [])


@pytest.mark.long
def test_a_killed_replay_leaves_nothing_and_a_slow_or_huge_statement_is_no_obstacle() -> None:
    with logged_site() as site:
        site.said("backup")
        site.sql("USE a; INSERT INTO b.t SELECT seq, REPEAT(UUID(), 100) FROM seq_1_to_5000")
        site.sql("SET binlog_format = STATEMENT; INSERT INTO a.t VALUES (2, SLEEP(25))")
        asked = ("restore", "--at", moment(), "--database", "a", "--as", "c", "--yes")
        process = site.tool.start(*asked, *site.flags)
        while not any((folder / "reached").exists() for folder in site.scratch_folders):
            assert process.poll() is None
            time.sleep(0.05)
        (folder,) = site.scratch_folders
        process.kill()

        site.said(*asked, "--stall-timeout", "20", "--scratch-setting", "max_allowed_packet=4M")

        assert (site.numbers("c.t"), site.scratch_folders, running(str(folder))) == ("1,2", [], [])


@pytest.mark.long
def test_logs_are_read_over_the_network_and_with_the_login_of_an_option_file() -> None:
    port = str(local_servers.free_port())
    with logged_site("--skip-networking=0", "--bind-address=127.0.0.1", f"--port={port}") as site:
        remote = ("--db-host", "127.0.0.1", "--db-port", port)
        site.sql("DROP USER root@'127.0.0.1'")
        site.said("backup", *remote)
        site.sql("TRUNCATE a.t")
        assert site.gtid in site.said("verify", "--method", "native", *remote)

        word = PASSWORD.replace("\\", "\\\\").replace('"', '\\"')
        with (site.server.folder / ".my.cnf").open("a") as file:
            file.write(f'default-character-set=utf8mb4\npassword="{word}"\n[mysqlbinlog]\ndatabase=b\n')
        assert "TRUNCATE" in site.tool.said("get", "changes", *site.flags[:-2])


@pytest.mark.long
def test_an_event_that_has_ended_since_the_backup_is_replayed() -> None:
    with logged_site() as site:
        site.sql(
            "CREATE EVENT a.once ON SCHEDULE AT NOW() + INTERVAL 20 SECOND DO INSERT INTO a.t (n) VALUES (2)"
        )
        site.said("backup")
        site.sql("SET GLOBAL event_scheduler = ON")
        while site.sql("SHOW EVENTS FROM a"):
            moment()
        site.said("restore", "--at", moment(), "--database", "a", "--as", "c", "--yes")
        assert site.numbers("c.t") == "1,2"


@pytest.mark.long
def test_a_server_in_a_pod_is_recovered_in_a_pod_or_with_the_programs_of_this_machine(tmp_path: Path) -> None:
    manifest = copy.deepcopy(dict(MariaDBPod.manifest))
    manifest["spec"]["containers"][0]["args"] = ["mariadbd", *LOGGING]
    manifest["spec"]["containers"][0]["env"].append({"name": "TZ", "value": "Asia/Tokyo"})
    with bare(manifest, MariaDBPod.key, MariaDBPod.knock) as lab:
        pod = MariaDBPod(lab)
        pod.fill()
        drills = Drills(lab, tmp_path, *pod.where).saved()
        run = drills.hasteward
        pod.sql("INSERT INTO ledger.l VALUES (1); DROP DATABASE ledger")
        (accident,) = run("get", "changes", *pod.where)["data"]["changes"]
        asked = ("restore", *pod.where, "--before", accident["id"], "--database", "ledger", "--yes")

        assert "--scratch-namespace" in str(run(*asked, status=3))
        assert "not available" in str(run(*asked, "--keep-server", status=3))
        run(*asked, "--as", "copy", "--scratch-namespace", "drills")
        lab.wait(lambda: not drills.left())
        run(*asked, "--programs", "/usr/sbin")

        assert pod.sql("SELECT n FROM ledger.l; SELECT n FROM copy.l").split() == ["1", "1"]


def test_floats_come_back_bit_for_bit_and_logged_rows_without_a_key_find_them() -> None:
    with logged_site("--binlog-format=ROW") as site:
        site.sql(
            "USE a; CREATE TABLE places (n INT, x FLOAT) SELECT seq n, 180 * SIN(seq) x FROM seq_1_to_2000"
        )
        site.said("backup")
        site.sql("UPDATE a.places SET x = x / 3 WHERE n = 1; DELETE FROM a.places WHERE n = 2")

        site.said("restore", "--at", moment(), "--database", "a", "--as", "c", "--yes")

        same = "SELECT COUNT(*) FROM a.places live JOIN c.places copy USING (n) WHERE live.x = copy.x"
        assert (site.sql(same), site.sql("SELECT COUNT(*) FROM c.places")) == ("1999", "1999")
