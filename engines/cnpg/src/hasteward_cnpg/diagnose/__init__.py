"""Builds the triage report: findings with their evidence and a command that helps. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from typing import Any

from hasteward import (
    Absent,
    Assessment,
    Authority,
    ClusterRef,
    Diagnosis,
    Forbidden,
    Health,
    Known,
    Remediation,
    Severity,
    TriageReport,
    Unread,
)
from hasteward_cnpg.analyse import LAG_BYTES, Analysis, analyse
from hasteward_cnpg.analyse.authority import accepting_writes, cluster_of, reference_of
from hasteward_cnpg.analyse.grace import source_disconnected
from hasteward_cnpg.analyse.members import readable_when_stopped
from hasteward_cnpg.analyse.operator import fences_in_the_way, rewound_at_start
from hasteward_cnpg.analyse.remedy import PATIENCE_SECONDS, only_if_named
from hasteward_cnpg.diagnose import availability, commands, outlook
from hasteward_cnpg.diagnose.cluster import findings
from hasteward_cnpg.diagnose.member import (
    conninfo_shadowed,
    log_findings,
    never_received,
    not_ready,
    replay_paused,
    restart_in_vain,
    slot_findings,
    source_lost,
)
from hasteward_cnpg.diagnose.space import forced_relief
from hasteward_cnpg.evidence import (
    BY_HELPER,
    ClusterFacts,
    DatabaseSize,
    Evidence,
    MemberEvidence,
    Trouble,
    failed,
)
from hasteward_cnpg.facts.capacity import human
from hasteward_cnpg.resources import RECONCILIATION
from hasteward_sql.postgresql.names import NEW_PREFIX, OLD_PREFIX

_SEVERITY_ORDER = {Severity.CRITICAL: 0, Severity.WARNING: 1, Severity.INFO: 2}


def report(
    cluster: ClusterRef,
    evidence: Evidence,
    *,
    lag_bytes: int = LAG_BYTES,
    patience: float = PATIENCE_SECONDS,
) -> TriageReport:
    """The whole answer to triage; `patience` is for how many seconds a server may be starting.

    `details` is a JSON object: ``phase``, ``currentPrimary``, ``targetPrimary``, ``primary`` (who accepts
    writes and is named), ``fenced`` (list), ``hibernated``, ``detachedVolumes`` (list), ``questions``
    (list of ``kind, member, text``) and ``standbys``, ``slots``, ``databases`` as the primary lists them.
    """
    analysis = analyse(evidence, lag_bytes=lag_bytes, patience=patience)
    return TriageReport(
        cluster=cluster,
        authority=analysis.authority,
        authority_reason=analysis.reason,
        assessments=analysis.assessments,
        diagnoses=diagnose(cluster, evidence, analysis, patience),
        details=_details(evidence, analysis),
        newest=analysis.newest,
        primaries=_primaries(evidence),
        donors=tuple(
            assessed.member for assessed in analysis.assessments if assessed.health is Health.HEALTHY
        ),
        evidence=evidence,
        maintenance=_maintenance(evidence),
        failover_off=isinstance(evidence.cluster, Known) and evidence.cluster.value.reconciliation_off,
        illegible=analysis.illegible,
        forced_relief=forced_relief(cluster, evidence, analysis),
    )


def _maintenance(evidence: Evidence) -> str:
    """Describe what was switched off on purpose: reconciliation, hibernation, fences; "" if nothing."""
    if not isinstance(evidence.cluster, Known):
        return ""
    facts = evidence.cluster.value
    # the operator's fence of a diverged replica asks for a repair
    names = [member.name for member in evidence.members if member.name not in facts.diverged]
    fenced = ", ".join(filter(facts.is_fenced, names))
    notes = []
    if facts.reconciliation_off:
        notes.append(f"reconciliation is paused ({RECONCILIATION}: disabled)")
    if facts.hibernated:
        notes.append("the cluster is hibernated")
    if fenced:
        notes.append(f"fenced: {fenced}")
    return "; ".join(notes)


def _primaries(evidence: Evidence) -> tuple[str, ...]:
    """The current and the target primary; writable members too, if the current primary is not writable.

    A member that accepts writes beside the primary has diverged: it is fenced, read again and captured.
    """
    writers = [member.name for member in accepting_writes(evidence)]
    if not isinstance(evidence.cluster, Known):
        return tuple(sorted(writers))
    facts = evidence.cluster.value
    named = {facts.current_primary, facts.target_primary} - {""}
    return tuple(sorted(named if facts.current_primary in writers else {*named, *writers}))


def diagnose(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, patience: float = PATIENCE_SECONDS
) -> tuple[Diagnosis, ...]:
    """All findings, the most severe first."""
    diagnoses = [*availability.findings(cluster, evidence, analysis), *findings(cluster, evidence, analysis)]
    diagnoses += outlook.findings(cluster, evidence, analysis)
    # the primary first: while it is down, the findings about its replicas are only consequences
    primary = reference_of(evidence)
    for member in sorted(evidence.members, key=lambda member: member is not primary):
        diverged = _diverged_finding(cluster, evidence, analysis, member)
        diagnoses += (
            [diverged] if diverged else _member_findings(cluster, evidence, analysis, member, patience)
        )
    diagnoses += _restore_leftovers(cluster, evidence, analysis)
    return tuple(sorted(diagnoses, key=lambda diagnosis: _SEVERITY_ORDER[diagnosis.severity]))


def _member_findings(
    cluster: ClusterRef,
    evidence: Evidence,
    analysis: Analysis,
    member: MemberEvidence,
    patience: float,
) -> Iterator[Diagnosis]:
    """Yield the findings about one member. A recovering member only gets a finding about its recovery."""
    assessed = analysis.assessment(member.name)
    facts = cluster_of(evidence)
    recovering = analysis.recovering.get(member.name, "")
    if assessed is None or (facts is not None and facts.hibernated and assessed.health is Health.DOWN):
        return
    if recovering:
        yield _recovery_finding(cluster, member, recovering)
        return
    repair_command = _repair_command(cluster, analysis, assessed)
    primary = evidence.member(analysis.primary)
    primary_server = (
        primary.server.value if primary is not None and isinstance(primary.server, Known) else None
    )
    yield from replay_paused(cluster, member)
    yield from not_ready(cluster, member, primary=member is primary)
    if facts is not None and source_disconnected(member, facts) and assessed.health is not Health.DOWN:
        if not member.advancing:
            yield source_lost(cluster, facts, assessed)
        return
    yield from log_findings(cluster, member, repair_command)
    if assessed.health is Health.HEALTHY:
        return
    yield from slot_findings(cluster, facts, member, primary_server, repair_command)
    yield from conninfo_shadowed(cluster, member)
    yield from never_received(cluster, member, primary_server, repair_command)
    if assessed.health is Health.DOWN:
        yield from restart_in_vain(cluster, member, assessed, patience)
    # a fence does not stop every server
    still_runs = Trouble.NO_LOGIN in member.troubles or member in readable_when_stopped(
        evidence, patience=patience
    )
    if (
        assessed.health is Health.DOWN
        and facts is not None
        and facts.is_fenced(member.name)
        and not still_runs
    ):
        endangered = rewound_at_start(evidence, analysis.standing, member.name)
        yield _fenced_finding(
            cluster, facts, assessed, endangered, repair_command if only_if_named(assessed) else ""
        )
    else:
        yield from _health_findings(cluster, evidence, assessed, repair_command, patience)


def _repair_command(cluster: ClusterRef, analysis: Analysis, assessed: Assessment) -> str:
    """Return the command that repairs a member, or "" if none helps, as for a replica without a primary."""
    if assessed.member in analysis.illegible:
        return commands.repair(cluster)
    if not analysis.primary and assessed.remediation is not Remediation.RELIEF:
        return ""
    if only_if_named(assessed) and analysis.authority is Authority.PROVABLE:
        return commands.repair(cluster, assessed.ordinal)
    return commands.repair_for(cluster, analysis.authority, assessed)


def _diverged_finding(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence
) -> Diagnosis | None:
    """The only finding about a replica that the operator fences as diverged; None for other members."""
    facts, assessed = cluster_of(evidence), analysis.assessment(member.name)
    if facts is None or assessed is None or facts.hibernated or member.name not in facts.diverged:
        return None
    remedy = _repair_command(cluster, analysis, assessed)
    if member in readable_when_stopped(evidence):
        remedy = commands.triage(cluster, "--deep=stop")
    elif failed(member.position):
        remedy = _investigation_command(cluster, evidence, member.name)
    return Diagnosis(
        "cnpg-replica-diverged",
        Severity.CRITICAL,
        f"CloudNativePG has fenced {member.name}, because it diverged from the primary's timeline",
        (*assessed.evidence, "a lifted fence returns until the replica has new PVCs or is promoted"),
        remedy,
        member.name,
    )


def _fenced_finding(
    cluster: ClusterRef,
    facts: ClusterFacts,
    assessed: Assessment,
    endangered: tuple[str, ...],
    repair_command: str,
) -> Diagnosis:
    """Return the finding about a member that is down because it is fenced.

    Lifting the fence is only advised if the member needs no repair (`repair_command` is "") and no member is
    `endangered`: the operator could rewind those members and lose their commits.
    """
    name = assessed.member
    observations, remedy = assessed.evidence, commands.unfence(cluster, facts, name)
    if repair_command:
        observations, remedy = (*observations, assessed.reason), repair_command
    elif endangered:
        observations = (
            *observations,
            f"without the fence, the operator may rewind {', '.join(endangered)} and lose commits",
        )
        remedy = commands.repair(cluster)
    severity = Severity.CRITICAL if name == facts.current_primary else Severity.WARNING
    summary = f"{name} is fenced: its server was stopped on purpose"
    return Diagnosis("cnpg-member-fenced", severity, summary, observations, remedy, name)


def _recovery_finding(cluster: ClusterRef, member: MemberEvidence, why: str) -> Diagnosis:
    """Return the finding about a member that recovers or is being seeded, or whose seeding is stuck."""
    if failure := member.failed_join:
        log = (f"its log: {failure.error}",) if failure.error else ()
        return Diagnosis(
            "cnpg-join-failed",
            Severity.WARNING if failure.retrying else Severity.CRITICAL,
            f"the operator has failed to seed {member.name}{', and tries again' if failure.retrying else ''}",
            (f"container {failure.container} of pod {failure.pod} ended with {failure.ended}", *log),
            commands.logs(cluster, failure.pod, previous=failure.retrying, container=failure.container),
            member.name,
        )
    if member.unplaced_job:
        return Diagnosis(
            "cnpg-join-unschedulable",
            Severity.WARNING,
            f"{member.name} cannot be seeded until pod {member.unplaced_job} finds a node",
            (why,),
            commands.describe_pod(cluster, member.unplaced_job),
            member.name,
        )
    return Diagnosis(
        "cnpg-member-returning",
        Severity.INFO if member.seeding else Severity.WARNING,
        f"{member.name} is {'being seeded' if member.seeding else 'recovering'}; no repair is needed",
        (why,),
        commands.triage(cluster),
        member.name,
    )


def _restore_leftovers(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> tuple[Diagnosis, ...]:
    """Databases that restores left on the primary: half-loaded ones, and replaced ones that are kept."""
    member = evidence.member(analysis.primary)
    if member is None or not isinstance(member.server, Known):
        return ()
    diagnoses = []
    for database in member.server.value.databases:
        size = "size not read" if database.size is None else human(database.size)
        description = f"database {database.name} ({size})"
        if database.name.startswith(OLD_PREFIX):
            diagnoses.append(_kept_database_finding(cluster, member.name, database, description))
        elif database.loading or database.name.startswith(NEW_PREFIX):
            diagnoses.append(_unfinished_restore_finding(cluster, member.name, database, description))
    return tuple(diagnoses)


def _unfinished_restore_finding(
    cluster: ClusterRef, member: str, database: DatabaseSize, description: str
) -> Diagnosis:
    """Return the finding about a database that a restore is still loading, or has left half-loaded."""
    summary = "a restore is loading, or was interrupted before its swap; the live databases are unchanged"
    evidence, remedy = [description], f"hasteward restore {cluster.flags}"
    if not database.name.startswith(NEW_PREFIX):
        name = shlex.quote(database.name)
        evidence.append(f"if you have completed it by hand: hasteward discard --mark {name} {cluster.flags}")
        remedy += f" --database {name}"
    return Diagnosis("cnpg-restore-unfinished", Severity.WARNING, summary, tuple(evidence), remedy, member)


def _kept_database_finding(
    cluster: ClusterRef, member: str, database: DatabaseSize, description: str
) -> Diagnosis:
    """Return the finding about a database that a restore or an undo has replaced and kept."""
    drop = f"hasteward discard {shlex.quote(database.name)} {cluster.flags}"
    if database.undone:
        summary = "an undo kept the restored database; it takes space until you drop it"
        return Diagnosis("cnpg-undo-kept", Severity.INFO, summary, (description,), drop, member)
    summary = "a restore kept the replaced database; it takes space until you drop it"
    evidence = (description, "once it is dropped, the restore cannot be undone")
    return Diagnosis("cnpg-restore-kept", Severity.INFO, summary, evidence, drop, member)


def _health_findings(
    cluster: ClusterRef, evidence: Evidence, assessment: Assessment, repair_command: str, patience: float
) -> Iterator[Diagnosis]:
    """Yield the general finding for the member's health, or nothing if the member is healthy."""
    name = assessment.member
    match assessment.health:
        case Health.HEALTHY:
            return
        case Health.DOWN:
            yield _down_finding(cluster, evidence, assessment, repair_command, patience)
        case Health.LAGGING:
            yield Diagnosis(
                "cnpg-replica-lagging",
                Severity.WARNING,
                f"{name} streams, but its replay lags behind",
                assessment.evidence,
                commands.triage(cluster),
                name,
            )
        case Health.NOT_STREAMING:
            yield Diagnosis(
                "cnpg-replica-not-streaming",
                Severity.CRITICAL,
                f"{name} runs, but does not stream from the primary",
                assessment.evidence,
                repair_command or commands.logs(cluster, name),
                name,
            )
        case Health.UNDETERMINABLE:
            yield Diagnosis(
                "cnpg-member-unread",
                Severity.WARNING,
                f"the state of {name} is unknown",
                (*assessment.evidence, *(f"unknown: {lacking}" for lacking in assessment.missing)),
                _exec_privilege_check_command(cluster)
                if _is_exec_forbidden(evidence, name)
                else repair_command or commands.logs(cluster, name),
                name,
            )


