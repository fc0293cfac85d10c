"""Finds where the dump of a database can be cut, so that several sessions can load it. Pure.

A backup records the spans while the dump passes, and a restore cuts only there. Whatever is not known to be
independent is `SERIAL`. Statements are recognised by their own text, never by the comments above them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from hasteward_sql.postgresql.facts.statements import CALL, NAME, QUALIFIED, Part, Splitter

_MIB = 1024 * 1024
#: rows are handed out in blocks of this size; a table of less than two blocks stays in one piece
BLOCK = _MIB
#: Work is counted in bytes of rows that take as long to load. This much is worth a session of its own.
SESSION_WORK = 32 * _MIB
_STATEMENT_WORK = 64 * 1024
#: an index or a key takes about a third as long as the rows of its table
_INDEX_SHARE = 3
#: recording is given up at a longer statement, because the statement would have to be kept in memory
_LONGEST = 16 * _MIB

_SETTING = (b"SET ", b"SELECT pg_catalog.set_config(")
_TABLE = re.compile(rb"CREATE (?:UNLOGGED )?TABLE (%s)" % QUALIFIED)
_COPY = re.compile(rb"COPY (%s) .*FROM stdin;\n" % QUALIFIED, re.DOTALL)
KEY: Final = re.compile(
    rb"ALTER TABLE ONLY (%s)\s+ADD CONSTRAINT %s (?:PRIMARY KEY|UNIQUE) " % (QUALIFIED, NAME)
)
INDEX: Final = re.compile(rb"CREATE (?:UNIQUE )?INDEX %s ON (?:ONLY )?(%s) USING " % (NAME, QUALIFIED))
#: pg_dump writes these right after their index
_OF_INDEX = re.compile(
    rb"COMMENT ON (?:INDEX|CONSTRAINT) |ALTER TABLE (?:ONLY )?%s (?:CLUSTER ON|REPLICA IDENTITY USING INDEX) "
    % QUALIFIED
)
FOREIGN_KEY: Final = re.compile(
    rb"^ALTER TABLE ONLY (%s)\s+ADD CONSTRAINT (%s) FOREIGN KEY \(%s(?:, %s)*\) REFERENCES (%s)\("
    % (QUALIFIED, NAME, NAME, NAME, QUALIFIED),
    re.MULTILINE,
)
_OF_FOREIGN_KEYS = re.compile(
    rb"COMMENT ON CONSTRAINT |ALTER TABLE (?:ONLY )?%s\s+ADD CONSTRAINT %s FOREIGN KEY " % (QUALIFIED, NAME)
)
#: Each row evaluates these. A function or an operator with its schema is not the server's own, and may read a
#: table that the dump has filled before.
_EVALUATED = re.compile(rb"(?:CHECK |GENERATED ALWAYS AS |\nPARTITION BY \w+ )\(")


class SpanKind(StrEnum):
    """What a span holds. Each but `ROWS` starts with the comments before its first statement."""

    #: settings of the session, which every later session needs too
    SETTINGS = "settings"
    SERIAL = "serial"
    #: whole small tables, each with its COPY
    TABLES = "tables"
    #: the COPY of a large table; then its rows, one on each line, with the end marker
    COPY = "copy"
    ROWS = "rows"
    #: primary keys and unique constraints, which lock their table
    KEYS = "keys"
    INDEXES = "indexes"
    #: one foreign key of a large table
    FOREIGN = "foreign"
    #: empty: the foreign keys before it must be valid from here on
    VALID = "valid"
    #: the comments after the last statement
    END = "end"


@dataclass(slots=True)
class Span:
    """A stretch of `length` bytes in a dump.

    `work` is the extra cost of loading it, such as building an index, in bytes of rows that take as long.
    `table` is the first table that the span concerns.
    """

    kind: SpanKind
    length: int
    work: int = 0
    table: str = ""

    def __str__(self) -> str:
        return f"{self.kind} {self.length} {self.work} {self.table}".rstrip()


def work_of(spans: Sequence[Span]) -> int:
    """Return the estimated cost of loading `spans`, in bytes of rows that take as long."""
    return sum(span.length + span.work for span in spans)


def parse_spans(lines: Sequence[str], length: int) -> list[Span]:
    """Parse the spans in a manifest, each of the form ``KIND LENGTH WORK [TABLE]``.

    Returns no spans unless all are understood and add up to the `length` of their section, because wrong
    spans would cut the dump in the wrong places.
    """
    try:
        words = (line.split(" ", 3) for line in lines)
        spans = [Span(SpanKind(kind), int(size), int(work), *table) for kind, size, work, *table in words]
    except ValueError:
        return []
    return spans if sum(span.length for span in spans) == length else []


class SpanRecorder:
    """Divides the output of pg_dump into spans while it is streamed.

    `watch` gets each piece of the dump too, so that the dump is split only once.
    """

    def __init__(self, watch: Callable[[Part, bytes], None] = lambda _part, _text: None) -> None:
        self._watch = watch
        self._splitter = Splitter()
        self._spans: list[Span] = []
        self._has_given_up = False
        self._comment_bytes = 0
        #: the tables that the dump creates, with the bytes of their rows
        self._sizes: dict[bytes, int] = {}
        self._partitioned: set[bytes] = set()
        #: whether loading a row may read other tables, so that the tables must be loaded in order
        self._in_order = False
        #: whether there are `FOREIGN` spans that no `VALID` span follows yet
        self._unvalidated = False
        #: the table and the length of the COPY statement whose rows are being read
        self._copy: tuple[bytes, int] | None = None
        self._data_bytes = 0
        self._current_row_bytes = 0
        self._longest_row_bytes = 0

    def write(self, data: bytes | memoryview) -> None:
        """Record the next bytes of the dump. Gives up at a statement that is too long to keep in memory."""
        if self._has_given_up:
            return
        for part, text in self._splitter.feed(data):
            self._watch(part, text)
            if part is Part.ROWS:
                self._measure_rows(text)
                continue
            self._end_rows()
            if part is Part.COMMENT:
                self._comment_bytes += len(text)
            else:
                self._add_statement(text)
        self._has_given_up |= self._splitter.pending > _LONGEST

    @property
    def has_understood(self) -> bool:
        """Whether the finished dump was followed to its end."""
        return not (self._has_given_up or self._splitter.pending or self._copy)

    def spans(self) -> list[Span]:
        """Return the spans of the finished dump.

        The list is empty if the dump was not understood, or is too small to gain from a parallel load.
        """
        if not self.has_understood:
            return []
        self._add_validation_point()
        spans = [*self._spans, Span(SpanKind.END, self._comment_bytes)]
        return spans if work_of(spans) >= SESSION_WORK else []

    def _measure_rows(self, rows: bytes) -> None:
        """Add a chunk of rows to the size of the current COPY, and track the longest row that spans chunks.

        A table with a huge row cannot be cut into blocks. Rows without a recognised COPY end the recording.
        """
        self._has_given_up |= self._copy is None
        self._data_bytes += len(rows)
        last_newline = rows.rfind(b"\n")
        self._current_row_bytes = (
            self._current_row_bytes + len(rows) if last_newline < 0 else len(rows) - last_newline
        )
        self._longest_row_bytes = max(self._longest_row_bytes, self._current_row_bytes)

    def _end_rows(self) -> None:
        """Record the COPY that has just ended, if any.

        It is serial if loading it in parallel is unsafe. Otherwise a small table joins its neighbours, and a
        large table gets spans of its own, so that several sessions can share its rows.
        """
        if self._copy is None:
            return
        table, length = self._copy
        data_bytes = self._data_bytes
        # A table that is not in `_sizes` comes from an extension, and may have triggers and foreign keys
        # already. A huge row would not fit into the blocks that the sessions are given.
        if self._in_order or table not in self._sizes or self._longest_row_bytes > BLOCK + _MIB:
            self._add(SpanKind.SERIAL, length + data_bytes, _STATEMENT_WORK)
        elif data_bytes < 2 * BLOCK:
            last = self._spans[-1]
            self._add(
                SpanKind.TABLES, length + data_bytes, _STATEMENT_WORK // 4, table, joins=last.length < BLOCK
            )
        else:
            self._add(SpanKind.COPY, length, 0, table, joins=False)
            self._add(SpanKind.ROWS, data_bytes, 0, table, joins=False)
        if table in self._sizes:
            self._sizes[table] += data_bytes
        self._copy = None
        self._data_bytes = 0
        self._current_row_bytes = 0
        self._longest_row_bytes = 0

    def _add_statement(self, text: bytes) -> None:
        """Classify a statement, and add it to the spans together with the comments before it."""
        length = self._comment_bytes + len(text)
        self._comment_bytes = 0
        if not _OF_FOREIGN_KEYS.match(text):
            self._add_validation_point()
        previous_kind = self._spans[-1].kind if self._spans else None
        if text.startswith(_SETTING):
            self._add(SpanKind.SETTINGS, length, 0)
        elif match := _COPY.fullmatch(text):
            self._copy = (match[1], length)
        elif (match := KEY.match(text)) and self._is_plain(match[1]):
            self._add_index(SpanKind.KEYS, length, match[1])
        elif match := INDEX.match(text):
            self._add_index(SpanKind.INDEXES, length, match[1])
        elif previous_kind in {SpanKind.KEYS, SpanKind.INDEXES} and _OF_INDEX.match(text):
            self._spans[-1].length += length
        elif table := self._table_to_validate_later(text):
            self._unvalidated = True
            self._add(SpanKind.FOREIGN, length, self._index_work(table), table, joins=False)
        else:
            self._note_definition(text)
            self._add(SpanKind.SERIAL, length, 0 if text.startswith(b"SELECT ") else _STATEMENT_WORK)

    def _note_definition(self, text: bytes) -> None:
        """Remember a table that the statement creates, and whether rows must be loaded in order.

        They must if a table or domain calls a user-defined function for each row: the function may read a
        table that the dump has filled before.
        """
        if table := _TABLE.match(text):
            self._sizes[table[1]] = 0
            if b"\nPARTITION BY " in text:
                self._partitioned.add(table[1])
        if table or text.startswith((b"CREATE DOMAIN ", b"ALTER DOMAIN ")):
            evaluated = _EVALUATED.search(text)
            self._in_order |= bool(evaluated and CALL.search(text, evaluated.end()))

    def _is_plain(self, table: bytes) -> bool:
        """Return whether the dump creates `table` as a table without partitions.

        A statement about a partitioned table also locks its partitions, so it could deadlock in a parallel
        load.
        """
        return table in self._sizes and table not in self._partitioned

    def _table_to_validate_later(self, text: bytes) -> bytes:
        """Return the table if `text` adds a foreign key worth validating in another session, else b"".

        The table must be large. Neither end of the key may be partitioned or come from an extension.
        """
        match = FOREIGN_KEY.match(text)
        if match is None or text.endswith((b" NOT VALID;\n", b" NOT ENFORCED;\n")):
            return b""
        table, _key, referenced = match.groups()
        are_plain = self._is_plain(table) and self._is_plain(referenced)
        is_large = self._index_work(table) >= SESSION_WORK // 8
        return table if are_plain and is_large else b""

    def _add_validation_point(self) -> None:
        """Add an empty span at which a restore must have validated the preceding foreign keys.

        It is needed only after keys whose validation is left to other sessions.
        """
        if self._unvalidated:
            self._unvalidated = False
            self._add(SpanKind.VALID, 0, 0)

    def _index_work(self, table: bytes) -> int:
        """Estimate the cost of an index or a key on `table`, in bytes of rows that take as long to load."""
        return _STATEMENT_WORK + self._sizes.get(table, 0) // _INDEX_SHARE

    def _add_index(self, kind: SpanKind, length: int, table: bytes) -> None:
        """Record a statement of `length` bytes that creates an index or a key on `table`.

        Small indexes share a span, until their estimated work is enough for a session of its own.
        """
        work = self._index_work(table)
        fits_previous = bool(self._spans) and self._spans[-1].work + work <= SESSION_WORK
        self._add(kind, length, work, table, joins=fits_previous)

    def _add(self, kind: SpanKind, length: int, work: int, table: bytes = b"", *, joins: bool = True) -> None:
        """Record the dump's next `length` bytes, whose load has the extra cost `work`.

        They extend the last span if it has the same kind and `joins` allows it. Otherwise they start a new
        span, labelled with `table`.
        """
        if joins and self._spans and self._spans[-1].kind is kind:
            last = self._spans[-1]
            last.length += length
            last.work += work
        else:
            label = " ".join(table.decode("utf-8", "replace").split())
            self._spans.append(Span(kind, length, work, label))
