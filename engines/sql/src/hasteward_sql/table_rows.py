"""Measures the rows of each table while a dump passes, so that the next backup notices lost tables. Pure.

Besides its size, a table gets a sample: the smallest checksums among its first rows. Two samples overlap if
they are of mostly the same rows. That shows whether a table was renamed, and whether lost rows were restored
or replaced by new rows. A new column changes every row, so the first rows are also sampled by column.

The number of rows shows whether all of a table has moved, and a sample of its keys whether it is a queue.
"""

from __future__ import annotations

import heapq
import zlib
from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass, replace
from graphlib import TopologicalSorter

#: a manifest has the sizes of this many tables, the largest ones
SIZED = 1000
#: the sample is taken from this many bytes at the start of a table
_SAMPLED_BYTES = 64 * 1024
_SAMPLE_SIZE = 4
#: the checksum of a column is of its values in this many rows
_COLUMN_ROWS = 16
_SAMPLED_COLUMNS = 6
#: A column whose different values have no more bytes than this, such as a flag, is alike in many tables.
_COMMON_BYTES = 8
_SAMPLED_KEYS = 16
#: Keys are read from this many bytes of each database's rows, which bounds the time and memory for it.
_KEYED_BYTES = 8 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class TableRows:
    """The bytes of a table's rows in the dump, and the checksums of some rows and some columns.

    `count` is the number of rows, and `keys` are the smallest checksums among all their primary keys.
    Either is None if it is unknown.
    """

    size: int = 0
    sample: tuple[int, ...] = ()
    columns: tuple[int, ...] = ()
    count: int | None = None
    keys: tuple[int, ...] | None = None

    def __add__(self, other: TableRows) -> TableRows:
        if not self.size or not other.size:
            return self if self.size else other
        sample = _smallest((*self.sample, *other.sample))
        count = None if self.count is None or other.count is None else self.count + other.count
        keys = None
        if self.keys is not None and other.keys is not None:
            keys = _smallest((*self.keys, *other.keys), _SAMPLED_KEYS)
        return TableRows(self.size + other.size, sample, self.columns or other.columns, count, keys)

    def extended(self, rows: Iterable[bytes]) -> TableRows:
        """Return the measurement with these whole `rows` added."""
        size = self.size
        count = self.count or 0
        checksums = list(self.sample)
        for row in rows:
            if size < _SAMPLED_BYTES:
                checksums.append(zlib.crc32(row))
            size += len(row)
            count += 1
        return TableRows(size, _smallest(checksums), count=count)

    def with_keys(self, keys: Iterable[bytes]) -> TableRows:
        """Return the measurement with a sample of `keys`, which MUST be those of all the table's rows."""
        return replace(self, keys=_smallest(map(zlib.crc32, keys), _SAMPLED_KEYS))

    def __str__(self) -> str:
        """Return the form for the manifest; see `DumpProof`."""
        words = [str(self.size), *(f"{checksum:x}" for checksum in self.sample)]
        if self.count:
            words.append(f"#{self.count}")
        if self.keys:
            words.append("=" + ",".join(f"{checksum >> 8:06x}" for checksum in self.keys))
        if self.columns:
            words.append("|" + ",".join(f"{checksum:04x}" for checksum in self.columns))
        return " ".join(words)


class RowMeter:
    """Measures the rows of one table. `split` cuts their text into rows, and `values` cuts a row."""

    def __init__(
        self, split: Callable[[bytes], Iterable[bytes]], values: Callable[[bytes], list[bytes]]
    ) -> None:
        self._split = split
        self._values = values
        self._size = 0
        self._start = b""

    def add(self, rows: bytes) -> None:
        """Count the next piece of the rows. It may end anywhere."""
        if self._size < _SAMPLED_BYTES:
            self._start += rows[: _SAMPLED_BYTES - self._size]
        self._size += len(rows)

    def result(self, *, trailer: bytes = b"") -> TableRows:
        """Return the measurement, without the `trailer` that has followed the last row."""
        size = self._size - len(trailer)
        rows = list(filter(None, self._split(self._start[:size])))
        whole_rows = rows if size <= _SAMPLED_BYTES else rows[:-1]
        columns = zip(*map(self._values, whole_rows[:_COLUMN_ROWS]), strict=False)
        telling = [column for column in columns if sum(map(len, set(column))) > _COMMON_BYTES]
        checksums = sorted({zlib.crc32(b"\n".join(column)) & 0xFFFF for column in telling})
        return TableRows(size, _smallest(map(zlib.crc32, rows)), tuple(checksums[:_SAMPLED_COLUMNS]))


class SmallTables:
    """Holds the rows of one database's small tables while its dump passes, so that their keys can be read.

    A table may use half of the bytes that the tables before it have left, so the small ones still fit.
    """

    def __init__(self) -> None:
        self._bytes_left = _KEYED_BYTES
        self._pieces: dict[Hashable, list[bytes]] = {}
        self._sizes: dict[Hashable, int] = {}

    def add(self, table: Hashable, pieces: Sequence[bytes]) -> None:
        """Hold the next pieces of a table's rows, unless the table is too large."""
        pieces_so_far = self._pieces.get(table)
        if pieces_so_far is None and table in self._sizes:
            return
        self._sizes[table] = self._sizes.get(table, 0) + sum(map(len, pieces))
        if 2 * self._sizes[table] <= self._bytes_left:
            self._pieces.setdefault(table, []).extend(pieces)
        else:
            self._pieces.pop(table, None)

    def end(self, table: Hashable) -> list[bytes] | None:
        """Return all pieces of a table that has ended, or None if it was too large or has no rows."""
        size = self._sizes.pop(table, 0)
        pieces = self._pieces.pop(table, None)
        if pieces is not None:
            self._bytes_left -= size
        return pieces


def manifest_rows(tables: Iterable[tuple[str, TableRows]]) -> dict[str, str]:
    """Return the ``rows`` of a database's entry in the manifest."""
    return {name: str(rows) for name, rows in tables}


def referenced_tables[T: (str, tuple[str, str])](foreign_keys: Iterable[tuple[T, T]]) -> list[T]:
    """Return the tables that other tables refer to, in the order in which they can be restored.

    Each of the `foreign_keys` is a table and its parent. Parents come first, except within a cycle of keys.
    """
    keys = sorted((table, parent) for table, parent in foreign_keys if table != parent)
    parents = {parent for _, parent in keys}
    cyclic = set(cyclic_tables(keys))
    sorter: TopologicalSorter[T] = TopologicalSorter()
    for table, parent in keys:
        sorter.add(parent)
        if not cyclic.issuperset((table, parent)):
            sorter.add(table, parent)
    return [table for table in sorter.static_order() if table in parents]


def cyclic_tables[T: (str, tuple[str, str])](foreign_keys: Iterable[tuple[T, T]]) -> list[T]:
    """Return the tables in, or between, cycles of foreign keys. They cannot be restored one by one."""
    keys = {(table, parent) for table, parent in foreign_keys if table != parent}
    while True:
        inner = {table for table, _ in keys} & {parent for _, parent in keys}
        remaining = set(filter(inner.issuperset, keys))
        if remaining == keys:
            return sorted(inner)
        keys = remaining


def _smallest(checksums: Iterable[int], count: int = _SAMPLE_SIZE) -> tuple[int, ...]:
    return tuple(heapq.nsmallest(count, set(checksums)))
