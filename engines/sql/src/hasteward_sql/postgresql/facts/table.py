"""One table of a dumped database: its columns and its rows. Pure.

A copy gets no more: the names of its constraints and indexes are taken in the live database, and they would
tie it to sequences and other tables. `table_whole` finds the rest among the statements.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from hasteward import InvalidInput
from hasteward_sql.postgresql.facts.encoding import codec_of, printable
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.facts.statements import QUALIFIED, Chunks, Part, parts, unquoted
from hasteward_sql.postgresql.facts.table_names import STRING, Name, unquote

#: schema and name, in the encoding of the database
Key = tuple[bytes, ...]

_CREATE = re.compile(
    rb"CREATE (?:UNLOGGED )?(TABLE|FOREIGN TABLE|TYPE) (%s)(?: OF (%s))?" % ((QUALIFIED,) * 2)
)
_ATTACH = re.compile(rb"ALTER TABLE ONLY (%s) ATTACH PARTITION (%s) " % (QUALIFIED, QUALIFIED))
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
_KEPT = (re.compile(rb" COLLATE \S+(?=\s*\Z)"), re.compile(rb" GENERATED ALWAYS AS \(x*\)(?: STORED)?"))


@dataclass(frozen=True, slots=True)
class Statement:
    """A definition in a dump. `title` is for messages, and `storage` the settings that it is made with."""

    text: str
    title: str
    storage: tuple[str, ...]
    after_rows: bool


@dataclass(frozen=True, slots=True)
class Table:
    """A table of a dump. `columns` are definitions, and `types` their types. Its rows are those of `members`:
    itself, or its partitions. `size` is their length in the dump. `statements` are those of the whole dump.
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
    def qualified(self) -> Name:
        """Its name with its schema."""
        return Name(self.schema, self.name)

    @property
    def signatures(self) -> dict[str, str]:
        """The `column_signature` of each column, by name."""
        signatures = {}
        for definition, kind in zip(self.columns, self.types, strict=True):
            masked = _masked(definition)
            name = unquote(self.decoded(definition[: masked.index(b" ")]))
            signatures[name] = column_signature(kind, is_generated=b" GENERATED ALWAYS AS " in masked)
        return signatures

    def encoded(self, sql: str) -> bytes:
        """In the encoding of the dump."""
        return sql.encode(self.codec, "surrogateescape")

    def decoded(self, sql: bytes) -> str:
        """From the encoding of the dump."""
        return sql.decode(self.codec, "surrogateescape")

    def script(self, dump: Chunks, schema: str, name: str) -> Iterator[bytes]:
        """SQL that creates it under another name and fills it from `dump`."""
        target, columns = Name(schema, name), b",\n    ".join(self.columns)
        yield self.settings + b"CREATE TABLE %s (\n    %s\n);\n" % (self.encoded(target.sql), columns)
        yield from self.copies(dump, lambda _: target)

    def copies(self, dump: Chunks, target: Callable[[Name], Name]) -> Iterator[bytes]:
        """Its rows, each COPY into the `target` of the table that it names. Reads `dump` to its end."""
        for part, text, key in _with_tables(dump):
            if key in self.members and part is Part.STATEMENT and (copy := _COPY.match(text)):
                into = target(Name.of(self.decoded(copy[1])))
                yield self.encoded(f"COPY {into.sql} ") + text[copy.end() :]
            elif key in self.members:
                yield text


def column_signature(kind: str, *, is_generated: bool) -> str:
    """Return what must be equal in two columns of one name for the rows of one table to fit the other."""
    return f"generated {kind}" if is_generated else kind


