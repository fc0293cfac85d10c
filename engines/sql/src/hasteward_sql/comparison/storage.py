"""The temporary data of a comparison: one SQLite file without a name, so that a kill leaves nothing."""

from __future__ import annotations

import os
import sqlite3
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from hashlib import blake2b
from itertools import count
from typing import Final

from hasteward import DependencyError, Unproven, rounded_size

MORE_SPACE: Final = "set TMPDIR to a folder with space for three plain dumps of the database"
#: /tmp is often in memory
_FOLDERS = ("/var/tmp", "/tmp")  # noqa: S108 - the file is made with mkstemp
_PAGE = 16 * 1024
_SETUP = f"""
PRAGMA page_size = {_PAGE};
PRAGMA cache_size = -8000;
PRAGMA journal_mode = OFF;
PRAGMA synchronous = OFF;
PRAGMA secure_delete = OFF;
PRAGMA temp_store = FILE;
PRAGMA locking_mode = EXCLUSIVE;
BEGIN;
CREATE TABLE blocks (spool INTEGER, lines BLOB);
CREATE INDEX blocks_by_spool ON blocks (spool);
CREATE TABLE pieces (store INTEGER, value INTEGER, piece BLOB);
CREATE INDEX pieces_by_value ON pieces (store, value);
CREATE TABLE stand_ins (stand_in BLOB, store, value, PRIMARY KEY (stand_in, store)) WITHOUT ROWID;
CREATE TABLE members (set_id INTEGER, digest BLOB, PRIMARY KEY (set_id, digest)) WITHOUT ROWID;
"""
#: The disk may be that of the database, so a tenth of its free space stays free, up to this much.
_LARGEST_RESERVE = 1024**3
#: bytes of records between two looks at the free space
_BATCH = 64 * 1024
_RECORD_OVERHEAD = 40

Record = Sequence[int | bytes | None]


class NoSpace(Exception):
    """The temporary data does not fit. What was stored so far is intact."""


