"""Names the table that was being read when the server went away. It may have crashed on that table."""

from __future__ import annotations

from hasteward import (
    ConnectionLost,
    DependencyError,
    EngineContext,
    HastewardError,
    RunFailed,
    Unproven,
    short,
)
from hasteward_sql.gaps import or_without_rows
from hasteward_sql.mysql.collect.client import Server

#: the code that core gives a `ConnectionLost` when it blames the table
SERVER_GONE = "dump.server_gone"


def has_gone_away(context: EngineContext, server: Server, *, seconds: float) -> bool:
    """Return whether the server does not answer, or has started within the last `seconds`."""
    try:
        ((_name, uptime),) = server.table(short(context), "SHOW GLOBAL STATUS LIKE 'Uptime'")
    except DependencyError:
        raise  # The way to the server is lost, so nothing is known about the server.
    except RunFailed, Unproven:
        return True
    return int(uptime) < int(seconds)


def lost_at_table(error: HastewardError, schema: str, table: str, *, is_certain: bool) -> ConnectionLost:
    """Return the loss of the connection for `error`, with which the dump has ended while it read `table`.

    If the dump program could not say so any more, that is only the last table that its output has reached.
    """
    remedy = "see the server's log; if it has crashed on this table, drop the table and then restore it"
    return ConnectionLost(
        f"table {schema}.{table}",
        reason=error.message,
        remedy=or_without_rows(remedy, schema, table),
        is_certain=is_certain,
    )
