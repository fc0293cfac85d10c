"""Assigns pods to nodes, or reports why they are unschedulable."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from hasteward_kubernetes.domain.quota import parse_quantity, pod_usage
from hasteward_lab.api import events
from hasteward_lab.api.resources import CLAIMS, NODES, PODS
from hasteward_lab.api.store import now
from hasteward_lab.controllers.base import Controller
from hasteward_lab.kubelet.attach import claims_of

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store
    from hasteward_lab.faults import FaultTable

Object = dict[str, Any]
_DISK = "ephemeral-storage"


class Scheduler(Controller):
    """The default scheduler: least pods first, node selectors, cordons and disk space honoured."""

    watches = (PODS, NODES, CLAIMS)
    # A scheduling fault expires without an event.
    resync = 1.0

    def __init__(self, store: Store, faults: FaultTable) -> None:
        super().__init__(store)
        self._faults = faults

    def reconcile(self) -> None:
        """Place every pod that has no node."""
        for pod in self.store.listing(PODS):
            if not pod["spec"].get("nodeName") and "deletionTimestamp" not in pod["metadata"]:
                self._schedule(pod)

    def _schedule(self, pod: Object) -> None:
        """Assign a pod to a node, or record why it cannot be scheduled.

        A node where the pod's PVCs are already in use comes first, then a node that the pod prefers, then the
        node with the fewest pods.
        """
        if pod["spec"].get("schedulingGates"):
            self.store.modify(PODS, pod["metadata"]["namespace"], pod["metadata"]["name"], _mark_gated)
            return
        problem = self._pvc_problem(pod)
        nodes = self.store.listing(NODES)
        eligible = [] if self._faults.unschedulable(pod["metadata"]["name"]) else _eligible_nodes(pod, nodes)
        full = [node["metadata"]["name"] for node in nodes if not self._has_room(pod, node)]
        too_full = [name for name in eligible if name in full]
        eligible = [name for name in eligible if name not in full]
        if problem or not eligible:
            self._mark_unschedulable(pod, problem or _no_node_message(pod, nodes, len(too_full)))
            return
        assigned_nodes = [other["spec"].get("nodeName") for other in self.store.listing(PODS)]
        pvc_nodes = self._nodes_using_pvcs(pod)
        preferred = _preferred_nodes(pod)
        chosen = min(
            eligible,
            key=lambda name: (name not in pvc_nodes, name not in preferred, assigned_nodes.count(name), name),
        )

        def bind(item: Object) -> None:
            item["spec"]["nodeName"] = chosen
            condition = {"type": "PodScheduled", "status": "True", "lastProbeTime": None}
            status = item.setdefault("status", {})
            status.update({"phase": "Pending", "conditions": [{**condition, "lastTransitionTime": now()}]})

        meta = pod["metadata"]
        bound = self.store.modify(PODS, meta["namespace"], meta["name"], bind)
        if bound:
            message = f"Successfully assigned {meta['namespace']}/{meta['name']} to {chosen}"
            events.record(self.store, bound, "Normal", "Scheduled", message, component="default-scheduler")

    def _has_room(self, pod: Object, node: Object) -> bool:
        """Return whether the node has the disk space that the pod requests, among what it advertises."""
        requested = pod_usage(pod["spec"], _DISK)
        if not requested:
            return True
        taken = sum(
            pod_usage(other["spec"], _DISK)
            for other in self.store.listing(PODS)
            if other["spec"].get("nodeName") == node["metadata"]["name"]
            and other.get("status", {}).get("phase") not in {"Succeeded", "Failed"}
        )
        allocatable = node.get("status", {}).get("allocatable") or {}
        return taken + requested <= parse_quantity(allocatable.get(_DISK, 0))

    def _nodes_using_pvcs(self, pod: Object) -> set[str]:
        """Return the nodes where the pod's PVCs are in use; a node-local volume can only be mounted there."""
        wanted = set(claims_of(pod))
        return {
            other["spec"].get("nodeName", "")
            for other in self.store.listing(PODS, pod["metadata"]["namespace"])
            if wanted & set(claims_of(other)) and other.get("status", {}).get("phase") == "Running"
        }

    def _pvc_problem(self, pod: Object) -> str:
        """Return why a PVC keeps the pod from being scheduled, or "" if all its PVCs are usable."""
        for name in claims_of(pod):
            claim = self.store.find(CLAIMS, pod["metadata"]["namespace"], name)
            if claim is None:
                return f'persistentvolumeclaim "{name}" not found'
            if "deletionTimestamp" in claim["metadata"]:
                return f'persistentvolumeclaim "{name}" is being deleted'
            if claim.get("status", {}).get("phase") != "Bound":
                return "pod has unbound immediate PersistentVolumeClaims"
        return ""

    def _mark_unschedulable(self, pod: Object, reason: str) -> None:
        """Mark a pod as Unschedulable, and record an Event if that changes its status."""
        meta = pod["metadata"]
        message = reason
        # A reason that starts with a digit already has the prefix "0/N nodes are available".
        if not reason[0].isdigit():
            message = f"0/{len(self.store.listing(NODES))} nodes are available: {reason}."

        def change(item: Object) -> None:
            status = item.setdefault("status", {})
            conditions = status.get("conditions")
            old: Object = conditions[0] if conditions else {}
            condition: Object = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
            condition["message"] = message
            condition |= {"lastProbeTime": None, "lastTransitionTime": old.get("lastTransitionTime", now())}
            status.update({"phase": "Pending", "conditions": [condition]})

        before = pod.get("status")
        refused = self.store.modify(PODS, meta["namespace"], meta["name"], change)
        if refused and refused.get("status") != before:
            component = "default-scheduler"
            events.record(self.store, refused, "Warning", "FailedScheduling", message, component=component)


