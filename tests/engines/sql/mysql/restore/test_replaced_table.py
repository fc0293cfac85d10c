# ruff: noqa: S608 - statements of a test
"""`restore --replace-table` replaces the rows of a table that exists, and changes nothing else."""

from __future__ import annotations

import contextlib
import itertools
import os
import re
import shutil
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import local_servers
import pytest
import sweeps

from hasteward import MAY_SKIP, InvalidInput, Refused, RunFailed
from hasteward_sql.mysql.dump import run as dump_run

from tests.engines.sql.mysql.restore.test_concurrent_changes import reading, watched
from tests.engines.sql.mysql.restore.test_replicas import started
from tests.engines.sql.mysql.restore.test_schema_copies import NO_SUPER, become, oracle  # noqa: F401 - oracle is a fixture
from tests.engines.sql.mysql.support.binlog_kit import logged_site, moment
from tests.engines.sql.mysql.support.death_kit import CUT_OFF
from tests.engines.sql.mysql.support.mysql_kit import PROGRAMS, MySQL, needs_mysql
from tests.engines.standalone.support import standalone_kit

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]
only_mariadb = pytest.mark.parametrize("server", ["mariadb"], indirect=True)
TRIGGERS = """
CREATE TRIGGER z AFTER INSERT ON orders FOR EACH ROW INSERT INTO log VALUES (NEW.n);
CREATE TRIGGER s.a AFTER INSERT ON s.orders FOR EACH ROW INSERT INTO log VALUES (-NEW.n);
CREATE TRIGGER stamp BEFORE INSERT ON orders FOR EACH ROW SET NEW.note = 'né;';
CREATE TRIGGER gone AFTER DELETE ON orders FOR EACH ROW INSERT INTO log VALUES (0);
CREATE TRIGGER touched BEFORE UPDATE ON orders FOR EACH ROW SET @touched = 1;
"""
SHOP = f"""
SET NAMES utf8mb4; CREATE DATABASE s; CREATE DATABASE far; USE s;
CREATE TABLE customers (n INT PRIMARY KEY); CREATE TABLE log (n INT);
CREATE TABLE orders (n INT PRIMARY KEY AUTO_INCREMENT, c INT, up INT, note CHAR(9), CHECK (note <> ''),
  FOREIGN KEY (c) REFERENCES customers (n) ON DELETE CASCADE, FOREIGN KEY (up) REFERENCES orders (n));
CREATE TABLE far.items (o INT, FOREIGN KEY (o) REFERENCES s.orders (n) ON DELETE CASCADE);
CREATE VIEW v AS SELECT n, note FROM orders; INSERT INTO customers VALUES (1), (2);
INSERT INTO orders VALUES (2, 1, NULL, 'canary'), (1, 1, 2, 'canary'), (3, 2, NULL, 'three');
INSERT INTO far.items VALUES (1); {TRIGGERS}
"""
AS_MYISAM = f"""
SET NAMES utf8mb4; USE s; CREATE TABLE plain LIKE orders; ALTER TABLE plain ENGINE = MyISAM;
INSERT INTO plain SELECT * FROM orders; DROP TABLE far.items, orders; RENAME TABLE plain TO orders; {TRIGGERS}
"""
ACCIDENT = "USE s; DELETE FROM orders WHERE n = 3; INSERT orders (n) VALUES (50); UPDATE orders SET note = n;"
SAVED, SPOILT = "1:canary,2:canary,3:three", "1:1,2:2,50:50"
CHANGES = (
    "^(CREATE|DROP|REPLACE|INSERT).*hasteward_old|^(CREATE|DROP) .*TRIGGER|^(DELETE|INSERT INTO `s`|COMMIT;$)"
)


@pytest.fixture
def newer() -> Iterator[Any]:
    with local_servers.mariadb_11_8(), logged_site(zone="America/New_York") as site:
        site.sql("DROP DATABASE a; DROP DATABASE b")
        yield site.server


