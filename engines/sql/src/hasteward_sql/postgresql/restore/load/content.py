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

from hasteward import Feed, Hint, Piece, Section, SectionBytes, Suggestion, Unproven, Workers
from hasteward_sql.load_order import Demand, Locks, schedule
from hasteward_sql.postgresql.facts import spans as cuts
from hasteward_sql.postgresql.facts.load_steps import LockFinder, Step, load_steps
from hasteward_sql.postgresql.facts.spans import FOREIGN_KEY, Span, SpanKind
from hasteward_sql.postgresql.facts.statements import END_OF_ROWS, Chunks, Edit, RowEdits, edited
from hasteward_sql.postgresql.restore.scripts.replay import ReplayedSection, unwrapped

#: Up to this size a stream is kept in memory, and starts and ends sooner.
_SHORT_BYTES = 2 * 1024 * 1024
#: Another session for rows is worth starting only if it gets the work of this many blocks.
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
    def row_edits(self) -> RowEdits | None:
        """What rewrites the rows of some tables; None if nothing does. If it is set, `edit` is too."""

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
    content = ReplayedSection(stored, section, database.edit, database.row_edits)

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
                        hint=Hint("choose another snapshot, and check the repository: ", Suggestion("check")),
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
                hint=Hint("choose another snapshot, and check the repository: ", Suggestion("check")),
                code="proof.section",
            )


@dataclass(slots=True)
class _Validation:
    """The statements that validate the foreign keys of one table, whose `name` is for messages."""

    name: str
    text: bytes = b""
    work: int = 0


@dataclass(frozen=True, slots=True)
class _TableStep:
    """A step whose tables are known. `what` names it in reports."""

    run: Callable[[], None]
    what: str
    demand: Demand


