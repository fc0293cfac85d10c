"""The main loop of the leader: read what has changed, and start the tasks that are due."""

from __future__ import annotations

import contextlib
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import NamedTuple

from hasteward.app.threads import map_in_threads
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput
from hasteward.ports.context import Clock
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import ApiUnavailable, Resource
from hasteward_commands.verify.archive_failures import FAILURE
from hasteward_monitoring.scheduling.queue import Queue
from hasteward_monitoring.scheduling.tasks import Outcome, Purpose, Series, Subject, Task, TaskKind
from hasteward_operator.clusters import Clusters, ManagedCluster
from hasteward_operator.health.triage_schedule import TriageSchedule
from hasteward_operator.objects.reconciler import ObjectReconciler
from hasteward_operator.policies.kinds import OBJECTS, POLICIES, REPOSITORIES
from hasteward_operator.policies.missing_clusters import FinalBackup
from hasteward_operator.publishing.announcer import Announcer
from hasteward_operator.roster import Roster
from hasteward_operator.runners.protocol import Runner
from hasteward_operator.schedules.last_pieces import LastPieces
from hasteward_operator.schedules.ledger import Ledger
from hasteward_operator.schedules.repository_status import NO_ROOM, Repositories
from hasteward_operator.schedules.timetable import Timetable, copy_tasks
from hasteward_operator.watch.cache import ObjectKey
from hasteward_operator.watch.changes import Changes, Staleness

Tasks = Mapping[Task, Outcome | None]

#: the time in each step for writes that are not urgent
_FLUSH_SECONDS = 0.5
#: a task whose object is missing for this time is lost
_LOST_SECONDS = 120.0
#: a task has failed if the API server has not accepted it for this time
_START_SECONDS = 120.0
#: how often running tasks are read without a watch event, because a Job that cannot start causes none
_POLL_SECONDS = 30.0
#: how far the clock of another node may be ahead of ours
_SKEW = timedelta(minutes=5)


class _EndedTask(NamedTuple):
    task: Task
    outcome: Outcome


