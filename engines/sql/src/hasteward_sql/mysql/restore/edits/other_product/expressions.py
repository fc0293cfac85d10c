"""Rewrites MySQL's expressions so that MariaDB computes the same values. Pure."""

from __future__ import annotations

import re

from hasteward_sql.mysql.restore.edits.other_product.conversion import TEXT, MaskedSql

_INTRODUCED = re.compile(rf"\b_(?:utf8(?:mb[34])?|latin1|ascii)({TEXT})")
_REGEXP_LIKE = re.compile(r"(?<![\w$.])regexp_like\(", re.IGNORECASE)
#: the operator has no place for a third argument, the match type
_OPERANDS = 2


def remove_introducers(sql: MaskedSql) -> None:
    """Remove the character set before the strings that MariaDB would corrupt in a table's definition.

    MariaDB 10.11 stores _utf8mb4'é' as 'xC3xA9' and loses backslashes, without a warning.
    """

    def safe_string(string: re.Match[str]) -> str:
        """Return a plain ASCII string unchanged, and any other string without its character set."""
        text = sql.revealed(string[1])
        is_plain = text.isascii() and text.decode().isprintable() and b"\\" not in text
        return string[0] if is_plain else string[1]

    sql.code = _INTRODUCED.sub(safe_string, sql.code)


def use_regexp_operator(sql: MaskedSql) -> None:
    """Rewrite ``regexp_like(a,b)``, which MySQL prints and MariaDB lacks, as ``a REGEXP b``."""
    # from the end, so that the positions of the other calls stay valid
    for call in reversed(list(_REGEXP_LIKE.finditer(sql.code))):
        arguments, rest = _split_call(sql.code[call.end() :])
        if len(arguments) == _OPERANDS:
            subject, pattern = arguments
            sql.code = f"{sql.code[: call.start()]}(({subject}) regexp ({pattern})){rest}"


def _split_call(code: str) -> tuple[list[str], str]:
    """Split what follows the opening bracket of a call into the arguments and the code after the call.

    ``a,f(b,c)) > 0`` gives ``["a", "f(b,c)"]`` and ``" > 0"``. A call that is not closed gives no arguments.
    """
    arguments = []
    depth = start = 0
    for position, character in enumerate(code):
        if depth == 0 and character in ",)":
            arguments.append(code[start:position])
            start = position + 1
            if character == ")":
                return arguments, code[start:]
        elif character == "(":
            depth += 1
        elif character == ")":
            depth -= 1
    return [], code
