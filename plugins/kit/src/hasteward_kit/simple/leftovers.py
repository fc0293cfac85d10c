"""List and discard what an interrupted restore or backup has left."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from hasteward.domain.cluster import ClusterRef
from hasteward.ports.context import (
    EngineContext,
)
from hasteward_kit.domain.kept_data import KeptData, KeptKind, require_listed
from hasteward_kit.simple.definition import EngineDefinition
from hasteward_kit.simple.target import COPY_SUFFIX, SimpleTarget, TargetState


def list_leftovers(
    engine: EngineDefinition, context: EngineContext, cluster: ClusterRef
) -> tuple[KeptData, ...]:
    """Return the uploads, and the mark of an unfinished load."""
    return tuple(_leftovers(cluster, SimpleTarget.find(engine, context, cluster).look()))


def _leftovers(cluster: ClusterRef, state: TargetState) -> Iterator[KeptData]:
    load = state.last_load
    if load.is_unfinished:
        earlier = f" (the data before it: {load.copy})" if load.copy else ""
        yield KeptData(
            cluster.name,
            f"the load of snapshot {load.snapshot}{earlier}",
            load.run,
            load.job,
            KeptKind.INCOMPLETE,
        )
    for path in state.uploads:
        job, _, run = path.removesuffix(COPY_SUFFIX).rpartition("/upload.")[2].partition(".")
        what = "the copy of a dump" if path.endswith(COPY_SUFFIX) else "an uploaded dump"
        yield KeptData(path, what, run, job, KeptKind.LEFTOVER)


def discard(
    engine: EngineDefinition, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]
) -> None:
    """Remove the `chosen` uploads, or the mark."""
    target = SimpleTarget.find(engine, context, cluster)
    state = target.look_when_idle()
    require_listed(chosen, tuple(_leftovers(cluster, state)))
    for data in chosen:
        context.check_lease()
        if data.kind is KeptKind.INCOMPLETE:
            target.record(replace(state.last_load, is_unfinished=False))
        else:
            target.remove_upload(data.name.rpartition("/")[2])
