"""Carry out several requests, one after the other. If one fails, the next one is still started."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.app.document import Result
from hasteward.app.report import error_data
from hasteward.app.results import Envelope, ErrorData
from hasteward.app.run import Request, run
from hasteward.domain.errors import ExitCode, HastewardError, Refused, RunFailed
from hasteward.domain.events import Event, PhaseStarted, Warned
from hasteward.ports.host import HostRef
from hasteward.ports.request import Confirmation

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.app.recorder import Recorder

_MOMENT = 0.2


@dataclass(frozen=True, slots=True)
class Job:
    """A request of a job, for one cluster and one repository, with their names in the configuration file.

    `request` is an error if it could not be created; the job then fails with it. A dry run only starts jobs
    whose command has a plan (`plans`).
    """

    name: str
    command: str
    request: Request | HastewardError
    cluster_name: str = ""
    repository_name: str = ""
    plans: bool = True

    def __str__(self) -> str:
        return _title(self.name, self.command, self.cluster_name, self.repository_name)

    @property
    def cluster(self) -> Any:
        """The cluster of the request, if it has one."""
        return getattr(self.request, "cluster", None)

    def perform(self, run: Execution) -> Any:
        """Carry out the request, or raise its error."""
        if isinstance(self.request, HastewardError):
            raise self.request
        return run.perform(self.request)


@dataclass(frozen=True, slots=True)
class JobData(Result):
    """A job for one cluster and one repository. `answer` is the answer of its command, as with ``--output
    json``; null if it was not started.
    """

    name: str
    command: str
    cluster: str
    repository: str
    answer: Envelope | None


@dataclass(frozen=True, slots=True)
class JobsData(Result):
    """All jobs, in the order of the file."""

    jobs: tuple[JobData, ...]
    dry_run: bool

    @property
    def status(self) -> ExitCode:
        """PARTIAL if one of them did not end with 0."""
        codes = {one.answer.exit_code for one in self.jobs if one.answer}
        if ExitCode.INTERRUPTED in codes:
            return ExitCode.INTERRUPTED
        return ExitCode.PARTIAL if codes - {ExitCode.OK} else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """At least one for each job that did not end with 0. Each message begins with the job."""
        return tuple(error for one in self.jobs for error in _errors(one))


def _errors(job: JobData) -> Iterator[ErrorData]:
    if job.answer is None or job.answer.success:
        return
    title = _title(job.name, job.command, job.cluster, job.repository)
    unnamed = RunFailed(f"it ended with exit code {job.answer.exit_code}", code="job.failed")
    for error in job.answer.errors or (error_data(unnamed),):
        yield replace(error, message=f"{title}: {error.message}")


def _title(name: str, command: str, cluster: str, repository: str) -> str:
    name = name if name == command else f"{name} ({command})"
    store = f"repository {repository}" if repository else ""
    return f"{name}: {', '.join(filter(None, (cluster, store)))}"


@dataclass(frozen=True, slots=True)
class JobsRequest:
    """Run all jobs. Their plans count as confirmed, because the user has configured them."""

    command: ClassVar[str] = "run"
    jobs: Sequence[Job]
    #: the configuration file; two runs on this machine never run the same job of it at the same time
    file: str = ""

    def perform(self, run: Execution) -> JobsData:
        """Run each job as a run of its own, with its own id. An interruption ends all of them."""
        done: list[JobData] = []
        interrupted = False
        with self._taken(run) as refused:
            for job in self.jobs:
                begins = not interrupted and (job.plans or not run.dry_run)
                asked = replace(job, request=refused.get(job.name, job.request))
                answer = _answer(run, asked) if begins else None
                interrupted = interrupted or (answer is not None and answer.exit_code == ExitCode.INTERRUPTED)
                done.append(JobData(job.name, job.command, job.cluster_name, job.repository_name, answer))
        return JobsData(tuple(done), run.dry_run)

    @contextmanager
    def _taken(self, run: Execution) -> Iterator[Mapping[str, Refused]]:
        """Lock the jobs during the block. Yields the errors of those that another run has locked, by name.
        Raises Refused if it has locked all of them.
        """
        refused: dict[str, Refused] = {}
        names = dict.fromkeys(job.name for job in self.jobs if self.file and not run.dry_run)
        with ExitStack() as stack:
            for name in names:
                job = HostRef(("hasteward", "run", self.file, name), f"the job {name} of {self.file}")
                try:
                    stack.enter_context(run.world.host().lock(job))
                except Refused as error:
                    if not refused:
                        # the other run may be locking its jobs right now; wait, so that it gets all of them
                        run.clock.sleep(_MOMENT)
                    refused[name] = error
            if refused and len(refused) == len(names):
                raise next(iter(refused.values()))
            yield refused


def _answer(outer: Execution, job: Job) -> Envelope:
    outer.recorder.reset_estimates()
    outer.recorder.emit(PhaseStarted("job", str(job)))
    confirmation = Confirmation(dry_run=outer.dry_run, agreed=True)
    finished = run(
        job, world=outer.world, confirmation=confirmation, reporter=_JobReporter(outer.recorder, job.name)
    )
    return finished.answer()


@dataclass(frozen=True, slots=True)
class _JobReporter:
    """Forwards the events of a job. Its name is added to warnings, because the answer lists those of all
    jobs.
    """

    recorder: Recorder
    name: str

    def emit(self, event: Event) -> None:
        self.recorder.emit(
            replace(event, text=f"{self.name}: {event.text}") if isinstance(event, Warned) else event
        )

    def hide(self, secret: str) -> None:
        self.recorder.hide(secret)
