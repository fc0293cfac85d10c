"""Finds an empty database that a login which is not a superuser can start from.

That is the database which its provider has created for it, or template1 with the provider's extensions.
"""

# ruff: noqa: S608 - made of constants

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from hasteward import EngineContext, RunFailed
from hasteward_sql.postgresql.collect.catalog import COUNTS, USER_SCHEMA
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.manifest import ExtensionEntry
from hasteward_sql.postgresql.names import BUILTIN_DATABASES
from hasteward_sql.postgresql.restore.model import DatabaseRestore, ServerSurvey
from hasteward_sql.postgresql.restore.preflight.builtin_databases import has_content
from hasteward_sql.postgresql.restore.scripts import timescale

_POSTGRES, _TEMPLATE = BUILTIN_DATABASES
_EXTENSION_MEMBERS = "(SELECT classid, objid FROM pg_depend WHERE deptype = 'e')"
#: SQL condition: there are no tables but those that this transaction has created, and so has locked
NO_OTHER_TABLES: Final = f"""
NOT EXISTS (SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE {USER_SCHEMA}
 AND relkind IN ('r', 'p', 'f', 'v', 'm', 'S') AND (c.tableoid, c.oid) NOT IN {_EXTENSION_MEMBERS}
 AND c.oid NOT IN (SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'relation'
   AND mode = 'AccessExclusiveLock'))
"""
#: Describes the current database; null unless it is empty. The provider's functions and types do not count.
_SQL = f"""
SELECT CASE WHEN {NO_OTHER_TABLES} AND NOT EXISTS (SELECT FROM pg_shdepend WHERE dbid = d.oid
  AND deptype = 'o' AND classid IN ('pg_proc'::regclass, 'pg_type'::regclass, 'pg_largeobject'::regclass)
  AND pg_has_role(refobjid, 'USAGE') AND (classid, objid) NOT IN {_EXTENSION_MEMBERS})
THEN json_build_object('counts', ({COUNTS}),
 'extensions', (SELECT json_object_agg(extname, nspname) FROM pg_extension
   JOIN pg_namespace n ON n.oid = extnamespace),
 'locale', json_build_array(pg_encoding_to_char(encoding), datcollate, datctype,
   coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale'), to_jsonb(d) ->> 'daticurules'),
 'writable', has_database_privilege(d.oid, 'CREATE')
   OR EXISTS (SELECT FROM pg_namespace WHERE {USER_SCHEMA} AND has_schema_privilege(oid, 'CREATE')),
 'default_privileges', EXISTS (SELECT FROM pg_default_acl WHERE pg_get_userbyid(defaclrole) = user))
ELSE 'null' END FROM pg_database d WHERE datname = current_database()
"""


@dataclass(frozen=True, slots=True)
class EmptyDatabase:
    """A database without tables and without objects of our login. `extensions` maps names to schemas."""

    counts: Mapping[str, int]
    extensions: Mapping[str, str]
    locale: Sequence[str | None]
    writable: bool
    default_privileges: bool

    def has(self, extension: ExtensionEntry) -> bool:
        """Return whether this extension of a manifest is installed here, in the same schema."""
        return self.extensions.get(extension["name"]) == extension["schema"]

    def has_locale_of(self, item: DatabaseRestore) -> bool:
        """Return whether this database has the encoding and collation that the dumped database had."""
        keys: Final = ("encoding", "collate", "ctype", "icu_locale", "icu_rules")
        return self.locale == [item.entry[key] for key in keys]

    def without_existing_kinds(self, item: DatabaseRestore) -> DatabaseRestore:
        """Return `item` without the expected counts of the object kinds that this database has already.

        The provider's objects would make those counts differ from the dump.
        """
        counts = item.entry["counts"]
        if counts:
            counts = {kind: number for kind, number in counts.items() if not self.counts.get(kind)}
        return replace(item, entry={**item.entry, "counts": counts})


def _read_if_empty(context: EngineContext, login: Login, name: str) -> EmptyDatabase | None:
    """Describe the database `name` if it is empty; otherwise return None."""
    answer = query(context, login, _SQL, database=name)
    return EmptyDatabase(**answer) if answer else None


def _can_connect(context: EngineContext, login: Login, name: str) -> bool:
    """Return whether the login can connect to `name`. It has to try: no catalog shows pg_hba.conf to it."""
    try:
        return bool(query(context, login, "SELECT 1", database=name))
    except RunFailed:
        return False


def loads_in_one_session(item: DatabaseRestore) -> bool:
    """Return whether a single session can restore `item`, as filling a database in place requires.

    TimescaleDB needs another session before and after the load.
    """
    return not timescale.uses(item)


def database_to_fill(
    context: EngineContext, login: Login, server: ServerSurvey, items: Sequence[DatabaseRestore]
) -> EmptyDatabase | None:
    """Return the live database if the restore has to fill it in place; otherwise None.

    That is the case if a single database is restored, it is empty, and the login cannot swap it for another.
    """
    item = items[0]
    live = item.live
    if login.superuser or len(items) > 1:
        return None
    # A mark means that an earlier restore has left it half loaded.
    if not live or live.mark or not live.connectable:
        return None
    if server.createdb and live.owned:
        # A swap needs a session in another database.
        can_swap = login.home != live.name or _can_connect(context, login, _POSTGRES)
        if can_swap:
            return None
    empty = _read_if_empty(context, login, live.name)
    if empty and empty.writable and loads_in_one_session(item):
        return empty
    return None


def template_for(
    context: EngineContext, login: Login, server: ServerSurvey, item: DatabaseRestore, *, force: bool
) -> EmptyDatabase | None:
    """Return template1 if `item` should be created from it; otherwise None.

    The login cannot create an untrusted extension, but gets it with a copy of template1 if it is installed
    there. Without `force`, template1 must have nothing that the dumped database lacked.
    """
    extensions = item.entry["extensions"]
    untrusted = [row for row in extensions if not server.extensions[row["name"]]]
    # The session that holds our lock in the home database would keep that database from being copied.
    if not untrusted or login.home == _TEMPLATE or not _can_connect(context, login, _TEMPLATE):
        return None
    empty = _read_if_empty(context, login, _TEMPLATE)
    if not empty or not empty.has_locale_of(item) or not any(map(empty.has, untrusted)):
        return None
    if force:
        return empty
    wanted = {row["name"] for row in extensions if empty.has(row)}
    extra_extensions = empty.extensions.keys() - wanted - {"plpgsql"}
    if extra_extensions or empty.default_privileges or has_content(empty.counts):
        return None
    return empty
