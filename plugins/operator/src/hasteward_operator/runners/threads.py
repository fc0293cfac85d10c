"""Run tasks in threads of the operator, for small installations.

The tasks are saved as ConfigMaps, so that another replica does not start them again. A task continues if its
replica is no longer the leader. If the process dies during a task, the next run on the cluster finishes or
undoes it.
"""

from __future__ import annotations

import secrets
import threading
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from datetime import datetime

from hasteward.app.output.summary import Summary, summary_of
from hasteward.app.recorder import Recorder
from hasteward.app.run import run
from hasteward.app.world import World
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.events import Event, PhaseStarted, Progress, Warned
from hasteward.ports.context import Clock
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import CONFIG_MAPS, ApiNotFound, ApiUnavailable, Kubernetes
from hasteward_monitoring.scheduling.tasks import Outcome, Task
from hasteward_operator.description import Description
from hasteward_operator.policies.rules import ClusterPolicy
from hasteward_operator.policies.scheduled_tasks import deadline_of
from hasteward_operator.runners.heartbeats import BEAT_SECONDS, Heartbeats
from hasteward_operator.runners.task_records import (
    HistoryLimits,
    TaskRecord,
    TaskRecords,
    outcome_of,
    saved_result,
)
from hasteward_operator.task_commands import TaskCommands


class _TaskReporter(Recorder):
    """Collects the secrets of a run, which `clean` removes from texts, and ends the run at its `deadline`."""

    def __init__(self, task: Task, clock: Clock, deadline: datetime | None) -> None:
        super().__init__(str(task.kind), "", now=clock.now)
        self._deadline = deadline
        self._thread = threading.current_thread()
        self.has_ended_run = False

    def emit(self, event: Event) -> None:
        """Keep no log. After the deadline, interrupt the run once, so that it cleans up as after Ctrl-C.

        No signal reaches a thread, so that happens when it reports progress. Without any, it stalls.
        """
        if self._deadline is None or self.has_ended_run or threading.current_thread() is not self._thread:
            return
        if isinstance(event, Progress | PhaseStarted) and self._now() >= self._deadline:
            self.has_ended_run = True
            raise KeyboardInterrupt


