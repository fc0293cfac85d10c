# ruff: noqa: S608 - the SQL is built from constants
"""The one look at a MariaDB or MySQL server that every command takes: who it is, and in which states."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from hasteward import BranchPosition, EngineContext, RunFailed, ServerState
from hasteward_sql.boot import boot_of
from hasteward_sql.mysql.collect.catalog import MARKER_TABLE, is_ours
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.facts.branch import mariadb_branch, mysql_branch
from hasteward_sql.mysql.facts.look import (
    DATA_DIRECTORY,
    HOST_NAME,
    SERVER_ID,
    SERVER_UUID,
    MysqlLook,
    Replication,
)
from hasteward_sql.mysql.facts.session_settings import LOG_BIN

#: MySQL says REPLICA and SOURCE since this version
_SAYS_REPLICA_SINCE = (8, 0, 22)
#: since this version of MariaDB, SUPER does not get past read_only
_READ_ONLY_ADMIN_SINCE = (10, 11)
_OFF = {"OFF", "0"}
_IDENTIFIERS = {
    Flavour.MYSQL: {SERVER_UUID: "server_uuid"},
    Flavour.MARIADB: {SERVER_ID: "server_id", HOST_NAME: "hostname", DATA_DIRECTORY: "datadir"},
}
_GTIDS = {
    Flavour.MYSQL: ("gtid_executed",),
    Flavour.MARIADB: ("gtid_current_pos", "gtid_binlog_state", "gtid_slave_pos"),
}
#: the variables that tell whether, and under which name, a server issues GTIDs
_WRITER = {Flavour.MYSQL: ("gtid_mode",), Flavour.MARIADB: ("gtid_domain_id",)}
#: where every user can read the status. Within one statement, the uptime and the time are of one moment.
_STATUS = {
    Flavour.MYSQL: "performance_schema.global_status",
    Flavour.MARIADB: "information_schema.GLOBAL_STATUS",
}
#: the line of the answer after which the rows of SHOW REPLICA STATUS follow
_CHANNELS = "channels"
#: A query for MariaDB's `Replication` that needs no privilege. Slave_running and the heartbeat are those of
#: the connection without a name; it has a heartbeat once it is configured. Slaves_running counts the SQL
#: threads of named connections too.
_MARIADB_REPLICATION = """SELECT CASE WHEN running = 'ON' THEN 'running' WHEN heartbeat > 0 THEN 'stopped'
    WHEN threads > 0 THEN 'running'
    WHEN @@gtid_slave_pos <> '' AND CONCAT(@@read_only) NOT IN ('0', 'OFF') THEN 'stopped' ELSE 'none' END
  FROM (SELECT MAX(IF(VARIABLE_NAME = 'SLAVE_RUNNING', VARIABLE_VALUE, NULL)) AS running,
    MAX(IF(VARIABLE_NAME = 'SLAVE_HEARTBEAT_PERIOD', VARIABLE_VALUE, NULL)) AS heartbeat,
    MAX(IF(VARIABLE_NAME = 'SLAVES_RUNNING', VARIABLE_VALUE, NULL)) AS threads
    FROM information_schema.GLOBAL_STATUS) AS status"""
#: Needs SELECT. The channels of Group Replication are not those of a replica, but can be stale too.
_MYSQL_CHANNELS = f"""
SELECT {as_hex("IF(receiver.SERVICE_STATE = 'ON' AND applier.SERVICE_STATE = 'ON', 'running', 'stopped')")},
 {as_hex("CHANNEL_NAME")}, {as_hex("SOURCE_UUID")}
