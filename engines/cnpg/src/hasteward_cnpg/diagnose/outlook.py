"""Findings about what fills a volume, while the cluster still serves. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from hasteward import ClusterRef, Diagnosis, Hint, Known, Severity
from hasteward_cnpg.analyse.analysis import Analysis
from hasteward_cnpg.analyse.authority import cluster_of, reference_of
from hasteward_cnpg.analyse.members import server_of
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.diagnose.space import space_advice
from hasteward_cnpg.evidence.cluster import ClusterFacts, Evidence, MemberEvidence, Slot, Trouble
from hasteward_cnpg.evidence.volumes import VolumeFacts
from hasteward_cnpg.facts.capacity import counted, nearly_full, rounded_size
from hasteward_cnpg.facts.names import slot_name
from hasteward_sql.postgresql import literal

#: PostgreSQL retries a failed archive_command after a minute at the latest
_RETRY_SECONDS = 60.0
#: no segment takes this long to be archived
_HANGS_SECONDS = 600.0
#: a slot in use retains a few segments at any time
_USUAL_SEGMENTS = 4
#: an inactive slot that retains this share of its volume gets a warning
_NOTABLE_SHARE = 0.1
#: at this share, an inactive slot is critical and an active slot gets a warning
_LARGE_SHARE = 0.25


def findings(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> Iterator[Diagnosis]:
    """Yield findings about failing WAL archiving, slots that retain much WAL, and nearly full volumes."""
    facts = cluster_of(evidence)
    primary = reference_of(evidence)
    if facts is None or facts.hibernated:
        return
    if primary is not None:
        yield from _archive_findings(cluster, facts, primary)
    yield from _slot_findings(cluster, facts, evidence, analysis)
    for member in evidence.members:
        yield from _low_space_findings(cluster, facts, member)


def _low_space_findings(
    cluster: ClusterRef, facts: ClusterFacts, member: MemberEvidence
) -> Iterator[Diagnosis]:
    """Yield a warning for each nearly full volume of the member. A full volume has its own finding."""
    for volume in member.volumes:
        if nearly_full(volume) and volume.field not in member.full:
            yield Diagnosis(
                "cnpg-disk-low",
                Severity.WARNING,
                f"a volume of {member.name} is nearly full",
                (f"spec.{volume.field}: {_describe_free_space(volume)}",),
                space_advice(cluster, facts, member, volume.field),
                member.name,
            )


def _wal_volume(member: MemberEvidence) -> VolumeFacts | None:
    """Return the member's WAL volume, or else its data volume; None if neither was measured."""
    volumes = {volume.field: volume for volume in member.volumes}
    return volumes.get("walStorage") or volumes.get("storage")


def _describe_free_space(volume: VolumeFacts) -> str:
    return f"{rounded_size(volume.free)} of {rounded_size(volume.size)} free"


def _archive_findings(
    cluster: ClusterRef, facts: ClusterFacts, primary: MemberEvidence
) -> Iterator[Diagnosis]:
    """Yield a finding if WAL archiving fails on the primary."""
    observations, is_critical = _assess_archiving(facts, primary)
    if not observations:
        return
    volume = _wal_volume(primary)
    if volume is not None:
        observations.append(f"its WAL volume: {_describe_free_space(volume)}")
    if is_critical:
        severity = Severity.CRITICAL
        summary = f"WAL archiving fails: the archive falls behind, and WAL fills the volume of {primary.name}"
    else:
        severity = Severity.WARNING
        summary = "WAL archiving has failed, and has not been reported as working since"
    has_pod = isinstance(primary.pod, Known)
    remedy = commands.logs(cluster, primary.name) if has_pod else commands.describe(cluster)
    yield Diagnosis("cnpg-archive-failing", severity, summary, tuple(observations), remedy, primary.name)


class _ArchivingStatus(NamedTuple):
    """The signs that WAL archiving fails. Without observations, there is nothing to report."""

    observations: list[str]
    is_critical: bool


