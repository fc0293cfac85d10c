"""Empties the MEMORY tables that a restart had emptied. The server logs that only at their next use."""

from __future__ import annotations

from hasteward import EngineContext
from hasteward_sql.mysql.collect.catalog import read_all
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.quoting import qualified
from hasteward_sql.mysql.recovery.doubts import DoubtTracker


def empty_after_restart(context: EngineContext, scratch: Server, tracker: DoubtTracker) -> None:
    """Truncate the MEMORY tables in `scratch` that were not used since the live server's last restart.

    The restart emptied them, but that is logged only at their next use. `tracker` has followed the replayed
    logs.
    """
    if tracker.used_since_restart is None:
        return
    schemas, _ = read_all(context, scratch)
    for schema in schemas.values():
        for table, engine in schema.tables.items():
            if engine == "MEMORY" and tracker.name(schema.name, table) not in tracker.used_since_restart:
                scratch.run(context, f"TRUNCATE {qualified(schema.name, table)}", what=f"emptying {table}")
