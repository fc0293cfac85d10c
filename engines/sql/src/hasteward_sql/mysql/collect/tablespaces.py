# ruff: noqa: S608 - every name goes through quoting.py
"""General tablespaces of MySQL. A dumped table names its tablespace, but the dump does not create it."""

from __future__ import annotations

from collections.abc import Collection

from hasteward import EngineContext
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.facts.quoting import identifier

#: excludes file-per-table tablespaces, which have a slash in their name, and the server's own
_GENERAL = (
    "TABLESPACE_NAME NOT LIKE '%/%' AND TABLESPACE_NAME NOT LIKE 'innodb\\_%' AND TABLESPACE_NAME <> 'mysql'"
)
#: since this version a list of them needs no privilege; FILES needs PROCESS
_EXTENSIONS_VIEW_SINCE = (8, 0, 21)


def read_tablespaces(context: EngineContext, server: Server) -> list[str]:
    """Return the names of the server's general tablespaces. MariaDB has none."""
    if server.flavour is not Flavour.MYSQL:
        return []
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
    """Create the general tablespaces that are missing, in files that the server names.

    A tablespace that ends up unused does no harm.
    """
    if missing := missing_tablespaces(context, server, names):
        creates = [f"CREATE TABLESPACE {identifier(name)} ENGINE = InnoDB" for name in missing]
        server.run(context, *creates, what="making general tablespaces")
