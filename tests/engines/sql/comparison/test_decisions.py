"""Which rows are put back, without a server. Rows are written as "1 ann; 2 bob", with "-" for NULL."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, fields, replace

import pytest

from hasteward import CompareOptions, InvalidInput, Manifest, RowComparison, RowCounts, TableNote
from hasteward_sql.comparison.compare import Comparison
from hasteward_sql.comparison.loading import StoredRows
from hasteward_sql.comparison.scope import resolve
from hasteward_sql.comparison.storage import open_storage
from hasteward_sql.comparison.tables import Column, ForeignKey, Table
from hasteward_sql.mysql.comparison.dialect import MysqlDialect


def table(name: str, columns: str, *, sets_null: bool = False, **parents: str) -> Table:
    keys = [ForeignKey((column,), (parent,), ("id",), sets_null) for column, parent in parents.items()]
    return Table((name,), tuple(map(Column, columns.split())), keys=(("id",),), foreign_keys=tuple(keys))


CUSTOMERS = table("customers", "id name")
ORDERS = table("orders", "id customer state", customer="customers")
ITEMS = table("items", "id order", order="orders")
TICKETS = table("tickets", "id customer", sets_null=True, customer="customers")
_TEXTS = {field.name: "" for field in fields(Manifest) if field.type == "str"}
BACKUP = Manifest(**_TEXTS, size=0, sections=(), catalog={"exact_floats": True})


class PlainDialect(MysqlDialect):
    """Writes values as these tests do, so that it needs no dump for their types."""

    def literals(
        self, _table: object, _columns: object, values: Sequence[bytes], _read: object
    ) -> list[bytes]:
        return [b" ".join(values)]


@dataclass
class Outcome:
    result: RowComparison
    writes: list[str]
    #: the lost rows that the script only lists
    for_review: list[str]

    @property
    def codes(self) -> dict[str, list[str]]:
        return {
            table.name: [note.code for note in table.notes] for table in self.result.tables if table.notes
        }


def lines(rows: str) -> bytes:
    text = "".join("\t".join(row.split()) + "\n" for row in rows.split(";") if row)
    return text.replace("-", "\\N").encode()


def with_counter(table: Table, next_id: int | None) -> Table:
    first, *others = table.columns
    return replace(table, columns=(replace(first, next_number=next_id), *others))


def compare(
    sides: dict[Table, tuple[str, str]],
    limit: int | None = None,
    counters: dict[Table, tuple[int, int]] | None = None,
    **asked: object,
) -> Outcome:
    """`counters` has the next id of a table in the snapshot, and now."""
    options = CompareOptions("shop", **asked)
    dialect = PlainDialect("run", BACKUP, options)
    tables = {table.name: table for table in sides}
    live_tables = dict(tables)
    for table, (older_id, newer_id) in (counters or {}).items():
        tables[table.name] = with_counter(table, older_id)
        live_tables[table.name] = with_counter(table, newer_id)
    writes = []
    with open_storage(limit) as storage:
        rows = StoredRows(storage)
        for table, (older, newer) in sides.items():
            rows.append(rows.older, table.name, lines(older))
            rows.append(rows.newer, table.name, lines(newer))
        scope = resolve(dialect, tables, options)
        comparison = Comparison(dialect, rows, scope, older=tables, newer=live_tables)
        for script in comparison.table_scripts():
            (name,) = script.table.name
            writes += [f"insert {name} {insert.values[0].decode()}" for insert in script.inserts()]
            for group in script.updates:
                writes += [f"update {name} {update.current[0].decode()}" for update in group.rows()]
        comments = b"".join(comparison.rows_for_review()).decode()
        return Outcome(comparison.result(), writes, re.findall(r"^-- \((.*)\),$", comments, re.MULTILINE))


def test_rows_are_counted_and_inserted_in_the_order_of_their_keys() -> None:
    outcome = compare({CUSTOMERS: ("10 ann; 9 bob; 1 cy; 2 di", "2 di; 1 CY; 11 ed")})

    assert outcome.result.tables[0].counts == RowCounts(2, 1, 1, {"name": 1}, inserts=2)
    assert outcome.writes == ["insert customers 9", "insert customers 10"]


def test_a_conflict_reaches_all_descendants_until_the_key_is_trusted() -> None:
    sides = {
        CUSTOMERS: ("1 ann; 7 bob", "1 ann; 7 eve"),
        ORDERS: ("1 1 new; 2 7 new", ""),
        ITEMS: ("1 1; 2 2", ""),
    }
    outcome = compare(sides)

    assert outcome.writes == ["insert orders 1", "insert items 1"]
    assert outcome.codes == {
        "customers": ["rows.suspect_key"],
        "items": ["rows.conflict"],
        "orders": ["rows.conflict"],
    }
    assert outcome.result.doubted_keys == ("customers",)
    assert len(compare(sides, trusted_keys=("customers",)).writes) == 4


def test_between_branches_a_conflict_passes_through_a_row_that_is_equal_by_chance() -> None:
    sides = {CUSTOMERS: ("7 bob", "7 eve"), ORDERS: ("7 7 new", "7 7 new"), ITEMS: ("1 7", "")}

    assert compare(sides, is_branch=True).writes == []
    assert compare(sides).writes == ["insert items 1"]


def test_an_equal_row_of_keys_alone_proves_nothing() -> None:
    bare_orders = table("orders", "id customer", customer="customers")

    assert (
        compare({CUSTOMERS: ("7 bob", "7 eve"), bare_orders: ("7 7", "7 7"), ITEMS: ("1 7", "")}).writes == []
    )


def test_a_branch_overwrites_no_row_unless_its_key_is_trusted() -> None:
    sides = {CUSTOMERS: ("7 bob", "7 eve")}
    asked = {"is_branch": True, "changed": ("customers.name",)}

    assert compare(sides, **asked).writes == []
    assert compare(sides, **asked, trusted_keys=("customers",)).writes == ["update customers 7"]


def test_a_column_is_not_pointed_at_a_doubtful_parent() -> None:
    sides = {CUSTOMERS: ("1 ann; 7 bob", "1 ann; 7 eve"), TICKETS: ("1 1; 2 7", "1 -; 2 -")}

    assert compare(sides, changed=("tickets.CUSTOMER",)).writes == ["update tickets 1"]


def test_a_child_is_relinked_only_to_a_parent_that_returns() -> None:
    customers = replace(CUSTOMERS, nullable_keys=(("name",),))
    outcome = compare(
        {
            customers: ("1 -; 2 bob; 3 cy", "3 cy; 4 bob; 5 -"),
            TICKETS: ("1 1; 2 2; 3 3; 4 1", "1 -; 2 -; 3 -; 4 3"),
        }
    )

    assert outcome.writes == ["insert customers 1", "update tickets 1"]


def test_a_named_table_brings_back_only_the_children_of_its_missing_rows() -> None:
    sides = {CUSTOMERS: ("1 ann; 2 bob", "1 ann"), ORDERS: ("1 1 new; 2 2 new", ""), ITEMS: ("1 1; 2 2", "")}

    customers = compare(sides, tables=("customers",))
    assert customers.writes == ["insert customers 2", "insert orders 2", "insert items 2"]
    assert customers.codes == {}
    orders = compare(sides, tables=("orders",))
    assert orders.writes == ["insert orders 1", "insert items 1"]
    assert orders.codes == {"items": ["rows.parent_missing"], "orders": ["rows.parent_missing"]}


def test_children_of_an_unread_table_wait_for_trust() -> None:
    unread = replace(CUSTOMERS, unread=TableNote("rows.excluded", "no rows"))
    sides = {unread: ("", "1 ann"), ORDERS: ("1 1 new; 2 - new", "")}

    assert compare(sides).writes == ["insert orders 2"]
    assert compare(sides, trusted_keys=("customers",)).writes == ["insert orders 1", "insert orders 2"]


def test_a_child_does_not_follow_a_referenced_value_to_another_row() -> None:
    orders = replace(ORDERS, foreign_keys=(ForeignKey(("customer",), ("customers",), ("name",)),))
    sides = {CUSTOMERS: ("1 ann; 2 bob", "1 bob; 2 ann"), orders: ("1 ann new", "")}
    outcome = compare(sides, trusted_keys=("customers",))

    assert (outcome.writes, outcome.codes) == ([], {"orders": ["rows.parent_renamed"]})


def test_a_conflict_follows_a_long_chain_of_self_references() -> None:
    chain = ";".join(f"{number + 1} {number} x" for number in range(5000))
    posts = table("posts", "id previous text", previous="posts")
    outcome = compare({posts: (f"0 - x;{chain}", "0 - y")})

    assert outcome.result.tables[0].counts == RowCounts(5000, 1, 0, {"text": 1}, conflicts=5001, reused=1)


def test_a_key_that_a_dump_has_twice_gives_only_counts() -> None:
    outcome = compare({CUSTOMERS: ("1 ann; 1 bob", "")})

    assert (outcome.writes, outcome.codes) == ([], {"customers": ["rows.duplicate_key"]})


def test_differences_that_do_not_fit_cost_only_their_table() -> None:
    many = ";".join(f"{number} x" for number in range(50_000))
    outcome = compare({table("log", "id text"): (many, ""), CUSTOMERS: ("1 ann", "")}, limit=1024 * 1024)

    assert (outcome.writes, outcome.codes) == (["insert customers 1"], {"log": ["rows.no_space"]})
    assert outcome.result.is_partial


@pytest.mark.parametrize(
    ("asked", "cause"),
    [
        ({"tables": ("nothing",)}, "has no table nothing"),
        ({"trusted_keys": ("nothing",)}, "--trust-key: "),
        ({"changed": ("name",)}, "names no table"),
        ({"changed": ("customers.nothing",)}, "has no column nothing"),
        ({"changed": ("customers.id",)}, "is in the key"),
        ({"changed": ("customers.name",), "tables": ("orders",)}, "--table does not name"),
    ],
)
def test_a_wrong_name_is_refused(asked: dict[str, tuple[str, ...]], cause: str) -> None:
    with pytest.raises(InvalidInput, match=cause):
        compare({CUSTOMERS: ("", ""), ORDERS: ("", "")}, **asked)
