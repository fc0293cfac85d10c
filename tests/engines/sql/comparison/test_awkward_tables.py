"""Tables, keys and settings that get in the way of a comparison. The other tables still come back."""

# ruff: noqa: S608  the statements are test data

from __future__ import annotations

import pytest

from tests.engines.sql.comparison.support.comparison_kit import (
    ORDERS,
    Shop,
    only_mariadb_and_mysql,
    only_postgresql,
)

pytestmark = pytest.mark.servers

ALL_ITEMS = ["100|10", "110|11", "200|20"]


def test_a_changed_type_is_named_and_a_wider_one_changes_nothing(shop: Shop) -> None:
    shop.sql(f"""{ORDERS}
        CREATE TABLE prices (id int PRIMARY KEY, amount decimal(6, 1));
        INSERT INTO prices VALUES (1, 1.5), (2, 2.5)""")
    shop.backup()
    retype = "ALTER TABLE {} ALTER {} TYPE {}" if shop.is_postgresql else "ALTER TABLE {} MODIFY {} {}"
    shop.sql(retype.format("prices", "amount", "int"))
    shop.sql(retype.format("items", "id", "bigint"))
    shop.sql("DELETE FROM items WHERE id = 100")

    report = shop.diff()
    shop.apply()

    assert "amount" in report.notes("prices")["rows.changed_type"]
    assert not report.counts("prices")
    assert report.counts("items") == {"missing": 1, "inserts": 1}
    assert shop.rows("items") == ALL_ITEMS


@pytest.mark.long
def test_more_digits_after_the_point_change_no_row(shop: Shop) -> None:
    moment = "timestamp" if shop.is_postgresql else "datetime"
    shop.sql(f"""
        CREATE TABLE prices (id decimal(4) PRIMARY KEY, amount decimal(6, 1), seen {moment}(0));
        INSERT INTO prices VALUES (1, 1.5, '2026-01-02'), (2, -2, '2026-01-03'), (3, NULL, NULL)""")
    shop.backup()
    retype = (
        "ALTER TABLE prices ALTER {} TYPE {}" if shop.is_postgresql else "ALTER TABLE prices MODIFY {} {}"
    )
    for column, new_type in {
        "id": "decimal(6, 2)",
        "amount": "decimal(8, 3)",
        "seen": f"{moment}(6)",
    }.items():
        shop.sql(retype.format(column, new_type))
    migrated = shop.rows("prices")
    shop.sql("DELETE FROM prices WHERE id = 1")

    report = shop.diff()
    shop.apply()

    assert report.counts("prices") == {"missing": 1, "inserts": 1}
    assert shop.rows("prices") == migrated


def test_another_time_zone_changes_no_row(shop: Shop) -> None:
    column_type, setting = ("timestamptz", "timezone") if shop.is_postgresql else ("timestamp", "time_zone")
    shop.sql(f"""
        CREATE TABLE visits (id int PRIMARY KEY, seen {column_type} NULL);
        INSERT INTO visits VALUES (1, '2026-01-02 03:04:05'), (2, '2026-07-02 03:04:05')""")
    visits = shop.rows("visits")
    with shop.server.setting(setting, "-03:00"):
        shop.backup()
    shop.sql("DELETE FROM visits WHERE id = 1")

    with shop.server.setting(setting, "+05:30"):
        report = shop.diff()
        shop.apply()

    assert report.counts("visits") == {"missing": 1, "inserts": 1}
    assert shop.rows("visits") == visits


@only_postgresql
@pytest.mark.parametrize(("earlier", "later"), [("hex", "escape"), ("escape", "hex")])
def test_another_bytea_output_changes_no_row(shop: Shop, earlier: str, later: str) -> None:
    shop.sql(r"""
        CREATE TABLE files (id int PRIMARY KEY, content bytea);
        INSERT INTO files VALUES (1, '\x00415c'), (2, '\xff42')""")
    with shop.server.setting("bytea_output", earlier):
        shop.backup()
    shop.sql("DELETE FROM files WHERE id = 1")

    with shop.server.setting("bytea_output", later):
        report = shop.diff()
        shop.apply()

    assert report.counts("files") == {"missing": 1, "inserts": 1}
    assert shop.rows("files") == [r"1|\x00415c", r"2|\xff42"]


def test_a_key_that_differs_only_in_case_does_not_stop_the_other_rows(shop: Shop) -> None:
    if shop.is_postgresql:
        shop.sql("CREATE EXTENSION citext; CREATE TABLE logins (name citext PRIMARY KEY, visits int)")
    else:
        shop.sql("CREATE TABLE logins (name varchar(20) PRIMARY KEY, visits int)")
    shop.sql("INSERT INTO logins VALUES ('ann', 1), ('bob', 2)")
    shop.backup()
    shop.sql("DELETE FROM logins WHERE name = 'ann'; UPDATE logins SET name = 'Bob'")

    shop.diff()
    shop.apply()

    assert shop.rows("logins") == ["ann|1", "Bob|2"]


def test_a_row_whose_unique_value_was_taken_is_left_out_with_its_children(shop: Shop) -> None:
    shop.sql(f"{ORDERS} ALTER TABLE customers ADD UNIQUE (name)")
    shop.backup()
    shop.sql("DELETE FROM customers; INSERT INTO customers VALUES (3, 'ann', 'Bern')")

    report = shop.diff()
    shop.apply()

    assert report.counts("customers") == {"missing": 2, "new": 1, "inserts": 1, "conflicts": 1}
    assert shop.rows("customers") == ["2|bob|Rome", "3|ann|Bern"]
    assert shop.rows("orders") == ["20|2"]


