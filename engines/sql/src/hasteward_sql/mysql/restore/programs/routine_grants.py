# ruff: noqa: S608 - every name and value goes through quoting.py
"""Grants on single routines. The server drops them with the routine, even if it is created again.

They are recorded and granted again when a schema is replaced and when that is undone. A restore adds those
that its backup has for the routines that were dropped.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from functools import cache, partial

from hasteward import EngineContext, Lack, LackKind, RunFailed
from hasteward_sql.mysql.collect.accounts import grant_mode_sql
from hasteward_sql.mysql.collect.catalog import Schema
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.collect.lacks import report_lack, server_words
from hasteward_sql.mysql.facts.quoting import account, qualified

#: row of the marker table that lists the grants as statements
ROUTINE_GRANTS = "rights"
_GRANTABLE = "Grant"
#: the restored schema has no such routine, or the account was dropped
_NOT_NEEDED = re.compile(r"ERROR (?:1305|1133|1410) ")
_NO_ACCOUNT = "ERROR 1141"


def read_routine_grants(
    context: EngineContext, server: Server, schemas: Sequence[Schema]
) -> dict[str, bytes]:
    """Return the grants on each schema's single routines as a JSON list of statements, for its marker table.

    The server drops these grants with the routine, so a swap has to grant them again.
    """
    statements: dict[str, list[str]] = {schema.name: [] for schema in schemas}
    with_routines = {schema.name for schema in schemas if schema.routines}
    rows = []
    if with_routines and server.sees_accounts:
        columns = ("Db", "User", "Host", "Routine_type", "Routine_name", "Proc_priv")
        rows = server.rows(context, f"SELECT {', '.join(map(as_hex, columns))} FROM mysql.procs_priv")
    shown_grants = cache(partial(_shown_grants, context, server))
    for row in rows:
        schema, user, host, kind, name, proc_priv = (_as_granted(text or "") for text in row)
        if schema not in with_routines:
            continue
        privileges = _privilege_list(proc_priv)
        routine = qualified(schema, name)
        grantee = account(user, _grantee_host(server, host))
        option = " WITH GRANT OPTION" if _GRANTABLE in proc_priv else ""
        grant = f"GRANT {privileges} ON {kind} {routine} TO {grantee}{option}"
        if grant.isascii():
            statements[schema].append(grant)
        else:
            # Such a row proves nothing, because it outlasts even the drop of its account.
            target = f" ON {kind} {routine} TO ".lower()
            statements[schema] += [shown for shown in shown_grants(grantee) if target in shown.lower()]
    return {name: json.dumps(grants).encode() for name, grants in statements.items()}


def _shown_grants(context: EngineContext, server: Server, grantee: str) -> list[str]:
    """Return the grants that are in effect for `grantee`; none if that account does not exist."""
    try:
        return server.lines(context, f"SHOW GRANTS FOR {grantee}")
    except RunFailed as error:
        if _NO_ACCOUNT not in error.message:
            raise
        return []


def _as_granted(stored: str) -> str:
    """Return a name as its GRANT had it. The server stores the bytes of its UTF-8 as if they were latin1."""
    try:
        # The server's latin1 is cp1252, with that of ISO in the five gaps.
        return b"".join(char.encode("cp1252", "ignore") or char.encode("latin-1") for char in stored).decode()
    except UnicodeError:
        return stored


def _grantee_host(server: Server, host: str) -> str | None:
    """Return the host of a grantee for `account`. In MariaDB, an empty host means a role, which has none."""
    if host:
        return host
    return None if server.flavour is Flavour.MARIADB else ""


def _privilege_list(proc_priv: str) -> str:
    """Turn a Proc_priv value such as ``Execute,Alter Routine,Grant`` into ``EXECUTE, ALTER ROUTINE``."""
    privileges = [name.upper() for name in proc_priv.split(",") if name != _GRANTABLE]
    return ", ".join(privileges) or "USAGE"


def restore_routine_grants(context: EngineContext, server: Server, *marks: Mapping[str, bytes]) -> None:
    """Grant the privileges on routines again, which the server dropped when a swap recreated the routines.

    Each of `marks` is the content of a marker table, in which the GRANT statements were recorded before. If
    they fail as a batch, they are run one by one. A grant whose routine or account no longer exists is
    skipped, and any other that fails is a lack.
    """
    statements: list[str] = []
    for rows in marks:
        statements += json.loads(rows.get(ROUTINE_GRANTS, b"[]"))
    if not statements:
        return
    mode = grant_mode_sql(server)
    try:
        server.run(context, mode, *statements, what="the grants on routines")
    except RunFailed:
        for statement in statements:
            try:
                server.run(context, mode, statement, what="a grant on a routine")
            except RunFailed as error:
                if not _NOT_NEEDED.search(error.message):
                    name = f"the grant of {statement.removeprefix('GRANT ')}"
                    report_lack(
                        context, server, Lack(LackKind.OBJECT, name, server_words(error), f"{statement};")
                    )
