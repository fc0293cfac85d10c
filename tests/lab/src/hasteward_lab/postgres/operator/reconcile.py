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
_SOON = 1.0
_BUSY = 5.0
_LONG = 10.0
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
        """Reconcile the Cluster once. Return the seconds until the next pass, or None to wait for an
        event.
        """
        desk = self._parts.desk
        view = desk.look()
        if view is None or "deletionTimestamp" in view.cluster["metadata"]:
            return None
        if view.annotation(DISABLED) == "disabled":
            return None
        self._parts.owned_objects.keep(view)
        delay = adoption.step(desk, self._parts.maker(view.cluster), view)
        if delay is not None:
            return delay
        self._parts.instances.mark_bootstrapped(view)
        view = self._refresh_status(view)
        status = view.status
        if "recovery" in view.spec.get("bootstrap", {}) and not status.get("currentPrimary"):
            return self._recover(view)
        if status.get("currentPrimary") != status.get("targetPrimary"):
            return self._await_new_primary(view)
        reports = await self._parts.poller.ask(view.active_pods)
        rows: list[Object] = [{"name": row.name, "said": row.said} for row in reports]
        return self._process_reports(view, rows, reports)

    def _recover(self, view: View) -> float | None:
        """Advance the creation of the first instance of a Cluster that recovers from an archive."""
        delay = self._parts.instances.init_containers(view)
        if delay is not None:
            return delay
        if view.pods:
            view = self._parts.desk.phase(view, "Waiting for the instances to become active")
        if view.status.get("targetPrimary"):
            return self._parts.instances.jobs(view) or self._parts.instances.reattach(view)
        self._parts.make_secrets(view.cluster)
        return self._parts.instances.recover(view)

    def _process_reports(self, polled_view: View, rows: list[Object], reports: list[Report]) -> float | None:
        """Record the instances' reports in the status, then act on them unless a guard ends the pass."""
        view = self._parts.desk.write_status(
            polled_view, lambda fields: state.report(polled_view, fields, rows)
        )
        if self._parts.level.fences_diverged and not view.spec.get("replica"):
            view = diverged.record(self._parts.desk, view, reports)
        reports = [report for report in reports if not self._is_ignored(view, report.name)]
        delay = self._check_guards(view, reports)
        return self._act(view, reports) if delay is None else delay

    def _is_ignored(self, view: View, name: str) -> bool:
        """Return whether the instance is a fenced or diverged replica that is neither elected nor awaited."""
        if not self._parts.level.passes_fences or name == view.status.get("currentPrimary"):
            return False
        return is_fenced(view.cluster, name) or name in view.status.get(diverged.FIELD, {})

    def _refresh_status(self, view: View) -> View:
        """Refresh the status from the pods, PVCs and Jobs, and return the updated view."""
        maker = self._parts.maker(view.cluster)

        def change(status: Object) -> None:
            state.derive(view, status, self._parts.level, maker.image, maker.major)
            target = status.get("targetPrimary")
            current = status.get("currentPrimary")
            if current and target != current and target not in set(map(name_of, view.active_pods)):
                # Cancel a switchover to a missing pod; a failover that gets here starts over.
                status["targetPrimary"] = current

        return self._parts.desk.write_status(view, change)

    def _await_new_primary(self, view: View) -> float:
        """Requeue during a switchover or failover. Newer versions take the old primary out of the
        Services.
        """
        current = view.status.get("currentPrimary")
        if current and self._parts.level.ready_gate:
            self._parts.failover.mark_unhealthy(view, current)
        return _SOON

    def _check_guards(self, view: View, reports: list[Report]) -> float | None:
        """Return a requeue delay if the operator must not act now, otherwise None.

        The operator waits if there are several primaries, no status can be read, a WAL volume is full, the
        most advanced pod is not ready, or a ready primary does not answer. The role labels are updated on the
        way, unless there are several primaries.
        """
        desk = self._parts.desk
        level = self._parts.level
        if sum(report.primary for report in reports) > 1:
            return _BUSY
        self._set_role_labels(view)
        ready_reports = [report for report in reports if report.pod_ready]
        if (
            ready_reports
            and all(report.said is None for report in ready_reports)
            and not any(report.said for report in reports)
        ):
            desk.phase(view, "Instance Status Extraction Error: HTTP communication issue")
            return _LONG
        if any(out_of_space(pod) for pod in view.pods):
            desk.phase(view, "Not enough disk space", "Insufficient disk space detected in a Pod")
            return _LONG
        if reports and reports[0].said is not None and not reports[0].pod_ready:
            return _LONG
        current = view.status.get("currentPrimary")
        silent_primary = next(
            (report for report in reports if report.name == current and report.said is None), None
        )
        if level.ready_gate and silent_primary and silent_primary.pod_ready:
            text = f"Primary {current} is ready but its status cannot be read: {silent_primary.error}"
            desk.event(view.cluster, "PrimaryStatusCheckFailed", text, "Warning")
            return _LONG
        return None

    def _set_role_labels(self, view: View) -> None:
        for pod in view.active_pods:
            set_role(self._parts.desk, PODS, pod, role_of(view, pod))
        for claim in view.claims:
            set_role(self._parts.desk, CLAIMS, claim, role_of(view, claim))

    def _act(self, view: View, reports: list[Report]) -> float | None:
        """Take the first action that is due, or else mark the cluster healthy. Return the requeue delay."""
        desk = self._parts.desk
        instances = self._parts.instances
        delay = _run_until_requeue(
            lambda: hibernation.step(desk, view),
            lambda: self._change_primary(view, reports),
            lambda: diverged.contain(desk, view),
            lambda: instances.jobs(view),
            lambda: self._delete_terminated_pod(view),
            lambda: instances.unrecoverable(view),
            lambda: instances.init_containers(view),
        )
        if delay is not None:
            return delay
        if not_up(view):
            text = "Some instances are not yet active. Please wait."
            if not rollout.restarting(view):
                desk.phase(view, "Waiting for the instances to become active", text)
            return _SOON
        awaited = [pod for pod in view.pods if not self._is_ignored(view, name_of(pod))]
        if not all(ready(pod) for pod in awaited) or any(report.said is None for report in reports):
            # All instances must report before another is created; the phase does not show this wait.
            return _SOON
        instances.resize(view)
        delay = _run_until_requeue(
            lambda: instances.reattach(view),
            lambda: instances.scale(view),
            lambda: _SOON if len(awaited) < len(view.pods) else None,
            lambda: rollout.step(desk, view, reports),
            # The instance manager reports when the restart is done.
            lambda: _SOON if rollout.restarting(view) else None,
        )
        if delay is not None:
            return delay
        instances.clean_jobs(view)
        desk.phase(view, state.HEALTHY)
        return _STEADY

    def _change_primary(self, view: View, reports: list[Report]) -> float | None:
        """Advance a failover, unless the primary is being restarted on purpose."""
        if rollout.keeps_primary(self._parts.desk, view):
            return None
        return self._parts.failover.step(view, reports)

    def _delete_terminated_pod(self, view: View) -> float | None:
        """Delete one terminated pod and return the requeue delay, or None if no pod has terminated."""
        for pod in view.pods:
            if pod.get("status", {}).get("phase") in {"Succeeded", "Failed"}:
                self._parts.desk.delete(PODS, name_of(pod))
                return _SOON
        return None


def _run_until_requeue(*steps: Callable[[], float | None]) -> float | None:
    """Run the steps in order until a step returns a requeue delay. Return None if no step does."""
    for step in steps:
        delay = step()
        if delay is not None:
            return delay
    return None
