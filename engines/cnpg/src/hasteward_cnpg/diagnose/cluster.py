"""Findings about the cluster as a whole. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import Authority, ClusterRef, Diagnosis, Health, Known, Severity, Suggestion, kubectl
from hasteward_cnpg.analyse.analysis import Analysis
from hasteward_cnpg.analyse.authority import Standing, Uncertainty, cluster_of
from hasteward_cnpg.analyse.operator import operator_inactive
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence.cluster import ClaimState, ClusterFacts, Evidence, MemberEvidence, failed
from hasteward_cnpg.facts.lineage import rewinds
from hasteward_cnpg.resources import FENCED_INSTANCES, HIBERNATION, OPERATOR_PODS, RECONCILIATION


def findings(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> Iterator[Diagnosis]:
    """Yield the findings about the whole cluster, beginning with which member has the latest data."""
    facts = cluster_of(evidence)
    yield from _authority_findings(cluster, evidence, analysis)
    yield from _two_primaries(cluster, analysis)
    if facts is not None:
        yield from _change_of_primary(cluster, facts, evidence, analysis)
        yield from _pause_findings(cluster, facts, analysis)
        yield from _annotation_findings(cluster, facts)
    yield from _operator_inactive(evidence)
    for member in evidence.members:
        yield from _timeline_rewind_findings(cluster, member)
        yield from _pvc_findings(cluster, member)


def _authority_findings(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> Iterator[Diagnosis]:
    """Yield findings if the primary lacks the latest data, members have diverged, or files give no position.

    Where a person must decide, the remedy is a plain repair, which lists the choices.
    """
    conflict_kinds = {Uncertainty.AHEAD, Uncertainty.DIVERGED}
    objections = tuple(question.text for question in analysis.questions if question.kind in conflict_kinds)
    match analysis.authority:
        case Authority.LEADER_NOT_PRIMARY:
            yield _leader_not_primary_finding(cluster, evidence, analysis, objections)
        case Authority.DIVERGED:
            summary = "each branch has commits that the others lack"
            yield Diagnosis("cnpg-diverged", Severity.CRITICAL, summary, objections, commands.repair(cluster))
        case Authority.PROVABLE | Authority.UNDETERMINABLE | Authority.MAJORITY_LOST:
            pass
    for name in analysis.illegible:
        member = evidence.member(name)
        summary = f"the files of {name} do not tell whether it has commits that the others lack"
        if member is not None and member.damage:
            summary = f"the others may lack the last commits of {name}, which cannot start: {member.damage}"
        yield Diagnosis(
            "cnpg-position-unknown",
            Severity.CRITICAL,
            summary,
            tuple(question.text for question in analysis.questions if question.member == name),
            commands.repair(cluster),
            name,
        )


def _leader_not_primary_finding(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, objections: tuple[str, ...]
) -> Diagnosis:
    """Return the finding that a member other than the primary has the latest data and should be promoted.

    `objections` are the lines of evidence about members that are ahead or have diverged. If the member is a
    stopped former primary, a line is added: the operator rewinds it as soon as it starts, unless it is
    promoted first.
    """
    leader = analysis.newest[0]
    member = evidence.member(leader)
    assessment = analysis.assessment(leader)
    if member is None or (member.writes and not isinstance(member.server, Known)):
        objections = (
            *objections,
            f"when {leader} starts, its operator rewinds it to the primary and these commits are lost",
        )
    return Diagnosis(
        "cnpg-authority-not-primary",
        Severity.CRITICAL,
        f"the latest data is on {', '.join(analysis.newest)}, which is not the primary",
        objections,
        commands.promote(cluster, None if assessment is None else assessment.ordinal),
        leader,
    )


def _two_primaries(cluster: ClusterRef, analysis: Analysis) -> Iterator[Diagnosis]:
    """Yield a finding, with the evidence of each primary, if more than one member acts as primary."""
    primaries = [assessment for assessment in analysis.assessments if assessment.role == "primary"]
    for question in analysis.questions:
        if question.kind is not Uncertainty.TWO_PRIMARIES:
            continue
        observations = []
        for primary in primaries:
            observations += [f"{primary.member}: {line}" for line in primary.evidence]
        remedy = commands.describe(cluster)
        yield Diagnosis("cnpg-two-primaries", Severity.CRITICAL, question.text, tuple(observations), remedy)


def _change_of_primary(
    cluster: ClusterRef, facts: ClusterFacts, evidence: Evidence, analysis: Analysis
) -> Iterator[Diagnosis]:
    """Yield a finding if the cluster has no primary yet, or a switchover has not finished."""
    if facts.creating:
        summary = "the cluster is being created and has no primary yet"
        phase = (f"phase: {facts.phase or 'none'}",)
        yield Diagnosis("cnpg-being-created", Severity.INFO, summary, phase, commands.describe(cluster))
    if facts.switching:
        yield _switchover_finding(cluster, facts, evidence, analysis)


def _switchover_finding(
    cluster: ClusterRef, facts: ClusterFacts, evidence: Evidence, analysis: Analysis
) -> Diagnosis:
    """Return the finding about an unfinished switchover, with its cause if that is known.

    The old primary may be fenced, or the target may be down or lack WAL. Cancelling the switchover is only
    advised if the target is proven to be a standby still, and so has no commits of its own.
    """
    old_primary = facts.current_primary
    target = evidence.member(facts.target_primary)
    observations = [f"currentPrimary {old_primary}, targetPrimary {facts.target_primary}"]
    remedy = commands.describe(cluster)
    if facts.is_fenced(old_primary):
        observations.append(
            f"{old_primary} is fenced and keeps the primary's Lease, so the switchover waits for it"
        )
        is_target_complete = analysis.standing.get(facts.target_primary) is Standing.COMPLETE
        if is_target_complete and "*" not in facts.fenced:
            remedy = commands.unfence(cluster, facts, old_primary)
        elif _is_proven_standby(target):
            remedy = commands.cancel_switchover(cluster, old_primary)
    elif (
        target is not None and not isinstance(target.server, Known) and target.name not in analysis.recovering
    ):
        observations.append(
            f"{target.name} is down; without the switchover, {old_primary} becomes the primary again"
        )
        if _is_proven_standby(target):
            remedy = commands.cancel_switchover(cluster, old_primary)
        elif failed(target.position):
            remedy = commands.triage(cluster, "--deep")
    elif _target_waits_for_wal(facts, evidence, analysis):
        observations.append(
            f"{facts.target_primary} lacks WAL of {old_primary}, which has stopped and cannot send it"
        )
        remedy = commands.cancel_switchover(cluster, old_primary)
    summary = "a switchover is in progress; if it lasts, the target cannot take over"
    # a switchover that is held back has left the cluster without a primary
    severity = Severity.CRITICAL if _target_waits_for_wal(facts, evidence, analysis) else Severity.WARNING
    return Diagnosis("cnpg-switchover-stuck", severity, summary, tuple(observations), remedy)


def _target_waits_for_wal(facts: ClusterFacts, evidence: Evidence, analysis: Analysis) -> bool:
    """Return whether the switchover's target is stuck waiting for WAL of the stopped primary.

    From CloudNativePG 1.31 on, the target waits for that WAL before it takes over.
    """
    primary = evidence.member(facts.current_primary)
    target = facts.target_primary
    # A member's files are only Known if no server uses them.
    is_primary_stopped = primary is not None and primary.has_container and isinstance(primary.files, Known)
    stays_behind = analysis.standing.get(target) is Standing.BEHIND and target not in analysis.recovering
    return is_primary_stopped and stays_behind and _is_proven_standby(evidence.member(target))


def _is_proven_standby(target: MemberEvidence | None) -> bool:
    """Return whether the switchover's target is proven to be a standby, without commits of its own."""
    return target is not None and isinstance(target.position, Known) and not target.writes


