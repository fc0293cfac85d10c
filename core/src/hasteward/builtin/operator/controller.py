"""The main loop of the leader: read what has changed, and start the tasks that are due."""

from __future__ import annotations

import contextlib
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial

from hasteward.app.clusters import each
from hasteward.builtin.operator.announcer import Announcer
from hasteward.builtin.operator.cache import ObjectKey
from hasteward.builtin.operator.changes import Changes, Stale
from hasteward.builtin.operator.clusters import Clusters, ManagedCluster
from hasteward.builtin.operator.ledger import Ledger
from hasteward.builtin.operator.objects.keeper import Objects
from hasteward.builtin.operator.policies.kinds import OBJECTS, POLICIES, REPOSITORIES
from hasteward.builtin.operator.repositories import NO_ROOM, Repositories
from hasteward.builtin.operator.runner import Runner
from hasteward.builtin.operator.timetable import Timetable, copy_tasks
from hasteward.builtin.operator.triage_schedule import TriageSchedule
from hasteward.builtin.verify.memory import FAILURE
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput
from hasteward.ports.context import Clock
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import ApiUnavailable, Resource
from hasteward.scheduling.queue import Queue
from hasteward.scheduling.tasks import Outcome, Purpose, Series, Subject, Task, TaskKind

Tasks = Mapping[Task, Outcome | None]

#: the time in each step for writes that are not urgent
_FLUSH_SECONDS = 0.5
#: a task whose object is missing for this time is lost
_LOST_SECONDS = 120.0
#: a task has failed if the API server has not accepted it for this time
_START_SECONDS = 120.0
#: running tasks are read this often although they have not changed, because a Job that cannot start does not
_POLL_SECONDS = 30.0
#: how far the clock of another node may be ahead of ours
_SKEW = timedelta(minutes=5)


