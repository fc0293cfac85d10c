"""Quotes names and values for SQL and option files. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from hasteward import InvalidInput

#: An exec has its arguments in the URL. Proxies take 8 KiB, and the wrapper and the client need half of that.
_BATCH_BYTES = 3500
#: A byte that takes three characters in a URL, because it is percent-encoded.
_ESCAPED = re.compile(rb"[^\w .-]")
#: A hash of caching_sha2_password: rounds, salt and digest. If it is escaped already, the salt is longer.
_SHA2_HASH = re.compile(r"(?s)(?<=caching_sha2_password USING )'(\$A\$\w{3}\$.{20}[./0-9A-Za-z]{43})'")


def identifier(name: object) -> str:
    """Return `name` quoted in backticks, for use in a statement."""
    text = str(name)
    if "\0" in text:
        raise InvalidInput("a name cannot hold a NUL")
    return "`" + text.replace("`", "``") + "`"


def qualified(schema: str, name: str) -> str:
    """Return ``schema.name`` with both parts quoted in backticks."""
    return f"{identifier(schema)}.{identifier(name)}"


def encoded(text: str, codec: str = "utf-8") -> bytes:
    """Encode text that the server has printed. Bytes that were not valid UTF-8 come back unchanged."""
    return text.encode(codec, "surrogateescape")


def use(schema: str) -> str:
    """Return the USE statement for `schema`.

    Replication filters judge a statement by the selected schema, not by the schemas that it names.
    """
    return f"USE {identifier(schema)}"


def script(statements: Iterable[str]) -> bytes:
    """Join `statements` into input for the client, each ending with a semicolon and a line break."""
    return encoded("".join(f"{statement};\n" for statement in statements))


def literal(data: bytes | str) -> str:
    """Return a hexadecimal SQL literal, which is independent of SQL mode and character set."""
    raw = encoded(data) if isinstance(data, str) else data
    return f"X'{raw.hex()}'"


def text_literal(text: str) -> str:
    """Return a hexadecimal SQL literal that is converted to utf8mb4 text, so that collations apply."""
    return f"CONVERT({literal(text)} USING utf8mb4)"


def quoted(text: str) -> str:
    """Return `text` as a quoted SQL string, for places where a hexadecimal literal is not allowed.

    The escapes are only right in the SQL mode that hasteward sets for its sessions.
    """
    return "'" + text.replace("\\", "\\\\").replace("'", "''") + "'"


def with_escaped_hashes(statement: str) -> str:
    """Return a line of SHOW CREATE USER or SHOW GRANTS as valid SQL.

    The random salt of caching_sha2_password often has a quote or a backslash, which only recent patch
    releases of MariaDB escape. A salt that MySQL has made can also have line breaks.
    """

    def escaped(password_hash: re.Match[str]) -> str:
        return quoted(password_hash[1]).replace("\n", "\\n").replace("\r", "\\r")

    return _SHA2_HASH.sub(escaped, statement)


def account(user: str, host: str | None) -> str:
    """Return the quoted ``user@host``, or only the user if `host` is None.

    MariaDB's roles have no host. MySQL's roles may have an empty host.
    """
    return f"{identifier(user)}@{identifier(host)}" if host is not None else identifier(user)


def option_file(password: str) -> str:
    """Return the text of an option file that gives the client programs this password."""
    if any(letter in password for letter in "\0\n\r"):
        raise InvalidInput("the database password holds a line break, which no option file can express")
    escaped = password.replace("\\", "\\\\").replace('"', '\\"')
    return f'[client]\npassword="{escaped}"\n'


def batches(statements: Iterable[str]) -> Iterator[list[str]]:
    """Group `statements` so that each group, joined into one statement, fits into the URL of an exec."""
    batch: list[str] = []
    size = 0
    for statement in statements:
        # Count three characters for each byte that the URL percent-encodes.
        length = len(_ESCAPED.sub(b"%00", f"{statement}; ".encode()))
        if batch and size + length > _BATCH_BYTES:
            yield batch
            batch, size = [], 0
        batch.append(statement)
        size += length
    if batch:
        yield batch
