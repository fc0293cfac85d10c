"""Tells whether a connection pooler such as PgBouncer gives each client a session of its own."""

from __future__ import annotations

import shlex

from hasteward import EngineContext, Refused, RunFailed, capture
from hasteward_sql.postgresql.collect.client import Login, one_line, psql

#: on a busy pooler, two clients may get different sessions by chance
_ROUNDS = 5


def check_session_pooling(context: EngineContext, login: Login) -> None:
    """Raises Refused if clients share sessions: pg_dump would lose its settings, and leave them to others.

    One client stays connected and starts others, which must never get its server process. Nothing is set.
    """
    argv = psql(context, login, "")
    ask = "SELECT '{}', pg_catalog.pg_backend_pid();"
    lines = [line.replace("\\", "\\\\").replace("'", "''") for line in (login.password, ask.format("other"))]
    fed = "".join(f"\\qecho '{line}'\n" for line in lines if line)
    own = ask.format("own") + "\n"
    script = own + f"\\o |{shlex.join(argv)}\n{fed}\\o\n{own}" * _ROUNDS
    answer = capture(context, login.place, argv, feed=login.feed + script)
    rows = [line.partition("|") for line in answer.stdout.decode("utf-8", "replace").splitlines()]
    if len(rows) != 2 * _ROUNDS + 1:
        raise RunFailed(
            f"the connection pooler in {login} does not serve two clients: {one_line(answer.stderr)}",
            code="psql.failed",
        )
    ours, others = ({pid for name, _, pid in rows if name == whose} for whose in ("own", "other"))
    if len(ours) > 1 or ours & others:
        raise Refused(
            f"{login} is a connection pooler that shares sessions between clients, and pg_dump needs its own",
            hint="give --db-host and --db-port of the server itself, or of a pool with pool_mode = session",
            code="sql.pooler",
        )
