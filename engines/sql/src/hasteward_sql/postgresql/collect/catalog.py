"""Reads what a dump needs beside pg_dump's output: roles, databases, tablespaces and object counts.

Every statement returns one JSON document. Rows whose columns differ between versions are read with
``to_jsonb``, so that a missing column is absent instead of an error.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from hasteward import Algorithm, EngineContext, RunFailed
from hasteward_sql.postgresql.collect.client import Login, ask, decode, query, query_all
from hasteward_sql.postgresql.facts.address import ADDRESS
from hasteward_sql.postgresql.facts.configuration import RECORDED_SETTINGS
from hasteward_sql.postgresql.facts.marks import RECORDS
from hasteward_sql.postgresql.names import AIDS_SCHEMA, LOAD_ROLE_PREFIX, NEW_PREFIX, OLD_PREFIX
from hasteward_sql.table_rows import SIZED

_SETTING_NAMES = ",".join(RECORDED_SETTINGS)

#: seconds; the statistics of a large catalog take long
_TIMEOUT_SECONDS = 60
#: objects of initdb have lower oids
FIRST_OWN_OID = 16384

#: For a setting that our session or its database overrides, the value in the configuration files is used.
_IN_FILES = """(SELECT f.setting FROM pg_file_settings f
     WHERE lower(f.name) = lower(s.name) AND f.applied ORDER BY seqno DESC LIMIT 1)"""
CONFIGURATION = f"""
(SELECT coalesce(json_object_agg(name, value), '{{}}') FROM (SELECT name, CASE
   WHEN source IN ('client', 'database', 'database user') THEN {_IN_FILES}
   WHEN source <> 'default' THEN current_setting(name) END
 FROM pg_settings s WHERE name = ANY ('{{{_SETTING_NAMES}}}')) c(name, value) WHERE value IS NOT NULL)
"""  # noqa: S608  constants

#: for a row `v` of pg_available_extension_versions; PostgreSQL 12 lacks the column
TRUSTED_V = """to_jsonb(v) @> '{"trusted": true}'"""
#: the size of database `d`; null if we may not ask for it
BYTES_OF_D = "CASE WHEN has_database_privilege(d.oid, 'CONNECT') THEN pg_database_size(d.oid) END"
#: These conditions exclude what a killed table restore leaves behind: its staging schema, and the privileges
#: of its loading role. In an incomplete database, that role's privileges on its own objects are kept.
_NO_LOAD_ROLE = f"!~ '^{LOAD_ROLE_PREFIX}'"
LASTING_GRANT = f"(pg_get_userbyid(grantee) {_NO_LOAD_ROLE} OR grantee = grantor)"
USER_SCHEMA = (
    f"nspname !~ '^(pg_|{NEW_PREFIX}|{OLD_PREFIX})'"
    f" AND nspname NOT IN ('information_schema', '{AIDS_SCHEMA}')"
)

#: Names pgBackRest's archive, if the server has one. The rest of the command may hold a secret.
_WAL_ARCHIVE = r"""
(SELECT concat_ws(' stanza ', 'pgBackRest', substring(setting FROM '(?i)stanza[= ]+["'']?([\w.-]+)'))
 FROM pg_settings WHERE name = 'archive_command' AND setting ~* 'pgbackrest')
