# ruff: noqa: S608 - statements of a test
"""A dropped table comes back under its own name, with all that belongs to it."""

from __future__ import annotations

import contextlib
import itertools
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward import InvalidInput, Refused
from hasteward_sql.mysql.collect.parked_tables import parked_name

from tests.engines.sql.mysql.restore.test_concurrent_changes import watched
from tests.engines.sql.mysql.restore.test_schema_copies import become, oracle, restored, warned  # noqa: F401 - oracle is a fixture
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql
from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.servers
#: the routine is older than the collation of the schema, so its dump alters the schema
SHOP = """
CREATE DATABASE s CHARACTER SET latin1; CREATE DATABASE far; CREATE TABLE far.f (n INT PRIMARY KEY); USE s;
CREATE PROCEDURE p() DO 1; ALTER DATABASE s CHARACTER SET utf8mb4;
CREATE TABLE customers (n INT PRIMARY KEY); CREATE TABLE log (n INT);
CREATE TABLE orders (n INT PRIMARY KEY AUTO_INCREMENT, c INT, f INT, up INT, note CHAR(9) DEFAULT 'é;',
  KEY (note), CHECK (note <> ''), FOREIGN KEY (c) REFERENCES customers (n) ON DELETE CASCADE,
  CONSTRAINT away FOREIGN KEY (f) REFERENCES far.f (n), FOREIGN KEY (up) REFERENCES orders (n));
CREATE TABLE items (o INT, FOREIGN KEY (o) REFERENCES orders (n));
CREATE TRIGGER z AFTER INSERT ON orders FOR EACH ROW INSERT INTO log VALUES (NEW.n);
CREATE TRIGGER a AFTER INSERT ON s.orders FOR EACH ROW INSERT INTO log VALUES (-NEW.n);
CREATE TRIGGER other BEFORE INSERT ON items FOR EACH ROW DO 1; CREATE VIEW v AS SELECT n FROM orders;
INSERT INTO customers VALUES (1), (2); INSERT INTO orders (n, c) VALUES (1, 1), (2, 2), (50, 1);
DELETE FROM orders WHERE n = 50; DELETE FROM log; INSERT INTO items VALUES (1);
CREATE USER clerk; GRANT SELECT, UPDATE (note) ON s.orders TO clerk;
"""
DROP = "SET foreign_key_checks = 0; DROP TABLE IF EXISTS s.orders;"
AROUND = "SHOW TABLES FROM s; SHOW CREATE TABLE s.items; SHOW TRIGGERS FROM s; SHOW CREATE DATABASE s"
#: a client that is cut off when the number in the file `left` has been counted down by changes of tables
CUT_OFF = """#!/bin/sh
case "$*" in *--binary-mode*) ;; *) exec {client} "$@" ;; esac
awk -v file={left} 'BEGIN {{ getline left <file; close(file) }} left {{ print }}
  left && /^(RENAME|ALTER TABLE|DROP (TRIGGER|DATABASE)|CREATE .*TRIGGER)/ {{
    print --left >file; close(file) }}
' | {client} "$@"
"""


@pytest.fixture(params=["mariadb", pytest.param("oracle", marks=[pytest.mark.long, needs_mysql])])
def server(request: pytest.FixtureRequest, steward: Any) -> Iterator[Any]:
    found = request.getfixturevalue(request.param)
    steward.via = standalone_kit.HostRef(found.prefix)
    found.sql(f"DROP DATABASE IF EXISTS hasteward_schema; {SHOP}")
    yield found
    drops = "".join(f"DROP DATABASE `{name}`;" for name in found.schemas())
    found.sql(f"SET foreign_key_checks = 0; {drops} DROP USER IF EXISTS clerk, few@localhost")


def content(server: Any) -> list[str]:
    """MariaDB rewords the name of a table in its triggers when it is renamed."""
    return str(server.content("s")).replace("`", "").replace("s.orders", "orders").split()


