"""What a manifest tells about the databases and tables of its backup."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward.domain.backups.contents import backup_contains, backups_to_probe
from hasteward.domain.snapshots.manifest import MAX_PARTS, Manifest, Section

SHOP: dict[str, Any] = {"databases": {"shop": {}}}


@pytest.mark.parametrize(
    ("catalog", "parts", "table", "expected"),
    [
        ({}, [], "", None),
        (SHOP, [], "", True),
        ({"databases": ["api"]}, [], "", False),
        ({"schemas": {"shop": {"tables": {"orders": "InnoDB"}}}}, [], "orders", True),
        ({"schemas": {"shop": {"tables": {}}}}, [], "orders", False),
        ({"schemas": {"shop": {"tables": {}}}}, ["table orders"], "orders", True),
        ({"databases": {"shop": {"counts": {"tables": 0}}}}, [], "orders", False),
        (SHOP, ["table public.orders"], "orders", True),
        (SHOP, ["table public.Orders"], 'public."Orders"', True),
        (SHOP, ['table public."Orders"'], "Orders", True),
        (SHOP, ["table public.old.orders"], "orders", False),
        ({"databases": ["shop"]}, ["table public.orders"], "orders", True),
        (SHOP, ["view public.orders"], "orders", False),
        (SHOP, [], "orders", None),
        (SHOP, ["table public.other"] * MAX_PARTS, "orders", None),
    ],
)
def test_absence_needs_a_complete_list(
    catalog: dict[str, Any], parts: list[str], table: str, expected: bool | None
) -> None:
    section = Section("content", "shop", 0, 1, "", "", parts=tuple((name, 1, "") for name in parts))
    manifest = Manifest("", "", "", "", "", "", "", "", 1, (section,), "", "", "", "", "", catalog)

    assert backup_contains(manifest, ["shop"], table) is expected


def test_of_a_long_history_few_are_read_and_those_before_a_loss_of_size() -> None:
    assert backups_to_probe([5] * 12) == list(range(1, 12))
    assert backups_to_probe([None, *[5] * 20, 9, *[5] * 50]) == [1, 2, 4, 8, 16, 21, 32, 64, 71]


@pytest.mark.parametrize(("others", "last"), [(MAX_PARTS - 4, {"b": 5}), (MAX_PARTS - 3, {})])
def test_the_last_part_has_no_size_if_the_manifest_is_full(others: int, last: dict[str, int]) -> None:
    first = Section("first", "", 0, 1, "", "", parts=(("x", 1, ""),) * others)
    second = Section("second", "", 1, 9, "", "", parts=(("a", 1, ""), ("a", 4, ""), ("b", 9, "")))
    manifest = Manifest("", "", "", "", "", "", "", "", 10, (first, second), "", "", "", "", "")

    assert (manifest.part_sizes("second"), manifest.part_sizes("third")) == ({"a": 4, **last}, {})


def test_only_the_four_largest_losses_of_size_are_read() -> None:
    sizes = [5] * 33
    sizes[17:27] = [6, 5, 50, 5, 60, 5, 70, 5, 80, 5]

    assert backups_to_probe(sizes) == [1, 2, 4, 8, 16, 19, 21, 23, 25, 32]
