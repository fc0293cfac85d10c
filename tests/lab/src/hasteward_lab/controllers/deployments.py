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

_HASH = "pod-template-hash"


class Deployments(Controller):
    """The deployment controller."""

    watches = (DEPLOYMENTS, PODS)

    def reconcile(self) -> None:
        """Reconcile every Deployment."""
        for item in self.store.listing(DEPLOYMENTS):
            if "deletionTimestamp" not in item["metadata"]:
                self._advance(item)

    def _advance(self, item: Object) -> None:
        meta, spec = item["metadata"], item["spec"]
        template = json.dumps(spec["template"], sort_keys=True).encode()
        revision = hashlib.sha256(template).hexdigest()[:10]
        pods = [
            pod
            for pod in self.store.listing(PODS, meta["namespace"])
            if owned_by(pod, item) and "deletionTimestamp" not in pod["metadata"]
        ]
        over = [pod for pod in pods if pod.get("status", {}).get("phase") in {"Succeeded", "Failed"}]
        fresh = [pod for pod in pods if pod["metadata"]["labels"][_HASH] == revision and pod not in over]
        wanted = spec.get("replicas", 1)
        for _ in range(wanted - len(fresh)):
            self._start(item, revision)
        # Delete an old pod once a new one is ready to replace it.
        old = [pod for pod in pods if pod not in fresh and pod not in over]
        ready = sum(map(is_ready, fresh))
        for pod in [*over, *fresh[wanted:], *old[: max(0, len(old) + ready - wanted)]]:
            self.store.delete(PODS, meta["namespace"], pod["metadata"]["name"])
        self._publish(item, len(pods), len(fresh), sum(map(is_ready, pods)))

    def _start(self, item: Object, revision: str) -> None:
        meta, template = item["metadata"], item["spec"]["template"]
        told = template.get("metadata", {})
        pod_meta: Object = {
            "name": f"{meta['name']}-{revision}-{generated()}",
            "namespace": meta["namespace"],
            "labels": {**(told.get("labels") or {}), _HASH: revision},
            "annotations": dict(told.get("annotations") or {}),
            "ownerReferences": reference(item),
        }
        pod = {"metadata": pod_meta, "spec": copy.deepcopy(template["spec"])}
        self.store.create(PODS, automount.mounted(self.store, pod))

    def _publish(self, item: Object, there: int, fresh: int, ready: int) -> None:
        meta, wanted = item["metadata"], item["spec"].get("replicas", 1)
        available = "True" if ready >= wanted else "False"
        told = {
            "observedGeneration": meta.get("generation", 1),
            "replicas": there,
            "updatedReplicas": fresh,
            "readyReplicas": ready,
            "availableReplicas": ready,
            "unavailableReplicas": max(0, wanted - ready),
            "conditions": [{"type": "Available", "status": available, "reason": "MinimumReplicas"}],
        }
        if item.get("status") != told:
            self.store.modify(
                DEPLOYMENTS, meta["namespace"], meta["name"], lambda found: found.update(status=told)
            )
