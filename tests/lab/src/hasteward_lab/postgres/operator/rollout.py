"""A restart that an annotation or an outdated pod asks for: the replicas one by one, the primary last."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward_lab.api.resources import PODS
from hasteward_lab.postgres import sidecar
from hasteward_lab.postgres.objects import RESTARTED
from hasteward_lab.postgres.operator.status import HEALTHY, IN_PLACE, WITHOUT_SWITCHOVER, micro, set_phase
from hasteward_lab.postgres.operator.view import Object, View

if TYPE_CHECKING:
    from hasteward_lab.postgres.operator.desk import Desk
    from hasteward_lab.postgres.operator.poll import Report

_UPGRADING = "Upgrading cluster"
_SUPERVISED = "Waiting for user action"
_REASON = "cluster has been explicitly restarted via annotation"
_SOON = 1.0
_BUSY = 5.0


def restarting(view: View) -> bool:
    """Whether the primary is restarting without a switchover; that phase must not be overwritten."""
    return view.status.get("phase") in {IN_PLACE, WITHOUT_SWITCHOVER}


def step(desk: Desk, view: View, reports: list[Report]) -> float | None:
    """Restart one instance that needs it, the primary last. Return None if no instance needs a restart."""
    primary = str(view.status.get("currentPrimary"))
    due = [row.name for row in reversed(reports) if _needs_restart(view, row.name)]
    for name in due:
        if name != primary:
            desk.phase(view, _UPGRADING, f"Restarting instance {name}, because: {_REASON}")
            desk.event(view.cluster, "UpgradingInstance", f"Upgrading instance {name}")
            desk.delete(PODS, name)
            return _SOON
    return _restart_primary(desk, view, reports, primary) if due else None


def _needs_restart(view: View, name: str) -> bool:
    """Return whether a pod has an outdated sidecar or predates the latest restart request."""
    requested_at = view.annotation(RESTARTED)
    pod = view.pod(name) or {"metadata": {}}
    if sidecar.is_outdated(view.cluster, pod):
        return True
    return bool(requested_at) and (pod["metadata"].get("annotations") or {}).get(RESTARTED) != requested_at


def _restart_primary(desk: Desk, view: View, reports: list[Report], primary: str) -> float | None:
    """Restart the primary as the spec says: wait for the user, delete the pod, or switch over first."""
    if view.spec.get("primaryUpdateStrategy") == "supervised":
        desk.phase(view, _SUPERVISED, "User must issue a supervised switchover")
        return _SOON
    others = [row for row in reports if row.name != primary]
    if view.spec.get("primaryUpdateMethod", "restart") == "restart" or not others:
        desk.phase(view, WITHOUT_SWITCHOVER, _REASON)
        desk.delete(PODS, primary)
        return _SOON
    chosen = others[0]
    if not chosen.receiving:
        return _BUSY
    text = f"Initiating switchover to {chosen.name} to upgrade {primary}"
    desk.event(view.cluster, "Switchover", text)

    def switch(status: Object) -> None:
        set_phase(status, _UPGRADING, _REASON)
        status.update({"targetPrimary": chosen.name, "targetPrimaryTimestamp": micro()})

    desk.write_status(view, switch)
    return _SOON


def keeps_primary(desk: Desk, view: View) -> bool:
    """Return whether failover is suppressed because the primary restarts without a switchover.

    Once all instances are ready, this also ends that phase.
    """
    if view.status.get("phase") != WITHOUT_SWITCHOVER:
        return False
    if view.status.get("readyInstances") == view.spec["instances"]:
        desk.phase(view, HEALTHY)
    return True
