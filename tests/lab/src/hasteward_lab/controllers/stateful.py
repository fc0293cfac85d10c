"""StatefulSets: numbered pods with their own PVCs, managed in order or in parallel."""

from __future__ import annotations

import copy
import hashlib
import json
from datetime import UTC, datetime, timedelta
from typing import Any

from hasteward_lab.api import admission
from hasteward_lab.api.resources import CLAIMS, PODS, QUOTAS, STATEFUL_SETS
from hasteward_lab.controllers.base import Controller, owned_by, reference
from hasteward_lab.kubelet.status import is_ready

Object = dict[str, Any]

_ENDED = {"Succeeded", "Failed"}


class StatefulSets(Controller):
    """The statefulset controller."""

    # The real controller retries a refused pod after a back-off; here a change of the quota stands for that.
    watches = (STATEFUL_SETS, PODS, QUOTAS)

    def reconcile(self) -> None:
        """Reconcile every StatefulSet."""
        for item in self.store.listing(STATEFUL_SETS):
            if "deletionTimestamp" not in item["metadata"]:
                self._reconcile_set(item)

    def _reconcile_set(self, stateful_set: Object) -> None:
        """Take a StatefulSet's next step: create missing pods, then scale down, then roll out an update."""
        meta, spec = stateful_set["metadata"], stateful_set["spec"]
        first = spec.get("ordinals", {}).get("start", 0)
        ordinals = list(range(first, first + spec.get("replicas", 1)))
        self._adopt(stateful_set)
        pods = {
            _ordinal(pod): pod
            for pod in self.store.listing(PODS, meta["namespace"])
            if owned_by(pod, stateful_set)
        }
        revision = _revision(stateful_set)
        parallel = spec.get("podManagementPolicy") == "Parallel"
        settled = self._create_missing_pods(stateful_set, ordinals, pods, revision, parallel=parallel)
        surplus = sorted((number for number in pods if number not in ordinals), reverse=True)
        if surplus and (parallel or settled):
            to_delete = surplus if parallel else surplus[:1]
            for number in to_delete:
                self._delete_pod(pods[number])
        elif settled and not surplus:
            self._roll_one_pod(stateful_set, ordinals, pods, revision)
        self._delete_scaled_claims(stateful_set, ordinals, pods)
        self._write_status(stateful_set, pods, revision)

    def _adopt(self, stateful_set: Object) -> None:
        """Adopt matching pods that have no controller, as left by `--cascade=orphan`."""
        meta = stateful_set["metadata"]
        selector = stateful_set["spec"].get("selector", {}).get("matchLabels") or {}
        for pod in self.store.listing(PODS, meta["namespace"]):
            pod_meta = pod["metadata"]
            stem, _, number = pod_meta["name"].rpartition("-")
            fits = stem == meta["name"] and number.isdigit() and "deletionTimestamp" not in pod_meta
            controlled = any(owner.get("controller") for owner in pod_meta.get("ownerReferences") or ())
            if fits and not controlled and selector.items() <= (pod_meta.get("labels") or {}).items():
                self.store.modify(
                    PODS, meta["namespace"], pod_meta["name"], lambda stored: _add_owner(stored, stateful_set)
                )

    def _delete_scaled_claims(self, item: Object, ordinals: list[int], pods: dict[int, Object]) -> None:
        """Delete the PVCs of scaled-down pods if the retention policy says so."""
        policy = item["spec"].get("persistentVolumeClaimRetentionPolicy") or {}
        if policy.get("whenScaled") != "Delete":
            return
        meta = item["metadata"]
        stems = [f"{row['metadata']['name']}-{meta['name']}-" for row in item["spec"]["volumeClaimTemplates"]]
        for claim in self.store.listing(CLAIMS, meta["namespace"]):
            name = claim["metadata"]["name"]
            number = name.rsplit("-", 1)[-1]
            stem = name.removesuffix(number)
            belongs_to_set = stem in stems and number.isdigit()
            if belongs_to_set and int(number) not in ordinals and int(number) not in pods:
                self.store.delete(CLAIMS, meta["namespace"], name)

    def _create_missing_pods(
        self,
        stateful_set: Object,
        ordinals: list[int],
        pods: dict[int, Object],
        revision: str,
        *,
        parallel: bool,
    ) -> bool:
        """Create missing pods, and return whether all pods were already in place.

        Unless `parallel`, this stops and returns False at the first pod that is not available. The pods after
        it are then neither created nor replaced, and get no missing PVC.
        """
        for number in ordinals:
            pod = pods.get(number)
            if pod is None:
                self._create_replica(stateful_set, number, revision)
            elif _phase(pod) in _ENDED:
                self._delete_pod(pod)
            elif _phase(pod) == "Pending" and "deletionTimestamp" not in pod["metadata"]:
                for template in stateful_set["spec"].get("volumeClaimTemplates") or []:
                    claim = f"{template['metadata']['name']}-{pod['metadata']['name']}"
                    self._ensure_pvc(stateful_set, template, claim)
            if not parallel and (pod is None or not _is_available(stateful_set, pod)):
                return False
        has_ended_pod = any(_phase(pod) in _ENDED for pod in pods.values())
        return all(number in pods for number in ordinals) and not has_ended_pod

    def _roll_one_pod(
        self, stateful_set: Object, ordinals: list[int], pods: dict[int, Object], revision: str
    ) -> None:
        """Replace one pod of an older revision, the highest number first."""
        strategy = stateful_set["spec"].get("updateStrategy", {})
        if strategy.get("type") == "OnDelete" or not all(is_ready(pod) for pod in pods.values()):
            return
        partition = strategy.get("rollingUpdate", {}).get("partition", 0)
        for number in reversed(ordinals):
            labels = pods[number]["metadata"].get("labels", {})
            if number >= partition and labels.get("controller-revision-hash") != revision:
                self._delete_pod(pods[number])
                return

    def _delete_pod(self, pod: Object) -> None:
        meta = pod["metadata"]
        if "deletionTimestamp" not in meta:
            self.store.delete(PODS, meta["namespace"], meta["name"])

    def _create_replica(self, stateful_set: Object, ordinal: int, revision: str) -> None:
        """Create the pod with this ordinal, and its PVCs if they do not exist."""
        meta, spec = stateful_set["metadata"], stateful_set["spec"]
        name = f"{meta['name']}-{ordinal}"
        pod_spec = copy.deepcopy(spec["template"].get("spec", {}))
        for template in spec.get("volumeClaimTemplates") or []:
            volume_name = template["metadata"]["name"]
            claim = f"{volume_name}-{name}"
            if not self._ensure_pvc(stateful_set, template, claim):
                return
            volumes = [volume for volume in pod_spec.get("volumes", []) if volume["name"] != volume_name]
            pod_spec["volumes"] = [
                *volumes,
                {"name": volume_name, "persistentVolumeClaim": {"claimName": claim}},
            ]
        labels = {
            **(spec["template"].get("metadata", {}).get("labels") or {}),
            "statefulset.kubernetes.io/pod-name": name,
            "apps.kubernetes.io/pod-index": str(ordinal),
            "controller-revision-hash": revision,
        }
        pod_spec |= {"hostname": name, "subdomain": spec.get("serviceName", "")}
        pod_meta = {"name": name, "namespace": meta["namespace"], "labels": labels}
        annotations = spec["template"].get("metadata", {}).get("annotations") or {}
        pod_meta |= {"annotations": dict(annotations), "ownerReferences": reference(stateful_set)}
        self.create_pod(stateful_set, {"metadata": pod_meta, "spec": pod_spec}, "statefulset-controller")

    def _ensure_pvc(self, stateful_set: Object, template: Object, name: str) -> bool:
        """Create a PVC from a volumeClaimTemplate, unless it exists. Return False if that is forbidden."""
        namespace = stateful_set["metadata"]["namespace"]
        if self.store.find(CLAIMS, namespace, name):
            return True
        labels = {
            **(template["metadata"].get("labels") or {}),
            **(stateful_set["spec"].get("selector", {}).get("matchLabels") or {}),
        }
        meta: Object = {"name": name, "namespace": namespace, "labels": labels}
        policy = stateful_set["spec"].get("persistentVolumeClaimRetentionPolicy") or {}
        if policy.get("whenDeleted") == "Delete":
            meta["ownerReferences"] = reference(stateful_set)
        claim = {"metadata": meta, "spec": copy.deepcopy(template["spec"])}
        return self.create_for(
            stateful_set, CLAIMS, admission.defaulted(CLAIMS, claim), "statefulset-controller"
        )

    def _write_status(self, stateful_set: Object, pods: dict[int, Object], revision: str) -> None:
        """Write a StatefulSet's status. `revision` becomes the current revision once all pods have it."""
        meta = stateful_set["metadata"]
        ready = [pod for pod in pods.values() if is_ready(pod)]
        updated = [
            p for p in pods.values() if p["metadata"]["labels"].get("controller-revision-hash") == revision
        ]

        def change(stored: Object) -> None:
            status = stored.setdefault("status", {})
            status.update(
                {
                    "observedGeneration": stored["metadata"].get("generation", 1),
                    "replicas": len(pods),
                    "readyReplicas": len(ready),
                    "availableReplicas": len(ready),
                    "updatedReplicas": len(updated),
                    "updateRevision": revision,
                    "collisionCount": 0,
                }
            )
            if len(updated) == len(pods):
                status["currentRevision"] = revision
            current = status.setdefault("currentRevision", revision)
            labels = [pod["metadata"]["labels"].get("controller-revision-hash") for pod in pods.values()]
            status["currentReplicas"] = labels.count(current)

        self.store.modify(STATEFUL_SETS, meta["namespace"], meta["name"], change)