class InsideRunner:
    """Runs tasks in threads of the operator, and records them as ConfigMaps. Implements `Runner`."""

    def __init__(
        self,
        api: Kubernetes,
        requests: TaskCommands,
        world: World,
        *,
        namespace: str,
        limits: HistoryLimits,
        notify: Callable[[], None],
        log: Callable[[Warned], None] = lambda _: None,
    ) -> None:
        """Set up the runner, and start sending heartbeats.

        `api` is for the ConfigMaps and may use a cache; the tasks themselves use `world`. `requests` builds
        the command of each task. `notify` wakes the controller: after each task, in the task's thread, and
        while another replica runs tasks. `log` gets the warnings of a task, which has no log of its own.
        """
        self._requests = requests
        self._world = world
        self._notify = notify
        self._log = log
        self._clock: Clock = world.clock()
        self._records = TaskRecords(api, CONFIG_MAPS, namespace, limits)
        self._heartbeats = Heartbeats(self._records, self._clock)
        self._replica_id = secrets.token_hex(8)
        #: tasks whose ConfigMap may exist, although the API server has not responded
        self._uncertain: set[Task] = set()
        #: the running tasks
        self._threads: dict[Task, threading.Thread] = {}
        #: the tasks that have ended and were not published yet
        self._ended: dict[Task, Summary] = {}
        #: those of them whose result is not saved yet
        self._unsaved: dict[Task, Summary] = {}
        self._stop_beating = self._clock.every(BEAT_SECONDS, self._beat)

    def start(self, task: Task, cluster: FoundCluster | None, policy: ClusterPolicy | None) -> bool:
        """Start the task in a thread; False if it was started before. Raises the Api* errors."""
        work = self._requests.describe(task, cluster, policy)
        command = work.argv(self._requests.plugins)
        body = {"apiVersion": "v1", "kind": "ConfigMap"}
        try:
            created = self._records.create(task, command, body, replica=self._replica_id)
        except ApiUnavailable:
            self._uncertain.add(task)
            raise
        if not created:
            # An earlier request may have created the ConfigMap although its response was lost.
            is_ours = task in self._uncertain and self._records.owns(self._replica_id, task)
            if not is_ours:
                return False
        self._uncertain.discard(task)
        deadline = deadline_of(task, policy, self._clock.now())
        thread = threading.Thread(target=self._run, args=(task, work, deadline), name=task.name, daemon=True)
        self._threads[task] = thread
        thread.start()
        return True

    def tasks(self, names: Collection[str] | None = None) -> Mapping[Task, Outcome | None]:
        """Return the tasks that have a ConfigMap or run here; the outcome is None while a task runs.

        `names` limits the tasks. Raises the Api* errors.
        """
        recorded = {record.task: self._outcome(record) for record in self._records.read(names)}
        running = (task for task in tuple(self._threads) if names is None or task.name in names)
        return dict.fromkeys(running) | recorded

    def mark_published(self, task: Task) -> None:
        """Save that the outcome was published, and remove old ConfigMaps. Raises the Api* errors."""
        if summary := self._ended.get(task):
            self._records.mark_published(task, summary)
            self._unsaved.pop(task, None)
            del self._ended[task]
        self._records.clean(task)

    def remove(self, task: Task) -> None:
        """Remove the ConfigMap of a task. Raises the Api* errors."""
        self._records.remove(task)

    def wait(self, seconds: float) -> None:
        """Wait until all running tasks have ended, at most this long."""
        until = self._clock.monotonic() + seconds
        for thread in list(self._threads.values()):
            thread.join(max(0.0, until - self._clock.monotonic()))

    def close(self) -> None:
        """Wait for the running tasks, and then stop the heartbeats.

        Without heartbeats, another replica would take a running task for dead.
        """
        for thread in list(self._threads.values()):
            thread.join()
        self._stop_beating()

    def _outcome(self, record: TaskRecord) -> Outcome | None:
        """Return a task's outcome; None while it runs, here or in another replica.

        A task has failed if its replica has died without saving a result.
        """
        task = record.task
        if record.outcome:
            # perhaps another replica has published it
            self._ended.pop(task, None)
            return record.outcome
        # Check `_threads` before `_ended`, because the task's thread updates them in the opposite order.
        if task in self._threads:
            return None
        if task not in self._ended:
            summary = saved_result(record)
            if summary is None and not self._heartbeats.is_dead(task):
                return None
            self._ended[task] = summary or self._dead_replica_summary(task)
        return outcome_of(self._ended[task])

    def _dead_replica_summary(self, task: Task) -> Summary:
        """Return the summary for a task whose replica has died."""
        now = self._clock.now()
        message = "the operator pod that ran it has stopped"
        return Summary(str(task.kind), "", None, now, now, "operator.ended", message)

    def _beat(self) -> None:
        """Retry unsaved results, send heartbeats, and wake the controller if it waits for another replica."""
        for task, summary in tuple(self._unsaved.items()):
            self._save_result(task, summary)
        if self._heartbeats.beat(tuple(self._threads)):
            self._notify()

    def _run(self, task: Task, work: Description, deadline: datetime | None) -> None:
        """Run a task in its thread, log its warnings, and save its summary. Secrets are removed from both."""
        begun = self._clock.now()
        reporter = _TaskReporter(task, self._clock, deadline)
        finished = run(work, world=self._world, confirmation=work.confirmation, reporter=reporter, part_of="")
        answer = finished.answer()
        for warning in answer.warnings:
            self._log(Warned(warning.code, f"{task.name}: {reporter.clean(warning.message)}"))
        summary = summary_of(answer, reporter.clean, finished.error)
        if reporter.has_ended_run and summary.status is ExitCode.INTERRUPTED:
            message = "the restore test was stopped, because it is due again"
            summary = replace(summary, status=None, error="job.deadline", message=message, hint="")
        summary = self._ended[task] = replace(summary, ended=max(summary.ended, begun))
        self._save_result(task, summary)
        del self._threads[task]
        self._notify()

    def _save_result(self, task: Task, summary: Summary) -> None:
        """Save a task's result in its ConfigMap, so that another leader could publish it.

        If that fails, it is tried again with the next heartbeat.
        """
        try:
            self._records.save_result(task, summary)
        except ApiNotFound:
            self._unsaved.pop(task, None)
        except HastewardError:
            self._unsaved[task] = summary
        else:
            self._unsaved.pop(task, None)
