"""Combine what a repository and a scheduler know about a cluster's saved logs.

The repository shows breaks to any machine. The scheduler is fresher, because an idle run saves nothing.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

from hasteward_monitoring.scheduling.evidence import Fact, FailedRun, Promised, SavedLogs, Scheduled
from hasteward_monitoring.scheduling.promise import TaskKind

#: codes of reasons, and of the errors of a run
LOGS_BROKEN = "logs.broken"
LOGS_CRASHED = "logs.crashed"
LOGS_LATE = "logs.late"
LOGS_NEED_BACKUP = "logs.need_backup"
LOGS_NO_BASE = "logs.no_base"


def logs_until(facts: Sequence[Fact]) -> datetime | None:
    """Return the time before which every commit of a cluster is saved, or None if no logs are."""
    stored = [fact for fact in facts if isinstance(fact, SavedLogs)]
    times = [fact.until for fact in stored]
    # A run that has not noticed a break yet still succeeds.
    if not any(fact.broken for fact in stored):
        times += map(_last_success, facts)
    return max(filter(None, times), default=None)


def is_log_job(fact: Fact) -> bool:
    """Return whether the fact is a scheduler's, about a job that saves logs on a schedule."""
    match fact:
        case Scheduled():
            return fact.command == TaskKind.LOGS
        case Promised():
            return fact.promise.kind is TaskKind.LOGS
        case _:
            return False


def log_failure(fact: Fact) -> str:
    """Return the error code if the fact says that the last run to save logs has failed, otherwise ""."""
    match fact:
        case FailedRun() if fact.command == TaskKind.LOGS:
            return fact.code
        case Promised() if fact.promise.kind is TaskKind.LOGS and fact.record.due:
            return fact.record.error
        case _:
            return ""


def _last_success(fact: Fact) -> datetime | None:
    match fact:
        case Scheduled() if fact.command == TaskKind.LOGS:
            return fact.last
        case Promised() if fact.promise.kind is TaskKind.LOGS and fact.record.succeeded:
            # A run saves what was committed before it began.
            return fact.record.succeeded - timedelta(seconds=fact.record.seconds or 0)
        case _:
            return None