def _phase(pod: Object) -> str:
    return str(pod.get("status", {}).get("phase", "Pending"))


def _is_available(stateful_set: Object, pod: Object) -> bool:
    """Return whether a pod runs, is not being deleted, and has been ready for `minReadySeconds`."""
    if _phase(pod) != "Running" or not is_ready(pod) or "deletionTimestamp" in pod["metadata"]:
        return False
    seconds = stateful_set["spec"].get("minReadySeconds") or 0
    if not seconds:
        return True
    ready = next(condition for condition in pod["status"]["conditions"] if condition["type"] == "Ready")
    return datetime.now(UTC) - datetime.fromisoformat(ready["lastTransitionTime"]) >= timedelta(
        seconds=seconds
    )


def _add_owner(pod: Object, owner: Object) -> None:
    others = pod["metadata"].get("ownerReferences") or []
    pod["metadata"]["ownerReferences"] = [*others, *reference(owner)]


def _ordinal(pod: Object) -> int:
    return int(pod["metadata"]["name"].rsplit("-", 1)[1])


def _revision(item: Object) -> str:
    """Return the revision name of a StatefulSet's pod template.

    The template is hashed after defaulting, because the lab's operators bypass the API's defaults.
    """
    full = admission.defaulted(STATEFUL_SETS, copy.deepcopy(item))
    content = json.dumps(full["spec"]["template"], sort_keys=True).encode()
    return f"{item['metadata']['name']}-{hashlib.sha256(content).hexdigest()[:10]}"
