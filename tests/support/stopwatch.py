"""A pytest plugin that measures what each test costs; `record_costs.py` records the result.

A fixture that several tests share is timed apart from the test that happens to start or stop it.
"""

from __future__ import annotations

import json
import time
from collections import Counter
from collections.abc import Generator
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import pytest


@dataclass
class Case:
    """One run of one test case."""

    node_id: str
    seconds: float = 0.0
    shared_fixtures: list[str] = field(default_factory=list)
    #: the seconds of the shared fixtures that started or stopped during this case
    fixture_seconds: dict[str, float] = field(default_factory=dict)
    outcome: str = "passed"


class Stopwatch:
    """Appends a line of JSON to `file` for each case. All workers write to the same file."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._case = Case("")
        self._fixture_seconds: Counter[str] = Counter()
        self._names: dict[pytest.FixtureDef[Any], str] = {}
        self._stopping_since: dict[pytest.FixtureDef[Any], float] = {}

    def _now(self) -> float:
        """Read a clock that leaves out the time of shared fixtures, so that nothing counts twice."""
        return time.perf_counter() - self._fixture_seconds.total()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        self._case = Case(item.nodeid)
        self._fixture_seconds.clear()
        started = self._now()
        result = yield
        self._case.seconds = self._now() - started
        self._case.fixture_seconds = dict(self._fixture_seconds)
        with self._file.open("a", encoding="utf-8") as file:
            file.write(json.dumps(asdict(self._case)) + "\n")
        return result

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if not report.passed:
            self._case.outcome = report.outcome

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_teardown(self, item: pytest.Function) -> None:
        # pytest has no public list that includes the fixtures from `getfixturevalue`
        fixtures = item._request._fixture_defs.values()
        self._case.shared_fixtures = [self._names[fixture] for fixture in fixtures if fixture in self._names]

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(
        self, fixturedef: pytest.FixtureDef[Any], request: pytest.FixtureRequest
    ) -> Generator[None, object, object]:
        if request.scope == "function":
            return (yield)
        name = f"{fixturedef.argname} of {self._case.node_id}"
        self._names[fixturedef] = name
        started = self._now()
        value = yield
        self._fixture_seconds[name] += self._now() - started
        # The finalizer that is added last runs first.
        request.addfinalizer(lambda: self._stopping_since.update({fixturedef: self._now()}))
        return value

    def pytest_fixture_post_finalizer(self, fixturedef: pytest.FixtureDef[Any]) -> None:
        if fixturedef in self._stopping_since:
            started = self._stopping_since.pop(fixturedef)
            self._fixture_seconds[self._names[fixturedef]] += self._now() - started


def read_cases(file: Path) -> list[Case]:
    return [Case(**json.loads(line)) for line in file.read_text(encoding="utf-8").splitlines()]
