"""Findings about the operator's view of the cluster and what it is about to do. Pure."""

from __future__ import annotations

from hasteward import ClusterRef, Diagnosis, Severity
from hasteward_galera.analyse import Analysis, Course, Work, can_halt, failed_recovery, server_of, work_of
from hasteward_galera.analyse.components import components, servers_keep_starting
from hasteward_galera.analyse.grace import stranded_member
from hasteward_galera.analyse.last_stop import Proof, flagged_member, members_at_stake, stopped_last
from hasteward_galera.analyse.outage import pending_members
from hasteward_galera.diagnose.commands import gate_of, patch_of, repair_of, scale_to_zero, watch
from hasteward_galera.diagnose.outage import await_recovery, next_command
from hasteward_galera.evidence import ClusterFacts, Evidence, MemberEvidence
from hasteward_galera.resources import CONFIG, CONTAINER

_LATCH = "GaleraReady"
#: the finding, and the condition that shows it
_WORKS = {
    Work.CREATING: ("galera-creating", "GaleraConfigured"),
    Work.RECOVERING: ("galera-operator-recovery", _LATCH),
    Work.UPDATING: ("galera-rolling-update", "Updated"),
}


def about_hazard(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """A recovery that may lose data. It comes first, because the operator acts within seconds."""
    if not analysis.hazard:
        return []
    facts = evidence.cluster
    when = "it begins half a minute after the last pod was ready, or once the operator runs again"
    if facts.latched:
        when = "it has begun, and goes on when suspended: only a member that is stopped keeps its data"
    summary = f"stop the operator's recovery before anything else, or data may be lost: {analysis.hazard}"
    remedy = "\n".join(_fence_commands(cluster, evidence, analysis))
    return [Diagnosis("galera-operator-unsafe", Severity.CRITICAL, summary, (when,), remedy)]


def _repair_is_in_time(evidence: Evidence, analysis: Analysis) -> bool:
    """Tell whether a repair sets its own fence before the operator can start a member."""
    if analysis.outage is None or not can_halt(evidence):
        return False
    if not evidence.cluster.latched:
        return servers_keep_starting(evidence)  # then a repair reads no volume before it suspends
    # A stuck recovery waits for minutes, unless it waits for a pod that may get its node at any moment.
    return analysis.outage.recovery.course is Course.STUCK and not pending_members(evidence)


def _fence_commands(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[str]:
    """Return the commands that keep the operator's recovery from overwriting a member."""
    facts = evidence.cluster
    commands = [] if facts.suspended else [patch_of(cluster, '{"spec":{"suspend":true}}')]
    if _repair_is_in_time(evidence, analysis):
        return [repair_of(cluster)]
    if not facts.latched:
        return commands
    first = flagged_member(evidence)
    if first is not None and components(evidence) and stopped_last(evidence, first) is Proof.MISSING:
        # Nothing speaks against the member that serves, so it goes on serving.
        pods = " ".join(member.name for member in members_at_stake(evidence, first))
        delete = f"kubectl delete pod {pods} -n {cluster.namespace} --grace-period=1 --ignore-not-found"
        return [*commands, gate_of(cluster, wanted=True), delete]
    if can_halt(evidence):
        commands.append(scale_to_zero(cluster))
        if not facts.bootstrap_pod:  # after its Jobs it scales up again
            commands.append(gate_of(cluster, wanted=True))
    return commands


def about_operator(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """A recovery that is pending or stuck, suspension, and settings that were left on."""
    work, found = work_of(evidence), []
    if analysis.recovering and analysis.outage is not None:
        summary = "the operator needs no help; repair watches, and takes over if it gets stuck"
        words = (analysis.recovering,)
        found = [Diagnosis("galera-operator-recovery", Severity.WARNING, summary, words, repair_of(cluster))]
    elif stranded := stranded_member(evidence):
        summary = f"the operator's recovery is stuck: its next attempt would make {stranded} a second cluster"
        words = (f"{stranded} was restarted with 1-bootstrap.cnf after others had joined it",)
        found = [Diagnosis("galera-operator-stuck", Severity.CRITICAL, summary, words, repair_of(cluster))]
    elif not analysis.hazard:
        found = [_at_work(cluster, evidence, work)] if work else _recovery(cluster, evidence, analysis)
    return [*found, *_settings(cluster, evidence, analysis)]


def _at_work(cluster: ClusterRef, evidence: Evidence, work: Work) -> Diagnosis:
    finding, condition = _WORKS[work]
    row = evidence.cluster.conditions.get(condition)
    words = f"condition {condition} is {'missing' if row is None else f'{row.status} ({row.message})'}"
    remedy = await_recovery(cluster, evidence) if work is Work.RECOVERING else watch(cluster)
    return Diagnosis(finding, Severity.INFO, work.value, (words,), remedy)


def _recovery(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    facts = evidence.cluster
    if not facts.latched:
        return []
    words = _evidence(facts)
    if analysis.well and facts.suspended:
        summary = (
            "every member is healthy, but GaleraReady is False: once resumed, the operator stops all members"
            " at once (mariadb-operator#1863)"
        )
        return [Diagnosis("galera-latch-hazard", Severity.CRITICAL, summary, words, repair_of(cluster))]
    if analysis.well:
        summary = (
            "every member is healthy, but the operator is stuck in a recovery that stops all members again"
        )
        return [Diagnosis("galera-operator-deadlock", Severity.CRITICAL, summary, words, repair_of(cluster))]
    course = analysis.outage.recovery if analysis.outage is not None else None
    if course is not None and course.course is Course.UNSAFE:
        summary = f"the operator's recovery would lose data: {course.reason}"
        remedy = next_command(cluster, evidence, analysis)
        return [Diagnosis("galera-operator-unsafe", Severity.CRITICAL, summary, words, remedy)]
    if failed_recovery(facts) or (course is not None and course.course is Course.STUCK):
        summary = "the operator's recovery is stuck" + (
            f": {course.reason}" if course and course.reason else ""
        )
        remedy = next_command(cluster, evidence, analysis)
        return [Diagnosis("galera-operator-stuck", Severity.CRITICAL, summary, words, remedy)]
    if facts.suspended:
        # It may bootstrap from an outdated member, so the latest data must be identified first.
        summary = "once resumed, the operator recovers the cluster and stops all members for it"
        remedy = next_command(cluster, evidence, analysis)
    elif course is not None and course.course is Course.UNPROVEN:
        summary = f"the operator has begun a recovery, but {course.reason}"
        remedy = next_command(cluster, evidence, analysis)
    else:
        # Suspending it now would not end the recovery, only postpone it.
        summary = "the operator is recovering the cluster, which takes some minutes"
        remedy = await_recovery(cluster, evidence)
    return [Diagnosis("galera-operator-recovery", Severity.WARNING, summary, words, remedy)]


def _evidence(facts: ClusterFacts) -> tuple[str, ...]:
    latch = facts.conditions[_LATCH]
    words = [f"condition {_LATCH} is {latch.status} ({latch.message or latch.reason})"]
    ready = facts.conditions.get("Ready")
    if ready is not None and ready.message:
        words.append(f"condition Ready: {ready.message}")
    if facts.state:
        rows = (*facts.state.items(), *facts.recovered.items())
        known = len({name for name, row in rows if row.seqno >= 0})
        words.append(f"status.galeraRecovery has {len(facts.state)} members and {known} positions")
    return tuple(words)


def _settings(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    facts, found = evidence.cluster, []
    if facts.forced_pod and analysis.verdict.components:
        off = '{"spec":{"galera":{"recovery":{"forceClusterBootstrapInPod":null}}}}'
        summary = (
            f"forceClusterBootstrapInPod is still set: the next recovery bootstraps from {facts.forced_pod}"
            " without a check"
        )
        words = (f"spec.galera.recovery.forceClusterBootstrapInPod is {facts.forced_pod}",)
        found.append(
            Diagnosis("galera-forced-left", Severity.WARNING, summary, words, patch_of(cluster, off))
        )
    if facts.suspended and not facts.latched:
        summary = "the MariaDB is suspended: the operator does not fail over or restart anything"
        resume = patch_of(cluster, '{"spec":{"suspend":false}}')
        if analysis.outage is not None and facts.replicas:
            summary = (
                "the MariaDB is suspended; repair it first: a resumed operator does not compare histories"
            )
            resume = next_command(cluster, evidence, analysis)
        found.append(Diagnosis("galera-suspended", Severity.INFO, summary, ("spec.suspend is true",), resume))
    if not facts.latched:
        # the first member of a new cluster needs the file, until the operator removes it
        stale = [
            one for one in evidence.members if one.stale_bootstrap and not (facts.creating and one.alive)
        ]
        found += [_stale_bootstrap(cluster, one) for one in stale]
    return found


def _stale_bootstrap(cluster: ClusterRef, member: MemberEvidence) -> Diagnosis:
    """The operator leaves the bootstrap file behind if its recovery is ended by setting the condition."""
    name = member.name
    level = Severity.CRITICAL
    if server_of(member) is not None:
        level = Severity.WARNING  # nothing is broken by it yet
        summary = (
            f"{name} cannot rejoin after its next restart: 1-bootstrap.cnf makes it bootstrap a new cluster"
            " (mariadb-operator#1626)"
        )
        remedy = f"kubectl exec {name} -n {cluster.namespace} -c {CONTAINER} -- rm {CONFIG}/1-bootstrap.cnf"
    else:
        summary = (
            f"{name} does not start: 1-bootstrap.cnf makes it bootstrap a new cluster (mariadb-operator#1626)"
        )
        # without the file it would join and lose any data that only it has; a repair checks that first
        remedy = repair_of(cluster)
    words = (f"1-bootstrap.cnf is in the configuration of {name}, but no recovery is running",)
    return Diagnosis("galera-stale-bootstrap", level, summary, words, remedy, name)
