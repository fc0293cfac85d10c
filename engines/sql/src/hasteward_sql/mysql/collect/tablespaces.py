# ruff: noqa: S608 - every name goes through quoting.py
"""General tablespaces of MySQL. A dumped table names its tablespace, but the dump does not create it."""

from __future__ import annotations

import hashlib
from collections.abc import Collection

from hasteward import EngineContext
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.facts.quoting import encoded, identifier

#: excludes file-per-table tablespaces, which have a slash in their name, and the server's own
_GENERAL = (
    "TABLESPACE_NAME NOT LIKE '%/%' AND TABLESPACE_NAME NOT LIKE 'innodb\\_%' AND TABLESPACE_NAME <> 'mysql'"
)
#: since this version a list of them needs no privilege; FILES needs PROCESS
_EXTENSIONS_VIEW_SINCE = (8, 0, 21)
_NAMES_FILES_SINCE = (8, 0, 14)


def read_tablespaces(context: EngineContext, server: Server) -> list[str]:
    """Return the names of the server's general tablespaces. MariaDB has none."""
    if server.flavour is not Flavour.MYSQL:
        return []
    if server.release < _EXTENSIONS_VIEW_SINCE and not server.privileges.has_any(["PROCESS"]):
        return []  # a restore then reports the missing tablespace, which is better than no backup
    listing = (
        "TABLESPACES_EXTENSIONS WHERE"
        if server.release >= _EXTENSIONS_VIEW_SINCE
        else "FILES WHERE ENGINE = 'InnoDB' AND"
    )
    sql = f"SELECT {as_hex('TABLESPACE_NAME')} FROM information_schema.{listing} {_GENERAL}"
    return sorted({str(name) for (name,) in server.rows(context, sql)})


def missing_tablespaces(context: EngineContext, server: Server, names: Collection[str]) -> list[str]:
    """Return the general tablespaces among `names` that this server lacks."""
    return sorted(set(names) - set(read_tablespaces(context, server))) if names else []


def make_tablespaces(context: EngineContext, server: Server, names: Collection[str]) -> None:
    """Create the general tablespaces that are missing.

    A tablespace that ends up unused does no harm.
    """
    if missing := missing_tablespaces(context, server, names):
        server.run(
            context, *(_create_sql(server, name) for name in missing), what="making general tablespaces"
        )


def _create_sql(server: Server, name: str) -> str:
    """Return the CREATE TABLESPACE for `name`. An older server needs a file name in it."""
    datafile = ""
    if server.release < _NAMES_FILES_SINCE:
        datafile = f" ADD DATAFILE '{hashlib.sha256(encoded(name)).hexdigest()[:32]}.ibd'"
    return f"CREATE TABLESPACE {identifier(name)}{datafile} ENGINE = InnoDB"
