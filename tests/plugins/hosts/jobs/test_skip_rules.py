"""A standby leaves its jobs to the primary, and still notices if nobody does them."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from job_machine import BOTH, Machine

from hasteward import ClusterRef, RunFailed, hookimpl

BOX = "[clusters.box]\n[jobs.backup]\n"


@pytest.fixture
def standby(cli: Any, tmp_path: Path) -> Machine:
    """A machine that skips the cluster `box`."""

    @hookimpl
    def skip_reason(cluster: ClusterRef) -> str | None:
        if cluster.name != "box" or cli.toy.is_down:
            raise RunFailed("the server does not answer")
        return None if cli.toy.is_promoted else "box is a standby"

    cli.toy.is_promoted = cli.toy.is_down = False
    cli.toy.skip_reason = skip_reason
    return Machine(cli, tmp_path)


def skips(machine: Machine) -> list[str]:
    return [job["skipped"] for job in machine("run", "--output", "json").data["jobs"]]


def reasons(machine: Machine) -> list[str]:
    return sorted(reason["code"] for reason in machine("get", "status", "--output", "json").data["reasons"])


def test_a_skipped_job_runs_no_hook_and_waits_for_its_next_time(standby: Machine) -> None:
    standby.configured(f"{BOX}post_hook = {standby.hook('done')}\n[jobs.check]\n")

    assert skips(standby) == ["box is a standby"] * 2
    assert (standby.logged(), standby.due(hours=1)) == ([], [])
    for command in (("get", "jobs"), ("run",), ("run", "backup", "--dry-run")):
        assert "skipped" in standby(*command).out


def test_a_cluster_of_unknown_role_is_backed_up_and_pruned(standby: Machine) -> None:
    standby.configured(f"{BOTH}[jobs.prune]\nkeep_last = 1\n")

    assert skips(standby) == ["box is a standby", "", ""]


def test_status_goes_by_the_repository(standby: Machine) -> None:
    standby.configured(f"{BOX}[jobs.verify]\n[jobs.prune]\nkeep_last = 1\n")
    standby.due()
    assert "backup.missing" in reasons(standby)

    standby("backup", "-c", "box")
    standby("verify", "-c", "box", "--scratch-namespace", "drills")
    assert reasons(standby) == []

    standby.due(days=2)
    assert reasons(standby) == ["backup.late", "verify.late"]


def test_a_promoted_member_makes_up_for_the_backup_that_it_skipped(standby: Machine) -> None:
    standby.configured(f"{BOX}[jobs.check]\n")
    standby.due()
    assert standby("run", "--due", "--output", "json").data["jobs"] == []

    standby.cli.toy.is_promoted = True

    assert standby.due(minutes=15) == ["backup box"]
    assert standby.due(minutes=15) == []


def test_a_standby_that_is_down_between_its_jobs_starts_none(standby: Machine) -> None:
    standby.configured(BOX)
    standby.due()

    standby.cli.toy.is_down = True

    assert standby.due(minutes=15) == []
