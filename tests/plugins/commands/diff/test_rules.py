from __future__ import annotations

from typing import Any

from hasteward.domain.snapshots.manifest import Manifest, Section
from hasteward_commands.diff.rules import (
    Change,
    catalog_numbers,
    changes,
    display_path,
    saved_changes,
    section_sizes,
)


def _manifest(**catalog: Any) -> Manifest:
    return Manifest(
        run="r", job="j", engine="toy", namespace="db", cluster="box", type="backup", path="p", format="f",
        size=7, sections=(Section("database", "app", 0, 7, "sha256", ""),), member="", server_version="",
        started="", finished="", tool_version="", catalog=catalog,
    )  # fmt: skip


def test_the_greatest_changes_come_first_and_what_is_equal_is_left_out() -> None:
    before = {("app", "a"): 1, ("app", "b"): 50, ("app", "gone"): 9}
    after = {("app", "a"): 1, ("app", "b"): 10, ("app", "new"): 20}

    found = changes(before, after)
    assert found == (
        Change("app", "b", 50, 10),
        Change("app", "new", None, 20),
        Change("app", "gone", 9, None),
    )
    assert [one.by for one in found] == [-40, 20, -9]


def test_an_engines_database_records_are_found_under_its_own_key() -> None:
    there = _manifest(
        schemas={"app": {"sizes": {"t": 5}, "counts": None}, "odd": "text"}, excluded=["x"], flavour="y"
    )

    assert section_sizes(there) == {("", "database:app"): 7}
    assert catalog_numbers(there, "sizes") == {("app", "t"): 5}
    assert catalog_numbers(there, "counts") == {}


def test_a_path_of_a_tree_is_named_after_the_directory_that_holds_it() -> None:
    manifests = [_manifest(), _manifest(directories={"/srv/a": "/mnt/a", "/srv/wiki": "/mnt/wiki"})]

    assert display_path("/mnt/wiki/pages/home", manifests) == "/srv/wiki/pages/home"
    assert (display_path("/mnt/wiki-old/home", manifests), display_path("/mnt/", manifests)) == ("", "")


def test_saved_sizes_are_those_of_the_rows_and_not_those_on_disk() -> None:
    full = _manifest(databases={"app": {"rows": {"t": "5000"}, "sizes": {"t": 8000}}})
    emptied = _manifest(databases={"app": {"rows": {"t": "100"}, "sizes": {"t": 9000}}})

    assert saved_changes(full, emptied) == (Change("app", "t", 5000, 100),)
    assert saved_changes(full, _manifest(databases={})) == (Change("app", "", 7, None),)