def _assess_archiving(facts: ClusterFacts, primary: MemberEvidence) -> _ArchivingStatus:
    """Decide from the Cluster's condition and pg_stat_archiver whether WAL archiving fails, and how badly.

    The Cluster's condition changes only with the next attempt, and an attempt may fail once during a
    switchover. So if the server answers, a failure is only critical if pg_stat_archiver agrees with the
    condition or archiving stays stalled.
    """
    has_failed_condition = bool(facts.archive_error)
    observations = []
    if has_failed_condition:
        observations.append(f"condition ContinuousArchiving is False: {facts.archive_error}")
    server = server_of(primary)
    if server is None:
        return _ArchivingStatus(observations, is_critical=has_failed_condition)
    archiver = server.archiver
    if archiver is None:  # archive_mode is off
        return _ArchivingStatus([], is_critical=False)
    if not archiver.waiting:
        return _ArchivingStatus(observations, is_critical=False)

    tolerated_seconds = _RETRY_SECONDS if archiver.failing else _HANGS_SECONDS
    is_critical = archiver.stalled > tolerated_seconds or (archiver.failing and has_failed_condition)
    if is_critical or has_failed_condition:
        failure_note = ", and the last attempt failed" if archiver.failing else ""
        observations.append(
            f"pg_stat_archiver: {counted(archiver.waiting, 'file')} waiting, none archived for"
            f" {archiver.stalled:.0f} s{failure_note}"
        )
    return _ArchivingStatus(observations, is_critical)


@dataclass(frozen=True, slots=True)
class _RetainedWal:
    """The WAL that one slot retains on one member."""

    member: MemberEvidence
    slot: Slot
    size: int
    segment_bytes: int

    @property
    def is_urgent(self) -> bool:
        """Whether the slot retains WAL on a full volume, or as much as is still free and may grow further.

        On a full volume, one retained segment is enough.
        """
        volume = _wal_volume(self.member)
        if Trouble.DISK_FULL in self.member.troubles:
            return self.size >= self.segment_bytes
        return volume is not None and self._retains_at_least(volume.free)

    @property
    def severity(self) -> Severity | None:
        """How much the retained WAL endangers the volume; None if it is no danger.

        An active slot may catch up, so it is rated lower.
        """
        volume = _wal_volume(self.member)
        if self.is_urgent:
            return Severity.CRITICAL
        if volume is not None and self._retains_at_least(volume.size * _LARGE_SHARE):
            return Severity.WARNING if self.slot.active else Severity.CRITICAL
        is_notable = volume is not None and self._retains_at_least(volume.size * _NOTABLE_SHARE)
        return Severity.WARNING if is_notable and not self.slot.active else None

    def _retains_at_least(self, size: float) -> bool:
        """Return whether the slot retains at least `size` bytes and could fill the rest of the volume.

        The answer is False for the few segments that any slot retains. It is also False if
        max_slot_wal_keep_size lets the slot grow by less (`allowance`) than the volume has free.
        """
        volume = _wal_volume(self.member)
        allowance = self.slot.allowance
        is_capped_in_time = volume is not None and allowance is not None and allowance < volume.free
        return not is_capped_in_time and self.size >= max(size, _USUAL_SEGMENTS * self.segment_bytes)

    def __str__(self) -> str:
        volume = _wal_volume(self.member)
        free_space = f", {_describe_free_space(volume)}" if volume else ""
        return f"{self.member.name}: {rounded_size(self.size)} retained{free_space}"


def _retained_wal_by_slot(facts: ClusterFacts, evidence: Evidence) -> dict[str, list[_RetainedWal]]:
    """Return, by slot name, how much WAL the slot retains on each running member, the primary first."""
    by_slot: dict[str, list[_RetainedWal]] = {}
    for member in sorted(evidence.members, key=lambda member: member.name != facts.current_primary):
        server = server_of(member)
        if server is None or server.reached is None:
            continue
        volume = _wal_volume(member)
        for slot in server.slots:
            size = 0 if slot.restart is None else max(0, server.reached - slot.restart)
            if volume:  # a slot may point to WAL that has been removed
                used_bytes = volume.size - volume.free
                size = min(size, used_bytes)
            by_slot.setdefault(slot.name, []).append(_RetainedWal(member, slot, size, server.segment_bytes))
    return by_slot


