# ruff: noqa: S608 - every name and value goes through quoting.py
"""Grants on single routines. The server drops them with the routine, even if it is created again.

They are recorded and granted again when a schema is replaced and when that is undone.
"""

from __future__ import annotations

import json
from collections.abc import Mapping

from hasteward import EngineContext, RunFailed, Warned
from hasteward_sql.mysql.catalog import Schema
from hasteward_sql.mysql.client import Flavour, Server, shown
from hasteward_sql.mysql.quoting import account, qualified, text_literal

#: row of the marker table that lists the grants as statements
RIGHTS = "rights"
_GRANTABLE = "Grant"
#: the restored schema has no such routine
_NO_ROUTINE = "ERROR 1305"


def read_rights(context: EngineContext, server: Server, schema: Schema) -> bytes:
    """The grants on single routines of a schema, as the marker table stores them."""
    if not schema.routines or not server.sees_accounts:
        return b"[]"
    columns = ("User", "Host", "Routine_type", "Routine_name", "Proc_priv")
    rows = server.rows(
        context,
        f"SELECT {', '.join(map(shown, columns))} FROM mysql.procs_priv"
        f" WHERE Db = {text_literal(schema.name)}",
    )
    return json.dumps(
        [
            f"GRANT {_words(str(rights))} ON {kind} {qualified(schema.name, str(name))}"
            f" TO {account(str(user), _host(server, host))}{_option(str(rights))}"
            for user, host, kind, name, rights in rows
        ]
    ).encode()


def _option(rights: str) -> str:
    return " WITH GRANT OPTION" if _GRANTABLE in rights else ""


def _host(server: Server, host: str | None) -> str | None:
    """Roles of MariaDB have no host."""
    return host or (None if server.flavour is Flavour.MARIADB else "")


def _words(rights: str) -> str:
    return ", ".join(each.upper() for each in rights.split(",") if each != _GRANTABLE) or "USAGE"


def grant_again(context: EngineContext, server: Server, *marks: Mapping[str, bytes]) -> None:
    """Run the grants that these marker rows list; grants on routines that no longer exist are skipped."""
    statements = [one for rows in marks for one in json.loads(rows.get(RIGHTS, b"[]"))]
    if not statements:
        return
    try:
        server.run(context, *statements, what="the rights on routines")
    except RunFailed:
        for one in statements:
            try:
                server.run(context, one, what="a right on a routine")
            except RunFailed as error:
                if _NO_ROUTINE not in error.message:
                    text = f"a grant on a routine could not be restored: {one} ({error.message})"
                    context.reporter.emit(Warned("restore.account", text))
