"""Reads the objects and capacities that a repair plan needs besides the evidence. Changes nothing."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from hasteward import (
    PERSISTENT_VOLUME_CLAIMS,
    ApiForbidden,
    ClusterRef,
    EngineContext,
    Json,
    Known,
    PermissionDenied,
    Reading,
    Unread,
    attempt,
    short,
)
from hasteward_cnpg.collect.clusters import data_claims, member_pods
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence
from hasteward_cnpg.facts.objects import HelperFacts, helper_facts, name_of, parse_pod, uid_of
from hasteward_cnpg.facts.repair_inputs import (
    FreeSpace,
    MemberInputs,
    RepairInputs,
    oldest_operator_version,
    parse_repair_inputs,
)
from hasteward_cnpg.resources import CLUSTERS, DATA_DIRECTORY, pod_of
from hasteward_sql.postgresql import volumes


def read_repair_inputs(context: EngineContext, cluster: ClusterRef, evidence: Evidence) -> RepairInputs:
    """Read the Cluster, its pods, its PVCs and their free space for a repair plan.

    Errors of the Kubernetes API are raised, because no plan can be made without these objects.
    """
    body = context.kubernetes.get(CLUSTERS, cluster.namespace, cluster.name)
    pods = member_pods(context, cluster)
    claims = {name_of(claim): claim for claim in data_claims(context, cluster)}
    members = {
        member.name: MemberInputs(
            pod=uid_of(pods.get(member.name)),
            claim=uid_of(claims.get(member.name)),
            active=_is_pod_serving(pods.get(member.name)),
            helper=_try_helper_facts(body, pods.get(member.name), pods),
            free_space=_free_space(context, cluster, member),
        )
        for member in evidence.members
    }
    return replace(parse_repair_inputs(context.run.id, body, members), version=oldest_operator_version(pods))


def check_may_create_pvc(context: EngineContext, cluster: ClusterRef) -> None:
    """Raise PermissionDenied without the privilege to create a PVC, which few repairs need."""
    _check_pvc_privilege(context, cluster, "create", "a temporary volume is needed")


def check_may_replace(context: EngineContext, cluster: ClusterRef) -> None:
    """Raise PermissionDenied without the privilege to delete the PVCs of a diverged replica."""
    _check_pvc_privilege(context, cluster, "delete", "replacing the PVCs of a diverged replica is needed")


def _check_pvc_privilege(context: EngineContext, cluster: ClusterRef, verb: str, need: str) -> None:
    """Raise PermissionDenied if Kubernetes denies `verb` on PVCs. `need` tells the user what it is for."""
    with contextlib.suppress(ApiForbidden):  # the privilege may exist although asking is forbidden
        if not context.kubernetes.may(verb, PERSISTENT_VOLUME_CLAIMS, cluster.namespace):
            raise PermissionDenied(
                f"{need}, but not allowed in namespace {cluster.namespace}: {verb} persistentvolumeclaims",
                hint="apply deploy/rbac/repair.yaml again",
                code="permission.missing",
            )


def _is_pod_serving(body: Json | None) -> bool:
    if body is None:
        return False
    pod = parse_pod(body)
    return pod.phase == "Running" and pod.serving


def _try_helper_facts(
    cluster: Mapping[str, Any], pod: Json | None, pods: Mapping[str, Json]
) -> HelperFacts | None:
    """Return what is needed to build a member's helper pod, or None if the objects do not provide it."""
    try:
        return helper_facts(cluster, pod, pods)
    except ValueError:
        return None


def _free_space(context: EngineContext, cluster: ClusterRef, member: MemberEvidence) -> Reading[FreeSpace]:
    """Measure the free space in the member's running container, or take it from the read of its files."""
    name = member.name
    if member.has_container:

        def measure() -> FreeSpace:
            data, wal = volumes(short(context), pod_of(cluster, name), DATA_DIRECTORY)
            return FreeSpace(data.free, wal.free)

        return attempt(f"df in {name}", measure)
    if isinstance(member.files, Known) and member.files.value.free is not None:
        data_free, wal_free = member.files.value.free
        return Known(FreeSpace(data_free, wal_free), member.files.source)
    return Unread(f"the free space on the volume of {name} was not read")
