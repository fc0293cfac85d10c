"""``hasteward keep``: its options, answers and refusals. test_restic.py has prunes and copies."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest
from made_snapshots import damage, record

from hasteward.domain.snapshots.listing import SnapshotType, entries
from hasteward_commands.removals import removal_records

JSON = ("--output", "json")


def holds(cli: Any, there: Sequence[str]) -> list[list[dict[str, Any]]]:
    return [backup["holds"] for backup in cli("get", "backups", *there, *JSON).data["backups"]]


def test_a_backup_is_held_listed_and_released(cli: Any, there: Sequence[str]) -> None:
    cli("backup", *there)
    label = "Büro, year end"

    assert "would be held" in cli("keep", *there, "--label", label, "--dry-run").out
    assert holds(cli, there) == [[]]
    assert cli("keep", *there, "--label", label).out.endswith(f': "{label}" until released\n')
    cli("keep", *there, "--label", "deploy", "--until", "2099-06-30 23:59:59 Asia/Tokyo")
    deploy = {"label": "deploy", "until": "2099-06-30T14:59:59Z"}
    assert holds(cli, there) == [[{"label": label, "until": None}, deploy]]
    assert f'"{label}" until released, "deploy" until' in cli("get", "backups", *there).out
    assert 'still held: "deploy"' in cli("keep", *there, "--release", "--label", "Bu\u0308ro, year end").out
    assert "may remove it" in cli("keep", *there, "--release", "--snapshot", "latest").out
    assert "is not held" in cli("keep", *there, "--release", "--snapshot", "latest").out


@pytest.mark.parametrize(
    ("words", "code"),
    [
        ((), "setting.missing"),
        (("--label", "two\nlines"), "setting.invalid"),
        (("--label", "x" * 201), "setting.invalid"),
        (("--label", "x", "--until", "2001-01-01"), "time.invalid"),
        (("--label", "x", "--until", "soon"), "time.invalid"),
        (("--label", "x", "--snapshot", "ffff"), "snapshot.unknown"),
        (("--release",), "setting.missing"),
        (("--release", "--label", " "), "setting.invalid"),
        (("--release", "--label", "x"), "snapshot.none"),
        (("--release", "--label", "x", "--until", "2099-01-01"), "setting.conflict"),
    ],
)
def test_bad_input_changes_nothing(cli: Any, there: Sequence[str], words: Sequence[str], code: str) -> None:
    assert cli("keep", *there, *words, *JSON).envelope["errors"][0]["code"] == code
    assert cli.repository.listed == []


def test_a_label_of_several_backups_releases_none(cli: Any, there: Sequence[str]) -> None:
    for _ in range(2):
        snapshot = cli("backup", *there, *JSON).data["snapshot"]
        cli("keep", *there, "--snapshot", snapshot, "--label", "deploy")

    done = cli("keep", *there, "--release", "--label", "deploy", *JSON)

    assert done.envelope["errors"][0]["code"] == "snapshot.ambiguous"


def test_a_hold_on_a_flawed_backup_says_so(cli: Any, there: Sequence[str]) -> None:
    snapshot = cli("backup", *there, *JSON).data["snapshot"]
    (entry,) = entries(cli.repository.listed)
    cli.repository.listed[:] = [entry.snapshot, damage(snapshot[:12])]

    done = cli("keep", *there, "--snapshot", snapshot, "--label", "all there is")

    assert (done.code, "is damaged and is unproven" in done.err) == (0, True)


@pytest.mark.parametrize(("minutes", "says_held"), [(29, False), (31, True)])
def test_it_does_not_say_held_while_a_prune_may_remove_the_backup(
    cli: Any, there: Sequence[str], minutes: int, says_held: bool
) -> None:
    snapshot = cli("backup", *there, *JSON).data["snapshot"]
    (tags,) = removal_records(cli.repository.listed, {snapshot})
    announced = cli.world.clock().now() - timedelta(minutes=minutes)
    cli.repository.listed.append(replace(record(SnapshotType.REMOVAL, 0), tags=tags, time=announced))

    done = cli("keep", *there, "--label", "late")

    assert (done.code == 0, "Held" in done.out) == (says_held, says_held)
    assert holds(cli, there) == [[{"label": "late", "until": None}]]
