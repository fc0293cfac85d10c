"""Creates and removes instances one at a time: PVCs, the Job or init container that fills them, the pod."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from hasteward_lab.api import automount
from hasteward_lab.api.resources import CLAIMS, JOBS, PODS
from hasteward_lab.kubelet.volumes import parse_size
from hasteward_lab.postgres import objects
from hasteward_lab.postgres.operator.status import instance_of, micro, set_phase
from hasteward_lab.postgres.operator.view import (
    Object,
    View,
    active,
    bootstrap_failed,
    bootstrapping,
    name_of,
    terminating,
)

if TYPE_CHECKING:
    from hasteward_lab.postgres.level import Level
    from hasteward_lab.postgres.operator.desk import Desk

MakerOf = Callable[[Object], objects.Maker]
UNRECOVERABLE = "alpha.cnpg.io/unrecoverable"
_SOON = 1.0
_BOOTSTRAP_DELAY = 5.0
_AFTER_CREATION_DELAY = 30.0


class Instances:
    """The steps that create and remove instances. A step returns a requeue delay, or None to continue."""

    def __init__(
        self, desk: Desk, level: Level, maker: MakerOf, provision: Callable[[str, str], None]
    ) -> None:
        self._desk = desk
        self._level = level
        self._maker = maker
        self._provision = provision

    def unrecoverable(self, view: View) -> float | None:
        """Remove one instance that is annotated as unrecoverable, but never the current or target primary.

        Before 1.31, all pods must be running. Return the requeue delay, or None if nothing was removed.
        """
        if not self._level.unrecoverable:
            return None
        protected = {view.status.get("currentPrimary"), view.status.get("targetPrimary")}
        for pod in view.pods:
            marked = (pod["metadata"].get("annotations") or {}).get(UNRECOVERABLE) == "true"
            name = name_of(pod)
            if not marked or name in protected:
                continue
            any_state = self._level.unrecoverable_any_state
            if not any_state and not all(_is_up(other) for other in view.pods):
                continue
            if any_state:
                text = f"Deleting unrecoverable instance {name}"
                self._desk.event(view.cluster, "DeleteUnrecoverableInstance", text)
            self.remove(view, name, force=any_state and not _is_up(pod))
            return _SOON
        return None

    def remove(self, view: View, name: str, *, force: bool = False) -> None:
        """Delete an instance's PVCs, pod and Jobs. `force` skips the pod's grace period."""
        for claim in view.claims:
            if instance_of(claim) == name and not terminating(claim):
                self._desk.delete(CLAIMS, name_of(claim))
        self._desk.delete(PODS, name, grace=0 if force else None)
        for job in view.jobs:
            if instance_of(job) == name:
                self._desk.delete(JOBS, name_of(job))

    def resize(self, view: View) -> None:
        """Ask for larger volumes where the spec has grown; they never shrink."""
        desired_sizes = {}
        for name in view.status.get("instanceNames", []):
            for claim in objects.claims(self._maker(view.cluster), name):
                desired_sizes[name_of(claim)] = claim["spec"]["resources"]["requests"]["storage"]
        for claim in view.claims:
            desired = desired_sizes.get(name_of(claim))
            current = claim["spec"]["resources"]["requests"]["storage"]
            if desired and not terminating(claim) and parse_size(desired) > parse_size(current):
                self._desk.change(CLAIMS, claim, _size_setter(desired))

    def reattach(self, view: View) -> float | None:
        """Recreate the pod of one instance that has PVCs but no pod, starting with the primary."""
        dangling = {
            name
            for name in view.status.get("instanceNames", [])
            if view.pod(name) is None and name in view.status.get("danglingPVC", [])
        }
        if not dangling:
            return None
        usable = [name for name in dangling if self._check_initialized(view, name)]
        if not usable:
            return None
        current = view.status.get("currentPrimary")
        usable.sort(key=lambda name: (name != current, objects.serial_of(name)))
        self.start(view, usable[0])
        return _SOON

    def _check_initialized(self, view: View, name: str) -> bool:
        """Return whether an instance's data PVC is initialized.

        If it is not, versions from 1.31 on restart the bootstrap here. Older versions need manual action.
        """
        claim = next(row for row in view.claims if name_of(row) == name)
        state = (claim["metadata"].get("annotations") or {}).get("cnpg.io/pvcStatus")
        if state != "initializing":
            return True
        if self._level.bootstrap_in_pod:
            role = "join" if view.status.get("currentPrimary") else "full-recovery"
            self.bootstrap(self._maker(view.cluster), name, role)
        return False

    def bootstrap(self, maker: objects.Maker, name: str, role: str) -> None:
        """Begin to fill an instance's volumes: in an init container of its pod, or before 1.31 in a Job."""
        if self._level.bootstrap_in_pod:
            pod = objects.bootstrapping_pod(maker, name, role)
            self._desk.create(PODS, automount.mounted(self._desk.store, pod))
        else:
            self._desk.create(JOBS, objects.job(maker, name, role))

    def mark_bootstrapped(self, view: View) -> None:
        """Mark the PVCs that an init container has filled, so that the next pod leaves their data alone."""
        for pod in view.pods:
            if self._level.bootstrap_in_pod and not bootstrapping(pod):
                self._mark_pvcs_ready(view, name_of(pod))

    def init_containers(self, view: View) -> float | None:
        """Wait for an init container that fills volumes, and report its failure in the phase."""
        for pod in view.active_pods:
            if bootstrap_failed(pod):
                reason = f"Bootstrap of instance {name_of(pod)} failed"
                self._desk.phase(view, "Cluster is unrecoverable and needs manual intervention", reason)
                return _BOOTSTRAP_DELAY
        return _BOOTSTRAP_DELAY if any(bootstrapping(pod) for pod in view.active_pods) else None

    def start(self, view: View, name: str) -> None:
        """Create the pod of an instance whose volumes are filled."""
        self._mark_pvcs_ready(view, name)
        pod = objects.pod(self._maker(view.cluster), name)
        self._desk.create(PODS, automount.mounted(self._desk.store, pod))

    def _mark_pvcs_ready(self, view: View, name: str) -> None:
        def ready(claim: Object) -> None:
            claim["metadata"].setdefault("annotations", {})["cnpg.io/pvcStatus"] = "ready"

        for claim in view.claims:
            if instance_of(claim) == name:
                self._desk.change(CLAIMS, claim, ready)

    def jobs(self, view: View) -> float | None:
        """Start the pod of a completed bootstrap Job. Requeue while a Job is running or has failed."""
        for job in view.finished_jobs:
            name = instance_of(job)
            if view.pod(name) is None and any(name_of(row) == name for row in view.claims):
                self.start(view, name)
                return _SOON
        if view.failed_jobs and self._level.failed_job_phase:
            failed = name_of(view.failed_jobs[0])
            self._desk.phase(
                view, "Cluster is unrecoverable and needs manual intervention", f"Job {failed} failed"
            )
            return _BOOTSTRAP_DELAY
        return _BOOTSTRAP_DELAY if view.unfinished_jobs or view.failed_jobs else None

    def clean_jobs(self, view: View) -> None:
        """Delete the jobs that are done."""
        for job in view.finished_jobs:
            self._desk.delete(JOBS, name_of(job))

    def scale(self, view: View) -> float | None:
        """Add or remove one instance to approach `spec.instances`. Return None if the number is right."""
        desired = int(view.spec["instances"])
        current = int(view.status.get("instances", 0))
        if current > desired:
            return self._scale_down(view)
        if current == desired:
            return None
        if current == 0:
            text = "All PVCs are missing"
            self._desk.phase(view, "Cluster is unrecoverable and needs manual intervention", text)
            return _BOOTSTRAP_DELAY
        serial = self._next_serial(view)
        name = f"{view.name}-{serial}"
        if any(name_of(claim).startswith(name) and instance_of(claim) == name for claim in view.claims):
            # The old instance is still terminating, so its name is not free yet.
            return _SOON
        self._join(view, name, serial)
        return _AFTER_CREATION_DELAY

    def _next_serial(self, view: View) -> int:
        """Return a new instance's serial: the lowest free number, or in older versions a never-used
        number.
        """
        if not self._level.serial_reuse:
            return int(view.status.get("latestGeneratedNode", 0)) + 1
        taken = {objects.serial_of(name) for name in view.status.get("instanceNames", [])}
        return next(serial for serial in range(1, 1000) if serial not in taken)

    def _join(self, view: View, name: str, serial: int) -> None:
        """Create a new replica's PVCs, and start cloning the primary into them."""
        worker = name if self._level.bootstrap_in_pod else f"{name}-join"

        def change(status: Object) -> None:
            set_phase(status, "Creating a new replica", f"Creating replica {worker}")
            if not self._level.serial_reuse:
                status["latestGeneratedNode"] = serial

        view = self._desk.write_status(view, change)
        self._desk.event(view.cluster, "CreatingInstance", f"Creating instance {name}")
        maker = self._maker(view.cluster)
        if self._level.bootstrap_in_pod:
            self.make_claims(maker, name)
            self.bootstrap(maker, name, "join")
            return
        # The Job comes first. If a quota then refuses a PVC, every later pass waits for that Job.
        self.bootstrap(maker, name, "join")
        self.make_claims(maker, name)

    def recover(self, view: View) -> float:
        """Make the first instance of a Cluster from an archive."""
        name = f"{view.name}-1"

        def change(status: Object) -> None:
            set_phase(status, "Setting up primary", f"Creating primary instance {name}")
            status.update(targetPrimary=name, targetPrimaryTimestamp=micro())
            if not self._level.serial_reuse:
                status["latestGeneratedNode"] = 1

        maker = self._maker(view.cluster)
        self.make_claims(maker, name)
        self.bootstrap(maker, name, "full-recovery")
        self._desk.event(view.cluster, "CreatingInstance", "Primary instance (from backup)")
        self._desk.write_status(view, change)
        return _SOON

    def make_claims(self, maker: objects.Maker, name: str) -> None:
        """Create an instance's PVCs and the volumes behind them."""
        for claim in objects.claims(maker, name):
            self._provision(name_of(claim), claim["spec"]["resources"]["requests"]["storage"])
            self._desk.create(CLAIMS, claim)

    def _scale_down(self, view: View) -> float:
        """Remove one replica, preferring a replica without a pod, then the highest serial."""
        names: list[str] = list(view.status.get("instanceNames", []))
        primary = view.status.get("currentPrimary")
        candidates = [name for name in names if name != primary]
        victim = max(candidates, key=lambda name: (view.pod(name) is None, objects.serial_of(name)))
        self._desk.event(view.cluster, "ScaleDown", f"Scaling down: removing instance {victim}")
        self.remove(view, victim)
        return _SOON


def _size_setter(size: str) -> Callable[[Object], None]:
    def change(claim: Object) -> None:
        claim["spec"]["resources"]["requests"]["storage"] = size

    return change


def _is_up(pod: Object) -> bool:
    return active(pod) and pod.get("status", {}).get("phase") == "Running"


def not_up(view: View) -> list[Any]:
    """Return the pods that are terminating or not in the phase Running."""
    return [pod for pod in view.pods if not _is_up(pod)]
