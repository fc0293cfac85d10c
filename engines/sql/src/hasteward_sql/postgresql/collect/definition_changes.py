"""Finds the changes that a snapshot does not hide from pg_dump.

A table that is rewritten or truncated between the snapshot and its lock reads as empty. Tables and columns
are read by name, and the functions that write names and definitions use the newest catalog. New objects do no
harm.
"""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

from collections.abc import Sequence

from hasteward_sql.postgresql.collect.catalog import USER_SCHEMA, user_defined
from hasteward_sql.postgresql.facts.excluded_rows import Name
from hasteward_sql.postgresql.facts.quoting import literal

#: kind, catalog and name; and the schema, if it has one
_NAMED = (
    ("schema", "pg_namespace", "nspname", "oid"),
    ("relation", "pg_class", "relname", "relnamespace"),
    ("function", "pg_proc", "proname", "pronamespace"),
    ("type", "pg_type", "typname", "CASE typelem WHEN 0 THEN typnamespace END"),
    ("trigger", "pg_trigger", "tgname", "(SELECT relnamespace FROM pg_class c WHERE c.oid = tgrelid)"),
    ("statistics", "pg_statistic_ext", "stxname", "stxnamespace"),
    ("collation", "pg_collation", "collname", "collnamespace"),
    ("enum label", "pg_enum", "enumlabel", ""),
    ("publication", "pg_publication", "pubname", ""),
    ("server", "pg_foreign_server", "srvname", ""),
)


def tables_sql(without_rows: Sequence[Name]) -> str:
    """Return a query with one row ``STATE table NAME`` for each table whose rows are dumped.

    STATE consists of the table's file number and a hash of its column names. It changes when the table is
    rewritten or truncated, or when its columns change. If that happens during a dump, pg_dump may have read
    the table as empty or wrongly.
    """
    excluded = ", ".join(f"({literal(schema)}, {literal(name)})" for schema, name in without_rows)
    exclusion = f"AND (nspname::text, relname::text) NOT IN (VALUES {excluded})" if excluded else ""
    return f"""SELECT format('%s/%s table %I.%I', relfilenode, (SELECT sum(hashtext(attnum || attname))
 FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0), nspname, relname)
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind = 'r' AND {USER_SCHEMA}
AND NOT (relpersistence = 'u' AND pg_is_in_recovery()) AND c.oid NOT IN (SELECT objid FROM pg_depend
 WHERE refclassid = 'pg_extension'::regclass AND classid = 'pg_class'::regclass AND deptype = 'e'
 EXCEPT SELECT unnest(extconfig) FROM pg_extension)
{exclusion}"""


def changes_sql(without_rows: Sequence[Name]) -> str:
    """Return a query that compares the database's objects with an earlier list, which is passed as $1.

    Its single row has the current list (``objects``), whether all earlier objects are unchanged (``same``),
    and the names of up to three objects that have ``changed``. Such a change during a dump can falsify it.
    """
    named = (
        f"SELECT format('%s/%s {kind} %I', oid, {schema or 0}, {name}) FROM {catalog}"
        f" WHERE {user_defined(schema) if schema else 'true'}"
        for kind, catalog, name, schema in _NAMED
    )
    return f"""WITH s AS (SELECT oid FROM pg_namespace WHERE {USER_SCHEMA}),
o AS ({" UNION ALL ".join([tables_sql(without_rows), *named])})
SELECT array(TABLE o) AS objects, count(*) = 0 AS same, string_agg(name, ', ') AS changed
FROM (SELECT substring(x, ' (.*)') AS name FROM (SELECT unnest($1::text[]) EXCEPT TABLE o) f(x)
 ORDER BY x !~ '^[^ ]* table ', 1 LIMIT 3) g"""
