"""Finds the tables that foreign keys tie to rows which a backup has left out. Pure.

The log has no cascades. If a parent row is missing in the replay, its deletion leaves the children behind,
and those children can keep their other parents from being deleted. So the doubt spreads in both directions.
A missing child matters only to a DELETE IGNORE or UPDATE IGNORE, which had spared its parent.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping

from hasteward_sql.mysql.recovery.doubts import DoubtTracker, TableDoubt
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName


def doubted_relatives(
    tracker: DoubtTracker, base_references: Iterable[tuple[ObjectName, ObjectName]]
) -> dict[ObjectName, TableDoubt]:
    """Return a doubt for each table that foreign keys link to a table that may lack rows.

    The log has no cascades, so a missing parent row can change all linked tables. A missing child row matters
    only if an UPDATE IGNORE or DELETE IGNORE had skipped its parent (`tracker.spared`).

    `tracker` has followed the log. `base_references` are child and parent of the backup's foreign keys.
    """
    references = tracker.references.union(base_references)
    neighbours: dict[ObjectName, set[ObjectName]] = defaultdict(set)
    for first, second in references | tracker.renames:
        neighbours[first].add(second)
        neighbours[second].add(first)

    doubts: dict[ObjectName, TableDoubt] = {}
    parents = {parent for _, parent in references}
    for table in sorted(tracker.ever_doubted):
        if table in doubts:
            continue
        linked = _linked(table, neighbours)
        if table in parents or linked & parents & tracker.spared:
            doubt = TableDoubt(f"foreign keys link it to {table}, which may lack rows", outlasts_rows=True)
            doubts |= dict.fromkeys(linked, doubt)
    return doubts


def _linked(table: ObjectName, neighbours: Mapping[ObjectName, set[ObjectName]]) -> set[ObjectName]:
    """Return `table` and all tables that can be reached from it through `neighbours`."""
    linked, pending = {table}, [table]
    while pending:
        new = neighbours.get(pending.pop(), set()) - linked
        linked |= new
        pending += new
    return linked