FROM performance_schema.replication_connection_status AS receiver
JOIN performance_schema.replication_applier_status AS applier USING (CHANNEL_NAME)
WHERE CHANNEL_NAME <> 'group_replication_recovery'
"""


class _Sources(NamedTuple):
    """Whether a server follows others, and their ids as far as they are known."""

    is_replica: bool
    ids: Sequence[str] = ()
    replication: Replication = Replication.NONE


def read_look(context: EngineContext, server: Server) -> MysqlLook:
    """Look at the server. That takes one run of the client, or two in MySQL for a user with few privileges.

    Raise RunFailed if the server does not answer.
    """
    answer = server.attempt(context, _look_sql(server), column_names=True)
    head, is_whole, tail = answer.stdout.decode(errors="replace").partition(f"\n{_CHANNELS}\n{_CHANNELS}\n")
    if not is_whole:
        raise server.failure(answer)
    values: dict[str, str] = {}
    half_loaded = []
    for line in head.split("\n"):
        name, _, value = line.partition("\t")
        if name == "marked":
            half_loaded.append(_from_hex(value))
        elif name.startswith("@@"):
            values[name.removeprefix("@@")] = _from_hex(value)
        else:
            values[name] = value
    # The last statement fails for a user who lacks its privilege.
    channels = _parse_channels(tail) if answer.exit_status == 0 else None
    sources = _sources(context, server, channels, values)
    read_only, remedy = _read_only(server, values)
    identifiers = {kind: values[name] for kind, name in _IDENTIFIERS[server.flavour].items()}
    return MysqlLook(
        where=server.where,
        identifiers=identifiers,
        role=_replica_role(server, values) if sources.is_replica else None,
        source=", ".join(sorted({channel["Master_Host"] for channel in channels or ()} - {""})),
        read_only=read_only,
        read_only_remedy=remedy,
        user=server.user,
        half_loaded=tuple(name for name in half_loaded if not is_ours(name)),
        branch=_branch(server, values),
        boot=boot_of(identifiers, values.get("started", "")),
        channels=channels,
        replication=sources.replication,
        source_ids=tuple(name for name in sources.ids if name not in {"", "0"}),
        gtids={name: values[name] for name in _GTIDS[server.flavour]},
        galera_uuid=values.get("wsrep_cluster_state_uuid", "") if server.galera else "",
        socket=values["socket"],
    )


def is_co_primary(context: EngineContext, server: Server, look: MysqlLook) -> bool:
    """Return whether the server is one of several primaries that replicate from each other.

    What is written there reaches its sources. False if the user may not list the sources and the replicas.
    """
    if look.role is not ServerState.RELAY or look.read_only or not look.channels:
        return False
    says_replica = server.flavour is Flavour.MYSQL and server.release >= _SAYS_REPLICA_SINCE
    try:
        replicas = server.table(context, "SHOW REPLICAS" if says_replica else "SHOW SLAVE HOSTS")
    except RunFailed:
        return False
    source_ids = {channel["Master_Server_Id"] for channel in look.channels if channel["Master_Host"]}
    return source_ids <= {server_id for server_id, *_ in replicas}


def _look_sql(server: Server) -> str:
    """Return statements whose rows are a name and a value, followed by SHOW REPLICA STATUS."""
    flavour = server.flavour
    variables = ("socket", *_IDENTIFIERS[flavour].values(), *_GTIDS[flavour], *_WRITER[flavour])
    uptime = f"FROM {_STATUS[flavour]} WHERE VARIABLE_NAME = 'UPTIME'"
    settings = "'read_only', 'super_read_only', 'innodb_read_only', 'log_slave_updates'"
    readers = "FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%'"
    markers = f"FROM information_schema.TABLES WHERE TABLE_NAME = '{MARKER_TABLE}'"
    statements = [_named_value(f"@@{name}", as_hex(f"@@GLOBAL.{name}")) for name in variables]
    statements += [
        _named_value("started", "UNIX_TIMESTAMP() - CAST(VARIABLE_VALUE AS DECIMAL(30))", uptime),
        _named_value("readers", "COUNT(*)", readers),
        _named_value("marked", as_hex("TABLE_SCHEMA"), markers),
        f"SHOW GLOBAL VARIABLES WHERE Variable_name IN ({settings})",
        "SHOW GLOBAL STATUS LIKE 'wsrep_cluster_state_uuid'",
    ]
    replicas = "REPLICA" if server.release >= _SAYS_REPLICA_SINCE else "SLAVE"
    if server.flavour is Flavour.MARIADB:
        statements.append(_named_value("replication", f"({_MARIADB_REPLICATION})"))
        replicas = "ALL SLAVES"
    return "; ".join([*statements, f"SELECT '{_CHANNELS}'", f"SHOW {replicas} STATUS"])


def _named_value(name: str, value: str, source: str = "") -> str:
    """Return a query for rows of `name` and `value`, with a heading that cannot be taken for such a row."""
    return f"SELECT '{name}' AS heading, {value} AS heading {source}"


def _from_hex(value: str) -> str:
    return "" if value == "NULL" else bytes.fromhex(value).decode()


def _parse_channels(output: str) -> tuple[dict[str, str], ...]:
    """Return the rows of SHOW REPLICA STATUS by column name, because the order differs between versions."""
    heading, *lines = output.removesuffix("\n").split("\n")
    names = heading.replace("Replica_", "Slave_").replace("Source", "Master").split("\t")
    return tuple(dict(zip(names, line.split("\t"), strict=True)) for line in lines)


def _sources(
    context: EngineContext,
    server: Server,
    channels: Sequence[Mapping[str, str]] | None,
    values: Mapping[str, str],
) -> _Sources:
    """Find out whether the server is a replica. It need not be read-only, and may hide its `channels`."""
    if channels is not None:
        column = "Master_Server_Id" if server.flavour is Flavour.MARIADB else "Master_UUID"
        configured = [channel for channel in channels if channel["Master_Host"]]
        return _Sources(bool(configured), [channel[column] for channel in configured])
    if server.flavour is Flavour.MARIADB:
        replication = Replication(values["replication"])
        # To this user, a server that was promoted looks like one whose replication has stopped.
        return _Sources(replication is Replication.RUNNING, replication=replication)
    try:
        rows = server.rows(context, _MYSQL_CHANNELS)
    except RunFailed:  # Only read_only can show this user a replica.
        rows = []
    states = {state for state, _, _ in rows}
    replication = Replication.RUNNING if states else Replication.NONE
    if Replication.STOPPED in states:
        replication = Replication.STOPPED
    ids = [uuid or "" for _, channel, uuid in rows if channel != "group_replication_applier"]
    return _Sources(bool(ids), ids, replication)


def _replica_role(server: Server, values: Mapping[str, str]) -> ServerState:
    """Return `RELAY` if a session reads the replica's binary log, or the user could not see that session."""
    may_be_read = values["readers"] != "0" or not server.privileges.has_any(["PROCESS"])
    return ServerState.RELAY if may_be_read and server.found.get(LOG_BIN) == "ON" else ServerState.REPLICA


