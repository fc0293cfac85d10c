"""Performs the steps of a repair. Each checks the current state before it destroys anything, and can be
repeated.
"""

from __future__ import annotations

from hasteward import Captures, ClusterRef, EngineContext, HealRequest, Remediation, StepHandler, walk
from hasteward_cnpg.heal.client import ClusterClient
from hasteward_cnpg.heal.data import Adopt, Capture, Clone, Discard, Empty, Rewind, Verify, VolumeMaintenance
from hasteward_cnpg.heal.pods import HelperPod, MarkUnrecoverable, Rejoin, Restart
from hasteward_cnpg.heal.promote import promotion_steps
from hasteward_cnpg.heal.recycle import Recycle
from hasteward_cnpg.heal.space import relief_handlers
from hasteward_cnpg.heal.switches import FenceReplica, Pause, Remove
from hasteward_cnpg.plan.acts import Kind
from hasteward_cnpg.plan.space import SpaceKind


def heal(context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
    """Perform the steps in the order's journal."""
    target = order.journal.record.target
    if target.remediation is Remediation.RELIEF:
        walk(context, order, relief_handlers(cluster, target.member, order.captures))
        return
    client = ClusterClient(cluster)
    promotes = target.remediation is Remediation.PROMOTE
    handlers = promotion_steps(client, order.captures) if promotes else _steps(client, order.captures)
    named = {kind.value: handler for kind, handler in handlers.items()}
    walk(context, order, {**named, SpaceKind.RECYCLE.value: Recycle(client)})


def _steps(client: ClusterClient, captures: Captures) -> dict[Kind, StepHandler]:
    """The steps on one member."""
    isolation: dict[Kind, StepHandler] = {
        Kind.FENCE: FenceReplica(client),
        Kind.PAUSE: Pause(client),
        Kind.REMOVE: Remove(client),
        Kind.HELPER: HelperPod(client),
    }
    volumes = VolumeMaintenance(client, isolation)
    return {
        **isolation,
        Kind.RESTART: Restart(client),
        Kind.MARK_UNRECOVERABLE: MarkUnrecoverable(client),
        Kind.VERIFY: Verify(volumes),
        Kind.CAPTURE: Capture(volumes, captures),
        Kind.REWIND: Rewind(volumes),
        Kind.EMPTY: Empty(volumes),
        Kind.CLONE: Clone(volumes),
        Kind.ADOPT: Adopt(volumes),
        Kind.REJOIN: Rejoin(client),
        Kind.DISCARD: Discard(volumes),
    }
