"""Decide what an object may use: a cluster of its namespace, and backups that are this namespace's own or
were offered to it.

The run has rights in all namespaces, so this is the border between tenants. The run itself only accepts
snapshots of the source that is named here, also by id.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol

from hasteward.builtin.operator.objects.models import DatabaseBackupSpec, DatabaseRestoreSpec, Spec
from hasteward.builtin.operator.policies.rules import PREFIX, ClusterPolicy, Method, Mode
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.domain.units import some_of
from hasteward.ports.discovery import FoundCluster

CONSENT = f"{PREFIX}restore-to"


class KnownClusters(Protocol):
    """The clusters that the operator knows."""

    #: those whose policy is that of another operator
    foreign: set[ClusterRef]
    #: by engine, why its clusters cannot be listed
    unlisted: dict[str, str]

    def of(self, namespace: str) -> Mapping[ClusterRef, FoundCluster]:
        """All clusters of a namespace, with or without a policy."""

    def policy(self, cluster: ClusterRef) -> ClusterPolicy | None:
        """The policy of a cluster, if it has one."""


@dataclass(frozen=True, slots=True)
class Reach:
    """What the run works on. `repository` is "" for an undo, and for a backup by the database's operator."""

    cluster: ClusterRef
    repository: str = ""


@dataclass(frozen=True, slots=True)
class ObjectObstacle:
    """Why an object waits. `reason` is one word in CamelCase."""

    reason: str
    message: str


FOREIGN = ObjectObstacle("Foreign", "another operator carries it out")


def reach(
    spec: DatabaseBackupSpec | DatabaseRestoreSpec, namespace: str, known: KnownClusters
) -> Reach | ObjectObstacle:
    """What an object of this namespace may work on."""
    cluster = _target(spec, namespace, known)
    if isinstance(cluster, ObjectObstacle):
        return cluster
    if cluster in known.foreign:
        return FOREIGN
    policy = known.policy(cluster)
    if policy and policy.mode is Mode.DISABLED:
        return ObjectObstacle("Disabled", f"the mode of {cluster} is disabled")
    if isinstance(spec, DatabaseBackupSpec):
        if policy and policy.method is Method.NATIVE and not spec.repository:
            return Reach(cluster)
        return _with_repository(cluster, spec.repository, policy.repositories if policy else ())
    return Reach(cluster) if spec.undo else _for_restore(spec, cluster, known)


def _for_restore(
    spec: DatabaseRestoreSpec, cluster: ClusterRef, known: KnownClusters
) -> Reach | ObjectObstacle:
    namespace = cluster.namespace
    source = _source(spec, cluster)
    if source in known.foreign and not known.policy(cluster):
        return FOREIGN
    if source is None or (source.namespace != namespace and not _consents(source, namespace, known)):
        # the same text if it does not exist, which is not this namespace's to know
        text = f"{spec.from_cluster} does not exist, or its annotation {CONSENT} does not name {namespace}"
        return ObjectObstacle("NoConsent", text)
    policies = filter(None, map(known.policy, (source, cluster)))
    allowed = tuple(name for one in policies for name in (*one.repositories, *one.copy_to))
    return _with_repository(cluster, spec.repository, allowed)


def _source(spec: DatabaseRestoreSpec, cluster: ClusterRef) -> ClusterRef | None:
    """The cluster whose backup goes into `cluster`; None if no cluster can have that name."""
    try:
        return ClusterRef.parse(spec.from_cluster, cluster.engine) if spec.from_cluster else cluster
    except InvalidInput:
        return None


def _target(spec: Spec, namespace: str, known: KnownClusters) -> ClusterRef | ObjectObstacle:
    there = known.of(namespace)
    named = [one for one in there if one.name == spec.cluster and spec.engine in {None, one.engine}]
    if not named:
        others = f"; it has {some_of(sorted(f'{one.engine}/{one.name}' for one in there))}" if there else ""
        others += "".join(f"; {why}" for name, why in known.unlisted.items() if spec.engine in {None, name})
        wanted = "/".join(filter(None, (spec.engine, spec.cluster)))
        return ObjectObstacle("NoCluster", f"namespace {namespace} has no cluster {wanted}{others}")
    if len(named) > 1:
        engines = " or ".join(sorted(one.engine for one in named))
        return ObjectObstacle(
            "NoCluster", f"several clusters are named {spec.cluster}: set spec.engine to {engines}"
        )
    problem = there[named[0]].problem
    return ObjectObstacle("InvalidCluster", problem) if problem else named[0]


def _consents(source: ClusterRef, namespace: str, known: KnownClusters) -> bool:
    found = known.of(source.namespace).get(source)
    return found is not None and namespace in re.split(r"[\s,]+", found.annotations.get(CONSENT, ""))


def _with_repository(
    cluster: ClusterRef, wanted: str | None, allowed: tuple[str, ...]
) -> Reach | ObjectObstacle:
    if not allowed:
        text = (
            f"{cluster} has no policy with a repository: name a BackupPolicy in its annotation {PREFIX}policy"
        )
        return ObjectObstacle("NoRepository", text)
    if wanted and wanted not in allowed:
        return ObjectObstacle(
            "NoRepository", f"the policy allows {', '.join(dict.fromkeys(allowed))}, not {wanted}"
        )
    return Reach(cluster, wanted or allowed[0])
