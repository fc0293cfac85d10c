# ruff: noqa: S608 - every name and value is quoted
"""The temporary tables of a script, which hold the reviewed rows in the types of the live table. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import NamedTuple

from hasteward_sql.comparison.dialect import TableScript, UpdateGroup
from hasteward_sql.long_values import ReadValue, has_stand_in
from hasteward_sql.mysql.comparison.literals import RowLiterals
from hasteward_sql.mysql.comparison.steps import END, only_where
from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.restore.rows.column_types import base_type
from hasteward_sql.mysql.restore.rows.definition import DumpedTable
from hasteward_sql.mysql.restore.rows.values import INVALID_ENUM

_STATEMENT_BYTES = 256 * 1024
_LONG_VARCHAR = re.compile(r"var(?:char|binary)\(\d{3,}\)")
_TWIN = b" -- a new row differs from this row only in its key"


class _Line(NamedTuple):
    """A row in a list of VALUES. With a long value, the `size` is only known to exceed a statement's."""

    pieces: Iterable[bytes]
    size: int


@dataclass(slots=True)
class StagedRows:
    """The missing rows of a table, or the changed rows of a `group`, in the temporary table `name`.

    Each statement that fills it ends with a row of NULLs. So every real row ends with a comma and can be
    removed, and the script can count whether all statements have arrived.
    """

    name: str
    change: TableScript
    table: DumpedTable
    group: UpdateGroup | None = None
    #: the number of the script's other tables whose triggers may create these missing rows
    filler_count: int = 0
    #: these two are known after `fill`
    statement_count: int = 0
    has_empty_enum: bool = False

    @property
    def columns(self) -> list[str]:
        """The columns that both sides of the comparison have."""
        return [column.name for column in self.change.columns]

    @property
    def written(self) -> dict[str, str]:
        """For each live column that gets a value, the staged column that holds the value.

        An insert (no `group`) writes all columns. An update is staged as the whole current row, followed by
        extra columns with the restored values.
        """
        if self.group is None:
            return {name: name for name in self.columns}
        return {name: f"hasteward_restored_{number}" for number, name in enumerate(self.group.columns, 1)}

    @property
    def is_row(self) -> str:
        """The SQL condition that a staged row is real, and not the row of NULLs that ends each INSERT."""
        return f"staged.{identifier(self.change.key[0])} IS NOT NULL"

    @property
    def other_keys(self) -> list[tuple[str, ...]]:
        """The unique keys, besides the comparison's key, by which a staged row can find its live row.

        All their columns must be staged. Keys that MariaDB enforces by a hash cannot be searched.
        """
        unusable = [self.change.key, *self.table.hashed_keys]
        return [
            key for key in self.table.unique_keys if key not in unusable and set(key) <= set(self.columns)
        ]

    @property
    def takes_back_keys(self) -> bool:
        """Whether missing rows that triggers recreate under new keys are given their old keys again.

        That needs triggers of other tables that insert here (`filler_count`). It is not done if this table's
        own triggers pass the new key on (`fills`), or if an update may first have to free the unique value by
        which such a row is found.
        """
        return bool(self.filler_count) and not self.table.fills and not self.change.updates

    def type_of(self, column: str) -> str:
        """Return the type of a live column, without its length."""
        return base_type(self.table.stored[column].type)

    def value_for(self, column: str, staged_column: str) -> str:
        """Return the SQL for the value that a live column gets. As text, a SET would lose the member ''."""
        value = f"staged.{identifier(staged_column)}"
        return f"{value} | 0" if self.type_of(column) == "set" else value

    def joined(self, join: str = "STRAIGHT_JOIN", key: Sequence[str] = ()) -> str:
        """Return SQL that joins the temporary table (``staged``) to the ``live`` table.

        `key` defaults to the comparison's key. The staged rows are read first, so no other live row is
        locked.
        """
        names = map(identifier, key or self.change.key)
        condition = " AND ".join(f"live.{name} = staged.{name}" for name in names)
        return f"{self.name} AS staged {join} {identifier(self.table.name)} AS live ON {condition}"

    def create(self) -> str:
        """Return the statement that creates the empty temporary table, with the live table's column types.

        The outer join makes all columns nullable. The primary key is for servers that demand one. In
        strict mode, MariaDB refuses a table whose longest possible row does not fit into a page.
        """
        selected = []
        for staged, live in self._sources().items():
            value = f"live.{identifier(live)}"
            if self.type_of(live) == "enum":
                # as text, because strict mode rejects the '' that stands for an invalid value,
                # and with room for the other spelling of that value
                value = f"CONCAT({value}, '{INVALID_ENUM.decode()}')"
            elif _LONG_VARCHAR.match(self.table.stored[live].type) and not self._is_in_key(staged):
                # as TEXT or BLOB, which do not count towards the largest size of a row
                value = f"REPEAT({value}, 1000)"
            selected.append(f"{value} AS {identifier(staged)}")
        lenient = only_where("/*M!", "SET STATEMENT innodb_strict_mode = 0 FOR")
        return (
            f"{lenient} CREATE TEMPORARY TABLE IF NOT EXISTS {self.name}"
            " (hasteward_row BIGINT AUTO_INCREMENT PRIMARY KEY) ENGINE=InnoDB"
            f" SELECT * FROM (SELECT {', '.join(selected)}"
            f" FROM (SELECT 1) AS one LEFT JOIN {identifier(self.table.name)} AS live ON FALSE LIMIT 0)"
            " AS types"
        )

    def fill(self, read_value: ReadValue) -> Iterator[bytes]:
        """Yield the statements that fill the temporary table, with one row on each line.

        Each statement ends with a row of NULLs. So a reviewer can remove any real line without breaking the
        commas, and the script can count the statements that have arrived.
        """
        sources = self._sources()
        head = f"INSERT INTO {self.name} ({', '.join(map(identifier, sources))}) VALUES\n"
        end = f" ({', '.join(['NULL'] * len(sources))}){END} -- keep this line\n"
        for lines in _batched(self._lines(read_value)):
            self.statement_count += 1
            yield head.encode()
            for line in lines:
                yield from line.pieces
            yield end.encode()

    def _is_in_key(self, column: str) -> bool:
        return any(column in key for key in self.table.unique_keys)

    def _sources(self) -> dict[str, str]:
        """For each staged column, the live column that gives it its type."""
        sources = {name: name for name in self.columns}
        return sources | {staged: live for live, staged in self.written.items()}

    def _lines(self, read_value: ReadValue) -> Iterator[_Line]:
        """Yield each row as a line of VALUES, and note whether any ENUM is '', which strict mode rejects."""
        columns = self._sources().values()
        literals = RowLiterals(self.table, columns, read_value)
        enums = [position for position, name in enumerate(columns) if self.type_of(name) == "enum"]
        for values, remark in self._rows():
            if any(values[position] in {b"", INVALID_ENUM} for position in enums):
                self.has_empty_enum = True
            pieces = chain([b"("], literals.pieces(values), [b"),%b\n" % remark])
            if has_stand_in(values):
                yield _Line(pieces, _STATEMENT_BYTES + 1)
            else:
                text = b"".join(pieces)
                yield _Line([text], len(text))

    def _rows(self) -> Iterator[tuple[Sequence[bytes], bytes]]:
        """Yield each row's values, and the SQL comment for the end of its line.

        An update has the current row, and then the restored values. An insert gets a comment if a new live
        row differs from it only in its key (`has_twin`).
        """
        if self.group is None:
            for insert in self.change.inserts():
                yield insert.values, _TWIN if insert.has_twin else b""
        else:
            for update in self.group.rows():
                yield [*update.current, *update.restored], b""


def _batched(lines: Iterable[_Line]) -> Iterator[list[_Line]]:
    """Group lines of VALUES into statements of at most `_STATEMENT_BYTES`. A longer line goes alone."""
    batch: list[_Line] = []
    size = 0
    for line in lines:
        if batch and size + line.size > _STATEMENT_BYTES:
            yield batch
            batch, size = [], 0
        batch.append(line)
        size += line.size
    if batch:
        yield batch
