"""Builds the triage report of a MariaDB with asynchronous replication. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import (
    Absent,
    Assessment,
    Authority,
    Branch,
    ClusterRef,
    Diagnosis,
    Forbidden,
    Known,
    Severity,
    TriageReport,
    why_not,
)
from hasteward_galera.analyse.replicas import Fault, State, compared, errant, judge, state_of
from hasteward_galera.analyse.replication import operator_work, primary_doubt
from hasteward_galera.analyse.space import is_almost_full, is_exhausted
from hasteward_galera.diagnose.commands import logs_of, sql_on
from hasteward_galera.diagnose.login import about_login, refuses_login
from hasteward_galera.diagnose.rebuild import await_operator, rebuild
from hasteward_galera.evidence import ReplicationEvidence, ReplicationMember
from hasteward_galera.facts.formatting import counted, human, listed
from hasteward_galera.facts.replication import needs_rebuild
from hasteward_galera.resources import claim_of

_LIMITS = Diagnosis(
    "replication-gtid-limits",
    Severity.INFO,
    "GTIDs were compared, rows were not",
    (
        "a change of the primary can erase the trace of rows that only a replica or the old primary had",
        "neither do writes with sql_log_bin=0, nor transactions that were skipped or filtered",
    ),
    "",
)
_FINDINGS = {
    Fault.DOWN: ("replication-member-down", Severity.CRITICAL),
    Fault.UNREAD: ("replication-member-unread", Severity.WARNING),
    Fault.DETACHED: ("replication-no-source", Severity.CRITICAL),
    Fault.OTHER_SOURCE: ("replication-other-source", Severity.CRITICAL),
    Fault.STOPPED: ("replication-stopped", Severity.CRITICAL),
    Fault.CONNECTING: ("replication-disconnected", Severity.CRITICAL),
    Fault.LAGGING: ("replication-lag", Severity.WARNING),
}


def replication_report(cluster: ClusterRef, evidence: ReplicationEvidence) -> TriageReport:
    """The whole answer to triage; causes come before their consequences."""
    facts = evidence.cluster
    authority, reason = judge(evidence)
    members = sorted(evidence.members, key=lambda one: one.name != facts.primary)
    found = [*about_login(cluster, facts, members), *_about_operator(cluster, evidence)]
    for about in (_about_volume, _about_gtids, _about_state, _about_read_only):
        found += [finding for member in members for finding in about(cluster, evidence, member)]
    found.sort(key=lambda one: one.severity is not Severity.CRITICAL)
    return TriageReport(
        cluster=cluster,
        authority=authority,
        authority_reason=reason,
        assessments=tuple(_assessment(evidence, one) for one in evidence.members),
        diagnoses=tuple(found if primary_doubt(evidence) else [*found, _LIMITS]),
        newest=(facts.primary,) if authority is Authority.PROVABLE else (),
        primaries=(facts.primary,) if facts.primary else (),
        maintenance="the MariaDB is suspended (spec.suspend)" if facts.suspended else "",
        unrepaired="a MariaDB with replication is triaged, but not repaired: mariadb-operator rebuilds"
        f" the replicas of {cluster.name}",
    )


def _assessment(evidence: ReplicationEvidence, member: ReplicationMember) -> Assessment:
    state, gtids = state_of(evidence, member), compared(evidence, member)
    words, missing, branch = [f"it {state.text}"], [], None
    details: dict[str, object] = {"errors": list(state.errors)}
    if isinstance(member.pod, Known):
        pod = member.pod.value
        how = pod.reason or ("ready" if pod.ready else "not ready")
        words.append(f"pod {pod.phase} ({how}), {counted(pod.restarts, 'restart')}")
    if isinstance(member.server, Known):
        server = member.server.value
        position = ",".join(map(str, server.position))
        words.append(f"{'read-only' if server.read_only else 'writable'}, at GTID {position or '(none)'}")
        details |= {"gtid": position, "readOnly": server.read_only}
    else:
        missing.append(why_not(member.server))
    if member.channel:
        details |= {"lagSeconds": member.channel.behind, "delaySeconds": member.channel.delay}
    if gtids is None:
        branch = Branch("its data, which could not be compared", None)
    elif gtids.errant or gtids.unknown:
        branch = Branch(f"its transactions up to {listed(map(str, gtids.errant or gtids.unknown))}", None)
        missing += [f"whether the primary got {one} before it was promoted" for one in gtids.unknown]
    return Assessment(
        member=member.name,
        role="primary" if member.name == evidence.cluster.primary else "replica",
        health=state.health,
        evidence=tuple(words),
        missing=tuple(missing),
        details=details,
        ordinal=member.ordinal,
        branch=branch,
    )


def _describe(cluster: ClusterRef, kind: str, name: str = "") -> str:
    return f"kubectl describe {kind} {name or cluster.name} -n {cluster.namespace}"


def _about_operator(cluster: ClusterRef, evidence: ReplicationEvidence) -> Iterator[Diagnosis]:
    facts, doubt = evidence.cluster, primary_doubt(evidence)
    silent = evidence.primary is None and any(one.name == facts.primary for one in evidence.members)
    if work := operator_work(facts):
        summary = f"mariadb-operator {work}"
        yield Diagnosis(
            "replication-operator-busy", Severity.INFO, summary, (), await_operator(cluster, facts)
        )
    elif doubt and not silent:  # a silent primary has a finding of its own
        yield Diagnosis("replication-no-primary", Severity.CRITICAL, doubt, (), _describe(cluster, "mariadb"))


def _about_volume(
    cluster: ClusterRef, _evidence: ReplicationEvidence, member: ReplicationMember
) -> Iterator[Diagnosis]:
    if not isinstance(member.volume, Known):
        return
    name, volume = member.name, member.volume.value
    if (full := is_exhausted(volume)) or is_almost_full(volume):
        yield Diagnosis(
            "replication-disk",
            Severity.CRITICAL if full else Severity.WARNING,
            f"the volume of {name} is {'full' if full else 'almost full'}",
            (f"{human(volume.free)} of {human(volume.size)} free{', but no inode' * volume.no_inodes}",),
            _describe(cluster, "pvc", claim_of(name)),
            name,
        )


def _about_gtids(
    cluster: ClusterRef, evidence: ReplicationEvidence, member: ReplicationMember
) -> Iterator[Diagnosis]:
    name = member.name
    if not (last := errant(evidence).get(name)):
        return
    if member.channel:
        remedy = rebuild(cluster, evidence, name)
    else:
        remedy = f"save them now: hasteward backup {cluster.flags} -i {member.ordinal}"
    yield Diagnosis(
        "replication-errant",
        Severity.CRITICAL,
        f"{name} has transactions that the primary {evidence.cluster.primary} lacks",
        (
            f"the last is {last}",
            "when the operator points it to a primary, the rows stay and this trace may go",
        ),
        remedy,
        name,
    )


def _about_state(
    cluster: ClusterRef, evidence: ReplicationEvidence, member: ReplicationMember
) -> Iterator[Diagnosis]:
    name, state = member.name, state_of(evidence, member)
    if state.fault is None or refuses_login(member):
        return
    finding, severity = _FINDINGS[state.fault]
    remedy = _remedy(cluster, evidence, member, state)
    if operator_work(evidence.cluster) and not needs_rebuild(state.errors):
        severity, remedy = Severity.WARNING, ""
    words = ("the server's log has the error's text, which can contain rows",) if state.errors else ()
    yield Diagnosis(finding, severity, f"{name} {state.text}", words, remedy, name)


def _remedy(
    cluster: ClusterRef, evidence: ReplicationEvidence, member: ReplicationMember, state: State
) -> str:
    """Without a certain primary, a replica may have the only copy, and nothing is to be changed on it."""
    name = member.name
    if primary_doubt(evidence):
        return _inspect(cluster, member)
    if needs_rebuild(state.errors) or state.fault is Fault.OTHER_SOURCE:
        return "" if name in errant(evidence) else rebuild(cluster, evidence, name)
    match state.fault:
        case Fault.STOPPED if member.channel:
            return sql_on(cluster, name, "START SLAVE")
        case Fault.LAGGING:
            return sql_on(cluster, name, "SHOW FULL PROCESSLIST")
        case Fault.DETACHED:
            return await_operator(cluster, evidence.cluster)
        case _:
            return _inspect(cluster, member)


def _inspect(cluster: ClusterRef, member: ReplicationMember) -> str:
    if isinstance(member.server, Forbidden):
        return f"kubectl auth can-i --list -n {cluster.namespace}"
    if isinstance(member.pod, Absent):
        return _describe(cluster, "statefulset")
    started = isinstance(member.pod, Known) and (member.pod.value.running or member.pod.value.restarts)
    return logs_of(cluster, member.name) if started else _describe(cluster, "pod", member.name)


def _about_read_only(
    cluster: ClusterRef, evidence: ReplicationEvidence, member: ReplicationMember
) -> Iterator[Diagnosis]:
    """A server starts writable, and before 26.10 the operator corrects that only while all are Ready."""
    name, facts = member.name, evidence.cluster
    if not isinstance(member.server, Known) or primary_doubt(evidence):
        return
    severity = Severity.WARNING if operator_work(facts) else Severity.CRITICAL
    if name != facts.primary and not member.server.value.read_only:
        summary = f"{name} is not the primary, but accepts writes"
        remedy = sql_on(cluster, name, "SET GLOBAL read_only=ON")
        yield Diagnosis("replication-writable", severity, summary, ("read_only is OFF",), remedy, name)
    if name == facts.primary and member.server.value.read_only and not facts.read_only:
        summary, remedy = (
            f"the primary {name} is read-only",
            sql_on(cluster, name, "SET GLOBAL read_only=OFF"),
        )
        yield Diagnosis("replication-read-only", severity, summary, ("read_only is ON",), remedy, name)
