"""How each job last ended for each cluster on this machine, and when it is due again."""

from __future__ import annotations

import fcntl
import hashlib
import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING

from hasteward.adapters.files import try_lock
from hasteward.app.state import StateFile
from hasteward.domain.errors import DependencyError, ExitCode, InvalidInput
from hasteward_monitoring.scheduling.promise import TaskKind

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward_monitoring.scheduling.schedule import Schedule

KILLED = "job.killed"
_CANCELLED = "job.cancelled"
_LONGEST_TEXT = 2000
#: smaller corrections of the clock do not count as setting it back
_CORRECTION = timedelta(minutes=1)
#: these may be gone by the next try, whatever their exit status
_TEMPORARY_ERRORS = frozenset({"hook.refused", KILLED, "lock.held", "lease.held"})


@dataclass(frozen=True, slots=True)
class JobAttempt:
    """The last attempt of a job that came to an end.

    `begun` is the start of the whole run, so that jobs which ran together are due together. `failures` counts
    the failures in a row, the first of which was at `failing_since`. `message` and `hint` belong to the
    `error`. `skipped` is why the job was left to another machine.
    """

    begun: datetime
    status: int
    error: str = ""
    failures: int = 0
    failing_since: datetime | None = None
    retry: datetime | None = None
    succeeded: datetime | None = None
    message: str = ""
    hint: str = ""
    skipped: str = ""


def has_only_waited(last: JobAttempt | None) -> bool:
    """Return whether a job with this `last` attempt has yet to do its work on this machine."""
    return last is None or bool(last.skipped and not last.succeeded)


def job_key(file: str, job: str, cluster: str, repository: str, *, variant: str = "") -> str:
    """Return the key under which a job's history is stored. `file` is the real path of its configuration."""
    text = json.dumps([file, job, cluster, repository]) + variant
    return hashlib.sha256(text.encode()).hexdigest()[:32]


def kind_of(command: str) -> TaskKind:
    """Return the kind of task whose rules for queueing and retries apply to a job with this command.

    A plugin's command gets the rules of a verify: it blocks no other task, and is retried only after an error
    that may be temporary.
    """
    return TaskKind(command) if command in set(TaskKind) else TaskKind.VERIFY


def next_time(schedule: Schedule | None, last: JobAttempt | None, now: datetime) -> datetime | None:
    """Return when a job is due, by schedule or retry; None if it only runs by hand.

    It is due now if it has never run, or the clock was set back. Several missed times count as one.
    """
    if schedule is None:
        return None
    if last is None or last.begun > now + _CORRECTION:
        return now
    return min(filter(None, (schedule.next(last.begun), last.retry)))


