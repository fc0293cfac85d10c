"""Replaces the long literals in the rows of INSERT statements by stand-ins in quotes. Pure."""

from __future__ import annotations

import re

from hasteward_sql.long_values import MARK, SURELY_SHORT, Spelling, ValueAbridger, ValueKeeper
from hasteward_sql.mysql.facts.escapes import from_hexadecimal, plain_quotes, respelled

_NO_DIGIT = re.compile(rb"[^0-9A-Fa-f]")


def _in_pairs(digits: bytes) -> int:
    return len(digits) - len(digits) % 2


def _from_digits(digits: bytes) -> bytes:
    # The last digit of a damaged literal may lack its partner.
    end = _in_pairs(digits)
    return from_hexadecimal(digits[:end]) + digits[end:]


_STRING = Spelling(respelled)
_HEXADECIMAL = Spelling(_from_digits, cut=_in_pairs)


class LiteralAbridger:
    """Passes on the text after VALUES, which arrives in chunks, with `plain_quotes` applied.

    The text is read in steps that are too short for a long literal. So only the literal that is unfinished at
    the end of a step needs a closer look.
    """

    def __init__(self, keeper: ValueKeeper | None = None) -> None:
        """The `keeper` gets the long values in their one spelling."""
        #: the kind of the unfinished literal, if there is one
        self._open: Spelling | None = None
        self._value = ValueAbridger(lambda _beginning: self._open or _STRING, keeper)
        self._last_byte = b""

    def feed(self, chunk: bytes) -> bytes:
        """Return the text up to the end of `chunk`, except for an unfinished literal."""
        steps = (chunk[start : start + SURELY_SHORT] for start in range(0, len(chunk), SURELY_SHORT))
        return b"".join(map(self._read_step, steps))

    def _read_step(self, step: bytes) -> bytes:
        text = plain_quotes(self._last_byte + step)
        # The next byte decides whether these begin an escaped quote, or a hexadecimal literal.
        self._last_byte = text[-1:] if text.endswith((b"\\", b"0")) else b""
        text = text.removesuffix(self._last_byte)
        if self._open is None:
            return self._until_unfinished(text)
        end = text.find(b"'") if self._open is _STRING else _end_of_digits(text, 0)
        if end < 0:
            self._value.add(text)
            return b""
        self._value.add(text[:end])
        value = self._value.end()
        rest = text[end + 1 :] if self._open is _STRING else text[end:]
        is_quoted = self._open is _STRING or value.startswith(MARK)
        literal = b"'%b'" % value if is_quoted else b"0x" + value
        self._open = None
        return literal + self._until_unfinished(rest)

    def _until_unfinished(self, text: bytes) -> bytes:
        """Return `text`, which begins outside of literals, without the literal within which it ends."""
        last_quote = text.rfind(b"'")
        if last_quote >= 0 and text.count(b"'") % 2:
            self._open = _STRING
            self._value.add(text[last_quote + 1 :])
            return text[:last_quote]
        last_x = text.rfind(b"x", last_quote + 1)
        if last_x > 0 and text.startswith(b"0x", last_x - 1) and _end_of_digits(text, last_x + 1) < 0:
            self._open = _HEXADECIMAL
            self._value.add(text[last_x + 1 :])
            return text[: last_x - 1]
        return text


def _end_of_digits(text: bytes, start: int) -> int:
    """Return where the hexadecimal digits from `start` on end, or -1 if they last to the end of `text`."""
    other = _NO_DIGIT.search(text, start)
    return other.start() if other else -1
