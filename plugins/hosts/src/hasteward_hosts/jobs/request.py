"""Carry out jobs, one after the other, and the clusters of each side by side. No failure stops another."""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import groupby
from typing import TYPE_CHECKING, ClassVar, Protocol

from hasteward.app.output.report import as_hasteward_error, envelope, report
from hasteward.app.output.results import Envelope
from hasteward.app.output.steps import CurrentStep
from hasteward.domain.errors import DependencyError, ExitCode, HastewardError, Refused, RunFailed
from hasteward.domain.events import Event, PhaseStarted, Progress, StepDone, Warned
from hasteward.domain.run import RunInfo, RunOutcome
from hasteward_commands.backup.after_hook import run_pending_hooks
from hasteward_hosts.jobs.results import (
    Cutoff,
    Job,
    JobData,
    JobsData,
    SkippedJob,
    code_of,
    errors_of,
    has_mended_break,
    why_skipped,
)
from hasteward_hosts.jobs.state.history import KILLED, JobHistory
from hasteward_hosts.jobs.state.locks import JobLocks

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.app.recorder import Recorder
    from hasteward_hosts.alarm.folder import Alarm
    from hasteward_hosts.jobs.scheduler import Scheduler

__all__ = ["Job", "JobData", "JobsData", "JobsRequest", "Shared"]

_SHORT_WAIT_SECONDS = 0.2


@dataclass(frozen=True, slots=True)
class Shared:
    """What overlapping runs of one process share, as in ``serve --local``.

    `ended` is called with each job's answer, and `unhooked` with a job's name after its last hook.
    """

    scheduler: Scheduler
    locks: JobLocks
    ended: Callable[[Job, Envelope], None] = lambda _job, _answer: None
    unhooked: Callable[[str], None] = lambda _name: None


class BesideTests(Protocol):
    """Makes the backups that fall due while a run of the timer is in a restore test."""

    @property
    def locks(self) -> JobLocks:
        """The locks that the run must use, so that those backups share them."""

    def during(
        self, test: str, *, pending: Collection[str], stopping: threading.Event
    ) -> AbstractContextManager[None]:
        """Start backups during the block of the job named `test`, and wait for them after it.

        `pending` are the keys of the jobs that the run has yet to do itself. `stopping` interrupts them.
        """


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
    #: called with the results of a run that has no observers
    notify: Callable[[JobsData], None] | None = None
    beside_tests: BesideTests | None = None

    def perform(self, run: Execution) -> JobsData:
        """Run the jobs in order, and return their results. An interruption ends all of them.

        `jobs` has an entry for each cluster and repository, and entries with the same name run together. A
        job that another process has locked fails. A dry run leaves out the commands that have no plan to
        show.
        """
        run_pending_hooks(run)  # the `after_backup` programs that killed backups have not run
        runner = _JobRunner(self, run)
        watching = self.alarm.watching() if self.alarm else nullcontext()
        with self._locked(run) as refused, watching, suppress(KeyboardInterrupt):
            for name, group in groupby(range(len(self.jobs)), lambda index: self.jobs[index].name):
                indexes = [index for index in group if self.jobs[index].plans or not run.dry_run]
                if name in refused:
                    runner.refuse(indexes, refused[name], remember=False)
                elif indexes and not runner.interrupted:
                    self._run_job(run, runner, indexes)
        data = runner.data(range(len(self.jobs)))
        if self.notify:
            self.notify(data)
        return data

    def _run_job(self, run: Execution, runner: _JobRunner, indexes: Sequence[int]) -> None:
        """Run one job. A log job is locked only now, so that other runs can save logs before and after."""
        job = self.jobs[indexes[0]]
        with ExitStack() as stack:
            try:
                if job.saves_logs and self.file and not run.dry_run:
                    stack.enter_context(self._locks(run).held(job.name))
            except Refused:
                for index in indexes:
                    runner.skip(index, "another run is saving these logs", remember=False)
            else:
                if self.beside_tests and job.command == "verify":
                    pending = {later.key for later in self.jobs[indexes[-1] :]}
                    stack.enter_context(
                        self.beside_tests.during(job.name, pending=pending, stopping=runner.stopping)
                    )
                runner.run_job(indexes)
        if self.shared:
            self.shared.unhooked(job.name)

    def _locks(self, run: Execution) -> JobLocks:
        sharing = self.shared or self.beside_tests
        return sharing.locks if sharing else JobLocks(run.world.host(), self.file)

    @contextmanager
    def _locked(self, run: Execution) -> Iterator[Mapping[str, Refused]]:
        """Lock the jobs during the block, and yield by name the errors for jobs that another run has locked.

        Raises Refused if other runs have locked all of them.
        """
        refused: dict[str, Refused] = {}
        locked_jobs = self.jobs if self.file and not run.dry_run else ()
        names = dict.fromkeys(job.name for job in locked_jobs if not job.saves_logs)
        locks = self._locks(run)
        with ExitStack() as stack:
            for name in names:
                try:
                    stack.enter_context(locks.held(name))
                except Refused as error:
                    if not refused:
                        # The other run may have started at the same moment. Let it lock its remaining
                        # jobs first, so that the two runs do not split the jobs between them.
                        run.clock.sleep(_SHORT_WAIT_SECONDS)
                    refused[name] = error
            if refused and len(refused) == len(names):
                raise next(iter(refused.values()))
            yield refused


