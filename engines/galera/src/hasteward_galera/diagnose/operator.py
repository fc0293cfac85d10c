"""Findings about the operator's view of the cluster and what it is about to do. Pure."""

from __future__ import annotations

from hasteward import ClusterRef, Diagnosis, Hint, Severity, kubectl
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.analyse.components import components, server_of, servers_keep_starting
from hasteward_galera.analyse.hazard import can_halt, lacks_only_evidence, unread_flags
from hasteward_galera.analyse.last_stop import LastStopProof, flagged_member, members_at_stake, stopped_last
from hasteward_galera.analyse.operator_activity import OperatorWork, failed_recovery, stranded_member, work_of
from hasteward_galera.analyse.outage import RecoveryStatus, pending_members
from hasteward_galera.diagnose.commands import (
    gate_command,
    patch_command,
    repair_command,
    scale_to_zero,
    suspend_command,
    wait_command,
)
from hasteward_galera.diagnose.outage import await_recovery, next_command
from hasteward_galera.evidence import ClusterFacts, Evidence, MemberEvidence
from hasteward_galera.resources import CONFIG, CONTAINER

_GALERA_READY = "GaleraReady"
#: the finding, and the condition that shows it
_WORK_FINDINGS = {
    OperatorWork.CREATING: ("galera-creating", "GaleraConfigured"),
    OperatorWork.RECOVERING: ("galera-operator-recovery", _GALERA_READY),
    OperatorWork.UPDATING: ("galera-rolling-update", "Updated"),
}


