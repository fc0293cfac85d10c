"""Save tasks as Kubernetes objects, so that every replica knows which were started, and how they have ended.

An object has the name of its task, so a task can be started only once. The newest object of each schedule is
never removed, because it shows that this time of the schedule was handled.
"""

from __future__ import annotations

import contextlib
import shlex
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from hasteward.app.output.summary import Summary, parse, text_of
from hasteward.domain.cluster import ClusterRef
from hasteward.ports.kubernetes import ApiConflict, ApiNotFound, Json, Kubernetes, Resource
from hasteward_monitoring.scheduling.tasks import Outcome, Purpose, Series, Task, TaskKind
from hasteward_operator.policies.rules import PREFIX

_KIND = f"{PREFIX}kind"
#: the summary of a task whose outcome was published
_SUMMARY = f"{PREFIX}summary"
#: the summary of a task that has ended, until its outcome is published
_RESULT = f"{PREFIX}result"
#: identifies the replica that runs the task
_REPLICA = f"{PREFIX}replica"
#: when the replica that runs a task has last shown that it is alive
_ALIVE = f"{PREFIX}alive"
#: selects the objects of all tasks
_TASK_SELECTOR = "app.kubernetes.io/managed-by=hasteward"


@dataclass(frozen=True, slots=True)
class HistoryLimits:
    """How many ended tasks of each schedule are kept."""

    succeeded: int = 1
    failed: int = 1


@dataclass(frozen=True, slots=True)
class TaskRecord:
    """The object of a task. `outcome` is None until it was published."""

    task: Task
    body: Json
    outcome: Outcome | None


class TaskRecords:
    """The Jobs or ConfigMaps of the tasks in one namespace.

    `api` may use a cache. All methods raise the Api* errors.
    """

    def __init__(self, api: Kubernetes, resource: Resource, namespace: str, limits: HistoryLimits) -> None:
        """Keep the tasks as objects of `resource`: Jobs or ConfigMaps. `limits` bound their history."""
        self._api = api
        self._resource = resource
        self._namespace = namespace
        self._limits = limits
        #: the published tasks of each series, and whether they succeeded
        self._series: defaultdict[Series, dict[Task, bool]] = defaultdict(dict)
        #: the outcomes that were published by this process, which the cache may not contain yet
        self._published: dict[Task, Outcome] = {}

    def create(
        self, task: Task, command: Sequence[str], body: Mapping[str, Any], *, replica: str = ""
    ) -> bool:
        """Create the Job or ConfigMap of a task from the manifest `body`. Return False if it exists.

        The object is named after the task, so a task can be started only once. `replica` is the id of this
        process if it runs the task itself.
        """
        annotations = _encode_task(task)
        annotations[f"{PREFIX}command"] = shlex.join(command)
        if replica:
            annotations[_REPLICA] = replica
        meta = {
            "name": task.name,
            "namespace": self._namespace,
            "labels": labels_of(task),
            "annotations": annotations,
        }
        try:
            self._api.create(self._resource, self._namespace, {**body, "metadata": meta})
        except ApiConflict:
            return False
        return True

    def read(self, names: Collection[str] | None = None) -> Iterator[TaskRecord]:
        """Yield the records with these names, or all for None, and remember the published tasks for `clean`.

        An outcome that this process has published is included even before the cache shows it.
        """
        if names is None:
            self._series.clear()
        for body in self._bodies(names):
            task = _decode_task(body)
            if task is None:
                continue
            outcome = _published_outcome(body)
            if outcome:
                self._published.pop(task, None)
            outcome = outcome or self._published.get(task)
            if outcome:
                self._series[task.series][task] = outcome.is_done
            yield TaskRecord(task, body, outcome)

    def _bodies(self, names: Collection[str] | None) -> Iterator[Json]:
        """Yield the existing objects with these names; all objects for None."""
        # without a label selector, because the cache answers `get` only if the kind was listed without one
        if names is None:
            yield from self._api.list(self._resource, self._namespace)
        for name in sorted(names or ()):
            with contextlib.suppress(ApiNotFound):
                yield self._api.get(self._resource, self._namespace, name)

    def owns(self, replica: str, task: Task) -> bool:
        """Whether `replica` has created the task's object, and no outcome is published on it yet.

        This tells whether a request to create the object has succeeded although its response was lost.
        """
        for body in self._list_uncached():
            if body["metadata"]["name"] == task.name:
                return _annotation(body, _REPLICA) == replica and _published_outcome(body) is None
        return False

    def touch(self, task: Task, now: datetime) -> None:
        """Change the object of a running task, to show that this replica is alive."""
        change = {"metadata": {"annotations": {_ALIVE: now.isoformat()}}}
        with contextlib.suppress(ApiNotFound):
            self._api.patch(self._resource, self._namespace, task.name, change)

    def versions(self) -> dict[str, str]:
        """Return the resourceVersion of each object by its name, never from a cache."""
        metas = (body["metadata"] for body in self._list_uncached())
        return {str(meta["name"]): str(meta["resourceVersion"]) for meta in metas}

    def _list_uncached(self) -> Iterator[Json]:
        """Return all objects, never from a cache."""
        for page in self._api.pages(self._resource, self._namespace, labels=_TASK_SELECTOR):
            yield from page.items

    def save_result(self, task: Task, summary: Summary, more: Json | None = None) -> None:
        """Save how a task has ended, so that another replica can publish it. `more` is added to the patch."""
        change = {"metadata": {"annotations": {_RESULT: text_of(summary)}}} | (more or {})
        self._api.patch(self._resource, self._namespace, task.name, change)

    def mark_published(self, task: Task, summary: Summary) -> None:
        """Save how a task has ended, and that this was published."""
        change = {"metadata": {"annotations": {_SUMMARY: text_of(summary), _RESULT: None}}}
        outcome = self._published[task] = replace(outcome_of(summary), published=True)
        self._series[task.series][task] = outcome.is_done
        with contextlib.suppress(ApiNotFound):
            self._api.patch(self._resource, self._namespace, task.name, change)

    def clean(self, last: Task) -> None:
        """Remove the old records that exceed the history limits, in the series of the ended task `last`.

        The newest record always stays, because it shows that its scheduled time was handled.
        """
        has_succeeded = self._series[last.series]
        newest_first = sorted(has_succeeded, key=lambda task: task.due, reverse=True)
        succeeded = [task for task in newest_first if has_succeeded[task]]
        failed = [task for task in newest_first if not has_succeeded[task]]
        # after a clock was set back, the last task is not the newest
        kept = {last, *newest_first[:1], *succeeded[: self._limits.succeeded], *failed[: self._limits.failed]}
        for task in newest_first:
            if task not in kept:
                self.remove(task)

    def remove(self, task: Task) -> None:
        """Remove the record of a task."""
        with contextlib.suppress(ApiNotFound):
            self._api.delete(self._resource, self._namespace, task.name)
        self._published.pop(task, None)
        self._series[task.series].pop(task, None)
        if not self._series[task.series]:
            del self._series[task.series]


