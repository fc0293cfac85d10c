"""Reads columns, keys and the storage engine from CREATE TABLE, as a server prints it. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from hasteward_sql.comparison.tables import Column
from hasteward_sql.mysql.facts.row_digest import Columns
from hasteward_sql.mysql.facts.scanner import NAME, TEXT, clauses, unquoted
from hasteward_sql.mysql.restore.counters.number_feeds import NumberFeed, NumberPlace, feeds_of_default
from hasteward_sql.mysql.restore.rows.column_types import fold_of, has_ambiguous_text

#: the storage engines that can roll back
TRANSACTIONAL = ("INNODB", "ROCKSDB", "TOKUDB")

_QUOTED = re.compile(b"%b|%b" % (NAME, TEXT))
_COLUMN = re.compile(
    rb"(%b) (\w+(?:\((?:%b|[\d,])*\))?(?: unsigned)?(?: zerofill)?)(.*)" % (NAME, TEXT), re.DOTALL
)
#: keys on expressions and periods do not match
_UNIQUE = re.compile(
    rb"(?:PRIMARY KEY|UNIQUE KEY %b) \(((?:%b(?:\(\d+\))?(?: DESC)?,?)+)\)( USING HASH)?" % (NAME, NAME)
)
_NAMES = rb"\(((?:%b|[, ])+)\)" % NAME
_REFERENCE = re.compile(
    rb"CONSTRAINT %b FOREIGN KEY %b REFERENCES (?:(%b)\.)?(%b) %b(.*)" % (NAME, _NAMES, NAME, NAME, _NAMES)
)
_DEFAULT = re.compile(rb" DEFAULT ((?:%b|%b|[^ ])+)" % (NAME, TEXT))


@dataclass(frozen=True, slots=True)
class TableReference:
    """A foreign key. `schema` is "" if the parent is in the child's schema."""

    columns: tuple[str, ...]
    schema: str
    parent: str
    parent_columns: tuple[str, ...]
    sets_null: bool


@dataclass(slots=True)
class DumpedTable:
    """A table's definition, with what only the reader and the script need."""

    schema: str
    name: str
    engine: str
    #: generated columns included
    all_columns: Columns
    stored: dict[str, Column] = field(default_factory=dict)
    nullable: set[str] = field(default_factory=set)
    #: the columns with ON UPDATE CURRENT_TIMESTAMP
    stamped: list[str] = field(default_factory=list)
    #: the columns of which a dump writes some values in another form, because their text is ambiguous
    ambiguous: set[str] = field(default_factory=set)
    #: the column that tells current rows from their history; "" without system versioning
    row_end: str = ""
    unique_keys: list[tuple[str, ...]] = field(default_factory=list)
    #: MariaDB enforces these unique keys by a hash, and cannot search them
    hashed_keys: list[tuple[str, ...]] = field(default_factory=list)
    references: list[TableReference] = field(default_factory=list)
    #: the AUTO_INCREMENT column, "" if there is none, and the value that it gets next
    auto_column: str = ""
    auto_increment: int = 1
    #: the columns that get their numbers from sequences
    feeds: list[NumberFeed] = field(default_factory=list)
    #: the other tables into which triggers insert when this table gets a row
    fills: set[str] = field(default_factory=set)


def read_definition(schema: str, name: str, create: bytes) -> DumpedTable:
    """Parse the statement that creates the table `name`."""
    _, parts, rest = clauses(create)
    options = _keywords(rest)
    engine = re.search(r"ENGINE=(\w+)", options)
    table = DumpedTable(schema, name, engine[1] if engine else "", Columns.of(create, zone_known=True))
    if "WITH SYSTEM VERSIONING" in options:
        table.row_end = "row_end"
    if counter := re.search(r" AUTO_INCREMENT=(\d+)", options):
        table.auto_increment = int(counter[1])
    for part in parts:
        if column := _COLUMN.match(part):
            _add_column(table, column, _collation(options))
        elif key := _UNIQUE.match(part):
            _add_key(table, key)
        elif reference := _REFERENCE.match(part):
            _add_reference(table, reference)
    return table


def _keywords(sql: bytes) -> str:
    """Return the text without names and strings, which may contain any word."""
    return _QUOTED.sub(b"''", sql).decode(errors="replace")


def _names(sql: bytes) -> tuple[str, ...]:
    return tuple(unquoted(name) for name in re.findall(NAME, sql))


def _collation(keywords: str) -> str:
    """Return the collation that a definition names or implies by its character set, or ""."""
    if collation := re.search(r" COLLATE[ =](\w+)", keywords):
        return collation[1]
    charset = re.search(r" (?:CHARACTER SET |CHARSET=)(\w+)", keywords)
    if charset is None:
        return ""
    return "binary" if charset[1] == "binary" else f"{charset[1]}_general_ci"


def _add_column(table: DumpedTable, match: re.Match[bytes], default_collation: str) -> None:
    """Record a column from its name, type and attributes in `match`. Generated columns are skipped."""
    name, column_type = unquoted(match[1]), match[2].decode(errors="replace")
    attributes = _keywords(match[3])
    if " GENERATED ALWAYS AS ROW END" in attributes:
        table.row_end = name
    if " GENERATED ALWAYS AS " in attributes:
        return
    if " NOT NULL" not in attributes:
        table.nullable.add(name)
    if " AUTO_INCREMENT" in attributes:
        table.auto_column = name
    if " ON UPDATE " in attributes:
        table.stamped.append(name)
    if "nextval(" in attributes and (default := _DEFAULT.search(match[3])):
        place = NumberPlace((table.schema, table.name), name.lower())
        table.feeds += feeds_of_default(place, default[1].decode(errors="replace"))
    # the first value of an ENUM is its default
    has_default = " DEFAULT " in attributes or " AUTO_INCREMENT" in attributes or column_type[:5] == "enum("
    collation = _collation(attributes) or default_collation
    if has_ambiguous_text(column_type, collation):
        table.ambiguous.add(name)
    table.stored[name] = Column(
        name,
        column_type,
        is_required=name not in table.nullable and not has_default,
        fold=fold_of(column_type, collation),
    )


def _add_key(table: DumpedTable, match: re.Match[bytes]) -> None:
    """Record a primary or unique key, if all its columns are stored.

    A key on prefixes counts too: values whose prefixes are unique are unique themselves.
    """
    # System versioning adds the ROW END column to each key, but only current rows are compared.
    key = tuple(name for name in _names(match[1]) if name != table.row_end)
    if key and table.stored.keys() >= set(key):
        table.unique_keys.append(key)
        # The second group is USING HASH. MariaDB enforces such a key, but cannot search it.
        if match[2] and not match[0].startswith(b"PRIMARY"):
            table.hashed_keys.append(key)


def _add_reference(table: DumpedTable, match: re.Match[bytes]) -> None:
    """Record a foreign key of `table`. Its schema is left empty if the parent is in the same schema."""
    columns, schema, parent, parent_columns, actions = match.groups(b"")
    reference = TableReference(
        columns=_names(columns),
        schema="" if unquoted(schema) == table.schema else unquoted(schema),
        parent=unquoted(parent),
        parent_columns=_names(parent_columns),
        sets_null=b"ON DELETE SET NULL" in actions,
    )
    table.references.append(reference)
