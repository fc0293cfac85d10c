"""The lock of a server, for runs without a Lease.

It is an advisory lock, which needs no right and ends with its session. It excludes only sessions of the same
database, but every role sees all of them in pg_locks. So a run first takes it, and then looks for others.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from contextlib import ExitStack, suppress
from typing import Any

from hasteward import Coprocess, EngineContext, Refused, RunFailed, Warned, coprocess
from hasteward_sql.postgresql.collect.client import Login, application_name, one_line, psql, without_prompt

#: "hast", "ewar"
_KEY = "1751217012, 1702322546"
_ROLE = "lock"
#: SQL expression for the sessions that hold it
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
    """Raise Refused if another run is among the `HOLDERS`."""
    for holder in holders:
        if holder["application"] != application_name(context, _ROLE):
            run = holder["application"].removeprefix("hasteward-").removesuffix(f"-{_ROLE}")
            raise _held(login, f"run {run} (session {holder['pid']} of {holder['user']})")


def _held(login: Login, holder: str) -> Refused:
    return Refused(
        f"{holder} holds the lock of the server in {login} for a restore, undo or discard",
        hint="run the same command again when it has ended",
        code="lock.held",
    )


class ServerLock:
    """Held from `take` until `release`, unless it would take the last connection of the login."""

    def __init__(self, context: EngineContext, login: Login) -> None:
        self._context, self._login = context, login
        self._stack = ExitStack()
        self._session: Coprocess | None = None

    def take(self, database: str) -> None:
        """Hold it by a session in `database`. An earlier session ends only then, so there is no gap."""
        context, login = self._context, self._login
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
                raise _held(login, "another run")
            if self._session is None and session.ask(_LAST_CONNECTION) == "t":
                text = f"{login.user} has no connection to spare for the lock: start no other restore now"
                context.reporter.emit(Warned("lock.none", text))
                return
            stack.callback(context.clock.every(_HEARTBEAT_SECONDS, self._beat))
            self.check()
            self.release()
            self._stack, self._session = stack.pop_all(), session

    def check(self) -> None:
        """Raise Refused if the lock was lost. Another run may have worked since, and a server that has
        restarted may have lost loaded rows, so it is not taken again.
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

    def _beat(self) -> None:
        with suppress(Refused):
            self.check()

    def release(self) -> None:
        """End the session."""
        self._stack.close()
