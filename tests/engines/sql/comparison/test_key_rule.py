"""When a key is in doubt, and what a comparison does then. Rows are written as in `test_decisions`."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import RowCounts
from hasteward_sql.comparison.tables import Table

from tests.engines.sql.comparison.test_decisions import CUSTOMERS, ITEMS, ORDERS, TICKETS, compare, table

USERS = replace(table("users", "id login seen"), nullable_keys=(("login",),))
POSTS = table("posts", "id author", author="users")


def reused(sides: dict[Table, tuple[str, str]], **asked: object) -> dict[str, int]:
    tables = compare(sides, **asked).result.tables
    return {table.name: table.counts.reused for table in tables if table.counts.reused}


@pytest.mark.parametrize(
    ("older", "newer", "counter", "expected"),
    [
        pytest.param("1 ann 0; 2 bob 0; 3 cy 0", "1 zoe 0", None, 1, id="most keys are lost"),
        pytest.param("1 ann 0; 2 bob 0", "1 zoe 0", None, 0, id="half of the keys are lost"),
        pytest.param("1 ann 0; 2 bob 0; 3 cy 0", "1 ann 9", None, 0, id="a unique value confirms"),
        pytest.param("1 - 0; 2 bob 0; 3 cy 0", "1 - 9", None, 1, id="NULL confirms nothing"),
        pytest.param("1 ann 0; 2 bob 0; 3 cy 0", "1 zoe 0; 2 yan 0", (4, 3), 2, id="the counter went back"),
        pytest.param("1 ann 0; 2 bob 0", "1 ann 9", (3, 2), 1, id="the counter outweighs a unique value"),
        pytest.param("1 ann 0; 2 bob 0", "1 zoe 0; 2 bob 0", (3, 2), 1, id="back behind a row that is left"),
        pytest.param("1 ann 0; 2 bob 0", "1 zoe 0; 2 bob 0", (34, 3), 0, id="a standby's counter ran ahead"),
        pytest.param("5 ann 0; 6 bob 0", "5 zoe 0; 6 bob 0", (1, 1), 0, id="the counter was never used"),
        pytest.param("1 ann 0; 2 bob 0", "1 x 0; 2 y 0", (3, 3), 0, id="an UPDATE of all rows"),
    ],
)
def test_a_key_is_in_doubt(older: str, newer: str, counter: tuple[int, int] | None, expected: int) -> None:
    counters = {USERS: counter} if counter else {}

    assert reused({USERS: (older, newer)}, counters=counters).get("users", 0) == expected


def test_reused_keys_are_conflicts_and_their_lost_rows_are_listed_with_their_children() -> None:
    outcome = compare({CUSTOMERS: ("1 ann; 2 bob; 3 cy", "1 zoe"), ORDERS: ("7 1 new; 8 2 new", "")})

    assert outcome.result.tables[0].counts == RowCounts(2, 1, 0, {"name": 1}, 2, conflicts=1, reused=1)
    assert outcome.writes == ["insert customers 2", "insert customers 3", "insert orders 8"]
    assert outcome.for_review == ["1 ann", "7 1 new"]
    assert outcome.codes == {"customers": ["rows.reused_key"], "orders": ["rows.conflict"]}


def test_what_the_user_names_is_done_to_a_reused_key() -> None:
    sides = {CUSTOMERS: ("1 ann; 2 bob; 3 cy", "1 zoe"), ORDERS: ("7 1 new", "")}

    changed = compare(sides, changed=("customers.name",))
    trusted = compare(sides, trusted_keys=("customers",))

    assert changed.writes[2:] == ["update customers 1", "insert orders 7"]
    (note,) = changed.result.tables[0].notes
    assert (note.text.endswith("1 row whose key may have been reused"), changed.for_review) == (True, [])
    assert (trusted.writes[2:], trusted.codes, trusted.for_review) == (["insert orders 7"], {}, [])


@pytest.mark.parametrize(
    ("user", "writes"), [("1 ann 9", ["insert posts 5"]), ("1 anna 0", []), ("1 - 9", [])]
)
def test_children_return_to_an_updated_parent_whose_unique_value_is_the_same(
    user: str, writes: list[str]
) -> None:
    outcome = compare({USERS: ("1 ann 0", user), POSTS: ("5 1", "")})

    assert (outcome.writes, outcome.result.tables[1].counts.reused) == (writes, 0)


def test_a_unique_key_that_contains_the_key_confirms_nothing() -> None:
    users = replace(USERS, nullable_keys=(("id", "login"),))

    assert compare({users: ("1 ann 0", "1 ann 9"), POSTS: ("5 1", "")}).writes == []


def test_a_new_row_is_not_linked_to_the_parent_of_the_lost_row() -> None:
    sides = {CUSTOMERS: ("1 ann", ""), TICKETS: ("1 1; 2 1; 3 1", "1 -")}

    assert "update tickets 1" in compare(sides).writes
    assert "update tickets 1" not in compare(sides, counters={TICKETS: (4, 2)}).writes


def test_a_table_that_has_the_keys_of_its_parent_has_its_counter() -> None:
    profiles = table("profiles", "id text", id="customers")
    sides = {CUSTOMERS: ("1 ann; 2 bob", "1 zoe"), profiles: ("1 a; 2 b", "1 z")}

    assert reused(sides, counters={CUSTOMERS: (3, 2)}) == {"customers": 1, "profiles": 1}


def test_a_unique_reference_to_a_reused_key_confirms_nothing() -> None:
    carts = replace(table("carts", "id customer state", customer="customers"), nullable_keys=(("customer",),))
    carts_lost = {carts: ("1 1 a; 2 2 a; 3 3 a", "1 1 z")}

    assert reused({CUSTOMERS: ("1 ann; 2 bob; 3 cy", "1 ann"), **carts_lost}) == {}
    assert reused({CUSTOMERS: ("1 ann; 2 bob; 3 cy", "1 zoe"), **carts_lost}) == {"carts": 1, "customers": 1}


def test_in_a_table_that_was_filled_anew_an_equal_row_gets_no_lost_children() -> None:
    orders = table("orders", "id state")
    sides = {orders: ("1 new; 2 new; 3 new", "1 new"), ITEMS: ("7 1; 8 2", "")}
    outcome = compare(sides, counters={orders: (4, 2)})

    assert (outcome.writes[2:], outcome.for_review) == (["insert items 8"], ["7 1"])
    assert compare(sides).writes[2:] == ["insert items 7", "insert items 8"]


def test_numbers_that_restart_each_year_are_not_in_doubt() -> None:
    invoices = replace(table("invoices", "id year state"), keys=(("year", "id"),))
    sides = {invoices: ("1 26 open; 2 26 open", "1 26 paid; 2 26 open; 1 27 open")}

    assert reused(sides, counters={invoices: (3, 2)}) == {}


def test_a_child_of_the_named_table_reports_its_reused_keys_but_a_parent_does_not() -> None:
    sides = {CUSTOMERS: ("1 ann; 2 bob; 3 cy", "1 zoe"), ORDERS: ("1 1 a; 2 1 a; 3 1 a", "1 1 z")}

    assert reused(sides, tables=("customers",)) == {"customers": 1, "orders": 1}
    assert reused(sides, tables=("orders",)) == {"orders": 1}


PEOPLE = replace(table("people", "id login name city plan updated"), nullable_keys=(("login",),))


@pytest.mark.parametrize(
    ("kind", "older", "newer", "is_suspect"),
    [
        pytest.param(CUSTOMERS, "1 ann; 2 bob; 3 cy", "1 zoe; 2 yan; 3 cy", True, id="every column"),
        pytest.param(CUSTOMERS, "1 ann; 2 bob", "1 zoe; 2 yan; 3 xi", True, id="grown past the old keys"),
        pytest.param(CUSTOMERS, "1 ann; 2 bob; 3 cy", "1 x; 2 x; 3 cy", False, id="set to one value"),
        pytest.param(CUSTOMERS, "1 ann; 2 bob", "1 ANN; 2 BOB", False, id="an UPDATE of all rows"),
        pytest.param(CUSTOMERS, "1 ann; 2 bob", "1 -; 2 bob", False, id="cleared"),
        pytest.param(PEOPLE, "1 a Ann Rome free 0", "1 z Zoe Oslo free 9", True, id="unique and two more"),
        pytest.param(PEOPLE, "1 a Ann Rome free 0", "1 z Zoe Rome free 9", False, id="unique and one more"),
        pytest.param(PEOPLE, "1 a Ann Rome free 0", "1 a Zoe Oslo paid 9", False, id="confirmed"),
    ],
)
def test_a_row_that_looks_like_another_is_noted_but_is_no_conflict(
    kind: Table, older: str, newer: str, is_suspect: bool
) -> None:
    outcome = compare({kind: (older, newer)})

    assert outcome.result.suspect_keys == (kind.name if is_suspect else ())
    assert outcome.codes == ({kind.name[0]: ["rows.suspect_key"]} if is_suspect else {})
    assert outcome.result.tables[0].counts.conflicts == 0


def test_a_parent_of_the_named_table_is_suspect_until_the_user_vouches_for_it() -> None:
    sides = {CUSTOMERS: ("1 ann; 2 bob", "1 zoe; 2 bob"), ORDERS: ("7 1 new", "")}

    assert compare(sides, tables=("orders",)).result.suspect_keys == ("customers",)
    assert compare(sides, trusted_keys=("customers",)).result.suspect_keys == ()
    assert compare(sides, changed=("customers.name",)).result.suspect_keys == ()
