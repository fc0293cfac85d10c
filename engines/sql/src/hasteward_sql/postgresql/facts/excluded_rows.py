"""Finds the tables that ``--exclude-table-data`` matches, and the foreign keys that this breaks. Pure.

A pattern is TABLE, SCHEMA.TABLE or DATABASE.SCHEMA.TABLE, each part with the wildcards of a shell. A table
includes its partitions and the tables that inherit from it.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from typing import Any, Final

from hasteward import InvalidInput
from hasteward_sql.postgresql.facts.encoding import codec_of, printable
from hasteward_sql.postgresql.facts.manifest import PartitionKeyEntry
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.facts.statements import NAME, QUALIFIED, unquoted

Row = Mapping[str, Any]
Name = tuple[str, str]

#: Stands for all large objects of a database. A pattern matches it only if it spells out the name.
LARGE_OBJECTS: Final = ("pg_catalog", "pg_largeobject")

_PARTS = 3
_ADD_KEY = re.compile(
    rb"ALTER TABLE (?:ONLY )?(?P<table>%s)\s+ADD CONSTRAINT (?P<key>%s) FOREIGN KEY " % (QUALIFIED, NAME)
)
_COMMENT = re.compile(rb"COMMENT ON CONSTRAINT (?P<key>%s) ON (?P<table>%s) IS " % (NAME, QUALIFIED))


@dataclass(frozen=True, slots=True)
class ForeignKey:
    """A foreign key from a table with rows into one without. `partitions` store the rows of `table`."""

    table: Name
    name: str
    into: Name
    partitioned: bool
    partitions: tuple[Name, ...] = ()


@dataclass(frozen=True, slots=True)
class ExcludedRows:
    """The `tables` of a database whose rows are excluded, and the foreign `keys` that refer to them.

    `matched` holds the patterns that matched at least one table.
    """

    tables: tuple[Name, ...] = ()
    keys: tuple[ForeignKey, ...] = ()
    matched: frozenset[str] = frozenset()


def check_pattern(pattern: str) -> None:
    """Raise InvalidInput unless `pattern` has one to three non-empty parts, separated by dots."""
    parts = pattern.split(".")
    if len(parts) > _PARTS or not all(parts):
        raise InvalidInput(
            f"--exclude-table-data {pattern!r} is not TABLE, SCHEMA.TABLE or DATABASE.SCHEMA.TABLE",
            hint="* and ? are wildcards; write ? for a dot within a name",
            code="option.invalid",
        )


def without_rows(
    database: str, tables: Sequence[Row], keys: Sequence[Row], patterns: Sequence[str]
) -> ExcludedRows:
    """Return the tables whose rows `patterns` exclude, and the foreign keys from kept rows into them.

    `tables` and `keys` are catalog rows of `database`, as `dump.selection` reads them.
    """
    by_oid = {row["oid"]: row for row in tables}
    names: dict[int, Name] = {oid: (row["schema"], row["name"]) for oid, row in by_oid.items()}
    excluded: set[Name] = set()
    matched = set()
    for pattern in patterns:
        hits = [oid for oid, name in names.items() if _matches(pattern, (database, *name))]
        for oid in hits:
            family = [names[member] for member in _with_descendants(by_oid, oid, inheritance=True)]
            # pg_dump gets one name on each line, so a table with a line break in its name keeps its rows.
            excluded.update(filter(is_one_line, family))
        if any(names[oid] in excluded for oid in hits):
            matched.add(pattern)
        spells_large_objects = pattern.rpartition(".")[2] == LARGE_OBJECTS[1]
        if spells_large_objects and _matches(pattern, (database, *LARGE_OBJECTS)):
            excluded.add(LARGE_OBJECTS)
            matched.add(pattern)
    return replace(excluding(excluded, tables, keys), matched=frozenset(matched))


def excluding(excluded: Collection[Name], tables: Sequence[Row], keys: Sequence[Row]) -> ExcludedRows:
    """Return the `excluded` tables with the foreign keys from kept rows into them; see `without_rows`."""
    by_oid = {row["oid"]: row for row in tables}
    names: dict[int, Name] = {oid: (row["schema"], row["name"]) for oid, row in by_oid.items()}
    broken_keys = []
    for key in keys:
        table = key["table"]
        referring = sorted(names[oid] for oid in _leaf_tables(by_oid, table))
        refers_to_excluded = any(names[oid] in excluded for oid in _leaf_tables(by_oid, key["into"]))
        if refers_to_excluded and not all(name in excluded for name in referring):
            partitioned = by_oid[table]["partitioned"]
            partitions = tuple(referring) if partitioned else ()
            broken_keys.append(
                ForeignKey(names[table], key["name"], names[key["into"]], partitioned, partitions)
            )
    return ExcludedRows(tuple(sorted(excluded)), tuple(broken_keys))


def _with_descendants(tables: Mapping[int, Row], oid: int, *, inheritance: bool) -> Iterator[int]:
    """Yield the OIDs of a table and its partitions; with `inheritance` also of the tables that inherit."""
    if oid not in tables:
        return
    yield oid
    if inheritance or tables[oid]["partitioned"]:
        for child in tables[oid]["children"]:
            yield from _with_descendants(tables, child, inheritance=inheritance)


def _leaf_tables(tables: Mapping[int, Row], oid: int) -> set[int]:
    """Return the OIDs of the tables that store a table's rows: itself, or its leaf partitions."""
    family = _with_descendants(tables, oid, inheritance=False)
    return {member for member in family if not tables[member]["partitioned"]}


