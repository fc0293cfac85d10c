"""What a comparison needs to know about a table, as a dump defines it. Pure."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from hasteward import TableNote
from hasteward_sql.counters import CounterPosition

#: The parts of a table's name within its database, without quotes: ``("public", "orders")``, ``("orders",)``.
TableName = tuple[str, ...]
#: A row is a line of values with tabs between them. All values but NULL are in the dialect's own spelling.
NULL: Final = b"\\N"
SEPARATOR: Final = b"\t"


@dataclass(frozen=True, slots=True)
class Column:
    """A column whose values are stored, as opposed to generated."""

    name: str
    #: only compared and shown; it comes from a backup, so it never goes into a statement
    type: str = ""
    #: an INSERT that omits the column fails
    is_required: bool = False
    #: the dump has fewer digits than the server
    is_rounded: bool = False
    #: gives values that the server takes as equal (``bob`` and ``Bob``) one spelling; never gets NULL
    fold: Callable[[bytes], bytes] | None = field(default=None, compare=False)
    #: the next value of the sequence or AUTO_INCREMENT that fills the column; None if none is known
    next_number: int | None = field(default=None, compare=False)
    #: that counter, for the note that the script may raise it
    counter: CounterPosition | None = field(default=None, compare=False)


@dataclass(frozen=True, slots=True)
class ForeignKey:
    """A foreign key within the database. With `sets_null`, a child outlives the deletion of its parent."""

    columns: tuple[str, ...]
    parent: TableName
    parent_columns: tuple[str, ...]
    sets_null: bool = False


@dataclass(frozen=True)
class Table:
    """A table. Partitions are part of their root."""

    name: TableName
    #: in the order of the values in its rows
    columns: tuple[Column, ...]
    #: the unique keys whose columns are NOT NULL, the primary key first
    keys: tuple[tuple[str, ...], ...] = ()
    #: the other unique keys on plain columns
    nullable_keys: tuple[tuple[str, ...], ...] = ()
    foreign_keys: tuple[ForeignKey, ...] = ()
    insert_triggers: tuple[str, ...] = ()
    update_triggers: tuple[str, ...] = ()
    #: at all levels, but not those that the server creates when a row needs them
    partitions: tuple[TableName, ...] = ()
    #: the tables that inherit from it directly, and whose rows are compared apart
    heirs: tuple[TableName, ...] = ()
    #: why the dump lacks the table's rows, or may have wrong ones
    unread: TableNote | None = None
    #: why no script may write to the table
    unwritable: TableNote | None = None

    @cached_property
    def column_names(self) -> tuple[str, ...]:
        """The names of `columns`."""
        return tuple(column.name for column in self.columns)

    def column(self, name: str) -> Column:
        """Return the column of this name."""
        return self.columns[self.column_names.index(name)]
