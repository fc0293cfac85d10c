"""The daily commands list a repository once, and each further backup costs them the same few steps."""

from __future__ import annotations

import sys
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
from logged_toy import LoggedToy
from toy_cli import CLUSTER, STORE, Cli

from hasteward.domain.snapshots.selection import Selection
from hasteward.testing import FakeRepository
from hasteward_commands.status import point_in_time

DAILY = {
    "status": ("get", "status", "--fleet", *STORE),
    "list": ("get", "backups", *STORE),
    "logs": ("backup", "--method", "logs", *CLUSTER, *STORE),
    "prune": ("prune", "--dry-run", *STORE),
    "restore": ("restore", "--dry-run", *CLUSTER, *STORE),
}
#: an id of `sys.monitoring` that neither coverage nor a debugger takes
_TOOL = 4


def steps_of(work: Callable[[], object]) -> int:
    """Return the number of Python's calls and jumps."""
    monitoring, events = sys.monitoring, sys.monitoring.events
    steps = 0

    def count(*_: object) -> None:
        nonlocal steps
        steps += 1

    monitoring.use_tool_id(_TOOL, "steps")
    try:
        monitoring.register_callback(_TOOL, events.PY_START, count)
        monitoring.register_callback(_TOOL, events.JUMP, count)
        monitoring.set_events(_TOOL, events.PY_START | events.JUMP)
        work()
    finally:
        monitoring.free_tool_id(_TOOL)
    return steps


@pytest.fixture
def site(cli: Cli) -> LoggedToy:
    """The server of `cli`, for jobs that do without the command line."""
    site = LoggedToy()
    cli.machine, cli.kubernetes, cli.repository = site.world, site.world.kubernetes, site.repository
    site.logs = cli.with_logs()
    return site


def calls_of(cli: Cli, *argv: str) -> Counter[str]:
    """Return what a command asks of the repository."""
    calls: Counter[str] = Counter()
    cli.repository.on_call = lambda name: calls.update([name])
    done = cli(*argv)
    assert done.code in {0, 20}, done.err
    return calls


@pytest.mark.no_cover
def test_later_backups_cost_no_more_than_earlier_ones(cli: Cli, site: LoggedToy) -> None:
    def steps_after(backups: int) -> dict[str, int]:
        for _ in range(backups):
            site.clock.sleep(60)
            site.back_up()
            site.logs.write(1)
            site.save()
        return {name: steps_of(partial(calls_of, cli, *argv)) for name, argv in DAILY.items()}

    steps_after(2)  # imports
    first, second, third = steps_after(0), steps_after(20), steps_after(20)

    growth = {name: (third[name] - second[name]) / (second[name] - first[name]) for name in DAILY}
    assert growth == pytest.approx(dict.fromkeys(DAILY, 1), abs=0.1)


def test_an_export_lists_once(cli: Cli, tmp_path: Path) -> None:
    cli("backup", *CLUSTER, *STORE)

    assert calls_of(cli, "export", *CLUSTER, *STORE, "--file", str(tmp_path / "dump"))["snapshots"] == 1


def test_status_lists_once_for_all_clusters_and_reads_one_manifest_of_each_selection(
    cli: Cli, site: LoggedToy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    names = ("box", "crate", "chest")
    tables = "".join(f'[clusters.{name}]\nengine = "toy"\nnamespace = "db"\n' for name in names)
    (tmp_path / "config.toml").write_text(f'backups_path = "{STORE[1]}"\n{tables}')
    monkeypatch.setenv("HASTEWARD_CONFIG", str(tmp_path / "config.toml"))
    for name in names:
        site.world.cluster = replace(site.world.cluster, name=name)
        site.world.add(site.world.cluster)
        site.logs.files[f"{name}-1"] = site.logs.files["box-1"]
        for _ in range(3):
            site.back_up(selection=Selection(exclude_databases=("cache",)))

    calls = calls_of(cli, "get", "status")

    assert (calls["snapshots"], calls["read_small"]) == (1, len(names))


def test_status_asks_early_for_the_manifest_and_outwaits_the_index_of_years(
    cli: Cli, site: LoggedToy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = f'backups_path = "{STORE[1]}"\n[clusters.box]\nengine = "toy"\nnamespace = "db"\n'
    (tmp_path / "config.toml").write_text(config)
    monkeypatch.setenv("HASTEWARD_CONFIG", str(tmp_path / "config.toml"))
    monkeypatch.setattr(point_in_time, "_CHECK_SECONDS", 1)
    prefetched: list[tuple[str, ...]] = []
    read: list[tuple[str, ...]] = []
    reports: list[Callable[[str], None]] = []

    class ColdRepository(FakeRepository):
        def on_query(self, report: Callable[[str], None]) -> None:
            reports.append(report)

        def prefetch(self, question: str, *arguments: str) -> None:
            prefetched.append(arguments)

        def read_small(self, snapshot_id: str, path: str) -> bytes:
            read.append((snapshot_id, path))
            for report in reports:
                report("far away")
                time.sleep(1.2)
                report("")
            return super().read_small(snapshot_id, path)

    cli.repository = site.repository = ColdRepository()
    site.back_up()
    site.save()
    read.clear()

    assert cli("get", "status", "-o", "json").data["reasons"] == []
    assert (read[0], len(reports)) == (prefetched[-1], 1)


@pytest.mark.no_cover
def test_later_clusters_cost_status_no_more_than_earlier_ones(
    cli: Cli, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def steps_with(clusters: int) -> int:
        tables = (f'[clusters.box{number}]\nengine = "toy"\nnamespace = "db"\n' for number in range(clusters))
        (tmp_path / "config.toml").write_text(f'backups_path = "{STORE[1]}"\n{"".join(tables)}')
        return steps_of(lambda: cli("get", "status"))

    monkeypatch.setenv("HASTEWARD_CONFIG", str(tmp_path / "config.toml"))
    _imports, first, second, third = map(steps_with, (1, 1, 9, 17))

    assert third - second < 1.1 * (second - first)
