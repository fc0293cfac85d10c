# ruff: noqa: S608 - statements of the tests
"""All schemas are dumped at one moment, whatever is written or migrated meanwhile."""

from __future__ import annotations

import contextlib
import os
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import local_servers
import pytest

from hasteward import Manifest, Unproven
from hasteward.domain.snapshots.listing import SnapshotFilter
from hasteward.pipelines.snapshots.catalog import list_backups
from hasteward.pipelines.snapshots.manifests import manifest_of

from tests.engines.sql.mysql.support.mysql_kit import MySQL, needs_mysql
from tests.engines.standalone.support import standalone_kit

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]

#: `a.first` is larger than a pipe, so the dump program waits in it while nobody reads
CONTENT = """CREATE DATABASE a; CREATE DATABASE b;
CREATE TABLE a.first (x LONGTEXT) SELECT REPEAT('x', 300000) x;
CREATE TABLE a.t (n INT PRIMARY KEY) SELECT 1 n; CREATE TABLE b.t (n INT PRIMARY KEY) SELECT 1 n;
"""
#: Around the real program. For each dump of `a`, it runs a line of `before`, and one of `during` after the
#: transaction has begun.
TIMING = """#!/bin/bash
set -o pipefail
next() {{ sed -n 1p "$1" | MYSQL_PWD=$(cat secret) {client} -uroot >&2; sed -i 1d "$1"; }}
case "$* " in *"--databases -- a "*) cd {folder} ;; *) exec {real} "$@" ;; esac
next before
{real} "$@" | {{ head -c 8000; next during; cat; }}
"""
BOTH = "BEGIN; INSERT INTO a.t VALUES (2); INSERT INTO b.t VALUES (2); COMMIT"
ROWS = "SELECT GROUP_CONCAT(n) FROM a.t; SELECT GROUP_CONCAT(n) FROM b.t"
REBUILD = "ALTER TABLE a.t FORCE"


@pytest.fixture(
    scope="module",
    params=[
        "mariadb",
        pytest.param("11.8", marks=pytest.mark.long),
        pytest.param("mysql", marks=[pytest.mark.long, needs_mysql]),
    ],
)
def server(request: pytest.FixtureRequest) -> Iterator[Any]:
    """A server with a binary log."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hsm-", dir="/tmp")))
        if request.param == "11.8":
            stack.enter_context(local_servers.mariadb_11_8())
        logging = ("--log-bin=log", "--server-id=7")
        made = MySQL(folder) if request.param == "mysql" else standalone_kit.MariaDB(folder, options=logging)
        stack.callback(made.stop)
        # With a log, a write would make the dump of MySQL start again, and use up the lines of `TIMING`.
        made.start(*(["--skip-log-bin"] if request.param == "mysql" else []))
        word = standalone_kit.PASSWORD.replace("\\", "\\\\").replace("'", "''")
        made.sql(f"ALTER USER root@localhost IDENTIFIED BY '{word}'", password="")
        yield made


@dataclass
class Site:
    server: Any
    steward: standalone_kit.Steward
    folder: Path
    gaps: Sequence[tuple[str, str, tuple[str, ...]]] = ()

    def backup(self, *during: str, before: tuple[str, ...] = (), **options: Any) -> Manifest:
        (self.folder / "before").write_text("\n".join(before))
        (self.folder / "during").write_text("\n".join(during))
        self.gaps = [(gap.code, gap.subject, gap.torn) for gap in self.steward.backup(**options).gaps]
        (entry,) = list_backups(self.steward.repository, SnapshotFilter())
        return manifest_of(self.steward.repository, entry)

    @property
    def snapshot(self) -> Any:
        return list_backups(self.steward.repository, SnapshotFilter())[0].snapshot

    @property
    def warnings(self) -> list[str]:
        return self.steward.reporter.warnings()

    def wipe(self) -> None:
        names = self.server.sql("SELECT HEX(SCHEMA_NAME) FROM information_schema.SCHEMATA").split()
        own = {bytes.fromhex(name).decode().replace("`", "``") for name in names}
        own -= {"mysql", "sys", "information_schema", "performance_schema"}
        self.server.sql("".join(f"DROP DATABASE `{name}`;" for name in own))

    def replay(self) -> None:
        """With the server's own client, which fails at a table that is there twice."""
        self.wipe()
        self.server.sql(self.steward.repository.files[self.snapshot.id].decode())

    def only_mariadb(self, feature: str) -> None:
        if isinstance(self.server, MySQL):
            pytest.skip(f"MySQL has no {feature}")


