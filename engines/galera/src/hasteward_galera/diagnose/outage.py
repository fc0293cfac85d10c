"""Findings about a cluster without a Primary component, with the command that brings it back. Pure."""

from __future__ import annotations

from hasteward import (
    Authority,
    ClusterRef,
    Diagnosis,
    Hint,
    Severity,
    kubectl,
    why_not,
    with_flags,
)
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.analyse.bootstrap import BootstrapChoice, NoChoice, startable_members
from hasteward_galera.analyse.components import cannot_accept_writes, may_run, server_of
from hasteward_galera.analyse.members import awaits_deep_read
from hasteward_galera.analyse.operator_activity import OperatorWork, work_of
from hasteward_galera.analyse.outage import RecoveryStatus
from hasteward_galera.analyse.space import is_full
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.diagnose.commands import (
    choices_command,
    logs_command,
    patch_command,
    repair_command,
    sql_command,
    wait_command,
)
from hasteward_galera.diagnose.hard_stop import hard_stop_advice
from hasteward_galera.diagnose.login import has_no_login
from hasteward_galera.diagnose.space import space_advice
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.resources import claim_of
from hasteward_sql.mysql import release

#: from this version on, each provider option has a variable, and the old form is rejected
_OWN_VARIABLES = (11, 8)


def about_outage(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Return the finding that explains why a cluster without a Primary component serves no clients."""
    outage = analysis.outage
    if outage is None or work_of(evidence) is OperatorWork.CREATING:
        return []
    running = {member.name: member for member in evidence.members if may_run(member)}
    if not evidence.cluster.replicas and not running:
        summary = "the cluster is scaled to zero on purpose"
        remedy = patch_command(cluster, f'{{"spec":{{"replicas":{len(evidence.members)}}}}}')
        return [Diagnosis("galera-scaled-to-zero", Severity.INFO, summary, ("spec.replicas: 0",), remedy)]
    details: tuple[str, ...] = (outage.start.reason,)
    remedy = next_command(cluster, evidence, analysis)
    if not running:
        return [Diagnosis("galera-all-down", Severity.CRITICAL, "no server runs", details, remedy)]
    if any(server_of(member) for member in running.values()):
        summary = "servers run but none is Primary: clients cannot read or write"
        if outage.partitioned:
            summary += "; the members do not reach each other, so check the network between their pods"
        return [Diagnosis("galera-not-primary", Severity.CRITICAL, summary, details, remedy)]
    details = tuple(_why_no_answer(member) for member in running.values())
    if all(cannot_accept_writes(member) for member in running.values()):
        summary = "servers wait for a Primary component: nobody can log in until there is one"
        return [Diagnosis("galera-not-primary", Severity.CRITICAL, summary, details, remedy)]
    summary = "servers run but none answered: it is unknown whether the cluster works"
    remedy = logs_command(cluster, next(iter(running)))
    explained_by_login = all(map(has_no_login, running.values()))
    return (
        []
        if explained_by_login
        else [Diagnosis("galera-unasked", Severity.WARNING, summary, details, remedy)]
    )


def next_command(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> str:
    """Return the command that brings the cluster back, or finds out what prevents that."""
    if advice := hard_stop_advice(cluster, evidence, analysis):
        return advice
    outage = analysis.outage
    if outage is None:
        return choices_command(cluster, evidence, analysis)
    if outage.recovery.course is RecoveryStatus.UNDER_WAY:
        return await_recovery(cluster, evidence)
    if outage.partitioned:
        return logs_command(cluster, evidence.members[0].name)
    if isinstance(outage.start, BootstrapChoice) and all(server_of(member) for member in evidence.members):
        return _online_bootstrap_command(cluster, evidence, outage.start.member)
    return _repair_advice(cluster, evidence, analysis, outage.start)


def await_recovery(cluster: ClusterRef, evidence: Evidence) -> str:
    """Return the command that waits for the operator. A repair also notices if its recovery gets stuck."""
    return wait_command(cluster) if evidence.cluster.creating else repair_command(cluster)


def _repair_advice(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, start: BootstrapChoice | NoChoice
) -> str:
    """Return the repair command for an outage, with --promote --force if some data must be given up.

    If a volume could not be read and a repair could not read it either, return the command to inspect it.
    """
    repair = repair_command(cluster)
    first = evidence.member(start.member if isinstance(start, BootstrapChoice) else analysis.verdict.leader)
    if first is not None and is_full(first):  # its server could not start
        return space_advice(cluster, evidence, analysis, first)
    if isinstance(start, BootstrapChoice):
        return repair
    if analysis.authority is Authority.DIVERGED or analysis.verdict.illegible:
        choices = _members_to_choose_from(evidence, analysis)
        all_were_read = not any(map(awaits_deep_read, evidence.members))
        if all_were_read and choices and all(map(is_full, choices)):
            return space_advice(cluster, evidence, analysis, choices[0])
        return repair  # a person must decide, and it names the choices
    if analysis.authority is Authority.PROVABLE:
        standings = analysis.verdict.standings
        leader = next(
            assessment for assessment in analysis.assessments if standings[assessment.member] is Standing.IN
        )
        lost = " and ".join(
            f"{assessment.member}'s data"
            for assessment in analysis.assessments
            if assessment.branch is not None
        )
        command = with_flags(repair, promote=leader.ordinal, force=True)
        return Hint(f"keep the data of {leader.member}, which gives up {lost} (captured first): ", command)
    # A repair can read files that only need a helper pod or a stopped server.
    if any(map(awaits_deep_read, evidence.members)):
        return repair
    unknown = (question.member for question in analysis.verdict.questions if question.member)
    name = next(unknown, "")
    return kubectl(f"describe pvc {claim_of(name)} -n {cluster.namespace}") if name else repair


def _members_to_choose_from(evidence: Evidence, analysis: Analysis) -> list[MemberEvidence]:
    """Return the members whose data a person may keep: it is usable, and not known to be behind."""
    behind = {assessment.member for assessment in analysis.assessments if assessment.behind}
    return [member for member in startable_members(evidence, analysis.verdict) if member.name not in behind]


def _why_no_answer(member: MemberEvidence) -> str:
    """Return why the member's server did not answer, prefixed with the member's name exactly once."""
    prefix = f"{member.name}: "
    return prefix + why_not(member.server).removeprefix(prefix)


def _online_bootstrap_command(cluster: ClusterRef, evidence: Evidence, member: str) -> str:
    """Return the command that makes a running server Primary without a restart (``pc.bootstrap``).

    It is proposed only if all servers run.
    """
    server = server_of(evidence.member(member))
    has_variable = server is not None and release(server.version) >= _OWN_VARIABLES
    option = "wsrep_provider_pc_bootstrap=ON" if has_variable else "wsrep_provider_options='pc.bootstrap=YES'"
    return sql_command(cluster, member, f"SET GLOBAL {option}")
