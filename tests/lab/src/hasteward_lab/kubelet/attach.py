"""Checks that a pod's volumes can be mounted on its node, and reports why a pod cannot start."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from hasteward_lab.api import events
from hasteward_lab.api.resources import CLAIMS, PODS
from hasteward_lab.api.store import now
from hasteward_lab.kubelet.status import ContainerState

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store
    from hasteward_lab.kubelet.volumes import Volumes

Object = dict[str, Any]

_FINAL_PHASES = {"Succeeded", "Failed"}


@dataclass(frozen=True)
class Obstacle:
    """The reason and message of a mount failure Event."""

    reason: str
    message: str


def claim_of(pod: str, volume: Object) -> str:
    """Return the PVC name of a pod's volume, or "" if it has none. An ephemeral PVC is `POD-VOLUME`."""
    if "ephemeral" in volume:
        return f"{pod}-{volume['name']}"
    return str(volume.get("persistentVolumeClaim", {}).get("claimName", ""))


def claims_of(pod: Object) -> list[str]:
    """Return the names of the PVCs that a pod mounts."""
    volumes = pod["spec"].get("volumes") or []
    names = [claim_of(pod["metadata"]["name"], volume) for volume in volumes]
    return [name for name in names if name]


def obstacle(store: Store, volumes: Volumes, pod: Object) -> Obstacle | None:
    """Return why a pod's volumes cannot be mounted, or None if they can.

    Either a PVC is missing, or it is ReadWriteOnce and in use on another node.
    """
    meta = pod["metadata"]
    for name in claims_of(pod):
        claim = store.find(CLAIMS, meta["namespace"], name)
        if claim is None or not volumes.path(meta["namespace"], name).exists():
            return Obstacle(
                "FailedMount", f'Unable to attach or mount volumes: persistentvolumeclaim "{name}" not found'
            )
        if not {"ReadWriteOnce", "ReadWriteOncePod"} & set(claim["spec"].get("accessModes", [])):
            continue
        holders = [
            other["metadata"]["name"]
            for other in store.listing(PODS, meta["namespace"])
            if name in claims_of(other) and _is_active_on_other_node(other, pod)
        ]
        if holders:
            volume = claim["spec"].get("volumeName", f"pvc-{claim['metadata']['uid']}")
            return Obstacle(
                "FailedAttachVolume",
                f'Multi-Attach error for volume "{volume}" Volume is already used by pod(s) '
                + ", ".join(holders),
            )
    return None


def _is_active_on_other_node(other: Object, pod: Object) -> bool:
    """Return whether `other` is an active pod on a different node than `pod`, with its volumes attached."""
    if other["metadata"]["uid"] == pod["metadata"].get("uid"):
        return False
    status = other.get("status", {})
    is_active = bool(status.get("podIP")) and status.get("phase") not in _FINAL_PHASES
    return is_active and other["spec"].get("nodeName") != pod["spec"].get("nodeName")


def refuse(store: Store, pod: Object, waiting: str, message: str, reason: str) -> None:
    """Mark a pod's containers as waiting, and record a Warning Event once.

    `waiting` is the reason in the container status, and `reason` is the reason of the Event.
    """
    meta = pod["metadata"]

    def change(item: Object) -> None:
        statuses = []
        for container in item["spec"]["containers"]:
            state = ContainerState(
                container["name"], container["image"], state={"waiting": {"reason": waiting}}
            )
            if waiting != "ContainerCreating":
                state.state["waiting"]["message"] = message
            statuses.append({**state.to_json(), "imageID": ""})
        scheduled = {"type": "PodScheduled", "status": "True", "lastProbeTime": None}
        old = item.get("status", {})
        conditions = old.get("conditions") or [{**scheduled, "lastTransitionTime": now()}]
        item["status"] = {**old, "phase": "Pending", "containerStatuses": statuses, "conditions": conditions}

    changed = store.modify(PODS, meta["namespace"], meta["name"], change)
    if changed is not None and not _has_event(store, changed, reason, message):
        events.record(store, changed, "Warning", reason, message, component="kubelet")


def _has_event(store: Store, pod: Object, reason: str, message: str) -> bool:
    from hasteward_lab.api.resources import EVENTS

    recorded = store.listing(EVENTS, pod["metadata"]["namespace"])
    return any(
        event["involvedObject"].get("uid") == pod["metadata"]["uid"]
        and (event["reason"], event["message"]) == (reason, message)
        for event in recorded
    )
