"""Which gaps of a backup its restore lacks."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from hasteward import Suggestion
from hasteward.domain.restore.gap_lacks import RestoredPart, accepted_subjects, lacks_of_gap
from hasteward.domain.snapshots.gaps import BackupGap

SINCE = datetime(2026, 3, 1, tzinfo=UTC)
GAP = BackupGap("1", "dump.excluded", "shop", "shop is not readable", SINCE)
RESTORE = Suggestion("restore")


def names(gap: BackupGap, *databases: str) -> list[str]:
    return [lack.name for lack in lacks_of_gap(gap, RestoredPart(databases), RESTORE)]


def test_a_gap_is_lacking_only_where_its_subject_is_restored() -> None:
    assert [names(GAP), names(GAP, "shop"), names(GAP, "blog")] == [["shop"], ["shop"], []]
    assert names(replace(GAP, subject="")) == ["its data"]
    assert names(replace(GAP, torn=("shop.a", "blog.b", "*")), "blog") == ["blog.b", "its data"]


@pytest.mark.parametrize("code", ["backup.shrunk", "backup.forked", "dump.stale", "files.symlink"])
def test_a_backup_that_has_all_that_the_server_had_lacks_nothing_and_excuses_nothing(code: str) -> None:
    gap = replace(GAP, code=code)

    assert (names(gap), accepted_subjects([replace(gap, accepted=True)])) == ([], set())


def test_an_accepted_gap_and_a_mere_doubt_are_not_lacking() -> None:
    accepted = replace(GAP, accepted=True)

    assert (names(accepted), names(replace(GAP, code="dump.behind"))) == ([], [])
    assert accepted_subjects([accepted, replace(GAP, subject="blog")]) == {"shop"}
    assert accepted_subjects([replace(accepted, torn=("shop.a",))]) == set()


def test_the_remedy_restores_the_last_backup_without_the_gap_if_that_has_the_data() -> None:
    gap = replace(GAP, last_without="4f2a9c1e77", last_without_time=SINCE, lost=True)

    (lack,) = lacks_of_gap(gap, RestoredPart(), RESTORE)

    assert (
        lack.remedy == "for the data of 2026-03-01 00:00 UTC instead: hasteward restore --snapshot 4f2a9c1e"
    )
    assert [lack.remedy for lack in lacks_of_gap(replace(gap, lost=False), RestoredPart(), RESTORE)] == [""]
