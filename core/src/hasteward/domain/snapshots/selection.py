"""Which databases and rows a backup holds, if it does not hold all."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from hasteward.domain.snapshots.tags import exclusions
from hasteward.domain.suggestion import Suggestion

_DATABASE_PREFIX = "database:"
_ROWS_PREFIX = "rows:"


@dataclass(frozen=True, slots=True)
class Selection:
    """The databases and rows that a backup holds.

    It holds only `databases` (empty: all), without `exclude_databases`, and without the rows of the tables
    that match `exclude_table_data`. Databases are exact names; the engine defines the syntax of a pattern. An
    empty selection is false, and means the whole cluster.
    """

    databases: tuple[str, ...] = ()
    exclude_databases: tuple[str, ...] = ()
    exclude_table_data: tuple[str, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.databases or self.exclude_databases or self.exclude_table_data)

    @classmethod
    def of(cls, recorded: Collection[str]) -> Selection:
        """Parse the selection entries of a snapshot or manifest: ``database:shop``, ``!rows:audit_*``."""
        excluded = exclusions(recorded)
        return cls(
            databases=_values_with_prefix(_DATABASE_PREFIX, recorded),
            exclude_databases=_values_with_prefix(_DATABASE_PREFIX, excluded),
            exclude_table_data=_values_with_prefix(_ROWS_PREFIX, excluded),
        )

    @property
    def included(self) -> tuple[str, ...]:
        """The selected databases, as entries for `DumpLayout.selection`."""
        return tuple(_DATABASE_PREFIX + name for name in self.databases)

    @property
    def excluded(self) -> tuple[str, ...]:
        """The excluded databases and rows, as entries for `DumpLayout.excluded`."""
        databases = (_DATABASE_PREFIX + name for name in self.exclude_databases)
        rows = (_ROWS_PREFIX + pattern for pattern in self.exclude_table_data)
        return (*databases, *rows)

    @property
    def flag(self) -> str:
        """The first of the command-line flags that made this selection, to name it in messages."""
        if self.databases:
            return "--database"
        return "--exclude-database" if self.exclude_databases else "--exclude-table-data"

    def backup_command(self, flags: str) -> str:
        """Return the command that backs up this selection of the cluster that `flags` name."""
        return Suggestion(
            "backup",
            flags,
            database=self.databases,
            exclude_database=self.exclude_databases,
            exclude_table_data=self.exclude_table_data,
        )

    def only(self, databases: tuple[str, ...]) -> Selection:
        """Return the selection of just `databases`, with the same rows excluded; unchanged if none is
        given.
        """
        if not databases:
            return self
        return Selection(databases, exclude_table_data=self.exclude_table_data)

    def holds(self, database: str) -> bool:
        """Return whether the database is selected."""
        return database not in self.exclude_databases and (not self.databases or database in self.databases)

    def lacks(self, wanted: Selection) -> tuple[str, ...]:
        """Return descriptions of the databases and rows that `wanted` includes but this selection leaves
        out.
        """
        if self.databases and not wanted.databases:
            missing = [f"all databases but {', '.join(self.databases)}"]
        else:
            names = wanted.databases or self.exclude_databases
            missing = [f"database {name}" for name in names if wanted.holds(name) and not self.holds(name)]
        missing += [
            f"the rows of {pattern}"
            for pattern in self.exclude_table_data
            if pattern not in wanted.exclude_table_data
        ]
        return tuple(missing)


WHOLE = Selection()


def _values_with_prefix(prefix: str, entries: Collection[str]) -> tuple[str, ...]:
    """Return the entries that begin with `prefix`, without that prefix."""
    return tuple(entry.removeprefix(prefix) for entry in entries if entry.startswith(prefix))
