"""The position in the binary log that belongs to the rows of a dump.

MariaDB tells a transaction the position of its snapshot, without a lock or a privilege. For MySQL,
`snapshot_position` finds it.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from hasteward import EngineContext, some_of
from hasteward_sql.mysql.collect.binlog_status import (
    IN_INNODB,
    LogEnd,
    is_in_innodb,
    position_obstacle,
    status_sql,
)
from hasteward_sql.mysql.collect.catalog import Schema
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.dump.snapshot_position import SnapshotSearch
from hasteward_sql.mysql.facts.manifest import BinlogPosition
from hasteward_sql.mysql.facts.session_settings import LOG_BIN

#: makes the dump program report the position in comments
POSITION_OPTION = "--master-data=2"
#: The same for a session of our own. The GTID is looked up later, because that reads a whole log.
MARK_POSITION = (
    "SELECT MAX(IF(VARIABLE_NAME LIKE '%FILE', VARIABLE_VALUE, NULL)),"
    " MAX(IF(VARIABLE_NAME LIKE '%POSITION', VARIABLE_VALUE, NULL)) INTO @file, @offset"
    " FROM information_schema.SESSION_STATUS WHERE VARIABLE_NAME LIKE 'BINLOG_SNAPSHOT%';"
)
PRINT_POSITION = "SELECT @file, @offset, BINLOG_GTID_POS(@file, @offset);"
_OFFSET = re.compile(rb"^-- CHANGE MASTER TO MASTER_LOG_FILE='(.+)', MASTER_LOG_POS=(\d+);$", re.MULTILINE)
_GTID = re.compile(rb"^-- SET GLOBAL gtid_slave_pos='([\d,-]*)';$", re.MULTILINE)
#: Status counters of the statements that the log and the dump may have on different sides of the position.
#: They also reveal a table that was created and dropped again, which comparing catalogs would miss.
_UNORDERED = "Com_(create_(?!temporary)|alter_|rename_|drop_(index|user|role|server)|grant|revoke|xa_prepare)"
#: These statements always invalidate the position.
_INVALIDATES_POSITION = re.compile(r"Com_((drop|rename)_(user|role)|\w+_server|revoke|xa_prepare)")
#: These statements invalidate the position only if they have changed the accounts.
_MAY_CHANGE_ACCOUNTS = re.compile(r"Com_((create|alter)_(user|role)|grant)")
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
class BinlogState:
    """One reading of a binary log: its server, its end, and the counters of the `_UNORDERED` statements."""

    server_id: int
    hostname: str
    counters: Mapping[str, str]
    file: str
    offset: int

    def ran_since(self, before: BinlogState) -> list[str]:
        """Return the names of the statement counters, such as Com_alter_table, that differ from `before`."""
        return [name for name, count in self.counters.items() if before.counters.get(name) != count]

    def may_have_other_accounts(self, before: BinlogState) -> bool:
        """Return whether GRANT, or CREATE or ALTER of a user or role, has run since `before`."""
        return any(map(_MAY_CHANGE_ACCOUNTS.match, self.ran_since(before)))


@dataclass(frozen=True, slots=True)
class NoPosition:
    """The reason why a dump has no position in the binary log."""

    reason: str
    #: whether the server committed during every start of the dump, which ``--binlog-lock`` should prevent
    is_server_busy: bool = False


def without_snapshot(engines: Mapping[str, str], settled: Collection[str]) -> list[str]:
    """Return the tables whose storage engine gives a transaction no consistent snapshot.

    The `settled` ones do not count. Sequences are among them, because the binary log has their whole state.
    """
    tables = [table for table, engine in engines.items() if engine not in {"InnoDB", "BLACKHOLE"}]
    return [table for table in tables if table not in settled]


def read_clock(context: EngineContext, server: Server) -> int | None:
    """Return the server's Unix time, which dates its binary log; None if it writes no binary log."""
    if server.found.get(LOG_BIN) != "ON":
        return None
    return int(server.lines(context, "SELECT UNIX_TIMESTAMP()")[0])


def _remote_tables(schemas: Iterable[Schema]) -> list[str]:
    """Describe each table whose storage engine may keep its rows on another server."""
    remote = []
    for schema in schemas:
        for table, engine in schema.tables.items():
            if engine.upper() not in _LOCAL_ENGINES:
                remote.append(f"{schema.name}.{table} ({engine})")
    return remote


