"""Which torn parts a backup stores, and which of them a restore uses."""

from __future__ import annotations

import pytest

from hasteward.domain.snapshots.torn import fitted_parts, is_used


@pytest.mark.parametrize(
    ("parts", "stored"),
    [
        ([], ()),
        (["b.t", "a.t", "b.t"], ("a.t", "b.t")),
        (["a" * 1496], ("a" * 1496,)),
        (["a" * 1497], ("*",)),
        ([f"shop.table{number}" for number in range(200)], ("shop",)),
        ([f"/srv/app/{number}.db" for number in range(200)], ("/srv/app",)),
        ([f"database{number}.t" for number in range(200)], ("*",)),
        (["/srv/a\udcff/b", "shop.t"], ("/srv", "shop.t")),
        (["*", "shop"], ("*",)),
    ],
)
def test_parts_that_cannot_be_stored_give_way_to_what_holds_them(
    parts: list[str], stored: tuple[str, ...]
) -> None:
    assert fitted_parts(parts) == stored


@pytest.mark.parametrize(
    ("part", "databases", "table", "expected"),
    [
        ("*", ["shop"], "orders", True),
        ("shop.orders", [], "", True),
        ("shop.orders", ["blog", "shop"], "", True),
        ("shop.orders", ["sho"], "", False),
        ("shop", ["shop"], "orders", True),
        ("shop", ["shop.eu"], "", True),
        ("shop.orders", ["shop"], "orders", True),
        ("shop.orders", ["shop"], "order", False),
        ('shop.public."Orders"', ["shop"], '"Orders"', True),
        ("shop.public", ["shop"], "public.orders", True),
        ("/odd.orders", ["shop"], "", False),
    ],
)
def test_a_part_is_used_with_its_database_or_table(
    part: str, databases: list[str], table: str, expected: bool
) -> None:
    assert is_used(part, databases, table) is expected


@pytest.mark.parametrize(
    ("paths", "expected"),
    [([], True), (["/"], True), (["/srv"], True), (["/etc", "/srv/app/x"], True), (["/srv/apple"], False)],
)
def test_a_path_is_used_with_what_is_around_or_inside_it(paths: list[str], expected: bool) -> None:
    assert is_used("/srv/app", (), paths=paths) is expected
