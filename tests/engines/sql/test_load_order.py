"""A step of a load waits for the earlier steps that it could collide with, and for no others."""

from __future__ import annotations

import random

import pytest

from hasteward_sql.load_order import LoadOrder, Locks

TABLES = [b"a", b"b", b"c", b"d", b"e"]


def random_locks(chance: random.Random) -> Locks | None:
    if chance.random() < 0.1:
        return None
    exclusive = chance.sample(TABLES, chance.randint(0, 2))
    shared = chance.sample(TABLES, chance.randint(0, 2))
    return Locks(set(exclusive), set(shared))


def collide(first: Locks | None, second: Locks | None) -> bool:
    if first is None or second is None:
        return True
    return bool(first.exclusive & (second.exclusive | second.shared) or first.shared & second.exclusive)


@pytest.mark.parametrize("seed", range(5))
def test_steps_keep_their_order_exactly_where_they_collide(seed: int) -> None:
    chance = random.Random(seed)  # noqa: S311  no secret
    for _ in range(50):
        steps = [random_locks(chance) for _ in range(30)]
        order = LoadOrder()
        ended_before: list[set[int]] = []
        for number, locks in enumerate(steps):
            awaited = order.add(locks)
            colliding = {earlier for earlier in range(number) if collide(steps[earlier], locks)}
            ended_before.append(awaited.union(*(ended_before[earlier] for earlier in awaited)))

            assert awaited <= colliding <= ended_before[number]
