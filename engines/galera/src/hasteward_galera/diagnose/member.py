"""Findings about one member. Pure."""

from __future__ import annotations

from hasteward import (
    Absent,
    Assessment,
    Authority,
    ClusterRef,
    Diagnosis,
    Forbidden,
    Health,
    Known,
    Severity,
)
from hasteward_galera.analyse import (
    Analysis,
    Standing,
    cannot_accept_writes,
    cause_of,
    has_no_socket,
    is_full,
    loops_in_transfer,
    server_of,
    unasked,
    work_of,
)
from hasteward_galera.analyse.members import FOUND_NO_PRIMARY, awaits_deep_read
from hasteward_galera.analyse.remedy import is_ruined
from hasteward_galera.diagnose.availability import DESYNCED, is_slow
from hasteward_galera.diagnose.commands import logs_of, overwrite, repair_for, repair_of, sql_on, triage_of
from hasteward_galera.diagnose.login import refuses_login
from hasteward_galera.evidence import CRASHES, Evidence, MemberEvidence, ServerFacts
from hasteward_galera.facts.formatting import counted

Finding = tuple[str, Severity, str, str]


def about_member(
    cluster: ClusterRef, evidence: Evidence, member: MemberEvidence, analysis: Analysis
) -> list[Diagnosis]:
    """Problems of one member: its state, server, volume and pod."""
    assessment = analysis.assessment(member.name)
    if assessment is None:
        return []
    found: list[Finding] = []
    if work_of(evidence) is None and not refuses_login(member):
        remedy = _remedy(cluster, member, assessment, analysis)
        found = _cause(member, analysis, remedy)
        if not found and not _outage_explains(evidence, member, analysis):
            found = _health(cluster, member, assessment, analysis, remedy)
    found += [*_server(cluster, evidence, member), *_object_findings(cluster, member)]
    missing = tuple(f"unknown: {what}" for what in assessment.missing)
    words = (*assessment.evidence, *missing)
    return [Diagnosis(name, level, text, words, remedy, member.name) for name, level, text, remedy in found]


def _outage_explains(evidence: Evidence, member: MemberEvidence, analysis: Analysis) -> bool:
    """Whether the cluster is known to be down, and the member has no fault beyond that."""
    if analysis.outage is None or unasked(evidence):
        return False
    return cause_of(member) in {"", FOUND_NO_PRIMARY}


def _remedy(cluster: ClusterRef, member: MemberEvidence, assessment: Assessment, analysis: Analysis) -> str:
    """The command that brings an unwell member back, or shows what is in the way."""
    standing = analysis.verdict.standings[member.name]
    if analysis.outage is not None:
        return ""  # the finding about the outage has the command for all members
    if standing is Standing.OWN or analysis.verdict.illegible:
        return repair_of(cluster)  # it names the choices
    if command := repair_for(cluster, analysis, member.name):
        return command
    if awaits_deep_read(member):
        # a repair reads the files itself
        return repair_of(cluster) if is_ruined(member) or _keeps_failing(member) else triage_of(cluster)
    if standing in {Standing.PRESUMED, Standing.UNJOINED, Standing.UNFINISHED} and not is_full(member):
        return overwrite(cluster, assessment)
    return _describe(cluster, member)


def _keeps_failing(member: MemberEvidence) -> bool:
    """Whether the member's server has used up its restarts, with an error that a new copy may end."""
    if not isinstance(member.pod, Known) or is_full(member) or member.found_nobody:
        return False
    return bool(member.cause) and member.pod.value.restarts >= CRASHES


def _describe(cluster: ClusterRef, member: MemberEvidence) -> str:
    if isinstance(member.pod, Absent):
        return f"kubectl describe statefulset {cluster.name} -n {cluster.namespace}"
    return f"kubectl describe pod {member.name} -n {cluster.namespace}"


def _cause(member: MemberEvidence, analysis: Analysis, remedy: str) -> list[Finding]:
    """Why it cannot join, if that is known."""
    name, standing = member.name, analysis.verdict.standings[member.name]
    if standing is Standing.UNFINISHED:
        summary = (
            f"a state transfer to {name} was never completed: its data is unusable (mariadb-operator#1108)"
        )
        return [("galera-aborted-transfer", Severity.CRITICAL, summary, remedy)]
    if standing is Standing.UNJOINED:
        summary = f"{name} has data without a history: its origin is unknown (mariadb-operator#1701)"
        return [("galera-no-history", Severity.CRITICAL, summary, remedy)]
    if loops_in_transfer(member) and analysis.verdict.components:
        summary = f"{name} is restarted again and again before its state transfer is complete"
        return [("galera-transfer-loop", Severity.CRITICAL, summary, remedy)]
    return []


