"""Reads owners and privileges in a database, and which objects only a superuser can create.

pg_dump mixes owners and privileges with the content, so only a superuser could replay it. Here they are read
separately, so that an unprivileged role can load the content.
"""

# ruff: noqa: S608, ISC004 - SQL made of the constants of this file, one piece per line

from __future__ import annotations

from hasteward_sql.postgresql.collect.catalog import (
    COUNTS,
    FIRST_OWN_OID,
    LASTING_GRANT,
    MONEY_LOCALE,
    NO_ROW_TYPE,
    SIZES,
    TRUSTED_V,
    USER_SCHEMA,
)
from hasteward_sql.postgresql.collect.extension_tables import MEMBERS
from hasteward_sql.postgresql.names import AIDS_TRIGGER

_PG_CATALOG = 11
_PUBLICATION_SCHEMAS_FROM = 15

_CURRENT_DATABASE = "(SELECT oid FROM pg_database WHERE datname = current_database())"
#: pg_dump leaves them out for any role but a superuser
_DUMPED_SUBSCRIPTION = f"subdbid = {_CURRENT_DATABASE} AND current_setting('is_superuser')::bool"
_USER_TRIGGER = f"evtname !~ '^{AIDS_TRIGGER}'"
#: schemas with user content, and pg_catalog, whose privileges are dumped too
_SCHEMAS = (
    "n AS (SELECT oid, nspname <> 'pg_catalog' AS own FROM pg_namespace"
    f" WHERE nspname = 'pg_catalog' OR {USER_SCHEMA})"
)
#: members of extensions
_MEMBERS = (
    "e AS (SELECT classid c, objid o FROM pg_depend"
    " WHERE refclassid = 'pg_extension'::regclass AND deptype = 'e')"
)


def _in_schema(kind: str, catalog: str, prefix: str, *, acl: bool = False, where: str = "true") -> str:
    """Return a SELECT of the owners and privileges of one kind of object that lives in a schema.

    The columns are kind, catalog, OID, owner, ACL, and whether a user created the object. `kind` is an SQL
    expression for the keyword in ALTER and GRANT. `prefix` starts the catalog's column names, as "rel" does
    in pg_class. `acl` says whether the catalog has an ACL column.
    """
    acl_column = f"{prefix}acl" if acl else "NULL"
    return (
        f"SELECT {kind}, '{catalog}'::regclass, o.oid, {prefix}owner, {acl_column},"
        f" o.oid >= {FIRST_OWN_OID} AND {prefix}namespace <> {_PG_CATALOG} FROM {catalog} o"
        f" WHERE ({prefix}namespace IN (SELECT oid FROM n)) IS TRUE AND {where}"
    )


def _without_schema(kind: str, catalog: str, prefix: str, *, acl: bool = False, where: str = "true") -> str:
    """Return a SELECT of the owners and privileges of one kind of object that has no schema.

    The columns are kind, catalog, OID, owner, ACL, and whether a user created the object. `kind` is the
    keyword in ALTER and GRANT. `prefix` starts the catalog's column names, as "lan" does in pg_language.
    `acl` says whether the catalog has an ACL column.
    """
    acl_column = f"{prefix}acl" if acl else "NULL"
    return (
        f"SELECT '{kind}', '{catalog}'::regclass, oid, {prefix}owner, {acl_column}, oid >= {FIRST_OWN_OID}"
        f" FROM {catalog} WHERE {where}"
    )


