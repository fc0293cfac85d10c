"""How a Job reports its run, in a file and in its exit status, however it ends."""

from __future__ import annotations

import os
import signal
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from hasteward.app.output.results import ClusterData, Envelope
from hasteward.app.output.summary import LIMIT, Summary, parse, summary_of, text_of
from hasteward.domain.errors import (
    DependencyError,
    ExitCode,
    HastewardError,
    InvalidInput,
    PermissionDenied,
    Refused,
    RunFailed,
)
from hasteward_commands.verify.request import VerifyData

NOON = datetime(2026, 3, 1, 12, tzinfo=UTC)


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    path = tmp_path / "termination-log"
    path.write_text("what was there before, and is longer than nothing")
    monkeypatch.setenv("HASTEWARD_SUMMARY", str(path))
    return path


def read(path: Path) -> Summary:
    found = parse(path.read_text())
    assert found is not None
    return found


def test_a_backup_reports_its_snapshot_and_sizes(cli: Any, there: tuple[str, ...], file: Path) -> None:
    done = cli("backup", *there, "--output", "json")

    told, data = read(file), done.data
    assert (done.code, told.command, told.status, told.error) == (0, "backup", ExitCode.OK, "")
    assert told.run == done.envelope["runId"]
    assert told.facts == {
        "snapshot": data["snapshot"],
        "native": "",
        "member": "db/box-1",
        "size": data["size"],
        "added": data["added"],
        "stored": data["stored"],
        "seconds": data["seconds"],
        "shrunkFrom": None,
        "baseline": data["baseline"],
    }


def test_every_command_of_a_job_tells_what_it_did(cli: Any, there: tuple[str, ...], file: Path) -> None:
    store = there[-2:]
    cli("backup", *there, "--method=native")
    assert read(file).facts["native"].startswith("box-")
    cli.machine.harm("stopped", "box-3")
    cli("repair", *there)
    assert read(file).facts | {"snapshots": 0} == {
        "treated": {"box-3": "restart"},
        "done": ["Repaired box-3 by restart"],
        "waiting": [],
        "snapshots": 0,
        "settled": "",
        "healthy": True,
        "unhealthy": [],
    }
    cli("backup", *there)
    cli("restore", *there, "--yes")
    assert read(file).facts["restored"] == ["box"]
    cli("prune", *store, "--dry-run")
    assert read(file).facts["kept"] >= 1


def test_a_repair_tells_which_member_it_has_left_unhealthy(
    cli: Any, there: tuple[str, ...], file: Path
) -> None:
    cli.machine.harm("stopped", "box-2")
    cli.machine.harm("stopped", "box-3")

    done = cli("repair", *there, "--leave=box-2")

    facts = read(file).facts
    assert (done.code, facts["treated"], facts["unhealthy"]) == (20, {"box-3": "restart"}, ["box-2"])


def test_a_refusal_tells_that_it_needs_a_person_and_keeps_its_hint(
    cli: Any, there: tuple[str, ...], file: Path
) -> None:
    cli.toy.trouble = Refused("it cannot tell", hint="choose", code="gate.undeterminable")
    cli.toy.trouble.needs_person = True

    cli("backup", *there)

    assert (read(file).facts, read(file).hint) == ({"needsPerson": True}, "choose")


@pytest.mark.no_cover  # a signal handler that raises inside the tracer leaves its lock held
@pytest.mark.parametrize(
    ("trouble", "status", "error", "message"),
    [
        (RunFailed("it broke"), 1, "run.failed", "it broke"),
        (ZeroDivisionError("x"), 1, "internal", "internal error: ZeroDivisionError: x"),
        (lambda: os.kill(os.getpid(), signal.SIGTERM), 130, "run.interrupted", "stopped by SIGTERM"),
        (RunFailed("of open sesame"), 1, "run.failed", "of ***"),
    ],
)
def test_the_summary_is_written_however_the_run_ends_and_has_no_secret(
    trouble: Any, status: int, error: str, message: str, cli: Any, there: tuple[str, ...], file: Path
) -> None:
    cli.toy.trouble = trouble

    assert cli("backup", *there).code == status

    told = read(file)
    assert (told.status, told.error, told.message, told.facts) == (status, error, message, {})


def test_a_command_line_that_is_wrong_is_told_too(cli: Any, file: Path) -> None:
    assert cli("backup", "--no-such-flag").code == 2

    assert (read(file).status, read(file).command) == (ExitCode.USAGE, "backup")


@pytest.mark.parametrize(
    ("trouble", "usual", "in_a_job"),
    [
        (Refused("another run is working on it", code="lease.held"), 21, 75),
        (Refused("the cluster has diverged"), 21, 21),
        (DependencyError("no answer"), 4, 75),
        (PermissionDenied("no right"), 4, 4),
        (InvalidInput("no such member"), 3, 3),
    ],
)
def test_a_retryable_failure_has_its_own_status_in_a_job(
    trouble: HastewardError,
    usual: int,
    in_a_job: int,
    cli: Any,
    there: tuple[str, ...],
    file: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cli.toy.trouble = trouble

    assert (cli("backup", *there).code, read(file).status) == (in_a_job, usual)
    monkeypatch.delenv("HASTEWARD_SUMMARY")
    assert cli("backup", *there).code == usual


def test_a_file_that_cannot_be_written_changes_nothing_but_is_said(
    cli: Any, there: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HASTEWARD_SUMMARY", "/proc/nowhere")

    done = cli("backup", *there)

    assert (done.code, "no summary could be written to /proc/nowhere" in done.err) == (0, True)


@pytest.mark.parametrize("text", ["x" * 9000, "\u2028é" * 5000, '"\\\n' * 4000, "\ud800" * 5000])
def test_every_summary_fits_its_limit_and_can_be_parsed(text: str) -> None:
    cluster = ClusterData("toy", "db", text)
    data = VerifyData(cluster, "ab12", "differs", tuple([text] * 500), 1.0, 2.0, dry_run=False, plan=None)
    made = Envelope(
        schema_version="v1",
        command="verify",
        run_id="r",
        success=False,
        exit_code=22,
        timestamp=NOON,
        duration_ms=1500,
        warnings=(),
        errors=(),
        data=data,
    )

    written = text_of(summary_of(made, str))

    assert len(written.encode()) <= LIMIT
    told = parse(written)
    assert told is not None
    assert (told.status, told.facts["verdict"], told.facts["differences"][-1]) == (22, "differs", "…")
    assert (told.ended - told.begun).total_seconds() == 1.5


@pytest.mark.parametrize("text", ["", "Traceback (most recent call last):", "[]", '{"command": "x"}', "7"])
def test_another_termination_message_is_no_summary(text: str) -> None:
    assert parse(text) is None
