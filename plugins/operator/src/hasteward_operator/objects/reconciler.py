"""Reconcile DatabaseBackups and DatabaseRestores: queue their tasks, write their status, and clean up."""

from __future__ import annotations

import contextlib
from collections import defaultdict
from datetime import datetime
from functools import partial
from typing import NamedTuple

from hasteward.domain.errors import HastewardError
from hasteward.ports.discovery import ClusterObject
from hasteward.ports.kubernetes import ApiConflict, ApiNotFound, Json, Kubernetes
from hasteward_monitoring.scheduling.queue import Queue
from hasteward_monitoring.scheduling.tasks import Outcome, Task, TaskKind
from hasteward_operator.objects import phases
from hasteward_operator.objects.authorization import FOREIGN, KnownClusters
from hasteward_operator.objects.models import Phase
from hasteward_operator.objects.phases import ObjectState, Tasks
from hasteward_operator.outcomes import EventText
from hasteward_operator.policies.kinds import BACKUPS, OBJECTS, RESTORES, status_of
from hasteward_operator.publishing.announcer import Announcer
from hasteward_operator.runners.protocol import Runner
from hasteward_operator.schedules.repository_status import Repositories
from hasteward_operator.watch.cache import ObjectKey

#: the reasons whose Events are no warnings
_NORMAL_REASONS = frozenset({"Planning", "AwaitingConfirmation", "Queued", "Running", "Succeeded"})


class _Completion(NamedTuple):
    """The cluster of a finished object, and its ``completionTime``."""

    cluster: str
    time: str


