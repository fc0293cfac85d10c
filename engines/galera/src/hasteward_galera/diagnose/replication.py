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
    Hint,
    Known,
    Severity,
    Suggestion,
    TriageReport,
    counted,
    kubectl,
    rounded_size,
    why_not,
)
from hasteward_galera.analyse.replicas import (
    ReplicaFault,
    ReplicaState,
    compare_with_primary,
    errant_members,
    judge,
    state_of,
)
from hasteward_galera.analyse.replication_primary import operator_work, primary_doubt
from hasteward_galera.analyse.space import is_almost_full, is_exhausted
from hasteward_galera.diagnose.commands import logs_command, sql_command
from hasteward_galera.diagnose.login import about_login, has_no_login
from hasteward_galera.diagnose.rebuild import await_operator, rebuild
from hasteward_galera.evidence import ReplicationEvidence, ReplicationMember
from hasteward_galera.facts.formatting import listed
from hasteward_galera.facts.replication import needs_rebuild
from hasteward_galera.resources import claim_of

_GTID_LIMITS_NOTE = Diagnosis(
    "replication-gtid-limits",
    Severity.INFO,
    "GTIDs were compared, rows were not",
    (
        "a change of the primary can erase the trace of rows that only a replica or the old primary had",
        "GTIDs do not show writes with sql_log_bin=0, or transactions that were skipped or filtered",
    ),
    "",
)
_FINDINGS = {
    ReplicaFault.DOWN: ("replication-member-down", Severity.CRITICAL),
    ReplicaFault.UNREAD: ("replication-member-unread", Severity.WARNING),
    ReplicaFault.DETACHED: ("replication-no-source", Severity.CRITICAL),
    ReplicaFault.OTHER_SOURCE: ("replication-other-source", Severity.CRITICAL),
    ReplicaFault.STOPPED: ("replication-stopped", Severity.CRITICAL),
    ReplicaFault.CONNECTING: ("replication-disconnected", Severity.CRITICAL),
    ReplicaFault.LAGGING: ("replication-lag", Severity.WARNING),
}


def replication_report(cluster: ClusterRef, evidence: ReplicationEvidence) -> TriageReport:
    """Build the triage report of a MariaDB with asynchronous replication.

    Critical findings come first. Apart from that, causes come before their consequences.
    """
    facts = evidence.cluster
    authority, reason = judge(evidence)
    primary_first = sorted(evidence.members, key=lambda member: member.name != facts.primary)
    findings = [*about_login(cluster, facts, primary_first), *_about_operator(cluster, evidence)]
    for about in (_about_volume, _about_gtids, _about_state, _about_read_only):
        for member in primary_first:
            findings += about(cluster, evidence, member)
    findings.sort(key=lambda finding: finding.severity is not Severity.CRITICAL)
    if not primary_doubt(evidence):
        findings.append(_GTID_LIMITS_NOTE)
    return TriageReport(
        cluster=cluster,
        authority=authority,
        authority_reason=reason,
        assessments=tuple(_assessment(evidence, member) for member in evidence.members),
        diagnoses=tuple(findings),
        newest=(facts.primary,) if authority is Authority.PROVABLE else (),
        primaries=(facts.primary,) if facts.primary else (),
        maintenance="the MariaDB is suspended (spec.suspend)" if facts.suspended else "",
        unrepaired="a MariaDB with replication is triaged, but not repaired: mariadb-operator rebuilds"
        f" the replicas of {cluster.name}",
    )


def _assessment(evidence: ReplicationEvidence, member: ReplicationMember) -> Assessment:
    """Assess one member for the report: its health, its GTIDs, and what overwriting it would lose."""
    state = state_of(evidence, member)
    gtids = compare_with_primary(evidence, member)
    lines = [f"it {state.text}"]
    missing = []
    branch = None
    details: dict[str, object] = {"errors": list(state.errors)}
    if isinstance(member.pod, Known):
        pod = member.pod.value
        readiness = "ready" if pod.ready else "not ready"
        lines.append(f"pod {pod.phase} ({pod.reason or readiness}), {counted(pod.restarts, 'restart')}")
    if isinstance(member.server, Known):
        server = member.server.value
        position = ",".join(map(str, server.position))
        lines.append(f"{'read-only' if server.read_only else 'writable'}, at GTID {position or '(none)'}")
        details |= {"gtid": position, "readOnly": server.read_only}
    else:
        missing.append(why_not(member.server))
    if member.channel:
        details |= {"lagSeconds": member.channel.behind, "delaySeconds": member.channel.delay}
    if gtids is None:
        branch = Branch("its data, which could not be compared", None)
    elif gtids.errant or gtids.unknown:
        branch = Branch(f"its transactions up to {listed(map(str, gtids.errant or gtids.unknown))}", None)
        missing += [f"whether the primary got {gtid} before it was promoted" for gtid in gtids.unknown]
    return Assessment(
        member=member.name,
        role="primary" if member.name == evidence.cluster.primary else "replica",
        health=state.health,
        evidence=tuple(lines),
        missing=tuple(missing),
        details=details,
        ordinal=member.ordinal,
        branch=branch,
    )


def _describe_command(cluster: ClusterRef, kind: str, name: str = "") -> str:
    """Return the ``kubectl describe`` command for an object, which by default has the cluster's name."""
    return kubectl(f"describe {kind} {name or cluster.name} -n {cluster.namespace}")


