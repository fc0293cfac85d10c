"""The gaps of a dump: tables that it lacks or reads outside of its transaction, and a stale replica."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from hasteward import EngineContext, Gap, Warned, capture
from hasteward_sql.gaps import LAG_SECONDS, or_without_rows, stale
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.dump.attempts import SavedSchema
from hasteward_sql.mysql.dump.dump_program import ignored_tables
from hasteward_sql.mysql.dump.selection import matching_tables
from hasteward_sql.mysql.facts.quoting import qualified

#: MySQL says REPLICA and SOURCE since this version
_SAYS_REPLICA_SINCE = (8, 0, 22)
#: Needs no privilege. Slave_running and the heartbeat are those of the connection without a name; it has a
#: heartbeat once it is configured. Slaves_running counts the SQL threads of named connections too.
_MARIADB_STATE = """
SELECT CASE WHEN running = 'ON' THEN 'running'
            WHEN heartbeat > 0 THEN 'stopped'
            WHEN threads > 0 THEN 'running'
            WHEN @@gtid_slave_pos <> '' AND CONCAT(@@read_only) NOT IN ('0', 'OFF') THEN 'stopped'
            ELSE 'none' END AS state
FROM (SELECT MAX(IF(VARIABLE_NAME = 'SLAVE_RUNNING', VARIABLE_VALUE, NULL)) AS running,
             MAX(IF(VARIABLE_NAME = 'SLAVE_HEARTBEAT_PERIOD', VARIABLE_VALUE, NULL)) AS heartbeat,
             MAX(IF(VARIABLE_NAME = 'SLAVES_RUNNING', VARIABLE_VALUE, NULL)) AS threads
      FROM information_schema.GLOBAL_STATUS) AS status
