"""Failover: chooses the primary from live status polls, never from the stored status."""

from __future__ import annotations

import datetime as dt
from typing import TYPE_CHECKING, Any

from hasteward_lab.api.resources import PODS, QUORUMS
from hasteward_lab.postgres.instance.fencing import is_fenced
from hasteward_lab.postgres.operator.status import instance_of, micro, set_phase
from hasteward_lab.postgres.operator.view import Object, View, ready

if TYPE_CHECKING:
    from hasteward_lab.postgres.level import Level
    from hasteward_lab.postgres.operator.desk import Desk
    from hasteward_lab.postgres.operator.poll import Report

PENDING = "pending"
_FAILING_SINCE = "currentPrimaryFailingSinceTimestamp"
_SOON = 1.0


class Failover:
    """Replaces a failed primary, one step per reconcile pass."""

    def __init__(self, desk: Desk, level: Level, scale: float) -> None:
        self._desk = desk
        self._level = level
        self._scale = scale

    def step(self, view: View, reports: list[Report]) -> float | None:
        """Advance a failover if the primary is down and another instance is the most advanced.

        `reports` has the most advanced instance first. Return the requeue delay, or None if no failover is
        due.
        """
        status = view.status
        old = str(status.get("currentPrimary", ""))
        best = reports[0] if reports else None
        if best is None or best.said is None or not old:
            return None
        if best.name == status.get("targetPrimary"):
            if _FAILING_SINCE in status:
                self._desk.write_status(view, lambda fields: fields.pop(_FAILING_SINCE, None))
            return None
        pod = view.pod(old)
        if self._should_keep_primary(view, pod, reports, old):
            return None
        if not self._quorum_holds(view, reports, old):
            return None
        waiting = self._failover_delay(view)
        if waiting is not None:
            return waiting
        return self._fail_over(view, reports, old, best.name)

    def _should_keep_primary(self, view: View, pod: Object | None, reports: list[Report], old: str) -> bool:
        """Return whether the primary `old` is ready or is down on purpose, so that it must not be
        replaced.
        """
        if is_fenced(view.cluster, old):
            return True
        if any(row.name == old and row.unavailable for row in reports):
            return True
        # Use pod readiness, not the poll, so that a slow primary is not replaced.
        return pod is not None and ready(pod)

    def _quorum_holds(self, view: View, reports: list[Report], old: str) -> bool:
        """Whether a responding standby is sure to have every commit; True without failoverQuorum."""
        is_enabled = (view.spec.get("postgresql", {}).get("synchronous") or {}).get("failoverQuorum")
        if not is_enabled or view.status.get("targetPrimary") == PENDING:
            return True
        quorum = (self._desk.store.find(QUORUMS, view.namespace, view.name) or {}).get("status") or {}
        names = quorum.get("standbyNames") or []
        if quorum.get("primary") != old or not names:
            return False
        readable = sum(row.name in names and row.said is not None and not row.unavailable for row in reports)
        return bool(readable + int(quorum["standbyNumber"]) > len(names))

    def _failover_delay(self, view: View) -> float | None:
        """Return a requeue delay until the primary has been failing for `failoverDelay`, and then None."""
        delay = float(view.spec.get("failoverDelay", 0)) * self._scale
        if delay <= 0:
            return None
        since = view.status.get(_FAILING_SINCE)
        if since is None:
            self._desk.write_status(view, lambda fields: fields.update({_FAILING_SINCE: micro()}))
            return _SOON
        failing_since = dt.datetime.strptime(since, "%Y-%m-%dT%H:%M:%S.%fZ").replace(tzinfo=dt.UTC)
        elapsed = (dt.datetime.now(dt.UTC) - failing_since).total_seconds()
        return _SOON if elapsed < delay else None

    def _fail_over(self, view: View, reports: list[Report], old: str, winner: str) -> float:
        """Set the target primary to `pending`, then to `winner` once no instance receives WAL any more."""
        desk = self._desk
        desk.event(
            view.cluster, "FailingOver", f"Current primary isn't healthy, initiating a failover from {old}"
        )

        def pending(fields: Object) -> None:
            fields.update({"targetPrimary": PENDING, "targetPrimaryTimestamp": micro()})
            set_phase(fields, "Failing over", f"Initiating a failover from {old}")

        view = desk.write_status(view, pending)
        if self._level.ready_gate:
            self.mark_unhealthy(view, old)
        if any(row.receiving for row in reports):
            return _SOON
        desk.event(view.cluster, "FailoverTarget", f"Failing over from {old} to {winner}")

        def chosen(fields: Object) -> None:
            fields.update({"targetPrimary": winner, "targetPrimaryTimestamp": micro()})
            set_phase(fields, "Failing over", f"Failing over from {old} to {winner}")
            fields.pop(_FAILING_SINCE, None)

        desk.write_status(view, chosen)
        return _SOON

    def mark_unhealthy(self, view: View, name: str) -> None:
        """Take the old primary out of the services at once, whatever its readiness says."""
        pod = view.pod(name)
        if pod is not None:
            set_role(self._desk, PODS, pod, "unhealthy")


def set_role(desk: Desk, resource: Any, item: Object, role: str) -> None:
    """Set both role labels of an instance."""

    def change(new: Object) -> None:
        new["metadata"].setdefault("labels", {}).update({"role": role, "cnpg.io/instanceRole": role})

    desk.change(resource, item, change)


def role_of(view: View, item: Object) -> str:
    """Return `primary` if a pod or PVC belongs to the current primary, otherwise `replica`."""
    return "primary" if instance_of(item) == view.status.get("currentPrimary") else "replica"
