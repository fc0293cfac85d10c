# ruff: noqa: S608, F811 - statements of a test; imported fixtures
"""After a restore, no counter gives out a number that a column still holds."""

from __future__ import annotations

from typing import Any

import pytest

from tests.engines.sql.mysql.restore.test_concurrent_changes import server  # noqa: F401 - a fixture
from tests.engines.sql.mysql.restore.test_schema_copies import oracle, warned  # noqa: F401 - a fixture

pytestmark = pytest.mark.servers

SHOP = """USE tiny; CREATE TABLE customers (id INT AUTO_INCREMENT PRIMARY KEY); CREATE DATABASE far;
CREATE TABLE far.orders (customer INT, FOREIGN KEY (customer) REFERENCES tiny.customers (id));"""
SIGN_UP = "INSERT INTO tiny.customers VALUES (); INSERT INTO far.orders VALUES (LAST_INSERT_ID());"
#: by name: the options of a sequence, the numbers that its column holds, and its next number after a restore
SEQUENCES = {
    "plain": ("", "(7)", 8),
    "galera": ("INCREMENT BY 0", "(7)", 8),
    "ahead": ("START WITH 50", "(7)", 50),
    "down": ("INCREMENT BY -2", "(-1), (-7), (5)", -9),
    "odd": ("INCREMENT BY 2", "(7), (100)", 9),
    "bounded": ("MAXVALUE 99", "(7), (5000)", 8),
    "around": ("MAXVALUE 3 START WITH 2 CYCLE", "(1), (2), (3)", 2),
    "first_round": ("MAXVALUE 99 CYCLE", "(1), (2)", 3),
}


def test_an_id_that_a_live_table_refers_to_is_not_given_out_again(server: Any, steward: Any) -> None:
    server.sql(SHOP + SIGN_UP)
    steward.backup()
    server.sql(SIGN_UP)

    checks = steward.restore("tiny").outcome.checks
    server.sql(SIGN_UP)
    steward.undo()
    server.sql(f"{SIGN_UP} SET foreign_key_checks = 0; DROP TABLE tiny.customers")
    steward.restore("tiny", table="customers")

    assert server.sql(f"{SIGN_UP} SELECT * FROM far.orders").split() == ["1", "2", "3", "4", "5"]
    assert checks[-1].endswith("tiny.customers.id was behind far.orders.customer, and goes on after 2")


@pytest.mark.long
def test_a_live_counter_passes_the_ids_that_restored_rows_refer_to(server: Any, steward: Any) -> None:
    server.sql(SHOP + SIGN_UP * 2)
    steward.backup()
    cache_statistics = "SHOW TABLE STATUS FROM tiny"
    server.sql(f"{cache_statistics}; SET foreign_key_checks = 0; TRUNCATE tiny.customers")

    steward.restore("far")

    assert server.sql(f"{SIGN_UP} SELECT * FROM far.orders").split() == ["1", "2", "3"]


@pytest.mark.parametrize("server", ["mariadb"], indirect=True)
@pytest.mark.parametrize("copy", ["", pytest.param("copy", marks=pytest.mark.long)])
def test_sequences_pass_the_numbers_that_they_would_repeat(server: Any, steward: Any, copy: str) -> None:
    for name, (options, rows, _) in SEQUENCES.items():
        server.sql(
            f"USE tiny; CREATE SEQUENCE {name} {options}; CREATE TABLE of_{name}"
            f" (n INT DEFAULT NEXTVAL({name})); INSERT INTO of_{name} VALUES {rows}"
        )
    server.sql(
        "CREATE DATABASE far; CREATE SEQUENCE far.cached; DO NEXTVAL(far.cached); USE tiny;"
        "CREATE SEQUENCE logged; CREATE TABLE bills (n TEXT); INSERT INTO bills VALUES ('B-9'), ('B-12');"
        "CREATE TRIGGER b BEFORE INSERT ON bills FOR EACH ROW SET NEW.n = CONCAT('B-', NEXTVAL(far.cached));"
        "CREATE TRIGGER c AFTER INSERT ON bills FOR EACH ROW INSERT INTO log VALUES (NEXTVAL(logged))"
    )
    expected = {name: number for name, (*_, number) in SEQUENCES.items()} | {"far.cached": 13, "logged": 3}
    if copy:  # It lacks the trigger that names another schema, and changes nothing there.
        expected["far.cached"] = 2
    steward.backup()

    steward.restore("tiny", rename=copy)

    assert {name: int(server.sql(f"SELECT NEXTVAL({name})", copy or "tiny")) for name in expected} == expected
    if copy:
        steward.reporter.events.clear()
        assert (steward.verify().result, warned(steward, "restore.sequence")) == ("verified", [])
