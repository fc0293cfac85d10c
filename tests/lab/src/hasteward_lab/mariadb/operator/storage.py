"""The Storage phase: applies a larger `spec.storage.size` to the PVCs and the StatefulSet."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.resources import CLAIMS, STATEFUL_SETS, STORAGE_CLASSES
from hasteward_lab.kubelet.volumes import parse_size
from hasteward_lab.mariadb.init import condition
from hasteward_lab.mariadb.names import PVC_ROLE
from hasteward_lab.mariadb.operator import conditions

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store
    from hasteward_lab.mariadb.operator.desk import Desk

Object = dict[str, Any]

_RETRY_DELAY = 1.0
_NO_RESIZE = (
    "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must "
    "support resize"
)


def claims(desk: Desk) -> list[Object]:
    """Return the PVCs that hold the members' data."""
    selector = {**desk.names.labels, PVC_ROLE: "storage"}.items()
    pvcs = desk.store.listing(CLAIMS, desk.names.namespace)
    return [pvc for pvc in pvcs if selector <= (pvc["metadata"].get("labels") or {}).items()]


def admit(store: Store, new: Object, old: Object | None) -> None:
    """Reject the expansion of a PVC unless its storage class allows it."""
    if old is None or parse_size(_requested_size(new)) <= parse_size(_requested_size(old)):
        return
    storage_class = store.find(STORAGE_CLASSES, "", old["spec"].get("storageClassName", "")) or {}
    if not storage_class.get("allowVolumeExpansion"):
        name = new["metadata"]["name"]
        raise ApiError(403, f'persistentvolumeclaims "{name}" is forbidden: {_NO_RESIZE}')


def resize(desk: Desk, mariadb: Object) -> float | None:
    """Grow the PVCs to the size in the spec, then delete the StatefulSet so that it is recreated.

    The pods keep running. Return the seconds to wait, or None to continue the pass. A PVC that cannot grow
    blocks all later phases.
    """
    stateful_set = desk.stateful_set()
    if stateful_set is None or condition(mariadb, "GaleraReady") == "False":
        return None
    if "deletionTimestamp" in stateful_set["metadata"]:
        return _RETRY_DELAY
    desired_size = str(mariadb["spec"]["storage"]["size"])
    if parse_size(_requested_size(stateful_set["spec"]["volumeClaimTemplates"][0])) < parse_size(
        desired_size
    ):
        _set_resized_condition(desk, "False", "ResizingStorage", "Resizing storage")
        try:
            if mariadb["spec"]["storage"].get("resizeInUseVolumes", True):
                for claim in claims(desk):
                    _enlarge(desk, claim, desired_size)
        except ApiError as error:
            message = f"Error reconciling Storage: error patching PVC: {error}"
            desk.status(lambda status: conditions.ready(status, "False", "Failed", message))
        else:
            desk.delete(STATEFUL_SETS, desk.names.cluster, propagation="Orphan")
        return _RETRY_DELAY
    if condition(mariadb, "StorageResized") != "False":
        return None
    if stateful_set.get("status", {}).get("readyReplicas") != mariadb["spec"]["replicas"]:
        _set_resized_condition(desk, "False", "WaitStorageResize", "Waiting for storage resize")
        return _RETRY_DELAY
    _set_resized_condition(desk, "True", "StorageResized", "Storage resized")
    return None


def _enlarge(desk: Desk, claim: Object, size: str) -> None:
    """Set a PVC's requested size; raise ApiError if its storage class does not allow expansion."""

    def change(item: Object) -> None:
        item["spec"]["resources"]["requests"]["storage"] = size

    admit(desk.store, {**claim, "spec": {"resources": {"requests": {"storage": size}}}}, claim)
    desk.store.modify(CLAIMS, desk.names.namespace, claim["metadata"]["name"], change)


def _set_resized_condition(desk: Desk, value: str, reason: str, message: str) -> None:
    desk.status(lambda status: conditions.set_condition(status, "StorageResized", value, reason, message))


def _requested_size(claim: Object) -> str:
    return str(claim["spec"]["resources"]["requests"]["storage"])
