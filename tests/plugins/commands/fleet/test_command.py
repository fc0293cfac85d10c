"""`get status --fleet` and `retire`, with the toy engine and a repository in memory at each location."""

from __future__ import annotations

import os
import shlex
from collections import defaultdict
from dataclasses import replace
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families
from toy_cli import Cli, Done

from hasteward import __version__
from hasteward.app.front import RepositoryRequest
from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward.ports.storage import Secret
from hasteward.testing import FakeRepository, VirtualClock

DAY = 86400
TABLES = """
[repositories.near]
backups_path = "rest:http://127.0.0.1:1/near"
restic_password_command = "echo password-of-near"
[repositories.far]
backups_path = "rest:http://127.0.0.1:1/far"
restic_password_command = "echo password-of-far"
"""
BOX = ("-e", "toy", "-n", "db", "-c", "box")
NIGHTLY = ("--schedule", "0 3 * * *")


class Workstation(Cli):
    def __init__(self, capture: pytest.CaptureFixture[str], file: Path) -> None:
        super().__init__(capture)
        self.file, self.time = file, VirtualClock()
        self.clock = lambda: self.time
        self.stores: dict[str, FakeRepository] = defaultdict(FakeRepository)

    def _repository(self, request: RepositoryRequest, secret: Secret) -> FakeRepository:
        name = request.location.rpartition("/")[2]
        assert secret.value == f"password-of-{name}"
        self.asked.append(request)
        return self.stores[name]

    def back_up(self, repository: str, *more: str) -> None:
        done = self("backup", *BOX, "--backups-path", repository, *more)
        assert done.code == 0, done.err

    def fleet(self, *more: str) -> Done:
        return self("get", "status", "--fleet", *more)

    def states(self, *more: str) -> tuple[int, list[tuple[str, str, str]]]:
        done = self.fleet("--output", "json", *more)
        found = done.data["fleet"]["clusters"]
        return done.code, [(one["cluster"]["name"], one["repository"], one["state"]) for one in found]