@pytest.mark.long
def test_swapped_unique_values_stop_the_file_until_they_are_struck_out(shop: Shop) -> None:
    shop.sql("""
        CREATE TABLE guests (id int PRIMARY KEY, city text, seat int UNIQUE);
        INSERT INTO guests VALUES (1, 'Oslo', 1), (2, 'Rome', 2), (3, 'Bern', 3)""")
    shop.backup()
    shop.sql("UPDATE guests SET seat = NULL; UPDATE guests SET seat = 3 - id")

    shop.diff("--changed", "guests.seat")
    shop.apply_is_stopped()
    assert shop.rows("guests") == ["1|Oslo|2", "2|Rome|1", "3|Bern|0"]

    shop.strike_out("Oslo")
    shop.strike_out("Rome")
    shop.apply()
    assert shop.rows("guests") == ["1|Oslo|2", "2|Rome|1", "3|Bern|3"]


def test_an_added_column_takes_its_default_and_one_that_needs_a_value_is_named(shop: Shop) -> None:
    shop.sql(ORDERS)
    shop.backup()
    shop.sql("""
        DELETE FROM customers WHERE id = 1;
        ALTER TABLE customers ADD points int NOT NULL DEFAULT 5;
        UPDATE customers SET points = 6;
        ALTER TABLE items ADD amount int NOT NULL DEFAULT 1;
        ALTER TABLE items ALTER amount DROP DEFAULT""")

    report = shop.diff()
    shop.apply()

    assert report.counts("customers") == {"missing": 1, "inserts": 1}
    assert "amount" in report.notes("items")["rows.required_column"]
    assert shop.rows("customers") == ["1|ann|Oslo|5", "2|bob|Rome|6"]
    assert shop.rows("items") == ["200|20|1"]


@pytest.mark.long
def test_rows_of_a_dropped_partition_return_to_their_root(shop: Shop) -> None:
    create = "CREATE TABLE events (id int PRIMARY KEY) PARTITION BY RANGE (id)"
    if shop.is_postgresql:
        shop.sql(f"""{create};
            CREATE TABLE early PARTITION OF events FOR VALUES FROM (0) TO (10);
            CREATE TABLE rest PARTITION OF events DEFAULT""")
    else:
        shop.sql(f"{create} (PARTITION early VALUES LESS THAN (10), PARTITION rest VALUES LESS THAN (99))")
    shop.sql("INSERT INTO events VALUES (1), (2), (11)")
    shop.backup()
    shop.sql("DROP TABLE early" if shop.is_postgresql else "ALTER TABLE events DROP PARTITION early")

    report = shop.diff()
    shop.apply()

    assert list(report.tables) == ["events"]
    assert shop.rows("events") == ["1", "2", "11"]


def test_a_table_without_a_key_is_only_counted(shop: Shop) -> None:
    shop.sql(f"{ORDERS} CREATE TABLE marks (mark int); INSERT INTO marks VALUES (1), (1), (1), (2)")
    shop.backup()
    shop.sql("DELETE FROM items; DELETE FROM marks; INSERT INTO marks VALUES (1), (3)")

    report = shop.diff()
    shop.apply()

    assert report.counts("marks") == {"missing": 3, "new": 1}
    assert list(report.notes("marks")) == ["rows.no_key"]
    assert shop.rows("marks") == ["1", "3"]
    assert shop.rows("items") == ALL_ITEMS


@only_mariadb_and_mysql
def test_a_table_without_transactions_is_only_counted(shop: Shop) -> None:
    shop.sql(f"{ORDERS} CREATE TABLE hits (id int PRIMARY KEY) ENGINE=MyISAM; INSERT INTO hits VALUES (1)")
    shop.backup()
    shop.sql("DELETE FROM items; DELETE FROM hits")

    report = shop.diff()
    shop.apply()

    assert report.counts("hits") == {"missing": 1}
    assert "MyISAM" in report.notes("hits")["rows.not_transactional"]
    assert shop.rows("hits") == []
    assert shop.rows("items") == ALL_ITEMS


def test_a_dropped_table_points_to_restore(shop: Shop) -> None:
    shop.sql(ORDERS)
    shop.backup()
    shop.sql("DROP TABLE items; DELETE FROM orders")

    report = shop.diff()
    shop.apply()

    assert "restore" in report.notes("items")["rows.dropped_table"]
    assert shop.rows("orders") == ["10|1", "11|1", "20|2"]


def test_one_table_comes_back_with_only_the_children_that_its_cascade_removed(shop: Shop) -> None:
    shop.sql(f"{ORDERS} CREATE TABLE carts (id int PRIMARY KEY); INSERT INTO carts VALUES (1)")
    shop.backup()
    shop.sql("DELETE FROM customers WHERE id = 1; DELETE FROM orders WHERE id = 20; DELETE FROM carts")

    report = shop.diff("--table", "customers")
    shop.apply()

    assert sorted(report.tables) == ["customers", "items", "orders"]
    assert shop.rows("orders") == ["10|1", "11|1"]
    assert shop.rows("items") == ["100|10", "110|11"]
    assert shop.rows("carts") == []
