"""Keeps runs without Kubernetes apart with GET_LOCK, which needs no privilege and works over any route.

These locks cannot be shared. So each backup takes one of several reader locks, and a run that changes data
takes the writer lock. Each side then checks that the other side holds no lock.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace

from hasteward import FED_DESCRIPTOR, Coprocess, EngineContext, Refused, RunFailed, Warned, coprocess, located
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.history import recorded_runs
from hasteward_sql.mysql.facts.quoting import quoted
from hasteward_sql.mysql.facts.session_settings import CONNECTIONS

_WRITER = ["'hasteward restore'"]
_READERS = [f"'hasteward backup {number}'" for number in range(64)]
#: Proxies and firewalls cut an idle session.
_PING_SECONDS = 20
#: After this time, the server frees the lock of a host that has vanished.
_IDLE_SECONDS = 900
#: The result of `_holder_sql` if no session holds any of the locks.
_NOBODY = "0"


def require_idle(context: EngineContext, server: Server) -> None:
    """Raise Refused while another run holds the server's writer lock.

    A plan that is made meanwhile would mistake that run's work for leftovers.
    """
    if _uses_lock(context, server):
        _require_no_writer(context, server, server.plain(context, _holder_sql(_WRITER)).strip())


@contextlib.contextmanager
def locked(context: EngineContext, server: Server, *, reading: bool = False) -> Iterator[EngineContext]:
    """Hold the server's lock during the block: shared for a backup (`reading`), otherwise exclusive.

    Yield a context whose `check_lease` also raises Refused once this lock is lost.
    """
    if not _uses_lock(context, server):
        yield context
        return
    if server.found.get(CONNECTIONS) == "1":
        require_idle(context, server)
        text = f"{server.user} may open only one connection, so no lock keeps other runs off the server"
        context.reporter.emit(
            Warned("lock.none", f"{text}; start no other restore now, and raise its MAX_USER_CONNECTIONS")
        )
        yield context
        return
    with open_session(context, server, "the locking session") as session:
        _acquire(context, server, session, reading=reading)

        def check() -> None:
            """Raise if the run has lost its Lease, or the session that holds the server's lock has died."""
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
            """Keep the locking session from being closed as idle."""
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
    """Start a client that stays connected between statements, for example to hold a lock.

    It answers line by line, and exits at the first error. It never reconnects, which would silently lose its
    locks. `what` names the session in error messages.
    """
    options = [*server.asking(), "--batch", "--skip-column-names", "--unbuffered", "--skip-reconnect"]
    argv = server.words(server.client, options, password_file=FED_DESCRIPTOR)
    return coprocess(context, server.place, argv, what=what, feed=server.feed)


def _uses_lock(context: EngineContext, server: Server) -> bool:
    """Return whether this run uses the server's lock, which only runs without Kubernetes do.

    A scratch server needs no lock. Galera has no GET_LOCK, and is restored only under a Lease.
    """
    return context.via is not None and not (server.scratch or server.galera)


def _holder_sql(locks: list[str]) -> str:
    """Return a query for the ID of a session that holds any of `locks`. It gives 0 if all are free."""
    return f"SELECT COALESCE({', '.join(f'IS_USED_LOCK({name})' for name in locks)}, 0);"


def _run_lock(run: str) -> str:
    """Return the quoted name of a lock that only identifies `run`.

    A run holds it beside the real lock, so that a blocked run can say which run is in its way.
    """
    return quoted(f"hasteward run {run}")


def _acquire(context: EngineContext, server: Server, session: Coprocess, *, reading: bool) -> None:
    """Take a reader lock or the writer lock in `session`. Raise Refused if another run is in the way.

    The other side's locks are checked only afterwards, so two runs that start together cannot both pass.
    GET_LOCK has no shared mode, so a backup (`reading`) takes the first free one of many reader locks.
    """
    candidates = _READERS if reading else _WRITER
    tries = " ".join(f"WHEN GET_LOCK({name}, 0) THEN 1" for name in candidates)
    setup = f"SET SESSION wait_timeout = {_IDLE_SECONDS}; DO GET_LOCK({_run_lock(context.run.id)}, 0);"
    has_lock = session.ask(f"{setup} SELECT CASE {tries} ELSE 0 END;") == "1"
    if reading or not has_lock:
        _require_no_writer(context, server, session.ask(_holder_sql(_WRITER)))
    if reading and has_lock:
        return
    # A writer must not start during a backup. A run that has got no lock is refused in any case.
    reader = session.ask(_holder_sql(_READERS))
    if reader != _NOBODY or not has_lock:
        raise _lock_held_error(server, "a backup" if has_lock else "another run", reader)


def _require_no_writer(context: EngineContext, server: Server, holder: str) -> None:
    """Raise Refused unless the writer lock is free. `holder` is the ID of its session, or `_NOBODY`.

    The error names the last recorded run if the same session also holds the lock named after that run.
    """
    if holder == _NOBODY:
        return
    who = "another restore, undo or discard"
    with contextlib.suppress(RunFailed):
        runs = recorded_runs(context, server)
        if runs and server.plain(context, _holder_sql([_run_lock(runs[-1])])).strip() == holder:
            who = f"run {runs[-1]}"
    raise _lock_held_error(server, who, holder)


def _lock_held_error(server: Server, who: str, session: str) -> Refused:
    return Refused(
        f"{who} is working on the server {located(server.where)} (session {session} holds its lock)",
        hint="run the same command again when it has ended",
        code="lock.held",
    )
