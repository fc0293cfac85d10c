"""Sends the content of one database to the server, through one session or through several.

A parallel load needs the spans that the backup has recorded (`facts.spans`). Each session starts with the SET
statements that the dump has run up to that point. No session sees the whole section, so its digest is
verified here as it is read, and what each session receives is compared with what was sent to it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from hasteward import Feed, Piece, Section, SectionBytes, Unproven, Workers
from hasteward_sql.postgresql.facts import spans as cuts
from hasteward_sql.postgresql.facts.spans import FOREIGN_KEY, Span, SpanKind, stages
from hasteward_sql.postgresql.facts.statements import END_OF_ROWS, Chunks, Edit, edited
from hasteward_sql.postgresql.restore.scripts.replay import ReplayedSection, unwrapped

#: Up to this size a stream is kept in memory, and starts and ends sooner.
_SHORT_BYTES = 2 * 1024 * 1024
#: Another session for rows is worth starting only if it gets this many blocks.
_BLOCKS_PER_SESSION = 4
#: No text of PostgreSQL contains it. In a block, it separates the COPY from rows that belong to it.
_NUL = b"\0"
_NOT_VALID = b" NOT VALID;\n"


@dataclass(frozen=True, slots=True)
class SessionInput:
    """The input of one psql session."""

    chunks: Chunks
    #: The estimated effort, as `facts.spans` counts it.
    work: int
    #: Whether the input is small enough to be kept in memory.
    short: bool = False
    #: Whether this session loads the whole content of the database.
    alone: bool = False
    #: The digest of the input; "" if it is not known in advance.
    known: str = ""
    #: The number of leading lines that psql does not get.
    skipped: int = 0
    #: Whether the input has rows but no definitions.
    only_rows: bool = False


class Database(Protocol):
    """The database that receives the content."""

    @property
    def name(self) -> str:
        """The name of the database in messages."""

    @property
    def edit(self) -> Edit | None:
        """The function that rewrites each statement of the dump; None if the dump is sent unchanged."""

    @property
    def resumed(self) -> bytes:
        """Statements that put a later session into the state that the first one had at its end."""

    def before_rows(self) -> bytes:
        """Return the statements that `edit` has held back until the tables are defined."""

    def closing(self) -> bytes:
        """Return the statements that `edit` has held back until the end of the content."""

    def replay(self, stream: SessionInput) -> None:
        """Run `stream` in a new session of the database, and wait until the session ends."""


def load_whole(
    workers: Workers, database: Database, section: Section, stored: SectionBytes, *, after: Piece, work: int
) -> Piece:
    """Load the section through one session that starts after the task `after`. Return the session's task.

    `stored` are the section's bytes. `work` is the estimated effort, for the progress and the stall timeout.
    """
    content = ReplayedSection(stored, section, database.edit)

    def run(feed: Feed) -> None:
        """Replay the chunks from `feed` in one session, and report the progress."""
        short = section.length <= _SHORT_BYTES
        sent = _with_progress(workers, feed)
        database.replay(
            SessionInput(sent, work, short, alone=True, known=content.digest, skipped=content.opening)
        )
        # The bytes were counted as they were sent; this is the rest of the estimated work.
        workers.advance(work - section.length)

    with workers.feed() as feed:
        piece = workers.start(partial(run, feed), after=[after])
        for chunk in content:
            feed.put(chunk)
        if closing := database.closing():
            feed.put(closing)
    return piece


def _with_progress(workers: Workers, chunks: Chunks) -> Iterator[bytes | memoryview]:
    """Yield the chunks unchanged, and report the size of each as progress."""
    for chunk in chunks:
        yield chunk
        workers.advance(len(chunk), sent=len(chunk))


class _SectionReader:
    """Reads a section span by span."""

    def __init__(self, stored: SectionBytes) -> None:
        self._chunks = iter(stored)
        self._rest = memoryview(b"")

    def take(self, count: int) -> Iterator[memoryview]:
        """Yield the next `count` bytes of the section in chunks. Raise Unproven if it ends too early."""
        while count:
            if not self._rest:
                chunk = next(self._chunks, None)
                if chunk is None:
                    raise Unproven(
                        "a section is shorter than its manifest says",
                        hint="choose another snapshot, and check the repository: hasteward check",
                        code="proof.short",
                    )
                self._rest = chunk
                continue
            piece = self._rest[:count]
            self._rest = self._rest[count:]
            count -= len(piece)
            yield piece

    def text(self, count: int) -> bytes:
        """Return the next `count` bytes of the section."""
        return b"".join(map(bytes, self.take(count)))

    def prove(self) -> None:
        """Raise Unproven if bytes are left over. Reading past the end also verifies the section's digest."""
        if self._rest or any(self._chunks):
            raise Unproven(
                "a section is longer than its manifest says",
                hint="choose another snapshot, and check the repository: hasteward check",
                code="proof.section",
            )


