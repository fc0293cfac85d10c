"""Each cluster by its own retention: with `--by-policy`, and for the rules that are not given by hand."""

from __future__ import annotations

import threading
from collections import Counter
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from nightly_site import Site

from hasteward import ClusterRef, FoundCluster, Known, Unread
from hasteward.domain.snapshots.listing import PROOF, Snapshot, SnapshotTags
from hasteward.ports.discovery import ClusterObject
from hasteward.ports.kubernetes import Resource
from hasteward_operator.policies.kinds import POLICIES
from hasteward_operator.policies.rules import PREFIX

BOXES = Resource("toys.example.com", "v1", "boxes")
NOTHING_ELSE = {"keepDaily": 0, "keepWeekly": 0, "keepMonthly": 0}


def found(name: str, **annotations: str) -> FoundCluster:
    said = {PREFIX + key.replace("_", "-"): value for key, value in annotations.items()}
    return FoundCluster(ClusterRef("toy", "db", name), ClusterObject(BOXES, "db", name, annotations=said))


@pytest.fixture
def store(cli: Any) -> Any:
    """Four daily backups of each of these clusters; two policies keep one and three."""
    now = cli.world.clock().now()
    for name, last in (("one", 1), ("three", 3)):
        spec = {"retention": {"keepLast": last, **NOTHING_ELSE}}
        cli.kubernetes.add(POLICIES, {"metadata": {"name": name}, "spec": spec})
    clusters = {
        "few": {"policy": "one"},
        "more": {"policy": "three"},
        "own": {"policy": "one", "retention_keep_last": "2"},
        "free": {},
        "off": {"policy": "one", "suspend": "true"},
        "lost": {"policy": "gone"},
    }
    cli.toy.clusters = Known(tuple(found(name, **said) for name, said in clusters.items()), "the shelf")
    for name in (*clusters, "deleted"):
        for day in range(4):
            tags = SnapshotTags("toy", name, "db", "backup", run=f"{name}{day}", proof=PROOF)
            path = f"db/{name}/dump"
            one = Snapshot(f"{name}-{day}", now - timedelta(days=day), path, tags, f"tree {name}{day}")
            cli.repository.listed.append(one)
    return cli


def prune(cli: Any, *more: str) -> Any:
    return cli("prune", "--backups-path", "/nowhere/store", "--by-policy", *more)


def test_each_cluster_keeps_what_its_policy_and_its_annotations_say(store: Any) -> None:
    done = prune(store, "--dry-run", "-o", "json")

    kept: dict[str, int] = {}
    for one in done.data["kept"]:
        kept[one["cluster"]] = kept.get(one["cluster"], 0) + 1
    assert kept == {"few": 1, "more": 3, "own": 2}
    assert len(done.data["removed"]) == 3 + 1 + 2
    assert done.data["leftAlone"] == [f"toy/db/{name}" for name in ("deleted", "free", "lost", "off")]
    assert any("is not an existing BackupPolicy" in one["message"] for one in done.envelope["warnings"])


def test_the_plan_has_a_line_for_each_and_needs_no_yes(store: Any) -> None:
    steps = [
        step["text"]
        for line in prune(store, "--dry-run", "--output", "jsonl").lines
        if line["type"] == "plan"
        for step in line["plan"]["steps"]
    ]

    assert steps == [
        "toy/db/few: remove 3 snapshots, keep 1",
        "toy/db/more: remove 1 snapshot, keep 3",
        "toy/db/own: remove 2 snapshots, keep 2",
        "delete the data that no snapshot needs any more",
    ]


def test_a_cluster_that_cannot_be_read_is_left_alone(store: Any) -> None:
    store.toy.clusters = Unread("a time-out")

    done = prune(store)

    assert done.code == 4
    assert "no cluster and its policy could be read: a time-out" in done.err


def test_a_cluster_without_a_policy_is_refused_by_name(store: Any) -> None:
    done = prune(store, "-n", "db", "-c", "free")

    assert (done.code, "no policy applies to toy/db/free" in done.err) == (3, True)


def test_a_keep_option_beside_it_is_an_error(store: Any) -> None:
    done = prune(store, "--keep-last", "3")

    assert (done.code, "--by-policy and --keep-last exclude each other" in done.err) == (3, True)