@pytest.fixture(
    params=[
        "mariadb",
        pytest.param("newer", marks=pytest.mark.long),
        pytest.param("oracle", marks=[pytest.mark.long, needs_mysql]),
    ]
)
def server(request: pytest.FixtureRequest, steward: Any, tmp_path: Path) -> Iterator[Any]:
    chosen = request.getfixturevalue(request.param)
    steward.host = standalone_kit.local(tmp_path / "locks")
    steward.via = standalone_kit.HostRef(chosen.prefix)
    chosen.sql(f"DROP DATABASE IF EXISTS hasteward_schema; {SHOP}")
    yield chosen
    drops = "".join(f"DROP DATABASE `{name.replace('`', '``')}`;" for name in chosen.schemas())
    chosen.sql(f"SET foreign_key_checks = 0; {drops} DROP USER IF EXISTS few@localhost")


def spoil(server: Any, steward: Any) -> None:
    steward.backup()
    server.sql(ACCIDENT)


def put_back(steward: Any, table: str = "orders", **options: Any) -> Any:
    return steward.restore("s", table=table, force=True, **options).outcome


def rows(server: Any, table: str = "s.v") -> str:
    return str(server.sql(f"SELECT GROUP_CONCAT(n, ':', note ORDER BY n) FROM {table}")).strip()


def all_else(server: Any) -> list[str]:
    """Definitions, counters and triggers, and the rows of the other tables."""
    dump = re.sub(r"(?s)INSERT INTO `orders` VALUES.*?;\n", "", server.content("s", "far"))
    return dump.replace("`", "").split()


@contextlib.contextmanager
def cut_off(server: Any, steward: Any, folder: Path, changes: str, count: int = 1) -> Iterator[Path]:
    """Kill the run and its client after `count` statements that match `changes`. Yields the countdown."""
    left, via = folder / "left", steward.via
    path = f"{PROGRAMS}:/usr/bin:/bin" if isinstance(server, MySQL) else os.environ["PATH"]
    client = folder / ("mysql" if isinstance(server, MySQL) else "mariadb")
    client.write_text(CUT_OFF.format(client=shutil.which(client.name, path=path), left=left, changes=changes))
    client.chmod(0o755)
    left.write_text(f"{count}\n")

    def die() -> None:
        if left.read_text() == "0\n":
            raise standalone_kit.Death

    steward.via = standalone_kit.HostRef((*server.prefix, f"PATH={folder}:{path}"))
    with watched(steward, die), contextlib.suppress(standalone_kit.Death):
        yield left
    steward.via = via


@contextlib.contextmanager
def after_the_checks(server: Any, steward: Any, sql: str) -> Iterator[None]:
    """Run `sql` once, when the kept schema has been created and no lock is held yet."""
    waiting = [sql]

    def act() -> None:
        if waiting and server.sql("SHOW DATABASES LIKE 'hasteward_old%'"):
            server.sql(waiting.pop())

    steward.on_lease = act
    yield
    assert not waiting


def test_only_its_rows_change_and_undo_keeps_those_written_since(server: Any, steward: Any) -> None:
    spoil(server, steward)
    before = all_else(server)
    with pytest.raises(InvalidInput, match="table orders of s exists"):
        put_back(steward, force_is_inherited=True)

    (kept,) = put_back(steward).kept

    assert steward.approval.plans[-1].gives_up == (
        f"table s.orders (3 live rows, with all later writes, out of service; kept in {kept})",
    )
    assert MAY_SKIP not in steward.approval.plans[-1].notes
    assert (rows(server), rows(server, f"{kept}.orders"), all_else(server)) == (SAVED, SPOILT, before)
    server.sql("UPDATE s.orders SET note = 'later' WHERE n = 3")

    steward.undo()

    assert (rows(server), all_else(server)) == (SPOILT, before)
    _, kept, _ = server.schemas()
    assert rows(server, f"{kept}.orders") == SAVED.replace("three", "later")
    assert [(data.name, data.of) for data in steward.discard().removed] == [(kept, "table s.orders")]


