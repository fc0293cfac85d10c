"""Measures the capacity that a server has for a parallel load, and ends the sessions of a failed load."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from hasteward import Captured, EngineContext, Question, capture_each
from hasteward_sql.mysql.collect.catalog import is_ours
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.facts.quoting import text_literal
from hasteward_sql.parallel import MIB, Machine, choose_session_count, machine_question, read_machine

_FROM_OTHER_SESSIONS = "FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID()"
_CAPACITY_COLUMNS = (
    "@@max_connections",
    "@@max_user_connections",
    f"(SELECT COUNT(*) {_FROM_OTHER_SESSIONS} AND USER = SUBSTRING_INDEX(USER(), '@', 1))",
    f"(SELECT COUNT(*) {_FROM_OTHER_SESSIONS} AND DB IS NOT NULL AND (COMMAND = 'Query' OR TIME < 60))",
    "(SELECT HOST FROM information_schema.PROCESSLIST WHERE ID = CONNECTION_ID())",
    "IFNULL(NULLIF(@@innodb_tmpdir, ''), @@tmpdir)",
    "@@innodb_page_size",
)
_STATUS = ("Threads_connected", "Innodb_buffer_pool_pages_free")
_LOOPBACK = ("localhost", "127.0.0.1", "::1")
#: Marks the long-running statements of a load, so that `end_statements` can recognise them.
STATEMENT_TAG = "/* hasteward */"
#: InnoDB sorts in files, with a few small buffers for each index
_SORT_BYTES = 16 * MIB


@dataclass(frozen=True, slots=True)
class LoadCapacity:
    """The number of sessions for a load, and the free bytes for sorting indexes (None if unknown)."""

    sessions: int = 1
    sort_space: int | None = None


def read_load_capacity(context: EngineContext, server: Server) -> LoadCapacity:
    """Work out how many sessions a load may use, and how much temporary space there is to sort indexes."""
    queries = [f"SELECT {', '.join(map(as_hex, _CAPACITY_COLUMNS))}"]
    queries += [f"SHOW GLOBAL STATUS LIKE '{name}'" for name in _STATUS]
    row, (_, connected), (_, free_pages) = server.table(context, "; ".join(queries))
    values = [bytes.fromhex(value).decode() for value in row]
    server_limit, user_limit, user_sessions, active_sessions, client_host, tmpdir, page_size = values
    free_connections = int(server_limit) - int(connected) + 1  # This query's own connection is free again.
    if int(user_limit) > 0:
        free_connections = min(free_connections, int(user_limit) - int(user_sessions))

    # Cores, memory and disk can be measured only where the client runs. That is known to be the server's
    # machine if the connection uses the socket, or loopback inside a container. `Machine()` means unknown.
    uses_socket = client_host == "localhost"
    uses_loopback = client_host.rpartition(":")[0] in _LOOPBACK and not server.address.remote
    machine = Machine()
    sort_space = None
    if uses_socket or uses_loopback:
        df = Question(server.place, ["df", "-P", "-k", "--", tmpdir])
        limits, disk = capture_each(context, [machine_question(server.place), df])
        machine = read_machine(context, server.place, limits, buffers=int(free_pages) * int(page_size))
        if uses_socket:
            sort_space = _free_bytes(disk.stdout, machine) if isinstance(disk, Captured) else None
        elif not machine.contained:
            machine = Machine()
    session_count = choose_session_count(
        context.tuning.parallel,
        machine,
        connections=free_connections,
        busy=active_sessions != "0",
        sort_bytes=_SORT_BYTES,
    )
    return LoadCapacity(session_count, sort_space)


def _free_bytes(df: bytes, machine: Machine) -> int | None:
    """Return the free bytes in the output of ``df -P -k``, or None if they are not known.

    The second line looks like ``/dev/sda1 1000 400 600 40% /``. A tmpfs takes memory, so it counts for at
    most half of the machine's free memory.
    """
    match df.partition(b"\n")[2].split():
        case [b"tmpfs", _, _, free, *_] if free.isdigit():
            return min(int(free) * 1024, machine.memory // 2) if machine.memory is not None else None
        case [_, _, _, free, *_] if free.isdigit():
            return int(free) * 1024
        case _:
            return None


def end_statements(context: EngineContext, server: Server, schemas: Collection[str]) -> None:
    """Kill the sessions of this user that still run a statement in these half-loaded schemas.

    A server goes on building an index after its client has gone, and the schema cannot be dropped until then.
    In a schema that is loaded under its own name, a person may be working with the same login, so only
    `STATEMENT_TAG` statements are killed there.
    """
    own_queries = f"COMMAND = 'Query' AND CAST(USER AS BINARY) = CAST({text_literal(server.user)} AS BINARY)"
    columns = ", ".join(map(as_hex, ("ID", "DB", f"INSTR(INFO, {text_literal(STATEMENT_TAG)}) > 0")))
    rows = server.rows(context, f"SELECT {columns} {_FROM_OTHER_SESSIONS} AND {own_queries}")
    session_ids = [
        session_id
        for session_id, schema, tagged in rows
        if schema in schemas and (is_ours(str(schema)) or tagged == "1")
    ]
    kills = "".join(f"KILL {session_id};\n" for session_id in session_ids)
    if kills:
        # Errors are ignored, because a session may have ended meanwhile.
        server.load(context, [kills.encode()], what="ending the load", short=True, force=True)
