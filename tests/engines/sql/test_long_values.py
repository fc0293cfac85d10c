"""No reader of a dump holds a long value whole, and its stand-in depends only on the value."""

from __future__ import annotations

import tracemalloc
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

import pytest

from hasteward import DumpObject
from hasteward_sql.inventory import LineInventory
from hasteward_sql.long_values import LONG, MARK, SURELY_SHORT
from hasteward_sql.mysql.dump.inventory import DumpInventory as MysqlInventory
from hasteward_sql.mysql.facts import negative_zeros
from hasteward_sql.mysql.facts.scanner import scan
from hasteward_sql.mysql.restore.rows.reader import TableReader
from hasteward_sql.postgresql.facts.inventory import DumpInventory as PostgresInventory
from hasteward_sql.postgresql.restore.rows.reader import RowReader

MIB = 1024 * 1024
#: Each has an odd length, so that the chunks end at every place within it.
BYTES = b"a'\\\0\n\t\"\xe4;,)"
IN_A_STRING = b"a\\'\\\\\\0\\n\t\\\"\\\xe4;,)"
IN_ESCAPE_FORMAT = rb"""a'\\\\\\000\\012\\011"\\344;,)"""
TEXT = "a\\\\\\n日本語"


class Kept:
    """A `ValueKeeper` in memory."""

    def __init__(self) -> None:
        self.values: dict[bytes, bytes] = {}
        self._pieces: list[bytes] = []

    def keep(self, piece: bytes) -> None:
        self._pieces.append(piece)

    def name(self, stand_in: bytes) -> None:
        self.values[stand_in] = b"".join(self._pieces)
        self._pieces = []


def write_in_chunks(write: Callable[[memoryview], None], dump: bytes, chunk: int) -> None:
    for start in range(0, len(dump), chunk):
        write(memoryview(dump)[start : start + chunk])


def postgres_dump(
    rows: bytes, *, kind: str = "text", columns: str = "id, v", encoding: str = "UTF8"
) -> bytes:
    head = (
        f"SET client_encoding = '{encoding}';\nCREATE TABLE public.t (\n    id integer,\n    v {kind}\n);\n"
        "\n--\n-- Data for Name: t; Type: TABLE DATA; Schema: public; Owner: -\n--\n\n"
        f"COPY public.t ({columns}) FROM stdin;\n"
    )
    return head.encode() + rows + b"\\.\n\n"


def mysql_dump(literal: bytes, *, kind: bytes = b"longblob", between: bytes = b",\n") -> bytes:
    create = b"CREATE TABLE `t` (\n  `id` int,\n  `v` %b\n) ENGINE=InnoDB;\n" % kind
    rows = between.join([b"(0,NULL)", b"(10,%b)" % literal, b"(20,'x')"])
    return create + b"INSERT INTO `t` VALUES%b%b;\n" % (between[1:] or b" ", rows)


def rows_in(inventory: LineInventory, section: str, dump: bytes, chunk: int) -> DumpObject:
    inventory.begin(section, "app")
    write_in_chunks(inventory.write, dump, chunk)
    (rows,) = [thing for name, thing in inventory.things().items() if "rows of table" in name]
    return rows


def lines_of(dump: bytes, chunk: int) -> tuple[bytes, dict[bytes, bytes]]:
    """The rows that a comparison gets from a dump, and their long values."""
    lines, kept = bytearray(), Kept()

    def take(_table: object, rows: bytes) -> None:
        lines.extend(rows)

    reader: RowReader | TableReader
    if dump.startswith(b"SET"):
        reader = RowReader("app", take, lambda _table: True, keeper_of=lambda _table: kept)
        reader.begin("database", "app")
    else:
        reader = TableReader("app", take, lambda _table: True, str, keeper_of=lambda _table: kept)
        reader.begin("tables", "app")
    write_in_chunks(reader.write, dump, chunk)
    reader.finish({"schemas": {"app": {}}})
    return bytes(lines), kept.values


@contextmanager
def at_most(size: int) -> Iterator[None]:
    tracemalloc.start()
    try:
        yield
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < size


@pytest.mark.parametrize("chunk", [4099, 256 * 1024])
def test_a_postgresql_inventory_holds_no_long_row_and_sees_each_of_its_bytes(chunk: int) -> None:
    value = b"0123456789" * 800_000
    read = partial(rows_in, section="database")
    dump = postgres_dump(b"1\ta\n2\t%b\n3\t%b\n" % (value, value[:70_000]))
    columns: dict[str, list[bytes]] = {}

    with at_most(2 * MIB):
        rows = read(PostgresInventory("", columns=columns), dump=dump, chunk=chunk)

    reordered = postgres_dump(b"%b\t3\na\t1\n%b\t2\n" % (value[:70_000], value), columns="v, id")
    assert rows.rows == 3
    assert rows == read(PostgresInventory("", columns=columns), dump=reordered, chunk=len(dump))
    assert rows != read(PostgresInventory(""), dump=dump.replace(b"789\n3", b"788\n3"), chunk=len(dump))


