"""Puts the tables in doubt whose indexes or constraints could not be loaded from the backup. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from hasteward import SkippedObject
from hasteward_sql.mysql.facts.manifest import LackingEntry
from hasteward_sql.mysql.recovery.doubts import DoubtTracker, TableDoubt
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName, TableAccess


def doubt_owners(tracker: DoubtTracker, skipped_objects: Iterable[SkippedObject]) -> None:
    """Put in doubt the tables whose indexes or constraints were skipped when the backup was loaded.

    `tracker` must not have seen the log yet.
    """
    for skipped in skipped_objects:
        reason = f"the backup's {skipped.kind} {skipped.name} cannot be created ({skipped.reason})"
        for table in _owners(tracker, skipped):
            lacking = LackingEntry(
                schema=skipped.database,
                table=table.name,
                kind=skipped.kind,
                name=skipped.name,
                reason=skipped.reason,
                sql=skipped.sql,
            )
            tracker.add(table, TableDoubt(reason, lacking=(lacking,), outlasts_rows=True))
            if "FOREIGN KEY" in skipped.sql:
                # a cascade that does not reach this table does not reach its children either
                cascade = TableAccess(writes={("UPDATE", table), ("DELETE", table)})
                for child in tracker.programs.reach(cascade).written:
                    cause = f"it depends on {table}, which lacks a foreign key"
                    tracker.add(child, TableDoubt(cause, outlasts_rows=True))


def _owners(tracker: DoubtTracker, skipped: SkippedObject) -> list[ObjectName]:
    """Return the tables that a skipped key may belong to, or the skipped view itself.

    A key is named TABLE.KEY, and both parts may contain dots, so several tables can match.
    """
    name = tracker.name(skipped.database, skipped.name)
    if skipped.kind == "view":
        return [name]
    tables = [table for table in tracker.permanent if table.schema == name.schema]
    return [table for table in tables if name.name.startswith(f"{table.name}.")] or [name]
