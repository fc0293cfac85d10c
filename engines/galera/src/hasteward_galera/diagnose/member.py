"""Findings about one member. Pure."""

from __future__ import annotations

from typing import NamedTuple

from hasteward import (
    Absent,
    Assessment,
    Authority,
    ClusterRef,
    Diagnosis,
    Forbidden,
    Health,
    Hint,
    Known,
    Severity,
    counted,
    kubectl,
)
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.analyse.components import (
    cannot_accept_writes,
    has_no_socket,
    is_serving,
    possible_writers,
    primary_servers,
    server_of,
)
from hasteward_galera.analyse.members import FOUND_NO_PRIMARY, awaits_deep_read, cause_of, with_cause
from hasteward_galera.analyse.operator_activity import work_of
from hasteward_galera.analyse.remedy import is_ruined, loops_in_transfer
from hasteward_galera.analyse.space import is_full
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.diagnose.availability import DESYNCED, is_slow
from hasteward_galera.diagnose.commands import (
    choices_command,
    deep_triage_command,
    logs_command,
    overwrite_advice,
    repair_command,
    repair_command_for,
    sql_command,
)
from hasteward_galera.diagnose.login import has_no_login
from hasteward_galera.evidence import CRASHES, Evidence, MemberEvidence, ServerFacts


class Finding(NamedTuple):
    """A `Diagnosis` without the member and the evidence, which all findings about one member share."""

    id: str
    severity: Severity
    summary: str
    remedy: str


def about_member(
    cluster: ClusterRef, evidence: Evidence, member: MemberEvidence, analysis: Analysis
) -> list[Diagnosis]:
    """Return the findings about one member's health, server, pod and PVC.

    Its health is not reported if the operator's work, a refused login or an outage already explains it.
    """
    assessment = analysis.assessment(member.name)
    if assessment is None:
        return []
    findings: list[Finding] = []
    if work_of(evidence) is None and not has_no_login(member):
        remedy = _remedy(cluster, evidence, member, assessment, analysis)
        findings = _about_failed_join(member, analysis, remedy)
        if not findings and not _outage_explains(evidence, member, analysis):
            findings = _about_health(cluster, member, assessment, analysis, remedy)
    findings += [*_about_server(cluster, evidence, member), *_about_pod_and_pvc(cluster, member)]
    missing = tuple(f"unknown: {what}" for what in assessment.missing)
    details = (*assessment.evidence, *missing)
    return [
        Diagnosis(finding.id, finding.severity, finding.summary, details, finding.remedy, member.name)
        for finding in findings
    ]


def _outage_explains(evidence: Evidence, member: MemberEvidence, analysis: Analysis) -> bool:
    """Tell whether the cluster is known to be down, and the member has no fault beyond that."""
    if analysis.outage is None or possible_writers(evidence):
        return False
    return cause_of(member) in {"", FOUND_NO_PRIMARY}


def _remedy(
    cluster: ClusterRef,
    evidence: Evidence,
    member: MemberEvidence,
    assessment: Assessment,
    analysis: Analysis,
) -> str:
    """Return the command that brings an unhealthy member back, or shows what prevents that."""
    standing = analysis.verdict.standings[member.name]
    if analysis.outage is not None:
        return ""  # the finding about the outage has the command for all members
    # The user must decide about diverged data, and about files that give no position (illegible).
    if standing is Standing.OWN or analysis.verdict.illegible:
        return choices_command(cluster, evidence, analysis)
    if command := repair_command_for(cluster, analysis, member.name):
        return command
    if _retries_transfer(member):
        wait = kubectl(f"wait pod {member.name} -n {cluster.namespace} --for=condition=Ready --timeout=5m")
        return Hint("it asks for a state transfer by itself when it is restarted: ", wait)
    if awaits_deep_read(member):
        return _remedy_for_unread(cluster, evidence, member, assessment, analysis)
    # The others are not proven to have this member's data, so the advice is a forced overwrite with a
    # capture.
    is_unproven = standing in {Standing.PRESUMED, Standing.UNJOINED, Standing.UNFINISHED}
    if is_unproven and not is_full(member) and analysis.authority is not Authority.UNDETERMINABLE:
        return overwrite_advice(cluster, assessment)
    return _describe_command(cluster, member)


