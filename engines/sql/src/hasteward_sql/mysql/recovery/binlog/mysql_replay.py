"""Rewrites the events of MySQL for a scratch server, which has neither a binary log nor GTIDs. Pure."""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator

from hasteward_sql.mysql.facts.quoting import encoded
from hasteward_sql.mysql.facts.scanner import tokens
from hasteward_sql.mysql.recovery.binlog.log_events import GTID, QUERY, LogEvent
from hasteward_sql.mysql.recovery.binlog.mysql_events import ANONYMOUS_GTID

#: no flags and no GTID, the type of its order, no order, time or length, and the server's version
_ANONYMOUS_BODY = struct.Struct("<25xB24xI")
_LOGICAL_ORDER = 2
_ATOMIC_COPY = tokens(b" START TRANSACTION")


def replayable(events: Iterable[LogEvent], release: tuple[int, ...], last_sql: str) -> Iterator[LogEvent]:
    """Yield the events without their GTIDs, for a scratch server that has none, and then `last_sql`.

    Each GTID event becomes an anonymous one that still names the server version `release`. ``mysqlbinlog
    --skip-gtids`` would drop the version too. The server then has to guess whether rows have a generated
    primary key, and guesses wrong for a table with a functional index.
    """
    major, minor, patch = release[:3]
    anonymous = _ANONYMOUS_BODY.pack(_LOGICAL_ORDER, major * 10_000 + minor * 100 + patch)
    last_query = None
    for event in events:
        if event.kind == GTID:
            yield event.changed(anonymous, ANONYMOUS_GTID)
        elif event.kind == QUERY:
            last_query = event
            yield from _without_atomic_copy(event)
        else:
            yield event
    if last_query is not None:
        head, _, _ = last_query.statement()
        yield last_query.changed(head + encoded(last_sql), QUERY)


def _without_atomic_copy(query: LogEvent) -> list[LogEvent]:
    """Split ``CREATE TABLE ... START TRANSACTION`` into CREATE TABLE and BEGIN; pass other queries on.

    That is how CREATE TABLE ... SELECT is logged, with the words among the table's options. Inside it, the
    server refuses even the comments of ``mysqlbinlog``.
    """
    head, _, text = query.statement()
    words = tokens(text) if text.startswith(b"CREATE TABLE ") else []
    for at in range(len(words)):
        if words[at : at + len(_ATOMIC_COPY)] == _ATOMIC_COPY:
            del words[at : at + len(_ATOMIC_COPY)]
            return [query.changed(head + sql, QUERY) for sql in (b"".join(words), b"BEGIN")]
    return [query]
