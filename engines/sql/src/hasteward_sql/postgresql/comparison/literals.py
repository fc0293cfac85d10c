"""Writes the names and values of a script as string constants. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from hasteward_sql.comparison.tables import NULL
from hasteward_sql.long_values import MARK, ReadValue, has_stand_in
from hasteward_sql.postgresql.facts.encoding import codec_of, decoded
from hasteward_sql.postgresql.restore.rows.values import unescaped

_NOT_PLAIN = re.compile(r"[^ -\[\]-~]")
_ESCAPES = {"\\": r"\\", "\n": r"\n", "\r": r"\r", "\t": r"\t"}


class Literals:
    """Writes string constants for a database with the given encoding, each on one line and in valid UTF-8."""

    def __init__(self, encoding: str, read_value: ReadValue) -> None:
        """Choose how to write non-ASCII characters for a database with this PostgreSQL `encoding`."""
        self._codec = codec_of(encoding)
        self._read_value = read_value
        # Python and PostgreSQL map some characters of these encodings differently, so bytes are written.
        self._needs_bytes = encoding.startswith(("EUC_", "MULE_"))

    def text(self, text: str) -> str:
        """Return `text` as a string constant, in the form E'...' if it needs escapes."""
        quoted = text.replace("'", "''")
        if quoted.isprintable() and "\\" not in quoted and not self._needs_bytes:
            return f"'{quoted}'"
        return f"E'{_NOT_PLAIN.sub(self._escape, quoted)}'"

    def array(self, texts: Iterable[str]) -> str:
        """Return an array of string constants."""
        return f"ARRAY[{', '.join(map(self.text, texts))}]::text[]"

    def values(self, values: Sequence[bytes]) -> Iterator[str]:
        """Yield values in COPY's text format as constants with commas between them, in pieces."""
        if not has_stand_in(values):
            yield ", ".join(map(self._value, values))
            return
        for position, value in enumerate(values):
            if position:
                yield ", "
            if value.startswith(MARK):
                yield from self._long_value(value)
            else:
                yield self._value(value)

    def _value(self, value: bytes) -> str:
        if value == NULL:
            return "NULL"
        return self.text(decoded(unescaped(value)))

    def _long_value(self, stand_in: bytes) -> Iterator[str]:
        """Yield one constant in the form E'...'. A piece that needs no escapes means the same there."""
        yield "E'"
        for piece in self._read_value(stand_in):
            constant = self.text(decoded(unescaped(piece)))
            yield constant.removeprefix("E")[1:-1]
        yield "'"

    def _escape(self, match: re.Match[str]) -> str:
        """Return a character as it is written in E'...'. Byte escapes use the database's encoding."""
        character = match[0]
        if character in _ESCAPES:
            return _ESCAPES[character]
        if character.isprintable() and not self._needs_bytes:
            return character
        try:
            stored = character.encode(self._codec, "surrogateescape")
        except UnicodeEncodeError:
            # The snapshot had another encoding. The server will say that it lacks this character.
            return f"\\U{ord(character):08x}"
        return "".join(f"\\x{byte:02x}" for byte in stored)
