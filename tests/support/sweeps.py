"""How much of a sweep runs: a sample that one seed chooses, or everything with SWEEP=all.

A sweep over test cases has the mark `sweep(n)`. A sweep inside of one test uses the functions here.
"""

from __future__ import annotations

import os
import random
from collections.abc import Sequence

#: fixed, so that no test fails by chance; `make test-long` sets a new one
SEED = int(os.environ.get("SEED") or 0)
ALL = os.environ.get("SWEEP") == "all"


def dice(name: str = "") -> random.Random:
    """A generator that depends only on the seed and the name."""
    return random.Random(f"{SEED} {name}")  # noqa: S311  it must be repeatable


def size(sample: int, whole: int) -> int:
    """How many kills, rounds or bytes a test takes."""
    return whole if ALL else sample


def some[T](places: Sequence[T], count: int) -> list[T]:
    """`count` of the places, in order. The first and the last are among them: they give both outcomes."""
    if ALL or len(places) <= count:
        return list(places)
    inner = sorted(dice().sample(range(1, len(places) - 1), count - 2))
    return [places[0], *(places[index] for index in inner), places[-1]]


def stride(least: int) -> int:
    """The distance between two places that are tried, where their number is not known beforehand."""
    return 1 if ALL else dice().randrange(least, 2 * least)
