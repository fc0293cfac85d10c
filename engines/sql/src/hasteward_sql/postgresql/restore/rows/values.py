"""Gives a value in the text format of COPY one spelling, whatever the settings of its dump were. Pure.

pg_dump itself pins the styles of dates and intervals and the digits of floats. That leaves the encoding,
the time zone and ``bytea_output``.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import lru_cache, partial

from hasteward_sql.long_values import Spelling, whole_length
from hasteward_sql.postgresql.facts.encoding import codec_of, decoded, encoded

Respell = Callable[[bytes], bytes]

_ESCAPE = re.compile(rb"\\(.)")
_CONTROLS = {b"b": b"\b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t", b"v": b"\v"}
_MODIFIER = re.compile(r"\(([^()]*)\)")
_ZONED_TYPES = frozenset({"timestamp with time zone", "tstzrange", "tstzmultirange"})
_OTHER_ZONE = re.compile(rb":\d\d(?:\.\d++)?+(?:-\d|\+(?!00[^:]))")
_TIMESTAMP = re.compile(
    rb"(?P<year>\d{4,})(?P<rest>-\d\d-\d\d \d\d:\d\d:\d\d)(?P<fraction>\.\d+|)"
    rb"(?P<sign>[+-])(?P<hours>\d\d)(?::(?P<minutes>\d\d))?(?::(?P<seconds>\d\d))?(?P<era> BC)?"
)
#: Many tables share few types, so answers about them are cached.
_KNOWN_TYPES = 4096
#: the calendar repeats after so many years
_CYCLE = 400
_ARRAY_ELEMENT = re.compile(rb'"((?:[^"\\]|\\.)*)"|[^{},]+')
_HEX_OPENING = rb"\\x"
#: an element in the hex format; in the escape format, a digit or a backslash follows these backslashes
_HEX_ELEMENT = rb'"\\\\x'
_WHOLE_BYTES = re.compile(rb"(?:[^\\]++|\\\\\\\\|\\\\[0-7]{3})*+")
#: Python would turn this character of EUC_JP into the tilde of ASCII
_EUC_TILDE = b"\x8f\xa2\xb7"
#: within a family, a value is spelled the same in every type
_FAMILIES = (
    frozenset({"smallint", "integer", "bigint"}),
    frozenset({"text", "character varying", "citext"}),
)


@dataclass(frozen=True, slots=True)
class Respelling:
    """How to give the values of the column at `position` one spelling.

    A block of rows needs `respell` only if the pattern `sign` occurs in it. The block is searched with a line
    break before its first row.
    """

    position: int
    sign: re.Pattern[bytes]
    respell: Respell


def in_utf8(text: bytes, encoding: str) -> bytes:
    """Convert text from the encoding of a database. Bytes that have no character in Unicode are kept."""
    if encoding == "UTF8" or text.isascii():
        return text
    if encoding == "EUC_JP" and _EUC_TILDE in text:  # kept, because Python would turn it into ASCII's tilde
        return _EUC_TILDE.join(in_utf8(part, encoding) for part in text.split(_EUC_TILDE))
    return encoded(text.decode(codec_of(encoding), "surrogateescape"))


def unescaped(value: bytes) -> bytes:
    """Return a value without the backslash escapes of COPY's text format."""
    if b"\\" not in value:
        return value
    return _ESCAPE.sub(lambda escape: _CONTROLS.get(escape[1], escape[1]), value)


@lru_cache(_KNOWN_TYPES)
def respelling(position: int, column_type: str) -> Respelling | None:
    """Return how to normalise the column at `position`, or None if its type has only one spelling.

    Server settings decide how a dump spells timestamps and bytea, so these are brought into UTC and hex. The
    pattern in the result finds values that may be spelled otherwise.
    """
    name = _type_name(column_type)
    earlier_columns = rb"\n(?:[^\t\n]*+\t){%d}" % position
    if name.removesuffix("[]") in _ZONED_TYPES:
        return Respelling(position, _OTHER_ZONE, _in_utc)
    if name == "bytea":
        return Respelling(position, re.compile(earlier_columns + rb"(?!\\N|\\\\x|\Z)"), _bytea_in_hex)
    if name == "bytea[]":
        return Respelling(position, re.compile(earlier_columns + rb"[{\[]"), _bytea_array_in_hex)
    return None


def long_spelling(column_type: str, encoding: str, beginning: bytes) -> Spelling:
    """Return what does to a long value in pieces what `in_utf8` and `respelling` do to a short value.

    An array that needs respelling is read whole.
    """
    name = _type_name(column_type)
    if name == "bytea" and not beginning.startswith(_HEX_OPENING):
        return Spelling(_bytea_digits, cut=_whole_bytes_length, opening=_HEX_OPENING)
    is_hex = name == "bytea" or (name == "bytea[]" and _HEX_ELEMENT in beginning)
    rule = None if is_hex else respelling(0, column_type)
    if rule:
        return Spelling(rule.respell, cut=lambda _text: 0)
    return Spelling(partial(in_utf8, encoding=encoding), cut=partial(whole_length, codec=codec_of(encoding)))


