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

_ORDER = {Severity.CRITICAL: 0, Severity.WARNING: 1, Severity.INFO: 2}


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
        donors=tuple(one.member for one in analysis.assessments if one.health is Health.HEALTHY),
        evidence=evidence,
        maintenance=_maintenance(evidence),
        failover_off=isinstance(evidence.cluster, Known) and evidence.cluster.value.reconciliation_off,
        illegible=analysis.illegible,
        forced_relief=forced_relief(cluster, evidence, analysis),
    )


def _maintenance(evidence: Evidence) -> str:
    """What somebody has switched off, as text."""
    if not isinstance(evidence.cluster, Known):
        return ""
    facts = evidence.cluster.value
    # the operator's fence of a diverged replica asks for a repair
    names = [member.name for member in evidence.members if member.name not in facts.diverged]
    fenced = ", ".join(filter(facts.is_fenced, names))
    found = (
        f"reconciliation is paused ({RECONCILIATION}: disabled)" if facts.reconciliation_off else "",
        "the cluster is hibernated" if facts.hibernated else "",
        f"fenced: {fenced}" if fenced else "",
    )
    return "; ".join(filter(None, found))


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
    found = [*availability.findings(cluster, evidence, analysis), *findings(cluster, evidence, analysis)]
    found += outlook.findings(cluster, evidence, analysis)
    # the primary first: while it is down, the findings about its replicas are only consequences
    primary = reference_of(evidence)
    for member in sorted(evidence.members, key=lambda member: member is not primary):
        diverged = _diverged(cluster, evidence, analysis, member)
        found += [diverged] if diverged else _of_member(cluster, evidence, analysis, member, patience)
    found += _restore_leftovers(cluster, evidence, analysis)
    return tuple(sorted(found, key=lambda one: _ORDER[one.severity]))


def _of_member(
    cluster: ClusterRef,
    evidence: Evidence,
    analysis: Analysis,
    member: MemberEvidence,
    patience: float,
) -> Iterator[Diagnosis]:
    """The findings about one member; for a recovering one, only that it recovers."""
    assessed = analysis.assessment(member.name)
    facts = cluster_of(evidence)
    recovering = analysis.recovering.get(member.name, "")
    if assessed is None or (facts is not None and facts.hibernated and assessed.health is Health.DOWN):
        return
    if recovering:
        yield _recovering(cluster, member, recovering)
        return
    heal = _repair(cluster, analysis, assessed)
    primary = evidence.member(analysis.primary)
    reference = primary.server.value if primary is not None and isinstance(primary.server, Known) else None
    yield from replay_paused(cluster, member)
    yield from not_ready(cluster, member, primary=member is primary)
    if facts is not None and source_disconnected(member, facts) and assessed.health is not Health.DOWN:
        if not member.advancing:
            yield source_lost(cluster, facts, assessed)
        return
    yield from log_findings(cluster, member, heal)
    if assessed.health is Health.HEALTHY:
        return
    yield from slot_findings(cluster, member, reference, heal)
    yield from conninfo_shadowed(cluster, member)
    yield from never_received(cluster, member, reference, heal)
    if assessed.health is Health.DOWN:
        yield from restart_in_vain(cluster, member, assessed, patience)
    # a fence does not stop every server
    runs = Trouble.NO_LOGIN in member.troubles or member in readable_when_stopped(evidence, patience=patience)
    if assessed.health is Health.DOWN and facts is not None and facts.is_fenced(member.name) and not runs:
        endangered = rewound_at_start(evidence, analysis.standing, member.name)
        yield _fenced(cluster, facts, assessed, endangered, heal if only_if_named(assessed) else "")
    else:
        yield from _state(cluster, evidence, assessed, heal, patience)


def _repair(cluster: ClusterRef, analysis: Analysis, assessed: Assessment) -> str:
    """The repair for a member; "" if none helps. Without a primary, no replica can be repaired."""
    if assessed.member in analysis.illegible:
        return commands.repair(cluster)
    if not analysis.primary and assessed.remediation is not Remediation.RELIEF:
        return ""
    if only_if_named(assessed) and analysis.authority is Authority.PROVABLE:
        return commands.repair(cluster, assessed.ordinal)
    return commands.repair_for(cluster, analysis.authority, assessed)


def _diverged(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence
) -> Diagnosis | None:
    """The only finding about a replica that the operator fences as diverged; None for other members."""
    facts, assessed = cluster_of(evidence), analysis.assessment(member.name)
    if facts is None or assessed is None or facts.hibernated or member.name not in facts.diverged:
        return None
    remedy = _repair(cluster, analysis, assessed)
    if member in readable_when_stopped(evidence):
        remedy = commands.triage(cluster, "--deep=stop")
    elif failed(member.position):
        remedy = _read_more(cluster, evidence, member.name)
    return Diagnosis(
        "cnpg-replica-diverged",
        Severity.CRITICAL,
        f"CloudNativePG has fenced {member.name}, because it diverged from the primary's timeline",
        (*assessed.evidence, "a lifted fence returns until the replica has new PVCs or is promoted"),
        remedy,
        member.name,
    )


