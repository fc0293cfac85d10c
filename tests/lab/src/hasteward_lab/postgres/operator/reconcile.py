"""One reconcile pass. Its steps keep the real operator's order, in which some faults mask others."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hasteward_lab.api.resources import CLAIMS, PODS
from hasteward_lab.postgres.instance.fencing import is_fenced
from hasteward_lab.postgres.operator import adoption, diverged, hibernation, rollout
from hasteward_lab.postgres.operator import status as state
from hasteward_lab.postgres.operator.failover import Failover, role_of, set_role
from hasteward_lab.postgres.operator.instances import Instances, not_up
from hasteward_lab.postgres.operator.owned_objects import OwnedObjects
from hasteward_lab.postgres.operator.view import Object, View, name_of, out_of_space, ready

if TYPE_CHECKING:
    from hasteward_lab.postgres.level import Level
    from hasteward_lab.postgres.operator.desk import Desk
    from hasteward_lab.postgres.operator.instances import MakerOf
    from hasteward_lab.postgres.operator.poll import Poller, Report

DISABLED = "cnpg.io/reconciliationLoop"
_SOON, _BUSY, _LONG = 1.0, 5.0, 10.0
# The real operator notices a manually promoted replica within seconds, without any event.
_STEADY = 10.0


@dataclass(frozen=True)
class Parts:
    """The dependencies of a pass."""

    desk: Desk
    level: Level
    maker: MakerOf
    poller: Poller
    failover: Failover
    instances: Instances
    owned_objects: OwnedObjects
    make_secrets: Callable[[Object], None]


class Pass:
    """Runs passes. Each returns the seconds until the next one, or None to wait for an event."""

    def __init__(self, parts: Parts) -> None:
        self._parts = parts

    async def run(self) -> float | None:
        """One pass."""
        desk = self._parts.desk
        view = desk.look()
        if view is None or "deletionTimestamp" in view.cluster["metadata"]:
            return None
        if view.annotation(DISABLED) == "disabled":
            return None
        self._parts.owned_objects.keep(view)
        due = adoption.step(desk, self._parts.maker(view.cluster), view)
        if due is not None:
            return due
        self._parts.instances.mark_bootstrapped(view)
        view = self._derive(view)
        status = view.status
        if "recovery" in view.spec.get("bootstrap", {}) and not status.get("currentPrimary"):
            return self._recover(view)
        if status.get("currentPrimary") != status.get("targetPrimary"):
            return self._between_primaries(view)
        reports = await self._parts.poller.ask(view.active_pods)
        rows: list[Object] = [{"name": row.name, "said": row.said} for row in reports]
        return self._judge(view, rows, reports)

    def _recover(self, view: View) -> float | None:
        due = self._parts.instances.init_containers(view)
        if due is not None:
            return due
        if view.pods:
            view = self._parts.desk.phase(view, "Waiting for the instances to become active")
        if view.status.get("targetPrimary"):
            return self._parts.instances.jobs(view) or self._parts.instances.reattach(view)
        self._parts.make_secrets(view.cluster)
        return self._parts.instances.recover(view)

    def _judge(self, asked: View, rows: list[Object], reports: list[Report]) -> float | None:
        view = self._parts.desk.write_status(asked, lambda fields: state.report(asked, fields, rows))
        if self._parts.level.fences_diverged and not view.spec.get("replica"):
            view = diverged.record(self._parts.desk, view, reports)
        reports = [report for report in reports if not self._passed_over(view, report.name)]
        due = self._guards(view, reports)
        return self._act(view, reports) if due is None else due

    def _passed_over(self, view: View, name: str) -> bool:
        """Whether the instance is a replica that is neither elected nor waited for."""
        if not self._parts.level.passes_fences or name == view.status.get("currentPrimary"):
            return False
        return is_fenced(view.cluster, name) or name in view.status.get(diverged.FIELD, {})

    def _derive(self, view: View) -> View:
        maker = self._parts.maker(view.cluster)

        def change(status: Object) -> None:
            state.derive(view, status, self._parts.level, maker.image, maker.major)
            target, current = status.get("targetPrimary"), status.get("currentPrimary")
            if current and target != current and target not in set(map(name_of, view.active_pods)):
                # Cancel a switchover to a missing pod; a failover that gets here starts over.
                status["targetPrimary"] = current

        return self._parts.desk.write_status(view, change)

    def _between_primaries(self, view: View) -> float:
        current = view.status.get("currentPrimary")
        if current and self._parts.level.ready_gate:
            self._parts.failover.mark_unhealthy(view, current)
        return _SOON

    def _guards(self, view: View, reports: list[Report]) -> float | None:
        desk, level = self._parts.desk, self._parts.level
        if sum(row.primary for row in reports) > 1:
            return _BUSY
        self._label(view)
        ready_rows = [row for row in reports if row.pod_ready]
        if (
            ready_rows
            and all(row.said is None for row in ready_rows)
            and not any(row.said for row in reports)
        ):
            desk.phase(view, "Instance Status Extraction Error: HTTP communication issue")
            return _LONG
        if any(out_of_space(pod) for pod in view.pods):
            desk.phase(view, "Not enough disk space", "Insufficient disk space detected in a Pod")
            return _LONG
        if reports and reports[0].said is not None and not reports[0].pod_ready:
            return _LONG
        current = view.status.get("currentPrimary")
        failing = next((row for row in reports if row.name == current and row.said is None), None)
        if level.ready_gate and failing and failing.pod_ready:
            text = f"Primary {current} is ready but its status cannot be read: {failing.error}"
            desk.event(view.cluster, "PrimaryStatusCheckFailed", text, "Warning")
            return _LONG
        return None

    def _label(self, view: View) -> None:
        for pod in view.active_pods:
            set_role(self._parts.desk, PODS, pod, role_of(view, pod))
        for claim in view.claims:
            set_role(self._parts.desk, CLAIMS, claim, role_of(view, claim))

    def _act(self, view: View, reports: list[Report]) -> float | None:
        """Take at most one action."""
        desk, instances = self._parts.desk, self._parts.instances
        due = _first(
            lambda: hibernation.step(desk, view),
            lambda: self._change_primary(view, reports),
            lambda: diverged.contain(desk, view),
            lambda: instances.jobs(view),
            lambda: self._sweep(view),
            lambda: instances.unrecoverable(view),
            lambda: instances.init_containers(view),
        )
        if due is not None:
            return due
        if not_up(view):
            text = "Some instances are not yet active. Please wait."
            if not rollout.restarting(view):
                desk.phase(view, "Waiting for the instances to become active", text)
            return _SOON
        awaited = [pod for pod in view.pods if not self._passed_over(view, name_of(pod))]
        if not all(ready(pod) for pod in awaited) or any(row.said is None for row in reports):
            # All instances must report before another is created; the phase does not show this wait.
            return _SOON
        instances.resize(view)
        due = _first(
            lambda: instances.reattach(view),
            lambda: instances.scale(view),
            lambda: _SOON if len(awaited) < len(view.pods) else None,
            lambda: rollout.step(desk, view, reports),
            # The instance manager reports when the restart is done.
            lambda: _SOON if rollout.restarting(view) else None,
        )
        if due is not None:
            return due
        instances.clean_jobs(view)
        desk.phase(view, state.HEALTHY)
        return _STEADY

    def _change_primary(self, view: View, reports: list[Report]) -> float | None:
        if rollout.keeps_primary(self._parts.desk, view):
            return None
        return self._parts.failover.step(view, reports)

    def _sweep(self, view: View) -> float | None:
        """Delete terminated pods."""
        for pod in view.pods:
            if pod.get("status", {}).get("phase") in {"Succeeded", "Failed"}:
                self._parts.desk.delete(PODS, name_of(pod))
                return _SOON
        return None


def _first(*steps: Callable[[], float | None]) -> float | None:
    """Take steps until one has something to do; None when none has."""
    return next((due for step in steps if (due := step()) is not None), None)
