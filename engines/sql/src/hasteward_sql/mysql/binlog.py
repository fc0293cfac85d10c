"""The position in the binary log that belongs to the rows of a dump.

MariaDB tells a transaction the position of its snapshot, without a lock or a privilege. MySQL does not: its
dump program would stop all writes to find it.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from hasteward import EngineContext, some_of
from hasteward_sql.mysql.client import Flavour, Server
from hasteward_sql.mysql.manifest import BinlogPosition
from hasteward_sql.mysql.settings import LOGGED

#: makes the dump program report the position in comments
OPTION = "--master-data=2"
_OFFSET = re.compile(rb"^-- CHANGE MASTER TO MASTER_LOG_FILE='(.+)', MASTER_LOG_POS=(\d+);$", re.MULTILINE)
_GTID = re.compile(rb"^-- SET GLOBAL gtid_slave_pos='([\d,-]*)';$", re.MULTILINE)
#: Statements that the log and the dump may have on different sides of the position. Their counters also show
#: a table that was created and dropped again, which no comparison does.
_UNORDERED = "Com_(create_(?!temporary)|alter_|rename_|drop_(index|user|role|server)|grant|revoke|xa_prepare)"
_STATE = (
    f"SHOW GLOBAL STATUS WHERE Variable_name REGEXP '^({_UNORDERED}|Slaves_running)';"
    " SHOW STATUS LIKE 'Binlog_snapshot_file';"
    " SHOW GLOBAL VARIABLES WHERE Variable_name IN ('server_id', 'hostname', 'log_slave_updates');"
    " DO BINLOG_GTID_POS('', 4); XA RECOVER"
)


@dataclass(frozen=True, slots=True)
class Log:
    """Whose binary log it is, and how many of the `_UNORDERED` statements that server has run."""

    server_id: int
    hostname: str
    statements: int


@dataclass(frozen=True, slots=True)
class NoPosition:
    """Why the dump gets none."""

    reason: str


def read_log(context: EngineContext, server: Server, unsafe: Sequence[str] = ()) -> Log | NoPosition:
    """Whether the dump can be given `OPTION`. `unsafe` are its tables whose rows have no snapshot."""
    if server.found.get(LOGGED) != "ON":
        return NoPosition("the server writes none")
    if server.flavour is not Flavour.MARIADB or b"MariaDB" not in server.dumper_help:
        return NoPosition(f"{server.dumper} would lock the server to find it")
    if unsafe:
        return NoPosition(f"only InnoDB has a snapshot, and other engines hold {some_of(unsafe)}")
    answer = server.attempt(context, _STATE)
    rows = [line.split("\t") for line in answer.stdout.decode(errors="replace").splitlines()]
    state = {row[0]: row[-1] for row in rows}
    lacks_writes = server.galera or state.get("Slaves_running") != "0"
    obstacles = {
        f"the server does not tell it to {server.user}": (
            answer.exit_status or not state.get("Binlog_snapshot_file")
        ),
        "without log_slave_updates, the log lacks the writes of other servers": (
            lacks_writes and state.get("log_slave_updates") != "ON"
        ),
        "an XA transaction is prepared": any(row[2:] for row in rows),
    }
    if reason := next((reason for reason, found in obstacles.items() if found), ""):
        return NoPosition(reason)
    statements = sum(int(count) for name, count in state.items() if name.startswith("Com_"))
    return Log(int(state["server_id"]), state["hostname"], statements)


def position(before: Log, after: Log | NoPosition, remarks: bytes) -> BinlogPosition | NoPosition:
    """The position in the `remarks` of a dump that was made between these two readings."""
    offset, gtid = _OFFSET.search(remarks), _GTID.search(remarks)
    if isinstance(after, NoPosition):
        return after
    if after != before:
        return NoPosition("DDL, a change of accounts or XA PREPARE ran during the dump")
    if offset is None or gtid is None:
        return NoPosition("the dump program did not report it")
    return {
        "file": offset[1].decode(errors="replace"),
        "offset": int(offset[2]),
        "gtid": gtid[1].decode(),
        "server_id": before.server_id,
        "hostname": before.hostname,
    }
