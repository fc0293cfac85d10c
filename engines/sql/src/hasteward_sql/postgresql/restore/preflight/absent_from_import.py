"""Finds the live tables and rows that an imported dump does not have."""

from __future__ import annotations

from hasteward import EngineContext, RestoreSource
from hasteward_sql.partial_imports import has_no_rows, may_lack_tables
from hasteward_sql.postgresql.collect.catalog import USER_SCHEMA
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.table.definition import table_names
from hasteward_sql.postgresql.restore.model import DatabaseRestore
from hasteward_sql.postgresql.stored import read_section

#: Each table outside of extensions: its name, whether it is a partition or child, and whether it holds data.
_TABLES = f"""
SELECT coalesce(json_agg(json_build_array(nspname || '.' || relname,
 EXISTS (SELECT FROM pg_inherits WHERE inhrelid = c.oid), pg_relation_size(c.oid) > 0)
 ORDER BY nspname, relname), '[]')
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind IN ('r', 'p') AND {USER_SCHEMA}
 AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid
  AND deptype = 'e')
"""  # noqa: S608  only constants


def absent_from_import(
    context: EngineContext, login: Login, source: RestoreSource, item: DatabaseRestore
) -> list[str]:
    """Return what the live database of `item` has, and its dump may have left out."""
    live = item.live
    if not live or not live.connectable or live.invalid or live.incomplete:
        return []
    tables = printable(query(context, login, _TABLES, database=live.name))
    absent = []
    filled = {name for name, _, has_data in tables if has_data}
    if not has_no_rows(source.manifest, item.dumped_as):
        unread = item.entry.get("unread", ())
        absent += [f"the rows of {live.name}.{name}" for name in unread if name in filled]
    elif filled:
        absent.append(f"all rows of {live.name}")
    if tables and may_lack_tables(source.manifest):
        dumped = table_names(read_section(source, item.section.key), item.entry["encoding"])
        names = printable([f"{table.schema}.{table.name}" for table in dumped])
        # New partitions appear all the time.
        own = (name for name, is_child, _ in tables if not is_child)
        absent += [f"table {live.name}.{name}" for name in own if name not in names]
    return absent