"""
#: Needs SELECT. In a healthy group, the channel for recovery is off.
_MYSQL_STATE = """
SELECT IF(receiver.SERVICE_STATE = 'ON' AND applier.SERVICE_STATE = 'ON', 'running', 'stopped') AS state
FROM performance_schema.replication_connection_status AS receiver
JOIN performance_schema.replication_applier_status AS applier USING (CHANNEL_NAME)
WHERE CHANNEL_NAME <> 'group_replication_recovery'
"""


def table_gaps(server: Server, saved: SavedSchema, patterns: Sequence[str]) -> Iterator[Gap]:
    """Yield a gap for each table of a dumped schema that is unreadable, not transactional or lacks history.

    Tables whose rows `patterns` or an option file exclude are not reported.
    """
    schema = saved.schema
    name = schema.name
    excluded = set(ignored_tables(server, schema, only_rows=True))
    for pattern in patterns:
        excluded.update(table for _, table in matching_tables([schema], pattern, unread=True))

    def gap(code: str, table: str, cause: str, remedy: str) -> Gap:
        """Return the report that `table` is missing from the backup, or is not saved reliably."""
        subject = f"{name}.{table}"
        hint = or_without_rows(remedy, name, table)
        missing = table in schema.unread
        return Gap(code, f"table {subject} {cause}", subject, missing=missing, database=name, hint=hint)

    for table in sorted(schema.unread.keys() - excluded):
        cause = f"cannot be read and is not in the backup: {schema.unread[table]}"
        yield gap("dump.unread_table", table, cause, "repair, restore or drop it")
    for table in sorted(set(schema.unsafe) - excluded):
        cause = f"is not transactional ({schema.tables[table]}), and may be dumped in the middle of a change"
        yield gap("dump.no_transactions", table, cause, f"ALTER TABLE {qualified(name, table)} ENGINE=InnoDB")
    if saved.history:
        return
    for table in sorted(set(schema.versioned) - excluded):
        remedy = "use mariadb-dump 10.11 or newer, and keep transaction-precise tables out of its schema"
        yield gap("dump.versioned", table, "is system-versioned, and is saved without its history", remedy)


def report_staleness(context: EngineContext, server: Server) -> None:
    """Report that the backup may lack recent data (a gap), if the server is a stopped or lagging replica."""
    if server.flavour is Flavour.MARIADB:
        replicas = "ALL SLAVES"
    elif server.release >= _SAYS_REPLICA_SINCE:
        replicas = "REPLICA"
    else:
        replicas = "SLAVE"
    channels = _rows(context, server, f"SHOW {replicas} STATUS")
    if channels is None:
        _report_without_privilege(context, server)
        return
    for channel in channels:
        # Newer MySQL has renamed the columns, and `staleness` expects the old names.
        renamed = {
            name.replace("Replica_", "Slave_").replace("Source", "Master"): value
            for name, value in channel.items()
        }
        for gap in staleness(renamed):
            context.reporter.emit(gap)


def _report_without_privilege(context: EngineContext, server: Server) -> None:
    """Report what a user who may not run SHOW REPLICA STATUS can learn about a stale replica.

    Such a user can see that replication has stopped, but neither the reason nor the lag.
    """
    mariadb = server.flavour is Flavour.MARIADB
    needs = f"{server.user} needs {'SLAVE MONITOR' if mariadb else 'REPLICATION CLIENT'}"
    rows = _rows(context, server, _MARIADB_STATE if mariadb else _MYSQL_STATE)
    states = {row["state"] for row in rows or ()}
    if "stopped" in states:
        remedy = f"see SHOW REPLICA STATUS; to tell a promoted replica from a broken one, {needs}"
        context.reporter.emit(stale("pause", "replication is stopped, or has lost its source", remedy))
    elif "running" in states:
        text = f"the server is a replica; to see how far behind it is, {needs}"
        context.reporter.emit(Warned("dump.lag_unknown", text))
    elif _rows(context, server, "SELECT 1 FROM DUAL WHERE CONCAT(@@read_only) NOT IN ('0', 'OFF')"):
        text = f"the server is read-only; to see whether it is a stale replica, {needs}"
        context.reporter.emit(Warned("dump.lag_unknown", text))


def _rows(context: EngineContext, server: Server, sql: str) -> list[dict[str, str]] | None:
    """Return the rows of a query as dictionaries, or None if it fails.

    Columns are found by name, because their order differs between versions.
    """
    options = [*server.asking(), "--batch", "--column-names"]
    argv = server.words(server.client, [*options, "-e", sql], password_file="/dev/stdin")  # noqa: S106 - a path
    answer = capture(context, server.place, argv, feed=server.feed)
    if answer.exit_status != 0:
        return None
    lines = [line.split("\t") for line in answer.stdout.decode(errors="replace").split("\n")[:-1]]
    return [dict(zip(lines[0], values, strict=True)) for values in lines[1:]]


def staleness(channel: Mapping[str, str]) -> Iterator[Gap]:
    """Yield gaps if a row of SHOW SLAVE STATUS shows delayed, failing, stopped or lagging replication.

    Only the numbers of errors are reported, because their texts quote rows.
    """
    what = f"replication from {channel['Master_Host']}"
    delay = int(channel["SQL_Delay"])
    threads = {channel["Slave_IO_Running"], channel["Slave_SQL_Running"]}
    behind = channel["Seconds_Behind_Master"]
    if delay > LAG_SECONDS:
        yield stale("delay", f"{what} is delayed by {delay} s")
    if error := int(channel["Last_SQL_Errno"]) or int(channel["Last_IO_Errno"]):
        yield stale(
            "source", f"{what} fails with error {error}", "fix the error that SHOW REPLICA STATUS shows"
        )
    elif "No" in threads:
        yield stale("pause", f"{what} is stopped", "START REPLICA (RESET REPLICA ALL if it was promoted)")
    elif behind != "NULL" and int(behind) > delay + LAG_SECONDS:
        yield stale("lag", f"{what} is {behind} s behind", "let it catch up")