class _Statements:
    """Collects the definitions and the values of sequences."""

    def __init__(self) -> None:
        self.all: list[Statement] = []
        self._title = ""
        self._storage: dict[str, str] = {}
        self._after_rows = self._in_body = False

    def add(self, part: Part, text: str) -> None:
        if part is Part.COMMENT:
            self._in_body = False
            if found := _TITLE.match(text):
                self._title = f"{found[2].lower()} {found[3]}.{found[1]}"
        elif self._in_body:
            self.all[-1] = replace(self.all[-1], text=self.all[-1].text + text)
        elif found := _STORAGE.match(text):
            self._storage[found[1]] = text
        elif found := _SET_VALUE.match(text):
            self._keep(f"{found[0]}::regclass{text[found.end() :]}")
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
    """The table or type that `statement` creates, if any."""
    created = _CREATE.match(statement)
    if created is None:
        return None
    rest = statement[created.end() :]
    masked = _masked(rest)
    inherits = re.search(rb"\nINHERITS \((.*?)\)", masked)
    listed = rest[slice(*inherits.span(1))] if inherits else created[3] or b""
    parents = [unquoted(name) for name in re.findall(QUALIFIED, listed)]
    return Definition(unquoted(created[2]), created[1], rest, parents, b"\nPARTITION BY " in masked)


def listed_columns(text: bytes) -> Iterator[ListedColumn]:
    """The columns in a `Definition.statement`."""
    masked = _masked(text)
    listed = re.match(rb"(?: AS)? \((.*)\n\)", masked, re.DOTALL)
    if listed is None:
        return
    for item in re.compile(rb"\s*([^,\s]+)([^,]*)").finditer(masked, *listed.span(1)):
        start, end = item.span(2)
        after_type = _AFTER_TYPE.search(masked, start, end)
        if after_type and item[1] not in {b"CONSTRAINT", b"NOT"}:
            options = slice(after_type.start(), end)
            name = text[slice(*item.span(1))]
            yield ListedColumn(name, text[start + 1 : options.start], text[options], masked[options])


def find_table(dump: Chunks, wanted: str, database: str, encoding: str) -> Table:
    """The table `wanted`, as TABLE or SCHEMA.TABLE. Raises InvalidInput unless the dump has all of it."""
    codec = codec_of(encoding)
    known, settings, statements = _read(dump, codec)
    names = {key: [part.decode(codec, "surrogateescape") for part in key] for key in known}
    key = _choose({key: names[key] for key, one in known.items() if one.kind == b"TABLE"}, wanted, database)
    members = list(_members(known, key))
    if child := next((other for other, one in known.items() if key in one.parents), None):
        raise _not_whole(wanted, f"has rows in tables that inherit from it, such as {'.'.join(names[child])}")
    if lacking := [one for one in members if known[one].rows is None]:
        what = f"the rows of {'.'.join(names[lacking[0]])} are not in the backup"
        raise InvalidInput(printable(what), hint="hasteward get backups", code="restore.no_such_table")
    columns = _columns(known, key, wanted).values()
    return Table(
        schema=names[key][0],
        name=names[key][1],
        columns=tuple(definition for definition, _ in columns),
        types=tuple(kind.decode(codec, "surrogateescape") for _, kind in columns),
        members=frozenset(members),
        rows=sum(known[one].rows or 0 for one in members),
        size=sum(known[one].size for one in members),
        settings=settings,
        codec=codec,
        inherits=any(known[parent].kind != b"TYPE" for parent in known[key].parents),
        statements=statements,
    )


def table_names(dump: Chunks, encoding: str) -> list[Name]:
    """The tables of a dump. It is read only up to the first rows, which follow all definitions of tables."""
    codec, names = codec_of(encoding), []
    for part, text in parts(dump):
        if part is Part.ROWS:
            break
        if (found := _CREATE.match(text)) and found[1] == b"TABLE":
            names.append(Name(*(word.decode(codec, "surrogateescape") for word in unquoted(found[2]))))
    return names


def _with_tables(dump: Chunks) -> Iterator[tuple[Part, bytes, Key]]:
    """The parts; a COPY and its rows come with the table that they were read from."""
    key: Key = ()
    heading: Key = ()
    via_root = False
    for part, text in parts(dump):
        if part is Part.COMMENT:
            if found := _HEADING.match(text):
                heading, via_root = (found[2], found[1]), False
            via_root |= text.startswith(_VIA_ROOT)
            key = ()
        elif part is Part.STATEMENT:
            copy = _COPY.match(text)
            key = () if copy is None else heading if via_root else unquoted(copy[1])
        yield part, text, key


