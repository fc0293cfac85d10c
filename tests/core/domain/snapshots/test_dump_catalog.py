"""What core reads from the catalog of our engines, of third-party engines and of earlier releases."""

from __future__ import annotations

import copy
from typing import Any

import pytest

from hasteward.domain.snapshots.dump_catalog import DumpCatalog, Measurement
from hasteward.domain.snapshots.lost_data import DataKind


def with_shop(entry: object) -> DumpCatalog:
    return DumpCatalog({"databases": {"shop": entry}})


@pytest.mark.parametrize(
    ("stored", "expected"),
    [
        ({"databases": {"shop": {}}}, {"shop"}),
        ({"schemas": ["api", "shop"]}, {"api", "shop"}),
        ({"databases": ["shop"], "schemas": ["public"]}, {"shop"}),
        ({"databases": [0, 1]}, {"0", "1"}),
        ({"databases": {}}, set()),
        ({"databases": 2}, None),
        ({"databases": None, "schemas": ["public"]}, None),
        ({}, None),
    ],
)
def test_a_catalog_names_databases_or_schemas(stored: dict[str, Any], expected: set[str] | None) -> None:
    assert DumpCatalog(stored).databases == expected


@pytest.mark.parametrize(
    ("listed", "expected"),
    [
        (["api", "shop", "wiki"], True),
        ({"api": 1, "shop": {}}, True),
        (["shop"], False),
        ([], False),
        ("api shop", None),
    ],
)
def test_a_database_is_absent_only_from_a_list_or_a_mapping(listed: object, expected: bool | None) -> None:
    assert DumpCatalog({"databases": listed}).has_databases(["api", "shop"]) is expected


@pytest.mark.parametrize("listed", [None, ["shop"], {"shop": 7}, {"shop": None}, {"wiki": {"tables": []}}])
def test_nothing_is_known_about_a_database_without_an_entry(listed: object) -> None:
    catalog = DumpCatalog({"databases": listed})

    assert (catalog.describes("shop"), catalog.counts_no_tables("shop")) == (False, False)
    assert (catalog.tables_of("shop"), catalog.table_sizes("shop")) == (None, {})
    assert catalog.measured_databases == []


def test_an_empty_entry_describes_its_database() -> None:
    assert with_shop({}).describes("shop") is True


@pytest.mark.parametrize(
    ("tables", "expected"),
    [
        (["orders"], ["orders"]),
        ({"orders": "InnoDB"}, {"orders": "InnoDB"}),
        ([], []),
        (3, None),
        ("t", None),
    ],
)
def test_tables_are_a_list_or_a_mapping(tables: object, expected: object) -> None:
    assert with_shop({"tables": tables}).tables_of("shop") == expected


@pytest.mark.parametrize(
    ("counts", "expected"),
    [({"tables": 0}, True), ({"tables": 1}, False), ({"views": 0}, False), (None, False), (0, False)],
)
def test_only_a_count_of_zero_says_that_there_are_no_tables(counts: object, *, expected: bool) -> None:
    assert with_shop({"counts": counts}).counts_no_tables("shop") is expected


def test_an_empty_catalog_has_nothing() -> None:
    catalog = DumpCatalog({})

    assert (catalog.without_rows, catalog.directories, catalog.statistic("sizes")) == ({}, {}, {})
    assert (catalog.database_sizes({"shop": 1}), catalog.folder_sizes({"/srv": 1})) == ({}, {})
    assert (catalog.bytes_on_disk(""), catalog.file_sample("/srv/a"), catalog.has_doubt) == (0, set(), False)
    assert (catalog.with_samples_of([]), catalog.with_largest_tables(1)) == ({}, {})


def test_the_plain_keys_are_read_as_they_are_stored() -> None:
    catalog = DumpCatalog(
        {
            "without_rows": {"shop": ["log"]},
            "directories": {"/srv": "/mnt/srv"},
            "samples": {"/srv/a": "x y"},
            "doubt": "a page is torn",
            "recovered": {"time": "2026-01-02T03:04:05+00:00", "position": "7"},
        }
    )

    assert (catalog.without_rows, catalog.directories) == ({"shop": ["log"]}, {"/srv": "/mnt/srv"})
    assert (catalog.file_sample("/srv/a"), catalog.file_sample("/srv/b")) == ({"x", "y"}, set())
    assert (catalog.has_doubt, catalog.recovered_time) == (True, "2026-01-02T03:04:05+00:00")


def test_an_empty_value_counts_as_absent() -> None:
    catalog = DumpCatalog({"doubt": "", "directories": None, "databases": None})

    assert (catalog.has_doubt, catalog.directories, catalog.bytes_on_disk("databases")) == (False, {}, 0)


