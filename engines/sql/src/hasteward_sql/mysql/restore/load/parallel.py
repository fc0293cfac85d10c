"""Loads the tables of one schema in parallel, as pieces of work that `Workers` run.

Definitions and small tables are loaded in the order of the dump. The rows of a large table go through several
sessions while nothing else happens in its schema, so that no statement waits for the lock of another.
Finally, the indexes of the large tables are built in parallel, and their foreign keys are added.
"""

from __future__ import annotations

import contextlib
import re
from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import accumulate, chain

from hasteward import EngineContext, Feed, Piece, RunFailed, Workers
from hasteward_sql.mysql.collect.capacity import STATEMENT_TAG
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.quoting import script, use
from hasteward_sql.mysql.facts.rejections import Rejection, rejection_in
from hasteward_sql.mysql.facts.scanner import Chunks, unquoted
from hasteward_sql.mysql.facts.table_offsets import SectionCutter, Span, SplitDefinition
from hasteward_sql.mysql.restore.load.constraints import AS_THE_DUMP, LoadedTable, add_each
from hasteward_sql.parallel import MIB

#: Short uploads are held in memory, so their size is limited.
_SHORT_BYTES_PER_SESSION = 4 * MIB
_SHORT_BYTES_TOTAL = 16 * MIB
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
class SchemaLoader:
    """Schedules the work that loads the snapshot's schema `name` into the server's schema `schema`."""

    context: EngineContext
    server: Server
    workers: Workers
    name: str
    schema: str
    #: Changes the SQL that a session is sent. It is not applied to the rows of large tables.
    adapt: Callable[[Chunks], Chunks]
    #: The work that was scheduled last. The next piece waits for it.
    last: list[Piece] = field(default_factory=list)
    #: The schemas whose load a rejection has ended; None for those that only shared the session. If objects
    #: may be skipped, the remaining pieces then do nothing, and other schemas go on.
    rejected: dict[str, Rejection | None] = field(default_factory=dict)

    def whole(self, chunks: Chunks, *, known: str) -> None:
        """Schedule the load of a whole section in one session.

        `known` is the digest of `chunks`, which saves computing it again, or "" if it is not known.
        """
        with self._start_workers(
            partial(self._load_serially, b"", known=known), f"tables of {self.name}"
        ) as feed:
            _fill_feed(feed, chunks)

    def together(self, sections: Sequence[tuple[str, str, bytes]]) -> None:
        """Schedule the load of several small schemas in one session.

        Each of `sections` is the schema's name in the snapshot, the schema to load into, and the SQL.
        """
        names = {schema: name for name, schema, _ in sections}
        with self._start_workers(partial(self._load_schemas, names), f"tables of {self.name}") as feed:
            _fill_feed(feed, (script([use(schema)]) + data for _, schema, data in sections))

    def cut(self, chunks: Chunks, head: int, spans: Sequence[Span], *, length: int) -> None:
        """Schedule the load of a section, with the rows of each large table spread over all sessions.

        `spans` locate the large tables. The section has `length` bytes, of which the first `head` are the
        SET statements that every session needs.
        """
        cutter = SectionCutter(chunks)
        settings = cutter.text(head)
        short_limit = short_upload_limit(self.workers.size)
        self.workers.advance(head, sent=head)
        title = f"tables of {self.name}"
        load_serially = partial(self._load_serially, settings)
        load_rows = partial(self._load_rows, b"".join(self.adapt([settings])) + _PARALLEL_SETTINGS)
        awaiting_indexes = []
        row_settings = b""
        offset = head
        for span in spans:
            is_short = span.opening - offset <= short_limit
            with self._start_workers(partial(load_serially, short=is_short), title) as feed:
                _fill_feed(feed, chain([row_settings], cutter.until(span.definition)))
                table = SplitDefinition.of(cutter.text(span.opening), later=bool(span.indexes))
                feed.put(table.definition)
            # The statements after the rows revert these settings, so both go to the next serial session.
            row_settings = cutter.text(span.rows)
            removed_key_bytes = span.opening - span.definition - len(table.definition)
            self.workers.advance(removed_key_bytes)
            with self._start_workers(
                load_rows, f"rows of {self._display_name(table)}", self.workers.size
            ) as feed:
                _fill_feed(feed, cutter.statements(span.end))
            if table.indexes:
                awaiting_indexes.append((span, table))
            offset = span.end
        is_short = length - offset <= short_limit
        with self._start_workers(partial(load_serially, short=is_short), title) as feed:
            _fill_feed(feed, chain([row_settings], cutter.rest()))
        self._schedule_keys(awaiting_indexes)

    def then(self, work: Callable[[], object], name: str = "") -> None:
        """Schedule `work` after all work scheduled for this schema so far. `name` labels it in reports."""
        self.last = [self.workers.start(work, after=self.last, name=name)]

    def _display_name(self, table: SplitDefinition) -> str:
        return f"{self.name}.{unquoted(table.name)}"

    @contextlib.contextmanager
    def _start_workers(self, work: Callable[[Feed], None], name: str, count: int = 1) -> Iterator[Feed]:
        """Schedule `count` workers that run `work` on one shared queue, and yield that feed to be filled.

        They start after the schema's earlier work, and its later work waits for them.
        """
        with self.workers.feed() as feed:
            self.last = [
                self.workers.start(partial(work, feed), after=self.last, name=name) for _ in range(count)
            ]
            yield feed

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
            line = _ERROR_LINE.search(error.message)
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
            message = error.message.replace(f"tables of {self.name}", f"tables of {names[schema]}", 1)
            raise RunFailed(message, hint=error.hint, code=error.code) from error
        size = sum(map(len, blocks))
        self.workers.advance(size, sent=size)

    def _load_rows(self, settings: bytes, feed: Feed) -> None:
        """Load this worker's share of a large table's rows. No session is opened if it gets no block."""
        blocks = self._with_progress(feed)
        if first := next(blocks, b""):
            self._load_unless_rejected(chain([settings, first], blocks))

    def _load_unless_rejected(self, chunks: Chunks, *, known: str = "", short: bool = False) -> None:
        """Load `chunks`, unless the server has already rejected an object of this schema.

        A new rejection is recorded in `rejected`, and raised only if objects may not be skipped. After a
        rejection the remaining chunks are read and discarded, so that the restore goes on with other schemas.
        """
        try:
            if not self.rejected:
                self._load(chunks, known=known, short=short)
        except RunFailed as error:
            if rejection := rejection_in(error):
                self.rejected[self.schema] = rejection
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

    def _schedule_keys(self, tables: Sequence[tuple[Span, SplitDefinition]]) -> None:
        """Schedule the postponed indexes of large tables in parallel, and then their foreign keys."""
        slowest_first = sorted(tables, key=lambda pair: -index_work(pair[0]))
        builds = [
            self.workers.start(
                partial(self._build_indexes, span, table),
                after=self.last,
                name=f"indexes of {self._display_name(table)}",
                weight=index_work(span),
            )
            for span, table in slowest_first
        ]
        if builds:
            self.last = builds
        children = [table for _, table in tables if table.foreign_keys]
        if children:
            self.then(partial(self._add_foreign_keys, children), f"foreign keys of {self.name}")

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
                    hint = "with --parallel 1, indexes grow with the rows and need no temporary files"
                    raise RunFailed(error.message, hint=hint, code=error.code) from error
                self.workers.check()
            else:
                break
        self.workers.advance(index_work(span))


def _fill_feed(feed: Feed, chunks: Chunks) -> None:
    for chunk in chunks:
        if chunk:
            feed.put(chunk)