def _about_operator(cluster: ClusterRef, evidence: ReplicationEvidence) -> Iterator[Diagnosis]:
    """Yield a finding if the operator is busy with the cluster, or names no reliable primary."""
    facts = evidence.cluster
    doubt = primary_doubt(evidence)
    primary_is_silent = evidence.primary is None and any(
        member.name == facts.primary for member in evidence.members
    )
    if work := operator_work(facts):
        summary = f"mariadb-operator {work}"
        yield Diagnosis(
            "replication-operator-busy", Severity.INFO, summary, (), await_operator(cluster, facts)
        )
    elif doubt and not primary_is_silent:  # a silent primary has a finding of its own
        yield Diagnosis(
            "replication-no-primary", Severity.CRITICAL, doubt, (), _describe_command(cluster, "mariadb")
        )


def _about_volume(
    cluster: ClusterRef, _evidence: ReplicationEvidence, member: ReplicationMember
) -> Iterator[Diagnosis]:
    """Yield a finding if the member's volume is full or almost full."""
    if not isinstance(member.volume, Known):
        return
    name = member.name
    volume = member.volume.value
    full = is_exhausted(volume)
    if full or is_almost_full(volume):
        inodes = ", but no inode" if volume.no_inodes else ""
        yield Diagnosis(
            "replication-disk",
            Severity.CRITICAL if full else Severity.WARNING,
            f"the volume of {name} is {'full' if full else 'almost full'}",
            (f"{rounded_size(volume.free)} of {rounded_size(volume.size)} free{inodes}",),
            _describe_command(cluster, "pvc", claim_of(name)),
            name,
        )


def _about_gtids(
    cluster: ClusterRef, evidence: ReplicationEvidence, member: ReplicationMember
) -> Iterator[Diagnosis]:
    """Yield a finding if the member has errant transactions, which the primary lacks."""
    name = member.name
    last = errant_members(evidence).get(name)
    if not last:
        return
    if member.channel:
        remedy = rebuild(cluster, evidence, name)
    else:
        remedy = Hint("save them now: ", Suggestion("backup", cluster.flags, instance=member.ordinal))
    yield Diagnosis(
        "replication-errant",
        Severity.CRITICAL,
        f"{name} has transactions that the primary {evidence.cluster.primary} lacks",
        (
            f"the last is {last}",
            "when the operator points it to a primary, the rows stay, but GTIDs may no longer reveal them",
        ),
        remedy,
        name,
    )


def _about_state(
    cluster: ClusterRef, evidence: ReplicationEvidence, member: ReplicationMember
) -> Iterator[Diagnosis]:
    """Yield a finding if the member is down, lags, or does not replicate from the primary.

    While the operator is at work, a fault that needs no rebuild is only a warning.
    """
    name = member.name
    state = state_of(evidence, member)
    if state.fault is None or has_no_login(member):
        return
    finding, severity = _FINDINGS[state.fault]
    remedy = _remedy(cluster, evidence, member, state)
    if operator_work(evidence.cluster) and not needs_rebuild(state.errors):
        severity = Severity.WARNING
        remedy = ""
    details = ("the server's log has the error's text, which can contain rows",) if state.errors else ()
    yield Diagnosis(finding, severity, f"{name} {state.text}", details, remedy, name)


def _remedy(
    cluster: ClusterRef, evidence: ReplicationEvidence, member: ReplicationMember, state: ReplicaState
) -> str:
    """Return the commands that fix the member's replication fault, or else inspect it.

    If the primary is in doubt, nothing is changed, because a replica may have the only copy of the data. A
    rebuild is left out ("") if the finding about errant transactions has advice for the member.
    """
    name = member.name
    if primary_doubt(evidence):
        return _inspect_command(cluster, member)
    if needs_rebuild(state.errors) or state.fault is ReplicaFault.OTHER_SOURCE:
        return "" if name in errant_members(evidence) else rebuild(cluster, evidence, name)
    match state.fault:
        case ReplicaFault.STOPPED if member.channel:
            return sql_command(cluster, name, "START SLAVE")
        case ReplicaFault.LAGGING:
            return sql_command(cluster, name, "SHOW FULL PROCESSLIST")
        case ReplicaFault.DETACHED:
            return await_operator(cluster, evidence.cluster)
        case _:
            return _inspect_command(cluster, member)


def _inspect_command(cluster: ClusterRef, member: ReplicationMember) -> str:
    """Return the read-only command that is most likely to show what is wrong with the member."""
    if isinstance(member.server, Forbidden):
        return kubectl(f"auth can-i --list -n {cluster.namespace}")
    if isinstance(member.pod, Absent):
        return _describe_command(cluster, "statefulset")
    started = isinstance(member.pod, Known) and (member.pod.value.running or member.pod.value.restarts)
    return logs_command(cluster, member.name) if started else _describe_command(cluster, "pod", member.name)


def _about_read_only(
    cluster: ClusterRef, evidence: ReplicationEvidence, member: ReplicationMember
) -> Iterator[Diagnosis]:
    """Yield a finding if a replica accepts writes, or if the primary is read-only by mistake.

    A server starts writable, and before 26.10 the operator corrects that only while all pods are Ready.
    """
    name = member.name
    facts = evidence.cluster
    if not isinstance(member.server, Known) or primary_doubt(evidence):
        return
    severity = Severity.WARNING if operator_work(facts) else Severity.CRITICAL
    if name != facts.primary and not member.server.value.read_only:
        summary = f"{name} is not the primary, but accepts writes"
        remedy = sql_command(cluster, name, "SET GLOBAL read_only=ON")
        yield Diagnosis("replication-writable", severity, summary, ("read_only is OFF",), remedy, name)
    if name == facts.primary and member.server.value.read_only and not facts.read_only:
        summary = f"the primary {name} is read-only"
        remedy = sql_command(cluster, name, "SET GLOBAL read_only=OFF")
        yield Diagnosis("replication-read-only", severity, summary, ("read_only is ON",), remedy, name)
