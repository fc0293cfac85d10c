"""Retention and `latest` count one cluster with one selection, by the days of its own time zone."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from hasteward.domain import zone
from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.snapshots import damage
from hasteward.domain.snapshots.listing import (
    PROOF,
    Snapshot,
    SnapshotFilter,
    SnapshotTags,
    entries,
    manifest_path,
)
from hasteward.domain.snapshots.series import lineages
from hasteward.domain.snapshots.tags import SnapshotType, selection_of, selection_tag
from hasteward_commands.prune.leftovers import leftovers
from hasteward_commands.prune.rules import decide

FIRST = datetime(2025, 3, 1, tzinfo=UTC)
CHECKED = FIRST + timedelta(days=10)
LAST_TWO = Policy(2, 0, 0, 0)


def backup(name: str, day: int | datetime, size: int = 1000, **more: Any) -> list[Snapshot]:
    time = FIRST + timedelta(days=day) if isinstance(day, int) else day.astimezone(UTC)
    tags = SnapshotTags("toy", "box", "db", "backup", job=str(time), run=name, proof=PROOF, **more)
    manifest = Snapshot(f"of {name}", time, manifest_path("p"), replace(tags, type="manifest"), "t")
    return [manifest, Snapshot(name, time, "p", tags, name, size)]


def record(run: str, verdict: str, hurt: Iterable[str] = (), settles: Iterable[str] = ()) -> list[Snapshot]:
    return [
        Snapshot(
            f"{run}{place}", CHECKED, "d", SnapshotTags("", "", "", SnapshotType.DAMAGE, run=run, **tags), "t"
        )
        for place, tags in enumerate(damage.record_tags(verdict, hurt, ["3f"], settles))
    ]


def flat(*groups: Sequence[Snapshot]) -> list[Snapshot]:
    return [one for group in groups for one in group]


def kept(policy: Policy, *groups: Sequence[Snapshot]) -> str:
    decisions = decide(entries(flat(*groups)), policy, FIRST + timedelta(days=999))
    return "".join(sorted(entry.snapshot.id for one in decisions if one.kept for entry in one.entries))


def successors(*groups: Sequence[Snapshot]) -> dict[str, str]:
    return {one.snapshot.id: one.predecessor.id for one in entries(flat(*groups)) if one.predecessor}


def test_a_selection_has_one_tag_whatever_its_order_and_its_characters() -> None:
    odd = ("/a,b", "/c&d e%20", "/\udcff")

    assert selection_of(selection_tag(reversed(odd))) == odd
    assert "," not in selection_tag(odd)
    assert selection_tag(["/b c", "db:a"]) == "/b%20c&db:a"


def test_each_selection_is_counted_alone_also_in_the_same_second() -> None:
    site = [backup(name, day, selection="/site") for day, name in enumerate("abcd")]

    assert kept(LAST_TWO, *site, backup("u", 0, selection="/uploads"), backup("w", 0)) == "cduw"


@pytest.mark.parametrize(("stored", "holds"), [("/a", True), ("/a&/b", True), ("", True), ("/ab", False)])
def test_a_backup_matches_a_selection_that_it_holds(stored: str, holds: bool) -> None:
    assert SnapshotFilter(selection=("/a",)).matches(backup("a", 0, selection=stored)[1]) is holds


@pytest.mark.parametrize(
    ("name", "start", "clock"),
    [
        ("Europe/Berlin", (3, 28), (1, 30)),
        ("Europe/London", (3, 28), (0, 30)),
        ("America/New_York", (3, 7), (19, 30)),
        ("Australia/Sydney", (10, 2), (10, 30)),
    ],
)
def test_no_night_is_lost_when_summer_time_begins(
    name: str, start: tuple[int, int], clock: tuple[int, int]
) -> None:
    first = datetime(2025, start[0], start[1], clock[0], clock[1], tzinfo=ZoneInfo(name))
    nights = {letter: first + timedelta(days=day) for day, letter in enumerate("abcdef")}

    for known in (name, ""):
        made = (backup(letter, time, zone=zone.to_tag(time, known)) for letter, time in nights.items())
        assert kept(Policy(0, 7, 0, 0), *made) == "abcdef"
    assert len(kept(Policy(0, 7, 0, 0), *(backup(letter, time) for letter, time in nights.items()))) == 5


@pytest.mark.parametrize("new", ["system=2&uid=b", "system=2&uid=a", "other=2", ""])
@pytest.mark.parametrize("lack", [{"size": 499}, {"data": "none"}])
def test_an_empty_successor_never_displaces_its_predecessor(new: str, lack: dict[str, Any]) -> None:
    old = [backup(name, day, identity="system=1&uid=a") for day, name in enumerate("abc")]
    empty = [backup(name, day, identity=new, **lack) for day, name in enumerate("xyz", 5)]

    assert kept(LAST_TWO, *old, *empty) == "bcyz"
    assert successors(*old, *empty) == dict.fromkeys("xyz", "c")


def test_a_successor_that_has_got_the_data_is_a_cluster_like_any_other() -> None:
    old = backup("a", 0, identity="system=1")
    new = [backup(name, day, size, identity="system=2") for name, day, size in (("x", 1, 9), ("y", 2, 500))]

    assert successors(old, *new, backup("z", 3, 9, identity="system=2")) == {"x": "a"}


def test_the_predecessor_of_a_second_empty_cluster_is_the_one_with_data() -> None:
    empty = [backup(name, day, identity=f"system={name}", data="none") for day, name in enumerate("xy", 1)]

    assert successors(backup("a", 0, identity="system=1"), *empty) == {"x": "a", "y": "a"}
    assert successors(*empty) == {}


def test_a_namesake_that_is_still_backed_up_is_no_predecessor() -> None:
    production = [backup(name, day, identity="system=1") for name, day in (("a", 0), ("b", 2))]

    assert successors(*production, backup("x", 1, 9, identity="system=2")) == {}


@pytest.mark.parametrize(
    ("old", "new", "succeeds"),
    [
        ({}, {"day": 1, "size": 9}, True),
        ({}, {"day": 0, "size": 9}, False),
        ({}, {"day": 1, "size": None}, False),
        ({"size": None}, {"day": 1, "size": 0}, False),
        ({}, {"day": 1, "size": 9, "identity": "system=1&uid=b"}, False),
        ({}, {"day": 1, "size": 9, "selection": "/a"}, False),
    ],
)
def test_a_successor_is_later_known_to_be_smaller_and_another_cluster_of_the_series(
    old: dict[str, Any], new: dict[str, Any], succeeds: bool
) -> None:
    made = backup("a", 0, identity="system=1", **old), backup("A", **{"identity": "system=2"} | new)

    assert successors(*made) == ({"A": "a"} if succeeds else {})


def test_of_several_predecessors_with_data_the_last_one_counts() -> None:
    sizes = {"a": 1000, "b": 1000, "x": 9}
    made = [backup(name, day, sizes[name], identity=f"system={name}") for day, name in enumerate(sizes)]

    assert successors(*made) == successors(*reversed(made)) == {"x": "b"}
    assert successors(*made, record("r", damage.DAMAGED, "b")) == {"x": "a"}


def test_a_backup_is_damaged_if_its_manifest_is() -> None:
    made = flat(backup("a", 0), backup("b", 1), record("r", damage.DAMAGED, ["of a"]))

    assert [(one.snapshot.id, one.damaged) for one in entries(made)] == [("b", False), ("a", True)]


def test_a_damaged_backup_displaces_nothing() -> None:
    made = [backup(name, day) for day, name in enumerate("abcde")]

    assert kept(LAST_TWO, *made, record("r", damage.DAMAGED, "de")) == "bcde"


def test_a_backup_that_may_share_the_damage_displaces_no_checked_one() -> None:
    made = [backup(name, day) for day, name in enumerate("abcdef", 7)]
    found = record("r", damage.DAMAGED, "c")

    assert kept(LAST_TWO, *made, found) == "abef"
    assert kept(LAST_TWO, *made, found, record("s", damage.SOUND, settles="r")) == "ef"


def test_damage_is_known_until_a_check_that_knew_it_settles_it() -> None:
    first, beside = record("r", damage.DAMAGED, "a"), record("s", damage.DAMAGED, "b")
    sound = record("t", damage.SOUND, settles="r")

    assert damage.known_damage(flat(first, sound)) is None
    assert damage.known_damage(flat(first, beside, sound)) == damage.KnownDamage(
        CHECKED, frozenset("s"), frozenset("b"), frozenset({"3f"})
    )
    assert leftovers(flat(first, beside, sound)) == {"r0", "t0"}


@pytest.mark.parametrize(("count", "settles"), [(0, ["r+s"]), (4000, ["r+s"]), (4001, ["", "r+s"])])
def test_only_the_last_record_of_a_check_settles(count: int, settles: list[str]) -> None:
    tags = damage.record_tags(damage.DAMAGED, map(str, range(count)), ["3f", "0a"], "sr")

    assert [(one["packs"], one["settles"]) for one in tags] == [("0a+3f", runs) for runs in settles]


def test_a_record_without_backups_names_none() -> None:
    assert damage.known_damage(record("r", damage.DAMAGED)) == damage.KnownDamage(
        CHECKED, frozenset("r"), frozenset(), frozenset({"3f"})
    )


def test_damage_to_more_backups_than_one_argument_holds_is_recorded_whole() -> None:
    hurt = {f"{number:012x}" for number in range(12_001)}
    made = record("s", damage.DAMAGED, hurt, settles="r")
    known = damage.known_damage(made)

    assert known is not None
    assert known.hurt == hurt
    assert max(len(pair) for one in made for pair in one.tags.pairs()) < 128 * 1024
    assert [one.tags.settles for one in made] == ["", "", "", "r"]


@pytest.mark.parametrize("identity", ["", "id=1"])
def test_an_emptied_server_is_a_successor_whatever_its_identity(identity: str) -> None:
    full = [backup(name, day, identity=identity) for day, name in enumerate("abc")]
    empty = [backup(name, day, identity=identity, data="none") for day, name in enumerate("def", 3)]

    found = entries(flat(*full, *empty, backup("g", 9, identity=identity)))

    assert [entry.predecessor and entry.predecessor.id for entry in found] == [None, *"ccc", None, None, None]
    assert sorted(kept(LAST_TWO, *full, *empty)) == [*"bcef"]


def test_a_successor_is_compared_with_the_last_data_before_an_empty_backup() -> None:
    old = backup("a", 0, identity="id=1"), backup("b", 1, 5, identity="id=1", data="none")

    assert entries(flat(*old, backup("c", 2, 5, identity="id=2")))[0].predecessor == old[0][1]


@pytest.mark.parametrize(
    ("flags", "expected"),
    [("---xxxx", "1256"), ("--xxx--", "56"), ("-xxxyyy", "02356")],
)
def test_an_incomplete_backup_displaces_only_those_with_its_flag(flags: str, expected: str) -> None:
    backups = [backup(str(day), day, incomplete=flag.strip("-")) for day, flag in enumerate(flags)]

    assert sorted(kept(LAST_TWO, *backups)) == [*expected]


ORIGINAL, CLONE, UPGRADED, NAMESAKE = "system=1&uid=1", "system=1&uid=2", "system=2&uid=1", "system=3&uid=3"


@pytest.mark.parametrize(
    ("identities", "clusters", "for_removal"),
    [
        ([ORIGINAL, UPGRADED], [{ORIGINAL, UPGRADED}], None),
        ([ORIGINAL, CLONE, ORIGINAL, CLONE], [{ORIGINAL}, {CLONE}], None),
        (["", ORIGINAL, NAMESAKE], [{"", ORIGINAL}, {NAMESAKE}], None),
        ([ORIGINAL, "", ORIGINAL], [{ORIGINAL, ""}], [{ORIGINAL}, {""}]),
        ([ORIGINAL, "uid=1", CLONE], [{ORIGINAL, "uid=1"}, {CLONE}], [{ORIGINAL, "uid=1", CLONE}]),
        ([ORIGINAL, CLONE, ORIGINAL, ""], [{ORIGINAL, ""}, {CLONE}], [{ORIGINAL}, {CLONE, ""}]),
    ],
)
def test_a_cluster_goes_on_after_a_change_and_a_clone_is_another(
    identities: list[str], clusters: list[set[str]], for_removal: list[set[str]] | None
) -> None:
    assert lineages(enumerate(identities)) == clusters
    assert lineages(enumerate(identities), for_removal=True) == (for_removal or clusters)


def test_backups_of_the_same_second_are_of_a_cluster_and_its_clone() -> None:
    assert lineages([(1, CLONE), (1, ORIGINAL)]) == [{CLONE}, {ORIGINAL}]
    assert lineages([(1, CLONE), (1, ORIGINAL), (2, ORIGINAL)]) == [{ORIGINAL}, {CLONE}]


@pytest.mark.parametrize(
    ("listed", "expected"),
    [
        pytest.param(
            flat(
                backup("a", 1, identity="uid=1"),
                backup("b", 2, identity="uid=2"),
                backup("c", 3, identity="uid=1"),
                backup("new", 4, data="none"),
            ),
            "c",
            id="the last with data",
        ),
        pytest.param(
            flat(
                backup("a", 1, 1000, identity="uid=1"),
                backup("b", 2, 600, identity="uid=2"),
                backup("new", 3, 400, identity="uid=3"),
            ),
            "a",
            id="two clusters earlier",
        ),
        pytest.param(
            flat(backup("a", 365), backup("new", 2, data="none", follows="a")), "a", id="a wrong clock"
        ),
        pytest.param(
            flat(backup("a", 1, identity="uid=1"), backup("new", 1, 10, identity="uid=2")),
            None,
            id="a namesake in the same second",
        ),
    ],
)
def test_the_predecessor_of_the_newest_backup(listed: list[Snapshot], expected: str | None) -> None:
    predecessor = entries(listed)[0].predecessor

    assert (predecessor.id if predecessor else None) == expected
