"""Everything in a dump that belongs to one table. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto

from hasteward_sql.postgresql.facts.table import Statement, Table
from hasteward_sql.postgresql.facts.table_links import Link, links_in
from hasteward_sql.postgresql.facts.table_names import DOTTED, WORD, Name, names_in, unquote

_ALTER = rf"ALTER TABLE (?:ONLY )?{DOTTED}\s+"
_TABLE = re.compile(r"CREATE (?:UNLOGGED )?TABLE ")
_SEQUENCE = re.compile(r"CREATE (?:UNLOGGED )?SEQUENCE ")
_OWNED_BY = re.compile(rf"ALTER SEQUENCE {DOTTED} OWNED BY ")
_IDENTITY = re.compile(rf"{_ALTER}ALTER COLUMN {WORD} ADD GENERATED ")
_INDEX = re.compile(
    rf"CREATE (?:UNIQUE )?INDEX ({WORD}) |{_ALTER}ADD CONSTRAINT ({WORD}) (?:PRIMARY KEY|UNIQUE|EXCLUDE) "
)
_STATISTICS = "CREATE STATISTICS "
#: these are about the first relation that they name
_OF_RELATION = re.compile(
    r"(?:CREATE|ALTER|COMMENT ON|SECURITY LABEL FOR \S+ ON) (?:UNLOGGED |UNIQUE )?"
    r"(?:TABLE|COLUMN|SEQUENCE|INDEX|CONSTRAINT|TRIGGER|RULE|POLICY|STATISTICS) |SELECT "
)
_REQUIRED = re.compile(
    rf"{_TABLE.pattern}|{_SEQUENCE.pattern}|{_IDENTITY.pattern}|ALTER SEQUENCE |SELECT |CREATE POLICY "
    rf"|{_ALTER}(?:ATTACH PARTITION|\w+ ROW LEVEL SECURITY)"
)
#: without such a policy fewer rows can be seen, never more
_PERMISSIVE = re.compile(rf"CREATE POLICY {WORD} ON {DOTTED}[ ;](?!AS RESTRICTIVE)")
_CASCADES = re.compile(r"CREATE (?:OR REPLACE |MATERIALIZED )?(?:VIEW|FUNCTION) ")


class Kind(Enum):
    """What has a name of its own in a schema."""

    TABLE = auto()
    STATISTICS = auto()
    #: one that a default uses, and that belongs to none of the table's columns
    SEQUENCE = auto()
    SERIAL = auto()
    IDENTITY = auto()
    INDEX = auto()

    @property
    def follows(self) -> bool:
        """Whether it always has the schema and the owner of its table."""
        return self in {Kind.SERIAL, Kind.IDENTITY, Kind.INDEX}


@dataclass(slots=True)
class WholeTable:
    """The `statements` create the `objects`. `dependents` is what else DROP ... CASCADE takes along."""

    table: Table
    objects: dict[Name, Kind]
    links: Sequence[Link]
    statements: list[Statement] = field(default_factory=list)
    dependents: list[str] = field(default_factory=list)

    @property
    def schemas(self) -> list[str]:
        """Those of the objects."""
        return sorted({name.schema for name in self.objects})

    def staged(self, own: str) -> dict[Name, Name]:
        """Where each object is built. Each schema has its own stand-in, since names may repeat."""
        schemas = {schema: f"{own}_{number}" for number, schema in enumerate(self.schemas, 1)}
        return {name: Name(schemas[name.schema], name.name) for name in self.objects}


def is_required(statement: str, *, force: bool) -> bool:
    """Whether the table must not go live without it."""
    return bool(_REQUIRED.match(statement)) and not (force and _PERMISSIVE.match(statement))


def whole_table(table: Table, existing: Collection[Name] = ()) -> WholeTable:
    """`table` with its partitions and sequences, but for the `existing` sequences."""
    named = [(one, names) for one in table.statements if (names := names_in(one.text))]
    links = links_in(one.text for one, _ in named)
    parents = {link.other: link.table for link in links if not link.key}
    created = (names[0] for one, names in named if _TABLE.match(one.text))
    tables = {name: Kind.TABLE for name in created if table.qualified in _lineage(name, parents)}
    # dropping a partition drops the foreign keys into the tables above it
    referred = {*tables, *_lineage(table.qualified, parents)}
    outer = [link for link in links if not link.key and (link.table in tables) != (link.other in tables)]
    outer += [link for link in links if link.key and (link.table in tables or link.other in referred)]
    linking = {text for link in outer for text in (link.statement, link.comment)}
    sequences = {name: kind for name, kind in _sequences(named, tables) if name not in existing}
    whole, cascade = WholeTable(table, tables | sequences, outer), set[Name]()
    for one, names in named:
        text = one.text
        if text in linking or (_OWNED_BY.match(text) and sequences.get(names[0]) is not Kind.SERIAL):
            continue
        if _OF_RELATION.match(text) and names[-1 if text.startswith(_STATISTICS) else 0] in whole.objects:
            whole.statements.append(one)
            whole.objects |= _created(text, names)
        elif not text.startswith(("COMMENT ", "ALTER INDEX ")) and (
            cascade.intersection(names) or whole.objects.keys() & names_in(text, functions=False)
        ):
            whole.dependents.append(
                f"a column or default of {one.title}" if _TABLE.match(text) else one.title
            )
            cascade.update(names[:1] if _CASCADES.match(text) else ())
    return whole


def _lineage(name: Name, parents: Mapping[Name, Name]) -> list[Name]:
    return [name, *(_lineage(parents[name], parents) if name in parents else ())]


def _sequences(
    named: Sequence[tuple[Statement, list[Name]]], tables: Collection[Name]
) -> Iterator[tuple[Name, Kind]]:
    used = {name for _, names in named if names[0] in tables for name in names}
    for one, names in named:
        if _SEQUENCE.match(one.text) and names[0] in used:
            yield names[0], Kind.SEQUENCE
        elif _OWNED_BY.match(one.text) and names[1] in tables:
            yield names[0], Kind.SERIAL


def _created(text: str, names: Sequence[Name]) -> dict[Name, Kind]:
    if found := _INDEX.match(text):
        return {Name(names[0].schema, unquote(found[1] or found[2])): Kind.INDEX}
    if _IDENTITY.match(text):
        return {names[1]: Kind.IDENTITY}
    return {names[0]: Kind.STATISTICS} if text.startswith(_STATISTICS) else {}
