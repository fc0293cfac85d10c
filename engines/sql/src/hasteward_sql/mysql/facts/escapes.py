r"""The one spelling of a dumped string or binary value. Pure.

It has no quotes, and only these escapes: ``\s`` for a backslash, ``\q`` for a quote, and ``\0``, ``\n``,
``\r``, ``\t`` and ``\Z`` as in SQL.
"""

from __future__ import annotations

import re

#: the backslash comes first, so that it is escaped first and unescaped last
_ESCAPES = (
    (b"\\", rb"\s"),
    (b"'", rb"\q"),
    (b"\0", rb"\0"),
    (b"\n", rb"\n"),
    (b"\r", rb"\r"),
    (b"\t", rb"\t"),
    (b"\x1a", rb"\Z"),
)
#: a dump program also escapes double quotes, and bytes that look like the beginning of a character
_NEEDLESS_ESCAPE = re.compile(rb'\\(?=["\x80-\xff])')


def plain_quotes(rows: bytes) -> bytes:
    r"""Rewrite escaped backslashes as ``\s`` and escaped quotes as ``\q``, so quotes only delimit strings."""
    if b"\\" not in rows:  # one byte is found much faster than two
        return rows
    return rows.replace(b"\\\\", b"\\s").replace(b"\\'", b"\\q")


def respelled(text: bytes) -> bytes:
    """Give the strings in a `text` that has passed through `plain_quotes` their one spelling."""
    if b"\\" in text:
        text = _NEEDLESS_ESCAPE.sub(b"", text)
    return text.replace(b"\t", rb"\t")


def from_hexadecimal(digits: bytes) -> bytes:
    """Decode a hexadecimal literal, so that it is spelled like the same value dumped as a string."""
    return escaped(bytes.fromhex(digits.decode()))


def escaped(content: bytes) -> bytes:
    """Return the one spelling of raw bytes."""
    for byte, escape in _ESCAPES:
        content = content.replace(byte, escape)
    return content


def unescaped(value: bytes) -> bytes:
    """Return the raw bytes of a value in its one spelling."""
    for byte, escape in reversed(_ESCAPES):
        value = value.replace(escape, byte)
    return value
