"""What differs between two dumps, in words."""

from __future__ import annotations

from hasteward.domain.inventory import Thing, differences


def test_objects_created_or_dropped_during_the_dump_may_be_missing() -> None:
    stored = {"role a": Thing(1), "role b": Thing(2, sure=False), "role c": Thing(3, sure=False)}

    assert list(differences(stored, {"role c": Thing(3)})) == ["role a is missing"]


def test_each_difference_is_named_and_what_is_the_same_is_not() -> None:
    stored = {"a": Thing(1, 5), "b": Thing(2, 5), "c": Thing(3, 5)}
    restored = {"a": Thing(1, 5), "b": Thing(2, 4), "c": Thing(9, 5), "d": Thing(4)}

    assert list(differences(stored, restored)) == [
        "b: 4 instead of 5",
        "c: not the same",
        "d is not in the snapshot",
    ]
