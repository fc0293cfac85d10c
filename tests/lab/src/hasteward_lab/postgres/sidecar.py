"""The sidecar of the Barman Cloud plugin 0.15 in a Cluster that recovers from an ObjectStore.

It is only an entry in the pod's spec, and runs nothing. The plugin stops adding it once the Cluster has a
primary, so the operator finds the first pod outdated, and recreates it.
"""

from __future__ import annotations

from typing import Any

Object = dict[str, Any]

_NAME = "plugin-barman-cloud"


def containers(cluster: Object) -> list[Object]:
    """Return the init containers that the plugin would add to a new pod."""
    spec = cluster["spec"]
    recovers = any("plugin" in source for source in spec.get("externalClusters", []))
    if not recovers:
        return []
    if cluster.get("status", {}).get("currentPrimary") and not spec.get("plugins"):
        return []
    return [{"name": _NAME, "image": "plugin-barman-cloud-sidecar:v0.15.0", "restartPolicy": "Always"}]


def is_outdated(cluster: Object, pod: Object) -> bool:
    """Whether the operator recreates the pod to drop its sidecar."""
    if (cluster["metadata"].get("annotations") or {}).get("cnpg.io/reconcilePodSpec") == "disabled":
        return False
    names = [container["name"] for container in pod.get("spec", {}).get("initContainers", [])]
    return _NAME in names and not containers(cluster)
