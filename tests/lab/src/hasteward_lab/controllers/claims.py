"""PersistentVolumeClaims: provisioning, binding, expansion, in-use protection and release."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from hasteward_lab.api.admission import PROTECTION
from hasteward_lab.api.resources import CLAIMS, PODS, STORAGE_CLASSES, VOLUMES
from hasteward_lab.controllers.base import Controller, reference
from hasteward_lab.kubelet.attach import claim_of, claims_of
from hasteward_lab.kubelet.volumes import parse_size
from hasteward_lab.state import LabError

if TYPE_CHECKING:
    from hasteward_lab.api.store import Event, Store
    from hasteward_lab.kubelet.volumes import Volumes

Object = dict[str, Any]

CLASS = "lab"


class Claims(Controller):
    """The controller that provisions PVCs of the storage class `lab` and protects PVCs in use."""

    watches = (CLAIMS, PODS)

    def __init__(self, store: Store, volumes: Volumes) -> None:
        super().__init__(store)
        self._volumes = volumes
        if not store.find(STORAGE_CLASSES, "", CLASS):
            annotations = {"storageclass.kubernetes.io/is-default-class": "true"}
            storage_class = {
                "metadata": {"name": CLASS, "annotations": annotations},
                "provisioner": "lab.hasteward/tmpfs",
            }
            settings = {
                "volumeBindingMode": "Immediate",
                "allowVolumeExpansion": True,
                "reclaimPolicy": "Delete",
            }
            store.create(STORAGE_CLASSES, storage_class | settings)

    def note(self, event: Event) -> None:
        """Release a deleted PVC's volume at once, because its name may be reused."""
        if event.resource == CLAIMS and event.after is None and event.before is not None:
            meta = event.before["metadata"]
            self._volumes.release(meta["namespace"], meta["name"])
            self.store.finish(VOLUMES, "", event.before["spec"].get("volumeName", ""))

    def reconcile(self) -> None:
        """Create the PVCs of ephemeral volumes, and reconcile every PVC."""
        for pod in self.store.listing(PODS):
            self._create_ephemeral_pvcs(pod)
        for claim in self.store.listing(CLAIMS):
            if "deletionTimestamp" in claim["metadata"]:
                self._unprotect(claim)
            elif claim.get("status", {}).get("phase") != "Bound":
                self._provision(claim)
            else:
                self._ensure_persistent_volume(claim)
                self._expand(claim)

    def _create_ephemeral_pvcs(self, pod: Object) -> None:
        """Create the missing PVCs of a pod's ephemeral volumes, owned by the pod."""
        meta = pod["metadata"]
        for volume in pod["spec"].get("volumes") or []:
            name = claim_of(meta["name"], volume)
            if "ephemeral" not in volume or self.store.find(CLAIMS, meta["namespace"], name):
                continue
            template = volume["ephemeral"]["volumeClaimTemplate"]
            pvc_meta = {"name": name, "namespace": meta["namespace"], "ownerReferences": reference(pod)}
            pvc = {"metadata": {**template.get("metadata", {}), **pvc_meta}, "spec": template["spec"]}
            self.store.create(CLAIMS, pvc)

    def _provision(self, claim: Object) -> None:
        """Create the storage for a PVC and mark it as Bound. A PVC of another storage class stays Pending."""
        meta, spec = claim["metadata"], claim["spec"]
        if spec.get("storageClassName", CLASS) != CLASS:
            return
        size = spec["resources"]["requests"]["storage"]
        if not self._volumes.path(meta["namespace"], meta["name"]).exists():
            self._volumes.provision(meta["namespace"], meta["name"], size)

        def bind(item: Object) -> None:
            item["spec"]["volumeName"] = f"pvc-{meta['uid']}"
            annotations = item["metadata"].setdefault("annotations", {})
            annotations["pv.kubernetes.io/bind-completed"] = "yes"
            modes = item["spec"].get("accessModes", [])
            item["status"] = {"phase": "Bound", "accessModes": modes, "capacity": {"storage": size}}

        self.store.modify(CLAIMS, meta["namespace"], meta["name"], bind)

    def _ensure_persistent_volume(self, claim: Object) -> None:
        """Create the PersistentVolume object of a bound PVC if it does not exist yet."""
        name = claim["spec"].get("volumeName", "")
        if not name or self.store.find(VOLUMES, "", name):
            return
        meta = claim["metadata"]
        reference = {"kind": "PersistentVolumeClaim", "apiVersion": "v1", "namespace": meta["namespace"]}
        spec = {
            "accessModes": claim["spec"].get("accessModes", []),
            "capacity": claim.get("status", {}).get("capacity", {}),
            "claimRef": {**reference, "name": meta["name"], "uid": meta["uid"]},
            "persistentVolumeReclaimPolicy": "Delete",
            "storageClassName": claim["spec"].get("storageClassName", CLASS),
            "volumeMode": "Filesystem",
        }
        status = {"phase": "Bound"}
        self.store.create(VOLUMES, {"metadata": {"name": name}, "spec": spec, "status": status}, status=True)

    def _expand(self, claim: Object) -> None:
        """Expand a PVC's volume if it requests more than its capacity. An invalid size is ignored."""
        meta = claim["metadata"]
        requested = claim["spec"].get("resources", {}).get("requests", {}).get("storage", "0")
        capacity = claim.get("status", {}).get("capacity", {}).get("storage", "0")
        try:
            if parse_size(requested) <= parse_size(capacity):
                return
        except LabError:
            return
        self._volumes.resize(meta["namespace"], meta["name"], requested)

        def grown(item: Object) -> None:
            item["status"]["capacity"] = {"storage": requested}

        self.store.modify(CLAIMS, meta["namespace"], meta["name"], grown)

    def _unprotect(self, claim: Object) -> None:
        """Remove the protection finalizer from a terminating PVC, unless an unfinished pod still uses it."""
        meta = claim["metadata"]
        pods = self.store.listing(PODS, meta["namespace"])
        if any(meta["name"] in claims_of(pod) for pod in pods if not _has_terminated(pod)):
            return

        def remove_finalizer(item: Object) -> None:
            finalizers = item["metadata"].get("finalizers", [])
            item["metadata"]["finalizers"] = [name for name in finalizers if name != PROTECTION]

        self.store.modify(CLAIMS, meta["namespace"], meta["name"], remove_finalizer)


def _has_terminated(pod: Object) -> bool:
    return pod.get("status", {}).get("phase") in {"Succeeded", "Failed"}
