# ruff: noqa: S608 - only constants and numbers are put into the statements
"""Tells whether a kept database or table was written to after it was set aside.

The server counts the rows that are written, and the mark of a kept database has that count at its swap. The
count does not survive a crash or a failover, and earlier releases stored none. Then the tables are searched
for rows of later transactions, which takes longer and cannot see a deletion.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Sequence

from hasteward import EngineContext, HastewardError, RunFailed
from hasteward_sql.postgresql.collect.client import Login, query, query_each
from hasteward_sql.postgresql.facts.marks import KEPT_OF_D, read_mark
from hasteward_sql.postgresql.restore.model import LiveDatabase
from hasteward_sql.postgresql.restore.scripts.databases import store_mark
from hasteward_sql.postgresql.restore.server.lock import LockedServer

_SEARCH_SECONDS = 15
#: The workers of extensions go on writing to their own tables.
_USER_TABLES = """SELECT c.oid FROM pg_class c
 WHERE c.oid >= 16384 AND relkind IN ('r', 'm') AND relpersistence <> 't' AND NOT EXISTS (
  SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')"""
_COUNTED = f"""SELECT json_build_object('mark', {KEPT_OF_D},
 'started', greatest(pg_postmaster_start_time(), pg_stat_get_db_stat_reset_time(d.oid)),
 'writes', (SELECT coalesce(sum(pg_stat_get_tuples_inserted(oid) + pg_stat_get_tuples_updated(oid)
   + pg_stat_get_tuples_deleted(oid)), 0) FROM ({_USER_TABLES}) t),
 'columns', (SELECT count(*) FROM pg_attribute WHERE attrelid IN ({_USER_TABLES})))
FROM pg_database d WHERE datname = current_database()"""
#: The transaction that has marked the database, or else renamed it.
_DATABASE_SET_ASIDE = """SELECT coalesce((SELECT s.xmin FROM pg_db_role_setting s WHERE setdatabase = d.oid
  AND setconfig::text ~ 'hasteward.kept=|application_name=[{]' LIMIT 1), d.xmin)
 FROM pg_database d WHERE datname = current_database()"""
#: Once the transaction ids have wrapped around, an old row can look like a new one, so the answer is null.
_HAS_LATER_ROWS = """WITH tables AS MATERIALIZED (SELECT oid FROM pg_class WHERE oid IN ({tables})
  AND relkind IN ('r', 'm') AND relispopulated AND has_table_privilege(oid, 'SELECT')
  AND has_schema_privilege(relnamespace, 'USAGE') AND NOT row_security_active(oid) ORDER BY relpages)
SELECT json_build_array(CASE WHEN txid_snapshot_xmax(txid_current_snapshot()) < 2 ^ 32 THEN EXISTS (
 SELECT FROM tables
 WHERE query_to_xml(format('SELECT 1 FROM ONLY %s WHERE age(xmin) BETWEEN 0 AND %s LIMIT 1',
  oid::regclass, age(({set_aside})) - 1), false, true, '')::text <> '') END)"""


def record_writes(locked: LockedServer, databases: Sequence[str]) -> None:
    """Store the server's write counters in the marks of databases that were just set aside.

    They show later whether a database was written to. A failure is ignored, because `database_was_written`
    can also search the tables.
    """
    login = locked.destination.login
    if not databases:
        return
    # The restore is done, and must not wait for a standby because of this.
    script = "SET synchronous_commit = local;\n"
    with contextlib.suppress(HastewardError):
        counted = query_each(locked.context, login, _COUNTED, databases)
        for name, counts in zip(databases, counted, strict=True):
            mark = json.dumps({**read_mark(counts.pop("mark")), **counts})
            script += f"{store_mark(login, locked.survey.superuser, name, mark)}\n"
        locked.script(script, "marking the replaced databases")


def database_was_written(context: EngineContext, login: Login, database: LiveDatabase) -> bool:
    """Return whether a kept database was written to after it was set aside.

    The write counters in its mark decide, unless they are missing or the server has reset its statistics.
    Then the tables are searched for newer rows. Raises RunFailed if a query fails or the search takes too
    long.
    """
    before = read_mark(database.kept)
    if "writes" in before:
        now = query(context, login, _COUNTED, database=database.name)
        if now["writes"] > before["writes"] or now["columns"] > before["columns"]:
            return True
        if now["writes"] == before["writes"] and now["started"] == before["started"]:
            return False
    search = _HAS_LATER_ROWS.format(tables=_USER_TABLES, set_aside=_DATABASE_SET_ASIDE)
    return _finds_rows(context, login, search, database.name)


def table_was_written(context: EngineContext, login: Login, database: str, oid: int) -> bool:
    """Return whether a kept table or its partitions have rows from after the table was set aside.

    Renaming a table also renames its row type, so the type's xmin is the transaction that set it aside.
    """
    search = _HAS_LATER_ROWS.format(
        tables=f"SELECT {oid}::oid UNION SELECT relid FROM pg_partition_tree({oid})",
        set_aside=f"SELECT xmin FROM pg_type WHERE typrelid = {oid}",
    )
    return _finds_rows(context, login, search, database)


def _finds_rows(context: EngineContext, login: Login, search: str, database: str) -> bool:
    """Run a `_HAS_LATER_ROWS` search. Raises RunFailed if it cannot tell."""
    (found,) = query(context, login, search, database=database, seconds=_SEARCH_SECONDS)
    if found is None:
        raise RunFailed("the transaction ids have wrapped around")
    return bool(found)