def _pause_findings(cluster: ClusterRef, facts: ClusterFacts, analysis: Analysis) -> Iterator[Diagnosis]:
    """Yield a finding if reconciliation is paused. It is critical if a failover is due."""
    if not facts.reconciliation_off:
        return
    name = facts.current_primary
    primary = analysis.assessment(name)
    is_stopped_on_purpose = facts.hibernated or facts.is_fenced(name)
    severity = Severity.WARNING
    summary = "reconciliation is paused: the operator repairs nothing"
    if primary is not None and primary.health is Health.DOWN and not is_stopped_on_purpose:
        severity = Severity.CRITICAL
        summary = f"the primary {name} is down, and there is no failover while reconciliation is paused"
    observations = (f"annotation {RECONCILIATION}: disabled",)
    remedy = commands.annotate(cluster, f"{RECONCILIATION}-")
    yield Diagnosis("cnpg-reconciliation-off", severity, summary, observations, remedy)


def _annotation_findings(cluster: ClusterRef, facts: ClusterFacts) -> Iterator[Diagnosis]:
    """Yield findings about annotations: hibernation, and an invalid list of fences."""
    if facts.hibernated:
        yield Diagnosis(
            "cnpg-hibernated",
            Severity.INFO,
            "the cluster is hibernated: it has no pods on purpose",
            ("annotation cnpg.io/hibernation: on",),
            commands.annotate(cluster, f"--overwrite {HIBERNATION}=off"),
        )
    if facts.fence_note:
        yield Diagnosis(
            "cnpg-fence-unreadable",
            Severity.WARNING,
            "the list of fenced instances is invalid, so the operator ignores it",
            (facts.fence_note,),
            commands.annotate(cluster, f"{FENCED_INSTANCES}-"),
        )


