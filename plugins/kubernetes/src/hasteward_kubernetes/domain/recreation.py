"""Decide whether a StatefulSet creates a pod again once it is deleted. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from hasteward.domain.kubernetes_objects import find_condition, seconds_since

_Object = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class NotRecreated:
    """Why a pod would not come back. `reason` is a clause.

    `awaited` is the pod before it that has to become ready first; "" if the cause is another.
    """

    reason: str
    awaited: str = ""


def why_not_recreated(
    stateful_set: _Object | None,
    pods: Mapping[str, _Object],
    name: str,
    now: datetime,
    *,
    repaired: Collection[str] = (),
) -> NotRecreated | None:
    """Return why the pod `name` would stay away if it were deleted now, or does so if it is missing.

    None means that `stateful_set` creates it. This prevents the deletion of a member that never returns.
    `pods` are the pods by name. Those in `repaired` count as ready, because a plan treats them first.
    """
    if stateful_set is None:
        return NotRecreated("it has no StatefulSet")
    owner = f"StatefulSet {stateful_set['metadata']['name']}"
    spec = stateful_set["spec"]
    declared = declared_pods(stateful_set)
    if "deletionTimestamp" in stateful_set["metadata"]:
        return NotRecreated(f"{owner} is being deleted")
    if name not in declared:
        return NotRecreated(f"it is not among the replicas of {owner}, which is scaled to {len(declared)}")
    if name in pods and not _belongs_to(stateful_set, pods[name]):
        return NotRecreated(f"{owner} does not own it")
    if spec.get("podManagementPolicy") == "Parallel":
        return None
    for earlier in declared[: declared.index(name)]:
        state = _why_not_available(pods.get(earlier), spec.get("minReadySeconds") or 0, now)
        if state and earlier not in repaired:
            return NotRecreated(f"{owner} creates its pods in order, and {earlier} {state}", earlier)
    return None


def declared_pods(stateful_set: _Object) -> list[str]:
    """Return the names of the pods that a StatefulSet should have, in the order of their creation."""
    spec = stateful_set["spec"]
    first = (spec.get("ordinals") or {}).get("start", 0)
    ordinals = range(first, first + spec.get("replicas", 1))
    return [f"{stateful_set['metadata']['name']}-{ordinal}" for ordinal in ordinals]


def _belongs_to(stateful_set: _Object, pod: _Object) -> bool:
    """Whether the StatefulSet controls the pod, or adopts it because nothing does and the labels match."""
    for owner in pod["metadata"].get("ownerReferences") or ():
        if owner.get("controller"):
            return bool(owner.get("uid") == stateful_set["metadata"].get("uid"))
    selector = (stateful_set["spec"].get("selector") or {}).get("matchLabels") or {}
    return bool(selector.items() <= (pod["metadata"].get("labels") or {}).items())


def _why_not_available(pod: _Object | None, min_ready_seconds: int, now: datetime) -> str:
    """Return the state in which a pod holds up the pods after it, as a predicate; "" if it does not."""
    if pod is None:
        return "is missing"
    if "deletionTimestamp" in pod["metadata"]:
        return "is being deleted"
    status = pod.get("status") or {}
    ready = find_condition(status, "Ready")
    if status.get("phase") != "Running" or ready.get("status") != "True":
        return "is not ready"
    if not min_ready_seconds:
        return ""
    ready_seconds = seconds_since(ready.get("lastTransitionTime"), now)
    if ready_seconds is not None and ready_seconds >= min_ready_seconds:
        return ""
    return f"has not been ready for {min_ready_seconds} s yet (minReadySeconds)"
