"""Queue the tasks of the objects, write their status and Events, and remove what is finished."""

from __future__ import annotations

import contextlib
from collections import defaultdict
from datetime import datetime
from functools import partial

from hasteward.builtin.operator.announcer import Announcer
from hasteward.builtin.operator.cache import ObjectKey
from hasteward.builtin.operator.objects import phases
from hasteward.builtin.operator.objects.models import Phase
from hasteward.builtin.operator.objects.phases import ObjectState, Tasks
from hasteward.builtin.operator.objects.reach import FOREIGN, KnownClusters
from hasteward.builtin.operator.outcomes import EventText
from hasteward.builtin.operator.policies.kinds import BACKUPS, OBJECTS, RESTORES, status_of
from hasteward.builtin.operator.repositories import Repositories
from hasteward.builtin.operator.runner import Runner
from hasteward.domain.errors import HastewardError
from hasteward.ports.discovery import ClusterObject
from hasteward.ports.kubernetes import ApiConflict, ApiNotFound, Json, Kubernetes
from hasteward.scheduling.queue import Queue
from hasteward.scheduling.tasks import Outcome, Task, TaskKind

#: the reasons whose Events are no warnings
_NORMAL = frozenset({"Planning", "AwaitingConfirmation", "Queued", "Running", "Succeeded"})


class Objects:
    """The DatabaseBackups and DatabaseRestores of `namespace`, "" for all. `api` may use a cache. Of each
    kind and cluster, the last `history` finished ones are kept.

    `review` is cheap: it only considers objects that were marked.
    """

    def __init__(
        self, api: Kubernetes, runner: Runner, announcer: Announcer, *, namespace: str = "", history: int = 10
    ) -> None:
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
        #: by namespace: the cluster of each finished object, and its end
        self._finished: defaultdict[str, dict[ObjectKey, tuple[str, str]]] = defaultdict(dict)

    def mark(self, key: ObjectKey) -> None:
        """An object was created, changed or deleted."""
        self._marked.add(key)

    def clusters_changed(self) -> None:
        """Clusters, policies or repositories have changed; perhaps a source has withdrawn its consent."""
        self._marked |= self._unfinished

    def seen(self, tasks: Tasks) -> None:
        """These tasks were started, or have ended. Those of schedules are ignored."""
        for task, outcome in tasks.items():
            if task.owner and task.cluster:
                resource = RESTORES if task.kind in {TaskKind.PLAN, TaskKind.RESTORE} else BACKUPS
                key = ObjectKey(resource, task.cluster.namespace, task.owner.partition("/")[0])
                self._tasks[key][task] = outcome or self._tasks[key].get(task)
                self._marked.add(key)

    def review(self, known: KnownClusters, repositories: Repositories, queue: Queue, now: datetime) -> None:
        """Let each marked object take its next step."""
        if not self._listed:
            self._list()
        decide = partial(phases.state_of, known=known, repositories=repositories.status)
        keys, self._marked = self._marked, set()
        for key in sorted(keys, key=lambda one: (one.namespace, one.name, one.resource.plural)):
            wanted = None
            try:
                wanted = self._review(key, self._read(key), decide, now)
            except HastewardError as error:
                # the cache reports the object when it can read it again
                self._announcer.problem(error.message)
            if (before := self._queued.pop(key, None)) and before != wanted:
                queue.drop(before.series)
            if wanted:
                self._queued[key] = wanted
                queue.put(wanted)

    def _list(self) -> None:
        """Also starts the caches. They go on trying if a definition or a right is missing."""
        self._listed = True
        for resource, kind in OBJECTS.items():
            try:
                metas = [body["metadata"] for body in self._api.list(resource, self._namespace)]
            except HastewardError as error:
                self._announcer.problem(f"no {kind} is carried out: {error.message}")
            else:
                self._marked.update(ObjectKey(resource, meta["namespace"], meta["name"]) for meta in metas)

    def _read(self, key: ObjectKey) -> Json | None:
        try:
            return self._api.get(key.resource, key.namespace, key.name)
        except ApiNotFound:
            return None

    def _review(
        self, key: ObjectKey, body: Json | None, decide: partial[ObjectState], now: datetime
    ) -> Task | None:
        """Returns the task that the object waits for."""
        self._unfinished.discard(key)
        self._finished[key.namespace].pop(key, None)
        tasks = self._keep_tasks(key, body)
        if body is None:
            return None
        if phases.is_finished(body):
            self._limit(key, body)
            return None
        self._unfinished.add(key)
        state = decide(key.resource, body, tasks)
        if state.reason == FOREIGN.reason:
            return None
        before = {name: value for name, value in (body.get("status") or {}).items() if name != "run"}
        status = phases.status_of(key.resource, body, state, now)
        if status != before:
            self._later(key, "status", partial(self._write, key, body, dict.fromkeys(before) | status, state))
        return state.task

    def _keep_tasks(self, key: ObjectKey, body: Json | None) -> Tasks:
        """Remove the ended tasks that the object needs no more; returns its others. The last task of a failed
        object stays for its log, and so does that of a restore which has skipped objects.
        """
        uid, status = (body["metadata"]["uid"], body.get("status") or {}) if body else ("", {})
        needed = bool(body) and (status.get("phase") != Phase.SUCCEEDED or "skipped" in status)
        own = {}
        for task, outcome in self._tasks.pop(key, {}).items():
            _, owner, *generation = task.owner.split("/")
            current = not body or generation in ([], [str(body["metadata"].get("generation", 1))])
            if outcome and not (owner == uid and needed and current):
                self._later(key, task.name, partial(self._runner.remove, task))
                continue
            self._tasks[key][task] = outcome
            if owner == uid:
                own[task] = outcome
        return own

    def _limit(self, key: ObjectKey, body: Json) -> None:
        spec, finished = body.get("spec"), self._finished[key.namespace]
        # those that never ran count together, whatever cluster they name
        cluster = str(spec.get("cluster")) if isinstance(spec, dict) and "job" in body["status"] else ""
        finished[key] = cluster, str(body["status"].get("completionTime"))
        alike = [one for one, (its, _) in finished.items() if (one.resource, its) == (key.resource, cluster)]
        for old in sorted(alike, key=lambda one: (finished[one], one.name), reverse=True)[self._history :]:
            del finished[old]
            self._later(old, "delete", partial(self._delete, old))

    def _later(self, key: ObjectKey, purpose: str, act: partial[None]) -> None:
        self._announcer.write_later(f"object {purpose}", _title(key), act)

    def _delete(self, key: ObjectKey) -> None:
        # another object may have this name by now
        if (body := self._read(key)) and phases.is_finished(body):
            with contextlib.suppress(ApiNotFound):
                self._api.delete(key.resource, key.namespace, key.name)

    def _write(self, key: ObjectKey, body: Json, status: Json, state: ObjectState) -> None:
        """Write the status only to the version that it was made from. A newer one gets its own review."""
        meta = body["metadata"]
        change = {"metadata": {"resourceVersion": meta["resourceVersion"]}, "status": status}
        try:
            self._api.patch(status_of(key.resource), key.namespace, key.name, change)
        except (ApiConflict, ApiNotFound):
            return
        before = body.get("status") or {}
        if (before.get("phase"), before.get("message")) != (status["phase"], status["message"]):
            about = ClusterObject(key.resource, key.namespace, key.name, meta["uid"], meta["resourceVersion"])
            event = EventText(state.reason, status["message"], warning=state.reason not in _NORMAL)
            self._announcer.event(_title(key), about, event)


def _title(key: ObjectKey) -> str:
    return f"{OBJECTS[key.resource]} {key.namespace}/{key.name}"