def _mark_gated(pod: Object) -> None:
    row = {"type": "PodScheduled", "status": "False", "reason": "SchedulingGated"}
    pod.setdefault("status", {}).update({"phase": "Pending", "conditions": [row]})


def _eligible_nodes(pod: Object, nodes: list[Object]) -> list[str]:
    return [node["metadata"]["name"] for node in nodes if _is_schedulable(node) and _selects(pod, node)]


def _is_schedulable(node: Object) -> bool:
    return not node.get("spec", {}).get("unschedulable")


def _selects(pod: Object, node: Object) -> bool:
    """Return whether a node satisfies the pod's nodeSelector and node affinity."""
    labels = {"kubernetes.io/hostname": node["metadata"]["name"], **node["metadata"].get("labels", {})}
    wanted = (pod["spec"].get("nodeSelector") or {}).items()
    return all(labels.get(key) == value for key, value in wanted) and _matches_affinity(pod, node)


def _matches_affinity(pod: Object, node: Object) -> bool:
    """Return whether the node is named in the `matchFields` of the pod's node affinity, if it has any."""
    affinity = (pod["spec"].get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or {}
    fields: list[Object] = []
    for term in required.get("nodeSelectorTerms") or []:
        fields.extend(term.get("matchFields") or [])
    return not fields or any(node["metadata"]["name"] in row.get("values", []) for row in fields)


def _preferred_nodes(pod: Object) -> set[str]:
    """Return the nodes that the `matchFields` of the pod's preferred node affinity name."""
    affinity = (pod["spec"].get("affinity") or {}).get("nodeAffinity") or {}
    names: set[str] = set()
    for term in affinity.get("preferredDuringSchedulingIgnoredDuringExecution") or []:
        for row in term["preference"].get("matchFields") or []:
            names.update(row.get("values", []))
    return names


def _no_node_message(pod: Object, nodes: list[Object], full: int) -> str:
    """Return the scheduler's message for a pod that fits on no node. `full` nodes lack only disk space."""
    cordoned = sum(not _is_schedulable(node) for node in nodes)
    mismatched = sum(_is_schedulable(node) and not _selects(pod, node) for node in nodes)
    reasons = [f"{full} Insufficient {_DISK}"] if full else []
    if cordoned:
        reasons.append(f"{cordoned} node(s) were unschedulable")
    if mismatched:
        reasons.append(f"{mismatched} node(s) didn't match Pod's node affinity/selector")
    if not reasons:
        # An injected scheduling fault is reported as a lack of memory.
        reasons.append(f"{len(nodes)} Insufficient memory")
    summary = f"0/{len(nodes)} nodes are available"
    preemption = f"preemption: {summary}: {len(nodes)} Preemption is not helpful for scheduling."
    return f"{summary}: {', '.join(reasons)}. {preemption}"
