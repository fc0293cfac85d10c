"""Quotes names and values for SQL and option files. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from hasteward import InvalidInput

#: An exec has its arguments in the URL. Proxies take 8 KiB, and the wrapper and the client need half of that.
_BATCH_BYTES = 3500
#: takes three characters in a URL
_ESCAPED = re.compile(rb"[^\w .-]")


def identifier(name: object) -> str:
    """A name in backticks."""
    text = str(name)
    if "\0" in text:
        raise InvalidInput("a name cannot hold a NUL")
    return "`" + text.replace("`", "``") + "`"


def qualified(schema: str, name: str) -> str:
    """``schema``.``name``."""
    return f"{identifier(schema)}.{identifier(name)}"


def encoded(text: str, codec: str = "utf-8") -> bytes:
    """Text that the server has printed, with the bytes that were no UTF-8 as they came."""
    return text.encode(codec, "surrogateescape")


def use(schema: str) -> str:
    """Selects a schema. Filters of replication judge a statement by that, and not by what it names."""
    return f"USE {identifier(schema)}"


def script(statements: Iterable[str]) -> bytes:
    """The statements as a client reads them."""
    return encoded("".join(f"{statement};\n" for statement in statements))


def literal(data: bytes | str) -> str:
    """A value in hexadecimal, which is independent of SQL mode and character set."""
    raw = encoded(data) if isinstance(data, str) else data
    return f"X'{raw.hex()}'"


def text_literal(text: str) -> str:
    """Like `literal`, but converted to text, so that collations apply."""
    return f"CONVERT({literal(text)} USING utf8mb4)"


def quoted(text: str) -> str:
    """A value as a quoted string, where hexadecimal is not allowed. Needs the SQL mode of our sessions
    (`settings`).
    """
    return "'" + text.replace("\\", "\\\\").replace("'", "''") + "'"


def account(user: str, host: str | None) -> str:
    """An account in a statement. MariaDB's roles have no host; MySQL's may have an empty one."""
    return f"{identifier(user)}@{identifier(host)}" if host is not None else identifier(user)


def option_file(password: str) -> str:
    """An option file with the password."""
    if any(letter in password for letter in "\0\n\r"):
        raise InvalidInput("the database password holds a line break, which no option file can express")
    escaped = password.replace("\\", "\\\\").replace('"', '\\"')
    return f'[client]\npassword="{escaped}"\n'


def batches(statements: Iterable[str]) -> Iterator[list[str]]:
    """Group `statements` so that each group, joined into one statement, fits into the URL of an exec."""
    batch: list[str] = []
    size = 0
    for statement in statements:
        length = len(_ESCAPED.sub(b"%00", f"{statement}; ".encode()))
        if batch and size + length > _BATCH_BYTES:
            yield batch
            batch, size = [], 0
        batch.append(statement)
        size += length
    if batch:
        yield batch
