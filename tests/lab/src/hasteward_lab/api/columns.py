"""The columns of each built-in kind, as the API server prints them; priority 1 is for `-o wide`."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from hasteward_lab.api.resources import (
    CLAIMS,
    CONFIG_MAPS,
    DEFINITIONS,
    DEPLOYMENTS,
    EVENTS,
    JOBS,
    LEASES,
    NAMESPACES,
    NEW_EVENTS,
    NODES,
    PODS,
    ROLE_BINDINGS,
    SECRETS,
    SERVICES,
    STATEFUL_SETS,
    Resource,
)

Object = dict[str, Any]
Cell = Callable[[Object], Any]

_MODES = {"ReadWriteOnce": "RWO", "ReadOnlyMany": "ROX", "ReadWriteMany": "RWX", "ReadWriteOncePod": "RWOP"}


@dataclass(frozen=True)
class Column:
    """A column of `kubectl get`; `cell` computes its value from an object."""

    title: str
    cell: Cell
    kind: str = "string"
    priority: int = 0


def since(begun: dt.datetime) -> str:
    """Return the age of a timestamp, in kubectl's format."""
    return duration((dt.datetime.now(dt.UTC) - begun).total_seconds())


def duration(seconds: float) -> str:
    """Format a duration as kubectl does, with two units where one would be too coarse."""
    whole = max(0, int(seconds))
    if whole < 120:
        return f"{whole}s"
    minutes = whole // 60
    if minutes < 10:
        return f"{minutes}m{whole % 60}s" if whole % 60 else f"{minutes}m"
    if minutes < 180:
        return f"{minutes}m"
    hours = minutes // 60
    if hours < 8:
        return f"{hours}h{minutes % 60}m" if minutes % 60 else f"{hours}h"
    return f"{hours}h" if hours < 48 else f"{hours // 24}d"


def _age(item: Object) -> str:
    return since(dt.datetime.fromisoformat(item["metadata"]["creationTimestamp"]))


NAME = Column("Name", lambda item: item["metadata"]["name"])
AGE = Column("Age", _age)


def _field_cell(*path: str, missing: str = "<none>") -> Cell:
    """Return a cell function that shows the field at `path`, or `missing` if it is absent or empty."""

    def cell(item: Object) -> Any:
        value: Any = item
        for key in path:
            value = value.get(key) if isinstance(value, dict) else None
        return missing if value is None or value == "" else value

    return cell


def _container_statuses(pod: Object) -> list[Object]:
    statuses: list[Object] = pod.get("status", {}).get("containerStatuses", [])
    return statuses


def _ready_containers(pod: Object) -> str:
    """Format a pod's ready and total containers, for example `1/2`."""
    statuses = _container_statuses(pod)
    return f"{sum(bool(status['ready']) for status in statuses)}/{len(pod['spec']['containers'])}"


def _pod_status(pod: Object) -> str:
    """Return a pod's STATUS cell: Terminating, the reason why a container is not running, or the phase."""
    if pod["metadata"].get("deletionTimestamp"):
        return "Terminating"
    for container in _container_statuses(pod):
        for state in ("waiting", "terminated"):
            reason = container.get("state", {}).get(state, {}).get("reason")
            if reason:
                return str(reason)
    status = pod.get("status", {})
    return str(status.get("reason") or status.get("phase", "Pending"))


def _restarts(pod: Object) -> str:
    """Format a pod's restart count and the time since a container last exited: `2 (5m ago)`."""
    statuses = _container_statuses(pod)
    count = sum(status["restartCount"] for status in statuses)
    exit_times = [status.get("lastState", {}).get("terminated", {}).get("finishedAt") for status in statuses]
    last_exit = max((time for time in exit_times if time), default=None)
    if count and last_exit:
        return f"{count} ({since(dt.datetime.fromisoformat(last_exit))} ago)"
    return str(count)


def _pvc_status(pvc: Object) -> Any:
    if "deletionTimestamp" in pvc["metadata"]:
        return "Terminating"
    phase_of = _field_cell("status", "phase", missing="Pending")
    return phase_of(pvc)


def _access_modes(item: Object) -> str:
    return ",".join(_MODES[mode] for mode in item.get("status", {}).get("accessModes") or [])


def _service_ports(service: Object) -> str:
    ports = service["spec"].get("ports") or []
    return ",".join(f"{port['port']}/{port.get('protocol', 'TCP')}" for port in ports) or "<none>"


def _service_selector(item: Object) -> str:
    pairs = item["spec"].get("selector") or {}
    return ",".join(f"{key}={value}" for key, value in sorted(pairs.items())) or "<none>"


def _event_last_seen(event: Object) -> str:
    timestamp = event.get("lastTimestamp") or event.get("deprecatedLastTimestamp") or event.get("eventTime")
    return since(dt.datetime.fromisoformat(timestamp)) if timestamp else "<unknown>"


def _event_object(event: Object) -> str:
    reference = event.get("involvedObject") or event.get("regarding") or {}
    return f"{reference.get('kind', '').lower()}/{reference.get('name', '')}"