"""

#: roles, tablespaces, settings and databases of the server
GLOBALS_SQL = f"""
SELECT json_build_object(
 'roles', (SELECT coalesce(json_agg(to_jsonb(r) || jsonb_build_object(
    'comment', shobj_description(r.oid, 'pg_authid'),
    'settings', (SELECT s.setconfig FROM pg_db_role_setting s WHERE s.setrole = r.oid AND s.setdatabase = 0))
    ORDER BY r.rolname), '[]') FROM pg_authid r
    WHERE r.rolname !~ '^(pg_|{LOAD_ROLE_PREFIX})'),
 'superuser', (SELECT rolname FROM pg_authid WHERE oid = 10),
 'settings', (SELECT s.setconfig FROM pg_db_role_setting s WHERE s.setrole = 0 AND s.setdatabase = 0),
 'configuration', {CONFIGURATION}, 'records', {RECORDS}, 'address', {ADDRESS}, 'archive', {_WAL_ARCHIVE},
 'keywords', array(SELECT word FROM pg_get_keywords() WHERE catcode <> 'U'),
 'memberships', (SELECT coalesce(json_agg(to_jsonb(m) || jsonb_build_object('role', g.rolname,
    'member_name', u.rolname, 'grantor_name', b.rolname) ORDER BY g.rolname, u.rolname, b.rolname), '[]')
    FROM pg_auth_members m JOIN pg_authid g ON g.oid = m.roleid JOIN pg_authid u ON u.oid = m.member
    LEFT JOIN pg_authid b ON b.oid = m.grantor
    WHERE NOT (g.rolname ~ '^pg_' AND u.rolname ~ '^pg_') AND u.rolname {_NO_LOAD_ROLE}),
 'tablespaces', (SELECT coalesce(json_agg(json_build_object('name', t.spcname,
    'owner', pg_get_userbyid(t.spcowner), 'location', pg_tablespace_location(t.oid),
    'options', t.spcoptions) ORDER BY t.spcname), '[]')
    FROM pg_tablespace t WHERE t.spcname !~ '^pg_'),
 'texts', (SELECT json_agg(json_build_array(what, encode(textsend(said), 'hex')) ORDER BY what) FROM (
    SELECT 'the name of role ' || rolname, rolname::text FROM pg_authid
    UNION ALL SELECT 'the comment on ' || pg_describe_object(classoid, objoid, 0), description
      FROM pg_shdescription
    UNION ALL SELECT concat_ws(' ', 'the settings of', nullif(setrole, 0)::regrole, datname), setconfig::text
      FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase) t(what, said)
    WHERE encode(textsend(said), 'hex') ~ '^(..)*[89a-f]'),
 'databases', (SELECT coalesce(json_agg(to_jsonb(d) || jsonb_build_object(
    'owner', pg_get_userbyid(d.datdba),
    'encoding_name', pg_encoding_to_char(d.encoding),
    'tablespace', (SELECT spcname FROM pg_tablespace WHERE oid = d.dattablespace),
    'comment', shobj_description(d.oid, 'pg_database'),
    'bytes', {BYTES_OF_D},
    'owned', pg_has_role(datdba, 'USAGE'),
    'acl', d.datacl::text[],
    'subscriptions', (SELECT json_object_agg(subname, subenabled) FROM pg_subscription WHERE subdbid = d.oid),
    'labels', (SELECT json_agg(ARRAY[provider, label]) FROM pg_shseclabel WHERE objoid = d.oid),
    'grants', (SELECT json_agg(json_build_object(
        'grantor', pg_get_userbyid(a.grantor),
        'grantee', CASE WHEN a.grantee = 0 THEN NULL ELSE pg_get_userbyid(a.grantee) END,
        'privilege', a.privilege_type, 'grantable', a.is_grantable))
      FROM aclexplode(d.datacl) a WHERE {LASTING_GRANT}),
    'settings', (SELECT coalesce(json_agg(json_build_object('role', u.rolname, 'config', s.setconfig)
        ORDER BY u.rolname NULLS FIRST), '[]')
      FROM pg_db_role_setting s LEFT JOIN pg_authid u ON u.oid = s.setrole WHERE s.setdatabase = d.oid))
    ORDER BY (d.datname <> 'template1'), d.datname), '[]') FROM pg_database d))
"""  # noqa: S608  constants of this file

#: `GLOBALS_SQL` for a role that may read neither passwords nor the server's files
_WITHOUT_SUPERUSER = (
    GLOBALS_SQL.replace(" pg_authid", " pg_roles")
    .replace("to_jsonb(r)", "to_jsonb(r) - 'rolpassword'")
    .replace(_IN_FILES, "NULL")
    .replace(
        "'records',", "'passwords', has_column_privilege('pg_authid', 'rolpassword', 'SELECT'), 'records',"
    )
)
_PASSWORDS = "SELECT json_object_agg(rolname, rolpassword) FROM pg_authid"

#: GRANT ... ON PARAMETER, since PostgreSQL 15
PARAMETERS_SQL = """
SELECT coalesce(json_agg(json_build_object('name', p.parname, 'grantor', pg_get_userbyid(a.grantor),
  'grantee', CASE WHEN a.grantee <> 0 THEN pg_get_userbyid(a.grantee) END,
  'privilege', a.privilege_type, 'grantable', a.is_grantable) ORDER BY p.parname), '[]')
