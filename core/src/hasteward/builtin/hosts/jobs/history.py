"""How each job last ended for each cluster on this machine, and when it is due again."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from hasteward.app.state import StateFile
from hasteward.domain.errors import ExitCode
from hasteward.scheduling.promise import TaskKind

if TYPE_CHECKING:
    from hasteward.scheduling.schedule import Schedule

#: smaller corrections of the clock do not count as setting it back
_CORRECTION = timedelta(minutes=1)
#: these may be gone by the next try, whatever their exit status
_TEMPORARY = frozenset({"hook.refused", "job.killed", "lock.held", "lease.held"})


@dataclass(frozen=True, slots=True)
class JobAttempt:
    """The last one that came to an end. `begun` is the start of its run, so that jobs which ran together are
    due together. It is the last of `failures` in a row, the first of which was at `failing_since`.
    """

    begun: datetime
    status: int
    error: str = ""
    failures: int = 0
    failing_since: datetime | None = None
    retry: datetime | None = None
    succeeded: datetime | None = None


def kind_of(command: str) -> TaskKind:
    """The operator's kind of task for a command. Those of plugins count as a verify: they exclude nothing,
    and are retried only after an error that may be temporary.
    """
    return TaskKind(command) if command in set(TaskKind) else TaskKind.VERIFY


def next_time(schedule: Schedule | None, last: JobAttempt | None, now: datetime) -> datetime | None:
    """When it is due; None if it only runs by hand. Several missed times count as one."""
    if schedule is None:
        return None
    if last is None or last.begun > now + _CORRECTION:
        return now
    return min(filter(None, (schedule.next(last.begun), last.retry)))


class JobHistory:
    """The history of the job for one cluster and repository, which `key` names."""

    def __init__(self, key: str) -> None:
        self.file = StateFile("jobs", key)

    def last(self) -> JobAttempt | None:
        """None if it has never ended, or that is forgotten."""
        found = self.file.read()
        try:
            times = (found[name] for name in ("failingSince", "retry", "succeeded"))
            return JobAttempt(
                datetime.fromisoformat(found["begun"]),
                int(found["status"]),
                str(found["error"]),
                int(found["failures"]),
                *(one and datetime.fromisoformat(one) for one in times),
            )
        except (KeyError, TypeError, ValueError):
            return None

    def add(self, command: str, status: ExitCode, error: str, *, begun: datetime, ended: datetime) -> None:
        """Record an attempt. A failed one is retried by the operator's rule. Raises DependencyError."""
        if status is ExitCode.OK:
            self.file.write(JobAttempt(begun, status, succeeded=ended))
            return
        from hasteward.scheduling.queue import is_retried, retry_delay
        from hasteward.scheduling.tasks import Outcome

        last = self.last() or JobAttempt(begun, ExitCode.OK)
        kind, failures = kind_of(command), last.failures + 1
        outcome = Outcome(None if error in _TEMPORARY else status, begun, ended)
        retry = ended + retry_delay(kind, outcome, failures) if is_retried(kind, outcome) else None
        since = last.failing_since or begun
        self.file.write(JobAttempt(begun, status, error, failures, since, retry, last.succeeded))
