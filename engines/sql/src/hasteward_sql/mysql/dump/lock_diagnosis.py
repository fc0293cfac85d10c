# ruff: noqa: S608 - every name and value goes through quoting.py
"""Finds the lock that has stopped a dump, and who holds it.

The dump program waits silently, so the server is asked about it. MySQL lists its metadata locks; MariaDB
does that only with the plugin metadata_lock_info or with the Performance Schema.
"""

from __future__ import annotations

import contextlib
import re
import threading
from collections.abc import Iterator
from dataclasses import dataclass

from hasteward import (
    DependencyError,
    EngineContext,
    HastewardError,
    RunFailed,
    Unproven,
    Warned,
    located,
    short,
)
from hasteward_sql.mysql.collect.client import Flavour, Row, Server, as_hex
from hasteward_sql.mysql.facts.quoting import batches, qualified, text_literal

_TIMED_OUT = "Lock wait timeout exceeded"
_COLUMNS = ("ID", "USER", "HOST", "COMMAND", "TIME", "SUBSTRING_INDEX(TRIM(INFO), CHAR(32), 1)")
_SESSIONS = (
    f"SELECT {', '.join(map(as_hex, _COLUMNS))}"
    " FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() AND {} TIME DESC LIMIT 5"
)
#: queries for the ids of the sessions that hold a lock on a table
_LOCK_HOLDER_QUERIES = (
    "SELECT THREAD_ID FROM information_schema.METADATA_LOCK_INFO WHERE TABLE_SCHEMA = {} AND TABLE_NAME = {}",
    (
        "SELECT PROCESSLIST_ID FROM performance_schema.metadata_locks JOIN performance_schema.threads"
        " ON THREAD_ID = OWNER_THREAD_ID WHERE LOCK_STATUS = 'GRANTED'"
        " AND OBJECT_SCHEMA = {} AND OBJECT_NAME = {}"
    ),
)
#: Sessions of clients, except waiting readers such as the dump.
#: First those in a transaction, those that change a table, and those in the schema
_LIKELY_HOLDERS_FIRST = (
    "COMMAND IN ('Query', 'Sleep', 'Execute') AND USER <> 'system user'"
    " AND NOT (IFNULL(STATE, '') LIKE 'Waiting for table%lock' AND LOWER(INFO) REGEXP '^(select|show) ')"
    " ORDER BY ID IN (SELECT trx_mysql_thread_id FROM information_schema.INNODB_TRX)"
    " OR IFNULL(INFO, '') REGEXP '^ *(ALTER|DROP|RENAME|TRUNCATE|OPTIMIZE|LOCK)' DESC, DB <=> BINARY {} DESC,"
)
#: The statements of a backup that have been waiting for a table. Every login sees its own sessions.
_WAITING = (
    "SELECT ID FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for table%lock' AND TIME >= 2"
    " AND USER = SUBSTRING_INDEX(USER(), '@', 1)"
    " AND LOWER(INFO) REGEXP '^show |^select 1 from `|sql_no_cache|information_schema'"
)
#: the run's lock timeout is divided by this, for the pause between two looks for waiting statements
_LOOK_DIVISOR = 4


@dataclass(frozen=True, slots=True)
class _TableLock:
    """A table that cannot be read. `text` names it and its holder, and `hint` says how to end the lock."""

    text: str
    hint: str


@contextlib.contextmanager
def naming_locks(context: EngineContext, server: Server) -> Iterator[None]:
    """Warn while the block waits for a locked table, and name the table in the error if it gives up."""
    try:
        with announcing_locks(context, server):
            yield
    except DependencyError:
        raise  # A lost connection is no timeout, even if the dump was waiting for a lock.
    except (RunFailed, Unproven) as error:
        # A dump that has stalled ends without its trailer.
        if error.code != "proof.no_trailer" and _TIMED_OUT not in error.message:
            raise
        lock = None
        with contextlib.suppress(RunFailed, Unproven):
            lock = _find_lock(short(context), server)
        if lock is None:
            raise
        raise RunFailed(
            f"the dump timed out waiting for a lock on {lock.text}",
            hint=f"run it again when the lock is released; {lock.hint}",
            code="dump.locked",
        ) from error


