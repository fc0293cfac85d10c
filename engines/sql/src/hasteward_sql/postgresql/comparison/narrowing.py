"""Limits the live dump to the compared tables, where that loses nothing that a comparison reads.

pg_dump otherwise locks and reads every table. With ``--table``, it leaves out domains, collations, parents
and partitions. So only tables that depend on none of these are dumped alone.
"""

from __future__ import annotations

from collections.abc import Collection

from hasteward import EngineContext
from hasteward_sql.comparison.tables import TableName
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.excluded_rows import Name
from hasteward_sql.postgresql.facts.quoting import literal

#: The names become arguments of pg_dump, and those of an exec in a pod are limited to 8 KiB.
_MOST_BYTES = 1000
#: what pg_dump's option and the quotes add to a name
_OPTION_BYTES = 16
#: Gives the tables with the sequences that they own or use, or nothing unless each stands alone.
#: Objects from the number 16384 on were not made by initdb.
_ALONE = """
WITH t AS (SELECT c.oid, relkind, reloftype FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
 WHERE (nspname::text, relname::text) IN (VALUES {names})),
s AS (SELECT objid AS oid FROM pg_depend WHERE classid = 'pg_class'::regclass
 AND refclassid = 'pg_class'::regclass AND refobjid IN (SELECT oid FROM t)
 UNION SELECT refobjid FROM pg_depend JOIN pg_attrdef d ON d.oid = objid WHERE adrelid IN (SELECT oid FROM t)
 AND classid = 'pg_attrdef'::regclass AND refclassid = 'pg_class'::regclass)
SELECT to_json(array(SELECT ARRAY[nspname, relname]
 FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
 WHERE (c.oid IN (SELECT oid FROM t) OR relkind = 'S' AND c.oid IN (TABLE s))
 AND (SELECT count(*) FROM t WHERE relkind = 'r' AND reloftype = 0
  AND NOT EXISTS (SELECT FROM pg_inherits WHERE t.oid IN (inhrelid, inhparent))
  AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass
   AND objid = t.oid AND deptype = 'e')
  AND NOT EXISTS (SELECT FROM pg_attribute JOIN pg_type y ON y.oid = atttypid
   LEFT JOIN pg_type e ON e.oid = y.typelem
   WHERE attrelid = t.oid AND (attcollation >= 16384 OR 'd' IN (y.typtype, e.typtype)))) = {count}))
"""


def relations_to_dump(
    context: EngineContext, login: Login, database: str, tables: Collection[TableName]
) -> list[Name]:
    """Return the `tables` and their sequences if it is enough to dump these; else nothing."""
    if not _can_be_arguments(tables):
        return []
    names = ", ".join(f"({literal(schema)}, {literal(name)})" for schema, name in tables)
    rows = query(context, login, _ALONE.format(names=names, count=len(tables)), database=database)
    relations = [(schema, name) for schema, name in rows]
    return relations if _can_be_arguments(relations) else []


def _can_be_arguments(names: Collection[TableName]) -> bool:
    """Whether there are names, and all fit. The live encoding may lack characters beyond ASCII."""
    text = "".join(map("".join, names))
    return 0 < len(text) + _OPTION_BYTES * len(names) <= _MOST_BYTES and text.isascii() and text.isprintable()
