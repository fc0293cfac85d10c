"""Find Jobs whose pod cannot start, and the reason. Such a Job has no condition, and does not change."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from datetime import datetime

from hasteward.domain.errors import HastewardError
from hasteward.domain.quota import shortages
from hasteward.ports.context import Clock
from hasteward.ports.kubernetes import EVENTS, PODS, Json, Kubernetes

#: how long a pod may take to start: enough to add a node and pull the image
_PATIENCE_SECONDS = 300.0
#: the same if waiting does not help, and the time between two looks at the pods of a Job
_LOOK_SECONDS = 60.0
#: in the reason if a claim, a Secret, the account or the image does not exist, or a quota demands limits
_NO_LIMITS = "must specify limits"
_HOPELESS = re.compile(f"not found|ImagePullBackOff|InvalidImageName|ErrImageNeverPull|{_NO_LIMITS}")


class PendingJobs:
    """Call `stuck` at least once a minute for each Job that has not ended."""

    def __init__(self, api: Kubernetes, namespace: str, clock: Clock) -> None:
        self._api = api
        self._namespace = namespace
        self._clock = clock
        #: since when each Job has had no running pod, and when its pods were last read
        self._since: dict[str, tuple[float, float]] = {}

    def stuck(self, job: Json) -> tuple[str, datetime] | None:
        """Why the Job is given up, and the time; None if a pod of it runs, or may soon."""
        name, now = str(job["metadata"]["name"]), self._clock.monotonic()
        if (job.get("status") or {}).get("ready"):
            self.forget(name)
        since, looked = self._since.setdefault(name, (now, now))
        if now - looked < _LOOK_SECONDS:
            return None
        self._since[name] = since, now
        try:
            pods = pods_of(self._api, self._namespace, name)
            waiting = [pod for pod in pods if _phase(pod) == "Pending"]
            if any(_phase(pod) in {"Running", "Succeeded"} for pod in pods) or self._take_turns(waiting):
                self.forget(name)
                return None
        except HastewardError:
            return None  # the promise is judged by its time anyway
        reasons = [*(one for pod in waiting for one in _reasons(pod)), *self._warnings(job, waiting)]
        why = "; ".join(dict.fromkeys(reasons)) or "Kubernetes gives no reason"
        if now - since < _PATIENCE_SECONDS and not _HOPELESS.search(why):
            return None
        if shortages(why) and self._others_run():
            self.forget(name)
            return None
        if _NO_LIMITS in why:
            why += "; set --job-cpu and --job-memory of the operator"
        return f"the pod of its Job does not start: {why}", self._clock.now()

    def forget(self, name: str) -> None:
        """A Job runs, or has ended."""
        self._since.pop(name, None)

    def _take_turns(self, waiting: Sequence[Json]) -> bool:
        """Whether a pod waits for a volume that the pod of another Job uses on another node."""
        wanted = {(claim, node) for pod in waiting for claim, node in _claims(pod) if node}
        used = {claim for pod in self._running_pods() for claim in _claims(pod)} if wanted else ()
        return any(claim == other and node != there for claim, node in wanted for other, there in used)

    def _others_run(self) -> bool:
        """Whether the pod of another Job will free its part of a quota."""
        try:
            return any(self._running_pods())
        except HastewardError:
            return True

    def _running_pods(self) -> Iterator[Json]:
        pages = self._api.pages(PODS, self._namespace, labels="job-name")
        return (pod for page in pages for pod in page.items if _phase(pod) == "Running")

    def _warnings(self, job: Json, pods: Sequence[Json]) -> list[str]:
        """The last warning about the Job or its pods, for example that a quota has refused one."""
        names = {one["metadata"]["name"] for one in (job, *pods)}
        try:
            events = [one for page in self._api.pages(EVENTS, self._namespace) for one in page.items]
        except HastewardError:
            return []
        found = [
            one
            for one in events
            if one.get("type") == "Warning" and one["involvedObject"].get("name") in names
        ]
        found.sort(key=lambda one: str(one.get("lastTimestamp") or ""))
        return [str(one.get("message") or one.get("reason")) for one in found[-1:]]


def pods_of(api: Kubernetes, namespace: str, job: str) -> list[Json]:
    """The pods of a Job, never from a cache."""
    return [pod for page in api.pages(PODS, namespace, labels=f"job-name={job}") for pod in page.items]


def _phase(pod: Json) -> str:
    return str((pod.get("status") or {}).get("phase") or "Pending")


def _claims(pod: Json) -> Iterator[tuple[str, str]]:
    """The claims of a pod, each with the pod's node."""
    spec = pod.get("spec") or {}
    for volume in spec.get("volumes") or ():
        if claim := volume.get("persistentVolumeClaim"):
            yield claim["claimName"], spec.get("nodeName") or ""


def _reasons(pod: Json) -> Iterator[str]:
    status = pod.get("status") or {}
    for row in status.get("conditions") or ():
        if (row["type"], row["status"]) == ("PodScheduled", "False"):
            yield str(row.get("message") or row.get("reason"))
    for row in (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())):
        if waiting := (row.get("state") or {}).get("waiting"):
            yield ": ".join(filter(None, (waiting.get("reason"), waiting.get("message"))))