def _event_message(item: Object) -> str:
    return str(item.get("message") or item.get("note") or "").strip()


def _completions(item: Object) -> str:
    return f"{item.get('status', {}).get('succeeded', 0)}/{item['spec'].get('completions', 1)}"


def _job_status(job: Object) -> str:
    for condition in job.get("status", {}).get("conditions", []):
        if condition["status"] == "True" and condition["type"] in {"Complete", "Failed", "Suspended"}:
            return str(condition["type"])
    return "Running"


def _job_duration(item: Object) -> str:
    """Format how long a Job ran or has been running; "" if it has not started."""
    status = item.get("status", {})
    if not status.get("startTime"):
        return ""
    begun = dt.datetime.fromisoformat(status["startTime"])
    ended = status.get("completionTime")
    if ended:
        return duration((dt.datetime.fromisoformat(ended) - begun).total_seconds())
    return since(begun)


def _node_status(node: Object) -> str:
    conditions = node.get("status", {}).get("conditions", [])
    ready = any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)
    cordoned = ",SchedulingDisabled" if node.get("spec", {}).get("unschedulable") else ""
    return ("Ready" if ready else "NotReady") + cordoned


def _count_cell(*fields: str) -> Cell:
    """Return a cell function that counts the entries in these fields of an object."""
    return lambda item: sum(len(item.get(field) or {}) for field in fields)


def _ready_replicas(item: Object) -> str:
    return f"{item.get('status', {}).get('readyReplicas', 0)}/{item['spec'].get('replicas', 1)}"


_EVENT_COLUMNS = [
    Column("Last Seen", _event_last_seen),
    Column("Type", _field_cell("type")),
    Column("Reason", _field_cell("reason")),
    Column("Object", _event_object),
    Column("Message", _event_message),
]
_COLUMNS: dict[Resource, list[Column]] = {
    PODS: [
        NAME,
        Column("Ready", _ready_containers),
        Column("Status", _pod_status),
        Column("Restarts", _restarts),
        AGE,
        Column("IP", _field_cell("status", "podIP"), priority=1),
        Column("Node", _field_cell("spec", "nodeName"), priority=1),
        Column("Nominated Node", _field_cell("status", "nominatedNodeName"), priority=1),
        Column("Readiness Gates", lambda _item: "<none>", priority=1),
    ],
    CLAIMS: [
        NAME,
        Column("Status", _pvc_status),
        Column("Volume", _field_cell("spec", "volumeName", missing="")),
        Column("Capacity", _field_cell("status", "capacity", "storage", missing="")),
        Column("Access Modes", _access_modes),
        Column("StorageClass", _field_cell("spec", "storageClassName", missing="")),
        Column("VolumeAttributesClass", lambda _item: "<unset>"),
        AGE,
        Column("VolumeMode", _field_cell("spec", "volumeMode"), priority=1),
    ],
    SERVICES: [
        NAME,
        Column("Type", _field_cell("spec", "type", missing="ClusterIP")),
        Column("Cluster-IP", _field_cell("spec", "clusterIP")),
        Column("External-IP", lambda _item: "<none>"),
        Column("Port(s)", _service_ports),
        AGE,
        Column("Selector", _service_selector, priority=1),
    ],
    CONFIG_MAPS: [NAME, Column("Data", _count_cell("data", "binaryData"), "integer"), AGE],
    SECRETS: [NAME, Column("Type", _field_cell("type")), Column("Data", _count_cell("data"), "integer"), AGE],
    NAMESPACES: [NAME, Column("Status", _field_cell("status", "phase")), AGE],
    EVENTS: _EVENT_COLUMNS,
    NEW_EVENTS: _EVENT_COLUMNS,
    LEASES: [NAME, Column("Holder", _field_cell("spec", "holderIdentity", missing="")), AGE],
    JOBS: [
        NAME,
        Column("Status", _job_status),
        Column("Completions", _completions),
        Column("Duration", _job_duration),
        AGE,
    ],
    STATEFUL_SETS: [NAME, Column("Ready", _ready_replicas), AGE],
    DEPLOYMENTS: [
        NAME,
        Column("Ready", _ready_replicas),
        Column("Up-to-date", _field_cell("status", "updatedReplicas", missing="0")),
        Column("Available", _field_cell("status", "availableReplicas", missing="0")),
        AGE,
    ],
    NODES: [
        NAME,
        Column("Status", _node_status),
        Column("Roles", lambda _item: "<none>"),
        AGE,
        Column("Version", _field_cell("status", "nodeInfo", "kubeletVersion", missing="")),
    ],
    ROLE_BINDINGS: [
        NAME,
        Column("Role", lambda item: f"{item['roleRef']['kind']}/{item['roleRef']['name']}"),
        AGE,
    ],
    DEFINITIONS: [NAME, Column("Created At", _field_cell("metadata", "creationTimestamp"), "date")],
}


def of(resource: Resource) -> list[Column]:
    """Return the columns of a built-in kind; name and age by default."""
    return _COLUMNS.get(resource, [NAME, AGE])
