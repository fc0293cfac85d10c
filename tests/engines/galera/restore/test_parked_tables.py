# ruff: noqa: S608 - statements of a test
"""In Galera, a trigger is created or dropped only while no application can open its table or a relative."""

from __future__ import annotations

import contextlib
import itertools
import os
import re
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import sweeps

from hasteward.domain.errors import Refused, RunFailed
from hasteward_commands.undo.pipeline import undo
from hasteward_testing.faults import Killed

from tests.engines.galera.support.galera_kit import CLUSTER, ENGINE
from tests.engines.galera.support.galera_real import Node, Steward
from tests.engines.sql.mysql.support.death_kit import CUT_OFF

pytestmark = pytest.mark.servers

SHOP = """
CREATE DATABASE shop; USE shop; CREATE TABLE log (n INT PRIMARY KEY);
CREATE TABLE products (n INT PRIMARY KEY); CREATE TABLE orders (n INT PRIMARY KEY, note TEXT);
CREATE TABLE items (n INT PRIMARY KEY REFERENCES orders (n), product INT REFERENCES products (n));
CREATE TRIGGER noted AFTER INSERT ON orders FOR EACH ROW INSERT INTO log VALUES (NEW.n);
CREATE TRIGGER trimmed BEFORE UPDATE ON orders FOR EACH ROW SET NEW.note = TRIM(NEW.note);
INSERT INTO orders VALUES (1, 'saved'); INSERT INTO products VALUES (7); INSERT INTO items VALUES (1, 7);
"""
TIED = {"orders", "items", "products"}
SPOIL = "UPDATE shop.orders SET note = 'spoilt'"
ROWS = {"table": "orders", "replace_table": True}
LOGGED = re.compile(r"(\d+) (Query|Init DB)\t(.*)")
TRIGGER_CHANGE = re.compile(r"(CREATE|DROP) (\S+ )*?TRIGGER ")
MOVE = re.compile(r"`(\w+)`\.`(\w+)` TO `(\w+)`\.`(\w+)`")


@pytest.fixture
def shop(galera: Node) -> Iterator[Node]:
    galera.sql(f"DROP DATABASE IF EXISTS hasteward_schema; {SHOP}")
    yield galera
    galera.sql(
        "SET foreign_key_checks = 0;" + "".join(f"DROP DATABASE `{name}`;" for name in galera.schemas())
    )


@pytest.fixture
def steward(shop: Node) -> Steward:
    steward = Steward(shop)
    steward.backup()
    return steward


@contextlib.contextmanager
def reachable_at_trigger_changes(node: Node) -> Iterator[list[set[str]]]:
    """Yield a list that afterwards has, for each change of a trigger in `shop`, the tied tables then live."""
    live = set(
        node.sql("SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'shop'").split()
    )
    log = node.folder / "general.log"
    log.unlink(missing_ok=True)
    node.sql(f"SET GLOBAL general_log_file = '{log}', GLOBAL general_log = ON")
    reachable: list[set[str]] = []
    try:
        yield reachable
    finally:
        node.sql("SET GLOBAL general_log = OFF")
    in_use = {}
    for session, kind, text in LOGGED.findall(log.read_text(errors="replace")):
        if kind == "Init DB" or text.startswith("USE "):
            in_use[session] = text.removeprefix("USE ").strip("`")
        elif text.startswith("RENAME TABLE"):
            live -= {name for schema, name, _, _ in MOVE.findall(text) if schema == "shop"}
            live |= {name for _, _, schema, name in MOVE.findall(text) if schema == "shop"}
        elif TRIGGER_CHANGE.match(text) and not in_use.get(session, "").startswith("hasteward_"):
            reachable.append(live & TIED)


@contextlib.contextmanager
def cut_off(
    steward: Steward, folder: Path, count: int, *, lose: Callable[[str], BaseException] = Killed
) -> Iterator[Path]:
    """End the run and its client after `count` changes of triggers or names. Yields the countdown.

    Every later call of the API raises `lose`.
    """
    left = folder / "left"
    left.write_text(f"{count}\n")
    changes = "^(CREATE|DROP) .*TRIGGER|^RENAME TABLE IF"
    client = folder / "mariadb"
    client.write_text(CUT_OFF.format(client=shutil.which("mariadb"), left=left, changes=changes))
    client.chmod(0o755)

    def die(call: str) -> None:
        if left.read_text() == "0\n":
            raise lose(call)

    steward.on_call = die
    try:
        with pytest.MonkeyPatch.context() as patch, contextlib.suppress(Killed):
            patch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
            yield left
    finally:
        steward.on_call = None


def put_back(steward: Steward) -> None:
    undo(ENGINE, steward.context(), CLUSTER, "")


def test_rows_are_replaced_and_put_back_with_their_relatives_parked(shop: Node, steward: Steward) -> None:
    saved = shop.content("shop")
    shop.sql(SPOIL)
    spoilt = shop.content("shop")

    with reachable_at_trigger_changes(shop) as reachable:
        steward.restore("shop", **ROWS)
        assert shop.content("shop") == saved
        note = "before and afterwards, these tables are missing for a moment: "
        assert f"{note}shop.items, shop.orders, shop.products" in steward.approval.plans[-1].notes
        put_back(steward)

    # twice: three barriers on each of two tables, and the trigger for INSERT, come and go
    assert (shop.content("shop"), reachable) == (spoilt, [set()] * 28)


