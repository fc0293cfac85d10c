"""The lock of a server, for runs without a Lease.

It is an advisory lock, which needs no privilege and ends with its session. An advisory lock excludes only
sessions of the same database, but every role sees all locks in pg_locks. So a run first takes the lock, and
then looks for holders in other databases.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from contextlib import ExitStack, suppress
from typing import Any

from hasteward import Coprocess, EngineContext, Refused, RunFailed, Warned, coprocess, located
from hasteward_sql.postgresql.collect.client import Login, application_name, one_line, psql, without_prompt

#: the ASCII bytes of "hast" and "ewar" as integers
_KEY = "1751217012, 1702322546"
_ROLE = "lock"
#: SQL expression for the sessions that hold the lock
HOLDERS = (
    "array(SELECT json_build_object('pid', pid, 'user', usename, 'application', application_name)"  # noqa: S608  constants
    " FROM pg_locks JOIN pg_stat_activity USING (pid)"
    f" WHERE locktype = 'advisory' AND granted AND (classid, objid, objsubid) = ({_KEY}, 2))"
)
_LAST_CONNECTION = (
    "SELECT NOT rolsuper AND rolconnlimit BETWEEN 0 AND"
    " (SELECT count(*) FROM pg_stat_activity WHERE usename = user) FROM pg_roles WHERE rolname = user;"
)
#: the server notices within two minutes that our machine is gone
_KEEPALIVE = ("tcp_keepalives_idle=60", "tcp_keepalives_interval=10", "tcp_keepalives_count=6")
#: proxies and administrators' jobs end idle connections
_HEARTBEAT_SECONDS = 20.0


def require_free(context: EngineContext, login: Login, holders: Iterable[Mapping[str, Any]]) -> None:
    """Raise Refused if another run holds the server's lock.

    `holders` are the sessions with the lock. Their application name, ``hasteward-RUN-lock``, names their run.
    """
    for holder in holders:
        if holder["application"] != application_name(context, _ROLE):
            run = holder["application"].removeprefix("hasteward-").removesuffix(f"-{_ROLE}")
            raise _lock_held_error(login, f"run {run} (session {holder['pid']} of {holder['user']})")


def _lock_held_error(login: Login, holder: str) -> Refused:
    return Refused(
        f"{holder} holds the lock of the server {located(login)} for a restore, undo or discard",
        hint="run the same command again when it has ended",
        code="lock.held",
    )


class ServerLock:
    """An advisory lock that keeps two runs from changing a server at the same time.

    It is held from `take` until `release`, unless its session would use up the login's last connection.
    """

    def __init__(self, context: EngineContext, login: Login) -> None:
        self._context = context
        self._login = login
        self._stack = ExitStack()
        self._session: Coprocess | None = None

    def take(self, database: str) -> None:
        """Take the lock with a new session in `database`, or raise Refused if another run holds it.

        A second call moves the lock: the earlier session ends only after the new session has the lock, so
        that no other run can get in between. If the login has no connection to spare, the run gets a warning
        and continues without the lock.
        """
        context = self._context
        login = self._login
        argv = psql(context, login, database, *_KEEPALIVE, role=_ROLE)
        with ExitStack() as stack:
            session = stack.enter_context(
                coprocess(context, login.place, argv, what="the session with the lock")
            )
            try:
                taken = session.ask(f"{login.feed}SELECT pg_try_advisory_lock({_KEY});")
                require_free(context, login, json.loads(session.ask(f"SELECT to_json({HOLDERS});")))
            except RunFailed as error:
                raise without_prompt(error) from error
            if taken != "t":
                raise _lock_held_error(login, "another run")
            if self._session is None and session.ask(_LAST_CONNECTION) == "t":
                text = f"{login.user} has no connection to spare for the lock: start no other restore now"
                context.reporter.emit(Warned("lock.none", f"{text}, and raise its CONNECTION LIMIT"))
                return
            stack.callback(context.clock.every(_HEARTBEAT_SECONDS, self._heartbeat))
            # The earlier session, if any, must have held the lock until now. Then it is ended.
            self.check()
            self.release()
            self._stack = stack.pop_all()
            self._session = session

    def check(self) -> None:
        """Raise Refused if the session with the lock was lost.

        The lock is not taken again: another run may have changed the server meanwhile, and a server that has
        restarted may have lost loaded rows.
        """
        if self._session is None:
            return
        try:
            self._session.ask("SELECT 1;")
        except RunFailed as error:
            raise Refused(
                f"the lock of the server was lost: {one_line(without_prompt(error).message)}",
                hint="run the same command again",
                code="lock.lost",
            ) from error

    def _heartbeat(self) -> None:
        """Keep the session from being closed as idle. The next call of `check` reports a lost lock."""
        with suppress(Refused):
            self.check()

    def release(self) -> None:
        """Release the lock by ending its session."""
        self._stack.close()
