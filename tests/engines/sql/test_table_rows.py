"""What a dump shows of a table: the checksums of its columns, its number of rows, and its keys."""

from __future__ import annotations

import pytest

from hasteward.domain.snapshots.dump_catalog import DumpCatalog, Measurement
from hasteward_sql.mysql.facts import row_sizes as mysql_sizes
from hasteward_sql.mysql.facts.scanner import Scanner
from hasteward_sql.postgresql.facts import row_sizes as postgresql_sizes
from hasteward_sql.postgresql.facts.spans import SpanRecorder
from hasteward_sql.table_rows import RowMeter, SmallTables, TableRows


def columns_of(row: str) -> set[int]:
    """Return the checksums of a table with 20 rows, in each of which `row` has its number."""
    meter = RowMeter(bytes.splitlines, bytes.split)
    meter.add("".join(f"{row.format(number)}\n" for number in range(20)).encode())
    return set(meter.result().columns)


def test_unrelated_tables_have_only_their_ids_in_common_whatever_their_defaults() -> None:
    assert len(columns_of("{0} f NULL active order-{0}") & columns_of("{0} f NULL active user-{0}")) == 1


def test_a_dropped_column_leaves_the_other_checksums() -> None:
    narrow = columns_of("{0} body-{0}")
    assert (len(narrow), narrow < columns_of("{0} title-{0} body-{0}")) == (2, True)


def postgresql_rows(columns: str, rows: list[str], key: str, *, chunk: int = 7) -> Measurement:
    text = f"COPY public.t ({columns}) FROM stdin;\n" + "".join(f"{row}\n" for row in rows) + "\\.\n\n"
    if key:
        text += f"ALTER TABLE ONLY public.t\n    ADD CONSTRAINT t_pkey PRIMARY KEY ({key}) INCLUDE (v);\n"
    sizes = postgresql_sizes.RowSizes()
    recorder = SpanRecorder(sizes.take)
    for start in range(0, len(text), chunk):
        recorder.write(text[start : start + chunk].encode())
    return parsed(sizes.entry()["rows"]["public.t"])


def mysql_rows(key: str, inserts: str, *, chunk: int = 7) -> Measurement:
    clauses = [b"`v` text", b"`a` int NOT NULL", b"`b b` char(9)", *[key.encode()] * bool(key)]
    sizes = mysql_sizes.RowSizes()
    sizes.begin_table("t", clauses)
    scanner = Scanner()
    for start in range(0, len(inserts), chunk):
        for unit in scanner.feed(inserts[start : start + chunk].encode()):
            sizes.take(unit)
    return parsed(str(sizes.rows()["t"]))


def parsed(text: str) -> Measurement:
    (database,) = DumpCatalog({"databases": {"shop": {"rows": {"t": text}}}}).measured_databases
    return database.measurements()["t"]


def keys(*values: str) -> frozenset[str] | None:
    return parsed(str(TableRows().with_keys(value.encode() for value in values))).keys


@pytest.mark.parametrize(
    ("key", "expected"),
    [("a", keys("1", "2")), ('"b b", a', keys("1\tx", "2\t")), ("generated", None), ("", None)],
    ids=["one column", "two columns", "not in the dump", "none"],
)
def test_postgresql_counts_rows_and_samples_their_primary_key(key: str, expected: object) -> None:
    measured = postgresql_rows('v, a, "b b"', ["one\\ttwo\\n\t1\tx", "\\N\t2\t"], key)
    assert (measured.rows, measured.keys) == (2, expected)


def test_the_keys_depend_neither_on_values_nor_on_the_order_of_rows() -> None:
    old = postgresql_rows("v, a", [f"old\t{key}" for key in range(20_000)], "a", chunk=65_536)
    new = postgresql_rows("v, a", [f"newer\t{key}" for key in reversed(range(20_000))], "a", chunk=65_536)
    assert (new.rows, new.keys, len(old.keys or ())) == (20_000, old.keys, 16)


@pytest.mark.parametrize("chunk", [1, 2, 3, 1000])
@pytest.mark.parametrize(("start", "joint"), [(" ", ","), (" ", ",\n"), ("\n", ",\n")], ids=repr)
def test_mysql_counts_rows_and_samples_their_primary_key(start: str, joint: str, chunk: int) -> None:
    insert = f"INSERT INTO `t` VALUES{start}"
    rows = rf"{insert}('it\'s (1,2)',1,'x'){joint}(NULL,2,'a,b');" + f"\n{insert}(_binary '\\\\',3,'');\n"
    measured = mysql_rows("PRIMARY KEY (`b b`(4),`a`)", rows, chunk=chunk)
    assert (measured.rows, measured.keys) == (3, keys("1,'x'", "2,'a,b'", "3,''"))


@pytest.mark.parametrize(("key", "expected"), [("a", keys("7")), ("v", None), ("", None)])
def test_mysql_finds_the_key_among_the_listed_columns(key: str, expected: object) -> None:
    clause = key and f"PRIMARY KEY (`{key}`)"
    assert mysql_rows(clause, "INSERT INTO `t` (`a`, `b b`) VALUES (7,'x');\n").keys == expected


def test_mysql_does_not_count_the_rows_of_one_line_if_strings_look_like_rows() -> None:
    assert mysql_rows("", "INSERT INTO `t` VALUES ('(1),(2)',1,''),('',2,'');\n").rows is None


def test_large_tables_are_not_held_and_leave_room_for_small_ones() -> None:
    tables = SmallTables()
    held = []
    for name, mebibytes in enumerate((6, 4, 3, 1)):
        for _ in range(mebibytes):
            tables.add(name, [bytes(1024 * 1024)])
        held.append(len(tables.end(name) or ()))
    assert held == [0, 4, 0, 1]


def test_partitions_have_keys_only_if_each_has() -> None:
    first, second = (TableRows(5, count=1).with_keys([key]) for key in (b"1", b"2"))
    assert parsed(str(TableRows() + first + second)) == Measurement(
        10, frozenset(), frozenset(), 2, keys("1", "2")
    )
    assert (first + TableRows(5, count=1)).keys is None
