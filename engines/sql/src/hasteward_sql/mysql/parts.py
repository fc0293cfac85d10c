"""Picks one table out of the dump of a schema, and changes definitions while it streams. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator

from hasteward import Unproven
from hasteward_sql.mysql.quoting import identifier
from hasteward_sql.mysql.scanner import (
    ANY_NAME,
    NAME,
    TEXT,
    Chunks,
    Kind,
    Unit,
    clauses,
    created,
    edited,
    heading,
    with_clauses,
)

OF_TABLE = ("Table structure for table", "Sequence structure for", "Dumping data for table")
#: the first of the settings at the end
_FOOT = re.compile(rb"/\*!\d+ SET (?:TIME_ZONE=@OLD_TIME_ZONE|SQL_MODE=@OLD_SQL_MODE) \*/;\n")
_OF_OTHERS = re.compile(r"(?:Temporary|Final) \w+ structure for view|Dumping (?:events|routines) for")
#: one of `clauses`; the groups are the schema that it refers to, if named, the table and its first column
FOREIGN_KEY = re.compile(
    rb"CONSTRAINT %b FOREIGN KEY \((?:%b|[, ])*\) REFERENCES (?:(%b)\.)?(%b) \((%b)" % ((ANY_NAME,) * 5)
)
_CHECK_NAME = re.compile(rb"\ACONSTRAINT %b (?=CHECK )" % NAME)
_FROM_SEQUENCE = re.compile(rb"(%b|%b)| DEFAULT nextval\(%b\.%b\)" % (NAME, TEXT, NAME, NAME))
_SEQUENCE = re.compile(rb"%b|%b|(\b(?:next|last|set)val\()(%b)(?=\.)" % (NAME, TEXT, NAME))


def with_definitions(chunks: Chunks, change: Callable[[bytes], bytes]) -> Iterator[bytes]:
    """The dump, with `change` applied to the definition of each table."""
    return edited(chunks, lambda unit: change(unit.data) if created(unit) else unit.data)


def begins_table(unit: Unit) -> bool:
    """Whether this is the heading before the definition of a table or a sequence."""
    words, _ = heading(unit) or ("", "")
    return words in OF_TABLE[:2]


def ends_tables(unit: Unit) -> bool:
    """Whether this is one of the settings that follow the last table."""
    return unit.kind is Kind.STATEMENT and bool(_FOOT.match(unit.data))


def _picked(chunks: Chunks, wants: Callable[[str], bool]) -> Iterator[bytes]:
    """The settings of the dump, and between them the tables that it `wants`."""
    wanted = True

    def pick(unit: Unit) -> bytes:
        nonlocal wanted
        words, name = heading(unit) or ("", "")
        if words in OF_TABLE or _OF_OTHERS.match(words):
            wanted = words in OF_TABLE and wants(name)
        elif ends_tables(unit):
            wanted = True
        return unit.data if wanted else b""

    return edited(chunks, pick)


def without_views(chunks: Chunks) -> Iterator[bytes]:
    """The dump of all tables, and nothing else."""
    return _picked(chunks, lambda _: True)


def only_table(chunks: Chunks, table: str, sequences: Collection[str] = ()) -> Iterator[bytes]:
    """The dump of one table and `sequences`. All of `chunks` is read, so that its digest is checked."""
    seen = set()

    def wants(name: str) -> bool:
        seen.add(name)
        return name == table or name in sequences

    yield from _picked(chunks, wants)
    if table not in seen:
        raise Unproven(f"the manifest lists table {table}, and the dump has no heading for it")


def in_schema(definition: bytes, *, old: str, new: str) -> bytes:
    """A definition whose defaults use the sequences of the schema `new` instead of those of `old`."""
    was, now = identifier(old).encode(), identifier(new).encode()
    return _SEQUENCE.sub(lambda found: found[1] + now if found[2] == was else found[0], definition)


def detached(definition: bytes, *, checks_named: bool) -> bytes:
    """A definition without foreign keys and defaults from sequences, so that it affects no other table.

    In MySQL two tables of a schema cannot have checks of the same name.
    """
    kept = [_FROM_SEQUENCE.sub(rb"\1", one) for one in clauses(definition)[1] if not FOREIGN_KEY.match(one)]
    return with_clauses(definition, kept if checks_named else [_CHECK_NAME.sub(b"", one) for one in kept])
