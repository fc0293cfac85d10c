"""``serve --local``: start a run whenever jobs of the configuration file are due.

Each is what ``hasteward run --due`` would be, with hooks, record and message. But they overlap, so a long one
holds up nothing else, and one queue decides which of their clusters is worked on.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import Any, ClassVar

from hasteward.app.execution import Execution
from hasteward.app.observed import check_own_observers
from hasteward.app.results import Envelope, ServeData
from hasteward.builtin.backup.closing import close_leftovers
from hasteward.builtin.hosts.jobs.choice import SCHEDULE, due, work_on
from hasteward.builtin.hosts.jobs.history import JobHistory, next_time
from hasteward.builtin.hosts.jobs.locks import JobLocks
from hasteward.builtin.hosts.jobs.parts import host_parts, remind
from hasteward.builtin.hosts.jobs.request import Shared
from hasteward.builtin.hosts.jobs.results import Job
from hasteward.builtin.hosts.jobs.scheduler import Scheduler
from hasteward.builtin.hosts.jobs.tables import Jobs, PlannedJob
from hasteward.builtin.hosts.serve.gauges import Gauges
from hasteward.cli.catalog import Catalog
from hasteward.cli.command import Work
from hasteward.cli.inputs import Inputs
from hasteward.cli.session import Session
from hasteward.cli.shared import BASIC, SHARED
from hasteward.config.resolve import Origin, Settings, resolve
from hasteward.config.setting import KnownSettings, engine_settings
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.events import PhaseStarted, StepDone, Warned
from hasteward.scheduling.http import Listener, metrics

#: the longest time between two readings of the file
_PACE_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class LocalRequest:
    """Serve the file of these settings until the process is interrupted. `port` is that of the metrics."""

    command: ClassVar[str] = "serve"
    settings: Settings
    port: int | None = None

    def perform(self, run: Execution) -> ServeData:
        """Raises InvalidInput if the file is wrong at the start. Later, the last good one goes on."""
        run.recorder.keep_last()
        check_own_observers(run.world, run.plugins)
        service = _Service(self.settings, run)
        with ExitStack() as stack:
            stack.callback(service.stop)
            if self.port is not None:
                stack.callback(Listener(self.port, {"/metrics": metrics(service.gauges.registry)}).close)
            try:
                service.serve(measured=self.port is not None)
            except KeyboardInterrupt as interrupt:
                run.recorder.emit(
                    StepDone("stop", f"stopped by {getattr(interrupt, 'signal_name', 'SIGINT')}")
                )
        return ServeData()


class _Service:
    """Reads the file, and starts a thread for each run."""

    def __init__(self, own: Settings, run: Execution) -> None:
        self._run = run
        self._world = replace(run.world, loaded=run.plugins)
        self._catalog = Catalog(lambda: run.plugins)
        typed = (own.resolved(one.name) for one in BASIC if one.name in {"config", "log_format", "verbose"})
        self._flags: dict[str, Any] = {
            one.setting.name: one.value for one in typed if one.origin is Origin.FLAG
        }
        self._read()
        self.gauges = Gauges(run.clock)
        scheduler = Scheduler(1, run.clock, self.gauges.queue)
        self._shared = Shared(scheduler, JobLocks(run.world.host(), self._file.path), self._ended)
        #: the runs that are under way, each with the keys that it has still to do, and its jobs with hooks
        self._runs: dict[threading.Thread, tuple[set[str], set[str]]] = {}
        self._reminder = threading.Thread()

    def serve(self, *, measured: bool) -> None:
        self._run.recorder.emit(PhaseStarted("serve", f"the jobs of {self._file.path}"))
        while True:
            if measured:
                self.gauges.read_repositories(Inputs(self._settings, self._run), self._run.clock.now())
            self._run.clock.sleep(self._step(self._run.clock.now()))
            self._read_again()

    def stop(self) -> None:
        """Interrupt the jobs, and wait until they have cleaned up."""
        self._shared.scheduler.stopping.set()
        for thread in filter(threading.Thread.is_alive, self._runs):
            thread.join()

    def _read(self) -> None:
        engines = (one for options in engine_settings(self._run.plugins.options).values() for one in options)
        known = KnownSettings((*SHARED.values(), *engines), self._catalog.file_settings)
        settings = resolve(
            self._catalog.settings_of("run"), self._flags | {"output": "human"}, os.environ, known
        )
        file = Jobs(Inputs(settings, self._run))
        self._settings, self._file, self._planned = settings, file, file.planned()

    def _read_again(self) -> None:
        """A file that has become wrong is told of by a run that fails with its error, and then each week."""
        try:
            self._read()
        except HastewardError as error:
            if error.message != self._file.reload_error:
                self._file.reload_error, failure = error.message, error

                def fail(session: Session) -> Work:
                    session.execution.status_parts = partial(host_parts, session, self._file, is_idle=False)
                    session.execution.begin()
                    raise failure

                self._carry_out(fail)

    def _step(self, now: datetime) -> float:
        """Start what is due, and return the seconds until something may be."""
        close_leftovers(self._run)
        self._runs = {thread: rest for thread, rest in self._runs.items() if thread.is_alive()}
        self._shared.scheduler.queue.limit = self._settings.integer("parallel") or 1
        busy = {key for keys, _ in self._runs.values() for key in tuple(keys)}
        self.gauges.update(self._file, self._planned, busy, now)
        free = [one for one in self._planned if one.key not in busy]
        if chosen := self._startable(due(free, now, run=self._run)):
            self._start(chosen)
        elif not self._reminder.is_alive():
            # in a thread, because no job may wait for a repository that does not answer
            tell = partial(remind, Inputs(self._settings, self._run), self._file)
            self._reminder = threading.Thread(target=tell, name="remind", daemon=True)
            self._reminder.start()
        times = (next_time(one.job.schedule, JobHistory(one.key).last(), now) for one in free)
        return min([_PACE_SECONDS, *((one - now).total_seconds() for one in times if one and one > now)])

    def _startable(self, planned: Sequence[PlannedJob]) -> list[PlannedJob]:
        """Hooks come in pairs, such as mount and umount, so two runs with the same hooks do not overlap."""
        locks = self._shared.locks
        taken = {name for name in self._file.names if planned and locks.taken(name)}
        hooks = (self._settings.items(name) for name in ("pre_hook", "post_hook") if name in self._settings)
        if (self._runs or taken) and any(hooks):
            return []
        taken.update(*(hooked for _, hooked in self._runs.values()))
        return [one for one in planned if one.job.name not in taken]

    def _start(self, planned: Sequence[PlannedJob]) -> None:
        file, shared = self._file, self._shared

        def work(session: Session) -> Work:
            return work_on(session, file, planned, by_schedule=True, shared=shared)

        thread = threading.Thread(target=self._carry_out, args=(work,), name="run", daemon=True)
        hooked = {one.job.name for one in planned if one.job.programs}
        self._runs[thread] = {one.key for one in planned}, hooked
        thread.start()

    def _carry_out(self, work: Callable[[Session], Work]) -> None:
        session = Session("run", self._settings, arguments={}, world=self._world)
        run = session.execution
        run.asked_by = SCHEDULE
        run.recorder.keep_last(100_000)

        def act() -> tuple[Any, ExitCode]:
            data = run.perform(work(session).request)
            return data, data.status

        finished = run.start(act, may_idle=True)
        for error in finished.answer().errors:
            run.recorder.emit(Warned(error.code, error.message))
        run.recorder.emit(StepDone("run", f"{run.run.id} has ended with status {finished.status:d}"))

    def _ended(self, job: Job, answer: Envelope) -> None:
        self.gauges.ended(job, answer)
        for keys, _ in tuple(self._runs.values()):
            keys.discard(job.key)
