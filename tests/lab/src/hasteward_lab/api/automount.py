"""The projected service account volume of a pod: token, CA certificate and namespace."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.resources import ACCOUNTS
from hasteward_lab.api.store import generated

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store

Object = dict[str, Any]

FOLDER = "/var/run/secrets/kubernetes.io/serviceaccount"
AUTHORITY = "kube-root-ca.crt"


def mounted(store: Store, pod: Object) -> Object:
    """Return a copy of the pod with the service account volume, unless automounting is disabled.

    Raises 403 if the account does not exist.
    """
    meta, spec = pod["metadata"], pod["spec"]
    name = spec.get("serviceAccountName") or "default"
    account = store.find(ACCOUNTS, meta["namespace"], name)
    if account is None and name != "default":
        address = f"{meta['namespace']}/{name}"
        reason = f'error looking up service account {address}: serviceaccount "{name}" not found'
        raise ApiError(403, f'pods "{meta.get("name", "")}" is forbidden: {reason}', details={"kind": "pods"})
    automount = spec.get("automountServiceAccountToken")
    if automount is None and account:
        automount = account.get("automountServiceAccountToken")
    if automount is False:
        return pod
    volume = f"kube-api-access-{generated()}"
    mount = {"name": volume, "readOnly": True, "mountPath": FOLDER}
    container_lists = {
        kind: [_with_token_mount(container, mount) for container in spec[kind]]
        for kind in ("containers", "initContainers")
        if kind in spec
    }
    volumes = [*(spec.get("volumes") or []), {"name": volume, "projected": sources()}]
    return {**pod, "spec": {**spec, **container_lists, "volumes": volumes}}


def _with_token_mount(container: Object, mount: Object) -> Object:
    """Return the container with the token mount added, unless it already mounts something at that path."""
    mounts = container.get("volumeMounts") or []
    if any(existing["mountPath"] == FOLDER for existing in mounts):
        return container
    return {**container, "volumeMounts": [*mounts, mount]}


def sources() -> Object:
    """Return the `projected` source of the service account volume."""
    namespace = {"apiVersion": "v1", "fieldPath": "metadata.namespace"}
    return {
        "defaultMode": 420,
        "sources": [
            {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
            {"configMap": {"name": AUTHORITY, "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
            {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": namespace}]}},
        ],
    }