FROM pg_parameter_acl p, aclexplode(p.paracl) a WHERE a.grantee <> 10
"""
_PARAMETERS_FROM = 15

#: the schemas of users, and the members of extensions; as lists they need no join, which is slow to plan
_LISTS = f"""WITH s AS (SELECT oid FROM pg_namespace WHERE {USER_SCHEMA}),
 e AS (SELECT classid, objid FROM pg_depend WHERE refclassid = 'pg_extension'::regclass AND deptype = 'e')"""  # noqa: S608  constants


def _non_member(catalog: str, oid: str = "oid") -> str:
    """Return an SQL condition that the object `oid` of this `catalog` does not belong to an extension.

    The surrounding query must list the members of extensions in a CTE named ``e``.
    """
    return f"('{catalog}'::regclass, {oid}) NOT IN (TABLE e)"


def user_defined(schema: str) -> str:
    """Return an SQL condition for the objects that users have created in their own schemas.

    `schema` is the column with the schema's OID. The surrounding query must list the users' schemas in a CTE
    named ``s``. The bound on the OID lets an index skip the thousands of objects that initdb creates.
    """
    return f"oid >= {FIRST_OWN_OID} AND ({schema} IN (TABLE s)) IS TRUE"


#: excludes the rows of pg_type that belong to a table or a view
NO_ROW_TYPE = "(typrelid = 0 OR typrelid IN (SELECT oid FROM pg_class WHERE relkind = 'c'))"
#: Indexes on tables of extensions. No dump holds them: a restore gets what the extension's version creates,
#: and none that a user added.
EXTENSION_INDEXES = "extension_indexes"
#: ``r`` are the relations, and ``i`` the indexes. OFFSET forces lookups by index, whatever the statistics.
_COUNTED = {
    "tables": "r WHERE relkind IN ('r','p','f')",
    "indexes": "i",
    EXTENSION_INDEXES: f"i WHERE NOT {_non_member('pg_class', 'indrelid')}",
    "views": "r WHERE relkind = 'v'",
    "materialized_views": "r WHERE relkind = 'm'",
    "sequences": "r WHERE relkind = 'S'",
    "functions": f"pg_proc WHERE {user_defined('pronamespace')} AND {_non_member('pg_proc')}",
    "triggers": "r, LATERAL (SELECT FROM pg_trigger WHERE tgrelid = r.oid AND NOT tgisinternal OFFSET 0) t"
    " WHERE relhastriggers",
    "constraints": f"pg_constraint WHERE contype IN ('c','f','p','u','x') AND {user_defined('connamespace')}"
    f" AND {_non_member('pg_class', 'conrelid')}",
    "types": f"pg_type WHERE {user_defined('typnamespace')} AND {_non_member('pg_type')} AND typelem = 0"
    f" AND typtype IN ('b','c','d','e','r') AND {NO_ROW_TYPE}",
    # "public" is counted even if it was dropped: every new database has it, and a dump does not drop it
    "schemas": f"(SELECT nspname FROM pg_namespace WHERE {USER_SCHEMA} AND {_non_member('pg_namespace')}"  # noqa: S608  constants
    " UNION SELECT 'public') n",
    "event_triggers": f"pg_event_trigger WHERE {_non_member('pg_event_trigger')}",
    "large_objects": "pg_largeobject_metadata",
    "extensions": "pg_extension",
}
#: Object counts per kind, without the members of extensions. pg_dump skips invalid indexes, except those of
#: partitioned tables.
COUNTS = f"""
SELECT ({_LISTS},
 r AS (SELECT oid, relkind, relhastriggers FROM pg_class
  WHERE {user_defined("relnamespace")} AND {_non_member("pg_class")}),
 i AS (SELECT indrelid FROM r, LATERAL (SELECT * FROM pg_index WHERE indexrelid = r.oid OFFSET 0) x
  WHERE relkind IN ('i','I') AND (indisvalid OR relkind = 'I'))
 SELECT json_build_object(
  {", ".join(f"'{kind}', (SELECT count(*) FROM {rows})" for kind, rows in _COUNTED.items())}))
"""  # noqa: S608  constants

#: bytes of the largest tables as of the last VACUUM or ANALYZE, because measuring them would take locks
SIZES = f"""
SELECT coalesce(json_object_agg(name, bytes), '{{}}') FROM (
 SELECT format('%I.%I', n.nspname, c.relname) AS name,
  (c.relpages + coalesce(t.relpages, 0)) * current_setting('block_size')::bigint AS bytes
 FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_class t ON t.oid = c.reltoastrelid
 WHERE c.relkind IN ('r','m') AND {USER_SCHEMA} ORDER BY 2 DESC, 1 LIMIT {SIZED}) s WHERE bytes > 0
