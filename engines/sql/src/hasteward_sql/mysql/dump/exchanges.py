"""Notices EXCHANGE PARTITION, which moves rows between tables behind the back of a snapshot.

It changes no definition and no time in the catalog. Only InnoDB's own IDs of the two tables change places.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from hasteward import EngineContext, RunFailed
from hasteward_sql.mysql.collect.catalog import Schema
from hasteward_sql.mysql.collect.client import Flavour, Server

#: InnoDB's names of tables and partitions, such as ``shop/orders#P#old``, by their ID
TableIds = Mapping[str, str]


def read_table_ids(context: EngineContext, server: Server, schemas: Iterable[Schema]) -> TableIds:
    """Return InnoDB's tables; {} if `schemas` have no partitions, or the server does not show them."""
    has_partitions = any(schema.placed for schema in schemas)
    if server.scratch or not has_partitions or server.privileges.lacks(["PROCESS"]):
        return {}
    is_mysql_8 = server.flavour is Flavour.MYSQL and not server.is_mysql_5
    view = "INNODB_TABLES" if is_mysql_8 else "INNODB_SYS_TABLES"
    try:
        rows = server.table(context, f"SELECT TABLE_ID, NAME FROM information_schema.{view}")  # noqa: S608 - words of ours
    except RunFailed:  # The view is a plugin, which can be turned off.
        return {}
    return {row[0]: row[1] for row in rows}


def exchanged_tables(schema: Schema, before: TableIds, after: TableIds) -> list[str]:
    """Return the tables of `schema` whose rows, or those of a partition, lie under another name now."""
    moved = [name for table_id, name in before.items() if after.get(table_id, name) != name]
    if not moved:
        return []
    exchanged = []
    for table in schema.tables:
        pattern = re.compile(rf"{_file_name(schema.name)}/{_file_name(table)}(?:#[Pp]#.*)?")
        if any(map(pattern.fullmatch, moved)):
            exchanged.append(table)
    return exchanged


def _file_name(name: str) -> str:
    """Return a pattern for a name as InnoDB has it, with ``@`` and a code for each special character."""
    return re.sub(r"\W", lambda _: r"@\w\w(?:\w\w)?", name, flags=re.ASCII)
