"""What a server can spare for a load, and how the sessions of a load are ended."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from hasteward import Captured, EngineContext, Question, capture_each
from hasteward_sql.mysql.catalog import is_ours
from hasteward_sql.mysql.client import Server, shown
from hasteward_sql.mysql.quoting import text_literal
from hasteward_sql.parallel import MIB, Machine, machine_question, read_machine, sessions

_OTHERS = "FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID()"
_ABOUT = (
    "@@max_connections",
    "@@max_user_connections",
    f"(SELECT COUNT(*) {_OTHERS} AND USER = SUBSTRING_INDEX(USER(), '@', 1))",
    f"(SELECT COUNT(*) {_OTHERS} AND DB IS NOT NULL AND (COMMAND = 'Query' OR TIME < 60))",
    "(SELECT HOST FROM information_schema.PROCESSLIST WHERE ID = CONNECTION_ID())",
    "IFNULL(NULLIF(@@innodb_tmpdir, ''), @@tmpdir)",
    "@@innodb_page_size",
)
_STATUS = ("Threads_connected", "Innodb_buffer_pool_pages_free")
_LOOPBACK = ("localhost", "127.0.0.1", "::1")
#: in the statements of a load that may run for long
TAGGED = "/* hasteward */"
#: InnoDB sorts in files, with a few small buffers for each index
_SORT_BYTES = 16 * MIB


@dataclass(frozen=True, slots=True)
class Room:
    """The sessions of a load, and the bytes for the files in which indexes are sorted; None if unknown."""

    sessions: int = 1
    sort_space: int | None = None


def read_room(context: EngineContext, server: Server) -> Room:
    """Behind TCP, the server may be on another machine: it is measured only by loopback in a container."""
    status = (f"SHOW GLOBAL STATUS LIKE '{name}'" for name in _STATUS)
    asked = "; ".join([f"SELECT {', '.join(map(shown, _ABOUT))}", *status])
    about, (_, connected), (_, pages) = server.table(context, asked)
    most, most_own, own, working, host, folder, page = (bytes.fromhex(value).decode() for value in about)
    free = int(most) - int(connected) + 1
    if int(most_own) > 0:
        free = min(free, int(most_own) - int(own))
    machine, space = Machine(), None
    if host == "localhost" or (host.rpartition(":")[0] in _LOOPBACK and not server.address.remote):
        df = Question(server.place, ["df", "-P", "-k", "--", folder])
        limits, disk = capture_each(context, [machine_question(server.place), df])
        machine = read_machine(context, server.place, limits, buffers=int(pages) * int(page))
        if host == "localhost":
            space = _space(disk.stdout, machine) if isinstance(disk, Captured) else None
        elif not machine.contained:
            machine = Machine()
    wanted = context.tuning.parallel
    return Room(
        sessions(wanted, machine, connections=free, busy=working != "0", sort_bytes=_SORT_BYTES), space
    )


def _space(df: bytes, machine: Machine) -> int | None:
    match df.partition(b"\n")[2].split():
        case [b"tmpfs", _, _, free, *_] if free.isdigit():
            return min(int(free) * 1024, machine.memory // 2) if machine.memory is not None else None
        case [_, _, _, free, *_] if free.isdigit():
            return int(free) * 1024
        case _:
            return None


def end_statements(context: EngineContext, server: Server, schemas: Collection[str]) -> None:
    """End our user's sessions that work in these half-loaded schemas.

    A server goes on building an index when the client has gone, and the schema could not be dropped so long.
    In a schema with a user's name, a person may work with our login, so only `TAGGED` statements are ended.
    """
    ours = f"COMMAND = 'Query' AND CAST(USER AS BINARY) = CAST({text_literal(server.user)} AS BINARY)"
    columns = ", ".join(map(shown, ("ID", "DB", f"INSTR(INFO, {text_literal(TAGGED)}) > 0")))
    rows = server.rows(context, f"SELECT {columns} {_OTHERS} AND {ours}")
    numbers = [
        number for number, name, tagged in rows if name in schemas and (is_ours(str(name)) or tagged == "1")
    ]
    if kills := "".join(f"KILL {number};\n" for number in numbers):
        # one may have ended meanwhile
        server.load(context, [kills.encode()], what="ending the load", short=True, force=True)
