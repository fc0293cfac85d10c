"""Reads the SQL of a dump: a stream as units, and a statement as tokens. Pure.

Quotes, comments and delimiters are followed as the client does, so nothing in a name, a string or the body of
a program is taken for a line of the dump. Rows are only searched for their end, because the dump program
escapes line breaks inside values.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from enum import Enum, auto
from functools import cache
from typing import NamedTuple

from hasteward import Unproven

Chunks = Iterable[bytes | memoryview]


def _quoted_pattern(quote: bytes, *, escapes: bool = False, wide: bytes = b"") -> bytes:
    """Return a pattern for text between two `quote` characters, in which a doubled quote stands for one.

    With `escapes`, a backslash escapes the next byte. `wide` is the pattern of a multi-byte character whose
    later bytes must not be taken for a quote or a backslash.
    """
    special_bytes = quote
    alternatives = [quote + quote]
    if escapes:
        special_bytes += rb"\\"
        alternatives.append(rb"\\[\s\S]")
    if wide:
        special_bytes += rb"\x80-\xff"
        alternatives += [wide, rb"[\x80-\xff]"]
    plain = b"[^%b]++" % special_bytes
    return b"(?:%b(?:%b)*+%b)" % (quote, b"|".join([plain, *alternatives]), quote)


#: Patterns for what a server prints: a name in backticks, the same for `str`, a string, and any name.
NAME = _quoted_pattern(b"`")
NAME_STR = NAME.decode()
TEXT = _quoted_pattern(b"'", escapes=True)
ANY_NAME = rb"(?:%b|%b|[\w$\x80-\xff]++)" % (NAME, _quoted_pattern(b'"'))
#: MariaDB's dump program starts its output with this command of the client
SANDBOX = re.compile(rb"/\*M?!999999\\- enable the sandbox mode \*/ *\n")
ROWS_END = b";\n"
#: Begins the comment in which hasteward dumps a view that no server would create.
INVALID_VIEW_COMMENT = "-- refers to what is not there: "

_COMMENT = re.compile(rb"\n?(?:--[^\n]*\n)*")
_HEADING = re.compile(rb"\n?--\n-- ([A-Za-z :]+?) (?:(%b)|'(.*)')\n--\n" % ANY_NAME, re.DOTALL)
_DELIMITER = re.compile(rb"DELIMITER (;+)\n")
_INSERT = re.compile(
    rb"(?:INSERT|REPLACE) [A-Z ]*?INTO (%b) +(?:\(((?:%b|[, ])*)\) )?VALUES" % (ANY_NAME, ANY_NAME)
)
_CREATE = re.compile(rb"CREATE (TABLE|SEQUENCE) (?:IF NOT EXISTS )?(%b)" % ANY_NAME)
_OPENING = re.compile(_CREATE.pattern + rb" \(")
_CLAUSE = re.compile(rb"\n  ((?>(?:%b|%b|(?!,\n  )[^\n]|\n(?=  ))*)),?" % (ANY_NAME, TEXT))
_DIALECT = re.compile(
    rb"(?:/\*!\d+ )?SET (?:(?:character_set_client +=|NAMES) (@?\w+)|sql_mode += ('[\w,]*'|@\w+))"
)
#: first bytes of characters whose second byte may be that of a backslash or a backtick
_FIRST_BYTES = {
    **dict.fromkeys(("sjis", "cp932"), rb"[\x81-\x9f\xe0-\xfc]"),
    **dict.fromkeys(("big5", "gbk", "gb18030"), rb"[\x81-\xfe]"),
}
_UTF8 = rb"[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}"
_BLOCK_COMMENT = rb"/\*(?!M?!).*?\*/"
_LINE_COMMENT_START = rb"(?:--(?=\s)|#)"
_SKIPPED = re.compile(rb"\s|--|#|/\*")
_MIB = 1024 * 1024
#: The size limit of a statement that holds no rows.
_LONGEST = 64 * _MIB


class Dialect(NamedTuple):
    """The parts of character_set_client and sql_mode that decide where a quoted text ends."""

    charset: str = ""
    escapes: bool = True
    ansi: bool = False


class UnitKind(Enum):
    """The kind of a unit. All except `INSERT`, `ROWS` and `UNFINISHED` end with a line break."""

    #: adjacent comment lines with the empty line before them, or only an empty line
    COMMENT = auto()
    #: a line for the client: DELIMITER, or the sandbox command
    COMMAND = auto()
    #: a whole statement with its delimiter
    STATEMENT = auto()
    #: INSERT or REPLACE, up to and including VALUES
    INSERT = auto()
    #: as much of the text after VALUES as has arrived; only the last piece ends with `ROWS_END`
    ROWS = auto()
    #: the rest of a text that ends within a unit; may be empty
    UNFINISHED = auto()


class Unit(NamedTuple):
    """A piece of a dump. Joined, the `data` of all units is the dump."""

    kind: UnitKind
    data: bytes
    dialect: Dialect = Dialect()


class CreatedTable(NamedTuple):
    """The object that a statement creates. `kind` is ``TABLE`` or ``SEQUENCE``."""

    kind: str
    name: str


class TableClauses(NamedTuple):
    """The three parts of a CREATE TABLE statement."""

    #: The text up to and including the opening bracket.
    head: bytes
    #: The columns, keys and checks, without indentation and separating commas.
    body: list[bytes]
    #: The rest, from the line break before the closing bracket.
    options: bytes


def _multibyte_pattern(dialect: Dialect) -> bytes:
    """Return a pattern for two-byte characters whose second byte may look like a backslash or a backtick.

    The pattern is empty if the dialect's character set has no such characters.
    """
    if dialect.charset not in _FIRST_BYTES:
        return b""
    return _FIRST_BYTES[dialect.charset] + rb"[\x40-\xfe]"


def _any_quoted_pattern(dialect: Dialect) -> bytes:
    """Return a pattern for anything in backticks, single quotes or double quotes in this dialect."""
    wide = _multibyte_pattern(dialect)
    # a server prints the names that it has parsed in UTF-8, whatever the program was written in
    name = _quoted_pattern(b"`", wide=_UTF8 + b"|" + wide) if wide else NAME
    double = _quoted_pattern(b'"', escapes=dialect.escapes and not dialect.ansi, wide=wide)
    return b"|".join([name, _quoted_pattern(b"'", escapes=dialect.escapes, wide=wide), double])


@cache
def _statement_pattern(dialect: Dialect, delimiter: bytes) -> re.Pattern[bytes]:
    """Return a pattern for one statement, up to a line-ending `delimiter` outside quotes and comments."""
    end = delimiter + b"\n"
    comment_end = rb"\n"
    if len(delimiter) > 1:
        # Older dump programs put the delimiter in the last line of a program, even if that is a comment.
        comment_end += rb"|(?=%b(?:DELIMITER ;\n|/\*!50003 SET time_zone ))" % end
    line_comment = rb"%b[^\n]*?(?:%b)" % (_LINE_COMMENT_START, comment_end)
    plain_text = rb"[^'\"`;#/\x80-\xff-]++"
    alternatives = [plain_text, _any_quoted_pattern(dialect), _BLOCK_COMMENT, line_comment]
    if wide := _multibyte_pattern(dialect):
        alternatives.append(wide)
    # A special byte that here neither ends the statement nor begins a comment.
    alternatives.append(rb"(?!%b);|(?!--\s)-|/(?!\*(?!M?!))|[\x80-\xff]" % end)
    return re.compile(b"(?>(?:%b)*)%b" % (b"|".join(alternatives), end), re.DOTALL)


@cache
def _token_pattern(dialect: Dialect) -> re.Pattern[bytes]:
    """Return a pattern for one token: a comment, quoted text, variable, word, whitespace or other byte."""
    wide = _multibyte_pattern(dialect)
    word = rb"(?:%b|[\w$\x80-\xff])+" % wide if wide else rb"[\w$\x80-\xff]+"
    parts = [
        _BLOCK_COMMENT,
        _LINE_COMMENT_START + rb"[^\n]*",
        _any_quoted_pattern(dialect),
        rb"@[\w.$]*",
        word,
        rb"\s+|.",
    ]
    return re.compile(b"|".join(parts), re.DOTALL)


class Scanner:
    """Splits a dump into units, chunk by chunk. Only units of rows depend on where the chunks end."""

    def __init__(self) -> None:
        self._buffer = bytearray()
        #: A long incomplete statement is scanned again only at this buffer length, not with every chunk.
        self._rescan_length = 0
        self._dialect = Dialect()
        self._delimiter = b";"
        self._in_rows = False

    def feed(self, chunk: bytes | memoryview) -> list[Unit]:
        """Add a chunk, and return the units that are complete now. Raise Unproven if one grows too long."""
        if self._buffer:
            self._buffer += chunk
            if len(self._buffer) < self._rescan_length:
                return []
        units = self._split(bytes(self._buffer or chunk), last=False)
        if len(self._buffer) > _LONGEST:
            raise Unproven(f"a statement of the dump does not end within {_LONGEST // _MIB} MiB")
        # Scanning a long unfinished statement with every chunk would be slow, so wait until it has doubled.
        self._rescan_length = min(2 * len(self._buffer), _LONGEST) if len(self._buffer) > _MIB else 0
        return units

    def end(self) -> list[Unit]:
        """Return the remaining units at the end of the input. The last is UNFINISHED if it was cut off."""
        units = self._split(bytes(self._buffer), last=True)
        if self._buffer or self._in_rows:
            units.append(Unit(UnitKind.UNFINISHED, bytes(self._buffer), self._dialect))
        return units

    def _split(self, data: bytes, *, last: bool) -> list[Unit]:
        """Return the complete units in `data`, and buffer the rest. `last` means that no input follows."""
        units = []
        start = 0
        while start < len(data):
            dialect = self._dialect
            kind, end = (
                self._scan_rows(data, start) if self._in_rows else self._scan_unit(data, start, last=last)
            )
            if end == start:
                break
            units.append(Unit(kind, data[start:end], dialect))
            start = end
        self._buffer = bytearray(data[start:])
        return units

    def _scan_rows(self, data: bytes, start: int) -> tuple[UnitKind, int]:
        """Return the kind ROWS and the offset at which the rows of the current INSERT end within `data`."""
        # One byte is found much faster than two.
        semicolon = data.find(b";", start)
        end = data.find(ROWS_END, semicolon) if semicolon >= 0 else -1
        self._in_rows = end < 0
        if end >= 0:
            return UnitKind.ROWS, end + len(ROWS_END)
        if data.endswith(b";"):  # The next chunk shows whether this semicolon ends the statement.
            return UnitKind.ROWS, len(data) - 1
        return UnitKind.ROWS, len(data)

    def _scan_unit(self, data: bytes, start: int, *, last: bool) -> tuple[UnitKind, int]:
        """Return the kind and the end of the unit at `start`. The end is `start` if the unit is incomplete.

        Changes of the delimiter and of the dialect are followed. `last` means that no input follows.
        """
        if insert := _INSERT.match(data, start):
            self._in_rows = True
            return UnitKind.INSERT, insert.end()
        comment = _COMMENT.match(data, start) if data.startswith((b"\n", b"--"), start) else None
        if comment:
            following = data[comment.end() : comment.end() + 2]
            may_continue = not last and following in {b"", b"-", b"--"}
            return UnitKind.COMMENT, start if may_continue else comment.end()
        if command := _DELIMITER.match(data, start):
            self._delimiter = command[1]
            return UnitKind.COMMAND, command.end()
        if command := SANDBOX.match(data, start):
            return UnitKind.COMMAND, command.end()
        statement = _statement_pattern(self._dialect, self._delimiter).match(data, start)
        if statement is None:
            return UnitKind.STATEMENT, start
        if setting := _DIALECT.match(data, start):
            self._change_dialect(setting)
        return UnitKind.STATEMENT, statement.end()

    def _change_dialect(self, setting: re.Match[bytes]) -> None:
        """Follow a SET of the character set or of sql_mode, which changes how later quotes are read."""
        charset, mode = setting.groups()
        if charset:
            self._dialect = self._dialect._replace(charset=charset.decode())
        else:
            self._dialect = self._dialect._replace(escapes=b"NO_BACKSLASH" not in mode, ansi=b"ANSI" in mode)


def scan(chunks: Chunks) -> Iterator[Unit]:
    """Yield the units (statements, comments and pieces of rows) of a dump or of one of its sections."""
    scanner = Scanner()
    for chunk in chunks:
        yield from scanner.feed(chunk)
    yield from scanner.end()


def edited(chunks: Chunks, change: Callable[[Unit], bytes]) -> Iterator[bytes]:
    """Yield the dump with each unit replaced by what `change` returns, joined into one piece per chunk."""
    scanner = Scanner()
    for chunk in chunks:
        if data := b"".join(map(change, scanner.feed(chunk))):
            yield data
    if data := b"".join(map(change, scanner.end())):
        yield data


def tokens(text: bytes, dialect: Dialect | None = None) -> list[bytes]:
    """Split SQL into words, names, strings, comments, whitespace and symbols. Joined, they give `text`."""
    return _token_pattern(dialect or Dialect()).findall(text)


def is_code(token: bytes) -> bool:
    """Return whether `token` is neither empty, nor whitespace, nor a comment."""
    return bool(token) and not _SKIPPED.match(token)


def unquoted(name: bytes | str, codec: str = "utf-8") -> str:
    """Return an identifier as text, without the backticks or double quotes that it may have."""
    text = name if isinstance(name, str) else name.decode(codec, "replace")
    if not text.startswith(("`", '"')):
        return text
    quote = text[0]
    return text[1:-1].replace(quote + quote, quote)


def heading(unit: Unit) -> tuple[str, str] | None:
    """Return the words and the name in a heading of the dump program, or None if `unit` is no heading.

    The comment "-- Dumping data for table `orders`" gives ``("Dumping data for table", "orders")``.
    """
    match = _HEADING.match(unit.data) if unit.kind is UnitKind.COMMENT else None
    if match is None:
        return None
    words, identifier, string = match.groups()
    name = unquoted(identifier) if identifier else string.decode(errors="replace")
    # After a line break in the name, the dump program continues the comment.
    return words.decode(), name.replace("\n-- ", "\n")


def created_table(unit: Unit) -> CreatedTable | None:
    """Return the table or sequence that `unit` creates, or None if it creates neither."""
    match = _CREATE.match(unit.data) if unit.kind is UnitKind.STATEMENT else None
    if match is None:
        return None
    return CreatedTable(kind=match[1].decode(), name=unquoted(match[2]))


def insert_target(unit: Unit) -> tuple[str, list[str]]:
    """Return the table that an INSERT unit writes to, and the columns that it lists, if any."""
    ((table, columns),) = _INSERT.findall(unit.data)
    return unquoted(table), [unquoted(name) for name in re.findall(ANY_NAME, columns)]


def clauses(create: bytes) -> TableClauses:
    """Split a CREATE TABLE as a server prints it, with each column, key and check on an indented line.

    Any other statement is returned whole as the head.
    """
    head = _OPENING.match(create)
    if head is None:
        return TableClauses(head=create, body=[], options=b"")
    body = []
    offset = head.end()
    while clause := _CLAUSE.match(create, offset):
        body.append(clause[1])
        offset = clause.end()
    return TableClauses(head=head[0], body=body, options=create[offset:])


def with_clauses(create: bytes, others: Iterable[bytes]) -> bytes:
    """Return the CREATE TABLE statement with its columns, keys and checks replaced by `others`."""
    head, _, rest = clauses(create)
    return head + b",".join(b"\n  " + clause for clause in others) + rest
