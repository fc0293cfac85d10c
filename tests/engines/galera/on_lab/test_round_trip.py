# ruff: noqa: S608 - statements of a test
"""What differs between three real members: events and sequences; and what must fit into a write-set."""

from __future__ import annotations

import contextlib
import shlex
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import sweeps

from hasteward_lab.conformance import cheap_repository

from tests.engines.galera.support.galera_site import MEMBERS, Site, member_down

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]
SYNCED = "SET wsrep_sync_wait = 15; SELECT 1 INTO @applied; USE app;"
APP = """
CREATE DATABASE app; USE app; CREATE SEQUENCE numbers INCREMENT BY 0;
CREATE TABLE kinds (n INT PRIMARY KEY); INSERT INTO kinds VALUES (1); CREATE TABLE log (n INT PRIMARY KEY);
CREATE TABLE orders (n INT PRIMARY KEY DEFAULT NEXTVAL(numbers),
  kind INT DEFAULT 1 REFERENCES kinds (n), note TEXT);
CREATE TRIGGER noted AFTER INSERT ON orders FOR EACH ROW INSERT INTO log VALUES (NEW.n);
INSERT INTO orders (note) SELECT REPEAT('x', 5000) FROM seq_1_to_1100;
"""
ITEMS = """
CREATE TABLE app.items (n INT PRIMARY KEY REFERENCES orders (n) ON DELETE CASCADE);
INSERT INTO app.items SELECT MIN(n) FROM app.orders;
"""
NEW_ORDER = "INSERT INTO app.orders (note) VALUES ('later')"
TRIGGERS = "SELECT TRIGGER_NAME FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = 'app'"
EVENT = "CREATE EVENT {} ON SCHEDULE EVERY 1 DAY {} DO SELECT 1;"
RESTORE = ("restore", "--database", "app", "--yes")


@pytest.fixture(params=["galera_lab_11_8", pytest.param("galera_lab", marks=pytest.mark.long)])
def site(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Site]:
    """Each member has made two events and an order. No write-set can hold all orders."""
    found = Site(request.getfixturevalue(request.param).lab, tmp_path)
    assert found.tool is not None
    cheap_repository(found.tool.repository)
    found.settle()
    found.sql("db-0", APP)
    for number, pod in enumerate(MEMBERS):
        found.sql(pod, SYNCED + EVENT.format(f"on{number}", "") + EVENT.format(f"off{number}", "DISABLE"))
    on_each(found, "INSERT INTO orders () VALUES (); SET GLOBAL wsrep_max_ws_size = 3000000")
    yield found
    on_each(found, "SET GLOBAL wsrep_max_ws_size = DEFAULT, GLOBAL event_scheduler = OFF")
    found.sql("db-0", "DROP DATABASE app; DROP DATABASE IF EXISTS copy")
    found.tidy()


def on_each(site: Site, sql: str) -> list[str]:
    return [word for pod in MEMBERS for word in site.sql(pod, SYNCED + sql).split()]


def enabled(site: Site) -> list[str]:
    """Each event as often as it would run."""
    return sorted(on_each(site, "SELECT EVENT_NAME FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'"))


def takes_orders(site: Site) -> bool:
    """A number that is given out twice would fail."""
    used = "INSERT INTO orders () VALUES (), (); SELECT COUNT(*) FROM orders JOIN log USING (n)"
    return on_each(site, used) == ["1105", "1107", "1109"]


def test_events_and_sequences_work_as_before_after_a_restore_and_its_undo(site: Site) -> None:
    site.hasteward("backup", "--database", "app")
    site.sql("db-1", f"{SYNCED} DROP EVENT on0; ALTER EVENT on1 DISABLE; ALTER EVENT off0 ENABLE")
    site.sql("db-1", "DROP TABLE app.orders, app.numbers")

    assert site.hasteward(*RESTORE)["data"]["switchedOff"] == []
    assert (enabled(site), takes_orders(site)) == (["on0", "on1", "on2"], True)
    site.hasteward("undo", "--yes")
    assert enabled(site) == ["off0", "on2"]


