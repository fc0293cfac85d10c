"""The notes of a plan that replaces a table's rows. Rows are written as in `test_decisions`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hasteward import RunFailed
from hasteward_sql.comparison.replaced_keys import (
    KeyDoubts,
    ReadRows,
    Referrer,
    RowSetFacts,
    TakeLines,
    find_key_doubts,
    find_parent_doubts,
)

from tests.engines.sql.comparison.test_decisions import CUSTOMERS, lines

REUSED = "of customers may have been reused, and will stand for a different row than now"


def rows(text: str, columns: str = "id name", referrers: Sequence[Referrer] = ()) -> ReadRows:
    def read(take: TakeLines) -> RowSetFacts:
        take(columns.split(), lines(text))
        return RowSetFacts(referrers=referrers)

    return read


def locked(_take: TakeLines) -> RowSetFacts:
    raise RunFailed("it is locked")


def doubts(incoming: ReadRows, live: ReadRows, *, was_reused: bool = False) -> KeyDoubts:
    return find_key_doubts(
        "customers", lambda: CUSTOMERS, incoming=incoming, live=live, was_reused=was_reused
    )


def test_only_the_first_keys_are_listed_and_neighbours_are_joined() -> None:
    reused = [1, 2, 3, *range(10, 30, 2)]
    backup = ";".join(f"{number} old" for number in range(100))
    live = ";".join(f"{number} new" for number in reused)

    assert doubts(rows(backup), rows(live)) == KeyDoubts(
        (f"13 keys {REUSED} (id 1 to 3, 10, 12, 14, 16, 18, 20, 22, and 3 more)",), is_reused=True
    )


def test_a_key_that_may_be_a_token_is_not_shown() -> None:
    token = "c2VjcmV0IHRva2VuIQ"

    assert doubts(rows(f"{token} a; 2 b; 3 c"), rows(f"{token} z")).notes == (f"1 key {REUSED}",)


def test_the_order_of_the_columns_makes_no_row_differ() -> None:
    assert doubts(rows("ann 1; bob 2; cy 3", "name id"), rows("1 ann")) == KeyDoubts()


def test_an_undo_doubts_the_keys_that_its_restore_has_doubted() -> None:
    kept, live = rows("1 zoe"), rows("1 ann; 2 bob")

    assert doubts(kept, live) == KeyDoubts()
    assert doubts(kept, live, was_reused=True).notes == (f"1 key {REUSED} (id 1)",)


def test_referring_rows_are_counted_and_a_table_that_cannot_be_read_is_named() -> None:
    orders = Referrer("orders", ("customer",), ("id",), rows("7 1; 8 1; 9 2; 10 -", "id customer"))
    referrers = [orders, replace(orders, name="carts", read=locked)]

    _, note = doubts(rows("1 ann; 2 bob; 3 cy"), rows("1 zoe", referrers=referrers)).notes

    assert note.endswith(": 2 rows of orders (customer); any of carts (customer), which could not be counted")


def test_rows_that_cannot_be_compared_give_a_note_and_an_empty_table_needs_no_backup() -> None:
    unchecked = "not checked whether the keys of customers still stand for the same rows"

    assert doubts(rows("1 ann"), locked).notes == (f"{unchecked}: it is locked",)
    assert doubts(rows("1", "id"), rows("1 ann")).notes == (f"{unchecked}: the columns have changed",)
    assert doubts(locked, rows("")) == KeyDoubts()


ORDERS = Referrer("orders", ("customer",), ("id",), rows("7 1; 8 1; 9 3; 10 -", "id customer"))


def test_a_row_in_which_everything_differs_is_named_if_other_rows_refer_to_it() -> None:
    backup, live = rows("1 annabella_a; 2 bob; 3 cy"), "1 annabella_z; 2 bob; 3 cy"

    assert doubts(backup, rows(live)) == KeyDoubts()
    assert doubts(backup, rows("1 x; 2 x; 3 x", referrers=[ORDERS])) == KeyDoubts()
    assert doubts(backup, rows(live, referrers=[ORDERS])).notes == (
        (
            "every other column differs under 1 key of customers (id 1); if that is another row,"
            " these rows will belong to it: 2 rows of orders (customer)"
        ),
    )


def parent_notes(dumped: ReadRows, live: ReadRows) -> tuple[str, ...]:
    found = find_parent_doubts("customers", lambda: CUSTOMERS, dumped=dumped, live=live, children=[ORDERS])
    assert not found.is_reused
    return found.notes


def test_only_the_parents_in_doubt_to_which_restored_rows_refer_are_named() -> None:
    backup = rows("1 ann; 2 bob; 3 cy; 4 di; 5 ed")

    assert parent_notes(backup, rows("1 zoe; 2 yan")) == (
        (
            "1 key of customers may have been reused since the backup (id 1); if so, these restored rows will"
            " belong to a different row: 2 rows of orders (customer)"
        ),
    )
    assert parent_notes(backup, rows("2 yan")) == ()
    assert parent_notes(backup, backup) == ()


def test_a_parent_may_have_got_a_column_and_one_that_cannot_be_read_gives_a_note() -> None:
    assert parent_notes(rows("1; 2", "id"), rows("1 ann; 2 bob")) == ()
    assert parent_notes(rows("ann", "name"), rows("1 ann"))[0].endswith("the columns have changed")
    assert parent_notes(rows("1 ann"), locked)[0].startswith("not checked whether the keys of customers")
