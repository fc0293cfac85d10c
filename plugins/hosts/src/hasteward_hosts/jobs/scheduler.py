"""Start the jobs of this machine in threads, by the same queue rules as in the Kubernetes operator."""

from __future__ import annotations

import itertools
import threading
from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.domain.errors import ExitCode
from hasteward.ports.request import ClusterRequest
from hasteward_hosts.jobs.state.history import kind_of
from hasteward_monitoring.scheduling.queue import Queue
from hasteward_monitoring.scheduling.tasks import Outcome, Task

if TYPE_CHECKING:
    from hasteward.ports.context import Clock
    from hasteward_hosts.jobs.results import Job


class Scheduler:
    """Runs jobs in threads. Its `Queue` decides their order, and which of them must not run together."""

    def __init__(
        self, limit: int, clock: Clock, on_queue_change: Callable[[Queue], None] = lambda _: None
    ) -> None:
        """Create a scheduler that runs at most `limit` jobs at a time.

        `on_queue_change` is called whenever a job is submitted or ends, to update the metrics of the queue.
        """
        self.queue = Queue(limit)
        #: set to end all jobs, and start no more
        self.stopping = threading.Event()
        self._clock = clock
        self._on_queue_change = on_queue_change
        self._lock = threading.Lock()
        #: for each waiting task, the function that runs its job
        self._actions: dict[Task, Callable[[], None]] = {}
        #: makes each task unique
        self._numbers = itertools.count()

    def submit(self, job: Job, due: datetime, act: Callable[[], None]) -> None:
        """Queue the job. `act` is called in a thread of its own when it is the job's turn."""
        cluster = job.cluster.cluster if isinstance(job.cluster, ClusterRequest) else None
        with self._lock:
            # The number keeps the queue from merging two jobs that back up one cluster into one repository.
            task = Task(kind_of(job.task), due, cluster, job.repository_name, f"#{next(self._numbers)}")
            self._actions[task] = act
            self.queue.put(task)
            self._start_ready_tasks()

    def _start_ready_tasks(self) -> None:
        """Start a thread for each task that the queue lets run now. The caller holds the lock."""
        for task in self.queue.start(self._clock.now()):
            act = self._actions.pop(task)
            threading.Thread(target=self._run_task, args=(task, act), name=task.name, daemon=True).start()
        self._on_queue_change(self.queue)

    def _run_task(self, task: Task, act: Callable[[], None]) -> None:
        """Run a task, then free its place in the queue and start the tasks that waited for it."""
        try:
            act()
        finally:
            with self._lock:
                # Always report success, so that the queue plans no retry. Retries are planned in the job's
                # history instead, which outlasts this process.
                self.queue.ended(task, Outcome(ExitCode.OK, task.due, self._clock.now()))
                self._start_ready_tasks()