def _fenced(
    cluster: ClusterRef, facts: ClusterFacts, assessed: Assessment, endangered: tuple[str, ...], heal: str
) -> Diagnosis:
    """The remedy lifts the fence only if that loses no commit, and the member needs no repair (`heal`)."""
    name = assessed.member
    seen, remedy = assessed.evidence, commands.unfence(cluster, facts, name)
    if heal:
        seen, remedy = (*seen, assessed.reason), heal
    elif endangered:
        seen = (*seen, f"without the fence, the operator may rewind {', '.join(endangered)} and lose commits")
        remedy = commands.repair(cluster)
    severity = Severity.CRITICAL if name == facts.current_primary else Severity.WARNING
    summary = f"{name} is fenced: its server was stopped on purpose"
    return Diagnosis("cnpg-member-fenced", severity, summary, seen, remedy, name)


def _recovering(cluster: ClusterRef, member: MemberEvidence, why: str) -> Diagnosis:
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
    found = []
    for database in member.server.value.databases:
        size = "size not read" if database.size is None else human(database.size)
        which = f"database {database.name} ({size})"
        if database.name.startswith(OLD_PREFIX):
            found.append(_kept(cluster, member.name, database, which))
        elif database.loading or database.name.startswith(NEW_PREFIX):
            found.append(_unfinished(cluster, member.name, database, which))
    return tuple(found)


def _unfinished(cluster: ClusterRef, member: str, database: DatabaseSize, which: str) -> Diagnosis:
    summary = "a restore is loading, or was interrupted before its swap; the live databases are unchanged"
    evidence, remedy = [which], f"hasteward restore {cluster.flags}"
    if not database.name.startswith(NEW_PREFIX):
        name = shlex.quote(database.name)
        evidence.append(f"if you have completed it by hand: hasteward discard --mark {name} {cluster.flags}")
        remedy += f" --database {name}"
    return Diagnosis("cnpg-restore-unfinished", Severity.WARNING, summary, tuple(evidence), remedy, member)


def _kept(cluster: ClusterRef, member: str, database: DatabaseSize, which: str) -> Diagnosis:
    drop = f"hasteward discard {shlex.quote(database.name)} {cluster.flags}"
    if database.undone:
        summary = "an undo kept the restored database; it takes space until you drop it"
        return Diagnosis("cnpg-undo-kept", Severity.INFO, summary, (which,), drop, member)
    summary = "a restore kept the replaced database; it takes space until you drop it"
    evidence = (which, "once it is dropped, the restore cannot be undone")
    return Diagnosis("cnpg-restore-kept", Severity.INFO, summary, evidence, drop, member)


def _state(
    cluster: ClusterRef, evidence: Evidence, assessment: Assessment, heal: str, patience: float
) -> Iterator[Diagnosis]:
    name = assessment.member
    match assessment.health:
        case Health.HEALTHY:
            return
        case Health.DOWN:
            yield _down(cluster, evidence, assessment, heal, patience)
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
                heal or commands.logs(cluster, name),
                name,
            )
        case Health.UNDETERMINABLE:
            yield Diagnosis(
                "cnpg-member-unread",
                Severity.WARNING,
                f"the state of {name} is unknown",
                (*assessment.evidence, *(f"unknown: {lacking}" for lacking in assessment.missing)),
                _allow(cluster) if _forbidden(evidence, name) else heal or commands.logs(cluster, name),
                name,
            )


def _down(
    cluster: ClusterRef, evidence: Evidence, assessment: Assessment, heal: str, patience: float
) -> Diagnosis:
    name = assessment.member
    identifier, summary = "cnpg-member-down", f"{name} is down"
    remedy = heal or _read_more(cluster, evidence, name)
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


def _read_more(cluster: ClusterRef, evidence: Evidence, name: str) -> str:
    """A repair reads files that a plain triage does not, and can then decide whether it may repair the
    member. Without a primary it may not, so a deep triage reads them.
    """
    member = evidence.member(name)
    if member is not None and isinstance(member.files, Unread) and BY_HELPER in member.files.reason:
        return commands.repair(cluster) if accepting_writes(evidence) else commands.triage(cluster, "--deep")
    if member is not None and isinstance(member.pod, Absent):
        return commands.describe(cluster)
    return commands.describe_pod(cluster, name)


def _forbidden(evidence: Evidence, name: str) -> bool:
    member = evidence.member(name)
    return member is not None and isinstance(member.server, Forbidden)


def _allow(cluster: ClusterRef) -> str:
    return f"kubectl auth can-i create pods --subresource=exec -n {cluster.namespace}"


def _details(evidence: Evidence, analysis: Analysis) -> dict[str, Any]:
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
