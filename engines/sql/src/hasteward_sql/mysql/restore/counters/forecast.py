"""Names the counters that a restore or an undo may raise, for its plan.

A restore knows its rows only after the load, so its plan goes by the links between counters and columns. An
undo has its rows in the server, and applies the rule.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator, Mapping, Sequence

from hasteward import EngineContext, RestoreOptions, RunFailed
from hasteward_sql.counters import raise_notes, set_back_notes
from hasteward_sql.mysql.collect.catalog import Schema
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.history import Survey
from hasteward_sql.mysql.collect.marks import KeptSchema
from hasteward_sql.mysql.collect.parked_tables import TableName
from hasteward_sql.mysql.restore.counters.catalog import Arrivals, CounterCatalog, counter_name
from hasteward_sql.mysql.restore.counters.raiser import CounterRaiser, recorded_moves
from hasteward_sql.mysql.restore.load.snapshot import RestoreItem
from hasteward_sql.mysql.restore.swap.schemas import SwapNames


def restore_notes(
    context: EngineContext,
    server: Server,
    schemas: Mapping[str, Schema],
    items: Sequence[RestoreItem],
    options: RestoreOptions,
) -> list[str]:
    """Return the plan's note on the counters that the restore of `items` may raise.

    `schemas` are the server's schemas. The copy of a table (--as) is tied to no counter.
    """
    if server.scratch or not items or (options.table and options.rename):
        return []
    names: list[str] = []
    restored: set[TableName] = set()
    for item in items:
        live = item.names.live
        tables = [item.table] if item.table else [*item.entry["tables"], *item.live.tables]
        restored.update((live, table.lower() if server.lower_case else table) for table in tables)
        if not item.replaces_rows:
            names += [f"sequence {live}.{name}" for name in item.entry.get("sequences", ())]
        if item.table and not item.replaces_rows:
            # Its foreign keys, and those that were dropped with it, are found during the load.
            names.append(f"any AUTO_INCREMENT of {live}.{item.table} and of the tables that it refers to")
    # A damaged table must not stop the plan. The restore warns of the counters that it cannot check.
    with contextlib.suppress(RunFailed):
        catalog = CounterCatalog(context, server, Arrivals(schemas))
        names += _linked_counters(catalog, restored, keeps_counters=items[0].replaces_rows)
    return raise_notes(names)


def _linked_counters(
    catalog: CounterCatalog, restored: Collection[TableName], *, keeps_counters: bool
) -> Iterator[str]:
    """Yield the counters that link the `restored` tables with tables that stay live.

    With `keeps_counters`, the tables get only their rows back, which their own counters may be behind.
    """
    for counter, feeds in catalog.reached.items():
        is_restored = counter.table in restored
        is_crossing = any((feed.holder.table in restored) != is_restored for feed in feeds)
        if is_crossing or (is_restored and keeps_counters):
            yield counter_name(counter)
    for feed in catalog.key_feeds:
        parent = feed.origin.table
        if parent in restored and feed.holder.table not in restored and not catalog.has_table(parent):
            yield f"any AUTO_INCREMENT of {feed.origin}"


def undo_notes(
    context: EngineContext, server: Server, survey: Survey, chosen: Mapping[KeptSchema, SwapNames]
) -> list[str]:
    """Return the plan's notes on the counters that the undo of the `chosen` kept data raises or sets back."""
    raiser = CounterRaiser(context, server, only_plans=True)
    lags = []
    # The kept data of an interrupted run may be incomplete. The undo then names the counters in its result.
    with contextlib.suppress(RunFailed):
        lags = raiser.behind_kept(chosen)
    moves = recorded_moves(survey.marks.get(kept.name, {}) for kept in chosen)
    return raise_notes(str(lag.counter) for lag in lags) + set_back_notes(map(counter_name, moves))
