"""Names in a database with the encoding SQL_ASCII, which can hold any bytes.

Our sessions use UTF-8, and the server refuses to send or accept such a name there. So in these databases they
switch to SQL_ASCII, and bytes that are not UTF-8 are kept as surrogates, as Python does for file names.
"""

from __future__ import annotations

import codecs
import json
from typing import Final, TypeVar

T = TypeVar("T")

#: a line for psql; it changes nothing in a database of another encoding
ANY_BYTES: Final = (
    "SELECT 'SET client_encoding = SQL_ASCII' WHERE pg_catalog.getdatabaseencoding()"
    " OPERATOR(pg_catalog.=) 'SQL_ASCII' \\gexec\n"
)


def decoded(data: bytes) -> str:
    """Text from which `encoded` makes the same bytes again."""
    return data.decode("utf-8", "surrogateescape")


def encoded(text: str) -> bytes:
    """The bytes for the server."""
    return text.encode("utf-8", "surrogateescape")


def codec_of(encoding: str) -> str:
    """Python's codec for the encoding of a database; UTF-8 if it has none, as for SQL_ASCII."""
    try:
        return codecs.lookup(encoding.replace("WIN", "cp").replace("KOI8", "koi8_")).name
    except LookupError:
        return "utf-8"


def set_encoding(text: str) -> str:
    """The statement after which the server accepts `text`."""
    return f"SET client_encoding = '{'UTF8' if printable(text) == text else 'SQL_ASCII'}';"


def printable(value: T) -> T:
    """Text or JSON data for messages and manifests: bytes that are not UTF-8 become U+FFFD."""
    replaced: T = json.loads(encoded(json.dumps(value, ensure_ascii=False)).decode("utf-8", "replace"))
    return replaced
