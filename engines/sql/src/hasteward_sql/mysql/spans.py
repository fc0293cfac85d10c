"""Where the dump of a schema can be cut, so that several sessions load the rows of a large table. Pure.

A backup records the offsets while the dump passes, and a restore cuts only there. A table with anything
unexpected has no span, such as a line break in a name: within a span, `ROWS_END` always ends a statement.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from hasteward import Unproven
from hasteward_sql.mysql.manifest import SpansEntry
from hasteward_sql.mysql.parts import FOREIGN_KEY
from hasteward_sql.mysql.scanner import (
    NAME,
    ROWS_END,
    Chunks,
    Kind,
    Unit,
    clauses,
    unquoted,
    with_clauses,
)

_MIB = 1024 * 1024
#: fewer bytes of rows are not worth new sessions
LARGE = 4 * _MIB
#: a statement is handed out whole, so a table with a longer one stays in one session
_LONGEST = 4 * _MIB
#: of the largest tables of a schema, because a manifest is read into memory
_MOST = 1000

_SETTING = re.compile(rb"/\*M?!\d+ SET ")
_CREATE = re.compile(rb"CREATE TABLE (%b) \(\n" % NAME)
_CREATED = b"/*!40101 SET character_set_client = @saved_cs_client */;\n"
_OPENING = re.compile(rb"/\*!40000 ALTER TABLE %b DISABLE KEYS \*/;|(?i:SET [^\n]*autocommit=0;)" % NAME)
_PRIMARY = re.compile(rb"\n  PRIMARY KEY \((%b)" % NAME)
#: with these, the order of the rows matters, or sessions that insert them lock each other
_IN_ORDER = re.compile(rb"\n  (?:FULLTEXT|SPATIAL|VECTOR) |USING HASH|WITHOUT OVERLAPS|VERSIONING|FTS_DOC_ID")
#: with these, an index that is added later may differ or fail
_KEEPS_KEYS = re.compile(rb"GENERATED ALWAYS|KEY_BLOCK_SIZE|\n  (?:UNIQUE )?KEY [^\n]*[(,]\(")
_COUNTER = re.compile(rb"\n  (%b) [^\n]* AUTO_INCREMENT" % NAME)
_KEY = re.compile(rb"KEY %b \((%b)" % (NAME, NAME))


@dataclass(frozen=True, slots=True)
class Span:
    """A large table, by offsets in its section: CREATE TABLE, the settings before its rows, and its INSERT
    statements up to `end`. So many `indexes` can be built after the rows.
    """

    definition: int
    opening: int
    rows: int
    end: int
    indexes: int

    @property
    def size(self) -> int:
        """The bytes of its rows."""
        return self.end - self.rows


@dataclass(frozen=True, slots=True)
class Table:
    """A `definition` without its `indexes` that are not unique, and without the foreign keys, which may need
    them. `name` is in backticks, and `leading` are the first columns of those indexes.
    """

    name: bytes
    definition: bytes
    indexes: tuple[bytes, ...] = ()
    foreign_keys: tuple[bytes, ...] = ()
    leading: tuple[bytes, ...] = ()

    @classmethod
    def of(cls, definition: bytes, *, later: bool) -> Table:
        """Take a definition apart, if keys are added `later` and it has such keys."""
        created, primary = _CREATE.match(definition), _PRIMARY.search(definition)
        if created is None or primary is None:
            raise Unproven("the dump has no table where its manifest records one")
        own = clauses(definition)[1]
        keys = [(clause, key[1]) for clause in own if (key := _KEY.match(clause))]
        # a column that counts needs an index from the start
        counted = set(_COUNTER.findall(definition)) - {primary[1]}
        if not later or not keys or counted or _KEEPS_KEYS.search(definition):
            return cls(created[1], definition)
        indexes, leading = zip(*keys, strict=True)
        foreign = tuple(filter(FOREIGN_KEY.match, own))
        bare = with_clauses(definition, (clause for clause in own if clause not in indexes + foreign))
        return cls(created[1], bare, indexes, foreign, leading)

    def adding(self, clauses: Collection[bytes]) -> bytes:
        """The statement that adds these keys."""
        return b"ALTER TABLE %b ADD %b;\n" % (self.name, b", ADD ".join(clauses))


def _folded(*names: bytes) -> tuple[str, ...]:
    return tuple(unquoted(name).casefold() for name in names)


class SpanRecorder:
    """Is shown the units of a section. Of rows it keeps nothing."""

    def __init__(self) -> None:
        #: the offset of the next unit
        self._at = 0
        self._lost = False
        #: where the settings at the beginning end, as far as they have come
        self._head, self._in_head = 0, True
        #: where the last INSERT statement begins and ends
        self._insert = self._end = 0
        #: the last table, while it may become a span; offsets that it has not reached are 0
        self._span: Span | None = None
        self._definition = b""
        self._found: list[tuple[Span, Table]] = []
        self._referenced: set[tuple[str, ...]] = set()

    def take(self, unit: Unit) -> None:
        """Follow the next unit."""
        begin, self._at, span = self._at, self._at + len(unit.data), self._span
        match unit.kind:
            case Kind.ROWS:
                if span and self._at - self._insert > _LONGEST:
                    self._span = None
                self._end = self._at
            case Kind.INSERT:
                self._insert = begin
                if span and not span.rows:
                    self._span = replace(span, rows=begin) if span.opening else None
            case Kind.COMMENT | Kind.COMMAND:
                self._in_head &= not self._head
            case Kind.STATEMENT if self._in_head:
                self._head = self._at
                self._lost |= not _SETTING.match(unit.data)
            case Kind.STATEMENT:
                self._follow(unit.data, begin)
            case Kind.UNFINISHED:
                self._lost = True

    def entry(self) -> SpansEntry:
        """What the schema's entry in the manifest's catalog gets, at the end of the dump."""
        if self._lost or not self._found:
            return {}
        spans = []
        for span, table in sorted(self._found, key=lambda one: -one[0].size)[:_MOST]:
            # a foreign key cannot be created without the index that it refers to
            needed = any(_folded(table.name, column) in self._referenced for column in table.leading)
            indexes = 0 if needed else len(table.indexes)
            spans.append([span.definition, span.opening, span.rows, span.end, indexes])
        return {"head": self._head, "spans": sorted(spans)}

    def _follow(self, statement: bytes, offset: int) -> None:
        span, self._span = self._span, None
        if span and span.rows:
            if (span := replace(span, end=self._end)).size >= LARGE:
                self._found.append((span, replace(Table.of(self._definition, later=True), definition=b"")))
        elif span and not span.opening and statement == _CREATED:
            self._span = replace(span, opening=offset + len(statement))
        elif span and span.opening and _OPENING.fullmatch(statement, 0, len(statement) - 1):
            self._span = span
        if not statement.startswith(b"CREATE TABLE "):
            return
        head, own, rest = clauses(statement)
        self._referenced.update(_folded(key[2], key[3]) for key in map(FOREIGN_KEY.match, own) if key)
        ordinary = rest.startswith(b"\n) ENGINE=InnoDB") and not _IN_ORDER.search(statement)
        ordinary &= not any(b"\n" in line for line in (head, *own))
        if ordinary and _CREATE.match(statement) and _PRIMARY.search(statement):
            self._span, self._definition = Span(offset, 0, 0, 0, 0), statement


class Cutter:
    """Hands out a section in order, up to given offsets."""

    def __init__(self, chunks: Chunks) -> None:
        self._chunks = iter(chunks)
        self._held = memoryview(b"")
        self._at = 0

    def until(self, offset: int) -> Iterator[memoryview]:
        """The next bytes. Each chunk is valid until the next one is requested."""
        while self._at < offset:
            if not self._held:
                if (chunk := next(self._chunks, None)) is None:
                    raise Unproven("the dump is shorter than its manifest records")
                self._held = memoryview(chunk)
            part, self._held = self._held[: offset - self._at], self._held[offset - self._at :]
            self._at += len(part)
            yield part

    def text(self, offset: int) -> bytes:
        """The same in one piece."""
        return b"".join(map(bytes, self.until(offset)))

    def statements(self, offset: int) -> Iterator[memoryview]:
        """The same for rows, in blocks of whole statements."""
        block = bytearray()
        for part in self.until(offset):
            searched = max(0, len(block) - 1)
            block += part
            if (end := block.rfind(ROWS_END, searched)) >= 0:
                yield memoryview(block[: end + len(ROWS_END)])
                del block[: end + len(ROWS_END)]
            if len(block) > _LONGEST:
                break
        if block:
            raise Unproven("the rows of a table do not end where the manifest records it")

    def rest(self) -> Iterator[bytes | memoryview]:
        """All that is left; at its end, the digest of the section has been compared."""
        yield self._held
        yield from self._chunks
