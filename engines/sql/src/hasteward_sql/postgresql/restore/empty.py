"""Empty databases that a login without a superuser's rights starts from: the one that its provider has handed
out, and template1 with the provider's extensions.
"""

# ruff: noqa: S608 - made of constants

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from hasteward import EngineContext, RunFailed
from hasteward_sql.postgresql.collect.catalog import COUNTS, USER_SCHEMA
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.names import BUILTIN_DATABASES
from hasteward_sql.postgresql.restore import copies, timescale
from hasteward_sql.postgresql.restore.selection import has_content
from hasteward_sql.postgresql.restore.target import Item, Survey

_POSTGRES, _TEMPLATE = BUILTIN_DATABASES
_OF_EXTENSIONS = "(SELECT classid, objid FROM pg_depend WHERE deptype = 'e')"
#: SQL condition: there are no tables but those that this transaction has created, and so has locked
NO_OTHER_TABLES: Final = f"""
NOT EXISTS (SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE {USER_SCHEMA}
 AND relkind IN ('r', 'p', 'f', 'v', 'm', 'S') AND (c.tableoid, c.oid) NOT IN {_OF_EXTENSIONS}
 AND c.oid NOT IN (SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'relation'
   AND mode = 'AccessExclusiveLock'))
"""
#: the provider may have functions and types in it
_SQL = f"""
SELECT CASE WHEN {NO_OTHER_TABLES} AND NOT EXISTS (SELECT FROM pg_shdepend WHERE dbid = d.oid
  AND deptype = 'o' AND classid IN ('pg_proc'::regclass, 'pg_type'::regclass, 'pg_largeobject'::regclass)
  AND pg_has_role(refobjid, 'USAGE') AND (classid, objid) NOT IN {_OF_EXTENSIONS})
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
    """A database without tables, and without anything of our login. `extensions` have their schemas."""

    counts: Mapping[str, int]
    extensions: Mapping[str, str]
    locale: Sequence[str | None]
    writable: bool
    default_privileges: bool

    def has(self, extension: Mapping[str, str]) -> bool:
        """Whether it has this extension of a manifest."""
        return self.extensions.get(extension["name"]) == extension["schema"]

    def has_locale_of(self, item: Item) -> bool:
        """Whether it stores and sorts text as the dumped database did."""
        keys = ("encoding", "collate", "ctype", "icu_locale", "icu_rules")
        return self.locale == [item.entry[key] for key in keys]

    def under(self, item: Item) -> Item:
        """`item` without the counts of the kinds that are here already."""
        counts = item.entry["counts"]
        counts = counts and {kind: number for kind, number in counts.items() if not self.counts.get(kind)}
        return replace(item, entry={**item.entry, "counts": counts})


def _read(context: EngineContext, login: Login, name: str) -> EmptyDatabase | None:
    answer = query(context, login, _SQL, database=name)
    return EmptyDatabase(**answer) if answer else None


def _enters(context: EngineContext, login: Login, name: str) -> bool:
    """No catalog shows what pg_hba.conf allows."""
    try:
        return bool(query(context, login, "SELECT 1", database=name))
    except RunFailed:
        return False


def loads_at_once(item: Item) -> bool:
    """Whether it needs no session before or after its load."""
    return not copies.notes([item]) and not timescale.uses(item)


def to_fill(
    context: EngineContext, login: Login, found: Survey, items: Sequence[Item]
) -> EmptyDatabase | None:
    """The one database to restore, if it is empty and the login cannot put another in its place."""
    item, live = items[0], items[0].live
    if login.superuser or items[1:] or not live or live.mark or not live.connectable:
        return None
    if found.createdb and live.owned and (login.home != live.name or _enters(context, login, _POSTGRES)):
        return None
    empty = _read(context, login, live.name)
    return empty if empty and empty.writable and loads_at_once(item) else None


def template_for(
    context: EngineContext, login: Login, found: Survey, item: Item, *, force: bool
) -> EmptyDatabase | None:
    """template1, if it has an extension of `item` that is not trusted. Without `force` it must have nothing
    that `item` lacks.
    """
    extensions = item.entry["extensions"]
    untrusted = [row for row in extensions if not found.extensions[row["name"]]]
    # the session with our lock would keep it from being copied
    if not untrusted or login.home == _TEMPLATE or not _enters(context, login, _TEMPLATE):
        return None
    empty = _read(context, login, _TEMPLATE)
    if not empty or not empty.has_locale_of(item) or not any(map(empty.has, untrusted)):
        return None
    others = empty.extensions.keys() - {"plpgsql", *(row["name"] for row in extensions if empty.has(row))}
    return empty if force or not (others or empty.default_privileges or has_content(empty.counts)) else None
