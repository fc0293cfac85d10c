"""What commands print by default, with ``--quiet`` and with ``--verbose``."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.errors import RunFailed
from hasteward.domain.events import Gap, StepDone

WARNING = "warning: the toy is worn\n"
Flags = tuple[str, ...]


def test_a_backup_prints_warnings_a_summary_and_how_to_restore(cli: Any, there: Flags) -> None:
    done = cli("backup", *there)

    first, _member, size, _took, restore = done.out.splitlines()
    assert re.fullmatch(r"Snapshot \w{8} is saved and proven", first)
    assert size.endswith("11.7 KiB (11.7 KiB added to the repository)")
    assert restore.startswith("Get it back: hasteward restore ")
    assert done.err == WARNING


def test_a_quiet_doctor_leaves_out_the_passed_checks(cli: Any, there: Flags) -> None:
    lines = cli("doctor", *there).out.splitlines()
    others = [line for line in lines if not line.startswith("ok ")]

    assert others != lines
    assert cli("doctor", *there, "-q").out.splitlines() == others


def test_a_step_that_is_not_routine_is_printed(cli: Any, there: Flags) -> None:
    cli.toy.events = (StepDone("dump", "waiting for a migration"),)

    assert cli("backup", *there).err == "dump: waiting for a migration\n"


def test_a_wait_is_printed_again_only_if_its_reason_changes(cli: Any, there: Flags) -> None:
    texts = ("waiting for box: it starts", "waiting for box: it starts", "waiting for box: it copies")
    cli.toy.events = tuple(StepDone("dump", text, waiting=True) for text in texts)

    assert cli("backup", *there).err == "dump: waiting for box: it starts\ndump: waiting for box: it copies\n"


def test_the_log_of_a_kubernetes_job_has_every_step(
    cli: Any, there: Flags, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("HASTEWARD_SUMMARY", str(tmp_path / "summary"))

    assert re.search("Plan: .*proven complete", cli("backup", *there).err, re.DOTALL)


@pytest.mark.parametrize("flags", [(), ("--quiet",)])
def test_a_failure_names_its_step(cli: Any, there: Flags, flags: Flags) -> None:
    cli.toy.trouble = RunFailed("it broke", hint="hasteward doctor")

    done = cli("backup", *there, *flags)

    assert done.code == 1
    assert "backup stopped at step: dump\nerror: it broke\n  next: hasteward doctor" in done.err


def test_verbose_names_the_code_of_an_error(cli: Any, there: Flags) -> None:
    cli.toy.trouble = RunFailed("it broke")

    assert "error code: run.failed\nerror: it broke" in cli("backup", *there, "--verbose").err


def test_a_quiet_backup_prints_only_problems(cli: Any, there: Flags) -> None:
    warned = cli("backup", *there, "--quiet")
    cli.toy.events = ()
    good = cli("-q", "backup", *there)
    cli.toy.events = (Gap("toy.lacking", "a wheel is missing"),)
    with_gap = cli("backup", *there, "-q")

    assert (warned.code, warned.out, warned.err) == (0, "", WARNING)
    assert (good.code, good.out, good.err) == (0, "", "")
    assert re.search(r"Gap \w+: a wheel is missing", with_gap.out)


def test_quiet_keeps_answers_and_plans_to_confirm(cli: Any, there: Flags) -> None:
    snapshot = cli("backup", *there, "-q", "--output", "json").data["snapshot"]

    assert snapshot[:8] in cli("get", "backups", *there, "-q").out
    assert "step" in {line["type"] for line in cli("backup", *there, "-q", "--output", "jsonl").lines}
    assert "Plan: " in cli("backup", *there, "-q", "--dry-run").out
    assert "replaces:" in cli("restore", *there, "-q").err
    assert "Restored" in cli("restore", *there, "-q", "--yes").out


def test_a_typed_flag_decides_between_quiet_and_verbose(
    cli: Any, there: Flags, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HASTEWARD_QUIET", "1")
    assert cli("backup", *there).out == ""
    assert "proven complete" in cli("backup", *there, "-v").err

    monkeypatch.setenv("HASTEWARD_VERBOSE", "1")
    assert cli("backup", *there, "-q").err == WARNING
    assert "proven complete" in cli("backup", *there, "-q", "-v").err


def test_quiet_can_be_set_in_the_file(cli: Any, there: Flags, tmp_path: Path) -> None:
    file = tmp_path / "config.toml"
    file.write_text("quiet = true\n")

    done = cli("backup", *there, "--config", str(file))

    assert (done.code, done.out) == (0, "")