@pytest.fixture
def desk(
    capsys: pytest.CaptureFixture[str],
    clean_environment: None,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> Workstation:
    made = Workstation(capsys, tmp_path / "config.toml")
    made.file.write_text(TABLES)
    monkeypatch.setenv("HASTEWARD_CONFIG", str(made.file))
    monkeypatch.setenv("TZ", "UTC")
    made.back_up("near", *NIGHTLY)
    made.back_up("far", *NIGHTLY)
    return made


def test_a_cluster_is_shown_with_what_its_backups_record(desk: Workstation) -> None:
    desk.time.sleep(DAY)
    desk.back_up("near", *NIGHTLY)
    assert desk("verify", *BOX, "--backups-path", "near", "--scratch-namespace", "drills").code == 0
    listed = desk.stores["near"].listed
    newest = [one for one in listed if one.tags.type == "backup"][-1]
    listed[1] = replace(listed[1], size=(newest.size or 0) // 2)

    done = desk.fleet("--backups-path", "near", "--output", "json")

    (shown,) = done.data["fleet"]["clusters"]
    time = f"{newest.time:%Y-%m-%dT%H:%M:%SZ}"
    assert done.code == 0
    assert shown | {"trend": round(shown["trend"], 2), "days": [one["state"] for one in shown["days"]]} == {
        "copied": False,
        "cluster": {"engine": "toy", "namespace": "db", "name": "box"},
        "repository": "near",
        "table": "",
        "state": "on-time",
        "reason": "",
        "schedule": "0 3 * * *",
        "due": "2026-01-04T03:00:00Z",
        "lastProven": time,
        "lastVerified": time,
        "lastTested": "2026-01-03T03:04:05Z",
        "lastVerdict": "verified",
        "host": os.uname().nodename,
        "version": __version__,
        "size": newest.size,
        "trend": 1,
        "backups": 2,
        "keptAfterLoss": 0,
        "logsUntil": None,
        "days": [*["none"] * 28, "proven", "verified"],
    }


def test_a_late_cluster_comes_first_and_the_suggested_command_retires_it(desk: Workstation) -> None:
    desk.time.sleep(2 * DAY)
    desk.back_up("near", *NIGHTLY)
    assert desk.states() == (20, [("box", "far", "late"), ("box", "near", "on-time")])

    lines = desk.fleet().out.splitlines()
    suggested = shlex.split(lines[-1].removeprefix("  next: hasteward"))
    assert lines[1].endswith("a backup was due at 2026-01-03 03:00 UTC")
    assert lines[3] == "1 cluster, 2 of 2 repositories read: 1 late"
    assert (desk(*suggested, "--dry-run").code, desk.states()[0]) == (0, 20)
    assert desk(*suggested).out.startswith("db/box is retired")
    assert desk(*suggested).out == "Nothing of db/box is left to retire.\n"
    assert desk.states() == (0, [("box", "near", "on-time"), ("box", "far", "retired")])
    assert len(desk("get", "backups", "--backups-path", "far", "--output", "json").data["backups"]) == 1

    desk.back_up("far", *NIGHTLY)
    assert desk.states() == (0, [("box", "near", "on-time"), ("box", "far", "on-time")])


def test_only_the_late_series_of_a_cluster_is_retired(desk: Workstation) -> None:
    listed = desk.stores["near"].listed
    listed[:] = [replace(one, tags=replace(one.tags, selection="old", schedule_name="old")) for one in listed]
    desk.time.sleep(2 * DAY)
    desk.back_up("near", *NIGHTLY)
    assert desk.fleet("--backups-path", "near").out.splitlines()[1].endswith("03:00 UTC (old)")

    assert desk("retire", "-c", "box", "--backups-path", "near", "--late").out.startswith("db/box (old) is")

    assert desk.states("--backups-path", "near") == (0, [("box", "near", "on-time")])


def test_retire_needs_exactly_one_cluster(desk: Workstation) -> None:
    listed = desk.stores["near"].listed
    listed += [replace(one, tags=replace(one.tags, namespace="other")) for one in listed]

    errors = [desk("retire", "-c", name, "--backups-path", "near") for name in ("box", "bix")]

    assert [(one.code, one.err.splitlines()[0]) for one in errors] == [
        (3, "error: several clusters have this name: toy/db/box, toy/other/box"),
        (3, "error: the repository holds no backup of bix; it has backups of toy/db/box, toy/other/box"),
    ]
    assert len(listed) == 4


def test_a_repository_that_is_away_is_one_line(desk: Workstation) -> None:
    desk.stores["far"].exists = False
    desk.stores["far"].listed.clear()

    done = desk.fleet()

    assert (done.code, done.out.splitlines()[2:]) == (
        5,
        ["unread repository far: there is no repository", "1 cluster, 1 of 2 repositories read: 1 on-time"],
    )
    assert desk.fleet("--backups-path", "far").code == 4
    assert desk.asked[-1].stall_seconds == 20


def test_an_empty_or_damaged_repository_is_unhealthy(desk: Workstation) -> None:
    desk.stores["far"].listed.clear()
    listed = desk.stores["near"].listed
    tags = SnapshotTags("", "", "", "check-damage", run="r", verdict="damaged", subject=listed[1].id[:12])
    listed.append(replace(listed[1], id="d" * 64, tags=tags))

    assert [desk.fleet("--backups-path", name).code for name in ("near", "far")] == [20, 20]
    assert desk.states() == (20, [("box", "near", "damaged")])
    assert desk.fleet().out.splitlines()[2:5] == [
        "damaged repository near: a check has found damage on 2026-01-02; 1 backup cannot be restored",
        "  next: hasteward check --backups-path near",
        "empty repository far: no backup has arrived",
    ]


@pytest.mark.parametrize(
    ("jobs", "missing"),
    [
        ("", True),
        ("[jobs.backup]", True),
        ('[jobs.backup]\nclusters = ["shop"]', True),
        ('[jobs.backup]\nclusters = "other"', False),
        ('[jobs.night]\ncommand = "backup"\nmethod = "native"', False),
    ],
)
def test_a_configured_cluster_without_a_backup_is_missing(
    desk: Workstation, jobs: str, missing: bool
) -> None:
    desk.file.write_text(f'{TABLES}[clusters.shop]\nengine = "toy"\nnamespace = "db"\n{jobs}')

    code, states = desk.states()

    assert (code, ("shop", "", "missing") in states) == (20 if missing else 0, missing)
    assert desk.states("-n", "other") == (0, [])
    desk.stores["far"] = FakeRepository(exists=False)
    assert (("shop", "", "unknown") in desk.states()[1]) == missing


def test_the_metrics_keep_odd_names_as_text(desk: Workstation) -> None:
    listed = desk.stores["near"].listed
    listed[:] = [replace(one, tags=replace(one.tags, host="a%22%0A%2Cb")) for one in listed]

    families = text_string_to_metric_families(desk.fleet("--output", "prometheus").out)

    near = {one.name: one for each in families for one in each.samples if one.labels["repository"] == "near"}
    assert near["hasteward_fleet_cluster_state"].labels["state"] == "on-time"
    assert near["hasteward_fleet_cluster_info"].labels["host"] == 'a"\n,b'
    assert near["hasteward_fleet_last_proven_timestamp"].value == listed[1].time.timestamp()
    assert "hasteward_fleet_last_verified_timestamp" not in near


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (("get", "status", "--fleet", "--max-age", "1w"), "--max-age: '1w' is not a duration"),
        (("get", "status", "--fleet", "--config", os.devnull), "no repository is configured"),
        (("backup", *BOX, "--backups-path", "near", "--schedule", "H 2 * * *"), "does not say when"),
        (("backup", *BOX, "--backups-path", "near", "--schedule", "nightly"), "is not a schedule"),
    ],
)
def test_bad_input_is_named(desk: Workstation, words: tuple[str, ...], error: str) -> None:
    done = desk(*words)

    assert (done.code, error in done.err) == (3, True), done.err