@pytest.mark.parametrize(
    ("listed", "expected"),
    [
        (["measured", "other"], {"measured": 30}),
        ([5], {"5": 50}),
        ({"measured": 900, "other": 7}, {"measured": 30, "other": 7}),
        ({"measured": {"bytes": 900}, "other": {"bytes": 7}}, {"measured": 30, "other": 7}),
        ({"a": {}, "b": "large", "c": {"bytes": None}, "d": 0}, {"d": 0}),
        ("measured", {}),
    ],
)
def test_a_measured_size_is_preferred_to_a_listed_size(listed: object, expected: dict[str, int]) -> None:
    measured = {"measured": 30, "5": 50}

    assert DumpCatalog({"schemas": listed}).database_sizes(measured) == expected
    assert DumpCatalog({"folders": listed}).folder_sizes(measured) == expected


def test_the_bytes_on_disk_are_those_under_the_engines_own_key() -> None:
    buckets = {"a": {"bytes": 5}, "b": {"bytes": "7"}, "c": {"bytes": None}, "d": {}}

    assert DumpCatalog({"buckets": buckets, "databases": {"e": {"bytes": 1}}}).bytes_on_disk("buckets") == 12


def test_a_statistic_is_found_under_any_key() -> None:
    catalog = DumpCatalog(
        {
            "flavour": "mariadb",
            "schemas": {"odd": "text", "shop": {"sizes": {"orders": 5, "users": 6}, "counts": None}},
            "buckets": {"photos": {"sizes": {"raw": "7"}, "counts": {"objects": 2}}},
        }
    )

    assert catalog.statistic("sizes") == {("shop", "orders"): 5, ("shop", "users"): 6, ("photos", "raw"): 7}
    assert catalog.statistic("counts") == {("photos", "objects"): 2}
    assert catalog.table_sizes("shop") == {"orders": 5, "users": 6}


def test_an_event_with_the_name_of_a_statistic_is_no_statistic() -> None:
    catalog = DumpCatalog(
        {"schemas": {"shop": {"counts": {"events": 1}}}, "events": {"shop": {"counts": "on"}}}
    )

    assert catalog.statistic("counts") == {("shop", "events"): 1}


def test_a_measurement_has_a_size_a_sample_and_columns() -> None:
    rows = {"orders": "5120 a b |c,d", "users": "7 a", "tags": "3 |c |d", "log": "0"}

    (shop,) = with_shop({"rows": rows}).measured_databases

    assert shop.measurements() == {
        "orders": Measurement(5120, frozenset("ab"), frozenset("cd")),
        "users": Measurement(7, frozenset("a"), frozenset()),
        "tags": Measurement(3, frozenset(), frozenset({"c |d"})),
        "log": Measurement(0, frozenset(), frozenset()),
    }


def test_a_measured_database_has_tables_or_collections_and_their_references() -> None:
    shop = {"rows": {}, "referenced": ["users", "orders"], "cyclic": ["teams"]}
    catalog = DumpCatalog({"schemas": {"api": {}, "shop": shop, "wiki": {"documents": {"pages": "1"}}}})

    described = [
        (database.name, database.member_kind, database.referenced, database.cyclic)
        for database in catalog.measured_databases
    ]

    assert described == [
        ("shop", DataKind.TABLE, ["users", "orders"], ["teams"]),
        ("wiki", DataKind.COLLECTION, [], []),
    ]


@pytest.mark.parametrize("rows", [7, ["7"], {"orders": 7}, {"orders": "7", "users": "many"}, {"orders": ""}])
def test_rows_of_another_form_are_no_measurements(rows: object) -> None:
    assert with_shop({"rows": rows}).measured_databases == []


def test_a_smaller_catalog_keeps_the_samples_of_the_given_paths() -> None:
    catalog = DumpCatalog({"folders": ["/srv"], "samples": {"/srv/a": "x", "/srv/b": "y"}})

    assert catalog.with_samples_of({"/srv/b"}) == {"folders": ["/srv"], "samples": {"/srv/b": "y"}}


@pytest.mark.parametrize("key", ["databases", "schemas"])
def test_a_smaller_catalog_keeps_the_largest_tables_and_all_other_keys(key: str) -> None:
    shop = {"rows": {"orders": "10 a b", "users": "9 b"}, "referenced": ["users", "orders"], "bytes": 1}
    entries = {"shop": shop, "wiki": {"documents": {"pages": "11"}}, "api": {"rows": {"keys": "8"}}, "old": 7}
    stored = {key: entries, "flavour": "mariadb"}
    original = copy.deepcopy(stored)

    assert DumpCatalog(stored).with_largest_tables(2) == {
        key: {
            "shop": {"rows": {"orders": "10 a b"}, "referenced": ["orders"], "bytes": 1},
            "wiki": {"documents": {"pages": "11"}, "referenced": []},
            "api": {"rows": {}, "referenced": []},
            "old": 7,
        },
        "flavour": "mariadb",
    }
    assert stored == original