def read_log(
    context: EngineContext, server: Server, schemas: Iterable[Schema] = ()
) -> BinlogState | NoPosition:
    """Return the state of the binary log, or the reason why a dump of `schemas` can get no position in it."""
    if server.found.get(LOG_BIN) != "ON":
        return NoPosition("the server writes none")
    if is_in_innodb(server):
        return NoPosition(IN_INNODB)
    if server.flavour is Flavour.MARIADB:
        # Only MariaDB's own dump program reads the position without a lock.
        if b"MariaDB" not in server.dumper_help:
            return NoPosition(f"{server.dumper} would lock the server to find it")
    elif obstacle := position_obstacle(context, server):
        return NoPosition(obstacle)
    if remote := _remote_tables(schemas):
        return NoPosition(f"a replay might write outside of its server, through {some_of(remote)}")
    return _query_log(context, server)


def _query_log(context: EngineContext, server: Server) -> BinlogState | NoPosition:
    """Query the binary log's state. Return a reason instead if it is unreadable or unfit for a replay."""
    is_mariadb = server.flavour is Flavour.MARIADB
    answer = server.attempt(context, _state_sql(server))
    rows = [line.split("\t") for line in answer.stdout.decode(errors="replace").splitlines()]
    state = {row[0]: row[-1] for row in rows}
    if answer.exit_status or (is_mariadb and not state.get("Binlog_snapshot_file")):
        return NoPosition(f"the server does not tell it to {server.user}")
    replicates = server.galera or (is_mariadb and state.get("Slaves_running") != "0")
    if replicates and state.get("log_slave_updates") != "ON":
        return NoPosition("without log_slave_updates, the binary log lacks the writes of other servers")
    if any(row[2:] for row in rows):  # only XA RECOVER prints more than two columns
        return NoPosition("an XA transaction is prepared")
    if is_mariadb:
        file = state["Binlog_snapshot_file"]
        offset = state["Binlog_snapshot_position"]
    else:
        (status,) = server.table(context, status_sql(server))
        file, offset = status[:2]
    return BinlogState(
        server_id=int(state["server_id"]),
        hostname=state["hostname"],
        counters={name: count for name, count in state.items() if name.startswith("Com_")},
        file=file,
        offset=int(offset),
    )


def _state_sql(server: Server) -> str:
    """Return the statements that show the binary log's state and, if permitted, prepared XA transactions."""
    if server.flavour is Flavour.MARIADB:
        # BINLOG_GTID_POS is only tried, so that the query fails if the user may not call it.
        return f"{_STATE}; DO BINLOG_GTID_POS('', 4); XA RECOVER"
    # A prepared transaction that we may not see makes the replay fail at its commit.
    return f"{_STATE}; XA RECOVER" if server.privileges.has_any(["XA_RECOVER_ADMIN"]) else _STATE


def position_comments(output: bytearray) -> bytes:
    """Return the comments in which the dump program would report the output of `PRINT_POSITION`."""
    file, offset, gtid = bytes(output).rstrip(b"\n").split(b"\t")
    position = b"\n-- CHANGE MASTER TO MASTER_LOG_FILE='%b', MASTER_LOG_POS=%b;\n" % (file, offset)
    return position + b"-- SET GLOBAL gtid_slave_pos='%b';\n" % gtid


def _snapshot_end(report: bytes | SnapshotSearch) -> LogEnd | NoPosition:
    """Return where the binary log ended when the dump took its snapshot.

    For MySQL a search has found that. For MariaDB `report` has the dump's comments, such as ``-- CHANGE
    MASTER TO MASTER_LOG_FILE='bin.000002', MASTER_LOG_POS=342;``.
    """
    if isinstance(report, SnapshotSearch):
        return report.end or NoPosition(report.reason, is_server_busy=report.is_server_busy)
    offset = _OFFSET.search(report)
    gtid = _GTID.search(report)
    if offset is None or gtid is None:
        return NoPosition("the dump program did not report it")
    return LogEnd(offset[1].decode(errors="replace"), int(offset[2]), gtid[1].decode())


def dump_position(
    before: BinlogState, after: BinlogState | NoPosition, report: bytes | SnapshotSearch
) -> BinlogPosition | NoPosition:
    """Return a dump's position in the binary log, or the reason why it has no trustworthy one.

    `before` and `after` are the log's states around the dump. `report` has the position: the comments of
    MariaDB's dump, or the search that ran beside MySQL's dump.
    """
    if isinstance(after, NoPosition):
        return after
    if (after.server_id, after.hostname) != (before.server_id, before.hostname):
        return NoPosition("another server answered after the dump")
    # The log and the dump may have these statements on different sides of the position.
    if any(map(_INVALIDATES_POSITION.match, after.ran_since(before))):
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
