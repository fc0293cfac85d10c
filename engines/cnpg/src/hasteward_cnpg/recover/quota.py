"""Checks that the namespace's quotas have room for what the operator creates for a scratch Cluster."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    Hint,
    Json,
    KeptKind,
    Suggestion,
    Untried,
    small_quotas,
)
from hasteward_cnpg.facts.objects import declared_claims, mapping
from hasteward_cnpg.facts.recovery_job import SIDECAR
from hasteward_cnpg.facts.scratch_cluster import newest_operator_version
from hasteward_cnpg.recover.servers import scratch_clusters
from hasteward_cnpg.resources import CONTAINER


def check_quotas(
    context: EngineContext, cluster: ClusterRef, spec: Json, members: Sequence[Json]
) -> list[str]:
    """Check that a scratch Cluster with this `spec` fits the namespace's quotas, and return notes for the
    plan.

    Raise Untried if it cannot fit. A shortage that will pass is only a note. `members` are the pods of the
    source cluster.
    """
    try:
        quotas = small_quotas(
            context,
            cluster.namespace,
            pod=_expected_pod(spec, members),
            claims=list(declared_claims(spec, cluster.name).values()),
            counts=_expected_object_counts(members),
        )
    except HastewardError as error:
        return [f"the namespace's quotas are not checked: {error.message}"]
    if not quotas:
        return []
    problem = ", and ".join(quota.text for quota in quotas)
    if all(quota.is_temporary for quota in quotas):
        return [f"{problem}, so the scratch Cluster has to wait until other pods have ended"]
    hints = [quota.command for quota in quotas]
    for other in scratch_clusters(context, cluster):
        if other.kind is KeptKind.LEFTOVER:
            return [f"{problem}; scratch Cluster {other.name} frees its share once its run is over"]
        hints.append(
            Hint(
                "or remove a server that was kept: ",
                Suggestion("discard", cluster.flags, arguments=[other.name]),
            )
        )
    raise Untried(
        f"the scratch Cluster does not fit: {problem}",
        hint=Hint.of_lines(hints),
        code="recovery.not_admitted",
    )


def _expected_pod(spec: Json, members: Sequence[Json]) -> Json:
    """Return a pod spec with the resources that the scratch instance will count against the quotas.

    A pod of the source cluster shows what `spec` does not: the plugin's sidecar, and a LimitRange's defaults.
    """
    member = mapping(members[0].get("spec")) if members else {}
    containers = [*member.get("containers", ()), *member.get("initContainers", ())]
    resources = {container["name"]: container.get("resources") for container in containers}
    server = spec.get("resources") or resources.get(CONTAINER)
    return {"containers": [{"resources": server}, {"resources": resources.get(SIDECAR)}]}


def _expected_object_counts(members: Sequence[Json]) -> dict[str, int]:
    """Return how many other objects the operator creates for a Cluster, by their resource name in a quota.

    The Services are -rw, -ro and -r. The Secrets hold the CA and two certificates. Before version 1.31, the
    recovery runs in a Job.
    """
    counts = {"services": 3, "secrets": 3}
    version = newest_operator_version(members)
    if version and version < (1, 31):
        counts["jobs.batch"] = 1
    return counts
