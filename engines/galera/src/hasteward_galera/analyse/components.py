"""Groups the servers into components. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import Known, Unread
from hasteward_galera.evidence import Evidence, MemberEvidence, ServerFacts, View
from hasteward_galera.facts.formatting import counted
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
        """Names of its members, queried or listed in its view."""
        return frozenset(self.members) | (self.view.names if self.view is not None else frozenset())

    def __str__(self) -> str:
        return f"{', '.join(self.members)} ({counted(self.size, 'member')}, at {self.uuid[:8]}:{self.seqno})"


def server_of(member: MemberEvidence | None) -> ServerFacts | None:
    """The facts of a member's server, if it answered."""
    return member.server.value if member is not None and isinstance(member.server, Known) else None


def has_no_socket(member: MemberEvidence) -> bool:
    """Whether its server has no socket yet: it waits for a Primary component or a state transfer."""
    return isinstance(member.server, Unread) and NO_SOCKET in member.server.reason


def cannot_accept_writes(member: MemberEvidence) -> bool:
    """A server without a socket serves nobody. If its pod is ready, only the path of the socket differs."""
    return has_no_socket(member) and isinstance(member.pod, Known) and not member.pod.value.ready


def servers_keep_starting(evidence: Evidence) -> bool:
    """Tell whether no server is Primary, and the kubelet starts or stops servers that wait for one."""
    servers = map(server_of, evidence.members)
    if any(server is not None and server.primary for server in servers):
        return False
    return any(cannot_accept_writes(member) or _is_replaced(member) for member in evidence.members)


def _is_replaced(member: MemberEvidence) -> bool:
    if not isinstance(member.pod, Known):
        return False
    return member.pod.value.terminating or member.pod.value.reason in {"ContainerCreating", "PodInitializing"}


def serves_by_probe(member: MemberEvidence) -> bool:
    """Whether our role allows no query, and its pod is ready: the probe demands Primary and Synced."""
    pod = member.pod
    return member.view_only and isinstance(pod, Known) and pod.value.alive and pod.value.ready


def serves_without_history(member: MemberEvidence) -> bool:
    """Whether it is Primary under the zero UUID, as servers become that return without their positions."""
    server = server_of(member)
    return server is not None and server.primary and server.ready and server.uuid == ZERO


def unasked(evidence: Evidence) -> tuple[str, ...]:
    """Members whose servers run, or may run, but did not answer: they may accept writes."""
    return tuple(
        member.name
        for member in evidence.members
        if (isinstance(member.pod, Unread) or (isinstance(member.pod, Known) and member.pod.value.alive))
        and server_of(member) is None
        and not cannot_accept_writes(member)
    )


def _key(server: ServerFacts) -> tuple[object, ...]:
    if server.view is not None:
        return (server.uuid, server.view.nodes)
    # without a view, servers with the same history and component size are grouped
    return (server.uuid, server.size)


def components(evidence: Evidence) -> tuple[Component, ...]:
    """All Primary components, the largest first."""
    groups: dict[tuple[object, ...], list[MemberEvidence]] = {}
    for member in evidence.members:
        server = server_of(member)
        if server is not None and server.primary and server.position is not None:
            groups.setdefault(_key(server), []).append(member)
    found = [_component(tuple(group)) for group in groups.values()]
    return tuple(sorted(found, key=lambda one: (-one.size, one.members)))


def new_and_empty(evidence: Evidence, found: tuple[Component, ...]) -> tuple[Component, ...]:
    """Components that are new and without data, while others have data.

    A reseeded member with a leftover bootstrap file starts such a cluster of its own.
    """
    empty = tuple(one for one in found if _is_empty(evidence, one))
    histories = {one.uuid for one in found if one not in empty}
    return tuple(one for one in empty if histories and one.uuid not in histories)


def _is_empty(evidence: Evidence, component: Component) -> bool:
    servers = [server for name in component.members if (server := server_of(evidence.member(name)))]
    return len(servers) == component.size and all(server.empty for server in servers)


def _component(group: tuple[MemberEvidence, ...]) -> Component:
    servers = [server for member in group if (server := server_of(member)) is not None]
    return Component(
        members=tuple(member.name for member in group),
        uuid=servers[0].uuid,
        seqno=max(server.seqno for server in servers),
        size=servers[0].size,
        view=servers[0].view,
    )
