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
_QUOTED = re.compile(rb"""'[^']*'|"[^"]*"|(\$\w*\$).*?\1""", re.DOTALL)
#: a function or an operator with its schema is not the server's own
CALL: Final = re.compile(rb"\.%s\(|OPERATOR\(" % NAME)
#: the line after the last row
END_OF_ROWS: Final = b"\\.\n"
_END = b"\n" + END_OF_ROWS


class Part(Enum):
    """What a piece of a dump is."""

    #: also an empty line, or a command of psql
    COMMENT = auto()
    STATEMENT = auto()
    #: some bytes of the rows after a COPY; the end marker belongs to them
    ROWS = auto()


class Splitter:
    """Takes a dump chunk by chunk. `pending` counts the bytes of a line or statement that has not ended."""

    def __init__(self) -> None:
        self.pending = 0
        self._line: list[bytes] = []
        self._statement: list[bytes] = []
        self._quote = b""
        #: within rows: the last bytes so far, with which the end marker may have begun
        self._before = b""

    def feed(self, chunk: bytes | memoryview) -> Iterator[tuple[Part, bytes]]:
        """The pieces that are complete with `chunk`."""
        data, at = bytes(chunk), 0
        while at < len(data):
            if self._before:
                end = self._end_of_rows(data, at)
                yield Part.ROWS, data[at:end]
            else:
                end = data.find(b"\n", at) + 1 or len(data)
                self._line.append(data[at:end])
                self.pending += end - at
                if self._line[-1].endswith(b"\n"):
                    yield from self._take_line()
            at = end

    def end(self) -> Iterator[tuple[Part, bytes]]:
        """What is left of a dump that does not end with a whole statement. Raises Unproven within rows."""
        if self._before:
            raise Unproven("the dump ends within the rows of a table", code="proof.short")
        if self._line:
            yield from self._take_line()
        if self._statement:
            yield Part.STATEMENT, b"".join(self._statement)

    def _take_line(self) -> Iterator[tuple[Part, bytes]]:
        line, self._line = b"".join(self._line), []
        if not self._statement and line.startswith((b"--", b"\\", b"\n")):
            self.pending = 0
            yield Part.COMMENT, line
            return
        self._statement.append(line)
        self._quote = _still_open(line, self._quote)
        if not self._quote and line.endswith(b";\n"):
            statement, self._statement, self.pending = b"".join(self._statement), [], 0
            if statement.startswith(b"COPY ") and statement.endswith(b" FROM stdin;\n"):
                self._before = b"\n"
            yield Part.STATEMENT, statement

    def _end_of_rows(self, data: bytes, at: int) -> int:
        """Where the rows end in `data`; its length if they go on."""
        before, self._before, kept = self._before, b"", len(_END) - 1
        if (found := (before + data[at : at + kept]).find(_END)) >= 0:
            return at + found + len(_END) - len(before)
        # the search for a single byte is many times faster
        if (slash := data.find(b"\\", at)) >= 0 and (found := data.find(_END, max(at, slash - 1))) >= 0:
            return found + len(_END)
        self._before = (before + data[max(at, len(data) - kept) :])[-kept:]
        return len(data)


def parts(chunks: Chunks) -> Iterator[tuple[Part, bytes]]:
    """The pieces in order; joined, they are the input."""
    splitter = Splitter()
    for chunk in chunks:
        yield from splitter.feed(chunk)
    yield from splitter.end()


def edited(chunks: Chunks, edit: Edit) -> Iterator[bytes]:
    """The dump with `edit` applied to each statement."""
    return (edit(text) if part is Part.STATEMENT else text for part, text in parts(chunks))


def unquoted(names: bytes) -> tuple[bytes, ...]:
    """The identifiers in a qualified name or a list."""
    found = re.findall(NAME, names)
    return tuple(name[1:-1].replace(b'""', b'"') if name.startswith(b'"') else name for name in found)


def masked(statement: bytes) -> bytes:
    """`statement` in its length, with underscores in place of its strings and quoted names."""
    return _QUOTED.sub(lambda quoted: b"_" * len(quoted[0]), statement)


def goes_on(statement: bytes) -> bool:
    """Whether more follows: the actions of a rule, and the body of a function, have semicolons too."""
    bare = masked(statement)
    return bare.count(b"(") > bare.count(b")") or (b"BEGIN ATOMIC" in bare and not bare.endswith(b"\nEND;\n"))


def calls_function(sql: bytes) -> bool:
    """Whether `sql` calls a function or an operator that is not the server's own."""
    return bool(CALL.search(masked(sql)))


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
