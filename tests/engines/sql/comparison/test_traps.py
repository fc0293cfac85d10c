"""Cases in which simply putting rows back would give wrong data without an error."""

# ruff: noqa: S608  the statements are test data

from __future__ import annotations

import pytest

from tests.engines.sql.comparison.support.comparison_kit import ORDERS, Shop, only_mariadb_and_mysql

pytestmark = pytest.mark.servers


def create_trigger(shop: Shop, name: str, event: str, statement: str) -> None:
    if shop.is_postgresql:
        body = f"BEGIN {statement.removeprefix('SET ')}; RETURN NEW; END"
        shop.sql(f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $${body}$$")
        statement = f"EXECUTE FUNCTION {name}()"
    shop.sql(f"CREATE TRIGGER {name} {event} FOR EACH ROW {statement}")


def test_orders_are_not_given_to_another_customer_with_the_same_key(shop: Shop) -> None:
    shop.sql(ORDERS)
    shop.backup()
    shop.sql("DELETE FROM customers; INSERT INTO customers VALUES (1, 'eve', 'Bern')")

    report = shop.diff()
    shop.apply()

    assert report.counts("orders") == {"missing": 3, "inserts": 1, "conflicts": 2}
    assert report.counts("items") == {"missing": 3, "inserts": 1, "conflicts": 2}
    assert shop.rows("customers") == ["1|eve|Bern", "2|bob|Rome"]
    assert shop.rows("orders") == ["20|2"]
    assert shop.rows("items") == ["200|20"]


@pytest.mark.long
def test_orders_of_a_changed_customer_return_when_the_user_trusts_the_key(shop: Shop) -> None:
    shop.sql(ORDERS)
    shop.backup()
    shop.sql("DELETE FROM orders; UPDATE customers SET city = 'Bern' WHERE id = 1")

    (doubted_table,) = shop.diff().doubted_keys
    shop.diff("--trust-key", doubted_table)
    shop.apply()

    assert shop.rows("customers") == ["1|ann|Bern", "2|bob|Rome"]
    assert shop.rows("items") == ["100|10", "110|11", "200|20"]


@pytest.mark.long
def test_rows_that_were_deleted_on_purpose_stay_deleted_with_two_backups(shop: Shop) -> None:
    shop.sql(ORDERS)
    before = shop.backup()
    shop.sql("DELETE FROM customers WHERE id = 1")
    after = shop.backup()
    shop.sql("DELETE FROM customers WHERE id = 2")

    shop.diff(before, after)
    shop.apply()

    assert shop.rows("customers") == ["1|ann|Oslo"]
    assert shop.rows("orders") == ["10|1", "11|1"]


def test_only_the_named_column_is_put_back(shop: Shop) -> None:
    shop.sql(ORDERS)
    shop.backup()
    shop.sql("UPDATE customers SET name = 'oops'; UPDATE customers SET city = 'Bern' WHERE id = 1")
    differences = {"changed": 2, "columns": {"name": 2, "city": 1}}
    assert shop.diff().counts("customers") == differences

    report = shop.diff("--changed", "customers.name")
    shop.apply()

    assert report.counts("customers") == differences | {"updates": 2}
    assert "name" in report.notes("customers")["rows.overwrites"]
    assert shop.rows("customers") == ["1|ann|Bern", "2|bob|Rome"]


def test_a_write_after_the_comparison_stops_the_whole_file(shop: Shop) -> None:
    shop.sql(ORDERS)
    shop.backup()
    shop.sql("DELETE FROM customers WHERE id = 1; UPDATE customers SET name = 'oops'")
    shop.diff("--changed", "customers.name")
    shop.sql("UPDATE customers SET name = 'Oops'")

    assert "customers" in shop.apply_is_stopped()
    assert shop.rows("customers") == ["2|Oops|Rome"]
    assert shop.rows("orders") == ["20|2"]


def test_a_child_is_linked_again_only_if_it_has_no_parent_and_its_parent_returns(shop: Shop) -> None:
    shop.sql(f"""{ORDERS}
        CREATE TABLE tickets (id int PRIMARY KEY, customer int, state text,
          FOREIGN KEY (customer) REFERENCES customers (id) ON DELETE SET NULL);
        INSERT INTO tickets VALUES (1, 1, 'open'), (2, 1, 'open'), (3, 1, 'open'), (4, 2, 'open')""")
    shop.backup()
    shop.sql("""
        DELETE FROM customers WHERE id = 1;
        UPDATE tickets SET state = 'closed' WHERE id = 2;
        UPDATE tickets SET customer = 2 WHERE id = 3;
        UPDATE tickets SET customer = NULL WHERE id = 4""")

    shop.diff()
    shop.apply()

    assert shop.rows("tickets") == ["1|1|open", "2|1|closed", "3|2|open", "4|NULL|open"]


def test_triggers_are_named_and_their_counters_stay_right(shop: Shop) -> None:
    shop.sql(f"{ORDERS} ALTER TABLE customers ADD total int; UPDATE customers SET total = 3 - id")
    count_up = "UPDATE customers SET total = total + 1 WHERE id = NEW.customer"
    create_trigger(shop, "count_up", "AFTER INSERT ON orders", count_up)
    shop.backup()
    shop.sql("DELETE FROM customers WHERE id = 1; DELETE FROM orders; UPDATE customers SET total = 0")

    report = shop.diff("--trust-key", "customers")
    shop.apply()

    assert "count_up" in report.notes("orders")["rows.triggers"]
    assert shop.rows("customers") == ["1|ann|Oslo|2", "2|bob|Rome|1"]


def test_a_trigger_that_keeps_changing_the_rows_stops_the_file(shop: Shop) -> None:
    shop.sql(ORDERS)
    create_trigger(shop, "on_insert", "BEFORE INSERT ON customers", "SET NEW.name = upper(NEW.name)")
    create_trigger(shop, "on_update", "BEFORE UPDATE ON customers", "SET NEW.name = upper(NEW.name)")
    shop.backup()
    shop.sql("DELETE FROM customers WHERE id = 1")

    shop.diff()
    error = shop.apply_is_stopped()

    assert "customers" in error
    assert "trigger" in error
    assert shop.rows("customers") == ["2|bob|Rome"]


@only_mariadb_and_mysql
def test_a_float_is_compared_and_put_back_with_all_its_digits(shop: Shop) -> None:
    shop.sql("""
        CREATE TABLE parts (id int PRIMARY KEY, name text, weight float);
        INSERT INTO parts VALUES (1, 'bolt', 1234567), (2, 'nut', 7654321)""")
    shop.backup()
    shop.sql("UPDATE parts SET name = 'oops'; DELETE FROM parts WHERE id = 2")

    shop.diff("--changed", "parts.name")
    shop.sql("UPDATE parts SET weight = 1234568")
    assert "a row has changed since the comparison" in shop.apply_is_stopped()
    report = shop.diff("--changed", "parts.name", "--changed", "parts.weight")
    shop.apply()

    assert "rows.rounded" not in report.notes("parts")
    assert shop.sql("SELECT name, weight + 0e0 FROM parts ORDER BY id") == ["bolt|1234567", "nut|7654321"]


def test_a_renamed_column_does_not_come_back_empty(shop: Shop) -> None:
    shop.sql(ORDERS)
    shop.backup()
    shop.sql("DELETE FROM customers WHERE id = 1; ALTER TABLE items RENAME COLUMN order_id TO purchase")

    report = shop.diff()
    shop.apply()

    assert "order_id" in report.notes("items")["rows.lost_column"]
    assert shop.rows("items") == ["200|20"]
    assert shop.rows("orders") == ["10|1", "11|1", "20|2"]


def test_a_row_whose_key_was_updated_is_pointed_out_and_can_be_struck_out(shop: Shop) -> None:
    shop.sql(f"{ORDERS} INSERT INTO customers VALUES (3, 'cleo', 'Cairo')")
    shop.backup()
    shop.sql("UPDATE customers SET id = 4 WHERE id = 3; DELETE FROM customers WHERE id = 1")

    report = shop.diff()
    shop.strike_out("Cairo")
    shop.apply()

    assert list(report.notes("customers")) == ["rows.updated_key"]
    assert shop.rows("customers") == ["1|ann|Oslo", "2|bob|Rome", "4|cleo|Cairo"]


def test_sequences_advance_past_the_restored_keys_and_are_never_lowered(shop: Shop) -> None:
    identity = "GENERATED ALWAYS AS IDENTITY" if shop.is_postgresql else "AUTO_INCREMENT"
    for table in ("restarted", "ahead"):
        shop.sql(f"""
            CREATE TABLE {table} (id int {identity} PRIMARY KEY, name text);
            INSERT INTO {table} (name) VALUES ('a'), ('b')""")
    shop.backup()
    shop.sql("TRUNCATE restarted RESTART IDENTITY" if shop.is_postgresql else "TRUNCATE restarted")
    shop.sql("INSERT INTO ahead (name) VALUES ('c'); DELETE FROM ahead")

    shop.diff()
    shop.apply()
    shop.sql("INSERT INTO restarted (name) VALUES ('next'); INSERT INTO ahead (name) VALUES ('next')")

    assert shop.rows("restarted") == ["1|a", "2|b", "3|next"]
    assert shop.rows("ahead") == ["1|a", "2|b", "4|next"]
