"""Lets a new Cluster adopt the volumes that a deleted Cluster of the same name left behind."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward_lab.api.resources import CLAIMS, PODS
from hasteward_lab.postgres.objects import Maker, serial_of
from hasteward_lab.postgres.operator.status import instance_of, micro, set_phase
from hasteward_lab.postgres.operator.view import Object, View, label, name_of, terminating

if TYPE_CHECKING:
    from hasteward_lab.postgres.operator.desk import Desk

_SOON = 1.0


def step(desk: Desk, maker: Maker, view: View) -> float | None:
    """Let a Cluster without a primary adopt orphaned PVCs, after deleting any orphaned pods.

    Return the requeue delay, or None if there is nothing to adopt.
    """
    orphans = [claim for claim in view.claims if _is_orphan(claim)]
    if view.status.get("currentPrimary") or view.status.get("targetPrimary") or not orphans:
        return None
    pods = [pod for pod in view.pods if not pod["metadata"].get("ownerReferences")]
    if pods:
        # These pods belonged to the deleted Cluster.
        for pod in pods:
            if not terminating(pod):
                desk.delete(PODS, name_of(pod))
        return _SOON
    for claim in orphans:
        desk.change(
            CLAIMS, claim, lambda item: item["metadata"].update(ownerReferences=maker.owner(block=False))
        )
    primary = _choose_primary(orphans)

    def restored(status: Object) -> None:
        status.update(
            {"currentPrimary": primary, "targetPrimary": primary, "targetPrimaryTimestamp": micro()}
        )
        set_phase(status, "Setting up primary", f"Restoring {primary}")

    desk.write_status(view, restored)
    return _SOON


def _is_orphan(claim: Object) -> bool:
    """Return whether a PVC belonged to an instance, has no owner, and is not being deleted."""
    meta = claim["metadata"]
    owned = meta.get("ownerReferences")
    serial = (meta.get("annotations") or {}).get("cnpg.io/nodeSerial")
    return bool(not owned and serial and not terminating(claim))


def _choose_primary(claims: list[Object]) -> str:
    """Return the instance whose PVC is labelled primary, or else the instance with the highest serial."""
    marked = [claim for claim in claims if label(claim, "cnpg.io/instanceRole") == "primary"]
    return max((instance_of(claim) for claim in marked or claims), key=serial_of)
