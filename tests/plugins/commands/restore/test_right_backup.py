"""Known damage and an empty successor, as the commands show them. The records are those of `check`."""

from __future__ import annotations

import shlex
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest
from metric_samples import parse_samples

from hasteward.domain.snapshots import damage
from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags
from hasteward.domain.snapshots.tags import SnapshotType
from hasteward_operator.policies.kinds import REPOSITORIES

STORE = ("--backups-path", "/nowhere/store")


@pytest.fixture
def two(cli: Any, there: tuple[str, ...]) -> list[str]:
    """The ids of two backups, the older one first."""
    ids = [cli("backup", *there, "--output", "json").data["snapshot"] for _ in range(2)]
    listed = cli.repository.listed
    listed[:2] = [replace(one, time=one.time - timedelta(days=1)) for one in listed[:2]]
    return ids


def hurt(cli: Any, *ids: str) -> None:
    (tags,) = damage.record_tags(damage.DAMAGED, map(damage.shorten_id, ids), ["3f"], ())
    named = SnapshotTags("", "", "", SnapshotType.DAMAGE, run="r", **tags)
    cli.repository.listed.append(Snapshot("d" * 64, cli.world.clock().now(), "damage.json", named, "t"))


def test_every_list_knows_the_damage(cli: Any, two: list[str]) -> None:
    hurt(cli, two[1])

    listed = cli("get", "backups", *STORE).out.splitlines()
    assert [(line[:8], line.split()[-2]) for line in listed[1:3]] == [
        (two[1][:8], "damaged"),
        (two[0][:8], "proven"),
    ]
    assert listed[-1].startswith("  next: hasteward check")
    older = cli.repository.listed[1].time.timestamp()
    metrics = cli("get", "backups", *STORE, "--output", "prometheus").out
    values = {sample.name: (sample.labels["repository"], sample.value) for sample in parse_samples(metrics)}
    assert values["hasteward_backup_last_success_timestamp"] == ("fake", older)
    assert ("hasteward_repository_damage_known", {"repository": "fake"}, 1) in parse_samples(metrics)
    assert "1 backup cannot be restored" in cli("get", "repositories", *STORE).out
    assert " damaged " in cli("prune", *STORE, "--dry-run").out


def test_latest_passes_over_a_damaged_backup_and_says_so(
    cli: Any, there: tuple[str, ...], two: list[str]
) -> None:
    hurt(cli, two[1])

    for given, taken in (("latest", two[0]), (two[1], two[1])):
        done = cli("restore", *there, "--yes", "--snapshot", given, "--output", "json")
        assert done.data["snapshot"] == taken
        assert f"a check has found snapshot {two[1][:8]} to be damaged" in done.out


def test_latest_is_none_if_all_are_damaged(cli: Any, there: tuple[str, ...], two: list[str]) -> None:
    hurt(cli, *two)

    done = cli("restore", *there, "--yes")

    assert (done.code, "its cluster has no undamaged snapshot" in done.err) == (22, True)


def test_a_backup_says_that_it_may_share_the_damage(cli: Any, there: tuple[str, ...], two: list[str]) -> None:
    hurt(cli, two[0])

    assert "this snapshot may need the damaged data too" in cli("backup", *there).err


@pytest.mark.parametrize("more", [(), ("--force",)])
def test_restore_stops_at_an_empty_successor_and_both_commands_run_as_printed(
    cli: Any, there: tuple[str, ...], two: list[str], more: tuple[str, ...]
) -> None:
    listed = cli.repository.listed
    listed[1] = replace(listed[1], tags=replace(listed[1].tags, identity="lost=1"))
    listed[3] = replace(listed[3], tags=replace(listed[3].tags, data="none"))

    refused = cli("restore", *there, "--yes", *more)

    assert refused.code == 21
    commands = [line.partition("next: ")[2] for line in refused.err.splitlines() if "next: " in line]
    done = [cli(*shlex.split(one)[1:], "--yes", "--output", "json").data["snapshot"] for one in commands]
    assert done == two
    assert f"the last of the one before is {two[0][:8]}" in cli("get", "backups", *STORE).out


def test_the_same_server_without_data_is_not_called_a_new_one(cli: Any, two: list[str]) -> None:
    listed = cli.repository.listed
    listed[3] = replace(listed[3], tags=replace(listed[3].tags, data="none"))

    assert cli("get", "backups", *STORE).out.splitlines()[-1] == (
        f"note: from {two[1][:8]} on, the backups of box hold no data; the last with data is {two[0][:8]}"
    )


def test_damage_that_the_operator_reports_is_listed(cli: Any) -> None:
    spec = {"restic": {"repository": "/no/such", "passwordSecretRef": {"name": "restic", "namespace": "db"}}}
    for name, problem in (("hurt", "a pack is missing"), ("mended", "")):
        status = {"ready": True, "damage": problem, "lastDamage": "2026-01-02T03:04:05Z"}
        cli.kubernetes.add(REPOSITORIES, {"metadata": {"name": name}, "spec": spec, "status": status})

    listed = cli("get", "repositories", "-A").out.splitlines()

    assert [line.split()[2] for line in listed[1:3]] == ["damaged", "ready"]
