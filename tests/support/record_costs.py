"""Update tests/costs.tsv from the files that `pytest --stopwatch` has written; `make costs` runs this."""

from __future__ import annotations

import argparse
import io
import os
import sys
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import chdir, redirect_stdout
from dataclasses import replace
from pathlib import Path

import costs
import pytest
from costs import Cost
from stopwatch import Case, read_cases
from worker_groups import ROOT


class Inventory:
    """A pytest plugin that notes the marks of every test, and its cases that are not long."""

    def __init__(self) -> None:
        self.cases: dict[str, set[str]] = defaultdict(set)
        self.marks: dict[str, set[str]] = {}

    def pytest_itemcollected(self, item: pytest.Function) -> None:
        test = costs.function_of(item.nodeid)
        marks = self.marks.setdefault(test, {"long"})
        if not item.get_closest_marker("long"):
            self.cases[test].add(item.nodeid)
            marks.discard("long")
            marks.update(mark.name for mark in item.iter_markers() if _applies(mark, item))


def _applies(mark: pytest.Mark, item: pytest.Function) -> bool:
    """Inherited tests cannot be marked one by one, so `smoke` on their class selects them by a fixture."""
    return mark.name != "smoke" or set(mark.args) <= set(item.fixturenames)


def measured_costs(run: Iterable[Case], expected: Mapping[str, set[str]]) -> Iterator[Cost]:
    """Yield the cost of each test whose `expected` cases have all run without a failure."""
    fixture_seconds: Counter[str] = Counter()
    fixture_users: Counter[str] = Counter()
    cases_by_test = defaultdict(list)
    for case in run:
        fixture_seconds.update(case.fixture_seconds)
        fixture_users.update(case.shared_fixtures)
        test = costs.function_of(case.node_id)
        if case.node_id in expected.get(test, ()) and case.outcome != "failed":
            cases_by_test[test].append(case)

    for test, cases in cases_by_test.items():
        if len(cases) != len(expected[test]):
            continue
        if all(case.outcome == "skipped" for case in cases):
            yield Cost(test)
            continue
        fixtures = [fixture for case in cases for fixture in case.shared_fixtures]
        own = sum(case.seconds for case in cases)
        share = sum(fixture_seconds[fixture] / fixture_users[fixture] for fixture in fixtures)
        shared = sum(fixture_seconds[fixture] for fixture in set(fixtures))
        yield Cost(test, seconds=round(own + share, 2), fixture_seconds=round(shared, 1))


def updated_costs(recorded: Mapping[str, Cost], inventory: Inventory, runs: Iterable[Path]) -> list[Cost]:
    """Return the tests that exist, with their newest costs and their parts; none that has yet to run."""
    known = {}
    for test, marks in inventory.marks.items():
        if "long" in marks:
            known[test] = Cost(test)
        elif test in recorded and recorded[test].part != costs.WEEKLY:
            known[test] = recorded[test]
    for run in runs:
        for cost in measured_costs(read_cases(run), inventory.cases):
            if cost.test not in known:
                known[cost.test] = cost
            elif cost.seconds is not None:
                known[cost.test] = replace(cost, part=known[cost.test].part)
    return costs.place(known.values(), inventory.marks)


def must_be_updated(
    recorded: Mapping[str, Cost], updated: Iterable[Cost], marks: Mapping[str, set[str]]
) -> set[str]:
    """Return the tests whose row is missing or wrong. Cheap and long tests may come and go without one."""
    missing = {test for test in marks if test not in recorded and costs.needs_row(marks[test])}
    misplaced = {cost.test for cost in updated if recorded.get(cost.test, cost) != cost}
    no_longer_long = {
        test
        for test in marks.keys() & recorded
        if recorded[test].part == costs.WEEKLY and "long" not in marks[test]
    }
    gone = {test for test in recorded.keys() - marks if recorded[test].part.isdigit()}
    return missing | misplaced | no_longer_long | gone


def print_parts(tests: Iterable[Cost]) -> None:
    for part, members in sorted(costs.by_part(tests).items()):
        estimate = "" if part == costs.WEEKLY else f"{costs.minutes(members):6.1f} minutes"
        print(f"{part:8}{len(members):5} tests{estimate}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("runs", nargs="*", type=Path)
    parser.add_argument("--check", action="store_true", help="change nothing; fail if the file is outdated")
    arguments = parser.parse_args()

    # The rows of tests that are not collected are removed, so nothing may narrow the collection.
    os.environ.pop("PYTEST_ADDOPTS", None)
    inventory = Inventory()
    with chdir(ROOT), redirect_stdout(io.StringIO()) as listing:
        status = pytest.main(["--collect-only", "-qqq"], plugins=[inventory])
    if status:
        print(listing.getvalue())
        return status
    recorded = costs.read()
    updated = updated_costs(recorded, inventory, arguments.runs)
    untimed = inventory.marks.keys() - {cost.test for cost in updated}
    outdated = {test for test in untimed if costs.needs_row(inventory.marks[test])}
    if arguments.check:
        outdated = must_be_updated(recorded, updated, inventory.marks)
    else:
        costs.write(updated)
        print_parts(updated)
    for test in sorted(outdated):
        print(f"run `make costs` for {test}", file=sys.stderr)
    return 1 if outdated else 0


if __name__ == "__main__":
    sys.exit(main())
