"""Decides which steps of a load wait for which, and which start first. Pure.

Steps that lock the same table run one after another, and all others may run side by side. So the result is
that of a single session, and the sessions of a load cannot deadlock each other.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Locks:
    """The tables that a step needs for itself, and those that it can share with other steps.

    A step `can_be_last` if no other step needs what it creates.
    """

    exclusive: AbstractSet[bytes] = frozenset()
    shared: AbstractSet[bytes] = frozenset()
    can_be_last: bool = False


@dataclass(frozen=True, slots=True)
class Demand:
    """What a step needs: its locks, and time for its estimated `work`."""

    locks: Locks
    work: int


@dataclass(frozen=True, slots=True)
class Turn:
    """The number of a `step`, and those of the steps that must end before it starts.

    `chain` is the work of the longest chain of steps that begins with it, each waiting for the one before.
    """

    step: int
    after: AbstractSet[int]
    chain: int


def schedule(demands: Sequence[Demand]) -> list[Turn]:
    """Return a turn for each step, the longest chain first. Each comes after those that it waits for.

    The steps are numbered from 0, in the order of the dump. Those that collide keep that order, unless one
    can be last: the foreign keys of a table use only one core, so they come early, while other tables have
    work for the other cores. The indexes that remain for the end can all be built at once.
    """
    order = sorted(range(len(demands)), key=lambda step: demands[step].locks.can_be_last)
    awaited = _awaited({step: demands[step].locks for step in order})
    chains = [demand.work for demand in demands]
    for step in reversed(order):
        for earlier in awaited[step]:
            chains[earlier] = max(chains[earlier], demands[earlier].work + chains[step])
    longest_first = sorted(order, key=lambda step: -chains[step])
    return [Turn(step, awaited[step], chains[step]) for step in longest_first]


def _awaited(steps: dict[int, Locks]) -> dict[int, set[int]]:
    """Return for each of the ordered `steps` the last steps before it whose locks collide with its own."""
    # For each table: the last step that had it for itself, and the steps that share it since.
    holders: dict[bytes, int] = {}
    sharers: dict[bytes, list[int]] = defaultdict(list)
    awaited = {}
    for step, locks in steps.items():
        awaited[step] = {holders[table] for table in locks.exclusive | locks.shared if table in holders}
        for table in locks.exclusive:
            awaited[step].update(sharers.pop(table, ()))
            holders[table] = step
        for table in locks.shared - locks.exclusive:
            sharers[table].append(step)
    return awaited
