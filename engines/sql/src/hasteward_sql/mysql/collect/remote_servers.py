# ruff: noqa: S608 - every name and value goes through quoting.py
"""Remote servers of ``CREATE SERVER``. Tables that refer to one cannot be created without it."""

from __future__ import annotations

from collections.abc import Collection

from hasteward import EngineContext
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.facts.quoting import identifier, quoted

_OPTIONS = ("Host", "Db", "Username", "Password", "Socket", "Owner")
#: either allows CREATE SERVER
_CREATE_PRIVILEGES = ("SUPER", "FEDERATED ADMIN")
#: column names that differ from the keywords of the statement
_KEYWORDS = {"Db": "DATABASE", "Username": "USER"}


def read_servers(context: EngineContext, server: Server) -> dict[str, str]:
    """Return the SQL that creates each remote server (CREATE SERVER), by name. It contains passwords."""
    if not server.sees_accounts:  # remote servers are stored in the schema mysql, like accounts
        return {}
    columns = ("Server_name", "Wrapper", "Port", *_OPTIONS)
    rows = server.rows(
        context, f"SELECT {', '.join(map(as_hex, columns))} FROM mysql.servers ORDER BY Server_name"
    )
    return {
        str(name): _create_sql(str(name), str(wrapper), str(port), rest)
        for name, wrapper, port, *rest in rows
    }


def _create_sql(name: str, wrapper: str, port: str, values: Collection[str | None]) -> str:
    """Return the SQL that recreates a remote server. `values` are its `_OPTIONS` columns in mysql.servers."""
    options = [
        f"{_KEYWORDS.get(option, option).upper()} {quoted(value)}"
        for option, value in zip(_OPTIONS, values, strict=True)
        if value
    ]
    options.append(f"PORT {port}")
    make = f"CREATE SERVER {identifier(name)} FOREIGN DATA WRAPPER {identifier(wrapper)}"
    return f"DROP SERVER IF EXISTS {identifier(name)};\n{make} OPTIONS ({', '.join(options)});\n"


def missing_servers(context: EngineContext, server: Server, names: Collection[str]) -> list[str]:
    """Return the remote servers (CREATE SERVER) among `names` that a restore has to create.

    The list is empty if the user may not list or create remote servers.
    """
    if not names or not server.privileges.has_any(_CREATE_PRIVILEGES) or not server.sees_accounts:
        return []
    existing = read_servers(context, server)
    return [name for name in names if name not in existing]
