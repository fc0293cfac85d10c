"""A prune keeps what the host of the backups has configured."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from made_snapshots import backup, data, manifest_file

from hasteward.domain.snapshots.listing import entries
from hasteward_commands.prune.saved_retention import current_backups, saved_retentions

TWELVE = {"keep_last": 12}
TWO_PLACES = {"backups_path": "near", "repositories": {"near": {}, "far": {}}}
NO_PERIODS = "keep_daily = 0\nkeep_weekly = 0\nkeep_monthly = 0\n"
BOX = 'clusters.box = {engine = "toy", namespace = "db"}\n'


def saved(file: dict[str, Any], table: str = "box") -> dict[str, Any]:
    repository = "near" if "repositories" in file else ""
    file = {"clusters": {"box": {}, "other": {}}, **file}
    return {"file": file, "table": table, "repository": repository, "cluster": {}}


def counts(configuration: dict[str, Any], kind: str = "backup", **changes: Any) -> list[tuple[int, int]]:
    retentions = saved_retentions(replace(data(1), **changes), configuration, kind)
    return [(retention.policy.last, retention.policy.daily) for retention in retentions]


@pytest.mark.parametrize(
    ("file", "expected"),
    [
        ({}, []),
        (TWELVE, [(12, 0)]),
        ({**TWELVE, "jobs": {"prune": {"keep_daily": 3}}}, [(12, 3)]),
        ({"jobs": {"backup": {}, "tidy": {"command": "prune", **TWELVE}, "prune": {}}}, [(12, 30), (7, 30)]),
        ({"jobs": {"prune": {"clusters": "box"}}}, [(7, 30)]),
        ({"jobs": {"prune": {"clusters": ["other"]}}}, []),
        ({"jobs": {"prune": {"type": "diverged"}}}, []),
        ({"jobs": {"prune": {"type": "all"}}}, [(7, 30)]),
        ({"jobs": {"prune": {"by_policy": True}}}, []),
        ({**TWO_PLACES, "jobs": {"prune": {}}}, [(7, 30)]),
        ({**TWO_PLACES, "jobs": {"prune": {"repositories": ["far"]}}}, []),
    ],
)
def test_only_what_prunes_this_cluster_here_counts(file: dict[str, Any], expected: list[Any]) -> None:
    assert counts(saved(file)) == expected


def test_a_container_may_be_named_by_its_policy() -> None:
    assert counts(saved({"jobs": {"prune": {"clusters": ["gold"]}}}, table="web")) == [(7, 30)]


def test_a_copy_is_kept_by_the_jobs_of_the_other_repositories() -> None:
    jobs = {"prune": {}, "archive": {"command": "prune", "repositories": ["far"], **TWELVE}}

    assert counts(saved({**TWO_PLACES, "jobs": jobs}), copied=True) == [(12, 30)]


def test_a_backup_by_hand_does_not_hide_the_newest_of_a_job() -> None:
    listed = [
        *backup(1, host="old"),
        *backup(2, host="web", schedule_name="backup/box"),
        *backup(3, host="web", schedule_name="backup/box"),
        *backup(4, host="desk"),
        *backup(5, host="desk"),
        *backup(6, host="desk", reason="escrow"),
        data(7, host="web", schedule_name="backup/box"),
    ]

    assert [entry.snapshot.id for entry in current_backups(entries(listed))] == ["day5", "day3"]


def store(cli: Any, host: str, *keep_last: Any) -> None:
    """Add a backup for each value, made by a host whose prune job kept that many."""
    for day, last in enumerate(keep_last, -900):
        snapshot, manifest = backup(day, host=host, schedule_name="backup/box")
        job = {"keep_last": last, "keep_daily": 0, "keep_weekly": 0, "keep_monthly": 0}
        cli.repository.listed += [snapshot, manifest]
        cli.repository.files[manifest.id] = manifest_file(snapshot, saved({"jobs": {"prune": job}}))


def run(cli: Any, folder: Path, file: str, *words: str) -> Any:
    (folder / "config.toml").write_text(f'backups_path = "/nowhere/store"\n{NO_PERIODS}{file}')
    return cli(*words, "--config", str(folder / "config.toml"), "--dry-run", "--output", "json")


@pytest.mark.parametrize(
    ("history", "flags", "kept"),
    [([9] * 10, (), 9), ([9] * 10, ("--keep-last=2",), 2), ([*[20] * 9, 8], (), 8)],
)
def test_by_hand_the_newest_saved_retention_gives_what_is_not_given(
    cli: Any, tmp_path: Path, history: list[int], flags: tuple[str, ...], kept: int
) -> None:
    store(cli, "web", *history)

    assert len(run(cli, tmp_path, "", "prune", *flags).data["kept"]) == kept


@pytest.mark.parametrize(("host", "kept"), [("web", 4), (os.uname().nodename, 2)], ids=["other", "own"])
def test_a_job_lowers_only_the_retention_of_its_own_host(
    cli: Any, tmp_path: Path, host: str, kept: int
) -> None:
    store(cli, host, *[4] * 5)

    done = run(cli, tmp_path, BOX + "jobs.prune = {keep_last = 2}", "run", "prune")

    assert len(done.data["jobs"][0]["answer"]["data"]["kept"]) == kept


def test_a_machine_of_the_same_name_keeps_its_own_retention(cli: Any, tmp_path: Path) -> None:
    for day, last in enumerate([4] * 5 + [1] * 3, -900):
        tags = {"host": os.uname().nodename, "schedule_name": "backup/box", "identity": f"machine={last}"}
        snapshot, manifest = backup(day, **tags)
        job = {"keep_last": last, "keep_daily": 0, "keep_weekly": 0, "keep_monthly": 0}
        cli.repository.listed += [snapshot, manifest]
        cli.repository.files[manifest.id] = manifest_file(snapshot, saved({"jobs": {"prune": job}}))

    done = run(cli, tmp_path, BOX + "keep_last = 1\njobs.prune = {}", "run", "prune")

    assert len(done.data["jobs"][0]["answer"]["data"]["kept"]) == 4 + 1


def test_a_saved_retention_that_cannot_be_read_stops_the_prune(cli: Any, tmp_path: Path) -> None:
    store(cli, "web", 4, "many")

    assert [error["code"] for error in run(cli, tmp_path, "", "prune").envelope["errors"]] == [
        "policy.unread"
    ]
