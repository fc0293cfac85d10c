"""``hasteward get runs``, and the records that it reads."""

from __future__ import annotations

import json
import time
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from hasteward import InvalidInput, Refused, RunFailed, RunRecord, Runs
from hasteward_commands.runs.records import KEPT


def record(number: int) -> RunRecord:
    begun = datetime(2026, 1, 1, tzinfo=UTC) + timedelta(minutes=number)
    return RunRecord(f"{number:016x}", "backup", "toy", "db", "box", "ada", begun)


def test_a_run_is_listed_while_it_runs_and_afterwards(
    cli: Any, there: Sequence[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SUDO_USER", "ada")
    meanwhile: list[RunRecord] = []
    cli.toy.trouble = lambda: meanwhile.extend(Runs().list())

    run = cli("backup", *there, "--output", "json").envelope["runId"]

    assert [(one.id, one.state) for one in meanwhile] == [(run, "running")]
    header, row = (line.split() for line in cli("get", "runs").out.splitlines())
    assert header == ["RUN", "STARTED", "COMMAND", "CLUSTER", "BY", "STATUS", "TOOK"]
    assert (row[0], row[4:8]) == (run[:8], ["backup", "box", "ada", "done"])


def test_one_run_is_shown_with_its_log_the_cause_and_the_next_command_but_no_secret(
    cli: Any, there: Sequence[str], tmp_path: Path
) -> None:
    cli.toy.trouble = RunFailed("open sesame is no key", hint="hasteward triage -e toy -c box -n db")
    cli("backup", *there)
    (run,) = Runs().list()

    shown = cli("get", "runs", run.id[:6]).out.splitlines()

    assert (run.state, run.exit_code) == ("failed", 1)
    assert shown[0].split()[1] == "repository:"
    assert shown[-7:-2] == [
        "box: backup failed",
        "Cause: *** is no key",
        "Repository: /nowhere/store",
        "Last good backup: unknown",
        "    next: hasteward triage -e toy -c box -n db --backups-path /nowhere/store",
    ]
    (file,) = (tmp_path / "home").rglob("*.jsonl")
    assert "sesame" not in file.read_text()
    assert file.stat().st_mode & 0o777 == 0o600


def test_triage_and_dry_runs_are_not_recorded(cli: Any, there: Sequence[str], where: Sequence[str]) -> None:
    cli("triage", *where)
    cli("backup", *there, "--dry-run")

    assert cli("get", "runs").out == "No run of this user is recorded on this machine.\n"


def test_a_run_without_a_result_and_a_process_was_killed(clean_environment: None) -> None:
    with Runs().create(record(1)) as file:
        file.write(b'{"type": "step"}\n{"type": "res')
        lines, offset = Runs().read(record(1).id)

    assert [one.state for one in Runs().list()] == ["killed"]
    assert (lines, Runs().read(record(1).id, offset)) == (({"type": "step"},), ((), offset))


def test_only_the_newest_records_are_kept(clean_environment: None, tmp_path: Path) -> None:
    Runs().create(record(0)).close()
    (first,) = (tmp_path / "home").rglob("*.jsonl")
    for number in range(KEPT - 1):
        first.with_name(f"20260101T000001.{number:06}-damaged.jsonl").touch()

    Runs().create(record(1)).close()

    assert [one.id for one in Runs().list()] == [record(1).id]


@pytest.mark.parametrize("run", ["ffff", "../*", "0"])
def test_an_id_must_name_one_run(run: str, clean_environment: None) -> None:
    for number in (1, 2):
        Runs().create(record(number)).close()

    with pytest.raises(InvalidInput) as caught:
        Runs().get(run)

    assert caught.value.code == "run.unknown"


def test_a_run_that_was_started_detached_has_one_record(clean_environment: None, tmp_path: Path) -> None:
    runs = Runs()
    started = runs.start(["check", "--backups-path", str(tmp_path / "none")], asked_by="grace")
    while runs.get(started.id).state == "running":
        time.sleep(0.05)

    assert [(one.command, one.asked_by, one.state, one.exit_code) for one in runs.list()] == [
        ("check", "grace", "failed", 10)
    ]
    assert runs.read(started.id)[0][-1]["runId"] == started.id


def test_a_cancelled_run_stops_as_on_ctrl_c(cli: Any, there: Sequence[str]) -> None:
    def cancel() -> None:
        Runs().cancel(Runs().list()[0].id, asked_by="grace")
        time.sleep(60)

    cli.toy.trouble = cancel

    assert cli("backup", *there).code == 130
    run = Runs().cancel(Runs().list()[0].id, asked_by="ada")
    assert (run.state, run.stage, run.cancelled_by) == ("failed", "cancelled", "grace")


def test_a_run_that_does_not_watch_for_it_is_not_said_to_be_cancelled(clean_environment: None) -> None:
    with Runs().create(record(1)), pytest.raises(Refused, match="only stops with its process"):
        Runs().cancel(record(1).id)

    killed = Runs().cancel(record(1).id)
    assert (killed.state, killed.cancelled_by) == ("killed", "")


@pytest.mark.parametrize(
    ("about", "share", "then", "percent"),
    [
        (200, None, "step", 25),
        (200, 0.1, "step", 10),
        (None, None, "step", None),
        (0, None, "step", None),
        (40, None, "step", None),
        (200, None, "phase", None),
    ],
)
def test_there_is_per_cent_only_while_an_estimate_holds(
    about: int | None, share: float | None, then: str, percent: int | None, clean_environment: None
) -> None:
    progress = {"type": "progress", "phase": "export", "done": 50, "about": about, "share": share}

    with Runs().create(record(1)) as file:
        file.write(f"{json.dumps(progress)}\n{json.dumps({'type': then})}\n".encode())
        (run,) = Runs().list()

    assert (run.progress and run.progress.percent) == percent


def test_a_dump_has_no_percentage_of_the_size_on_disk(clean_environment: None) -> None:
    with Runs().create(record(1)) as file:
        file.write(b'{"type": "progress", "phase": "dump", "done": 36, "about": 100}\n')
        (run,) = Runs().list()

    assert run.progress
    assert (run.progress.done, run.progress.percent) == (36, None)
