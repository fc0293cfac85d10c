"""Findings about servers that run but do not serve: full volumes, no connection, hanging commits. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import ClusterRef, Diagnosis, Known, Severity, Unread
from hasteward_cnpg.analyse import Analysis
from hasteward_cnpg.analyse.authority import cluster_of
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.diagnose.space import disk_full, more_space
from hasteward_cnpg.evidence import ClusterFacts, Evidence, MemberEvidence, Trouble
from hasteward_cnpg.evidence.sessions import Connections, Synchronous
from hasteward_cnpg.facts.capacity import counted, nearly_full
from hasteward_sql.postgresql.facts.quoting import literal

#: a commit that waits longer is not just slow
_LONG_SECONDS = 10.0
#: a failed write in the log is reported for this long
_RECENT_SECONDS = 300.0


def findings(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> Iterator[Diagnosis]:
    """What prevents clients from working, the primary's problems first."""
    facts = cluster_of(evidence)
    named = facts.current_primary if facts is not None else ""
    for member in sorted(evidence.members, key=lambda one: one.name != named):
        yield from disk_full(cluster, evidence, analysis, member)
        yield from _writes_fail(cluster, facts, member)
        yield from _out_of_connections(cluster, member)
        if isinstance(member.server, Known) and member.name == analysis.primary:
            yield from _hanging_commits(cluster, facts, member, member.server.value.synchronous)


def _writes_fail(
    cluster: ClusterRef, facts: ClusterFacts | None, member: MemberEvidence
) -> Iterator[Diagnosis]:
    """Writes that fail although the volume is not full. A statement that ran out of space for its own files
    has freed it again, so that alone is a warning.
    """
    if Trouble.DISK_FULL in member.troubles:
        return
    seen = [f"the volume of spec.{volume.field}: {volume.fault}" for volume in member.volumes if volume.fault]
    grave, remedy = bool(seen), commands.describe_pod(cluster, member.name)
    write = member.failed_write
    if write is not None and write.age < _RECENT_SECONDS:
        seen.append(f"its log, {write.age:.0f} s ago: {write.line}")
        tightest = min(member.volumes, key=lambda volume: volume.free, default=None)
        if write.for_space and tightest is not None and not grave:
            remedy = more_space(cluster, facts, member, tightest.field)
        grave = grave or not write.for_space or any(map(nearly_full, member.volumes))
    if seen:
        severity = Severity.CRITICAL if grave else Severity.WARNING
        summary = f"writes {'fail' if grave else 'have failed'} on a volume of {member.name}"
        yield Diagnosis("cnpg-writes-fail", severity, summary, tuple(seen), remedy, member.name)


def _out_of_connections(cluster: ClusterRef, member: MemberEvidence) -> Iterator[Diagnosis]:
    known = member.server.value.connections if isinstance(member.server, Known) else member.connections
    if known is None or not (known.exhausted or isinstance(member.server, Unread)):
        return
    most = f", {known.held} of them by {known.holder}" if known.holder else ""
    yield Diagnosis(
        "cnpg-connections-exhausted",
        Severity.CRITICAL,
        f"{member.name} has no free connection: clients are rejected (too many clients already)",
        (f"{counted(known.used, 'connection')} taken{most}", *_limits(known)),
        _end_sessions(cluster, member, known),
        member.name,
    )


def _limits(known: Connections) -> tuple[str, ...]:
    if not known.limit:
        return ()
    return (f"max_connections {known.limit}, {known.reserved} of them reserved",)


def _end_sessions(cluster: ClusterRef, member: MemberEvidence, known: Connections) -> str:
    """End the sessions of the role with the most connections; only the idle ones, if there are any."""
    idle = known.idle > 0
    if isinstance(member.server, Known):
        which = f"usename = {literal(known.holder)}" + (" AND state = 'idle'" if idle else "")
        ending = f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE {which}"  # noqa: S608  quoted
        return commands.psql(cluster, member.name, ending)
    if not known.holder:
        return commands.list_sessions(cluster, member.name)
    return commands.end_sessions(cluster, member.name, known.holder, idle=idle)


def _hanging_commits(
    cluster: ClusterRef, facts: ClusterFacts | None, member: MemberEvidence, known: Synchronous | None
) -> Iterator[Diagnosis]:
    if known is None or not (known.lacking or (known.waiting and known.longest > _LONG_SECONDS)):
        return
    waiting = ""
    if known.waiting:
        waiting = f"{counted(known.waiting, 'session')} waiting, the longest for {known.longest:.0f} s"
    told = (
        f"synchronous_standby_names is {known.names}: {known.needed} must confirm, {known.confirming} can",
        *filter(None, (waiting,)),
    )
    yield Diagnosis(
        "cnpg-commits-hang",
        Severity.CRITICAL,
        f"commits on {member.name} hang: synchronous standbys that have to confirm them are missing",
        told,
        commands.patch(cluster, _relaxed_durability(facts)),
        member.name,
    )


def _relaxed_durability(facts: ClusterFacts | None) -> object:
    """The change that lets commits finish without the missing standbys, in the form that the Cluster uses."""
    if facts is not None and facts.legacy_synchronous:
        return {"spec": {"minSyncReplicas": 0}}
    return {"spec": {"postgresql": {"synchronous": {"dataDurability": "preferred"}}}}
