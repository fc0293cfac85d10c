"""The position in the binary log that belongs to the rows of a dump.

MariaDB tells a transaction the position of its snapshot, without a lock or a privilege. For MySQL,
`snapshot_position` finds it.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from hasteward import EngineContext, some_of
from hasteward_sql.mysql.catalog import Schema
from hasteward_sql.mysql.client import Flavour, Server
from hasteward_sql.mysql.manifest import BinlogPosition
from hasteward_sql.mysql.mysql_log import LogEnd, position_obstacle, status_sql
from hasteward_sql.mysql.settings import LOGGED
from hasteward_sql.mysql.snapshot_position import SnapshotSearch

#: makes the dump program report the position in comments
OPTION = "--master-data=2"
_OFFSET = re.compile(rb"^-- CHANGE MASTER TO MASTER_LOG_FILE='(.+)', MASTER_LOG_POS=(\d+);$", re.MULTILINE)
_GTID = re.compile(rb"^-- SET GLOBAL gtid_slave_pos='([\d,-]*)';$", re.MULTILINE)
#: The counters of statements that the log and the dump may have on different sides of the position. They also
#: show a table that was created and dropped again, which no comparison does.
_UNORDERED = "Com_(create_(?!temporary)|alter_|rename_|drop_(index|user|role|server)|grant|revoke|xa_prepare)"
#: Of those, the statements that end the position, and those that end it only if the accounts have changed.
_UNPROVABLE = re.compile(r"Com_((drop|rename)_(user|role)|\w+_server|revoke|xa_prepare)")
_OF_ACCOUNTS = re.compile(r"Com_((create|alter)_(user|role)|grant)")
#: The rows of other storage engines may lie on another server, to which a replay would write.
_LOCAL_ENGINES = {
    "INNODB",
    "MYISAM",
    "ARIA",
    "MEMORY",
    "CSV",
    "ARCHIVE",
    "BLACKHOLE",
    "MRG_MYISAM",
    "ROCKSDB",
    "MROONGA",
}
_STATE = (
    f"SHOW GLOBAL STATUS WHERE Variable_name REGEXP '^({_UNORDERED}|Slaves_running)';"
    " SHOW STATUS LIKE 'Binlog_snapshot_%';"
    " SHOW GLOBAL VARIABLES WHERE Variable_name IN ('server_id', 'hostname', 'log_slave_updates')"
)


@dataclass(frozen=True, slots=True)
class Log:
    """Whose binary log it is, where it ends, and the counters of the `_UNORDERED` statements."""

    server_id: int
    hostname: str
    counters: Mapping[str, str]
    file: str
    offset: int

    def ran_since(self, before: Log) -> list[str]:
        """The counters that have moved."""
        return [name for name, count in self.counters.items() if before.counters.get(name) != count]

    def may_have_other_accounts(self, before: Log) -> bool:
        """Whether GRANT or the like has run."""
        return any(map(_OF_ACCOUNTS.match, self.ran_since(before)))


@dataclass(frozen=True, slots=True)
class NoPosition:
    """Why the dump gets none."""

    reason: str


def without_snapshot(engines: Mapping[str, str], sequences: Collection[str]) -> list[str]:
    """The tables whose rows a transaction reads as they are now. The log has a sequence's whole state."""
    tables = [table for table, engine in engines.items() if engine not in {"InnoDB", "BLACKHOLE"}]
    return [table for table in tables if table not in sequences]


def read_clock(context: EngineContext, server: Server) -> int | None:
    """The time by which the server dates its log; None if it writes no log."""
    if server.found.get(LOGGED) != "ON":
        return None
    return int(server.lines(context, "SELECT UNIX_TIMESTAMP()")[0])


def _remote_tables(schemas: Iterable[Schema]) -> list[str]:
    return [
        f"{schema.name}.{table} ({engine})"
        for schema in schemas
        for table, engine in schema.tables.items()
        if engine.upper() not in _LOCAL_ENGINES
    ]


def read_log(context: EngineContext, server: Server, schemas: Iterable[Schema] = ()) -> Log | NoPosition:
    """Whether a dump of these `schemas` can be given `OPTION`."""
    if server.found.get(LOGGED) != "ON":
        return NoPosition("the server writes none")
    is_mariadb = server.flavour is Flavour.MARIADB
    if not is_mariadb and (obstacle := position_obstacle(context, server)):
        return NoPosition(obstacle)
    if is_mariadb and b"MariaDB" not in server.dumper_help:
        return NoPosition(f"{server.dumper} would lock the server to find it")
    if remote := _remote_tables(schemas):
        return NoPosition(f"a replay might write outside of its server, through {some_of(remote)}")
    answer = server.attempt(context, _state_sql(server))
    rows = [line.split("\t") for line in answer.stdout.decode(errors="replace").splitlines()]
    state = {row[0]: row[-1] for row in rows}
    lacks_writes = server.galera or (is_mariadb and state.get("Slaves_running") != "0")
    obstacles = {
        f"the server does not tell it to {server.user}": (
            answer.exit_status or (is_mariadb and not state.get("Binlog_snapshot_file"))
        ),
        "without log_slave_updates, the log lacks the writes of other servers": (
            lacks_writes and state.get("log_slave_updates") != "ON"
        ),
        "an XA transaction is prepared": any(row[2:] for row in rows),
    }
    if reason := next((reason for reason, found in obstacles.items() if found), ""):
        return NoPosition(reason)
    if is_mariadb:
        file, offset = state["Binlog_snapshot_file"], state["Binlog_snapshot_position"]
    else:
        ((file, offset, *_),) = server.table(context, status_sql(server))
    return Log(
        server_id=int(state["server_id"]),
        hostname=state["hostname"],
        counters={name: count for name, count in state.items() if name.startswith("Com_")},
        file=file,
        offset=int(offset),
    )


def _state_sql(server: Server) -> str:
    if server.flavour is Flavour.MARIADB:
        return f"{_STATE}; DO BINLOG_GTID_POS('', 4); XA RECOVER"
    # A prepared transaction that we may not see makes the replay fail at its commit.
    return f"{_STATE}; XA RECOVER" if server.privileges.has_any(["XA_RECOVER_ADMIN"]) else _STATE


def _snapshot_end(report: bytes | SnapshotSearch) -> LogEnd | NoPosition:
    if isinstance(report, SnapshotSearch):
        return report.end or NoPosition(report.reason)
    offset, gtid = _OFFSET.search(report), _GTID.search(report)
    if offset is None or gtid is None:
        return NoPosition("the dump program did not report it")
    return LogEnd(offset[1].decode(errors="replace"), int(offset[2]), gtid[1].decode())


def position(
    before: Log, after: Log | NoPosition, report: bytes | SnapshotSearch
) -> BinlogPosition | NoPosition:
    """The position of a dump between these two readings. MariaDB's `report` is the remarks of the dump."""
    if isinstance(after, NoPosition):
        return after
    if (after.server_id, after.hostname) != (before.server_id, before.hostname):
        return NoPosition("another server answered after the dump")
    if any(map(_UNPROVABLE.match, after.ran_since(before))):
        return NoPosition("a change of accounts or XA PREPARE ran during the dump")
    end = _snapshot_end(report)
    if isinstance(end, NoPosition):
        return end
    return {
        "file": end.file,
        "offset": end.offset,
        "gtid": end.gtids,
        "server_id": before.server_id,
        "hostname": before.hostname,
    }
