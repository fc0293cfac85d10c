"""Keeps runs without Kubernetes apart, however they reach the server: by GET_LOCK, which needs no privilege.

These locks cannot be shared. So a backup takes one of several, and whatever changes data takes another; each
side then looks whether the other holds one.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace

from hasteward import FED_DESCRIPTOR, Coprocess, EngineContext, Refused, RunFailed, Warned, coprocess
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.quoting import quoted
from hasteward_sql.mysql.record import recorded_runs
from hasteward_sql.mysql.settings import CONNECTIONS

_WRITER = ["'hasteward restore'"]
_READERS = [f"'hasteward backup {number}'" for number in range(64)]
#: Proxies and firewalls cut an idle session; and the server must free the lock of a host that has vanished.
_PING_SECONDS, _IDLE_SECONDS = 20, 900


def require_idle(context: EngineContext, server: Server) -> None:
    """Refuse while another run changes the server: a plan would take its work for leftovers."""
    if _lockable(context, server):
        _refuse_writer(context, server, server.plain(context, _holder_sql(_WRITER)).strip())


@contextlib.contextmanager
def locked(context: EngineContext, server: Server, *, reading: bool = False) -> Iterator[EngineContext]:
    """Hold the lock of the server. Yields a context whose `check_lease` also refuses once it is lost."""
    if not _lockable(context, server):
        yield context
        return
    if server.found.get(CONNECTIONS) == "1":
        require_idle(context, server)
        text = f"{server.user} may open only one connection, so no lock keeps other runs off the server"
        context.reporter.emit(Warned("lock.none", text))
        yield context
        return
    with open_session(context, server, "the locking session") as session:
        _take(context, server, session, reading=reading)

        def check() -> None:
            context.check_lease()
            try:
                session.ask("SELECT 1;")
            except RunFailed as error:
                raise Refused(
                    f"the lock of the server is lost, so another run may be at work: {error.message}",
                    hint="run the same command again",
                    code="lock.lost",
                ) from error

        def ping() -> None:
            with contextlib.suppress(RunFailed):  # the next check reports it
                session.ask("SELECT 1;")

        stop_pinging = context.clock.every(_PING_SECONDS, ping)
        try:
            yield replace(context, check_lease=check)
        finally:
            stop_pinging()


def open_session(
    context: EngineContext, server: Server, what: str
) -> contextlib.AbstractContextManager[Coprocess]:
    """Start a client that answers line by line, and ends with its connection or at the first error."""
    options = [*server.asking(), "--batch", "--skip-column-names", "--unbuffered", "--skip-reconnect"]
    argv = server.words(server.client, options, password_file=FED_DESCRIPTOR)
    return coprocess(context, server.place, argv, what=what, feed=server.feed)


def _lockable(context: EngineContext, server: Server) -> bool:
    """Galera has no such locks, and is restored only under a Lease."""
    return context.via is not None and not (server.scratch or server.galera)


def _holder_sql(locks: list[str]) -> str:
    return f"SELECT COALESCE({', '.join(f'IS_USED_LOCK({name})' for name in locks)}, 0);"


def _run_lock(run: str) -> str:
    """Held beside the real lock, so that others can name the run."""
    return quoted(f"hasteward run {run}")


def _take(context: EngineContext, server: Server, session: Coprocess, *, reading: bool) -> None:
    tries = " ".join(f"WHEN GET_LOCK({name}, 0) THEN 1" for name in (_READERS if reading else _WRITER))
    begin = f"SET SESSION wait_timeout = {_IDLE_SECONDS}; DO GET_LOCK({_run_lock(context.run.id)}, 0);"
    taken = session.ask(f"{begin} SELECT CASE {tries} ELSE 0 END;") == "1"
    if reading or not taken:
        _refuse_writer(context, server, session.ask(_holder_sql(_WRITER)))
    reader = "0" if reading and taken else session.ask(_holder_sql(_READERS))
    if reader != "0" or not taken:
        raise _held(server, "a backup" if taken else "another run", reader)


def _refuse_writer(context: EngineContext, server: Server, holder: str) -> None:
    if holder == "0":
        return
    who = "another restore, undo or discard"
    with contextlib.suppress(RunFailed):
        for run in recorded_runs(context, server)[-1:]:
            if server.plain(context, _holder_sql([_run_lock(run)])).strip() == holder:
                who = f"run {run}"
    raise _held(server, who, holder)


def _held(server: Server, who: str, session: str) -> Refused:
    return Refused(
        f"{who} is working on the server in {server.where} (session {session} holds its lock)",
        hint="run the same command again when it has ended",
        code="lock.held",
    )