def test_a_dropped_table_comes_back_on_every_member(site: Site) -> None:
    before = on_each(site, "SHOW CREATE TABLE orders")
    site.hasteward("backup", "--database", "app")
    site.sql("db-1", "DROP TABLE app.orders, app.numbers")

    assert site.hasteward(*RESTORE, "--table", "orders")["warnings"] == []
    assert (on_each(site, "SHOW CREATE TABLE orders"), takes_orders(site)) == (before, True)
    site.hasteward("undo", "--yes")
    assert on_each(site, "SHOW TABLES") == ["kinds", "log", "numbers"] * 3
    site.settle()


def test_a_copy_runs_no_event_and_a_dropped_schema_all_that_it_did(site: Site) -> None:
    site.hasteward("backup", "--database", "app")
    site.sql("db-1", "DROP DATABASE app")
    site.hasteward(*RESTORE)
    site.hasteward(*RESTORE, "--as", "copy")
    assert (enabled(site), takes_orders(site)) == (["on0", "on1", "on2"], True)


@pytest.mark.long
def test_an_event_that_the_backup_cannot_tell_of_follows_the_live_one_or_is_named(site: Site) -> None:
    site.sql("db-1", f"{SYNCED} ALTER EVENT on0 DISABLE ON SLAVE; ALTER EVENT on1 DISABLE ON SLAVE")
    site.hasteward("backup", "--database", "app")
    other = next(pod for pod in MEMBERS if pod != site.lab.primary)
    site.sql(other, f"{SYNCED} DROP EVENT on0; ALTER EVENT on1 ENABLE; SET GLOBAL event_scheduler = ON")

    assert "whose event_scheduler is off" in str(site.hasteward(*RESTORE, "--dry-run"))
    (line,) = site.hasteward(*RESTORE)["data"]["switchedOff"]
    assert enabled(site) == ["on1", "on2"]
    site.sql("db-0", line.partition(": ")[2])
    assert enabled(site) == ["on0", "on1", "on2"]


@pytest.mark.long
def test_without_the_word_of_all_members_a_sequence_goes_on_after_its_rows(site: Site) -> None:
    site.lead("db-0")
    with member_down(site):
        site.hasteward("backup", "--database", "app")
    site.settle()
    site.sql("db-1", "DROP TABLE app.orders, app.numbers")

    (warning,) = site.hasteward(*RESTORE, "--table", "orders")["warnings"]
    assert (warning["code"], takes_orders(site)) == ("restore.sequence", True)


@contextlib.contextmanager
def written_everywhere(site: Site, statement: str) -> Iterator[None]:
    """Run `statement` on every member about a hundred times a second, whatever errors it meets."""
    stop = threading.Event()
    client = ["sh", "-c", "MYSQL_PWD=$MARIADB_ROOT_PASSWORD exec mariadb -uroot --force 2>/dev/null"]

    def write(pod: str) -> None:
        while not stop.is_set():
            site.lab.exec(pod, client, f"{statement};\nDO SLEEP(0.01);\n".encode() * 200)

    with ThreadPoolExecutor() as pool:
        writers = pool.map(write, MEMBERS)
        try:
            yield
        finally:
            stop.set()
        list(writers)


def test_the_rows_of_a_table_are_replaced_while_every_member_writes(site: Site) -> None:
    site.sql("db-0", ITEMS)
    site.hasteward("backup", "--database", "app")
    site.sql("db-1", f"{SYNCED} UPDATE orders SET note = 'spoilt' ORDER BY n LIMIT 5")

    with written_everywhere(site, NEW_ORDER):
        (kept,) = site.hasteward(*RESTORE, "--table", "orders", "--force")["data"]["kept"]

    spoilt = "SELECT SUM(note = 'spoilt'), (SELECT COUNT(*) FROM items) FROM orders"
    assert on_each(site, spoilt) == ["0", "1"] * 3
    live_or_kept = on_each(site, f"SELECT n FROM orders UNION SELECT n FROM {kept}.orders ORDER BY n")
    assert live_or_kept == on_each(site, "SELECT n FROM log ORDER BY n")
    assert len(live_or_kept) > 3 * 1103
    site.hasteward("undo", "--yes")
    assert on_each(site, spoilt) == ["5", "1"] * 3
    assert on_each(site, TRIGGERS) == ["noted"] * 3
    site.settle()


