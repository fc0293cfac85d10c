"""The gaps of a dump: tables that it lacks or reads outside of its transaction, and a stale replica."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from hasteward import EngineContext, Gap, RunFailed, Warned
from hasteward_sql.gaps import or_without_rows, stale
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.look import read_look
from hasteward_sql.mysql.collect.staleness import (
    channel_staleness,
    needed_privilege,
    stopped_for_unknown_reason,
)
from hasteward_sql.mysql.dump.attempts import SavedSchema
from hasteward_sql.mysql.dump.selection import matching_tables
from hasteward_sql.mysql.facts.look import MysqlLook, Replication
from hasteward_sql.mysql.facts.quoting import qualified


def table_gaps(saved: SavedSchema, patterns: Sequence[str]) -> Iterator[Gap]:
    """Yield a gap for each table of a dumped schema that is unreadable, not transactional or lacks history.

    Tables whose rows `patterns` exclude are not reported.
    """
    schema = saved.schema
    name = schema.name
    unread = {**schema.unread, **saved.damaged}
    excluded: set[str] = set()
    for pattern in patterns:
        excluded.update(table for _, table in matching_tables([schema], pattern, unread=True))

    def gap(code: str, table: str, cause: str, remedy: str) -> Gap:
        """Return the report that `table` is missing from the backup, or is not saved reliably."""
        subject = f"{name}.{table}"
        hint = or_without_rows(remedy, name, table)
        missing = table in unread
        return Gap(code, f"table {subject} {cause}", subject, missing=missing, database=name, hint=hint)

    for table in sorted(unread.keys() - excluded):
        lacking = "its rows are" if table in saved.damaged else "is"
        cause = f"cannot be read and {lacking} not in the backup: {unread[table]}"
        yield gap("dump.unread_table", table, cause, "repair, restore or drop it")
    excluded.update(unread)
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
    try:
        look = read_look(context, server)
    except RunFailed as error:  # That must not cost the backup.
        text = f"cannot tell whether the server is a stale replica: {error.message}"
        context.reporter.emit(Warned("dump.lag_unknown", text))
        return
    if look.channels is None:
        _report_without_privilege(context, server, look)
        return
    for channel in look.channels:
        for gap in staleness(channel):
            context.reporter.emit(gap)


def _report_without_privilege(context: EngineContext, server: Server, look: MysqlLook) -> None:
    """Report what a user who may not run SHOW REPLICA STATUS can learn about a stale replica.

    Such a user can see that replication has stopped, but neither the reason nor the lag.
    """
    needs = needed_privilege(server)
    if look.replication is Replication.STOPPED:
        context.reporter.emit(stale(*stopped_for_unknown_reason(server)))
    elif look.replication is Replication.RUNNING:
        text = f"the server is a replica; to see how far behind it is, {needs}"
        context.reporter.emit(Warned("dump.lag_unknown", text))
    elif look.read_only:
        text = f"the server is read-only; to see whether it is a stale replica, {needs}"
        context.reporter.emit(Warned("dump.lag_unknown", text))


def staleness(channel: Mapping[str, str]) -> Iterator[Gap]:
    """Yield gaps if a row of SHOW SLAVE STATUS shows delayed, failing, stopped or lagging replication."""
    for found in channel_staleness(channel):
        yield stale(*found)
