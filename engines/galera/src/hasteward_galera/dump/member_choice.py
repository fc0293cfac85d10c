"""Chooses the member to dump. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import Authority, ClusterRef, Hint, InvalidInput, Refused, Suggestion
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.analyse.components import answering_servers, members_by_load, primary_servers, server_of
from hasteward_galera.diagnose.login import require_login
from hasteward_galera.evidence import Evidence, ServerFacts
from hasteward_galera.facts.formatting import listed


@dataclass(frozen=True, slots=True)
class ChosenMember:
    """The member to dump, with notes for the plan. `doubt` is a warning about its data."""

    member: str
    server: ServerFacts
    notes: tuple[str, ...]
    doubt: str = ""


def choose_member(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, instance: int | None
) -> ChosenMember:
    """Choose the member to dump: the requested `instance`, or else the least loaded Synced member.

    The operator's primary is avoided if possible. Raise Refused if there is no single Primary component.
    """
    require_login(cluster, evidence.cluster, evidence.members)
    if instance is not None:
        return _requested_member(cluster, evidence, instance)
    component = analysis.verdict.component
    if component is None:
        chosen = None if analysis.verdict.components else _choose_without_history(cluster, evidence)
        if chosen is not None:
            return chosen
        raise Refused(
            f"there is no single Primary component to dump from: {analysis.verdict.reason}",
            hint=Hint(Suggestion("triage", cluster.flags, deep=True), "   (or choose a member with -i N)"),
            code="dump.no_component",
        )
    servers = answering_servers(evidence)
    candidates = [name for name in members_by_load(evidence, component) if servers[name].synced]
    if not candidates:
        raise _none_synced_error(cluster, component.members)
    name = candidates[0]
    server = servers[name]
    notes = [f"{name} is Synced and least loaded ({server.queue} write-sets queued)"]
    if analysis.authority is not Authority.PROVABLE:
        notes.append(f"it is not proven that {name} has the latest data: {analysis.verdict.reason}")
    return ChosenMember(name, server, tuple(notes))


def _choose_without_history(cluster: ClusterRef, evidence: Evidence) -> ChosenMember | None:
    """Choose among servers that are Primary under the zero UUID. Return None if no server is Primary.

    Such servers accept writes, but Galera has not compared their data. So the member that clients use is
    preferred, and the choice carries a warning.
    """
    servers = primary_servers(evidence)
    if not servers:
        return None
    views = {server.view.nodes for server in servers.values() if server.view is not None}
    if len(views) > 1 or any(server.size < len(servers) for server in servers.values()):
        raise Refused(
            f"{listed(tuple(servers))} accept writes, but not in one Primary component",
            hint=Hint(Suggestion("triage", cluster.flags, deep=True), "   (or choose a member with -i N)"),
            code="dump.no_component",
        )
    synced = [name for name, server in servers.items() if server.synced]
    if not synced:
        raise _none_synced_error(cluster, tuple(servers))
    name = evidence.cluster.primary if evidence.cluster.primary in synced else synced[0]
    doubt = (
        f"the servers are Primary without a position (zero UUID), so their data was never compared: {name}"
        " is dumped, and other members may have rows that it lacks"
    )
    return ChosenMember(name, servers[name], (), doubt)


def _none_synced_error(cluster: ClusterRef, members: tuple[str, ...]) -> Refused:
    return Refused(
        f"no member of {listed(members)} is Synced",
        hint=Suggestion("triage", cluster.flags),
        code="dump.no_synced",
    )


def _requested_member(cluster: ClusterRef, evidence: Evidence, instance: int) -> ChosenMember:
    """Return the member that was requested with ``-i``, provided it exists and answers queries."""
    member = next((other for other in evidence.members if other.ordinal == instance), None)
    if member is None:
        known = ", ".join(str(other.ordinal) for other in evidence.members)
        raise InvalidInput(
            f"there is no member {instance}, only {known}",
            hint=Suggestion("triage", cluster.flags),
            code="member.unknown",
        )
    server = server_of(member)
    if server is None or not server.ready:
        raise Refused(
            f"{member.name} cannot be dumped: its server does not answer queries",
            hint=Suggestion("triage", cluster.flags),
            code="dump.member_down",
        )
    return ChosenMember(member.name, server, (f"{member.name} was requested with -i {instance}",))
