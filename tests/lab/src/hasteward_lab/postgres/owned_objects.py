"""What a Cluster owns besides instances and secrets: services, an account with its role, budgets."""

from __future__ import annotations

from typing import Any

from hasteward_lab.postgres.objects import Maker

Object = dict[str, Any]

_RBAC = "rbac.authorization.k8s.io"


def meta(maker: Maker, name: str = "") -> Object:
    """Build the metadata of an owned object, which is named after the cluster by default."""
    return {
        "name": name or maker.name,
        "namespace": maker.namespace,
        "labels": {"cnpg.io/cluster": maker.name},
        "ownerReferences": maker.owner(block=False),
    }


def services(maker: Maker) -> list[Object]:
    """Build the Services `-rw` (the primary), `-ro` (the replicas) and `-r` (all instances)."""
    own = {"cnpg.io/cluster": maker.name}
    selectors = {
        "rw": {**own, "cnpg.io/instanceRole": "primary"},
        "ro": {**own, "cnpg.io/instanceRole": "replica"},
        "r": {**own, "cnpg.io/podRole": "instance"},
    }
    ports = [{"name": "postgres", "port": 5432, "targetPort": 5432, "protocol": "TCP"}]
    return [
        {
            "metadata": meta(maker, f"{maker.name}-{suffix}"),
            "spec": {"type": "ClusterIP", "selector": selector, "ports": ports},
        }
        for suffix, selector in selectors.items()
    ]


def account(maker: Maker) -> Object:
    """Build the ServiceAccount of the instances."""
    return {"metadata": meta(maker)}


def role(maker: Maker) -> Object:
    """Build the Role that lets an instance manager watch its Cluster, write the status and read Secrets."""
    name = maker.name
    secrets = [f"{name}-{suffix}" for suffix in ("app", "ca", "replication", "server", "superuser")]
    group = "postgresql.cnpg.io"
    rules = [
        _rule("", "configmaps", "get watch", ["cnpg-default-monitoring"]),
        _rule("", "secrets", "get watch", secrets),
        _rule(group, "clusters", "get list watch", [name]),
        _rule(group, "clusters/status", "get patch update watch", [name]),
        _rule(group, "backups", "delete get list patch update watch"),
        _rule(group, "backups/status", "get patch update"),
        _rule("", "events", "create patch"),
        _rule(group, "failoverquorums/status", "get patch update watch", [name]),
        _rule("coordination.k8s.io", "leases", "create get list patch update watch"),
    ]
    return {"metadata": meta(maker), "rules": rules}


def _rule(group: str, resource: str, verbs: str, names: list[str] | None = None) -> Object:
    rule: Object = {"apiGroups": [group], "resources": [resource], "verbs": verbs.split()}
    return {**rule, "resourceNames": names} if names else rule


def binding(maker: Maker) -> Object:
    """Build the RoleBinding of the instances' ServiceAccount."""
    subject = {"kind": "ServiceAccount", "name": maker.name, "namespace": maker.namespace}
    reference = {"apiGroup": _RBAC, "kind": "Role", "name": maker.name}
    return {"metadata": meta(maker), "subjects": [subject], "roleRef": reference}


def budgets(maker: Maker) -> list[Object]:
    """Build the PodDisruptionBudgets for the primary and, with three or more instances, for the replicas.

    There are none if they are disabled, or if a single instance is in a node maintenance window.
    """
    spec = maker.cluster["spec"]
    members = int(spec["instances"])
    window = spec.get("nodeMaintenanceWindow") or {}
    is_single_in_maintenance = window.get("inProgress") and window.get("reusePVC", True) and members == 1
    if not spec.get("enablePDB", True) or is_single_in_maintenance:
        return []
    primary_budget = _budget(maker, f"{maker.name}-primary", 1, "primary")
    if members > 2:
        return [_budget(maker, maker.name, members - 2, "replica"), primary_budget]
    return [primary_budget]


def quorum(maker: Maker) -> list[Object]:
    """Return a list with the FailoverQuorum object, or [] if quorum failover is off."""
    synchronous = maker.cluster["spec"].get("postgresql", {}).get("synchronous") or {}
    return [{"metadata": meta(maker)}] if synchronous.get("failoverQuorum") else []


def _budget(maker: Maker, name: str, min_available: int, instance_role: str) -> Object:
    labels = {"cnpg.io/cluster": maker.name, "cnpg.io/instanceRole": instance_role}
    spec = {"minAvailable": min_available, "selector": {"matchLabels": labels}}
    return {"metadata": meta(maker, name), "spec": spec}
