"""Loads the tables of one schema in pieces, which `Workers` run.

Definitions and small tables stay in the order of the dump. The rows of a large table go through several
sessions while nothing else happens in its schema, so that no statement waits for the lock of another. Last,
the indexes of these tables are built side by side, and their foreign keys added.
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
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.constraints import AS_THE_DUMP, LoadedTable, add_each
from hasteward_sql.mysql.quoting import script, use
from hasteward_sql.mysql.rejections import Rejection, rejection_in
from hasteward_sql.mysql.room import TAGGED
from hasteward_sql.mysql.scanner import Chunks, unquoted
from hasteward_sql.mysql.spans import Cutter, Span, Table
from hasteward_sql.parallel import MIB

#: bytes of short uploads, which are held in memory: of one session, and of all
_SHORT, _ALL_SHORT = 4 * MIB, 16 * MIB
_LINE = re.compile(r"ERROR[^\n:]* at line (\d+)")
#: Without unique_checks, MariaDB locks a table that is empty, and two sessions that try it deadlock.
_BESIDE_OTHERS = b"SET unique_checks = 1, autocommit = 1;\n"
#: errors of the client for a packet that is too large; 2006 can also mean that the server was stopped
_TOO_LARGE = ("ERROR 1153", "ERROR 2006")
#: an index takes about a sixth as long as the rows of its table
_INDEX_SHARE = 6
#: When an index is finished, the tables that refer to its table are locked for a moment.
_DEADLOCK, _TRIES = "ERROR 1213", 3


def short_bytes(sessions: int) -> int:
    """Up to so many are sent as a short upload, which starts and ends sooner."""
    return min(_SHORT, _ALL_SHORT // sessions)


def index_work(span: Span) -> int:
    """The bytes of rows that take as long to load as the indexes of this table to build."""
    return span.size * span.indexes // _INDEX_SHARE


@dataclass(slots=True)
class Pieces:
    """The load of the schema `name` into `schema`. `adapt` changes what one session is sent, except for the
    rows of large tables. The next piece waits for the `last` ones.
    """

    context: EngineContext
    server: Server
    workers: Workers
    name: str
    schema: str
    adapt: Callable[[Chunks], Chunks]
    last: list[Piece] = field(default_factory=list)
    #: The schemas whose load a rejection has ended; None for those that only shared the session. If objects
    #: may be skipped, the remaining pieces then do nothing, and other schemas go on.
    rejected: dict[str, Rejection | None] = field(default_factory=dict)

    def whole(self, chunks: Chunks, *, known: str) -> None:
        """Load a section through one session; `known` is as in `upload`."""
        with self._feed(partial(self._tables, b"", known=known), f"tables of {self.name}") as feed:
            _put(feed, chunks)

    def together(self, sections: Sequence[tuple[str, str, bytes]]) -> None:
        """Load small sections through one session. Each comes with its name, and the schema to load into."""
        names = {schema: name for name, schema, _ in sections}
        with self._feed(partial(self._several, names), f"tables of {self.name}") as feed:
            _put(feed, (script([use(schema)]) + data for _, schema, data in sections))

    def cut(self, chunks: Chunks, head: int, spans: Sequence[Span], *, length: int) -> None:
        """Load a section of `length` bytes, whose first `head` are the settings that each session needs."""
        cutter, tables, opening = Cutter(chunks), [], b""
        settings, short = cutter.text(head), short_bytes(self.workers.size)
        self.workers.advance(head, sent=head)
        serial, title = partial(self._tables, settings), f"tables of {self.name}"
        rows = partial(self._rows, b"".join(self.adapt([settings])) + _BESIDE_OTHERS)
        for done, span in zip([head, *(span.end for span in spans)], spans, strict=False):
            with self._feed(partial(serial, short=span.opening - done <= short), title) as feed:
                _put(feed, chain([opening], cutter.until(span.definition)))
                table = Table.of(cutter.text(span.opening), later=bool(span.indexes))
                feed.put(table.definition)
            # what follows the rows takes these settings back, so they belong to its session
            opening = cutter.text(span.rows)
            self.workers.advance(span.opening - span.definition - len(table.definition))
            with self._feed(rows, f"rows of {self._of(table)}", self.workers.size) as feed:
                _put(feed, cutter.statements(span.end))
            tables += [(span, table)] if table.indexes else []
        with self._feed(partial(serial, short=length - spans[-1].end <= short), title) as feed:
            _put(feed, chain([opening], cutter.rest()))
        self._add_keys(tables)

    def then(self, work: Callable[[], object], name: str = "") -> None:
        """Do this when all before it is done."""
        self.last = [self.workers.start(work, after=self.last, name=name)]

    def _of(self, table: Table) -> str:
        return f"{self.name}.{unquoted(table.name)}"

    @contextlib.contextmanager
    def _feed(self, work: Callable[[Feed], None], name: str, count: int = 1) -> Iterator[Feed]:
        with self.workers.feed() as feed:
            self.last = [
                self.workers.start(partial(work, feed), after=self.last, name=name) for _ in range(count)
            ]
            yield feed

    def _counted(self, feed: Feed) -> Iterator[bytes]:
        for block in feed:
            yield block
            self.workers.advance(len(block), sent=len(block))

    def _tables(self, settings: bytes, feed: Feed, *, known: str = "", short: bool = False) -> None:
        self._load_tables(
            self.adapt(chain([settings] if settings else [], self._counted(feed))), known=known, short=short
        )

    def _several(self, names: Mapping[str, str], feed: Feed) -> None:
        blocks = list(feed)
        try:
            self._load(blocks, short=True)
        except RunFailed as error:
            if not (line := _LINE.search(error.message)):
                raise
            ends = list(accumulate(block.count(b"\n") for block in blocks[:-1]))
            schema = list(names)[bisect_left(ends, int(line[1]))]
            if rejection := rejection_in(error):
                self.rejected = dict.fromkeys(names) | {schema: rejection}
                if self.server.omissions.allowed:
                    return
            said = error.message.replace(f"tables of {self.name}", f"tables of {names[schema]}", 1)
            raise RunFailed(said, hint=error.hint, code=error.code) from error
        self.workers.advance(size := sum(map(len, blocks)), sent=size)

    def _rows(self, settings: bytes, feed: Feed) -> None:
        blocks = self._counted(feed)
        if first := next(blocks, b""):
            self._load_tables(chain([settings, first], blocks))

    def _load_tables(self, chunks: Chunks, *, known: str = "", short: bool = False) -> None:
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
        what = f"the tables of {self.name}"
        try:
            self.server.load(self.context, chunks, what=what, schema=self.schema, known=known, short=short)
        except RunFailed as error:
            if not any(each in error.message for each in _TOO_LARGE):
                raise
            raise RunFailed(
                f"{what}: the server closed the connection, probably because a row of the dump is larger"
                " than its max_allowed_packet",
                hint="SET GLOBAL max_allowed_packet = 1073741824   (in the server; then restore again)",
                code="restore.packet",
            ) from error

    def _add_keys(self, tables: Sequence[tuple[Span, Table]]) -> None:
        self.last = [
            self.workers.start(
                partial(self._build, span, table),
                after=self.last,
                name=f"indexes of {self._of(table)}",
                weight=index_work(span),
            )
            for span, table in sorted(tables, key=lambda one: -index_work(one[0]))
        ] or self.last
        if children := [table for _, table in tables if table.foreign_keys]:
            self.then(partial(self._add_foreign_keys, children), f"foreign keys of {self.name}")

    def _add_foreign_keys(self, tables: Sequence[Table]) -> None:
        if self.rejected:
            return
        try:
            self._load([AS_THE_DUMP, *(table.adding(table.foreign_keys) for table in tables)], short=True)
        except RunFailed as error:
            rejection = rejection_in(error)
            if rejection is None:
                raise
            # after the settings, each table has one line
            for table in tables[rejection.line - 2 :]:
                self._add_each(table, table.foreign_keys)

    def _add_each(self, table: Table, clauses: Sequence[bytes]) -> None:
        add_each(
            self.context, self.server, LoadedTable(self.schema, self.name, unquoted(table.name)), clauses
        )

    def _build(self, span: Span, table: Table) -> None:
        if self.rejected:
            return
        sql = AS_THE_DUMP + table.adding(table.indexes).removesuffix(b";\n") + f" {TAGGED};\n".encode()
        what = f"the indexes of {self._of(table)}"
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


def _put(feed: Feed, chunks: Chunks) -> None:
    for chunk in chunks:
        if chunk:
            feed.put(chunk)
