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


def _quoted(quote: bytes, *, escapes: bool = False, wide: bytes = b"") -> bytes:
    """The pattern for what stands in these quotes. `wide` matches a character of several bytes."""
    plain = b"[^%b%b%b]++" % (quote, rb"\\" * escapes, rb"\x80-\xff" * bool(wide))
    inner = [plain, quote * 2, *[rb"\\[\s\S]"] * escapes, *[wide, rb"[\x80-\xff]"] * bool(wide)]
    # an atomic group, because Python before 3.11.5 loses its place after a possessive repeat of a group
    return b"(?:%b(?>(?:%b)*)%b)" % (quote, b"|".join(inner), quote)


#: Patterns for what a server prints: a name in backticks, the same for `str`, a string, and any name.
NAME = _quoted(b"`")
NAME_STR = NAME.decode()
TEXT = _quoted(b"'", escapes=True)
ANY_NAME = rb"(?:%b|%b|[\w$\x80-\xff]++)" % (NAME, _quoted(b'"'))
#: MariaDB's dump program starts its output with this command of the client
SANDBOX = re.compile(rb"/\*M?!999999\\- enable the sandbox mode \*/ *\n")
ROWS_END = b";\n"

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
_BLOCK, _LINE = rb"/\*(?!M?!).*?\*/", rb"(?:--(?=\s)|#)"
_SKIPPED = re.compile(rb"\s|--|#|/\*")
_MIB = 1024 * 1024
#: of a statement that holds no rows
_LONGEST = 64 * _MIB


class Dialect(NamedTuple):
    """What character_set_client and sql_mode say of where a quote ends."""

    charset: str = ""
    escapes: bool = True
    ansi: bool = False


class Kind(Enum):
    """What a unit is. All but `INSERT`, `ROWS` and `UNFINISHED` end with a line break."""

    #: adjacent lines of comment with the empty line before them, or only that
    COMMENT = auto()
    #: a line for the client: DELIMITER, or the sandbox command
    COMMAND = auto()
    #: a whole statement with its delimiter
    STATEMENT = auto()
    #: INSERT or REPLACE, up to and with VALUES
    INSERT = auto()
    #: as much of its rest as has come; only the last piece ends with `ROWS_END`
    ROWS = auto()
    #: the rest of a text that ends within a unit; may be empty
    UNFINISHED = auto()


class Unit(NamedTuple):
    """A piece of a dump. Joined, the `data` of all units is the dump."""

    kind: Kind
    data: bytes
    dialect: Dialect = Dialect()


def _wide(dialect: Dialect) -> bytes:
    return _FIRST_BYTES[dialect.charset] + rb"[\x40-\xfe]" if dialect.charset in _FIRST_BYTES else b""


def _quotes(dialect: Dialect) -> bytes:
    wide = _wide(dialect)
    # a server prints the names that it has parsed in UTF-8, whatever the program was written in
    name = _quoted(b"`", wide=_UTF8 + b"|" + wide) if wide else NAME
    double = _quoted(b'"', escapes=dialect.escapes and not dialect.ansi, wide=wide)
    return b"|".join([name, _quoted(b"'", escapes=dialect.escapes, wide=wide), double])


@cache
def _statement(dialect: Dialect, delimiter: bytes) -> re.Pattern[bytes]:
    end, wide = delimiter + b"\n", _wide(dialect)
    # older dump programs end a program in its last line, even if that is a comment
    closed = rb"|(?=%b(?:DELIMITER ;\n|/\*!50003 SET time_zone ))" % end if len(delimiter) > 1 else b""
    comment = rb"%b[^\n]*?(?:\n%b)" % (_LINE, closed)
    sign = rb"(?!%b);|(?!--\s)-|/(?!\*(?!M?!))|[\x80-\xff]" % end
    parts = [rb"[^'\"`;#/\x80-\xff-]++", _quotes(dialect), _BLOCK, comment, *[wide] * bool(wide), sign]
    return re.compile(b"(?>(?:%b)*)%b" % (b"|".join(parts), end), re.DOTALL)


@cache
def _token(dialect: Dialect) -> re.Pattern[bytes]:
    word = rb"(?:%b|[\w$\x80-\xff])+" % wide if (wide := _wide(dialect)) else rb"[\w$\x80-\xff]+"
    parts = [_BLOCK, _LINE + rb"[^\n]*", _quotes(dialect), rb"@[\w.$]*", word, rb"\s+|."]
    return re.compile(b"|".join(parts), re.DOTALL)