class JobHistory:
    """The history of the job for one cluster and repository, which `key` names.

    A running job leaves a mark, and holds a lock on it. So a mark without a lock is that of a killed job.
    """

    def __init__(self, key: str) -> None:
        """Locate the job's two state files: its last attempt, and the mark that is set while it runs."""
        self.file = StateFile("jobs", key)
        self._mark = StateFile("running", key)

    def last(self) -> JobAttempt | None:
        """Return the job's last attempt, or None if none is known. A killed job counts as a failed
        attempt.
        """
        return self._unrecorded_death() or self._recorded()

    def has_failed(self) -> bool:
        """Whether the job's last attempt has failed."""
        last = self.last()
        return bool(last and last.failures)

    def is_running(self) -> bool:
        """Return whether a process is running the job now, and so holds the lock on its mark file."""
        if self._mark.read():
            with suppress(DependencyError, OSError), self._mark.path().open("rb") as file:
                return not try_lock(file, shared=True)
        return False

    def add(
        self,
        command: str,
        status: ExitCode,
        error: str,
        *,
        begun: datetime,
        ended: datetime,
        message: str = "",
        hint: str = "",
        skipped: str = "",
    ) -> None:
        """Record a finished attempt as the job's last one; for a failure, also when to retry it.

        `error` is the error's code, and `skipped` the reason if the job was left to another machine. Raises
        DependencyError if the history cannot be written.
        """
        if skipped:
            last = self._recorded()
            succeeded = last.succeeded if last else None
            self.file.write(JobAttempt(begun, status, succeeded=succeeded, skipped=skipped))
            return
        if status is ExitCode.OK:
            self.file.write(JobAttempt(begun, status, succeeded=ended))
            return
        # A long hint is dropped, not truncated: it may hold a command, and half of one is worse than none.
        hint = hint if len(hint) <= _LONGEST_TEXT else ""
        failure = JobAttempt(begun, status, error, message=message[:_LONGEST_TEXT], hint=hint)
        self.file.write(_with_count_and_retry(self.last(), failure, command, ended))

    def record_cancellation(self, command: str, run: Execution) -> None:
        """If a person has cancelled this scheduled run, record that, so that the job waits for its next time.

        After any other interruption, such as a shutdown, the job stays due.
        """
        from hasteward_commands.runs.records import Runs

        with suppress(DependencyError, InvalidInput):  # the run may have no record
            person = Runs().get(run.run.id).cancelled_by if run.asked_by else ""
            if person:
                text = f"{person} has cancelled it"
                now = run.clock.now()
                self.add(command, ExitCode.INTERRUPTED, _CANCELLED, begun=run.begun, ended=now, message=text)

    def record_death(self, now: datetime) -> None:
        """If the job was killed, record that. The retry delay begins `now`, as the time of death is
        unknown.
        """
        if killed := self._unrecorded_death(now):
            with suppress(DependencyError):
                self.file.write(killed)

    @contextmanager
    def running(self, command: str, begun: datetime) -> Iterator[None]:
        """Hold a locked mark during the block, from which others see that the job runs, or was killed.

        The block also runs if the mark cannot be written.
        """
        self.record_death(begun)
        # If the mark is left behind, "boot" and "after" show whether the machine has rebooted or the
        # history has changed since. In both cases the job does not count as killed.
        mark = {"command": command, "begun": begun.isoformat(), "boot": _boot_id(), "after": self.file.read()}
        with ExitStack() as stack:
            with suppress(DependencyError, OSError):
                file = stack.enter_context(self._mark.path().open("ab", buffering=0))
                fcntl.flock(file, fcntl.LOCK_EX)
                file.truncate(0)
                stack.callback(file.truncate, 0)
                file.write(json.dumps(mark).encode())
            yield

    def _recorded(self) -> JobAttempt | None:
        """Return the attempt in the history file, or None if the file is missing or damaged."""
        stored = self.file.read()
        try:
            return JobAttempt(
                begun=datetime.fromisoformat(stored["begun"]),
                status=int(stored["status"]),
                error=str(stored["error"]),
                failures=int(stored["failures"]),
                failing_since=_optional_time(stored["failingSince"]),
                retry=_optional_time(stored["retry"]),
                succeeded=_optional_time(stored["succeeded"]),
                message=str(stored.get("message", "")),
                hint=str(stored.get("hint", "")),
                skipped=str(stored.get("skipped", "")),
            )
        except KeyError, TypeError, ValueError:
            return None

    def _unrecorded_death(self, ended: datetime | None = None) -> JobAttempt | None:
        """Return a failed attempt if the job was killed and that is not recorded yet, otherwise None.

        A running job holds a lock on its mark file, so a mark that can be locked was left by a killed job. A
        job that went down with the machine does not count: it is simply due again. A first failure is retried
        at once, and later failures after a delay that begins at `ended`.
        """
        if not self._mark.read():
            return None
        try:
            with self._mark.path().open("rb") as file:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
                mark = json.load(file)
            # "after" is the history at the job's start. If that has changed, the end is already recorded.
            if mark["boot"] != _boot_id() or mark["after"] != self.file.read():
                return None
            command = mark["command"]
            begun = datetime.fromisoformat(mark["begun"])
        except DependencyError, OSError, KeyError, TypeError, ValueError:
            return None
        hint = "if memory ran out, the kernel says so: journalctl --dmesg --grep oom"
        death = JobAttempt(begun, ExitCode.FAILED, KILLED, message="its process was killed", hint=hint)
        death = _with_count_and_retry(self._recorded(), death, command, ended or begun)
        return death if death.failures > 1 else replace(death, retry=begun)


def _optional_time(text: str | None) -> datetime | None:
    return datetime.fromisoformat(text) if text else None


def _with_count_and_retry(
    last: JobAttempt | None, failure: JobAttempt, command: str, ended: datetime
) -> JobAttempt:
    """Return `failure` with the count of failures continued from `last`, and the time of any retry.

    The rules are those of the operator's queue, except that a cancelled job is not retried.
    """
    from hasteward_monitoring.scheduling.queue import is_retried, retry_delay
    from hasteward_monitoring.scheduling.tasks import Outcome

    last = last or JobAttempt(failure.begun, ExitCode.OK)
    kind = kind_of(command)
    failures = last.failures + 1
    # An outcome without an exit status is treated as a temporary failure, which is worth a retry.
    status = None if failure.error in _TEMPORARY_ERRORS else ExitCode(failure.status)
    outcome = Outcome(status, failure.begun, ended, failure.error)
    retried = failure.error != _CANCELLED and is_retried(kind, outcome)
    retry = ended + retry_delay(kind, outcome, failures) if retried else None
    since = last.failing_since or failure.begun
    return replace(failure, failures=failures, failing_since=since, retry=retry, succeeded=last.succeeded)


def _boot_id() -> str:
    """Return the id that Linux changes at every boot, or "" if it cannot be read."""
    with suppress(OSError):
        return Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii")
    return ""