class Storage:
    """The open file. It grows to `limit` bytes at most, if that is given."""

    def __init__(self, sql: sqlite3.Connection, descriptor: int, folder: str, limit: int | None) -> None:
        """Wrap the connection to the temporary SQLite file, which may grow to `limit` bytes if that is set.

        The file has no name, so space is measured through its `descriptor`. `folder` is only for messages.
        """
        self.sql = sql
        self._descriptor = descriptor
        self._folder = folder
        self._limit = limit
        # The database may use the same disk, so some of it always stays free.
        self._reserve = min(self._free_on_disk() // 10, _LARGEST_RESERVE)
        self._ids = count(1)

    def new_id(self) -> int:
        """Return a number that nothing else in this storage has."""
        return next(self._ids)

    def require_space(self, size: int) -> None:
        """Raise NoSpace unless `size` more bytes fit."""
        (pages,) = self.sql.execute("PRAGMA page_count").fetchone()
        (free_pages,) = self.sql.execute("PRAGMA freelist_count").fetchone()
        capacity = os.fstat(self._descriptor).st_size + self._free_on_disk() - self._reserve
        if self._limit is not None:
            capacity = min(capacity, self._limit)
        if (pages - free_pages) * _PAGE + size > capacity:
            room = rounded_size(max(capacity, 0))
            raise NoSpace(f"too little temporary space: {self._folder} has space for {room}")

    def write(self, statement: str, records: Iterable[Record]) -> int:
        """Execute `statement` for each record, and return the number of rows written. Raises NoSpace."""
        return self.sql.executemany(statement, self._while_space_lasts(records)).rowcount

    def read_value(self, stand_in: bytes) -> Iterator[bytes]:
        """Yield the pieces of a long value that a `ValueStore` has."""
        find = "SELECT store, value FROM stand_ins WHERE stand_in = ?"
        place = self.sql.execute(find, (stand_in,)).fetchone()
        if place is None:
            raise Unproven("a row of the dump has a zero byte, which no dump program writes")
        read = "SELECT piece FROM pieces WHERE store = ? AND value = ? ORDER BY rowid"
        for (piece,) in self.sql.execute(read, place):
            yield piece

    def _while_space_lasts(self, records: Iterable[Record]) -> Iterator[Record]:
        """Yield the records, checking the free space after each batch. Raise NoSpace when it runs out."""
        size = 0
        for record in records:
            size += _RECORD_OVERHEAD
            for value in record:
                if isinstance(value, bytes):
                    size += len(value)
            if size >= _BATCH:
                self.require_space(size)
                size = 0
            yield record

    def _free_on_disk(self) -> int:
        disk = os.fstatvfs(self._descriptor)
        return disk.f_bavail * disk.f_frsize


class Spool:
    """Unparsed rows of one table, kept in blocks in the temporary file. `size` is their bytes."""

    def __init__(self, storage: Storage) -> None:
        self.storage = storage
        self.size = 0
        self.rows = 0
        self._id = storage.new_id()

    def append(self, lines: bytes) -> None:
        """Add whole rows, each with its line break. Raises NoSpace."""
        self.storage.require_space(len(lines))
        self.storage.sql.execute("INSERT INTO blocks VALUES (?, ?)", (self._id, lines))
        self.size += len(lines)
        self.rows += lines.count(b"\n")

    def blocks(self, *, keep: bool = False) -> Iterator[list[bytes]]:
        """The rows without line breaks, some at a time. Unless they are kept, reading frees their space."""
        sql = self.storage.sql
        next_block = "SELECT rowid, lines FROM blocks WHERE spool = ? AND rowid > ? ORDER BY rowid LIMIT 1"
        position = 0
        while block := sql.execute(next_block, (self._id, position)).fetchone():
            position, lines = block
            if not keep:
                sql.execute("DELETE FROM blocks WHERE rowid = ?", (position,))
            yield lines.split(b"\n")[:-1]

    def clear(self) -> None:
        """Free the space of all rows."""
        self.storage.sql.execute("DELETE FROM blocks WHERE spool = ?", (self._id,))
        self.size = 0
        self.rows = 0


class ValueStore:
    """The long values of one table, kept in pieces in the temporary file. `size` is their bytes."""

    def __init__(self, storage: Storage) -> None:
        self.size = 0
        self._storage = storage
        self._id = storage.new_id()

    def append(self, value: int, piece: bytes) -> None:
        """Add a piece to the value with this number. Raises NoSpace."""
        self._storage.require_space(len(piece))
        self._storage.sql.execute("INSERT INTO pieces VALUES (?, ?, ?)", (self._id, value, piece))
        self.size += len(piece)

    def name(self, value: int, stand_in: bytes) -> None:
        """Let `Storage.read_value` find a complete value. Most are on both sides, and are kept only once."""
        sql = self._storage.sql
        added = sql.execute("INSERT OR IGNORE INTO stand_ins VALUES (?, ?, ?)", (stand_in, self._id, value))
        if not added.rowcount:
            place = (self._id, value)
            lengths = sql.execute("SELECT length(piece) FROM pieces WHERE store = ? AND value = ?", place)
            self.size -= sum(length for (length,) in lengths)
            sql.execute("DELETE FROM pieces WHERE store = ? AND value = ?", place)

    def clear(self) -> None:
        """Free the space of all values."""
        self._storage.sql.execute("DELETE FROM pieces WHERE store = ?", (self._id,))
        self._storage.sql.execute("DELETE FROM stand_ins WHERE store = ?", (self._id,))
        self.size = 0


class ValueSet:
    """A set that may be too large for memory, kept as digests in the temporary file."""

    def __init__(self, storage: Storage, values: Iterable[bytes]) -> None:
        self._sql = storage.sql
        self._id = storage.new_id()
        self._storage = storage
        self.add(values)

    def add(self, values: Iterable[bytes]) -> None:
        """Add these values to the set."""
        self._storage.write("INSERT OR IGNORE INTO members VALUES (?, ?)", map(self._member, values))

    def __contains__(self, value: bytes) -> bool:
        query = "SELECT 1 FROM members WHERE set_id = ? AND digest = ?"
        return self._sql.execute(query, self._member(value)).fetchone() is not None

    def _member(self, value: bytes) -> Record:
        """Return the record that stands for `value` in this set: the set's ID and a short digest."""
        return self._id, blake2b(value, digest_size=16).digest()


@contextmanager
def open_storage(limit: int | None = None) -> Iterator[Storage]:
    """Open an empty temporary SQLite file of at most `limit` bytes, in TMPDIR, /var/tmp or /tmp.

    The file is unlinked at once, so that a killed run leaves no rows behind. A lack of space inside the block
    is raised as DependencyError.
    """
    folder = _temporary_folder()
    try:
        descriptor, path = tempfile.mkstemp(prefix="hasteward-rows.", dir=folder)
    except OSError as error:
        raise _unusable(folder, str(error.strerror)) from error
    with ExitStack() as stack:
        stack.callback(os.close, descriptor)
        try:
            # a dump may write to its sink from another thread, but never from two at once
            sql = sqlite3.connect(path, isolation_level=None, check_same_thread=False)
        finally:
            os.unlink(path)  # noqa: PTH108 - mkstemp gives no Path
        stack.enter_context(closing(sql))
        try:
            sql.executescript(_SETUP)
            yield Storage(sql, descriptor, folder, limit)
        except NoSpace as error:
            raise DependencyError(str(error), hint=MORE_SPACE, code="rows.no_space") from error
        except sqlite3.OperationalError as error:
            # a quota, or a program that fills the disk faster than we look
            if not error.sqlite_errorname.startswith(("SQLITE_FULL", "SQLITE_IOERR")):
                raise
            raise _unusable(folder, str(error)) from error


def _temporary_folder() -> str:
    """Return TMPDIR if it is set. Otherwise prefer /var/tmp, because /tmp is often in memory."""
    if folder := os.environ.get("TMPDIR"):
        return folder
    preferred, fallback = _FOLDERS
    return preferred if os.access(preferred, os.W_OK | os.X_OK) else fallback


def _unusable(folder: str, reason: str) -> DependencyError:
    return DependencyError(
        f"the temporary space in {folder} cannot be written: {reason}", hint=MORE_SPACE, code="rows.storage"
    )
