"""A scheduled restore test that takes long holds up no backup, and ends before it is due again."""

from __future__ import annotations

import shutil
from datetime import UTC, datetime
from pathlib import Path

import pytest
from office import Office, until

from hasteward_hosts.jobs.results import Limits
from hasteward_monitoring.scheduling.schedule import Schedule


def office_with_slow_test(folder: Path, *, backups: int) -> Office:
    """Return a machine on which a restore waits until that many backups have been logged."""
    office = Office(folder)
    has_backups = f"[ $(grep -c saved {office.log}) -ge {backups} ]"
    wait = f"echo restoring >>{office.log}; until {has_backups}; do sleep 0.1; done"
    restic = folder / "bin" / "restic"
    restic.parent.mkdir()
    restic.write_text(
        f'#!/bin/sh\ncase " $* " in *" restore "*) {wait} ;; esac\nexec {shutil.which("restic")} "$@"\n'
    )
    restic.chmod(0o755)
    office.environment["PATH"] = f"{restic.parent}:{office.environment['PATH']}"
    return office


@pytest.mark.servers
def test_a_backup_that_falls_due_is_made_during_the_test(tmp_path: Path) -> None:
    office = office_with_slow_test(tmp_path, backups=2)
    # Without its history, the backup job is due again.
    forget = f"[ $(grep -c saved {office.log}) != 1 ] || rm {tmp_path}/state/hasteward/jobs/*"
    jobs = f"[jobs.verify]\n[jobs.backup]\npost_hook = {office.hook('saved', forget)}\n"
    office.configured(office.directory("site") + jobs)

    done = office("run", "--due", "--quiet")

    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    runs = office.data("get", "runs")["runs"]
    assert ([run["exitCode"] for run in runs], office.logged().count("saved")) == ([0, 0], 2)


@pytest.mark.servers
def test_the_timer_makes_a_backup_during_a_test_that_something_else_has_started(tmp_path: Path) -> None:
    office = office_with_slow_test(tmp_path, backups=1)
    jobs = f"[jobs.backup]\npost_hook = {office.hook('saved')}\n[jobs.verify]\n[jobs.prune]\n"
    office.configured(office.directory("site") + jobs)
    office("backup", "-c", "site")

    with office.start("run", "verify", "--quiet") as test:
        until(office.logged, test)
        started = [job["name"] for job in office.data("run", "--due")["jobs"]]
        office.log.write_text("saved")

    assert (started, test.returncode) == (["backup"], 0)


@pytest.mark.long
@pytest.mark.servers
@pytest.mark.timeout(400)
def test_a_test_that_is_due_again_is_stopped_and_reported(tmp_path: Path) -> None:
    office = office_with_slow_test(tmp_path, backups=9)
    office.configured(office.directory("site") + '[jobs.backup]\n[jobs.verify]\nschedule = "* * * * *"\n')

    _backup, test = office.data("run", "--due")["jobs"]

    assert [error["code"] for error in test["answer"]["errors"]] == ["job.timeout"]
    assert [backup["verdict"] for backup in office.data("get", "backups")["backups"]] == [None]
    status = office("get", "status")
    assert status.returncode != 0
    assert "stopped without a verdict" in " ".join(status.stdout.split())


@pytest.mark.parametrize(
    ("start", "backup", "end", "reason"),
    [
        ("01T04:40", None, "02T04:30", "it is due again"),
        ("02T04:25", None, "03T04:30", "it is due again"),
        ("01T04:40", "30 4 * * *", "02T04:30", "it is due again"),
        ("01T04:40", "0 * * * *", "01T05:00", "a backup is due"),
    ],
)
def test_the_deadline_is_the_next_test_or_a_backup_that_shares_its_hooks(
    start: str, backup: str | None, end: str, reason: str
) -> None:
    def at(day_and_time: str) -> datetime:
        return datetime.fromisoformat(f"2026-03-{day_and_time}").replace(tzinfo=UTC)

    backups = (Schedule.parse(backup),) if backup else ()
    deadline = Limits(schedule=Schedule.parse("30 4 * * *"), backups=backups).deadline(at(start))

    assert deadline is not None
    assert (deadline.time, deadline.reason) == (at(end), reason)
