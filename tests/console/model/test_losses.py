"""Which restores an alert offers for the difference between two listings."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward_console.model.losses import losses_between, remedies_within

LARGE = 100_000


def entry(kind: str, *place: str, size: int | None = None) -> dict[str, Any]:
    return {
        "kind": kind,
        "name": place[-1],
        "place": place,
        "size": size,
        "opens": kind in {"database", "directory"},
        "offers": ["as"] if kind in {"database", "table"} else [],
        "restore": {},
    }


def offered(part: Any, before: list[Any], after: list[Any]) -> list[str]:
    remedies = remedies_within(part, losses_between(before, after), len(before))
    return [" ".join([remedy.effect, *(item["name"] for item in remedy.entries)]) for remedy in remedies]


@pytest.mark.parametrize(
    ("names", "remaining", "expected"),
    [
        ("abc", {"a": 10, "c": LARGE}, ["copy shop", "add b", "copy a"]),
        ("ab", {"a": 10, "b": LARGE - 5000}, ["copy a"]),
        ("ab", {}, ["replace shop"]),
        ("abcdefg", {"a": LARGE}, ["copy shop"]),
        ("a", {"a": None}, ["copy shop"]),
    ],
)
def test_a_table_that_still_exists_is_never_replaced(
    names: str, remaining: dict[str, int | None], expected: list[str]
) -> None:
    before = [entry("table", "shop", name, size=LARGE) for name in names]
    after = [entry("table", "shop", name, size=size) for name, size in remaining.items()]

    assert offered(entry("database", "shop"), before, after) == expected


def test_a_tiny_table_that_was_emptied_is_covered_by_the_first_restore() -> None:
    sizes = {"orders": (LARGE, 260), "cust": (260, 220), "intact": (260, 260)}
    before = [entry("table", "shop", name, size=size) for name, (size, _) in sizes.items()]
    after = [entry("table", "shop", name, size=size) for name, (_, size) in sizes.items()]

    assert offered(entry("database", "shop"), before, after) == ["copy shop", "copy orders", "copy cust"]


def test_missing_files_are_restored_together_and_apart_from_a_truncated_file() -> None:
    files = [entry("file", path, size=LARGE) for path in ("/w/img/a", "/w/img2", "/w/log")]
    before = [entry("directory", "/w/img"), *files]
    after = [entry("file", "/w/log", size=0)]

    assert offered(entry("directory", "/w"), before, after) == ["add /w/img /w/img2", "replace /w/log"]


def test_too_many_files_for_a_command_line_are_restored_as_their_directory() -> None:
    before = [entry("file", f"/w/{number}") for number in range(501)]

    assert offered(entry("directory", "/w"), before, []) == ["replace /w"]
