"""Quotes names and values for SQL and connection strings."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from hasteward import InvalidInput

#: an SQL string constant
STRING: Final = r"'[^']*(?:''[^']*)*'"


def _reject_zero_byte(text: str) -> str:
    if "\0" in text:
        raise InvalidInput("a name or value holds a zero byte, which PostgreSQL cannot store")
    return text


def identifier(name: str) -> str:
    """Return `name` as a quoted SQL identifier."""
    if not name:
        raise InvalidInput("a name is empty")
    return '"' + _reject_zero_byte(name).replace('"', '""') + '"'


def literal(value: str) -> str:
    """Return `value` as an SQL string constant, spelled as PostgreSQL's quote_literal does."""
    quoted = "'" + _reject_zero_byte(value).replace("'", "''") + "'"
    return "E" + quoted.replace("\\", "\\\\") if "\\" in quoted else quoted


def unquote(word: str) -> str:
    """Return an SQL identifier or string without its quotes, and with doubled quotes made single."""
    quote = word[0]
    if quote not in "\"'":
        return word
    return word[1:-1].replace(quote + quote, quote)


def byte_literal(text: bytes) -> bytes:
    """Return `text`, which is in the session's encoding, as an SQL string constant."""
    return b"E'%s'" % text.replace(b"\\", b"\\\\").replace(b"'", b"''")


def do_block(body: bytes) -> bytes:
    """Return the DO statement that runs the PL/pgSQL in `body`."""
    return b"DO %s;\n" % byte_literal(body)


def conninfo(database: str) -> str:
    """Return a libpq connection string that holds only the name of `database`."""
    return f"dbname={_parameter_value(database)}"


def _parameter_value(text: str) -> str:
    return "'" + _reject_zero_byte(text).replace("\\", "\\\\").replace("'", "\\'") + "'"


def connect(database: str, *, user: str = "") -> str:
    r"""Return psql's ``\connect`` command for `database`, as `user` or else as the current user.

    Raises InvalidInput for a name with a line break, which pg_dump refuses too.
    """
    if "\n" in database or "\r" in database:
        raise InvalidInput(
            f"the name of database {database!r} holds a line break, and pg_dump refuses such a name",
            hint="rename it: ALTER DATABASE ... RENAME TO",
        )
    parameters = conninfo(database)
    if user:
        parameters += f" user={_parameter_value(user)}"
    return f"\\connect -reuse-previous=on {identifier(parameters)}"


def in_one_request(statements: Iterable[str]) -> str:
    r"""Return a psql script that sends SQL `statements`, each ending with a semicolon, in one round trip.

    They form one transaction, unless they begin and commit their own.
    """
    return "\\;\n".join(statement.rstrip().removesuffix(";") for statement in statements) + ";"


def setting_items(value: str) -> list[str]:
    r"""Split a stored list setting (``"$user", public``) into its items, as SplitGUCList does."""
    items: list[str] = []
    rest = value.strip()
    while rest:
        if rest.startswith('"'):
            end = _closing_quote(rest)
            items.append(rest[1:end].replace('""', '"'))
            rest = rest[end + 1 :].lstrip()
        else:
            item, comma, tail = rest.partition(",")
            items.append(item.strip())
            rest = comma + tail
        if rest and not rest.startswith(","):
            raise ValueError(f"{value!r} is not a list of names")
        rest = rest[1:].lstrip()
    return items


def _closing_quote(text: str) -> int:
    """Return the position of the quote that ends the identifier at the start of `text`."""
    position = 1
    while (position := text.find('"', position)) != -1:
        if text[position : position + 2] != '""':
            return position
        position += 2
    raise ValueError(f"{text!r} has an opening quote without its end")


#: settings that are lists of names; SET needs each item as a separate value
_LIST_SETTINGS = frozenset(
    {
        "local_preload_libraries",
        "search_path",
        "session_preload_libraries",
        "shared_preload_libraries",
        "temp_tablespaces",
        "unix_socket_directories",
    }
)


def set_clause(entry: str) -> str:
    """Turn ``name=value``, as pg_db_role_setting stores it, into ``SET name TO value``."""
    name, equals, value = entry.partition("=")
    if not equals:
        raise ValueError(f"{entry!r} is not a setting")
    if name.lower() in _LIST_SETTINGS:
        items = ", ".join(literal(item) for item in setting_items(value)) or "''"
        return f"SET {identifier(name)} TO {items}"
    return f"SET {identifier(name)} TO {literal(value)}"


def alter_setting(scope: str, entry: str) -> str:
    """Return the statement that stores the setting ``name=value`` for a `scope`, such as ``ROLE app``."""
    name, _, value = entry.partition("=")
    if value or name.lower() not in _LIST_SETTINGS:
        return f"ALTER {scope} {set_clause(entry)};"
    # An empty list. '' would be a list with one empty name, and as a library that name prevents every login.
    # Only since PostgreSQL 19 can it be spelled, as NULL.
    body = (
        f"DECLARE before text := pg_catalog.current_setting({literal(name)}); BEGIN"
        f" PERFORM pg_catalog.set_config({literal(name)}, '', true);"
        f" ALTER {scope} SET {identifier(name)} FROM CURRENT;"
        f" PERFORM pg_catalog.set_config({literal(name)}, before, true); END"
    )
    return f"DO {literal(body)};"
