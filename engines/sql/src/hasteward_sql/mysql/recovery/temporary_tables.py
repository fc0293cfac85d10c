"""Finds the logged statements that use a temporary table from before the backup. Pure.

No dump has such a table, so these statements cannot be replayed. They are recognised by names that nothing
else explains. That is a guess, and is only made after a replay has failed.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field

from hasteward_sql.mysql.collect.catalog import SYSTEM
from hasteward_sql.mysql.recovery.binlog.log_events import LogEvent
from hasteward_sql.mysql.recovery.doubts import DoubtTracker, TableDoubt
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName


@dataclass(slots=True)
class TemporaryTables:
    """Follows the temporary tables that a replay creates. It is fed the logged statements in order."""

    _by_session: defaultdict[int, set[ObjectName]] = field(default_factory=lambda: defaultdict(set))

    def leaves_out(self, event: LogEvent, transaction: str, tracker: DoubtTracker) -> bool:
        """Return whether the statement uses a table that the replay lacks. If so, doubt what it writes."""
        if not event.depends_on_session:
            return False
        _, selected, text = event.statement()
        change = tracker.parse(selected, text)
        own = self._by_session[event.session]
        if change.verb in {"DROP", "DROP SCHEMA"}:
            own.difference_update(change.tables)
            return False
        created = set(change.tables) if change.verb == "CREATE" else set()
        used = {*change.tables, *change.access.reads, *(old for old, _ in change.renames)}
        if change.template:
            used.add(change.template)
        if all(_is_known(table, tracker) for table in used - created - own):
            own.update(created if change.is_temporary else (), (new for _, new in change.renames))
            return False
        reason = f"{transaction} wrote it with a temporary table from before the backup, and is left out"
        for table in tracker.programs.reach(change.access).written:
            if table in own or table in tracker.permanent or (table in created and not change.is_temporary):
                tracker.add(table, TableDoubt(reason, is_of_base=True))
        return True


def _is_known(table: ObjectName, tracker: DoubtTracker) -> bool:
    return table in tracker.permanent or tracker.programs.is_view(table) or table.schema.lower() in SYSTEM