def fold_of(column_type: str, *, ignores_case: bool) -> Respell | None:
    """Return a function that maps values which the server treats as equal to the same bytes.

    Examples are 1.0 and 1.00. None means that the type needs no such function. `ignores_case` describes the
    column's collation.
    """
    name = _type_name(column_type)
    if ignores_case or name == "citext":
        return _in_lower_case
    if name == "numeric":
        return _without_trailing_zeros
    if name in {"character", "bpchar"}:
        return _without_padding
    return None


def keeps_values(old_type: str, new_type: str) -> bool:
    """Return whether values keep their text and meaning when a column's type changes to `new_type`.

    Only then can the column be compared between two dumps. It holds for integer to bigint, but not for a
    numeric with another scale, or a timestamp with fewer digits.
    """
    if old_type == new_type:
        return True
    if old_type.endswith("[]") != new_type.endswith("[]"):
        return False
    old_name = _type_name(old_type).removesuffix("[]")
    new_name = _type_name(new_type).removesuffix("[]")
    if old_name != new_name:
        return any({old_name, new_name} <= family for family in _FAMILIES)
    old_modifier, new_modifier = _modifier(old_type), _modifier(new_type)
    if old_name == "numeric":
        return not new_modifier or old_modifier[1:] == new_modifier[1:]
    if old_name.startswith(("time ", "timestamp ")):
        return _precision(old_modifier) <= _precision(new_modifier)
    return old_modifier == new_modifier or old_name in {"character varying", "bit varying"}


@lru_cache(_KNOWN_TYPES)
def _type_name(column_type: str) -> str:
    """Return a type's name without its modifier; citext also loses its schema, which the user chooses."""
    name = _MODIFIER.sub("", column_type)
    return re.sub(r".*\.(?=citext\b)", "", name)


def _modifier(column_type: str) -> list[str]:
    """Return the arguments of a type: ``["10", "2"]`` for ``numeric(10,2)``."""
    modifier = _MODIFIER.search(column_type)
    return modifier[1].split(",") if modifier else []


def _precision(modifier: list[str]) -> int:
    """Return the number of fractional digits of a time type; PostgreSQL's default is 6."""
    return int(modifier[0]) if modifier else 6


def _in_lower_case(value: bytes) -> bytes:
    return encoded(decoded(value).lower())


def _without_trailing_zeros(value: bytes) -> bytes:
    return value.rstrip(b"0").rstrip(b".") if b"." in value else value


def _without_padding(value: bytes) -> bytes:
    return value.rstrip(b" ")


def _in_utc(value: bytes) -> bytes:
    """Convert every timestamp in a value, which may be a range or an array, to UTC."""
    return _TIMESTAMP.sub(_timestamp_in_utc, value)


def _timestamp_in_utc(stamp: re.Match[bytes]) -> bytes:
    """Convert a timestamp such as ``2024-05-01 12:00:00+02`` to the text that a server in UTC prints."""
    year = 1 - int(stamp["year"]) if stamp["era"] else int(stamp["year"])
    # PostgreSQL has more years than Python, so calculate in a year with the same calendar.
    similar_year = 2000 + year % _CYCLE
    local = datetime.fromisoformat(f"{similar_year}{stamp['rest'].decode()}")
    offset = timedelta(
        hours=int(stamp["hours"]), minutes=int(stamp["minutes"] or 0), seconds=int(stamp["seconds"] or 0)
    )
    utc = local - offset if stamp["sign"] == b"+" else local + offset
    year += utc.year - similar_year
    rest = utc.isoformat(" ")[4:].encode() + stamp["fraction"]
    if year < 1:
        return b"%04d%s+00 BC" % (1 - year, rest)
    return b"%04d%s+00" % (year, rest)


def _hex_digits(text: bytes) -> bytes:
    """Return the hexadecimal digits of a bytea value that is in the hex format or the escape format."""
    if text.startswith(b"\\x"):
        return text[2:]
    # The escape format has octal escapes and doubled backslashes, as Python has.
    return text.decode("unicode_escape").encode("latin-1").hex().encode()


def _bytea_in_hex(value: bytes) -> bytes:
    """Return a bytea value of COPY in the hex format, whichever ``bytea_output`` the dump had."""
    return _HEX_OPENING + _bytea_digits(value)


def _bytea_digits(value: bytes) -> bytes:
    return _hex_digits(unescaped(value))


def _whole_bytes_length(text: bytes) -> int:
    """Return the length of a bytea's `text` in the escape format without an unfinished escape at its end."""
    whole = _WHOLE_BYTES.match(text)
    return whole.end() if whole else 0


def _bytea_array_in_hex(value: bytes) -> bytes:
    """Return a bytea array of COPY with its elements in the hex format. Bounds such as ``[0:1]=`` stay."""
    bounds, brace, elements = unescaped(value).partition(b"{")
    return bounds + brace + _ARRAY_ELEMENT.sub(_element_in_hex, elements)


def _element_in_hex(element: re.Match[bytes]) -> bytes:
    """Return an element of a bytea array in the hex format, escaped for both the array and COPY."""
    if element[0] == b"NULL":
        return element[0]
    text = element[0] if element[1] is None else _ESCAPE.sub(rb"\1", element[1])
    return rb'"\\\\x%s"' % _hex_digits(text)