class ObjectReconciler:
    """Reconciles the DatabaseBackups and DatabaseRestores of `namespace`, "" for all.

    `review` is cheap: it only considers objects that were marked.
    """

    def __init__(
        self, api: Kubernetes, runner: Runner, announcer: Announcer, *, namespace: str = "", history: int = 10
    ) -> None:
        """Keep the last `history` finished objects of each kind and cluster. `api` may use a cache."""
        self._api = api
        self._runner = runner
        self._announcer = announcer
        self._namespace = namespace
        self._history = history
        self._listed = False
        self._marked: set[ObjectKey] = set()
        self._unfinished: set[ObjectKey] = set()
        #: the tasks that were started, also for deleted objects of the same name
        self._tasks: defaultdict[ObjectKey, dict[Task, Outcome | None]] = defaultdict(dict)
        self._queued: dict[ObjectKey, Task] = {}
        #: the finished objects, by namespace
        self._finished: defaultdict[str, dict[ObjectKey, _Completion]] = defaultdict(dict)

    def mark(self, key: ObjectKey) -> None:
        """Mark an object for the next review, because it was created, changed or deleted."""
        self._marked.add(key)

    def clusters_changed(self) -> None:
        """Mark all unfinished objects for review after a change of clusters, policies or repositories.

        For example, the source of a restore may have withdrawn its consent.
        """
        self._marked |= self._unfinished

    def seen(self, tasks: Tasks) -> None:
        """Record the tasks of DatabaseBackups and DatabaseRestores, and mark these objects for review.

        A task's `owner` is its object, as ``NAME/UID``; scheduled tasks have none. The outcome None means
        running, and never replaces a known outcome.
        """
        for task, outcome in tasks.items():
            if task.owner and task.cluster:
                resource = RESTORES if task.kind in {TaskKind.PLAN, TaskKind.RESTORE} else BACKUPS
                key = ObjectKey(resource, task.cluster.namespace, task.owner.partition("/")[0])
                self._tasks[key][task] = outcome or self._tasks[key].get(task)
                self._marked.add(key)

    def review(self, known: KnownClusters, repositories: Repositories, queue: Queue, now: datetime) -> None:
        """Reconcile each marked object, and queue the task that it needs in place of any earlier task."""
        if not self._listed:
            self._mark_all()
        decide = partial(phases.state_of, known=known, repositories=repositories.status)
        keys = self._marked
        self._marked = set()
        for key in sorted(keys, key=lambda marked: (marked.namespace, marked.name, marked.resource.plural)):
            wanted = None
            try:
                wanted = self._reconcile(key, self._read(key), decide, now)
            except HastewardError as error:
                # the cache reports the object when it can read it again
                self._announcer.writer.problem(error.message)
            before = self._queued.pop(key, None)
            if before and before != wanted:
                queue.drop(before.series)
            if wanted:
                self._queued[key] = wanted
                queue.put(wanted)

    def _mark_all(self) -> None:
        """Mark all existing objects for review.

        Listing also starts the caches, which keep trying if a CRD or a privilege is missing.
        """
        self._listed = True
        for resource, kind in OBJECTS.items():
            try:
                metas = [body["metadata"] for body in self._api.list(resource, self._namespace)]
            except HastewardError as error:
                self._announcer.writer.problem(f"no {kind} is carried out: {error.message}")
            else:
                self._marked.update(ObjectKey(resource, meta["namespace"], meta["name"]) for meta in metas)

    def _read(self, key: ObjectKey) -> Json | None:
        try:
            return self._api.get(key.resource, key.namespace, key.name)
        except ApiNotFound:
            return None

    def _reconcile(
        self, key: ObjectKey, body: Json | None, decide: partial[ObjectState], now: datetime
    ) -> Task | None:
        """Clean up after one object and update its status. Return the task to queue for it, if any.

        `body` is None if the object was deleted. `decide` is `phases.state_of`, which returns the object's
        next state. An object of another operator keeps its status.
        """
        self._unfinished.discard(key)
        self._finished[key.namespace].pop(key, None)
        tasks = self._prune_tasks(key, body)
        if body is None:
            return None
        if phases.is_finished(body):
            self._limit_history(key, body)
            return None
        self._unfinished.add(key)
        state = decide(key.resource, body, tasks)
        if state.reason == FOREIGN.reason:
            return None
        # ``status.run`` is written by the restore itself, and must stay
        before = {name: value for name, value in (body.get("status") or {}).items() if name != "run"}
        status = phases.status_of(key.resource, body, state, now)
        if status != before:
            patch = dict.fromkeys(before) | status  # None removes the fields that the new status lacks
            self._write_later(key, "status", partial(self._write_status, key, body, patch, state))
        return state.task

    def _prune_tasks(self, key: ObjectKey, body: Json | None) -> Tasks:
        """Remove the ended tasks that an object no longer needs, and return its remaining tasks.

        Running tasks of a deleted object with the same name stay tracked, but are not returned.
        """
        uid = body["metadata"]["uid"] if body else ""
        own_tasks = {}
        for task, outcome in self._tasks.pop(key, {}).items():
            if outcome and not _needs_ended_task(body, task):
                self._write_later(key, task.name, partial(self._runner.remove, task))
                continue
            self._tasks[key][task] = outcome
            _, owner_uid, *_ = task.owner.split("/")
            if owner_uid == uid:
                own_tasks[task] = outcome
        return own_tasks

    def _limit_history(self, key: ObjectKey, body: Json) -> None:
        """Record a finished object, and delete the oldest of its kind and cluster beyond the limit."""
        spec = body.get("spec")
        finished = self._finished[key.namespace]
        # Objects that never ran count together, whatever cluster they name.
        cluster = str(spec.get("cluster")) if isinstance(spec, dict) and "job" in body["status"] else ""
        finished[key] = _Completion(cluster, str(body["status"].get("completionTime")))
        group = [
            other
            for other, completion in finished.items()
            if other.resource == key.resource and completion.cluster == cluster
        ]
        newest_first = sorted(group, key=lambda other: (finished[other].time, other.name), reverse=True)
        for old in newest_first[self._history :]:
            del finished[old]
            self._write_later(old, "delete", partial(self._delete, old))

    def _write_later(self, key: ObjectKey, purpose: str, act: partial[None]) -> None:
        """Queue the API write `act`, in place of any waiting write with the same object and `purpose`."""
        self._announcer.writer.later(f"object {purpose}", _title(key), act)

    def _delete(self, key: ObjectKey) -> None:
        """Delete an object if it is still finished: a new object may have taken its name."""
        body = self._read(key)
        if body and phases.is_finished(body):
            with contextlib.suppress(ApiNotFound):
                self._api.delete(key.resource, key.namespace, key.name)

    def _write_status(self, key: ObjectKey, body: Json, status: Json, state: ObjectState) -> None:
        """Write an object's status, and an Event if its phase or message has changed.

        Nothing is written if the object has changed since `body` was read: the new version gets its own
        review.
        """
        meta = body["metadata"]
        change = {"metadata": {"resourceVersion": meta["resourceVersion"]}, "status": status}
        try:
            self._api.patch(status_of(key.resource), key.namespace, key.name, change)
        except ApiConflict, ApiNotFound:
            return
        before = body.get("status") or {}
        if (before.get("phase"), before.get("message")) != (status["phase"], status["message"]):
            about = ClusterObject(key.resource, key.namespace, key.name, meta["uid"], meta["resourceVersion"])
            event = EventText(state.reason, status["message"], warning=state.reason not in _NORMAL_REASONS)
            self._announcer.writer.event(_title(key), about, event)


def _needs_ended_task(body: Json | None, task: Task) -> bool:
    """Whether an object still needs a task that has ended. `body` is None if the object was deleted.

    The last task stays for its log if the object has failed, or if a restore lacks something.
    """
    if not body:
        return False
    # The owner is NAME/UID, and NAME/UID/GENERATION for a plan.
    _, owner_uid, *generation = task.owner.split("/")
    if owner_uid != body["metadata"]["uid"]:
        return False
    if generation and generation != [str(body["metadata"].get("generation", 1))]:
        return False
    status = body.get("status") or {}
    return status.get("phase") != Phase.SUCCEEDED or "lacks" in status


def _title(key: ObjectKey) -> str:
    return f"{OBJECTS[key.resource]} {key.namespace}/{key.name}"
