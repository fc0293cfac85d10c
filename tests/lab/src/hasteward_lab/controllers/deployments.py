"""Deployments with rolling updates. Pods are created directly, without ReplicaSets."""

from __future__ import annotations

import copy
import hashlib
import json
from typing import Any

from hasteward_lab.api import automount
from hasteward_lab.api.resources import DEPLOYMENTS, PODS
from hasteward_lab.api.store import generated
from hasteward_lab.controllers.base import Controller, owned_by, reference
from hasteward_lab.kubelet.status import is_ready

Object = dict[str, Any]

_HASH_LABEL = "pod-template-hash"


class Deployments(Controller):
    """The deployment controller."""

    watches = (DEPLOYMENTS, PODS)

    def reconcile(self) -> None:
        """Reconcile every Deployment."""
        for item in self.store.listing(DEPLOYMENTS):
            if "deletionTimestamp" not in item["metadata"]:
                self._reconcile_deployment(item)

    def _reconcile_deployment(self, deployment: Object) -> None:
        """Create missing pods, delete terminated, surplus and replaced pods, and write the status."""
        meta, spec = deployment["metadata"], deployment["spec"]
        template = json.dumps(spec["template"], sort_keys=True).encode()
        revision = hashlib.sha256(template).hexdigest()[:10]
        pods = [
            pod
            for pod in self.store.listing(PODS, meta["namespace"])
            if owned_by(pod, deployment) and "deletionTimestamp" not in pod["metadata"]
        ]
        terminated = [pod for pod in pods if pod.get("status", {}).get("phase") in {"Succeeded", "Failed"}]
        updated = [
            pod
            for pod in pods
            if pod["metadata"]["labels"][_HASH_LABEL] == revision and pod not in terminated
        ]
        replicas = spec.get("replicas", 1)
        for _ in range(replicas - len(updated)):
            self._create_replica(deployment, revision)
        # Delete an old pod once a new one is ready to replace it.
        old = [pod for pod in pods if pod not in updated and pod not in terminated]
        ready = sum(map(is_ready, updated))
        replaced = old[: max(0, len(old) + ready - replicas)]
        surplus = updated[replicas:]
        for pod in terminated + surplus + replaced:
            self.store.delete(PODS, meta["namespace"], pod["metadata"]["name"])
        self._write_status(deployment, total=len(pods), updated=len(updated), ready=sum(map(is_ready, pods)))

    def _create_replica(self, deployment: Object, revision: str) -> None:
        """Create a pod from the Deployment's template, labelled with the template's hash `revision`."""
        meta, template = deployment["metadata"], deployment["spec"]["template"]
        template_meta = template.get("metadata", {})
        pod_meta: Object = {
            "name": f"{meta['name']}-{revision}-{generated()}",
            "namespace": meta["namespace"],
            "labels": {**(template_meta.get("labels") or {}), _HASH_LABEL: revision},
            "annotations": dict(template_meta.get("annotations") or {}),
            "ownerReferences": reference(deployment),
        }
        pod = {"metadata": pod_meta, "spec": copy.deepcopy(template["spec"])}
        self.store.create(PODS, automount.mounted(self.store, pod))

    def _write_status(self, deployment: Object, total: int, updated: int, ready: int) -> None:
        meta, wanted = deployment["metadata"], deployment["spec"].get("replicas", 1)
        available = "True" if ready >= wanted else "False"
        status = {
            "observedGeneration": meta.get("generation", 1),
            "replicas": total,
            "updatedReplicas": updated,
            "readyReplicas": ready,
            "availableReplicas": ready,
            "unavailableReplicas": max(0, wanted - ready),
            "conditions": [{"type": "Available", "status": available, "reason": "MinimumReplicas"}],
        }
        if deployment.get("status") != status:
            self.store.modify(
                DEPLOYMENTS, meta["namespace"], meta["name"], lambda stored: stored.update(status=status)
            )
