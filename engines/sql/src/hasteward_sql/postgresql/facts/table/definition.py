"""Extracts the columns and rows of one table from the dump of a database. Pure.

A copy of a table gets nothing else: the names of its constraints and indexes are taken in the live database,
and they would tie it to sequences and other tables. `whole_table` finds the rest among the statements.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from hasteward import InvalidInput, Suggestion
from hasteward_sql.postgresql.facts.encoding import codec_of, printable
from hasteward_sql.postgresql.facts.quoting import STRING, identifier, unquote
from hasteward_sql.postgresql.facts.statements import QUALIFIED, Chunks, Part, parts, unquoted
from hasteward_sql.postgresql.facts.table.names import QualifiedName

#: schema and name, in the encoding of the database
Key = tuple[bytes, ...]

_CREATE = re.compile(
    rb"CREATE (?:UNLOGGED )?(TABLE|FOREIGN TABLE|TYPE) (%s)(?: OF (%s))?" % ((QUALIFIED,) * 2)
)
_ATTACH = re.compile(rb"ALTER TABLE ONLY (%s) ATTACH PARTITION (%s) " % (QUALIFIED, QUALIFIED))
_QUALIFIED = re.compile(QUALIFIED)
_COPY = re.compile(rb"COPY (%s) " % QUALIFIED)
_HEADING = re.compile(rb"-- Data for Name: (.*); Type: TABLE DATA; Schema: (.*); Owner: ")
_TITLE = re.compile(r"-- Name: (.*); Type: (.*); Schema: (.*); Owner: ")
_STORAGE = re.compile(r"SET (default_tablespace|default_table_access_method) = ")
_SET_VALUE = re.compile(rf"SELECT pg_catalog\.setval\({STRING}")
#: these may have statements in their bodies
_COMPOUND = ("CREATE RULE ", "CREATE FUNCTION ", "CREATE PROCEDURE ")
_VIA_ROOT = b"-- load via partition root "
#: the settings with which the dump was written
_SETTING = re.compile(rb"SET (?:client_encoding|standard_conforming_strings|xmloption) = ")
_TOKEN = re.compile(rb""""[^"]*"|'[^']*'|[()\[\]]|[^"'()\[\]]+""")
#: Names in upper case are quoted, so these are keywords.
_AFTER_TYPE = re.compile(rb" (?:DEFAULT|GENERATED|NOT NULL|CONSTRAINT|COLLATE|OPTIONS)\b|\s*\Z")
_KEPT_CLAUSES = (
    re.compile(rb" COLLATE \S+(?=\s*\Z)"),
    re.compile(rb" GENERATED ALWAYS AS \(x*\)(?: STORED)?"),
)


@dataclass(frozen=True, slots=True)
class Statement:
    """A statement of a dump that defines or alters an object.

    `title` names the object in messages. `storage` holds the SET statements for its tablespace and access
    method. `after_rows` says whether it follows the table data.
    """

    text: str
    title: str
    storage: tuple[str, ...]
    after_rows: bool


@dataclass(frozen=True, slots=True)
class TableDefinition:
    """A table in a dump.

    `columns` holds the definitions of its columns, and `types` their types. Its rows are stored in `members`:
    the table itself, or its partitions. `size` is the length of the rows in the dump. `statements` holds the
    definitions of the whole database.
    """

    schema: str
    name: str
    columns: tuple[bytes, ...]
    types: tuple[str, ...]
    members: frozenset[Key]
    rows: int
    size: int
    settings: bytes
    codec: str
    inherits: bool = False
    statements: Sequence[Statement] = ()

    def __str__(self) -> str:
        return str(self.qualified)

    @property
    def qualified(self) -> QualifiedName:
        """The table's name with its schema."""
        return QualifiedName(self.schema, self.name)

    @property
    def signatures(self) -> dict[str, str]:
        """By name, each column's type and whether it is generated. Rows fit a table that has the same."""
        signatures = {}
        for definition, kind in zip(self.columns, self.types, strict=True):
            masked = _masked(definition)
            name = unquote(self.decoded(definition[: masked.index(b" ")]))
            signatures[name] = column_signature(kind, is_generated=b" GENERATED ALWAYS AS " in masked)
        return signatures

    def encoded(self, sql: str) -> bytes:
        """Encode `sql` in the encoding of the dump."""
        return sql.encode(self.codec, "surrogateescape")

    def decoded(self, sql: bytes) -> str:
        """Decode `sql` from the encoding of the dump."""
        return sql.decode(self.codec, "surrogateescape")

    def script(self, dump: Chunks, schema: str, name: str) -> Iterator[bytes]:
        """Yield SQL that creates a table `schema`.`name` with these columns, and fills it from `dump`."""
        target = QualifiedName(schema, name)
        columns = b",\n    ".join(self.columns)
        yield self.settings + b"CREATE TABLE %s (\n    %s\n);\n" % (self.encoded(target.sql), columns)
        yield from self.copies(dump, lambda _: target)

    def copies(self, dump: Chunks, target: Callable[[QualifiedName], QualifiedName]) -> Iterator[bytes]:
        """Yield the COPY statements and rows of this table and its partitions. Reads `dump` to its end.

        `target` maps the table that a COPY names to the table that should receive its rows.
        """
        for part, text, key in with_tables(dump):
            if key not in self.members:
                continue
            copy = _COPY.match(text) if part is Part.STATEMENT else None
            if copy:
                into = target(QualifiedName.of(self.decoded(copy[1])))
                yield self.encoded(f"COPY {into.sql} ") + text[copy.end() :]
            else:
                yield text


