"""Promises: the recurring tasks that a schedule commits to, and whether they are done in time.

A promise is judged by its outcome alone: it is broken if a run was due and none has succeeded in time. That
way even a cause that nobody has foreseen is reported. The operator and `get status` both use `find_breach`.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from typing import NamedTuple

from hasteward.domain.snapshots.gaps import BackupGap
from hasteward.domain.units import duration

#: how late a run may be; the first retry of a failed one comes after ten minutes
GRACE = timedelta(minutes=12)
#: how long a run may wait for others, and how long the first one may take, whose usual time is not known
PATIENCE = timedelta(hours=1)
#: a longer run raises the usual duration at once; a shorter run lowers it by at most this factor
_DECAY = 0.9
_MAX_MESSAGE_LENGTH = 600
#: `Breach.about` if the policy is not applied
POLICY = "policy"
#: `Breach.about` if the operator cannot write the status of an object
STATUS = "status"


class TaskKind(StrEnum):
    """The kinds of tasks, the most urgent first."""

    #: a restore or undo that a DatabaseRestore asks for
    RESTORE = "restore"
    REPAIR = "repair"
    #: the dry run of a DatabaseRestore
    PLAN = "plan"
    #: save the new part of a server's log; it takes seconds, and runs beside the other tasks
    LOGS = "logs"
    BACKUP = "backup"
    #: a backup by the database's own operator
    NATIVE = "native"
    COPY = "copy"
    VERIFY = "verify"
    #: a recovery from the logs that the database keeps; it says nothing about the dumps
    NATIVE_VERIFY = "native-verify"
    PRUNE = "prune"
    CHECK = "check"
    #: count the backups of a repository, and check that it can be opened
    STATS = "stats"


#: the kinds that are promised for a repository, not for a cluster
MAINTENANCE_KINDS = (TaskKind.PRUNE, TaskKind.CHECK)
#: the restore tests, which may take hours
TEST_KINDS = (TaskKind.VERIFY, TaskKind.NATIVE_VERIFY)
#: the kinds that put backups into a repository
WRITING_KINDS = (TaskKind.BACKUP, TaskKind.COPY)


@dataclass(frozen=True, slots=True, order=True)
class Promise:
    """A recurring task, such as the backup to one repository. `target` is the destination of a copy."""

    kind: TaskKind
    repository: str = ""
    target: str = ""

    def __str__(self) -> str:
        match self.kind:
            case TaskKind.NATIVE:
                return "native backup"
            case TaskKind.LOGS:
                return f"log backup to {self.repository}"
            case TaskKind.BACKUP | TaskKind.COPY:
                return f"{self.kind} to {self.target or self.repository}"
            case _:
                return str(self.kind)


@dataclass(frozen=True, slots=True)
class PromiseRecord:
    """What is known about the runs of a promise."""

    #: the first scheduled time for which no run has succeeded; None if no run is expected
    due: datetime | None = None
    #: the end of the last successful run
    succeeded: datetime | None = None
    #: how long a run usually takes
    seconds: int | None = None
    #: since when the current run has waited for other runs
    queued: datetime | None = None
    #: when the current run started
    begun: datetime | None = None
    #: the code of the last failure since the last success
    error: str = ""
    #: the message of that failure
    obstacle: str = ""
    #: the advice of that failure
    hint: str = ""
    #: when the delay after that failure ends
    retry: datetime | None = None
    #: the gaps that were open in the last saved backup
    gaps: tuple[BackupGap, ...] = ()
    #: what the next backup is compared with
    baseline: str = ""
    #: the repository has had backups of the cluster at least since this time
    stored_since: datetime | None = None
    #: whether the backup of the last successful run has gone from the repository
    missing: bool = False
    #: the ids of the tables at which backups have lost their connection since the last success
    lost_at: tuple[str, ...] = ()

    @property
    def last_stored(self) -> datetime | None:
        """The time of the last backup or copy; None if there was none, or it has gone."""
        if self.missing:
            return None
        return self.succeeded or self.stored_since

    def after_success(self, ended: datetime, seconds: float, due: datetime | None) -> PromiseRecord:
        """Return the record after a successful run that took `seconds`. The next run is `due`.

        The last failure is forgotten. The gaps stay, because a success alone does not close them. The usual
        duration rises at once after a longer run but falls slowly, so that one quick run does not make the
        next look late.
        """
        decayed_seconds = _DECAY * (self.seconds or 0)
        return PromiseRecord(
            due=due,
            succeeded=ended,
            seconds=round(max(seconds, decayed_seconds)),
            gaps=self.gaps,
            baseline=self.baseline,
            stored_since=self.stored_since,
        )

    def after_failure(self, ended: datetime, error: str, obstacle: str, hint: str = "") -> PromiseRecord:
        """Return the record after a run has failed or could not start. The run stays due.

        `error` is the code of the failure, and `obstacle` its message.
        """
        due = min(self.due or ended, ended)
        message = obstacle[:_MAX_MESSAGE_LENGTH]
        return replace(self, due=due, queued=None, begun=None, error=error, obstacle=message, hint=hint)


@dataclass(frozen=True, slots=True)
class Breach:
    """A broken promise."""

    #: a kind of task, `POLICY` or `STATUS`
    about: str
    repository: str
    since: datetime
    #: the cause, such as ``task.slow`` or the error code of the last run
    code: str
    #: the cause in words, which do not change as time passes
    text: str


@dataclass(frozen=True, slots=True)
class Deadline:
    """The time that a run is allowed, counted from when it was due, was queued or has begun.

    This is the one rule for lateness. The operator's tasks, the jobs of a host and the backups of a fleet
    differ only in how much time they are allowed.
    """

    start: datetime
    allowed: timedelta

    def has_passed(self, now: datetime) -> bool:
        """Return whether a run that has not succeeded by `now` is late."""
        return now >= self.start + self.allowed


class _Delay(NamedTuple):
    """Why a due run has not succeeded yet, and until when that is tolerated."""

    deadline: Deadline
    code: str
    text: str


def find_breach(promise: Promise, record: PromiseRecord, now: datetime) -> Breach | None:
    """Return the breach if a run was due and has missed its deadline, otherwise None."""
    if record.due is None:
        return None
    delay = _delay_of(record, record.due)
    if not delay.deadline.has_passed(now):
        return None
    return Breach(
        about=promise.kind.value,
        repository=promise.target or promise.repository,
        since=record.due,
        code=delay.code,
        text=f"no {promise} has succeeded since one was due at {utc_minute(record.due)}: {delay.text}",
    )


def _delay_of(record: PromiseRecord, due: datetime) -> _Delay:
    """Return what holds up the due run, and the deadline from which that counts as a broken promise.

    The run has failed, is still running, is queued, or has left no trace.
    """
    if record.error:
        return _Delay(Deadline(due, GRACE), record.error, record.obstacle)
    if record.begun is not None:
        text = f"it has been running since {utc_minute(record.begun)}"
        if record.seconds is None:
            return _Delay(Deadline(record.begun, PATIENCE), "task.slow", f"{text}, for the first time")
        usual = timedelta(seconds=record.seconds)
        allowed = usual + max(GRACE, usual / 2)
        text = f"{text}, and usually takes {duration(record.seconds)}"
        return _Delay(Deadline(record.begun, allowed), "task.slow", text)
    if record.queued is not None:
        return _Delay(Deadline(record.queued, PATIENCE), "task.waiting", "it waits for other runs to end")
    text = "no run is recorded; is hasteward's operator running?"
    return _Delay(Deadline(due, GRACE), "task.unrecorded", text)


def utc_minute(moment: datetime) -> str:
    """Format a time for a message, as in ``2026-03-01 02:00 UTC``."""
    return f"{moment.astimezone(UTC):%Y-%m-%d %H:%M} UTC"
