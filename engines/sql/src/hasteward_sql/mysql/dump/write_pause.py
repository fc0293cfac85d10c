"""Makes the writers of a MySQL server wait for a moment, for ``--binlog-lock``.

FLUSH TABLES WITH READ LOCK is dangerous once it is granted: it then waits for every running query, and all
users of that query's tables wait too, even after the FLUSH has timed out. So we only *request* the lock.
A first session, the blocker, runs a statement that counts as a write and changes nothing. The request of a
second session queues behind the blocker, and new writes queue behind the request. Readers do not wait.

The server ends the request after `PAUSE_SECONDS`, and the blocker later, whatever has become of our run.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from contextlib import contextmanager

from hasteward import Coprocess, EngineContext, RunFailed
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.lock import open_session

PAUSE_SECONDS = 2
_BLOCKER_SECONDS = 10
#: how often the blocker is looked for, 10 ms apart
_POLLS = 100
_IDLE_WRITE = "(SELECT 1 FROM mysql.help_keyword WHERE FALSE FOR UPDATE)"


def missing_privileges(server: Server) -> list[str]:
    """Return the global privileges that a pause needs and the user lacks."""
    missing = server.privileges.lacks(["SELECT", "LOCK TABLES"], "mysql")
    if not server.privileges.has_any(["RELOAD", "FLUSH_TABLES"]):
        missing.append("RELOAD")
    return missing


@contextmanager
def paused_writes(context: EngineContext, server: Server, control: Coprocess) -> Iterator[None]:
    """Make new writes wait during the block, for at most `PAUSE_SECONDS`. Raise RunFailed if that fails.

    One session runs a harmless, slow write (the blocker). A second session requests a global read lock, which
    queues behind the blocker and is never granted. New writes queue behind that request; writes that have
    begun can still commit. `control` is a third session, which ends the pause early.
    """
    token = secrets.token_hex(8)
    blocker_name = f"'hasteward blocker {token}'"
    request_name = f"'hasteward pause {token}'"
    timeouts = f"SET SESSION lock_wait_timeout = {PAUSE_SECONDS}, wait_timeout = {_BLOCKER_SECONDS};"
    with open_session(context, server, "the session of --binlog-lock") as blocker:
        blocker.ask(f"{timeouts} SELECT {_IDLE_WRITE};")
        with open_session(context, server, "the session of --binlog-lock") as request:
            request.ask(f"{timeouts} SELECT GET_LOCK({request_name}, 0);")
            # `ask` returns at the first line of output, so the statements after SELECT 1 run on.
            # The blocker releases its named lock halfway. So a request that still finds that lock held is
            # sure to time out before the blocker ends.
            sleep = f"SLEEP({_BLOCKER_SECONDS / 2})"
            blocker.ask(
                f"SELECT 1; DO {_IDLE_WRITE}, GET_LOCK({blocker_name}, 0), {sleep},"
                f" RELEASE_LOCK({blocker_name}), {sleep};"
            )
            _await_holder(request, blocker_name)
            request.ask(
                f"SET @request = IF(IS_USED_LOCK({blocker_name}), 'FLUSH TABLES WITH READ LOCK', 'DO 0');"
                " PREPARE request FROM @request; SELECT 1; EXECUTE request; UNLOCK TABLES;"
            )
            yield
            _interrupt_holder(control, request_name)
        # Only after the request has ended: without the blocker, it would be granted.
        _interrupt_holder(control, blocker_name)


def _await_holder(session: Coprocess, name: str) -> None:
    """Wait until some session holds the named lock `name`. Raise RunFailed after about a second."""
    for _ in range(_POLLS):
        if session.ask(f"DO SLEEP(0.01); SELECT IS_USED_LOCK({name});") != "NULL":
            return
    raise RunFailed("the server did not start the statement of --binlog-lock in time", code="sql.failed")


def _interrupt_holder(control: Coprocess, name: str) -> None:
    """Kill the running statement of the session that holds the named lock `name`, if there is one.

    The server itself looks up the session, so that no other session can be hit, even behind a proxy.
    """
    control.ask(
        f"SET @interrupt = IFNULL(CONCAT('KILL QUERY ', IS_USED_LOCK({name})), 'DO 0');"
        " PREPARE interrupt FROM @interrupt; EXECUTE interrupt; SELECT 1;"
    )
