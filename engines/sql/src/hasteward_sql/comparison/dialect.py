"""What PostgreSQL and MySQL each provide for a comparison, and the script that they are asked to write."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from hasteward import DumpProof, DumpSink, Manifest
from hasteward_sql.comparison.tables import Column, Table, TableName
from hasteward_sql.long_values import ReadValue, ValueKeeper

#: Takes whole rows of a table, each with its line break. A value has one spelling, however it was dumped.
#: A long value is replaced by its stand-in.
TakeRows = Callable[[TableName, bytes], None]
#: Returns what keeps the long values of a table; None if their stand-ins are enough.
KeeperOf = Callable[[TableName], ValueKeeper | None]


@dataclass(frozen=True, slots=True)
class Needs:
    """A live dump may leave out the rows of some tables. If there are `only` tables, it needs no others."""

    without_rows: Sequence[TableName]
    only: Collection[TableName]


#: Dumps the live database through a `SectionWriter`.
LiveDump = Callable[[DumpSink, Needs], DumpProof]


def no_keeper(_table: TableName) -> None:
    """The `KeeperOf` of a reader whose long values are only compared."""


class DumpReader(Protocol):
    """Reads one database from a dump in flat memory, and passes its rows on."""

    def begin(self, kind: str, name: str) -> None:
        """Start the dump's next section. The reader ignores sections that it does not need."""

    def write(self, data: bytes | memoryview) -> None:
        """Read the next bytes; `data` is valid until this returns."""

    def finish(self, catalog: Mapping[str, Any]) -> Mapping[TableName, Table]:
        """Pass on the last rows, and return the tables. `catalog` is that of the dump's manifest."""


@dataclass(frozen=True, slots=True)
class Insert:
    """A missing row. With `has_twin`, a new row differs from it only in its key."""

    values: Sequence[bytes]
    has_twin: bool = False


@dataclass(frozen=True, slots=True)
class Update:
    """A changed row: all its `current` values, and the `restored` values of `UpdateGroup.columns`."""

    current: Sequence[bytes]
    restored: Sequence[bytes]


@dataclass(frozen=True, slots=True)
class UpdateGroup:
    """The rows of a table in which the same `columns` are put back. A row is in one group only."""

    columns: tuple[str, ...]
    count: int
    rows: Callable[[], Iterator[Update]]


@dataclass(frozen=True, slots=True)
class TableScript:
    """What the script does to a table.

    `table` is the definition on the newer side. Rows have the values of `columns`, which lack the columns
    that were added since the snapshot.
    """

    table: Table
    columns: tuple[Column, ...]
    key: tuple[str, ...]
    insert_count: int
    inserts: Callable[[], Iterator[Insert]]
    updates: tuple[UpdateGroup, ...]


@dataclass(frozen=True, slots=True)
class Script:
    """The content of the file that puts rows back.

    `comments` open the file, and may contain any character. `tables` have parents before their children,
    except in circles; there may be none. If `checks_whole_rows`, an update stops the script when any column
    of its row differs from `Update.current`; otherwise only when a column differs that is put back.
    `read_value` gives the values for which the rows have stand-ins.
    """

    database: str
    comments: tuple[str, ...]
    tables: tuple[TableScript, ...]
    checks_whole_rows: bool
    read_value: ReadValue


class Dialect(Protocol):
    """One kind of server. An instance serves one comparison of one database."""

    def sections(self, manifest: Manifest) -> Collection[str]:
        """Return the keys of the sections to read. Raises InvalidInput if the snapshot lacks the database."""

    def reader(
        self, take_rows: TakeRows, wants_rows: Callable[[TableName], bool], keeper_of: KeeperOf
    ) -> DumpReader:
        """Return a dump reader that passes to `take_rows` the rows of the tables that `wants_rows` accepts.

        The reader that is created last reads the newer side of the comparison.
        """

    def shown(self, table: TableName) -> str:
        """Return the name as ``--table`` takes it."""

    def find_table(self, typed: str, tables: Collection[TableName]) -> TableName | None:
        """Return the table that the user means. Raises InvalidInput if the name is ambiguous."""

    def keeps_values(self, old: Column, new: Column) -> bool:
        """Whether values have the same spelling and meaning in both types, as in ``int`` and ``bigint``."""

    def write_script(self, script: Script) -> Iterable[bytes]:
        """Return the SQL that performs the script's inserts and updates, in pieces."""

    def literals(
        self, table: TableName, columns: Sequence[str], values: Sequence[bytes], read_value: ReadValue
    ) -> Iterable[bytes]:
        """Return the `values` of a row as SQL literals on one line, with commas between them, in pieces."""

    def client(self) -> tuple[str, ...]:
        """Return the client command that applies the script from its standard input."""
