"""``serve --local``: start a run whenever jobs of the configuration file are due.

Each is what ``hasteward run --due`` would be, with hooks, record and message. But they overlap, so a long one
holds up nothing else, and one queue decides which of their clusters is worked on. Logs are saved in runs of
their own, which do not wait in that queue.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any, ClassVar, NamedTuple

from hasteward.app.execution import Execution
from hasteward.app.observing.loader import check_own_observers
from hasteward.app.output.results import Envelope, ServeData
from hasteward.cli.catalog import Catalog
from hasteward.cli.command import Work
from hasteward.cli.inputs import Inputs
from hasteward.cli.session import Session
from hasteward.cli.shared import BASIC, SHARED
from hasteward.config.resolve import Origin, Settings, resolve
from hasteward.config.setting import KnownSettings, engine_settings
from hasteward.domain.errors import HastewardError
from hasteward.domain.events import PhaseStarted, StepDone
from hasteward.ports.interruption import signal_name
from hasteward_commands.backup.after_hook import run_pending_hooks
from hasteward_hosts.jobs.config.tables import Jobs, PlannedJob, has_run_hooks
from hasteward_hosts.jobs.reporting.configuration import blame_configuration
from hasteward_hosts.jobs.reporting.run_parts import host_parts, remind
from hasteward_hosts.jobs.request import Shared
from hasteward_hosts.jobs.results import Job
from hasteward_hosts.jobs.scheduler import Scheduler
from hasteward_hosts.jobs.selection import only_saves_logs, select_due_jobs, work_on
from hasteward_hosts.jobs.sessions import carry_out
from hasteward_hosts.jobs.state.history import JobHistory, next_time
from hasteward_hosts.jobs.state.locks import JobLocks
from hasteward_hosts.serve.gauges import Gauges
from hasteward_monitoring.scheduling.http import Listener, metrics

#: the longest time between two readings of the file
_PACE_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class LocalRequest:
    """Serve the file of these settings until the process is interrupted. `port` is that of the metrics."""

    command: ClassVar[str] = "serve"
    settings: Settings
    port: int | None = None

    def perform(self, run: Execution) -> ServeData:
        """Run the jobs when they are due, and serve metrics if there is a port, until interrupted.

        Raises InvalidInput if the file is invalid at the start. If it becomes so later, the last valid one is
        used.
        """
        run.recorder.keep_last()
        check_own_observers(run.world, run.plugins)
        service = _Service(self.settings, run)
        with ExitStack() as stack:
            stack.callback(service.stop)
            with suppress(HastewardError):  # only `get status` looks for this mark
                stack.enter_context(service.locks.service_held())
            if self.port is not None:
                stack.callback(Listener(self.port, {"/metrics": metrics(service.gauges.registry)}).close)
            try:
                service.serve(measured=self.port is not None)
            except KeyboardInterrupt as interrupt:
                run.recorder.emit(StepDone("stop", f"stopped by {signal_name(interrupt)}"))
        return ServeData()


class _ActiveRun(NamedTuple):
    """A run under way: the keys that it has still to do, and the names of its jobs that have hooks."""

    unfinished_keys: set[str]
    jobs_with_hooks: set[str]
    saves_logs: bool


class _Service:
    """Reads the file, and starts a thread for each run."""

    def __init__(self, settings: Settings, run: Execution) -> None:
        """Load the configuration file, and set up the scheduler, locks and metrics that all runs share.

        The flags --config, --log-format, --verbose and --quiet of ``serve`` are passed on to every run.
        """
        self._run = run
        self._catalog = Catalog(lambda: run.plugins)
        passed_on = (
            settings.resolved(setting.name)
            for setting in BASIC
            if setting.name in {"config", "log_format", "verbose", "quiet"}
        )
        self._flags: dict[str, Any] = {
            flag.setting.name: flag.value for flag in passed_on if flag.origin is Origin.FLAG
        }
        self._load_file()
        self.locks = JobLocks(run.world.host(), self._file.path)
        self.gauges = Gauges(run.clock)
        # Each `_step` replaces this limit with the setting `parallel`.
        scheduler = Scheduler(limit=1, clock=run.clock, on_queue_change=self.gauges.queue)
        self._shared = Shared(scheduler, self.locks, self._job_ended, self._job_unhooked)
        log_scheduler = Scheduler(limit=1, clock=run.clock)
        log_scheduler.stopping = scheduler.stopping
        self._shared_by_logs = Shared(log_scheduler, self.locks, self._job_ended)
        self._runs: dict[threading.Thread, _ActiveRun] = {}
        self._reminder = threading.Thread()  # a placeholder until the first reminder; never started

    def serve(self, *, measured: bool) -> None:
        """Start due jobs, sleep and reload the file, for ever. If `measured`, also read repositories for
        metrics.
        """
        self._run.recorder.emit(PhaseStarted("serve", f"the jobs of {self._file.path}"))
        while True:
            if measured:
                self.gauges.read_repositories(Inputs(self._settings, self._run), self._run.clock.now())
            pause = self._step(self._run.clock.now())
            self._run.clock.sleep(pause)
            self._reload_file()

    def stop(self) -> None:
        """Interrupt the jobs, and wait until they have cleaned up."""
        self._shared.scheduler.stopping.set()
        for thread in filter(threading.Thread.is_alive, self._runs):
            thread.join()

    def _load_file(self) -> None:
        """Load the settings and jobs from the configuration file. If it is invalid, raise and change
        nothing.
        """
        engine_options = (
            option for options in engine_settings(self._run.plugins.options).values() for option in options
        )
        known = KnownSettings((*SHARED.values(), *engine_options), self._catalog.file_settings)
        settings = resolve(
            self._catalog.settings_of("run"), self._flags | {"output": "human"}, os.environ, known
        )
        file = Jobs(Inputs(settings, self._run))
        self._planned = file.planned()  # first, because it can raise
        self._settings = settings
        self._file = file

    def _reload_file(self) -> None:
        """Reload the configuration file, and keep the old jobs if it has become invalid.

        Only runs trigger hooks and notifications. So for each new error, a run is started that does nothing
        but fail with it.
        """
        try:
            self._load_file()
        except HastewardError as error:
            if error.message != self._file.reload_error:
                self._file.reload_error = error.message
                failure = error

                def fail(session: Session) -> Work:
                    session.execution.status_parts = partial(host_parts, session, self._file, is_idle=False)
                    blame_configuration(session)
                    session.execution.begin()
                    raise failure

                carry_out(self._run, self._settings, fail)

    def _step(self, now: datetime) -> float:
        """Start the due jobs, or else send reminders. Return the seconds to sleep until the next step."""
        run_pending_hooks(self._run)
        self._runs = {thread: active for thread, active in self._runs.items() if thread.is_alive()}
        for shared in (self._shared, self._shared_by_logs):
            shared.scheduler.queue.limit = self._settings.integer("parallel") or 1
        busy: set[str] = set()
        for active in self._runs.values():
            busy.update(tuple(active.unfinished_keys))  # a copy, because other threads remove keys
        self.gauges.update(self._file, self._planned, busy, now)
        free = [entry for entry in self._planned if entry.key not in busy]
        startable = self._startable(select_due_jobs(free, now, run=self._run))
        if logs := [entry for entry in startable if entry.job.saves_logs]:
            self._start_run(logs, self._shared_by_logs)
        if others := [entry for entry in startable if not entry.job.saves_logs]:
            self._start_run(others, self._shared)
        elif not self._reminder.is_alive():
            # in a thread, because no job may wait for a repository that does not answer
            send_reminders = partial(remind, Inputs(self._settings, self._run), self._file)
            self._reminder = threading.Thread(target=send_reminders, name="remind", daemon=True)
            self._reminder.start()
        times = (next_time(entry.job.schedule, JobHistory(entry.key).last(), now) for entry in free)
        waits = [(time - now).total_seconds() for time in times if time and time > now]
        return min([_PACE_SECONDS, *waits])

    def _startable(self, planned: Sequence[PlannedJob]) -> list[PlannedJob]:
        """Return the jobs that no other process has locked, and whose hooks are not in use.

        Hooks come in pairs, such as mount and umount, so two runs with the same hooks must not overlap. A run
        that saves logs has only the hooks of its jobs.
        """
        locks = self._shared.locks
        taken = {name for name in self._file.names if planned and locks.is_taken(name)}
        is_active = any(not active.saves_logs for active in self._runs.values())
        if (is_active or not taken.isdisjoint(self._file.names_without_logs)) and has_run_hooks(
            self._settings
        ):
            planned = [entry for entry in planned if entry.job.saves_logs]
        for active in self._runs.values():
            taken.update(tuple(active.jobs_with_hooks))  # a copy, because other threads remove names
        return [entry for entry in planned if entry.job.name not in taken]

    def _start_run(self, planned: Sequence[PlannedJob], shared: Shared) -> None:
        """Start one run of these jobs in a new thread, and register it as active."""
        file = self._file

        def work(session: Session) -> Work:
            return work_on(session, file, planned, by_schedule=True, shared=shared)

        thread = threading.Thread(
            target=carry_out, args=(self._run, self._settings, work), name="run", daemon=True
        )
        jobs_with_hooks = {entry.job.name for entry in planned if entry.job.programs}
        keys = {entry.key for entry in planned}
        self._runs[thread] = _ActiveRun(keys, jobs_with_hooks, only_saves_logs(planned))
        thread.start()

    def _job_ended(self, job: Job, answer: Envelope) -> None:
        """Count a finished job in the metrics, and let it start again although its run continues."""
        self.gauges.ended(job, answer)
        for active in tuple(self._runs.values()):
            active.unfinished_keys.discard(job.key)

    def _job_unhooked(self, name: str) -> None:
        """Let a job with hooks start again although its run continues, perhaps with a long restore test."""
        if active := self._runs.get(threading.current_thread()):
            active.jobs_with_hooks.discard(name)