def column_signature(kind: str, *, is_generated: bool) -> str:
    """Describe a column by its type `kind` and by whether it is generated.

    The rows of one table fit another table if the columns of the same name have the same signature.
    """
    return f"generated {kind}" if is_generated else kind


class _StatementCollector:
    """Collects the definitions and the values of sequences."""

    def __init__(self) -> None:
        self.all: list[Statement] = []
        self._title = ""
        self._storage: dict[str, str] = {}
        self._after_rows = self._in_body = False

    def add(self, part: Part, text: str) -> None:
        """Read the dump's next comment or statement, and keep it if it is a definition or a ``setval``.

        It is kept with the latest heading and storage settings. A function or rule with semicolons in its
        body arrives in several pieces, which are joined up to the next comment.
        """
        if part is Part.COMMENT:
            self._in_body = False
            if match := _TITLE.match(text):
                name, kind, schema = match.groups()
                self._title = f"{kind.lower()} {schema}.{name}"
        elif self._in_body:
            self.all[-1] = replace(self.all[-1], text=self.all[-1].text + text)
        elif match := _STORAGE.match(text):
            self._storage[match[1]] = text
        elif match := _SET_VALUE.match(text):
            # The cast lets `names_in` and `renamed` recognise the string as the name of a relation.
            self._keep(f"{match[0]}::regclass{text[match.end() :]}")
        elif text.startswith(("CREATE ", "ALTER ", "COMMENT ", "SECURITY LABEL ")):
            self._in_body = text.startswith(_COMPOUND)
            self._keep(text)
        else:
            self._after_rows |= text.startswith("COPY ")

    def _keep(self, text: str) -> None:
        self.all.append(Statement(text, self._title, tuple(self._storage.values()), self._after_rows))


@dataclass(slots=True)
class Definition:
    """A table or a composite type. `parents` give it columns, and so does the type of a typed table."""

    name: Key
    kind: bytes
    statement: bytes
    parents: list[Key]
    partitioned: bool
    partitions: list[Key] = field(default_factory=list)
    #: None if the dump has no COPY for it
    rows: int | None = None
    size: int = 0


@dataclass(frozen=True, slots=True)
class ListedColumn:
    """A column in a definition. A typed table lists a column without its `type`, to give it a default.

    `options` follow the type. In `masked_options`, what is in quotes or brackets is crossed out.
    """

    name: bytes
    type: bytes
    options: bytes
    masked_options: bytes


def parse_definition(statement: bytes) -> Definition | None:
    """Parse a CREATE TABLE, CREATE FOREIGN TABLE or CREATE TYPE. Returns None for any other statement."""
    created = _CREATE.match(statement)
    if created is None:
        return None
    kind, name, of_type = created.groups(default=b"")
    rest = statement[created.end() :]
    may_be_related = b"\nINHERITS (" in rest or b"\nPARTITION BY " in rest
    masked = _masked(rest) if may_be_related else b""
    inherits = re.search(rb"\nINHERITS \((.*?)\)", masked)
    parent_list = rest[inherits.start(1) : inherits.end(1)] if inherits else of_type
    return Definition(
        name=unquoted(name),
        kind=kind,
        statement=rest,
        parents=[unquoted(parent) for parent in _QUALIFIED.findall(parent_list)],
        partitioned=b"\nPARTITION BY " in masked,
    )