@pytest.mark.parametrize(
    ("change", "refusal"),
    [
        ("INSERT INTO far.items VALUES (50)", "1 row of far.items without a parent in s.orders"),
        pytest.param(
            "DELETE FROM s.customers WHERE n = 2",
            "1 row of s.orders without a parent in s.customers",
            marks=pytest.mark.long,
        ),
        ("ALTER TABLE s.orders MODIFY note CHAR(3)", "note was altered"),
        ("ALTER TABLE s.orders ADD UNIQUE (note)", r"the unique index \S*note"),
        pytest.param("ALTER TABLE s.orders ADD CHECK (note < 'a')", "a CHECK", marks=pytest.mark.long),
        pytest.param(
            "CREATE TRIGGER s.late AFTER DELETE ON s.orders FOR EACH ROW DELETE FROM log",
            "has changed since",
            marks=pytest.mark.long,
        ),
    ],
    ids=["child", "parent", "column", "unique", "check", "trigger"],
)
def test_a_change_at_the_last_moment_still_refuses(
    server: Any, steward: Any, change: str, refusal: str
) -> None:
    spoil(server, steward)

    with after_the_checks(server, steward, change), pytest.raises(Refused, match=refusal) as caught:
        put_back(steward)

    assert "canary" not in f"{caught.value} {caught.value.__context__} {steward.reporter.events}"
    assert (rows(server), server.schemas()) == (SPOILT, ["far", "s"])
    logged = server.sql("USE s; DROP TRIGGER stamp; INSERT INTO orders () VALUES (); SELECT * FROM log")
    assert logged.split() == ["0", "50", "-50", "51", "-51"]


@only_mariadb
def test_undo_refuses_rows_that_no_longer_fit(server: Any, steward: Any) -> None:
    spoil(server, steward)
    put_back(steward)
    for change, refusal in (
        ("INSERT INTO far.items VALUES (3)", "1 row of far.items without a parent"),
        ("UPDATE s.orders SET c = 2; DELETE FROM s.customers WHERE n = 1", "2 rows of s.orders without"),
        ("ALTER TABLE s.orders ADD more INT", "more was added"),
        ("RENAME TABLE s.orders TO s.renamed", "was dropped or renamed"),
    ):
        server.sql(change)
        with pytest.raises(Refused, match=refusal):
            steward.undo()
    assert rows(server, "s.renamed") == SAVED


@pytest.mark.parametrize("setup", ["DO 1", AS_MYISAM], ids=["InnoDB", "MyISAM"])
def test_killed_without_its_triggers_it_takes_no_write_until_undo(
    server: Any, steward: Any, tmp_path: Path, setup: str
) -> None:
    server.sql(setup)
    spoil(server, steward)
    before = all_else(server)
    with cut_off(server, steward, tmp_path, "^DELETE FROM `s`"):
        put_back(steward)
    killed = steward.last

    with pytest.raises(AssertionError, match="hasteward has not finished"):
        server.sql("INSERT INTO s.orders (n) VALUES (9)")
    for command in (steward.backup, steward.discard):
        with pytest.raises(Refused) as caught:
            command()
        assert f"hasteward undo {killed}" in caught.value.hint
    steward.undo()

    assert (rows(server), all_else(server), server.schemas()) == (SPOILT, before, ["far", "s"])


