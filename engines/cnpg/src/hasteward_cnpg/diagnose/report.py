"""Collects the findings of this package into the triage report. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from hasteward import (
    Absent,
    Assessment,
    Authority,
    ClusterRef,
    Diagnosis,
    Flags,
    Forbidden,
    Health,
    Hint,
    Known,
    Remediation,
    Severity,
    Suggestion,
    TriageReport,
    kubectl,
)
from hasteward_cnpg.analyse.analysis import LAG_BYTES, Analysis, analyse
from hasteward_cnpg.analyse.authority import accepting_writes, cluster_of, reference_of
from hasteward_cnpg.analyse.grace import is_source_disconnected
from hasteward_cnpg.analyse.members import readable_when_stopped, server_of
from hasteward_cnpg.analyse.operator import blocking_fences, rewound_at_start
from hasteward_cnpg.analyse.remedy import PATIENCE_SECONDS
from hasteward_cnpg.diagnose import availability, commands, lost_databases, outlook
from hasteward_cnpg.diagnose.cluster import findings
from hasteward_cnpg.diagnose.files import no_usable_data, unreadable_files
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
from hasteward_cnpg.diagnose.vacancies import with_vacancies
from hasteward_cnpg.evidence.cluster import (
    ClusterFacts,
    DatabaseSize,
    Evidence,
    MemberEvidence,
    ServerFacts,
    Trouble,
    failed,
)
from hasteward_cnpg.evidence.directory import NeedsDeepTriage
from hasteward_cnpg.facts.capacity import rounded_size
from hasteward_cnpg.resources import RECONCILIATION
from hasteward_sql.postgresql import NEW_PREFIX, OLD_PREFIX

_SEVERITY_ORDER = {Severity.CRITICAL: 0, Severity.WARNING: 1, Severity.INFO: 2}


def report(
    cluster: ClusterRef,
    evidence: Evidence,
    *,
    lag_bytes: int = LAG_BYTES,
    patience: float = PATIENCE_SECONDS,
) -> TriageReport:
    """Analyse the evidence and build the triage report. A server may take `patience` seconds to start.

    `details` is a JSON object: ``phase``, ``currentPrimary``, ``targetPrimary``, ``primary`` (who accepts
    writes and is named), ``fenced`` (list), ``hibernated``, ``detachedVolumes`` (list), ``questions``
    (list of ``kind, member, text``) and ``standbys``, ``slots``, ``databases`` as the primary lists them.
    """
    analysis = analyse(evidence, lag_bytes=lag_bytes, patience=patience)
    existing_members = TriageReport(
        cluster=cluster,
        authority=analysis.authority,
        authority_reason=analysis.reason,
        assessments=analysis.assessments,
        diagnoses=diagnose(cluster, evidence, analysis, patience),
        details=_details(evidence, analysis),
        newest=analysis.newest,
        primaries=_primaries(evidence),
        donors=tuple(
            assessment.member for assessment in analysis.assessments if assessment.health is Health.HEALTHY
        ),
        evidence=evidence,
        maintenance=_describe_maintenance(evidence),
        failover_off=isinstance(evidence.cluster, Known) and evidence.cluster.value.reconciliation_off,
        illegible=analysis.illegible,
        forced_relief=forced_relief(cluster, evidence, analysis),
    )
    return with_vacancies(existing_members, evidence, analysis)


def _describe_maintenance(evidence: Evidence) -> str:
    """Describe what was switched off on purpose: reconciliation, hibernation, fences; "" if nothing."""
    if not isinstance(evidence.cluster, Known):
        return ""
    facts = evidence.cluster.value
    # The operator's own fence of a diverged replica is not maintenance: that replica needs a repair.
    names = [member.name for member in evidence.members if member.name not in facts.diverged]
    fenced = ", ".join(name for name in names if facts.is_fenced(name))
    notes = []
    if facts.reconciliation_off:
        notes.append(f"reconciliation is paused ({RECONCILIATION}: disabled)")
    if facts.hibernated:
        notes.append("the cluster is hibernated")
    if fenced:
        notes.append(f"fenced: {fenced}")
    return "; ".join(notes)


def _primaries(evidence: Evidence) -> tuple[str, ...]:
    """Return the names of the members that count as primary: normally the current and the target primary.

    An ordinary repair refuses to overwrite these members. Other writable members are only included if the
    current primary is not writable. Beside a writable primary they have diverged, and a repair must be able
    to fence them and capture their data.
    """
    writers = [member.name for member in accepting_writes(evidence)]
    if not isinstance(evidence.cluster, Known):
        return tuple(sorted(writers))
    facts = evidence.cluster.value
    primaries = {facts.current_primary, facts.target_primary} - {""}
    if facts.current_primary not in writers:
        primaries.update(writers)
    return tuple(sorted(primaries))


def diagnose(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, patience: float = PATIENCE_SECONDS
) -> tuple[Diagnosis, ...]:
    """Return all findings about the cluster and its members, the most severe first."""
    total_loss = no_usable_data(cluster, evidence, analysis)
    if total_loss:  # any other finding would advise a repair
        return (total_loss,)
    diagnoses = list(availability.findings(cluster, evidence, analysis))
    diagnoses += findings(cluster, evidence, analysis)
    diagnoses += lost_databases.findings(cluster, evidence, analysis)
    diagnoses += outlook.findings(cluster, evidence, analysis)
    # the primary first: while it is down, the findings about its replicas are only consequences
    primary = reference_of(evidence)
    for member in sorted(evidence.members, key=lambda member: member is not primary):
        unreadable = unreadable_files(cluster, evidence, member)
        sole_finding = unreadable or _diverged_finding(cluster, evidence, analysis, member)
        if sole_finding:
            diagnoses.append(sole_finding)
        else:
            diagnoses += _member_findings(cluster, evidence, analysis, member, patience)
    diagnoses += _restore_leftover_findings(cluster, evidence, analysis)
    return tuple(sorted(diagnoses, key=lambda diagnosis: _SEVERITY_ORDER[diagnosis.severity]))


def _member_findings(
    cluster: ClusterRef,
    evidence: Evidence,
    analysis: Analysis,
    member: MemberEvidence,
    patience: float,
) -> Iterator[Diagnosis]:
    """Yield the findings about one member: the specific causes first, then its general health.

    A hibernated member gets no finding, and a recovering member only gets a finding about its recovery.
    `patience` is the number of seconds that a server may take to start.
    """
    assessment = analysis.assessment(member.name)
    facts = cluster_of(evidence)
    is_hibernated = facts is not None and facts.hibernated
    if assessment is None or (is_hibernated and assessment.health is Health.DOWN):
        return
    recovery_reason = analysis.recovering.get(member.name, "")
    if recovery_reason:
        yield _recovery_finding(cluster, member, recovery_reason)
        return

    is_down = assessment.health is Health.DOWN
    repair_command = _repair_command(cluster, analysis, assessment)
    job = evidence.unfinished_job
    deletes_pod = isinstance(member.pod, Known) and assessment.remediation is not Remediation.RELIEF
    if repair_command and deletes_pod and job is not None and job.holdup is not None:
        repair_command = Hint(job.remedy, "\n", repair_command)  # the pod would not be recreated before that
    primary = evidence.member(analysis.primary)
    yield from replay_paused(cluster, member)
    yield from not_ready(cluster, member, primary=member is primary)
    # The designated primary of a replica cluster need not stream, as long as it advances from an archive.
    if facts is not None and is_source_disconnected(member, facts) and not is_down:
        if not member.advancing:
            yield source_lost(cluster, facts, assessment)
        return
    yield from log_findings(cluster, member, repair_command)
    if assessment.health is Health.HEALTHY:
        return

    primary_server = server_of(primary)
    yield from slot_findings(cluster, facts, member, primary_server, repair_command)
    yield from conninfo_shadowed(cluster, member)
    yield from never_received(cluster, member, primary_server, repair_command)
    if is_down:
        yield from restart_in_vain(cluster, member, assessment, analysis.why_no_restart[member.name])
    if is_down and facts is not None and _is_stopped_by_fence(evidence, facts, member, patience):
        endangered = rewound_at_start(evidence, analysis.standing, member.name)
        needed_repair = repair_command if assessment.member in analysis.only_if_named else ""
        yield _fenced_finding(cluster, facts, assessment, endangered, needed_repair)
    else:
        yield from _health_findings(cluster, evidence, assessment, repair_command, patience)


def _is_stopped_by_fence(
    evidence: Evidence, facts: ClusterFacts, member: MemberEvidence, patience: float
) -> bool:
    """Return whether a fence explains why the member is down.

    A fence does not stop every server. A server that refuses logins is still running, and so is a server that
    hangs: it has not answered within its `patience` seconds to start.
    """
    refuses_logins = Trouble.NO_LOGIN in member.troubles
    still_runs = refuses_logins or member in readable_when_stopped(evidence, patience=patience)
    return facts.is_fenced(member.name) and not still_runs


def _repair_command(cluster: ClusterRef, analysis: Analysis, assessment: Assessment) -> str:
    """Return the command that repairs a member, or "" if none helps, as for a replica without a primary."""
    # Its files give no WAL position. A plain repair then lists the user's choices.
    if assessment.member in analysis.illegible:
        return commands.repair(cluster)
    # Only RELIEF, which frees space on a full primary, works without a running primary.
    if not analysis.primary and assessment.remediation is not Remediation.RELIEF:
        return ""
    # A repair would leave this member alone unless it is named with -i.
    if assessment.member in analysis.only_if_named and analysis.authority is Authority.PROVABLE:
        return commands.repair(cluster, assessment.ordinal)
    return commands.repair_for(cluster, analysis.authority, assessment)


def _diverged_finding(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, member: MemberEvidence
) -> Diagnosis | None:
    """Return the finding about a replica that the operator has fenced as diverged; None for other members.

    It replaces the other findings about that replica. If the replica's data could not be read yet, the advice
    is a command that reads it.
    """
    facts = cluster_of(evidence)
    assessment = analysis.assessment(member.name)
    if facts is None or assessment is None or facts.hibernated or member.name not in facts.diverged:
        return None
    remedy = _repair_command(cluster, analysis, assessment)
    if member in readable_when_stopped(evidence):
        remedy = commands.triage(cluster, "--deep=stop")
    elif failed(member.position):
        remedy = _investigation_command(cluster, evidence, member.name)
    return Diagnosis(
        "cnpg-replica-diverged",
        Severity.CRITICAL,
        f"CloudNativePG has fenced {member.name}, because it diverged from the primary's timeline",
        (*assessment.evidence, "a lifted fence returns until the replica has new PVCs or is promoted"),
        remedy,
        member.name,
    )


def _fenced_finding(
    cluster: ClusterRef,
    facts: ClusterFacts,
    assessment: Assessment,
    endangered: tuple[str, ...],
    repair_command: str,
) -> Diagnosis:
    """Return the finding about a member that is down because it is fenced.

    Lifting the fence is only advised if the member needs no repair (`repair_command` is "") and no member is
    `endangered`: the operator could rewind those members and lose their commits.
    """
    name = assessment.member
    observations = list(assessment.evidence)
    if repair_command:
        observations.append(assessment.reason)
        remedy = repair_command
    elif endangered:
        observations.append(
            f"without the fence, the operator may rewind {', '.join(endangered)} and lose commits"
        )
        remedy = commands.repair(cluster)
    else:
        remedy = commands.unfence(cluster, facts, name)
    severity = Severity.CRITICAL if name == facts.current_primary else Severity.WARNING
    summary = f"{name} is fenced: its server was stopped on purpose"
    return Diagnosis("cnpg-member-fenced", severity, summary, tuple(observations), remedy, name)


def _recovery_finding(cluster: ClusterRef, member: MemberEvidence, reason: str) -> Diagnosis:
    """Return the finding about a member that recovers or is being seeded, or whose seeding is stuck."""
    failure = member.failed_join
    if failure:
        retry_note = ", and tries again" if failure.retrying else ""
        log_evidence = (f"its log: {failure.error}",) if failure.error else ()
        return Diagnosis(
            "cnpg-join-failed",
            Severity.WARNING if failure.retrying else Severity.CRITICAL,
            f"the operator has failed to seed {member.name}{retry_note}",
            (f"container {failure.container} of pod {failure.pod} ended with {failure.ended}", *log_evidence),
            commands.logs(cluster, failure.pod, previous=failure.retrying, container=failure.container),
            member.name,
        )
    if member.unplaced_job:
        return Diagnosis(
            "cnpg-join-unschedulable",
            Severity.WARNING,
            f"{member.name} cannot be seeded until pod {member.unplaced_job} finds a node",
            (reason,),
            commands.describe_pod(cluster, member.unplaced_job),
            member.name,
        )
    activity = "being seeded" if member.seeding else "recovering"
    return Diagnosis(
        "cnpg-member-returning",
        Severity.INFO if member.seeding else Severity.WARNING,
        f"{member.name} is {activity}; no repair is needed",
        (reason,),
        commands.triage(cluster),
        member.name,
    )


def _restore_leftover_findings(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis
) -> tuple[Diagnosis, ...]:
    """Return a finding for each database that a restore left on the primary, half-loaded or replaced."""
    primary = evidence.member(analysis.primary)
    if primary is None or not isinstance(primary.server, Known):
        return ()
    diagnoses = []
    for database in primary.server.value.databases:
        size = "size not read" if database.size is None else rounded_size(database.size)
        description = f"database {database.name} ({size})"
        if database.name.startswith(OLD_PREFIX):
            diagnoses.append(_kept_database_finding(cluster, primary.name, database, description))
        elif database.loading or database.name.startswith(NEW_PREFIX):
            diagnoses.append(_unfinished_restore_finding(cluster, primary.name, database, description))
    return tuple(diagnoses)


def _unfinished_restore_finding(
    cluster: ClusterRef, member: str, database: DatabaseSize, description: str
) -> Diagnosis:
    """Return the finding about a database that a restore is still loading, or has left half-loaded."""
    summary = "a restore is loading, or was interrupted before its swap; the live databases are unchanged"
    evidence = [description]
    remedy = Suggestion("restore", cluster.flags)
    if not database.name.startswith(NEW_PREFIX):
        evidence.append(
            Hint(
                "if you have completed it by hand: ",
                Suggestion("discard", Flags(mark=database.name), cluster.flags),
            )
        )
        remedy = remedy.with_flags(database=database.name)
    return Diagnosis("cnpg-restore-unfinished", Severity.WARNING, summary, tuple(evidence), remedy, member)


def _kept_database_finding(
    cluster: ClusterRef, member: str, database: DatabaseSize, description: str
) -> Diagnosis:
    """Return the finding about a database that a restore or an undo has replaced and kept."""
    discard_command = Suggestion("discard", cluster.flags, arguments=[database.name])
    if database.undone:
        summary = "an undo kept the restored database; it takes space until you drop it"
        return Diagnosis("cnpg-undo-kept", Severity.INFO, summary, (description,), discard_command, member)
    summary = "a restore kept the replaced database; it takes space until you drop it"
    evidence = (description, "once it is dropped, the restore cannot be undone")
    return Diagnosis("cnpg-restore-kept", Severity.INFO, summary, evidence, discard_command, member)


def _health_findings(
    cluster: ClusterRef, evidence: Evidence, assessment: Assessment, repair_command: str, patience: float
) -> Iterator[Diagnosis]:
    """Yield the general finding for the member's health, or nothing if the member is healthy.

    `repair_command` is "" if no repair helps. `patience` is the seconds that a server may take to start.
    """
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
            if _is_exec_forbidden(evidence, name):
                remedy = _exec_privilege_check_command(cluster)
            else:
                remedy = repair_command or commands.logs(cluster, name)
            unknowns = tuple(f"unknown: {fact}" for fact in assessment.missing)
            yield Diagnosis(
                "cnpg-member-unread",
                Severity.WARNING,
                f"the state of {name} is unknown",
                (*assessment.evidence, *unknowns),
                remedy,
                name,
            )


def _down_finding(
    cluster: ClusterRef, evidence: Evidence, assessment: Assessment, repair_command: str, patience: float
) -> Diagnosis:
    """Return the finding about a member that is down, with the specific cause if it is known.

    The server may refuse logins or hang beyond its `patience` seconds to start, or another member's fence may
    keep the operator from creating the pod. `repair_command` is "" if no repair helps.
    """
    name = assessment.member
    identifier = "cnpg-member-down"
    summary = f"{name} is down"
    remedy = repair_command or _investigation_command(cluster, evidence, name)
    hanging_members = {member.name for member in readable_when_stopped(evidence, patience=patience)}
    if name in hanging_members:
        identifier = "cnpg-server-hangs"
        summary = f"the server of {name} runs but does not answer, so its data could not be checked"
        remedy = commands.triage(cluster, "--deep=stop")
    member = evidence.member(name)
    if member is not None and Trouble.NO_LOGIN in member.troubles:
        identifier = "cnpg-logins-refused"
        summary = f"the server of {name} runs, but refuses logins because its files are damaged"
        has_successor = any(isinstance(other.server, Known) for other in evidence.members)
        if member is reference_of(evidence) and has_successor:
            remedy = Hint(
                "its pod stays ready, so the operator fails over only once that is deleted: ",
                commands.delete_pod(cluster, name),
            )
    elif member is not None and isinstance(member.pod, Absent):
        fenced = blocking_fences(evidence, name)
        if fenced:
            summary = f"{name} has no pod, and the operator creates none while {fenced[0]} is fenced"
            remedy = commands.describe(cluster)
    return Diagnosis(identifier, Severity.CRITICAL, summary, assessment.evidence, remedy, name)


def _investigation_command(cluster: ClusterRef, evidence: Evidence, name: str) -> str:
    """Return the command that finds out more about a member that could not be read.

    Files that only a helper pod can reach are read by a deep triage: until then it is unknown whether a
    repair would be accepted. In all other cases the command shows the member's pod, or the Cluster if there
    is no pod.
    """
    member = evidence.member(name)
    if member is not None and isinstance(member.files, NeedsDeepTriage):
        return commands.triage(cluster, "--deep")
    if member is not None and isinstance(member.pod, Absent):
        return commands.describe(cluster)
    return commands.describe_pod(cluster, name)


def _is_exec_forbidden(evidence: Evidence, name: str) -> bool:
    member = evidence.member(name)
    return member is not None and isinstance(member.server, Forbidden)


def _exec_privilege_check_command(cluster: ClusterRef) -> str:
    return kubectl(f"auth can-i create pods --subresource=exec -n {cluster.namespace}")


def _details(evidence: Evidence, analysis: Analysis) -> dict[str, Any]:
    """Build the `details` JSON object of the triage report; `report` lists its keys."""
    details: dict[str, Any] = {
        "primary": analysis.primary or None,
        "detachedVolumes": list(evidence.detached),
        "questions": [
            {"kind": question.kind.value, "member": question.member, "text": question.text}
            for question in analysis.questions
        ],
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
    primary = evidence.member(analysis.primary)
    if primary is not None and isinstance(primary.server, Known):
        details |= _primary_details(primary.server.value)
    return details


def _primary_details(server: ServerFacts) -> dict[str, Any]:
    """Return the primary's standbys, replication slots and databases as JSON for the triage report."""
    standbys = [
        {
            "name": standby.name,
            "state": standby.state,
            "syncState": standby.sync_state,
            "sentLsn": str(standby.sent) if standby.sent else None,
            "replayedLsn": str(standby.replayed) if standby.replayed else None,
            "lagBytes": standby.lag_bytes,
        }
        for standby in server.standbys
    ]
    slots = [
        {
            "name": slot.name,
            "kind": slot.kind,
            "active": slot.active,
            "restartLsn": str(slot.restart) if slot.restart else None,
            "database": slot.database or None,
            "walStatus": slot.wal_status,
        }
        for slot in server.slots
    ]
    databases = [{"name": database.name, "bytes": database.size} for database in server.databases]
    return {"standbys": standbys, "slots": slots, "databases": databases}
