"""Find Jobs whose pod cannot start, and the reason. Such a Job has no condition, and does not change."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from typing import NamedTuple

from hasteward.domain.errors import HastewardError
from hasteward.domain.kubernetes_objects import claims_of
from hasteward.ports.context import Clock
from hasteward.ports.kubernetes import EVENTS, PODS, Json, Kubernetes
from hasteward_kubernetes.domain.quota import parse_shortages

#: how long a pod may take to start: enough to add a node and pull the image
_START_TIMEOUT_SECONDS = 300.0
#: the time between two checks of a Job's pods; if waiting cannot help, the first check gives the Job up
_CHECK_SECONDS = 60.0
_NO_LIMITS = "must specify limits"
#: matches if a PVC, a Secret, the service account or the image does not exist, or a quota demands limits
_PERMANENT_ERROR = re.compile(f"not found|ImagePullBackOff|InvalidImageName|ErrImageNeverPull|{_NO_LIMITS}")


class PendingJobs:
    """Detects Jobs whose pod cannot start. Call `stuck` at least once a minute for each unfinished Job."""

    def __init__(self, api: Kubernetes, namespace: str, clock: Clock) -> None:
        self._api = api
        self._namespace = namespace
        self._clock = clock
        #: since when each Job has had no running pod, and when its pods were last read
        self._since: dict[str, tuple[float, float]] = {}

    def stuck(self, job: Json) -> tuple[str, datetime] | None:
        """Return why a Job's pod does not start, and the current time; None if a pod runs or may run soon.

        A pod gets `_START_TIMEOUT_SECONDS`, unless its error is permanent. Waiting for a volume or a quota
        that another Job is using does not count.
        """
        name = str(job["metadata"]["name"])
        now = self._clock.monotonic()
        if (job.get("status") or {}).get("ready"):
            self.forget(name)
        pending_since, last_check = self._since.setdefault(name, (now, now))
        if now - last_check < _CHECK_SECONDS:
            return None
        self._since[name] = pending_since, now
        try:
            pods = pods_of(self._api, self._namespace, name)
            waiting = [pod for pod in pods if _phase(pod) == "Pending"]
            if any(_phase(pod) in {"Running", "Succeeded"} for pod in pods) or self._waits_for_busy_volume(
                waiting
            ):
                self.forget(name)
                return None
        except HastewardError:
            return None  # the task is reported as overdue anyway
        why = self._explain(job, waiting)
        if now - pending_since < _START_TIMEOUT_SECONDS and not _PERMANENT_ERROR.search(why):
            return None
        if parse_shortages(why) and self._is_another_job_running():
            self.forget(name)
            return None
        if _NO_LIMITS in why:
            why += "; set --job-cpu and --job-memory of the operator"
        return f"the pod of its Job does not start: {why}", self._clock.now()

    def forget(self, name: str) -> None:
        """Reset the waiting time of a Job, for example because it runs or has ended."""
        self._since.pop(name, None)

    def _explain(self, job: Json, waiting: Sequence[Json]) -> str:
        """Return why a Job's pods are waiting, from their status and the last warning Event."""
        reasons: list[str] = []
        for pod in waiting:
            reasons.extend(_waiting_reasons(pod))
        reasons.extend(self._last_warning(job, waiting))
        return "; ".join(dict.fromkeys(reasons)) or "Kubernetes gives no reason"

    def _waits_for_busy_volume(self, waiting: Sequence[Json]) -> bool:
        """Whether a waiting pod needs a PVC that the pod of another Job is using on another node.

        Such a pod is not stuck: it can start when the other Job has ended.
        """
        needed = [mount for mount in _pvc_mounts(waiting) if mount.node]
        if not needed:
            return False
        for used in _pvc_mounts(self._running_pods()):
            if any(mount.pvc == used.pvc and mount.node != used.node for mount in needed):
                return True
        return False

    def _is_another_job_running(self) -> bool:
        """Whether another Job is running, and will free its share of a quota. True if that is unknown."""
        try:
            return any(self._running_pods())
        except HastewardError:
            return True

    def _running_pods(self) -> Iterator[Json]:
        """Yield the running pods of all Jobs in the namespace."""
        for page in self._api.pages(PODS, self._namespace, labels="job-name"):
            for pod in page.items:
                if _phase(pod) == "Running":
                    yield pod

    def _last_warning(self, job: Json, pods: Sequence[Json]) -> list[str]:
        """Return the last warning Event about the Job or its pods, if any: for example, a quota's refusal."""
        names = {body["metadata"]["name"] for body in (job, *pods)}
        warnings = []
        try:
            for page in self._api.pages(EVENTS, self._namespace):
                for event in page.items:
                    if event.get("type") == "Warning" and event["involvedObject"].get("name") in names:
                        warnings.append(event)
        except HastewardError:
            return []
        if not warnings:
            return []
        warnings.sort(key=lambda event: str(event.get("lastTimestamp") or ""))
        last = warnings[-1]
        return [str(last.get("message") or last.get("reason"))]


def pods_of(api: Kubernetes, namespace: str, job: str) -> list[Json]:
    """Return the pods of a Job, never from a cache."""
    pods: list[Json] = []
    for page in api.pages(PODS, namespace, labels=f"job-name={job}"):
        pods.extend(page.items)
    return pods


def _phase(pod: Json) -> str:
    return str((pod.get("status") or {}).get("phase") or "Pending")


class _PvcMount(NamedTuple):
    pvc: str
    #: "" if the pod is not scheduled yet
    node: str


def _pvc_mounts(pods: Iterable[Json]) -> list[_PvcMount]:
    """Return the PVCs of these pods, each with its pod's node."""
    mounts = []
    for pod in pods:
        node = (pod.get("spec") or {}).get("nodeName") or ""
        mounts += [_PvcMount(claim, node) for claim in claims_of(pod)]
    return mounts


def _waiting_reasons(pod: Json) -> Iterator[str]:
    """Yield why a pod is not scheduled, and why its containers are waiting."""
    status = pod.get("status") or {}
    for condition in status.get("conditions") or ():
        if condition["type"] == "PodScheduled" and condition["status"] == "False":
            yield str(condition.get("message") or condition.get("reason"))
    for field in ("initContainerStatuses", "containerStatuses"):
        for container in status.get(field) or ():
            if waiting := (container.get("state") or {}).get("waiting"):
                parts = (waiting.get("reason"), waiting.get("message"))
                yield ": ".join(part for part in parts if part)
