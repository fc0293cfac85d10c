# ruff: noqa: S608 - every value is quoted
"""The script's own look at the server in which it is applied. Pure.

It needs no privilege beyond those for the rows, and only reads: on a replica, even a temporary table can
become a transaction that the primary lacks.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from hasteward_sql.mysql.collect.catalog import MARKER_TABLE, OLD_PREFIX
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.comparison.steps import StepChain
from hasteward_sql.mysql.facts.look import (
    DATA_DIRECTORY,
    HOST_NAME,
    SERVER_ID,
    SERVER_UUID,
    MysqlLook,
)
from hasteward_sql.mysql.restore.rows.values import text_sql

#: An error shows 200 characters of a reason.
_ON_THE_PRIMARY = "apply the file on the primary, or see @hasteward_accept_replica at its top"
#: domain, server id and sequence number
_MARIADB_GTID = re.compile(r"(\d+)-(\d+)-(\d+)")
_MYSQL_UUID = re.compile(r"[0-9a-f-]{36}")
_CHANNELS = "replication_connection_status"


def check_server(steps: StepChain, flavour: Flavour, compared: MysqlLook | None) -> Iterator[str]:
    """Yield the steps that stop the script in a server where the rows do not belong.

    `compared` is the server whose rows were compared; None if two snapshots were compared.
    """
    yield steps.stop_if(
        "NOT @hasteward_accept_replica AND CONCAT(@@read_only) NOT IN ('0', 'OFF')",
        f"this server is read-only; {_ON_THE_PRIMARY}",
    )
    if flavour is Flavour.MYSQL:
        yield from _count_channels(steps, compared)
        is_replica = "@hasteward_channels"
    else:
        is_replica = _is_mariadb_replica(compared)
    if compared and compared.is_co_primary:
        is_same = _is_same_mysql(compared) if flavour is Flavour.MYSQL else _is_same_mariadb(compared)
        is_replica += f" AND NOT ({is_same})"
    yield steps.stop_if(
        f"NOT @hasteward_accept_replica AND {is_replica}",
        f"this server is a replica (RESET REPLICA ALL if it was promoted); {_ON_THE_PRIMARY}",
    )
    yield steps.stop_if(
        f"TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{MARKER_TABLE}'"
        f" AND LOCATE('{OLD_PREFIX}', DATABASE()) <> 1",
        "a restore has left this schema incomplete; run that restore again, or hasteward discard --mark"
        " if the schema is whole",
        source="information_schema.TABLES",
    )
    if compared is None:
        return
    relatives = _mysql_relatives(compared) if flavour is Flavour.MYSQL else _mariadb_relatives(compared)
    is_related = "\n    OR ".join(relatives)
    yield steps.stop_if(
        f"NOT @hasteward_accept_other_server AND (\n    {is_related}) IS NOT TRUE",
        "this is neither the compared server, nor its primary or successor; compare with this server, or see"
        " @hasteward_accept_other_server at the top of the file",
    )


def _is_mariadb_replica(compared: MysqlLook | None) -> str:
    """Return the condition that a MariaDB server is a replica.

    A query sees only running threads, and cannot tell stopped replication from a promotion. So a `compared`
    replica that was writable and stopped counts as a replica until it has written something.
    """
    threads = "SELECT 1 FROM information_schema.PROCESSLIST WHERE COMMAND = 'Slave_IO'"
    conditions = [f"{_status('SLAVES_RUNNING')} > 0", f"EXISTS ({threads})"]
    if compared and compared.role and not compared.read_only and compared.channels:
        threads_seen = {channel["Slave_SQL_Running"] for channel in compared.channels}
        if "Yes" not in threads_seen:
            position = text_sql(compared.gtids["gtid_current_pos"])
            conditions.append(f"{_is_same_mariadb(compared)} AND @@gtid_current_pos = {position}")
    either = "\n    OR ".join(conditions)
    return f"(\n    {either})"


def _count_channels(steps: StepChain, compared: MysqlLook | None) -> Iterator[str]:
    """Yield the steps that set @hasteward_channels to the number of MySQL's replication channels.

    Without that privilege, only read_only shows it. If the compared replica was writable, nothing shows
    such a user that it was promoted, so it still counts as a replica.
    """
    may_read = (
        "EXISTS (SELECT 1 FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = 'performance_schema'"
        f"\n    AND TABLE_NAME = '{_CHANNELS}' AND PRIVILEGES LIKE '%select%')"
    )
    counting = (
        f"SELECT COUNT(*) INTO @hasteward_channels FROM performance_schema.{_CHANNELS}"
        " WHERE LOCATE('group_replication_', CHANNEL_NAME) <> 1"
    )
    assumed = "0"
    if compared and compared.role and not compared.read_only:
        assumed = _is_same_mysql(compared)
    query = f"IF({may_read},\n  {text_sql(counting)}, 'DO 0')"
    yield steps.set(f"@hasteward_channels = {assumed}, @hasteward_query = {query}")
    failure = "the state of replication could not be read"
    yield steps.run("PREPARE hasteward_channels FROM @hasteward_query", failure)
    yield steps.run("EXECUTE hasteward_channels", failure)


def _mysql_relatives(compared: MysqlLook) -> Iterator[str]:
    """Yield the conditions that a MySQL server is the `compared` server, its primary, or a successor.

    A successor has transactions of the latest writer. Those of earlier writers prove nothing, because a
    former primary and a clone have them too.
    """
    own = compared.identifiers[SERVER_UUID]
    executed = set(_MYSQL_UUID.findall(compared.gtids["gtid_executed"]))
    nearest = set(compared.source_ids) if compared.role else {own}
    writers = nearest & executed or executed
    servers = {own, *nearest, *writers} if compared.role else {own}
    yield f"@@server_uuid IN ({', '.join(map(text_sql, sorted(servers)))})"
    for writer in map(text_sql, sorted(writers | nearest)):
        yield f"@@server_uuid <> {writer} AND LOCATE({writer}, @@GLOBAL.gtid_executed)"


def _mariadb_relatives(compared: MysqlLook) -> Iterator[str]:
    """Yield the conditions that a MariaDB server is the `compared` server, its primary, or a successor.

    Only Galera gives MariaDB a UUID. Otherwise a server is known by its place, and its relatives by their
    server ids, which differ within a cluster but are 1 and 2 in many clusters.
    """
    if compared.galera_uuid:
        yield f"{_status('WSREP_CLUSTER_STATE_UUID')} = {text_sql(compared.galera_uuid)}"
        return
    own = int(compared.identifiers[SERVER_ID])
    yield _is_same_mariadb(compared)
    position = compared.gtids["gtid_slave_pos" if compared.role else "gtid_current_pos"]
    gtids = _MARIADB_GTID.findall(position)
    writers = {int(server_id) for _, server_id, _ in gtids} | set(map(int, compared.source_ids))
    history = "CONCAT(@@gtid_slave_pos, ',', @@gtid_binlog_state)"
    for writer in sorted({own, *writers}):
        yield f"@@server_id NOT IN ({own}, {writer}) AND LOCATE('-{writer}-', {history})"
    if compared.role:
        for writer in sorted(writers):
            yield _is_mariadb_source(writer, gtids)


def _is_same_mysql(compared: MysqlLook) -> str:
    return f"@@server_uuid = {text_sql(compared.identifiers[SERVER_UUID])}"


def _is_same_mariadb(compared: MysqlLook) -> str:
    server_id = int(compared.identifiers[SERVER_ID])
    host_name = text_sql(compared.identifiers[HOST_NAME])
    directory = text_sql(compared.identifiers[DATA_DIRECTORY])
    return f"@@server_id = {server_id} AND @@hostname = {host_name} AND @@datadir = {directory}"


def _is_mariadb_source(server_id: int, replicated: list[tuple[str, str, str]]) -> str:
    """Return the condition that a server with this id has had replicas, and wrote what was `replicated`."""
    conditions = [f"@@server_id = {server_id}", f"{_status('SLAVE_CONNECTIONS')} > 0"]
    for domain, writer, number in replicated:
        if int(writer) == server_id:
            rest = f"SUBSTRING_INDEX(CONCAT(',', @@gtid_binlog_state), ',{domain}-{writer}-', -1)"
            conditions.append(f"CAST(CONCAT('0', SUBSTRING_INDEX({rest}, ',', 1)) AS UNSIGNED) >= {number}")
    return "\n      AND ".join(conditions)


def _status(name: str) -> str:
    return f"(SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = '{name}')"