def _down_finding(
    cluster: ClusterRef, evidence: Evidence, assessment: Assessment, repair_command: str, patience: float
) -> Diagnosis:
    """Return the finding about a member that is down, with the specific cause if it is known.

    The server may hang or refuse logins, or a fence may keep the operator from creating the pod.
    """
    name = assessment.member
    identifier, summary = "cnpg-member-down", f"{name} is down"
    remedy = repair_command or _investigation_command(cluster, evidence, name)
    if name in {member.name for member in readable_when_stopped(evidence, patience=patience)}:
        identifier = "cnpg-server-hangs"
        summary = f"the server of {name} runs but does not answer, so its data could not be checked"
        remedy = commands.triage(cluster, "--deep=stop")
    member = evidence.member(name)
    if member is not None and Trouble.NO_LOGIN in member.troubles:
        identifier = "cnpg-logins-refused"
        summary = f"the server of {name} runs, but refuses logins because its files are damaged"
    elif (
        member is not None
        and isinstance(member.pod, Absent)
        and (fenced := fences_in_the_way(evidence, name))
    ):
        summary = f"{name} has no pod, and the operator creates none while {fenced[0]} is fenced"
        remedy = commands.describe(cluster)
    return Diagnosis(identifier, Severity.CRITICAL, summary, assessment.evidence, remedy, name)


