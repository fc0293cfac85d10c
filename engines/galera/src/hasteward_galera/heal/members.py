"""Reads the members' current state during a repair: who serves, and why a member has not joined."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from hasteward import (
    Absent,
    ClusterRef,
    Depth,
    EngineContext,
    Known,
    Record,
    Unread,
    counted,
    rounded_size,
    short,
)
from hasteward_galera.analyse.components import components, has_no_socket, possible_writers, server_of
from hasteward_galera.analyse.members import with_cause
from hasteward_galera.analyse.space import waits_for_space
from hasteward_galera.collect.triage import collect
from hasteward_galera.diagnose.availability import DESYNCED
from hasteward_galera.evidence import Evidence, MemberEvidence, Position
from hasteward_galera.facts.formatting import listed
from hasteward_galera.plan.kinds import StepKind


def read_now(context: EngineContext, cluster: ClusterRef) -> Evidence:
    """Collect fresh evidence from all servers, with short timeouts and without reading any volume."""
    return collect(replace(short(context), depth=Depth.PLAIN), cluster)


def others_of(record: Record) -> tuple[str, ...]:
    """Return the members to join, as the plan recorded them: the donors, or the bootstrap member."""
    return tuple(name for name in record.preconditions["others"].split(",") if name)


def recorded_position(record: Record, member: str) -> Position | None:
    """Return the member's final position from the journal, or None if it has to receive all data."""
    memo = next(entry.memo for entry in record.entries if entry.act.kind == StepKind.POSITIONS)
    uuid, _, seqno = memo.get(member, "").partition(":")
    return Position(uuid, int(seqno)) if uuid else None


def serving_donors(evidence: Evidence, record: Record) -> tuple[str, ...]:
    """Return the plan's donors that are still Synced, with the history that the plan recorded."""
    history = record.preconditions["history"]
    names = []
    for name in others_of(record):
        server = server_of(evidence.member(name))
        if server is not None and server.synced and server.uuid == history:
            names.append(name)
    return tuple(names)


def donors_are_gone(evidence: Evidence, record: Record) -> bool:
    """Tell whether it is proven that none of the plan's donors is still Primary with the recorded history."""
    servers = (server_of(evidence.member(name)) for name in others_of(record))
    history = record.preconditions["history"]
    return not possible_writers(evidence) and not any(
        server and server.primary and server.uuid == history for server in servers
    )


def why_not_joined(evidence: Evidence, name: str, others: Collection[str]) -> str:
    """Return why the member is not Synced in a component with any of `others`, or "" if it is."""
    member = evidence.member(name)
    if member is None:
        return f"{name} is not a member of the cluster"
    server = server_of(member)
    if server is None:
        return _why_silent(member)
    together = any(
        name in component.members and set(component.members) & set(others)
        for component in components(evidence)
    )
    if not server.primary or not together:
        where = f"in a component of {server.size}" if server.primary else "not in a Primary component"
        return f"it runs apart from {listed(others)}: it is {server.state}, {where}"
    if server.stalled:
        return "it applies no write-sets"
    return "" if server.synced else f"it is {server.state}"


def why_not_started(evidence: Evidence, name: str) -> str:
    """Return why the bootstrap member does not accept writes yet, or "" if it does.

    It may be a donor from its first second, and is then not Synced until the longest transfer has ended.
    """
    server = server_of(evidence.member(name))
    if server is not None and server.primary and server.ready and server.state == DESYNCED:
        return ""
    # It has nobody to join, so any Primary component that contains the member itself will do.
    return why_not_joined(evidence, name, (name,))


def _why_silent(member: MemberEvidence) -> str:
    """Explain why a joining member's server does not answer, from the state of its pod and volume."""
    match member.pod:
        case Absent():
            return "its pod has not been created yet"
        case Unread(why):
            return why
        case Known(pod):
            pass
    if not pod.scheduled:
        return "its pod cannot be scheduled"
    if not pod.alive:
        reason = f" ({pod.reason})" if pod.reason else ""
        text = f"its server does not run{reason}, {counted(pod.restarts, 'restart')}"
        return with_cause(text, member)
    if waits_for_space(member):
        return "its volume is full"
    if has_no_socket(member):
        progress = ""
        if isinstance(member.volume, Known):
            progress = f", {rounded_size(member.volume.value.used)} are on its volume"
        return f"it receives its data or waits for the others{progress}"
    return member.server.reason if isinstance(member.server, Unread) else "its server does not answer"
