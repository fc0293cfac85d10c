"""Loads the tables of one schema in parallel, as pieces of work that `Workers` run.

Definitions and small tables are loaded in the order of the dump, by one session at a time. The rows of a
large table go through several sessions. No statement may wait for the lock of another, so:

* A large table that locks no other table is loaded beside the rest. Its indexes start when its rows are in.
* Any other large table takes its turn in that order, and gets its indexes at the end.

The postponed foreign keys are added last.
"""

from __future__ import annotations

import contextlib
import re
from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import accumulate, chain

from hasteward import EngineContext, Feed, Piece, RunFailed, Workers
from hasteward_sql.mysql.collect.capacity import STATEMENT_TAG
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.quoting import script, use
from hasteward_sql.mysql.facts.rejections import Rejection, rejection_in
from hasteward_sql.mysql.facts.scanner import Chunks, unquoted
from hasteward_sql.mysql.facts.table_offsets import (
    SectionCutter,
    Span,
    SplitDefinition,
    settings_of_next_table,
    without_key_switches,
)
from hasteward_sql.mysql.restore.load.constraints import AS_THE_DUMP, LoadedTable, add_each
from hasteward_sql.mysql.restore.load.json_rows import with_exact_json
from hasteward_sql.parallel import MIB

#: Short uploads are held in memory, so their size is limited.
_SHORT_BYTES_PER_SESSION = 4 * MIB
_SHORT_BYTES_TOTAL = 16 * MIB
#: So many bytes of small tables can wait in memory, while the large table that follows them goes first.
_HELD_BYTES = 8 * MIB
_ERROR_LINE = re.compile(r"ERROR[^\n:]* at line (\d+)")
#: Without unique_checks, MariaDB locks a table that is empty, and two sessions that try it deadlock.
_PARALLEL_SETTINGS = b"SET unique_checks = 1, autocommit = 1;\n"
#: errors of the client for a packet that is too large; 2006 can also mean that the server was stopped
_PACKET_ERRORS = ("ERROR 1153", "ERROR 2006")
#: an index takes about a sixth as long as the rows of its table
_INDEX_SHARE = 6
#: When an index is finished, the tables that refer to its table are locked for a moment.
_DEADLOCK = "ERROR 1213"
_TRIES = 3


