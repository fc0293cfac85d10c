"""The members as they are now: who serves, and what a member still lacks to be one of them."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from hasteward import Absent, ClusterRef, Depth, EngineContext, Known, Record, Unread, short
from hasteward_galera.analyse import cause_of, components, hangs, has_no_socket, server_of, unasked
from hasteward_galera.collect import collect
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.facts.formatting import counted, human, listed


def read_now(context: EngineContext, cluster: ClusterRef) -> Evidence:
    """Query all servers; files are not read."""
    return collect(replace(short(context), depth=Depth.PLAIN), cluster)


def others_of(record: Record) -> tuple[str, ...]:
    """The members that served when the plan was made, without the target."""
    return tuple(filter(None, record.preconditions["others"].split(",")))


def serving(evidence: Evidence, record: Record) -> tuple[str, ...]:
    """Those of them that serve now, with the same history."""
    history = record.preconditions["history"]
    found = ((name, server_of(evidence.member(name))) for name in others_of(record))
    return tuple(
        name for name, server in found if server is not None and server.synced and server.uuid == history
    )


def are_gone(evidence: Evidence, record: Record) -> bool:
    """Whether it is proven that none of them is Primary with that history any more."""
    servers = (server_of(evidence.member(name)) for name in others_of(record))
    history = record.preconditions["history"]
    return not unasked(evidence) and not any(one and one.primary and one.uuid == history for one in servers)


def not_joined(evidence: Evidence, member: str, others: Collection[str]) -> str:
    """Why a member is not Synced in one component with one of `others`; "" if it is."""
    found = evidence.member(member)
    if found is None:
        return f"{member} is not a member of the cluster"
    server = server_of(found)
    if server is None:
        return _why_silent(found)
    together = any(member in one.members and set(one.members) & set(others) for one in components(evidence))
    if not server.primary or not together:
        where = f"in a component of {server.size}" if server.primary else "not in a Primary component"
        return f"it runs apart from {listed(others)}: it is {server.state}, {where}"
    if server.stalled:
        return "it applies no write-sets"
    return "" if server.synced else f"it is {server.state}"


def _why_silent(member: MemberEvidence) -> str:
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
        return "; ".join(filter(None, (text, cause_of(member))))
    if has_no_socket(member):
        held = ""
        if isinstance(member.volume, Known):
            held = f", {human(member.volume.value.used)} are on its volume"
        return (
            "its volume is full" if hangs(member) else f"it receives its data or waits for the others{held}"
        )
    return member.server.reason if isinstance(member.server, Unread) else "its server does not answer"
