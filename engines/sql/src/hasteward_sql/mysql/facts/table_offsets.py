"""Finds where a schema's dump can be cut, so that several sessions load the rows of a large table. Pure.

A backup records the offsets while the dump passes, and a restore cuts only there. A table with anything
unexpected, such as a line break in a name, gets no span. So within a span, `ROWS_END` always ends a
statement.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from hasteward import Unproven
from hasteward_sql.mysql.facts.manifest import SpansEntry
from hasteward_sql.mysql.facts.scanner import (
    NAME,
    ROWS_END,
    Chunks,
    Unit,
    UnitKind,
    clauses,
    edited,
    unquoted,
    with_clauses,
)
from hasteward_sql.mysql.facts.table_filter import FOREIGN_KEY

_MIB = 1024 * 1024
#: fewer bytes of rows are not worth new sessions
LARGE = 4 * _MIB
#: a statement is handed out whole, so a table with a longer one stays in one session
_MAX_STATEMENT_BYTES = 4 * _MIB
#: only this many of a schema's largest tables get a span, because a manifest is read into memory
_MAX_SPANS = 1000

_SETTING = re.compile(rb"/\*M?!\d+ SET ")
_CREATE = re.compile(rb"CREATE TABLE (%b) \(\n" % NAME)
_AFTER_CREATE = b"/*!40101 SET character_set_client = @saved_cs_client */;\n"
_BEFORE_ROWS = re.compile(rb"/\*!40000 ALTER TABLE %b DISABLE KEYS \*/;|(?i:SET [^\n]*autocommit=0;)" % NAME)
_PRIMARY = re.compile(rb"\n  PRIMARY KEY \((%b)" % NAME)
#: with these, the order of the rows matters, or sessions that insert them lock each other
_NEEDS_ONE_SESSION = re.compile(
    rb"\n  (?:FULLTEXT|SPATIAL|VECTOR) |USING HASH|WITHOUT OVERLAPS|VERSIONING|FTS_DOC_ID"
)
#: with these, an index that is added later may differ or fail
_KEEPS_KEYS = re.compile(rb"GENERATED ALWAYS|KEY_BLOCK_SIZE|\n  (?:UNIQUE )?KEY [^\n]*[(,]\(")
_COUNTER = re.compile(rb"\n  (%b) [^\n]* AUTO_INCREMENT" % NAME)
#: the end of a table's heading, and the settings under which its CREATE TABLE is read
_BEFORE_CREATE = re.compile(
    rb"\n--\n\n(/\*!40101 SET @saved_cs_client += @@character_set_client \*/;\n"
    rb"/\*!\d+ SET character_set_client = \w+ \*/;\n)\Z"
)
_BEFORE_CREATE_BYTES = 256
_KEY = re.compile(rb"KEY %b \((%b)" % (NAME, NAME))


@dataclass(frozen=True, slots=True)
class Span:
    """The position of a large table in the dump of its schema, as byte offsets."""

    #: The start of CREATE TABLE.
    definition: int
    #: The start of the settings that precede the rows.
    opening: int
    #: The start of the first INSERT.
    rows: int
    #: The end of the last INSERT.
    end: int
    #: The number of indexes that can be built after the rows.
    indexes: int

    @property
    def size(self) -> int:
        """The size of the table's INSERT statements, in bytes."""
        return self.end - self.rows


