"""The default roles of a new cluster, and this project's roles from `deploy/rbac`."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import yaml

from hasteward_lab.api.auth.rbac import EVERY_PATH, EVERYTHING, MASTERS
from hasteward_lab.api.automount import AUTHORITY
from hasteward_lab.api.resources import (
    ACCOUNTS,
    CLUSTER_ROLE_BINDINGS,
    CLUSTER_ROLES,
    CONFIG_MAPS,
    ENDPOINTS,
    NAMESPACES,
    ROLE_BINDINGS,
    ROLES,
    SERVICES,
    Resource,
)
from hasteward_lab.api.store import Store
from hasteward_lab.kubelet.network import GATEWAY
from hasteward_lab.state import LabError

Object = dict[str, Any]

ENV = "HASTEWARD_LAB_RBAC"
_KUSTOMIZATIONS = ("kustomization.yaml", "namespace/kustomization.yaml")
_GROUP = "rbac.authorization.k8s.io"
_DISCOVERY_PATHS = ("/api", "/api/*", "/apis", "/apis/*", "/healthz", "/livez", "/openapi", "/openapi/*")
_PUBLIC_PATHS = ("/healthz", "/livez", "/readyz", "/version", "/version/")
_SELF_REVIEWS = (
    ("authorization.k8s.io", ["selfsubjectaccessreviews", "selfsubjectrulesreviews"]),
    ("authentication.k8s.io", ["selfsubjectreviews"]),
)
_DELEGATED_REVIEWS = (
    ("authentication.k8s.io", "tokenreviews"),
    ("authorization.k8s.io", "subjectaccessreviews"),
)
_AUTHENTICATED = ("system:authenticated",)

#: The default ClusterRoles by name: their rules, and the groups that they are bound to.
_DEFAULT_ROLES: dict[str, tuple[list[Object], tuple[str, ...]]] = {
    "cluster-admin": ([EVERYTHING, EVERY_PATH], (MASTERS,)),
    "system:discovery": (
        [{"nonResourceURLs": [*_DISCOVERY_PATHS, "/readyz", "/version", "/version/"], "verbs": ["get"]}],
        _AUTHENTICATED,
    ),
    "system:basic-user": (
        [{"apiGroups": [group], "resources": names, "verbs": ["create"]} for group, names in _SELF_REVIEWS],
        _AUTHENTICATED,
    ),
    "system:auth-delegator": (
        [
            {"apiGroups": [group], "resources": [name], "verbs": ["create"]}
            for group, name in _DELEGATED_REVIEWS
        ],
        (),
    ),
    "system:public-info-viewer": (
        [{"nonResourceURLs": list(_PUBLIC_PATHS), "verbs": ["get"]}],
        (*_AUTHENTICATED, "system:unauthenticated"),
    ),
}


def manifests() -> Path:
    """Locate `deploy/rbac`: from the environment, or else in this checkout."""
    configured = os.environ.get(ENV)
    if configured:
        return Path(configured)
    for parent in Path(__file__).resolve().parents:
        if (parent / "deploy/rbac/kustomization.yaml").exists():
            return parent / "deploy/rbac"
    raise LabError(f"the lab reads its roles from deploy/rbac of a checkout; {ENV} names another folder")


def shipped(folder: Path, namespace: str, names: Iterable[str] = _KUSTOMIZATIONS) -> Iterator[Object]:
    """Yield every object of the folder's kustomizations, placed in `namespace` as kustomize would do."""
    for name in names:
        path = folder / name
        for file_name in yaml.safe_load(path.read_text(encoding="utf-8"))["resources"]:
            for item in yaml.safe_load_all((path.parent / file_name).read_text(encoding="utf-8")):
                yield _in_namespace(item, namespace)


def _in_namespace(item: Object, namespace: str) -> Object:
    """Return the object with its namespace set, also for subjects that lack one. ClusterRoles have none."""
    if item["kind"] == "ClusterRole":
        return item
    placed = {**item, "metadata": {**item["metadata"], "namespace": namespace}}
    if "subjects" in item:
        placed["subjects"] = [{"namespace": namespace, **subject} for subject in item["subjects"]]
    return placed


KINDS: dict[str, Resource] = {
    "Role": ROLES,
    "ClusterRole": CLUSTER_ROLES,
    "ServiceAccount": ACCOUNTS,
    "RoleBinding": ROLE_BINDINGS,
}


def _create_api_service(store: Store) -> None:
    """Create the Service `kubernetes`, through which pods reach the API."""
    meta: Object = {"name": "kubernetes", "namespace": "default"}
    meta["labels"] = {"component": "apiserver", "provider": "kubernetes"}
    ports = [{"name": "https", "port": 443, "protocol": "TCP"}]
    service_ports = [{**ports[0], "targetPort": 443}]
    spec = {"type": "ClusterIP", "clusterIP": GATEWAY, "ports": service_ports, "sessionAffinity": "None"}
    store.create(SERVICES, {"metadata": meta, "spec": spec})
    store.create(ENDPOINTS, {"metadata": meta, "subsets": [{"addresses": [{"ip": GATEWAY}], "ports": ports}]})


def install(store: Store, namespace: str, authority: str) -> None:
    """Install the default roles and ours, bound in `namespace`, into a new store.

    Also creates what pods need to reach the API: the CA certificate in every namespace and the Service
    `kubernetes`.
    """
    for name in ("default", "kube-system", namespace):
        if not store.find(NAMESPACES, "", name):
            labels = {"kubernetes.io/metadata.name": name}
            namespace_object: Object = {
                "metadata": {"name": name, "labels": labels},
                "status": {"phase": "Active"},
            }
            store.create(
                NAMESPACES, {**namespace_object, "spec": {"finalizers": ["kubernetes"]}}, status=True
            )
        store.create(ACCOUNTS, {"metadata": {"name": "default", "namespace": name}})
        ca_metadata = {"name": AUTHORITY, "namespace": name}
        store.create(CONFIG_MAPS, {"metadata": ca_metadata, "data": {"ca.crt": authority}})
    _create_api_service(store)
    bootstrap_labels = {"kubernetes.io/bootstrapping": "rbac-defaults"}
    for name, (rules, groups) in _DEFAULT_ROLES.items():
        meta = {"metadata": {"name": name, "labels": bootstrap_labels}}
        store.create(CLUSTER_ROLES, {**meta, "rules": rules})
        if not groups:
            continue
        subjects = [{"kind": "Group", "apiGroup": _GROUP, "name": group} for group in groups]
        reference = {"apiGroup": _GROUP, "kind": "ClusterRole", "name": name}
        store.create(CLUSTER_ROLE_BINDINGS, {**meta, "subjects": subjects, "roleRef": reference})
    for item in shipped(manifests(), namespace):
        store.create(KINDS[item["kind"]], item)