def test_an_undo_gives_all_members_the_same_triggers_after_a_statement_was_killed_on_one(site: Site) -> None:
    site.hasteward("backup", "--database", "app")
    (kept,) = site.hasteward(*RESTORE, "--table", "orders", "--replace-table")["data"]["kept"]
    # On the member that restores, the creation of a barrier and the drop of `noted` have not happened.
    site.sql(site.lab.primary, f"INSERT INTO {kept}.hasteward_kept VALUES ('replacing', 'pending')")
    barrier = "hasteward_closed_1c168adb00d2_update_rows"
    for pod in set(MEMBERS) - {site.lab.primary}:
        create = f"CREATE TRIGGER {barrier} BEFORE UPDATE ON orders FOR EACH ROW DO 1"
        site.sql(pod, f"{SYNCED} SET wsrep_on = OFF; {create}; DROP TRIGGER noted")

    site.hasteward("undo", "--yes")

    assert (on_each(site, TRIGGERS), takes_orders(site)) == (["noted"] * 3, True)


@pytest.mark.long
@pytest.mark.timeout(3000)
@pytest.mark.parametrize(
    ("accident", "options"),
    [
        ("DO 1", ("--table", "orders", "--replace-table")),
        ("DO 1", ()),
        ("DROP DATABASE app", ()),
        ("ALTER TABLE app.items DROP FOREIGN KEY items_ibfk_1; DROP TABLE app.items", ("--table", "items")),
    ],
    ids=["rows", "schema", "missing schema", "missing table"],
)
def test_under_writes_no_member_loses_a_trigger_or_keeps_a_barrier(
    site: Site, accident: str, options: tuple[str, ...]
) -> None:
    site.sql("db-0", ITEMS)
    site.hasteward("backup", "--database", "app")
    unlogged = "SELECT COUNT(*) FROM orders LEFT JOIN log USING (n) WHERE log.n IS NULL"

    with written_everywhere(site, NEW_ORDER):
        for _ in range(sweeps.size(4, 20)):
            site.sql("db-0", accident)
            site.hasteward(*RESTORE, *options)
            assert (on_each(site, TRIGGERS), on_each(site, unlogged)) == (["noted"] * 3, ["0"] * 3)


def test_lost_rows_come_back_on_every_member_by_the_printed_command(site: Site, tmp_path: Path) -> None:
    content, script = "CHECKSUM TABLE orders, kinds, log", tmp_path / "back.sql"
    before = on_each(site, content)
    site.hasteward("backup", "--database", "app")
    newest = "ORDER BY n DESC LIMIT 50"
    site.sql("db-1", f"USE app; DELETE FROM orders {newest}; DELETE FROM log {newest}")
    site.sql("db-1", "USE app; UPDATE orders SET note = '' ORDER BY n LIMIT 1")
    site.sql("db-1", "ALTER SEQUENCE app.numbers INCREMENT BY 0 RESTART")

    options = ("--database=app", "--table=orders", "--changed=orders.note", "-o", str(script))
    (database,) = site.hasteward("diff", "--rows", *options)["data"]["databases"]
    command = shlex.split(database["commands"]["apply"])
    client = command[command.index("--") + 1 : command.index("<")]
    done = site.lab.exec(command[5], client, script.read_bytes())

    assert command[:6] == ["kubectl", "exec", "-i", "-n", "db", site.lab.primary]
    assert done.returncode == 0, done.stderr
    assert (
        b"committed\norders: 1 updated, orders: 50 inserted, sequence numbers goes on after " in done.stdout
    )
    assert on_each(site, content) == before
    assert site.lab.exec("db-2", client, script.read_bytes()).returncode == 1
    assert takes_orders(site)
