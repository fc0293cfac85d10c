"""The phase Storage: a larger `spec.storage.size` reaches the claims and the StatefulSet."""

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

_SOON = 1.0
_NO_RESIZE = (
    "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must "
    "support resize"
)


def claims(desk: Desk) -> list[Object]:
    """The claims of the members' data."""
    wanted = {**desk.names.labels, PVC_ROLE: "storage"}.items()
    rows = desk.store.listing(CLAIMS, desk.names.namespace)
    return [row for row in rows if wanted <= (row["metadata"].get("labels") or {}).items()]


def admit(store: Store, new: Object, old: Object | None) -> None:
    """Reject the expansion of a claim unless its storage class allows it."""
    if old is None or parse_size(_size(new)) <= parse_size(_size(old)):
        return
    found = store.find(STORAGE_CLASSES, "", old["spec"].get("storageClassName", "")) or {}
    if not found.get("allowVolumeExpansion"):
        name = new["metadata"]["name"]
        raise ApiError(403, f'persistentvolumeclaims "{name}" is forbidden: {_NO_RESIZE}')


def resize(desk: Desk, mariadb: Object) -> float | None:
    """Returns seconds to wait, or None to go on. A claim that cannot grow blocks all later phases."""
    item = desk.stateful_set()
    if item is None or condition(mariadb, "GaleraReady") == "False":
        return None
    if "deletionTimestamp" in item["metadata"]:
        return _SOON
    wanted = str(mariadb["spec"]["storage"]["size"])
    if parse_size(_size(item["spec"]["volumeClaimTemplates"][0])) < parse_size(wanted):
        _tell(desk, "False", "ResizingStorage", "Resizing storage")
        try:
            for claim in claims(desk) if mariadb["spec"]["storage"].get("resizeInUseVolumes", True) else ():
                _enlarge(desk, claim, wanted)
        except ApiError as error:
            message = f"Error reconciling Storage: error patching PVC: {error}"
            desk.status(lambda status: conditions.ready(status, "False", "Failed", message))
        else:
            desk.delete(STATEFUL_SETS, desk.names.cluster, propagation="Orphan")
        return _SOON
    if condition(mariadb, "StorageResized") != "False":
        return None
    if item.get("status", {}).get("readyReplicas") != mariadb["spec"]["replicas"]:
        _tell(desk, "False", "WaitStorageResize", "Waiting for storage resize")
        return _SOON
    _tell(desk, "True", "StorageResized", "Storage resized")
    return None


def _enlarge(desk: Desk, claim: Object, size: str) -> None:
    def change(item: Object) -> None:
        item["spec"]["resources"]["requests"]["storage"] = size

    admit(desk.store, {**claim, "spec": {"resources": {"requests": {"storage": size}}}}, claim)
    desk.store.modify(CLAIMS, desk.names.namespace, claim["metadata"]["name"], change)


def _tell(desk: Desk, status: str, reason: str, message: str) -> None:
    desk.status(lambda told: conditions.set_condition(told, "StorageResized", status, reason, message))


def _size(claim: Object) -> str:
    return str(claim["spec"]["resources"]["requests"]["storage"])
