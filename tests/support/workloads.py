"""Pods that do not start, PVCs and quotas, as the API server shows them in the namespace ``db``."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import timedelta

from hasteward import PODS, Json
from hasteward_testing.clock import VirtualClock
from hasteward_testing.kubernetes import FakeKubernetes

NOW = VirtualClock().now()


def ago(seconds: float) -> str:
    return (NOW - timedelta(seconds=seconds)).isoformat()


def pending(name: str, age: float, status: Json, *, claim: str = "", labels: Json | None = None) -> Json:
    """A pod that was created `age` seconds ago and mounts `claim`. It is Pending unless `status` differs."""
    volumes: list[Json] = [{"name": "tmp", "emptyDir": {}}]
    if claim:
        volumes.append({"name": "data", "persistentVolumeClaim": {"claimName": claim}})
    return {
        "metadata": {"name": name, "namespace": "db", "creationTimestamp": ago(age), "labels": labels or {}},
        "spec": {"containers": [], "volumes": volumes},
        "status": {"phase": "Pending", **status},
    }


def unschedulable(message: str) -> Json:
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    return {"conditions": [condition]}


def waiting(reason: str, message: str, *, kind: str = "containerStatuses", name: str = "server") -> Json:
    return {kind: [{"name": name, "state": {"waiting": {"reason": reason, "message": message}}}]}


def claim(name: str, phase: str = "Bound") -> Json:
    return {
        "metadata": {"name": name, "namespace": "db"},
        "spec": {"resources": {"requests": {"storage": "1Gi"}}},
        "status": {"phase": phase},
    }


def quota(key: str, amount: object) -> Json:
    """A ResourceQuota that is named like its one key, and is used up."""
    hard = {key: str(amount)}
    return {"metadata": {"name": key, "namespace": "db"}, "spec": {"hard": hard}, "status": {"used": hard}}


NO_ROOM = "0/1 nodes are available: 1 Insufficient ephemeral-storage."


def without_room(api: FakeKubernetes, pattern: str = "hasteward-") -> Callable[[str], None]:
    """Return an `on_call` under which the pods whose name matches `pattern` find no node."""

    def refuse(_call: str) -> None:
        for (kind, _, name), body in api.objects.items():
            if kind == PODS.title and re.match(pattern, name):
                body["status"] = {"phase": "Pending", **unschedulable(NO_ROOM)}

    return refuse


#: for `without_room`: the helper pods pass their trial, and then the room is gone
AFTER_THE_TRIAL = "hasteward-(?!.*-trial)"


def stateful_set(**spec: object) -> Json:
    """The StatefulSet ``db``. It has three replicas and the default policy unless `spec` differs."""
    return {
        "metadata": {"name": "db", "namespace": "db", "uid": "set-1"},
        "spec": {"replicas": 3, "selector": {"matchLabels": {"app": "db"}}, **spec},
    }


def running(name: str, *, ready: bool = True, since: float | None = 900, phase: str = "Running") -> Json:
    """A pod of `stateful_set` whose readiness changed `since` seconds ago."""
    condition = {"type": "Ready", "status": str(ready)}
    if since is not None:
        condition["lastTransitionTime"] = ago(since)
    conditions = [{"type": "PodScheduled", "status": "True"}, condition]
    return pending(name, 900, {"phase": phase, "conditions": conditions}, labels={"app": "db"})