@dataclass(frozen=True, slots=True)
class SplitDefinition:
    """A CREATE TABLE, split into the `definition` to load the rows into and the keys to add afterwards.

    The non-unique `indexes` are postponed, and so are the `foreign_keys`, which may need them. `leading` has
    the first column of each postponed index. `name` is in backticks.
    """

    name: bytes
    definition: bytes
    indexes: tuple[bytes, ...] = ()
    foreign_keys: tuple[bytes, ...] = ()
    leading: tuple[bytes, ...] = ()

    @classmethod
    def of(cls, definition: bytes, *, later: bool) -> SplitDefinition:
        """Split the non-unique indexes and the foreign keys off a CREATE TABLE, to add them after the rows.

        The definition stays whole if `later` is false, or if it has no index that can safely be postponed.
        """
        create = _CREATE.match(definition)
        primary = _PRIMARY.search(definition)
        if create is None or primary is None:
            raise Unproven("the dump has no table where its manifest records one")
        name = create[1]
        body = clauses(definition).body
        keys = [key for key in map(_KEY.match, body) if key]
        # An AUTO_INCREMENT column that does not lead the primary key needs its own index from the start.
        other_counters = set(_COUNTER.findall(definition)) - {primary[1]}
        if not later or not keys or other_counters or _KEEPS_KEYS.search(definition):
            return cls(name, definition)
        indexes = tuple(key.string for key in keys)
        foreign_keys = tuple(clause for clause in body if FOREIGN_KEY.match(clause))
        remaining = [clause for clause in body if clause not in indexes + foreign_keys]
        return cls(
            name=name,
            definition=with_clauses(definition, remaining),
            indexes=indexes,
            foreign_keys=foreign_keys,
            leading=tuple(key[1] for key in keys),
        )

    def is_independent(self, referenced: Collection[str]) -> bool:
        """Return whether the table can be created, filled and indexed without a lock on any other table.

        `referenced` are the tables that foreign keys refer to, in lower case.
        """
        has_parent = any(map(FOREIGN_KEY.match, clauses(self.definition).body))
        has_child = unquoted(self.name).lower() in referenced
        return not (has_parent or has_child or b"nextval(" in self.definition)

    def adding(self, clauses: Collection[bytes]) -> bytes:
        """Return the ALTER TABLE statement that adds these key clauses to the table."""
        return b"ALTER TABLE %b ADD %b;\n" % (self.name, b", ADD ".join(clauses))


def settings_of_next_table(text: bytes) -> bytes:
    """Return the settings at the end of `text`, a dump up to a CREATE TABLE, which that statement needs.

    Return b"" if it ends otherwise than usual. The table must then be created in the same session.
    """
    settings = _BEFORE_CREATE.search(text[-_BEFORE_CREATE_BYTES:])
    return settings[1] if settings else b""


def without_key_switches(chunks: Chunks, table: bytes) -> Iterator[bytes]:
    """Drop DISABLE KEYS and ENABLE KEYS for `table`. In InnoDB they do nothing but wait for its lock."""
    switches = [b"/*!40000 ALTER TABLE %b %b KEYS */;\n" % (table, word) for word in (b"DISABLE", b"ENABLE")]

    def change(unit: Unit) -> bytes:
        return b"" if unit.kind is UnitKind.STATEMENT and unit.data in switches else unit.data

    return edited(chunks, change)


def _folded(*names: bytes) -> tuple[str, ...]:
    """Return `names` unquoted and case-folded, for a comparison that ignores case."""
    return tuple(unquoted(name).casefold() for name in names)