@pytest.fixture
def site(server: Any, tmp_path: Path) -> Iterator[Site]:
    oracle = isinstance(server, MySQL)
    client, dumper = ("mysql", "mysqldump") if oracle else ("mariadb", "mariadb-dump")
    path = f"{server.path}:/usr/bin:/bin" if oracle else os.environ["PATH"]
    real = shlex.quote(str(shutil.which(dumper, path=path)))
    (tmp_path / dumper).write_text(TIMING.format(folder=shlex.quote(str(tmp_path)), real=real, client=client))
    (tmp_path / dumper).chmod(0o755)
    (tmp_path / "secret").write_text(standalone_kit.PASSWORD)
    steward = standalone_kit.Steward(
        standalone_kit.local(tmp_path / "locks"),
        standalone_kit.HostRef((*server.prefix, f"PATH={tmp_path}:{path}")),
        {"db_type": client, "secret_file": str(tmp_path / "secret")},
    )
    server.sql(CONTENT)
    made = Site(server, steward, tmp_path)
    yield made
    made.wipe()


def tables(manifest: Manifest) -> dict[str, list[str]]:
    return {name: sorted(entry["tables"]) for name, entry in manifest.catalog["schemas"].items()}


def test_two_schemas_that_are_written_in_one_transaction_agree(site: Site) -> None:
    manifest = site.backup(BOTH)
    assert site.server.sql(ROWS) == "1,2\n1,2\n"

    site.steward.restore()

    assert (site.server.sql(ROWS), manifest.catalog["one_moment"], site.warnings) == ("1\n1\n", True, [])


def test_values_that_the_dump_program_would_change_load_exactly(site: Site) -> None:
    pairs = bytes(byte for first in range(256) for second in b"'\\\tt\n\0\r" for byte in (first, second))
    site.server.sql(
        "SET sql_mode = ''; CREATE TABLE b.`x\n.\ny` (f FLOAT PRIMARY KEY, z FLOAT ZEROFILL, m FLOAT(10, 2),"
        " raw LONGBLOB, bits BIT(10), place POINT, word TEXT, old VARCHAR(9) CHARSET cp1251,"
        " e ENUM('a', ''), s SET('a', ''), twice DOUBLE AS (z * 2)) ENGINE=MyISAM;"
        "INSERT INTO b.`x\n.\ny` (f, z, m, raw, bits, place, word, old, e, s) VALUES"
        f" (-1e-60, 1234567, 1234567.89, REPEAT(X'{pairs.hex()}', 300), 5, POINT(1, 2), 'NULL',"
        " X'98E0', 0, 2),"
        " (3.4028234663852886e38, 1e-45, 0, '', 0, NULL, NULL, X'E0', 2, 3),"
        " (12345.67, NULL, NULL, NULL, NULL, NULL, '', NULL, NULL, NULL)"
    )
    stored = (
        "SELECT f * 1e0, ATAN2(f, -1), z * 1e0, m * 1e0, MD5(raw), bits + 0, HEX(place), HEX(word), HEX(old),"
        " e + 0, s + 0, twice FROM b.`x\n.\ny` ORDER BY f"
    )
    before = site.server.sql(stored)
    site.backup()

    site.wipe()
    site.steward.restore()

    assert (site.server.sql(stored), site.warnings) == (before, [])


def test_the_log_replays_from_the_position_that_a_user_without_further_rights_records(site: Site) -> None:
    site.only_mariadb("binary log in these tests")
    server, flushes = site.server, "SHOW GLOBAL STATUS LIKE 'Com_flush'"
    server.sql(standalone_kit.BACKUP_USER)
    (site.folder / "keeper").write_text("x")
    file, offset, gtid, host = server.sql("SHOW MASTER STATUS; SELECT @@gtid_binlog_pos, @@hostname").split()
    flushed = server.sql(flushes)

    found = site.backup(BOTH, db_user="keeper", secret_file=str(site.folder / "keeper")).catalog["binlog"]

    assert found == {"file": file, "offset": int(offset), "gtid": gtid, "server_id": 7, "hostname": host}
    assert server.sql(flushes) == flushed
    words = ["mariadb-binlog", "--no-defaults", f"--start-position={offset}", server.folder / "data" / file]
    log = subprocess.check_output(words, text=True)
    site.replay()
    server.sql(log)
    assert server.sql(ROWS) == "1,2\n1,2\n"


@pytest.mark.parametrize(
    ("first", "during", "last"),
    [
        ("", "CREATE TABLE b.brief (n INT); DROP TABLE b.brief", ""),
        ("XA START 'x'; INSERT INTO b.t VALUES (3); XA END 'x'; XA PREPARE 'x'", "", "XA ROLLBACK 'x'"),
        ("", "CREATE USER newcomer", "DROP USER newcomer"),
    ],
    ids=["passing table", "prepared", "account"],
)
def test_a_position_that_may_not_be_that_of_the_rows_is_not_recorded_as_plain(
    site: Site, first: str, during: str, last: str
) -> None:
    site.only_mariadb("binary log in these tests")
    site.server.sql(first)
    try:
        catalog = site.backup(during).catalog
    finally:
        site.server.sql(last)
    assert (catalog["one_moment"], catalog.get("binlog")) == (True, None)
    assert ("conditional_binlog" in catalog) == (not last)


