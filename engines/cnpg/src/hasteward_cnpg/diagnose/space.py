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
    """Return the advice for a PVC whose StorageClass does not allow expansion."""
    return (
        "its storage class cannot enlarge it, so free some space or replace it by a larger one:"
        f" kubectl describe pvc {claim} -n {cluster.namespace}"
    )


def forced_relief(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> ForcedRelief | None:
    """Return the option to free a full primary by dropping the WAL that it retains for absent replicas.

    These replicas must be cloned afterwards. Returns None if there is no such replica, or if there is any
    other doubt that the primary has the latest data.
    """
    primary = reference_of(evidence)
    replicas = () if primary is None else blocking_replicas(evidence, analysis.standing, primary)
    if primary is None or not replicas or not _are_only_doubt(evidence, analysis, replicas):
        return None
    lost = f"the WAL that {primary.name} keeps for {' and '.join(replicas)}, which must be cloned afterwards"
    ways = f"give up {lost}: {commands.repair(cluster, ordinal_of(replicas[0]))} --force"
    if larger := _enlarge_commands(cluster, evidence, primary):
        # a size in the Cluster cannot be taken back, so it is set only if the claim accepts it
        ways = f"either enlarge the volume, which gives up nothing: {' && '.join(larger)}\nor {ways}"
    return ForcedRelief(primary.name, replicas, gives_up=lost, remedy=ways)


def _are_only_doubt(evidence: Evidence, analysis: Analysis, replicas: tuple[str, ...]) -> bool:
    """Return whether the only doubt about the stopped primary is that `replicas` give no WAL position."""
    if accepting_writes(evidence) or _needs_helper(evidence):
        return False
    if any(assessed.branch is not None and assessed.branch.commits for assessed in analysis.assessments):
        return False
    return all(
        question.member in replicas and (question.illegible or question.kind is Uncertainty.MEMBER_DOWN)
        for question in analysis.questions
    )


def _needs_helper(evidence: Evidence) -> bool:
    """Return whether some member's files are unread because only a deep triage's helper pod reaches them."""
    return any(
        isinstance(member.files, Unread) and BY_HELPER in member.files.reason for member in evidence.members
    )


def _enlarge_commands(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence) -> list[str]:
    """Return the commands that enlarge the member's full volumes, except volumes that cannot grow."""
    fields = (field for field in member.full if field not in member.fixed)
    return "\n".join(
        more_space(cluster, cluster_of(evidence), member, field) for field in fields
    ).splitlines()


def disk_full(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence
) -> Iterator[Diagnosis]:
    """Yield a finding, with the way to get space, if a volume of the member is full.

    A volume is full if less than one WAL segment fits on it, or if the log of a server that is down says so.
    """
    assessed = analysis.assessment(member.name)
    if Trouble.DISK_FULL not in member.troubles or assessed is None:
        return
    is_primary, standing = member is reference_of(evidence), analysis.standing.get(member.name)
    observations = [f"less than one WAL segment fits on the volume of spec.{field}" for field in member.full]
    if standing is Standing.REFERENCE and isinstance(member.wal, Known):
        observations.append(assessed.reason)
    remedy = [more_space(cluster, cluster_of(evidence), member, field) for field in member.full]
    is_stuck = assessed.health in {Health.DOWN, Health.NOT_STREAMING} and standing in CONTAINED
    if not member.full:  # the log does not say which volume it was, nor whether it is still full
        remedy = [commands.triage(cluster, "--deep")]
    elif is_primary and (forced := forced_relief(cluster, evidence, analysis)):
        remedy = [forced.remedy]
    elif is_primary and isinstance(member.files, Known) and _needs_helper(evidence):
        remedy = [commands.triage(cluster, "--deep"), *_enlarge_commands(cluster, evidence, member)]
    elif assessed.remediation is Remediation.RELIEF:
        remedy = [
            commands.repair_for(cluster, analysis.authority, assessed),
            *_enlarge_commands(cluster, evidence, member),
        ]
    elif is_stuck and _needs_clone(evidence, analysis, member):
        remedy = [f"it cannot grow, so clone the member again: {commands.repair(cluster, assessed.ordinal)}"]
    effect = "writes fail" if is_primary else "its server stops or will stop soon"
    yield Diagnosis(
        "cnpg-disk-full",
        Severity.CRITICAL,
        f"a volume of {member.name} is full: {effect}",
        tuple(observations) or (f"its log: {Trouble.DISK_FULL.value}",),
        "\n".join(filter(None, remedy)),
        member.name,
    )


def _needs_clone(evidence: Evidence, analysis: Analysis, replica: MemberEvidence) -> bool:
    """Return whether a full volume of the replica cannot grow, while the primary has space to spare."""
    primary = evidence.member(analysis.primary)
    spare = primary is not None and bool(primary.volumes) and not primary.full
    return spare and not replica.fixed.isdisjoint(replica.full)