def listed_columns(text: bytes) -> Iterator[ListedColumn]:
    """Yield the columns in `text`, the part of a CREATE TABLE or CREATE TYPE after the name.

    An example is ``(id integer NOT NULL, note text)``, with each column on a line of its own. Table
    constraints are skipped.
    """
    masked = _masked(text)
    listed = re.match(rb"(?: AS)? \((.*)\n\)", masked, re.DOTALL)
    if listed is None:
        return
    for item in re.compile(rb"\s*([^,\s]+)([^,]*)").finditer(masked, *listed.span(1)):
        start, end = item.span(2)
        after_type = _AFTER_TYPE.search(masked, start, end)
        if after_type and item[1] not in {b"CONSTRAINT", b"NOT"}:
            options = slice(after_type.start(), end)
            name = text[item.start(1) : item.end(1)]
            yield ListedColumn(name, text[start + 1 : options.start], text[options], masked[options])


def find_table(dump: Chunks, wanted: str, database: str, encoding: str) -> TableDefinition:
    """Read `dump` and return the table `wanted`, which is given as TABLE or SCHEMA.TABLE.

    Raises InvalidInput if the name is unknown or ambiguous, or if the table cannot be extracted completely.
    """
    codec = codec_of(encoding)
    definitions, settings, statements = _scan_dump(dump, codec)
    names = {key: _decode_key(key, codec) for key in definitions}
    tables = {key: names[key] for key, definition in definitions.items() if definition.kind == b"TABLE"}
    key = _choose_table(tables, wanted, database)
    members = list(_leaf_tables(definitions, key))
    for child, definition in definitions.items():
        if key in definition.parents:
            raise _not_extractable_error(
                wanted, f"has rows in tables that inherit from it, such as {'.'.join(names[child])}"
            )
    for member in members:
        if definitions[member].rows is None:
            what = f"the rows of {'.'.join(names[member])} are not in the backup"
            raise InvalidInput(printable(what), hint=Suggestion("get backups"), code="restore.no_such_table")
    columns = _columns(definitions, key, wanted).values()
    schema, name = names[key]
    return TableDefinition(
        schema=schema,
        name=name,
        columns=tuple(column for column, _ in columns),
        types=tuple(kind.decode(codec, "surrogateescape") for _, kind in columns),
        members=frozenset(members),
        rows=sum(definitions[member].rows or 0 for member in members),
        size=sum(definitions[member].size for member in members),
        settings=settings,
        codec=codec,
        inherits=any(definitions[parent].kind != b"TYPE" for parent in definitions[key].parents),
        statements=statements,
    )


def table_names(dump: Chunks, encoding: str, *, unlogged: bool = False) -> list[QualifiedName]:
    """Return the names of the tables in a dump; with `unlogged`, only of the unlogged ones.

    The dump is read only up to the first rows, because pg_dump defines all tables before them.
    """
    codec = codec_of(encoding)
    names = []
    for part, text in parts(dump):
        if part is Part.ROWS:
            break
        created = _CREATE.match(text)
        if created and created[1] == b"TABLE" and (not unlogged or text.startswith(b"CREATE UNLOGGED ")):
            schema, name = _decode_key(unquoted(created[2]), codec)
            names.append(QualifiedName(schema, name))
    return names


def _decode_key(key: Key, codec: str) -> list[str]:
    return [part.decode(codec, "surrogateescape") for part in key]


def with_tables(dump: Chunks) -> Iterator[tuple[Part, bytes, Key]]:
    """Yield the parts of a dump, each with the table whose data it holds; () for parts that are not data.

    A COPY that loads via the partition root names the root, so the partition is taken from its heading.
    """
    key: Key = ()
    heading: Key = ()
    via_root = False
    for part, text in parts(dump, joins_comments=True):
        if part is Part.COMMENT:
            if match := _HEADING.match(text):
                name, schema = match.groups()
                heading = (schema, name)
                via_root = False
            via_root |= text.startswith(_VIA_ROOT)
            key = ()
        elif part is Part.STATEMENT:
            copy = _COPY.match(text)
            if copy is None:
                key = ()
            else:
                key = heading if via_root else unquoted(copy[1])
        yield part, text, key


