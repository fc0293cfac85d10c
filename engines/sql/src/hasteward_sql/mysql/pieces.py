"""Loads the tables of one schema in pieces, which `Workers` run.

Definitions and small tables stay in the order of the dump. The rows of a large table go through several
sessions while nothing else happens in its schema, so that no statement waits for the lock of another. Last,
the indexes of these tables are built side by side, and their foreign keys added.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import chain

from hasteward import EngineContext, Feed, Piece, RunFailed, Workers
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.room import TAGGED
from hasteward_sql.mysql.scanner import Chunks, unquoted
from hasteward_sql.mysql.spans import Cutter, Span, Table

#: Without unique_checks, MariaDB locks a table that is empty, and two sessions that try it deadlock.
_BESIDE_OTHERS = b"SET unique_checks = 1, autocommit = 1;\n"
_AS_THE_DUMP = b"SET foreign_key_checks = 0, sql_mode = 'NO_AUTO_VALUE_ON_ZERO', time_zone = '+00:00';\n"
#: errors of the client for a packet that is too large; 2006 can also mean that the server was stopped
_TOO_LARGE = ("ERROR 1153", "ERROR 2006")
#: an index takes about a sixth as long as the rows of its table
_INDEX_SHARE = 6
#: When an index is finished, the tables that refer to its table are locked for a moment.
_DEADLOCK, _TRIES = "ERROR 1213", 3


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

    def whole(self, chunks: Chunks, *, known: str) -> None:
        """Load a section through one session; `known` is as in `upload`."""
        with self._feed(partial(self._tables, b"", known), f"tables of {self.name}") as feed:
            _put(feed, chunks)

    def cut(self, chunks: Chunks, head: int, spans: Sequence[Span]) -> None:
        """Load a section whose first `head` bytes are the settings that each session needs."""
        cutter, tables, opening = Cutter(chunks), [], b""
        settings = cutter.text(head)
        self.workers.advance(head, sent=head)
        serial, title = partial(self._tables, settings, ""), f"tables of {self.name}"
        rows = partial(self._rows, b"".join(self.adapt([settings])) + _BESIDE_OTHERS)
        for span in spans:
            with self._feed(serial, title) as feed:
                _put(feed, chain([opening], cutter.until(span.definition)))
                table = Table.of(cutter.text(span.opening), later=bool(span.indexes))
                feed.put(table.definition)
            # what follows the rows takes these settings back, so they belong to its session
            opening = cutter.text(span.rows)
            self.workers.advance(span.opening - span.definition - len(table.definition))
            with self._feed(rows, f"rows of {self._of(table)}", self.workers.size) as feed:
                _put(feed, cutter.statements(span.end))
            tables += [(span, table)] if table.indexes else []
        with self._feed(serial, title) as feed:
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

    def _tables(self, settings: bytes, known: str, feed: Feed) -> None:
        self._load(self.adapt(chain([settings] if settings else [], self._counted(feed))), known)

    def _rows(self, settings: bytes, feed: Feed) -> None:
        blocks = self._counted(feed)
        if first := next(blocks, b""):
            self._load(chain([settings, first], blocks), "")

    def _load(self, chunks: Chunks, known: str) -> None:
        what = f"the tables of {self.name}"
        try:
            self.server.load(self.context, chunks, what=what, schema=self.schema, known=known)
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
        if keys := [table.adding(table.foreign_keys) for _, table in tables if table.foreign_keys]:
            self.then(partial(self._load, [_AS_THE_DUMP, *keys], ""), f"foreign keys of {self.name}")

    def _build(self, span: Span, table: Table) -> None:
        sql = _AS_THE_DUMP + table.adding(table.indexes).removesuffix(b";\n") + f" {TAGGED};\n".encode()
        what = f"the indexes of {self._of(table)}"
        for attempt in range(1, _TRIES + 1):
            try:
                self.server.load(self.context, [sql], what=what, schema=self.schema, silent=True)
            except RunFailed as error:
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
