"""Collects what the statements of a dump say about its tables. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from functools import lru_cache

from hasteward_sql.comparison.tables import Column, ForeignKey, TableName
from hasteward_sql.counters import CounterPosition
from hasteward_sql.postgresql.facts.encoding import decoded, printable
from hasteward_sql.postgresql.facts.statements import NAME, QUALIFIED, masked, unquoted
from hasteward_sql.postgresql.facts.table.definition import ListedColumn, listed_columns, parse_definition
from hasteward_sql.postgresql.restore.rows.values import fold_of

Key = tuple[str, ...]

#: Thousands of tables are usually few tables, repeated for each tenant. So their parts are parsed only once.
_REPEATED = 1024


def _pattern(template: bytes) -> re.Pattern[bytes]:
    """Compile a regular expression with the placeholders {table}, {qualified}, {names} and {name}."""
    template = template.replace(b"{table}", b"(?P<table>{qualified})")
    template = template.replace(b"{names}", b"{name}(?:, {name})*")
    return re.compile(template.replace(b"{qualified}", QUALIFIED).replace(b"{name}", NAME))


_ALTER_TABLE = _pattern(rb"ALTER TABLE (?:ONLY )?{table}\s+")
_ATTACH = _pattern(rb"ATTACH PARTITION {table} ")
_ALTER_COLUMN = _pattern(rb"ALTER COLUMN ({name}) (SET NOT NULL|SET DEFAULT|ADD GENERATED)")
_KEY = _pattern(
    rb"ADD CONSTRAINT {name} (PRIMARY KEY|UNIQUE)(?: NULLS NOT DISTINCT)? \(({names})(?: WITHOUT OVERLAPS)?\)"
)
#: A PERIOD need not equal that of any parent, so a child counts as that of all parents with its other values.
_FOREIGN_KEY = _pattern(
    rb"ADD CONSTRAINT {name} FOREIGN KEY \((?P<columns>{names})(?:, PERIOD {name})?\)"
    rb" REFERENCES {table}\((?P<parents>{names})(?:, PERIOD {name})?\)"
)
_NOT_FIRING = _pattern(rb"(?:DISABLE|ENABLE REPLICA) (TRIGGER|RULE) ({name});")
#: a column of an index, with its collation, operator class and order
_INDEXED = rb"({name})(?:[ .]{name})*"
_INDEXED_COLUMN = _pattern(_INDEXED)
_UNIQUE_INDEX = _pattern(
    rb"CREATE UNIQUE INDEX {name} ON (?:ONLY )?{table} USING {name} \((?P<columns>%s(?:, %s)*)\)"
    % (_INDEXED, _INDEXED)
)
_TRIGGER = _pattern(
    rb"CREATE (?:CONSTRAINT )?(?P<kind>TRIGGER) (?P<name>{name}) (?P<events>(?:{name},? )+?)ON {table} "
)
_RULE = _pattern(rb"CREATE (?P<kind>RULE) (?P<name>{name}) AS\s+ON (?P<events>\w+) TO {table}")
_DOMAIN = _pattern(rb"CREATE DOMAIN ({qualified}) AS (.+?)(?= COLLATE| CONSTRAINT| NOT NULL| DEFAULT|;?\n)")
_CASELESS_COLLATION = _pattern(
    rb"CREATE COLLATION ({qualified}) .*deterministic = false.*(?:ks-level[12]|=primary|=secondary)"
)
_COLLATE = _pattern(rb" COLLATE ({qualified})\s*\Z")
_NEXTVAL = re.compile(rb"DEFAULT \(*nextval\('((?:[^']|'')*)'::regclass\)")
_IDENTITY = _pattern(rb" AS IDENTITY \(\s+SEQUENCE NAME ({qualified})")
_SEQUENCE = _pattern(rb"CREATE (?:UNLOGGED )?SEQUENCE ({qualified})")
_OWNED_BY = _pattern(rb"ALTER SEQUENCE (?P<sequence>{qualified}) OWNED BY {table}\.(?P<column>{name});")
_INCREMENT = re.compile(rb"\n +INCREMENT BY (-?\d+)")
_SETVAL = re.compile(rb"SELECT pg_catalog\.setval\('((?:[^']|'')*)', (-?\d+), (true|false)\)")
_PARTITION_BY = _pattern(rb"\nPARTITION BY \w+ \(({names})\)")
#: TimescaleDB's chunks inherit from their hypertable, and are used like partitions
_CHUNK = re.compile(r"_hyper_\d+_\d+_chunk")


@lru_cache(_REPEATED)
def names_of(listed: bytes) -> tuple[str, ...]:
    """Return the unquoted identifiers in a qualified name or a list, such as ``public."Orders"``."""
    return tuple(map(decoded, unquoted(listed)))


@dataclass(slots=True)
class DeclaredColumn:
    """A column as its table declares it. For a domain, `type` is the base type."""

    type: str = ""
    is_not_null: bool = False
    has_default: bool = False
    is_generated: bool = False
    ignores_case: bool = False
    #: the sequence that fills it; empty if none does
    sequence: TableName = ()


@dataclass(slots=True)
class Relation:
    """A table, a partition, a foreign table or a composite type."""

    name: TableName
    is_table: bool = True
    is_partitioned: bool = False
    is_unlogged: bool = False
    columns: dict[str, DeclaredColumn] = field(default_factory=dict)
    partition_of: TableName | None = None
    partitions: list[Relation] = field(default_factory=list)
    #: the tables that inherit from this table
    heirs: list[TableName] = field(default_factory=list)
    #: empty if the table is partitioned by an expression
    partition_columns: Key = ()
    keys: list[Key] = field(default_factory=list)
    foreign_keys: list[ForeignKey] = field(default_factory=list)
    #: the events of each trigger and rule that fires
    triggers: dict[str, bytes] = field(default_factory=dict)

    @property
    def stored_columns(self) -> tuple[str, ...]:
        """The names of the columns that are not generated."""
        return tuple(name for name, column in self.columns.items() if not column.is_generated)

    def family(self) -> Iterator[Relation]:
        """Yield the table and its partitions at all levels."""
        yield self
        for partition in self.partitions:
            yield from partition.family()

    def column(self, name: str) -> Column:
        """Describe the column `name` for the comparison.

        The dump does not declare a column that comes from an extension, so such a column gets an empty type.
        """
        declared = self.columns.get(name) or DeclaredColumn()
        is_required = declared.is_not_null and not declared.has_default
        return _column(name, declared.type, is_required=is_required, ignores_case=declared.ignores_case)

    def is_not_null(self, name: str) -> bool:
        """Whether the table, or else each of its partitions, forbids NULL in the column."""
        if name in self.columns and self.columns[name].is_not_null:
            return True
        return bool(self.partitions) and all(partition.is_not_null(name) for partition in self.partitions)

    def unique_keys(self) -> list[Key]:
        """Return the keys that are unique across all partitions, the primary key first."""
        keys = list(self.keys)
        if self.partitions and self.partition_columns:
            first, *others = (partition.unique_keys() for partition in self.partitions)
            for key in first:
                if all(key in other for other in others):
                    # A value may repeat in another partition. Together with the partition columns, it cannot.
                    columns = dict.fromkeys(key + self.partition_columns)
                    keys.append(tuple(columns))
        return list(dict.fromkeys(keys))


class Schema:
    """The relations of one database."""

    def __init__(self, standalone: TableName = ()) -> None:
        """The table `standalone` counts as a table of its own, even if it is a partition."""
        self.relations: dict[TableName, Relation] = {}
        self._standalone = standalone
        #: the value that each sequence gives next, and its step
        self._next_numbers: dict[TableName, int] = {}
        self._steps: dict[TableName, int] = {}
        self._domains: dict[str, DeclaredColumn] = {}
        self._caseless_collations: set[bytes] = set()

    def root_of(self, name: TableName) -> TableName:
        """Return the topmost parent of a partition, under which its rows are compared; else `name`."""
        relation = self.relations.get(name)
        if relation is None or relation.partition_of is None:
            return name
        return self.root_of(relation.partition_of)

    def column(self, relation: Relation, name: str) -> Column:
        """Describe a column of `relation` for the comparison, with the next value of its sequence."""
        sequence = relation.columns[name].sequence if name in relation.columns else ()
        if not sequence:
            return relation.column(name)
        upcoming = self._next_numbers.get(sequence)
        label = f"sequence {printable('.'.join(sequence))}"
        counter = CounterPosition(label, upcoming, self._steps.get(sequence, 1))
        return replace(relation.column(name), next_number=upcoming, counter=counter)

    def read(self, statement: bytes) -> None:
        """Record what a statement of the dump, in UTF-8, says about tables, keys, triggers and types."""
        self._read_step(statement)
        if match := _ALTER_TABLE.match(statement):
            self._alter(self._table_in(match), statement[match.end() :])
        elif match := _UNIQUE_INDEX.match(statement):
            if b" WHERE " not in masked(statement):  # a partial index is no key for all rows
                columns = _INDEXED_COLUMN.findall(match["columns"])
                self._table_in(match).keys.append(names_of(b", ".join(columns)))
        elif match := _TRIGGER.match(statement) or _RULE.match(statement):
            name = _trigger_name(match["kind"], match["name"])
            self._table_in(match).triggers[name] = masked(match["events"])
        elif match := _DOMAIN.match(statement):
            domain = self._column_of_type(match[2])
            domain.has_default |= b" DEFAULT" in masked(statement)
            domain.is_not_null |= b" NOT NULL" in masked(statement).partition(b"\n")[0]
            domain.sequence = _sequence_in(statement) or domain.sequence
            self._domains[_type_text(match[1])] = domain
        elif match := _CASELESS_COLLATION.match(statement):
            self._caseless_collations.add(match[1])
        elif match := _SETVAL.match(statement):
            sequence = _name_in_string(match[1])
            step = self._steps.get(sequence, 1) if match[3] == b"true" else 0
            self._next_numbers[sequence] = int(match[2]) + step
        elif match := _OWNED_BY.match(statement):
            # Without a default, a trigger or the application fills the column from its sequence.
            column = self._table_in(match).columns.get(names_of(match["column"])[0])
            if column and not column.has_default:
                column.sequence = names_of(match["sequence"])
        else:
            self._create(statement)

    def _read_step(self, statement: bytes) -> None:
        """Record the step of the sequence that a statement creates, by itself or for an identity column."""
        if increment := _INCREMENT.search(statement):
            if sequence := _SEQUENCE.match(statement) or _IDENTITY.search(statement):
                self._steps[names_of(sequence[1])] = int(increment[1])

    def _table_in(self, match: re.Match[bytes]) -> Relation:
        """Return the table that a statement names.

        An unknown name, such as a view's, gives a throwaway relation, so that the statement has no effect.
        """
        name = names_of(match["table"])
        return self.relations.get(name) or Relation(name, is_table=False)

    def _create(self, statement: bytes) -> None:
        """Record the relation that a CREATE statement defines. Other statements are ignored."""
        definition = parse_definition(statement)
        if definition is None:
            return
        relation = Relation(
            tuple(map(decoded, definition.name)),
            is_table=definition.kind == b"TABLE",
            is_partitioned=definition.partitioned,
            is_unlogged=statement.startswith(b"CREATE UNLOGGED "),
        )
        if definition.partitioned and (match := _PARTITION_BY.search(statement)):
            relation.partition_columns = names_of(match[1])
        for parent_name in definition.parents:
            if parent := self.relations.get(tuple(map(decoded, parent_name))):
                _inherit(relation, parent)
        for listed in _listed_columns(definition.statement):
            self._declare(relation, listed)
        self.relations[relation.name] = relation

    def _declare(self, relation: Relation, listed: ListedColumn) -> None:
        """Add a column to `relation`, or merge its options into the inherited column of that name."""
        name = names_of(listed.name)[0]
        column = relation.columns.setdefault(name, self._column_of_type(listed.type))
        column.is_not_null |= b" NOT NULL" in listed.masked_options
        column.has_default |= b" DEFAULT" in listed.masked_options
        column.is_generated |= b" GENERATED ALWAYS AS (" in listed.masked_options
        column.sequence = _sequence_in(listed.options) or column.sequence
        if collation := _COLLATE.search(listed.options):
            column.ignores_case = collation[1] in self._caseless_collations

    def _column_of_type(self, declared: bytes) -> DeclaredColumn:
        """Return a new column of the `declared` type, resolving a domain to its base type."""
        name = _type_text(declared)
        if domain := self._domains.get(name):
            return replace(domain)
        if element := self._domains.get(name.removesuffix("[]")):
            return DeclaredColumn(f"{element.type}[]")
        return DeclaredColumn(name)

    def _alter(self, relation: Relation, action: bytes) -> None:
        """Apply `action`, the part of an ALTER TABLE after the table's name, to `relation`."""
        if match := _ATTACH.match(action):
            partition = self._table_in(match)
            if relation.is_table and partition.name != self._standalone:
                _attach(partition, relation)
        elif match := _ALTER_COLUMN.match(action):
            column = relation.columns.setdefault(names_of(match[1])[0], DeclaredColumn())
            if match[2] == b"SET NOT NULL":
                column.is_not_null = True
            else:
                column.has_default = True
                column.sequence = _sequence_in(action)
        elif match := _KEY.match(action):
            _add_key(relation, names_of(match[2]), is_primary=match[1] == b"PRIMARY KEY")
        elif match := _FOREIGN_KEY.match(action):
            foreign_key = ForeignKey(
                columns=names_of(match["columns"]),
                parent=self.root_of(names_of(match["table"])),
                parent_columns=names_of(match["parents"]),
                sets_null=b" ON DELETE SET " in masked(action),
            )
            relation.foreign_keys.append(foreign_key)
        elif match := _NOT_FIRING.match(action):
            relation.triggers.pop(_trigger_name(match[1], match[2]), None)


