"""Which restores an alert offers for the tables that a gap names, and for lost files."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward_console.model.losses import lost_files, named_loss, remedies_within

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
    return described(remedies_within(part, lost_files(before, after), len(before)))


def described(remedies: list[Any]) -> list[str]:
    return [" ".join([remedy.effect, *(item["name"] for item in remedy.entries)]) for remedy in remedies]


@pytest.mark.parametrize(
    ("table_count", "left", "expected"),
    [
        (3, {"a": 10, "b": None}, ["copy shop", "add b", "copy a"]),
        (2, {"a": 10}, ["copy a"]),
        (3, {"a": 0, "b": 0}, ["copy shop", "copy a", "copy b"]),
        (2, {"a": None, "b": None}, ["replace shop"]),
        (7, dict.fromkeys("abcdef"), ["copy shop"]),
    ],
)
def test_a_table_that_still_exists_is_never_replaced(
    table_count: int, left: dict[str, int | None], expected: list[str]
) -> None:
    losses = [
        named_loss(entry("table", "shop", name), {"before": LARGE, "after": size})
        for name, size in left.items()
    ]

    assert described(remedies_within(entry("database", "shop"), losses, table_count)) == expected


def test_missing_files_are_restored_together_and_apart_from_a_truncated_file() -> None:
    files = [entry("file", path, size=LARGE) for path in ("/w/img/a", "/w/img2", "/w/log")]
    before = [entry("directory", "/w/img"), *files]
    after = [entry("file", "/w/log", size=0)]

    assert offered(entry("directory", "/w"), before, after) == ["add /w/img /w/img2", "replace /w/log"]


def test_too_many_files_for_a_command_line_are_restored_as_their_directory() -> None:
    before = [entry("file", f"/w/{number}") for number in range(501)]

    assert offered(entry("directory", "/w"), before, []) == ["replace /w"]