def not_valid(statement: bytes, keys: Collection[Sequence[str]], encoding: str) -> bytes:
    """Append NOT VALID to `statement` if it adds one of the foreign `keys` (schema, table, name).

    These keys refer to rows that the backup has excluded, so validating them would fail the restore.
    """
    match = _ADD_KEY.match(statement)
    if match and _key_name(match, codec_of(encoding)) in keys:
        return statement.removesuffix(b";\n") + b" NOT VALID;\n"
    return statement


def on_partitions(statement: bytes, keys: Sequence[PartitionKeyEntry], encoding: str) -> bytes:
    """Repeat `statement` for each partition instead of its table, if it is about one of the foreign `keys`.

    Before PostgreSQL 18 only partitions can have a key that is NOT VALID. Each of `keys` has its "key"
    (schema, table, name) and its "partitions".
    """
    codec = codec_of(encoding)
    match = _ADD_KEY.match(statement) or _COMMENT.match(statement)
    if match is None:
        return statement
    wanted = _key_name(match, codec)
    partitions = next((key["partitions"] for key in keys if key["key"] == wanted), None)
    if partitions is None:
        return statement
    start, end = match.span("table")
    quoted = [".".join(map(identifier, partition)).encode(codec) for partition in partitions]
    return b"".join(statement[:start] + partition + statement[end:] for partition in quoted)


def _key_name(match: re.Match[bytes], codec: str) -> list[str]:
    """Return schema, table and name of the foreign key that a statement is about."""
    return [part.decode(codec, "replace") for part in (*unquoted(match["table"]), *unquoted(match["key"]))]


def shown(name: Name) -> str:
    """Return ``schema.table``, in the form that ``--table`` accepts."""
    return printable(".".join(name))


def _matches(pattern: str, name: Sequence[str]) -> bool:
    """Return whether a wildcard `pattern` matches `name`, which is (database, schema, table).

    Parts are compared from the right, so ``log_*`` matches such tables in every schema and database.
    """
    return all(map(fnmatchcase, reversed(name), reversed(pattern.split(".")), strict=False))


def is_one_line(name: Name) -> bool:
    """Return whether a table's name has no line break, so that it fits a list with one name per line.

    The appended dot makes `splitlines` notice a line break at the very end.
    """
    return len(f"{name[0]}.{name[1]}.".splitlines()) == 1
