"""Findings about one member, from its log, its replication slot and its health. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import Assessment, ClusterRef, Diagnosis, Hint, Known, Severity, rounded_size
from hasteward_cnpg.analyse.remedy import never_streamed
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence.cluster import ClusterFacts, MemberEvidence, ServerFacts, Trouble
from hasteward_cnpg.facts.names import slot_name
from hasteward_cnpg.resources import SLOT_PREFIX

#: readiness probes run every ten seconds, and a pod becomes unready after three failures
_UNREADY_SECONDS = 60.0

#: the identifier, severity and summary of the finding for each known problem
_TROUBLE_FINDINGS: dict[Trouble, tuple[str, Severity, str]] = {
    Trouble.NO_CHECKPOINT: (
        "cnpg-invalid-checkpoint",
        Severity.CRITICAL,
        "finds no valid checkpoint and cannot start",
    ),
    Trouble.NOT_A_CHILD: (
        "cnpg-not-a-child",
        Severity.CRITICAL,
        "is on a timeline that is not part of the primary's history",
    ),
    Trouble.WAL_REMOVED: (
        "cnpg-wal-removed",
        Severity.CRITICAL,
        "needs WAL that has been removed from the primary, so it cannot stream again without a repair",
    ),
    Trouble.CERTIFICATE: (
        "cnpg-certificate-rejected",
        Severity.CRITICAL,
        "cannot connect to the primary: a certificate is rejected",
    ),
    Trouble.MODE: (
        "cnpg-data-mode",
        Severity.CRITICAL,
        "cannot start because of the permissions of its data directory",
    ),
    Trouble.INCOMPLETE: (
        "cnpg-files-missing",
        Severity.CRITICAL,
        "cannot start because files of its data directory are gone",
    ),
    Trouble.NO_CONTROL: (
        "cnpg-control-file",
        Severity.CRITICAL,
        "cannot start because its control file is broken",
    ),
}


def log_findings(cluster: ClusterRef, member: MemberEvidence, repair_command: str) -> Iterator[Diagnosis]:
    """Yield a finding for each known problem in the member's log or files.

    `repair_command` is "" if no repair helps the member.
    """
    for trouble in sorted(member.troubles & _TROUBLE_FINDINGS.keys()):
        identifier, severity, summary = _TROUBLE_FINDINGS[trouble]
        yield Diagnosis(
            identifier,
            severity,
            f"{member.name} {summary}",
            (member.damage if trouble is Trouble.INCOMPLETE else f"its log or its files: {trouble.value}",),
            repair_command or _manual_remedy(cluster, member, trouble),
            member.name,
        )


def _manual_remedy(cluster: ClusterRef, member: MemberEvidence, trouble: Trouble) -> str:
    """Return the next command for a problem without a known repair: normally, to show the log.

    If a broken control file or checkpoint leaves the position unknown, a deep triage is advised. It reads
    files that a plain triage does not, and lists the choices if they give no position.
    """
    if trouble in {Trouble.NO_CONTROL, Trouble.NO_CHECKPOINT} and not isinstance(member.position, Known):
        return commands.triage(cluster, "--deep")
    return commands.logs(cluster, member.name)


def never_received(
    cluster: ClusterRef, member: MemberEvidence, primary: ServerFacts | None, repair_command: str
) -> Iterator[Diagnosis]:
    """Yield a finding if a standby has received no WAL since it started, although the primary runs."""
    reason = never_streamed(member, primary)
    if not reason:
        return
    yield Diagnosis(
        "cnpg-never-streamed",
        Severity.CRITICAL,
        f"{member.name} has not streamed since its server started: another restart would not help",
        (reason,),
        repair_command or commands.logs(cluster, member.name),
        member.name,
    )


def source_lost(cluster: ClusterRef, facts: ClusterFacts, assessment: Assessment) -> Diagnosis:
    """Return the finding that a replica cluster's designated primary does not stream from its source.

    With a WAL archive this is only a warning: an archive without new WAL looks like an idle source.
    """
    name = assessment.member
    effect = "only the WAL archive can feed it" if facts.source_archives else "its data grows stale"
    return Diagnosis(
        "cnpg-source-disconnected",
        Severity.WARNING if facts.source_archives else Severity.CRITICAL,
        f"{name} does not stream from {facts.source}, the source of this replica cluster: {effect}",
        assessment.evidence,
        commands.logs(cluster, name),
        name,
    )


def not_ready(cluster: ClusterRef, member: MemberEvidence, *, primary: bool) -> Iterator[Diagnosis]:
    """Yield a finding if a server answers but its pod stays unready, so that Services send it no clients."""
    if not isinstance(member.pod, Known) or not isinstance(member.server, Known):
        return
    pod = member.pod.value
    if pod.ready or pod.terminating or pod.unready is None or pod.unready < _UNREADY_SECONDS:
        return
    uptime = member.server.value.uptime
    if uptime is not None and uptime < _UNREADY_SECONDS:  # the pod has been unready since its server stopped
        return
    yield Diagnosis(
        "cnpg-not-ready",
        Severity.CRITICAL if primary else Severity.WARNING,
        f"the server of {member.name} runs, but its pod is not ready: clients cannot reach it through a"
        " Service",
        (f"not ready for {pod.unready:.0f} s",),
        commands.describe_pod(cluster, member.name),
        member.name,
    )


def restart_in_vain(
    cluster: ClusterRef, member: MemberEvidence, assessment: Assessment, reason: str
) -> Iterator[Diagnosis]:
    """Yield a finding if a new pod has not helped the member, and its log shows no known reason.

    `reason` is the member's entry in `Analysis.why_no_restart`. If it is empty, there is no finding.
    """
    if not reason:
        return
    has_restarted = isinstance(member.pod, Known) and member.pod.value.restarts > 0
    logs_command = commands.logs(cluster, member.name, previous=has_restarted)
    yield Diagnosis(
        "cnpg-restart-in-vain",
        Severity.CRITICAL,
        f"{member.name} does not become ready, and another restart would not help",
        (reason, "a repair of this member reseeds it"),
        Hint(logs_command, "\n", commands.repair(cluster, assessment.ordinal)),
        member.name,
    )


def conninfo_shadowed(cluster: ClusterRef, member: MemberEvidence) -> Iterator[Diagnosis]:
    """Yield a finding if primary_conninfo in postgresql.auto.conf overrides the operator's setting."""
    if not isinstance(member.server, Known) or not member.server.value.shadowed:
        return
    yield Diagnosis(
        "cnpg-conninfo-shadowed",
        Severity.CRITICAL,
        f"{member.name} connects to the primary in postgresql.auto.conf, not to the one set by the operator",
        ("pg_file_settings: primary_conninfo is also set in postgresql.auto.conf, which is read last",),
        commands.repair(cluster),
        member.name,
    )