@pytest.mark.parametrize(
    "migration",
    [
        REBUILD,
        "ALTER TABLE b.t ADD m INT",
        "CREATE DATABASE c; RENAME TABLE b.t TO c.t",
        "DROP DATABASE b",
        "DROP PROCEDURE a.p; CREATE PROCEDURE a.p() SELECT 2",
        *(
            pytest.param(statement, marks=pytest.mark.long)
            for statement in (
                "TRUNCATE b.t",
                "DROP TABLE a.t",
                "CREATE VIEW b.w AS SELECT 1",
                "ALTER VIEW a.v AS SELECT 2 n",
                "CREATE TRIGGER b.g BEFORE INSERT ON b.t FOR EACH ROW SET @x = 1",
                "CREATE EVENT b.e ON SCHEDULE AT '2037-01-01' DO SELECT 1",
                "ALTER DATABASE b COLLATE utf8mb4_bin",
            )
        ),
    ],
)
def test_after_a_migration_the_dump_begins_again(site: Site, migration: str) -> None:
    site.server.sql("CREATE PROCEDURE a.p() SELECT 1; CREATE VIEW a.v AS SELECT 1 n")
    catalog = site.backup(migration).catalog
    names = site.server.schemas()
    migrated = site.server.content(*names)

    site.replay()

    assert (site.warnings, catalog["one_moment"], list(catalog["schemas"])) == (["dump.again"], True, names)
    assert site.server.content(*names) == migrated


@pytest.mark.parametrize(
    "megabytes", [pytest.param(0, marks=pytest.mark.long), 9], ids=["taken back", "too large for that"]
)
def test_after_two_broken_attempts_each_schema_is_dumped_alone(site: Site, megabytes: int) -> None:
    site.server.sql("INSERT INTO a.first VALUES (REPEAT('y', 1000000));" * megabytes)
    catalog = site.backup(*[REBUILD] * 3).catalog

    site.replay()

    assert site.warnings == ["dump.again", "dump.again", "dump.separately", "dump.again"]
    assert (catalog["one_moment"], catalog.get("binlog"), site.server.sql(ROWS)) == (False, None, "1\n1\n")


@pytest.mark.parametrize("broken", [0, pytest.param(2, marks=pytest.mark.long)])
def test_a_schema_comes_after_those_that_its_views_and_defaults_name(site: Site, broken: int) -> None:
    site.server.sql(
        "CREATE DATABASE c; CREATE DATABASE d; CREATE TABLE c.t SELECT 1 n;"
        "CREATE VIEW b.v AS SELECT * FROM c.t"
    )
    if not isinstance(site.server, MySQL):
        site.server.sql("CREATE SEQUENCE d.s; ALTER TABLE c.t MODIFY n INT DEFAULT NEXTVAL(d.s)")
    site.backup(*["ALTER TABLE b.t FORCE"] * broken)

    site.replay()
    site.wipe()
    site.steward.restore()

    assert site.server.sql("SELECT * FROM b.v") == "1\n"


def test_a_schema_that_never_rests_is_described_by_its_dump(site: Site) -> None:
    site.server.sql("CREATE TABLE a.job0 (n INT)")
    manifest = site.backup(before=tuple(f"RENAME TABLE a.job{n} TO a.job{n + 1}" for n in range(9)))

    site.steward.restore("a")

    assert tables(manifest) == {"a": ["first", "job3", "t"], "b": ["t"]}
    assert site.warnings == ["dump.again", "dump.again", "dump.separately", "dump.counts"]


@pytest.mark.long
def test_tables_of_the_same_columns_that_are_exchanged_are_noticed(site: Site) -> None:
    """The snapshot has no rows of the new table, and the dump program reads it without an error."""
    site.server.sql("DO SLEEP(1.1); CREATE TABLE b.new LIKE b.t")  # a table's time is in seconds
    site.backup("INSERT INTO b.new VALUES (1); RENAME TABLE b.t TO b.x, b.new TO b.t, b.x TO b.new")

    site.replay()

    assert (site.warnings, site.server.sql(ROWS)) == (["dump.again"], "1\n1\n")


def test_an_exchanged_partition_is_noticed(site: Site) -> None:
    """It changes no definition, and the dump program reads both tables without an error."""
    site.server.sql("CREATE TABLE b.`p-1` (n INT PRIMARY KEY) PARTITION BY HASH (n) PARTITIONS 1 SELECT 2 n")
    site.backup("ALTER TABLE b.`p-1` EXCHANGE PARTITION p0 WITH TABLE b.t")

    site.replay()

    assert (site.warnings, site.server.sql("SELECT * FROM b.`p-1`, b.t")) == (["dump.again"], "1\t2\n")


