"""Carries out or undoes a treatment, by giving each step to its handler."""

from __future__ import annotations

import contextlib

from hasteward import (
    Captures,
    ClusterRef,
    Direction,
    EngineContext,
    HastewardError,
    HealRequest,
    Overtaken,
    StepHandler,
    walk,
    watched_captures,
)
from hasteward_galera.heal.bootstrap import start_handlers
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.failover import PrimaryWatch, WatchedStep, warn_if_suspended
from hasteward_galera.heal.first_joiners import JoinFirst
from hasteward_galera.heal.isolation import Orphan, Stop, Suspend, SwitchPrimary, Unlatch
from hasteward_galera.heal.joining import Rejoin, Restart, Tidy
from hasteward_galera.heal.rollback import GuardedStep, Rollback
from hasteward_galera.heal.transfer_protection import Latch
from hasteward_galera.heal.unpause import can_unpause, unpause
from hasteward_galera.heal.volume_steps import (
    CaptureMember,
    ClearDatadir,
    HelperPod,
    JoinOnly,
    RecheckPosition,
    SavePosition,
)
from hasteward_galera.plan.kinds import StepKind

#: the steps between the stop of one member and its start, apart from the capture
_VOLUME_STEPS = (
    StepKind.RECOVER,
    StepKind.HELPER,
    StepKind.CLEAR,
    StepKind.SAVE_POSITION,
    StepKind.JOIN_ONLY,
)


def heal(context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
    """Perform the repair steps in the request's journal, or undo them.

    With `only_pause`, just resume the operator if that is safe. Every undo is guarded, so that the cluster
    goes back to the operator only if that loses no data.
    """
    client = ClusterClient(cluster)
    record = order.journal.record
    # Some kinds of steps have another handler in the repair of a whole cluster than in that of one member.
    is_cluster_wide = any(
        entry.act.kind in {StepKind.STOP_ALL, StepKind.UNFORCE, StepKind.SETTLE} for entry in record.entries
    )
    cleanup = contextlib.ExitStack()
    if is_cluster_wide:
        by_kind = start_handlers(client, order.captures, cleanup) | {
            StepKind.REJOIN: JoinFirst(client, cleanup)
        }
    else:
        watch = PrimaryWatch(context, client, record)
        by_kind = handlers(client, watched_captures(order.captures, watch.poll))
        by_kind |= {kind: WatchedStep(by_kind[kind], watch) for kind in _VOLUME_STEPS}
    if order.only_pause and not is_cluster_wide and can_unpause(context, client, record):
        unpause(context, record, by_kind)
        return
    if order.direction is Direction.BACK:
        rollback = Rollback(client, order)
        by_kind = {kind: GuardedStep(handler, rollback) for kind, handler in by_kind.items()}
    try:
        with cleanup:
            walk(context, order, {kind.value: handler for kind, handler in by_kind.items()})
    except (HastewardError, KeyboardInterrupt) as error:
        if order.direction is Direction.FORWARD and not isinstance(error, Overtaken):
            warn_if_suspended(context, client, order.journal.record)
        raise


def handlers(client: ClusterClient, captures: Captures) -> dict[StepKind, StepHandler]:
    """Return the handler for each kind of step in the repair of one member."""
    return {
        StepKind.STOP: Stop(client),
        StepKind.HOLD: Stop(client),
        StepKind.HELPER: HelperPod(client),
        StepKind.SUSPEND: Suspend(client),
        StepKind.ORPHAN: Orphan(client),
        StepKind.SWITCH_PRIMARY: SwitchPrimary(client),
        StepKind.RECOVER: RecheckPosition(client),
        StepKind.CAPTURE: CaptureMember(client, captures),
        StepKind.CLEAR: ClearDatadir(client),
        StepKind.SAVE_POSITION: SavePosition(client),
        StepKind.JOIN_ONLY: JoinOnly(client),
        StepKind.LATCH: Latch(client),
        StepKind.UNLATCH: Unlatch(client),
        StepKind.RESTART: Restart(client),
        StepKind.REJOIN: Rejoin(client),
        StepKind.TIDY: Tidy(client),
    }
