"""A pod's status as the kubelet writes it: phases, conditions, container states, back-off."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from hasteward_lab.api.store import now

Object = dict[str, Any]

_FIRST_BACK_OFF, _MAX_BACK_OFF = 10.0, 300.0


def back_off(restarts: int) -> float:
    """Return the restart back-off in seconds: 0 the first time, then 10, 20, 40 and so on up to 300."""
    return 0.0 if restarts <= 1 else min(_FIRST_BACK_OFF * 2 ** (restarts - 2), _MAX_BACK_OFF)


@dataclass
class ContainerState:
    """The kubelet's record of one container's state."""

    name: str
    image: str
    state: Object = field(default_factory=lambda: {"waiting": {"reason": "ContainerCreating"}})
    last: Object = field(default_factory=dict)
    ready: bool = False
    restarts: int = 0
    starts: int = 0
    #: True until the container's startup probe has succeeded.
    starting: bool = False

    def started(self) -> None:
        """Record that the container has started."""
        self.starts += 1
        self.ready = False
        self.state = {"running": {"startedAt": now()}}

    def ended(self, code: int, message: str = "") -> None:
        """Record the container's exit code and termination message."""
        started_at = self.state.get("running", {}).get("startedAt", now())
        termination = {
            "exitCode": code,
            "reason": "Completed" if code == 0 else "Error",
            "startedAt": started_at,
            "finishedAt": now(),
            "containerID": self.container_id,
        }
        if message:
            termination["message"] = message
        self.ready = False
        self.last = {"terminated": termination}
        self.state = {"terminated": termination}

    def waiting(self, seconds: float, pod: str, namespace: str) -> None:
        """Record that the container is in CrashLoopBackOff."""
        message = f"back-off {int(seconds)}s restarting failed container={self.name} pod={pod}_{namespace}"
        self.ready = False
        self.state = {"waiting": {"reason": "CrashLoopBackOff", "message": message}}

    @property
    def container_id(self) -> str:
        """The container ID, which changes with each start."""
        return f"containerd://{self.starts:064x}"

    def to_json(self) -> Object:
        """Return the container's entry for `containerStatuses`."""
        return {
            "name": self.name,
            "image": self.image,
            "imageID": self.image,
            "containerID": self.container_id if self.starts else "",
            "state": self.state,
            "lastState": self.last,
            "ready": self.ready,
            "started": "running" in self.state and not self.starting,
            "restartCount": self.restarts,
        }


def pod_status(
    pod: Object,
    containers: list[ContainerState],
    address: str,
    ended: str = "",
    first: list[ContainerState] | None = None,
) -> Object:
    """Build a pod's status from its container states.

    `ended` is the final phase of a terminated pod; `first` are the init containers.
    """
    ready = all(container.ready for container in containers)
    has_started = any(container.starts for container in containers)
    old = pod.get("status", {})
    status: Object = {
        "phase": ended or ("Running" if has_started else "Pending"),
        "hostIP": "10.88.0.1",
        "podIP": address,
        "podIPs": [{"ip": address}],
        "qosClass": "Burstable",
        "startTime": old.get("startTime", now()),
        "containerStatuses": [container.to_json() for container in containers],
    }
    if first:
        status["initContainerStatuses"] = [container.to_json() for container in first]
    initialized = all(container.ready for container in first or [])
    not_ready_reason = {"Succeeded": "PodCompleted", "Failed": "PodFailed"}.get(ended, "ContainersNotReady")
    conditions = {
        "PodReadyToStartContainers": (not ended, ""),
        "PodScheduled": (True, ""),
        "Initialized": (initialized, "PodCompleted" if ended == "Succeeded" else "ContainersNotInitialized"),
        "ContainersReady": (ready, not_ready_reason),
        "Ready": (ready, not_ready_reason),
    }
    before = {row["type"]: row for row in old.get("conditions", [])}
    status["conditions"] = [
        _condition(kind, holds, reason, before.get(kind)) for kind, (holds, reason) in conditions.items()
    ]
    return status


def _condition(kind: str, holds: bool, reason: str, before: Object | None) -> Object:
    """Build a pod condition. If its status is unchanged, return `before` to keep the transition time."""
    value = "True" if holds else "False"
    if before and before["status"] == value:
        return before
    condition: Object = {"type": kind, "status": value, "lastProbeTime": None, "lastTransitionTime": now()}
    if not holds and reason:
        condition["reason"] = reason
    return condition


def is_ready(pod: Object) -> bool:
    """Return whether a pod's Ready condition is true."""
    conditions = pod.get("status", {}).get("conditions", [])
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)
