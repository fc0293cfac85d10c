"""Names in a database with the encoding SQL_ASCII, which can hold any bytes.

Our sessions use UTF-8, and the server refuses to send or accept such a name there. So in these databases they
switch to SQL_ASCII, and bytes that are not UTF-8 are kept as surrogates, as Python does for file names.
"""

from __future__ import annotations

import codecs
import json
from typing import Final

#: a line for psql; it changes nothing in a database of another encoding
ANY_BYTES: Final = (
    "SELECT 'SET client_encoding = SQL_ASCII' WHERE pg_catalog.getdatabaseencoding()"
    " OPERATOR(pg_catalog.=) 'SQL_ASCII' \\gexec\n"
)


def decoded(data: bytes) -> str:
    """Decode UTF-8, keeping invalid bytes as surrogates so that `encoded` can restore them."""
    return data.decode("utf-8", "surrogateescape")


def encoded(text: str) -> bytes:
    """Encode text for the server as UTF-8, restoring the invalid bytes that `decoded` has kept."""
    return text.encode("utf-8", "surrogateescape")


def codec_of(encoding: str) -> str:
    """Return Python's codec for a PostgreSQL encoding; UTF-8 if there is none, as for SQL_ASCII."""
    try:
        return codecs.lookup(encoding.replace("WIN", "cp").replace("KOI8", "koi8_")).name
    except LookupError:
        return "utf-8"


def set_encoding(text: str) -> str:
    """Return the ``SET client_encoding`` statement after which the server accepts `text`."""
    is_valid_utf8 = printable(text) == text
    encoding = "UTF8" if is_valid_utf8 else "SQL_ASCII"
    return f"SET client_encoding = '{encoding}';"


def printable[T](value: T) -> T:
    """Return text or JSON data with invalid UTF-8 replaced by U+FFFD, for messages and manifests."""
    document = encoded(json.dumps(value, ensure_ascii=False))
    replaced: T = json.loads(document.decode("utf-8", "replace"))
    return replaced