_OF_TABLES = "relkind IN ('r','p','v','m','f','S') AND relpersistence <> 't'"
_OF_TYPES = f"typtype IN ('b','c','d','e','r') AND typinput <> 'array_in'::regproc AND {NO_ROW_TYPE}"
#: A recreated schema "public" has no ACL, but a restore starts with initdb's schema, which is open to all.
_SCHEMA_ACL = "coalesce(nspacl, CASE nspname WHEN 'public' THEN acldefault('n', nspowner) END)"
_OBJECTS_WITH_ACL = (
    f"SELECT 'SCHEMA', 'pg_namespace'::regclass, oid, nspowner, {_SCHEMA_ACL}, own FROM pg_namespace"
    " JOIN n USING (oid)",
    _in_schema(
        "CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END",
        "pg_class",
        "rel",
        acl=True,
        where=_OF_TABLES,
    ),
    _in_schema("CASE prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'ROUTINE' END", "pg_proc", "pro", acl=True),
    _in_schema("'TYPE'", "pg_type", "typ", acl=True, where=_OF_TYPES),
    _without_schema("LANGUAGE", "pg_language", "lan", acl=True),
    _without_schema("FOREIGN DATA WRAPPER", "pg_foreign_data_wrapper", "fdw", acl=True),
    _without_schema("FOREIGN SERVER", "pg_foreign_server", "srv", acl=True),
    "SELECT 'LARGE OBJECT', 'pg_largeobject'::regclass, oid, lomowner, lomacl, true"
    " FROM pg_largeobject_metadata",
)
_OBJECTS_WITHOUT_ACL = (
    # without shell operators, which are only referenced by others and never dumped
    _in_schema("'OPERATOR'", "pg_operator", "opr", where="oprcode <> 0"),
    _in_schema("'OPERATOR CLASS'", "pg_opclass", "opc"),
    _in_schema("'OPERATOR FAMILY'", "pg_opfamily", "opf"),
    _in_schema("'COLLATION'", "pg_collation", "coll"),
    _in_schema("'CONVERSION'", "pg_conversion", "con"),
    _in_schema("'STATISTICS'", "pg_statistic_ext", "stx"),
    _in_schema("'TEXT SEARCH DICTIONARY'", "pg_ts_dict", "dict"),
    _in_schema("'TEXT SEARCH CONFIGURATION'", "pg_ts_config", "cfg"),
    _without_schema("PUBLICATION", "pg_publication", "pub"),
    _without_schema("EVENT TRIGGER", "pg_event_trigger", "evt", where=_USER_TRIGGER),
)
#: before PostgreSQL 14, only a superuser may read the oid of a subscription
_SUBSCRIPTIONS = _without_schema("SUBSCRIPTION", "pg_subscription", "sub", where=_DUMPED_SUBSCRIPTION)
_HEAD = f"WITH {_SCHEMAS}, {_MEMBERS}, t(kind, class, id, owner, acl, own) AS ("
#: A procedure is named with its OUT parameters too, because two procedures may differ in those alone. A large
#: object may have been unlinked since the snapshot.
_NAME = (
    "CASE kind WHEN 'PROCEDURE' THEN (SELECT format('%s.%I(%s)', pronamespace::regnamespace, proname,"
    " pg_get_function_identity_arguments(oid)) FROM pg_proc WHERE oid = id)"
    " WHEN 'LARGE OBJECT' THEN id::text ELSE (pg_identify_object(class, id, 0)).identity END"
)
#: without sequences owned by a column, which get the owner of their table
_OWNERS = f"""
SELECT coalesce(json_agg(json_build_array(kind, {_NAME},
 pg_get_userbyid(owner))), '[]') FROM t WHERE own AND (class::oid, id) NOT IN (SELECT c, o FROM e)
 AND NOT (kind = 'SEQUENCE' AND EXISTS (SELECT FROM pg_depend WHERE classid = class AND objid = id
 AND refclassid = class AND deptype IN ('a','i')))
"""
_GRANTS = (
    "(SELECT coalesce(json_agg(json_build_object('grantor', pg_get_userbyid(grantor), 'grantee',"
    " CASE WHEN grantee <> 0 THEN pg_get_userbyid(grantee) END, 'privilege', privilege_type,"
    " 'grantable', is_grantable) ORDER BY n), '[]')"
    " FROM aclexplode({0}) WITH ORDINALITY a(grantor, grantee, privilege_type, is_grantable, n)"
    f" WHERE {LASTING_GRANT})"
)
_PRIVILEGES = f"""
, c AS (SELECT kind, class, id, owner, acl, 0 AS sub, NULL AS col FROM t UNION ALL
 SELECT 'TABLE', 'pg_class'::regclass, attrelid, relowner, attacl, attnum, quote_ident(attname)
 FROM pg_attribute JOIN pg_class r ON r.oid = attrelid
 WHERE NOT attisdropped AND {_OF_TABLES} AND (relnamespace IN (SELECT oid FROM n)) IS TRUE)
SELECT json_build_object('rights', (SELECT coalesce(json_agg(json_build_object('kind', kind, 'name',
 {_NAME}, 'owner', pg_get_userbyid(owner), 'column', col, 'before',
 (SELECT coalesce(json_agg(DISTINCT pg_get_userbyid(grantee)), '[]') FROM aclexplode(initprivs)
 WHERE grantee <> 0), 'grants', {_GRANTS.format("acl")}) ORDER BY class, id, sub), '[]')
 FROM c LEFT JOIN pg_init_privs ON classoid = class AND objoid = id AND objsubid = sub
 WHERE acl IS NOT NULL AND acl IS DISTINCT FROM initprivs),
 'defaults', (SELECT coalesce(json_agg(json_build_object('role', pg_get_userbyid(defaclrole), 'schema',
 (SELECT nspname FROM pg_namespace s WHERE s.oid = defaclnamespace), 'type', defaclobjtype,
 'grants', {_GRANTS.format("defaclacl")}) ORDER BY defaclrole, defaclnamespace, defaclobjtype), '[]')
 FROM pg_default_acl),
 'named', array(SELECT rolname FROM pg_roles WHERE oid IN (SELECT unnest(polroles) FROM pg_policy
 UNION ALL SELECT umuser FROM pg_user_mappings)
 OR 'role=' || rolname IN (SELECT unnest(proconfig) FROM pg_proc WHERE oid >= {FIRST_OWN_OID})))
"""


