"""Reads who has access to live databases, in the form in which a backup stores it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from hasteward import EngineContext, HastewardError
from hasteward_sql.postgresql.collect.catalog import FIRST_OWN_OID
from hasteward_sql.postgresql.collect.client import Login, json_queries, query
from hasteward_sql.postgresql.collect.ownership import ownership_queries
from hasteward_sql.postgresql.facts.access import Access, Membership, Roles, database_acl, object_acls
from hasteward_sql.postgresql.facts.manifest import SettingsEntry
from hasteward_sql.postgresql.facts.marks import MARK_PATTERN
from hasteward_sql.postgresql.facts.ownership import Ownership, parse_owners, rights_sql
from hasteward_sql.postgresql.facts.rights import rights_in
from hasteward_sql.postgresql.names import LOAD_ROLE_PREFIX

#: Before PostgreSQL 16, a membership has no options: the member's attribute decides whether it inherits.
_SERVER = f"""
SELECT json_build_object(
 'roles', array(SELECT rolname FROM pg_roles WHERE rolname !~ '^(pg_|{LOAD_ROLE_PREFIX})'),
 'superusers', array(SELECT rolname FROM pg_roles WHERE rolsuper),
 'memberships', array(SELECT json_build_array(pg_get_userbyid(roleid), rolname,
    coalesce((to_jsonb(m) ->> 'inherit_option')::bool, rolinherit))
  FROM pg_auth_members m JOIN pg_roles r ON r.oid = member
  WHERE NOT to_jsonb(m) @> '{{"inherit_option": false, "set_option": false}}'),
 'databases', (SELECT json_object_agg(datname, json_build_object('owner', pg_get_userbyid(datdba),
  'grants', CASE WHEN datacl IS NOT NULL THEN array(SELECT json_build_object('privilege', privilege_type,
    'grantee', CASE WHEN grantee <> 0 THEN pg_get_userbyid(grantee) END) FROM aclexplode(datacl)) END,
  'settings', array(SELECT json_build_object('role', rolname,
    'config', array(SELECT c FROM unnest(setconfig) c WHERE c !~ '{MARK_PATTERN}'))
   FROM pg_db_role_setting JOIN pg_roles r ON r.oid = setrole
   WHERE setdatabase = d.oid AND rolname !~ '^{LOAD_ROLE_PREFIX}' ORDER BY rolname)))
  FROM pg_database d))
"""  # noqa: S608  constants
_EXTENSION_OWNERS = f"""
SELECT coalesce(json_object_agg(extname, pg_get_userbyid(extowner) ORDER BY extname), '{{}}')
FROM pg_extension WHERE oid >= {FIRST_OWN_OID}
"""  # noqa: S608  a constant
_SEQUENCE_TABLES = """
SELECT coalesce(json_object_agg('SEQUENCE ' || (pg_identify_object(classid, objid, 0)).identity,
  'TABLE ' || (pg_identify_object(refclassid, refobjid, 0)).identity), '{}')
FROM pg_depend JOIN pg_class c ON c.oid = objid AND relkind = 'S' AND relacl IS NOT NULL
WHERE classid = 'pg_class'::regclass AND refclassid = classid AND deptype IN ('a', 'i')
"""


@dataclass(frozen=True, slots=True)
class LiveAccess:
    """The access to a live database. `rights` is the section that a backup of it would have now.

    If its objects could not be read, `problem` says why.
    """

    access: Access
    rights: bytes = b""
    problem: str = ""


@dataclass(frozen=True, slots=True)
class ServerAccess:
    """The roles of a server, and the access to some of its databases."""

    roles: Roles
    databases: Mapping[str, LiveAccess]


def read_roles(context: EngineContext, login: Login) -> Roles:
    """Return the server's roles, without the predefined ones."""
    return _roles(query(context, login, _SERVER))


def read_role_settings(context: EngineContext, login: Login) -> dict[str, list[SettingsEntry]]:
    """Return the settings that roles have in each database, as in a manifest."""
    return {name: row["settings"] for name, row in query(context, login, _SERVER)["databases"].items()}


def _roles(server: Mapping[str, Any]) -> Roles:
    memberships = tuple(Membership(*row) for row in server["memberships"])
    return Roles(frozenset(server["roles"]), frozenset(server["superusers"]), memberships)


def read_access(
    context: EngineContext, login: Login, major: int, names: Sequence[str], *, closed: Mapping[str, str]
) -> ServerAccess:
    """Read the roles, and the owners and privileges in the databases `names`.

    `closed` has the databases that no session may enter, each with the reason. A database that fails to
    answer raises nothing either, because that may be why it is being restored.
    """
    server = query(context, login, _SERVER)
    existing = [name for name in names if name in server["databases"]]
    reachable = [name for name in existing if name not in closed]
    answers = _read_objects(context, login, major, reachable) if reachable else {}
    databases = {}
    for name in existing:
        row = server["databases"][name]
        access = Access(database_acl(row["owner"], row["grants"]), settings=row["settings"])
        answer = closed.get(name) or answers[name]
        if isinstance(answer, str):
            databases[name] = LiveAccess(access, problem=answer)
            continue
        owners, privileges, sequence_tables, extensions = answer
        ownership = Ownership(
            parse_owners(owners), tuple(privileges["rights"]), tuple(privileges["defaults"]), (), ()
        )
        rights = rights_sql(ownership.owners, ownership)
        objects = object_acls(rights_in([rights]), major)
        databases[name] = LiveAccess(
            replace(access, objects=objects, sequence_tables=sequence_tables, extensions=extensions), rights
        )
    return ServerAccess(_roles(server), databases)


def _read_objects(
    context: EngineContext, login: Login, major: int, names: Sequence[str]
) -> dict[str, list[Any] | str]:
    """Return the answers of each database, or the message of its failure. One psql asks all, if it can."""
    queries = ownership_queries(major, superuser=login.superuser)
    statements = (queries["owners"], queries["rights"], _SEQUENCE_TABLES, _EXTENSION_OWNERS)
    try:
        documents = json_queries(context, login, [(name, statements) for name in names]).run(context)
    except HastewardError as error:
        if len(names) == 1:
            return {names[0]: error.message}
        answers: dict[str, list[Any] | str] = {}
        for name in names:
            answers |= _read_objects(context, login, major, [name])
        return answers
    return dict(zip(names, documents, strict=True))
