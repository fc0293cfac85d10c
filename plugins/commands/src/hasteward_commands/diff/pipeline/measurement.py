"""Measure live databases as a backup would, without saving anything."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from hasteward.domain.backups.sizes import Sizes, sizes_of
from hasteward.domain.events import Event, Gap, Progress
from hasteward.domain.snapshots.selection import Selection
from hasteward.ports.context import DumpOptions, EngineContext, Reporter

if TYPE_CHECKING:
    from hasteward.domain.cluster import ClusterRef
    from hasteward.domain.snapshots.manifest import Manifest
    from hasteward.plugins.engine import Engine


@dataclass(slots=True)
class _Drain:
    """Takes a dump's bytes and events. It passes on only the progress, and notes whether data was unread."""

    reporter: Reporter
    position: int = 0
    has_missed_data: bool = False

    def write(self, data: bytes | memoryview) -> None:
        self.position += len(data)

    def emit(self, event: Event) -> None:
        if isinstance(event, Gap):
            self.has_missed_data |= not event.torn
        elif isinstance(event, Progress):
            self.reporter.emit(event)


def measure_live(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    backup: Manifest,
    databases: Sequence[str],
) -> Sizes | None:
    """Return the live sizes of `databases`, without the rows that `backup` excludes.

    Returns None if some data could not be read, because that would seem to be lost.
    """
    drain = _Drain(context.reporter)
    context = replace(
        context, approve=lambda _plan: True, reporter=drain, databases=tuple(databases), is_unlocked=True
    )
    selection = Selection(tuple(databases), exclude_table_data=backup.selected.exclude_table_data)
    options = DumpOptions(selection=selection)
    proof = engine.hooks.dump(context=context, cluster=cluster, sink=drain, options=options)
    live = replace(backup, size=drain.position, sections=tuple(proof.sections), catalog=proof.catalog)
    return None if drain.has_missed_data else sizes_of(live)
