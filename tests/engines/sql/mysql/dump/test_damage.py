"""Which errors of the dump programs mean that a table is damaged. The texts are those of real servers."""

from __future__ import annotations

import pytest

from hasteward_sql.mysql.collect.catalog import Schema
from hasteward_sql.mysql.dump.damage import TableFailure, passing_trouble, table_failure, unread_rows

SHOP = Schema("shop", "", "", tables={"log": "MyISAM", "a`b": "InnoDB"}, trigger_tables={"stamp": "log"})
IN_ROWS = "mariadb-dump: Error {}: {} when dumping table `log` at row: 4546"
AT_OPEN = "mysqldump: Couldn't execute 'show create table `log`': {1} ({0})"


@pytest.mark.parametrize(
    ("number", "text", "is_damage"),
    [
        (1194, "Table 'log' is marked as crashed and should be repaired", True),
        (1030, 'Got error 176 "Read page with wrong checksum" from storage engine Aria', True),
        (1030, "Got error 175 - 'File too short; Expected more data in file' from storage engine", True),
        (1034, "Index for table 'log' is corrupt; try to repair it", True),
        (1814, "Tablespace has been discarded for table `log`", True),
        (29, "File './shop/log.MYD' not found (OS errno 2 - No such file or directory)", True),
        (29, "File './shop/log.MYD' not found (Errcode: 24 \"Too many open files\")", False),
        (1017, "Can't find file: './shop/log.MYI' (errno: 13 \"Permission denied\")", False),
        (1030, 'Got error 28 "No space left on device" from storage engine Aria', False),
        (1030, "an error without a cause", False),
        (2013, "Lost connection to server during query", False),
        (1317, "Query execution was interrupted", False),
        (1205, "Lock wait timeout exceeded; try restarting transaction", False),
        (1142, "SELECT command denied to user 'keeper'@'localhost' for table `shop`.`log`", False),
    ],
)
@pytest.mark.parametrize("message", [IN_ROWS, AT_OPEN], ids=["in rows", "at open"])
def test_only_errors_about_the_files_of_a_table_are_damage(
    message: str, number: int, text: str, is_damage: bool
) -> None:
    failure = table_failure(message.format(number, text), SHOP)

    assert failure == TableFailure("log", number, text, opens=message == IN_ROWS)
    assert failure.is_damage is is_damage


@pytest.mark.parametrize(
    ("message", "found"),
    [
        (
            "Couldn't execute 'SELECT `n` FROM `a``b`': torn (1712)",
            TableFailure("a`b", 1712, "torn", opens=True),
        ),
        (
            "Couldn't execute 'SHOW CREATE TRIGGER `stamp`': torn (130)",
            TableFailure("log", 130, "torn", opens=False),
        ),
        ("Couldn't execute 'show create table `other`': torn (130)", None),
        ("Got error: 2002: Can't connect to local server", None),
    ],
)
def test_the_table_is_found_in_the_failed_statement(message: str, found: TableFailure | None) -> None:
    assert table_failure(message, SHOP) == found


def test_a_table_whose_name_differs_from_the_damaged_one_in_case_keeps_its_rows() -> None:
    damage = {"log": TableFailure("log", 1194, "crashed", opens=True)}

    assert list(unread_rows(["Log", "log", "orders"], damage)) == ["log"]


def test_a_table_that_the_catalog_finds_locked_is_not_damaged() -> None:
    locked = Schema("shop", "", "", unread={"log": "Lock wait timeout exceeded; try restarting transaction"})
    torn = Schema("shop", "", "", unread={"log": "Incorrect file format 'log'"})

    assert (bool(passing_trouble(locked)), passing_trouble(torn)) == (True, "")
