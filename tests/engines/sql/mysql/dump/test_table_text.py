"""The client's output becomes the text of a dump, wherever it is cut into pieces."""

from __future__ import annotations

import random

import pytest

from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.dump.columns import Column
from hasteward_sql.mysql.dump.table_text import ColumnsChangedError, TableQuery, TableText
from hasteward_sql.mysql.facts.scanner import UnitKind, scan

QUERY = TableQuery(Flavour.MARIADB, "s", "t", [Column("a", "text"), Column("n", "int"), Column("b", "blob")])
DEFINITION = b"t\tCREATE TABLE `t` (\\n  `a` text,\\n  `n` int(11),\\n  `b` blob\\n) ENGINE=MyISAM\n"
PIECES = (b"\\", b"\t", b"t", b"\n", b"\0", b"'", b'"', b"\r", b"\x1a", b"NULL", b"\0n'NULL'", b"),", b"\xf0")
BY_CLIENT = {b"\\": b"\\\\", b"\t": b"\\t", b"\n": b"\\n", b"\0": b"\\0"}
BY_PROGRAM = {**BY_CLIENT, b"\t": b"\t", b"'": b"\\'", b'"': b'\\"', b"\r": b"\\r", b"\x1a": b"\\Z"}


def escaped(value: bytes, escapes: dict[bytes, bytes]) -> bytes:
    for byte, escape in escapes.items():
        value = value.replace(byte, escape)
    return value


def printed(value: bytes | None, form: bytes) -> bytes:
    return b"n\tNULL" if value is None else form + b"\t" + escaped(value, BY_CLIENT)


def literal(value: bytes | None, prefix: bytes) -> bytes:
    return b"NULL" if value is None else prefix + b"'" + escaped(value, BY_PROGRAM) + b"'"


def converted(output: bytes, size: int, *, checks_columns: bool = False) -> list[bytes]:
    written: list[bytes] = []
    text = TableText(QUERY, written.append, checks_columns=checks_columns)
    for start in range(0, len(output), size):
        text.write(output[start : start + size])
    text.end()
    return written


@pytest.mark.parametrize("seed", range(8))
def test_rows_are_written_as_the_dump_program_writes_them(seed: int) -> None:
    chance = random.Random(seed)  # noqa: S311 - test data

    def value() -> bytes | None:
        repeats = chance.choice([1] * 30 + [chance.randrange(200_000, 600_000)])
        pieces = chance.choices(PIECES, k=chance.randrange(4))
        return None if chance.random() < 0.2 else b"".join(pieces) * repeats

    rows = [(value(), number, value()) for number in range(60)]
    output = b"".join(b"%b\t%d\t%b\n" % (printed(a, b"t"), n, printed(b, b"b")) for a, n, b in rows)

    written = converted(DEFINITION + output, chance.choice([4099, 65536, 10**7]), checks_columns=True)

    statements = b"".join(unit.data for unit in scan(written) if unit.kind is UnitKind.ROWS)
    expected = [b"\n(%b,%d,%b)" % (literal(a, b""), n, literal(b, b"_binary ")) for a, n, b in rows]
    is_equal = statements.replace(b";\n", b",") == b",".join(expected) + b","  # too long for a diff
    assert is_equal
    assert max(map(len, written)) < 1100 * 1024, "a long row is not held in memory"


def test_a_long_row_gets_a_statement_of_its_own() -> None:
    short, long = b"t\ta\t1\tb\t\n", b"t\t" + b"x" * 600_000 + b"\t2\tb\t\n"

    dump = b"".join(converted(DEFINITION + short * 2 + long + short, 1000))

    assert [statement.count(b"\n(") for statement in dump.split(b"INSERT INTO")[1:]] == [2, 1, 1]


def test_rows_that_do_not_fit_the_definition_are_refused() -> None:
    with pytest.raises(ColumnsChangedError):
        converted(DEFINITION.replace(b"int(11)", b"text"), 1000, checks_columns=True)
    with pytest.raises(ColumnsChangedError):
        converted(DEFINITION + b"t\ta\t1\n", 1000)
