"""Let hasteward and other tools take turns at the same work, and compare the medians."""

from __future__ import annotations

import argparse
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from machine import wait_until_quiet
from measure import Taken, median
from page import Row

OURS = "hasteward"
#: In a cell with two figures, the other tool's comes first.
HEADS = ("", "against", "seconds", "speed", "CPU seconds", "processes", "MiB")


@dataclass(frozen=True, slots=True)
class Way:
    """One tool's way to do the work. `prepare` precedes each run, and is not measured."""

    run: Callable[[], Taken]
    prepare: Callable[[], object] = lambda: None


def in_turn(ways: Mapping[str, Way], options: argparse.Namespace) -> dict[str, Taken]:
    """Return each way's medians. Each round starts with another way, because the first finds caches cold."""
    names = list(ways)
    runs: dict[str, list[Taken]] = {name: [] for name in names}
    for turn in range(options.rounds):
        first = turn % len(names)
        for name in names[first:] + names[:first]:
            ways[name].prepare()
            if not options.busy:
                wait_until_quiet()
            runs[name].append(ways[name].run())
    return {name: median(runs[name]) for name in names}


def compared(work: str, ways: Mapping[str, Way], options: argparse.Namespace) -> Iterator[Row]:
    """Yield a row for each way but `OURS`."""
    medians = in_turn(ways, options)
    ours = medians.pop(OURS)
    for name, theirs in medians.items():
        yield (
            work,
            name,
            f"{theirs.wall:.1f} / {ours.wall:.1f}",
            f"{theirs.wall / ours.wall:.2f}",
            f"{theirs.cpu:.1f} / {ours.cpu:.1f}",
            f"{theirs.processes:,.0f} / {ours.processes:,.0f}",
            f"{ours.mib:.0f}",
        )