def test_it_comes_back_whole_and_undo_takes_it_out_and_in_again(server: Any, steward: Any) -> None:
    steward.backup()
    server.sql("REVOKE UPDATE (note) ON s.orders FROM clerk")  # This stays revoked.
    whole = content(server), server.sql("SHOW GRANTS FOR clerk")
    dropped = server.sql(f"{DROP} {AROUND}")

    assert restored(steward, "s", table="orders").restored == ("s.orders",)
    assert (content(server), server.sql("SHOW GRANTS FOR clerk")) == whole
    assert server.sql("INSERT INTO s.orders (c, up) VALUES (2, 1); SELECT * FROM s.log") == "51\n-51\n"
    for breach in ("INSERT INTO s.items VALUES (9)", "INSERT INTO s.orders (up) VALUES (9)"):
        with pytest.raises(AssertionError, match="foreign key constraint fails"):
            server.sql(breach)
    with pytest.raises(InvalidInput, match="table orders of s exists"):
        restored(steward, "s", table="orders")

    used = server.sql("SELECT * FROM s.orders; DELETE FROM s.log")
    steward.undo()
    assert server.sql(AROUND) == dropped
    server.sql("DELETE FROM s.customers; INSERT INTO s.customers VALUES (1), (2)")
    steward.undo(steward.last)
    assert server.sql("SELECT * FROM s.orders") == used
    again = "INSERT INTO s.orders (n, c) VALUES (70, 2); DELETE FROM s.customers WHERE n = 2"
    assert server.sql(f"{again}; SELECT * FROM s.log; SELECT * FROM s.v") == "70\n-70\n1\n"
    (revoked,) = warned(steward, "restore.left_out") + warned(steward, "restore.foreign_key")
    assert revoked.startswith("account clerk@% exists, and lacks grants")


def test_the_dropped_definer_of_a_trigger_is_lacking_and_its_remedy_works(server: Any, steward: Any) -> None:
    server.sql(
        "CREATE USER few@localhost; GRANT ALL ON s.* TO few@localhost;"
        "CREATE DEFINER = few@localhost TRIGGER s.theirs BEFORE INSERT ON s.orders FOR EACH ROW DO 1"
    )
    steward.backup()
    server.sql(f"{DROP} DROP USER few@localhost")

    (lack,) = steward.restore("s", table="orders").lacks

    assert lack.name == "definer few@localhost of a trigger on orders in s"
    assert server.sql(f"{lack.remedy} INSERT INTO s.orders () VALUES (); SELECT * FROM s.log") == "51\n-51\n"


@pytest.mark.long
def test_what_no_longer_fits_is_named(server: Any, steward: Any) -> None:
    server.sql(
        "USE s; ALTER TABLE orders ADD gone INT;"
        "CREATE TRIGGER stale BEFORE UPDATE ON orders FOR EACH ROW SET NEW.gone = 1;"
        "ALTER TABLE orders DROP gone"
    )
    steward.backup()
    server.sql(
        f"{DROP} USE s; DROP USER clerk; DELETE FROM customers WHERE n = 2;"
        "INSERT INTO items VALUES (7), (8);"
        "CREATE TRIGGER z BEFORE DELETE ON log FOR EACH ROW DO 1; ALTER TABLE far.f MODIFY n CHAR(9);"
        "ALTER DATABASE s CHARACTER SET ascii"
    )
    lacks = steward.restore("s", table="orders", keep_old=False).lacks

    assert [text.partition(" is left out: ")[0] for text in warned(steward, "restore.left_out")] == [
        "account clerk@% does not exist, so this",
    ]
    assert {lack.name for lack in lacks[:3]} == {
        "trigger z in s",
        "trigger stale in s",
        "foreign key orders.away in s",
    }
    assert [lack.text for lack in lacks[3:]] == [
        "the parents for foreign key items.items_ibfk_1 in s: 2 rows without a parent in s.orders",
        "the parents for foreign key orders.orders_ibfk_1 in s: 1 row without a parent in s.customers",
    ]
    used = "USE s; INSERT INTO orders () VALUES (); SELECT n, @@character_set_database FROM log"
    assert (server.sql(used), server.schemas()) == ("-51\tascii\n", ["far", "s"])


@pytest.mark.long
def test_keys_that_others_have_lost_or_that_have_followed_a_rename_are_named(
    server: Any, steward: Any
) -> None:
    server.sql(
        "USE s; DROP TRIGGER a; DROP TRIGGER z;"
        "CREATE TABLE notes (o INT, FOREIGN KEY (o) REFERENCES orders (n));"
        "CREATE TABLE far.bills (o INT, c INT, FOREIGN KEY (o) REFERENCES s.orders (n),"
        " FOREIGN KEY (c) REFERENCES s.customers (n))"
    )
    steward.backup()
    server.sql("USE s; ALTER TABLE notes DROP FOREIGN KEY notes_ibfk_1; RENAME TABLE orders TO broken")

    taken, *lost = restored(steward, "s", table="orders").lacks

    assert taken.name == "foreign key orders.away in s"
    assert [lack.text for lack in lost] == [
        "foreign key items.items_ibfk_1 in s: it now refers to s.broken",
        "foreign key notes.notes_ibfk_1 in s: it is gone",
    ]
    assert [text.partition(";")[0] for text in warned(steward, "restore.left_out")] == [
        "foreign key bills.bills_ibfk_1 in far now refers to s.broken, and may have referred to orders",
    ]
    for lack, table in zip(lost, ("items", "notes"), strict=True):
        assert "REFERENCES `orders`" in server.sql(f"{lack.remedy}; SHOW CREATE TABLE s.{table}")