"""  # noqa: S608  constants of this file

_MONEY = "('money'::regtype, 'money[]'::regtype)"
#: the locale in which this session, and so pg_dump's, spells amounts of money; "" if no type holds any
MONEY_LOCALE = f"""
SELECT to_json(CASE WHEN EXISTS (SELECT FROM pg_attribute WHERE attrelid >= {FIRST_OWN_OID}
  AND atttypid IN {_MONEY}) OR EXISTS (SELECT FROM pg_type WHERE typbasetype IN {_MONEY})
 OR EXISTS (SELECT FROM pg_range WHERE rngsubtype IN {_MONEY})
 THEN current_setting('lc_monetary') ELSE '' END)
"""  # noqa: S608  constants of this file


@dataclass(frozen=True, slots=True)
class ServerGlobals:
    """The shared catalogs of a server, as JSON rows."""

    #: These rows contain password hashes: never log or store them.
    roles: tuple[Mapping[str, Any], ...]
    superuser: str
    memberships: tuple[Mapping[str, Any], ...]
    tablespaces: tuple[Mapping[str, Any], ...]
    databases: tuple[Mapping[str, Any], ...]
    algorithm: Algorithm
    #: ``name=value`` entries that apply to all roles
    settings: tuple[str, ...] = ()
    #: describes the texts that were written from a database with another encoding; psql drops invalid UTF-8
    garbled: tuple[str, ...] = ()
    #: the server's settings that affect a load
    configuration: Mapping[str, str] = field(default_factory=dict)
    #: the records of earlier restores into this server
    records: tuple[str, ...] = ()
    #: the words that need quotes when used as names
    keywords: frozenset[str] = frozenset()
    #: whether the login could read the passwords of `roles`
    has_passwords: bool = True
    #: the settings that say where the server listens
    address: Mapping[str, str] = field(default_factory=dict)
    #: such as "pgBackRest stanza main", if the server archives its WAL there
    wal_archive: str = ""


def read_globals(context: EngineContext, login: Login) -> ServerGlobals:
    """Read the shared catalogs of a server, and which digest program its container has."""
    answer = ask(
        context, login, GLOBALS_SQL if login.superuser else _WITHOUT_SUPERUSER, seconds=_TIMEOUT_SECONDS
    )
    document = decode(answer.stdout, login)
    roles = document["roles"]
    has_passwords = login.superuser
    if document.get("passwords"):  # pg_read_all_data includes them
        with suppress(RunFailed):  # a managed service may hide them in spite of that
            passwords = query(context, login, _PASSWORDS)
            roles = [{**role, "rolpassword": passwords.get(role["rolname"])} for role in roles]
            has_passwords = True
    return ServerGlobals(
        roles=tuple(roles),
        superuser=str(document["superuser"]),
        memberships=tuple(document["memberships"]),
        tablespaces=tuple(document["tablespaces"]),
        databases=tuple(document["databases"]),
        algorithm=answer.algorithm,
        settings=tuple(document["settings"] or ()),
        garbled=tuple(what for what, stored in document.get("texts") or () if not _is_utf8(stored)),
        configuration=document.get("configuration") or {},
        records=tuple(document.get("records", ())),
        keywords=frozenset(document.get("keywords", ())),
        has_passwords=has_passwords,
        address=document.get("address") or {},
        wal_archive=document.get("archive") or "",
    )


def read_databases(context: EngineContext, login: Login) -> dict[str, Mapping[str, Any]]:
    """Return the ``oid`` and ``comment`` of every database, by name."""
    row = "json_build_object('oid', oid::bigint, 'comment', shobj_description(oid, 'pg_database'))"
    return dict(query(context, login, f"SELECT json_object_agg(datname, {row}) FROM pg_database"))  # noqa: S608  constants


def _is_utf8(hexadecimal: str) -> bool:
    stored = bytes.fromhex(hexadecimal)
    return stored.decode(errors="ignore").encode() == stored


def parameter_grants_sql(major: int) -> str:
    """Return the query for privileges on parameters. Before PostgreSQL 15 there are none."""
    return PARAMETERS_SQL if major >= _PARAMETERS_FROM else "SELECT '[]'::json"


def read_counts(context: EngineContext, login: Login, database: str) -> dict[str, int]:
    """Count the objects of each kind in a database, without the members of extensions."""
    # The query goes through stdin: arguments are sent in the URL of an exec, which proxies limit to 8 KiB
    (document,) = query_all(context, login, [COUNTS], database=database, seconds=_TIMEOUT_SECONDS)
    return dict(document)
