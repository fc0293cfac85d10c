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
        files = {cost.file for cost in recorded.values()}
        #: `make test` does not import these, so their new tests run with `always`
        self._dear_files = files - {cost.file for cost in recorded.values() if cost.part == QUICK}
        if name == ALWAYS:
            own_files |= self._dear_files
        self._other_files = files - own_files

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
        """With `--strict-skips`, fail a test that is not recorded as skipped. No other part runs it."""
        report = yield
        cost = self._recorded.get(costs.function_of(item.nodeid))
        must_run = cost is None or cost.seconds is not None
        if item.config.option.strict_skips and report.skipped and must_run:
            report.outcome = "failed"
            report.longrepr = f"{report.longrepr}\nmark this test `full_setup`, and run `make costs`"
        return report

    def part_of_new(self, node_id: str) -> str:
        """Return the part that runs a test without a row. Such a test counts as cheap."""
        return ALWAYS if node_id.partition("::")[0] in self._dear_files else QUICK

    def _includes(self, item: pytest.Item) -> bool:
        if item.get_closest_marker("long"):
            return False
        cost = self._recorded.get(costs.function_of(item.nodeid))
        if cost is None or cost.part == WEEKLY:
            return self.name in {UNPLACED, self.part_of_new(item.nodeid)}
        return cost.part == self.name