def _retries_transfer(member: MemberEvidence) -> bool:
    """Tell whether the member's server has exited in a state transfer, and the next attempt may succeed.

    A server that fails to apply an IST, as on damaged files, drops its position and then asks for all data.
    """
    if not isinstance(member.pod, Known) or member.alive or is_full(member):
        return False
    return member.transfer_failed and member.pod.value.restarts < CRASHES


def _remedy_for_unread(
    cluster: ClusterRef,
    evidence: Evidence,
    member: MemberEvidence,
    assessment: Assessment,
    analysis: Analysis,
) -> str:
    """Return the command for a member that is down beside a running cluster, and whose files were not read.

    If no server starts on the files, they have to be overwritten whatever a read would show. They may give no
    position, so only a forced repair is sure to be accepted, and only if no other member is in doubt.
    """
    is_only_doubt = all(question.member == member.name for question in analysis.verdict.questions)
    has_donor = any(map(is_serving, evidence.members))
    if is_ruined(member) and is_only_doubt and has_donor:
        return overwrite_advice(cluster, assessment, f"whatever only {member.name} may have")
    return deep_triage_command(cluster)


def _describe_command(cluster: ClusterRef, member: MemberEvidence) -> str:
    """Return the command that describes the member's pod, or the StatefulSet if there is no pod."""
    if isinstance(member.pod, Absent):
        return kubectl(f"describe statefulset {cluster.name} -n {cluster.namespace}")
    return kubectl(f"describe pod {member.name} -n {cluster.namespace}")


def _about_failed_join(member: MemberEvidence, analysis: Analysis, remedy: str) -> list[Finding]:
    """Return a finding if it is known why the member cannot join: a failed transfer, or no history."""
    name = member.name
    standing = analysis.verdict.standings[member.name]
    if standing is Standing.UNFINISHED:
        summary = (
            f"a state transfer to {name} was never completed: its data is unusable (mariadb-operator#1108)"
        )
        return [Finding("galera-aborted-transfer", Severity.CRITICAL, summary, remedy)]
    if standing is Standing.UNJOINED:
        summary = f"{name} has data without a history: its origin is unknown (mariadb-operator#1701)"
        return [Finding("galera-no-history", Severity.CRITICAL, summary, remedy)]
    if loops_in_transfer(member) and analysis.verdict.components:
        summary = f"{name} is restarted again and again before its state transfer is complete"
        return [Finding("galera-transfer-loop", Severity.CRITICAL, summary, remedy)]
    return []


def _about_health(
    cluster: ClusterRef, member: MemberEvidence, assessment: Assessment, analysis: Analysis, remedy: str
) -> list[Finding]:
    """Return a finding if the member is down, outside the cluster, or in an unknown state."""
    name = member.name
    if isinstance(member.server, Forbidden):
        command = kubectl(f"auth can-i --list -n {cluster.namespace}")
        return [
            Finding(
                "galera-member-unread", Severity.WARNING, f"the server of {name} may not be queried", command
            )
        ]
    match assessment.health:
        case Health.DOWN:
            summary = with_cause(f"{name} is down", member)
            return [Finding("galera-member-down", Severity.CRITICAL, summary, remedy)]
        case Health.NOT_STREAMING:
            finding_id = "galera-member-apart"
            summary = f"{name} runs but is not part of the cluster"
            if analysis.verdict.standings[name] is Standing.EMPTY:
                finding_id = "galera-second-cluster"
                summary = f"{name} is a second, empty cluster: clients that connect to it find no data"
            return [Finding(finding_id, Severity.CRITICAL, summary, remedy)]
        case Health.UNDETERMINABLE if cannot_accept_writes(member):
            summary = with_cause(f"{name} accepts no connections yet", member)
            remedy = logs_command(cluster, name) if analysis.outage is None else ""
            return [Finding("galera-member-unread", Severity.WARNING, summary, remedy)]
        case Health.UNDETERMINABLE:
            summary = f"the state of {name} is unknown"
            if isinstance(member.pod, Known) and server_of(member) is None and not has_no_socket(member):
                summary += ": its container runs, but its server does not answer"
            is_in_split = analysis.authority is Authority.DIVERGED and server_of(member) is not None
            remedy = repair_command(cluster) if is_in_split else logs_command(cluster, member.name)
            return [Finding("galera-member-unread", Severity.WARNING, summary, remedy)]
        case Health.LAGGING | Health.HEALTHY:
            return []


