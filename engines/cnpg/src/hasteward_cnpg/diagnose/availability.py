"""Findings about servers that run but do not serve: full volumes, no connection, hanging commits. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import ClusterRef, Diagnosis, Known, Severity, Unread
from hasteward_cnpg.analyse.analysis import Analysis
from hasteward_cnpg.analyse.authority import cluster_of
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.diagnose.space import disk_full, space_advice
from hasteward_cnpg.evidence.cluster import ClusterFacts, Evidence, MemberEvidence, Trouble
from hasteward_cnpg.evidence.sessions import Connections, Synchronous
from hasteward_cnpg.facts.capacity import counted, nearly_full
from hasteward_sql.postgresql import literal

#: a commit that waits longer is not just slow
_HANGING_COMMIT_SECONDS = 10.0
#: a failed write in the log is reported for this long
_RECENT_SECONDS = 300.0


def findings(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> Iterator[Diagnosis]:
    """Yield findings about what prevents clients from working, the primary's problems first."""
    facts = cluster_of(evidence)
    primary_name = facts.current_primary if facts is not None else ""
    for member in sorted(evidence.members, key=lambda member: member.name != primary_name):
        yield from disk_full(cluster, evidence, analysis, member)
        yield from _writes_fail(cluster, facts, member)
        yield from _out_of_connections(cluster, member)
        if isinstance(member.server, Known) and member.name == analysis.primary:
            yield from _hanging_commits(cluster, facts, member, member.server.value.synchronous)


def _writes_fail(
    cluster: ClusterRef, facts: ClusterFacts | None, member: MemberEvidence
) -> Iterator[Diagnosis]:
    """Yield a finding if writes fail on a volume that is not full.

    The finding is critical, with one exception: a write ran out of space, but the volumes have no fault and
    have room again. Then a statement has filled a volume with its own files and freed them when it failed,
    which is only a warning.
    """
    if Trouble.DISK_FULL in member.troubles:
        return
    observations = [
        f"the volume of spec.{volume.field}: {volume.fault}" for volume in member.volumes if volume.fault
    ]
    has_faulty_volume = bool(observations)
    is_critical = has_faulty_volume
    remedy = commands.describe_pod(cluster, member.name)
    failed_write = member.failed_write
    if failed_write is not None and failed_write.age < _RECENT_SECONDS:
        observations.append(f"its log, {failed_write.age:.0f} s ago: {failed_write.line}")
        fullest_volume = min(member.volumes, key=lambda volume: volume.free, default=None)
        if failed_write.for_space and fullest_volume is not None and not has_faulty_volume:
            remedy = space_advice(cluster, facts, member, fullest_volume.field)
        is_low_on_space = any(nearly_full(volume) for volume in member.volumes)
        is_critical = has_faulty_volume or not failed_write.for_space or is_low_on_space
    if observations:
        severity = Severity.CRITICAL if is_critical else Severity.WARNING
        summary = f"writes {'fail' if is_critical else 'have failed'} on a volume of {member.name}"
        yield Diagnosis("cnpg-writes-fail", severity, summary, tuple(observations), remedy, member.name)


def _out_of_connections(cluster: ClusterRef, member: MemberEvidence) -> Iterator[Diagnosis]:
    """Yield a finding if the member's server rejects clients because all connections are taken."""
    # `member.connections` is only set if the server has rejected our own query for lack of connections.
    connections = member.server.value.connections if isinstance(member.server, Known) else member.connections
    if connections is None or not (connections.exhausted or isinstance(member.server, Unread)):
        return
    largest_share = f", {connections.held} of them by {connections.holder}" if connections.holder else ""
    yield Diagnosis(
        "cnpg-connections-exhausted",
        Severity.CRITICAL,
        f"{member.name} has no free connection: clients are rejected (too many clients already)",
        (f"{counted(connections.used, 'connection')} taken{largest_share}", *_limit_evidence(connections)),
        _end_sessions_command(cluster, member, connections),
        member.name,
    )


def _limit_evidence(connections: Connections) -> tuple[str, ...]:
    """Return the line of evidence about max_connections, or no line if the limit is unknown."""
    if not connections.limit:
        return ()
    return (f"max_connections {connections.limit}, {connections.reserved} of them reserved",)


def _end_sessions_command(cluster: ClusterRef, member: MemberEvidence, connections: Connections) -> str:
    """Return the command that ends the sessions of the role with the most connections.

    If the role has idle sessions, only these are ended. A server that does not answer gets signals instead of
    SQL; if the role is unknown too, the command only lists the sessions.
    """
    only_idle = connections.idle > 0
    if isinstance(member.server, Known):
        idle_filter = " AND state = 'idle'" if only_idle else ""
        condition = f"usename = {literal(connections.holder)}{idle_filter}"
        sql = f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE {condition}"  # noqa: S608  quoted
        return commands.psql(cluster, member.name, sql)
    if not connections.holder:
        return commands.list_sessions(cluster, member.name)
    return commands.end_sessions(cluster, member.name, connections.holder, idle=only_idle)


def _hanging_commits(
    cluster: ClusterRef, facts: ClusterFacts | None, member: MemberEvidence, sync: Synchronous | None
) -> Iterator[Diagnosis]:
    """Yield a finding if synchronous standbys are missing, or commits have waited too long for them."""
    if sync is None:
        return
    has_long_wait = sync.waiting and sync.longest > _HANGING_COMMIT_SECONDS
    if not sync.lacking and not has_long_wait:
        return
    observations = [
        f"synchronous_standby_names is {sync.names}: {sync.needed} must confirm, {sync.confirming} can"
    ]
    if sync.waiting:
        observations.append(
            f"{counted(sync.waiting, 'session')} waiting, the longest for {sync.longest:.0f} s"
        )
    yield Diagnosis(
        "cnpg-commits-hang",
        Severity.CRITICAL,
        f"commits on {member.name} hang: synchronous standbys that have to confirm them are missing",
        tuple(observations),
        commands.patch(cluster, _relaxed_durability_patch(facts)),
        member.name,
    )


def _relaxed_durability_patch(facts: ClusterFacts | None) -> object:
    """Return the Cluster patch that lets commits finish without the missing synchronous standbys.

    The patch uses the legacy setting if the Cluster does.
    """
    if facts is not None and facts.legacy_synchronous:
        return {"spec": {"minSyncReplicas": 0}}
    return {"spec": {"postgresql": {"synchronous": {"dataDurability": "preferred"}}}}
