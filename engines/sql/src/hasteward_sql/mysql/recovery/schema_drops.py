"""Follows, through a replay, which transaction of a user has dropped each schema. Pure."""

from __future__ import annotations

from dataclasses import dataclass, field

from hasteward_sql.mysql.collect.catalog import MARKER_TABLE, SWAPPED, is_ours
from hasteward_sql.mysql.recovery.parsing.table_changes import TableChange


@dataclass(slots=True)
class SchemaDrops:
    """The logged drops of schemas, without those of our own restores and undos.

    We drop a schema that has a user's name in two cases: an undo has moved its tables away, or a restore has
    failed to load it. Stopping before such a drop would recover half of our own work.
    """

    #: the last transaction in which a user has dropped each schema, which may have been created again
    transactions: dict[str, str] = field(default_factory=dict)
    #: the schemas that a swap has left without tables
    _vacated: set[str] = field(default_factory=set)
    #: the schemas that a restore is loading under their own name
    _loading: set[str] = field(default_factory=set)

    def take_drop(self, schema: str, transaction: str) -> None:
        """Record that `transaction` drops a schema that exists."""
        if not (is_ours(schema) or schema in self._vacated or schema in self._loading):
            self.transactions[schema] = transaction
        self._vacated.discard(schema)
        self._loading.discard(schema)

    def take_change(self, change: TableChange) -> None:
        """Follow the DDL of tables that shows whether a later drop of their schema is our own."""
        marked = {table.schema for table in change.tables if table.name == MARKER_TABLE}
        if change.verb == "CREATE":
            self._loading |= marked
            self._vacated -= {table.schema for table in change.tables}
        elif change.verb == "DROP":
            self._loading -= marked
        is_swap = any(new.name == SWAPPED for _, new in change.renames)
        if is_swap:
            self._vacated |= {old.schema for old, _ in change.renames}
        self._vacated -= {new.schema for _, new in change.renames}