def test_schemas_that_are_written_between_their_transactions_are_a_gap(site: Site) -> None:
    site.backup(REBUILD, REBUILD, BOTH)

    assert site.gaps == [("dump.torn", "separate transactions", ("a", "b"))]


def test_a_table_that_is_altered_during_every_attempt_is_a_gap(site: Site) -> None:
    site.backup(before=tuple(f"ALTER TABLE a.t ADD m{n} INT" for n in range(4)), databases=("a",))

    assert site.gaps == [("dump.torn", "migration", ("a",))]


def test_a_schema_whose_dump_never_ends_does_not_cost_the_others_their_backup(site: Site) -> None:
    manifest = site.backup(*[REBUILD] * 5)

    site.replay()

    assert (tables(manifest), site.snapshot.incomplete, site.server.schemas()) == (
        {"b": ["t"]},
        ("a",),
        ["b"],
    )
    assert "dump.left_out" in site.warnings


@pytest.mark.long
def test_without_another_schema_nothing_is_saved_then(site: Site) -> None:
    with pytest.raises(Unproven, match="definitions changed during the dump"):
        site.backup(*[REBUILD] * 5, databases=("a",))
    assert not site.steward.repository.files


def test_a_replica_that_is_delayed_and_stopped_has_a_gap_for_each(site: Site) -> None:
    source = "REPLICATION SOURCE" if isinstance(site.server, MySQL) else "MASTER"
    prefix = source.rsplit(maxsplit=1)[-1]
    site.server.sql(f"CHANGE {source} TO {prefix}_HOST = '127.0.0.1', {prefix}_DELAY = 7200")
    try:
        assert list(site.steward.gaps()) == [("dump.stale", "delay"), ("dump.stale", "pause")]
        site.server.sql(f"DROP USER IF EXISTS keeper@localhost; {standalone_kit.BACKUP_USER}")
        (site.folder / "of-keeper").write_text("x")
        keeper = {"db_user": "keeper", "secret_file": str(site.folder / "of-keeper")}
        assert list(site.steward.gaps(databases=("b",), **keeper)) == [("dump.stale", "pause")]
    finally:
        site.server.sql("RESET REPLICA ALL; DROP USER IF EXISTS keeper@localhost")


def test_history_is_not_given_up_for_the_one_moment(site: Site) -> None:
    site.only_mariadb("system-versioned tables")
    site.server.sql(
        "ALTER TABLE a.t ADD SYSTEM VERSIONING; UPDATE a.t SET n = 2;"
        "CREATE TABLE b.precise (n INT, s BIGINT UNSIGNED AS ROW START, e BIGINT UNSIGNED AS ROW END,"
        " PERIOD FOR SYSTEM_TIME (s, e)) WITH SYSTEM VERSIONING"
    )
    catalog = site.backup().catalog

    site.replay()

    assert site.server.sql("SELECT n FROM a.t FOR SYSTEM_TIME ALL ORDER BY n") == "1\n2\n"
    assert (site.warnings, catalog["one_moment"]) == (["dump.versioned"], True)


@pytest.mark.parametrize("other", ["c", "B"])
def test_only_the_excluded_rows_are_left_out(site: Site, other: str) -> None:
    site.server.sql(f"CREATE DATABASE {other}; CREATE TABLE {other}.t SELECT 5 n")
    catalog = site.backup(exclude_table_data=("b.t",)).catalog

    site.replay()

    assert site.server.sql(f"{ROWS}; SELECT n FROM {other}.t") == "1\nNULL\n5\n"
    assert (catalog["one_moment"], catalog["without_rows"]) == (True, {"b": ["t"]})


def test_many_names_go_through_standard_input_as_they_are(site: Site) -> None:
    names = [f"tenant {number:050}" for number in range(150)]
    names += ["-x", "it's $(exit) \\0101 \\c %s *", "line\n.\nbreak", "ü\u2028`"]
    quoted = (name.replace("`", "``") for name in names)
    site.server.sql("SET NAMES utf8mb4;" + "".join(f"CREATE DATABASE `{name}`;" for name in quoted))
    lengths: list[int] = []
    site.steward.host = standalone_kit.Watched(
        site.steward.host, lambda argv: lengths.append(len("".join(argv)))
    )

    catalog = site.backup().catalog

    assert (sorted(catalog["schemas"]), catalog["one_moment"]) == (sorted(["a", "b", *names]), True)
    assert max(lengths) < 6000
    assert len(lengths) < 30, "the commands do not grow with the schemas"
