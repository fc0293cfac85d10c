"""Resumes reconciliation in a repair that has passed its point of no return."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import ActState, EngineContext, Record, StepHandler
from hasteward_cnpg.plan.acts import StepKind


def can_unpause(record: Record) -> bool:
    """Return whether reconciliation may be resumed although this repair is unfinished.

    It may if the repair overwrites a replica in place (it has an ADOPT step), or has already deleted the
    replica's PVCs (REPLACE is done). A promotion and the repair of a full primary need their pause to the
    end; their remediation does not count as `overwrites`.
    """
    in_place = any(entry.act.kind == StepKind.ADOPT for entry in record.entries)
    deleted = any(
        entry.act.kind == StepKind.REPLACE and entry.state is ActState.DONE for entry in record.entries
    )
    return record.target.remediation.overwrites and (in_place or deleted)


def unpause(context: EngineContext, record: Record, handlers: Mapping[str, StepHandler]) -> None:
    """Delete the helper pod and resume reconciliation, so that failover works during an unfinished repair.

    That is safe: the replica stays fenced, so it is never promoted, and any commits of its own were captured
    before its data was changed. The journal needs no update, because a resumed repair pauses reconciliation
    again at each step on the volumes.
    """
    for entry in reversed(record.entries):
        if entry.begun and entry.act.kind in {StepKind.HELPER, StepKind.PAUSE}:
            handlers[entry.act.kind].undo(context, entry.act, record, entry.memo)
