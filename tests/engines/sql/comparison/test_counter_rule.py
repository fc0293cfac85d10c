# ruff: noqa: S608 - statements of a test
"""Every command raises counters by the same rule, in PostgreSQL and in MariaDB, and says so beforehand."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass

import pytest

from hasteward_sql.counters import CounterPosition, NumberRange, widened

from tests.engines.sql.comparison.support.comparison_kit import MARIADB, POSTGRESQL, Shop

with_sequences = pytest.mark.parametrize("server", [POSTGRESQL, MARIADB], indirect=True)
LONG = pytest.mark.long


@dataclass(frozen=True)
class Case:
    """A column `n` with these (year, n) `rows`, and the number that its sequence gives out afterwards."""

    key: str
    rows: str
    expected: int
    options: str = ""


YEARLY = "(2026, 1), (2026, 2), (2026, 3), (2026, 90), (2027, 1), (2027, 2)"
#: The rows come back to an empty table, whose sequence was restarted by accident.
AFTER_A_RESET = {
    "plain": Case("UNIQUE (n)", "(1, 1), (1, 7)", 8),
    "yearly": Case("UNIQUE (year, n)", YEARLY, 3),
    "tenants": Case("UNIQUE (year, n)", "(2, 1), (1, 2), (2, 3), (1, 4)", 5),
    "versions": Case("UNIQUE (n, year)", "(1, 1), (2, 1), (1, 2)", 3),
    "unkeyed": Case("", "(1, 1), (1, 7)", 8),
    "tickets": Case("", YEARLY, 1),
    "down": Case("UNIQUE (n)", "(1, -1), (1, -7), (1, 5)", -9, "INCREMENT BY -2"),
    "odd": Case("UNIQUE (n)", "(1, 7), (1, 100)", 9, "INCREMENT BY 2"),
    "placeholder": Case("UNIQUE (n)", "(1, 2), (1, 2147483647)", 3),
    "ring": Case("UNIQUE (n)", "(1, 1), (1, 2), (1, 3)", 1, "MAXVALUE 3 CYCLE"),
    "first_round": Case("UNIQUE (n)", "(1, 1), (1, 2)", 3, "MAXVALUE 99 CYCLE"),
}


def nextval(shop: Shop, sequence: str) -> str:
    return f"nextval('{sequence}')" if shop.is_postgresql else f"NEXTVAL({sequence})"


def create_sequence(shop: Shop, name: str, options: str = "") -> str:
    return f"CREATE SEQUENCE {name} {options} {'' if shop.is_postgresql else 'NOCACHE'};"


def create_invoices(shop: Shop, rows: str, *, upcoming: int) -> None:
    """Create invoices with the key (year, n)."""
    shop.sql(f"""{create_sequence(shop, "numbers")} ALTER SEQUENCE numbers RESTART WITH {upcoming};
        CREATE TABLE invoices (year int, n int DEFAULT {nextval(shop, "numbers")}, PRIMARY KEY (year, n));
        INSERT INTO invoices VALUES {rows}""")


def draw(shop: Shop, sequence: str = "numbers") -> int:
    return int(shop.sql(f"SELECT {nextval(shop, sequence)}")[0])


def restore(shop: Shop, *arguments: str) -> str:
    return shop.hasteward("restore", *arguments, "--yes").out


def undo(shop: Shop, flag: str = "--yes") -> str:
    flags = shop.flags
    position = flags.index("--database")
    shop.flags = flags[:position] + flags[position + 2 :]
    try:
        done = shop.hasteward("undo", flag)
    finally:
        shop.flags = flags
    return done.out + done.err


def planned(shop: Shop, *arguments: str) -> str:
    """Return the notes on counters in the plan of a dry run."""
    done = shop.hasteward(*arguments, "--dry-run", "--output=json")
    return " ".join(re.findall(r'(?:these counters are raised|will be set back)[^"]*', json.dumps(done.data)))


def bring_back(shop: Shop, command: str, table: str) -> str:
    """Put the backup's rows into `table` by `command`, and return what it has said about counters before."""
    if command == "diff":
        announced = shop.diff().notes(table).get("rows.counter", "")
        assert announced in shop.script.read_text()
        shop.apply()
        return announced
    if command == "dropped table":
        shop.sql(f"DROP TABLE {table}")
    arguments = ["--table", table, *(["--replace-table"] if command == "replaced table" else [])]
    announced = planned(shop, "restore", *arguments)
    restore(shop, *arguments)
    return announced


