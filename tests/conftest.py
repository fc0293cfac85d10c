"""What all tests share: an empty home, the sample of each sweep, and how they are handed to the workers."""

from __future__ import annotations

import gc
import os
from collections import defaultdict
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import costs
import coverage
import denials
import pytest
import sweeps
from hypothesis import HealthCheck, settings
from parts import Part
from stopwatch import Resume, Stopwatch
from worker_groups import group_of

ROOT = Path(__file__).parents[1]
COSTS = costs.read()

# No test depends on chance, on an earlier run, or on the speed of the machine.
settings.register_profile(
    "repeatable", derandomize=True, database=None, deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("repeatable")


@contextmanager
def empty_home() -> Iterator[None]:
    """Set HOME to a new folder. Without their variables, the XDG folders are below it."""
    with TemporaryDirectory(prefix="home-") as home, pytest.MonkeyPatch.context() as patch:
        patch.setenv("HOME", home)
        for name in [name for name in os.environ if name.startswith("XDG_")]:
            patch.delenv(name)
        yield


@pytest.fixture(scope="session", autouse=True)
def home_of_shared_fixtures() -> Iterator[None]:
    with empty_home():
        yield


@pytest.fixture(autouse=True)
def home_of_the_test() -> Iterator[None]:
    with empty_home():
        yield


@pytest.fixture(scope="session", autouse=True)
def denial_log() -> Iterator[denials.DenialLog]:
    with denials.log_of_all_labs() as log:
        yield log


@pytest.fixture(autouse=True)
def no_unexpected_denials(denial_log: denials.DenialLog, request: pytest.FixtureRequest) -> Iterator[None]:
    yield
    denial_log.require_expected(request.node.iter_markers("denied"))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--part", help="run one part of the suite: quick, always, new, or a shard's number")
    parser.addoption("--strict-skips", action="store_true", help="with --part: fail if a timed test skips")
    parser.addoption("--stopwatch", type=Path, metavar="FILE", help="append the seconds of each case to FILE")
    parser.addoption(
        "--resume", action="store_true", help="with --stopwatch: only what FILE has not seen pass"
    )


def pytest_configure(config: pytest.Config) -> None:
    if config.option.part is not None:
        config.pluginmanager.register(Part(config.option.part, COSTS))
    if config.option.stopwatch:
        config.pluginmanager.register(Stopwatch(config.option.stopwatch.absolute()))
    if config.option.resume:
        if not config.option.stopwatch:
            raise pytest.UsageError("--resume needs --stopwatch=FILE")
        config.pluginmanager.register(Resume(config.option.stopwatch))
    # the programs that `tools/setup` has fetched, however pytest was started
    os.environ["PATH"] = f"{ROOT / '.tools' / 'bin'}{os.pathsep}{os.environ['PATH']}"
    # Tests that install packages need the user's package index, although their home is empty.
    pip_config = Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config", "pip/pip.conf")
    os.environ.setdefault("PIP_CONFIG_FILE", str(pip_config))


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
        # a slow class that inherits from a quick one would get the shorter limit
        limits = [mark.args[0] for mark in item.iter_markers("timeout")]
        if limits:
            item.add_marker(pytest.mark.timeout(max(limits)), append=False)
    # the dearest groups first, so that no worker is left alone with one at the end
    tests = {costs.function_of(item.nodeid) for item in items}
    seconds = costs.seconds_by_group(cost for cost in COSTS.values() if cost.test in tests)
    items.sort(key=lambda item: (-seconds[group_of_case(item.nodeid)], group_of_case(item.nodeid)))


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


def group_of_case(node_id: str) -> str:
    return group_of(node_id.partition("::")[0])


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Any:
    """A group goes to one worker. (`--dist loadgroup` does nothing with pytest 9.2 and xdist 3.8.)"""
    from xdist.scheduler import LoadScopeScheduling

    class Groups(LoadScopeScheduling):
        def _split_scope(self, nodeid: str) -> str:
            # Long tests cost much more than their servers, and a whole group would keep one worker for hours.
            if config.option.markexpr == "long":
                return nodeid.partition("::")[0]
            return group_of_case(nodeid)

    return Groups(config, log)
