"""The jobs of a cancelled run wait for their next time, wherever the run was stopped."""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path
from typing import Any

import pytest
from job_machine import BOTH, Machine

from hasteward.app.state import StateFile
from hasteward_commands.backup.after_hook import HookProgram

# A signal handler that raises inside the tracer leaves its lock held.
pytestmark = pytest.mark.no_cover

#: Cancels the only run, and holds it up until it stops.
CANCEL_SCRIPT = """
import signal
from hasteward import Runs

run, *others = Runs().list()
if not others and not run.cancelled_by:
    Runs().cancel(run.id, asked_by="grace")
    signal.pause()
"""
CANCEL = [sys.executable, "-c", CANCEL_SCRIPT]


@pytest.fixture
def machine(cli: Any, tmp_path: Path) -> Machine:
    return Machine(cli, tmp_path)


def exit_codes(machine: Machine) -> list[int | None]:
    return [job["exitCode"] for job in machine("get", "jobs", "--output", "json").data["jobs"]]


def test_no_job_stays_due_after_a_cancellation_just_before_the_first(machine: Machine) -> None:
    machine.configured(BOTH)
    # The hook that a killed backup has left runs after the run's start and before its jobs.
    pending_hook = HookProgram("after_backup", CANCEL, dict(os.environ), seconds=300)
    StateFile("closing", "toy", "db", "box").write(pending_hook)

    assert machine("run", "--due").code == 130
    assert exit_codes(machine) == [130, 130]
    assert machine.due(hours=1) == []
    assert machine.due(days=1) == ["backup box", "backup crate"]


def test_a_job_that_ended_before_the_cancellation_keeps_its_result(machine: Machine) -> None:
    machine.configured(f'{BOTH}[jobs.later]\ncommand = "backup"\npre_hook = {json.dumps(CANCEL)}\n')

    assert machine("run", "--due").code == 130
    assert exit_codes(machine) == [0, 0, 130, 130]
    assert machine.due(hours=1) == []
