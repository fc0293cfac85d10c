"""Pytest plugins that note the seconds and the outcome of each case, and go on from such notes.

`record_costs.py` records the seconds.
A fixture that several tests share is timed apart from the test that happens to start or stop it.
"""

from __future__ import annotations

import json
import time
from collections import Counter
from collections.abc import Generator, Iterable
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
    #: why the case has failed or was skipped; pytest prints that only at its end, which may never come
    reason: str = ""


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
            self._case.reason += report.longreprtext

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


class Resume:
    """Leaves out the cases that an earlier run has passed, as its stopwatch's `file` says."""

    def __init__(self, file: Path) -> None:
        outcomes = last_outcomes(read_cases(file))
        self._passed = {node_id for node_id, outcome in outcomes.items() if outcome == "passed"}

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> Generator[None]:
        yield  # A sweep's sample is chosen first, so that it is the sample of the earlier run.
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in self._passed])
        items[:] = [item for item in items if item.nodeid not in self._passed]

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """It is no error if no case is left."""
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            session.exitstatus = pytest.ExitCode.OK


def read_cases(file: Path) -> list[Case]:
    lines = file.read_text(encoding="utf-8").splitlines() if file.exists() else []
    return [Case(**json.loads(line)) for line in lines]


def last_outcomes(cases: Iterable[Case]) -> dict[str, str]:
    return {case.node_id: case.outcome for case in cases}