class ParallelLoad:
    """Loads a section through several sessions. A step waits only for steps on the same tables.

    Rows, and steps whose tables are not known, wait for all earlier steps, and all later steps wait for them.
    A dump has its keys and indexes after all rows, and the functions of an index may read any table.
    """

    def __init__(self, workers: Workers, database: Database, stored: SectionBytes, after: Piece) -> None:
        """Prepare to load the dump `stored` into `database`, once the task `after` has created it."""
        self._workers = workers
        self._database = database
        self._reader = _SectionReader(stored)
        self._finder = LockFinder()
        #: The tasks of the last step that runs alone, and the steps since then, which are not scheduled yet.
        self._barrier = [after]
        self._table_steps: list[_TableStep] = []
        #: The dump's SET statements so far, in the order of their last occurrence.
        self._settings: dict[bytes, None] = {}
        self._unvalidated: dict[bytes, _Validation] = {}

    def start(self, spans: Sequence[Span]) -> Piece:
        """Read the section and schedule the tasks that load it. Return a task that ends after all others.

        `spans` are the consecutive parts of the dump that the backup has recorded: definitions, rows,
        indexes.
        """
        for step in load_steps(spans):
            match step.kind:
                case SpanKind.SETTINGS:
                    self._read_settings(step.spans[0])
                case SpanKind.SERIAL:
                    self._start_statements(step)
                case SpanKind.ROWS:
                    self._start_rows(step)
                case SpanKind.KEYS | SpanKind.INDEXES:
                    self._start_on_tables(step, f"{step.kind} of {step.table}")
                case SpanKind.FOREIGN:
                    self._start_foreign_keys(step)
                case SpanKind.VALID:
                    self._start_validations()
                case _:
                    # The comments at the end of the dump are read, but not sent.
                    self._reader.text(step.length)
        self._reader.prove()
        if closing := self._database.closing():
            # A CHECK reads its whole table, so the session may be silent for long.
            stream = SessionInput([self._session_preamble(), closing], cuts.work_of(spans), short=True)
            self._start_alone(partial(self._database.replay, stream), "checks")
        return self._workers.start(lambda: None, after=self._start_table_steps())

    def _start_table_steps(self) -> list[Piece]:
        """Schedule the steps since the last that runs alone. Return the tasks that may not have ended yet."""
        steps, self._table_steps = self._table_steps, []
        tasks: dict[int, Piece] = {}
        for turn in schedule([step.demand for step in steps]):
            step = steps[turn.step]
            after = [*self._barrier, *(tasks[number] for number in turn.after)]
            name = f"{self._database.name}, {step.what}"
            tasks[turn.step] = self._workers.start(step.run, after=after, name=name, weight=turn.chain)
        return [*self._barrier, *tasks.values()]

    def _start_alone(self, run: Callable[[], None], what: str, *, sessions: int = 1) -> None:
        """Schedule `run` in each of its `sessions`, after all earlier steps and before all later ones.

        `what` names the step in reports.
        """
        after = self._start_table_steps()
        name = f"{self._database.name}, {what}"
        self._barrier = [self._workers.start(run, after=after, name=name) for _ in range(sessions)]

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
        return edited(chunks, edit, self._database.row_edits) if edit else chunks

    def _start_statements(self, step: Step) -> None:
        """Schedule one session for statements that must run in order."""
        is_short = step.length <= _SHORT_BYTES
        # Among the keys, these may be just triggers or foreign keys of small tables.
        if self._finder.plain_tables and is_short and len(step.spans) == 1:
            self._start_on_tables(step, "statements")
            return

        def run(feed: Feed) -> None:
            """Replay the statements from `feed` in one session, and report the progress."""
            self._database.replay(SessionInput(_with_progress(self._workers, feed), step.work, is_short))
            self._workers.advance(step.work)

        with self._workers.feed() as feed:
            self._start_alone(partial(run, feed), "statements")
            feed.put(self._session_preamble())
            for span in step.spans:
                if span.kind is SpanKind.SETTINGS:
                    feed.put(self._read_settings(span))
                else:
                    for chunk in self._edited(self._reader.take(span.length)):
                        feed.put(chunk)
            if held_back := self._database.before_rows():
                feed.put(held_back)

    def _read_statements(self, length: int) -> bytes:
        """Read `length` bytes of statements into memory, and report them as progress."""
        self._workers.advance(length, sent=length)
        return self._reader.text(length)

    def _start_on_tables(self, step: Step, what: str) -> None:
        """Schedule a session for a step that waits only for the tables in its statements."""
        dumped = self._read_statements(step.length)
        text = b"".join(self._edited([dumped])) + self._database.before_rows()
        self._start_session(text, what, locks=self._finder.locks(step.kind, dumped), work=step.work)

    def _start_foreign_keys(self, step: Step) -> None:
        """Schedule a session that adds the foreign keys of a large table NOT VALID; queue their validation.

        Adding a key locks both tables against other keys, whereas validating it locks only its own table.
        """
        dumped = b""
        script = b""
        deferred_work = 0
        for span in step.spans:
            statement = self._read_statements(span.length)
            dumped += statement
            text = b"".join(self._edited([statement]))
            key = FOREIGN_KEY.search(text)
            if key is None or text.endswith(_NOT_VALID):
                script += text
                continue
            script += text.removesuffix(b";\n") + _NOT_VALID
            validation = self._unvalidated.setdefault(key[1], _Validation(span.table))
            # An edit may have set the search path in front of the key.
            validation.text += text[: key.start()]
            validation.text += b"ALTER TABLE ONLY %s VALIDATE CONSTRAINT %s;\n" % key.group(1, 2)
            validation.work += span.work
            deferred_work += span.work
        self._start_session(
            script,
            f"foreign keys of {step.table}",
            locks=self._finder.locks(step.kind, dumped),
            work=step.work,
            deferred_work=deferred_work,
        )

    def _start_validations(self) -> None:
        """Schedule a session for each table whose foreign keys are not validated yet."""
        for table, validation in self._unvalidated.items():
            what = f"validation of {validation.name}"
            self._start_session(validation.text, what, locks=Locks(exclusive={table}), work=validation.work)
        self._unvalidated = {}

    def _start_session(
        self, text: bytes, what: str, *, locks: Locks | None, work: int, deferred_work: int = 0
    ) -> None:
        """Schedule a session that runs the SQL `text`. `what` names it in reports.

        Of its estimated `work`, a later session does `deferred_work`, and reports that as its own progress.
        """
        stream = SessionInput([self._session_preamble(), text], work, short=True)

        def run() -> None:
            """Replay the statements in a new session, and report the progress."""
            self._database.replay(stream)
            self._workers.advance(work - deferred_work)

        if locks is None:
            self._start_alone(run, what)
        else:
            self._table_steps.append(_TableStep(run, what, Demand(locks, work - deferred_work)))

    def _start_rows(self, step: Step) -> None:
        """Distribute the rows of `step` over parallel sessions.

        The sessions take blocks from one queue. A block is a COPY statement, a NUL byte and some rows. Other
        statements are sent as a block without a COPY.
        """
        workers = self._workers
        opening = self._session_preamble()
        length = step.length
        # Many small tables take much longer than their bytes suggest, but each session needs a block.
        worthwhile = min((length + step.work) // _BLOCKS_PER_SESSION, length) // cuts.BLOCK
        sessions = max(1, min(workers.size, worthwhile))

        def run(feed: Feed) -> None:
            """Load blocks of rows from the shared `feed` in one session."""
            script: Chunks = _script_of_blocks(opening, feed)
            if row_edits := self._database.row_edits:
                script = edited(script, bytes, row_edits)
            stream = _with_progress(workers, script)
            self._database.replay(SessionInput(stream, 0, short=length <= _SHORT_BYTES, only_rows=True))

        with workers.feed() as feed:
            self._start_alone(partial(run, feed), "rows", sessions=sessions)
            copy = b""
            for span in step.spans:
                if span.kind is SpanKind.COPY:
                    copy = self._reader.text(span.length)
                elif span.kind is SpanKind.ROWS:
                    self._queue_row_blocks(feed, copy, span.length)
                else:
                    feed.put(_NUL + self._reader.text(span.length))
                    workers.advance(span.work)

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
