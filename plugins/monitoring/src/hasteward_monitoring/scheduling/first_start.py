"""Tell work that waits for its first start on a machine from work that has failed to happen.

A new machine has no record of any job, and its timer runs them all at its first start. Until then, what they
will put right is no reason for attention. The evidence of a `FirstStart` ends after minutes, so a timer that
does not start hides nothing.
"""

from __future__ import annotations

from collections.abc import Sequence

from hasteward_monitoring.scheduling.evidence import Fact, FirstStart, PointInTime, SavedLogs, Scheduled
from hasteward_monitoring.scheduling.point_in_time import NO_BASE
from hasteward_monitoring.scheduling.promise import TaskKind


def first_runs(facts: Sequence[Fact]) -> list[Scheduled]:
    """Return the scheduled work that waits for its first start."""
    if not any(isinstance(fact, FirstStart) for fact in facts):
        return []
    return [fact for fact in facts if isinstance(fact, Scheduled) and fact.has_never_run]


def awaits_first_run(fact: Fact, facts: Sequence[Fact]) -> bool:
    """Return whether a job that is about to have its first run settles what `fact` reports."""
    waiting = first_runs(facts)
    commands = {job.command for job in waiting}
    match fact:
        case Scheduled():
            return fact in waiting
        case PointInTime():
            # A restored server has no backup of its own yet.
            return fact.code in NO_BASE and TaskKind.BACKUP in commands
        case SavedLogs():
            # The log job has found that the server has the saved data, and is making the backup.
            return bool(fact.broken and fact.has_data) and TaskKind.LOGS in commands
        case _:
            return False
