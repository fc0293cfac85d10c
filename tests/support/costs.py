"""What each test costs, and the part of the suite in which it therefore runs. See tests/README.md.

A test is a function with all of its cases that are not marked `long`. Run as a script, this prints the
numbers of the shards as JSON.
"""

from __future__ import annotations

import json
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from worker_groups import group_of

FILE = Path(__file__).parents[1] / "costs.tsv"
_HEADER = "# Written by `make costs`. Columns: test, part, seconds, seconds of its shared fixtures\n"

# The parts of the suite. A shard's name is its number.
QUICK = "quick"
ALWAYS = "always"
WEEKLY = "weekly"
UNPLACED = "new"
_ROW = re.compile(rf"[^\t]+\t({QUICK}|{ALWAYS}|{WEEKLY}|[1-9]\d*)(\t[\d.]+\t[\d.]+)?")

#: Seconds are those of one of four workers on two cores, as `make` runs them.
WORKERS = 4
#: the most that a test of the part may cost, and the most that its shared fixtures may cost
CHEAP_SECONDS = {QUICK: (0.95, 3.0), ALWAYS: (5.9, 5.0)}
BUDGET_MINUTES = {QUICK: 5.5, ALWAYS: 11.5}
SHARD_MINUTES = 15.0
#: A shard takes no new tests beyond this, so that its tests can stay if they become a little slower.
_FULL_MINUTES = 14.0
#: `make test` installs few programs. If it skipped a test for that reason, nothing would run that test.
_MAY_NEED_FULL_SETUP = frozenset({"full_setup", "servers", "skipif"})


@dataclass(frozen=True)
class Cost:
    """One test. `seconds` includes its share of `fixture_seconds`, which it would pay in full if alone."""

    test: str
    part: str = UNPLACED
    #: None if the test has never been timed, because it is long or was skipped
    seconds: float | None = None
    fixture_seconds: float | None = None

    @property
    def file(self) -> str:
        return self.test.partition("::")[0]


def function_of(node_id: str) -> str:
    return node_id.partition("[")[0]


def read(file: Path = FILE) -> dict[str, Cost]:
    costs = {}
    for number, line in enumerate(file.read_text(encoding="utf-8-sig").splitlines(), start=1):
        if not line or line.startswith("#"):
            continue
        if not _ROW.fullmatch(line):
            raise ValueError(f"line {number} of {file} is damaged; delete that line, and run `make costs`")
        test, part, *seconds = line.split("\t")
        costs[test] = Cost(test, part, *map(float, seconds))
    return costs


def write(costs: Iterable[Cost], file: Path = FILE) -> None:
    lines = []
    for cost in costs:
        columns = [cost.test, cost.part]
        if cost.seconds is not None:
            columns += [f"{cost.seconds:g}", f"{cost.fixture_seconds:g}"]
        lines.append("\t".join(columns) + "\n")
    file.write_text(_HEADER + "".join(sorted(lines)), encoding="utf-8")


def by_part(costs: Iterable[Cost]) -> dict[str, list[Cost]]:
    parts = defaultdict(list)
    for cost in costs:
        parts[cost.part].append(cost)
    return parts


def shard_count(costs: Iterable[Cost]) -> int:
    return max((int(cost.part) for cost in costs if cost.part.isdigit()), default=0)


def seconds_by_group(costs: Iterable[Cost]) -> Counter[str]:
    seconds: Counter[str] = Counter()
    for cost in costs:
        seconds[group_of(cost.file)] += cost.seconds or 0
    return seconds


def minutes(costs: Iterable[Cost]) -> float:
    """Estimate how long these tests take together. The workers cannot share a group."""
    groups = seconds_by_group(costs)
    return max([groups.total() / WORKERS, *groups.values()]) / 60


def over_budget(costs: Iterable[Cost]) -> dict[str, float]:
    """Return the minutes of each part that takes too long."""
    estimates = {part: minutes(tests) for part, tests in by_part(costs).items() if part != WEEKLY}
    return {
        part: estimate
        for part, estimate in estimates.items()
        if estimate > BUDGET_MINUTES.get(part, SHARD_MINUTES)
    }


def needs_row(marks: set[str]) -> bool:
    """Return whether a test with these marks must be timed. Any other runs as a cheap test until it is."""
    return "long" not in marks and not marks.isdisjoint({"smoke", "always", *_MAY_NEED_FULL_SETUP})


def place(costs: Iterable[Cost], marks: Mapping[str, set[str]]) -> list[Cost]:
    """Give each test its part. A test leaves its shard only for a mark, or if the shard is over budget."""
    parts = by_part(replace(cost, part=_part_by_rule(cost, marks[cost.test])) for cost in costs)
    unplaced = parts.pop(UNPLACED, [])
    shards = [parts.pop(part) for part in sorted(filter(str.isdigit, parts), key=int)]
    for shard in shards:
        while len(shard) > 1 and minutes(shard) > SHARD_MINUTES:
            unplaced.append(_pop_dearest(shard))
    for batch in _batches(unplaced):
        _add_to_cheapest(shards, batch)
    placed = [cost for tests in parts.values() for cost in tests]
    for number, shard in enumerate(shards, start=1):
        placed += [replace(cost, part=str(number)) for cost in shard]
    return placed


def _part_by_rule(cost: Cost, marks: set[str]) -> str:
    """Return the test's part, or UNPLACED if it still needs a shard."""
    if "long" in marks:
        return WEEKLY
    if "smoke" in marks:
        return QUICK
    if cost.part.isdigit() and "always" not in marks:
        return cost.part
    if _is_cheap(cost, QUICK) and marks.isdisjoint(_MAY_NEED_FULL_SETUP):
        return QUICK
    if _is_cheap(cost, ALWAYS) or "always" in marks:
        return ALWAYS
    return UNPLACED


def _is_cheap(cost: Cost, part: str) -> bool:
    if cost.seconds is None or cost.fixture_seconds is None:
        return False
    test_limit, fixture_limit = CHEAP_SECONDS[part]
    return cost.seconds <= test_limit and cost.fixture_seconds <= fixture_limit


def _pop_dearest(shard: list[Cost]) -> Cost:
    """Take out the dearest test of the shard's dearest group, so that few tests have to move."""
    groups = seconds_by_group(shard)
    dearest = max(shard, key=lambda cost: (groups[group_of(cost.file)], cost.seconds or 0))
    shard.remove(dearest)
    return dearest


def _batches(costs: Iterable[Cost]) -> list[list[Cost]]:
    """Return the tests by file, since a file shares fixtures; the dearest first. A huge file is divided."""
    files = defaultdict(list)
    for cost in costs:
        files[cost.file].append(cost)
    batches = []
    for tests in files.values():
        if minutes(tests) > _FULL_MINUTES:
            batches += [[cost] for cost in tests]
        else:
            batches.append(tests)
    return sorted(batches, key=minutes, reverse=True)


def _add_to_cheapest(shards: list[list[Cost]], batch: list[Cost]) -> None:
    with_room = [shard for shard in shards if minutes(shard + batch) <= _FULL_MINUTES]
    if with_room:
        cheapest = min(with_room, key=lambda shard: seconds_by_group(shard).total())
        cheapest.extend(batch)
    else:
        shards.append(batch)


if __name__ == "__main__":
    print(json.dumps(list(range(1, shard_count(read().values()) + 1))))
