"""Reads the two dumps, and stores their rows by table."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from hasteward import EngineContext, Progress, RestoreSource, RunFailed, TableNote
from hasteward_sql.comparison.dialect import Dialect, DumpReader
from hasteward_sql.comparison.storage import MORE_SPACE, NoSpace, Spool, Storage, ValueStore
from hasteward_sql.comparison.tables import Table, TableName

_BLOCK = 256 * 1024
_PROGRESS_BYTES = 16 * 1024 * 1024

Side = dict[TableName, Spool]


class StoredRows:
    """The rows of both sides. When space runs out, the largest table makes room for the others."""

    def __init__(self, storage: Storage) -> None:
        self.storage = storage
        self.older: Side = defaultdict(lambda: Spool(storage))
        self.newer: Side = defaultdict(lambda: Spool(storage))
        self._long_values: dict[TableName, ValueStore] = defaultdict(lambda: ValueStore(storage))
        #: the tables that were dropped from the comparison for lack of space, each with a note for the user
        self.given_up: dict[TableName, TableNote] = {}

    def append(self, side: Side, table: TableName, lines: bytes) -> None:
        """Store rows of a table on one side of the comparison."""
        self._store(table, lines, side[table].append)

    def append_piece(self, table: TableName, value: int, piece: bytes) -> None:
        """Store the next piece of a table's long value. `value` is a number from `Storage.new_id`."""
        self._store(table, piece, partial(self._long_values[table].append, value))

    def name_value(self, table: TableName, value: int, stand_in: bytes) -> None:
        """Record the stand-in of a long value whose pieces are stored."""
        if table not in self.given_up:
            self._long_values[table].name(value, stand_in)

    def size(self, table: TableName) -> int:
        """Return the bytes of a table on both sides."""
        return self.older[table].size + self.newer[table].size + self._long_values[table].size

    def discard(self, table: TableName) -> None:
        """Free the space of a table."""
        for store in (self.older[table], self.newer[table], self._long_values[table]):
            if store.size:
                store.clear()

    def give_up(self, table: TableName, error: NoSpace) -> None:
        """Free the space of a table, which is then not compared."""
        self.discard(table)
        self.given_up[table] = TableNote("rows.no_space", f"{error}; {MORE_SPACE}")

    def _store(self, table: TableName, data: bytes, append: Callable[[bytes], None]) -> None:
        """Pass `data` of a table to `append`.

        While space is short, the largest table is dropped from the comparison. If that is this table, its
        data is discarded.
        """
        while table not in self.given_up:
            try:
                append(data)
            except NoSpace as error:
                sizes = {name: self.size(name) for name in [*self.older, *self.newer, table]}
                sizes[table] += len(data)
                self.give_up(max(sizes, key=sizes.__getitem__), error)
            else:
                return


class _Keeper:
    """The `ValueKeeper` that stores the long values of one table."""

    def __init__(self, rows: StoredRows, table: TableName) -> None:
        self._rows = rows
        self._table = table
        self._value = rows.storage.new_id()

    def keep(self, piece: bytes) -> None:
        self._rows.append_piece(self._table, self._value, piece)

    def name(self, stand_in: bytes) -> None:
        self._rows.name_value(self._table, self._value, stand_in)
        self._value = self._rows.storage.new_id()


class Loader:
    """Stores the rows of one dump. It is a `DumpReader`, and a `DumpSink` for the live dump."""

    def __init__(
        self, dialect: Dialect, rows: StoredRows, side: Side, wants_rows: Callable[[TableName], bool]
    ) -> None:
        """Prepare to fill `side`, which is `rows.older` or `rows.newer`.

        Only the rows of tables that `wants_rows` accepts are stored.
        """
        self._dialect = dialect
        self._rows = rows
        self._side = side
        self._wants_rows = wants_rows
        self._start()

    def begin(self, kind: str, name: str) -> None:
        """Tell the dialect's reader that the dump's next section begins."""
        self._reader.begin(kind, name)

    def write(self, data: bytes | memoryview) -> None:
        """Pass the dump's next bytes to the dialect's reader, and count them."""
        self.position += len(data)
        self._reader.write(data)

    def restart(self, without: Sequence[str], changing: Sequence[str]) -> None:
        """Forget what was read, because the live dump begins again.

        Raise RunFailed if the new dump would be incomplete: it omits the databases in `without`, and may lack
        rows of those in `changing`.
        """
        if without or changing:
            # the rows that such a dump lacks would be reported as missing
            raise RunFailed(
                f"database {', '.join([*without, *changing])} could not be dumped whole",
                hint="compare again when no migration is running",
                code="rows.live_dump",
            )
        for spool in self._side.values():
            spool.clear()
        self._start()

    def finish(self, catalog: Mapping[str, Any]) -> Mapping[TableName, Table]:
        """Store the last rows, and return the tables."""
        tables = self._reader.finish(catalog)
        self._flush()
        return tables

    def _start(self) -> None:
        """Reset the loader to the beginning of a dump, with a new reader."""
        self.position = 0
        self._table: TableName = ()
        self._buffer = bytearray()
        self._reader = self._dialect.reader(self._take_rows, self._wants_rows, partial(_Keeper, self._rows))

    def _take_rows(self, table: TableName, lines: bytes) -> None:
        """Buffer rows from the reader, so that they are stored in large blocks of one table each."""
        if table != self._table or len(self._buffer) >= _BLOCK:
            self._flush()
        self._table = table
        self._buffer += lines

    def _flush(self) -> None:
        """Move the buffered rows, which all belong to one table, to the temporary file."""
        if self._buffer:
            self._rows.append(self._side, self._table, bytes(self._buffer))
            self._buffer.clear()


def dump_size(dialect: Dialect, source: RestoreSource) -> int:
    """Return the bytes that `read_snapshot` reads."""
    keys = dialect.sections(source.manifest)
    return sum(section.length for section in source.manifest.sections if section.key in keys)


def read_snapshot(
    context: EngineContext, dialect: Dialect, source: RestoreSource, reader: DumpReader
) -> Mapping[TableName, Table]:
    """Pass the database's sections to `reader`, and return its tables. Raises Unproven for damaged data."""
    keys = dialect.sections(source.manifest)
    total = dump_size(dialect, source)
    done = reported = 0
    for section, chunks in source.read(keys):
        reader.begin(section.kind, section.name)
        for chunk in chunks:
            reader.write(chunk)
            done += len(chunk)
            if done - reported >= _PROGRESS_BYTES:
                context.reporter.emit(Progress("read", done, total))
                reported = done
    return reader.finish(source.manifest.catalog)
