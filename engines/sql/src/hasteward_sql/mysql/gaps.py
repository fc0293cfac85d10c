"""The gaps of a dump: tables that it lacks or reads outside of its transaction, and a stale replica."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from hasteward import EngineContext, Gap, Warned, capture
from hasteward_sql.gaps import LAG_SECONDS, or_without_rows, stale
from hasteward_sql.mysql.attempts import Saved
from hasteward_sql.mysql.client import Flavour, Server
from hasteward_sql.mysql.dumper import ignored
from hasteward_sql.mysql.quoting import qualified
from hasteward_sql.mysql.selection import matching

#: MySQL says REPLICA and SOURCE since this version
_RENAMED = (8, 0, 22)


def table_gaps(server: Server, saved: Saved, patterns: Sequence[str]) -> Iterator[Gap]:
    """Those of one schema, without the tables that `patterns` or an option file exclude."""
    schema, name = saved.schema, saved.schema.name
    excluded = {table for pattern in patterns for _, table in matching([schema], pattern, unread=True)}
    excluded.update(ignored(server, schema, only_rows=True))

    def gap(code: str, table: str, cause: str, remedy: str) -> Gap:
        subject, hint = f"{name}.{table}", or_without_rows(remedy, name, table)
        missing = table in schema.unread
        return Gap(code, f"table {subject} {cause}", subject, missing=missing, database=name, hint=hint)

    for table in sorted(schema.unread.keys() - excluded):
        cause = f"cannot be read and is not in the backup: {schema.unread[table]}"
        yield gap("dump.unread_table", table, cause, "repair, restore or drop it")
    for table in sorted({*schema.unsafe} - excluded):
        cause = f"is not transactional ({schema.tables[table]}), and may be dumped in the middle of a change"
        yield gap("dump.no_transactions", table, cause, f"ALTER TABLE {qualified(name, table)} ENGINE=InnoDB")
    for table in () if saved.history else sorted({*schema.versioned} - excluded):
        remedy = "use mariadb-dump 10.11 or newer, and keep transaction-precise tables out of its schema"
        yield gap("dump.versioned", table, "is system-versioned, and is saved without its history", remedy)


def report_staleness(context: EngineContext, server: Server) -> None:
    """Emit a gap if the server is a replica that does not follow its source."""
    mariadb = server.flavour is Flavour.MARIADB
    replicas = "ALL SLAVES" if mariadb else "REPLICA" if server.release >= _RENAMED else "SLAVE"
    # with the names of the columns: their order differs between versions
    options = [*server.asking(), "--batch", "--column-names"]
    sql = f"SELECT @@read_only; SHOW {replicas} STATUS"
    argv = server.words(server.client, [*options, "-e", sql], password_file="/dev/stdin")  # noqa: S106 - a path
    answer = capture(context, server.place, argv, feed=server.feed)
    lines = answer.stdout.decode(errors="replace").split("\n")[:-1]
    if answer.exit_status == 0:
        for line in lines[3:]:
            names = lines[2].replace("Replica_", "Slave_").replace("Source", "Master").split("\t")
            for gap in staleness(dict(zip(names, line.split("\t"), strict=True))):
                context.reporter.emit(gap)
    elif lines[1:2] not in ([], ["0"], ["OFF"]):
        right = "SLAVE MONITOR" if mariadb else "REPLICATION CLIENT"
        text = f"the server is read-only; to see whether it is a stale replica, {server.user} needs {right}"
        context.reporter.emit(Warned("dump.lag_unknown", text))


def staleness(channel: Mapping[str, str]) -> Iterator[Gap]:
    """Judge a row of SHOW SLAVE STATUS. Its error texts quote rows, so only their numbers are told."""
    what, delay = f"replication from {channel['Master_Host']}", int(channel["SQL_Delay"])
    threads = {channel["Slave_IO_Running"], channel["Slave_SQL_Running"]}
    behind = channel["Seconds_Behind_Master"]
    if delay > LAG_SECONDS:
        yield stale("delay", f"{what} is delayed by {delay} s")
    if error := int(channel["Last_SQL_Errno"]) or int(channel["Last_IO_Errno"]):
        yield stale("source", f"{what} fails with error {error}", "mend what SHOW REPLICA STATUS names")
    elif "No" in threads:
        yield stale("pause", f"{what} is stopped", "START REPLICA (RESET REPLICA ALL if it was promoted)")
    elif behind != "NULL" and int(behind) > delay + LAG_SECONDS:
        yield stale("lag", f"{what} is {behind} s behind", "let it catch up")
