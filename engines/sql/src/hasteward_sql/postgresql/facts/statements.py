"""Splits the output of pg_dump into comments, statements and rows, in constant memory. Pure.

Rows, function bodies and names may look like any of these, so quotes and COPY are followed as psql follows
them. pg_dump doubles a quote inside a string and never escapes it with a backslash.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import Enum, auto
from typing import Final

from hasteward import Unproven

Chunks = Iterable[bytes | memoryview]
#: returns what takes the place of a statement
Edit = Callable[[bytes], bytes]
#: the values of a row by column, as COPY writes them
Row = dict[str, bytes]
#: changes a row in place
RowEdit = Callable[[Row], None]
#: returns the edit for the rows of a table, given its name in the dump; None if they pass unchanged
RowEdits = Callable[[bytes], RowEdit | None]

#: an identifier, and one with its schema
NAME: Final = rb'(?:"(?:[^"]|"")*"|[^\s".,();]+)'
QUALIFIED: Final = NAME + rb"\." + NAME
_NAME = re.compile(NAME)
_QUOTE = re.compile(rb"""['"]|\$(?:[A-Za-z_]\w*)?\$""")
_QUOTED = re.compile(rb"""'[^']*'|"[^"]*"|(\$\w*\$).*?\1""", re.DOTALL)
#: a function or an operator with its schema is not the server's own
CALL: Final = re.compile(rb"\.%s\(|OPERATOR\(" % NAME)
#: the line after the last row
END_OF_ROWS: Final = b"\\.\n"
_END = b"\n" + END_OF_ROWS
_COMMENT_STARTS = (b"--", b"\\", b"\n")
_COPY = re.compile(rb"COPY (%s) \((.*)\) FROM stdin;\n" % QUALIFIED, re.DOTALL)
_LINE = re.compile(rb".*\n")
_LINE_AND_BLANKS = re.compile(rb".*\n(?:(?:--)?\n)*+")
#: most statements have no quotes, and so need not be read line by line
_PLAIN_STATEMENT = re.compile(rb"""[^'"$;]*;\n""")


class Part(Enum):
    """What a piece of a dump is."""

    #: also an empty line, or a command of psql
    COMMENT = auto()
    STATEMENT = auto()
    #: some bytes of the rows after a COPY; the end marker belongs to them
    ROWS = auto()


class Splitter:
    """Splits a dump that arrives in chunks. `pending` counts the bytes of an unfinished line or statement."""

    def __init__(self, *, joins_comments: bool = False) -> None:
        """With `joins_comments`, empty comments may be part of the comment before them, which saves time."""
        self.pending = 0
        self._comment = _LINE_AND_BLANKS if joins_comments else _LINE
        self._line: list[bytes] = []
        self._statement: list[bytes] = []
        self._quote = b""
        #: within rows: the last bytes so far, with which the end marker may have begun
        self._rows_tail = b""

    def feed(self, chunk: bytes | memoryview) -> Iterator[tuple[Part, bytes]]:
        """Yield the comments and statements that `chunk` completes. Rows are yielded as they arrive."""
        data = bytes(chunk)
        start = 0
        while start < len(data):
            if self._rows_tail:  # within the rows of a COPY
                end = self._end_of_rows(data, start)
                yield Part.ROWS, data[start:end]
            elif whole := self._whole_piece(data, start):
                end = start + len(whole[1])
                yield whole
            else:
                newline = data.find(b"\n", start)
                end = len(data) if newline < 0 else newline + 1
                self._line.append(data[start:end])
                self.pending += end - start
                if self._line[-1].endswith(b"\n"):
                    yield from self._take_line()
            start = end

    def end(self) -> Iterator[tuple[Part, bytes]]:
        """Yield the unfinished line or statement at the end of a dump. Raises Unproven within rows."""
        if self._rows_tail:
            raise Unproven("the dump ends within the rows of a table", code="proof.short")
        if self._line:
            yield from self._take_line()
        if self._statement:
            yield Part.STATEMENT, b"".join(self._statement)

    def _whole_piece(self, data: bytes, start: int) -> tuple[Part, bytes] | None:
        """Return the comment or the statement without quotes that begins at `start` and ends in `data`."""
        if self.pending:
            return None
        if data.startswith(_COMMENT_STARTS, start):
            comment = self._comment.match(data, start)
            return (Part.COMMENT, comment[0]) if comment else None
        statement = _PLAIN_STATEMENT.match(data, start)
        return self._finish_statement(statement[0]) if statement else None

    def _take_line(self) -> Iterator[tuple[Part, bytes]]:
        """Yield the buffered line if it is a comment. Otherwise add it to the current statement.

        The statement is yielded when a line ends with a semicolon outside of quotes.
        """
        line = b"".join(self._line)
        self._line = []
        if not self._statement and line.startswith(_COMMENT_STARTS):
            self.pending = 0
            yield Part.COMMENT, line
            return
        self._statement.append(line)
        self._quote = _open_quote_after(line, self._quote)
        if not self._quote and line.endswith(b";\n"):
            statement = b"".join(self._statement)
            self._statement = []
            self.pending = 0
            yield self._finish_statement(statement)

    def _finish_statement(self, statement: bytes) -> tuple[Part, bytes]:
        """Return a complete statement as a piece, and note whether rows follow it."""
        if statement.startswith(b"COPY ") and statement.endswith(b" FROM stdin;\n"):
            # In an empty table, this line break is the start of the end marker.
            self._rows_tail = b"\n"
        return Part.STATEMENT, statement

    def _end_of_rows(self, data: bytes, start: int) -> int:
        """Return the position after the end marker of a COPY, or the length of `data` if the rows continue.

        The marker may be split between two chunks, so the last bytes are kept for the next call.
        """
        tail = self._rows_tail
        self._rows_tail = b""
        overlap = len(_END) - 1
        marker = (tail + data[start : start + overlap]).find(_END)
        if marker >= 0:
            return start + marker + len(_END) - len(tail)
        # Searching for a single byte first is many times faster.
        backslash = data.find(b"\\", start)
        if backslash >= 0:
            marker = data.find(_END, max(start, backslash - 1))
            if marker >= 0:
                return marker + len(_END)
        last_bytes = data[max(start, len(data) - overlap) :]
        self._rows_tail = (tail + last_bytes)[-overlap:]
        return len(data)


def parts(chunks: Chunks, *, joins_comments: bool = False) -> Iterator[tuple[Part, bytes]]:
    """Yield the comments, statements and rows of a dump in order. Joined, they equal the input."""
    splitter = Splitter(joins_comments=joins_comments)
    for chunk in chunks:
        yield from splitter.feed(chunk)
    yield from splitter.end()


def edited(chunks: Chunks, edit: Edit, rows: RowEdits | None = None) -> Iterator[bytes]:
    """Yield the dump with `edit` applied to each statement, and `rows` to rows. Comments pass unchanged."""
    editor: _RowEditor | None = None
    for part, text in parts(chunks):
        if part is Part.STATEMENT:
            editor = _RowEditor.after(text, rows) if rows else None
            yield edit(text)
        elif part is Part.ROWS and editor:
            yield editor.feed(text)
        else:
            yield text


def all_row_edits(choices: Sequence[RowEdits]) -> RowEdits | None:
    """Return what applies all `choices` to a row in turn; None if there are none."""

    def choose(table: bytes) -> RowEdit | None:
        edits = [edit for choice in choices if (edit := choice(table))]

        def apply_edits(row: Row) -> None:
            for edit in edits:
                edit(row)

        return apply_edits if edits else None

    return choose if choices else None


class _RowEditor:
    """Applies an edit to the rows of one COPY, which arrive in chunks that may end anywhere."""

    def __init__(self, columns: Sequence[str], edit: RowEdit) -> None:
        self._columns = columns
        self._edit = edit
        self._unfinished = b""

    @classmethod
    def after(cls, statement: bytes, rows: RowEdits) -> _RowEditor | None:
        """Return the editor for the rows that follow `statement`; None if there are none to change."""
        copy = _COPY.fullmatch(statement)
        edit = rows(copy[1]) if copy else None
        if copy is None or edit is None:
            return None
        return cls([name.decode("latin-1") for name in unquoted(copy[2])], edit)

    def feed(self, chunk: bytes) -> bytes:
        """Return the edited rows that `chunk` completes."""
        *lines, self._unfinished = (self._unfinished + chunk).split(b"\n")
        return b"".join(self._edited(line) + b"\n" for line in lines)

    def _edited(self, line: bytes) -> bytes:
        if line + b"\n" == END_OF_ROWS:
            return line
        values = line.split(b"\t")
        if len(values) != len(self._columns):
            raise Unproven("a row of the dump does not fit the columns of its table", code="proof.section")
        row = dict(zip(self._columns, values, strict=True))
        self._edit(row)
        return b"\t".join(row.values())


def unquoted(names: bytes) -> tuple[bytes, ...]:
    """Return the identifiers in a qualified name or a list, without their quotes."""
    identifiers = _NAME.findall(names)
    if b'"' not in names:
        return tuple(identifiers)
    return tuple(name[1:-1].replace(b'""', b'"') if name.startswith(b'"') else name for name in identifiers)


def masked(statement: bytes) -> bytes:
    """Replace each byte of a statement's strings and quoted names by an underscore.

    Keywords can then be searched for safely, and keep their positions.
    """
    return _QUOTED.sub(lambda quoted: b"_" * len(quoted[0]), statement)


def is_unfinished(statement: bytes) -> bool:
    """Return whether `statement` is unfinished although it ends with a semicolon.

    That happens within the actions of a rule, and within the BEGIN ATOMIC body of a function.
    """
    bare = masked(statement)
    has_open_bracket = bare.count(b"(") > bare.count(b")")
    has_open_body = b"BEGIN ATOMIC" in bare and not bare.endswith(b"\nEND;\n")
    return has_open_bracket or has_open_body


def calls_function(sql: bytes) -> bool:
    """Return whether `sql` calls a function or operator that is not built in.

    pg_dump writes only these with their schema.
    """
    return bool(CALL.search(masked(sql)))


def _open_quote_after(line: bytes, quote: bytes) -> bytes:
    """Return the quote or dollar tag that is open after `line`, given the `quote` that was open before it.

    An empty value means that no quote is open.
    """
    position = 0
    while True:
        if not quote:
            opening = _QUOTE.search(line, position)
            if opening is None:
                return b""
            quote = opening[0]
            position = opening.end()
        closing = line.find(quote, position)
        if closing < 0:
            return quote
        position = closing + len(quote)
        quote = b""
