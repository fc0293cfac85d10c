"""What a restore says about the tables whose rows its backup lacks, and the commands that bring them back."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

from hasteward.domain.capability import Feature
from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.lacks import Lack, LackKind
from hasteward.domain.snapshots.descriptions import describe_snapshot
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry
from hasteward.domain.snapshots.lost_data import NAMED_LOSSES
from hasteward.domain.suggestion import Flags, Hint, Suggestion, with_flags
from hasteward.domain.units import some_of
from hasteward.pipelines.snapshots.holders import last_with_rows
from hasteward.pipelines.snapshots.missing_rows import TableWithoutRows
from hasteward.ports.context import RestoreOptions
from hasteward.ports.repository import Repository

#: why a restore lacks the rows of an unread table
NOT_READ = "they could not be read for the backup"
_NO_HOLDER = "no earlier backup was found that has them"


@dataclass(frozen=True)
class MissingRows:
    """The `tables` that a restore of the backup `entry` cannot fill.

    `command` is the user's command, and `plain_command` is that without the `options` of this restore.
    `features` are those of the engine.
    """

    repository: Repository
    entry: SnapshotEntry
    tables: Sequence[TableWithoutRows]
    options: RestoreOptions
    command: str
    plain_command: str
    features: frozenset[Feature]

    @cached_property
    def _holders(self) -> dict[TableWithoutRows, Snapshot]:
        """The last backup with the rows of each of the first few tables."""
        unread_first = sorted(self.tables, key=lambda table: not table.is_unread)
        return last_with_rows(self.repository, self.entry, unread_first[:NAMED_LOSSES])

    @property
    def _last_with_all(self) -> Snapshot | None:
        """The last backup from before any of the tables went missing."""
        return min(self._holders.values(), key=lambda snapshot: snapshot.time, default=None)

    @property
    def names(self) -> str:
        """The tables, for a message."""
        return some_of([str(table) for table in self.tables])

    @property
    def _whereabouts(self) -> str:
        """The end of a message, which names the last backup with the rows; "" if there is none."""
        older = self._last_with_all
        return f"; the last backup that has them is {describe_snapshot(older)}" if older else ""

    @property
    def _older_restore(self) -> str:
        """The hint that repeats the restore with the last backup that has the rows; "" if there is none."""
        older = self._last_with_all
        if older is None:
            return ""
        return Hint(
            "to restore the older backup instead: ", with_flags(self.command, snapshot=older.short_id)
        )

    def refusal(self) -> Refused:
        """Return the error for a restore that would replace the rows of live tables with none."""
        short_id = self.entry.snapshot.short_id
        forced = with_flags(self.command, snapshot=short_id, force=True)
        lines = [forced]
        if self._holders:
            lines = [self._older_restore, Hint("or restore this one without these rows: ", forced)]
            lines += [Hint("and then, ", advice) for advice in self._follow_ups()]
        return Refused(
            f"snapshot {short_id} leaves out the rows of {self.names}, and would replace them with none"
            f"{self._whereabouts}",
            hint=Hint.of_lines(lines),
            code="restore.empties",
        )

    def not_in_backup(self) -> InvalidInput:
        """Return the error for a restore of nothing but a table that could not be read."""
        return InvalidInput(
            f"snapshot {self.entry.snapshot.short_id} lacks the rows of {self.names}, which could not be read"
            f"{self._whereabouts}",
            hint=self._older_restore or Hint(f"{_NO_HOLDER}: ", Suggestion("get backups")),
            code="snapshot.partial",
        )

    def lacks(self) -> list[Lack]:
        """Return the lack of each table's rows, for tables that could not be read."""
        lacks = []
        for position, table in enumerate(self.tables):
            reason = NOT_READ
            older = self._holders.get(table)
            if older is None and position < NAMED_LOSSES:
                reason += f", and {_NO_HOLDER}"
            lacks.append(
                Lack(LackKind.ROWS, str(table), reason, self._follow_up(table, older) if older else "")
            )
        return lacks

    def _follow_ups(self) -> list[str]:
        """Return the restores that add the missing rows afterwards, each with its purpose."""
        return list(dict.fromkeys(self._follow_up(table, older) for table, older in self._holders.items()))

    def _follow_up(self, table: TableWithoutRows, older: Snapshot) -> str:
        """Return the narrowest restore of `table` from the `older` backup, with its purpose."""
        date = f"{older.time:%Y-%m-%d %H:%M} UTC"
        words = ["--snapshot", older.short_id, "--database", table.database]
        if source := self.options.from_cluster:
            words += ["--from-cluster", str(source)]
        if Feature.TABLE in self.features and not self.options.rename:
            purpose = f"for the rows of {table} as of {date}"
            words += ["--table", table.name, "--replace-table"]
        elif Feature.RENAME in self.features:
            purpose = f"for a copy of database {table.database} as of {date}"
            words += ["--as", f"{table.database}_{older.short_id}"]
        else:
            purpose = f"for all of database {table.database} as of {date}"
        return Hint(f"{purpose}: ", with_flags(self.plain_command, Flags.of_words(words)))
