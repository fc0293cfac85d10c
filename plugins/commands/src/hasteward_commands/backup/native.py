"""A backup that the database's own operator makes and stores."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.pipelines.common.approval import guarded
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext, NativeOutcome


@dataclass(frozen=True, slots=True)
class NativeResult:
    """What the operator reported, and how long it took."""

    outcome: NativeOutcome
    seconds: float


def native_backup(engine: Engine, context: EngineContext, cluster: ClusterRef) -> NativeResult:
    """Request the backup under the cluster's Lease, so that no repair runs at the same time."""
    spec = engine.require(Capability.NATIVE)
    begun = context.clock.monotonic()
    with guarded(context, lock=cluster) as leased:
        outcome = spec.native(context=leased, cluster=cluster)
    return NativeResult(outcome, round(context.clock.monotonic() - begun, 3))
