"""Decide which cluster and repository a DatabaseBackup or DatabaseRestore may use.

It may use a cluster of its namespace, and backups that belong to this namespace or were offered to it. The
run has privileges in all namespaces, so this is the boundary between tenants. The run itself only accepts
snapshots of the source that is named here, even if they are given by id.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.domain.units import some_of
from hasteward.ports.discovery import FoundCluster
from hasteward_operator.objects.models import DatabaseBackupSpec, DatabaseRestoreSpec, Spec
from hasteward_operator.policies.rules import PREFIX, ClusterPolicy, Method, Mode

CONSENT = f"{PREFIX}restore-to"


class KnownClusters(Protocol):
    """The clusters that the operator knows."""

    #: the clusters whose policy belongs to another operator
    foreign: set[ClusterRef]
    #: by engine, why its clusters cannot be listed
    unlisted: dict[str, str]

    def of(self, namespace: str) -> Mapping[ClusterRef, FoundCluster]:
        """Return all clusters of a namespace, with or without a policy."""

    def policy(self, cluster: ClusterRef) -> ClusterPolicy | None:
        """Return the policy of a cluster, if it has one."""


@dataclass(frozen=True, slots=True)
class AuthorizedTarget:
    """What the run works on. `repository` is "" for an undo, and for a backup by the database's operator."""

    cluster: ClusterRef
    repository: str = ""


@dataclass(frozen=True, slots=True)
class ObjectObstacle:
    """Why an object waits. `reason` is one word in CamelCase."""

    reason: str
    message: str


FOREIGN = ObjectObstacle("Foreign", "another operator carries it out")


def authorize(
    spec: DatabaseBackupSpec | DatabaseRestoreSpec, namespace: str, known: KnownClusters
) -> AuthorizedTarget | ObjectObstacle:
    """Return the cluster and repository that a DatabaseBackup or DatabaseRestore may use, or why it waits.

    `namespace` is the object's own. The run has privileges in all namespaces, so this check keeps tenants
    apart. A native backup and an undo need no repository.
    """
    cluster = _find_cluster(spec, namespace, known)
    if isinstance(cluster, ObjectObstacle):
        return cluster
    if cluster in known.foreign:
        return FOREIGN
    policy = known.policy(cluster)
    if policy and policy.mode is Mode.DISABLED:
        return ObjectObstacle("Disabled", f"the mode of {cluster} is disabled")
    if isinstance(spec, DatabaseBackupSpec):
        if policy and policy.method is Method.NATIVE and not spec.repository:
            return AuthorizedTarget(cluster)
        return _choose_repository(cluster, spec.repository, policy.repositories if policy else ())
    return AuthorizedTarget(cluster) if spec.undo else _authorize_restore(spec, cluster, known)


def _authorize_restore(
    spec: DatabaseRestoreSpec, cluster: ClusterRef, known: KnownClusters
) -> AuthorizedTarget | ObjectObstacle:
    """Return the repository from which a restore into `cluster` may read, or why it must wait.

    A source in another namespace must consent, so that no tenant can read another tenant's backups.
    """
    namespace = cluster.namespace
    source = _source_cluster(spec, cluster)
    # a target without a policy is restored by the operator that manages the source
    if source in known.foreign and not known.policy(cluster):
        return FOREIGN
    if source is None or (source.namespace != namespace and not _has_consented(source, namespace, known)):
        # One text for both cases, so that a tenant cannot find out which clusters exist elsewhere.
        text = f"{spec.from_cluster} does not exist, or its annotation {CONSENT} does not name {namespace}"
        return ObjectObstacle("NoConsent", text)
    if spec.original_is_gone and source.namespace != namespace:
        # A source that consents still exists, and has not consented to its jobs and passwords being used.
        return ObjectObstacle("NoConsent", f"{spec.from_cluster} still exists, so omit originalIsGone")
    allowed: tuple[str, ...] = ()
    for policy in (known.policy(source), known.policy(cluster)):
        if policy:
            allowed += (*policy.repositories, *policy.copy_to)
    return _choose_repository(cluster, spec.repository, allowed)


def _source_cluster(spec: DatabaseRestoreSpec, cluster: ClusterRef) -> ClusterRef | None:
    """Return the cluster whose backup goes into `cluster`; None if no cluster can have that name."""
    try:
        return ClusterRef.parse(spec.from_cluster, cluster.engine) if spec.from_cluster else cluster
    except InvalidInput:
        return None


def _find_cluster(spec: Spec, namespace: str, known: KnownClusters) -> ClusterRef | ObjectObstacle:
    """Return the cluster that a spec names, or an obstacle if it is missing, ambiguous or invalid."""
    clusters = known.of(namespace)
    matches = [ref for ref in clusters if ref.name == spec.cluster and spec.engine in {None, ref.engine}]
    if not matches:
        wanted = f"{spec.engine}/{spec.cluster}" if spec.engine else spec.cluster
        message = f"namespace {namespace} has no cluster {wanted}"
        if clusters:
            names = sorted(f"{ref.engine}/{ref.name}" for ref in clusters)
            message += f"; it has {some_of(names)}"
        for engine, why in known.unlisted.items():
            if spec.engine in {None, engine}:
                message += f"; {why}"
        return ObjectObstacle("NoCluster", message)
    if len(matches) > 1:
        engines = " or ".join(sorted(ref.engine for ref in matches))
        return ObjectObstacle(
            "NoCluster", f"several clusters are named {spec.cluster}: set spec.engine to {engines}"
        )
    cluster = matches[0]
    if problem := clusters[cluster].problem:
        return ObjectObstacle("InvalidCluster", problem)
    return cluster


def _has_consented(source: ClusterRef, namespace: str, known: KnownClusters) -> bool:
    """Whether the source cluster's annotation ``restore-to`` allows restores into `namespace`."""
    discovered = known.of(source.namespace).get(source)
    return discovered is not None and namespace in re.split(
        r"[\s,]+", discovered.annotations.get(CONSENT, "")
    )


def _choose_repository(
    cluster: ClusterRef, wanted: str | None, allowed: tuple[str, ...]
) -> AuthorizedTarget | ObjectObstacle:
    """Return the cluster with the `wanted` repository, by default the first that its policy has `allowed`.

    Return an obstacle if the policy allows no repository, or not that one.
    """
    if not allowed:
        text = (
            f"{cluster} has no policy with a repository: name a BackupPolicy in its annotation {PREFIX}policy"
        )
        return ObjectObstacle("NoRepository", text)
    if wanted and wanted not in allowed:
        return ObjectObstacle(
            "NoRepository", f"the policy allows {', '.join(dict.fromkeys(allowed))}, not {wanted}"
        )
    return AuthorizedTarget(cluster, wanted or allowed[0])
