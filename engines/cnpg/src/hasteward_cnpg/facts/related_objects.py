"""Other objects that affect a cluster's databases, and GitOps tools that manage the Cluster object."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from hasteward_cnpg.facts.objects import mapping, name_of

Body = Mapping[str, Any]

_ARGO_ANNOTATION = "argocd.argoproj.io/tracking-id"
_ARGO_LABEL = "argocd.argoproj.io/instance"
_FLUX = {
    "kustomize.toolkit.fluxcd.io": "Kustomization",
    "helm.toolkit.fluxcd.io": "HelmRelease",
}


@dataclass(frozen=True, slots=True)
class RelatedObject:
    """An object that refers to a cluster: a Pooler, Database, Publication or Subscription.

    `target` is its name in the server (empty for a Pooler), `database` the database that it is in. `wanted`
    is False if it declares that the target must not exist.
    """

    name: str
    target: str
    database: str
    wanted: bool


@dataclass(frozen=True, slots=True)
class RelatedObjects:
    """The objects that refer to a cluster.

    `source` is the cluster that a replica cluster follows, else None. `keepers` are the GitOps objects that
    manage the Cluster object and revert changes to it.
    """

    poolers: tuple[RelatedObject, ...] = ()
    databases: tuple[RelatedObject, ...] = ()
    publications: tuple[RelatedObject, ...] = ()
    subscriptions: tuple[RelatedObject, ...] = ()
    source: str | None = None
    keepers: tuple[str, ...] = ()


def parse_declared(bodies: Iterable[Body], cluster: str) -> tuple[RelatedObject, ...]:
    """Parse the Poolers, Databases, Publications or Subscriptions that refer to `cluster`, sorted by name."""
    related = []
    for body in bodies:
        spec = mapping(body.get("spec"))
        if mapping(spec.get("cluster")).get("name") != cluster:
            continue
        target = str(spec.get("name") or "")
        related.append(
            RelatedObject(
                name=name_of(body),
                target=target,
                database=str(spec.get("dbname") or target),
                wanted=spec.get("ensure") != "absent",
            )
        )
    return tuple(sorted(related, key=lambda item: item.name))


def gitops_managers(body: Body) -> tuple[str, ...]:
    """Name the Argo CD and Flux objects that manage `body`, and would therefore revert changes to it."""
    metadata = mapping(body.get("metadata"))
    labels = mapping(metadata.get("labels"))
    annotations = mapping(metadata.get("annotations"))
    managers = []
    tracking_id = str(annotations.get(_ARGO_ANNOTATION) or "")
    application = tracking_id.partition(":")[0] or labels.get(_ARGO_LABEL)
    if application:
        managers.append(f"Argo CD application {application}")
    for prefix, kind in _FLUX.items():
        if name := labels.get(f"{prefix}/name"):
            namespace = labels.get(f"{prefix}/namespace")
            full_name = f"{namespace}/{name}" if namespace else name
            managers.append(f"Flux {kind} {full_name}")
    return tuple(managers)
