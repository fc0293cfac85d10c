"""Finds the live tables, rows, routines and events that an imported dump does not have."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hasteward import EngineContext, GivenUp, Manifest, RestoreOptions
from hasteward_sql.live_data import tables_with_rows
from hasteward_sql.mysql.collect.catalog import BARRIER_PREFIX, INCOMPLETE
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.quoting import qualified
from hasteward_sql.mysql.restore.load.snapshot import RestoreItem
from hasteward_sql.mysql.restore.server.checks import local_names
from hasteward_sql.partial_imports import consent_to_lose, has_no_rows, may_lack_tables, replaces_by_import


def check_import(
    context: EngineContext,
    server: Server,
    manifest: Manifest,
    items: Sequence[RestoreItem],
    options: RestoreOptions,
) -> tuple[GivenUp, ...]:
    """Return the live data that `items` remove because an import lacks it. Raise Refused without consent."""
    if not replaces_by_import(manifest, options):
        return ()
    absent = [name for item in items for name in _absent(context, server, manifest, item)]
    return consent_to_lose(absent, options)


def _absent(context: EngineContext, server: Server, manifest: Manifest, item: RestoreItem) -> list[str]:
    """Return what the live schema of `item` has, and its dump may have left out."""
    live = item.live
    if live.loading or INCOMPLETE in live.tables:
        return []
    absent = []
    tables = [name for name in live.content if name not in live.sequences]
    if not has_no_rows(manifest, item.name):
        empty = set(item.entry.get("unread", ())) - (tables_with_rows(manifest, item.name) or set())
        unread = set(local_names(server, empty))
        filled = _filled(context, server, live.name, [name for name in tables if name in unread])
        absent += [f"the rows of {live.name}.{name}" for name in filled]
    elif any(_filled(context, server, live.name, tables)):
        absent.append(f"all rows of {live.name}")
    if may_lack_tables(manifest):
        dumped = {*local_names(server, item.entry["tables"]), *live.standins}
        absent += [f"table {live.name}.{name}" for name in live.content if name not in dumped]
    # The dump programs save all of a kind or none, and by default neither routines nor events.
    counts = item.entry["counts"] or {}
    programs = {
        "triggers": [("trigger", name) for name in live.triggers if not name.startswith(BARRIER_PREFIX)],
        "routines": live.routines,
        "events": [("event", name) for name in live.events],
    }
    for group, titles in programs.items():
        if counts.get(group) == 0:
            absent += [f"{kind.lower()} {live.name}.{name}" for kind, name in titles]
    return absent


def _filled(context: EngineContext, server: Server, schema: str, tables: Sequence[str]) -> Iterator[str]:
    """Yield those of `tables` that have a row."""
    for name in tables:
        if server.lines(context, f"SELECT 1 FROM {qualified(schema, name)} LIMIT 1"):  # noqa: S608  quoted
            yield name