def _select_by_name(word: str, catalog: str, name: str, where: str = "true") -> str:
    """Return a SELECT of catalog, OID and description for a kind of object that needs a superuser.

    The description is `word` followed by the column `name`, such as ``event trigger audit``.
    """
    return f"SELECT '{catalog}'::regclass, oid, format('{word} %I', {name}) FROM {catalog} WHERE {where}"


def _select_by_identity(word: str, catalog: str, where: str = "true") -> str:
    """Return a SELECT of catalog, OID and description for a kind of object that needs a superuser.

    The description is `word` followed by the object's full identity, because its name alone is ambiguous.
    """
    name = f"(pg_identify_object('{catalog}'::regclass, oid, 0)).identity"
    return (
        f"SELECT '{catalog}'::regclass, oid, '{word} ' || {name} FROM {catalog} x"
        f" WHERE oid >= {FIRST_OWN_OID} AND {where}"
    )


_ROUTINES = (
    "SELECT 'pg_proc'::regclass, p.oid, format('function %s ({0})', p.oid::regprocedure{1}) FROM pg_proc p"
    " JOIN pg_language l ON l.oid = prolang WHERE p.oid >= 16384 AND {2}"
)
#: constructor functions of range types are created with the type, not by the dump
_UNTRUSTED = (
    "NOT lanpltrusted AND prokind <> 'a' AND NOT EXISTS (SELECT FROM pg_depend"
    " WHERE classid = 'pg_proc'::regclass AND objid = p.oid AND deptype = 'i')"
)
#: Whether a function sets a parameter that only a superuser may set. That includes parameters unknown to the
#: session: custom parameters, and those of a library that is not loaded. PL/pgSQL is loaded during a restore.
_HAS_SUPERUSER_SETTINGS = (
    "EXISTS (SELECT FROM unnest(proconfig) s, split_part(s, '=', 1) k WHERE k NOT IN (SELECT name"
    " FROM pg_settings WHERE context = 'user') AND k !~ '^plpgsql[.](?!variable_conflict)')"
)


def _user_mappings(description: str, option: str) -> str:
    """Return a SELECT of the user mappings with an option that only a superuser may set.

    `option` is a regular expression for it, and `description` says it in words, such as "with a certificate".
    """
    return (
        "SELECT 'pg_user_mapping'::regclass, umid,"
        f" format('user mapping for server %I {description}', srvname)"
        f" FROM pg_user_mappings, unnest(umoptions) x WHERE x ~* '^({option})'"
    )


