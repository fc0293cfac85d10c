"""Groups the servers into components. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import Known, Unread, counted
from hasteward_galera.evidence import Evidence, MemberEvidence, ServerFacts, View
from hasteward_galera.resources import ZERO

#: the client's error if the server has no socket
NO_SOCKET = "ERROR 2002"


@dataclass(frozen=True, slots=True)
class Component:
    """Servers in one Primary component. `size` is its size as they report it.

    `view` lists all its members, including those that we could not query.
    """

    members: tuple[str, ...]
    uuid: str
    seqno: int
    size: int
    view: View | None

    @property
    def names(self) -> frozenset[str]:
        """The names of all members: the ones that answered, and the ones listed in the view."""
        return frozenset(self.members) | (self.view.names if self.view is not None else frozenset())

    def __str__(self) -> str:
        return f"{', '.join(self.members)} ({counted(self.size, 'member')}, at {self.uuid[:8]}:{self.seqno})"


def server_of(member: MemberEvidence | None) -> ServerFacts | None:
    """Return the state of a member's server, or None if it did not answer or `member` is None."""
    return member.server.value if member is not None and isinstance(member.server, Known) else None


def answering_servers(evidence: Evidence) -> dict[str, ServerFacts]:
    """Return the state of every server that answered, by member name."""
    return {
        member.name: member.server.value for member in evidence.members if isinstance(member.server, Known)
    }


def primary_servers(evidence: Evidence) -> dict[str, ServerFacts]:
    """Return the servers that report being in a Primary component, by member name."""
    return {name: server for name, server in answering_servers(evidence).items() if server.primary}


def synced_members(evidence: Evidence) -> list[str]:
    """Return the names of the members whose servers are Synced."""
    return [name for name, server in answering_servers(evidence).items() if server.synced]


def is_serving(member: MemberEvidence | None) -> bool:
    """Tell whether the member's server answered, is Synced and keeps applying write-sets."""
    server = server_of(member)
    return server is not None and server.serves


def may_run(member: MemberEvidence) -> bool:
    """Tell whether the member's server runs, or might run because its pod could not be read."""
    return member.alive or isinstance(member.pod, Unread)


def has_no_socket(member: MemberEvidence) -> bool:
    """Tell whether the server has no socket yet: it waits for a Primary component or a state transfer."""
    return isinstance(member.server, Unread) and NO_SOCKET in member.server.reason


def cannot_accept_writes(member: MemberEvidence) -> bool:
    """Tell whether the member's server provably serves no clients, because it has not opened its socket.

    If the pod is ready, the server does serve, and only has its socket at another path.
    """
    return has_no_socket(member) and isinstance(member.pod, Known) and not member.pod.value.ready


def servers_keep_starting(evidence: Evidence) -> bool:
    """Tell whether no server is Primary, and the kubelet starts or stops servers that wait for one.

    The members' files cannot be read reliably then, because a server may start on them at any moment.
    """
    if primary_servers(evidence):
        return False
    return any(cannot_accept_writes(member) or pod_is_being_replaced(member) for member in evidence.members)


def pod_is_being_replaced(member: MemberEvidence) -> bool:
    """Tell whether the member's pod is being deleted or created."""
    if not isinstance(member.pod, Known):
        return False
    return member.pod.value.terminating or member.pod.value.reason in {"ContainerCreating", "PodInitializing"}


def serves_by_probe(member: MemberEvidence) -> bool:
    """Tell whether a member that our role may not query is serving, judging by its readiness probe.

    The probe succeeds only on a server that is Primary and Synced.
    """
    pod = member.pod
    return member.view_only and isinstance(pod, Known) and pod.value.alive and pod.value.ready


def serves_without_history(member: MemberEvidence) -> bool:
    """Tell whether the member's server is Primary under the zero UUID.

    That happens when servers restart without their positions.
    """
    server = server_of(member)
    return server is not None and server.primary and server.ready and server.uuid == ZERO


def possible_writers(evidence: Evidence) -> tuple[str, ...]:
    """Return the members that did not answer although their servers may be running and accepting writes."""
    return tuple(
        member.name
        for member in evidence.members
        if may_run(member) and server_of(member) is None and not cannot_accept_writes(member)
    )


def component_key(server: ServerFacts) -> tuple[object, ...]:
    """Return a value that is equal for all servers in the same component."""
    if server.view is not None:
        return (server.uuid, server.view.nodes)
    # without a view, servers with the same history and component size are grouped
    return (server.uuid, server.size)


def components(evidence: Evidence) -> tuple[Component, ...]:
    """Group the servers into Primary components, and return these with the largest first."""
    groups: dict[tuple[object, ...], list[MemberEvidence]] = {}
    for member in evidence.members:
        server = server_of(member)
        if server is not None and server.primary and server.position is not None:
            groups.setdefault(component_key(server), []).append(member)
    unsorted = [_build_component(tuple(group)) for group in groups.values()]
    return tuple(sorted(unsorted, key=lambda component: (-component.size, component.members)))


def members_by_load(evidence: Evidence, component: Component) -> list[str]:
    """Return the component's members, with the best source for a dump or a state transfer first.

    Desynced servers come last, and before them the operator's primary, which serves the clients. The rest
    are sorted by the length of their receive queue, and then by the highest ordinal.
    """
    load = {}
    for member in evidence.members:
        server = server_of(member)
        if server is not None and member.name in component.members:
            is_primary = member.name == evidence.cluster.primary
            load[member.name] = (server.desynced, is_primary, server.queue, -member.ordinal)
    return sorted(load, key=lambda name: load[name])


def new_and_empty(evidence: Evidence, running: tuple[Component, ...]) -> tuple[Component, ...]:
    """Return the components that have a new history and no data, provided another component has data.

    A reseeded member with a leftover bootstrap file starts such a cluster of its own. It has nothing to lose,
    so it must not count as a side of a split-brain.
    """
    empty = tuple(component for component in running if _is_empty(evidence, component))
    uuids_with_data = {component.uuid for component in running if component not in empty}
    return tuple(
        component for component in empty if uuids_with_data and component.uuid not in uuids_with_data
    )


def _is_empty(evidence: Evidence, component: Component) -> bool:
    """Tell whether every server of the component answered, and none has a user schema."""
    servers = [server for name, server in answering_servers(evidence).items() if name in component.members]
    return len(servers) == component.size and all(server.empty for server in servers)


def _build_component(group: tuple[MemberEvidence, ...]) -> Component:
    """Describe the component that these members form. Its seqno is the highest that they report."""
    servers = [member.server.value for member in group if isinstance(member.server, Known)]
    return Component(
        members=tuple(member.name for member in group),
        uuid=servers[0].uuid,
        seqno=max(server.seqno for server in servers),
        size=servers[0].size,
        view=servers[0].view,
    )
