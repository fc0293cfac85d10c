"""What the history of a job that saves logs says. Such a job runs every few minutes, beside the others."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime

from hasteward.domain.suggestion import Hint, Suggestion
from hasteward_hosts.jobs.config.tables import PlannedJob
from hasteward_hosts.jobs.state.first_backup import AWAITS_FIRST_BACKUP
from hasteward_hosts.jobs.state.history import JobAttempt, JobHistory, has_only_waited, next_time
from hasteward_monitoring.scheduling.evidence import Scheduled
from hasteward_monitoring.scheduling.promise import GRACE, PATIENCE, Deadline, TaskKind


def scheduled_logs(
    planned: PlannedJob,
    last: JobAttempt | None,
    repository: str,
    *,
    backed_up: datetime | None,
    now: datetime,
) -> Iterator[Scheduled]:
    """Yield the fact that says when the log job is due again; nothing if it only runs by hand.

    A run that has only waited does not count as done. Before its first success, the job is due after the
    cluster's newest backup, which was `backed_up` at that time. Without a backup it is never late.
    """
    schedule = planned.job.schedule
    if schedule is None:
        return
    succeeded = last.succeeded if last else None
    if succeeded and succeeded > now + PATIENCE:
        succeeded = None  # the clock was set back
    since = succeeded or backed_up
    if last and last.skipped == AWAITS_FIRST_BACKUP:
        since = last.begun  # The job ends that wait by itself, so it is only late if it is not started.
    if succeeded and last:
        # A run saves what was committed before it began, however long it takes.
        succeeded = min(succeeded, last.begun)
    yield Scheduled(
        TaskKind.LOGS.value,
        repository,
        last=succeeded,
        due=schedule.next(since) if since else now,
        next=Suggestion("run", arguments=[planned.job.name]),
        patience=GRACE,
        why=last.skipped if last else "",
        hint=Hint("to see whether jobs start by themselves: ", Suggestion("timer status")),
        has_never_run=has_only_waited(last),
    )


def has_stopped_log_job(jobs: Iterable[PlannedJob], now: datetime) -> bool:
    """Return whether a log job is no longer started, or does not end."""
    for planned in jobs:
        if planned.job.saves_logs:
            due = next_time(planned.job.schedule, JobHistory(planned.key).last(), now)
            if due and Deadline(due, GRACE).has_passed(now):
                return True
    return False