#: only PostgreSQL 19 and newer have the second column
_PUBLISHES_ALL = """(puballtables OR to_jsonb(pg_publication) @> '{"puballsequences": true}')"""
_SUPERUSER_OBJECTS = (
    _select_by_name("event trigger", "pg_event_trigger", "evtname", _USER_TRIGGER),
    _ROUTINES.format("language %s", ", lanname", _UNTRUSTED),
    _ROUTINES.format("leakproof", "", "proleakproof"),
    _ROUTINES.format("planner support", "", "prosupport <> 0"),
    _ROUTINES.format("with settings of a superuser", "", _HAS_SUPERUSER_SETTINGS),
    "SELECT 'pg_proc'::regclass, aggfnoid, format('aggregate %s (internal state)', aggfnoid::regprocedure)"
    f" FROM pg_aggregate WHERE aggfnoid >= {FIRST_OWN_OID}"
    " AND 'internal'::regtype IN (aggtranstype, aggmtranstype)",
    "SELECT 'pg_type'::regclass, oid, format('type %s', oid::regtype) FROM pg_type"
    f" WHERE oid >= {FIRST_OWN_OID} AND (typtype = 'b' AND typinput <> 'array_in'::regproc OR typtype = 'p')",
    "SELECT 'pg_cast'::regclass, oid, format('cast from %s to %s', castsource::regtype, casttarget::regtype)"
    f" FROM pg_cast WHERE oid >= {FIRST_OWN_OID} AND (castmethod = 'b' OR NOT EXISTS (SELECT FROM pg_type t"
    f" WHERE t.oid IN (castsource, casttarget) AND t.oid >= {FIRST_OWN_OID}"
    " AND NOT EXISTS (SELECT FROM e WHERE o = t.oid)))",
    _select_by_identity("operator class", "pg_opclass"),
    _select_by_identity(
        "operator family", "pg_opfamily", "NOT EXISTS (SELECT FROM pg_opclass WHERE opcfamily = x.oid)"
    ),
    _select_by_name("text search parser", "pg_ts_parser", "prsname"),
    _select_by_name("text search template", "pg_ts_template", "tmplname"),
    _select_by_name("language", "pg_language", "lanname"),
    _select_by_name("access method", "pg_am", "amname"),
    "SELECT 'pg_transform'::regclass, t.oid, format('transform for %s language %I', trftype::regtype,"
    " lanname) FROM pg_transform t JOIN pg_language l ON l.oid = trflang",
    _select_by_name("foreign-data wrapper", "pg_foreign_data_wrapper", "fdwname"),
    _select_by_name("publication", "pg_publication", "pubname", _PUBLISHES_ALL),
    f"SELECT 'pg_subscription'::regclass, {FIRST_OWN_OID}, format('subscription %I', subname)"
    f" FROM pg_subscription WHERE {_DUMPED_SUBSCRIPTION}",
    _user_mappings("without a password", "password_required=(false|off)"),
    _user_mappings("with a certificate", "sslcert=|sslkey="),
    "SELECT 'pg_class'::regclass, ftrelid, format('foreign table %s (file_fdw)', ftrelid::regclass)"
    " FROM pg_foreign_table JOIN pg_foreign_server s ON s.oid = ftserver"
    " JOIN pg_foreign_data_wrapper w ON w.oid = srvfdw JOIN pg_proc p ON p.oid = fdwvalidator"
    " WHERE proname = 'file_fdw_validator'",
    "SELECT classoid, objoid, format('security label of provider %s', provider) FROM pg_seclabel"
    f" WHERE objoid >= {FIRST_OWN_OID}",
)
_SCHEMA_PUBLICATIONS = (
    "SELECT 'pg_publication'::regclass, p.oid, format('publication %I', pubname)"
    " FROM pg_publication_namespace JOIN pg_publication p ON p.oid = pnpubid"
)
_EXTENSIONS = f"""
(SELECT coalesce(json_agg(json_build_object('name', extname, 'version', extversion, 'schema', nspname,
 'config', extconfig IS NOT NULL, 'outside', nspname IN ('public', 'pg_catalog')
 OR EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_namespace'::regclass AND objid = n.oid
 AND deptype = 'e')) ORDER BY x.oid), '[]')
 FROM pg_extension x JOIN pg_namespace n ON n.oid = extnamespace WHERE x.oid >= {FIRST_OWN_OID})
"""
#: The privileges that the user lacks to restore this database; null for a superuser. Nothing is reported for
#: a built-in database without tables, because nobody restores it.
_MISSING_PRIVILEGES = f"""
(SELECT json_build_object('user', rolname, 'createdb', used AND NOT rolcreatedb,
 'database', used AND NOT pg_has_role(datdba, 'USAGE'),
 'extensions', array(SELECT DISTINCT name FROM pg_available_extension_versions v
   WHERE used AND installed AND superuser AND NOT {TRUSTED_V} ORDER BY 1),
 'owners', array(SELECT o.rolname FROM pg_roles o WHERE used AND NOT o.rolsuper
   AND NOT pg_has_role(o.oid, 'USAGE') AND o.oid IN (SELECT refobjid FROM pg_shdepend
     WHERE dbid = d.oid AND deptype = 'o') ORDER BY 1))
 FROM pg_roles, pg_database d, LATERAL (SELECT datname NOT IN ('postgres', 'template1')
   OR EXISTS (SELECT FROM pg_class WHERE oid >= {FIRST_OWN_OID} AND relkind = 'r')) u(used)
 WHERE rolname = current_user AND NOT rolsuper AND datname = current_database())
"""


