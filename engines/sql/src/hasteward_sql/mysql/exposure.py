"""Decides which tables of missing or empty schemas need `barriers` while they are restored."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hasteward import EngineContext, RestoreSource
from hasteward_sql.mysql.activate import loadable
from hasteward_sql.mysql.barriers import WriteBarriers
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.definitions import trigger_tables
from hasteward_sql.mysql.keys import read_parents
from hasteward_sql.mysql.limits import may_create_triggers
from hasteward_sql.mysql.load import Item
from hasteward_sql.mysql.manifest import catalog_of


def with_barriers(
    context: EngineContext, server: Server, source: RestoreSource, items: Sequence[Item]
) -> tuple[Item, ...]:
    """Return `items`, with barriers for those that are loaded under their live names and need some."""
    exposed = [item for item in items if item.names.in_place]
    if server.scratch or not exposed:
        return tuple(items)
    triggered = _triggered(server, source, exposed)
    parents = read_parents(context, server).values()
    has_sequences = any(entry.get("sequences") for entry in catalog_of(source.manifest)["schemas"].values())
    barriers = {}
    for item in exposed:
        referenced = {table for schema, table in parents if schema == item.names.live}
        if triggered[item.name] or referenced or has_sequences or server.omissions.allowed:
            barriers[item.name] = WriteBarriers(
                server,
                triggered[item.name],
                referenced,
                every_table=server.omissions.allowed,
                may_trigger=may_create_triggers(context, server, item.names.live),
            )
    return tuple(replace(item, barriers=barriers.get(item.name)) for item in items)


def triggered_tables(server: Server, programs: bytes) -> set[str]:
    """Return the tables that have triggers among dumped programs, as this server names them."""
    tables = trigger_tables(loadable(server, programs)).values()
    return {table.lower() if server.lower_case else table for table in tables}


def _triggered(server: Server, source: RestoreSource, items: Sequence[Item]) -> dict[str, set[str]]:
    """Triggers follow the rows in a dump, so it is read twice unless its manifest lists their tables."""
    triggered = {}
    unlisted = []
    for item in items:
        tables = item.entry.get("triggered", ())
        triggered[item.name] = {table.lower() if server.lower_case else table for table in tables}
        if not tables and (item.entry.get("counts") or {}).get("triggers", 1):
            unlisted.append(f"programs:{item.name}")
    for section, chunks in source.read(unlisted) if unlisted else ():
        triggered[section.name] = triggered_tables(server, b"".join(map(bytes, chunks)))
    return triggered