def saved_result(record: TaskRecord) -> Summary | None:
    """Return the result that `TaskRecords.save_result` has saved, if any."""
    return parse(_annotation(record.body, _RESULT))


def labels_of(task: Task) -> dict[str, str]:
    """Return the labels of a task's objects."""
    return {
        "app.kubernetes.io/name": "hasteward",
        "app.kubernetes.io/managed-by": "hasteward",
        _KIND: str(task.kind),
    }


def outcome_of(summary: Summary) -> Outcome:
    """Convert the summary that a run has reported to the outcome of its task."""
    return Outcome(
        summary.status,
        summary.begun,
        summary.ended,
        summary.error,
        summary.message,
        summary.facts,
        hint=summary.hint,
    )


def _annotation(body: Json, name: str) -> str:
    return str((body["metadata"].get("annotations") or {}).get(name, ""))


def _encode_task(task: Task) -> dict[str, str]:
    """Encode the fields of a task as annotations. Labels would not allow all names."""
    cluster = task.cluster
    fields = {
        "cluster": f"{cluster.engine}/{cluster.namespace}/{cluster.name}" if cluster else "",
        "repository": task.repository,
        "target": task.target,
        "owner": task.owner,
        "purpose": str(task.purpose or ""),
        "memo": task.memo,
        "due": task.due.isoformat(),
    }
    return {PREFIX + name: text for name, text in fields.items() if text}


def _decode_task(body: Json) -> Task | None:
    """Decode the task from its object; None if no operator has created the object, or it was edited."""
    meta = body["metadata"]
    annotations = meta.get("annotations") or {}
    cluster = annotations.get(f"{PREFIX}cluster", "")
    purpose = annotations.get(f"{PREFIX}purpose")
    try:
        task = Task(
            TaskKind(meta["labels"][_KIND]),
            datetime.fromisoformat(annotations[f"{PREFIX}due"]),
            cluster=ClusterRef(*cluster.split("/")) if cluster else None,
            repository=annotations.get(f"{PREFIX}repository", ""),
            target=annotations.get(f"{PREFIX}target", ""),
            owner=annotations.get(f"{PREFIX}owner", ""),
            purpose=Purpose(purpose) if purpose else None,
            memo=annotations.get(f"{PREFIX}memo", ""),
        )
        return task if task.name == meta["name"] else None
    except KeyError, ValueError, TypeError:
        return None


def _published_outcome(body: Json) -> Outcome | None:
    """Return the outcome on a task's Job or ConfigMap; None until an operator has published it."""
    summary = parse(_annotation(body, _SUMMARY))
    return replace(outcome_of(summary), published=True) if summary else None
