"""Decides which earlier steps of a load each step must wait for. Pure.

Steps that lock the same table keep the order of the dump, and all others may run side by side. So the result
is that of a single session, and the sessions of a load cannot deadlock each other.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Set as AbstractSet
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Locks:
    """The tables that a step needs for itself, and those that it can share with other steps."""

    exclusive: AbstractSet[bytes] = frozenset()
    shared: AbstractSet[bytes] = frozenset()


class LoadOrder:
    """Takes the steps of a load in the order of the dump, and numbers them from 0."""

    def __init__(self) -> None:
        self._count = 0
        #: the last step whose locks are unknown
        self._barrier: int | None = None
        #: since the barrier: the last step that had each table for itself, and the steps that share it since
        self._holders: dict[bytes, int] = {}
        self._sharers: dict[bytes, list[int]] = defaultdict(list)

    def add(self, locks: Locks | None) -> set[int]:
        """Add the next step, and return the numbers of the steps that must end before it starts.

        A step whose `locks` are unknown (None) runs alone, after all earlier steps and before all later.
        """
        step = self._count
        self._count += 1
        if locks is None:
            earlier = set(range(self._barrier or 0, step))
            self._barrier = step
            self._holders.clear()
            self._sharers.clear()
            return earlier

        earlier = set() if self._barrier is None else {self._barrier}
        for table in locks.exclusive | locks.shared:
            if table in self._holders:
                earlier.add(self._holders[table])
        for table in locks.exclusive:
            earlier.update(self._sharers.pop(table, ()))
            self._holders[table] = step
        for table in locks.shared - locks.exclusive:
            self._sharers[table].append(step)
        return earlier
