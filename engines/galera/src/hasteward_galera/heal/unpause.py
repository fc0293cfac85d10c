"""Resumes the MariaDB in the repair of a member that has passed its point of no return."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import EngineContext, Record, StepHandler
from hasteward_galera.analyse.components import components
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.fence import begun_entries
from hasteward_galera.heal.members import read_now
from hasteward_galera.plan.kinds import StepKind


def can_unpause(context: EngineContext, client: ClusterClient, record: Record) -> bool:
    """Tell whether the operator may be resumed: the repair only waits for the member to join the others.

    Any earlier, the operator would start the member on files that are not captured, or half deleted.
    """
    waits = begun_entries(record, StepKind.REJOIN) and begun_entries(record, StepKind.SUSPEND)
    return bool(waits and components(read_now(context, client.cluster)))


def unpause(context: EngineContext, record: Record, handlers: Mapping[StepKind, StepHandler]) -> None:
    """Hand the cluster back to the operator: reset GaleraReady, then resume the MariaDB.

    The repair itself does the same when its wait for the member times out.
    """
    for entry in reversed(begun_entries(record, StepKind.SUSPEND, StepKind.LATCH)):
        handlers[StepKind(entry.act.kind)].undo(context, entry.act, record, entry.memo)
