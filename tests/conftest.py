"""Which cases of a sweep run, and how tests are handed to the workers. Their tier is set by their marks."""

from __future__ import annotations

import gc
import os
import re
from collections import Counter, defaultdict
from collections.abc import Generator
from functools import cache
from pathlib import Path
from typing import Any

import coverage
import pytest
import slices
import sweeps
from hypothesis import HealthCheck, settings

ROOT = Path(__file__).parents[1]
MARKS_OF_A_FILE = re.compile(r"^pytestmark = (\[\n.*?^\]|.*?$)", re.MULTILINE | re.DOTALL)
#: The tests of these folders share their servers with the tests of their subfolders.
SERVER_GROUPS = {
    ROOT / "tests/console",
    ROOT / "tests/core/builtin/operator",
    ROOT / "tests/core/builtin/operator/claims",
    ROOT / "tests/core/cli",
    ROOT / "tests/core/kit",
    ROOT / "tests/engines/cnpg",
    ROOT / "tests/engines/galera",
    ROOT / "tests/engines/sql/mysql",
    ROOT / "tests/engines/sql/postgresql",
    ROOT / "tests/engines/standalone",
    ROOT / "tests/engines/vault",
}

# no test depends on the speed of the machine
settings.register_profile("untimed", settings(), deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("untimed")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--slice",
        type=int,
        choices=slices.STARTS,
        metavar="NUMBER",
        help="collect only the files of this slice (tests/support/slices.py)",
    )


def pytest_configure() -> None:
    """Put the programs that `tools/setup` has fetched on the PATH, however pytest was started."""
    os.environ["PATH"] = f"{ROOT / '.tools' / 'bin'}{os.pathsep}{os.environ['PATH']}"


@pytest.hookimpl(tryfirst=True)  # before pytest-cov starts the worker's own measurement
def pytest_sessionstart(session: pytest.Session) -> None:
    """Stop the extra measurement that pytest-cov starts before it knows that it runs in a worker.

    That measurement is never saved. It would resume in every test marked `no_cover`, and defeat the mark.
    """
    extra_measurement = coverage.Coverage.current()
    is_worker = hasattr(session.config, "workerinput")
    if is_worker and extra_measurement is not None:
        extra_measurement.stop()


def pytest_report_header() -> str:
    return f"sweeps: {'whole' if sweeps.ALL else 'sampled (SWEEP=all runs them whole)'}, SEED={sweeps.SEED}"


class Folder(pytest.Package):
    """A package without `__init__.py`. Otherwise servers of scope "package" run until the session ends."""

    def setup(self) -> None:
        """There is nothing to import."""


def pytest_collect_directory(path: Path, parent: pytest.Collector) -> Folder:
    return Folder.from_parent(parent, path=path)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not import a file of another slice, or of a later tier: what it needs may not be installed."""
    if not collection_path.match("test_*.py"):
        return None
    if is_of_another_slice(collection_path, config.option.slice):
        return True
    if is_of_a_later_tier(collection_path, config.option.markexpr):
        return True
    return None


def is_of_another_slice(file: Path, chosen: int | None) -> bool:
    if chosen is None:
        return False
    return slices.slice_of(str(file.relative_to(ROOT / "tests"))) != chosen


def is_of_a_later_tier(file: Path, mark_expression: str) -> bool:
    """Whether `-m` excludes a tier that the whole file belongs to."""
    terms = mark_expression.split(" and ")
    if not all(re.fullmatch(r"(not )?\w+", term) for term in terms):
        return False
    marks = "".join(MARKS_OF_A_FILE.findall(file.read_text(encoding="utf-8")))
    return any(f"not {tier}" in terms and f"pytest.mark.{tier}" in marks for tier in ("wide", "long"))


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Modules and collected tests stay to the end, so the garbage collector need not walk through them."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(10_000)
        gc.enable()


@pytest.hookimpl(trylast=True)  # after -m and -k, so that the sample is of the selected tests
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not sweeps.ALL:
        left_out = not_sampled(items)
        config.hook.pytest_deselected(items=list(left_out))
        items[:] = [item for item in items if item not in left_out]
    for item in items:
        # a long class that inherits from a quick one would get the shorter limit
        limits = [mark.args[0] for mark in item.iter_markers("timeout")]
        if limits and item.get_closest_marker("long"):
            item.add_marker(pytest.mark.timeout(max(limits)), append=False)
    # the largest groups on servers first, so that no worker is left alone with one at the end
    sizes = Counter(group_of(file) for file in {item.path for item in items} if starts_servers(file))
    items.sort(key=lambda item: (-sizes[group_of(item.path)], group_of(item.path)))


def not_sampled(items: list[pytest.Item]) -> set[pytest.Item]:
    """Of the long tests under each mark `sweep(n)`, all but n."""
    cases = defaultdict(list)
    for item in items:
        owner, mark = next(item.iter_markers_with_node("sweep"), (None, None))
        if owner and mark and item.get_closest_marker("long"):
            cases[owner.nodeid.partition("[")[0], mark.args[0]].append(item)
    return {
        item
        for (_, count), group in cases.items()
        for item in sorted(group, key=lambda item: sweeps.dice(item.nodeid).random())[count:]
    }


@cache
def starts_servers(file: Path) -> bool:
    """Read from the text, because the scheduler is given the names of tests and not their marks."""
    return "mark.servers" in file.read_text(encoding="utf-8")


@cache
def group_of(file: Path) -> str:
    """Return the name of the group of files that run on one worker, so that shared servers start once.

    A file that starts servers belongs to the nearest of `SERVER_GROUPS` above it, or else to its own folder.
    """
    if not starts_servers(file):
        return str(file)
    for folder in file.parents:
        if folder in SERVER_GROUPS:
            return str(folder)
    return str(file.parent)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Any:
    """A group goes to one worker. (`--dist loadgroup` does nothing with pytest 9.2 and xdist 3.8.)"""
    from xdist.scheduler import LoadScopeScheduling

    class Groups(LoadScopeScheduling):
        def _split_scope(self, nodeid: str) -> str:
            return group_of(ROOT / nodeid.partition("::")[0])

    return Groups(config, log)
