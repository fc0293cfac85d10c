r"""Turns the rows of INSERT statements into tab-separated lines, and their values back into literals. Pure.

In a line, a value is spelled as `escapes` says. A text that begins with ``\b`` is not in UTF-8, but in its
column's own character set.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Callable

from hasteward_sql.comparison.tables import NULL
from hasteward_sql.mysql.facts.escapes import escaped, from_hexadecimal, plain_quotes, respelled, unescaped
from hasteward_sql.mysql.facts.json_numbers import exact_expression

_SEPARATORS = bytes.maketrans(b",;", b"\t\n")
_HEXADECIMAL = re.compile(rb"\\x((?:[0-9A-Fa-f]{2})*)")
_NUMBER = re.compile(rb"-?\d+(?:\.\d+)?(?:e[-+]?\d+)?")
_NEEDS_CARE = re.compile(rb"[^ -&(-\[\]-~]")
#: characters that an editor or a terminal may change or act on, and bytes that are no UTF-8
_UNPRINTABLE = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\udc80-\udcff]")
#: Hexadecimal doubles the length of a value, which may then exceed max_allowed_packet.
_LONGEST_HEXADECIMAL = 64 * 1024

#: marks the bytes of a text that Unicode cannot hold
STORED_BYTES = rb"\b"
#: Precedes the number of an ENUM or SET value, which a server then takes for no member's name.
NUMBER_PREFIX = b"0000"
#: the invalid value of an ENUM that also has the member ''
INVALID_ENUM = NUMBER_PREFIX + b"0"
#: MySQL's dump program prints a negative zero so, but a server reads it as zero.
_NEGATIVE_ZERO = re.compile(rb"-(?<=[(,]-)0(?=[,)])")

#: writes a value of a line as SQL
WriteLiteral = Callable[[bytes], bytes]


def as_lines(rows: bytes) -> bytes:
    """Convert the rows of an INSERT, such as ``(1,'a'),(2,'b');``, to tab-separated lines without quotes.

    Each value gets one spelling, however it was dumped, so that lines can be compared. For speed, the text is
    rewritten as a whole and not value by value. Each row must end with its comma or semicolon.
    """
    pieces = respelled(plain_quotes(rows)).split(b"'")
    # The even pieces lie outside of the quotes. Joined, they can be rewritten all at once.
    syntax = b"'".join(pieces[::2])
    if b"-" in syntax:
        syntax = _NEGATIVE_ZERO.sub(b"-0e0", syntax)
    if b"_" in syntax:
        syntax = syntax.replace(b"_binary", b"")
    syntax = syntax.replace(b"),", b");").replace(b"NULL", NULL).translate(_SEPARATORS, b"() \n")
    has_hexadecimal = b"x" in syntax
    if has_hexadecimal:
        syntax = syntax.replace(b"0x", rb"\x")
    pieces[::2] = syntax.split(b"'")
    lines = b"".join(pieces)
    return _HEXADECIMAL.sub(lambda literal: from_hexadecimal(literal[1]), lines) if has_hexadecimal else lines


def number_literal(value: bytes) -> bytes:
    """Return the SQL literal for a value of a numeric column. Anything but a number or NULL is quoted."""
    return value if value.isdigit() or _NUMBER.fullmatch(value) else string_literal(value)


def string_literal(value: bytes) -> bytes:
    """Return the SQL literal, on one line, for an escaped text value from a tab-separated line.

    Text with unprintable characters is encoded, because an editor or a terminal might change them.
    """
    if not _NEEDS_CARE.search(value):
        return b"'%b'" % value
    if value == NULL:
        return b"NULL"
    if value.startswith(STORED_BYTES):
        return _encoded(unescaped(value.removeprefix(STORED_BYTES)))
    content = unescaped(value)
    text = readable_text(content)
    return b"CONVERT(%b USING utf8mb4)" % _encoded(content) if text is None else b"'%b'" % text


def json_literal(value: bytes) -> bytes:
    """Return the SQL for an escaped value of MySQL's type JSON: a string, unless that would lose digits."""
    exact = exact_expression(unescaped(value), lambda text: string_literal(escaped(text)))
    return exact or string_literal(value)


def binary_literal(value: bytes) -> bytes:
    """Return the SQL literal for an escaped binary value: a string if it is printable, else encoded."""
    if value == NULL:
        return b"NULL"
    content = unescaped(value)
    text = readable_binary(content)
    return _encoded(content) if text is None else b"_binary'%b'" % text


def text_sql(text: str) -> str:
    """Return a name or a message as a string literal."""
    return string_literal(escaped(text.encode())).decode()


def printable(text: str) -> str:
    """Return the text on one line, for a comment."""
    return _UNPRINTABLE.sub("?", text)


def readable_text(content: bytes) -> bytes | None:
    """Return `content` as it stands between the quotes of an SQL string; None if it is not printable.

    Quotes are doubled, so that the string ends in the same place even under NO_BACKSLASH_ESCAPES.
    """
    text = escaped(content).replace(rb"\q", b"''").replace(rb"\s", rb"\\")
    return None if _UNPRINTABLE.search(text.decode(errors="surrogateescape")) else text


def readable_binary(content: bytes) -> bytes | None:
    """Like `readable_text`, but a zero byte shows that a binary value is no text."""
    return None if b"\0" in content else readable_text(content)


def _encoded(content: bytes) -> bytes:
    """Return a hexadecimal literal; for a long value base64, which is less likely to exceed a packet."""
    if len(content) > _LONGEST_HEXADECIMAL:
        return b"FROM_BASE64('%b')" % base64.b64encode(content)
    return b"X'%b'" % content.hex().encode()
