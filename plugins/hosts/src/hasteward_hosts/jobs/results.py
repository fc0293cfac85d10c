"""A job for one cluster and one repository, and how it has ended."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from hasteward.app import traits
from hasteward.app.output.document import Result
from hasteward.app.output.report import error_data
from hasteward.app.output.results import Envelope, ErrorData
from hasteward.app.run import Request, run
from hasteward.domain.errors import ExitCode, HastewardError, RunFailed
from hasteward.domain.events import StepDone
from hasteward.domain.moment import format_moment
from hasteward.domain.run import RunPart
from hasteward.ports.optional import provides
from hasteward.ports.request import Confirmation
from hasteward_commands.backup.request import BackupData
from hasteward_hosts.jobs.state.history import JobHistory, has_only_waited
from hasteward_monitoring.scheduling.promise import TaskKind

if TYPE_CHECKING:
    from datetime import datetime

    from hasteward.app.execution import Execution
    from hasteward.app.world import World
    from hasteward.ports.context import Reporter
    from hasteward_monitoring.hook_programs import HookPrograms
    from hasteward_monitoring.scheduling.schedule import Schedule


@dataclass(frozen=True, slots=True)
class Cutoff:
    """The `time` at which a restore test is stopped, and the `reason`."""

    time: datetime
    reason: str
    hint: str

    def error(self) -> RunFailed:
        """Return the error of a test that has not ended by then."""
        return RunFailed(
            f"the restore test was stopped without a verdict, because {self.reason}",
            hint=self.hint,
            code="job.timeout",
        )


@dataclass(frozen=True, slots=True)
class Limits:
    """A job's own limits.

    `timeout` is in seconds, for each cluster. `parallel` limits how many of its clusters run at the same
    time, in addition to the limit of the run.

    A scheduled restore test has its `schedule`, and in `backups` those of the backups that cannot run beside
    it. It must end before any of them is due.
    """

    timeout: float | None = None
    parallel: int | None = None
    schedule: Schedule | None = None
    backups: tuple[Schedule, ...] = ()

    def deadline(self, start: datetime) -> Cutoff | None:
        """Return when a job that begins at `start` is stopped, for all of its clusters; None if never."""
        if self.schedule is None:
            return None
        own = self.schedule.deadline(start)
        backup = min((schedule.next(start) for schedule in self.backups), default=own)
        if backup < own:
            hint = "they share pre_hook or post_hook: give those to only one job, or leave the test more time"
            return Cutoff(backup, "a backup is due", hint)
        hint = "its log shows where it waited; if it only needs longer, give it a schedule with longer pauses"
        return Cutoff(own, "it is due again", hint)


@dataclass(frozen=True, slots=True)
class Job:
    """A request of a job, for one cluster and one repository, with their names in the configuration file.

    `request` is an error if it could not be created; the job then fails with it. A dry run only starts jobs
    whose command has a plan (`plans`). With a `key`, this machine remembers how it has ended. `explain` puts
    a failure into words. `about` names engine, namespace and cluster for observers. `reason_to_skip` asks
    whether another machine does the job.
    """

    name: str
    command: str
    request: Request | HastewardError
    cluster_name: str = ""
    repository_name: str = ""
    plans: bool = True
    key: str = ""
    limits: Limits = field(default_factory=Limits)
    hooks: HookPrograms | None = None
    explain: Callable[[Envelope], Iterable[str]] | None = None
    about: tuple[str, str, str] = ("", "", "")
    verifies_natively: bool = False
    reason_to_skip: Callable[[], str | None] | None = None
    saves_logs: bool = False

    def __str__(self) -> str:
        return _title(self.name, self.command, self.cluster_name, self.repository_name)

    @property
    def task(self) -> str:
        """What the job counts as for queueing and retries: its command, or "logs"."""
        return TaskKind.LOGS.value if self.saves_logs else self.command

    @property
    def cluster(self) -> Any:
        """The cluster of the request, if it has one."""
        return self.request.cluster if provides(self.request, traits.WithCluster) else None

    def start(self, world: World, reporter: Reporter, *, asked_by: str, dry_run: bool = False) -> Envelope:
        """Run the job as an inner run of ``hasteward run``, and return its answer.

        Nobody is asked for confirmation: by configuring the job, the user has agreed to its plan.
        """
        agreed = Confirmation(dry_run=dry_run, agreed=True)
        return run(
            self, world=world, confirmation=agreed, reporter=reporter, part_of="run", asked_by=asked_by
        ).answer()

    def perform(self, run: Execution) -> Any:
        """Carry out the job's request. If the request could not be built, raise that error now."""
        if isinstance(self.request, HastewardError):
            raise self.request
        try:
            data = run.perform(self.request)
        except HastewardError as error:
            # Logs wait for the first backup, and for the end of a prune. If that lasts, they become late.
            must_wait = error.code == "logs.no_base" or error.exit_code is ExitCode.REPOSITORY_LOCKED
            if not (self.saves_logs and must_wait):
                raise
            run.recorder.emit(StepDone("job", f"{self.name} waits: {error.message}"))
            return SkippedJob(error.message)
        is_new_log_job = self.saves_logs and self.key and has_only_waited(JobHistory(self.key).last())
        return _without_inherited_break(data, run) if is_new_log_job else data

    def ended(self, answer: Envelope | None) -> JobData:
        """Return the job's result, explained if it failed. `answer` is None if it was not started."""
        explanation = self.explain(answer) if self.explain and answer and not answer.success else ()
        return JobData(
            name=self.name,
            command=self.command,
            cluster=self.cluster_name,
            repository=self.repository_name,
            answer=answer,
            key=self.key,
            explanation=tuple(explanation),
            skipped=why_skipped(answer),
        )


