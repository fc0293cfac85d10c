"""Performs the steps of a repair.

Each step checks the current state before it destroys anything, and can be repeated.
"""

from __future__ import annotations

from hasteward import Captures, ClusterRef, Direction, EngineContext, HealRequest, StepHandler, walk
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.data import Capture, Clear, HelperPod, JoinOnly, Recover, SavePosition
from hasteward_galera.heal.joining import Rejoin, Restart, Tidy
from hasteward_galera.heal.latch import Latch
from hasteward_galera.heal.rollback import Guarded, Rollback
from hasteward_galera.heal.start import start_handlers
from hasteward_galera.heal.switches import Orphan, Stop, Suspend, SwitchPrimary, Unlatch
from hasteward_galera.heal.unpause import can_unpause, unpause
from hasteward_galera.plan.kinds import Kind


def heal(context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
    """Perform the repair steps in the request's journal, or undo them.

    With `only_pause`, just resume the operator if that is safe. Every undo is guarded, so that the cluster
    goes back to the operator only if that loses no data.
    """
    client = ClusterClient(cluster)
    record = order.journal.record
    is_cluster_wide = any(
        entry.act.kind in {Kind.STOP_ALL, Kind.UNFORCE, Kind.SETTLE} for entry in record.entries
    )
    if is_cluster_wide:
        by_kind = start_handlers(client, order.captures)
    else:
        by_kind = handlers(client, order.captures)
    if order.only_pause and not is_cluster_wide and can_unpause(context, client, record):
        unpause(context, record, by_kind)
        return
    if order.direction is Direction.BACK:
        rollback = Rollback(client, order)
        by_kind = {kind: Guarded(handler, rollback) for kind, handler in by_kind.items()}
    walk(context, order, {kind.value: handler for kind, handler in by_kind.items()})


def handlers(client: ClusterClient, captures: Captures) -> dict[Kind, StepHandler]:
    """Return the handler for each kind of step in the repair of one member."""
    return {
        Kind.STOP: Stop(client),
        Kind.HOLD: Stop(client),
        Kind.HELPER: HelperPod(client),
        Kind.SUSPEND: Suspend(client),
        Kind.ORPHAN: Orphan(client),
        Kind.SWITCH_PRIMARY: SwitchPrimary(client),
        Kind.RECOVER: Recover(client),
        Kind.CAPTURE: Capture(client, captures),
        Kind.CLEAR: Clear(client),
        Kind.SAVE_POSITION: SavePosition(client),
        Kind.JOIN_ONLY: JoinOnly(client),
        Kind.LATCH: Latch(client),
        Kind.UNLATCH: Unlatch(client),
        Kind.RESTART: Restart(client),
        Kind.REJOIN: Rejoin(client),
        Kind.TIDY: Tidy(client),
    }
