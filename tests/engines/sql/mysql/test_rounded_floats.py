"""A backup of 0.2.3 has six digits of a FLOAT. Its restore says so, and no command takes it for exact.

`rounded_floats.tar.xz` is a repository in which that release has saved `TABLES` as the schema `store`.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from toy_cli import clean_environment  # noqa: F401  a fixture

from tests.engines.sql.comparison.support.comparison_kit import DATABASE, Server, Shop

pytestmark = pytest.mark.servers

TABLES = """
CREATE TABLE parts (id int PRIMARY KEY, name text, weight float, price float);
INSERT INTO parts VALUES (1, 'bolt', 12345.67, 19.99), (2, 'nut', 1234567, 0.5), (3, 'pin', 1e-45, NULL);
CREATE TABLE sizes (k float PRIMARY KEY); INSERT INTO sizes VALUES (1.5), (-122.419418);
CREATE TABLE prices (id int PRIMARY KEY, price float); INSERT INTO prices VALUES (1, 19.99);
SET sql_mode = 'ALLOW_INVALID_DATES'; CREATE TABLE days (day date); INSERT INTO days VALUES ('2020-02-31')
"""
#: It is of another server, so it is compared only if it is named.
SNAPSHOT = "5a71bf2c"
WEIGHTS = "SELECT name, weight + 0e0 FROM parts WHERE id < 3 ORDER BY id"


@pytest.fixture
def shop(
    mariadb: Any,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    clean_environment: None,  # noqa: F811  the imported fixture
) -> Iterator[Shop]:
    shutil.unpack_archive(Path(__file__).with_name("rounded_floats.tar.xz"), tmp_path)
    monkeypatch.setenv("RESTIC_PASSWORD", "test")
    monkeypatch.setenv("HASTEWARD_NAMESPACE", "old")
    server = Server("mariadb", mariadb.prefix, mariadb.folder)
    server.create(DATABASE)
    yield Shop(server, tmp_path, capsys, repository=tmp_path / "repo")
    names = (*mariadb.schemas(), "hasteward_schema")
    mariadb.sql("".join(f"DROP DATABASE IF EXISTS `{name}`;" for name in names))


def test_its_restore_names_the_columns_and_exits_with_5_if_values_look_rounded(shop: Shop) -> None:
    done = shop.hasteward("restore", "--yes", "--output=json", status=5)

    assert [lack["name"] for lack in done.data["lacks"]] == ["store.parts.weight", "store.sizes.k"]
    assert shop.sql(WEIGHTS) == ["bolt|12345.7001953125", "nut|1234570"]
    assert shop.rows("days") == ["2020-02-31"]
    done = shop.hasteward("restore", "--table", "prices", "--as", "copy", "--yes")
    assert "six digits of the FLOAT columns of store: prices.price" in done.out + done.err


def test_it_is_verified(shop: Shop) -> None:
    assert "verified" in shop.hasteward("verify").out


def test_exact_live_values_are_neither_called_changed_nor_overwritten(shop: Shop) -> None:
    shop.sql(TABLES)
    report = shop.diff(SNAPSHOT)
    assert [report.counts(table) for table in ("parts", "sizes")] == [{}, {}]
    shop.sql("UPDATE parts SET name = 'oops'; DELETE FROM parts WHERE id = 2; DELETE FROM sizes LIMIT 1")

    report = shop.diff(SNAPSHOT, "--changed", "parts.name", "--changed", "parts.weight")
    shop.apply()

    assert report.tables["parts"]["counts"]["columns"] == {"name": 2}
    assert "weight" in report.notes("parts")["rows.rounded"]
    assert "rows.rounded_key" in report.notes("sizes")
    assert shop.sql(WEIGHTS) == ["bolt|12345.669921875", "nut|1234570"]
