"""Parses StatefulSets and pods."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from hasteward_vault.evidence import PodFacts, SetFacts
from hasteward_vault.resources import (
    CONTAINERS,
    DATA_PATHS,
    DATA_VOLUME,
    LABEL_INSTANCE,
    LABEL_NAME,
    PRODUCTS,
)

_ORDINAL = re.compile(r".*-(\d+)")


def name_of(body: Mapping[str, Any]) -> str:
    """Return the name of a Kubernetes object."""
    return str(body["metadata"]["name"])


def ordinal_of(member: str) -> int:
    """Return the number at the end of a pod's name. Raises ValueError if there is none."""
    match = _ORDINAL.fullmatch(member)
    if match is None:
        raise ValueError(f"{member!r} has no number")
    return int(match[1])


def choose_set(sets: list[Any], name: str) -> Mapping[str, Any] | None:
    """Return the StatefulSet `name`, or else the only StatefulSet of the Helm release `name`, or None."""
    for body in sets:
        if name_of(body) == name:
            return dict(body)
    in_release = [body for body in sets if (body["metadata"].get("labels") or {}).get(LABEL_INSTANCE) == name]
    return dict(in_release[0]) if len(in_release) == 1 else None


def has_chart_label(body: Mapping[str, Any]) -> bool:
    """Whether an object has the name label of the Vault or OpenBao Helm chart."""
    return (body["metadata"].get("labels") or {}).get(LABEL_NAME) in PRODUCTS


def parse_set(body: Mapping[str, Any]) -> SetFacts:
    """Parse a StatefulSet. Raises KeyError or ValueError if a required field is missing."""
    spec = body["spec"]
    containers = spec["template"]["spec"]["containers"]
    server = next((row for row in containers if row["name"] in CONTAINERS), containers[0])
    mounts = {row["name"]: str(row["mountPath"]) for row in server.get("volumeMounts", [])}
    pvc_templates = [str(row["metadata"]["name"]) for row in spec.get("volumeClaimTemplates") or []]
    default_path = next((path for path in DATA_PATHS if path in mounts.values()), DATA_PATHS[0])
    return SetFacts(
        name=name_of(body),
        replicas=int(spec.get("replicas", 1)),
        selector=dict(spec["selector"]["matchLabels"]),
        container=str(server["name"]),
        data=mounts.get(DATA_VOLUME) or default_path,
        claim=DATA_VOLUME if DATA_VOLUME in pvc_templates else "",
        first=int((spec.get("ordinals") or {}).get("start", 0)),
        claim_templates=tuple(pvc_templates),
        service=str(spec.get("serviceName") or ""),
        revision=str((body.get("status") or {}).get("updateRevision") or ""),
    )


def parse_pod(body: Mapping[str, Any], container: str) -> PodFacts:
    """Parse a pod and the state of its server's container."""
    meta = body["metadata"]
    status = body.get("status") or {}
    rows = [row for row in status.get("containerStatuses") or [] if row["name"] == container]
    container_status = rows[0] if rows else {}
    state = container_status.get("state") or {}
    reason = next((str(details.get("reason", "")) for details in state.values() if details), "")
    return PodFacts(
        phase=str(status.get("phase", "Unknown")),
        terminating="deletionTimestamp" in meta,
        running="running" in state,
        reason=reason,
        restarts=int(container_status.get("restartCount", 0)),
        address=str(status.get("podIP", "")),
        uid=str(meta.get("uid", "")),
    )
