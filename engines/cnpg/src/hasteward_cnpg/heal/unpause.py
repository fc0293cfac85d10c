"""Resumes reconciliation in a repair that is not finished."""

from __future__ import annotations

from collections.abc import Mapping

from hasteward import ActState, EngineContext, Record, StepHandler
from hasteward_cnpg.plan.acts import StepKind


def has_paused(record: Record) -> bool:
    """Return whether the repair has paused reconciliation, and has not reached the step that resumes it."""
    return any(entry.act.kind == StepKind.PAUSE and entry.begun for entry in record.entries)


def can_fail_over(record: Record) -> bool:
    """Return whether this unfinished repair may resume reconciliation, so that a lost primary is replaced.

    During a failover, the operator may recreate the pod of a fenced member, and that rewinds a former
    primary. The rewind would destroy the commits that only this member has. So the repair must have compared
    the stopped member with the primary (VERIFY), and must have saved every member that it captures (CAPTURE).
    In a promotion, the start of the new primary (START) comes after the comparison.
    """
    comparisons = [entry for entry in record.entries if entry.act.kind in {StepKind.VERIFY, StepKind.START}]
    if not comparisons:
        return False
    captures = [entry for entry in record.entries if entry.act.kind == StepKind.CAPTURE]
    is_compared = all(entry.state is ActState.DONE for entry in comparisons)
    is_captured = all(entry.state is ActState.DONE for entry in captures)
    return is_compared and is_captured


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
    context.check_lease()
    # The helper pods go first, because the members' own pods may return once the pause ends.
    for kind in (StepKind.HELPER, StepKind.PAUSE):
        for entry in record.entries:
            if entry.begun and entry.act.kind == kind:
                handlers[kind].undo(context, entry.act, record, entry.memo)
