"""Carry out jobs, one after the other, and the clusters of each side by side. No failure stops another."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import groupby
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.report import envelope, known, report
from hasteward.app.results import Envelope
from hasteward.builtin.backup.closing import close_leftovers
from hasteward.builtin.hosts.jobs.history import KILLED, JobHistory
from hasteward.builtin.hosts.jobs.locks import JobLocks
from hasteward.builtin.hosts.jobs.results import (
    Job,
    JobData,
    JobsData,
    SkippedJob,
    code_of,
    errors_of,
    why_skipped,
)
from hasteward.domain.errors import DependencyError, ExitCode, HastewardError, Refused, RunFailed
from hasteward.domain.events import Event, PhaseStarted, Progress, StepDone, Warned
from hasteward.domain.run import RunInfo, RunOutcome

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.app.recorder import Recorder
    from hasteward.builtin.hosts.alarm.folder import Alarm
    from hasteward.builtin.hosts.jobs.scheduler import Scheduler

__all__ = ["Job", "JobData", "JobsData", "JobsRequest", "Shared"]

_MOMENT = 0.2


@dataclass(frozen=True, slots=True)
class Shared:
    """What several runs of one process share. `ended` is called for each job and cluster."""

    scheduler: Scheduler
    locks: JobLocks
    ended: Callable[[Job, Envelope], None]


@dataclass(frozen=True, slots=True)
class JobsRequest:
    """Run all jobs. Their plans count as confirmed, because the user has configured them.

    Up to `parallel` clusters of a job run at the same time. That, and time limits, need a world with
    `child_processes`; `verbose` lets those trace their calls.
    """

    command: ClassVar[str] = "run"
    jobs: Sequence[Job]
    #: the configuration file; two runs on this machine never run the same job of it at the same time
    file: str = ""
    parallel: int = 1
    verbose: bool = False
    shared: Shared | None = None
    alarm: Alarm | None = None

    def perform(self, run: Execution) -> JobsData:
        """Run each job as a run of its own, with its own id. An interruption ends all of them."""
        close_leftovers(run)
        progress = _Progress(self, run)
        watching = self.alarm.watching() if self.alarm else nullcontext()
        with self._taken(run) as refused, watching, suppress(KeyboardInterrupt):
            for name, group in groupby(enumerate(self.jobs), lambda one: one[1].name):
                places = [place for place, job in group if job.plans or not run.dry_run]
                if name in refused:
                    progress.refuse(places, refused[name], remember=False)
                elif places and not progress.interrupted:
                    progress.do(places)
        data = progress.data(range(len(self.jobs)))
        for job, done in zip(self.jobs, data.jobs, strict=True):
            if job.key and (done.answer is None or done.answer.exit_code == ExitCode.INTERRUPTED):
                JobHistory(job.key).record_cancellation(job.command, run)
        return data

    @contextmanager
    def _taken(self, run: Execution) -> Iterator[Mapping[str, Refused]]:
        """Lock the jobs during the block. Yields the errors of those that another run has locked, by name.
        Raises Refused if it has locked all of them.
        """
        refused: dict[str, Refused] = {}
        names = dict.fromkeys(job.name for job in self.jobs if self.file and not run.dry_run)
        locks = self.shared.locks if self.shared else JobLocks(run.world.host(), self.file)
        with ExitStack() as stack:
            for name in names:
                try:
                    stack.enter_context(locks.held(name))
                except Refused as error:
                    if not refused:
                        # the other run may be locking its jobs right now; wait, so that it gets all of them
                        run.clock.sleep(_MOMENT)
                    refused[name] = error
            if refused and len(refused) == len(names):
                raise next(iter(refused.values()))
            yield refused


class _Progress:
    """One run of the jobs. They are named by their places in the request."""

    def __init__(self, request: JobsRequest, run: Execution) -> None:
        self._request, self._run, self._jobs = request, run, request.jobs
        self._answers: dict[int, Envelope] = {}
        self._stopping = request.shared.scheduler.stopping if request.shared else threading.Event()

    @property
    def interrupted(self) -> bool:
        codes = [one.exit_code for one in tuple(self._answers.values())]
        return self._stopping.is_set() or ExitCode.INTERRUPTED in codes

    def data(self, places: Sequence[int]) -> JobsData:
        return JobsData(
            tuple(self._jobs[one].ended(self._answers.get(one)) for one in places), self._run.dry_run
        )

    def refuse(self, places: Sequence[int], error: HastewardError, *, remember: bool = True) -> None:
        for place in places:
            self._end(place, self._here(replace(self._jobs[place], request=error)), remember=remember)

    def do(self, places: Sequence[int]) -> None:
        """Run one job for all its clusters, between its hooks."""
        places = self._skip_where_asked(places)
        if not places:
            return
        job, outer = self._jobs[places[0]], self._run
        info = RunInfo(outer.run.id, job.command, outer.clock.now(), dry_run=outer.dry_run)
        try:
            if job.hooks:
                job.hooks.before_run(info)
        except Refused as error:
            self.refuse(places, error)
        else:
            self._clusters(places)
        finally:
            self._after(job, info, self.data(places))

    def _skip_where_asked(self, places: Sequence[int]) -> list[int]:
        """End the jobs that are left to another machine, and return the rest. A skipped job gets no run of
        its own, because its hooks and observers would take that for a success.
        """
        outer, remaining = self._run, []
        for place in places:
            job = self._jobs[place]
            # a mistake in the job must show before this machine has to take over
            is_valid = not isinstance(job.request, HastewardError)
            reason = job.reason_to_skip() if job.reason_to_skip and is_valid else None
            if not reason:
                remaining.append(place)
                continue
            outer.recorder.emit(StepDone("job", f"{job.name} is skipped: {reason}"))
            answer = envelope(
                command=job.command,
                run=outer.run.id,
                exit_code=ExitCode.OK,
                begun=outer.clock.now(),
                duration_ms=0,
                warnings=(),
                error=None,
                data=SkippedJob(reason),
            )
            self._end(place, answer)
        return remaining

    def _after(self, job: Job, info: RunInfo, data: JobsData) -> None:
        if job.hooks is None:
            return
        outer, error = self._run, next(iter(data.errors_within), None)
        text = outer.recorder.clean(report(outer.interim(data), ()))
        seconds = (outer.clock.now() - info.started).total_seconds()
        try:
            job.hooks.run_finished(
                info, RunOutcome(data.status, seconds, error.code if error else "", "", text)
            )
        except RunFailed as failure:
            outer.warn("hook.failed", f"{job.name}: {failure.message}")

    def _clusters(self, places: Sequence[int]) -> None:
        request, limits = self._request, self._jobs[places[0]].limits
        at_once = min(len(places), request.parallel, limits.parallel or request.parallel)
        children = self._run.world.child_processes and not self._run.dry_run
        if request.shared or (children and (at_once > 1 or limits.timeout)):
            self._side_by_side(places, limits.parallel or len(places))
            return
        for place in places:
            if not self.interrupted:
                self._run.recorder.reset_estimates()
                with self._marked(self._jobs[place]):
                    self._end(place, self._here(self._jobs[place]))

    def _marked(self, job: Job) -> AbstractContextManager[None]:
        remembered = job.key and not self._run.dry_run
        return JobHistory(job.key).running(job.command, self._run.begun) if remembered else nullcontext()

    def _side_by_side(self, places: Sequence[int], most: int) -> None:
        from hasteward.builtin.hosts.jobs.scheduler import Scheduler

        shared = self._request.shared
        scheduler = shared.scheduler if shared else Scheduler(self._request.parallel, self._run.clock)
        waiting, over = iter(places), {place: threading.Event() for place in places}
        transferred: dict[int, int] = dict.fromkeys(places, 0)
        estimates: dict[int, int] = {}
        self._run.recorder.reset_estimates()
        submitted: list[int] = []
        guard = threading.Lock()

        def submit() -> None:
            with guard:
                if not self._stopping.is_set() and (place := next(waiting, None)) is not None:
                    scheduler.submit(self._jobs[place], self._run.begun, partial(work, place))
                    submitted.append(place)

        def work(place: int) -> None:
            try:
                if not self._stopping.is_set():
                    job = self._jobs[place]
                    reporter = _JobReporter(self._run.recorder, job, place, transferred, estimates)
                    with self._marked(job):
                        self._end(place, self._apart(job, reporter))
            finally:
                submit()
                over[place].set()

        def wait() -> None:
            for place in submitted:  # it grows meanwhile
                while not over[place].wait(_MOMENT):
                    pass

        try:
            for _ in range(most):
                submit()
            wait()
        except KeyboardInterrupt:
            self._stopping.set()
            wait()

    def _here(self, job: Job, reporter: _JobReporter | None = None) -> Envelope:
        outer = self._run
        if reporter is None:
            outer.recorder.emit(PhaseStarted("job", str(job)))
        reporter = reporter or _JobReporter(outer.recorder, job)
        return job.start(outer.world, reporter, asked_by=outer.asked_by, dry_run=outer.dry_run)

    def _apart(self, job: Job, reporter: _JobReporter) -> Envelope:
        from hasteward.builtin.hosts.jobs.child import in_child, packed

        outer, begun, began = self._run, self._run.clock.now(), self._run.clock.monotonic()
        outer.recorder.emit(PhaseStarted("job", str(job)))
        possible = outer.world.child_processes and not isinstance(job.request, HastewardError)
        order = packed(job, outer, verbose=self._request.verbose) if possible else None
        if order is None:
            if possible:
                reporter.emit(Warned("job.unlimited", "its command cannot be stopped, nor given a timeout"))
            return self._here(job, reporter)
        try:
            return in_child(order, reporter, job.limits.timeout, self._stopping.is_set)
        except Exception as error:  # noqa: BLE001  the outermost frame of this thread
            close_leftovers(outer)
            # not by a run of its own: observers have heard of this job in the child
            failure = known(error)
            return envelope(
                command=job.command,
                run=outer.run.id,
                exit_code=failure.exit_code,
                begun=begun,
                duration_ms=round((outer.clock.monotonic() - began) * 1000),
                warnings=(),
                error=failure,
                data=None,
            )

    def _end(self, place: int, answer: Envelope, *, remember: bool = True) -> None:
        job, outer = self._jobs[place], self._run
        self._answers[place] = answer
        status = ExitCode(answer.exit_code)
        # killed on our way out, it has not failed by itself
        cut = status is ExitCode.INTERRUPTED or (self._stopping.is_set() and code_of(answer) == KILLED)
        if cut:
            self._answers[place] = replace(answer, exit_code=ExitCode.INTERRUPTED)
        elif remember and job.key and not outer.dry_run:
            cause = next(errors_of(answer), None)
            try:
                JobHistory(job.key).add(
                    job.command,
                    status,
                    code_of(answer),
                    begun=outer.begun,
                    ended=outer.clock.now(),
                    message=outer.recorder.clean(cause.message) if cause else "",
                    hint=outer.recorder.clean(cause.hint) if cause else "",
                    skipped=why_skipped(answer),
                )
            except DependencyError as error:
                if outer.asked_by:  # a run by hand needs no memory
                    outer.warn(error.code, f"{error.message}; so jobs are due again although they have run")
        if self._request.shared and not cut:
            self._request.shared.ended(job, answer)


@dataclass(frozen=True, slots=True)
class _JobReporter:
    """Forwards the events of a job. Its name is added to warnings, because the answer lists those of all
    jobs. Side by side with others, every line names the cluster, and the bytes of all are added up.
    Dumps have a total once each has given its estimate.
    """

    recorder: Recorder
    job: Job
    place: int = 0
    transferred: dict[int, int] | None = None
    estimates: dict[int, int] = field(default_factory=dict)

    def emit(self, event: Event) -> None:
        about = self.job.cluster_name or self.job.repository_name
        if self.transferred is not None and len(self.transferred) > 1:
            if isinstance(event, Progress):
                self.transferred[self.place] = max(event.done, self.transferred[self.place])
                if event.about is not None and self.job.command == "backup":
                    self.estimates[self.place] = event.about
                total = sum(self.estimates.values()) if len(self.estimates) == len(self.transferred) else None
                event = Progress("job", sum(self.transferred.values()), total)
            elif isinstance(event, PhaseStarted | StepDone | Warned):
                event = replace(event, text=f"{about}: {event.text}")
        if isinstance(event, Warned):
            event = replace(event, text=f"{self.job.name}: {event.text}")
        self.recorder.emit(event)

    def hide(self, secret: str) -> None:
        self.recorder.hide(secret)

    def detail(self, text: str) -> None:
        self.recorder.detail(text)
