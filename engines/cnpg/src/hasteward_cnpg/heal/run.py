"""Carries out or undoes a treatment, by giving each step to its handler."""

from __future__ import annotations

from hasteward import (
    Captures,
    ClusterRef,
    Direction,
    EngineContext,
    HealRequest,
    Remediation,
    StepHandler,
    walk,
)
from hasteward_cnpg.heal.client import ClusterClient
from hasteward_cnpg.heal.failover import walk_forward
from hasteward_cnpg.heal.isolation import FenceReplica, Pause, Remove
from hasteward_cnpg.heal.pods import HelperPod, MarkUnrecoverable, Rejoin, Restart
from hasteward_cnpg.heal.promote import promotion_steps
from hasteward_cnpg.heal.recheck import Rechecked
from hasteward_cnpg.heal.recycle import Recycle
from hasteward_cnpg.heal.replace import ReplaceVolumes
from hasteward_cnpg.heal.rollback_guard import RollbackGuard
from hasteward_cnpg.heal.space import relief_handlers
from hasteward_cnpg.heal.unfence import Unfence
from hasteward_cnpg.heal.unpause import can_unpause, unpause
from hasteward_cnpg.heal.volumes import (
    AdoptNewData,
    CaptureFiles,
    Clone,
    DeleteData,
    DiscardOldData,
    Rewind,
    VerifyData,
    VolumeMaintenance,
)
from hasteward_cnpg.plan.acts import StepKind
from hasteward_cnpg.plan.space import SpaceStepKind


def heal(context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
    """Perform or roll back the steps in the request's journal, with the handlers for its kind of repair.

    With `only_pause`, only reconciliation is resumed, where that is safe. Unless it is forced, a rollback
    keeps a fence or a pause that protects commits.
    """
    target = order.journal.record.target
    client = ClusterClient(cluster)
    if target.remediation is Remediation.RELIEF:
        handlers = relief_handlers(cluster, target.member, order.captures)
    else:
        make_handlers = promotion_steps if target.remediation is Remediation.PROMOTE else _replica_steps
        handlers = {kind.value: step for kind, step in make_handlers(client, order.captures).items()}
        handlers |= {StepKind.UNFENCE: Unfence(client), SpaceStepKind.RECYCLE: Recycle(client)}
    if order.only_pause and can_unpause(order.journal.record):
        unpause(context, order.journal.record, handlers)
        return
    if order.direction is Direction.FORWARD:
        walk_forward(context, client, order, handlers)
        return
    if not order.force:
        handlers |= {
            kind: RollbackGuard(handlers[kind], client, order.report)
            for kind in (StepKind.FENCE, StepKind.PAUSE)
        }
    walk(context, order, handlers)


def _replica_steps(client: ClusterClient, captures: Captures) -> dict[StepKind, StepHandler]:
    """Return the handlers for the repair of one replica, by kind of step.

    The `isolation` steps give a helper pod exclusive use of the volumes, and the steps on volumes repeat
    them. `Rechecked` checks the cluster again before data is overwritten.
    """
    isolation: dict[StepKind, StepHandler] = {
        StepKind.FENCE: FenceReplica(client),
        StepKind.PAUSE: Pause(client),
        StepKind.REMOVE: Remove(client),
        StepKind.HELPER: HelperPod(client),
    }
    volumes = VolumeMaintenance(client, isolation)
    return {
        **isolation,
        StepKind.RESTART: Restart(client),
        StepKind.MARK_UNRECOVERABLE: MarkUnrecoverable(client),
        StepKind.VERIFY: VerifyData(volumes),
        StepKind.CAPTURE: CaptureFiles(volumes, captures),
        StepKind.REWIND: Rechecked(Rewind(volumes), volumes),
        StepKind.EMPTY: Rechecked(DeleteData(volumes), volumes),
        StepKind.CLONE: Rechecked(Clone(volumes), volumes),
        StepKind.ADOPT: Rechecked(AdoptNewData(volumes), volumes),
        StepKind.REPLACE: ReplaceVolumes(volumes),
        StepKind.REJOIN: Rejoin(client),
        StepKind.DISCARD: DiscardOldData(client),
    }
