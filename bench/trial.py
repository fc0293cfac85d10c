"""Let hasteward and other tools take turns at the same work, and compare the medians."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from random import Random

from machine import wait_until_quiet
from measure import Taken, median

OURS = "hasteward"
#: what a command may take for its start, before its speed counts
START_SECONDS = 2
#: Chance matters little in a run this long, so it is not repeated.
LONG_SECONDS = 15


class Size(StrEnum):
    SMALL = "small"
    USUAL = "usual"
    #: ten times the usual size
    LARGE = "large"


@dataclass(frozen=True, slots=True)
class Way:
    """One tool's way to do the work. `prepare` precedes each run, and is not measured."""

    run: Callable[[], Taken]
    prepare: Callable[[], object] = lambda: None


@dataclass(frozen=True, slots=True)
class Comparison:
    work: str
    peer: str
    theirs: Taken
    ours: Taken

    @property
    def speed(self) -> float:
        """Above 1, hasteward is faster."""
        return self.theirs.wall / self.ours.wall

    @property
    def speed_after_start(self) -> float | None:
        """The speed without the time for our start; None if we took no longer than that."""
        working = self.ours.wall - START_SECONDS
        return self.theirs.wall / working if working > 0 else None


@dataclass(frozen=True, slots=True)
class Trial:
    """How a suite is run. `busy` means that runs do not wait until the machine is quiet."""

    size: Size
    seed: int
    rounds: int
    busy: bool

    def amount(self, *, small: int, usual: int) -> int:
        return {Size.SMALL: small, Size.USUAL: usual, Size.LARGE: 10 * usual}[self.size]

    def random(self) -> Random:
        """A new source of shapes, so that a suite's data does not depend on what ran before."""
        return Random(self.seed)  # noqa: S311 (only shapes of data)

    def compare(self, work: str, ways: Mapping[str, Way]) -> Iterator[Comparison]:
        """Yield a comparison for each way but `OURS`."""
        medians = self._in_turn(ways)
        ours = medians.pop(OURS)
        for peer, theirs in medians.items():
            yield Comparison(work, peer, theirs, ours)

    def against(
        self,
        work: str,
        ours: Callable[[], Taken],
        peer: str,
        theirs: Callable[[], Taken],
        prepare: Callable[[], object] = lambda: None,
    ) -> Iterator[Comparison]:
        """Compare with one peer that needs the same preparation."""
        return self.compare(work, {OURS: Way(ours, prepare), peer: Way(theirs, prepare)})

    def _in_turn(self, ways: Mapping[str, Way]) -> dict[str, Taken]:
        """Each round starts with another way, because the first finds caches cold."""
        names = list(ways)
        runs: dict[str, list[Taken]] = {name: [] for name in names}
        for turn in range(self.rounds):
            first = turn % len(names)
            for name in names[first:] + names[:first]:
                ways[name].prepare()
                if not self.busy:
                    wait_until_quiet()
                runs[name].append(ways[name].run())
            if any(taken[-1].wall > LONG_SECONDS for taken in runs.values()):
                break
        return {name: median(runs[name]) for name in names}
