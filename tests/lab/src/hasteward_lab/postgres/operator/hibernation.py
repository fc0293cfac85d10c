"""Hibernation: deletes the pods, the primary first, and keeps the volumes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward_lab.api.resources import PODS
from hasteward_lab.postgres.operator.status import HEALTHY, set_condition
from hasteward_lab.postgres.operator.view import Object, View, name_of, terminating

if TYPE_CHECKING:
    from hasteward_lab.postgres.operator.desk import Desk

ANNOTATION = KIND = "cnpg.io/hibernation"
_SOON = 5.0


def step(desk: Desk, view: View) -> float | None:
    """Take one step towards hibernation, and return the requeue delay.

    Return None if hibernation is not requested, or if the cluster has to become healthy first.
    """
    if view.annotation(ANNOTATION) != "on":
        if any(row["type"] == KIND for row in view.status.get("conditions", [])):
            desk.write_status(view, _remove_hibernation_condition)
        return None
    hibernating = any(
        row["type"] == KIND and row["reason"] != "WaitingForHealthy"
        for row in view.status.get("conditions", [])
    )
    if not hibernating and view.status.get("phase") != HEALTHY:
        _set_hibernation_condition(
            desk, view, "False", "WaitingForHealthy", "Waiting for the cluster to be healthy"
        )
        return None
    if not view.pods:
        _set_hibernation_condition(desk, view, "True", "Hibernated", "Cluster has been hibernated")
        return _SOON
    if any(terminating(pod) for pod in view.pods):
        text = "Waiting for the pods to be deleted"
        _set_hibernation_condition(desk, view, "False", "WaitingPodsDeletion", text)
        return _SOON
    view = _set_hibernation_condition(desk, view, "False", "DeletingPods", "Hibernation is in progress")
    primary = view.status.get("currentPrimary")
    # Stop the primary first, so that the replicas receive all of its WAL.
    primary_pods = [pod for pod in view.pods if name_of(pod) == primary]
    for pod in primary_pods or view.pods:
        desk.delete(PODS, name_of(pod))
    return _SOON


def _set_hibernation_condition(desk: Desk, view: View, value: str, reason: str, message: str) -> View:
    return desk.write_status(view, lambda status: set_condition(status, KIND, value, reason, message))


def _remove_hibernation_condition(status: Object) -> None:
    status["conditions"] = [row for row in status["conditions"] if row["type"] != KIND]