@pytest.mark.parametrize(("chunk", "kind"), [(4099, b"longblob"), (256 * 1024, b"longtext")])
def test_a_mysql_inventory_holds_no_long_row_and_sees_each_of_its_bytes(chunk: int, kind: bytes) -> None:
    value = b"0123456789" * 600_000
    dump = mysql_dump(b"'%b'" % value, kind=kind)

    with at_most(2 * MIB):
        rows = rows_in(MysqlInventory(""), "tables", dump, chunk)

    in_one_line = mysql_dump(b"0x" + value.hex().encode(), kind=kind, between=b",")
    assert rows.rows == 3
    assert rows == rows_in(MysqlInventory(""), "tables", in_one_line, len(dump))
    assert rows != rows_in(MysqlInventory(""), "tables", dump.replace(b"789')", b"788')"), len(dump))


@pytest.mark.parametrize("most_held", range(1, 9))
def test_negative_zeros_are_spelled_out_in_a_statement_that_is_not_held_whole(
    most_held: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(negative_zeros, "_MOST_HELD", most_held)
    values = rb"%b,'a,-0,\',-0)\\',%b,-0.5,'(-0,',%b"
    dump = mysql_dump(values % ((b"-0",) * 3), kind=b"double")

    units = list(negative_zeros.NegativeZeros().spelled_out(scan(bytes([byte]) for byte in dump)))

    assert b"".join(unit.data for unit in units) == mysql_dump(values % ((b"-0e0",) * 3), kind=b"double")
    assert max(len(unit.data) for unit in units[2:]) < 20


#: Around the lengths at which a value is read in pieces, and at which it gets a stand-in.
LENGTHS = pytest.mark.parametrize("length", [SURELY_SHORT + 99, LONG - 99, LONG + 99])


@LENGTHS
def test_a_mysql_value_has_one_spelling_in_every_form_and_chunking(length: int) -> None:
    spelled = b'a\\q\\s\\0\\n\\t"\xe4;,)'
    copies = length // len(spelled)
    forms = [b"_binary '%b'" % (IN_A_STRING * copies), b"0x" + (BYTES * copies).hex().encode()]

    results = [lines_of(mysql_dump(form), chunk) for form in forms for chunk in (1021, MIB)]
    digests = {rows_in(MysqlInventory(""), "tables", mysql_dump(form), 1021).digest for form in forms}

    check_one_spelling(results, b"0\t\\N\n10\t%b\n20\tx\n", spelled * copies)
    assert len(digests) == 1


@LENGTHS
@pytest.mark.parametrize(
    ("kind", "form", "usual", "other"),
    [
        ("text", b"%b", TEXT.encode(), TEXT.encode("euc_jp")),
        ("bytea", rb"\\x%b", BYTES.hex().encode(), IN_ESCAPE_FORMAT),
        ("bytea[]", b"{%bNULL}", rb'"\\\\x%b",' % (b"61" * 9), b"aaaaaaaaa,"),
    ],
    ids=["text", "bytea", "bytea[]"],
)
def test_a_postgresql_value_has_one_spelling_in_every_form_and_chunking(
    length: int, kind: str, form: bytes, usual: bytes, other: bytes
) -> None:
    copies = length // len(usual)
    spelled = form % (usual * copies)
    otherwise = other * copies if kind == "bytea" else form % (other * copies)
    rows = b"1\t\\N\n2\t%b\n"
    usual_dump = postgres_dump(rows % spelled, kind=kind)
    other_dump = postgres_dump(rows % otherwise, kind=kind, encoding="EUC_JP")

    results = [lines_of(usual_dump, MIB), lines_of(usual_dump, 1021), lines_of(other_dump, 1021)]

    check_one_spelling(results, rows, spelled)


def check_one_spelling(results: list[tuple[bytes, dict[bytes, bytes]]], rows: bytes, value: bytes) -> None:
    """Check that each reading gave the `rows` with this `value`, or with one stand-in if it is long."""
    expected: tuple[bytes, dict[bytes, bytes]] = (rows % value, {})
    if len(value) > LONG:
        (stand_in,) = results[0][1]
        assert stand_in.startswith(MARK)
        expected = (rows % stand_in, {stand_in: value})
    assert [result == expected for result in results] == [True] * len(results)