@pytest.mark.parametrize("server", ["mariadb"], indirect=True)
def test_a_backup_leaves_out_what_a_killed_restore_has_parked(server: Any, steward: Any) -> None:
    home = "hasteward_new_20260101T000000Z_1"
    server.sql(f"CREATE DATABASE {home}; USE s; DROP TABLE items; RENAME TABLE orders TO {parked_name(home)}")

    steward.backup()

    assert [b"hasteward_parked" in data for data in steward.repository.files.values()] == [False, False]
    assert warned(steward, "dump.again") == []


@pytest.mark.long
def test_its_sequences_come_if_they_are_missing(mariadb: Any, steward: Any) -> None:
    made = "".join(f"CREATE SEQUENCE {name} NOCACHE;" for name in ("a", "b", "c", "d", "unused"))
    mariadb.sql(
        f"CREATE DATABASE q; USE q; {made} CREATE TABLE t (a INT DEFAULT NEXTVAL(a),"
        " b INT DEFAULT NEXTVAL(b), c INT DEFAULT NEXTVAL(c), d INT);"
        "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.d = NEXT VALUE FOR d;"
        "INSERT INTO t VALUES ()"
    )
    try:
        steward.backup()
        mariadb.sql("USE q; DROP TABLE t, a, c, d, unused; DO SETVAL(b, 8); CREATE SEQUENCE c NOCACHE")
        restored(steward, "q", table="t", keep_old=False)
        assert warned(steward, "restore.sequence") == ["sequence q.c was behind q.t.c, and goes on after 1"]
        used = mariadb.sql("USE q; INSERT INTO t VALUES (); SELECT * FROM t; SHOW TABLES")
        assert " ".join(used.split()) == "1 1 1 1 2 9 2 2 a b c d t"
    finally:
        mariadb.sql("DROP DATABASE q")


@pytest.mark.long
def test_tables_that_refer_to_each_other_come_back_in_any_order(server: Any, steward: Any) -> None:
    whole = content(server)
    steward.backup()
    server.sql(f"{DROP} DROP TABLE s.customers")
    first = restored(steward, "s", table="orders")
    second = restored(steward, "s", table="customers")
    assert (content(server), second.lacks) == (whole, ())
    assert [lack.reason for lack in first.lacks] == ["table s.customers is missing, so new rows are refused"]


@pytest.mark.long
@pytest.mark.parametrize("server", ["mariadb"], indirect=True)
def test_the_owner_of_the_schema_takes_over_the_triggers_only_if_forced(server: Any, steward: Any) -> None:
    steward.backup()
    become(
        steward,
        server,
        DROP + "".join(f"GRANT ALL ON `{one}`.* TO few@localhost;" for one in ("s", "haste%")),
    )
    with pytest.raises(Refused, match="other definers"):
        restored(steward, "s", table="orders")
    restored(steward, "s", table="orders", force=True)
    assert server.sql("INSERT INTO s.orders () VALUES (); SELECT * FROM s.log") == "51\n-51\n"


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("server", ["mariadb"], indirect=True)
def test_killed_with_its_client_after_any_statement_it_is_whole_or_absent(  # noqa: C901 - one sweep
    server: Any, steward: Any, tmp_path: Path
) -> None:
    whole, left, client = content(server), tmp_path / "left", tmp_path / "mariadb"
    steward.backup()
    dropped = server.sql(DROP + AROUND)
    client.write_text(CUT_OFF.format(client=shutil.which("mariadb"), left=left))
    client.chmod(0o755)
    steward.via = standalone_kit.HostRef((*server.prefix, f"PATH={tmp_path}:{os.environ['PATH']}"))

    def die() -> None:
        if left.read_text() == "0\n":
            raise standalone_kit.Death

    def killed(act: Callable[..., object], *words: str, **options: str) -> str:
        left.write_text(f"{at}\n")
        with watched(steward, die), contextlib.suppress(standalone_kit.Death):
            act(*words, **options)
        cuts.append(left.read_text() == "0\n")
        left.write_text("-1\n")
        return str(steward.last)

    def there() -> bool:
        if not server.sql("SHOW TABLES FROM s LIKE 'orders'"):
            return False
        assert content(server) == whole, at
        return True

    for at in itertools.count(1):
        cuts: list[bool] = []
        killed(restored, steward, "s", table="orders")
        if not there():
            restored(steward, "s", table="orders")
        assert there()
        run = steward.last
        undo = killed(steward.undo, run)
        if there():
            steward.undo(run)
            undo = steward.last
        elif cuts[-1]:
            steward.undo(run)
        assert server.sql(AROUND) == dropped, at
        killed(steward.undo, undo)
        if not there():
            steward.undo(undo)
        assert there()
        server.sql(DROP)
        if not any(cuts):
            break
    assert at > 10