@lru_cache(_REPEATED)
def _listed_columns(text: bytes) -> tuple[ListedColumn, ...]:
    return tuple(listed_columns(text))


@lru_cache(_REPEATED)
def _column(name: str, column_type: str, *, is_required: bool, ignores_case: bool) -> Column:
    fold = fold_of(column_type, ignores_case=ignores_case)
    return Column(name, printable(column_type), is_required=is_required, fold=fold)


def _sequence_in(definition: bytes) -> TableName:
    """Return the sequence that a column's default or identity names; empty if there is none."""
    if default := _NEXTVAL.search(definition):
        return _name_in_string(default[1])
    identity = _IDENTITY.search(definition)
    return names_of(identity[1]) if identity else ()


def _name_in_string(content: bytes) -> TableName:
    """Return the qualified name that is the `content` of a string constant."""
    return names_of(content.replace(b"''", b"'"))


def _inherit(relation: Relation, parent: Relation) -> None:
    """Give `relation` its parent's columns and link the two. A TimescaleDB chunk becomes a partition."""
    for name, column in parent.columns.items():
        relation.columns.setdefault(name, replace(column))
    if _CHUNK.fullmatch(relation.name[1]):
        _attach(relation, parent)
    elif relation.is_table:
        parent.heirs.append(relation.name)


def _attach(partition: Relation, parent: Relation) -> None:
    partition.partition_of = parent.name
    parent.partitions.append(partition)


def _add_key(relation: Relation, key: Key, *, is_primary: bool) -> None:
    """Record a unique key. The primary key comes first, and makes its columns NOT NULL."""
    if not is_primary:
        relation.keys.append(key)
        return
    relation.keys.insert(0, key)
    for name in key:
        relation.columns.setdefault(name, DeclaredColumn()).is_not_null = True


def _trigger_name(kind: bytes, quoted: bytes) -> str:
    """Return the name of a trigger or rule as the user is shown it."""
    name = printable(names_of(quoted)[0])
    return f"{name} (a rule)" if kind == b"RULE" else name


def _type_text(declared: bytes) -> str:
    """Return a type's name without quotes, because servers differ in which words they quote."""
    return decoded(declared).replace('"', "")
