"""Where the dump of a schema can be cut, so that several sessions load the rows of a large table. Pure.

A backup records the offsets while the dump passes, and a restore cuts only there. Statements are followed by
their quotes, never by the comments above them. A dump with anything unexpected has no spans.

Within rows, a semicolon before a line break ends a statement: the dump program escapes line breaks inside
values, and a name with one counts as unexpected.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Any

from hasteward import Unproven

_MIB = 1024 * 1024
#: fewer bytes of rows are not worth new sessions
LARGE = 4 * _MIB
#: a statement is handed out whole, so a table with a longer one stays in one session
_LONGEST = 4 * _MIB
#: of the largest tables of a schema, because a manifest is read into memory
_MOST = 1000

# Atomic groups, because Python before 3.11.5 loses its place after a possessive repeat of a group.
_NAME = rb"(?>(?:`[^`\n]*+`)+)"
_END = b";\n"
_COMMENTS = re.compile(rb"(?>(?:\n|--[^\n]*\n|/\*M?!999999\\- enable the sandbox mode \*/ *\n)*)")
_STATEMENT = re.compile(rb"(?!--)(?>(?:%b|'(?>(?:[^'\\\n]++|\\.)*)'|[^`'\";]++)+);\n" % _NAME)
_ROWS = (b"INSERT ", b"REPLACE ")
_SETTING = re.compile(rb"/\*M?!\d+ SET ")
_CREATE = re.compile(rb"CREATE TABLE (%b) \(\n" % _NAME)
_CREATED = b"/*!40101 SET character_set_client = @saved_cs_client */;\n"
_OPENING = re.compile(rb"/\*!40000 ALTER TABLE %b DISABLE KEYS \*/;|(?i:SET [^\n]*autocommit=0;)" % _NAME)
_REFERENCE = re.compile(rb" REFERENCES (?:%b\.)?(%b) \((%b)" % (_NAME, _NAME, _NAME))
_PRIMARY = re.compile(rb"\n  PRIMARY KEY \((%b)" % _NAME)
#: with these, the order of the rows matters, or sessions that insert them lock each other
_IN_ORDER = re.compile(rb"\n  (?:FULLTEXT|SPATIAL|VECTOR) |USING HASH|WITHOUT OVERLAPS|VERSIONING|FTS_DOC_ID")
#: with these, an index that is added later may differ or fail
_KEEPS_KEYS = re.compile(rb"GENERATED ALWAYS|KEY_BLOCK_SIZE|\n  (?:UNIQUE )?KEY [^\n]*[(,]\(")
_COUNTER = re.compile(rb"\n  (%b) [^\n]* AUTO_INCREMENT" % _NAME)
_KEY = re.compile(rb",\n  (KEY %b \((%b)[^\n]*?)(?=,?\n)" % (_NAME, _NAME))
_FOREIGN_KEY = re.compile(rb",\n  (CONSTRAINT %b FOREIGN KEY [^\n]*?)(?=,?\n)" % _NAME)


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
        keys = _KEY.findall(definition)
        # a column that counts needs an index from the start
        counted = set(_COUNTER.findall(definition)) - {primary[1]}
        if not later or not keys or counted or _KEEPS_KEYS.search(definition):
            return cls(created[1], definition)
        indexes, leading = zip(*keys, strict=True)
        bare = _FOREIGN_KEY.sub(b"", _KEY.sub(b"", definition))
        return cls(created[1], bare, indexes, tuple(_FOREIGN_KEY.findall(definition)), leading)

    def adding(self, clauses: Collection[bytes]) -> bytes:
        """The statement that adds these keys."""
        return b"ALTER TABLE %b ADD %b;\n" % (self.name, b", ADD ".join(clauses))


def _folded(*names: bytes) -> tuple[str, ...]:
    return tuple(name.decode(errors="replace").casefold() for name in names)


class SpanRecorder:
    """Is shown a dump chunk by chunk. Of rows it keeps nothing."""

    def __init__(self) -> None:
        self._held = b""
        #: the offset of `_held`
        self._at = 0
        self._lost = False
        #: where the settings at the beginning end, as far as they have come
        self._head, self._in_head = 0, True
        #: the offset of the INSERT statement that has not ended yet
        self._insert: int | None = None
        #: the last table, while it may become a span; offsets that it has not reached are 0
        self._span: Span | None = None
        self._definition = b""
        self._found: list[tuple[Span, Table]] = []
        self._referenced: set[tuple[str, ...]] = set()

    def write(self, chunk: bytes | memoryview) -> None:
        """Follow these bytes."""
        if self._lost:
            return
        data, at = self._held + chunk, 0
        while True:
            before, at = at, (self._statement if self._insert is None else self._values)(data, at)
            if at == before:
                break
        self._held, self._at = data[at:], self._at + at
        self._lost |= len(self._held) > _MIB

    def entry(self) -> dict[str, Any]:
        """What the schema's entry in the manifest's catalog gets, at the end of the dump."""
        if self._lost or self._insert is not None or not _COMMENTS.fullmatch(self._held) or not self._found:
            return {}
        spans = []
        for span, table in sorted(self._found, key=lambda one: -one[0].size)[:_MOST]:
            # a foreign key cannot be created without the index that it refers to
            needed = any(_folded(table.name, column) in self._referenced for column in table.leading)
            indexes = 0 if needed else len(table.indexes)
            spans.append([span.definition, span.opening, span.rows, span.end, indexes])
        return {"head": self._head, "spans": sorted(spans)}

    def _values(self, data: bytes, at: int) -> int:
        # one byte is found much faster than two
        sign = data.find(b";", at)
        end = data.find(_END, sign) if sign >= 0 else -1
        if end < 0:
            return max(at, len(data) - 1)
        end += len(_END)
        assert self._insert is not None  # noqa: S101  for the type checker
        if span := self._span:
            short = self._at + end - self._insert <= _LONGEST
            self._span = Span(span.definition, span.opening, span.rows, self._at + end, 0) if short else None
        self._insert = None
        return end

    def _statement(self, data: bytes, at: int) -> int:
        comments = _COMMENTS.match(data, at)
        begin = comments.end() if comments else at
        if data.startswith(_ROWS, begin):
            self._insert = self._at + begin
            if self._span and not self._span.rows:
                self._span = replace(self._span, rows=self._insert) if self._span.opening else None
            return begin + 1
        found = _STATEMENT.match(data, begin)
        if found is None:
            return at
        self._in_head &= not (self._head and begin > at)
        if self._in_head:
            self._head = self._at + found.end()
            self._lost |= not _SETTING.match(found[0])
        else:
            self._follow(found[0], self._at + begin)
        return found.end()

    def _follow(self, statement: bytes, offset: int) -> None:
        span, self._span = self._span, None
        if span and span.rows:
            if span.size >= LARGE:
                self._found.append((span, replace(Table.of(self._definition, later=True), definition=b"")))
        elif span and not span.opening and statement == _CREATED:
            self._span = replace(span, opening=offset + len(statement))
        elif span and span.opening and _OPENING.fullmatch(statement, 0, len(statement) - 1):
            self._span = span
        self._referenced.update(_folded(*names) for names in _REFERENCE.findall(statement))
        ordinary = b"\n) ENGINE=InnoDB" in statement and not _IN_ORDER.search(statement)
        if ordinary and _CREATE.match(statement) and _PRIMARY.search(statement):
            self._span, self._definition = Span(offset, 0, 0, 0, 0), statement


class Cutter:
    """Hands out a section in order, up to given offsets."""

    def __init__(self, chunks: Iterable[bytes | memoryview]) -> None:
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
            if (end := block.rfind(_END, searched)) >= 0:
                yield memoryview(block[: end + len(_END)])
                del block[: end + len(_END)]
            if len(block) > _LONGEST:
                break
        if block:
            raise Unproven("the rows of a table do not end where the manifest records it")

    def rest(self) -> Iterator[bytes | memoryview]:
        """All that is left; at its end, the digest of the section has been compared."""
        yield self._held
        yield from self._chunks
