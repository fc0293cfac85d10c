"""Rows that are sent as bytes come back as those that are sent as text."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward_sql.mysql import spans
from hasteward_sql.mysql.ascii_rows import takes_bytes

SETTINGS = b"/*!40101 SET NAMES utf8mb4 */;\n"
PLAIN = (
    b"CREATE TABLE `t` (\n  `n` int(11),\n  `v` text,\n  PRIMARY KEY (`n`)\n)"
    b" ENGINE=InnoDB DEFAULT CHARSET=utf8mb4;\n"
)
#: In `mixed`, a statement with an accent follows several without one.
CONTENT = r"""
SET NAMES utf8mb4; CREATE DATABASE letters; USE letters;
CREATE TABLE plain (n INT PRIMARY KEY, a CHAR(9), b TEXT CHARSET utf8mb4, c ENUM('2', '1', 'x', ''), d BLOB,
  e JSON, f DATETIME(3), g TIME, h BINARY(4), i DECIMAL(9, 2), j YEAR, k ENUM('a', 'A') COLLATE latin1_bin);
INSERT INTO plain VALUES
  (1, ' a', '\0\\C ''"\n ', '1', x'ff00', '{"a": 1}', '2020-01-02 03:04:05.6', '-1:02', 'a', 1.5, 2020, 'A'),
  (2, '', NULL, '', '', NULL, '0000-00-00', NULL, NULL, NULL, 0, 'a');
CREATE TABLE address (n INT PRIMARY KEY, v INET6); INSERT INTO address VALUES (1, '2001:db8::12:345');
CREATE TABLE wide (n INT PRIMARY KEY, v TEXT CHARSET utf16); INSERT INTO wide VALUES (1, 'ab');
CREATE TABLE mixed (n INT PRIMARY KEY, v TEXT) CHARSET latin1;
INSERT INTO mixed SELECT seq, IF(seq = 600, 'é', REPEAT('a', 10000)) FROM seq_1_to_600;
"""


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (b"text", b"uuid"),
        (b"text", b"text CHARACTER SET ucs2"),
        (b"text", b"text GENERATED ALWAYS AS (concat(`n`)) STORED"),
        (b"CHARSET=utf8mb4", b"CHARSET=swe7"),
        (b" DEFAULT CHARSET=utf8mb4", b""),
        (b"NAMES utf8mb4", b"NAMES latin1"),
        (b"`v`", b"v"),
    ],
)
def test_only_a_plain_table_takes_bytes(old: bytes, new: bytes) -> None:
    assert takes_bytes(SETTINGS, PLAIN)
    assert not takes_bytes(SETTINGS.replace(old, new), PLAIN.replace(old, new))


@pytest.mark.servers
@pytest.mark.wide
def test_every_value_comes_back(mariadb: Any, steward: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(spans, "LARGE", 1)
    steward.tuning = replace(steward.tuning, parallel=2)
    mariadb.sql(CONTENT)
    try:
        before = mariadb.content("letters")
        steward.backup()
        mariadb.sql("DROP DATABASE letters; SET GLOBAL log_output = 'TABLE', GLOBAL general_log = ON")

        steward.restore("letters")

        assert mariadb.content("letters") == before
        assert (
            int(mariadb.sql("SELECT COUNT(*) FROM mysql.general_log WHERE argument = 'SET NAMES binary'")) > 1
        )
    finally:
        mariadb.sql("SET GLOBAL general_log = OFF, GLOBAL log_output = DEFAULT; TRUNCATE mysql.general_log")
        mariadb.sql("DROP DATABASE IF EXISTS letters")