class Controller:
    """One thread must call `step` at least once a second.

    Create a new one whenever the replica becomes the leader; it reads from the API server what was done
    before. `leading` is called before each task is started. At most `limit` tasks run at the same time.
    `task_resource` is the kind of the objects in which `runner` keeps the tasks.
    """

    def __init__(
        self,
        *,
        clusters: Clusters,
        runner: Runner,
        triages: TriageSchedule,
        repositories: Repositories,
        objects: Objects,
        announcer: Announcer,
        clock: Clock,
        changes: Changes,
        limit: int,
        leading: Callable[[], bool],
        task_resource: Resource,
    ) -> None:
        self._clusters = clusters
        self._runner = runner
        self._triages = triages
        self._repositories = repositories
        self._objects = objects
        self._announcer = announcer
        self._clock = clock
        self._changes = changes
        self._leading = leading
        self._task_resource = task_resource
        self._timetable = Timetable()
        self._queue = Queue(limit)
        self._ledger = Ledger(self._timetable, self._queue, repositories, announcer)
        self._managed: Mapping[ClusterRef, ManagedCluster] = {}
        #: since when each cluster is managed
        self._since: dict[ClusterRef, datetime] = {}
        self._tasks_stale, self._clusters_stale, self._policies_stale = (Stale(clock) for _ in range(3))
        #: the names of tasks whose objects have changed
        self._changed_tasks: set[str] = set()
        self._first = True
        #: running tasks without an object, and since when it is missing
        self._missing: dict[Task, float] = {}
        #: since when the tasks of a series are not accepted
        self._unaccepted: dict[Series, float] = {}
        #: tasks whose outcome was published, while that could not be saved yet
        self._unmarked: set[Task] = set()
        self._polled = clock.monotonic()

    def step(self) -> None:
        """Handle all changes, and start what is due. Raises the Api* errors; the next step then continues."""
        now = self._clock.now()
        self._sort(self._changes.take())
        if self._first:
            self._read_history()
        if self._clusters_stale or self._policies_stale:
            self._update_clusters(now)
        self._update_tasks()
        self._forget_accepted()
        for task in (
            *self._triages.repairs(now, self._queue),
            *self._timetable.due(now),
            *self._repositories.due(now),
        ):
            self._ledger.put(task)
        self._objects.review(self._clusters, self._repositories, self._queue, now)
        self._triages.start(now)
        self._ledger.queue_missing(now)
        for task in self._queue.start(now):
            self._start(task, now)
        self._ledger.mark(*self._announcer.health_changed())
        self._ledger.review(now)
        self._flush(now)
        self._announcer.update_queue(self._queue)

    def _flush(self, now: datetime) -> None:
        for name in self._repositories.changed():
            self._announcer.write_later("status", name, partial(self._repositories.write, name))
        until = self._clock.monotonic() + _FLUSH_SECONDS
        changed = self._announcer.flush(now, lambda: self._clock.monotonic() < until and self._leading())
        self._ledger.mark(*changed)

    def _sort(self, changes: Collection[ObjectKey]) -> None:
        """Mark what must be read again."""
        for key in changes:
            if key.resource == self._task_resource and key.name:
                self._changed_tasks.add(key.name)
            elif key.resource == self._task_resource:
                self._tasks_stale.mark()
            elif key.resource in OBJECTS:
                self._objects.mark(key)
            elif key.resource in {POLICIES, REPOSITORIES}:
                self._policies_stale.mark()
            else:
                self._clusters_stale.mark()

    # -- tasks -------------------------------------------------------------------------------------------

    def _read_history(self) -> None:
        """Read which tasks earlier leaders have started, so that they are not due again."""
        tasks = [task for task in self._runner.tasks() if not task.owner]
        for task in tasks:
            self._timetable.restore(task.series, task.due)
        self._repositories.restore(tasks)
        self._clusters.restore(tasks)

    def _read_tasks(self) -> Tasks:
        """The tasks that have changed. All tasks in the first step, and from time to time."""
        names = self._changed_tasks
        if self._clock.monotonic() - self._polled >= _POLL_SECONDS:
            self._polled = self._clock.monotonic()
            names |= {task.name for task in self._queue.running}
        if not self._first and not self._tasks_stale:
            tasks = self._runner.tasks(names)
            self._find_lost(tasks, names)
        else:
            self._tasks_stale.begin()
            try:
                tasks = self._runner.tasks()
            except HastewardError:
                self._tasks_stale.mark()
                raise
            self._tasks_stale.end()
            self._find_lost(tasks, None)
        self._changed_tasks = set()
        return tasks

    def _update_tasks(self) -> None:
        """Handle the tasks that have ended. In the first step, this includes all earlier ones, because their
        results determine when the next tasks may start.
        """
        tasks = self._read_tasks()
        self._objects.seen(tasks)
        first, self._first = self._first, False
        ended = []
        for task, outcome in tasks.items():
            if outcome is None:
                if task not in self._queue.running:
                    self._queue.add_running(task)
            elif task in self._unmarked:
                continue
            elif (
                not outcome.published
                or task in self._queue.running
                or ((first or self._ledger.missed(task, outcome)) and not self._is_misdated(task, outcome))
            ):
                ended.append((outcome.ended, task.name, task, outcome))
        rows = [(task, outcome) for *_, task, outcome in sorted(ended, key=lambda row: row[:2])]
        self._publish([row for row in rows if not row[1].published])
        for task, outcome in rows:
            self._finish(task, outcome, tasks)

    def _is_misdated(self, task: Task, outcome: Outcome) -> bool:
        """Whether it ran while a clock was ahead. As the latest run, it would hide all that came after it.

        A repair always counts, so that a wrong clock cannot shorten the delay after a failed one.
        """
        return task.kind is not TaskKind.REPAIR and outcome.ended > self._clock.now() + _SKEW

    def _publish(self, rows: Collection[tuple[Task, Outcome]]) -> None:
        """Publish the outcomes of these tasks. A task has ended even if that fails.

        Each outcome takes several requests, and the tasks that are due wait for them. So the outcomes of some
        clusters are published at the same time.
        """
        groups: defaultdict[Subject, list[tuple[Task, Outcome]]] = defaultdict(list)
        for task, outcome in rows:
            groups[task.subject].append((task, outcome))

        def publish(group: list[tuple[Task, Outcome]]) -> None:
            for task, outcome in group:
                self._announcer.ended(task, outcome, self._cluster_of(task))
                self._unmarked.add(task)
                with contextlib.suppress(HastewardError):
                    self._mark(task)

        each(tuple(groups.values()), publish, self._announcer.at_once)
        for task, _ in rows:
            if task in self._unmarked:
                self._announcer.write_later(task.name, task.subject, partial(self._mark, task))

    def _mark(self, task: Task) -> None:
        self._runner.mark_published(task)
        self._unmarked.discard(task)

    def _cluster_of(self, task: Task) -> ManagedCluster | None:
        return self._managed.get(task.cluster) if task.cluster else None

    def _found(self, task: Task) -> FoundCluster | None:
        """The target of a restore need not have a policy."""
        if managed := self._cluster_of(task):
            return managed.found
        return self._clusters.of(task.cluster.namespace).get(task.cluster) if task.cluster else None

    def _finish(self, task: Task, outcome: Outcome, tasks: Tasks) -> None:
        """Handle the end of a task, and queue the tasks that follow it."""
        managed, now = self._cluster_of(task), self._clock.now()
        self._queue.ended(task, outcome)
        self._ledger.mark(*filter(None, (task.repository, task.target)))
        if not self._is_wanted(task):
            self._queue.drop(task.series)  # otherwise it would be retried
        if task.owner:
            self._objects.seen({task: outcome})
            if task.kind in {TaskKind.RESTORE, TaskKind.PLAN} or not outcome.is_done:
                if task.kind is TaskKind.BACKUP and outcome.error == NO_ROOM:
                    self._repositories.ended(task, outcome, now)
                return
            # a backup on request counts like one of the schedule; its failure breaks no promise
            task = replace(task, owner="", due=outcome.ended.replace(second=0, microsecond=0))
        self._repositories.ended(task, outcome, now)
        # an earlier leader may have been unable to write the annotations
        news = self._ledger.ended(task, outcome, now) or not outcome.published
        if task.kind is TaskKind.REPAIR and task.cluster:
            self._triages.repair_ended(task.cluster, task, outcome)
        if managed and outcome.is_done and task.purpose is not Purpose.UNPAUSE:
            if news:
                self._announcer.succeeded(task, outcome, managed)
            for copy in copy_tasks(task, managed.policy):
                if copy not in tasks and self._timetable.contains(copy):
                    self._ledger.put(copy)

    def _is_wanted(self, task: Task) -> bool:
        if task.kind is TaskKind.STATS:
            return task.repository in self._repositories.names
        return self._timetable.contains(task)

    def _fail(self, task: Task, status: ExitCode | None, code: str, message: str) -> None:
        """End a task that has no object, and so no outcome of its own."""
        now = self._clock.now()
        outcome = Outcome(status, now, now, code, message)
        self._announcer.ended(task, outcome, self._cluster_of(task))
        self._finish(task, outcome, {})

    def _find_lost(self, tasks: Tasks, names: Collection[str] | None) -> None:
        """End running tasks whose objects were deleted. `tasks` are all tasks with these names."""
        now, running = self._clock.monotonic(), tuple(self._queue.running)
        for task in running:
            if task in tasks:
                self._missing.pop(task, None)
            elif names is None or task.name in names:
                self._missing.setdefault(task, now)
        for task, since in tuple(self._missing.items()):
            if task not in running:
                del self._missing[task]
            elif now - since >= _LOST_SECONDS:
                self._fail(task, None, "operator.lost", f"{task.name} was deleted")

    def _forget_accepted(self) -> None:
        """A task that waits no longer was started after all, or dropped. The next one gets the whole time."""
        for series in tuple(self._unaccepted):
            if series not in self._queue or self._queue.runs(series):
                del self._unaccepted[series]

    def _start(self, task: Task, now: datetime) -> None:
        if not self._leading():
            self._queue.put_back(task)
            return
        managed, clock = self._cluster_of(task), self._clock.monotonic()
        tried = self._unaccepted.pop(task.series, clock)
        try:
            self._require_objects(task, managed)
            started = self._runner.start(task, self._found(task), managed.policy if managed else None)
        except HastewardError as error:
            if isinstance(error, ApiUnavailable) and clock - tried < _START_SECONDS:
                # the task may have been started although the response was lost; the next attempt will show
                self._unaccepted[task.series] = tried
                self._announcer.problem(error.message)
                self._queue.put_back(task)
            else:
                self._fail(task, error.exit_code, error.code, error.message)
            return
        if task.owner:
            self._objects.seen({task: None})
        else:
            self._ledger.started(task, now)
        if started:
            self._announcer.started(task)
        # if another leader has started it, it may already have ended
        self._changed_tasks.add(task.name)

    def _require_objects(self, task: Task, managed: ManagedCluster | None) -> None:
        if managed and managed.found.problem:
            # an invalid object does not tell which server is meant
            raise InvalidInput(managed.found.problem)
        for name in (task.repository, task.target):
            if name and name not in self._repositories.names:
                raise InvalidInput(f"there is no BackupRepository {name}", code="resource.missing")

    # -- clusters ----------------------------------------------------------------------------------------

    def _update_clusters(self, now: datetime) -> None:
        """Read the clusters and their policies, and apply what has changed."""
        discover = bool(self._clusters_stale)
        stale = self._clusters_stale if discover else self._policies_stale
        stale.begin()
        repositories = set(self._repositories.names)
        for name in self._repositories.refresh(now):
            # the edit may have removed the cause of a failure, so its delay ends
            self._queue.drop(Task(TaskKind.STATS, now, repository=name).series)
        managed, unseen = self._clusters.refresh(discover=discover), self._clusters.unseen()
        self._ledger.mark(*(unseen.keys() ^ self._ledger.unseen.keys()))
        if changed := repositories.symmetric_difference(self._repositories.names):
            self._ledger.mark(*managed, *changed)
        self._triages.managed = self._ledger.managed = managed
        self._ledger.unseen = unseen
        for cluster in self._managed.keys() - managed.keys():
            self._apply_policy(cluster, None, now)
            self._triages.dead_runs.forget(cluster)
        for cluster, one in managed.items():
            before = self._managed.get(cluster)
            if before is one:
                continue
            self._triages.dead_runs.changed(before, one, now)
            if before is None or before.policy != one.policy:
                self._apply_policy(cluster, one, now)
            elif before.found.annotation("last-triage") and not one.found.annotation("last-triage"):
                # the object was replaced, and its triage would count as overdue until the next one
                self._triages.set_policy(cluster, one.policy, now)
            was_verified = before and before.found.annotation(FAILURE) != one.found.annotation(FAILURE)
            if was_verified or not self._announcer.is_recorded(one):
                self._ledger.mark(cluster)
            # the next leader needs the time to determine which tasks were missed
            self._announcer.adopted(one, self._since[cluster])
        self._managed = managed
        self._objects.clusters_changed()
        stale.end()
        self._announcer.update_clusters(managed, self._clusters.problems)
        self._announcer.update_policies(self._clusters.policies, managed, self._clusters.unlisted)
        self._announcer.update_uncovered(self._clusters.uncovered(), now)
        self._ledger.review_engines(self._clusters.unlisted, now)
        for found in self._clusters.released:
            self._announcer.released(found)

    def _apply_policy(self, cluster: ClusterRef, managed: ManagedCluster | None, now: datetime) -> None:
        since = self._since.pop(cluster, now)
        if managed is not None:
            since = self._since[cluster] = min(managed.since or since, now)
            self._announcer.update_policy(managed)
        policy = managed.policy if managed else None
        for series in self._timetable.set_policy(cluster, policy, since=since, now=now):
            self._queue.drop(series)
        self._triages.set_policy(cluster, policy, now)
        for one in filter(None, (managed, self._managed.get(cluster))):
            self._ledger.mark(cluster, *(each.repository for each in one.policy.upkeep))
