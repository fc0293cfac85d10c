"""Tells whether a connection pooler such as PgBouncer gives each client a session of its own."""

from __future__ import annotations

import shlex

from hasteward import EngineContext, Refused, RunFailed, capture, located
from hasteward_sql.postgresql.collect.client import Login, one_line, psql

#: on a busy pooler, two clients may get different sessions by chance
_ROUNDS = 5


def _probe_script(argv: list[str], password: str) -> str:
    """Return a psql script that reveals whether a pooler gives two clients the same server process.

    It prints, in turns, the PID of its own backend and the PID that a second psql gets: ``own|4711``,
    ``other|4712``. That psql is started with `argv`, and reads the password and its query from a pipe.
    """
    pid_query = "SELECT '{}', pg_catalog.pg_backend_pid();"
    other_input = ""
    for line in (password, pid_query.format("other")):
        if line:
            escaped = line.replace("\\", "\\\\").replace("'", "''")
            other_input += f"\\qecho '{escaped}'\n"
    own_query = pid_query.format("own") + "\n"
    single_round = f"\\o |{shlex.join(argv)}\n{other_input}\\o\n{own_query}"
    return own_query + single_round * _ROUNDS


def check_session_pooling(context: EngineContext, login: Login) -> None:
    """Raise Refused if the pooler shares server sessions between clients.

    pg_dump would then lose its settings, and leave them to other clients. To find out, one client stays
    connected and starts other clients, which must never get its server process. The test changes no setting.
    """
    argv = psql(context, login, "")
    script = _probe_script(argv, login.password)
    answer = capture(context, login.place, argv, feed=login.feed + script)
    rows = [line.partition("|") for line in answer.stdout.decode("utf-8", "replace").splitlines()]
    if len(rows) != 2 * _ROUNDS + 1:
        raise RunFailed(
            f"the connection pooler {located(login)} does not serve two clients: {one_line(answer.stderr)}",
            code="psql.failed",
        )
    own_pids = {pid for client, _, pid in rows if client == "own"}
    other_pids = {pid for client, _, pid in rows if client == "other"}
    if len(own_pids) > 1 or own_pids & other_pids:
        raise Refused(
            f"{login} is a connection pooler that shares sessions between clients, and pg_dump needs its own",
            hint="give --db-host and --db-port of the server itself, or of a pool with pool_mode = session",
            code="sql.pooler",
        )
