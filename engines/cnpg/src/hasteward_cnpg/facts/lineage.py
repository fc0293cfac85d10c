"""Compares timeline histories: who is ahead, and where two members' WAL diverges. Pure.

The number of a timeline says nothing: a stale restore can have the highest. What counts is the path of
timelines in the history file of the member's *own* timeline (each file repeats the older lines, so files are
never merged), and the end of its valid WAL (not its last checkpoint).

Positions grow along a path, so the WAL that a member has past a fork is its end minus the fork.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum

from hasteward_cnpg.evidence.cluster import Fork, Position
from hasteward_cnpg.evidence.lsn import Lsn

_LINE = re.compile(r"\s*(\d+)\s+([0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8})(\s.*)?")


def parse_history(text: str) -> tuple[Fork, ...]:
    """Parse a timeline history file into forks, oldest first. Raises ValueError for an invalid line.

    A line looks like ``1  0/3000148  no recovery target specified``. Timeline numbers must increase, as the
    server writes them. Positions may decrease, after a restore to an earlier point.
    """
    forks: list[Fork] = []
    for line in text.splitlines():
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        match = _LINE.fullmatch(line)
        if match is None:
            raise ValueError(f"{line!r} is not a line of a timeline history")
        fork = Fork(int(match[1]), Lsn.parse(match[2]))
        if forks and fork.timeline <= forks[-1].timeline:
            raise ValueError(f"timeline {fork.timeline} follows timeline {forks[-1].timeline}")
        forks.append(fork)
    return tuple(forks)


def rewinds(position: Position) -> tuple[Fork, ...]:
    """Return the forks that lie before an older fork in the WAL, as after a restore to an earlier time."""
    highest: Lsn | None = None
    backward_forks = []
    for fork in position.ancestors:
        if highest is not None and fork.at < highest:
            backward_forks.append(fork)
        highest = fork.at if highest is None else max(highest, fork.at)
    return tuple(backward_forks)


@dataclass(frozen=True, slots=True)
class Stretch:
    """The part of a path on one timeline, from `start` to `end`."""

    timeline: int
    start: Lsn
    end: Lsn


def path(position: Position) -> tuple[Stretch, ...]:
    """Return the stretches of WAL, at most one per timeline, that lead from the beginning to `position`.

    Each stretch starts where the previous stretch ends. A fork that lies before an older fork (a restore to
    an earlier time) cuts the path back to that point. A timeline without WAL gets no stretch.
    """
    stretches: list[Stretch] = []
    for fork in (*position.ancestors, Fork(position.timeline, position.end)):
        while stretches and stretches[-1].end > fork.at:
            last = stretches.pop()
            if last.start < fork.at:
                stretches.append(Stretch(last.timeline, last.start, fork.at))
        start = stretches[-1].end if stretches else Lsn(0)
        if fork.at > start:
            stretches.append(Stretch(fork.timeline, start, fork.at))
    return tuple(stretches)


class Order(StrEnum):
    """How one member's WAL compares with another's."""

    SAME = "same"
    BEHIND = "behind"
    AHEAD = "ahead"
    DIVERGED = "diverged"


@dataclass(frozen=True, slots=True)
class Relation:
    """The comparison of two members' WAL, seen from the first member.

    `fork` is where their paths diverge, or where the shorter path ends. `mine` and `theirs` are the bytes
    that the first and the second member have past that point.
    """

    order: Order
    fork: Lsn
    mine: int
    theirs: int


def compare(position: Position, other: Position) -> Relation:
    """Return whether `position` equals, is behind, is ahead of or diverges from `other`, and by how much.

    Both positions must have the same system identifier.
    """
    fork = _last_shared_position(path(position), path(other))
    mine = position.end - fork
    theirs = other.end - fork
    if mine > 0 and theirs > 0:
        order = Order.DIVERGED
    elif mine > 0:
        order = Order.AHEAD
    elif theirs > 0:
        order = Order.BEHIND
    else:
        order = Order.SAME
    return Relation(order, fork, max(0, mine), max(0, theirs))


def _last_shared_position(my_path: tuple[Stretch, ...], their_path: tuple[Stretch, ...]) -> Lsn:
    """Return the last WAL position that both paths share."""
    shared = Lsn(0)
    for mine, theirs in zip(my_path, their_path, strict=False):
        if mine.timeline != theirs.timeline:
            return shared
        if mine.end != theirs.end:
            return min(mine.end, theirs.end)
        shared = mine.end
    return shared


def stretches_past(position: Position, fork: Lsn) -> tuple[Stretch, ...]:
    """Return the stretches of WAL between `fork` and `position`, for example to count the commits in them."""
    return tuple(
        Stretch(stretch.timeline, max(stretch.start, fork), stretch.end)
        for stretch in path(position)
        if stretch.end > fork
    )
