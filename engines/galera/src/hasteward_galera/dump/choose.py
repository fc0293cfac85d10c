"""Chooses the member to dump. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import Authority, ClusterRef, InvalidInput, Refused
from hasteward_galera.analyse import Analysis, server_of
from hasteward_galera.diagnose.login import require_login
from hasteward_galera.evidence import Evidence, ServerFacts
from hasteward_galera.facts.formatting import listed


@dataclass(frozen=True, slots=True)
class Chosen:
    """The member to dump, with notes for the plan. `doubt` is a warning about its data."""

    member: str
    server: ServerFacts
    notes: tuple[str, ...]
    doubt: str = ""


def choose_member(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, instance: int | None
) -> Chosen:
    """The requested member, or the Synced member with the shortest queue, preferably not the primary."""
    require_login(cluster, evidence.cluster, evidence.members)
    if instance is not None:
        return _wanted(cluster, evidence, instance)
    component = analysis.verdict.component
    if component is None:
        if not analysis.verdict.components and (chosen := _without_history(cluster, evidence)):
            return chosen
        raise Refused(
            f"there is no single Primary component to dump from: {analysis.verdict.reason}",
            hint=f"hasteward triage {cluster.flags} --deep   (or choose a member with -i N)",
            code="dump.no_component",
        )
    ranked = []
    for member in evidence.members:
        server = server_of(member)
        if server is not None and server.synced and member.name in component.members:
            busy = member.name == evidence.cluster.primary
            ranked.append(((server.desynced, busy, server.queue, -member.ordinal), member.name, server))
    if not ranked:
        raise _none_synced(cluster, component.members)
    _, name, server = min(ranked, key=lambda one: one[0])
    notes = [f"{name} is Synced and least loaded ({server.queue} write-sets queued)"]
    if analysis.authority is not Authority.PROVABLE:
        notes.append(f"it is not proven that {name} has the latest data: {analysis.verdict.reason}")
    return Chosen(name, server, tuple(notes))


def _without_history(cluster: ClusterRef, evidence: Evidence) -> Chosen | None:
    """Servers can be Primary under the zero UUID, and accept writes. Galera has not compared their data then,
    so the member that clients use is preferred. None if no server is Primary.
    """
    servers = {one.name: server for one in evidence.members if (server := server_of(one)) and server.primary}
    if not servers:
        return None
    views = {server.view.nodes for server in servers.values() if server.view is not None}
    if len(views) > 1 or any(server.size < len(servers) for server in servers.values()):
        raise Refused(
            f"{listed(tuple(servers))} accept writes, but not in one Primary component",
            hint=f"hasteward triage {cluster.flags} --deep   (or choose a member with -i N)",
            code="dump.no_component",
        )
    synced = [name for name, server in servers.items() if server.synced]
    if not synced:
        raise _none_synced(cluster, tuple(servers))
    name = evidence.cluster.primary if evidence.cluster.primary in synced else synced[0]
    doubt = (
        f"the servers are Primary without a position (zero UUID), so their data was never compared: {name}"
        " is dumped, and other members may have rows that it lacks"
    )
    return Chosen(name, servers[name], (), doubt)


def _none_synced(cluster: ClusterRef, members: tuple[str, ...]) -> Refused:
    return Refused(
        f"no member of {listed(members)} is Synced",
        hint=f"hasteward triage {cluster.flags}",
        code="dump.no_synced",
    )


def _wanted(cluster: ClusterRef, evidence: Evidence, instance: int) -> Chosen:
    member = next((one for one in evidence.members if one.ordinal == instance), None)
    if member is None:
        known = ", ".join(str(one.ordinal) for one in evidence.members)
        raise InvalidInput(
            f"there is no member {instance}, only {known}",
            hint=f"hasteward triage {cluster.flags}",
            code="member.unknown",
        )
    server = server_of(member)
    if server is None or not server.ready:
        raise Refused(
            f"{member.name} cannot be dumped: its server does not answer queries",
            hint=f"hasteward triage {cluster.flags}",
            code="dump.member_down",
        )
    return Chosen(member.name, server, (f"{member.name} was requested with -i {instance}",))