@pytest.fixture
def config(tmp_path: Path) -> Path:
    """The top of the file keeps one backup; the jobs keep more."""
    (tmp_path / "config.toml").write_text("""
        keep_last = 1
        keep_daily = 0
        keep_weekly = 0
        keep_monthly = 0
        backups_path = "near"
        repositories.near.backups_path = "/nowhere/store"
        repositories.far.backups_path = "/nowhere/far"
        clusters.free = {engine = "toy", namespace = "db"}
        jobs.prune = {keep_last = 2}
        jobs.recent = {command = "prune", keep_within = "3d"}
        jobs.archive = {command = "prune", keep_last = 4, repositories = ["far"]}
        jobs.captures = {command = "prune", keep_last = 4, type = "diverged"}
    """)
    return tmp_path / "config.toml"


def by_hand(cli: Any, config: Path, *more: str) -> Any:
    return cli("prune", "--config", str(config), "--dry-run", "--output", "json", *more)


def test_by_hand_each_cluster_keeps_what_its_jobs_and_its_policy_keep(store: Any, config: Path) -> None:
    data = by_hand(store, config).data

    kept = Counter(snapshot["cluster"] for snapshot in data["kept"])
    assert kept == {"free": 3, "more": 3, "own": 2, "few": 1, "off": 1, "lost": 4, "deleted": 1}
    assert {policy["cluster"]: policy["takenFrom"] for policy in data["policies"] if policy["takenFrom"]} == {
        "toy/db/free": ["job prune", "job recent"],
        "toy/db/lost": ["an unknown BackupPolicy"],
        "toy/db/more": ["BackupPolicy three"],
        "toy/db/own": ["BackupPolicy one"],
    }


@pytest.mark.parametrize(
    ("more", "kept"),
    [
        ((), 3),
        (("--backups-path", "far"), 4),
        (("--backups-path", "/nowhere/far/"), 4),
        (("--backups-path", "/nowhere/else"), 1),
        (("--keep-within", "1h"), 2),
        (("--keep-within", "1h", "--keep-last", "1"), 1),
    ],
)
def test_by_hand_the_jobs_of_the_repository_give_what_is_not_given(
    store: Any, config: Path, more: tuple[str, ...], kept: int
) -> None:
    assert len(by_hand(store, config, "-c", "free", *more).data["kept"]) == kept


def test_a_job_keeps_what_another_job_keeps(store: Any, config: Path) -> None:
    done = store("run", "prune", "--config", str(config), "--dry-run", "--output", "json")

    assert (len(done.data["jobs"][0]["answer"]["data"]["kept"]), store.connected) == (3, 0)


def test_by_hand_a_silent_kubernetes_is_a_warning(store: Any, config: Path) -> None:
    ended = threading.Event()
    store.kubernetes.on_call = lambda _: ended.wait()

    done = by_hand(store, config, "-c", "free", "--stall-timeout", "1")
    ended.set()

    assert (done.code, len(done.data["kept"])) == (0, 3)
    assert [warning["code"] for warning in done.envelope["warnings"]] == ["policy.unread"]


@pytest.mark.parametrize(
    ("days", "flags", "is_kept"),
    [
        (30, ["--by-policy"], False),
        (60, ["--by-policy"], True),
        (60, ["--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0"], True),
        (
            60,
            ["--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0", "--keep-after-loss=5"],
            False,
        ),
    ],
)
def test_the_policy_sets_the_period_after_a_loss(
    cli: Any, days: int, flags: list[str], is_kept: bool
) -> None:
    spec = {"retention": {"keepLast": 1, "keepAfterLoss": days, **NOTHING_ELSE}}
    cli.kubernetes.add(POLICIES, {"metadata": {"name": "one"}, "spec": spec})
    cli.toy.clusters = Known((found("box", policy="one"),), "the shelf")
    site = Site()
    good = site.night()
    del site.databases["logs"]
    site.night()
    cli.repository.listed += site.store.listed
    cli.repository.files |= site.store.files
    site.world.clock.sleep(45 * 86400)
    cli.clock = lambda: site.world.clock

    done = cli("prune", "--backups-path", "/nowhere/store", *flags, "--dry-run", "-o", "json")

    assert (good.snapshot in [backup["id"] for backup in done.data["kept"]]) is is_kept
