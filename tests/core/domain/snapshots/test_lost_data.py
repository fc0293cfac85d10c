"""The names of lost data, and the restores that are printed for it."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from hasteward.domain.snapshots.gaps import SHRUNK, BackupGap
from hasteward.domain.snapshots.lost_data import LostData

GAP = BackupGap("id", SHRUNK, "", "", datetime(2027, 1, 1, tzinfo=UTC), last_without="good")
FILE = LostData("file", "/srv", "/srv/a [1]", 2048, None, "first")


@pytest.mark.parametrize(
    ("loss", "text", "flags"),
    [
        (LostData("backup", "", "", 1024, 0, "s"), "the backup has shrunk from 1.0 KiB to 0 B", ""),
        (LostData("database", "a b", "", 1, None, "s"), "database a b has gone", " --database 'a b'"),
        (LostData("path", "/srv", "", 9, 1, "s"), "/srv has shrunk from 9 B to 1 B", " --path /srv"),
        (LostData("collection", "a", "c", 1, 0, "s"), "collection c in a is empty", " --database a"),
        (LostData("table", "a", "t", 1, None, "s"), "table t in a has gone", " --database a --table t"),
        (replace(FILE, snapshot="s"), "/srv/a [1] has gone", r" --include-path '/srv/a \[1]'"),
    ],
)
def test_a_loss_in_words_and_its_restore(loss: LostData, text: str, flags: str) -> None:
    assert (loss.text, replace(GAP, losses=(loss,)).restores) == (text, [f"--snapshot s{flags}"])


def test_files_are_restored_together_from_the_backup_that_has_them() -> None:
    losses = [replace(FILE, name=name, snapshot=snapshot) for name, snapshot in ("a1", "b2", "c1")]
    assert replace(GAP, losses=tuple(losses), last_without_paths=("/srv",)).restores == [
        "--snapshot 1 --path /srv --include-path a --include-path c",
        "--snapshot 2 --path /srv --include-path b",
    ]


@pytest.mark.parametrize(
    ("gap", "restores"),
    [
        (GAP, ["--snapshot good"]),
        (replace(GAP, subject="/srv", losses=(replace(FILE, snapshot=""),)), ["--snapshot good --path /srv"]),
        (replace(GAP, losses=(FILE,), more_losses=1), ["--snapshot first --path /srv"]),
        (replace(GAP, last_without=""), []),
        (replace(GAP, code="dump.excluded"), []),
    ],
)
def test_what_is_not_named_is_restored_with_what_contains_it(gap: BackupGap, restores: list[str]) -> None:
    assert gap.restores == restores
