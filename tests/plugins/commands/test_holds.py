"""Which holds keep a backup, what a prune makes of them, and when their records can go."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime

import pytest
from made_snapshots import at, backup, data, hold_record, pin_record, release_record

from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags, entries
from hasteward.domain.snapshots.pins import Pin, unexpired_pins
from hasteward_commands.holds import Holds
from hasteward_commands.prune.leftovers import spent_pins
from hasteward_commands.prune.rules import apply_holds, decide, keep_bases

HELD = data(1)
IMPORTED = data(9, type="imported")
HOLD = hold_record("hold", HELD)
RELEASE = release_record("release", HELD, [HOLD])


def labels(records: Sequence[Snapshot], held: Snapshot = HELD, day: float = 60) -> list[str]:
    return [hold.label for hold in Holds(records).in_force(held, at(day))]


def plan(snapshots: Sequence[Snapshot]) -> dict[str, tuple[bool, str]]:
    """Return what a prune that keeps only the last backup decides on day 60."""
    decisions = apply_holds(decide(entries(snapshots), Policy(1, 0, 0, 0), at(60)), Holds(snapshots), at(60))
    return {each.entries[0].snapshot.id: (each.kept, "; ".join(each.reasons)) for each in decisions}


def test_any_label_survives_its_tag() -> None:
    label = "vor dem Umzug, 50 % + a=b&c 日本"
    record = hold_record("hold", HELD, label=label)

    assert not any("," in pair for pair in record.tags.pairs())
    assert labels([replace(record, tags=SnapshotTags.parse(record.tags.pairs()))]) == [label]


def test_a_record_is_a_pin_that_begins_when_the_hold_ends() -> None:
    def stored(end: datetime, label: str, **tags: str) -> SnapshotTags:
        return SnapshotTags("", "", "", "pin", subject="toy/db/box", pin=Pin.on(HELD, end, label).tag, **tags)

    first = hold_record("first", HELD)
    second = hold_record("second", HELD, [first], until=70)
    release = release_record("release", HELD, [second])
    again = hold_record("again", HELD, [release])

    never = datetime(8000, 1, 1, tzinfo=UTC)
    assert [record.tags for record in (first, second, release, again)] == [
        stored(never, "audit", run="first", reason="keep"),
        stored(at(70), "audit", run="second", reason="keep", settles="first", expires=at(70).isoformat()),
        stored(at(1), "", run="release", reason="release", settles="first+second"),
        stored(never, "audit", run="again", reason="keep", settles="first+release+second"),
    ]


def test_any_record_ends_the_hold_that_an_import_has_by_itself() -> None:
    assert labels([hold_record("hold", IMPORTED)], IMPORTED) == ["audit"]
    assert labels([release_record("release", IMPORTED)], IMPORTED) == []


def test_a_hold_names_one_backup_under_any_id() -> None:
    others = (data(1, run="other"), data(1, cluster="other"), replace(HELD, path="x"), data(2, run="day1"))

    assert labels([HOLD], replace(HELD, id="copy")) == ["audit"]
    assert [labels([HOLD], other) for other in others] == [[], [], [], []]


def test_a_hold_ends_at_its_date_or_with_its_release_whatever_the_clocks_said() -> None:
    dated = hold_record("dated", HELD, until=60)
    again = hold_record("again", HELD, [HOLD, RELEASE], label="other")

    assert (labels([dated], day=59.9), labels([dated])) == (["audit"], [])
    assert labels([HOLD, RELEASE]) == labels([RELEASE]) == []
    assert labels([HOLD, RELEASE, again]) == labels([HOLD, again]) == ["other"]


def test_a_label_replaces_only_its_own_hold() -> None:
    assert labels([HOLD, hold_record("short", HELD, [HOLD], until=55)]) == []
    assert labels([HOLD, hold_record("short", HELD, [HOLD], label="deploy", until=55)]) == ["audit"]
    assert labels([hold_record("first", HELD, label="deploy"), HOLD]) == ["audit", "deploy"]


def test_a_release_ends_all_labels_whatever_follows_it() -> None:
    both = [HOLD, hold_record("other", HELD, label="deploy")]

    assert labels([release_record("release", HELD, both), *both]) == []


def test_a_hold_is_no_pin_after_a_loss_and_the_reverse() -> None:
    assert [entry.pins for entry in entries([*backup(1), HOLD])] == [()]
    assert spent_pins([*backup(1), HOLD], lambda _: 0, at(60)) == set()
    assert labels([pin_record(HELD, 59)]) == []


@pytest.mark.parametrize(
    ("record", "day", "is_pinned"),
    [
        (HOLD, 2_000_000, True),
        (hold_record("dated", HELD, until=70), 70, True),
        (hold_record("dated", HELD, until=70), 71, False),
        (RELEASE, 2, False),
    ],
)
def test_a_reader_that_knows_only_pins_keeps_the_backup(record: Snapshot, day: int, is_pinned: bool) -> None:
    pin = Pin.of(record)

    assert pin
    assert pin.names(HELD)
    assert bool(unexpired_pins([pin], 1, at(day))) is is_pinned
    assert pin.until(10**9) < datetime.max.replace(tzinfo=UTC)


def test_a_prune_says_why_a_held_backup_stays() -> None:
    recovered = backup(4, type="recovered", expires=at(11).isoformat())
    holds = [HOLD, hold_record("new", data(3), until=70), hold_record("third", recovered[0])]

    assert plan([*backup(1), *backup(2), *backup(3), *recovered, *holds]) == {
        "day4": (True, 'held as "audit" until released'),
        "day3": (True, 'last; newest proven; held as "audit" until 2026-03-11 00:00:00 UTC'),
        "day2": (False, "older than the policy reaches"),
        "day1": (True, 'held as "audit" until released'),
    }


@pytest.mark.parametrize(
    ("records", "decision"),
    [
        ([], (True, 'held as "imported" until released')),
        ([hold_record("hold", IMPORTED)], (True, 'held as "audit" until released')),
        ([hold_record("hold", IMPORTED, until=55)], (False, "its hold has ended")),
        ([release_record("release", IMPORTED)], (False, "its hold has ended")),
    ],
)
def test_an_import_pushes_nothing_out_and_stays_until_its_hold_ends(
    records: list[Snapshot], decision: tuple[bool, str]
) -> None:
    listed = [*backup(1), *backup(9, type="imported"), *records]

    assert plan(listed) == {"day9": decision, "day1": (True, "last; newest proven")}


def test_no_policy_removes_an_import() -> None:
    (decision,) = decide(entries(backup(9, type="imported")), Policy(1, 0, 0, 0), at(60))

    assert (decision.kept, decision.reasons) == (True, ())


def test_a_backup_counts_as_pinned_only_if_nothing_else_keeps_it() -> None:
    pins = [replace(pin_record(data(day), 50 + day), id=f"pin{day}") for day in (1, 2, 3, 4)]
    listed = [*backup(1), *backup(2), *backup(3), *backup(4), *pins, pin_record(data(3), 59), HOLD]
    decisions = apply_holds(decide(entries(listed), Policy(1, 0, 0, 0), at(60)), Holds(listed), at(60))

    decisions = keep_bases(decisions, {"day2": "starts the saved logs"})

    assert [decision.after_loss for decision in decisions] == [False, True, False, False]
    assert decisions[1].reasons == ("pinned until 2026-03-30: shop has gone",)


def test_an_import_takes_the_place_of_no_pinned_backup() -> None:
    listed = entries([*backup(1), *backup(2, type="imported"), pin_record(data(3), 4)])

    assert [entry.snapshot.id for entry in listed if entry.pins] == ["day1"]


@pytest.mark.parametrize(
    ("listed", "spent"),
    [
        ([*backup(1), HOLD], set()),
        ([*backup(1), HOLD, RELEASE], {"hold"}),
        ([*backup(1), RELEASE, hold_record("again", HELD, [RELEASE])], {"release"}),
        ([backup(1)[1], HOLD], {"hold"}),
        ([*backup(2), HOLD, RELEASE], {"hold"}),
        ([*backup(2, cluster="other"), HOLD, RELEASE], set()),
    ],
)
def test_a_record_goes_when_it_is_settled_or_says_nothing_to_a_copy(
    listed: list[Snapshot], spent: set[str]
) -> None:
    assert Holds(listed).spent(listed) == spent
