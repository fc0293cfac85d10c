"""Splits the output of pg_dump into comments, statements and rows, in flat memory. Pure.

Rows, function bodies and names may look like any of these, so quotes and COPY are followed as psql follows
them. pg_dump doubles a quote inside a string and never escapes it with a backslash.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from enum import Enum, auto
from typing import Final

from hasteward import Unproven

Chunks = Iterable[bytes | memoryview]
#: returns what takes the place of a statement
Edit = Callable[[bytes], bytes]

#: an identifier, and one with its schema
NAME: Final = rb'(?:"(?:[^"]|"")*"|[^\s".,();]+)'
QUALIFIED: Final = NAME + rb"\." + NAME
_QUOTE = re.compile(rb"""['"]|\$(?:[A-Za-z_]\w*)?\$""")
_END = b"\n\\.\n"


class Part(Enum):
    """What a piece of a dump is."""

    #: also an empty line, or a command of psql
    COMMENT = auto()
    STATEMENT = auto()
    #: some bytes of the rows after a COPY; the last piece ends with the end marker
    ROWS = auto()


def parts(chunks: Chunks) -> Iterator[tuple[Part, bytes]]:
    """The pieces in order; joined, they are the input."""
    source = _Input(chunks)
    while line := source.line():
        if line.startswith((b"--", b"\\", b"\n")):
            yield Part.COMMENT, line
            continue
        lines, quote = [line], _still_open(line, b"")
        while (quote or not line.endswith(b";\n")) and (line := source.line()):
            lines.append(line)
            quote = _still_open(line, quote)
        statement = b"".join(lines)
        yield Part.STATEMENT, statement
        if statement.startswith(b"COPY ") and statement.endswith(b" FROM stdin;\n"):
            yield from ((Part.ROWS, piece) for piece in source.rows())


def edited(chunks: Chunks, edit: Edit) -> Iterator[bytes]:
    """The dump with `edit` applied to each statement."""
    return (edit(text) if part is Part.STATEMENT else text for part, text in parts(chunks))


def unquoted(names: bytes) -> tuple[bytes, ...]:
    """The identifiers in a qualified name or a list."""
    found = re.findall(NAME, names)
    return tuple(name[1:-1].replace(b'""', b'"') if name.startswith(b'"') else name for name in found)


def _still_open(line: bytes, quote: bytes) -> bytes:
    """The quote that is open after `line`, if `quote` was open before it."""
    at = 0
    while True:
        if not quote:
            if (opening := _QUOTE.search(line, at)) is None:
                return b""
            quote, at = opening[0], opening.end()
        if (end := line.find(quote, at)) < 0:
            return quote
        quote, at = b"", end + len(quote)


class _Input:
    """Reads lines or rows. One byte before the position is kept: the end marker begins with a line break."""

    def __init__(self, chunks: Chunks) -> None:
        self._chunks = iter(chunks)
        self._data, self._at = b"", 0

    def line(self) -> bytes:
        pieces = []
        while (end := self._data.find(b"\n", self._at)) < 0:
            pieces.append(self._take(len(self._data)))
            if not self._more():
                return b"".join(pieces)
        return b"".join([*pieces, self._take(end + 1)])

    def rows(self) -> Iterator[bytes]:
        while (end := self._data.find(_END, self._at - 1)) < 0:
            if piece := self._take(max(self._at, len(self._data) - len(_END))):
                yield piece
            if not self._more():
                raise Unproven("the dump ends within the rows of a table", code="proof.short")
        yield self._take(end + len(_END))

    def _take(self, until: int) -> bytes:
        piece, self._at = self._data[self._at : until], until
        return piece

    def _more(self) -> bool:
        if (chunk := next(self._chunks, None)) is None:
            return False
        kept = min(self._at, 1)
        self._data, self._at = self._data[self._at - kept :] + chunk, kept
        return True