def replay_paused(cluster: ClusterRef, member: MemberEvidence) -> Iterator[Diagnosis]:
    """Yield a finding if WAL replay is paused: the standby loses nothing, but its clients read old data."""
    if not isinstance(member.server, Known) or not member.server.value.replay_paused:
        return
    server = member.server.value
    yield Diagnosis(
        "cnpg-replay-paused",
        Severity.WARNING,
        f"{member.name} receives WAL but does not replay it: replay is paused",
        (f"pg_is_wal_replay_paused: received to {server.received}, replayed to {server.replayed}",),
        commands.psql(cluster, member.name, "SELECT pg_wal_replay_resume()"),
        member.name,
    )


def slot_findings(
    cluster: ClusterRef,
    facts: ClusterFacts | None,
    member: MemberEvidence,
    primary: ServerFacts | None,
    repair_command: str,
) -> Iterator[Diagnosis]:
    """Yield a finding if the member's replication slot on the primary has lost its WAL or is inactive."""
    if primary is None:
        return
    prefix = SLOT_PREFIX if facts is None else facts.slot_prefix
    slots_by_name = {slot.name: slot for slot in primary.slots}
    slot = slots_by_name.get(slot_name(member.name, prefix))
    if slot is None:
        return
    remedy = repair_command or commands.triage(cluster, "--deep")
    if slot.wal_status == "lost":
        summary = f"the replication slot of {member.name} no longer retains the WAL that it needs"
        evidence = (f"slot {slot.name}: wal_status lost",)
        yield Diagnosis("cnpg-slot-lost", Severity.WARNING, summary, evidence, remedy, member.name)
    elif not slot.active and slot.restart is not None and primary.current is not None:
        summary = f"replication slot {slot.name} is inactive and retains WAL on the primary"
        evidence = (f"slot {slot.name}: inactive, {rounded_size(primary.current - slot.restart)} kept",)
        yield Diagnosis("cnpg-slot-inactive", Severity.INFO, summary, evidence, remedy, member.name)
