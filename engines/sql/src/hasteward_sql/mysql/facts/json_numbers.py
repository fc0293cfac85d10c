"""Keeps every digit of the numbers in MySQL's JSON. Pure.

A dump has all digits, but the server's JSON parser loses some: it reads a DECIMAL as a double, so that 1.10
becomes 1.1, and it can miss the last digit of a double. Its SQL parser is exact. So a document that has such
a number is written with JSON_OBJECT and JSON_ARRAY, and any other stays a text.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from decimal import Decimal

_TOKEN = re.compile(rb'"[^"\\]*(?:\\.[^"\\]*)*"|[-\w.+]+|\S')
_SYNTAX = {b"{": b"JSON_OBJECT(", b"[": b"JSON_ARRAY(", b"}": b")", b"]": b")", b":": b","}
_END = rb"(?=, |[]}']|\Z)"
#: a fraction that ends with a zero or makes 16 digits, and is not that of a time's seconds
_ODD_FRACTION = re.compile(rb"\.(?<!:\d\d\.)\d++(?:(?<=\d0)|(?<=[\d.]{17}))" + _END)
_EXPONENT = re.compile(rb"e(?<=\de)-?\d++" + _END)
_DIGITS_AS_ZEROS = bytes.maketrans(b"123456789", b"000000000")
_NUMBER = re.compile(rb"-?\d+(?:\.\d+)?(?:e-?\d+)?")
_INTEGERS = range(-(2**63), 2**64)
#: The two parsers give these integers the same JSON type.
_SMALL_INTEGER_DIGITS = 9
#: A double holds the integers and the powers of ten up to these exactly.
_EXACT_INTEGER = 2**53
_EXACT_POWER = 22
#: Beyond these, MySQL prints a double with an exponent; a large one only if it has no fraction.
_SMALLEST_PLAIN = 1e-15
_LARGEST_PLAIN = 1e15
#: The server needs about a hundred times the size of an expression to parse it.
LARGEST_DOCUMENT = 4 * 1024 * 1024


def may_lose_digits(text: bytes) -> bool:
    """Return False if no JSON in `text`, which may be many dumped rows, needs `exact_expression`. Fast."""
    shape = text.translate(_DIGITS_AS_ZEROS)
    if b"0" * 20 in shape or b"-" + b"0" * 19 in shape or _EXPONENT.search(text):
        return True
    for fraction in _ODD_FRACTION.finditer(text):
        before = text[max(0, fraction.start() - 20) : fraction.start()]
        whole = before[len(before.rstrip(b"0123456789")) :]
        if not _survives_as_text(whole + fraction[0]):
            return True
    return False


def exact_expression(document: bytes, quote: Callable[[bytes], bytes]) -> bytes | None:
    """Return the SQL for a document as MySQL prints it, or None if its text will do, or it is too large.

    `quote` writes UTF-8 as an SQL string.
    """
    if len(document) > LARGEST_DOCUMENT or not may_lose_digits(document):
        return None
    tokens = _TOKEN.findall(document)
    try:
        if all(map(_survives_as_text, filter(_NUMBER.fullmatch, tokens))):
            return None
        # A column may have held any text before it became JSON, and that text must not become SQL.
        json.loads(document)
        sql = b"".join(_SYNTAX.get(token) or _value_sql(token, quote) for token in tokens)
    except ValueError, RecursionError:
        return None
    return sql if len(tokens) > 1 else b"CAST(%b AS JSON)" % sql


def _value_sql(token: bytes, quote: Callable[[bytes], bytes]) -> bytes:
    if token.startswith(b'"'):
        return quote(json.loads(token).encode() if b"\\" in token else token[1:-1])
    if not _NUMBER.fullmatch(token) or b"e" in token:
        return token
    if b"." in token:
        return token + b"e0" if _may_be_double(token) else token
    is_large_integer = len(token) > _SMALL_INTEGER_DIGITS and int(token) in _INTEGERS
    return b"CAST('%b' AS JSON)" % token if is_large_integer else token


def _survives_as_text(number: bytes) -> bool:
    """Return whether the JSON parser is sure to make a value of `number` that is printed alike."""
    if b"e" in number:
        return False
    whole, _, fraction = number.partition(b".")
    if not fraction:
        return int(whole) in _INTEGERS
    # The parser divides the digits by a power of ten, and rounds at each step.
    digits = int(whole + fraction)
    if abs(digits) // 10 >= _EXACT_INTEGER or len(fraction) > _EXACT_POWER:
        return False
    return float(digits) / 10.0 ** len(fraction) == float(number) and _may_be_double(number)


def _may_be_double(number: bytes) -> bool:
    """Return whether MySQL prints some double as `number`, which has a point. Otherwise it is a DECIMAL."""
    value = float(number)
    if number.endswith(b"0"):
        return number.endswith(b".0") and abs(value) < _LARGEST_PLAIN
    text, shortest = number.decode(), repr(value)
    return abs(value) >= _SMALLEST_PLAIN and (shortest == text or Decimal(shortest) == Decimal(text))
