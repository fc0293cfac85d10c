"""The Cluster's status: the fields derived from its objects, and the separately written phase."""

from __future__ import annotations

import datetime as dt
from typing import TYPE_CHECKING, Any

from hasteward_lab.api.store import now
from hasteward_lab.pki import LIFE
from hasteward_lab.postgres import objects
from hasteward_lab.postgres.config import service_names
from hasteward_lab.postgres.operator.view import (
    View,
    active,
    bootstrapping,
    label,
    name_of,
    ready,
    running,
    terminating,
)

if TYPE_CHECKING:
    from hasteward_lab.postgres.level import Level

Object = dict[str, Any]

HEALTHY = "Cluster in healthy state"
IN_PLACE = "Primary instance is being restarted in-place"
WITHOUT_SWITCHOVER = "Primary instance is being restarted without a switchover"


def micro() -> str:
    """Return the current time with microseconds, in the format of the status."""
    return dt.datetime.now(dt.UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def set_condition(status: Object, kind: str, value: str, reason: str, message: str) -> None:
    """Set a condition. `lastTransitionTime` changes only if the value changes."""
    rows: list[Object] = status.setdefault("conditions", [])
    row = {"type": kind, "status": value, "reason": reason, "message": message}
    for index, old in enumerate(rows):
        if old["type"] == kind:
            changed = old["status"] != value
            rows[index] = {**row, "lastTransitionTime": now() if changed else old["lastTransitionTime"]}
            return
    rows.append({**row, "lastTransitionTime": now()})


def set_phase(status: Object, phase: str, reason: str = "") -> None:
    """Set the phase and, with it, Ready: nothing else changes either of them."""
    status["phase"] = phase
    if reason:
        status["phaseReason"] = reason
    else:
        status.pop("phaseReason", None)
    if phase == HEALTHY:
        set_condition(status, "Ready", "True", "ClusterIsReady", "Cluster is Ready")
    else:
        set_condition(status, "Ready", "False", "ClusterIsNotReady", "Cluster Is Not Ready")


def instance_of(item: Object) -> str:
    """Return the name of the instance to which a pod, PVC or Job belongs."""
    return label(item, "cnpg.io/instanceName") or name_of(item)


def classify(view: View) -> tuple[list[str], dict[str, list[str]]]:
    """Return the instances that have all their PVCs, and the PVC names by status field (`healthyPVC`,
    ...).
    """
    pvcs_by_instance: dict[str, list[str]] = {}
    for claim in view.claims:
        lost = claim.get("status", {}).get("phase") == "Lost"
        detached = _annotation(claim, "cnpg.io/pvcStatus") == "detached"
        if not (terminating(claim) or lost or detached):
            pvcs_by_instance.setdefault(instance_of(claim), []).append(name_of(claim))
    with_pod = {name_of(pod) for pod in view.pods if not bootstrapping(pod)}
    being_filled = {instance_of(job) for job in view.jobs}
    being_filled |= {name_of(pod) for pod in view.pods if bootstrapping(pod)}
    names: list[str] = []
    pvcs_by_state: dict[str, list[str]] = {}
    for instance, claims in sorted(pvcs_by_instance.items(), key=lambda row: objects.serial_of(row[0])):
        needed = set(objects.claim_names(view.cluster, instance))
        if not needed <= set(claims):
            pvcs_by_state.setdefault("unusablePVC", []).extend(claims)
            continue
        names.append(instance)
        key = "danglingPVC"
        if instance in with_pod:
            key = "healthyPVC"
        elif instance in being_filled:
            key = "initializingPVC"
        pvcs_by_state.setdefault(key, []).extend(claims)
    return names, pvcs_by_state


def _annotation(item: Object, key: str) -> str:
    return str((item["metadata"].get("annotations") or {}).get(key, ""))


def states(view: View) -> dict[str, list[str]]:
    """Group the pods by state, leaving out terminating ones."""
    pods_by_state: dict[str, list[str]] = {}
    for pod in view.pods:
        if terminating(pod):
            continue
        key = "failed"
        if ready(pod):
            key = "healthy"
        elif active(pod) and running(pod):
            key = "replicating"
        pods_by_state.setdefault(key, []).append(name_of(pod))
    return pods_by_state


def derive(view: View, status: Object, level: Level, image: str, major: int) -> None:
    """Write the status fields that derive from the objects; phase and Ready are not among them."""
    names, claims = classify(view)
    for key in ("healthyPVC", "danglingPVC", "initializingPVC", "resizingPVC", "unusablePVC"):
        status.pop(key, None)
    status.update(claims)
    image_info = {"image": image, "majorVersion": major}
    topology: Object = {"successfullyExtracted": True, "nodesUsed": len({_node(pod) for pod in view.pods})}
    topology["instances"] = {name_of(pod): {} for pod in view.pods}
    status.update(
        {
            "instances": len(names),
            "instanceNames": names,
            "pvcCount": sum(len(rows) for rows in claims.values()),
            "readyInstances": sum(ready(pod) for pod in view.pods),
            "instancesStatus": states(view),
            "selector": f"cnpg.io/cluster={view.name},cnpg.io/podRole=instance",
            "writeService": f"{view.name}-rw",
            "readService": f"{view.name}-r",
            "image": image,
            "pgDataImageInfo": image_info,
            "managedRolesStatus": {},
            "switchReplicaClusterStatus": {},
            "topology": topology,
            "cloudNativePGOperatorHash": objects.OPERATOR_HASH,
            "cloudNativePGCommitHash": objects.OPERATOR_HASH[:9],
            "availableArchitectures": [{"goArch": "amd64", "hash": objects.OPERATOR_HASH}],
            "certificates": _certificates(view),
        }
    )
    status.pop("jobCount", None)
    if view.jobs:
        status["jobCount"] = len(view.jobs)
    for key in ("secretsResourceVersion", "configMapResourceVersion"):
        status.setdefault(key, {})
    if level.initialized_condition:
        _set_initialized_condition(status)


def _set_initialized_condition(status: Object) -> None:
    if status.get("currentPrimary"):
        set_condition(status, "Initialized", "True", "BootstrapCompleted", "Cluster has been bootstrapped")
    else:
        set_condition(status, "Initialized", "False", "BootstrapPending", "Cluster bootstrap is pending")


def _node(pod: Object) -> str:
    return str(pod["spec"].get("nodeName", ""))


def _certificates(view: View) -> Object:
    """Return `status.certificates`: the names of the Secrets, the server's DNS names, and the expiry
    times.
    """
    names = {
        "clientCASecret": "ca",
        "serverCASecret": "ca",
        "serverTLSSecret": "server",
        "replicationTLSSecret": "replication",
    }
    created = dt.datetime.fromisoformat(view.cluster["metadata"]["creationTimestamp"])
    expiry = (created + LIFE).strftime("%Y-%m-%d %H:%M:%S +0000 UTC")
    return {
        **{key: f"{view.name}-{suffix}" for key, suffix in names.items()},
        "serverAltDNSNames": service_names(view.name, view.namespace),
        "expirations": {f"{view.name}-{suffix}": expiry for suffix in ("ca", "replication", "server")},
    }


def report(view: View, status: Object, reports: list[Object]) -> None:
    """Write the polled roles, timelines and system IDs into `status`.

    Each report has the instance's `name`, and its response under `said` (None if the poll failed).
    """
    entries: Object = {}
    system_ids = set()
    for row in sorted(reports, key=lambda row: str(row["name"])):
        pod = view.pod(row["name"]) or {}
        old = status.get("instancesReportedState", {}).get(row["name"], {})
        polled = row["said"] or {}
        entry: Object = {
            "isPrimary": bool(polled.get("isPrimary", old.get("isPrimary", False))),
            "ip": pod.get("status", {}).get("podIP", ""),
        }
        if polled.get("timeLineID"):
            entry["timeLineID"] = polled["timeLineID"]
        if polled.get("systemID"):
            system_ids.add(polled["systemID"])
        if (
            row["name"] == status.get("currentPrimary")
            and polled.get("isPrimary")
            and polled.get("timeLineID")
        ):
            status["timelineID"] = polled["timeLineID"]
        entries[row["name"]] = entry
    status["instancesReportedState"] = entries
    if len(system_ids) == 1:
        status["systemID"] = system_ids.pop()
        text = "A single, unique system ID was found across reporting instances."
        set_condition(status, "ConsistentSystemID", "True", "Unique", text)
    elif system_ids:
        text = f"Multiple system IDs were found: {sorted(system_ids)}"
        set_condition(status, "ConsistentSystemID", "False", "Mismatch", text)
    else:
        text = "No instances are present in the cluster to report a system ID."
        set_condition(status, "ConsistentSystemID", "False", "NotFound", text)
