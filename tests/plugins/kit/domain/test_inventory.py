"""What differs between two dumps, in words."""

from __future__ import annotations

from hasteward_kit.domain.inventory import DumpObject, differences


def test_objects_created_or_dropped_during_the_dump_may_be_missing() -> None:
    stored = {
        "role a": DumpObject(1),
        "role b": DumpObject(2, sure=False),
        "role c": DumpObject(3, sure=False),
    }

    assert list(differences(stored, {"role c": DumpObject(3)})) == ["role a is missing"]


def test_each_difference_is_named_and_what_is_the_same_is_not() -> None:
    stored = {"a": DumpObject(1, 5), "b": DumpObject(2, 5), "c": DumpObject(3, 5)}
    restored = {"a": DumpObject(1, 5), "b": DumpObject(2, 4), "c": DumpObject(9, 5), "d": DumpObject(4)}

    assert list(differences(stored, restored)) == [
        "b: 4 instead of 5",
        "c: not the same",
        "d is not in the snapshot",
    ]