TABLE_COMMANDS = ["diff", "replaced table", "dropped table"]


@pytest.mark.servers
@with_sequences
@pytest.mark.parametrize("command", [*TABLE_COMMANDS[:2], pytest.param("dropped table", marks=LONG)])
def test_each_command_raises_a_reset_sequence_by_the_same_rule(shop: Shop, command: str) -> None:
    columns = ["id int PRIMARY KEY"]
    keys = []
    inserts = ""
    for number, (name, case) in enumerate(AFTER_A_RESET.items(), 1):
        shop.sql(create_sequence(shop, name, case.options))
        columns += [f"{name}_year int", f"{name}_n int DEFAULT {nextval(shop, name)}"]
        keys += filter(None, [re.sub(r"\b(year|n)\b", rf"{name}_\1", case.key)])
        others = [f"{other}_n" for other in AFTER_A_RESET if other != name]
        for index, row in enumerate(re.findall(r"\((.*?)\)", case.rows)):
            inserts += f"INSERT INTO t (id, {name}_year, {name}_n, {', '.join(others)})"
            inserts += f" VALUES ({number * 100 + index}, {row}{', NULL' * len(others)});"
    shop.sql(f"CREATE TABLE t ({', '.join(columns + keys)}); {inserts}")
    shop.backup()
    shop.sql("TRUNCATE t")

    announced = bring_back(shop, command, "t")

    assert {name: draw(shop, name) for name in AFTER_A_RESET} == {
        name: case.expected for name, case in AFTER_A_RESET.items()
    }
    raised = [name for name, case in AFTER_A_RESET.items() if case.expected != 1]
    assert [name for name in raised if not re.search(rf"sequence \w+\.{name}\b", announced)] == []


@pytest.mark.servers
@with_sequences
@pytest.mark.parametrize(
    ("backed_up", "upcoming", "later"),
    [
        pytest.param(YEARLY, 3, "", id="within a year"),
        pytest.param(YEARLY, 1, "", id="before the year's first invoice", marks=LONG),
        pytest.param(
            "(2026, 1), (2026, 2), (2026, 90)", 3, "INSERT INTO invoices VALUES (2027, 1), (2027, 2);",
            id="from last year's backup", marks=LONG,
        ),
    ],
)  # fmt: skip
def test_a_sequence_that_the_application_restarts_stays(
    shop: Shop, backed_up: str, upcoming: int, later: str
) -> None:
    create_invoices(shop, backed_up, upcoming=upcoming)
    shop.backup()
    shop.sql(f"{later} DELETE FROM invoices WHERE n = 90; INSERT INTO invoices VALUES (2026, 80)")

    bring_back(shop, "diff", "invoices")
    restore(shop, "--table", "invoices", "--replace-table")
    undo(shop)
    if not later:
        restore(shop)

    assert draw(shop) == upcoming


@pytest.mark.servers
@with_sequences
def test_the_lines_of_yearly_invoices_raise_nothing(shop: Shop) -> None:
    create_invoices(shop, YEARLY, upcoming=3)
    unchecked = "NOT VALID" if shop.is_postgresql else ""
    shop.sql(f"""CREATE TABLE items (id int PRIMARY KEY, year int, n int);
        INSERT INTO items VALUES (1, 2026, 90);
        ALTER TABLE items ADD FOREIGN KEY (year, n) REFERENCES invoices (year, n) {unchecked}""")
    shop.backup()

    restore(shop)
    bring_back(shop, "dropped table", "items")

    assert draw(shop) == 3