class _JobRunner:
    """Runs the jobs of a request and collects their answers. A job is identified by its index in the
    request.
    """

    def __init__(self, request: JobsRequest, run: Execution) -> None:
        """Prepare to run the request's jobs. Under ``serve --local``, all runs share one stop event."""
        self._request = request
        self._run = run
        self._jobs = request.jobs
        #: the result of each finished job, by its index in `_jobs`
        self._answers: dict[int, Envelope] = {}
        self.stopping = request.shared.scheduler.stopping if request.shared else threading.Event()

    @property
    def interrupted(self) -> bool:
        """Whether the run is being stopped, or one of its jobs was interrupted."""
        codes = [answer.exit_code for answer in tuple(self._answers.values())]
        return self.stopping.is_set() or ExitCode.INTERRUPTED in codes

    def data(self, indexes: Sequence[int]) -> JobsData:
        """Return the results of these jobs. A job that was not started has no answer."""
        return JobsData(
            tuple(self._jobs[index].ended(self._answers.get(index)) for index in indexes), self._run.dry_run
        )

    def refuse(self, indexes: Sequence[int], error: HastewardError, *, remember: bool = True) -> None:
        """Let these jobs fail with `error` instead of running. With `remember`, their history records it."""
        for index in indexes:
            failing_job = replace(self._jobs[index], request=error)
            self._announce(failing_job)
            reporter = _JobReporter(self._run.recorder, failing_job)
            self._finish(index, self._run_in_process(failing_job, reporter), remember=remember)

    def _announce(self, job: Job) -> None:
        self._run.recorder.emit(PhaseStarted("job", str(job), routine=True))

    def run_job(self, indexes: Sequence[int]) -> None:
        """Run one configured job between its hooks. `indexes` are its entries, per cluster and repository.

        If the `pre_hook` refuses, these entries fail without running; the error and post hooks still run.
        """
        indexes = self._skip_jobs_done_elsewhere(indexes)
        if not indexes:
            return
        job = self._jobs[indexes[0]]
        outer = self._run
        info = RunInfo(outer.run.id, job.command, outer.clock.now(), dry_run=outer.dry_run)
        try:
            if job.hooks:
                job.hooks.before_run(info)
        except Refused as error:
            self.refuse(indexes, error)
        else:
            self._run_clusters(indexes)
        finally:
            self._run_closing_hooks(job, info, self.data(indexes))

    def _skip_jobs_done_elsewhere(self, indexes: Sequence[int]) -> list[int]:
        """Skip the jobs that another machine does, such as the primary; return the remaining indexes.

        The result of a skipped job is built here without starting a run, which its hooks and observers would
        take for a success.
        """
        remaining = []
        for index in indexes:
            job = self._jobs[index]
            # A misconfigured job is never skipped: it should fail now, not first after a failover.
            is_valid = not isinstance(job.request, HastewardError)
            reason = job.reason_to_skip() if job.reason_to_skip and is_valid else None
            if reason:
                self.skip(index, reason)
            else:
                remaining.append(index)
        return remaining

    def skip(self, index: int, reason: str, *, remember: bool = True) -> None:
        """Let a job end as skipped. With `remember`, its history records that."""
        outer = self._run
        job = self._jobs[index]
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
        self._finish(index, answer, remember=remember)

    def _run_closing_hooks(self, job: Job, info: RunInfo, data: JobsData) -> None:
        """Run the job's error and post hooks with its outcome. A hook that fails is only a warning."""
        if job.hooks is None:
            return
        outer = self._run
        error = next(iter(data.errors_within), None)
        text = outer.recorder.clean(report(outer.interim(data), ()))
        seconds = (outer.clock.now() - info.started).total_seconds()
        try:
            job.hooks.run_finished(
                info, RunOutcome(data.status, seconds, error.code if error else "", "", text)
            )
        except RunFailed as failure:
            outer.warn("hook.failed", f"{job.name}: {failure.message}")

    def _run_clusters(self, indexes: Sequence[int]) -> None:
        """Run one job for each of its clusters.

        Normally they run one by one in this process. They go through the scheduler, and so into child
        processes, if several run at once, if a time limit must be able to stop them, or if ``serve --local``
        shares its scheduler with this run (`request.shared`).
        """
        request = self._request
        limits = self._jobs[indexes[0]].limits
        at_once = min(len(indexes), request.parallel, limits.parallel or request.parallel)
        can_use_children = self._run.world.child_processes and not self._run.dry_run
        deadline = limits.deadline(self._run.clock.now())
        if request.shared or (can_use_children and (at_once > 1 or limits.timeout or deadline)):
            self._run_in_parallel(indexes, limits.parallel or len(indexes), deadline)
            return
        for index in indexes:
            if not self.interrupted:
                self._run.recorder.reset_estimates()
                reporter = _JobReporter(self._run.recorder, self._jobs[index], index)
                self._run_job(reporter, self._run_in_process)

    def _run_job(self, reporter: _JobReporter, start: Callable[[Job, _JobReporter], Envelope]) -> None:
        """Announce the job of `reporter`, run it with `start`, and store its answer."""
        job = reporter.job
        with self._marked_as_running(job):
            self._announce(job)
            answer = start(job, reporter)
            self._finish(reporter.index, answer)
        is_step_named = any(reporter.step.text in error.hint for error in answer.errors)
        if answer.data is None and not answer.success and not is_step_named:
            self._run.recorder.show_failed_step(str(job), reporter.step.text)

    def _marked_as_running(self, job: Job) -> AbstractContextManager[None]:
        """Return a context that marks the job as running, unless it keeps no history or this is a dry run."""
        remembered = job.key and not self._run.dry_run
        return JobHistory(job.key).running(job.task, self._run.begun) if remembered else nullcontext()

    def _run_in_parallel(self, indexes: Sequence[int], limit: int, deadline: Cutoff | None) -> None:
        """Run these jobs through the scheduler, at most `limit` at a time, and wait for them.

        Each job that ends submits the next. An interrupt stops them, and their cleanup is waited for.
        """
        from hasteward_hosts.jobs.scheduler import Scheduler

        shared = self._request.shared
        scheduler = shared.scheduler if shared else Scheduler(self._request.parallel, self._run.clock)
        waiting = iter(indexes)
        finished = {index: threading.Event() for index in indexes}
        # the bytes done and expected for each job, from which one progress bar is shown for all
        transferred: dict[int, int] = dict.fromkeys(indexes, 0)
        estimates: dict[int, int] = {}
        self._run.recorder.reset_estimates()
        submitted: list[int] = []
        guard = threading.Lock()

        def submit() -> None:
            with guard:
                index = None if self.stopping.is_set() else next(waiting, None)
                if index is not None:
                    scheduler.submit(self._jobs[index], self._run.begun, partial(work, index))
                    submitted.append(index)

        def work(index: int) -> None:
            try:
                if not self.stopping.is_set():
                    job = self._jobs[index]
                    reporter = _JobReporter(self._run.recorder, job, index, transferred, estimates)
                    self._run_job(reporter, partial(self._run_in_child, deadline=deadline))
            finally:
                submit()
                finished[index].set()

        def wait() -> None:
            for index in submitted:  # it grows meanwhile
                while not finished[index].wait(_SHORT_WAIT_SECONDS):
                    pass

        try:
            for _ in range(limit):
                submit()
            wait()
        except KeyboardInterrupt:
            self.stopping.set()
            wait()

    def _run_in_process(self, job: Job, reporter: _JobReporter) -> Envelope:
        """Run the job in this process and return its answer."""
        outer = self._run
        return job.start(outer.world, reporter, asked_by=outer.asked_by, dry_run=outer.dry_run)

    def _run_in_child(self, job: Job, reporter: _JobReporter, deadline: Cutoff | None) -> Envelope:
        """Run the job in a child process, or in this process if that is not possible, and return its answer.

        A child that times out or dies gives a failed answer.
        """
        from hasteward_hosts.jobs.child import TimeLimit, pickle_job, run_in_child

        outer = self._run
        begun = self._run.clock.now()
        monotonic_start = self._run.clock.monotonic()
        can_use_child = outer.world.child_processes and not isinstance(job.request, HastewardError)
        pickled_job = pickle_job(job, outer, verbose=self._request.verbose) if can_use_child else None
        if pickled_job is None:
            if can_use_child:
                reporter.emit(Warned("job.unlimited", "its command cannot be stopped, nor given a timeout"))
            return self._run_in_process(job, reporter)
        limits = [TimeLimit.of_timeout(job.limits.timeout)] if job.limits.timeout else []
        if deadline:
            limits.append(TimeLimit((deadline.time - begun).total_seconds(), deadline.error()))
        try:
            limit = min(limits, key=lambda limit: limit.seconds, default=None)
            return run_in_child(pickled_job, reporter, limit, self.stopping.is_set)
        except Exception as error:  # noqa: BLE001  the outermost frame of this thread
            run_pending_hooks(outer)  # a killed backup has not run its `after_backup` program
            # Build the answer directly. A new run would announce the job to the observers a second time.
            failure = as_hasteward_error(error)
            return envelope(
                command=job.command,
                run=outer.run.id,
                exit_code=failure.exit_code,
                begun=begun,
                duration_ms=round((outer.clock.monotonic() - monotonic_start) * 1000),
                warnings=(),
                error=failure,
                data=None,
            )

    def _finish(self, index: int, answer: Envelope, *, remember: bool = True) -> None:
        """Store a job's answer, record it in the job's history, and report it to ``serve --local``.

        An interrupted job is neither recorded nor reported, so that it stays due. Without `remember`, the
        history is left alone too.
        """
        job = self._jobs[index]
        outer = self._run
        self._answers[index] = answer
        status = ExitCode(answer.exit_code)
        # a job that was killed while we are stopping has not failed by itself
        was_interrupted = status is ExitCode.INTERRUPTED or (
            self.stopping.is_set() and code_of(answer) == KILLED
        )
        if was_interrupted:
            self._answers[index] = replace(answer, exit_code=ExitCode.INTERRUPTED)
        elif remember and job.key and not outer.dry_run:
            cause = next(errors_of(answer), None)
            # The logs are saved up to the start of their job, however long it has taken.
            status = ExitCode.OK if has_mended_break(answer) else status
            ended = answer.timestamp if job.saves_logs and status is ExitCode.OK else outer.clock.now()
            try:
                JobHistory(job.key).add(
                    job.task,
                    status,
                    code_of(answer),
                    begun=outer.begun,
                    ended=ended,
                    message=outer.recorder.clean(cause.message) if cause else "",
                    hint=outer.recorder.clean(cause.hint) if cause else "",
                    skipped=outer.recorder.clean(why_skipped(answer)),
                )
            except DependencyError as error:
                if outer.asked_by:  # only scheduled runs depend on the history
                    outer.warn(error.code, f"{error.message}; so jobs are due again although they have run")
        if self._request.shared and not was_interrupted:
            self._request.shared.ended(job, answer)


