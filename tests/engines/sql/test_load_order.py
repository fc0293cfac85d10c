"""A step of a load waits for the steps that it could collide with, and the longest chain starts first."""

from __future__ import annotations

import random

import pytest

from hasteward_sql.load_order import Demand, Locks, Turn, schedule

TABLES = [b"a", b"b", b"c", b"d", b"e"]


def random_demand(chance: random.Random) -> Demand:
    exclusive = chance.sample(TABLES, chance.randint(0, 2))
    shared = chance.sample(TABLES, chance.randint(0, 2))
    return Demand(Locks(set(exclusive), set(shared), can_be_last=chance.random() < 0.2), chance.randint(0, 3))


def collide(first: Locks, second: Locks) -> bool:
    return bool(first.exclusive & (second.exclusive | second.shared) or first.shared & second.exclusive)


@pytest.mark.parametrize("seed", range(5))
def test_steps_keep_their_order_exactly_where_they_collide(seed: int) -> None:
    chance = random.Random(seed)  # noqa: S311  no secret
    for _ in range(20):
        demands = [random_demand(chance) for _ in range(30)]
        places = [(demand.locks.can_be_last, step) for step, demand in enumerate(demands)]
        turns = schedule(demands)
        ended_before: dict[int, set[int]] = {}
        for turn in turns:
            own = demands[turn.step]
            earlier = [step for step, place in enumerate(places) if place < places[turn.step]]
            colliding = {step for step in earlier if collide(demands[step].locks, own.locks)}
            ended_before[turn.step] = set(turn.after).union(*(ended_before[step] for step in turn.after))
            rest = max((later.chain for later in turns if turn.step in later.after), default=0)

            assert turn.after <= colliding <= ended_before[turn.step]
            assert turn.chain == own.work + rest
        assert sorted(ended_before) == list(range(30))


def test_a_large_table_has_its_foreign_key_validated_while_the_referenced_table_gets_its_index() -> None:
    key_of_small = Demand(Locks({b"small"}), 2)
    key_of_large = Demand(Locks({b"large"}), 10)
    key_of_unrelated = Demand(Locks({b"unrelated"}), 15)
    index_of_small = Demand(Locks(shared={b"small"}, can_be_last=True), 2)
    index_of_large = Demand(Locks(shared={b"large"}, can_be_last=True), 10)
    foreign_key = Demand(Locks({b"large", b"small"}), 0)
    validation = Demand(Locks({b"large"}), 10)
    keys = [key_of_small, key_of_large, key_of_unrelated]

    turns = schedule([*keys, index_of_small, index_of_large, index_of_large, foreign_key, validation])

    assert turns == [
        Turn(1, after=set(), chain=30),
        Turn(0, after=set(), chain=22),
        Turn(6, after={0, 1}, chain=20),
        Turn(7, after={6}, chain=20),
        Turn(2, after=set(), chain=15),
        Turn(4, after={7}, chain=10),
        Turn(5, after={7}, chain=10),
        Turn(3, after={6}, chain=2),
    ]
