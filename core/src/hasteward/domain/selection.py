"""Which databases and rows a backup holds, if it does not hold all."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from hasteward.domain.tags import exclusions

_DATABASE, _ROWS = "database:", "rows:"


@dataclass(frozen=True, slots=True)
class Selection:
    """Only `databases` (empty: all), without `exclude_databases`, and without the rows of the tables that
    match `exclude_table_data`. Databases are exact names; the syntax of a pattern is the engine's. An empty
    selection is false, and means the whole cluster.
    """

    databases: tuple[str, ...] = ()
    exclude_databases: tuple[str, ...] = ()
    exclude_table_data: tuple[str, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.databases or self.exclude_databases or self.exclude_table_data)

    @classmethod
    def of(cls, recorded: Collection[str]) -> Selection:
        """Read it from the selection of a snapshot or a manifest."""
        left_out = exclusions(recorded)
        return cls(_after(_DATABASE, recorded), _after(_DATABASE, left_out), _after(_ROWS, left_out))

    @property
    def included(self) -> tuple[str, ...]:
        """Its entries for `DumpLayout.selection`."""
        return tuple(_DATABASE + name for name in self.databases)

    @property
    def excluded(self) -> tuple[str, ...]:
        """Its entries for `DumpLayout.excluded`."""
        databases = (_DATABASE + name for name in self.exclude_databases)
        return (*databases, *(_ROWS + pattern for pattern in self.exclude_table_data))

    @property
    def flag(self) -> str:
        """The first flag that was used, for messages."""
        if self.databases:
            return "--database"
        return "--exclude-database" if self.exclude_databases else "--exclude-table-data"

    def only(self, databases: tuple[str, ...]) -> Selection:
        """What is wanted of a cluster with this selection, if `databases` are asked for."""
        if not databases:
            return self
        return Selection(databases, exclude_table_data=self.exclude_table_data)

    def holds(self, database: str) -> bool:
        """Whether the database is selected."""
        return database not in self.exclude_databases and (not self.databases or database in self.databases)

    def lacks(self, wanted: Selection) -> tuple[str, ...]:
        """What `wanted` has and this selection leaves out, in words."""
        if self.databases and not wanted.databases:
            missing = [f"all databases but {', '.join(self.databases)}"]
        else:
            names = wanted.databases or self.exclude_databases
            missing = [f"database {one}" for one in names if wanted.holds(one) and not self.holds(one)]
        patterns = (one for one in self.exclude_table_data if one not in wanted.exclude_table_data)
        return (*missing, *(f"the rows of {one}" for one in patterns))


WHOLE = Selection()


def _after(prefix: str, entries: Collection[str]) -> tuple[str, ...]:
    return tuple(one.removeprefix(prefix) for one in entries if one.startswith(prefix))
