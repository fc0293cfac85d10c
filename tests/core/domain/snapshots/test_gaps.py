"""How a gap is identified, stored in a tag, and read back."""

from __future__ import annotations

import base64
from dataclasses import replace

import pytest
from made_snapshots import acceptance, at, backup, data, gap, record, with_manifest

from hasteward.domain.events import Gap
from hasteward.domain.snapshots.gaps import (
    BackupGap,
    StoredGap,
    accepted_ids,
    gaps_tag,
    incomplete_gap,
    new_gap,
    stored_gaps,
    truncate_text,
)
from hasteward.domain.snapshots.listing import SnapshotType, entries

EVENT = Gap(
    "dump.rights", "orders cannot\nbe read", "shop.orders", database="shop", hint="GRANT a;\nGRANT b;"
)
TAGS = data(2, job="nightly", selection="database:shop").tags
#: Acceptances name the id and later backups compare the key, so neither may change between releases.
STORED = StoredGap(
    id="08c6647d",
    key="805f972407bbd175",
    code="dump.rights",
    text="orders cannot be read",
    since=int(at(2).timestamp()),
    subject="shop.orders",
    database="shop",
    hint="GRANT a;\nGRANT b;",
)


def test_a_new_gap_names_the_last_good_backup_if_there_is_one() -> None:
    assert new_gap(EVENT, TAGS, at(2)) == STORED
    assert new_gap(EVENT, TAGS, at(2), data(1)) == replace(
        STORED, good_run="day1", good_time=int(at(1).timestamp())
    )


def test_a_gap_without_a_code_gets_the_general_code() -> None:
    assert new_gap(replace(EVENT, code=""), TAGS, at(2)).code == "backup.gap"


@pytest.mark.parametrize("hint", ["rm /" + "x" * 600, "rm a\tb"], ids=["too long", "not printable"])
def test_a_command_that_cannot_be_stored_exactly_is_left_out(hint: str) -> None:
    assert new_gap(replace(EVENT, hint=hint), TAGS, at(2)).hint == ""


@pytest.mark.parametrize(
    ("text", "expected"),
    [("abcdef", "abcdef"), ("abcdefg", "abcdef…"), ("abcdeé", "abcde…"), ("é\x1b", "é\\x1b")],
)
def test_a_text_is_escaped_and_cut_between_characters(text: str, expected: str) -> None:
    assert truncate_text(text, 6) == expected


def test_a_gap_is_shown_with_its_acceptance_and_its_last_good_backup() -> None:
    lost = replace(STORED, lost=True)
    expected = BackupGap(STORED.id, "dump.rights", "shop.orders", STORED.text, at(2), STORED.hint, lost=True)

    assert lost.shown({"other"}, None) == expected
    assert lost.shown({STORED.id}, data(1)) == replace(
        expected, accepted=True, last_without="day1", last_without_time=at(1)
    )


@pytest.mark.parametrize("gaps", [(), (STORED, gap("wiki"))])
def test_gaps_are_read_back_from_their_tag(gaps: tuple[StoredGap, ...]) -> None:
    _, manifest = backup(2, *gaps)

    assert stored_gaps(manifest) == gaps


def test_a_tag_wastes_no_bytes_because_it_must_fit_into_one_argument() -> None:
    assert gaps_tag([]) == "none"
    assert (
        base64.b64decode(gaps_tag([StoredGap("a", "b", "é")])).decode() == '[{"id":"a","key":"b","code":"é"}]'
    )


def test_an_unreadable_tag_is_a_gap_itself() -> None:
    (unreadable,) = stored_gaps(data(2, gaps="garbage"))

    assert unreadable.code == "backup.not_compared"
    assert unreadable.text == "the record of the backup's gaps cannot be read"


def test_an_incomplete_database_in_a_backup_of_an_earlier_release_is_a_gap() -> None:
    listed = [*with_manifest(data(1), None), *with_manifest(data(2, incomplete="shop"), None)]

    (incomplete,) = entries(listed)[0].gaps

    assert (incomplete.code, incomplete.subject, incomplete.last_without) == (
        "backup.incomplete",
        "shop",
        "day1",
    )


def test_the_gap_of_an_incomplete_database_says_how_to_close_it() -> None:
    assert incomplete_gap("shop") == Gap(
        "backup.incomplete",
        "database shop may be incomplete, because a restore or a migration was changing it",
        subject="shop",
        database="shop",
        hint="let the migration end, or repeat or undo the restore that `hasteward get kept` shows",
    )


def test_only_acceptances_accept_gaps() -> None:
    assert accepted_ids([acceptance("a+b"), record(SnapshotType.DAMAGE, 1, settles="c")]) == {"a", "b"}


def test_a_gap_names_the_paths_of_its_last_good_backup_only_if_that_lacks_some() -> None:
    good = data(1, selection="/etc&/srv")

    assert STORED.shown((), good, "/etc&/srv").last_without_paths == ()
    assert STORED.shown((), good, "/home&/srv").last_without_paths == ("/srv",)
