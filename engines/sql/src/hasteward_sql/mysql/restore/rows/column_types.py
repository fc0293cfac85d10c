"""What a column's type and collation say about the spelling of its values. Pure."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable
from functools import partial

INTEGERS = frozenset({"tinyint", "smallint", "mediumint", "int", "bigint"})
NUMBERS = INTEGERS | {"decimal", "float", "double"}
TEXTS = frozenset({"char", "varchar", "tinytext", "text", "mediumtext", "longtext", "enum", "set"})
_BLOBS = frozenset({"varbinary", "tinyblob", "blob", "mediumblob", "longblob"})
#: the collations without the rules of a language; in Swedish, for example, an accent makes another letter
_IGNORES_ACCENTS = re.compile(r"utf\w+?_(?:general|unicode|unicode_520)_ci|[^_]+_(?:0900|uca1400)_ai_c[is]")
_MEMBER = re.compile(r"'(?:[^']|'')*'")
_LATIN_ACCENTS = re.compile(r"(?<=[a-zA-Z])[\u0300-\u036f]+")


def base_type(column_type: str) -> str:
    """Return ``int`` for ``int(10) unsigned``."""
    return re.split(r"[( ]", column_type, maxsplit=1)[0]


def spelling(column_type: str) -> str:
    """Return a name for the way in which a dump writes the values of this column type.

    If a column's old and new type give the same name, as INT and BIGINT do, its dumped values can still be
    compared as text.
    """
    base = base_type(column_type)
    if column_type.endswith(" zerofill"):
        return column_type
    if base in INTEGERS:
        return "int"
    if base in TEXTS:
        return "text"
    if base in _BLOBS:
        return "blob"
    if base == "year":
        return column_type.removesuffix("(4)")
    # of DECIMAL(10,2), only the digits after the point show
    return re.sub(r"\(\d+,", "(", column_type.removesuffix(" unsigned"))


def has_empty_member(column_type: str) -> bool:
    """Return whether this is an ENUM or SET with the member '', which does not show in a value's text."""
    return column_type.startswith(("enum(", "set(")) and "''" in _MEMBER.findall(column_type)


def has_ambiguous_text(column_type: str, collation: str) -> bool:
    """Return whether two values of a column may be the same text in Unicode."""
    is_recoded = base_type(column_type) in TEXTS and not collation.startswith(("utf", "latin1", "binary"))
    return is_recoded or has_empty_member(column_type)


def fold_of(column_type: str, collation: str) -> Callable[[bytes], bytes] | None:
    """Return a function that normalises values as the server compares them, or None if none is needed.

    In doubt, values stay different: the server then stops the script at the duplicate, whereas taking two
    keys for one would hide a lost row.
    """
    if column_type.endswith(" zerofill"):
        return _without_leading_zeros
    if base_type(column_type) not in TEXTS or collation == "binary":
        return None
    return partial(
        _fold_text,
        ignores_padding=not re.search(r"_nopad_|_0900_", collation),
        ignores_case=collation.endswith("_ci") and not re.search(r"_turkish_|_tr_", collation),
        ignores_accents=bool(_IGNORES_ACCENTS.fullmatch(collation)),
    )


def _without_leading_zeros(value: bytes) -> bytes:
    return re.sub(rb"^0+(?=\d)", b"", value)


def _fold_text(value: bytes, *, ignores_padding: bool, ignores_case: bool, ignores_accents: bool) -> bytes:
    """Return `value` without the differences that its collation ignores, so that equal keys match."""
    text = value.decode(errors="surrogateescape")
    if ignores_padding:
        text = text.rstrip(" ")
    if ignores_accents and not text.isascii() and unicodedata.is_normalized("NFC", text):
        text = _LATIN_ACCENTS.sub("", unicodedata.normalize("NFD", text))
    if ignores_case:
        text = text.lower()
    return text.encode(errors="surrogateescape")
