"""The annotation that says that a cluster's automatic repair is refused until a person acts."""

from __future__ import annotations

from hasteward.ports.discovery import FoundCluster
from hasteward_monitoring.scheduling.evidence import Fact, RefusedRepair
from hasteward_operator.policies.rules import ClusterPolicy, Mode

#: Its first line is the refusal, and the others are the hint.
ANNOTATION = "refused-repair"


def annotation_of(text: str, hint: str) -> str:
    """Return the annotation's value for a refusal."""
    return f"{' '.join(text.split())}\n{hint}".strip()


def refusal_facts(cluster: FoundCluster, policy: ClusterPolicy, annotation: str) -> list[Fact]:
    """Return the fact in the annotation's value; none if no automatic repair keeps that up to date."""
    if not (annotation and policy.active and policy.triage and policy.mode is Mode.REPAIR):
        return []
    text, _, hint = annotation.partition("\n")
    return [RefusedRepair(text, hint, cluster.cluster.flags)]
