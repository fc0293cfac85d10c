# ruff: noqa: S608 - every name and value goes through quoting.py
"""Moves a table that is parked in a live schema under a temporary name into the schema that keeps it."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import EngineContext
from hasteward_sql.mysql.collect.catalog import MARKER_TABLE, read_schemas
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.foreign_keys import INCOMING_KEYS, ForeignKeyDefinition, add_keys
from hasteward_sql.mysql.collect.marks import MOVING, mark_text
from hasteward_sql.mysql.collect.parked_tables import parked_name, read_links
from hasteward_sql.mysql.facts.quoting import qualified
from hasteward_sql.mysql.restore.server.blockers import LockRetry


def unpark_table(context: EngineContext, server: Server, home: str, marks: Mapping[str, bytes]) -> None:
    """Finish taking a table out of its live schema, where it is parked under a temporary name.

    The table loses its triggers and foreign keys, and moves into the kept schema `home`, whose marker rows
    are `marks`. Afterwards, foreign keys of other tables refer to the table's original name in the live
    schema, as they do after DROP TABLE. The call is safe to repeat.
    """
    live = mark_text(marks, "live")
    parked = parked_name(home)
    schema = read_schemas(context, server, live).get(live)
    context.check_lease()
    if schema is not None and parked in {*schema.tables, *schema.unread}:
        triggers = [trigger for trigger, table in schema.trigger_tables.items() if table == parked]
        links = read_links(context, server, (live, parked))
        patience = LockRetry(context, server, [live] + [link.schema for link in links])
        # The keys go first, because in Galera triggers must not change on a table with a live parent.
        statements = [ForeignKeyDefinition(link.schema, link.table, link.key, "").drop for link in links]
        statements += [f"DROP TRIGGER {qualified(live, trigger)}" for trigger in triggers]
        destination = qualified(home, mark_text(marks, "table"))
        statements.append(f"RENAME TABLE {qualified(live, parked)} TO {destination}")
        for statement in statements:
            patience.run(statement, what=f"moving the table to {home}")
    add_keys(context, server, [(marks, INCOMING_KEYS)])
    mark_done = f"DELETE FROM {qualified(home, MARKER_TABLE)} WHERE part IN ('{MOVING}', '{INCOMING_KEYS}')"
    server.run(context, mark_done, what="ending the move of the table")
