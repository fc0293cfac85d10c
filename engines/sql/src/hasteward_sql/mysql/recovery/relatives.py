"""Finds the tables that foreign keys tie to rows which a backup has left out. Pure.

The log has no cascades. If a parent row is missing in the replay, its deletion leaves the children behind,
and those children can keep their other parents from being deleted. So the doubt spreads in both directions.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable

from hasteward_sql.mysql.recovery.access import ObjectName
from hasteward_sql.mysql.recovery.doubts import DoubtTracker, TableDoubt


def doubted_relatives(
    tracker: DoubtTracker, base_references: Iterable[tuple[ObjectName, ObjectName]]
) -> dict[ObjectName, TableDoubt]:
    """Return a doubt for each table that is linked to a parent in doubt.

    `tracker` has followed the log. `base_references` are child and parent of the backup's foreign keys.
    """
    references = tracker.references.union(base_references)
    neighbours: dict[ObjectName, set[ObjectName]] = defaultdict(set)
    for first, second in references | tracker.renames:
        neighbours[first].add(second)
        neighbours[second].add(first)

    doubts: dict[ObjectName, TableDoubt] = {}
    parents = {parent for _, parent in references}
    for parent in sorted(parents & tracker.ever_doubted):
        doubt = TableDoubt(f"foreign keys link it to {parent}, which may lack rows", outlasts_rows=True)
        pending = [parent]
        while pending:
            table = pending.pop()
            doubts.setdefault(table, doubt)
            pending += neighbours.pop(table, ())
    return doubts
