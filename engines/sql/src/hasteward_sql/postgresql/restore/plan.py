"""Formats the plan of a restore. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from hasteward import GivenUp, HostRef, Plan, Reversal, Step, counted, rounded_size


@dataclass(frozen=True, slots=True)
class DatabaseUsage:
    """A database before it is replaced."""

    size: int
    sessions: int
    applications: tuple[str, ...]
    activity: str


@dataclass(frozen=True, slots=True)
class Replacement:
    """One database of a restore; `live` is None if its name is free. `dumped_as` is set if it is renamed."""

    name: str
    old_name: str
    live: DatabaseUsage | None
    dumped_as: str = ""


@dataclass(frozen=True, slots=True)
class RestoreFacts:
    """What the plan shows besides the databases.

    `place` is the destination, for example ``db/pg on its primary pg-1``.
    """

    snapshot: str
    member: str
    #: When the backup was started, despite the name.
    finished: str
    place: str
    new_roles: tuple[str, ...]
    leftovers: tuple[str, ...]
    keep_old: bool
    notes: tuple[str, ...]
    has_replicas: bool = True
    recovered: bool = False
    #: The databases that are set aside before the load.
    vacating: tuple[str, ...] = ()

    @property
    def title(self) -> str:
        """The title of the plan, which names the destination and the snapshot."""
        return restore_title(self.place, self.snapshot, self.member, self.finished, recovered=self.recovered)


def restore_plan(databases: Sequence[Replacement], facts: RestoreFacts) -> Plan:
    """Return the plan of a restore by swap: its steps in order, and the live databases that it replaces."""
    steps = leftover_steps(facts.leftovers)
    steps += [
        Step(f"set {name} aside: it is down until the end", Reversal.REVERSIBLE) for name in facts.vacating
    ]
    if facts.new_roles:
        steps.append(Step(f"create the missing roles {', '.join(facts.new_roles)}", Reversal.REVERSIBLE))
    for item in databases:
        subject = f"{item.dumped_as} as {item.name}" if item.dumped_as else item.name
        place = "under its own name" if item.name in facts.vacating else "beside the live ones"
        text = f"load database {subject} {place} and verify its digest and object counts"
        steps.append(Step(text, Reversal.REVERSIBLE))
    steps += [
        _swap_step(item, keep_old=facts.keep_old) for item in databases if item.name not in facts.vacating
    ]
    replaced = [item for item in databases if item.live is not None]
    if replaced and not facts.keep_old:
        steps.append(Step("drop the replaced databases", Reversal.FORWARD_ONLY))
    steps += replica_steps(has_replicas=facts.has_replicas)
    activities = [(item.name, item.live.activity) for item in replaced if item.live]
    return Plan(
        title=facts.title,
        steps=tuple(steps),
        gives_up=tuple(
            describe_replaced(item, item.live, keep_old=facts.keep_old) for item in replaced if item.live
        ),
        notes=(*activity_notes(activities), *facts.notes),
    )


def fill_plan(name: str, facts: RestoreFacts) -> Plan:
    """Return the plan of a restore that fills the empty database `name` in place."""
    roles = f"create the missing roles {', '.join(facts.new_roles)}, " if facts.new_roles else ""
    fill = (
        f"in one transaction: {roles}fill the empty database {name}, and verify its digest and object counts"
    )
    return Plan(
        title=facts.title,
        steps=(
            *leftover_steps(facts.leftovers),
            Step(fill, Reversal.FORWARD_ONLY),
            *replica_steps(has_replicas=facts.has_replicas),
        ),
        gives_up=(GivenUp(f"the empty database {name}", "undo cannot empty it again"),),
        notes=(
            f"this login cannot replace {name}, which keeps its owner and privileges",
            *facts.notes,
        ),
        verb="fills",
    )


def restore_title(place: str, snapshot: str, member: str, started: str, *, recovered: bool = False) -> str:
    """Return a plan's title. It names `member`, the snapshot's source, only if that is not the destination.

    For a snapshot `recovered` to a point in time, `started` is its last commit.
    """
    if recovered:
        return f"restore snapshot {snapshot[:8]} (recovered, last commit {started}) into {place.rstrip(',')}"
    # A manifest may spell this host by its command prefix, alone or after a socket.
    member = re.sub(r"^(/.*) \(from (this host|(runuser|sudo|doas) .*)\)$", r"\1", member)
    member = member and str(HostRef(name=member))
    source = "" if f" {member}," in f"{place}," else f" from {member}"
    return f"restore snapshot {snapshot[:8]} of {started}{source} into {place.rstrip(',')}"


def replica_steps(*, has_replicas: bool) -> list[Step]:
    """Return the plan's last step, which waits for the replicas; no step for a single server."""
    return [Step("wait until the replicas have replayed the change")] if has_replicas else []


def leftover_steps(names: Sequence[str]) -> list[Step]:
    """Return the plan's step that drops `names`, which an earlier run has left; no step if there are none.

    The text says "unfinished", not "interrupted": a plan is made without the lock, so that run may be alive.
    """
    step = Step(f"drop what an unfinished run left: {', '.join(names)}", Reversal.FORWARD_ONLY)
    return [step] if names else []


def activity_notes(activities: Iterable[tuple[str, str]]) -> list[str]:
    """Return a note for each pair of a database and its last activity, if that activity is known."""
    return [f"{name}: {activity}" for name, activity in activities if activity]


def _swap_step(item: Replacement, *, keep_old: bool) -> Step:
    """Return the plan's step that makes one loaded database live, with the sessions that it ends."""
    if item.live is None:
        return Step(f"rename the loaded database to {item.name}", Reversal.REVERSIBLE)
    live = item.live
    applications = f" ({', '.join(live.applications)})" if live.applications else ""
    if live.sessions:
        action = f"end {counted(live.sessions, 'session')}{applications} of {item.name} and swap it"
    else:
        action = f"replace {item.name}{applications} by the loaded database"
    fate = f"the old one becomes {item.old_name}" if keep_old else "the old one is dropped afterwards"
    reversal = Reversal.REVERSIBLE if keep_old else Reversal.FORWARD_ONLY
    return Step(f"in one transaction: {action}; {fate}", reversal)


def describe_replaced(item: Replacement, live: DatabaseUsage, *, keep_old: bool) -> str:
    """Describe a replaced database, and whether it is kept, for the plan's list of data at stake."""
    fate = f"kept as {item.old_name}" if keep_old else "DROPPED, not kept"
    open_now = f", {counted(live.sessions, 'session')}" if live.sessions else ""
    usage = f"{rounded_size(live.size)}{open_now}"
    return GivenUp(f"database {item.name}", usage, remark=f"as it is now; {fate}")
