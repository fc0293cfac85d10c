"""Dumps tables with the client, where the dump program would change values or mix several moments.

One session reads the tables in one transaction. The text is what the dump program would write.

No transaction covers MyISAM and the like. These tables are read ahead into a spool, so that they never wait
for large tables or the repository. That happens under a read lock, under which the transaction also begins.
A table that cannot be locked is read twice instead, before and after the transaction begins. If both readings
are equal it is of that moment too, and otherwise it is torn.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Container, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from functools import partial

from hasteward import EngineContext, StreamProof, some_of
from hasteward_sql.mysql.collect.catalog import Schema
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.dump.binlog_position import MARK_POSITION, PRINT_POSITION, position_comments
from hasteward_sql.mysql.dump.columns import Column, read_columns
from hasteward_sql.mysql.dump.snapshot_position import HAS_SNAPSHOT, SnapshotSearch
from hasteward_sql.mysql.dump.source import DumpSource
from hasteward_sql.mysql.dump.spool import Spool
from hasteward_sql.mysql.dump.table_lock import NoLockError, TableLock, too_slow
from hasteward_sql.mysql.dump.table_session import PUSH, Part, TableSession
from hasteward_sql.mysql.dump.table_text import FOOTER, HEADER, SESSION, TableQuery, TableText, heading
from hasteward_sql.mysql.facts.session_settings import CONNECTIONS

#: the default of --table-lock-seconds
LOCK_SECONDS = 10
#: More than a client reads in a second. Larger tables are not locked in vain, and are not read ahead.
_BYTES_PER_SECOND = 100 * 1024 * 1024
#: the run's own lock, the table lock, its watchdog, the transaction, and the query that ends the lock
_CONNECTIONS_NEEDED = 5
_NO_ROOM = "TMPDIR has too little room for a copy of them"
_BEGIN = (
    f"{SESSION} SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ;"
    " START TRANSACTION WITH CONSISTENT SNAPSHOT; SAVEPOINT dumping;"
)
#: releases the metadata lock of a table that has been read, so that it keeps no DDL waiting
_NEXT_TABLE = " ROLLBACK TO SAVEPOINT dumping;"

_Write = Callable[[bytes], object]


@dataclass(frozen=True, slots=True)
class ReadOptions:
    """How one attempt reads the tables."""

    #: how long tables without transactions may be locked; 0 for not at all
    lock_seconds: int = LOCK_SECONDS
    #: whether MariaDB is to report the snapshot's position in the binary log
    reports_position: bool = False
    #: finds that position in MySQL
    search: SnapshotSearch | None = None
    #: whether rows that do not fit their table's definition must be noticed
    checks_columns: bool = False


@dataclass(slots=True)
class TableReader:
    """Passes the dump of the schemas `names` to `write`, and notes in `torn` what is of another moment."""

    context: EngineContext
    server: Server
    source: DumpSource
    names: Sequence[str]
    options: ReadOptions
    write: _Write
    #: by schema, the tables without transactions that changed while they were read, and why they had no lock
    torn: dict[str, dict[str, str]] = field(default_factory=dict)
    _queries: dict[str, list[TableQuery]] = field(default_factory=dict)
    _spool: Spool = field(init=False)
    #: why each table without transactions is not locked
    _unlocked: dict[TableQuery, str] = field(default_factory=dict)
    #: the digest of the first reading of each unlocked table
    _first: dict[TableQuery, bytes] = field(default_factory=dict)

    def run(self) -> StreamProof:
        """Write the dump, and return the proof of the transaction's output."""
        columns = read_columns(self.context, self.server, self.names)
        for name in self.names:
            self._queries[name] = [
                self._query(name, table, columns.get((name, table), []))
                for table in _in_dump_order(self.source.schemas[name], self.source.tables(name))
            ]
        seconds = self.options.lock_seconds
        with closing(Spool(_BYTES_PER_SECOND * max(seconds, LOCK_SECONDS))) as self._spool:
            lockable = self._choose_lockable()
            # If the time does not suffice, the smallest tables get a second lock without the others.
            for is_last in (False, True):
                if not lockable:
                    break
                self._read_unlocked()
                quick: list[TableQuery] = []
                try:
                    return self._read_locked(lockable, quick)
                except NoLockError as error:
                    self._spool.drop_from(lockable[0])
                    kept = [] if is_last else quick
                    self._unlocked |= dict.fromkeys(lockable[len(kept) :], str(error))
                    lockable = kept
            self._read_unlocked()
            return self._read_transaction()

    def _query(self, schema: str, table: str, columns: Sequence[Column]) -> TableQuery:
        source = self.source
        has_rows = source.has_rows(schema, table)
        if has_rows and not columns:
            # The catalog hides a table that is gone or does not open. The server's error then says which.
            columns = [Column("", "")]
        return TableQuery(
            self.server.flavour,
            schema,
            table,
            columns if has_rows else (),
            is_sequence=table in source.schemas[schema].sequences,
            has_history=source.has_history(schema, table),
        )

    def _size(self, query: TableQuery) -> int:
        return self.source.schemas[query.schema].sizes.get(query.name, 0)

    def _choose_lockable(self) -> list[TableQuery]:
        """Return the tables to lock, smallest first. Note why the others without transactions are not."""
        if self.server.scratch:  # Nobody writes to it.
            return []
        unsafe = []
        for name, queries in self._queries.items():
            tables = set(self.source.without_transactions(name))
            unsafe += [query for query in queries if query.name in tables]
        seconds = self.options.lock_seconds
        lockable = []
        total = 0
        for query in sorted(unsafe, key=self._size):
            if reason := why_no_lock(self.server, query.schema, seconds):
                self._unlocked[query] = reason
                continue
            total += self._size(query)
            if total > _BYTES_PER_SECOND * seconds:
                self._unlocked[query] = too_slow(seconds)
            elif total > self._spool.room:
                self._unlocked[query] = _NO_ROOM
            else:
                lockable.append(query)
        return lockable

    def _read_unlocked(self) -> None:
        """Read the unlocked tables for the first time, and spool the smallest, as far as there is room.

        The smallest are read last, so that their two readings are close together.
        """
        unread = sorted((query for query in self._unlocked if query not in self._first), key=self._size)
        room = self._spool.room // 2  # The rest is for the locked tables.
        parts = []
        for query in unread:
            room -= self._size(query)
            parts.append(self._first_reading(query, is_spooled=room >= 0))
        if parts:
            session = TableSession(self.context, self.server, "the dump of the tables without transactions")
            session.run([Part(SESSION), *reversed(parts)])

    def _first_reading(self, query: TableQuery, *, is_spooled: bool) -> Part:
        digest = hashlib.sha256()

        def write(output: bytes) -> None:
            digest.update(output)
            if is_spooled:
                self._spool.add(output)

        def end() -> None:
            self._first[query] = digest.digest()
            if is_spooled:
                self._spool.finish(query)

        return _reading(query, write, end)

    def _read_locked(self, queries: Sequence[TableQuery], quick: list[TableQuery]) -> StreamProof:
        """Spool `queries` under the lock, and write the dump. Or raise NoLockError and write nothing.

        `quick` gets those that were read in the first half of the time.
        """
        seconds = self.options.lock_seconds

        def write(output: bytes) -> None:
            if not self._spool.add(output):
                raise NoLockError(_NO_ROOM)

        def end(query: TableQuery) -> None:
            self._spool.finish(query)
            if lock.elapsed < seconds / 2:
                quick.append(query)

        parts = [_reading(query, write, partial(end, query)) for query in queries]
        lock = TableLock(self.context, self.server, parts, seconds)
        with lock.held():
            return self._read_transaction(locked=set(queries), after_snapshot=lock.release)

    def _read_transaction(
        self, locked: Container[TableQuery] = (), after_snapshot: Callable[[], None] = lambda: None
    ) -> StreamProof:
        """Take the snapshot, call `after_snapshot`, and then write all tables in their order."""
        options = self.options
        begin = f"{_BEGIN} {MARK_POSITION}" if options.reports_position else _BEGIN
        parts = [
            Part(f"{begin} SELECT '{HAS_SNAPSHOT.decode().lstrip()}';", end=after_snapshot),
            Part(PUSH, end=partial(self.write, HEADER)),
        ]
        spooled = [query for query in reversed(self._first) if query in self._spool]
        parts += [self._in_transaction(query, None) for query in spooled]
        if options.reports_position:
            position = bytearray()
            parts.append(
                Part(PRINT_POSITION, position.extend, lambda: self.write(position_comments(position)))
            )
        for name, queries in self._queries.items():
            parts.append(Part("", end=partial(self.write, heading("Current Database:", name))))
            for query in queries:
                text = TableText(query, self.write, checks_columns=options.checks_columns)
                if query in locked or (query in self._first and query in self._spool):
                    parts.append(Part("", end=partial(self._write_spooled, query, text)))
                else:
                    parts.append(self._in_transaction(query, text))
        session = TableSession(self.context, self.server, f"the dump of {some_of(self.names)}")
        proof = session.run(parts, options.search)
        self.write(FOOTER)
        return proof

    def _in_transaction(self, query: TableQuery, text: TableText | None) -> Part:
        """Return the part that reads a table into `text`, and compares it with its first reading, if any."""
        first = self._first.get(query)
        digest = hashlib.sha256()

        def write(output: bytes) -> None:
            if first:
                digest.update(output)
            if text:
                text.write(output)

        def end() -> None:
            if first and first != digest.digest():
                self.torn.setdefault(query.schema, {})[query.name] = self._unlocked[query]
            if text:
                text.end()

        return _reading(query, write, end, then=_NEXT_TABLE)

    def _write_spooled(self, query: TableQuery, text: TableText) -> None:
        for output in self._spool.read(query):
            text.write(output)
        text.end()


