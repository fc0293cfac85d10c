"""Which drops of schemas, and which tables without rows, a replay reports to whom."""

from __future__ import annotations

import pytest

from hasteward import Selection
from hasteward_sql.mysql.recovery.doubts import DoubtTracker, TableDoubt
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName
from hasteward_sql.mysql.recovery.route import ReplayRoute
from hasteward_sql.mysql.recovery.schema_drops import SchemaDrops
from hasteward_sql.mysql.recovery.scope import ReplayScope
from hasteward_sql.mysql.recovery.visibility import Visibility

OLD = "hasteward_old_1_a"
SWAP = f"RENAME TABLE {OLD}.hasteward_waiting TO {OLD}.hasteward_swapped, a.t TO {OLD}.t"
MARK = "CREATE TABLE a.hasteward_kept (n INT)"


@pytest.mark.parametrize(
    ("statements", "counts"),
    [
        ([], True),
        ([SWAP], False),
        ([f"{SWAP}, hasteward_new_1.t TO a.t"], True),
        ([SWAP, "CREATE TABLE a.u (n INT)"], True),
        ([f"RENAME TABLE a.t TO {OLD}.t"], True),
        ([MARK], False),
        ([MARK, "DROP TABLE IF EXISTS a.hasteward_kept"], True),
    ],
    ids=["plain", "undone", "replaced", "filled again", "one table moved", "being loaded", "loaded"],
)
def test_a_drop_counts_unless_it_ends_our_own_work(statements: list[str], counts: bool) -> None:
    drops = SchemaDrops()
    for statement in statements:
        drops.take_change(DoubtTracker().parse(b"", statement.encode()))

    drops.take_drop("a", "0-1-5")
    drops.take_drop(OLD, "0-1-6")

    assert drops.transactions == ({"a": "0-1-5"} if counts else {})


def test_only_the_visible_selected_schemas_that_stay_away_are_reported() -> None:
    drops = SchemaDrops({"own": "0-1-1", "back": "0-1-2", "skipped": "0-1-3", "canary": "0-1-4"})
    visibility = Visibility(Selection(("own", "back", "skipped")))
    route = ReplayRoute({"back"}, ReplayScope(set()), visibility=visibility, drops=drops)

    assert route.dropped_schemas(Selection(exclude_databases=("skipped",))) == {"own": "0-1-1"}


@pytest.mark.parametrize(
    ("statement", "still_lacks_rows"),
    [
        ("INSERT INTO a.t VALUES (1)", True),
        ("RENAME TABLE a.t TO a.u", True),
        (f"RENAME TABLE a.t TO {OLD}.t", False),
        ("TRUNCATE a.t", False),
        ("DROP TABLE a.t", False),
    ],
)
def test_a_table_lacks_the_rows_of_its_backup_until_it_is_emptied(
    statement: str, still_lacks_rows: bool
) -> None:
    table = ObjectName("a", "t")
    tracker = DoubtTracker()
    tracker.add(table, TableDoubt("why", lacks_rows_of=table))

    tracker.take_statement(b"", statement.encode(), "0-1-1")

    route = ReplayRoute({"a"}, ReplayScope({"a"}), tables=tracker.doubts)
    assert route.tables_without_rows(Selection()) == ((table,) if still_lacks_rows else ())
    assert route.tables_without_rows(Selection(("b",))) == ()
