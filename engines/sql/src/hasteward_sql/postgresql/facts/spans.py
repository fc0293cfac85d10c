"""Where the dump of a database can be cut, so that several sessions load it. Pure.

A backup records the spans while the dump passes, and a restore cuts only there. Neighbours of one kind may be
loaded in any order; nothing moves past a span of another kind. Whatever is not known to be independent is
`SERIAL`. Statements are recognised by their own text, never by the comments above them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from hasteward_sql.postgresql.facts.statements import CALL, NAME, QUALIFIED, Part, Splitter

_MIB = 1024 * 1024
#: rows are handed out in blocks of this size; a table of less than two stays in one piece
BLOCK = _MIB
#: Work is counted in bytes of rows that take as long to load. This much is worth a session of its own.
SESSION = 32 * _MIB
_STATEMENT = 64 * 1024
#: an index or a key takes about a third as long as the rows of its table
_INDEX_SHARE = 3
#: a longer statement is not followed, because it would have to be kept in memory
_LONGEST = 16 * _MIB

_SETTING = (b"SET ", b"SELECT pg_catalog.set_config(")
_TABLE = re.compile(rb"CREATE (?:UNLOGGED )?TABLE (%s)" % QUALIFIED)
_COPY = re.compile(rb"COPY (%s) .*FROM stdin;\n" % QUALIFIED, re.DOTALL)
_KEY = re.compile(rb"ALTER TABLE ONLY (%s)\s+ADD CONSTRAINT %s (?:PRIMARY KEY|UNIQUE) " % (QUALIFIED, NAME))
_INDEX = re.compile(rb"CREATE (?:UNIQUE )?INDEX %s ON (?:ONLY )?(%s) USING " % (NAME, QUALIFIED))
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


class Kind(StrEnum):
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
    """`length` bytes, and the `work` that they cause besides. `table` is the first that they concern."""

    kind: Kind
    length: int
    work: int = 0
    table: str = ""

    def __str__(self) -> str:
        return f"{self.kind} {self.length} {self.work} {self.table}".rstrip()


def work_of(spans: Sequence[Span]) -> int:
    """All the work of loading them."""
    return sum(span.length + span.work for span in spans)


def recorded(lines: Sequence[str], length: int) -> list[Span]:
    """The spans in a manifest; none unless all are known, and cover the `length` of their section."""
    try:
        words = (line.split(" ", 3) for line in lines)
        spans = [Span(Kind(kind), int(size), int(work), *table) for kind, size, work, *table in words]
    except ValueError:
        return []
    return spans if sum(span.length for span in spans) == length else []


def stages(spans: Sequence[Span]) -> Iterator[tuple[Kind, list[Span]]]:
    """The spans in groups that are loaded one after the other. A group of rows has the kind `ROWS`."""
    kind, group = Kind.SERIAL, list[Span]()
    for span in spans:
        match span.kind:
            case Kind.TABLES | Kind.COPY:
                own = Kind.ROWS
            case Kind.SETTINGS if kind in {Kind.KEYS, Kind.INDEXES}:
                own = kind
            case Kind.SETTINGS | Kind.FOREIGN:
                own = Kind.SERIAL
            case other:
                own = other
        if own is not kind and group:
            yield kind, group
            group = []
        kind = own
        group.append(span)
    yield kind, group


class SpanRecorder:
    """Follows the output of pg_dump."""

    def __init__(self) -> None:
        self._splitter = Splitter()
        self._spans: list[Span] = []
        self._lost = False
        self._comments = 0
        #: the tables that the dump creates, with the bytes of their rows
        self._sizes: dict[bytes, int] = {}
        self._partitioned: set[bytes] = set()
        self._in_order = self._unvalidated = False
        #: the COPY whose rows are passing: its table, its length; their length, the last and the longest row
        self._copy: tuple[bytes, int] | None = None
        self._rows = self._row = self._longest = 0

    def write(self, data: bytes | memoryview) -> None:
        """Take the next bytes."""
        if self._lost:
            return
        for part, text in self._splitter.feed(data):
            if part is Part.ROWS:
                self._count(text)
                continue
            self._end_rows()
            if part is Part.COMMENT:
                self._comments += len(text)
            else:
                self._statement(text)
        self._lost |= self._splitter.pending > _LONGEST

    def spans(self) -> list[Span]:
        """Call it at the end of the dump. Empty if the dump is too small to gain, or was not understood."""
        if self._lost or self._splitter.pending or self._copy:
            return []
        self._validate()
        spans = [*self._spans, Span(Kind.END, self._comments)]
        return spans if work_of(spans) >= SESSION else []

    def _count(self, rows: bytes) -> None:
        self._lost |= self._copy is None
        self._rows += len(rows)
        last = rows.rfind(b"\n")
        self._row = self._row + len(rows) if last < 0 else len(rows) - last
        self._longest = max(self._longest, self._row)

    def _end_rows(self) -> None:
        if self._copy is None:
            return
        (table, length), rows = self._copy, self._rows
        # The tables of extensions may have triggers and foreign keys already. A block holds whole rows.
        if self._in_order or table not in self._sizes or self._longest > BLOCK + _MIB:
            self._add(Kind.SERIAL, length + rows, _STATEMENT)
        elif rows < 2 * BLOCK:
            last = self._spans[-1]
            self._add(Kind.TABLES, length + rows, _STATEMENT // 4, table, joins=last.length < BLOCK)
        else:
            self._add(Kind.COPY, length, 0, table, joins=False)
            self._add(Kind.ROWS, rows, 0, table, joins=False)
        if table in self._sizes:
            self._sizes[table] += rows
        self._copy, self._rows, self._row, self._longest = None, 0, 0, 0

    def _statement(self, text: bytes) -> None:
        length, self._comments = self._comments + len(text), 0
        if not _OF_FOREIGN_KEYS.match(text):
            self._validate()
        last = self._spans[-1].kind if self._spans else None
        if text.startswith(_SETTING):
            self._add(Kind.SETTINGS, length, 0)
        elif found := _COPY.fullmatch(text):
            self._copy = (found[1], length)
        elif (found := _KEY.match(text)) and self._is_plain(found[1]):
            self._add_index(Kind.KEYS, length, found[1])
        elif found := _INDEX.match(text):
            self._add_index(Kind.INDEXES, length, found[1])
        elif last in {Kind.KEYS, Kind.INDEXES} and _OF_INDEX.match(text):
            self._spans[-1].length += length
        elif table := self._validated_later(text):
            self._unvalidated = True
            self._add(Kind.FOREIGN, length, self._work(table), table, joins=False)
        else:
            self._note_definition(text)
            self._add(Kind.SERIAL, length, 0 if text.startswith(b"SELECT ") else _STATEMENT)

    def _note_definition(self, text: bytes) -> None:
        if found := _TABLE.match(text):
            self._sizes[found[1]] = 0
            if b"\nPARTITION BY " in text:
                self._partitioned.add(found[1])
        if found or text.startswith((b"CREATE DOMAIN ", b"ALTER DOMAIN ")):
            evaluated = _EVALUATED.search(text)
            self._in_order |= bool(evaluated and CALL.search(text, evaluated.end()))

    def _is_plain(self, table: bytes) -> bool:
        """A statement about a partitioned table locks its partitions too, and so could deadlock."""
        return table in self._sizes and table not in self._partitioned

    def _validated_later(self, text: bytes) -> bytes:
        """The table, if this adds a foreign key that is worth validating in another session."""
        found = FOREIGN_KEY.match(text)
        if found is None or text.endswith((b" NOT VALID;\n", b" NOT ENFORCED;\n")):
            return b""
        plain = self._is_plain(found[1]) and self._is_plain(found[3])
        return found[1] if plain and self._work(found[1]) >= SESSION // 8 else b""

    def _validate(self) -> None:
        if self._unvalidated:
            self._unvalidated = False
            self._add(Kind.VALID, 0, 0)

    def _work(self, table: bytes) -> int:
        return _STATEMENT + self._sizes.get(table, 0) // _INDEX_SHARE

    def _add_index(self, kind: Kind, length: int, table: bytes) -> None:
        work = self._work(table)
        self._add(
            kind, length, work, table, joins=bool(self._spans) and self._spans[-1].work + work <= SESSION
        )

    def _add(self, kind: Kind, length: int, work: int, table: bytes = b"", *, joins: bool = True) -> None:
        if joins and self._spans and (last := self._spans[-1]).kind is kind:
            last.length += length
            last.work += work
        else:
            self._spans.append(Span(kind, length, work, " ".join(table.decode("utf-8", "replace").split())))
