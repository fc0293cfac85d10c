"""Decides what the script does to each row of a table."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial

from hasteward_sql.comparison.conflicts import Conflicts
from hasteward_sql.comparison.dialect import Insert, TableScript, Update, UpdateGroup
from hasteward_sql.comparison.differences import Differences, Row, RowState
from hasteward_sql.comparison.graph import Cause, Reason
from hasteward_sql.comparison.key_rule import UPDATE_STAMP
from hasteward_sql.comparison.storage import Storage, ValueSet
from hasteward_sql.comparison.tables import SEPARATOR


class TableRepair:
    """The inserts and updates of one table, and the numbers that the user is shown."""

    def __init__(self, storage: Storage, conflicts: Conflicts, table: Differences) -> None:
        """Count which of the table's differing rows the script will insert, update or leave out."""
        self.table = table
        self.inserts = 0
        #: inserts for which a new row has the same values under another key
        self.twins = 0
        #: rows by the columns that are put back in them
        self.updates = Counter[tuple[str, ...]]()
        #: the rows that are not put back, by cause; a row counts for each of its causes
        self.left_out = Counter[Cause]()
        #: the rows that are left out because they could be mistaken for other rows, or attached to them
        self.conflicts = 0
        #: the changed rows whose key is in doubt, and how many of them ``--changed`` overwrites nevertheless
        self.reused = 0
        self.reused_and_updated = 0
        #: the other changed rows that may be different rows; they are no conflicts
        self.suspects = 0
        #: the number of `rows_for_review`
        self.for_review = 0
        #: the columns that ``--changed`` asks to put back
        self.named_columns = conflicts.scope.changed.get(table.name, set())
        self._pair = table.pair
        self._conflicts = conflicts
        self._links = conflicts.links[table.name]
        self._is_asked_for = conflicts.scope.asks_for(table.name)
        # A parent of the --table tables is compared only for the sake of its children.
        self._may_get_rows = self._is_asked_for or table.name in conflicts.scope.descendants
        # Remember what the new rows contain, to recognise a missing row that only has another key now.
        self._content_columns = [
            name for name in table.pair.names if name not in table.pair.key and not UPDATE_STAMP.search(name)
        ]
        new_rows = table.rows(RowState.NEW) if table.missing else ()
        self._new_contents = ValueSet(storage, (self._content(row.newer) for row in new_rows))
        self._count_missing()
        self._count_changed()

    def script(self) -> TableScript:
        """Return the table's part of the script. Its rows are read from the storage when they are written."""
        pair = self._pair
        groups = [
            UpdateGroup(columns, count, partial(self._updates, columns))
            for columns, count in sorted(self.updates.items())
        ]
        return TableScript(
            table=pair.newer,
            columns=tuple(map(pair.newer.column, pair.names)),
            key=pair.key,
            insert_count=self.inserts,
            inserts=self._inserts,
            updates=tuple(groups),
        )

    def rows_for_review(self) -> Iterator[Sequence[bytes]]:
        """Yield the snapshot's rows that are not put back because their key or an ancestor's is in doubt."""
        for row in self.table.rows(RowState.CHANGED):
            if self._is_reused(row) and not self._is_updated(row):
                yield row.older
        graph = self._conflicts.graph
        for row in self.table.rows(RowState.MISSING):
            if _has_reused_key(graph.why_held(row.id)) and (self._is_asked_for or graph.is_wanted(row.id)):
                yield row.older

    def _count_missing(self) -> None:
        """Count the missing rows that will be inserted, and the requested ones that are held back."""
        graph = self._conflicts.graph
        for row in self.table.rows(RowState.MISSING):
            causes = graph.why_held(row.id)
            if not causes:
                self.inserts += 1
                self.twins += self._has_twin(row)
            elif self._is_asked_for or graph.is_wanted(row.id):
                self._leave_out(causes)
                self.for_review += _has_reused_key(causes)

    def _count_changed(self) -> None:
        """Count the changed rows that will be updated, by their columns, and those that are left out."""
        for row in self.table.rows(RowState.CHANGED):
            columns = self._columns_to_restore(row)
            causes = self._why_not_updated(row, columns)
            is_reused = self._is_reused(row)
            self.reused += is_reused
            if not is_reused:
                self.suspects += self._is_suspect(row)
            if columns and not causes:
                self.updates[columns] += 1
                self.reused_and_updated += is_reused
            elif is_reused:
                self.conflicts += 1
                self.for_review += 1
            elif causes and (columns or self._is_asked_for):
                # Diverged rows with the same key are reported even if no column is to be restored.
                self._leave_out(causes)

    def _is_reused(self, row: Row) -> bool:
        """Return whether a changed row is reported for a key that is in doubt."""
        return self._may_get_rows and self._conflicts.is_reused(self.table, row)

    def _is_suspect(self, row: Row) -> bool:
        """Return whether a changed row may be another row, also in a parent of the ``--table`` tables."""
        conflicts = self._conflicts
        return conflicts.is_reused(self.table, row) or conflicts.looks_like_another(self.table, row)

    def _is_updated(self, row: Row) -> bool:
        """Return whether the script updates a changed row."""
        columns = self._columns_to_restore(row)
        return bool(columns) and not self._why_not_updated(row, columns)

    def _leave_out(self, causes: set[Cause]) -> None:
        """Count a row that is not put back: once for each cause, and once if it is a conflict."""
        self.left_out.update(causes)
        self.conflicts += any(cause.is_conflict for cause in causes)

    def _inserts(self) -> Iterator[Insert]:
        """Yield an insert for each missing row that is safe to put back."""
        for row in self.table.rows(RowState.MISSING):
            if not self._conflicts.graph.why_held(row.id):
                yield Insert(row.older, has_twin=self.twins > 0 and self._has_twin(row))

    def _updates(self, columns: tuple[str, ...]) -> Iterator[Update]:
        """Yield an update for each changed row in which exactly these `columns` can safely be put back."""
        for row in self.table.rows(RowState.CHANGED):
            if self._columns_to_restore(row) == columns and not self._why_not_updated(row, columns):
                yield Update(current=row.newer, restored=self._pair.pick(row.older, columns))

    def _columns_to_restore(self, row: Row) -> tuple[str, ...]:
        """Return the columns of a changed row that should get the snapshot's values again.

        These are the ``--changed`` columns that differ, and the foreign keys that were set to NULL by the
        deletion of a parent which is now put back. A row whose key is in doubt may never have had it.
        """
        columns = set(self.named_columns)
        for link in self._links:
            unlinked = self._conflicts.unlinked_columns(link, row)
            if not unlinked or self._conflicts.is_reused(self.table, row):
                continue
            reference = link.needed_by(row.older)
            if reference and not self._conflicts.why_blocked(link, reference):
                columns |= unlinked
        if not columns:
            return ()
        return tuple(name for name in self._pair.differing(row.older, row.newer) if name in columns)

    def _why_not_updated(self, row: Row, columns: Sequence[str]) -> set[Cause]:
        """Return the causes that forbid restoring these columns of a changed row; empty if it is safe."""
        if self._conflicts.scope.is_branch and self._conflicts.why_doubtful(self.table, row):
            return {Cause(Reason.DIFFERS, self.table.name)}
        if columns and self._pair.obstacle:
            return {Cause(Reason.OBSTACLE, self.table.name)}
        # Build the row as it would be after the update, and check the parents that it would then point to.
        updated = list(row.newer)
        for name in columns:
            position = self._pair.positions[name]
            updated[position] = row.older[position]
        causes: set[Cause] = set()
        for link in self._links:
            changes_parent = not set(columns).isdisjoint(link.key.columns)
            if changes_parent and (reference := link.needed_by(updated)):
                causes |= self._conflicts.why_blocked(link, reference)
        return causes

    def _has_twin(self, row: Row) -> bool:
        """Return whether a new row has this missing row's content under another key.

        Then its key was probably updated, and putting it back would create a duplicate.
        """
        if not self._content_columns or not self.table.new:
            return False
        return self._content(row.older) in self._new_contents

    def _content(self, values: Sequence[bytes]) -> bytes:
        """Return a row's values without its key and update timestamps, to recognise it under another key."""
        return SEPARATOR.join(self._pair.pick(values, self._content_columns))


def _has_reused_key(causes: set[Cause]) -> bool:
    """Return whether a key in doubt is among the `causes` that hold a row back."""
    return any(cause.reason is Reason.REUSED for cause in causes)
