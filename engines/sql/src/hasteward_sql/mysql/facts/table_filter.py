"""Filters the dump of a schema as it streams: selects tables, and changes their definitions. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator

from hasteward import Unproven
from hasteward_sql.mysql.facts.scanner import (
    ANY_NAME,
    NAME,
    TEXT,
    Chunks,
    Unit,
    UnitKind,
    clauses,
    created_table,
    edited,
    heading,
    with_clauses,
)

_DEFINITION_HEADINGS = ("Table structure for table", "Sequence structure for")
#: The headings that the dump program writes before the definition and before the rows of a table.
TABLE_HEADINGS = (*_DEFINITION_HEADINGS, "Dumping data for table")
#: The first of the SET statements at the end of a dump.
_FOOTER_START = re.compile(rb"/\*!\d+ SET (?:TIME_ZONE=@OLD_TIME_ZONE|SQL_MODE=@OLD_SQL_MODE) \*/;\n")
_OTHER_HEADINGS = re.compile(r"(?:Temporary|Final) \w+ structure for view|Dumping (?:events|routines) for")
#: A foreign key in CREATE TABLE. The groups are the parent's schema (if named), table and first column.
FOREIGN_KEY = re.compile(
    rb"CONSTRAINT %b FOREIGN KEY \((?:%b|[, ])*\) REFERENCES (?:(%b)\.)?(%b) \((%b)" % ((ANY_NAME,) * 5)
)
_CHECK_NAME = re.compile(rb"\ACONSTRAINT %b (?=CHECK )" % NAME)
_SEQUENCE_DEFAULT = re.compile(rb"(%b|%b)| DEFAULT nextval\(%b\.%b\)" % (NAME, TEXT, NAME, NAME))


def with_definitions(chunks: Chunks, change: Callable[[bytes], bytes]) -> Iterator[bytes]:
    """Yield the dump with `change` applied to each CREATE TABLE and CREATE SEQUENCE statement."""
    return edited(chunks, lambda unit: change(unit.data) if created_table(unit) else unit.data)


def begins_table(unit: Unit) -> bool:
    """Return whether `unit` is the heading before the definition of a table or a sequence."""
    words, _ = heading(unit) or ("", "")
    return words in _DEFINITION_HEADINGS


def ends_tables(unit: Unit) -> bool:
    """Return whether `unit` is a SET statement that begins the dump's footer, after the last table."""
    return unit.kind is UnitKind.STATEMENT and bool(_FOOTER_START.match(unit.data))


def _filter_tables(chunks: Chunks, wants: Callable[[str], bool]) -> Iterator[bytes]:
    """Yield the dump's header and footer, and between them only the tables whose names `wants` accepts.

    Views, events and routines are left out.
    """
    wanted = True

    def pick(unit: Unit) -> bytes:
        nonlocal wanted
        words, name = heading(unit) or ("", "")
        if words in TABLE_HEADINGS or _OTHER_HEADINGS.match(words):
            wanted = words in TABLE_HEADINGS and wants(name)
        elif ends_tables(unit):
            wanted = True
        return unit.data if wanted else b""

    return edited(chunks, pick)


def without_views(chunks: Chunks) -> Iterator[bytes]:
    """Yield the dump with all its tables, but without views, events and routines."""
    return _filter_tables(chunks, lambda _: True)


def without_tables(chunks: Chunks, tables: Collection[str]) -> Iterator[bytes]:
    """Yield the dump without these tables."""
    return _filter_tables(chunks, lambda name: name not in tables)


def only_table(chunks: Chunks, table: str, sequences: Collection[str] = ()) -> Iterator[bytes]:
    """Yield the dump with only `table` and `sequences`. Raise Unproven if the table is not in it.

    `chunks` is read to its end, so that its digest is checked.
    """
    seen = set()

    def wants(name: str) -> bool:
        seen.add(name)
        return name == table or name in sequences

    yield from _filter_tables(chunks, wants)
    if table not in seen:
        raise Unproven(f"the manifest lists table {table}, and the dump has no heading for it")


def detached_definition(definition: bytes, *, checks_named: bool) -> bytes:
    """Return CREATE TABLE without foreign keys and defaults from sequences, so it affects no other table.

    Unless `checks_named` is set, CHECK constraints also lose their names: in MySQL, two tables of a schema
    cannot have checks of the same name.
    """
    kept = [clause for clause in clauses(definition).body if not FOREIGN_KEY.match(clause)]
    kept = [_SEQUENCE_DEFAULT.sub(rb"\1", clause) for clause in kept]
    if not checks_named:
        kept = [_CHECK_NAME.sub(b"", clause) for clause in kept]
    return with_clauses(definition, kept)
