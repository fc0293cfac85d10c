"""Dumps tables with the client, where the dump program would change values or mix several moments.

One session reads the tables in one transaction. The text is what the dump program would write.

No transaction covers MyISAM and the like. These tables are read ahead into a spool, so that they never wait
for large tables or the repository. That happens under a read lock, under which the transaction also begins.
A table that cannot be locked is read twice instead, before and after the transaction begins. If both readings
are equal it is of that moment too, and otherwise it is torn.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Sequence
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
from hasteward_sql.mysql.dump.spool import Spool, SpoolFullError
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
    #: the tables to lock, smallest first, and why each other table without transactions is not locked
    _locked: list[TableQuery] = field(default_factory=list)
    _unlocked: dict[TableQuery, str] = field(default_factory=dict)
    #: the locked tables that the last attempt has read in the first half of its time
    _quick: list[TableQuery] = field(default_factory=list)
    #: the digest of the first reading of each unlocked table
    _first: dict[TableQuery, bytes] = field(default_factory=dict)
    #: whether the spool has overflowed, so that no unlocked table is read ahead
    _lacks_room: bool = False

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
            self._choose_locked()
            has_failed = False
            while True:  # This ends, because each failure gives something up.
                try:
                    return self._attempt()
                except NoLockError as error:
                    # The smallest tables get a second lock, without those that took too long.
                    self._unlock(str(error), keep=0 if has_failed else len(self._quick))
                    has_failed = True
                except SpoolFullError:
                    self._unlock(_NO_ROOM, keep=0 if self._lacks_room else len(self._quick))
                    self._lacks_room = True

    def _unlock(self, reason: str, *, keep: int) -> None:
        """Give up the lock on all tables but the `keep` smallest."""
        self._unlocked |= dict.fromkeys(self._locked[keep:], reason)
        del self._locked[keep:]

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

    def _choose_locked(self) -> None:
        """Decide which of the tables without transactions are locked."""
        if self.server.scratch:  # Nobody writes to it.
            return
        unsafe = []
        reasons = {}
        seconds = self.options.lock_seconds
        for name, queries in self._queries.items():
            tables = set(self.source.without_transactions(name))
            unsafe += [query for query in queries if query.name in tables]
            reasons[name] = why_no_lock(self.server, name, seconds)
        total = 0
        for query in sorted(unsafe, key=self._size):
            total += self._size(query)
            if reason := reasons[query.schema]:
                self._unlocked[query] = reason
            elif total > _BYTES_PER_SECOND * seconds:
                self._unlocked[query] = too_slow(seconds)
            elif total > self._spool.room:
                self._unlocked[query] = _NO_ROOM
            else:
                self._locked.append(query)

    def _attempt(self) -> StreamProof:
        """Write the dump. If this raises NoLockError or SpoolFullError, nothing is written."""
        self._spool.clear()
        self._quick = []
        self._read_first()
        if not self._locked:
            return self._read_transaction(after_snapshot=lambda: None)
        seconds = self.options.lock_seconds

        def end(query: TableQuery) -> None:
            self._spool.finish(query)
            if lock.elapsed < seconds / 2:
                self._quick.append(query)

        parts = [_reading(query, self._spool.add, partial(end, query)) for query in self._locked]
        lock = TableLock(self.context, self.server, parts, seconds)
        with lock.held():
            return self._read_transaction(after_snapshot=lock.release)

    def _read_first(self) -> None:
        """Take the digest of each unlocked table. The smallest come last, close to their second reading."""
        parts = [Part(SESSION)]
        digests = {query: hashlib.sha256() for query in self._unlocked if query not in self._first}
        for query in sorted(digests, key=self._size, reverse=True):
            parts.append(Part(query.sql, digests[query].update, table=(query.schema, query.name)))
        if digests:
            TableSession(self.context, self.server, "the dump of the tables without transactions").run(parts)
        self._first |= {query: digest.digest() for query, digest in digests.items()}

    def _unlocked_ahead(self) -> list[TableQuery]:
        """Return the smallest unlocked tables, as far as the spool has room beside the locked ones."""
        room = self._spool.room - sum(map(self._size, self._locked))
        ahead = []
        for query in sorted(self._unlocked, key=self._size):
            room -= self._size(query)
            if room >= 0 and not self._lacks_room:
                ahead.append(query)
        return ahead

    def _read_transaction(self, *, after_snapshot: Callable[[], None]) -> StreamProof:
        """Take the snapshot, call `after_snapshot`, and then write all tables in their order.

        The dump gets the second reading of an unlocked table, because a replay of the binary log relies on
        its rows being no older than the snapshot.
        """
        options = self.options
        self.torn.clear()
        begin = f"{_BEGIN} {MARK_POSITION}" if options.reports_position else _BEGIN
        parts = [Part(f"{begin} SELECT '{HAS_SNAPSHOT.decode().lstrip()}';", end=after_snapshot), Part(PUSH)]
        ahead = self._unlocked_ahead()
        for query in ahead:
            parts.append(self._in_transaction(query, self._spool.add, partial(self._spool.finish, query)))
        parts.append(Part("", end=partial(self.write, HEADER)))
        if options.reports_position:
            position = bytearray()
            parts.append(
                Part(PRINT_POSITION, position.extend, lambda: self.write(position_comments(position)))
            )
        spooled = {*self._locked, *ahead}
        for name, queries in self._queries.items():
            parts.append(Part("", end=partial(self.write, heading("Current Database:", name))))
            for query in queries:
                text = TableText(query, self.write, checks_columns=options.checks_columns)
                if query in spooled:
                    parts.append(Part("", end=partial(self._write_spooled, query, text)))
                else:
                    parts.append(self._in_transaction(query, text.write, text.end))
        session = TableSession(self.context, self.server, f"the dump of {some_of(self.names)}")
        proof = session.run(parts, options.search)
        self.write(FOOTER)
        return proof

    def _in_transaction(self, query: TableQuery, write: _Write, end: Callable[[], None]) -> Part:
        """Return the part that reads a table, and compares it with its first reading, if it had one."""
        if query not in self._first:
            return _reading(query, write, end, then=_NEXT_TABLE)
        digest = hashlib.sha256()

        def digest_and_write(output: bytes) -> None:
            digest.update(output)
            write(output)

        def compare_and_end() -> None:
            if digest.digest() != self._first[query]:
                self.torn.setdefault(query.schema, {})[query.name] = self._unlocked[query]
            end()

        return _reading(query, digest_and_write, compare_and_end, then=_NEXT_TABLE)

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