def short_upload_limit(sessions: int) -> int:
    """Return the most bytes that each of `sessions` may send as a short upload.

    A short upload starts and ends sooner than a streamed upload, but is held in memory.
    """
    return min(_SHORT_BYTES_PER_SESSION, _SHORT_BYTES_TOTAL // sessions)


def index_work(span: Span) -> int:
    """Estimate the work of building a table's indexes, as the bytes of rows that take as long to load."""
    return span.size * span.indexes // _INDEX_SHARE


@dataclass(slots=True)
class _Section:
    """The dump of a schema, while `SchemaLoader.cut` reads it."""

    cutter: SectionCutter
    #: the SET statements that every session needs
    settings: bytes
    #: the tables that foreign keys refer to, in lower case; None if the manifest does not list them
    referenced: Collection[str] | None
    #: the work that creates the schema
    created: list[Piece]
    #: where the rows of the last large table end, its name, and the settings that preceded them
    offset: int
    last_table: bytes = b""
    row_settings: bytes = b""
    #: the last work on each large table that is loaded beside the rest
    beside: list[Piece] = field(default_factory=list)
    #: the other large tables that lack their indexes
    awaiting_indexes: list[tuple[Span, SplitDefinition]] = field(default_factory=list)
    awaiting_foreign_keys: list[SplitDefinition] = field(default_factory=list)

    def after_rows(self, chunks: Chunks) -> Iterator[bytes]:
        """Return the text that follows a large table's rows. It reverts their settings, so it gets them."""
        return without_key_switches(chain([self.row_settings], chunks), self.last_table)

    def read_table(self, span: Span) -> SplitDefinition:
        """Read the definition of the large table that comes next, and advance to its rows."""
        table = SplitDefinition.of(self.cutter.text(span.opening), later=bool(span.indexes))
        self.last_table = table.name
        self.row_settings = self.cutter.text(span.rows)
        self.offset = span.end
        return table

    def is_independent(self, table: SplitDefinition) -> bool:
        """Return whether work on `table` is known to lock no other table."""
        return self.referenced is not None and table.is_independent(self.referenced)


@dataclass(slots=True)
class SchemaLoader:
    """Schedules the work that loads the snapshot's schema `name` into the server's schema `schema`."""

    context: EngineContext
    server: Server
    workers: Workers
    name: str
    schema: str
    #: Changes the SQL that a session is sent. It is not applied to the rows of large tables.
    adapt: Callable[[Chunks], Chunks]
    #: The last work in the order of the dump. The next such piece waits for it.
    last: list[Piece] = field(default_factory=list)
    #: The schemas whose load a rejection has ended; None for those that only shared the session. If objects
    #: may be skipped, the remaining pieces then do nothing, and other schemas go on.
    rejected: dict[str, Rejection | None] = field(default_factory=dict)
    #: The large tables that are created by a session of their own, whatever the others have reached.
    out_of_order: set[str] = field(default_factory=set)

    def whole(self, chunks: Chunks, *, known: str) -> None:
        """Schedule the load of a whole section in one session.

        `known` is the digest of `chunks`, which saves computing it again, or "" if it is not known.
        """
        with self._next_in_order(partial(self._load_serially, b"", known=known)) as feed:
            _fill_feed(feed, chunks)

    def together(self, sections: Sequence[tuple[str, str, bytes]]) -> None:
        """Schedule the load of several small schemas in one session.

        Each of `sections` is the schema's name in the snapshot, the schema to load into, and the SQL.
        """
        names = {schema: name for name, schema, _ in sections}
        with self._next_in_order(partial(self._load_schemas, names)) as feed:
            _fill_feed(feed, (script([use(schema)]) + data for _, schema, data in sections))

    def cut(
        self,
        chunks: Chunks,
        head: int,
        spans: Sequence[Span],
        *,
        length: int,
        referenced: Collection[str] | None = None,
    ) -> None:
        """Schedule the load of a section, with the rows of each large table spread over all sessions.

        `spans` locate the large tables. The section has `length` bytes, of which the first `head` are the
        SET statements that every session needs. Foreign keys refer to the `referenced` tables, if known.
        """
        cutter = SectionCutter(chunks)
        parents = None if referenced is None else {name.lower() for name in referenced}
        section = _Section(cutter, cutter.text(head), parents, created=self.last, offset=head)
        self.workers.advance(head, sent=head)
        for span in spans:
            self._schedule_up_to_end_of(section, span)
        with self._serial_session(section, size=length - section.offset) as feed:
            _fill_feed(feed, section.after_rows(cutter.rest()))
        slowest_first = sorted(section.awaiting_indexes, key=lambda pair: -index_work(pair[0]))
        builds = [self._schedule_indexes(span, table, self.last) for span, table in slowest_first]
        self.last = [*self.last, *builds, *section.beside]
        if children := section.awaiting_foreign_keys:
            self.then(partial(self._add_foreign_keys, children), f"foreign keys of {self.name}")

    def _schedule_up_to_end_of(self, section: _Section, span: Span) -> None:
        """Schedule the next large table of `section`, and the small tables before it.

        Only one core can build a table's indexes. So where it can, the large table goes first, and the small
        tables use another core meanwhile.
        """
        size = span.opening - section.offset
        small_tables = section.after_rows(section.cutter.until(span.definition))
        if size > _HELD_BYTES:
            with self._serial_session(section, size=size) as feed:
                _fill_feed(feed, small_tables)
                table = section.read_table(span)
                feed.put(table.definition)
            self._schedule_rows(section, span, table, after=self.last)
            return
        held = b"".join(small_tables)
        table = section.read_table(span)
        table_settings = settings_of_next_table(held)
        if not (table_settings and section.is_independent(table)):
            with self._serial_session(section, size=size) as feed:
                _fill_feed(feed, [held, table.definition])
            self._schedule_rows(section, span, table, after=self.last)
            return
        self.out_of_order.add(unquoted(table.name))
        create = partial(self._create_table, table, section.settings + table_settings)
        created = self.workers.start(create, after=section.created)
        self._schedule_rows(section, span, table, after=[created])
        self.last = [*self.last, created]
        with self._serial_session(section, size=size) as feed:
            feed.put(held)

    def _schedule_rows(
        self, section: _Section, span: Span, table: SplitDefinition, *, after: Sequence[Piece]
    ) -> None:
        """Spread the rows of a large table over all sessions, `after` its creation, and plan for its keys."""
        removed_key_bytes = span.opening - span.definition - len(table.definition)
        self.workers.advance(removed_key_bytes)
        settings = b"".join(self.adapt([section.settings])) + _PARALLEL_SETTINGS
        name = f"rows of {self._display_name(table)}"
        with self.workers.feed() as feed:
            work = partial(self._load_rows, table, settings, feed)
            rows = [self.workers.start(work, after=after, name=name) for _ in range(self.workers.size)]
            _fill_feed(feed, section.cutter.statements(span.end))
        if table.foreign_keys:
            section.awaiting_foreign_keys.append(table)
        if section.is_independent(table):
            section.beside += [self._schedule_indexes(span, table, rows)] if table.indexes else rows
            return
        self.last = rows
        if table.indexes:
            section.awaiting_indexes.append((span, table))

    def _schedule_indexes(self, span: Span, table: SplitDefinition, after: Sequence[Piece]) -> Piece:
        """Schedule the build of a table's postponed indexes. Longer builds start first."""
        name = f"indexes of {self._display_name(table)}"
        build = partial(self._build_indexes, span, table)
        return self.workers.start(build, after=after, name=name, weight=index_work(span))

    def then(self, work: Callable[[], object], name: str = "") -> None:
        """Schedule `work` after the work in `last`. `name` labels it in reports."""
        self.last = [self.workers.start(work, after=self.last, name=name)]

    def _display_name(self, table: SplitDefinition) -> str:
        return f"{self.name}.{unquoted(table.name)}"

    @contextlib.contextmanager
    def _next_in_order(self, work: Callable[[Feed], None]) -> Iterator[Feed]:
        """Schedule `work` with `then`, and yield its feed to be filled."""
        with self.workers.feed() as feed:
            self.then(partial(work, feed), f"tables of {self.name}")
            yield feed

    def _serial_session(self, section: _Section, *, size: int) -> contextlib.AbstractContextManager[Feed]:
        """Schedule the session for the next `size` bytes that are loaded in the order of the dump."""
        is_short = size <= short_upload_limit(self.workers.size)
        return self._next_in_order(partial(self._load_serially, section.settings, short=is_short))

    def _with_progress(self, feed: Feed) -> Iterator[bytes]:
        """Yield the blocks of `feed`, and report each as progress once it has been consumed."""
        for block in feed:
            yield block
            self.workers.advance(len(block), sent=len(block))

    def _load_serially(self, settings: bytes, feed: Feed, *, known: str = "", short: bool = False) -> None:
        """Send the dump's SET statements `settings` and then `feed` through `adapt` into one session.

        `known` is the digest of the data, if known. `short` says that the data fits into memory.
        """
        header = [settings] if settings else []
        chunks = self.adapt(chain(header, self._with_progress(feed)))
        self._load_unless_rejected(chunks, known=known, short=short)

    def _load_schemas(self, names: Mapping[str, str], feed: Feed) -> None:
        """Load several schemas in one session, and attribute an error to its schema by the line number.

        `feed` has one block for each schema. `names` maps these schemas to their names in the snapshot.
        """
        blocks = list(feed)
        try:
            self._load(blocks, short=True)
        except RunFailed as error:
            line = _ERROR_LINE.search(error.program_stderr)
            if not line:
                raise
            last_lines = list(accumulate(block.count(b"\n") for block in blocks[:-1]))
            failed_block = bisect_left(last_lines, int(line[1]))
            schema = list(names)[failed_block]
            if rejection := rejection_in(error):
                # The session has ended for all its schemas, so all are recorded to be loaded again.
                self.rejected = dict.fromkeys(names) | {schema: rejection}
                if self.server.omissions.allowed:
                    return
            raise error.reworded(task=f"the tables of {names[schema]}") from error
        size = sum(map(len, blocks))
        self.workers.advance(size, sent=size)

    def _create_table(self, table: SplitDefinition, settings: bytes) -> None:
        """Create a large table in a session of its own."""
        self._load_unless_rejected(self.adapt([settings, table.definition]), short=True, table=table)
        self.workers.advance(len(table.definition), sent=len(table.definition))

    def _load_rows(self, table: SplitDefinition, settings: bytes, feed: Feed) -> None:
        """Load this worker's share of a large table's rows. No session is opened if it gets no block."""
        blocks = self._with_progress(feed)
        if first := next(blocks, b""):
            rows = with_exact_json(self.server, chain([settings, first], blocks), definition=table.definition)
            self._load_unless_rejected(rows, table=table)

    def _load_unless_rejected(
        self, chunks: Chunks, *, known: str = "", short: bool = False, table: SplitDefinition | None = None
    ) -> None:
        """Load `chunks`, unless the server has already rejected an object of this schema.

        A new rejection is recorded in `rejected`, and raised only if objects may not be skipped. After a
        rejection the remaining chunks are read and discarded, so that the restore goes on with other schemas.
        `table` is set if `chunks` concern no other table.
        """
        try:
            if not self.rejected:
                self._load(chunks, known=known, short=short)
        except RunFailed as error:
            if rejection := rejection_in(error):
                self.rejected[self.schema] = replace(rejection, table=unquoted(table.name) if table else "")
            if not (rejection and self.server.omissions.allowed):
                raise
        if self.rejected:
            deque(chunks, maxlen=0)

    def _load(self, chunks: Chunks, *, known: str = "", short: bool = False) -> None:
        """Send `chunks` through one session, and explain an error that points to max_allowed_packet.

        `known` is the digest of `chunks`, if known. `short` says that they fit into memory.
        """
        what = f"the tables of {self.name}"
        try:
            self.server.load(self.context, chunks, what=what, schema=self.schema, known=known, short=short)
        except RunFailed as error:
            if not any(number in error.message for number in _PACKET_ERRORS):
                raise
            raise RunFailed(
                f"{what}: the server closed the connection, probably because a row of the dump is larger"
                " than its max_allowed_packet",
                hint="SET GLOBAL max_allowed_packet = 1073741824   (in the server; then restore again)",
                code="restore.packet",
            ) from error

    def _add_foreign_keys(self, tables: Sequence[SplitDefinition]) -> None:
        """Add the postponed foreign keys of `tables` in one script.

        If the server rejects a key, the rest are added one at a time, to find out which key it is.
        """
        if self.rejected:
            return
        try:
            self._load([AS_THE_DUMP, *(table.adding(table.foreign_keys) for table in tables)], short=True)
        except RunFailed as error:
            rejection = rejection_in(error)
            if rejection is None:
                raise
            # Line 1 has the settings, and each table has one line after that.
            for table in tables[rejection.line - 2 :]:
                self._add_each(table, table.foreign_keys)

    def _add_each(self, table: SplitDefinition, clauses: Sequence[bytes]) -> None:
        """Add indexes or foreign keys one at a time, so that a rejected key can be named or skipped."""
        add_each(
            self.context, self.server, LoadedTable(self.schema, self.name, unquoted(table.name)), clauses
        )

    def _build_indexes(self, span: Span, table: SplitDefinition) -> None:
        """Build all postponed indexes of a table in one ALTER TABLE, and retry after a deadlock.

        If the server rejects an index, they are added one at a time, to find out which index it is.
        """
        if self.rejected:
            return
        sql = AS_THE_DUMP + table.adding(table.indexes).removesuffix(b";\n") + f" {STATEMENT_TAG};\n".encode()
        what = f"the indexes of {self._display_name(table)}"
        for attempt in range(1, _TRIES + 1):
            try:
                self.server.load(self.context, [sql], what=what, schema=self.schema, silent=True, short=True)
            except RunFailed as error:
                if rejection_in(error):
                    self._add_each(table, table.indexes)
                    break
                if attempt == _TRIES or _DEADLOCK not in error.message:
                    error.hint = "with --parallel 1, indexes grow with the rows and need no temporary files"
                    raise
                self.workers.check()
            else:
                break
        self.workers.advance(index_work(span))


def _fill_feed(feed: Feed, chunks: Chunks) -> None:
    for chunk in chunks:
        if chunk:
            feed.put(chunk)