def _scan_dump(dump: Chunks, codec: str) -> tuple[dict[Key, Definition], bytes, list[Statement]]:
    """Read a whole dump, counting the rows of each table.

    Returns its tables and types by name, the SET statements needed to read its rows, and all definitions.
    """
    definitions: dict[Key, Definition] = {}
    settings = b""
    statements = _StatementCollector()
    for part, text, key in with_tables(dump):
        if part is not Part.ROWS:
            statements.add(part, text.decode(codec, "surrogateescape"))
        if key in definitions and part is Part.ROWS:
            definitions[key].rows = (definitions[key].rows or 0) + text.count(b"\n")
            definitions[key].size += len(text)
        elif key in definitions:
            definitions[key].rows = -1  # A COPY begins. Its end marker will be counted as a line.
        elif key or part is Part.COMMENT:
            continue  # a table of an extension, or no statement
        elif definition := parse_definition(text):
            definitions[definition.name] = definition
        elif (attach := _ATTACH.match(text)) and (parent := definitions.get(unquoted(attach[1]))):
            parent.partitions.append(unquoted(attach[2]))
        elif _SETTING.match(text):
            settings += text
    return definitions, settings, statements.all


def _choose_table(tables: dict[Key, list[str]], wanted: str, database: str) -> Key:
    """Return the key of the table that the user means, or raise InvalidInput unless exactly one matches.

    `wanted` is tried as SCHEMA.TABLE, then as a bare name, and last with only the table's name in quotes.
    """
    quoted = {key: ".".join(map(identifier, name)) for key, name in tables.items()}
    matches = [key for key, name in tables.items() if wanted in {".".join(name), quoted[key]}]
    matches = matches or [key for key, name in tables.items() if wanted == name[1]]
    if not matches:
        for key, (schema, table) in tables.items():
            if wanted in {identifier(table), f"{schema}.{identifier(table)}"}:
                matches.append(key)
    if len(matches) == 1:
        return matches[0]
    if matches:
        raise InvalidInput(
            f"database {database} has {len(matches)} tables named {wanted} in the backup",
            hint=printable(" or ".join(f"--table {shlex.quote(quoted[key])}" for key in matches)),
            code="restore.no_such_table",
        )
    raise InvalidInput(
        f"database {database} has no table {wanted} in the backup",
        hint="give SCHEMA.TABLE, in upper and lower case as it is stored; a view is not a table",
        code="restore.no_such_table",
    )


def _leaf_tables(definitions: dict[Key, Definition], key: Key) -> Iterator[Key]:
    """Yield the tables that store the rows of the table `key`: itself, or its leaf partitions.

    Foreign partitions are skipped, because their rows are on another server and in no dump.
    """
    if definitions[key].partitioned:
        for partition in definitions[key].partitions:
            yield from _leaf_tables(definitions, partition)
    elif definitions[key].kind == b"TABLE":
        yield key


def _columns(definitions: dict[Key, Definition], key: Key, wanted: str) -> dict[Key, tuple[bytes, bytes]]:
    """Return the definition and the type of each column by name, inherited columns first.

    A definition keeps only the type, collation and generation expression. `wanted` is for the error message.
    """
    if key not in definitions:
        raise _not_extractable_error(wanted, "gets columns from an extension")
    columns: dict[Key, tuple[bytes, bytes]] = {}
    for parent in definitions[key].parents:
        columns |= _columns(definitions, parent, wanted)
    for column in listed_columns(definitions[key].statement):
        if column.type:
            clauses = (pattern.search(column.masked_options) for pattern in _KEPT_CLAUSES)
            kept = (column.options[clause.start() : clause.end()] for clause in clauses if clause)
            columns[unquoted(column.name)] = (b"".join([column.name, b" ", column.type, *kept]), column.type)
    return columns


def _masked(text: bytes) -> bytes:
    """Replace each byte in quotes or in nested brackets by an x, keeping all positions.

    Only the commas and keywords of a table's column list stay visible: ``(a numeric(9,2), "b" text)``
    becomes ``(a numeric(xxx), xxx text)``.
    """
    pieces = []
    depth = 0
    for token in _TOKEN.findall(text):
        if token in {b")", b"]"}:
            depth -= 1
        is_hidden = depth > 1 or token.startswith((b'"', b"'"))
        pieces.append(b"x" * len(token) if is_hidden else token)
        if token in {b"(", b"["}:
            depth += 1
    return b"".join(pieces)


def _not_extractable_error(wanted: str, why: str) -> InvalidInput:
    return InvalidInput(
        printable(f"table {wanted} {why}, so it cannot be restored by itself"),
        hint="restore its database under another name: --as NAME without --table",
        code="restore.table_not_whole",
    )