class StagedLoad:
    """Loads a section stage by stage. The tasks of one stage run in parallel sessions."""

    def __init__(self, workers: Workers, database: Database, stored: SectionBytes, after: Piece) -> None:
        """Prepare to load the dump `stored` into `database`, once the task `after` has created it."""
        self._workers = workers
        self._database = database
        self._reader = _SectionReader(stored)
        self._previous_stage = after
        #: The dump's SET statements so far, in the order of their last occurrence.
        self._settings: dict[bytes, None] = {}
        self._unvalidated: list[tuple[Span, bytes]] = []
        self._stage = 0

    def start(self, spans: Sequence[Span]) -> Piece:
        """Read the section and schedule the tasks that load it. Return a task that ends after all others.

        `spans` are the consecutive parts of the dump that the backup has recorded: definitions, rows,
        indexes.
        """
        for kind, group in stages(spans):
            self._stage += 1
            match kind:
                case SpanKind.SERIAL:
                    pieces = self._start_serial(group)
                case SpanKind.ROWS:
                    pieces = self._start_rows(group)
                case SpanKind.KEYS | SpanKind.INDEXES:
                    pieces = self._start_indexes(group)
                case SpanKind.VALID:
                    pieces = self._start_validations()
                case _:
                    # The comments at the end of the dump are read, but not sent.
                    pieces = []
                    self._reader.text(group[0].length)
            # The next stage waits for this empty task, and so for all tasks of this stage.
            self._previous_stage = self._workers.start(lambda: None, after=[self._previous_stage, *pieces])
        self._reader.prove()
        if closing := self._database.closing():
            # A CHECK reads its whole table, so the session may be silent for long.
            stream = SessionInput([self._session_preamble(), closing], cuts.work_of(spans), short=True)
            return self._start(partial(self._database.replay, stream), "checks")
        return self._previous_stage

    def _start(self, run: Callable[[], None], what: str, *after: Piece, weight: int = 0) -> Piece:
        """Schedule `run` as a task of the current stage. It waits for the previous stage and for `after`.

        `what` names the task in reports. Among the tasks that are ready, the highest `weight` starts first.
        """
        name = f"{self._database.name}, stage {self._stage}, {what}"
        return self._workers.start(run, after=[self._previous_stage, *after], name=name, weight=weight)

    def _session_preamble(self) -> bytes:
        """Return the statements that give a new session the state that the dump expects at this point."""
        # The first session needs none: it gets the start of the dump itself.
        if not self._settings:
            return b""
        return b"".join(self._settings) + self._database.resumed

    def _read_settings(self, span: Span) -> bytes:
        """Read and return a span of the dump's SET statements, and save it for later sessions to repeat."""
        text = unwrapped(self._reader.text(span.length))
        # A repeated span moves to the end, so that it overrides the spans in between.
        self._settings.pop(text, None)
        self._settings[text] = None
        return text

    def _edited(self, chunks: Chunks) -> Chunks:
        """Apply the database's statement edit to `chunks`, if it has one."""
        edit = self._database.edit
        return edited(chunks, edit) if edit else chunks

    def _start_serial(self, group: Sequence[Span]) -> list[Piece]:
        """Send statements that must run in order through one session, and return that session's task."""
        length = sum(span.length for span in group)
        # Foreign keys are added as NOT VALID here. Their work counts when they are validated.
        work = sum(span.work for span in group if span.kind is not SpanKind.FOREIGN)

        def run(feed: Feed) -> None:
            """Replay the statements from `feed` in one session, and report the progress."""
            self._database.replay(
                SessionInput(_with_progress(self._workers, feed), work, length <= _SHORT_BYTES)
            )
            self._workers.advance(work)

        with self._workers.feed() as feed:
            piece = self._start(partial(run, feed), "statements")
            feed.put(self._session_preamble())
            for span in group:
                if span.kind is SpanKind.SETTINGS:
                    feed.put(self._read_settings(span))
                elif span.kind is SpanKind.FOREIGN:
                    feed.put(self._defer_validation(span))
                else:
                    for chunk in self._edited(self._reader.take(span.length)):
                        feed.put(chunk)
            if held_back := self._database.before_rows():
                feed.put(held_back)
        return [piece]

    def _defer_validation(self, span: Span) -> bytes:
        """Read a foreign key, return its statement as NOT VALID, and queue its validation for a later stage.

        Adding a key locks both tables against other keys, whereas validating it locks only one table.
        """
        text = b"".join(self._edited(self._reader.take(span.length)))
        key = FOREIGN_KEY.search(text)
        if key is None or text.endswith(_NOT_VALID):
            self._workers.advance(span.work)
            return text
        validate = b"ALTER TABLE ONLY %s VALIDATE CONSTRAINT %s;\n" % key.group(1, 2)
        # An edit may have set the search path in front of the key.
        self._unvalidated.append((span, text[: key.start()] + validate))
        return text.removesuffix(b";\n") + _NOT_VALID

    def _start_validations(self) -> list[Piece]:
        """Schedule the validation of the queued foreign keys, and return the last task of each table.

        A validation locks its table, so the keys of one table are validated one after another.
        """
        last_of_table: dict[str, Piece] = {}
        for span, text in self._unvalidated:
            previous = [last_of_table[span.table]] if span.table in last_of_table else []
            last_of_table[span.table] = self._start_session(
                span, text, f"foreign key of {span.table}", *previous
            )
        self._unvalidated = []
        return list(last_of_table.values())

    def _start_indexes(self, group: Sequence[Span]) -> list[Piece]:
        """Schedule a session for each span of keys or indexes in `group`, and return their tasks."""
        pieces = []
        for span in group:
            if span.kind is SpanKind.SETTINGS:
                self._read_settings(span)
            else:
                text = b"".join(self._edited([self._reader.text(span.length)]))
                pieces.append(self._start_session(span, text, f"{span.kind} of {span.table}"))
            self._workers.advance(span.length, sent=span.length)
        return pieces

    def _start_session(self, span: Span, text: bytes, what: str, *after: Piece) -> Piece:
        """Schedule a session that runs the SQL `text` once the tasks in `after` have ended.

        `span` is the part of the dump that `text` comes from, with its estimated work. `what` names the task.
        """
        stream = SessionInput([self._session_preamble(), text], span.work, short=True)

        def run() -> None:
            """Replay the statements in a new session, and report the progress."""
            self._database.replay(stream)
            self._workers.advance(span.work)

        return self._start(run, what, *after, weight=span.work)

    def _start_rows(self, group: Sequence[Span]) -> list[Piece]:
        """Distribute the rows in `group` over parallel sessions, and return the sessions' tasks.

        The sessions take blocks from one queue. A block is a COPY statement, a NUL byte and some rows. Other
        statements are sent as a block without a COPY.
        """
        workers = self._workers
        opening = self._session_preamble()
        length = sum(span.length for span in group)
        session_count = max(1, min(workers.size, length // (_BLOCKS_PER_SESSION * cuts.BLOCK)))

        def run(feed: Feed) -> None:
            """Load blocks of rows from the shared `feed` in one session."""
            stream = _with_progress(workers, _script_of_blocks(opening, feed))
            self._database.replay(SessionInput(stream, 0, short=length <= _SHORT_BYTES, only_rows=True))

        with workers.feed() as feed:
            pieces = [self._start(partial(run, feed), "rows") for _ in range(session_count)]
            copy = b""
            for span in group:
                if span.kind is SpanKind.COPY:
                    copy = self._reader.text(span.length)
                elif span.kind is SpanKind.ROWS:
                    self._queue_row_blocks(feed, copy, span.length)
                else:
                    feed.put(_NUL + self._reader.text(span.length))
                    workers.advance(span.work)
        return pieces

    def _queue_row_blocks(self, feed: Feed, copy: bytes, length: int) -> None:
        """Read `length` bytes of a table's rows, and queue them in blocks that any parallel session can load.

        A block is the table's `copy` statement, a NUL byte and whole rows. It can end at any newline, because
        COPY escapes the line breaks within a row.
        """
        block = bytearray(copy + _NUL)
        start = len(block)
        for chunk in self._reader.take(length - len(END_OF_ROWS)):
            block += chunk
            if len(block) < cuts.BLOCK:
                continue
            end = block.rfind(b"\n", start) + 1
            if end:
                feed.put(memoryview(block)[:end])
                del block[start:end]
        if self._reader.text(len(END_OF_ROWS)) != END_OF_ROWS:
            raise Unproven("the rows of a table do not end where the manifest says", code="proof.section")
        feed.put(bytes(block))


def _script_of_blocks(opening: bytes, blocks: Iterable[bytes]) -> Iterator[bytes | memoryview]:
    """Yield a session's psql script: the settings in `opening`, then the rows in `blocks`.

    A block is a COPY statement, a NUL byte and rows; if nothing precedes the NUL, the rest is plain SQL.
    Consecutive blocks of one table share a COPY, so that they reuse its small ring of the server's buffers.
    """
    yield opening
    open_copy = b""
    for block in blocks:
        copy = block[: block.index(_NUL)]
        if copy != open_copy:
            end_of_previous = END_OF_ROWS if open_copy else b""
            yield end_of_previous + copy
            open_copy = copy
        yield memoryview(block)[len(copy) + 1 :]
    if open_copy:
        yield END_OF_ROWS
