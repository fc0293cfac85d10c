"""Which tables ``--exclude-table-data`` means, and which foreign keys then lead nowhere. Pure.

A pattern is TABLE, SCHEMA.TABLE or DATABASE.SCHEMA.TABLE, each part with the wildcards of a shell. A table
includes its partitions and the tables that inherit from it.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any

from hasteward import InvalidInput
from hasteward_sql.postgresql.facts.encoding import codec_of, printable
from hasteward_sql.postgresql.facts.statements import NAME, QUALIFIED, unquoted

Row = Mapping[str, Any]
Name = tuple[str, str]

_PARTS = 3
_ADD_KEY = re.compile(rb"ALTER TABLE (?:ONLY )?(%s)\s+ADD CONSTRAINT (%s) FOREIGN KEY " % (QUALIFIED, NAME))


@dataclass(frozen=True, slots=True)
class ForeignKey:
    """A foreign key from a table with rows into one without."""

    table: Name
    name: str
    into: Name
    partitioned: bool


@dataclass(frozen=True, slots=True)
class WithoutRows:
    """The `tables` of one database that the patterns in `matched` mean, and the keys into them."""

    tables: tuple[Name, ...] = ()
    keys: tuple[ForeignKey, ...] = ()
    matched: frozenset[str] = frozenset()


def check_pattern(pattern: str) -> None:
    """Raise InvalidInput if no table could match."""
    parts = pattern.split(".")
    if len(parts) > _PARTS or not all(parts):
        raise InvalidInput(
            f"--exclude-table-data {pattern!r} is not TABLE, SCHEMA.TABLE or DATABASE.SCHEMA.TABLE",
            hint="* and ? are wildcards; write ? for a dot within a name",
            code="option.invalid",
        )


def without_rows(
    database: str, tables: Sequence[Row], keys: Sequence[Row], patterns: Sequence[str]
) -> WithoutRows:
    """Apply the patterns to the tables and foreign keys of a database, as `dump.selection` reads them."""
    by_oid = {row["oid"]: row for row in tables}
    names: dict[int, Name] = {oid: (row["schema"], row["name"]) for oid, row in by_oid.items()}

    def family(oid: int, *, inheritance: bool) -> Iterator[int]:
        if oid in by_oid:
            yield oid
            for child in by_oid[oid]["children"] if inheritance or by_oid[oid]["partitioned"] else ():
                yield from family(child, inheritance=inheritance)

    def holding(oid: int) -> set[int]:
        return {one for one in family(oid, inheritance=False) if not by_oid[one]["partitioned"]}

    hits = [(one, oid) for one in patterns for oid, name in names.items() if _matches(one, (database, *name))]
    # pg_dump gets one name on each line, so a table with a line break in its name keeps its rows
    meant = {one for _, oid in hits for one in family(oid, inheritance=True) if _is_one_line(names[one])}
    broken = (
        ForeignKey(names[key["table"]], key["name"], names[key["into"]], by_oid[key["table"]]["partitioned"])
        for key in keys
        if holding(key["into"]) & meant and holding(key["table"]) - meant
    )
    matched = frozenset(pattern for pattern, oid in hits if oid in meant)
    return WithoutRows(tuple(sorted(names[oid] for oid in meant)), tuple(broken), matched)


def not_valid(statement: bytes, keys: Collection[Sequence[str]], encoding: str) -> bytes:
    """`statement` with NOT VALID, if it adds one of the foreign `keys` (schema, table, name)."""
    if found := _ADD_KEY.match(statement):
        parts = (*unquoted(found[1]), *unquoted(found[2]))
        if [part.decode(codec_of(encoding), "replace") for part in parts] in keys:
            return statement.removesuffix(b";\n") + b" NOT VALID;\n"
    return statement


def shown(name: Name) -> str:
    """As ``--table`` takes it."""
    return printable(".".join(name))


def _matches(pattern: str, name: Sequence[str]) -> bool:
    return all(map(fnmatchcase, reversed(name), reversed(pattern.split("."))))


def _is_one_line(name: Name) -> bool:
    return len(f"{name[0]}.{name[1]}.".splitlines()) == 1
