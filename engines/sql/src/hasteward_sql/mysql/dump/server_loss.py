"""Names the table that was being read when the server went away. It may have crashed on that table."""

from __future__ import annotations

from hasteward import EngineContext, HastewardError, RunFailed, Unproven, short
from hasteward_sql.gaps import or_without_rows
from hasteward_sql.mysql.collect.client import Server

#: the error code after which no member of a cluster is dumped again: they may all have the same damage
SERVER_GONE = "dump.server_gone"


def has_gone_away(context: EngineContext, server: Server, *, seconds: float) -> bool:
    """Return whether the server does not answer, or has started within the last `seconds`."""
    try:
        ((_name, uptime),) = server.table(short(context), "SHOW GLOBAL STATUS LIKE 'Uptime'")
    except (RunFailed, Unproven):
        return True
    return int(uptime) < int(seconds)


def blame_table(error: HastewardError, schema: str, table: str, *, is_certain: bool) -> None:
    """Reword `error`, with which the dump has ended while it read `table`.

    If the dump program could not say so any more, that is only the last table that its output has reached.
    """
    what = f"table {schema}.{table}" if is_certain else f"table {schema}.{table} or one just after it"
    error.message = f"the server went away while {what} was read, and nothing was saved: {error.message}"
    remedy = "see the server's log; if it has crashed on this table, drop the table and then restore it"
    error.hint = or_without_rows(remedy, schema, table)
    error.code = SERVER_GONE
