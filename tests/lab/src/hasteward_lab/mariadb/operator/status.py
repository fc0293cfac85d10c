"""The status of a MariaDB."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING, Any

from hasteward_lab.api.resources import SLICES
from hasteward_lab.kubelet.status import is_ready
from hasteward_lab.mariadb.init import condition
from hasteward_lab.mariadb.names import PORT, ordinal
from hasteward_lab.mariadb.operator import conditions

if TYPE_CHECKING:
    from hasteward_lab.mariadb.operator.desk import Desk

Object = dict[str, Any]


class Status:
    """Writes the status and the objects derived from it."""

    def __init__(self, desk: Desk) -> None:
        self._desk = desk

    def run(self, mariadb: Object) -> None:
        """Update the MariaDB's status.

        While the MariaDB is suspended, only Ready is written. Otherwise Ready is left alone during recovery.
        """
        self._desk.status(lambda status: self._refresh(status, mariadb))

    def _refresh(self, status: Object, mariadb: Object) -> None:
        """Update `status` in place from the spec, the StatefulSet and root's Secret."""
        spec = mariadb["spec"]
        if spec.get("suspend"):
            conditions.ready(status, "False", "Suspended", "Suspended")
            return
        stateful_set = self._desk.stateful_set() or {}
        stateful_set_status = stateful_set.get("status", {})
        ready = int(stateful_set_status.get("readyReplicas", 0))
        if ready:
            status["replicas"] = ready
        else:
            status.pop("replicas", None)
        status.setdefault("replication", {})
        image_tag = spec["image"].rsplit(":", 1)[-1]
        major_minor = ".".join(image_tag.split(".")[:2])
        status.setdefault("defaultVersion", major_minor)
        if "currentPrimary" not in status:
            self.primary(status, int(spec["galera"]["primary"]["podIndex"]))
        password = self._desk.password(mariadb)
        if password:
            status["rootPasswordHash"] = hashlib.sha256(password.encode()).hexdigest()
        self._set_updated_condition(status, stateful_set_status)
        if condition({"status": status}, "GaleraReady") == "False" or not stateful_set:
            return
        existing = int(stateful_set_status.get("replicas", 0))
        if existing and ready == existing and condition({"status": status}, "GaleraReady") == "True":
            conditions.ready(status, "True", "StatefulSetReady", "Running")
        else:
            conditions.ready(status, "False", "StatefulSetNotReady", "Not ready")

    def primary(self, status: Object, number: int) -> None:
        """Record the current primary."""
        status["currentPrimary"] = self._desk.names.pod(number)
        status["currentPrimaryPodIndex"] = number

    def secondaries(self, primary: int) -> None:
        """Write the EndpointSlice of the `-secondary` Service, which has no selector."""
        names = self._desk.names
        try:
            pods = self._desk.pods()
        except ValueError:
            return
        endpoints = [
            {
                "addresses": [pod["status"]["podIP"]],
                "conditions": {"ready": is_ready(pod)},
                "targetRef": {"kind": "Pod", "name": pod["metadata"]["name"], "uid": pod["metadata"]["uid"]},
            }
            for pod in pods
            if ordinal(pod["metadata"]["name"]) != primary and pod.get("status", {}).get("podIP")
        ]
        name = f"{names.cluster}-secondary"
        content = {
            "addressType": "IPv4",
            "endpoints": endpoints,
            "ports": [{"name": "mariadb", "port": PORT, "protocol": "TCP"}],
        }
        labels = {"kubernetes.io/service-name": name}
        if self._desk.store.find(SLICES, names.namespace, name) is None:
            meta = {"name": name, "namespace": names.namespace, "labels": labels}
            self._desk.ensure(SLICES, {"metadata": meta, **content})
        else:
            self._desk.store.modify(SLICES, names.namespace, name, lambda item: item.update(content))

    def _set_updated_condition(self, status: Object, stateful_set_status: Object) -> None:
        """Set the Updated condition according to whether all pods run the StatefulSet's latest revision."""
        try:
            pods = self._desk.pods()
        except ValueError:
            return
        revision = stateful_set_status.get("updateRevision")
        pod_revisions = [pod["metadata"]["labels"].get("controller-revision-hash") for pod in pods]
        if pods and revision and set(pod_revisions) == {revision}:
            conditions.set_condition(status, "Updated", "True", "Updated", "Updated")
        elif condition({"status": status}, "Updated") == "True":
            conditions.set_condition(status, "Updated", "False", "PendingUpdate", "Pending update")
