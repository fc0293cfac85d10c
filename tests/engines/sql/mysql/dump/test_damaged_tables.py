"""A damaged table costs a backup only its own rows, and an older backup brings them back."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from hasteward import Refused
from hasteward.domain.snapshots.verdict import VerdictResult

from tests.engines.standalone.support.standalone_kit import Death, Watched

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]

ERP = """
CREATE DATABASE erp; USE erp;
CREATE TABLE log (id INT PRIMARY KEY, body TEXT) ENGINE MyISAM;
INSERT INTO log SELECT seq, REPEAT('e', 100) FROM seq_1_to_500;
CREATE TABLE orders (id INT PRIMARY KEY); INSERT INTO orders VALUES (1);
CREATE VIEW entries AS SELECT * FROM log;
CREATE DATABASE crm; CREATE TABLE crm.log (id INT); INSERT INTO crm.log VALUES (1);
"""
BOTH = ("crm", "erp")


def file_of(server: Any, name: str) -> Path:
    """Return a file of the schema erp, which the server has closed."""
    return Path(server.sql("FLUSH TABLES; SELECT @@datadir").strip(), "erp", name)


def tear_rows(server: Any) -> None:
    with file_of(server, "log.MYD").open("r+b") as rows:
        rows.seek(20_000)
        rows.write(b"\xff" * 4096)


def unread(steward: Any) -> list[str]:
    return [subject for code, subject in steward.gaps(databases=BOTH) if code == "dump.unread_table"]


def test_the_rest_is_saved_without_half_of_the_damaged_rows(shop: Any, steward: Any) -> None:
    shop.sql(f"{ERP} CREATE TABLE moved (n INT); ALTER TABLE moved DISCARD TABLESPACE")
    tear_rows(shop)

    assert unread(steward) == ["erp.log", "erp.moved"]

    assert steward.verify().result is VerdictResult.VERIFIED
    shop.sql("DROP DATABASE erp; DROP DATABASE crm")
    steward.restore(*BOTH)
    counts = "SELECT COUNT(*) FROM erp.entries; SELECT COUNT(*) FROM erp.orders; SELECT COUNT(*) FROM crm.log"
    assert shop.sql(counts).split() == ["0", "1", "1"]


def test_the_rows_of_a_damaged_table_are_replaced_and_the_table_is_kept(shop: Any, steward: Any) -> None:
    shop.sql(ERP)
    good = steward.backup(databases=BOTH).snapshot
    tear_rows(shop)

    steward.restore("erp", snapshot=good, table="log", replace_table=True)

    assert shop.sql("SELECT COUNT(body) FROM erp.entries") == "500\n"
    kept = "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA LIKE 'hasteward_old%erp'"
    assert shop.sql(f"{kept} AND TABLE_NAME = 'log'") == "1\n"


@pytest.mark.parametrize("only", [{}, {"table": "log", "replace_table": True}], ids=["schema", "table"])
def test_an_undo_says_that_the_damaged_table_stays_away_also_after_a_kill(
    shop: Any, steward: Any, only: dict[str, Any]
) -> None:
    shop.sql(f"{ERP} DROP VIEW erp.entries")
    steward.backup(databases=BOTH)
    index = file_of(shop, "log.MYI")

    def die_once_it_is_moved(_: Sequence[str]) -> None:
        if not index.exists():
            raise Death

    index.write_bytes(b"\xff" * 1024)
    host = steward.host
    steward.host = Watched(host, die_once_it_is_moved)
    with pytest.raises(Death):
        steward.restore("erp", **only)
    steward.host = host
    assert "erp.log does NOT come back: it is kept in hasteward_old_" in steward.undo().undone[-1]

    steward.restore("erp")
    file_of(shop, "log.MYI").write_bytes(b"\xff" * 1024)
    steward.restore("erp", **only)
    assert "erp.log does NOT come back: it is kept in hasteward_old_" in steward.undo().undone[-1]


def test_a_table_that_does_not_open_and_cannot_be_kept_is_dropped_only_with_force(
    shop: Any, steward: Any
) -> None:
    shop.sql(f"{ERP} CREATE TRIGGER erp.stamp BEFORE INSERT ON erp.log FOR EACH ROW SET NEW.body = 'stamped'")
    good = steward.backup(databases=BOTH).snapshot
    file_of(shop, "log.MYI").write_bytes(b"")
    assert unread(steward) == ["erp.log"]

    with pytest.raises(Refused, match=f"the last backup that has them is {good[:8]}"):
        steward.restore("erp")
    with pytest.raises(Refused, match=r"cannot be kept, and would be dropped: erp\.log"):
        steward.restore("erp", snapshot=good)
    steward.restore("erp", snapshot=good, force=True)

    shop.sql("INSERT INTO erp.log VALUES (501, '')")
    assert shop.sql("SELECT COUNT(*), MAX(body) FROM erp.entries") == "501\tstamped\n"


def test_a_view_on_a_table_that_does_not_open_keeps_its_security_and_follows_a_copy(
    shop: Any, steward: Any
) -> None:
    shop.sql(ERP)
    shop.sql(
        "USE erp; CREATE TABLE pay (n INT) ENGINE MyISAM;"
        " CREATE SQL SECURITY INVOKER VIEW wages AS SELECT n FROM pay WHERE n > 0 WITH CHECK OPTION"
    )
    file_of(shop, "pay.MYD").unlink()
    assert unread(steward) == ["erp.pay"]
    shop.sql("DROP TABLE erp.pay; CREATE TABLE erp.pay (n INT); INSERT INTO erp.pay VALUES (7)")

    steward.restore("erp", rename="erp_copy")

    shop.sql("CREATE TABLE erp_copy.pay (n INT); INSERT INTO erp_copy.wages VALUES (8)")
    assert shop.sql("SELECT n FROM erp.pay") == "7\n"
    view = "SELECT SECURITY_TYPE, CHECK_OPTION FROM information_schema.VIEWS WHERE TABLE_NAME = 'wages'"
    assert shop.sql(f"{view} AND TABLE_SCHEMA = 'erp_copy'") == "INVOKER\tCASCADED\n"