def _read_only(server: Server, values: Mapping[str, str]) -> tuple[str, str]:
    """Return the strictest setting that makes the server read-only, and its remedy if it binds our user."""
    overriding = ["SUPER"] if server.is_mysql_5 else ["CONNECTION_ADMIN", "SUPER"]
    if server.flavour is Flavour.MARIADB:
        is_split = server.release >= _READ_ONLY_ADMIN_SINCE
        overriding = ["READ_ONLY ADMIN"] if is_split else ["SUPER", "READ_ONLY ADMIN"]
    grant = f"GRANT {overriding[0]} ON *.* TO {server.grantee}"
    remedies = {
        "innodb_read_only": "start the server without innodb_read_only",
        "super_read_only": "SET GLOBAL super_read_only = OFF",
        "read_only": "" if server.privileges.has_any(overriding) else grant,
    }
    for name, remedy in remedies.items():
        if values.get(name, "OFF") not in _OFF:
            return name, remedy
    return "", ""


def _branch(server: Server, values: Mapping[str, str]) -> BranchPosition | None:
    """Return the server's branch, or None if it has no GTIDs.

    A Galera member has none either: its GTIDs need not agree with those of the other members.
    """
    if server.galera:
        return None
    if server.flavour is Flavour.MYSQL:
        issues_gtids = values["gtid_mode"].startswith("ON")
        return mysql_branch(values["gtid_executed"], values["server_uuid"] if issues_gtids else "")
    issues_gtids = server.found.get(LOG_BIN) == "ON"
    return mariadb_branch(
        current=values["gtid_current_pos"],
        logged=values["gtid_binlog_state"],
        replicated=values["gtid_slave_pos"],
        logs_replicated=values["log_slave_updates"] not in _OFF,
        writer=f"{values['gtid_domain_id']}-{values['server_id']}" if issues_gtids else "",
    )
