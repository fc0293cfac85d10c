"""Replaces a collation that the server lacks by the nearest that it has. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator

from hasteward_sql.mysql.restore.edits.other_product.conversion import Conversion, MaskedSql

_USED = re.compile(r"(?i)\b(COLLATE(?:\s*=\s*|\s+)|collation_connection *= *)(\w+)")
#: the default collation of these differs between the products and their versions
_IMPLIED = re.compile(r"\b(?:CHARSET[= ]|CHARACTER SET )(utf8(?:mb[34])?|utf16|utf32|ucs2)\b(?! COLLATE)")
_OF_MYSQL = re.compile(r"utf8mb4_(?:(\w+)_)?0900_(a[is]_c[is])(?:_ks)?")
_OF_MARIADB = re.compile(r"[^_]+_uca1400_(?:(?!nopad)([^_]+)_)?(?:nopad_)?(a[is]_c[is])")
_LANGUAGES = {
    "cs": "czech", "da": "danish", "de_pb": "german2", "eo": "esperanto", "es": "spanish",
    "es_trad": "spanish2", "et": "estonian", "hr": "croatian", "hu": "hungarian", "is": "icelandic",
    "la": "roman", "lt": "lithuanian", "lv": "latvian", "pl": "polish", "ro": "romanian", "sk": "slovak",
    "sl": "slovenian", "sv": "swedish", "tr": "turkish", "vi": "vietnamese",
}  # fmt: skip
_CODES = {language: code for code, language in _LANGUAGES.items()}


def _candidates(name: str) -> Iterator[str]:
    """Yield substitutes for a collation, the most similar first. A case-sensitive one stays so."""
    charset = name.partition("_")[0]
    if parts := _OF_MYSQL.fullmatch(name):
        if parts[1] in _LANGUAGES:
            yield f"utf8mb4_uca1400_{_LANGUAGES[parts[1]]}_nopad_{parts[2]}"
        yield f"utf8mb4_uca1400_nopad_{parts[2]}"
    if parts := _OF_MARIADB.fullmatch(name):
        if parts[1] in _CODES:
            yield f"{charset}_{_CODES[parts[1]]}_0900_{parts[2]}"
        yield f"{charset}_0900_{parts[2]}"
    if name.endswith("_bin"):
        yield from (f"{charset}_nopad_bin", f"{charset}_0900_bin")
    yield name.replace("_nopad", "")
    if name.endswith("_ci"):
        yield from (f"{charset}_unicode_520_nopad_ci", f"{charset}_unicode_520_ci", f"{charset}_general_ci")
    yield f"{charset}_bin"


def _pads(name: str) -> bool:
    """Return whether the collation ignores trailing spaces (PAD SPACE)."""
    return "_nopad_" not in name and "_0900_" not in name


def nearest_collation(conversion: Conversion, name: str, subject: str) -> str:
    """Return the server's closest collation to `name`, and note a substitution for the object `subject`.

    Return `name` itself if the server has it, or has nothing like it.
    """
    spelled = name.lower().replace("utf8_", "utf8mb3_")
    if spelled in conversion.collations:
        return name
    for candidate in _candidates(spelled):
        if candidate in conversion.collations:
            change = f"collation {name} becomes {candidate}, which may sort and compare differently"
            if _pads(spelled) != _pads(candidate):
                change += f" and {'ignores' if _pads(candidate) else 'counts'} trailing spaces"
            conversion.note(change, subject)
            return candidate
    return name


def with_explicit_collations(conversion: Conversion, code: str) -> str:
    """Add the source's default COLLATE to each Unicode character set that `code` names without one.

    The defaults differ between the products and their versions.
    """

    def with_collation(charset: re.Match[str]) -> str:
        default = conversion.utf8mb4_default if charset[1] == "utf8mb4" else f"{charset[1]}_general_ci"
        return f"{charset[0]} COLLATE {default}"

    return _IMPLIED.sub(with_collation, code)


def convert_collations(conversion: Conversion, sql: MaskedSql, subject: str) -> None:
    """Replace, in place, each collation in `sql` that the server lacks by the closest that it has."""
    sql.code = _USED.sub(lambda used: used[1] + nearest_collation(conversion, used[2], subject), sql.code)
