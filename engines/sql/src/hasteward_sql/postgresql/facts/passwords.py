"""Removes the passwords for other servers from the SQL of a dump. Pure."""

from __future__ import annotations

import re
from typing import Final

from hasteward_sql.postgresql.facts.encoding import decoded, encoded

#: what stands in a password's place
REMOVED: Final = b"removed"

_IN_URL = re.compile(rb"""(://[\w.%~+-]*:)([^\s'"@/]+)(?=@)""")
_IN_QUERY = re.compile(rb"""(://[^\s'"]*[?&](?:password|token|api_?key)=)([^\s'"&\\$]+)""")
_IN_JSON = re.compile(rb'("password": *")((?:\\\\.|[^"\\])+)(?=")')
#: Within a string constant, whose quotes are doubled.
_IN_CONNECTION = re.compile(
    rb"(?i)((?:password|\bpwd)\s*=\s*)(''(?:\\+''|\\[^']|[^'\\])*''|(?:\\.|''|[^\s'])+)"
)
#: A quoted value, unless the quote ends a string to which the password is added; or a word.
_IN_CODE = re.compile(
    rb"""(password *= *)(('+)[^'\s|,)][^'\n]*\3|(?:\\\\|(?!\$\w*\$)[^\s'"\\])+)""",
)
_KEYWORD = rb"\b(?:host|hostaddr|port|dbname|user|sslmode) *= *"
_AFTER_KEYWORD = re.compile(_KEYWORD + rb"[^\s,;]+ +(?:ssl)?\Z")
_BEFORE_KEYWORD = re.compile(rb"(?<![,;]) +" + _KEYWORD)
#: The start of a string, or the rest of one after a value that was added to it.
_STARTS_STRING = re.compile(rb"' ?\Z")
#: filled in at run time
_PLACEHOLDER = re.compile(rb"'*(?:%(?:\d+\$)?[sLI]|\$\d+|\$?\{\w*\})'*")
#: how many bytes before a password are searched for another keyword
_CONTEXT = 300


def without_password(connection: bytes) -> bytes:
    """Return a string constant that is known to be a connection string or a URL, without its password."""
    return _IN_URL.sub(_removed, _IN_CONNECTION.sub(rb"\1" + REMOVED, connection))


def code_without_passwords(code: bytes) -> bytes:
    """Return `code` without the passwords of the connection strings and URLs in it.

    ``password = x`` is also SQL, which must stay. It counts only beside another keyword of a connection
    string, or at the start of a string in code that uses dblink.
    """

    def remove(match: re.Match[bytes]) -> bytes:
        """Return the replacement of one ``password=value``."""
        before = code[max(0, match.start() - _CONTEXT) : match.start()]
        beside_keyword = _AFTER_KEYWORD.search(before) or _BEFORE_KEYWORD.match(code, match.end())
        for_dblink = b"dblink" in code and _STARTS_STRING.search(before)
        return _removed(match) if beside_keyword or for_dblink else match[0]

    if b"password" in code:
        code = _IN_CODE.sub(remove, code)
    if b"://" in code:
        code = _IN_QUERY.sub(_removed, _IN_URL.sub(_removed, code))
    return code


def text_without_passwords(text: str) -> str:
    """Like `code_without_passwords`, for a setting or a statement that is not part of a dump."""
    return decoded(code_without_passwords(encoded(text)))


def field_without_passwords(value: bytes) -> bytes:
    """Return a value in a scheduler's table without the passwords in its code or its JSON."""
    return _IN_JSON.sub(_removed, code_without_passwords(value))


def _removed(match: re.Match[bytes]) -> bytes:
    """Return the first group of `match`, and `REMOVED` for the second, unless that is a placeholder."""
    return match[0] if _PLACEHOLDER.fullmatch(match[2]) else match[1] + REMOVED
