"""The sizes of a backup's parts, and the losses between two backups."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward.domain.backups.sizes import (
    RECORDED_ENTRIES,
    TOTAL,
    SizeLoss,
    Sizes,
    describe_losses,
    is_fluctuating,
    is_steady,
    losses,
    sizes_of,
    with_largest_entries,
)
from hasteward.domain.snapshots.manifest import Manifest, Section

KIB = 1024


def manifest(catalog: dict[str, Any], *dumped: tuple[str, int]) -> Manifest:
    sections = tuple(Section("content", name, 0, length, "", "") for name, length in dumped)
    return Manifest("", "", "", "", "", "", "", "", 100, sections, "", "", "", "", "", catalog)


def server(**databases: int) -> Sizes:
    return Sizes(sum(databases.values()), databases)


def folder(**files: int) -> Sizes:
    total = sum(files.values())
    return Sizes(total, paths={"/srv": total}, entries={f"/srv/{name}": size for name, size in files.items()})


@pytest.mark.parametrize(
    ("catalog", "expected"),
    [
        ({}, Sizes(100)),
        ({"databases": ["shop", "not dumped"]}, Sizes(100, {"shop": 30})),
        ({"schemas": {"shop": {"bytes": 900}, "wiki": {"bytes": 7}}}, Sizes(100, {"shop": 30, "wiki": 7})),
        ({"folders": {"/srv": {"bytes": 7}}}, Sizes(100, paths={"/srv": 7})),
    ],
)
def test_a_part_has_the_size_of_its_sections_or_else_that_in_the_catalog(
    catalog: dict[str, Any], expected: Sizes
) -> None:
    assert sizes_of(manifest(catalog, ("shop", 10), ("roles", 5), ("shop", 20))) == expected


def test_measured_files_are_the_entries_of_their_path() -> None:
    measured = replace(manifest({"folders": ["/srv"]}), file_sizes={"/srv": 100, "/srv/wiki": 100})

    assert sizes_of(measured) == folder(wiki=100)


def test_a_manifest_keeps_all_paths_and_only_the_largest_entries() -> None:
    stored = {"/srv": 0} | {f"/srv/{number}": 2 for number in range(RECORDED_ENTRIES)}
    measured = replace(manifest({"folders": ["/srv"]}), file_sizes={"/srv/small": 1, **stored})

    assert with_largest_entries(measured) == replace(measured, file_sizes=stored)


def test_what_is_left_out_is_subtracted_from_its_path_and_from_the_total() -> None:
    two_paths = Sizes(9, paths={"/etc": 4, "/srv": 5}, entries={"/etc/hosts": 4, "/srv/wiki": 5})

    assert server(shop=5, wiki=3).without({"shop"}) == server(wiki=3)
    assert folder(shop=5, wiki=3).without({"/srv/shop"}) == folder(wiki=3)
    assert folder(shop=5).without({"/srv/shop"}) == folder()
    assert two_paths.without({"/etc"}) == folder(wiki=5)


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        pytest.param(server(shop=20_000), server(shop=10_000), [], id="half is left"),
        pytest.param(
            server(shop=20_000),
            server(shop=9999),
            [SizeLoss("shop", 20_000, 9999, is_database=True)],
            id="less than half is left",
        ),
        pytest.param(server(shop=4096), server(), [], id="trivial"),
        pytest.param(
            folder(a=1, b=4096),
            folder(),
            [SizeLoss("/srv/b", 4096, None), SizeLoss("/srv/a", 1, None)],
            id="not trivial together",
        ),
        pytest.param(
            folder(a=9000),
            replace(folder(a=10), entries=None),
            [SizeLoss("/srv", 9000, 10)],
            id="entries were not measured",
        ),
        pytest.param(Sizes(9000), Sizes(10), [SizeLoss(TOTAL, 9000, 10)], id="no parts"),
    ],
)
def test_a_loss_is_named_once_and_as_exactly_as_possible(
    before: Sizes, after: Sizes, expected: list[SizeLoss]
) -> None:
    assert losses(before, after) == expected


@pytest.mark.parametrize(
    ("loss", "text"),
    [
        (SizeLoss("shop", KIB, None, is_database=True), "database shop has gone"),
        (SizeLoss("/srv", KIB, None), "/srv has gone"),
        (SizeLoss(TOTAL, KIB, 0), "the backup has shrunk from 1.0 KiB to 0 B"),
    ],
)
def test_a_loss_in_words(loss: SizeLoss, text: str) -> None:
    assert describe_losses([loss]) == text


@pytest.mark.parametrize(
    ("history", "expected"),
    [
        ([10, 4, 10], True),
        ([10, 7, 4, 7, 10], True),
        ([10, 5, 10], False),
        ([10, 4, 4], False),
        ([4, 4, 10], False),
    ],
)
def test_a_size_varies_if_it_has_halved_and_come_back(history: list[int], expected: bool) -> None:
    assert is_fluctuating(history) is expected


@pytest.mark.parametrize(
    ("history", "expected"),
    [
        ([10], False),
        ([10, 5], True),
        ([10, 4], False),
        ([10, 10, 0], False),
        ([10, 10, 10, 0], True),
        ([10, 10, 10, 0, 10], False),
    ],
)
def test_a_part_is_steady_if_it_is_neither_new_nor_varying(history: list[int], expected: bool) -> None:
    assert is_steady(history) is expected