@pytest.mark.parametrize("accident", [SPOIL, "DROP DATABASE shop"], ids=["replaced", "missing"])
def test_a_schema_gets_its_triggers_while_its_tied_tables_are_parked(
    shop: Node, steward: Steward, accident: str
) -> None:
    saved = shop.content("shop")
    shop.sql(accident)

    with reachable_at_trigger_changes(shop) as reachable:
        steward.restore("shop")

    assert shop.content("shop") == saved
    assert reachable
    assert not any(reachable)


def test_a_table_whose_trigger_a_rename_would_garble_keeps_its_name(
    shop: Node, steward: Steward, tmp_path: Path
) -> None:
    shop.sql("SET NAMES utf8mb4; CREATE TABLE shop.`größe` (n INT PRIMARY KEY REFERENCES orders (n))")
    trigger = "CREATE TRIGGER shop.sized BEFORE INSERT ON shop.`größe` FOR EACH ROW DO 1"
    shop.sql(f"SET NAMES latin1; EXECUTE IMMEDIATE _latin1 x'{trigger.encode('latin1').hex()}'")
    steward.backup()

    def definition() -> list[str]:
        return shop.sql("SET NAMES utf8mb4; SHOW CREATE TRIGGER shop.sized").split("\t")[
            :-1
        ]  # without its time

    before = definition()

    steward.restore("shop", **ROWS)
    assert definition() == before
    with cut_off(steward, tmp_path, 10):
        steward.restore("shop", table="größe", replace_table=True)
    assert "sized" not in shop.sql("SHOW TRIGGERS FROM shop")
    put_back(steward)
    assert definition() == before


def test_tables_that_a_crash_leaves_parked_stop_other_runs_until_an_undo(
    shop: Node, steward: Steward, tmp_path: Path
) -> None:
    shop.sql(SPOIL)
    spoilt = shop.content("shop")
    with cut_off(steward, tmp_path, 6):
        steward.restore("shop", **ROWS)
    assert TIED.isdisjoint(shop.sql("SHOW TABLES FROM shop").split())

    with pytest.raises(Refused, match=r"under temporary names: shop\.items, shop\.orders, shop\.products"):
        steward.restore("shop", **ROWS)
    with pytest.raises(Refused, match="interrupted"):
        steward.backup()
    put_back(steward)

    assert shop.content("shop") == spoilt


@pytest.mark.parametrize(("options", "count"), [(ROWS, 6), ({}, 3)], ids=["rows", "schema"])
def test_a_table_that_takes_a_parked_name_is_named_with_the_statement_that_moves_it(
    shop: Node, steward: Steward, tmp_path: Path, options: dict[str, Any], count: int
) -> None:
    shop.sql(SPOIL)
    with cut_off(steward, tmp_path, count):
        steward.restore("shop", **options)
    shop.sql("CREATE TABLE shop.orders (n INT PRIMARY KEY); INSERT INTO shop.orders VALUES (9)")

    with pytest.raises(Refused, match=r"left shop\.orders under a temporary name") as refusal:
        put_back(steward)
    shop.sql(refusal.value.hint.partition(": ")[2])
    put_back(steward)

    assert shop.sql("SELECT * FROM shop.orders") == "1\tspoilt\n"
    newcomers = "SELECT TABLE_SCHEMA FROM information_schema.TABLES WHERE TABLE_NAME = 'orders_new'"
    assert shop.sql(f"SELECT n FROM {shop.sql(newcomers).strip()}.orders_new") == "9\n"


def test_a_swap_that_loses_its_server_names_the_undo(shop: Node, steward: Steward, tmp_path: Path) -> None:
    shop.sql(SPOIL)
    spoilt = shop.content("shop")

    with (
        pytest.raises(RunFailed, match="tables may be missing") as failure,
        cut_off(steward, tmp_path, 3, lose=RunFailed),
    ):
        steward.restore("shop")

    assert "hasteward undo 0000000000000002" in failure.value.hint
    put_back(steward)
    assert shop.content("shop") == spoilt


@pytest.mark.long
@pytest.mark.timeout(3000)
def test_after_a_crash_at_any_change_one_undo_brings_the_rows_back(
    shop: Node, steward: Steward, tmp_path: Path
) -> None:
    shop.sql(SPOIL)
    spoilt = shop.content("shop")
    for count in itertools.count(1, sweeps.stride(2)):
        with cut_off(steward, tmp_path, count) as left:
            steward.restore("shop", **ROWS)

        put_back(steward)

        assert shop.content("shop") == spoilt, count
        if left.read_text() != "0\n":
            break
    assert count > 18


@pytest.mark.long
@pytest.mark.timeout(3000)
def test_after_a_crash_at_any_change_a_missing_schema_is_restored_again(
    shop: Node, steward: Steward, tmp_path: Path
) -> None:
    saved = shop.content("shop")
    for count in itertools.count(1, sweeps.stride(2)):
        shop.sql("DROP DATABASE shop")
        with cut_off(steward, tmp_path, count) as left:
            steward.restore("shop")

        steward.restore("shop")

        assert shop.content("shop") == saved, count
        if left.read_text() != "0\n":
            break
    assert count > 9