@dataclass(frozen=True, slots=True)
class SkippedJob(Result):
    """The data in the answer of a job that this machine has left to another one, or that has to wait."""

    skipped: str

    @property
    def status(self) -> ExitCode:
        """Always OK."""
        return ExitCode.OK


def _without_inherited_break(data: BackupData, run: Execution) -> BackupData:
    """Turn a break into a warning if it was over before a log job's first run on this machine.

    So it is after a recovery: the server has the saved data, and another job has made the backup.
    """
    logs = data.logs
    if not (logs and logs.until and logs.broken and logs.broken.has_data) or logs.backup:
        return data
    until = format_moment(logs.broken.until)
    run.warn("logs.new_chain", f"the earlier logs end at {until}: {logs.broken.reason}")
    return replace(data, logs=replace(logs, broken=None))


def why_skipped(answer: Envelope | None) -> str:
    """Return the reason if the job was skipped, otherwise ""."""
    return answer.data.skipped if answer and isinstance(answer.data, SkippedJob) else ""


@dataclass(frozen=True, slots=True)
class JobData(Result):
    """A job for one cluster and one repository. `answer` is the answer of its command, as with ``--output
    json``; null if it was not started. `key` is the same in every run. If it failed, `explanation` has the
    cause and the next command, as lines for people. If this machine has left the job to another one,
    or logs have to wait, `skipped` is the reason, and the answer has no data of the command.
    """

    name: str
    command: str
    cluster: str
    repository: str
    answer: Envelope | None
    key: str = ""
    explanation: tuple[str, ...] = ()
    skipped: str = ""

    def __str__(self) -> str:
        return _title(self.name, self.command, self.cluster, self.repository)


@dataclass(frozen=True, slots=True)
class JobsData(Result):
    """All jobs, in the order of the file."""

    jobs: tuple[JobData, ...]
    dry_run: bool

    @property
    def status(self) -> ExitCode:
        """INTERRUPTED if a job was interrupted or never started, PARTIAL if a job failed, otherwise OK."""
        codes = {job.answer.exit_code for job in self.jobs if job.answer}
        if ExitCode.INTERRUPTED in codes or not (self.dry_run or all(job.answer for job in self.jobs)):
            return ExitCode.INTERRUPTED
        return ExitCode.PARTIAL if codes - {ExitCode.OK} else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """At least one error for each job that failed. Each message begins with the job's title."""
        errors = []
        for job in self.jobs:
            if job.answer:
                errors += [
                    replace(error, message=f"{job}: {error.message}") for error in errors_of(job.answer)
                ]
        return tuple(errors)

    @property
    def run_parts(self) -> tuple[RunPart, ...]:
        """A notification part for each job that has finished, and was neither skipped nor interrupted."""
        return tuple(
            RunPart(job.key or str(job), str(job), code_of(job.answer), (str(job), *job.explanation))
            for job in self.jobs
            if job.answer and job.answer.exit_code != ExitCode.INTERRUPTED and not job.skipped
        )


def errors_of(answer: Envelope) -> Iterator[ErrorData]:
    """Yield the errors of a failed answer, or a generic error if it names none. A success yields nothing."""
    if not answer.success:
        unnamed = RunFailed(f"it exited with status {answer.exit_code}", code="job.failed")
        yield from answer.errors or (error_data(unnamed),)


def has_mended_break(answer: Envelope) -> bool:
    """Return whether a log job only reports a break after which it saves logs again, with no data lost.

    Nothing is left to do or to repeat, so the job's history counts that as done.
    """
    logs = answer.data.logs if isinstance(answer.data, BackupData) else None
    return bool(logs and logs.until and logs.broken and logs.broken.has_data) and len(answer.errors) == 1


def code_of(answer: Envelope) -> str:
    """Return the code of the answer's first error, or "" if it is a success."""
    return next((error.code for error in errors_of(answer)), "")


def _title(name: str, command: str, cluster: str, repository: str) -> str:
    """Return a job's title, such as ``nightly (backup): shop, repository main``."""
    name = name if name == command else f"{name} ({command})"
    store = f"repository {repository}" if repository else ""
    return f"{name}: {', '.join(filter(None, (cluster, store)))}"