def _slot_findings(
    cluster: ClusterRef, facts: ClusterFacts, evidence: Evidence, analysis: Analysis
) -> Iterator[Diagnosis]:
    """Yield a finding for each slot whose WAL endangers a volume, counting its copies on the standbys."""
    for on_all_members in _retained_wal_by_slot(facts, evidence).values():
        original, *copies = on_all_members
        stale_finding = _stale_copies_finding(cluster, facts, original, copies)
        if stale_finding:
            yield stale_finding
            continue
        # A copy is never in use and is advanced only now and then, so it only counts when space runs out.
        urgent = [retained for retained in on_all_members if retained.is_urgent]
        worst = urgent[0] if urgent else original
        if worst.severity is None:
            continue
        full_note = ", whose volume is full" if Trouble.DISK_FULL in worst.member.troubles else ""
        owner_lines, remedy = _owner_and_remedy(cluster, facts, analysis, original)
        copy_lines = [f"its copy on {copy}" for copy in copies]
        yield Diagnosis(
            "cnpg-slot-fills-volume",
            worst.severity,
            f"slot {worst.slot.name} retains {rounded_size(worst.size)} of WAL on"
            f" {worst.member.name}{full_note}",
            (*owner_lines, str(original), *copy_lines),
            remedy,
            worst.member.name,
        )


def _stale_copies_finding(
    cluster: ClusterRef, facts: ClusterFacts, original: _RetainedWal, copies: list[_RetainedWal]
) -> Diagnosis | None:
    """Return a finding if a slot retains no WAL on the primary while its copies still do; otherwise None.

    The operator recreates a dropped slot without a position, and neither advances nor drops the copies of
    such a slot.
    """
    stale = [copy for copy in copies if copy.severity is not None]
    if original.member.name != facts.current_primary or original.slot.restart is not None or not stale:
        return None
    sql = f"SELECT pg_drop_replication_slot({literal(original.slot.name)})"
    return Diagnosis(
        "cnpg-slot-fills-volume",
        Severity.CRITICAL,
        f"slot {original.slot.name} retains no WAL on the primary, but its copies still do",
        tuple(f"its copy on {copy}" for copy in stale),
        Hint.of_lines(commands.psql(cluster, copy.member.name, sql) for copy in stale),
        stale[0].member.name,
    )


def _owner_and_remedy(
    cluster: ClusterRef, facts: ClusterFacts, analysis: Analysis, retained: _RetainedWal
) -> tuple[tuple[str, ...], str]:
    """Return the lines of evidence that say who owns a slot, and the command to run next.

    A slot that belongs to no member gets no repair: only a person knows whether its consumer will return.
    """
    slot = retained.slot
    state = f"{slot.kind} slot, {'in use' if slot.active else 'inactive'}"
    for assessment in analysis.assessments:
        if slot.name == slot_name(assessment.member, facts.slot_prefix):
            repair_command = commands.repair_for(cluster, analysis.authority, assessment)
            remedy = repair_command or commands.triage(cluster, "--deep")
            return (f"{state}: it belongs to {assessment.member}",), remedy
    owner = f"a consumer of database {slot.database}" if slot.database else "a standby or a WAL receiver"
    if slot.active:
        pid_query = f"SELECT active_pid FROM pg_replication_slots WHERE slot_name = {literal(slot.name)}"  # noqa: S608  quoted
        sql = f"SELECT * FROM pg_stat_replication WHERE pid IN ({pid_query})"  # noqa: S608  as above
        advice = "that is connected, but does not confirm what it has received"
    else:
        sql = f"SELECT pg_drop_replication_slot({literal(slot.name)})"
        advice = "start the slot's consumer, or drop the slot and set the consumer up again"
    return (f"{state}: it belongs to {owner}", advice), commands.psql(cluster, retained.member.name, sql)