def _about_unsynced(cluster: ClusterRef, evidence: Evidence, name: str, server: ServerFacts) -> Finding:
    """Explain why a server in the Primary component is not Synced: a state transfer, or a backup lock.

    Both put a server into the state Donor/Desynced. If nobody in its component is joining, it is a lock.
    """
    servers = primary_servers(evidence).values()
    not_joining = [
        peer for peer in servers if peer.view == server.view and peer.state in {"Synced", DESYNCED}
    ]
    lock = "FLUSH TABLES WITH READ LOCK or BACKUP STAGE"
    if server.state == DESYNCED and len(not_joining) >= server.size:
        summary = f"{name} is desynced while no member joins: a session holds {lock}, as backups do"
        remedy = Hint(
            "let that session end, or KILL it: ", sql_command(cluster, name, "SHOW FULL PROCESSLIST")
        )
        return Finding("galera-locked", Severity.WARNING, summary, remedy)
    activities = {
        DESYNCED: f"it sends a state transfer, or a session holds {lock}",
        "Joined": "it applies what it has missed",
    }
    activity = activities.get(server.state, "it receives a state transfer")
    summary = f"{name} is {server.state}: {activity}"
    return Finding("galera-transfer", Severity.WARNING, summary, logs_command(cluster, name))


def _about_server(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence) -> list[Finding]:
    """Return findings about a server that answered: it is not Synced, is too slow, or shows no view."""
    server = server_of(member)
    findings = []
    if server is None:
        return []
    name = member.name
    if server.desynced:
        summary = f"{name} is desynced (wsrep_desync) and may fall behind without limit"
        remedy = sql_command(cluster, name, "SET GLOBAL wsrep_desync=OFF")
        findings.append(Finding("galera-desynced", Severity.WARNING, summary, remedy))
    elif server.primary and not server.synced:
        findings.append(_about_unsynced(cluster, evidence, name, server))
    if not server.stalled and is_slow(server):
        summary = (
            f"{name} cannot keep up and slows down all writes: {counted(server.queue, 'write-set')} queued,"
            f" paused by flow control {server.paused:.0%} of the time"
        )
        remedy = sql_command(cluster, name, "SHOW GLOBAL STATUS LIKE 'wsrep_flow%'")
        findings.append(Finding("galera-flow-control", Severity.WARNING, summary, remedy))
    if server.primary and server.synced and server.position is not None and server.view is None:
        summary = f"{name} does not show the members of its component, so a split-brain would go unnoticed"
        findings.append(
            Finding("galera-view-unread", Severity.INFO, summary, logs_command(cluster, member.name))
        )
    return findings


def _about_pod_and_pvc(cluster: ClusterRef, member: MemberEvidence) -> list[Finding]:
    """Return findings if the member's pod cannot be scheduled, or a foreign pod uses its PVC."""
    findings = []
    if isinstance(member.pod, Known) and not member.pod.value.scheduled:
        summary = (
            f"the pod of {member.name} cannot be scheduled, and the operator's recovery waits for it forever"
        )
        findings.append(
            Finding("galera-unscheduled", Severity.CRITICAL, summary, _describe_command(cluster, member))
        )
    users = member.claim.value.users if isinstance(member.claim, Known) else ()
    if users and member.job is None:
        summary = f"another pod uses the volume of {member.name}: {', '.join(users)}"
        remedy = kubectl(f"describe pod {users[0]} -n {cluster.namespace}")
        findings.append(Finding("galera-volume-in-use", Severity.WARNING, summary, remedy))
    return findings
