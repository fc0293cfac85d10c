"""The sizes of a backup's parts, according to the manifests of this and of earlier releases."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward.domain.backups.sizes import (
    RECORDED_ENTRIES,
    WHOLE,
    BackupPart,
    Sizes,
    comparable_sizes,
    sizes_of,
    with_largest_entries,
    with_largest_tables,
)
from hasteward.domain.snapshots.lost_data import DataKind
from hasteward.domain.snapshots.manifest import Manifest, Section

SHOP = BackupPart("shop")
ORDERS = BackupPart("shop", "orders")


def manifest(catalog: dict[str, Any], *dumped: tuple[str, int]) -> Manifest:
    sections = tuple(Section("content", name, 0, length, "", "") for name, length in dumped)
    return Manifest("", "", "", "", "", "", "", "", 100, sections, "", "", "", "", "", catalog)


def with_headings(entry: dict[str, Any], **lengths: int) -> Manifest:
    """The manifest of a database `shop` whose dump has this many bytes below the heading of each table."""
    parts, end = [("table orders", 10, "")], 10
    for name, length in lengths.items():
        end += length
        parts.append((f"rows of table {name}", end, ""))
    sections = (
        Section("roles", "", 0, 0, "", ""),
        Section("content", "shop", 0, end, "", "", parts=tuple(parts)),
    )
    return replace(manifest({"databases": {"shop": entry}}), sections=sections)


def members(sizes: Sizes) -> dict[str, int]:
    return {part.member: size for part, size in sizes.by_part.items() if part.member}


@pytest.mark.parametrize(
    ("catalog", "expected"),
    [
        ({}, {}),
        ({"databases": ["shop", "not dumped"]}, {SHOP: 30}),
        ({"schemas": {"shop": {"bytes": 900}, "wiki": {"bytes": 7}}}, {SHOP: 30, BackupPart("wiki"): 7}),
        ({"folders": {"/srv": {"bytes": 7}}}, {BackupPart("/srv"): 7}),
        ({"databases": {"shop": {"rows": 7}}}, {SHOP: 30}),
        ({"databases": {"shop": {"rows": {"orders": "many"}}}}, {SHOP: 30}),
    ],
)
def test_a_part_has_the_size_of_its_sections_or_else_that_in_the_catalog(
    catalog: dict[str, Any], expected: dict[BackupPart, int]
) -> None:
    sizes = sizes_of(manifest(catalog, ("shop", 10), ("roles", 5), ("shop", 20)))
    assert (sizes.by_part, sizes.member_kinds) == ({WHOLE: 100, **expected}, {})


@pytest.mark.parametrize(("key", "kind"), [("rows", DataKind.TABLE), ("documents", DataKind.COLLECTION)])
def test_tables_and_collections_are_the_members_of_their_database(key: str, kind: DataKind) -> None:
    entry = {key: {"orders": "7 a b"}, "referenced": ["orders"]}

    sizes = sizes_of(manifest({"schemas": {"shop": entry}}, ("shop", 10)))

    assert sizes == Sizes(
        {WHOLE: 100, SHOP: 10, ORDERS: 7},
        frozenset({"shop"}),
        {"shop": kind},
        {ORDERS: frozenset("ab")},
        (ORDERS,),
    )
    assert [sizes.kind(part) for part in sizes.by_part] == [DataKind.BACKUP, DataKind.DATABASE, kind]


def test_measured_files_are_the_members_of_their_path() -> None:
    catalog = {"folders": ["/srv"], "samples": {"/srv/wiki": "9@1"}}
    wiki = BackupPart("/srv", "/srv/wiki")

    sizes = sizes_of(replace(manifest(catalog), file_sizes={"/srv": 100, "/srv/wiki": 90}))

    assert (sizes.by_part, sizes.sample(wiki)) == ({WHOLE: 100, BackupPart("/srv"): 100, wiki: 90}, {"9@1"})
    assert (sizes.paths, sizes.kind(wiki.owner), sizes.kind(wiki)) == (["/srv"], DataKind.PATH, DataKind.FILE)


@pytest.mark.parametrize(("size", "is_same"), [(1024, True), (1151, True), (1152, False), (1023, False)])
def test_the_fingerprint_changes_before_a_size_falls_by_an_eighth(size: int, is_same: bool) -> None:
    assert (Sizes({ORDERS: size}).fingerprint == Sizes({ORDERS: 1150}).fingerprint) is is_same


def test_the_rows_of_an_earlier_release_are_estimated_without_their_statements() -> None:
    earlier = with_headings({}, orders=9300, wide=2000, dropped=5000, empty=300, partition=7000)
    later = with_headings({"rows": {"orders": "0", "wide": "0"}}, orders=300, wide=2000, partition=300)

    sizes = comparable_sizes(earlier, later)

    assert members(sizes) == {"orders": 9000, "wide": 0, "dropped": 3976, "empty": 0}
    assert sizes.kind(ORDERS) is DataKind.TABLE
    assert comparable_sizes(later, later) == sizes_of(later)
    assert comparable_sizes(with_headings({}), later).member_kinds == {}


def test_the_collections_of_an_earlier_release_have_their_recorded_sizes() -> None:
    earlier = manifest({"databases": {"shop": {"bytes": 9, "sizes": {"orders": 7, "system.buckets.t": 2}}}})
    later = manifest({"databases": {"shop": {"bytes": 0, "documents": {}}}})
    assert members(comparable_sizes(earlier, later)) == {"orders": 7}


def test_a_manifest_keeps_all_paths_and_only_the_largest_entries() -> None:
    stored = {"/srv": 0} | {f"/srv/{number}": 2 for number in range(RECORDED_ENTRIES)}
    catalog = {"folders": ["/srv"], "samples": {"/srv/small": "a", "/srv/0": "b"}}

    limited = with_largest_entries(replace(manifest(catalog), file_sizes={"/srv/small": 1, **stored}))

    assert (limited.file_sizes, limited.catalog["samples"]) == (stored, {"/srv/0": "b"})
    without_samples = replace(manifest({"folders": ["/srv"]}), file_sizes=stored)
    assert with_largest_entries(without_samples) == without_samples


def test_a_manifest_that_is_too_large_keeps_the_largest_tables() -> None:
    shop = {"rows": {"orders": "10 a", "users": "9 b"}, "referenced": ["users", "orders"], "bytes": 1}
    whole = manifest({"schemas": {"shop": shop, "wiki": {"rows": {"pages": "8"}}}})

    assert with_largest_tables(whole, 1).catalog["schemas"] == {
        "shop": {"rows": {"orders": "10 a"}, "referenced": ["orders"], "bytes": 1},
        "wiki": {"rows": {}, "referenced": []},
    }
    assert with_largest_tables(manifest({}), 1) == manifest({})


def test_an_engine_may_leave_out_bytes_that_are_no_data_and_correct_an_earlier_backup() -> None:
    files = {"/srv": 90, "/srv/app.db": 10, "/srv/app.db-wal": 80}
    earlier = replace(manifest({"folders": ["/srv"]}), run="old", file_sizes=files)
    corrections = {"": 30, "/srv": 20, "/srv/app.db": 20, "/srv/app.db-wal": 0}
    later = manifest({"data_bytes": 25, "earlier_sizes": {"old": corrections}})

    assert sizes_of(later).size(WHOLE) == 25
    assert comparable_sizes(earlier, later).by_part == {
        WHOLE: 30,
        BackupPart("/srv"): 20,
        BackupPart("/srv", "/srv/app.db"): 20,
    }
    assert comparable_sizes(replace(earlier, run="other"), later) == sizes_of(earlier)
