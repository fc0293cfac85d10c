"""The finding about a full volume, and the ways to more space. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import (
    Assessment,
    ClusterRef,
    Diagnosis,
    ForcedRelief,
    GivenUp,
    Health,
    Hint,
    Known,
    Remediation,
    Severity,
    kubectl,
    with_flags,
)
from hasteward_cnpg.analyse.analysis import Analysis
from hasteward_cnpg.analyse.authority import (
    CONTAINED,
    Standing,
    Uncertainty,
    accepting_writes,
    cluster_of,
    reference_of,
)
from hasteward_cnpg.analyse.space import blocking_replicas
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence.cluster import ClusterFacts, Evidence, MemberEvidence, Trouble
from hasteward_cnpg.evidence.directory import NeedsDeepTriage
from hasteward_cnpg.facts.names import claim_of, ordinal_of


def space_advice(cluster: ClusterRef, facts: ClusterFacts | None, member: MemberEvidence, field: str) -> str:
    """Return the commands that enlarge the member's volume `field`, or other advice if it cannot grow."""
    if field in member.fixed:
        return cannot_grow(cluster, claim_of(member.name, field))
    enlarge = commands.enlarge_stopped if field in member.full else commands.enlarge
    return enlarge(cluster, facts, field, member.name)


def cannot_grow(cluster: ClusterRef, claim: str) -> str:
    """Return the advice for a PVC whose StorageClass does not allow expansion."""
    return Hint(
        "its storage class cannot enlarge it, so free some space or replace it by a larger one: ",
        kubectl(f"describe pvc {claim} -n {cluster.namespace}"),
    )


def forced_relief(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> ForcedRelief | None:
    """Return the option to free a full primary by dropping the WAL that it retains for absent replicas.

    These replicas must be cloned afterwards. Returns None if there is no such replica, or if there is any
    other doubt that the primary has the latest data.
    """
    primary = reference_of(evidence)
    if primary is None:
        return None
    replicas = blocking_replicas(evidence, analysis.standing, primary)
    if not replicas or not _are_only_doubt(evidence, analysis, replicas):
        return None
    loss = f"the WAL that {primary.name} keeps for {' and '.join(replicas)}, which must be cloned afterwards"
    remedy = Hint(
        f"give up {loss}: ", with_flags(commands.repair(cluster, ordinal_of(replicas[0])), force=True)
    )
    enlarge_commands = _enlarge_commands(cluster, evidence, primary)
    if enlarge_commands:
        # a size in the Cluster cannot be taken back, so it is set only if the PVC accepts it
        chained_commands = " && ".join(enlarge_commands)
        remedy = Hint(
            "either enlarge the volume, which gives up nothing: ", chained_commands, "\nor ", remedy
        )
    return ForcedRelief(primary.name, replicas, gives_up=GivenUp(loss), remedy=remedy)


def _are_only_doubt(evidence: Evidence, analysis: Analysis, replicas: tuple[str, ...]) -> bool:
    """Return whether the only doubt about the stopped primary is that `replicas` give no WAL position.

    The answer is False if any member accepts writes, has files that only a deep triage would read, or has
    commits of its own. Every open question must be about one of `replicas`, which is either down or has files
    that give no position (`illegible`).
    """
    if accepting_writes(evidence) or _needs_helper(evidence):
        return False
    if any(
        assessment.branch is not None and assessment.branch.commits for assessment in analysis.assessments
    ):
        return False
    return all(
        question.member in replicas and (question.illegible or question.kind is Uncertainty.MEMBER_DOWN)
        for question in analysis.questions
    )


def _needs_helper(evidence: Evidence) -> bool:
    """Return whether some member's files are unread because only a deep triage's helper pod reaches them."""
    return any(isinstance(member.files, NeedsDeepTriage) for member in evidence.members)


def _enlarge_commands(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence) -> list[str]:
    """Return the commands that enlarge the member's full volumes, except volumes that cannot grow."""
    lines = []
    for field in member.full:
        if field not in member.fixed:
            lines += space_advice(cluster, cluster_of(evidence), member, field).splitlines()
    return lines


def disk_full(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence
) -> Iterator[Diagnosis]:
    """Yield a finding, with the way to get space, if a volume of the member is full.

    A volume is full if less than one WAL segment fits on it, or if the log of a server that is down says so.
    """
    assessment = analysis.assessment(member.name)
    if Trouble.DISK_FULL not in member.troubles or assessment is None:
        return
    observations = [f"less than one WAL segment fits on the volume of spec.{field}" for field in member.full]
    if analysis.standing.get(member.name) is Standing.REFERENCE and isinstance(member.wal, Known):
        observations.append(assessment.reason)
    if not observations:
        observations.append(f"its log: {Trouble.DISK_FULL.value}")
    remedies = _disk_full_remedies(cluster, evidence, analysis, member, assessment)
    is_primary = member is reference_of(evidence)
    effect = "writes fail" if is_primary else "its server stops or will stop soon"
    yield Diagnosis(
        "cnpg-disk-full",
        Severity.CRITICAL,
        f"a volume of {member.name} is full: {effect}",
        tuple(observations),
        Hint.of_lines(remedy for remedy in remedies if remedy),
        member.name,
    )


def _disk_full_remedies(
    cluster: ClusterRef,
    evidence: Evidence,
    analysis: Analysis,
    member: MemberEvidence,
    assessment: Assessment,
) -> list[str]:
    """Return the advice for a member with a full volume: triage deeply, free WAL, clone again, or enlarge.

    An entry is "" if it stands for a repair that cannot be advised yet.
    """
    if not member.full:  # the log does not say which volume it was, nor whether it is still full
        return [commands.triage(cluster, "--deep")]
    is_primary = member is reference_of(evidence)
    if is_primary:
        relief = forced_relief(cluster, evidence, analysis)
        if relief:
            return [relief.remedy]
        if isinstance(member.files, Known) and _needs_helper(evidence):
            return [commands.triage(cluster, "--deep"), *_enlarge_commands(cluster, evidence, member)]
    if assessment.remediation is Remediation.RELIEF:
        repair_command = commands.repair_for(cluster, analysis.authority, assessment)
        return [repair_command, *_enlarge_commands(cluster, evidence, member)]
    is_stuck = assessment.health in {Health.DOWN, Health.NOT_STREAMING}
    has_no_own_commits = analysis.standing.get(member.name) in CONTAINED
    if is_stuck and has_no_own_commits and _needs_clone(evidence, analysis, member):
        return [
            Hint("it cannot grow, so clone the member again: ", commands.repair(cluster, assessment.ordinal))
        ]
    return [space_advice(cluster, cluster_of(evidence), member, field) for field in member.full]


def _needs_clone(evidence: Evidence, analysis: Analysis, replica: MemberEvidence) -> bool:
    """Return whether a full volume of the replica cannot grow, while the primary has space to spare.

    A new clone of the primary is then the way to get space on the replica.
    """
    primary = evidence.member(analysis.primary)
    primary_has_space = primary is not None and bool(primary.volumes) and not primary.full
    return primary_has_space and any(field in replica.fixed for field in replica.full)
