"""`latest` is the newest snapshot of this very cluster; names are not identity."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from hasteward.domain.backups.latest_backup import Latest, latest
from hasteward.domain.backups.size_check import usual_size
from hasteward.domain.reading import Known, Reading, Unread
from hasteward.domain.snapshots.identity import (
    Identity,
    IdentityMatch,
    describe,
    from_tag,
    match_identity,
    to_tag,
)
from hasteward.domain.snapshots.listing import PROOF, Snapshot, SnapshotEntry, SnapshotFilter, SnapshotTags

EPOCH = datetime(2026, 1, 1, tzinfo=UTC)
FULL: Reading[bool] = Known(value=True, source="test")
EMPTY: Reading[bool] = Known(value=False, source="test")
SILENT: Reading[bool] = Unread("it does not answer")


def entries(*identities: str, size: int = 1) -> list[SnapshotEntry]:
    """Snapshots of one name, given oldest first and returned newest first, with ``kind=value&...``
    identities.
    """
    found = []
    for number, identity in enumerate(identities):
        tags = SnapshotTags("toy", "pg", "ns", "backup", proof=PROOF, identity=identity)
        moment = EPOCH + timedelta(hours=number)
        found.append(SnapshotEntry(Snapshot(f"{number:064x}", moment, "p", tags, "t", size), proven=True))
    return found[::-1]


def chosen(found: list[SnapshotEntry], mine: str, data: Reading[bool], *, force: bool = False) -> Latest:
    got = latest(found, [SnapshotFilter(type="backup")], Identity(from_tag(mine), data), force=force)
    assert got is not None
    return got


def number(got: Latest) -> int | None:
    return int(got.entry.snapshot.id, 16) if got.entry else None


@pytest.mark.parametrize("data", [FULL, EMPTY, SILENT])
def test_another_clusters_newer_snapshot_is_left_alone(data: Reading[bool]) -> None:
    got = chosen(entries("system=1", "system=1", "system=2"), "system=1", data)

    assert (number(got), got.kin, int(got.newest.snapshot.id, 16)) == (1, IdentityMatch.SAME, 2)


def test_one_identifier_that_agrees_is_enough() -> None:
    """pg_upgrade makes a new system identifier; an object that is created again has a new UID."""
    assert number(chosen(entries("system=1&uid=a", "system=8&uid=z"), "system=2&uid=a", FULL)) == 0
    assert number(chosen(entries("system=1&uid=a", "system=8&uid=z"), "system=1&uid=b", FULL)) == 0


def test_a_copy_of_the_cluster_is_not_the_cluster() -> None:
    """A staging cluster cloned from production's volume has the same system identifier."""
    got = chosen(entries("system=1&uid=prod", "system=1&uid=staging"), "system=1&uid=prod", FULL)

    assert number(got) == 0


def test_a_recreated_cluster_takes_the_newest_snapshot_of_its_name() -> None:
    got = chosen(entries("system=1", "system=2"), "system=3", EMPTY)

    assert (number(got), got.kin) == (1, IdentityMatch.OTHER)


def test_a_cluster_with_data_takes_no_foreign_snapshot_unless_forced() -> None:
    found = entries("system=1", "system=2")

    assert number(chosen(found, "system=3", FULL)) is None
    assert number(chosen(found, "system=3", FULL, force=True)) == 1


def test_a_server_that_does_not_answer_is_not_one_without_data() -> None:
    got = chosen(entries("system=1"), "", SILENT)

    assert got.unsure


def test_old_snapshots_without_identity_go_by_their_name() -> None:
    assert number(chosen(entries("", "", "system=2"), "system=1", FULL)) == 1
    assert number(chosen(entries("", "", "system=2"), "", SILENT)) == 1


def test_a_new_machine_does_not_fall_back_to_old_snapshots_of_the_one_that_it_replaces() -> None:
    assert number(chosen(entries("", "machine=1"), "machine=2", FULL)) is None
    assert number(chosen(entries("", "machine=1"), "machine=2", EMPTY)) == 1
    assert number(chosen(entries("", ""), "machine=2", FULL)) == 1


def test_incomparable_identities_do_not_match() -> None:
    assert match_identity({"a": "1"}, {"b": "1"}) is IdentityMatch.UNKNOWN
    assert match_identity({}, {}) is IdentityMatch.UNKNOWN


def test_a_tag_holds_whatever_an_engine_answers() -> None:
    odd = {"a=b": "1,2&3", "uid": "ü %"}

    assert from_tag(to_tag(odd)) == odd
    assert "," not in to_tag(odd)


def test_the_usual_size_comes_from_the_same_cluster() -> None:
    found = entries("system=1", size=9_000) + entries("system=2", size=10)
    wanted = SnapshotFilter(type="backup")

    assert usual_size(found, wanted, "new", {"system": "2"}) == 10
    assert usual_size(found, wanted, "new", {"system": "1"}) == 9_000


def test_where_there_is_no_snapshot_there_is_no_latest() -> None:
    assert (
        latest([], [SnapshotFilter(type="backup")], Identity(from_tag("system=1"), FULL), force=True) is None
    )


@pytest.mark.parametrize(
    ("stored", "data", "taken", "kin", "unsure"),
    [
        (("system=2",), EMPTY, 0, IdentityMatch.OTHER, False),
        (("system=2",), SILENT, 0, IdentityMatch.OTHER, True),
        (("system=2",), FULL, None, IdentityMatch.OTHER, False),
        (("", "system=2"), FULL, 0, IdentityMatch.UNKNOWN, False),
        (("uid=a", "system=2"), FULL, 0, IdentityMatch.UNKNOWN, False),
        (("system=1&uid=z", "system=2"), FULL, 0, IdentityMatch.SAME, False),
    ],
)
def test_the_answer_says_whose_the_snapshot_is_and_which_is_the_newest_of_all(
    stored: tuple[str, ...], data: Reading[bool], taken: int | None, kin: IdentityMatch, unsure: bool
) -> None:
    found = entries(*stored)

    got = chosen(found, "system=1", data)

    assert (number(got), got.kin, got.newest, got.unsure) == (taken, kin, found[0], unsure)


def test_a_restored_cluster_takes_the_snapshots_of_its_origin_and_says_that_they_are_anothers() -> None:
    found, wanted = entries("system=1", "system=2"), [SnapshotFilter(type="backup")]

    got = latest(found, wanted, Identity({"system": "3"}, FULL), force=False, origins=[{"system": "1"}])

    assert got == Latest(found[1], IdentityMatch.OTHER, found[0])


@pytest.mark.parametrize(
    ("other", "kin"),
    [
        ("a=1&b=2&c=9", IdentityMatch.SAME),
        ("a=1&b=9", IdentityMatch.CHANGED),
        ("a=9&b=9", IdentityMatch.OTHER),
    ],
)
def test_identities_are_compared_by_the_identifiers_that_both_have(other: str, kin: IdentityMatch) -> None:
    assert match_identity({"a": "1", "b": "2", "d": "4"}, from_tag(other)) is kin


def test_identifiers_are_said_in_words_and_in_one_order() -> None:
    assert describe({"uid": "a-b", "system-identifier": "7"}) == "system identifier 7, uid a-b"
