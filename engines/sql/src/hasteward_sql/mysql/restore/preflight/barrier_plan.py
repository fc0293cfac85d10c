"""Decides which tables of missing or empty schemas must reject writes while they are restored."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hasteward import EngineContext, RestoreSource
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.foreign_keys import read_parents
from hasteward_sql.mysql.dump.definitions import trigger_tables
from hasteward_sql.mysql.facts.manifest import catalog_of
from hasteward_sql.mysql.restore.load.snapshot import RestoreItem
from hasteward_sql.mysql.restore.preflight.non_superuser import may_create_triggers
from hasteward_sql.mysql.restore.programs.activation import loadable
from hasteward_sql.mysql.restore.server.write_barriers import WriteBarriers


def with_barriers(
    context: EngineContext, server: Server, source: RestoreSource, items: Sequence[RestoreItem]
) -> tuple[RestoreItem, ...]:
    """Return `items`, with write barriers for the schemas that are loaded under their live names.

    An application can reach such a schema during the load. It must not write before the rows, triggers and
    counters are in place, nor while the schema may still be loaded a second time.
    """
    exposed = [item for item in items if item.names.in_place]
    if server.scratch or not exposed:
        return tuple(items)
    triggered = _read_triggered_tables(server, source, exposed)
    parents = read_parents(context, server).values()
    has_sequences = any(entry.get("sequences") for entry in catalog_of(source.manifest)["schemas"].values())
    barriers = {}
    for item in exposed:
        referenced = {table for schema, table in parents if schema == item.names.live}
        # No application knows the name of a copy that was made with --as.
        is_known = item.names.live.lower() == item.name.lower()
        every_table = is_known or server.omissions.allowed
        if every_table or triggered[item.name] or referenced or has_sequences:
            barriers[item.name] = WriteBarriers(
                server,
                triggered[item.name],
                referenced,
                every_table=every_table,
                reloadable=server.omissions.allowed,
                may_trigger=may_create_triggers(context, server, item.names.live),
                may_lock=not server.privileges.lacks(["LOCK TABLES"], item.names.live),
            )
    return tuple(replace(item, barriers=barriers.get(item.name)) for item in items)


def triggered_tables(server: Server, programs: bytes) -> set[str]:
    """Return the tables that have triggers among dumped programs, as this server names them."""
    tables = trigger_tables(loadable(server, programs)).values()
    return {table.lower() if server.lower_case else table for table in tables}


def _read_triggered_tables(
    server: Server, source: RestoreSource, items: Sequence[RestoreItem]
) -> dict[str, set[str]]:
    """Return the tables that have triggers in the snapshot, by schema.

    If the manifest does not list them, this costs an extra read of the dump, where triggers follow the rows.
    """
    triggered = {}
    unlisted = []
    for item in items:
        tables = item.entry.get("triggered", ())
        triggered[item.name] = {table.lower() if server.lower_case else table for table in tables}
        counts = item.entry.get("counts") or {}
        if not tables and counts.get("triggers", 1):  # without a count, there may be triggers
            unlisted.append(f"programs:{item.name}")
    if unlisted:
        for section, chunks in source.read(unlisted):
            triggered[section.name] = triggered_tables(server, b"".join(map(bytes, chunks)))
    return triggered
