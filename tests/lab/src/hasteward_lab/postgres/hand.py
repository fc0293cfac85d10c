"""Test helpers that do what `kubectl` and its cnpg plugin do to a Cluster."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from hasteward_lab.postgres.instance.fencing import ALL, ANNOTATION, fenced_names
from hasteward_lab.postgres.objects import RESTARTED
from hasteward_lab.postgres.operator.status import IN_PLACE, micro
from hasteward_lab.state import LabError

if TYPE_CHECKING:
    from hasteward_lab.lab import Lab

_TRIES = 20


def _cluster_path(lab: Lab) -> str:
    return f"/apis/postgresql.cnpg.io/v1/namespaces/{lab.namespace}/clusters/{lab.cluster}"


def _patch(lab: Lab, path: str, build_patch: Callable[[dict[str, Any]], dict[str, Any]]) -> None:
    """Patch with a resourceVersion precondition, retrying on conflict."""
    for attempt in range(_TRIES):
        cluster = lab.cluster_object()
        patch = build_patch(cluster)
        patch.setdefault("metadata", {})["resourceVersion"] = cluster["metadata"]["resourceVersion"]
        try:
            lab.client.call("PATCH", path, patch)
        except LabError as error:
            if "has been modified" not in str(error) or attempt == _TRIES - 1:
                raise
        else:
            return


def promote(lab: Lab, pod: str) -> None:
    """Write the status as `kubectl cnpg promote` does."""
    if pod not in lab.pods:
        raise LabError(f"there is no pod {pod!r}")
    status = {
        "targetPrimary": pod,
        "targetPrimaryTimestamp": micro(),
        "phase": "Switchover in progress",
        "phaseReason": f"Switching over to {pod}",
    }
    _patch(lab, f"{_cluster_path(lab)}/status", lambda _cluster: {"status": dict(status)})


def restart(lab: Lab, pod: str) -> None:
    """Restart as `kubectl cnpg restart` does.

    A replica's pod is deleted, and a primary restarts in place. An empty `pod` restarts the whole cluster.
    """
    if not pod:
        annotate(lab, {RESTARTED: micro()})
    elif pod == lab.primary:
        status = {"phase": IN_PLACE, "phaseReason": "Requested by the user"}
        _patch(lab, f"{_cluster_path(lab)}/status", lambda _cluster: {"status": dict(status)})
    else:
        lab.delete_pod(pod)


def annotate(lab: Lab, annotations: Mapping[str, str | None]) -> None:
    """Set annotations of the Cluster. A value of None removes the annotation."""
    _patch(lab, _cluster_path(lab), lambda _cluster: {"metadata": {"annotations": dict(annotations)}})


def _update_fencing(lab: Lab, change: Callable[[frozenset[str]], frozenset[str]]) -> None:
    """Apply `change` to the set of fenced instances, removing the annotation if the result is empty."""

    def body(cluster: dict[str, Any]) -> dict[str, Any]:
        names = sorted(change(fenced_names(cluster)))
        return {"metadata": {"annotations": {ANNOTATION: json.dumps(names) if names else None}}}

    _patch(lab, _cluster_path(lab), body)


def fence(lab: Lab, pod: str) -> None:
    """Add an instance to the fencing annotation; does nothing if all are already fenced."""

    def change(names: frozenset[str]) -> frozenset[str]:
        if ALL in names:
            return names
        if pod == ALL:
            return frozenset({ALL})
        return names | {pod}

    _update_fencing(lab, change)


def unfence(lab: Lab, pod: str) -> None:
    """Unfence an instance, or all with `*`. Raise LabError for a single instance while `*` is set."""

    def change(names: frozenset[str]) -> frozenset[str]:
        if pod == ALL:
            return frozenset()
        if ALL in names:
            raise LabError("all instances are fenced: end that first")
        return names - {pod}

    _update_fencing(lab, change)
