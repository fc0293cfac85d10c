"""Pins, and which backup a pin or a gap keeps."""

from __future__ import annotations

from dataclasses import replace

import pytest
from made_snapshots import PATH, acceptance, at, backup, damage, data, gap, pin_record, record, with_manifest

from hasteward.domain.snapshots.listing import Snapshot, SnapshotType, entries
from hasteward.domain.snapshots.pins import Pin, unexpired_pins

SERIES = {"identity": "uid=a", "selection": "/srv"}
PINNED = data(3, **SERIES)
PIN = Pin(PATH, "day3", at(3), "uid=a", "/srv", since=at(4), reason="a, b & c have gone", gaps=("a", "b"))


def test_the_period_of_a_pin_begins_now_but_not_before_its_backup() -> None:
    assert Pin.on(PINNED, at(4), PIN.reason, ["b", "a"]) == PIN
    assert Pin.on(PINNED, at(-400), PIN.reason).since == at(3)


@pytest.mark.parametrize("pin", [PIN, replace(PIN, identity="", selection="", gaps=())])
def test_a_pin_is_read_back_from_its_record(pin: Pin) -> None:
    assert Pin.of(record(SnapshotType.PIN, 4, pin=pin.tag)) == pin


@pytest.mark.parametrize("tag", ["", "path=dump", PIN.tag.replace("since=", "since=x")])
def test_an_unreadable_record_has_no_pin(tag: str) -> None:
    assert Pin.of(record(SnapshotType.PIN, 4, pin=tag)) is None


def test_a_pin_names_its_backup_also_in_a_copy() -> None:
    assert PIN.names(replace(PINNED, id="copy"))
    assert not PIN.names(replace(PINNED, path="db/other/dump"))
    assert not PIN.names(data(2))


def test_only_accepting_all_of_its_gaps_releases_a_pin() -> None:
    assert PIN.is_released({"a", "b"})
    assert not PIN.is_released({"a"})
    assert not replace(PIN, gaps=()).is_released({"a", "b"})


@pytest.mark.parametrize(
    ("days", "today", "expected"), [(1, 4.9, [PIN]), (1, 5, []), (0, 3, []), (10**12, 9000, [PIN])]
)
def test_a_pin_is_in_force_for_its_period(days: int, today: float, expected: list[Pin]) -> None:
    assert unexpired_pins([PIN], days, at(today)) == expected


def test_a_listing_has_no_released_pin() -> None:
    listed = [*with_manifest(PINNED), record(SnapshotType.PIN, 4, pin=PIN.tag)]

    assert entries(listed)[0].pins == (PIN,)
    assert entries([*listed, acceptance("a+b")])[0].pins == ()


@pytest.mark.parametrize(
    ("earlier", "expected"),
    [
        pytest.param(backup(1, **SERIES) + backup(3, **SERIES), "day3", id="the backup itself"),
        pytest.param(backup(3, identity="uid=old"), "day3", id="found by its run"),
        pytest.param(backup(3, run="other", **SERIES), "day3", id="another of the same second"),
        pytest.param(backup(1, **SERIES) + backup(2, **SERIES), "day2", id="not copied"),
        pytest.param([*backup(2, **SERIES), *backup(3, **SERIES), damage("day3")], "day2", id="damaged"),
        pytest.param([*backup(2, **SERIES), PINNED], "day2", id="unproven"),
        pytest.param(backup(2, type="recovered", **SERIES), "", id="only a recovered snapshot"),
        pytest.param(backup(1, identity="uid=a") + backup(2, selection="/srv"), "", id="only other series"),
    ],
)
def test_the_backup_before_a_lost_backup_takes_its_place(earlier: list[Snapshot], expected: str) -> None:
    listing = entries([*earlier, *backup(4, gap("shop", good_day=3), **SERIES), pin_record(PINNED, 4)])

    assert "".join(entry.snapshot.id for entry in listing if entry.pins) == expected
    assert listing[0].gaps[0].last_without == expected
