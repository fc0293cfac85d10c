# ruff: noqa: S608 - the SQL is built from constants
"""Reads which databases of a server hold data, and whose rights reach them."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from hasteward import AccountRights, EngineContext, HastewardError
from hasteward_sql.postgresql.collect.catalog import FIRST_OWN_OID, USER_SCHEMA
from hasteward_sql.postgresql.collect.client import Login, query, query_each
from hasteward_sql.postgresql.names import OPERATOR_TABLES

#: The predefined roles (pg_...) give rights in every database, or on the server's files.
_ROLES = """
WITH uses AS (SELECT refobjid, array_agg(DISTINCT datname) AS databases FROM pg_shdepend JOIN pg_database d
  ON d.oid = CASE classid WHEN 'pg_database'::regclass THEN objid ELSE dbid END
  WHERE refclassid = 'pg_authid'::regclass GROUP BY 1)
SELECT json_build_object(
 'roles', array(SELECT json_build_object('name', rolname, 'login', rolcanlogin, 'databases', databases,
   'everywhere', rolsuper OR rolcreaterole OR rolreplication OR rolname ~ '^pg_',
   'groups', array(SELECT pg_get_userbyid(roleid) FROM pg_auth_members WHERE member = r.oid))
  FROM pg_roles r LEFT JOIN uses ON refobjid = r.oid),
 'public', array(SELECT datname FROM pg_database WHERE has_database_privilege('public', oid, 'CONNECT')))
"""
_OF_OPERATORS = " OR ".join(
    f"to_regrole('{role}') IS NOT NULL AND relnamespace::regnamespace || '.' || relname LIKE '{like}'"
    for role, like in ((role, pattern.replace("*", "%")) for role, pattern in OPERATOR_TABLES.items())
)
#: In "postgres", operators keep tables, and so do providers, whose tables the login does not own.
_CONTENT = f"""
WITH s AS (SELECT oid FROM pg_namespace WHERE {USER_SCHEMA}),
 e AS (SELECT classid, objid FROM pg_depend WHERE refclassid = 'pg_extension'::regclass AND deptype = 'e'),
 r AS (SELECT oid, relkind, relnamespace FROM pg_class WHERE oid >= {FIRST_OWN_OID}
  AND relnamespace IN (TABLE s) AND ('pg_class'::regclass, oid) NOT IN (TABLE e)
  AND (current_database() <> 'postgres' OR pg_has_role(relowner, 'USAGE') AND NOT ({_OF_OPERATORS})))
SELECT json_build_object(
 'data', EXISTS (SELECT FROM r WHERE relkind IN ('r', 'p', 'm'))
  OR EXISTS (SELECT FROM pg_largeobject_metadata),
 'open', EXISTS (SELECT FROM r WHERE relkind IN ('r', 'p', 'm', 'v', 'f')
   AND has_schema_privilege('public', relnamespace, 'USAGE')
   AND (has_any_column_privilege('public', oid, 'SELECT, INSERT, UPDATE')
    OR has_table_privilege('public', oid, 'DELETE, TRUNCATE')))
  OR EXISTS (SELECT FROM pg_proc WHERE oid >= {FIRST_OWN_OID} AND prosecdef AND pronamespace IN (TABLE s)
   AND prorettype NOT IN ('trigger'::regtype, 'event_trigger'::regtype)
   AND ('pg_proc'::regclass, oid) NOT IN (TABLE e) AND has_schema_privilege('public', pronamespace, 'USAGE')
   AND has_function_privilege('public', oid, 'EXECUTE')))
"""
#: A database that cannot be read may hold anything.
_UNKNOWN = {"data": True, "open": True}


@dataclass(frozen=True, slots=True)
class LiveRights:
    """The `roles` of a server, its databases with data, and those of them whose data PUBLIC can use."""

    roles: Sequence[AccountRights]
    occupied: frozenset[str]
    open_to_all: frozenset[str]


def read_live_rights(
    context: EngineContext, login: Login, databases: Sequence[str], *, closed: Collection[str]
) -> LiveRights:
    """Read the rights of all roles, and look into `databases`, except the `closed` ones."""
    server = query(context, login, _ROLES)
    contents = dict.fromkeys(databases, _UNKNOWN)
    contents |= _read_contents(context, login, [name for name in databases if name not in closed])
    occupied = frozenset(name for name, content in contents.items() if content["data"])
    roles = [
        AccountRights(
            row["name"],
            logs_in=row["login"],
            databases=frozenset(row["databases"] or ()),
            everywhere=row["everywhere"],
            groups=frozenset(row["groups"]),
        )
        for row in server["roles"]
    ]
    open_to_all = frozenset(
        name for name in occupied.intersection(server["public"]) if contents[name]["open"]
    )
    return LiveRights(roles, occupied, open_to_all)


def _read_contents(context: EngineContext, login: Login, names: Sequence[str]) -> dict[str, dict[str, bool]]:
    """Return the answers of the databases that answer. One psql asks all, if it can."""
    try:
        return dict(zip(names, query_each(context, login, _CONTENT, names), strict=True))
    except HastewardError:
        answers: dict[str, dict[str, bool]] = {}
        for name in names if len(names) > 1 else ():
            answers |= _read_contents(context, login, [name])
        return answers
