# ruff: noqa: S608 - words of ours
"""Names the connections that keep a restore from moving tables, and waits for them.

While our statement waits for a lock, the application's statements queue behind it. So each attempt is short,
and the application runs freely between two attempts. The text of a query is never read: it may hold data.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from hasteward import EngineContext, HastewardError, RunFailed, Wait, Warned
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.facts.quoting import script

#: lock wait timeout and deadlock: the statement has changed nothing
_BLOCKED = ("ERROR 1205", "ERROR 1213")
#: the run's lock timeout is divided by these, for the longest attempt and for the pause between attempts
_ATTEMPT_DIVISOR = 5
_PAUSE_DIVISOR = 12
#: the longest wait after a long load, as a multiple of the run's lock timeout
_MOST_TIMEOUTS = 30
_FEWEST_ATTEMPTS = 3
_MOST_NAMED = 5
#: a statement that has run for fewer seconds is not worth a line in the plan
_SLOW_SECONDS = 10
_COLUMNS = ", ".join(map(as_hex, ("ID", "USER", "HOST", "DB", "COMMAND", "TIME", "trx_started")))
_CONNECTIONS = (
    f"SELECT {_COLUMNS} FROM information_schema.PROCESSLIST"
    " LEFT JOIN information_schema.INNODB_TRX ON trx_mysql_thread_id = ID WHERE ID <> CONNECTION_ID()"
    " AND COMMAND IN ('Query', 'Sleep', 'Execute') AND USER <> 'system user'"
    " AND NOT ID <=> IS_USED_LOCK('hasteward restore') ORDER BY TIME DESC"
)
#: Queries for the locks on tables. Each returns at least one row where it works: an enabled Performance
#: Schema lists the locks of this very query.
_LOCK_LISTS = (
    (
        f"SELECT DISTINCT {as_hex('THREAD_ID')}, {as_hex('TABLE_SCHEMA')}"
        " FROM information_schema.METADATA_LOCK_INFO WHERE TABLE_NAME <> '' UNION SELECT NULL, NULL"
    ),
    (
        f"SELECT DISTINCT {as_hex('PROCESSLIST_ID')}, {as_hex('OBJECT_SCHEMA')}"
        " FROM performance_schema.metadata_locks JOIN performance_schema.threads"
        " ON THREAD_ID = OWNER_THREAD_ID WHERE LOCK_STATUS = 'GRANTED' AND OBJECT_TYPE = 'TABLE'"
    ),
)


@dataclass(frozen=True, slots=True)
class BlockingConnection:
    """A connection that may hold a table. `transaction` is when its transaction began, if it has one."""

    number: str
    account: str
    schema: str | None
    idle: bool
    seconds: int
    transaction: str | None

    def __str__(self) -> str:
        state = "idle" if self.idle else "busy"
        if self.transaction:
            state += " in a transaction"
        ending = f"KILL {self.number} ends it"
        return f"connection {self.number} of {self.account} ({state} for {self.seconds} s; {ending})"


def _read_connections(context: EngineContext, server: Server) -> list[BlockingConnection]:
    """Return the connections of other clients; an empty list if the user may not see them."""
    try:
        rows = server.rows(context, _CONNECTIONS)
    except RunFailed:  # without PROCESS
        return []
    return [
        BlockingConnection(
            number=str(number),
            account=f"{user}@{host}",
            schema=schema,
            idle=command == "Sleep",
            seconds=int(time or 0),
            transaction=began,
        )
        for number, user, host, schema, command, time, began in rows
    ]


def _read_holders(context: EngineContext, server: Server, schemas: Collection[str]) -> set[str] | None:
    """Return the ids of the connections that hold a table of `schemas`; None if the server does not tell."""
    for query in _LOCK_LISTS:
        with contextlib.suppress(RunFailed):
            if locks := server.rows(context, query):
                return {str(number) for number, schema in locks if schema in schemas}
    return None


def _describe_connections(connections: Sequence[BlockingConnection]) -> str:
    """Describe the first few connections for a message, and count the rest."""
    text = ", ".join(map(str, connections[:_MOST_NAMED]))
    unnamed = len(connections) - _MOST_NAMED
    return f"{text} and {unnamed} more" if unnamed > 0 else text


def blocker_notes(context: EngineContext, server: Server, schemas: Collection[str]) -> list[str]:
    """Return a note for a plan if connections would keep tables of `schemas` from being moved right now.

    Only idle or slow connections count. If the server does not tell who holds locks, the note names those
    with an open transaction that have selected one of `schemas`, or no schema.
    """
    if not schemas or server.galera:  # Galera aborts the transactions that are in the way
        return []
    lingering = [
        connection
        for connection in _read_connections(context, server)
        if connection.idle or connection.seconds >= _SLOW_SECONDS
    ]
    holders = _read_holders(context, server, schemas) if lingering else None
    if holders is None:
        nearby = [connection for connection in lingering if connection.schema in {None, *schemas}]
        blockers = [connection for connection in nearby if connection.transaction]
    else:
        blockers = [connection for connection in lingering if connection.number in holders]
    return [f"moving the tables may have to wait for {_describe_connections(blockers)}"] if blockers else []


def is_blocked(error: HastewardError) -> bool:
    """Return whether a statement failed with a lock wait timeout or a deadlock, and so changed nothing."""
    return any(code in error.message for code in _BLOCKED)


def longest_attempt(context: EngineContext) -> int:
    """Return the most seconds that one statement may wait for a lock.

    It is a fraction of the run's lock timeout, because the application's statements queue behind ours.
    """
    return max(1, round(context.tuning.lock_seconds / _ATTEMPT_DIVISOR))


def session_sql(context: EngineContext, seconds: int = 0) -> str:
    """Return the SET statement for a session that renames or alters live tables.

    The session waits `seconds` for a lock; 0 means `longest_attempt`.
    """
    return f"SET SESSION lock_wait_timeout = {seconds or longest_attempt(context)}, foreign_key_checks = 0"


class LockRetry:
    """Paces the attempts to lock tables of `schemas`. `seconds` is how long the next attempt may wait."""

    def __init__(self, context: EngineContext, server: Server, schemas: Collection[str]) -> None:
        """Set the time for all attempts. `schemas` are searched for the connections that block an attempt.

        Giving up wastes the load. So a run that has already worked for longer than its lock timeout may wait
        as long as it has worked, up to a limit.
        """
        self.seconds = 1
        self.schemas = set(schemas)
        self._context = context
        self._server = server
        self._wait = Wait(context, "restore", "a lock on the live tables")
        self._attempts = 0
        self._seen: set[tuple[str, str | None]] = set()
        timeout = context.tuning.lock_seconds
        worked = (context.clock.now() - context.run.started).total_seconds()
        self._seconds_left = min(max(timeout, worked), timeout * _MOST_TIMEOUTS)

    def pause_after(self, error: HastewardError) -> None:
        """Warn about the blocking connections after a failed attempt, and sleep until the next attempt.

        Raise if `error` is not about a lock, or if the time is up.
        """
        if not is_blocked(error):
            raise error
        context = self._context
        pause = context.tuning.lock_seconds / _PAUSE_DIVISOR
        self._attempts += 1
        self._seconds_left -= self.seconds + pause
        blockers, cause = self._read_blockers()
        if self._seconds_left <= 0 and self._attempts >= _FEWEST_ATTEMPTS:
            hint = "end that transaction or stop the application, then run the same command again"
            raise RunFailed(f"{error.message}; {cause}", hint=hint, code=error.code) from error
        newcomers = {(blocker.number, blocker.transaction) for blocker in blockers} - self._seen
        self._seen |= newcomers
        if newcomers or self._attempts == 1:
            text = f"{cause}; trying again for {max(1, round(self._seconds_left))} s"
            context.reporter.emit(Warned("restore.swap_again", text))
        # Waiting longer helps against short transactions. Behind a lasting one it stalls the application.
        if self._attempts > 1 and (newcomers or not blockers):
            self.seconds = min(self.seconds * 2, longest_attempt(context))
        self._wait.sleep(pause, cause)

    def run(self, *statements: str, what: str) -> None:
        """Run statements that can be repeated after a failure, until they get their locks."""
        self.load(script(statements), what=what)

    def load(self, sql: bytes, *, what: str) -> None:
        """Run a script that is safe to repeat, and retry until it gets its locks or the time is up."""
        while not self.attempt(sql, what=what):
            pass

    def attempt(self, sql: bytes, *, what: str) -> bool:
        """Run a script once. If it does not get its locks, pause and return False, as in `pause_after`."""
        self._context.check_lease()
        settings = script([session_sql(self._context, self.seconds)])
        try:
            self._server.load(self._context, [settings + sql], what=what, short=True)
        except RunFailed as error:
            self.pause_after(error)
            return False
        return True

    def _read_blockers(self) -> tuple[list[BlockingConnection], str]:
        """Return the connections that blocked the last attempt, and a sentence about them for the user.

        If the server does not tell who holds the locks, all connections that are busy or in a transaction are
        returned. If there are none, the sentence names idle connections that may use our schemas.
        """
        context = self._context
        server = self._server
        if server.privileges.lacks(["PROCESS"]):
            return [], f"a table is in use; GRANT PROCESS ON *.* TO {server.grantee} shows by whom"
        # a statement that has only just begun was waiting behind ours
        connections = [
            connection
            for connection in _read_connections(context, server)
            if connection.idle or connection.seconds > self.seconds
        ]
        holders = _read_holders(context, server, self.schemas) or set()
        if blockers := [connection for connection in connections if connection.number in holders]:
            return blockers, f"tables are held by {_describe_connections(blockers)}"
        working = [connection for connection in connections if connection.transaction or not connection.idle]
        # LOCK TABLES needs no transaction
        nearby = [connection for connection in connections if connection.schema in {None, *self.schemas}]
        if suspects := sorted(working or nearby, key=lambda connection: connection not in nearby):
            return (
                working,
                f"the server does not tell who holds the tables; it may be {_describe_connections(suspects)}",
            )
        return [], "the tables are in constant use"