@dataclass(frozen=True, slots=True)
class _JobReporter:
    """A reporter that forwards the events of one job and cluster to the outer run.

    Clusters that run in parallel share `transferred` and `estimates`: the bytes done and expected, by
    `index`. From these, one progress bar is shown for all of them.
    """

    recorder: Recorder
    job: Job
    index: int = 0
    transferred: dict[int, int] | None = None
    estimates: dict[int, int] = field(default_factory=dict)
    step: CurrentStep = field(default_factory=CurrentStep)

    def emit(self, event: Event) -> None:
        """Forward an event to the outer run, with the job's name before a warning.

        If several clusters run in parallel, texts name the cluster, and progress is summed over all of them.
        """
        self.step.follow(event)
        about = self.job.cluster_name or self.job.repository_name
        if self.transferred is not None and len(self.transferred) > 1:
            if isinstance(event, Progress):
                self.transferred[self.index] = max(event.done, self.transferred[self.index])
                # `event.about` is a dump's estimated size. There is a total once every dump has given one.
                if event.about is not None and self.job.command == "backup":
                    self.estimates[self.index] = event.about
                total = sum(self.estimates.values()) if len(self.estimates) == len(self.transferred) else None
                event = Progress(self.job.name, sum(self.transferred.values()), total)
            elif isinstance(event, PhaseStarted | StepDone | Warned):
                event = replace(event, text=f"{about}: {event.text}")
        if isinstance(event, Warned):
            event = replace(event, text=f"{self.job.name}: {event.text}")
        self.recorder.emit(event)

    def hide(self, secret: str) -> None:
        self.recorder.hide(secret)

    def detail(self, text: str) -> None:
        self.recorder.detail(text)