@contextlib.contextmanager
def announcing_locks(context: EngineContext, server: Server) -> Iterator[None]:
    """Warn if the block waits for a locked table, because often only a person can end that wait."""
    ended = threading.Event()
    watcher = threading.Thread(target=_watch, args=(short(context), server, ended), daemon=True)
    if not server.scratch:
        watcher.start()
    try:
        yield
    finally:
        ended.set()  # not joined: a look at a server that hangs must not delay the error


def _watch(context: EngineContext, server: Server, ended: threading.Event) -> None:
    """Look for waiting statements until `ended` is set, and warn once of each wait."""
    announced = ""
    while not ended.wait(max(1, context.tuning.lock_seconds / _LOOK_DIVISOR)):
        with contextlib.suppress(HastewardError):  # the backup reports its own errors
            waiting = server.plain(context, _WAITING).strip()
            if waiting and waiting != announced:
                lock = _find_lock(context, server)
                if lock and not ended.is_set():
                    text = f"waiting for a lock on {lock.text}; {lock.hint}"
                    context.reporter.emit(Warned("dump.waiting", text))
            announced = waiting


def _find_lock(context: EngineContext, server: Server) -> _TableLock | None:
    """Return a locked table and who holds it, or None if no table is locked.

    If the server does not list its locks, the result names likely sessions and says how to get the list.
    """
    locked = _locked_table(context, server)
    if locked is None:
        return None
    table = f"table {'.'.join(locked)} {located(server.where)}"
    for query in _LOCK_HOLDER_QUERIES:  # Each needs a plugin or privilege that may be missing.
        with contextlib.suppress(RunFailed):
            ids = query.format(*map(text_literal, locked))
            if rows := server.rows(context, _SESSIONS.format(f"ID IN ({ids}) ORDER BY")):
                held = f"{table}, which is held by {_describe_sessions(rows)}"
                return _TableLock(held, f"in the server, KILL {rows[0][0]} ends it")
    sees_all_sessions = any(
        re.match(r"GRANT .*(ALL PRIVILEGES|PROCESS).* ON \*\.\*", grant) for grant in server.grants
    )
    if not sees_all_sessions:
        return _TableLock(table, f"GRANT PROCESS ON *.* to {server.user}, and this message names the session")
    if rows := server.rows(context, _SESSIONS.format(_LIKELY_HOLDERS_FIRST.format(text_literal(locked[0])))):
        table += f"; the server does not tell who holds it, but it may be {_describe_sessions(rows)}"
    remedy = "with performance_schema=ON"
    if server.flavour is Flavour.MARIADB:
        remedy = "after INSTALL SONAME 'metadata_lock_info' in the server"
    return _TableLock(table, f"{remedy}, this message names the session")


def _locked_table(context: EngineContext, server: Server) -> tuple[str, str] | None:
    """Return the first table that stays locked against reading for a second, or None.

    Listing only the names does not open the tables. Each probe prints its index first, so the last number in
    the output shows where the client has stopped.
    """
    listed = server.rows(
        context,
        f"SELECT {as_hex('TABLE_SCHEMA')}, {as_hex('TABLE_NAME')} FROM information_schema.TABLES"
        " WHERE TABLE_SCHEMA NOT IN ('information_schema', 'performance_schema') AND TABLE_TYPE <> 'VIEW'",
    )
    tables = [(str(schema), str(name)) for schema, name in listed]
    probes = [
        f"SELECT {index}; SELECT 1 FROM {qualified(*table)} LIMIT 0" for index, table in enumerate(tables)
    ]
    probed = 0
    while batch := next(batches(probes[probed:]), None):
        answer = server.attempt(context, "; ".join(["SET SESSION lock_wait_timeout = 1", *batch]))
        if not answer.stdout:
            break
        # the client stops at the first error, which may also be that of a damaged table
        probed = int(answer.stdout.split()[-1]) + 1
        if _TIMED_OUT in answer.stderr:
            return tables[probed - 1]
    return None


def _describe_sessions(rows: list[Row]) -> str:
    """Describe rows of the process list for a message.

    Only the first word of a statement is shown, because the rest may hold data or passwords.
    """
    descriptions = []
    for number, user, host, state, time, verb in rows:
        activity = "idle" if state == "Sleep" else (verb or str(state)).upper()
        descriptions.append(f"session {number} of {user}@{host} ({activity} for {time} s)")
    return ", ".join(descriptions)