def _read(dump: Chunks, codec: str) -> tuple[dict[Key, Definition], bytes, list[Statement]]:
    known: dict[Key, Definition] = {}
    settings, statements = b"", _Statements()
    for part, text, key in _with_tables(dump):
        if part is not Part.ROWS:
            statements.add(part, text.decode(codec, "surrogateescape"))
        if key in known and part is Part.ROWS:
            known[key].rows = (known[key].rows or 0) + text.count(b"\n")
            known[key].size += len(text)
        elif key in known:
            known[key].rows = -1  # the end marker is a line too
        elif key:
            continue  # a table of an extension
        elif definition := parse_definition(text):
            known[definition.name] = definition
        elif (found := _ATTACH.match(text)) and (parent := known.get(unquoted(found[1]))):
            parent.partitions.append(unquoted(found[2]))
        elif _SETTING.match(text):
            settings += text
    return known, settings, statements.all


def _choose(tables: dict[Key, list[str]], wanted: str, database: str) -> Key:
    spelled = {key: ".".join(map(identifier, name)) for key, name in tables.items()}
    found = [key for key, name in tables.items() if wanted in {".".join(name), spelled[key]}]
    found = found or [key for key, name in tables.items() if wanted == name[1]]
    if not found:
        for key, (schema, table) in tables.items():
            if wanted in {identifier(table), f"{schema}.{identifier(table)}"}:
                found.append(key)
    if len(found) == 1:
        return found[0]
    if found:
        raise InvalidInput(
            f"database {database} has {len(found)} tables named {wanted} in the backup",
            hint=printable(" or ".join(f"--table {shlex.quote(spelled[key])}" for key in found)),
            code="restore.no_such_table",
        )
    raise InvalidInput(
        f"database {database} has no table {wanted} in the backup",
        hint="give SCHEMA.TABLE, in upper and lower case as it is stored; a view is not a table",
        code="restore.no_such_table",
    )


def _members(known: dict[Key, Definition], key: Key) -> Iterator[Key]:
    """The rows of a foreign partition are in another server, and in no dump."""
    if known[key].partitioned:
        for partition in known[key].partitions:
            yield from _members(known, partition)
    elif known[key].kind == b"TABLE":
        yield key


def _columns(known: dict[Key, Definition], key: Key, wanted: str) -> dict[Key, tuple[bytes, bytes]]:
    """The definition and the type of each column, the inherited ones first."""
    if key not in known:
        raise _not_whole(wanted, "gets columns from an extension")
    columns: dict[Key, tuple[bytes, bytes]] = {}
    for parent in known[key].parents:
        columns |= _columns(known, parent, wanted)
    for column in listed_columns(known[key].statement):
        if column.type:
            clauses = (pattern.search(column.masked_options) for pattern in _KEPT)
            kept = (column.options[slice(*clause.span())] for clause in clauses if clause)
            columns[unquoted(column.name)] = (b"".join([column.name, b" ", column.type, *kept]), column.type)
    return columns


def _masked(text: bytes) -> bytes:
    """`text` with an x for each byte in quotes, or in brackets within brackets."""
    pieces, depth = [], 0
    for token in _TOKEN.findall(text):
        depth -= token in {b")", b"]"}
        pieces.append(b"x" * len(token) if depth > 1 or token.startswith((b'"', b"'")) else token)
        depth += token in {b"(", b"["}
    return b"".join(pieces)


def _not_whole(wanted: str, why: str) -> InvalidInput:
    return InvalidInput(
        printable(f"table {wanted} {why}, so it cannot be taken out by itself"),
        hint="restore its database under another name: --as NAME without --table",
        code="restore.table_not_whole",
    )