def _requirements_sql(branches: tuple[str, ...], lacks: str) -> str:
    """Return the query for what a restore needs: superuser-only objects, extensions and privileges.

    `branches` select the objects that only a superuser can create. `lacks` is an SQL expression for the
    privileges that the current user lacks.
    """
    return (
        f"WITH {_MEMBERS} SELECT json_build_object('superuser', (SELECT coalesce(json_agg(DISTINCT w), '[]')"
        f" FROM ({' UNION ALL '.join(branches)}) x(c, o, w) WHERE o >= {FIRST_OWN_OID}"
        f" AND (c::oid, o) NOT IN (SELECT c, o FROM e)), 'extensions', {_EXTENSIONS}, 'members', {MEMBERS},"
        f" 'lacks', {lacks})"
    )


def _objects_cte(branches: tuple[str, ...]) -> str:
    """Return the WITH clause whose table ``t`` lists a database's objects, with owners and privileges.

    Each SELECT in `branches` contributes one kind of object.
    """
    return f"{_HEAD}{' UNION ALL '.join(branches)})"


def ownership_queries(major: int, *, superuser: bool = False) -> dict[str, str]:
    """Return the queries for a database's owners, privileges and superuser-only objects, by name.

    For a `superuser`, the owners of subscriptions are read too, and missing privileges are not looked for.
    """
    schema_publications = (_SCHEMA_PUBLICATIONS,) if major >= _PUBLICATION_SCHEMAS_FROM else ()
    subscriptions = (_SUBSCRIPTIONS,) if superuser else ()
    return {
        "owners": _objects_cte(_OBJECTS_WITH_ACL + _OBJECTS_WITHOUT_ACL + subscriptions) + _OWNERS,
        "rights": _objects_cte(_OBJECTS_WITH_ACL) + _PRIVILEGES,
        "superuser": _requirements_sql(
            _SUPERUSER_OBJECTS + schema_publications, "NULL" if superuser else _MISSING_PRIVILEGES
        ),
    }


def catalog_statements(major: int, *, superuser: bool, large_objects: bool = True) -> dict[str, str]:
    """Return all catalog queries that a backup runs in a database, by the name of their result.

    Without `large_objects`, they describe the database as if it had none.
    """
    queries = {"counts": COUNTS} | ownership_queries(major, superuser=superuser)
    queries |= {"sizes": SIZES, "money_locale": MONEY_LOCALE}
    if large_objects:
        return queries
    listing = "FROM pg_largeobject_metadata"
    return {name: sql.replace(listing, f"{listing} WHERE false") for name, sql in queries.items()}