class SpanRecorder:
    """Finds the spans of large tables in the units of a section, without keeping any rows in memory."""

    def __init__(self) -> None:
        #: the offset of the next unit
        self._offset = 0
        #: whether the dump has an unexpected form, so that it must not be cut at all
        self._is_uncuttable = False
        #: the end of the SET statements at the beginning, as far as they have been seen
        self._header_end = 0
        self._in_header = True
        #: where the last INSERT statement begins and ends
        self._insert_start = 0
        self._insert_end = 0
        #: the last table, while it may become a span; offsets that it has not reached are 0
        self._span: Span | None = None
        self._definition = b""
        self._large_tables: list[tuple[Span, SplitDefinition]] = []
        #: the parent table and first parent column of every foreign key
        self._referenced: set[tuple[str, ...]] = set()

    def take(self, unit: Unit) -> None:
        """Advance over the next unit of the dump, and note where the header and the table's rows lie.

        These offsets (a span) let a restore spread the rows over several sessions. A table gets no span if
        one of its INSERTs is too long, or comes before the usual settings.
        """
        begin = self._offset
        self._offset += len(unit.data)
        span = self._span
        match unit.kind:
            case UnitKind.ROWS:
                if span and self._offset - self._insert_start > _MAX_STATEMENT_BYTES:
                    self._span = None
                self._insert_end = self._offset
            case UnitKind.INSERT:
                self._insert_start = begin
                if span and not span.rows:
                    self._span = replace(span, rows=begin) if span.opening else None
            case UnitKind.COMMENT | UnitKind.COMMAND:
                if self._header_end:  # The first comment after a statement ends the header.
                    self._in_header = False
            case UnitKind.STATEMENT if self._in_header:
                self._header_end = self._offset
                self._is_uncuttable |= not _SETTING.match(unit.data)
            case UnitKind.STATEMENT:
                self._take_statement(unit.data, begin)
            case UnitKind.UNFINISHED:
                self._is_uncuttable = True

    def entry(self) -> SpansEntry:
        """Return the spans for the schema's entry in the manifest, or {} if the dump cannot be cut.

        A span has the offsets at which a restore can cut a large table's rows out of the dump, to load them
        in parallel, and the number of indexes that it can build afterwards.
        """
        if self._is_uncuttable or not self._large_tables:
            return {}
        spans = []
        largest_first = sorted(self._large_tables, key=lambda pair: -pair[0].size)
        for span, table in largest_first[:_MAX_SPANS]:
            # a foreign key cannot be created without the index that it refers to
            is_referenced = any(_folded(table.name, column) in self._referenced for column in table.leading)
            indexes = 0 if is_referenced else len(table.indexes)
            spans.append([span.definition, span.opening, span.rows, span.end, indexes])
        return {"head": self._header_end, "spans": sorted(spans)}

    def _take_statement(self, statement: bytes, offset: int) -> None:
        """Handle a statement other than INSERT, which continues or ends a span and may begin a table."""
        if self._span:
            self._span = self._continue_span(self._span, statement, offset)
        if statement.startswith(b"CREATE TABLE "):
            self._begin_table(statement, offset)

    def _continue_span(self, span: Span, statement: bytes, offset: int) -> Span | None:
        """Return the current table's span after `statement`, or None if the span has ended or is given up.

        The first statement after the rows ends the span, which is recorded if it is large. Before the rows,
        only the dump program's usual settings are accepted.
        """
        if span.rows:
            finished = replace(span, end=self._insert_end)
            if finished.size >= LARGE:
                table = SplitDefinition.of(self._definition, later=True)
                self._large_tables.append((finished, replace(table, definition=b"")))
            return None
        if not span.opening and statement == _AFTER_CREATE:
            return replace(span, opening=offset + len(statement))
        if span.opening and _BEFORE_ROWS.fullmatch(statement, 0, len(statement) - 1):
            return span
        return None

    def _begin_table(self, create: bytes, offset: int) -> None:
        """Note what a table's foreign keys refer to, and begin a span if its rows can load in parallel."""
        head, body, options = clauses(create)
        for key in map(FOREIGN_KEY.match, body):
            if key:
                _schema, parent, column = key.groups()
                self._referenced.add(_folded(parent, column))
        is_plain_innodb = options.startswith(b"\n) ENGINE=InnoDB") and not _NEEDS_ONE_SESSION.search(create)
        has_line_break = any(b"\n" in line for line in (head, *body))
        if is_plain_innodb and not has_line_break and _CREATE.match(create) and _PRIMARY.search(create):
            self._span = Span(definition=offset, opening=0, rows=0, end=0, indexes=0)
            self._definition = create


class SectionCutter:
    """Reads a section from front to back, in parts that end at given offsets."""

    def __init__(self, chunks: Chunks) -> None:
        self._chunks = iter(chunks)
        self._unread = memoryview(b"")
        self._offset = 0

    def until(self, offset: int) -> Iterator[memoryview]:
        """Yield the next bytes, up to `offset`. Each part is only valid until the next one is requested."""
        while self._offset < offset:
            if not self._unread:
                chunk = next(self._chunks, None)
                if chunk is None:
                    raise Unproven("the dump is shorter than its manifest records")
                self._unread = memoryview(chunk)
            remaining = offset - self._offset
            part = self._unread[:remaining]
            self._unread = self._unread[remaining:]
            self._offset += len(part)
            yield part

    def text(self, offset: int) -> bytes:
        """Return the next bytes, up to `offset`, in one piece."""
        return b"".join(map(bytes, self.until(offset)))

    def statements(self, offset: int) -> Iterator[memoryview]:
        """Yield the rows up to `offset` in blocks of whole INSERT statements, which any session can run.

        Raise Unproven if a statement is too long, or if `offset` is not the end of a statement.
        """
        block = bytearray()
        for part in self.until(offset):
            # The two bytes of ROWS_END may be split between two parts.
            searched = max(0, len(block) - 1)
            block += part
            end = block.rfind(ROWS_END, searched)
            if end >= 0:
                yield memoryview(block[: end + len(ROWS_END)])
                del block[: end + len(ROWS_END)]
            if len(block) > _MAX_STATEMENT_BYTES:
                break
        if block:
            raise Unproven("the rows of a table do not end where the manifest records it")

    def rest(self) -> Iterator[bytes | memoryview]:
        """Yield the rest of the section. Reading it to its end verifies the section's digest."""
        yield self._unread
        yield from self._chunks