def _investigation_command(cluster: ClusterRef, evidence: Evidence, name: str) -> str:
    """Return the command that finds out more about a member that could not be read.

    If the files need a helper pod, that is a repair, which reads them and then decides whether it may repair
    the member. Without a primary it may not, so a deep triage is advised instead.
    """
    member = evidence.member(name)
    if member is not None and isinstance(member.files, Unread) and BY_HELPER in member.files.reason:
        return commands.repair(cluster) if accepting_writes(evidence) else commands.triage(cluster, "--deep")
    if member is not None and isinstance(member.pod, Absent):
        return commands.describe(cluster)
    return commands.describe_pod(cluster, name)


def _is_exec_forbidden(evidence: Evidence, name: str) -> bool:
    member = evidence.member(name)
    return member is not None and isinstance(member.server, Forbidden)


def _exec_privilege_check_command(cluster: ClusterRef) -> str:
    return f"kubectl auth can-i create pods --subresource=exec -n {cluster.namespace}"


def _details(evidence: Evidence, analysis: Analysis) -> dict[str, Any]:
    """Build the `details` JSON object of the triage report; `report` lists its keys."""
    details: dict[str, Any] = {
        "primary": analysis.primary or None,
        "detachedVolumes": list(evidence.detached),
        "questions": [{"kind": q.kind.value, "member": q.member, "text": q.text} for q in analysis.questions],
    }
    if isinstance(evidence.cluster, Known):
        facts = evidence.cluster.value
        details |= {
            "phase": facts.phase,
            "currentPrimary": facts.current_primary,
            "targetPrimary": facts.target_primary,
            "fenced": sorted(facts.fenced),
            "hibernated": facts.hibernated,
        }
    member = evidence.member(analysis.primary)
    if member is not None and isinstance(member.server, Known):
        server = member.server.value
        details |= {
            "standbys": [
                {
                    "name": s.name,
                    "state": s.state,
                    "syncState": s.sync_state,
                    "sentLsn": str(s.sent) if s.sent else None,
                    "replayedLsn": str(s.replayed) if s.replayed else None,
                    "lagBytes": s.lag_bytes,
                }
                for s in server.standbys
            ],
            "slots": [
                {
                    "name": s.name,
                    "kind": s.kind,
                    "active": s.active,
                    "restartLsn": str(s.restart) if s.restart else None,
                    "database": s.database or None,
                    "walStatus": s.wal_status,
                }
                for s in server.slots
            ],
            "databases": [{"name": d.name, "bytes": d.size} for d in server.databases],
        }
    return details