@pytest.mark.servers
@pytest.mark.parametrize("server", [POSTGRESQL], indirect=True)
def test_the_years_of_a_partitioned_table_are_compared_with_each_other(shop: Shop) -> None:
    shop.sql(f"""CREATE TABLE invoices (year int, n serial, PRIMARY KEY (year, n)) PARTITION BY LIST (year);
        CREATE TABLE old PARTITION OF invoices FOR VALUES IN (2026);
        CREATE TABLE new PARTITION OF invoices DEFAULT;
        INSERT INTO invoices VALUES {YEARLY}; ALTER SEQUENCE invoices_n_seq RESTART WITH 3""")
    shop.backup()

    restore(shop)
    restore(shop, "--table", "old", "--replace-table")

    assert draw(shop, "invoices_n_seq") == 3


@pytest.mark.servers
@with_sequences
def test_the_plan_of_a_whole_restore_names_the_sequence_that_is_behind(shop: Shop) -> None:
    create_invoices(shop, "(2026, 1), (2027, 7)", upcoming=1)
    shop.backup()

    announced = planned(shop, "restore")
    result = restore(shop)

    assert re.search(r"sequence \w+\.numbers", announced)
    assert re.search(r"sequence \w+\.numbers.* goes on after 7", " ".join(result.split()))
    assert draw(shop) == 8


@pytest.mark.servers
@pytest.mark.parametrize("command", ["replaced table", pytest.param("dropped table", marks=LONG)])
@with_sequences
def test_an_undo_sets_back_a_raised_sequence_as_far_as_the_rows_allow(shop: Shop, command: str) -> None:
    shop.sql(f"""{create_sequence(shop, "unused")} {create_sequence(shop, "used")}
        {create_sequence(shop, "shared")}
        CREATE TABLE other (n int PRIMARY KEY DEFAULT {nextval(shop, "shared")});
        CREATE TABLE t (a int PRIMARY KEY DEFAULT {nextval(shop, "unused")},
          b int DEFAULT {nextval(shop, "used")}, c int DEFAULT {nextval(shop, "shared")});
        INSERT INTO t VALUES (90, 90, 90)""")
    shop.backup()
    shop.sql("TRUNCATE t")
    bring_back(shop, command, "t")
    assert draw(shop, "used") == 91
    shop.sql("INSERT INTO other VALUES (40)")

    announced = undo(shop, "--dry-run")
    undo(shop)

    assert re.search(r"will be set back.* sequence \w+\.unused", " ".join(announced.split()))
    assert [draw(shop, name) for name in ("unused", "used", "shared")] == [1, 92, 41]


@pytest.mark.servers
def test_the_counter_of_a_truncated_table_is_named_raised_and_set_back(shop: Shop) -> None:
    identity = "GENERATED ALWAYS AS IDENTITY" if shop.is_postgresql else "AUTO_INCREMENT"
    shop.sql(f"CREATE TABLE t (id int {identity} PRIMARY KEY, n int); INSERT INTO t (n) VALUES (1), (2), (3)")
    shop.backup()
    shop.sql("DELETE FROM t WHERE id = 3")
    assert "rows.counter" not in shop.diff().notes("t")
    shop.sql("TRUNCATE t RESTART IDENTITY" if shop.is_postgresql else "TRUNCATE t")

    announced = bring_back(shop, "replaced table", "t")
    undo(shop)

    assert announced.endswith("public.t_id_seq" if shop.is_postgresql else "AUTO_INCREMENT of store.t.id")
    assert shop.sql("INSERT INTO t (n) VALUES (0); SELECT id FROM t") == ["1"]


@pytest.mark.parametrize(
    ("values", "upcoming", "step", "is_behind"),
    [
        ([b"1", b"7"], 7, 1, True),
        ([b"1", b"7.50", b"\\N", b"NaN"], 8, 1, False),
        ([b"INV-0042"], 42, 1, True),
        ([b"-7", b"5"], -7, -1, True),
        ([b"-7", b"5"], -8, -1, False),
        ([b"1"], None, 1, True),
        ([b"\\N"], None, 1, False),
    ],
)
def test_a_counter_is_announced_if_it_may_be_behind_the_dumped_values(
    values: list[bytes], upcoming: int | None, step: int, *, is_behind: bool
) -> None:
    held: NumberRange | None = None
    for value in values:
        held = widened(held, [value])

    assert CounterPosition("sequence s", upcoming, step).may_be_behind(held) is is_behind
