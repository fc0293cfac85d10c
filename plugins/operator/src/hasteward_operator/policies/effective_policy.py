"""The policy in effect for a cluster: its BackupPolicy, reduced to what is possible for that cluster."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.domain.capability import Capability, Unsupported
from hasteward.ports.discovery import FoundCluster
from hasteward_operator.policies.rules import (
    PREFIX,
    ClusterPolicy,
    Mode,
    PolicySpec,
    cluster_policy,
    lost_policy,
)

if TYPE_CHECKING:
    from hasteward.plugins import Engine


def policy_in_effect(
    engine: Engine, cluster: FoundCluster, specs: Mapping[str, PolicySpec], *, was_managed: bool = False
) -> ClusterPolicy | None:
    """Return what the operator does for a cluster, or None if it does not manage the cluster.

    `specs` are the BackupPolicies by name. A managed cluster that no longer names a policy gets a
    placeholder, which reports that its backups have stopped. `was_managed` marks a cluster as managed even if
    its annotation ``managed`` has gone too.
    """
    annotations = cluster.annotations
    policy = cluster_policy(specs, annotations, str(cluster.cluster))
    if policy is None:
        managed_by_default = "true" if was_managed else "false"
        if annotations.get(f"{PREFIX}managed", managed_by_default) == "true":
            policy = lost_policy(annotations)
    elif cluster.problem:
        policy = _for_invalid_cluster(policy, cluster.problem)
    else:
        policy = _without_unsupported(policy, engine, cluster)
    if policy and cluster.paused:
        return replace(policy, suspended=True)
    return policy


def _for_invalid_cluster(policy: ClusterPolicy, problem: str) -> ClusterPolicy:
    """Turn off triage, repair, logs and verify for a cluster whose object is invalid.

    Its backups stay due and fail, so that alerts fire.
    """
    mode = Mode.TRIAGE if policy.mode is Mode.REPAIR else policy.mode
    problems = (*policy.problems, problem)
    return replace(
        policy, mode=mode, triage=None, logs=None, verify=None, native_verify=None, problems=problems
    )


def _without_unsupported(policy: ClusterPolicy, engine: Engine, cluster: FoundCluster) -> ClusterPolicy:
    """Turn off the parts of a policy that the engine does not support for this cluster."""
    triage = engine.info.capability(Capability.TRIAGE)
    heal = engine.info.capability(Capability.HEAL)
    if cluster.untriaged:
        # `untriaged` is the reason why the engine cannot triage this particular cluster.
        triage = heal = Unsupported(cluster.untriaged)
    if isinstance(triage, Unsupported):
        policy = replace(policy, triage=None)
    if isinstance(engine.info.capability(Capability.DRILL), Unsupported):
        policy = replace(policy, verify=None)
    if isinstance(engine.info.capability(Capability.RECOVER), Unsupported):
        policy = replace(policy, native_verify=None)
    saves_logs = engine.logs_by_default(cluster.options)
    policy = replace(policy, saves_logs=saves_logs, logs=policy.logs if saves_logs else None)
    if saves_logs and not (policy.logs or cluster.annotation("native-verify-schedule")):
        # A policy may cover many engines, and most such servers write no log that could be tested.
        policy = replace(policy, native_verify=None)
    if isinstance(heal, Unsupported) and policy.mode is Mode.REPAIR:
        problem = f"mode: {engine.info.name} clusters are only triaged: {heal.reason}"
        problems = (*policy.problems, problem) if policy.triage else policy.problems
        policy = replace(policy, mode=Mode.TRIAGE, problems=problems)
    return policy
