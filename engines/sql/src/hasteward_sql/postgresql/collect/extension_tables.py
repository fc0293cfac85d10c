"""Finds the tables of extensions whose rows a dump lacks.

pg_dump dumps the rows of such a table only if the extension marks it as a configuration table.
"""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from hasteward import EngineContext
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.quoting import literal

#: the non-empty tables whose rows pg_dump skips, and the transaction that added each to its extension
MEMBERS = """
(SELECT coalesce(json_agg(json_build_object('table', c.oid::regclass::text, 'extension', quote_ident(extname),
 'name', ARRAY[(SELECT nspname FROM pg_namespace WHERE oid = relnamespace), relname],
 'since', d.xmin::text) ORDER BY c.oid), '[]')
 FROM pg_depend d JOIN pg_extension x ON d.refclassid = 'pg_extension'::regclass AND x.oid = d.refobjid
 JOIN pg_class c ON d.classid = 'pg_class'::regclass AND c.oid = d.objid
 WHERE d.deptype = 'e' AND c.relkind = 'r' AND c.relpersistence <> 't' AND pg_relation_size(c.oid) > 0
 AND has_table_privilege(c.oid, 'SELECT') AND has_schema_privilege(relnamespace, 'USAGE')
 AND c.oid <> ALL (coalesce(x.extconfig, '{}')))
"""


def rows_left_out(
    context: EngineContext, login: Login, database: str, members: Iterable[Mapping[str, Any]]
) -> list[tuple[str, str]]:
    """Return (table, extension) for each table with rows that neither the dump nor CREATE EXTENSION restores.

    `members` are the rows of `MEMBERS`. The extension's own script wrote its rows in the transaction that
    added the table, so a row from any other transaction would be lost.
    """
    selects = [
        f"SELECT {literal(str(row['table']))} AS t, {literal(str(row['extension']))} AS x"
        f" WHERE EXISTS (SELECT FROM ONLY {row['table']} WHERE xmin::text <> {literal(str(row['since']))})"
        for row in members
    ]
    sql = f"SELECT coalesce(json_agg(json_build_array(t, x)), '[]') FROM ({' UNION ALL '.join(selects)}) f"
    pairs = printable(query(context, login, sql, database=database))
    return [(str(table), str(extension)) for table, extension in pairs]
