"""Finds everything in a dump that belongs to one table. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

from hasteward_sql.postgresql.facts.quoting import unquote
from hasteward_sql.postgresql.facts.table.definition import Statement, TableDefinition
from hasteward_sql.postgresql.facts.table.links import Link, links_in
from hasteward_sql.postgresql.facts.table.names import DOTTED, WORD, QualifiedName, names_in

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


class TableObjectKind(Enum):
    """The kinds of objects that belong to a table and have their own name in a schema."""

    TABLE = auto()
    STATISTICS = auto()
    #: a sequence that a default uses, and that belongs to none of the table's columns
    SEQUENCE = auto()
    SERIAL = auto()
    IDENTITY = auto()
    INDEX = auto()

    @property
    def follows(self) -> bool:
        """Whether such an object always has the schema and the owner of its table."""
        return self in {TableObjectKind.SERIAL, TableObjectKind.IDENTITY, TableObjectKind.INDEX}


@dataclass(slots=True)
class WholeTable:
    """A table with the `objects` that belong to it, and the `statements` that create them.

    `dependents` describes the other objects that DROP TABLE ... CASCADE would remove.
    """

    table: TableDefinition
    objects: dict[QualifiedName, TableObjectKind]
    links: Sequence[Link]
    statements: list[Statement] = field(default_factory=list)
    dependents: list[str] = field(default_factory=list)

    @property
    def schemas(self) -> list[str]:
        """The schemas that contain the table's objects, sorted."""
        return sorted({name.schema for name in self.objects})

    def staged(self, own: str) -> dict[QualifiedName, QualifiedName]:
        """Map each object to the temporary name under which it is built, before it is moved into place.

        The staging schemas are named with the prefix `own` and a number. Each original schema gets its own,
        because two schemas may have objects of the same name.
        """
        schemas = {schema: f"{own}_{number}" for number, schema in enumerate(self.schemas, 1)}
        return {name: QualifiedName(schemas[name.schema], name.name) for name in self.objects}


def is_required(statement: str, *, force: bool) -> bool:
    """Return whether a restored table must not go live if `statement` fails.

    Tables, sequences, partitions and row security are required; indexes, triggers and the like are not. With
    `force`, a permissive policy may fail too: if it is missing, users see fewer rows, never more.
    """
    return bool(_REQUIRED.match(statement)) and not (force and _PERMISSIVE.match(statement))


class _NamedStatement(NamedTuple):
    """A statement with the qualified names in it, of which there is at least one."""

    statement: Statement
    names: list[QualifiedName]


def whole_table(table: TableDefinition, existing: Collection[QualifiedName] = ()) -> WholeTable:
    """Collect from the dump what is needed to bring back the dropped `table`.

    That is its partitions, sequences and indexes, and its links to other tables: foreign keys, and partition
    attachments (links without a `key`). Sequences in `existing` are left out, because the database still has
    them.
    """
    named = []
    for statement in table.statements:
        if names := names_in(statement.text):
            named.append(_NamedStatement(statement, names))
    links = links_in(statement.text for statement, _ in named)
    parents = {link.other: link.table for link in links if not link.key}
    created = (names[0] for statement, names in named if _TABLE.match(statement.text))
    tables = {name: TableObjectKind.TABLE for name in created if table.qualified in _lineage(name, parents)}
    # Dropping a partition also drops the foreign keys into the tables above it.
    referred = {*tables, *_lineage(table.qualified, parents)}
    # An attachment is only a link if it crosses the boundary of the restored tables.
    attachments = [
        link for link in links if not link.key and (link.table in tables) != (link.other in tables)
    ]
    foreign_keys = [link for link in links if link.key and (link.table in tables or link.other in referred)]
    sequences = {name: kind for name, kind in _sequences(named, tables) if name not in existing}
    whole = WholeTable(table, objects=tables | sequences, links=attachments + foreign_keys)
    _assign_statements(whole, named, sequences)
    return whole


def _assign_statements(
    whole: WholeTable, named: Sequence[_NamedStatement], sequences: Mapping[QualifiedName, TableObjectKind]
) -> None:
    """Sort the dump's statements (`named`) into `whole.statements` and `whole.dependents`.

    Statements about the table's own objects will be replayed. Dependents, such as views, are only named in
    the plan. Foreign keys and partition attachments (the links) are skipped: they are created separately.
    """
    link_statements = {link.statement for link in whole.links} | {link.comment for link in whole.links}
    # These views and functions depend on the table, and so does whatever uses them.
    cascade: set[QualifiedName] = set()
    for statement, names in named:
        text = statement.text
        if text in link_statements:
            continue
        # OWNED BY is replayed only for a restored sequence that belongs to one of this table's columns.
        if _OWNED_BY.match(text) and sequences.get(names[0]) is not TableObjectKind.SERIAL:
            continue
        # CREATE STATISTICS names its table last.
        subject = names[-1] if text.startswith(_STATISTICS) else names[0]
        if _OF_RELATION.match(text) and subject in whole.objects:
            whole.statements.append(statement)
            whole.objects |= _created_objects(text, names)
        elif text.startswith(("COMMENT ", "ALTER INDEX ")):
            continue
        elif cascade.intersection(names) or whole.objects.keys() & names_in(text, functions=False):
            title = statement.title
            whole.dependents.append(f"a column or default of {title}" if _TABLE.match(text) else title)
            if _CASCADES.match(text):
                cascade.add(names[0])


def _lineage(name: QualifiedName, parents: Mapping[QualifiedName, QualifiedName]) -> list[QualifiedName]:
    """Return the table `name`, followed by the partitioned tables above it."""
    if name not in parents:
        return [name]
    return [name, *_lineage(parents[name], parents)]


def _sequences(
    named: Sequence[_NamedStatement], tables: Collection[QualifiedName]
) -> Iterator[tuple[QualifiedName, TableObjectKind]]:
    """Yield the sequences that `tables` use or own, with their kinds, from the dump's statements (`named`).

    A sequence that one of their columns owns may come twice. Its later kind, `SERIAL`, wins in a dict.
    """
    used: set[QualifiedName] = set()
    for _, names in named:
        if names[0] in tables:
            used.update(names)
    for statement, names in named:
        if _SEQUENCE.match(statement.text) and names[0] in used:
            yield names[0], TableObjectKind.SEQUENCE
        elif _OWNED_BY.match(statement.text) and names[1] in tables:
            yield names[0], TableObjectKind.SERIAL


def _created_objects(text: str, names: Sequence[QualifiedName]) -> dict[QualifiedName, TableObjectKind]:
    """Return the index, identity sequence or statistics object that a statement creates, if any.

    `names` are the qualified names in `text`. An index gets the schema of its table, which is named first.
    """
    if index := _INDEX.match(text):
        return {QualifiedName(names[0].schema, unquote(index[1] or index[2])): TableObjectKind.INDEX}
    if _IDENTITY.match(text):
        return {names[1]: TableObjectKind.IDENTITY}
    return {names[0]: TableObjectKind.STATISTICS} if text.startswith(_STATISTICS) else {}
