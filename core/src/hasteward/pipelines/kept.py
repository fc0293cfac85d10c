"""List and discard what restores have left in a cluster."""

from __future__ import annotations

from typing import Literal

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.domain.kept import KeptData, Unwanted, discard_plan
from hasteward.pipelines.approval import guarded, sharing_host
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext


def list_kept(engine: Engine, context: EngineContext, cluster: ClusterRef) -> list[KeptData]:
    """Return the kept data within the cluster's selection, oldest first."""
    _require(engine, "kept")
    listed = engine.hooks.kept(context=context, cluster=cluster)
    if not engine.info.shares:
        listed = tuple(data for data in listed if context.share.owns(data.database, None))
    return sorted(listed, key=lambda data: (data.job, data.name))


def discard(
    engine: Engine, context: EngineContext, cluster: ClusterRef, unwanted: Unwanted
) -> tuple[KeptData, ...]:
    """Remove what is `unwanted`, if the plan is approved. Returns what the plan names."""
    _require(engine, "discard")
    listed = list_kept(engine, context, cluster)
    chosen = unwanted.choose(listed, context.clock.now())
    with guarded(sharing_host(engine, context, cluster), lock=cluster) as leased:
        if chosen and leased.approve(discard_plan(cluster, chosen, listed)):
            engine.hooks.discard(context=leased, cluster=cluster, chosen=chosen)
    return chosen


def _require(engine: Engine, hook: Literal["kept", "discard"]) -> None:
    if not engine.supports(hook):
        raise InvalidInput(
            f"engine {engine.info.name} does not manage kept data; the result of a restore says where it is",
            code="engine.unsupported",
        )
