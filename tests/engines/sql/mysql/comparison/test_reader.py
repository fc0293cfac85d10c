"""A row has one spelling, however the dump program has written it and wherever its chunks end."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward_sql.comparison.tables import Table
from hasteward_sql.mysql.comparison.reader import SchemaReader

CREATE = b"CREATE TABLE `t` (\n  `n` double,\n  `word` text,\n  `data` blob\n) ENGINE=InnoDB;\n"
FIRST = b"(-0,'),(NULL;\t0x41,-0,\\'\\\\',%b)"
SECOND = b"(-0.5,'',NULL)"
LINES = b'-0e0\t),(NULL;\\t0x41,-0,\\q\\s\t\\0"\xe4\n-0.5\t\t\\N\n'
OF_MARIADB = b"INSERT INTO `t` VALUES\n%b,\n%b;\n" % (FIRST % b"'\\0\\\"\\\xe4'", SECOND)
OF_MYSQL = b"INSERT INTO `t` VALUES %b,%b;\n" % (FIRST % b"_binary '\\0\\\"\xe4'", SECOND)
COMPLETE = b"REPLACE INTO `t` (`n`, `word`, `data`) VALUES %b;\n"
WITH_OPTIONS = COMPLETE % (FIRST % b"0x0022E4") + COMPLETE % SECOND


def read(rows: bytes, chunk: int = 1000, **catalog: Any) -> tuple[Table, bytes]:
    lines = bytearray()
    reader = SchemaReader("shop", lambda _table, block: lines.extend(block), lambda _table: True, str)
    reader.begin("tables", "shop")
    reader.write(CREATE)
    for start in range(0, len(rows), chunk):
        reader.write(rows[start : start + chunk])
    (table,) = reader.finish({"schemas": {"shop": {}}, **catalog}).values()
    return table, bytes(lines)


@pytest.mark.parametrize("rows", [OF_MARIADB, OF_MYSQL, WITH_OPTIONS], ids=["mariadb", "mysql", "options"])
@pytest.mark.parametrize(("chunk", "copies"), [(1, 1), (997, 3000)])
def test_all_forms_give_the_same_lines(rows: bytes, chunk: int, copies: int) -> None:
    table, lines = read(rows * copies, chunk)

    assert (table.unread, lines) == (None, LINES * copies)


def test_rows_that_do_not_fit_their_table_are_not_compared() -> None:
    table, lines = read(b"INSERT INTO `t` VALUES (1,'a');\n")

    assert table.unread is not None
    assert (table.unread.code, lines) == ("rows.in_doubt", b"")


def test_a_table_that_a_recovery_doubts_is_not_compared() -> None:
    table, _ = read(OF_MYSQL, doubts=[{"schema": "shop", "table": "T", "reason": "it is MyISAM"}])

    assert table.unread is not None
    assert table.unread.text == "its recovery is not exact: it is MyISAM"
