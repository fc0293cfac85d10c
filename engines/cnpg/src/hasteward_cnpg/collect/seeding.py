"""Finds the members whose volumes the operator is filling, in a Job or in an init container of their pod."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from hasteward import PODS, ClusterRef, EngineContext, Json, Known, PodRef, attempt, short
from hasteward_cnpg.collect.logs import container_log
from hasteward_cnpg.evidence.cluster import MemberEvidence
from hasteward_cnpg.facts.logs import last_error
from hasteward_cnpg.facts.objects import (
    describe_seeding,
    failed_join,
    is_bootstrapping,
    unschedulable_seeding_pod,
)
from hasteward_cnpg.resources import all_pods_selector


def with_seeding(
    context: EngineContext, cluster: ClusterRef, member: MemberEvidence, pods: Mapping[str, Json]
) -> MemberEvidence:
    """Add the state of the Job or init container that clones a member whose PVC is marked as initializing.

    That mark outlasts the clone while the operator is paused. So a member whose server's container has
    started is not being seeded, and its data counts.
    """
    own_pod = pods.get(member.name)
    if own_pod is not None and not is_bootstrapping(own_pod):
        return member
    candidate_pods = _all_pods(context, cluster) if own_pod is None else [own_pod]
    failure = failed_join(member.name, candidate_pods)
    if failure is not None:
        container = PodRef(cluster.namespace, failure.pod, failure.container)
        lines = container_log(short(context), container, previous=failure.retrying)
        failure = replace(failure, error=last_error(lines))
    return replace(
        member,
        seeding=describe_seeding(member.name, candidate_pods),
        unplaced_job=unschedulable_seeding_pod(member.name, candidate_pods),
        failed_join=failure,
    )


def _all_pods(context: EngineContext, cluster: ClusterRef) -> list[Json]:
    """Return all pods of the cluster, including the pods of its Jobs; none if they cannot be listed."""
    labels = all_pods_selector(cluster.name)
    pods = attempt(
        "the pods of Jobs", lambda: context.kubernetes.list(PODS, cluster.namespace, labels=labels)
    )
    return pods.value if isinstance(pods, Known) else []