class Scanner:
    """Is shown a dump chunk by chunk. Except for `Kind.ROWS`, its units do not depend on where chunks end."""

    def __init__(self) -> None:
        self._held = bytearray()
        #: a long statement is tried again at this length, and not with each chunk
        self._retry = 0
        self._dialect, self._delimiter = Dialect(), b";"
        self._in_rows = False

    def feed(self, chunk: bytes | memoryview) -> list[Unit]:
        """The units that are complete now. Raises Unproven if a statement does not end."""
        if self._held:
            self._held += chunk
            if len(self._held) < self._retry:
                return []
        units = self._units(bytes(self._held or chunk), last=False)
        if len(self._held) > _LONGEST:
            raise Unproven(f"a statement of the dump does not end within {_LONGEST // _MIB} MiB")
        self._retry = min(2 * len(self._held), _LONGEST) if len(self._held) > _MIB else 0
        return units

    def end(self) -> list[Unit]:
        """The last units."""
        units = self._units(bytes(self._held), last=True)
        if self._held or self._in_rows:
            units.append(Unit(Kind.UNFINISHED, bytes(self._held), self._dialect))
        return units

    def _units(self, data: bytes, *, last: bool) -> list[Unit]:
        units, at = [], 0
        while at < len(data):
            dialect = self._dialect
            kind, end = self._rows(data, at) if self._in_rows else self._next(data, at, last=last)
            if end == at:
                break
            units.append(Unit(kind, data[at:end], dialect))
            at = end
        self._held = bytearray(data[at:])
        return units

    def _rows(self, data: bytes, at: int) -> tuple[Kind, int]:
        # one byte is found much faster than two
        sign = data.find(b";", at)
        end = data.find(ROWS_END, sign) if sign >= 0 else -1
        self._in_rows = end < 0
        return Kind.ROWS, len(data) - data.endswith(b";") if end < 0 else end + len(ROWS_END)

    def _next(self, data: bytes, at: int, *, last: bool) -> tuple[Kind, int]:
        """The kind and the end of the unit at `at`; `at` itself if it is not complete."""
        if found := _INSERT.match(data, at):
            self._in_rows = True
            return Kind.INSERT, found.end()
        if data.startswith((b"\n", b"--"), at) and (found := _COMMENT.match(data, at)):
            goes_on = not last and b"--".startswith(data[found.end() : found.end() + 2])
            return Kind.COMMENT, at if goes_on else found.end()
        if found := _DELIMITER.match(data, at):
            self._delimiter = found[1]
            return Kind.COMMAND, found.end()
        if found := SANDBOX.match(data, at):
            return Kind.COMMAND, found.end()
        found = _statement(self._dialect, self._delimiter).match(data, at)
        if found and (setting := _DIALECT.match(data, at)):
            charset, mode = setting.groups()
            self._dialect = (
                self._dialect._replace(charset=charset.decode())
                if charset
                else self._dialect._replace(escapes=b"NO_BACKSLASH" not in mode, ansi=b"ANSI" in mode)
            )
        return Kind.STATEMENT, found.end() if found else at


def scan(chunks: Chunks) -> Iterator[Unit]:
    """The units of a whole dump, or of one of its sections."""
    scanner = Scanner()
    for chunk in chunks:
        yield from scanner.feed(chunk)
    yield from scanner.end()


def edited(chunks: Chunks, change: Callable[[Unit], bytes]) -> Iterator[bytes]:
    """The dump with what `change` returns in place of each unit, in no more pieces than it came in."""
    scanner = Scanner()
    for chunk in chunks:
        if data := b"".join(map(change, scanner.feed(chunk))):
            yield data
    if data := b"".join(map(change, scanner.end())):
        yield data


def tokens(text: bytes, dialect: Dialect | None = None) -> list[bytes]:
    """Words, names, strings, comments, spaces and single signs. Joined, they are `text`."""
    return _token(dialect or Dialect()).findall(text)


def is_code(token: bytes) -> bool:
    """Whether it is neither space nor comment."""
    return bool(token) and not _SKIPPED.match(token)


def unquoted(name: bytes | str, codec: str = "utf-8") -> str:
    """What a name stands for, with quotes or without."""
    text = name if isinstance(name, str) else name.decode(codec, "replace")
    return text[1:-1].replace(text[0] * 2, text[0]) if text.startswith(("`", '"')) else text


def heading(unit: Unit) -> tuple[str, str] | None:
    """The words and the name in a heading of the dump program: ``Dumping data for table``, ``orders``."""
    found = _HEADING.match(unit.data) if unit.kind is Kind.COMMENT else None
    if found is None:
        return None
    name = unquoted(found[2]) if found[2] else found[3].decode(errors="replace")
    # a line break in the name continues the comment
    return found[1].decode(), name.replace("\n-- ", "\n")


def created(unit: Unit) -> tuple[str, str] | None:
    """``TABLE`` or ``SEQUENCE`` and its name, if the unit creates one."""
    found = _CREATE.match(unit.data) if unit.kind is Kind.STATEMENT else None
    return (found[1].decode(), unquoted(found[2])) if found else None


def inserted(unit: Unit) -> tuple[str, list[str]]:
    """The table of a `Kind.INSERT`, and the columns if it lists them."""
    ((table, columns),) = _INSERT.findall(unit.data)
    return unquoted(table), [unquoted(name) for name in re.findall(ANY_NAME, columns)]


def clauses(create: bytes) -> tuple[bytes, list[bytes], bytes]:
    """CREATE TABLE as a server prints it: up to its bracket, its columns, keys and checks, and the rest."""
    head = _OPENING.match(create)
    at, found = head.end() if head else len(create), []
    while clause := _CLAUSE.match(create, at):
        found.append(clause[1])
        at = clause.end()
    return head[0] if head else create, found, create[at:]


def with_clauses(create: bytes, others: Iterable[bytes]) -> bytes:
    """CREATE TABLE with these columns, keys and checks in place of its own."""
    head, _, rest = clauses(create)
    return head + b",".join(b"\n  " + clause for clause in others) + rest
