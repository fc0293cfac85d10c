"""One dump of several schemas becomes a dump of each."""

from __future__ import annotations

import pytest

from hasteward import Unproven
from hasteward_sql.mysql.dump.schema_splitter import DumpedTables, SchemaSplitter
from hasteward_sql.mysql.facts.scanner import scan

HOST = b"-- Host: localhost%b\n-- " + b"-" * 54 + b"\n-- Server version\t10.11\n"
HEAD = b"""/*!40014 SET @OLD_UNIQUE_CHECKS=@@UNIQUE_CHECKS, UNIQUE_CHECKS=0 */;
/*!40103 SET @OLD_TIME_ZONE=@@TIME_ZONE */;
"""
FOOT = b"""/*!40103 SET TIME_ZONE=@OLD_TIME_ZONE */;
/*!40014 SET UNIQUE_CHECKS=@OLD_UNIQUE_CHECKS */;

-- Dump completed
"""
#: the name of a column imitates a heading
TABLE = b"""
--
-- Table structure for table `t`
--

CREATE TABLE `t` (
  `n` int,
  `;\n\n--\n-- Current Database: b\n--\n.` int
) ENGINE=Aria WITH SYSTEM VERSIONING;
INSERT INTO `t` (`n`, row_start) VALUES (1,'-- Dump completed');
"""
VIEW = b"\n--\n-- %b structure for view `T`\n--\n\n/*!50001 CREATE VIEW `T` AS SELECT 1 */;\n"
A, B = (b"\n--\n-- Current Database: `%b`\n--\n\nUSE `%b`;\n" % (name, name) for name in (b"a", b"b"))
DUMP = HOST % b"    Database: a" + HEAD + b"\n-- a position\n" + A + VIEW % b"Temporary table" + TABLE + B
DUMP += A + VIEW % b"Final view" + B + FOOT


def split(dump: bytes, size: int) -> dict[str, bytes]:
    splitter, found = SchemaSplitter(), dict[str, bytes]()
    for name, unit in splitter.split(scan(dump[at : at + size] for at in range(0, len(dump), size))):
        found[name] = found.get(name, b"") + unit.data
    splitter.require_end("the dump")
    return found


@pytest.mark.parametrize("size", [1, 2, 7, len(DUMP)])
def test_each_schema_gets_the_settings_and_its_tables_and_selects_nothing(size: int) -> None:
    assert split(DUMP, size) == {"a": HOST % b"" + HEAD + TABLE + FOOT, "b": HOST % b"" + HEAD + FOOT}


def test_a_dump_that_is_cut_off_anywhere_is_not_proven() -> None:
    for end in range(len(DUMP)):
        with pytest.raises(Unproven, match="does not end with"):
            split(DUMP[:end], len(DUMP))


@pytest.mark.parametrize(("column", "torn"), [(b"(`n`", []), (b"(`added`", ["t"])])
def test_the_tables_of_a_dump_are_noted_and_rows_that_do_not_fit(column: bytes, torn: list[str]) -> None:
    dumped = DumpedTables()
    for unit in scan([TABLE.replace(b"(`n`", column), b"CREATE SEQUENCE `s` start with 1 ENGINE=InnoDB;\n"]):
        dumped.take(unit)
    assert dumped.tables == {"t": "Aria", "s": "InnoDB"}
    assert (dumped.sequences, dumped.versioned, dumped.torn) == (["s"], ["t"], torn)
