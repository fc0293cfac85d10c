"""Checks the privileges of a user who is not a superuser, as in a managed service. Nothing is changed."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from itertools import chain

from hasteward import EngineContext, Refused, RestoreOptions, RestoreSource, some_of
from hasteward_sql.mysql.collect.catalog import Schema, account_name, is_ours
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.collect.foreign_keys import crossings_of, read_parents
from hasteward_sql.mysql.collect.privilege_checks import (
    check_each_schema,
    check_routines,
    check_schema_privileges,
    needed_to_see,
)
from hasteward_sql.mysql.dump.definition_reader import read_definitions
from hasteward_sql.mysql.facts.account_rights import Grant
from hasteward_sql.mysql.facts.privileges import TABLE_PRIVILEGES
from hasteward_sql.mysql.facts.program_rewrite import User, definers_in, kinds_in, statements
from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.facts.session_settings import LOG_BIN
from hasteward_sql.mysql.restore.load.snapshot import RestoreItem

_PRIVILEGES_BY_KIND = {
    "views": ("CREATE VIEW",),
    "triggers": ("TRIGGER",),
    "routines": ("CREATE ROUTINE", "ALTER ROUTINE"),
    "events": ("EVENT",),
}
_LOGGED = "@@log_bin AND NOT @@log_bin_trust_function_creators"
#: the first words of DETERMINISTIC, NO SQL and READS SQL DATA, as a server prints them
_DECLARING = {b"DETERMINISTIC", b"NO", b"READS"}
_ANY_DEFINER_SINCE = (8, 2)
_SYSTEM_USERS_SINCE = (8, 0, 16)
_SYSTEM_USERS = (
    "WITH RECURSIVE found (u, h) AS (SELECT USER, HOST FROM mysql.global_grants WHERE PRIV = 'SYSTEM_USER'"  # noqa: S608 - words of ours
    " UNION SELECT TO_USER, TO_HOST FROM mysql.role_edges JOIN found ON FROM_USER = u AND FROM_HOST = h)"
    f" SELECT {as_hex('u')}, {as_hex('h')} FROM found"
)


def check_restore(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    items: Sequence[RestoreItem],
    options: RestoreOptions,
) -> list[str]:
    """Raise Refused if the user lacks a privilege that restoring `items` needs. Return notes for the plan."""
    _check_incoming_functions(context, server, source, items)
    if server.privileges.unlimited:
        return []
    needs = _needed_by_schema(server, items, options)
    for parent in _foreign_parents(server, source, items, options):
        needs.setdefault(parent, []).append("REFERENCES")
    check_each_schema(server, needs)
    replaced = []
    ours = []
    for item in items:
        if not (item.names.fresh or item.table):
            replaced.append(item.live)
            ours += [item.names.new, item.names.old]
    incoming = _incoming_definitions(source, items)
    notes = check_swap(context, server, replaced, ours=ours, incoming=incoming, force=options.force)
    return notes + key_notes(context, server, [item.names.live for item in items])


def _needed_by_schema(
    server: Server, items: Sequence[RestoreItem], options: RestoreOptions
) -> dict[str, list[str]]:
    """Return the privileges that restoring `items` needs on each live and temporary schema."""
    needs: dict[str, list[str]] = {}
    for item in items:
        names = item.names
        privileges = list(TABLE_PRIVILEGES)
        for kind in _object_kinds(item):
            privileges += _PRIVILEGES_BY_KIND[kind]
        # MySQL creates no foreign key without it, even within one schema.
        may_have_keys = item.entry.get("referenced") and (item.belongings or not item.table)
        if server.flavour is Flavour.MYSQL and may_have_keys:
            privileges.append("REFERENCES")
        schemas = [names.live, names.new]
        if options.only_adds and options.keep_old:
            schemas.append(names.old)
        needs |= {schema: list(privileges) for schema in schemas}
        if not (names.fresh or item.table):
            needs[names.live] += needed_to_replace(server, item.live)
    return needs


def _foreign_parents(
    server: Server, source: RestoreSource, items: Sequence[RestoreItem], options: RestoreOptions
) -> list[str]:
    """Return the other schemas on which MySQL demands REFERENCES for the foreign keys of `items`.

    A grant on a single table may be enough, so a schema with such a grant is left out.
    """
    if server.flavour is not Flavour.MYSQL or options.is_copy or options.table:
        return []
    parents = {key.target for item in items for key in crossings_of(source.manifest, item.name)}
    for grant in filter(None, map(Grant.of, server.privileges.grants)):
        if grant.item:
            parents.discard(grant.schema)
    return sorted(parents)


def check_tablespaces(server: Server, missing: Sequence[str]) -> None:
    """Raise Refused if the user may not create the `missing` general tablespaces."""
    if missing and server.privileges.lacks(["CREATE TABLESPACE"]):
        raise Refused(
            f"the database user {server.user} cannot create the missing tablespaces {some_of(missing)}",
            hint=f"create them, or GRANT CREATE TABLESPACE ON *.* TO {server.grantee}",
            code="sql.privileges",
        )


def _incoming_definitions(source: RestoreSource, items: Sequence[RestoreItem]) -> Iterable[bytes]:
    """Return the SQL of the programs and views that `items` create. The dump is read only on iteration."""
    keys = []
    for item in items:
        if _object_kinds(item) and not item.table:
            keys += [f"{part}:{item.name}" for part in ("programs", "views")]
    sections = source.read(keys) if keys else ()
    of_schemas = (b"".join(map(bytes, chunks)) for _, chunks in sections)
    of_tables = (item.belongings.triggers for item in items if item.belongings)
    return chain(of_schemas, of_tables)


def _distrusts_creators(context: EngineContext, server: Server) -> bool:
    """Return whether the server has a binary log and log_bin_trust_function_creators is off.

    It then restricts who may create triggers and functions, and which functions.
    """
    return server.found.get(LOG_BIN) == "ON" and server.rows(context, f"SELECT {as_hex(_LOGGED)}") == [("1",)]


def _check_incoming_functions(
    context: EngineContext, server: Server, source: RestoreSource, items: Sequence[RestoreItem]
) -> None:
    """Raise Refused if the binary log forbids creating a function of the snapshot, even for a superuser.

    The server would refuse it only after the long load. To save a read of the dump, schemas that have live
    routines are skipped: `check_functions` checks those routines instead.
    """
    keys = [
        f"programs:{item.name}"
        for item in items
        if "routines" in _object_kinds(item) and not item.live.routines
    ]
    if not keys or not _distrusts_creators(context, server):
        return
    undeclared = []
    for section, chunks in source.read(keys):
        for program in list(statements(b"".join(map(bytes, chunks))))[1:]:  # after the dump's header
            kind, name = program.title()
            if kind == "function" and _DECLARING.isdisjoint(program.tokens):
                undeclared.append(f"{section.name}.{name}")
    if undeclared:
        raise Refused(
            "the server has a binary log and would not create these functions, which are not declared"
            f" DETERMINISTIC, NO SQL or READS SQL DATA: {some_of(undeclared)}",
            hint="SET GLOBAL log_bin_trust_function_creators = 1   (in the server; then run this again)",
            code="restore.functions",
        )


def key_notes(context: EngineContext, server: Server, schemas: Collection[str]) -> list[str]:
    """Return a note with the GRANTs that the user seems to lack for foreign keys from and to `schemas`.

    It is not a refusal, because it judges by the live keys and by grants on whole schemas. The snapshot may
    have other keys, and a grant on one table may be enough.
    """
    if not server.privileges.lacks(["ALTER", "REFERENCES"]):
        return []
    wanted = set()
    for (schema, _, _), (target, _) in read_parents(context, server).items():
        if target in schemas and schema not in schemas and not is_ours(schema):
            wanted.add(("ALTER", schema))
        if server.flavour is Flavour.MYSQL and (schema in schemas or target in schemas):
            wanted.add(("REFERENCES", target))
    grants = [
        f"GRANT {privilege} ON {identifier(server.privileges.pattern_for(schema))}.* TO {server.grantee}"
        for privilege, schema in sorted(wanted)
        if server.privileges.lacks([privilege], schema)
    ]
    if any(privilege == "REFERENCES" for privilege, _ in wanted) and not server.privileges.wildcards:
        # no pattern covers the schemas that a restore loads into
        grants += [
            f"GRANT {privilege} ON *.* TO {server.grantee}"
            for privilege in server.privileges.lacks(["REFERENCES"])
        ]
    return [f"a restore may fail at foreign keys without: {'; '.join(grants)}"] if grants else []


def needed_for_programs(schema: Schema) -> list[str]:
    """Return the privileges that it takes to create the views and programs of a schema."""
    needed: list[str] = []
    for kind, privileges in _PRIVILEGES_BY_KIND.items():
        if schema.counts[kind]:
            needed += privileges
    return needed


def needed_to_replace(server: Server, schema: Schema) -> list[str]:
    """Return the privileges on a live schema that a swap needs."""
    return [*needed_for_programs(schema), *TABLE_PRIVILEGES, *needed_to_see(server)]


def _object_kinds(item: RestoreItem) -> list[str]:
    """Return the kinds of objects besides tables that `item` restores, such as "views" or "triggers".

    If the manifest has no count for a kind, the snapshot is assumed to have such objects.
    """
    if item.table:
        return ["triggers"] if item.belongings and item.belongings.triggers else []
    counts = item.entry.get("counts") or {}
    return [kind for kind in _PRIVILEGES_BY_KIND if counts.get(kind, 1)]


def check_swap(
    context: EngineContext,
    server: Server,
    replaced: Sequence[Schema],
    *,
    ours: Collection[str],
    incoming: Iterable[bytes],
    force: bool,
) -> list[str]:
    """Raise Refused if the user cannot swap the `replaced` schemas. Return notes for the plan.

    `ours` are the temporary and kept schemas of the swap. The user must be able to create the `incoming`
    programs and views, and also the live ones, in case the swap is reverted. With `force`, a user who cannot
    name other definers becomes the definer instead.
    """
    if server.privileges.unlimited:
        return []
    check_each_schema(server, {schema.name: needed_to_replace(server, schema) for schema in replaced})
    # CREATE VIEW, because the swap tests each definer by creating a view in our schema
    check_schema_privileges(server, [*TABLE_PRIVILEGES, "CREATE VIEW"], filter(is_ours, ours))
    check_routines(context, server, replaced)
    notes = _visibility_notes(server) if replaced else []
    restricted_by_binlog = server.privileges.lacks(["SUPER"]) and _distrusts_creators(context, server)
    if server.sets_definers and not restricted_by_binlog and not _lacks_system_user(server):
        return notes
    live = list(chain.from_iterable(read_definitions(context, server, replaced)))
    texts = [*incoming, *live]
    # a user who cannot name other definers creates the incoming programs as its own
    check_system_users(context, server, _definers(texts if server.sets_definers else live))
    check_logged_programs(context, server, set(chain.from_iterable(map(kinds_in, texts))))
    return notes + check_definers(server, _definers(texts), force=force)


def may_create_triggers(context: EngineContext, server: Server, schema: str) -> bool:
    """Return whether privileges and the binary log let the user create triggers in `schema`."""
    if server.privileges.lacks(["TRIGGER"], schema):
        return False
    return not server.privileges.lacks(["SUPER"]) or not _distrusts_creators(context, server)


def check_logged_programs(context: EngineContext, server: Server, kinds: set[str]) -> None:
    """Refuse programs of these `kinds` if the binary log keeps the user from creating them."""
    restricted = kinds & {"trigger", "function"}
    if restricted and server.privileges.lacks(["SUPER"]) and _distrusts_creators(context, server):
        raise Refused(
            f"the server has a binary log, so {server.user} needs SUPER to create triggers and functions",
            hint="SET GLOBAL log_bin_trust_function_creators = 1 (a managed service has a parameter for it);"
            f" or GRANT SUPER ON *.* TO {server.grantee}",
            code="restore.functions",
        )


def _visibility_notes(server: Server) -> list[str]:
    """Return notes on the grants and foreign keys that a swap may break because the user cannot see them."""
    notes = []
    if not server.sees_accounts:
        notes.append(
            f"{server.user} cannot read grants on single routines: those of a replaced schema are lost"
        )
    if server.privileges.lacks(["SELECT"]):
        notes.append(f"a foreign key of a schema that {server.user} cannot see follows the replaced table")
    return notes


def _definers(texts: Iterable[bytes]) -> set[User]:
    """Return all definers of these dumped programs and views."""
    return set(chain.from_iterable(map(definers_in, texts)))


def _other_definers(server: Server, definers: set[User]) -> set[User]:
    """Return the definers other than the connected user."""
    return {definer for definer in definers if definer != server.privileges.account}


def _lacks_system_user(server: Server) -> bool:
    """Return whether the server knows the SYSTEM_USER privilege and the user does not have it."""
    has_system_users = server.flavour is Flavour.MYSQL and server.release >= _SYSTEM_USERS_SINCE
    return has_system_users and not server.privileges.has_any(["SYSTEM_USER"])


def check_system_users(context: EngineContext, server: Server, definers: set[User]) -> None:
    """Raise Refused if a definer may be a MySQL system user, and the connected user is not.

    Only a system user can create or drop a system user's programs, so the swap would stop halfway.
    """
    others = _other_definers(server, definers)
    if not others or not _lacks_system_user(server):
        return
    if server.sees_accounts:
        others &= set(server.rows(context, _SYSTEM_USERS))
    elif server.sets_definers:
        return  # the swap tries each definer before it changes anything
    if others:
        names = some_of(sorted(account_name(*definer) for definer in others))
        raise Refused(
            f"{server.user} lacks SYSTEM_USER, so it may be unable to drop or create the programs of {names}",
            hint="restore as their definer (--db-user NAME), or beside them: --database NAME --as NEW_NAME;"
            f" or GRANT SYSTEM_USER ON *.* TO {server.grantee}",
            code="restore.definers",
        )


def check_definers(server: Server, definers: set[User], *, force: bool) -> list[str]:
    """Raise Refused if the user cannot create objects for these definers. With `force`, return a note.

    The user then becomes the definer. That needs consent, because a program runs with its definer's
    privileges.
    """
    others = _other_definers(server, definers)
    if server.sets_definers or not others:
        return []
    names = some_of(sorted(account_name(*definer) for definer in others))
    if force:
        return [
            f"views and programs of {names} get {server.user} as their definer, and run with its privileges"
        ]
    raise Refused(
        f"{server.user} cannot create views and programs for other definers, and these have some: {names}",
        hint=f"restore as their definer (--db-user NAME); --force makes {server.user} their definer;"
        f" or GRANT {_definer_privileges(server)} ON *.* TO {server.grantee}",
        code="restore.definers",
    )


def _definer_privileges(server: Server) -> str:
    """Return the privileges for naming any account as a definer, even one that has been dropped."""
    if server.flavour is Flavour.MARIADB:
        return "SET USER"
    if server.is_mysql_5:
        return "SUPER"
    if server.release < _ANY_DEFINER_SINCE:
        return "SET_USER_ID"
    return "SET_ANY_DEFINER, ALLOW_NONEXISTENT_DEFINER"
