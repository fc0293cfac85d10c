"""A verify job drills each series, with real restic."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import pytest
from office import Office

pytestmark = pytest.mark.servers


@pytest.fixture
def office(tmp_path: Path) -> Office:
    return Office(tmp_path)


def verdicts(office: Office) -> list[str | None]:
    """Oldest first."""
    return [backup["verdict"] for backup in reversed(office.data("get", "backups")["backups"])]


def drill(office: Office) -> Any:
    (job,) = office.data("run", "verify")["jobs"]
    return job["answer"]


def two_jobs(office: Office) -> str:
    """A cluster whose directories are named only in its two backup jobs."""
    text = '[clusters.site]\nvia = ""\ndb_type = "files"\n'
    for name in "ab":
        office.directory(name)
        text += f'[jobs.{name}]\ncommand = "backup"\nschedule = "@daily"\npath = ["{office.folder / name}"]\n'
    return text


@pytest.mark.long
def test_an_older_whole_backup_is_tried_only_by_hand_and_that_is_said(office: Office) -> None:
    office.configured(office.directory("site") + '[jobs.backup]\nexclude_path = ["cache"]\n[jobs.verify]\n')
    office("backup", "-c", "site")
    nightly = office.data("run", "backup")["jobs"][0]["answer"]["data"]["snapshot"]

    by_hand = json.loads(office("verify", "-c", "site", "--dry-run", "--output", "json").stdout)
    data = drill(office)["data"]

    assert (data["snapshot"], data["verdict"], data["others"]) == (nightly, "verified", [])
    assert by_hand["data"]["snapshot"] != nightly
    assert f"was not tested; --snapshot {nightly[:8]} tries it" in by_hand["warnings"][-1]["message"]


def test_a_series_that_fails_neither_stops_nor_hides_the_other(office: Office) -> None:
    office.configured(two_jobs(office) + "[jobs.verify]\ntimeout = 600\n")
    office("run", "a")
    packs = list(office.folder.glob("store/data/*/*"))
    office("run", "b")
    for pack in packs:
        pack.unlink()

    answer = drill(office)

    assert not answer["success"]
    assert f"another retention group ({office.folder}/b): snapshot " in answer["errors"][0]["message"]
    assert verdicts(office) == [None, "verified"]


@pytest.mark.long
def test_a_new_backup_job_is_no_failure_and_a_selection_narrows_the_drill(office: Office) -> None:
    office.configured(two_jobs(office) + "[jobs.verify]\n")
    office("run", "a")
    early = drill(office)
    office.configured(two_jobs(office) + f'[jobs.verify]\npath = ["{office.folder}/b"]\n')
    office("run")

    assert (early["success"], early["warnings"][0]["code"]) == (True, "verify.no_backup")
    assert verdicts(office) == ["verified", None, "verified"]


@pytest.mark.long
def test_a_machine_that_only_verifies_follows_the_recorded_schedules(office: Office) -> None:
    office.configured(two_jobs(office))
    office("run")
    office.configured(two_jobs(office) + 'exclude_path = ["cache"]\n')
    office("run", "b")
    office.configured(office.directory("site") + "[jobs.verify]\n")
    office("backup", "-c", "site")

    assert [other["verdict"] for other in drill(office)["data"]["others"]] == ["verified"]
    assert verdicts(office) == ["verified", None, "verified", None]


@pytest.mark.long
def test_the_newest_backup_is_tried_also_if_it_has_a_gap(office: Office) -> None:
    office.configured(office.directory("site") + "[jobs.backup]\n[jobs.verify]\n")
    (large := office.folder / "site" / "large").write_bytes(os.urandom(4_000_000))
    office("run", "backup")
    large.unlink()

    assert [job["answer"]["exitCode"] for job in office.data("run")["jobs"]] == [5, 0]
    assert verdicts(office) == [None, "verified"]