def _health(
    cluster: ClusterRef, member: MemberEvidence, assessment: Assessment, analysis: Analysis, remedy: str
) -> list[Finding]:
    name = member.name
    if isinstance(member.server, Forbidden):
        may = f"kubectl auth can-i --list -n {cluster.namespace}"
        return [("galera-member-unread", Severity.WARNING, f"the server of {name} may not be queried", may)]
    match assessment.health:
        case Health.DOWN:
            summary = "; ".join(filter(None, (f"{name} is down", cause_of(member))))
            return [("galera-member-down", Severity.CRITICAL, summary, remedy)]
        case Health.NOT_STREAMING:
            finding, summary = "galera-member-apart", f"{name} runs but is not part of the cluster"
            if analysis.verdict.standings[name] is Standing.EMPTY:
                finding = "galera-second-cluster"
                summary = f"{name} is a second, empty cluster: clients that connect to it find no data"
            return [(finding, Severity.CRITICAL, summary, remedy)]
        case Health.UNDETERMINABLE if cannot_accept_writes(member):
            summary = "; ".join(filter(None, (f"{name} accepts no connections yet", cause_of(member))))
            remedy = logs_of(cluster, name) if analysis.outage is None else ""
            return [("galera-member-unread", Severity.WARNING, summary, remedy)]
        case Health.UNDETERMINABLE:
            summary = f"the state of {name} is unknown"
            if isinstance(member.pod, Known) and server_of(member) is None and not has_no_socket(member):
                summary += ": its container runs, but its server does not answer"
            split = analysis.authority is Authority.DIVERGED and server_of(member) is not None
            remedy = repair_of(cluster) if split else logs_of(cluster, member.name)
            return [("galera-member-unread", Severity.WARNING, summary, remedy)]
        case Health.LAGGING | Health.HEALTHY:
            return []


def _unsynced(cluster: ClusterRef, evidence: Evidence, name: str, server: ServerFacts) -> Finding:
    """A lock desyncs a server just as a transfer does. But a donor has a joiner in its component."""
    servers = [found for one in evidence.members if (found := server_of(one)) and found.primary]
    settled = [one for one in servers if one.view == server.view and one.state in {"Synced", DESYNCED}]
    lock = "FLUSH TABLES WITH READ LOCK or BACKUP STAGE"
    if server.state == DESYNCED and len(settled) >= server.size:
        summary = f"{name} is desynced while no member joins: a session holds {lock}, as backups do"
        remedy = f"let that session end, or KILL it: {sql_on(cluster, name, 'SHOW FULL PROCESSLIST')}"
        return "galera-locked", Severity.WARNING, summary, remedy
    what = {
        DESYNCED: f"it sends a state transfer, or a session holds {lock}",
        "Joined": "it applies what it has missed",
    }.get(server.state, "it receives a state transfer")
    return "galera-transfer", Severity.WARNING, f"{name} is {server.state}: {what}", logs_of(cluster, name)


def _server(cluster: ClusterRef, evidence: Evidence, member: MemberEvidence) -> list[Finding]:
    server, found = server_of(member), []
    if server is None:
        return []
    name = member.name
    if server.desynced:
        summary = f"{name} is desynced (wsrep_desync) and may fall behind without limit"
        remedy = sql_on(cluster, name, "SET GLOBAL wsrep_desync=OFF")
        found.append(("galera-desynced", Severity.WARNING, summary, remedy))
    elif server.primary and not server.synced:
        found.append(_unsynced(cluster, evidence, name, server))
    if not server.stalled and is_slow(server):
        summary = (
            f"{name} cannot keep up and slows down all writes: {counted(server.queue, 'write-set')} queued,"
            f" paused by flow control {server.paused:.0%} of the time"
        )
        remedy = sql_on(cluster, name, "SHOW GLOBAL STATUS LIKE 'wsrep_flow%'")
        found.append(("galera-flow-control", Severity.WARNING, summary, remedy))
    if server.primary and server.synced and server.position is not None and server.view is None:
        summary = f"{name} does not show the members of its component, so a split-brain would go unnoticed"
        found.append(("galera-view-unread", Severity.INFO, summary, logs_of(cluster, member.name)))
    return found


def _object_findings(cluster: ClusterRef, member: MemberEvidence) -> list[Finding]:
    found = []
    if isinstance(member.pod, Known) and not member.pod.value.scheduled:
        summary = (
            f"the pod of {member.name} cannot be scheduled, and the operator's recovery waits for it forever"
        )
        found.append(("galera-unscheduled", Severity.CRITICAL, summary, _describe(cluster, member)))
    if isinstance(member.claim, Known) and (users := member.claim.value.users) and member.job is None:
        summary = f"another pod uses the volume of {member.name}: {', '.join(users)}"
        remedy = f"kubectl describe pod {users[0]} -n {cluster.namespace}"
        found.append(("galera-volume-in-use", Severity.WARNING, summary, remedy))
    return found