def why_no_lock(server: Server, schema: str | None, seconds: int) -> str:
    """Return why the tables of `schema` (None: of any) must not or cannot be locked, or "" if they can."""
    if server.galera:
        return "a Galera member is never locked"
    if not seconds:
        return "--table-lock-seconds is 0"
    if server.privileges.lacks(["LOCK TABLES"], schema):
        return f"the login needs: GRANT LOCK TABLES ON *.* TO {server.grantee}"
    if 0 < int(server.found.get(CONNECTIONS, 0)) < _CONNECTIONS_NEEDED:
        return f"the lock needs MAX_USER_CONNECTIONS {_CONNECTIONS_NEEDED} for {server.grantee}"
    return ""


def read_tables(
    context: EngineContext, server: Server, schema: Schema, names: Sequence[str], write: _Write
) -> None:
    """Pass the dump of some tables and sequences of `schema` to `write`, without a lock or a history."""
    columns = read_columns(context, server, [schema.name])
    parts = [Part(_BEGIN, end=partial(write, HEADER))]
    for name in _in_dump_order(schema, names):
        is_sequence = name in schema.sequences
        query = TableQuery(
            server.flavour, schema.name, name, columns.get((schema.name, name), ()), is_sequence
        )
        text = TableText(query, write)
        parts.append(_reading(query, text.write, text.end, then=_NEXT_TABLE))
    TableSession(context, server, f"the dump of {some_of(names)}").run(parts)
    write(FOOTER)


def _in_dump_order(schema: Schema, names: Sequence[str]) -> list[str]:
    """Sort tables by name, but sequences first, because a table's default may use one."""
    sequences = set(schema.sequences)
    return sorted(names, key=lambda name: (name not in sequences, name))


def _reading(query: TableQuery, write: _Write, end: Callable[[], None], *, then: str = "") -> Part:
    return Part(query.sql + then, write, end, table=(query.schema, query.name))
