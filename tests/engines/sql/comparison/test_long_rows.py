"""Rows with values that a comparison never holds whole."""

# ruff: noqa: S608  the statements are test data

from __future__ import annotations

import tracemalloc

import pytest

from tests.engines.sql.comparison.support.comparison_kit import Shop

pytestmark = pytest.mark.servers

#: fits into MariaDB's default packet, and exceeds the buffers of a live dump
ROW_BYTES = 15_000_000
CHECKSUMS = "SELECT id, md5(body), md5(data), md5(concat(doc)) FROM files ORDER BY id"


def create_files(shop: Shop) -> None:
    types = "text, data bytea" if shop.is_postgresql else "longtext, data longblob"
    shop.sql(f"CREATE TABLE files (id int PRIMARY KEY, body {types}, doc json)")


def repeated(shop: Shop, content: bytes, copies: int) -> str:
    """The SQL for a binary value."""
    digits = f"repeat('{content.hex()}', {copies})"
    return f"decode({digits}, 'hex')" if shop.is_postgresql else f"unhex({digits})"


def text(shop: Shop, content: str, copies: int) -> str:
    binary = repeated(shop, content.encode(), copies)
    return f"convert_from({binary}, 'UTF8')" if shop.is_postgresql else f"CONVERT({binary} USING utf8mb4)"


def test_long_values_are_compared_and_come_back_exactly(shop: Shop) -> None:
    create_files(shop)
    plain = text(shop, "it's \\ \n€", 40_000)
    unprintable = text(shop, "\x01'é\u202e", 50_001)
    binary = repeated(shop, b"\0\xff'\\\n", 70_001)
    readable = repeated(shop, b"it's \\", 50_000)
    document = """concat('[', repeat('1.10, ', 50000), '"x"]')""" + ("::json" if shop.is_postgresql else "")
    shop.sql(f"""INSERT INTO files VALUES (1, {plain}, {binary}, NULL),
        (2, {unprintable}, {readable}, {document}),
        (3, {plain}, {binary}, NULL), (4, {plain}, {binary}, NULL), (5, 'short', NULL, NULL)""")
    before = shop.sql(CHECKSUMS)
    shop.backup()
    shop.sql("DELETE FROM files WHERE id IN (1, 2); UPDATE files SET body = concat(body, '!') WHERE id = 3")

    report = shop.diff("--changed=files.body")
    shop.apply()

    counts = {"missing": 2, "changed": 1, "columns": {"body": 1}, "inserts": 2, "updates": 1}
    assert report.counts("files") == counts
    assert shop.sql(CHECKSUMS) == before


def test_a_comparison_holds_less_than_one_copy_of_a_long_row(shop: Shop) -> None:
    create_files(shop)
    shop.sql(f"INSERT INTO files (id, body) VALUES (1, repeat('0123456789', {ROW_BYTES // 10}))")
    before = shop.sql(CHECKSUMS)
    shop.backup()
    shop.diff()  # loads the modules
    shop.sql("UPDATE files SET id = 2")

    tracemalloc.start()
    try:
        shop.diff()
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    shop.sql("DELETE FROM files")
    shop.apply()

    assert peak < ROW_BYTES
    assert shop.sql(CHECKSUMS) == before
