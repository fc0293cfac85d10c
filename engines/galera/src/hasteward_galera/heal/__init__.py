"""Performs the steps of a repair. Each checks the current state before it destroys anything, and can be
repeated.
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
    """Perform the steps in the order's journal."""
    starts = any(
        entry.act.kind in {Kind.STOP_ALL, Kind.UNFORCE, Kind.SETTLE} for entry in order.journal.record.entries
    )
    found = (start_handlers if starts else handlers)(ClusterClient(cluster), order.captures)
    if order.only_pause and not starts and can_unpause(context, ClusterClient(cluster), order.journal.record):
        unpause(context, order.journal.record, found)
        return
    if order.direction is Direction.BACK:
        rollback = Rollback(ClusterClient(cluster), order)
        found = {kind: Guarded(handler, rollback) for kind, handler in found.items()}
    walk(context, order, {kind.value: handler for kind, handler in found.items()})


def handlers(client: ClusterClient, captures: Captures) -> dict[Kind, StepHandler]:
    """The handler of each kind of step."""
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
