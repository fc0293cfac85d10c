"""Reads a live server's WAL by SQL, so that one way serves hosts, containers and the network."""

from __future__ import annotations

import struct
from collections.abc import Callable, Sequence
from itertools import batched

from hasteward import EngineContext, RunFailed, download
from hasteward_sql.postgresql.collect.client import Login, psql, without_prompt
from hasteward_sql.postgresql.facts.capacity import MIB
from hasteward_sql.postgresql.recovery.history import WalHistory

#: A row has at most so many bytes, and lies within one segment.
_ROW_BYTES = MIB
#: One query names at most so many segments, because it is an argument of psql.
_SEGMENTS = 65
_COPY_HEADER_BYTES = 19
#: the number of fields, which is 1, and the length of the field, which is -1 for NULL
_ROW_HEADER = struct.Struct(">hi")


def read_wal(
    context: EngineContext,
    login: Login,
    history: WalHistory,
    span: range,
    take: Callable[[int, bytes], None],
) -> bool:
    """Pass the WAL of these positions to `take`, each part with its position.

    Return False if the server has recycled any of it; what was passed is then of no use.
    """
    if not span:
        return True
    size = history.segment_size
    starts = range(span.start - span.start % size, span.stop, size)
    segments = [range(max(start, span.start), min(start + size, span.stop)) for start in starts]
    batches = batched(segments, _SEGMENTS, strict=False)
    return all(_read_segments(context, login, history, batch, take) for batch in batches)


def _read_segments(
    context: EngineContext,
    login: Login,
    history: WalHistory,
    spans: Sequence[range],
    take: Callable[[int, bytes], None],
) -> bool:
    """Do as `read_wal` in one session, for spans that each lie within a segment."""
    size = history.segment_size
    parts = [(start, min(_ROW_BYTES, span.stop - start)) for span in spans for start in span[::_ROW_BYTES]]
    # A recycled file is renamed before it is overwritten, the oldest first. So the first is looked for again.
    first = spans[0].start
    parts.append((first, 0))
    rows = ",".join(
        f"('{history.segment(span.start // size)}',{span.start % size},{len(span)})"
        for span in (*spans, range(first, first))
    )
    sql = (
        "COPY (SELECT pg_read_binary_file('pg_wal/' || file, start + done,"  # noqa: S608  only numbers
        f" least({_ROW_BYTES}, length - done), true)"
        f" FROM (SELECT *, generate_series(0, greatest(length - 1, 0), {_ROW_BYTES}) done"
        f" FROM (VALUES {rows}) span(file, start, length)) part) TO STDOUT (FORMAT binary)"
    )
    argv = [*psql(context, login, "", "default_transaction_read_only=on", role="wal"), "-c", sql]
    parser = _RowParser(parts, take)
    try:
        download(
            context,
            login.place,
            argv,
            parser.write,
            what="the reading of the WAL",
            algorithm=login.algorithm,
            feed=login.feed,
            with_digest=False,
        )
    except RunFailed as error:
        raise without_prompt(error) from error
    return parser.whole_rows == len(parts)


class _RowParser:
    """Takes the fields out of a binary COPY, and counts those that have the length of their part."""

    def __init__(self, parts: list[tuple[int, int]], take: Callable[[int, bytes], None]) -> None:
        self._parts = iter(parts)
        self._take = take
        self._buffer = bytearray()
        self._skipped = _COPY_HEADER_BYTES
        self.whole_rows = 0

    def write(self, data: bytes | memoryview) -> None:
        buffer = self._buffer
        buffer += data
        while len(buffer) >= (begin := self._skipped + _ROW_HEADER.size):
            _, length = _ROW_HEADER.unpack_from(buffer, self._skipped)
            end = begin + max(length, 0)
            if len(buffer) < end:
                return
            start, expected = next(self._parts)
            if length == expected:
                self._take(start, bytes(buffer[begin:end]))
                self.whole_rows += 1
            del buffer[:end]
            self._skipped = 0