def _operator_inactive(evidence: Evidence) -> Iterator[Diagnosis]:
    """Yield a finding if the evidence shows that the CloudNativePG operator does not work."""
    reason = operator_inactive(evidence)
    if reason:
        yield Diagnosis(
            "cnpg-operator-silent",
            Severity.CRITICAL,
            "the operator does not work: it repairs nothing and recreates no pods",
            (reason,),
            OPERATOR_PODS,
        )


def _timeline_rewind_findings(cluster: ClusterRef, member: MemberEvidence) -> Iterator[Diagnosis]:
    """Yield a finding for each point-in-time restore in the member's history; it may have gone unnoticed."""
    if not isinstance(member.position, Known):
        return
    for fork in rewinds(member.position.value):
        yield Diagnosis(
            "cnpg-timeline-rewind",
            Severity.WARNING,
            f"{member.name} comes from a restore to an earlier point in time: timeline {fork.timeline} ended"
            f" at {fork.at}, before its start",
            (member.position.source,),
            Suggestion("get backups", cluster=cluster.name, namespace=cluster.namespace),
            member.name,
        )


_PVC_PROBLEMS = {
    ClaimState.PENDING: "is not bound to a volume",
    ClaimState.LOST: "has lost its volume and the data",
    ClaimState.TERMINATING: "is being deleted once no pod uses it",
}


def _pvc_findings(cluster: ClusterRef, member: MemberEvidence) -> Iterator[Diagnosis]:
    """Yield a finding if the member's PVC is pending, lost or being deleted."""
    if not isinstance(member.claim, Known) or member.claim.value is ClaimState.BOUND:
        return
    yield Diagnosis(
        f"cnpg-claim-{member.claim.value}",
        Severity.WARNING,
        f"the PVC of {member.name} {_PVC_PROBLEMS[member.claim.value]}",
        (f"persistentvolumeclaim {member.name}: {member.claim.value}",),
        kubectl(f"describe pvc {member.name} -n {cluster.namespace}"),
        member.name,
    )
