"""A pytest plugin that selects one part of the suite, as tests/costs.tsv records it."""

from __future__ import annotations

from collections.abc import Generator, Mapping
from pathlib import Path

import costs
import pytest
from costs import ALWAYS, QUICK, UNPLACED, WEEKLY, Cost


class Part:
    """Keeps the tests of the part `name`. Numbers beyond the last shard begin again at the first."""

    def __init__(self, name: str, recorded: Mapping[str, Cost]) -> None:
        if name.isdecimal() and int(name) > 0:
            name = str((int(name) - 1) % costs.shard_count(recorded.values()) + 1)
        elif name not in {QUICK, ALWAYS, UNPLACED}:
            raise pytest.UsageError(
                f"--part is {QUICK}, {ALWAYS}, {UNPLACED} or a number from 1, not {name!r}"
            )
        self.name = name
        self._recorded = recorded
        own_files = {cost.file for cost in recorded.values() if cost.part == name}
        self._other_files = {cost.file for cost in recorded.values()} - own_files

    def pytest_report_header(self) -> str:
        return f"part: {self.name}"

    def pytest_ignore_collect(self, collection_path: Path, config: pytest.Config) -> bool | None:
        """Do not import the files of other parts: that takes time, and they may need other packages."""
        if self.name != UNPLACED and str(collection_path.relative_to(config.rootpath)) in self._other_files:
            return True
        return None

    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        config.hook.pytest_deselected(items=[item for item in items if not self._includes(item)])
        items[:] = filter(self._includes, items)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """With `--strict-skips`, fail a skipped test that ran when it was timed. No other part runs it."""
        report = yield
        cost = self._recorded.get(costs.function_of(item.nodeid))
        was_timed = cost is not None and cost.seconds is not None
        if item.config.option.strict_skips and report.skipped and was_timed:
            report.outcome = "failed"
            report.longrepr = f"{report.longrepr}\nmark this test `full_setup`, and run `make costs`"
        return report

    def _includes(self, item: pytest.Item) -> bool:
        if item.get_closest_marker("long"):
            return False
        cost = self._recorded.get(costs.function_of(item.nodeid))
        if cost is None or cost.part == WEEKLY:
            # Until it has a cost, a test runs with the quick tests of its file, or in a file that is new.
            return self.name in {UNPLACED, QUICK}
        return cost.part == self.name
