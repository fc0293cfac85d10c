"""A job does not reach other machines' backups because its own clusters have left the file."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest
from job_machine import Machine

from hasteward.app.state import state_folder

BOX = "[clusters.box]\n[jobs.backup]\n"
PRUNE = "[jobs.prune]\n"


@pytest.fixture
def machine(cli: Any, tmp_path: Path) -> Machine:
    made = Machine(cli, tmp_path)
    made.configured(BOX)
    assert made("run").code == 0
    return made


def errors(machine: Machine) -> list[str]:
    (job,) = machine("run", "--dry-run", "-o", "json").data["jobs"]
    return [error["code"] for error in job["answer"]["errors"]]


@pytest.mark.parametrize("job", [PRUNE, '[jobs.copy]\nto = ["/nowhere/far"]\n'])
@pytest.mark.parametrize("absent_state", ["runs", "job-clusters"], ids=["records expired", "release 0.2.0"])
def test_a_job_is_refused_after_the_last_cluster(job: str, absent_state: str, machine: Machine) -> None:
    shutil.rmtree(str(state_folder(absent_state)))
    machine.configured(job)

    assert machine("run").code == 5
    assert errors(machine) == ["job.widened"]


def test_a_job_can_ask_for_all_clusters(machine: Machine) -> None:
    machine.configured(f"{PRUNE}all_clusters = true")
    assert errors(machine) == []

    machine.configured(f"{BOX}all_clusters = true")
    assert machine("run").code == 3


def test_a_file_that_has_never_had_a_cluster_prunes_all(machine: Machine) -> None:
    machine.file = machine.file.with_name("maintenance.toml")
    machine.configured(PRUNE)

    assert errors(machine) == []
