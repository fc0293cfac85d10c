"""The scanner finds the units that a dump was put together from, whatever is in them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby, pairwise
from random import Random

import pytest

from hasteward import Unproven
from hasteward_sql.mysql.dump.definitions import without
from hasteward_sql.mysql.facts.compatibility import strip_sandbox, unwrapped, with_autocommit
from hasteward_sql.mysql.facts.program_rewrite import statements
from hasteward_sql.mysql.facts.scanner import (
    Unit,
    UnitKind,
    clauses,
    created_table,
    heading,
    insert_target,
    scan,
    tokens,
    with_clauses,
)

Piece = tuple[UnitKind, bytes]
SANDBOX = b"/*M!999999\\- enable the sandbox mode */ \n"
SIGNS = [*"`'\"\\;\n#,() ä店", ";\n", ";;\n", "-- ", "/*", "*/", "/*!", ",\n  ", " VALUES"]
LINES = [
    "\n--\n-- Current Database: `x`\n--\n\nUSE `x`;\n",
    "\nDELIMITER ;\n",
    "\nINSERT INTO `x` VALUES\n",
    "\nCREATE DEFINER=`x`@`y` PROCEDURE `x`()\n",
    "\n/*!50003 CREATE*/ /*!50017 DEFINER=`x`@`y`*/ /*!50003 TRIGGER x */;;\n",
    "\n/*!50003 SET sql_mode = 'NO_BACKSLASH_ESCAPES' */ ;\n",
    "\nset autocommit=0;\n",
    "\n" + SANDBOX.decode(),
]


class Dice(Random):
    """Writes parts of a dump as a server and its dump program would."""

    def odd(self) -> str:
        return "".join(self.choices(SIGNS + LINES, k=self.randint(1, 5)))

    def value(self) -> str:
        return "'" + self.odd().replace("\\", "\\\\").replace("'", "\\'").replace("\n", "\\n") + "'"

    def table(self, name: str, columns: list[str]) -> Iterator[Piece]:
        table, own = in_quotes(name), [f"{in_quotes(one)} text COMMENT {self.value()}" for one in columns]
        yield (
            UnitKind.COMMENT,
            b"\n--\n-- Table structure for table %b\n--\n" % table.replace("\n", "\n-- ").encode(),
        )
        yield UnitKind.COMMENT, b"\n"
        yield (
            UnitKind.STATEMENT,
            (f"CREATE TABLE {table} (\n  " + ",\n  ".join(own) + "\n) ENGINE=InnoDB;\n").encode(),
        )
        verb = self.choice(["INSERT", "INSERT IGNORE", "REPLACE"])
        yield UnitKind.INSERT, f"{verb} INTO {table} ({', '.join(map(in_quotes, columns))}) VALUES".encode()
        yield UnitKind.ROWS, f"\n({self.value()},-1),\n({self.value()},NULL);\n".encode()

    def program(self, name: str) -> Iterator[Piece]:
        mode = self.choice(["", "ANSI_QUOTES", "NO_BACKSLASH_ESCAPES", "ANSI_QUOTES,NO_BACKSLASH_ESCAPES"])
        charset, end = self.choice(["utf8", "sjis"]), self.choice([b";;\n", b";;;\n"])
        escapes = "BACKSLASH" not in mode
        # in sjis these end with the bytes of a backslash and of a backtick
        words = [
            in_quotes(self.odd() + "表", "'", escapes=escapes),
            in_quotes(self.odd(), '"', escapes=escapes and "ANSI" not in mode),
            in_quotes(self.odd() + "チ"),
            "/* " + self.odd().replace("*/", "* /") + " */",
            self.choice(["-- ", "#"]) + self.odd().replace("\n", "") + "\n",
            "チ 1--1 / 2;\nINSERT INTO `x` VALUES (1);\nset autocommit=0;\n",
            "\n--\n-- Current Database: `x`\n--\n-- END */;;\n",
        ]
        body = " ".join(self.choices(words, k=6)).encode(charset, "replace") + self.choice(
            [b" END", b" -- it's"]
        )
        around = [
            b"CREATE DEFINER=`u`@`h` PROCEDURE %b()\n%b ",
            b"/*!50003 CREATE*/ /*!50017 DEFINER=`u`@`h`*/ /*!50003 TRIGGER %b %b */",
        ]
        yield UnitKind.STATEMENT, f"/*!50003 SET character_set_client  = {charset} */ ;\n".encode()
        yield UnitKind.STATEMENT, f"/*!50003 SET sql_mode     = '{mode}' */ ;\n".encode()
        yield UnitKind.COMMAND, b"DELIMITER " + end
        yield UnitKind.STATEMENT, self.choice(around) % (in_quotes(name).encode(), body) + end
        yield UnitKind.COMMAND, b"DELIMITER ;\n"
        yield UnitKind.STATEMENT, b"/*!50003 SET sql_mode     = @saved_sql_mode */ ;\n"
        yield UnitKind.STATEMENT, b"/*!50003 SET character_set_client  = @saved_cs_client */ ;\n"

    def cut(self, data: bytes) -> list[memoryview]:
        cuts = sorted(self.choices(range(len(data) + 1), k=self.choice([0, 5, len(data) // 3])))
        return [memoryview(data)[begin:end] for begin, end in pairwise([0, *cuts, len(data)])]


def in_quotes(text: str, quote: str = "`", *, escapes: bool = False) -> str:
    return quote + (text.replace("\\", "\\\\") if escapes else text).replace(quote, quote * 2) + quote


def joined(pieces: Iterable[Piece]) -> bytes:
    return b"".join(data for _, data in pieces)


def pieces_of(units: Iterable[Unit]) -> list[Piece]:
    """With the rows of a statement in one piece."""
    found = []
    for kind, group in groupby(units, lambda unit: unit.kind):
        each = [(kind, unit.data) for unit in group]
        found += [(kind, joined(each))] if kind is UnitKind.ROWS else each
    return found


def test_a_dump_falls_into_its_units_however_it_is_cut() -> None:
    for dice in map(Dice, range(200)):
        name, columns = dice.odd(), [dice.odd(), dice.odd()]
        written = [(UnitKind.COMMAND, SANDBOX), *dice.program(dice.odd()), *dice.table(name, columns)]
        written += [*dice.program(dice.odd()), (UnitKind.COMMENT, b"\n-- Dump completed\n")]

        units = list(scan(dice.cut(joined(written))))

        assert pieces_of(units) == written
        assert list(filter(None, map(heading, units))) == [("Table structure for table", name)]
        assert [insert_target(unit) for unit in units if unit.kind is UnitKind.INSERT] == [(name, columns)]
        (create,) = filter(created_table, units)
        own = clauses(create.data)[1]
        assert [tokens(clause)[0].decode() for clause in own] == list(map(in_quotes, columns))
        assert (created_table(create), with_clauses(create.data, own)) == (("TABLE", name), create.data)


def test_no_line_in_the_body_of_a_program_is_changed_or_taken_for_a_program() -> None:
    for dice in map(Dice, range(100)):
        names = [f"{number}{dice.odd()}" for number in range(3)]
        text = b"".join(joined(dice.program(name)) for name in names)

        first, *others = (one.title() for one in list(statements(text))[1:])

        assert [name for _, name in (first, *others)] == names
        assert [one.title() for one in list(statements(without(text, [first])))[1:]] == others
        assert strip_sandbox(SANDBOX + text) == b"".join(with_autocommit([text])) == text
        assert unwrapped(unwrapped(text)) == unwrapped(text)


def test_of_any_bytes_none_is_lost_and_the_cuts_do_not_matter() -> None:
    for dice in map(Dice, range(500)):
        data = (dice.odd() + dice.odd() + dice.odd()).encode()

        found = pieces_of(scan(dice.cut(data)))

        assert (found, joined(found), b"".join(tokens(data))) == (pieces_of(scan([data])), data, data)


@pytest.mark.parametrize("text", [b"DO 1", b"DO ';\n", b"DO /* ;\n", b"-- a", b"INSERT INTO t VALUES (1),\n"])
def test_a_dump_that_ends_too_soon_says_so(text: bytes) -> None:
    assert list(scan([text]))[-1].kind is UnitKind.UNFINISHED


def test_a_clause_of_several_lines_gets_no_comma() -> None:
    create = b"CREATE TABLE `t` (\n  `a` int\n  NOT NULL,\n  `b` int\n);\n"

    assert clauses(create)[1] == [b"`a` int\n  NOT NULL", b"`b` int"]


def test_a_quote_that_never_closes_does_not_fill_the_memory() -> None:
    with pytest.raises(Unproven, match="does not end within 64 MiB"):
        list(scan([b"DO '", *[b"x" * 2**20] * 65]))


@pytest.mark.parametrize(
    "begin", [b"set autocommit=%d;\n", b"SET @OLD_AUTOCOMMIT=@@AUTOCOMMIT, @@AUTOCOMMIT=%d;\n"]
)
def test_the_transaction_around_the_rows_of_a_table_can_be_taken_away(begin: bytes) -> None:
    dump = begin + b"INSERT INTO `t` VALUES\n('set autocommit=0;');\nCOMMIT;\n"

    assert b"".join(with_autocommit(bytes([byte]) for byte in dump % 0)) == dump % 1
