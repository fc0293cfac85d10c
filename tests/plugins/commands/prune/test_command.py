"""`hasteward prune`: its options, lists and refusals. test_restic.py tests the actual removal."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from made_snapshots import manifest_file

from hasteward.cli.paint import Paint
from hasteward.domain.snapshots.listing import PROOF, Snapshot, SnapshotTags, manifest_path
from hasteward_commands.prune.request import PruneData, PrunedData
from hasteward_commands.prune.text import prune

STORE = ("--backups-path", "/nowhere/store")
ONLY_LAST = ("--keep-daily", "0", "--keep-weekly", "0", "--keep-monthly", "0", "--keep-last")


@pytest.fixture
def days(cli: Any) -> Any:
    """Backups of four days, the newest unproven, and a capture of two members."""
    now = cli.world.clock().now()
    for day, (kind, file) in enumerate(
        [
            ("backup", "dump"),
            ("backup", "dump"),
            ("backup", "dump"),
            ("backup", "dump"),
            ("diverged", "1-dump"),
        ]
    ):
        path = f"db/box/{file}"
        tags = SnapshotTags("toy", "box", "db", kind, run=f"{day}", proof=PROOF)
        beside = SnapshotTags("toy", "box", "db", "manifest", run=f"{day}", proof=PROOF)
        time = now - timedelta(days=day)
        cli.repository.listed.append(Snapshot(f"{day}" * 64, time, path, tags, f"tree {day}"))
        if day:
            cli.repository.files[f"m{day}"] = manifest_file(cli.repository.listed[-1])
            cli.repository.listed.append(Snapshot(f"m{day}", time, manifest_path(path), beside, f"of {day}"))
    return cli


def test_a_dry_run_lists_what_goes_and_what_stays_with_the_reasons(days: Any) -> None:
    said = days("prune", *STORE, "--dry-run", *ONLY_LAST, "2").out.splitlines()

    assert [line.split(maxsplit=8)[3:] for line in said[2:6]] == [
        ["00000000", "backup", "db", "box", "unproven", "keep    last"],
        ["11111111", "backup", "db", "box", "proven", "keep    last, newest proven"],
        ["22222222", "backup", "db", "box", "proven", "keep    last"],
        ["33333333", "backup", "db", "box", "proven", "remove  older than the policy reaches"],
    ]
    assert said[0] == (
        "Policy: --keep-last 2 --keep-daily 0 --keep-weekly 0 --keep-monthly 0 --keep-yearly 0"
        " --min-backups 1"
    )
    assert said[6] == "Dry run: nothing was changed; 1 would be removed, 3 stay."


def test_the_policy_is_printed_with_the_defaults_that_nobody_typed(days: Any) -> None:
    said = days("prune", *STORE, "--dry-run", "--keep-daily", "3", "--keep-within", "2d").out

    assert said.splitlines()[0] == (
        "Policy: --keep-last 7 --keep-daily 3 --keep-weekly 12 --keep-monthly 24 --keep-yearly 0"
        " --keep-within 2d --min-backups 1"
    )


def test_json_has_the_same_lists(days: Any) -> None:
    data = days("prune", *STORE, "--dry-run", *ONLY_LAST, "1", "-t", "all", "--output", "json").data

    assert [one["id"][0] for one in data["removed"]] == ["2", "3"]
    assert [one["id"][0] for one in data["kept"]] == ["0", "1", "4"]
    assert data["removed"][0] == {
        "id": "2" * 64,
        "time": data["removed"][0]["time"],
        "type": "backup",
        "engine": "toy",
        "namespace": "db",
        "cluster": "box",
        "job": "",
        "proven": True,
        "verified": False,
        "reasons": ["older than the policy reaches"],
        "damaged": False,
        "selection": [],
        "rejected": False,
    }


@pytest.mark.parametrize(
    ("options", "stay"),
    [
        (("--keep-last", "1"), "01234"),  # kept by the daily rule
        ((*ONLY_LAST, "0", "--keep-within", "25h"), "0124"),
        ((*ONLY_LAST, "0", "--keep-yearly", "1"), "014"),
        ((*ONLY_LAST, "1", "--min-backups", "3"), "01234"),
        ((*ONLY_LAST, "1", "--type", "diverged"), "4"),
        ((*ONLY_LAST, "1", "--type", "backup"), "01"),
    ],
)
def test_each_option_has_its_effect(days: Any, options: tuple[str, ...], stay: str) -> None:
    kind = () if "--type" in options else ("--type", "all")
    data = days("prune", *STORE, "--dry-run", "--output", "json", *kind, *options).data

    assert "".join(sorted(one["id"][0] for one in data["kept"])) == stay


@pytest.mark.parametrize("differing", ["engine", "namespace", "cluster"])
def test_a_cluster_that_differs_in_one_name_is_left_alone(days: Any, differing: str) -> None:
    for snapshot in list(days.repository.listed):
        tags = replace(snapshot.tags, **{"run": f"other{snapshot.tags.run}", differing: "other"})
        path = snapshot.path.replace("db/box", f"{tags.namespace}/{tags.cluster}")
        days.repository.listed.append(replace(snapshot, id=f"f{snapshot.id[1:]}", path=path, tags=tags))
    named = ("-e", "toy", "-n", "db", "-c", "box")

    data = days("prune", *STORE, *named, "--dry-run", *ONLY_LAST, "1", "--output", "json").data

    assert [snapshot["id"] for snapshot in data["removed"]] == ["2" * 64, "3" * 64]


def test_an_invalid_policy_is_refused_before_the_repository_is_opened(days: Any) -> None:
    for options, code in (
        (("--keep-within", "5x"), "retention.within"),
        ((*ONLY_LAST, "0"), "retention.empty"),
    ):
        done = days("prune", *STORE, "--output", "json", *options)
        assert (done.code, done.envelope["errors"][0]["code"]) == (3, code)
    assert days.secrets == []


def test_a_run_lists_what_it_removed() -> None:
    time = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
    why = ("older than the policy reaches",)
    gone = PrunedData(
        "a" * 64, time, "backup", "toy", "db", "box", "", proven=True, verified=True, reasons=why
    )
    kept = replace(gone, id="b" * 64, reasons=("last",))

    assert list(prune(PruneData("f" * 64, (gone,), (kept,), 3, dry_run=False), Paint())) == [
        "TIME                     ID        TYPE    NAMESPACE  CLUSTER  PROOF             WHY",
        "2026-01-02 03:04:05 UTC  aaaaaaaa  backup  db         box      verified  remove  " + why[0],
        "Pruned: 1 removed, 1 stays",
        "Object locks were extended for 3 files",
    ]
    assert list(prune(PruneData("f" * 64, (), (kept,), 0, dry_run=False), Paint())) == [
        "Pruned: 0 removed, 1 stays"
    ]