@only_mariadb
def test_a_backup_without_its_rows_does_not_empty_it(
    server: Any, steward: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    entry_of = dump_run._schema_entry
    with monkeypatch.context() as older_release:
        # Up to 0.2.2, this entry named the tables under ignore-table-data in an option file.
        older_release.setattr(
            dump_run, "_schema_entry", lambda *known: entry_of(*known) | {"without_rows": ["orders"]}
        )
        steward.backup()
    with pytest.raises(InvalidInput, match=r"no rows of s\.orders"):
        put_back(steward)
    partial = steward.backup(exclude_table_data=("s.orders",))
    with pytest.raises(InvalidInput, match="leaves out the rows of orders"):
        put_back(steward, snapshot=partial.snapshot)


def test_a_trigger_that_cannot_be_created_again_is_not_dropped(server: Any, steward: Any) -> None:
    spoil(server, steward)
    server.sql(
        "USE s; ALTER TABLE orders ADD x INT;"
        "CREATE TRIGGER stale BEFORE DELETE ON orders FOR EACH ROW SET @x = OLD.x; ALTER TABLE orders DROP x"
    )
    before = all_else(server)
    with pytest.raises(Refused, match="could not be created again"):
        put_back(steward)
    assert (rows(server), all_else(server), server.schemas()) == (SPOILT, before, ["far", "s"])


@pytest.mark.long
def test_an_open_transaction_is_not_waited_for_without_end(server: Any, steward: Any) -> None:
    spoil(server, steward)
    before = all_else(server)
    with reading(server, "s.orders"), pytest.raises(RunFailed, match="idle in a transaction"):
        put_back(steward)
    assert (rows(server), all_else(server), server.schemas()) == (SPOILT, before, ["far", "s"])


@pytest.mark.long
@only_mariadb
def test_restores_are_undone_one_after_the_other(server: Any, steward: Any) -> None:
    spoil(server, steward)
    states = {}
    for number, table in enumerate(("orders", "orders", "")):
        server.sql(f"UPDATE s.orders SET note = 'state {number}'")
        state = rows(server)
        put_back(steward, table)
        states[steward.last] = state
    with pytest.raises(Refused, match="has replaced schema s after"):
        steward.undo(min(states))

    for run in reversed(states):
        steward.undo(run)
        assert rows(server) == states[run]
    steward.undo(steward.last)
    assert rows(server) == list(states.values())[1]

    steward.discard()
    assert (put_back(steward, keep_old=False).kept, rows(server), server.schemas()) == (
        (),
        SAVED,
        ["far", "s"],
    )


@pytest.mark.long
def test_every_value_is_copied_exactly(server: Any, steward: Any) -> None:
    kinds = {"it's `ä\\;": "", "plain": "ENGINE = MyISAM", "parts": "PARTITION BY HASH (n) PARTITIONS 2"}
    if not isinstance(server, MySQL):
        kinds |= {"aria": "ENGINE = Aria", "versions": "WITH SYSTEM VERSIONING"}
    tables = {name: f"`{name.replace('`', '``')}`" for name in kinds}
    session = "SET NAMES utf8mb4, time_zone = '+00:00'; USE s;"
    for name, options in kinds.items():
        # New York's clocks show the same time at these two moments.
        server.sql(
            f"{session} SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO'; CREATE TABLE {tables[name]} ("
            " n INT AUTO_INCREMENT PRIMARY KEY, twice INT AS (e = 'a') STORED, hidden BLOB INVISIBLE, d DATE,"
            f" e ENUM('a'), f FLOAT, j JSON, at TIMESTAMP NULL ON UPDATE CURRENT_TIMESTAMP) {options};"
            f"INSERT INTO {tables[name]} (n, hidden, d, e, f, j, at) VALUES"
            " (0, X'00ff', 0, 'wrong', 12345.67, '[1.0]', '2025-11-02 05:30'),"
            " (1, '', '2020-00-01', 'a', NULL, NULL, '2025-11-02 06:30')"
        )
    steward.backup()
    for name, table in tables.items():
        look = f"{session} SELECT *, HEX(hidden), f + 0e0, e + 0 FROM {table} ORDER BY n;"
        saved = server.sql(look)
        change = f"UPDATE {table} SET f = 1234567, at = at; INSERT INTO {table} (n) VALUES (70);"
        spoilt = server.sql(session + change + look)
        put_back(steward, name)
        assert server.sql(look) == saved, name
        assert server.sql(f"{session} INSERT {table} () VALUES (); SELECT MAX(n) FROM {table}") == "71\n", (
            name
        )
        steward.undo()
        assert server.sql(look) == spoilt, name
    steward.discard()


@pytest.mark.long
@pytest.mark.parametrize("server", ["mariadb", "newer"], indirect=True)
def test_a_restarted_sequence_goes_on_after_the_restored_rows(server: Any, steward: Any) -> None:
    server.sql(
        "USE s; CREATE SEQUENCE q NOCACHE; CREATE TABLE t (n INT PRIMARY KEY DEFAULT NEXTVAL(q));"
        "CREATE TRIGGER g AFTER INSERT ON t FOR EACH ROW DO 1; INSERT INTO t VALUES (), ()"
    )
    steward.backup()
    server.sql("TRUNCATE s.t; ALTER SEQUENCE s.q RESTART")
    put_back(steward, "t")
    assert server.sql("INSERT INTO s.t VALUES (); SELECT * FROM s.t") == "1\n2\n3\n"
    steward.undo()
    assert server.sql("INSERT INTO s.t VALUES (); SELECT * FROM s.t") == "4\n"


@pytest.mark.long
@only_mariadb
def test_the_owner_of_one_schema_can_do_it(server: Any, steward: Any) -> None:
    spoil(server, steward)
    become(steward, server, "GRANT ALL ON s.* TO few@localhost; GRANT ALL ON `haste%`.* TO few@localhost")
    put_back(steward)
    notes = str(steward.approval.plans[-1].notes)
    assert (rows(server), "few as their definer" in notes, "few cannot see" in notes) == (SAVED, True, True)
    steward.undo()
    assert rows(server) == SPOILT


@pytest.mark.long
@only_mariadb
def test_a_table_that_is_renamed_after_a_kill_gets_its_triggers(
    server: Any, steward: Any, tmp_path: Path
) -> None:
    spoil(server, steward)
    with cut_off(server, steward, tmp_path, "^DELETE FROM `s`"):
        put_back(steward)
    server.sql("RENAME TABLE s.orders TO s.renamed; DELETE FROM s.log")
    steward.undo()
    assert server.sql("INSERT INTO s.renamed () VALUES (); SELECT * FROM s.log") == "51\n-51\n"


@pytest.mark.long
@pytest.mark.parametrize("table", ["orders", "customers"], ids=["lock tables", "row locks"])
def test_every_concurrent_write_is_live_or_kept(server: Any, steward: Any, table: str) -> None:
    steward.backup()
    if table == "customers":
        become(steward, server, f"GRANT {NO_SUPER} ON *.* TO few@localhost")
    written, stop = list[int](), threading.Event()

    def write() -> None:
        while not stop.is_set():
            numbers = range(100 + len(written), 200 + len(written))
            server.sql("".join(f"INSERT s.{table} (n) VALUES ({n}); DO SLEEP(0.002);" for n in numbers))
            written.extend(numbers)

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            (kept,) = put_back(steward, table).kept
        finally:
            stop.set()
        writer.result()

    def numbers_in(name: str) -> list[int]:
        return [int(n) for n in server.sql(f"SELECT n FROM {name} WHERE n >= 100 ORDER BY n").split()]

    assert numbers_in(f"{kept}.{table}") + numbers_in(f"s.{table}") == written
    assert numbers_in("s.log") == (written if table == "orders" else [])


@pytest.mark.long
@pytest.mark.timeout(3000)
@only_mariadb
@pytest.mark.parametrize(
    ("setup", "undoing"),
    [("DO 1", False), ("DO 1", True), (AS_MYISAM, False)],
    ids=["restore", "undo", "MyISAM"],
)
def test_after_a_kill_at_any_statement_one_undo_brings_it_back(
    server: Any, steward: Any, tmp_path: Path, setup: str, *, undoing: bool
) -> None:
    server.sql(f"{setup}; DROP TRIGGER s.stamp; DROP TRIGGER s.gone")
    spoil(server, steward)
    before = all_else(server)
    for count in itertools.count(1, sweeps.stride(3)):
        if undoing:
            put_back(steward)
        with cut_off(server, steward, tmp_path, CHANGES, count) as left:
            steward.undo() if undoing else put_back(steward)
        triggers = [line.split()[0] for line in server.sql("SHOW TRIGGERS FROM s").splitlines()]
        is_closed = sum(name.startswith("hasteward_closed") for name in triggers) == 3
        assert is_closed or ({"a", "z"} <= set(triggers) and rows(server) in {SAVED, SPOILT}), count

        steward.undo()

        assert (rows(server), all_else(server)) == (SPOILT, before), count
        steward.discard()
        assert server.schemas() == ["far", "s"], count
        if left.read_text() != "0\n":
            break
    assert count > 20


@pytest.mark.long
@pytest.mark.parametrize(
    ("log_format", "mysql"),
    [("MIXED", False), ("ROW", False), pytest.param("ROW", True, marks=needs_mysql)],
)
def test_it_goes_back_to_a_moment_and_a_later_recovery_replays_that(log_format: str, *, mysql: bool) -> None:
    with logged_site(f"--binlog-format={log_format}", mysql=mysql) as site:
        site.sql(SHOP)
        site.said("backup")
        site.sql("UPDATE s.orders SET note = 'later' WHERE n = 3")
        good, at = rows(site.server), moment()
        site.sql(ACCIDENT)
        asked = ("restore", "--database", "s", "--table", "orders", "--at", at)
        assert "diff --rows" in site.said(*asked, status=3)
        (token,) = set(re.findall(r"--confirm (\w+)", site.said(*asked, "--replace-table", "--dry-run")))
        site.said(*asked, "--replace-table", "--confirm", token)
        assert rows(site.server) == good
        assert "table s.orders" in site.said("get", "kept")
        site.said("undo", "--yes")
        site.sql("INSERT INTO s.orders () VALUES ()")

        site.said("restore", "--database", "s", "--as", "copy", "--at", moment(), "--yes")

        assert rows(site.server, "copy.v") == rows(site.server)
        assert site.numbers("copy.log") == "-51,-50,0,50,51"


@pytest.mark.long
@pytest.mark.parametrize(
    ("user", "filters"),
    [("root", ["--replicate-do-db=s", "--replicate-do-db=far"]), ("few", [])],
    ids=["filtered rows", "statements"],
)
def test_a_replica_follows(tmp_path: Path, user: str, filters: list[str]) -> None:
    port = local_servers.free_port()
    network = ("--skip-networking=0", "--bind-address=127.0.0.1", f"--port={port}")
    logging = ("--log-bin=log", "--binlog-format=STATEMENT", "--log-bin-trust-function-creators")
    with started(*network, *logging) as primary, started("--server-id=2", *filters) as replica:
        source = f"MASTER_HOST='127.0.0.1', MASTER_PORT={port}, MASTER_USER='root'"
        replica.sql(f"CHANGE MASTER TO {source}; START SLAVE", password="")
        primary.sql(
            f"CREATE USER few@localhost; GRANT {NO_SUPER} ON *.* TO few@localhost; {SHOP}", password=""
        )
        via, options = standalone_kit.HostRef(primary.prefix), {"db_type": "mariadb", "db_user": user}
        steward = standalone_kit.Steward(standalone_kit.local(tmp_path), via, {**options})
        steward.backup()
        primary.sql(ACCIDENT, password="")

        put_back(steward)

        position = primary.sql("USE s; INSERT orders () VALUES (); SELECT @@gtid_binlog_pos", password="")
        assert replica.sql(f"SELECT MASTER_GTID_WAIT('{position.strip()}', 30)", password="") == "0\n"
        look = "SELECT * FROM s.orders; SELECT * FROM s.log; SELECT * FROM far.items"
        assert replica.sql(look, password="") == primary.sql(look, password="")


@only_mariadb
@pytest.mark.parametrize(
    ("demote", "promote", "cause"),
    [
        ("SET GLOBAL read_only = 1", "SET GLOBAL read_only = 0", "read-only"),
        ("CHANGE MASTER TO MASTER_HOST = '127.0.0.1'", "RESET SLAVE ALL", "replicates from"),
    ],
)
def test_force_does_not_admit_a_replica(
    server: Any, steward: Any, demote: str, promote: str, cause: str
) -> None:
    spoil(server, steward)
    server.sql(demote)
    try:
        with pytest.raises(Refused, match=cause):
            put_back(steward)
    finally:
        server.sql(promote)

    assert rows(server) == SPOILT
