"""Jobs whose process is killed, and runs that meet another."""

from __future__ import annotations

import json
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from hasteward import ClusterRef, ExitCode, RunFailed
from hasteward.app.state import state_folder
from hasteward.domain.snapshots.gaps import SAVED_WITH_GAP
from hasteward.testing import VirtualClock
from hasteward_hosts.jobs.state.history import KILLED, JobHistory

JOBS = """
engine = "toy"
namespace = "db"
backups_path = "/nowhere/store"
[clusters.box]
[clusters.crate]
[jobs.backup]
"""
NOON = datetime(2026, 1, 5, 12, tzinfo=UTC)


@pytest.fixture
def run(cli: Any, tmp_path: Path) -> Callable[..., Any]:
    clock, file = VirtualClock(NOON), tmp_path / "config.toml"
    cli.machine.add(ClusterRef("toy", "db", "crate"))
    cli.clock = lambda: clock

    def run(*words: str, minutes: float = 0, top: str = "") -> Any:
        clock.sleep(minutes * 60)
        file.write_text(top + JOBS)
        return cli("run", *words, "--config", str(file), "--output", "json")

    return run


def dying(cli: Any, run: Callable[..., Any], minutes: float = 0, **changes: str) -> list[Any]:
    """The jobs that a run starts. That of ``box`` ends it, and leaves its mark as a killed process does."""
    marks = {}

    def die() -> None:
        if cli.toy.contexts[-1].reporter.plan.title.endswith("box"):
            marks.update({file: file.read_text() for file in state_folder("running").iterdir()})
            raise KeyboardInterrupt

    cli.toy.trouble = die
    jobs = run("--due", minutes=minutes).data["jobs"]
    for file, text in marks.items():
        file.write_text(text and json.dumps(json.loads(text) | changes))
    return [job for job in jobs if job["answer"]]


def test_a_job_that_always_dies_backs_off_and_starves_no_other(cli: Any, run: Callable[..., Any]) -> None:
    runs = [dying(cli, run, minutes) for minutes in (0, 5, 180, 15, 10, 5, 35, 1440)]

    started = [" ".join(job["cluster"] for job in jobs) for jobs in runs]
    assert started == ["box", "box", "crate", "", "box", "", "", "crate box"]
    last = JobHistory(runs[0][0]["key"]).last()
    assert (last.error, last.failures, last.failing_since) == (KILLED, 4, NOON)


def test_a_job_that_went_down_with_the_machine_has_not_failed(cli: Any, run: Callable[..., Any]) -> None:
    (job,) = dying(cli, run, boot="another")

    assert JobHistory(job["key"]).last() is None


def test_a_job_that_runs_has_not_failed() -> None:
    with JobHistory("busy").running("backup", NOON):
        assert JobHistory("busy").last() is None


def test_the_cause_is_kept_without_secrets(
    cli: Any, run: Callable[..., Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("RESTIC_PASSWORD", "canary-of-the-toy")

    def fail() -> None:
        raise RunFailed("canary-of-the-toy " + "x" * 5000, hint="try canary-of-the-toy")

    cli.toy.trouble = fail
    last = JobHistory(run().data["jobs"][0]["key"]).last()

    assert (last.message, last.hint) == ("*** " + "x" * 1996, "try ***")


@pytest.mark.parametrize("code", sorted(SAVED_WITH_GAP))
@pytest.mark.usefixtures("clean_environment")
def test_a_backup_that_is_saved_with_a_gap_is_not_retried(code: str) -> None:
    JobHistory(code).add("backup", ExitCode.PARTIAL, code, begun=NOON, ended=NOON)

    assert JobHistory(code).last().retry is None


def test_a_run_that_is_refused_for_another_runs_only_its_error_hook(
    cli: Any, run: Callable[..., Any], tmp_path: Path
) -> None:
    log = tmp_path / "log"
    hooks = "".join(
        f"{name}_hook = ['sh', '-c', 'echo {name} >>{log}']\n" for name in ("pre", "error", "post")
    )

    def meanwhile() -> None:
        cli.toy.trouble = None
        run(top=hooks)

    cli.toy.trouble = meanwhile
    run(top=hooks)

    assert log.read_text().split() == ["pre", "error", "post"]