class Controller:
    """The leader's main loop. One thread must call `step` at least once a second.

    Create a new one whenever the replica becomes the leader; it reads from the API server what was done
    before.
    """

    def __init__(
        self,
        *,
        clusters: Clusters,
        runner: Runner,
        triages: TriageSchedule,
        repositories: Repositories,
        objects: ObjectReconciler,
        announcer: Announcer,
        clock: Clock,
        changes: Changes,
        limit: int,
        leading: Callable[[], bool],
        task_resource: Resource,
    ) -> None:
        """Connect the operator's parts. Nothing is read before the first `step`.

        `changes` delivers the watch events. At most `limit` tasks run at the same time. `leading` returns
        whether this replica is still the leader. `task_resource` is the kind of object, Job or ConfigMap, in
        which `runner` keeps the tasks.
        """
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
        self._roster = Roster(clusters.namespace)
        self._ledger = Ledger(self._timetable, self._queue, repositories, announcer, self._roster)
        self._last_pieces = LastPieces()
        self._managed: Mapping[ClusterRef, ManagedCluster] = {}
        #: since when each cluster is managed
        self._managed_since: dict[ClusterRef, datetime] = {}
        self._tasks_stale = Staleness(clock)
        self._clusters_stale = Staleness(clock)
        self._policies_stale = Staleness(clock)
        #: the names of tasks whose objects have changed
        self._changed_tasks: set[str] = set()
        self._is_first_step = True
        #: running tasks without an object, and since when it is missing
        self._missing_since: dict[Task, float] = {}
        #: since when the tasks of a series are not accepted
        self._first_start_attempt: dict[Series, float] = {}
        #: tasks whose outcome was published, while that could not be saved yet
        self._published_but_unsaved: set[Task] = set()
        self._polled = clock.monotonic()

    def step(self) -> None:
        """Handle all changes, and start what is due. Raises the Api* errors; the next step then continues."""
        now = self._clock.now()
        self._mark_stale(self._changes.take())
        if self._is_first_step:
            self._read_history()
        if self._clusters_stale or self._policies_stale:
            self._update_clusters(now)
        self._update_tasks()
        self._reset_start_timeouts()
        repairs = self._triages.repairs(now, self._queue)
        scheduled = self._timetable.due(now)
        stats = self._repositories.due(now)
        for task in repairs + scheduled + stats:
            self._ledger.put(task)
        self._objects.review(self._clusters, self._repositories, self._queue, now)
        self._triages.start(now)
        self._ledger.queue_missing(now)
        for task in self._queue.start(now):
            self._start(task, now)
        self._ledger.mark(*self._announcer.health.changed(), *self._roster.review(now))
        self._ledger.review(now)
        self._flush(now)
        self._announcer.tasks.update_queue(self._queue)

    def _flush(self, now: datetime) -> None:
        """Send queued writes to the API server for up to `_FLUSH_SECONDS`, while this replica leads.

        A cluster or repository whose writes have started or stopped failing is marked for a new assessment.
        """
        for name in self._repositories.changed():
            self._announcer.writer.later("status", name, partial(self._repositories.write, name))
        until = self._clock.monotonic() + _FLUSH_SECONDS
        changed = self._announcer.flush(now, lambda: self._clock.monotonic() < until and self._leading())
        self._ledger.mark(*changed)

    def _mark_stale(self, changes: Collection[ObjectKey]) -> None:
        """Mark the tasks, objects, policies or clusters that must be read again after these watch events."""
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
        # a task with an owner belongs to a DatabaseBackup or DatabaseRestore, not to a schedule
        tasks = [task for task in self._runner.tasks() if not task.owner]
        for task in tasks:
            self._timetable.restore(task.series, task.due)
        self._repositories.restore(tasks)
        self._clusters.restore(tasks)

    def _read_tasks(self) -> Tasks:
        """Return the tasks that have changed, and fail running tasks whose objects are gone.

        Running tasks are also polled. All tasks are read in the first step, and whenever the list is stale.
        """
        names = self._changed_tasks
        if self._clock.monotonic() - self._polled >= _POLL_SECONDS:
            self._polled = self._clock.monotonic()
            names |= {task.name for task in self._queue.running}
        if not self._is_first_step and not self._tasks_stale:
            tasks = self._runner.tasks(names)
            self._fail_lost_tasks(tasks, names)
        else:
            self._tasks_stale.begin()
            try:
                tasks = self._runner.tasks()
            except HastewardError:
                self._tasks_stale.mark()
                raise
            self._tasks_stale.end()
            self._fail_lost_tasks(tasks, None)
        self._changed_tasks = set()
        return tasks

    def _update_tasks(self) -> None:
        """Track running tasks, and publish and finish ended tasks in the order in which they ended."""
        tasks = self._read_tasks()
        self._objects.seen(tasks)
        is_first_step = self._is_first_step
        self._is_first_step = False
        ended = []
        for task, outcome in tasks.items():
            if outcome is None:
                if task not in self._queue.running:
                    self._queue.add_running(task)
            elif self._needs_finishing(task, outcome, is_first_step=is_first_step):
                ended.append(_EndedTask(task, outcome))
        ended.sort(key=lambda row: (row.outcome.ended, row.task.name))
        self._publish([row for row in ended if not row.outcome.published])
        for task, outcome in ended:
            self._finish(task, outcome, tasks)

    def _needs_finishing(self, task: Task, outcome: Outcome, *, is_first_step: bool) -> bool:
        """Whether this leader has yet to handle an ended task.

        That is so if its outcome is unpublished, or the queue still counts it as running. A task that another
        leader has published is handled in the first step, or if this leader has missed it, because its
        outcome determines when the next task may start.
        """
        if task in self._published_but_unsaved:
            return False
        if not outcome.published or task in self._queue.running:
            return True
        if is_first_step or self._ledger.missed(task, outcome):
            return not self._is_misdated(task, outcome)
        return False

    def _is_misdated(self, task: Task, outcome: Outcome) -> bool:
        """Whether a task's end lies in the future, because it ran while a clock was ahead.

        Such a task is ignored: as the latest run, it would hide all runs after it. A repair is never ignored,
        so that a wrong clock cannot shorten the delay after a failed repair.
        """
        return task.kind is not TaskKind.REPAIR and outcome.ended > self._clock.now() + _SKEW

    def _publish(self, rows: Collection[tuple[Task, Outcome]]) -> None:
        """Publish the outcomes of ended tasks as metrics, pings and Events, and mark the tasks as published.

        Each outcome takes several requests, and due tasks wait meanwhile. So several clusters are handled in
        parallel, each in order. A mark that cannot be saved is retried later.
        """
        groups: defaultdict[Subject, list[tuple[Task, Outcome]]] = defaultdict(list)
        for task, outcome in rows:
            groups[task.subject].append((task, outcome))

        def publish(group: list[tuple[Task, Outcome]]) -> None:
            for task, outcome in group:
                self._announcer.tasks.ended(task, outcome, self._managed_cluster(task))
                self._published_but_unsaved.add(task)
                with contextlib.suppress(HastewardError):
                    self._mark_published(task)

        map_in_threads(tuple(groups.values()), publish, self._announcer.at_once)
        for task, _ in rows:
            if task in self._published_but_unsaved:
                self._announcer.writer.later(task.name, task.subject, partial(self._mark_published, task))

    def _mark_published(self, task: Task) -> None:
        """Save on the task's object that its outcome was published, so that no leader publishes it again."""
        self._runner.mark_published(task)
        self._published_but_unsaved.discard(task)

    def _managed_cluster(self, task: Task) -> ManagedCluster | None:
        return self._managed.get(task.cluster) if task.cluster else None

    def _discovered_cluster(self, task: Task) -> FoundCluster | None:
        """Return a task's cluster, even if it is unmanaged: the target of a restore needs no policy."""
        if managed := self._managed_cluster(task):
            return managed.found
        return self._clusters.of(task.cluster.namespace).get(task.cluster) if task.cluster else None

    def _finish(self, task: Task, outcome: Outcome, tasks: Tasks) -> None:
        """Take an ended task out of the queue, and record its outcome.

        The task's `owner`, a DatabaseBackup or DatabaseRestore, gets the outcome too. `tasks` were started
        already, so a follow-up copy among them is not queued again.
        """
        now = self._clock.now()
        self._queue.ended(task, outcome)
        self._last_pieces.ended(task, outcome)
        for repository in (task.repository, task.target):
            if repository:
                self._ledger.mark(repository)
        if not self._is_still_scheduled(task):
            self._queue.drop(task.series)  # otherwise it would be retried
        if task.owner:
            self._objects.seen({task: outcome})
            if task.kind in {TaskKind.RESTORE, TaskKind.PLAN} or not outcome.is_done:
                if task.kind is TaskKind.BACKUP and outcome.error == NO_ROOM:
                    self._repositories.ended(task, outcome, now)
                return
            # A successful DatabaseBackup counts as a scheduled backup. A failed one is no failed schedule.
            task = replace(task, owner="", due=outcome.ended.replace(second=0, microsecond=0))
        self._record_outcome(task, outcome, tasks, now)

    def _record_outcome(self, task: Task, outcome: Outcome, started: Tasks, now: datetime) -> None:
        """Record an outcome for the repository and the cluster, and queue the copies that follow a backup.

        A success is also written to the cluster's annotations. Copies among the `started` tasks are skipped.
        """
        managed = self._managed_cluster(task)
        self._repositories.ended(task, outcome, now)
        self._roster.task_ended(task, outcome)
        was_unrecorded = self._ledger.ended(task, outcome, now)
        if task.kind is TaskKind.REPAIR and task.cluster:
            self._triages.repair_ended(task.cluster, task, outcome)
        if not managed or not outcome.is_done or task.purpose is Purpose.UNPAUSE:
            return
        # An earlier leader may have published the outcome, but failed to write the annotations.
        if was_unrecorded or not outcome.published:
            self._announcer.tasks.succeeded(task, outcome, managed)
        for copy in copy_tasks(task, managed.policy):
            if copy not in started and self._timetable.contains(copy):
                self._ledger.put(copy)

    def _is_still_scheduled(self, task: Task) -> bool:
        """Whether a policy still schedules such tasks; for STATS, whether the repository still exists."""
        if task.kind is TaskKind.STATS:
            return task.repository in self._repositories.names
        return self._timetable.contains(task)

    def _fail(self, task: Task, status: ExitCode | None, code: str, message: str) -> None:
        """End a task as failed that has no Job or ConfigMap, and therefore no outcome of its own."""
        now = self._clock.now()
        outcome = Outcome(status, now, now, code, message)
        self._announcer.tasks.ended(task, outcome, self._managed_cluster(task))
        self._finish(task, outcome, {})

    def _fail_lost_tasks(self, tasks: Tasks, names: Collection[str] | None) -> None:
        """Fail the running tasks whose objects have been missing for `_LOST_SECONDS`.

        `tasks` is the result of looking up `names`; None means that all tasks were read.
        """
        now = self._clock.monotonic()
        running = tuple(self._queue.running)
        for task in running:
            if task in tasks:
                self._missing_since.pop(task, None)
            elif names is None or task.name in names:
                self._missing_since.setdefault(task, now)
        for task, since in tuple(self._missing_since.items()):
            if task not in running:
                del self._missing_since[task]
            elif now - since >= _LOST_SECONDS:
                self._fail(task, None, "operator.lost", f"{task.name} was deleted")

    def _reset_start_timeouts(self) -> None:
        """Reset the start timeout of each series whose task has been started or dropped.

        The next task of the series then gets the full `_START_SECONDS` to be accepted by the API server.
        """
        for series in tuple(self._first_start_attempt):
            if series not in self._queue or self._queue.runs(series):
                del self._first_start_attempt[series]

    def _start(self, task: Task, now: datetime) -> None:
        """Start a task, or return it to the queue if this replica is no longer the leader.

        While the API server is unavailable, the start is retried for `_START_SECONDS`. Any other error fails
        the task.
        """
        if not self._leading():
            self._queue.put_back(task)
            return
        managed = self._managed_cluster(task)
        this_attempt = self._clock.monotonic()
        first_attempt = self._first_start_attempt.pop(task.series, this_attempt)
        try:
            self._require_objects(task, managed)
            started = self._runner.start(
                self._last_pieces.starting(task, now),
                self._discovered_cluster(task),
                managed.policy if managed else None,
            )
        except HastewardError as error:
            if isinstance(error, ApiUnavailable) and this_attempt - first_attempt < _START_SECONDS:
                # the task may have been started although the response was lost; the next attempt will show
                self._first_start_attempt[task.series] = first_attempt
                self._announcer.writer.problem(error.message)
                self._queue.put_back(task)
            else:
                self._fail(task, error.exit_code, error.code, error.message)
            return
        if task.owner:
            self._objects.seen({task: None})
        else:
            self._ledger.started(task, now)
        if started:
            self._announcer.tasks.started(task, managed)
        # if another leader has started it, it may already have ended
        self._changed_tasks.add(task.name)

    def _require_objects(self, task: Task, managed: ManagedCluster | None) -> None:
        """Raise InvalidInput if the task's cluster is invalid, or its BackupRepository is missing."""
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
        managed = self._clusters.refresh(discover=discover)
        unseen = self._clusters.unseen()
        # assess again the clusters that have become invisible, or visible again
        self._ledger.mark(*(unseen ^ self._ledger.unseen))
        if changed := repositories.symmetric_difference(self._repositories.names):
            self._ledger.mark(*managed, *changed)
        self._triages.managed = self._ledger.managed = managed
        self._ledger.unseen = unseen
        for cluster in self._managed.keys() - managed.keys():
            self._apply_policy(cluster, None, now)
            self._triages.dead_runs.forget(cluster)
            former = self._managed[cluster]
            if backup := FinalBackup.annotated(former.found, former.policy):
                self._roster.left(cluster, backup)
        for cluster, after in managed.items():
            before = self._managed.get(cluster)
            if before is not after:
                self._apply_cluster_change(before, after, now)
        self._managed = managed
        self._objects.clusters_changed()
        stale.end()
        self._announcer.update_clusters(managed, self._clusters.problems)
        policies = self._clusters.policies
        self._roster.update(
            self._clusters.sighting(), {name: body for name, (body, _) in policies.items()}, now
        )
        self._announcer.update_policies(policies, managed, self._clusters.unlisted, self._roster)
        self._announcer.update_uncovered(self._clusters.uncovered(), now)
        self._ledger.review_engines(self._clusters.unlisted, now)
        for discovered in self._clusters.released:
            self._announcer.released(discovered)

    def _apply_cluster_change(
        self, before: ManagedCluster | None, after: ManagedCluster, now: datetime
    ) -> None:
        """Update the schedules and annotations of a changed cluster. `before` is None if it is new."""
        cluster = after.found.cluster
        self._triages.dead_runs.changed(before, after, now)
        if before is None or before.policy != after.policy:
            self._apply_policy(cluster, after, now)
        elif before.found.annotation("last-triage") and not after.found.annotation("last-triage"):
            # The object was replaced, and its triage would count as overdue until the next scheduled time.
            self._triages.set_policy(cluster, after.policy, now)
        # a changed annotation means that a test of the cluster's archive has a new result
        was_verified = before and before.found.annotation(FAILURE) != after.found.annotation(FAILURE)
        if was_verified or not self._announcer.is_recorded(after):
            self._ledger.mark(cluster)
        # The next leader needs this time to determine which tasks were missed.
        self._announcer.adopted(after, self._managed_since[cluster])

    def _apply_policy(self, cluster: ClusterRef, managed: ManagedCluster | None, now: datetime) -> None:
        """Schedule a cluster's tasks and triages by its new policy; remove them if `managed` is None."""
        self._last_pieces.forget(cluster)
        since = self._managed_since.pop(cluster, now)
        if managed is not None:
            since = min(managed.since or since, now)
            self._managed_since[cluster] = since
            self._announcer.update_policy(managed)
        policy = managed.policy if managed else None
        for removed_series in self._timetable.set_policy(cluster, policy, since=since, now=now):
            self._queue.drop(removed_series)
        self._triages.set_policy(cluster, policy, now)
        # assess again the cluster, and the repositories of both its new and its old policy
        for new_or_old in (managed, self._managed.get(cluster)):
            if new_or_old:
                repositories = [maintenance.repository for maintenance in new_or_old.policy.upkeep]
                self._ledger.mark(cluster, *repositories)
