"""Which new tables and files take the place of lost ones."""

from __future__ import annotations

import pytest

from hasteward.domain.backups.sizes import BackupPart, Sizes
from hasteward.domain.backups.successors import family_of, match_successors, moved_tables
from hasteward.domain.snapshots.lost_data import DataKind


def files(**sizes: int) -> dict[BackupPart, int]:
    return {BackupPart("/d1", f"/d1/{name}"): size for name, size in sizes.items()}


@pytest.mark.parametrize(
    ("name", "family"),
    [
        ("db-20270131.sql.gz", "db-#.sql.gz"),
        ("dump_Monday_3_Jan", "dump_#_#_#"),
        ("0f8fad5b-d9cb-469f-a165-70867728950e.tmp", "#.tmp"),
        ("app.d7c6f11a.js", "app.#.js"),
        ("marketing", "marketing"),
    ],
)
def test_a_family_is_a_name_without_its_numbers_dates_and_ids(name: str, family: str) -> None:
    assert family_of(BackupPart("/d1", f"/d1/{name}")) == BackupPart("/d1", family)


@pytest.mark.parametrize(
    ("arrivals", "replaced"),
    [
        ({"a3": 100}, ["a1"]),
        ({"a3": 50, "a4": 200}, ["a1", "a2"]),
        ({"a3": 49, "a4": 201}, []),
        ({"b3": 100}, []),
    ],
)
def test_a_successor_of_like_name_and_size_replaces_one_member(
    arrivals: dict[str, int], replaced: list[str]
) -> None:
    successors = match_successors(files(a1=100, a2=100), files(**arrivals))
    assert [part.member for part in successors] == [f"/d1/{name}" for name in replaced]


def test_a_table_that_has_lost_nothing_since_the_last_backup_has_no_heir() -> None:
    orders, copy = BackupPart("shop", "orders"), BackupPart("shop", "copy")
    samples = dict.fromkeys((orders, copy), frozenset("a"))
    before = Sizes({orders: 100}, member_kinds={"shop": DataKind.TABLE}, samples={orders: frozenset("a")})
    assert moved_tables([orders], before, Sizes({orders: 100, copy: 100}, samples=samples)) == {}


@pytest.mark.parametrize(
    ("new", "size", "is_renamed"),
    [("shop", 100_900, True), ("shop", 96_000, True), ("shop", 90_000, False), ("wiki", 100_000, False)],
)
def test_without_samples_only_a_new_table_of_the_same_size_is_a_renamed_one(
    new: str, size: int, is_renamed: bool
) -> None:
    orders = BackupPart("shop", "orders")
    before = Sizes({orders: 100_000}, member_kinds={"shop": DataKind.TABLE})
    assert moved_tables([orders], before, Sizes({BackupPart(new, "sales"): size})) == (
        {orders: BackupPart(new, "sales")} if is_renamed else {}
    )
