"""Sends the content of one database to the server: through one session, or through several.

Several need the spans that the backup has recorded (`facts.spans`). Each session starts with the settings
that the dump has made up to there. The section is then compared with its digest here, as it is read, and what
each session has received with what was sent to it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from hasteward import Feed, Piece, Section, SectionBytes, Unproven, Workers
from hasteward_sql.postgresql.facts import spans as cuts
from hasteward_sql.postgresql.facts.spans import FOREIGN_KEY, Kind, Span, stages
from hasteward_sql.postgresql.facts.statements import END_OF_ROWS, Chunks, Edit, edited
from hasteward_sql.postgresql.restore.replay import Replayed, unwrapped

#: up to this size a stream is kept in memory, and starts and ends sooner
_SHORT = 2 * 1024 * 1024
#: another session for rows pays from so many blocks on
_BLOCKS_EACH = 4
#: No text of PostgreSQL contains it. In a block, it separates the COPY from rows that belong to it.
_NUL = b"\0"
_NOT_VALID = b" NOT VALID;\n"


@dataclass(frozen=True, slots=True)
class Stream:
    """The input of one session, which is this much `work`. `known` and `short` are as in `upload`, `skipped`
    as in `replaying`. If it is `alone`, it holds all of the content; with `only_rows`, no definition.
    """

    chunks: Chunks
    work: int
    short: bool = False
    alone: bool = False
    known: str = ""
    skipped: int = 0
    only_rows: bool = False


class Database(Protocol):
    """Where the content goes."""

    @property
    def name(self) -> str:
        """Its name in messages."""

    @property
    def edit(self) -> Edit | None:
        """What changes in the statements of the dump."""

    @property
    def resumed(self) -> bytes:
        """Statements that put a later session into the state that the first one had at its end."""

    def before_rows(self) -> bytes:
        """Statements that `edit` has held back until the tables are defined."""

    def closing(self) -> bytes:
        """Statements that `edit` has held back until the end of the content."""

    def replay(self, stream: Stream) -> None:
        """Run a session to its end."""


def load_whole(
    workers: Workers, database: Database, section: Section, stored: SectionBytes, *, after: Piece, work: int
) -> Piece:
    """Load the section through one session; returns the piece that does it."""
    content = Replayed(stored, section, database.edit)

    def run(feed: Feed) -> None:
        short, sent = section.length <= _SHORT, _counted(workers, feed)
        database.replay(Stream(sent, work, short, alone=True, known=content.digest, skipped=content.opening))
        workers.advance(work - section.length)

    with workers.feed() as feed:
        piece = workers.start(partial(run, feed), after=[after])
        for chunk in content:
            feed.put(chunk)
        if closing := database.closing():
            feed.put(closing)
    return piece


def _counted(workers: Workers, chunks: Chunks) -> Iterator[bytes | memoryview]:
    for chunk in chunks:
        yield chunk
        workers.advance(len(chunk), sent=len(chunk))


class _Reader:
    """Reads a section span by span."""

    def __init__(self, stored: SectionBytes) -> None:
        self._chunks = iter(stored)
        self._rest = memoryview(b"")

    def take(self, count: int) -> Iterator[memoryview]:
        while count:
            if not self._rest and (chunk := next(self._chunks, None)) is not None:
                self._rest = chunk
                continue
            if not self._rest:
                raise Unproven("a section is shorter than its manifest says", code="proof.short")
            piece, self._rest = self._rest[:count], self._rest[count:]
            count -= len(piece)
            yield piece

    def text(self, count: int) -> bytes:
        return b"".join(map(bytes, self.take(count)))

    def prove(self) -> None:
        """The section compares its digest when it is asked for more than it has."""
        if self._rest or any(self._chunks):
            raise Unproven("a section is longer than its manifest says", code="proof.section")


class StagedLoad:
    """Loads a section stage by stage, and the pieces of each stage side by side."""

    def __init__(self, workers: Workers, database: Database, stored: SectionBytes, after: Piece) -> None:
        self._workers = workers
        self._database = database
        self._reader = _Reader(stored)
        self._after = after
        #: in the order in which they were last made
        self._settings: dict[bytes, None] = {}
        self._unvalidated: list[tuple[Span, bytes]] = []
        self._stage = 0

    def start(self, spans: Sequence[Span]) -> Piece:
        """Read the section and start its pieces; returns one that ends after all others."""
        for kind, group in stages(spans):
            self._stage += 1
            match kind:
                case Kind.SERIAL:
                    pieces = self._serial(group)
                case Kind.ROWS:
                    pieces = self._rows(group)
                case Kind.KEYS | Kind.INDEXES:
                    pieces = self._indexes(group)
                case Kind.VALID:
                    pieces = self._validations()
                case _:
                    pieces = []
                    self._reader.text(group[0].length)
            self._after = self._workers.start(lambda: None, after=[self._after, *pieces])
        self._reader.prove()
        if closing := self._database.closing():
            # a CHECK reads its whole table, so the session may be silent for long
            stream = Stream([self._opening(), closing], cuts.work_of(spans), short=True)
            return self._start(partial(self._database.replay, stream), "checks")
        return self._after

    def _start(self, run: Callable[[], None], what: str, *after: Piece, weight: int = 0) -> Piece:
        name = f"{self._database.name}, stage {self._stage}, {what}"
        return self._workers.start(run, after=[self._after, *after], name=name, weight=weight)

    def _opening(self) -> bytes:
        return b"".join(self._settings) + (self._database.resumed if self._settings else b"")

    def _setting(self, span: Span) -> bytes:
        text = unwrapped(self._reader.text(span.length))
        self._settings.pop(text, None)
        self._settings[text] = None
        return text

    def _edited(self, chunks: Chunks) -> Chunks:
        edit = self._database.edit
        return edited(chunks, edit) if edit else chunks

    def _serial(self, group: Sequence[Span]) -> list[Piece]:
        length = sum(span.length for span in group)
        work = sum(span.work for span in group if span.kind is not Kind.FOREIGN)

        def run(feed: Feed) -> None:
            self._database.replay(Stream(_counted(self._workers, feed), work, length <= _SHORT))
            self._workers.advance(work)

        with self._workers.feed() as feed:
            piece = self._start(partial(run, feed), "statements")
            feed.put(self._opening())
            for span in group:
                if span.kind is Kind.SETTINGS:
                    feed.put(self._setting(span))
                elif span.kind is Kind.FOREIGN:
                    feed.put(self._unchecked(span))
                else:
                    for chunk in self._edited(self._reader.take(span.length)):
                        feed.put(chunk)
            if held_back := self._database.before_rows():
                feed.put(held_back)
        return [piece]

    def _unchecked(self, span: Span) -> bytes:
        """Adding a foreign key locks both tables against other keys; validating it later locks only one."""
        text = b"".join(self._edited(self._reader.take(span.length)))
        found = FOREIGN_KEY.search(text)
        if found is None or text.endswith(_NOT_VALID):
            self._workers.advance(span.work)
            return text
        validate = b"ALTER TABLE ONLY %s VALIDATE CONSTRAINT %s;\n" % found.group(1, 2)
        # an edit may have set the search path in front of the key
        self._unvalidated.append((span, text[: found.start()] + validate))
        return text.removesuffix(b";\n") + _NOT_VALID

    def _validations(self) -> list[Piece]:
        last: dict[str, list[Piece]] = {}
        for span, text in self._unvalidated:
            before = last.get(span.table, [])
            last[span.table] = [self._statements(span, text, f"foreign key of {span.table}", *before)]
        self._unvalidated = []
        return [piece for (piece,) in last.values()]

    def _indexes(self, group: Sequence[Span]) -> list[Piece]:
        pieces = []
        for span in group:
            if span.kind is Kind.SETTINGS:
                self._setting(span)
            else:
                text = b"".join(self._edited([self._reader.text(span.length)]))
                pieces.append(self._statements(span, text, f"{span.kind} of {span.table}"))
            self._workers.advance(span.length, sent=span.length)
        return pieces

    def _statements(self, span: Span, text: bytes, what: str, *after: Piece) -> Piece:
        stream = Stream([self._opening(), text], span.work, short=True)

        def run() -> None:
            self._database.replay(stream)
            self._workers.advance(span.work)

        return self._start(run, what, *after, weight=span.work)

    def _rows(self, group: Sequence[Span]) -> list[Piece]:
        workers, opening = self._workers, self._opening()
        length = sum(span.length for span in group)
        count = max(1, min(workers.size, length // (_BLOCKS_EACH * cuts.BLOCK)))

        def run(feed: Feed) -> None:
            stream = _counted(workers, _joined(opening, feed))
            self._database.replay(Stream(stream, 0, short=length <= _SHORT, only_rows=True))

        with workers.feed() as feed:
            pieces = [self._start(partial(run, feed), "rows") for _ in range(count)]
            copy = b""
            for span in group:
                if span.kind is Kind.COPY:
                    copy = self._reader.text(span.length)
                elif span.kind is Kind.ROWS:
                    self._deal(feed, copy, span.length)
                else:
                    feed.put(_NUL + self._reader.text(span.length))
                    workers.advance(span.work)
        return pieces

    def _deal(self, feed: Feed, copy: bytes, length: int) -> None:
        """Cut the rows of a table into blocks. A line break within a row is written as an escape."""
        block = bytearray(copy + _NUL)
        start = len(block)
        for chunk in self._reader.take(length - len(END_OF_ROWS)):
            block += chunk
            if len(block) >= cuts.BLOCK and (end := block.rfind(b"\n", start) + 1):
                feed.put(memoryview(block)[:end])
                del block[start:end]
        if self._reader.text(len(END_OF_ROWS)) != END_OF_ROWS:
            raise Unproven("the rows of a table do not end where the manifest says", code="proof.section")
        feed.put(bytes(block))


def _joined(opening: bytes, blocks: Iterable[bytes]) -> Iterator[bytes | memoryview]:
    """The script of a session that gets some of the blocks. Those of one table share a COPY, which keeps to
    a small ring of the server's buffers.
    """
    yield opening
    current = b""
    for block in blocks:
        copy = block[: block.index(_NUL)]
        if copy != current:
            yield (END_OF_ROWS if current else b"") + copy
            current = copy
        yield memoryview(block)[len(copy) + 1 :]
    if current:
        yield END_OF_ROWS
