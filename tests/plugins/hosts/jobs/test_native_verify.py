"""A job's native verify never counts as a verify of the dumps, nor the reverse."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from job_machine import COMMON_SETTINGS, Machine

from hasteward.domain.reading import Known

DUMPS = '[clusters.box]\n[jobs.backup]\nmethod = "dump"\n[jobs.verify]\nscratch_namespace = "drills"\n'
NATIVE = 'verify_method = "native"\n'
ARCHIVE = f'[jobs.archive]\ncommand = "verify"\n{NATIVE}'
REPOSITORIES = (
    '[repositories.a]\nbackups_path = "/nowhere/a"\n[repositories.b]\nbackups_path = "/nowhere/b"\n'
)


@pytest.fixture
def machine(cli: Any, tmp_path: Path) -> Machine:
    return Machine(cli, tmp_path)


def reasons(machine: Machine) -> list[tuple[str, str]]:
    return [
        (row["about"], row["code"]) for row in machine("get", "status", "--output", "json").data["reasons"]
    ]


@pytest.mark.parametrize("more", ["", 'repositories = "a"\n' + REPOSITORIES])
@pytest.mark.parametrize(("ran", "missing"), [("verify", "native-verify"), ("archive", "verify")])
def test_each_is_missing_until_it_has_run(machine: Machine, ran: str, missing: str, more: str) -> None:
    machine.configured(DUMPS + ARCHIVE + more)

    machine("run", "backup", ran)

    assert reasons(machine) == [(missing, f"{missing}.missing")]
    assert ("(native)" in machine("get", "status").out) == (ran == "archive")


def test_it_needs_attention_when_it_is_late_or_has_failed(machine: Machine) -> None:
    machine.configured(DUMPS + ARCHIVE + 'schedule = "@hourly"\n')
    machine("run")
    assert reasons(machine) == []

    machine.clock.sleep(3 * 3600)
    assert reasons(machine) == [("native-verify", "native-verify.late")]
    machine.cli.toy.log = {}
    machine("run")
    assert reasons(machine) == [("native-verify", "recovery.window")]


def test_a_job_that_changes_its_method_is_due_again(machine: Machine) -> None:
    text = REPOSITORIES + DUMPS + 'repositories = "a"\n'
    machine.configured(text)
    machine("run")

    machine.configured(text + NATIVE)

    assert machine.due() == ["verify box"]


@pytest.mark.parametrize(("tables", "used"), [("", ""), (REPOSITORIES, "a")])
def test_it_runs_once_with_no_repository_or_several(machine: Machine, tables: str, used: str) -> None:
    machine.file.write_text(
        COMMON_SETTINGS.replace("backups_path", "#") + tables + "[clusters.box]\n" + ARCHIVE
    )

    jobs = machine("run", "--output", "json").data["jobs"]

    assert [(job["repository"], job["answer"]["success"]) for job in jobs] == [(used, True)]


def test_the_method_of_the_backups_does_not_change_a_verify(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HASTEWARD_BACKUP_METHOD", "native")
    machine.configured('method = "native"\n' + DUMPS)

    backup, drill = (job["answer"]["data"] for job in machine("run", "--output", "json").data["jobs"])

    assert (drill["snapshot"], drill["verdict"]) == (backup["snapshot"], "verified")


def test_a_failure_by_hand_is_remembered_also_without_an_object(machine: Machine) -> None:
    toy, verify = machine.cli.toy, ("verify", "-c", "box", "--method", "native")
    machine.configured("[clusters.box]\n")
    toy.clusters = Known((), "the test")
    log, toy.log = toy.log, {}

    machine(*verify)
    assert reasons(machine) == [("native-verify", "recovery.window")]
    toy.log = log
    machine(*verify)
    assert reasons(machine) == []
