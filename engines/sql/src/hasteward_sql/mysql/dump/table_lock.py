"""Reads tables under a read lock that the server itself ends in time, whatever has become of our run.

The session that holds the lock also reads the tables, because any other would queue behind the first writer
that waits for the lock. It cannot take the dump's snapshot, which would end the lock.

A second session, the watchdog, runs a single statement: it lets the first begin, waits for it to end, and
kills it when the time is up. So the limit covers both waiting for the lock and holding it.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from enum import Enum, auto
from functools import partial
from queue import SimpleQueue
from threading import Thread

from hasteward import Coprocess, EngineContext, HastewardError, counted
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.lock import open_session
from hasteward_sql.mysql.dump.table_session import PUSH, Part, TableSession
from hasteward_sql.mysql.dump.table_text import SESSION
from hasteward_sql.mysql.facts.damage import CLIENT_ERROR
from hasteward_sql.mysql.facts.quoting import qualified

#: how long the first session waits for the watchdog; the stall timeout ends it sooner
_START_SECONDS = 86400


class _Stage(Enum):
    REACHED = auto()
    ENDED = auto()


class NoLockError(Exception):
    """The tables were not locked until they were read and the snapshot was taken. The text says why."""


def too_slow(seconds: int) -> str:
    """Return the reason for tables that a lock of `seconds` does not suffice for."""
    return f"they could not be locked and read within {counted(seconds, 'second')} (--table-lock-seconds)"


class TableLock:
    """A lock on the tables that `parts` read, for at most `seconds`. A thread passes on their output."""

    def __init__(self, context: EngineContext, server: Server, parts: Sequence[Part], seconds: int) -> None:
        self._context = context
        self._server = server
        self._parts = parts
        self._seconds = seconds
        token = secrets.token_hex(8)
        #: named locks: the reading session holds the first, and the watchdog the second until it watches
        self._holder = f"'hasteward tables {token}'"
        self._gate = f"'hasteward gate {token}'"
        self._thread = Thread(target=self._read, name="table lock", daemon=True)
        #: the session reports when it is connected, has the lock, and has read the tables
        self._stages = SimpleQueue[_Stage]()
        self._is_cancelled = False
        self._complaint = ""
        self._error: BaseException | None = None
        self._begun = 0.0

    @property
    def elapsed(self) -> float:
        """The seconds since the lock was requested."""
        return self._context.clock.monotonic() - self._begun

    @contextmanager
    def held(self) -> Iterator[None]:
        """Take the lock and begin to read. It ends with `release` or with the block."""
        with open_session(self._context, self._server, "the watchdog of the table lock") as watchdog:
            self._ask(watchdog, f"SELECT GET_LOCK({self._gate}, 0);")
            self._thread.start()
            try:
                self._await_stage()
                self._begun = self._context.clock.monotonic()
                # `ask` returns at the first line of output. No session has the ID 0.
                self._ask(
                    watchdog,
                    f"SELECT 1; KILL IF(RELEASE_LOCK({self._gate})"
                    f" AND GET_LOCK({self._holder}, {self._seconds}) AND RELEASE_LOCK({self._holder}),"
                    f" 0, IS_USED_LOCK({self._holder}));",
                )
                self._await_stage()
                yield
            finally:
                self._is_cancelled = True
                if self._thread.is_alive():
                    self._kill()
                    self._thread.join()

    def release(self) -> None:
        """Wait until the tables are read, and end the lock. Raise NoLockError if it has ended before."""
        is_in_time = self.elapsed < self._seconds
        self._await_stage()
        has_held = self._kill() and is_in_time
        self._thread.join()
        if not has_held or self._error:
            raise self._failure()

    def _ask(self, watchdog: Coprocess, sql: str) -> None:
        try:
            watchdog.ask(sql)
        except HastewardError as error:
            raise NoLockError(error.message) from error

    def _await_stage(self) -> None:
        if self._stages.get() is _Stage.ENDED:
            raise self._failure()

    def _kill(self) -> bool:
        """End the reading session, and return whether it was still there. The server itself looks it up."""
        with suppress(HastewardError):  # The watchdog remains.
            return not self._server.attempt(self._context, f"KILL (IS_USED_LOCK({self._holder}))").exit_status
        return False

    def _failure(self) -> BaseException:
        """Return the error for a session that has ended too early."""
        if isinstance(self._error, HastewardError):
            return NoLockError(self._error.message)
        if self._error:
            return self._error
        reported = CLIENT_ERROR.search(self._complaint)
        if reported and not (self._begun and self.elapsed >= self._seconds):
            return NoLockError(f"the lock failed: {reported[2]}")
        return NoLockError(too_slow(self._seconds))

    def _read(self) -> None:
        """Run the reading session to its end, in the thread."""
        seconds = self._seconds
        tables = ", ".join(f"{qualified(*part.table)} READ" for part in self._parts if part.table)
        # These limits remain if somebody kills the watchdog.
        limits = f"lock_wait_timeout = {seconds}, net_write_timeout = {seconds}, wait_timeout = {seconds}"
        stage = partial(Part, end=self._reach_stage)
        script = [
            stage(f"{SESSION} DO GET_LOCK({self._holder}, 0);"),
            Part(PUSH),
            stage(
                f"DO GET_LOCK({self._gate}, {_START_SECONDS}); SET SESSION {limits}; LOCK TABLES {tables};"
            ),
            Part(PUSH),
            *self._parts,
            stage("DO 0;"),
            Part(PUSH),
            Part(f"DO SLEEP({seconds});"),
        ]
        try:
            session = TableSession(self._context, self._server, "the dump of the locked tables")
            self._complaint = session.run_until_killed(script)
        except BaseException as error:  # noqa: BLE001 - the outermost frame of a thread
            self._error = error
        finally:
            self._stages.put(_Stage.ENDED)

    def _reach_stage(self) -> None:
        if self._is_cancelled:
            raise NoLockError("the dump has ended")
        self._stages.put(_Stage.REACHED)
