"""The finding about a full volume, and the ways to more space. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import ClusterRef, Diagnosis, ForcedRelief, Health, Known, Remediation, Severity, Unread
from hasteward_cnpg.analyse import Analysis, Standing, Uncertainty
from hasteward_cnpg.analyse.authority import CONTAINED, accepting_writes, cluster_of, reference_of
from hasteward_cnpg.analyse.space import blocking_replicas
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence import BY_HELPER, ClusterFacts, Evidence, MemberEvidence, Trouble
from hasteward_cnpg.facts.names import claim_of, ordinal_of


def more_space(cluster: ClusterRef, facts: ClusterFacts | None, member: MemberEvidence, field: str) -> str:
    """The remedy for a volume that was measured and is short of space."""
    if field in member.fixed:
        return cannot_grow(cluster, claim_of(member.name, field))
    enlarge = commands.enlarge_stopped if field in member.full else commands.enlarge
    return enlarge(cluster, facts, field, member.name)


def cannot_grow(cluster: ClusterRef, claim: str) -> str:
    """The remedy for a claim whose storage class does not enlarge it."""
    return (
        "its storage class cannot enlarge it, so free some space or replace it by a larger one:"
        f" kubectl describe pvc {claim} -n {cluster.namespace}"
    )


def forced_relief(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> ForcedRelief | None:
    """The choice to give up the replicas whose WAL has stopped the primary, if there is one."""
    primary = reference_of(evidence)
    replicas = () if primary is None else blocking_replicas(evidence, analysis.standing, primary)
    if primary is None or not replicas or not _only_absent(evidence, analysis, replicas):
        return None
    lost = f"the WAL that {primary.name} keeps for {' and '.join(replicas)}, which must be cloned afterwards"
    ways = f"give up {lost}: {commands.repair(cluster, ordinal_of(replicas[0]))} --force"
    if larger := _larger(cluster, evidence, primary):
        # a size in the Cluster cannot be taken back, so it is set only if the claim accepts it
        ways = f"either enlarge the volume, which gives up nothing: {' && '.join(larger)}\nor {ways}"
    return ForcedRelief(primary.name, replicas, gives_up=lost, remedy=ways)


def _only_absent(evidence: Evidence, analysis: Analysis, replicas: tuple[str, ...]) -> bool:
    """Whether all that speaks against the primary is that these replicas are down and give no position."""
    if accepting_writes(evidence) or _needs_helper(evidence):
        return False
    if any(one.branch is not None and one.branch.commits for one in analysis.assessments):
        return False
    return all(
        one.member in replicas and (one.illegible or one.kind is Uncertainty.MEMBER_DOWN)
        for one in analysis.questions
    )


def _needs_helper(evidence: Evidence) -> bool:
    """Whether a deep triage reads more."""
    return any(isinstance(one.files, Unread) and BY_HELPER in one.files.reason for one in evidence.members)


def _larger(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence) -> list[str]:
    """The commands that enlarge those of its full volumes that may grow."""
    fields = (field for field in member.full if field not in member.fixed)
    return "\n".join(
        more_space(cluster, cluster_of(evidence), member, field) for field in fields
    ).splitlines()


def disk_full(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence
) -> Iterator[Diagnosis]:
    """Less than a WAL segment fits on a volume, or the log of a server that is down says so."""
    assessed = analysis.assessment(member.name)
    if Trouble.DISK_FULL not in member.troubles or assessed is None:
        return
    primary, standing = member is reference_of(evidence), analysis.standing.get(member.name)
    seen = [f"less than one WAL segment fits on the volume of spec.{field}" for field in member.full]
    if standing is Standing.REFERENCE and isinstance(member.wal, Known):
        seen.append(assessed.reason)
    remedy = [more_space(cluster, cluster_of(evidence), member, field) for field in member.full]
    stuck = assessed.health in {Health.DOWN, Health.NOT_STREAMING} and standing in CONTAINED
    if not member.full:  # the log does not say which volume it was, nor whether it is still full
        remedy = [commands.triage(cluster, "--deep")]
    elif primary and (forced := forced_relief(cluster, evidence, analysis)):
        remedy = [forced.remedy]
    elif primary and isinstance(member.files, Known) and _needs_helper(evidence):
        remedy = [commands.triage(cluster, "--deep"), *_larger(cluster, evidence, member)]
    elif assessed.remediation is Remediation.RELIEF:
        remedy = [
            commands.repair_for(cluster, analysis.authority, assessed),
            *_larger(cluster, evidence, member),
        ]
    elif stuck and _needs_clone(evidence, analysis, member):
        remedy = [f"it cannot grow, so clone the member again: {commands.repair(cluster, assessed.ordinal)}"]
    effect = "writes fail" if primary else "its server stops or will stop soon"
    yield Diagnosis(
        "cnpg-disk-full",
        Severity.CRITICAL,
        f"a volume of {member.name} is full: {effect}",
        tuple(seen) or (f"its log: {Trouble.DISK_FULL.value}",),
        "\n".join(filter(None, remedy)),
        member.name,
    )


def _needs_clone(evidence: Evidence, analysis: Analysis, replica: MemberEvidence) -> bool:
    """Whether its volume cannot grow, while the primary serves with space to spare."""
    primary = evidence.member(analysis.primary)
    spare = primary is not None and bool(primary.volumes) and not primary.full
    return spare and not replica.fixed.isdisjoint(replica.full)