def about_hazard(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Return a finding, with the commands that stop the operator, if its recovery may lose data.

    Triage lists it first, because the operator acts within seconds. It speaks of a loss only if there is
    evidence against the operator's choice, or if the recovery is stuck.
    """
    if not analysis.hazard:
        return []
    facts = evidence.cluster
    when = "it begins half a minute after the last pod was ready, or once the operator runs again"
    if facts.latched:
        when = "it has begun, and goes on when suspended: only a member that is stopped keeps its data"
    repair = repair_command(cluster)
    # A repair that is refused, for a choice or a failed read, may not get as far as stopping the operator.
    is_accepted = not analysis.verdict.illegible and next_command(cluster, evidence, analysis) == repair
    if is_accepted and _repair_is_in_time(evidence, analysis):
        action = "repair the cluster now, which stops the operator's recovery"
        remedy = repair
    else:
        action = "stop the operator's recovery before anything else"
        remedy = Hint.of_lines(_fence_commands(cluster, evidence))
    is_stuck = analysis.outage is not None and analysis.outage.recovery.course is RecoveryStatus.STUCK
    if lacks_only_evidence(evidence, analysis.verdict) and not is_stuck:
        return [_about_unproven_choice(evidence, analysis, when, remedy)]
    summary = f"{action}, or data may be lost: {analysis.hazard}"
    return [Diagnosis("galera-operator-unsafe", Severity.CRITICAL, summary, (when,), remedy)]


def _about_unproven_choice(evidence: Evidence, analysis: Analysis, when: str, remedy: str) -> Diagnosis:
    """Return the finding about a recovery that looks ordinary, but whose choice cannot be checked."""
    flagged = flagged_member(evidence)
    unknown = analysis.hazard
    if flagged is not None and not unread_flags(evidence):
        unknown = f"{flagged.name} has safe_to_bootstrap, but it is not known where each member stopped"
    details = (unknown, when, "these commands are only needed to have all volumes compared first")
    if analysis.outage is None:
        summary = "the operator has started the cluster; nothing speaks against its choice, or proves it"
        return Diagnosis("galera-operator-unproven", Severity.WARNING, summary, details, remedy)
    summary = "the cluster is down; nothing speaks against the operator's recovery so far, or proves it right"
    return Diagnosis("galera-operator-unproven", Severity.CRITICAL, summary, details, remedy)


def _repair_is_in_time(evidence: Evidence, analysis: Analysis) -> bool:
    """Tell whether `hasteward repair` would stop the operator before it can start the wrong member.

    If not, the user is given kubectl commands instead, which act at once.
    """
    if analysis.outage is None or not can_halt(evidence):
        return False
    if not evidence.cluster.latched:
        return servers_keep_starting(evidence)  # then a repair reads no volume before it suspends
    # A stuck recovery waits for minutes, unless it waits for a pod that may get its node at any moment.
    return analysis.outage.recovery.course is RecoveryStatus.STUCK and not pending_members(evidence)


def _fence_commands(cluster: ClusterRef, evidence: Evidence) -> list[str]:
    """Return the commands that keep the operator's recovery from overwriting a member.

    Before the recovery has begun (`latched`), suspending the MariaDB is enough. A running recovery ignores
    that, so the members at risk must also be stopped and kept from starting.
    """
    facts = evidence.cluster
    commands = [] if facts.suspended else [suspend_command(cluster)]
    if not facts.latched:
        return commands
    first = flagged_member(evidence)
    if first is not None and components(evidence) and stopped_last(evidence, first) is LastStopProof.MISSING:
        # Nothing speaks against the member that serves, so it goes on serving.
        pods = " ".join(member.name for member in members_at_stake(evidence, first))
        delete = kubectl(f"delete pod {pods} -n {cluster.namespace} --grace-period=1 --ignore-not-found")
        return [*commands, gate_command(cluster, wanted=True), delete]
    if can_halt(evidence):
        commands.append(scale_to_zero(cluster))
        if not facts.bootstrap_pod:  # after its Jobs it scales up again
            commands.append(gate_command(cluster, wanted=True))
    return commands


def about_operator(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Return findings about the operator: its current work, a stuck recovery, and leftover settings."""
    work = work_of(evidence)
    findings = []
    if analysis.recovering and analysis.outage is not None:
        summary = "the operator needs no help; repair watches, and takes over if it gets stuck"
        details = (analysis.recovering,)
        findings = [
            Diagnosis("galera-operator-recovery", Severity.WARNING, summary, details, repair_command(cluster))
        ]
    elif stranded := stranded_member(evidence):
        summary = f"the operator's recovery is stuck: its next attempt would make {stranded} a second cluster"
        details = (f"{stranded} was restarted with 1-bootstrap.cnf after others had joined it",)
        findings = [
            Diagnosis("galera-operator-stuck", Severity.CRITICAL, summary, details, repair_command(cluster))
        ]
    elif not analysis.hazard:
        findings = (
            [_about_work(cluster, evidence, work)] if work else _about_recovery(cluster, evidence, analysis)
        )
    return [*findings, *_about_leftovers(cluster, evidence, analysis)]


def _about_work(cluster: ClusterRef, evidence: Evidence, work: OperatorWork) -> Diagnosis:
    """Return the informational finding that the operator is creating, recovering or updating the cluster."""
    finding_id, condition_name = _WORK_FINDINGS[work]
    condition = evidence.cluster.conditions.get(condition_name)
    status = "missing" if condition is None else f"{condition.status} ({condition.message})"
    details = (f"condition {condition_name} is {status}",)
    remedy = await_recovery(cluster, evidence) if work is OperatorWork.RECOVERING else wait_command(cluster)
    return Diagnosis(finding_id, Severity.INFO, work.value, details, remedy)


def _about_recovery(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Return a finding if GaleraReady is False, which makes the operator stop and recover all members."""
    facts = evidence.cluster
    if not facts.latched:
        return []
    details = _recovery_details(facts)
    if analysis.well and facts.suspended:
        summary = (
            "every member is healthy, but GaleraReady is False: once resumed, the operator stops all members"
            " at once (mariadb-operator#1863)"
        )
        return [
            Diagnosis("galera-latch-hazard", Severity.CRITICAL, summary, details, repair_command(cluster))
        ]
    if analysis.well:
        summary = (
            "every member is healthy, but the operator is stuck in a recovery that stops all members again"
        )
        return [
            Diagnosis(
                "galera-operator-deadlock", Severity.CRITICAL, summary, details, repair_command(cluster)
            )
        ]
    return _about_recovery_progress(cluster, evidence, analysis, details)


def _about_recovery_progress(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, details: tuple[str, ...]
) -> list[Diagnosis]:
    """Report the operator's recovery of an unhealthy cluster as unsafe, stuck, pending or running."""
    facts = evidence.cluster
    recovery = analysis.outage.recovery if analysis.outage is not None else None
    if recovery is not None and recovery.course is RecoveryStatus.UNSAFE:
        summary = f"the operator's recovery would lose data: {recovery.reason}"
        remedy = next_command(cluster, evidence, analysis)
        return [Diagnosis("galera-operator-unsafe", Severity.CRITICAL, summary, details, remedy)]
    if failed_recovery(facts) or (recovery is not None and recovery.course is RecoveryStatus.STUCK):
        summary = "the operator's recovery is stuck"
        if recovery and recovery.reason:
            summary += f": {recovery.reason}"
        remedy = next_command(cluster, evidence, analysis)
        return [Diagnosis("galera-operator-stuck", Severity.CRITICAL, summary, details, remedy)]
    if facts.suspended:
        # It may bootstrap from an outdated member, so the latest data must be identified first.
        summary = "once resumed, the operator recovers the cluster and stops all members for it"
        remedy = next_command(cluster, evidence, analysis)
    elif recovery is not None and recovery.course is RecoveryStatus.UNPROVEN:
        summary = f"the operator has begun a recovery, but {recovery.reason}"
        remedy = next_command(cluster, evidence, analysis)
    else:
        # Suspending it now would not end the recovery, only postpone it.
        summary = "the operator is recovering the cluster, which takes some minutes"
        remedy = await_recovery(cluster, evidence)
    return [Diagnosis("galera-operator-recovery", Severity.WARNING, summary, details, remedy)]


def _recovery_details(facts: ClusterFacts) -> tuple[str, ...]:
    """Describe the operator's recovery from its conditions and the positions that it has found so far."""
    galera_ready = facts.conditions[_GALERA_READY]
    details = [
        f"condition {_GALERA_READY} is {galera_ready.status} ({galera_ready.message or galera_ready.reason})"
    ]
    ready = facts.conditions.get("Ready")
    if ready is not None and ready.message:
        details.append(f"condition Ready: {ready.message}")
    if facts.state:
        rows = (*facts.state.items(), *facts.recovered.items())
        with_position = len({name for name, row in rows if row.seqno >= 0})
        details.append(f"status.galeraRecovery has {len(facts.state)} members and {with_position} positions")
    return tuple(details)


def _about_leftovers(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Return findings about leftovers: a forced bootstrap pod, a suspension, and bootstrap files."""
    facts = evidence.cluster
    findings = []
    if facts.forced_pod and analysis.verdict.components:
        unset_patch = '{"spec":{"galera":{"recovery":{"forceClusterBootstrapInPod":null}}}}'
        summary = (
            f"forceClusterBootstrapInPod is still set: the next recovery bootstraps from {facts.forced_pod}"
            " without a check"
        )
        details = (f"spec.galera.recovery.forceClusterBootstrapInPod is {facts.forced_pod}",)
        findings.append(
            Diagnosis(
                "galera-forced-left", Severity.WARNING, summary, details, patch_command(cluster, unset_patch)
            )
        )
    if facts.suspended and not facts.latched:
        summary = "the MariaDB is suspended: the operator does not fail over or restart anything"
        remedy = patch_command(cluster, '{"spec":{"suspend":false}}')
        if analysis.outage is not None and facts.replicas:
            summary = (
                "the MariaDB is suspended; repair it first: a resumed operator does not compare histories"
            )
            remedy = next_command(cluster, evidence, analysis)
        findings.append(
            Diagnosis("galera-suspended", Severity.INFO, summary, ("spec.suspend is true",), remedy)
        )
    if not facts.latched:
        # the first member of a new cluster needs the file, until the operator removes it
        stale = [
            member
            for member in evidence.members
            if member.stale_bootstrap and not (facts.creating and member.alive)
        ]
        findings += [_about_bootstrap_file(cluster, member) for member in stale]
    return findings


def _about_bootstrap_file(cluster: ClusterRef, member: MemberEvidence) -> Diagnosis:
    """Return the finding about a leftover ``1-bootstrap.cnf``, which keeps a member from rejoining.

    The operator leaves the file behind if its recovery is ended by setting GaleraReady to True.
    """
    name = member.name
    level = Severity.CRITICAL
    if server_of(member) is not None:
        level = Severity.WARNING  # nothing is broken by it yet
        summary = (
            f"{name} cannot rejoin after its next restart: 1-bootstrap.cnf makes it bootstrap a new cluster"
            " (mariadb-operator#1626)"
        )
        remedy: str = kubectl(
            f"exec {name} -n {cluster.namespace} -c {CONTAINER} -- rm {CONFIG}/1-bootstrap.cnf"
        )
    else:
        summary = (
            f"{name} does not start: 1-bootstrap.cnf makes it bootstrap a new cluster (mariadb-operator#1626)"
        )
        # without the file it would join and lose any data that only it has; a repair checks that first
        remedy = repair_command(cluster)
    details = (f"1-bootstrap.cnf is in the configuration of {name}, but no recovery is running",)
    return Diagnosis("galera-stale-bootstrap", level, summary, details, remedy, name)
