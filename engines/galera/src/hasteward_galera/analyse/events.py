"""Finds the scheduled events that run on no member. Pure.

An event is ENABLED or DISABLED only on its holder: the server on which it was last created or altered. All
other members show SLAVESIDE_DISABLED. A full transfer gives the holder the state of its donor, and a failover
makes the holder a replica.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, auto

from hasteward_galera.facts.events import ScheduledEvent, ServerEvents


class EventFault(Enum):
    """Why an event does not run where it should."""

    NO_HOLDER = auto()
    HELD_BY_REPLICA = auto()
    #: the scheduler is off on its holder, but runs on another member
    HOLDER_NOT_SCHEDULING = auto()
    #: the scheduler is off everywhere, which is the server's default
    NO_SCHEDULER = auto()


@dataclass(frozen=True, slots=True)
class IdleEvents:
    """The idle events by fault, and the `member` that should run them."""

    member: str
    by_fault: Mapping[EventFault, list[ScheduledEvent]]


def find_idle_events(servers: Mapping[str, ServerEvents], primary: str, *, galera: bool) -> IdleEvents:
    """Find the scheduled events that do not run, and choose the member that should run them.

    Without `galera`, only the primary may run events.
    """
    writers = list(servers) if galera else [primary]
    capable = [name for name in writers if servers[name].scheduler != "DISABLED"]
    # the events of a cluster that replicates from another cluster run at the source
    if not capable or any(servers[name].is_replica for name in writers):
        return IdleEvents(primary, {})
    candidates = [name for name in capable if servers[name].scheduler == "ON"] or capable
    member = primary if primary in candidates else candidates[0]
    by_fault: dict[EventFault, list[ScheduledEvent]] = {}
    for key, event in sorted(servers[member].events.items()):
        fault = _fault_of(key, servers, writers)
        if fault is not None:
            by_fault.setdefault(fault, []).append(event)
    return IdleEvents(member, by_fault)


def _fault_of(
    key: tuple[str, str], servers: Mapping[str, ServerEvents], writers: list[str]
) -> EventFault | None:
    """Return why the event `key` (schema, name) runs on none of the `writers`.

    Return None if it runs, is disabled on purpose, or is just being created or dropped.
    """
    statuses = {name: server.events[key].status for name, server in servers.items() if key in server.events}
    being_created_or_dropped = len(statuses) < len(servers)
    if being_created_or_dropped or "DISABLED" in statuses.values():
        return None
    # An event is ENABLED only on its holder, the server on which it was last created or altered.
    holders = {name for name, status in statuses.items() if status == "ENABLED"}
    scheduling = {name for name, server in servers.items() if server.scheduler == "ON"}
    if not holders:
        return EventFault.NO_HOLDER
    if holders.isdisjoint(writers):
        return EventFault.HELD_BY_REPLICA
    if holders.intersection(writers, scheduling):
        return None
    return EventFault.HOLDER_NOT_SCHEDULING if scheduling else EventFault.NO_SCHEDULER
