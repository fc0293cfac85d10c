"""Make the backups that fall due while the timer's run is in a restore test.

The timer cannot: systemd starts no service that is still running, and this run holds the locks of the jobs.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from hasteward.cli.inputs import Inputs
from hasteward.domain.errors import HastewardError
from hasteward_hosts.jobs.config.tables import Jobs, PlannedJob
from hasteward_hosts.jobs.request import Shared
from hasteward_hosts.jobs.scheduler import Scheduler
from hasteward_hosts.jobs.state.history import JobHistory, next_time
from hasteward_hosts.jobs.state.locks import JobLocks

#: the longest time between two looks at the jobs
_PACE_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class BackupsBesideTests:
    """Implements `BesideTests` for the run of `inputs`.

    `entries` are all jobs that its timer starts. `run_due` runs those of some jobs that are due.
    """

    inputs: Inputs
    file: Jobs
    entries: Sequence[PlannedJob]
    locks: JobLocks
    run_due: Callable[[Sequence[PlannedJob], Shared], None]

    @contextmanager
    def during(self, test: str, *, pending: Collection[str], stopping: threading.Event) -> Iterator[None]:
        """See `BesideTests`."""
        test_entry = next(entry for entry in self.entries if entry.job.name == test)
        backups = [
            entry
            for entry in self.entries
            if entry.key not in pending and self.file.runs_beside(test_entry, entry, self.inputs.settings)
        ]
        scheduler = Scheduler(self.inputs.settings.integer("parallel") or 1, self.inputs.execution.clock)
        scheduler.stopping = stopping
        has_test_ended = threading.Event()
        have_backups_ended = threading.Event()

        def serve() -> None:
            try:
                self._serve(backups, Shared(scheduler, self.locks), has_test_ended.wait)
            finally:
                have_backups_ended.set()

        threading.Thread(target=serve, name="backups", daemon=True).start()
        try:
            yield
            has_test_ended.set()
            have_backups_ended.wait()
        except BaseException:
            stopping.set()
            has_test_ended.set()
            have_backups_ended.wait()
            raise

    def _serve(self, backups: Sequence[PlannedJob], shared: Shared, wait: Callable[[float], bool]) -> None:
        """Run the `backups` whenever they are due, until `wait` returns True."""
        run = self.inputs.execution
        pause = 0.0
        while not wait(pause) and not shared.scheduler.stopping.is_set():
            looked = run.clock.now()
            with suppress(HastewardError):  # the timer's next start reports a history that cannot be written
                self.run_due(backups, shared)
            now = run.clock.now()
            times = (next_time(entry.job.schedule, JobHistory(entry.key).last(), looked) for entry in backups)
            waits = [(time - now).total_seconds() for time in times if time and time > looked]
            pause = min([_PACE_SECONDS, *waits])
