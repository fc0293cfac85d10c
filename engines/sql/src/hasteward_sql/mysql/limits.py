"""What a user who is no superuser cannot restore, as in a managed service. Nothing is changed here."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from itertools import chain

from hasteward import EngineContext, Refused, RestoreOptions, RestoreSource, some_of
from hasteward_sql.mysql.catalog import Schema, account_name, is_ours
from hasteward_sql.mysql.client import Flavour, Server, shown
from hasteward_sql.mysql.keys import read_parents
from hasteward_sql.mysql.load import Item
from hasteward_sql.mysql.privileges import FOR_TABLES
from hasteward_sql.mysql.quoting import identifier
from hasteward_sql.mysql.rewrite import User, definers_in, kinds_in, statements
from hasteward_sql.mysql.rights import check_each_schema, check_routines, check_schemas, needed_to_see
from hasteward_sql.mysql.sections import read_definitions
from hasteward_sql.mysql.settings import LOGGED

_FOR_KIND = {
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
    f" SELECT {shown('u')}, {shown('h')} FROM found"
)


def check_restore(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    items: Sequence[Item],
    options: RestoreOptions,
) -> list[str]:
    """Refuse what the user cannot do. Returns notes for the plan."""
    _check_incoming_functions(context, server, source, items)
    if server.privileges.unlimited:
        return []
    kinds = {item.name: _kinds(item) for item in items}
    needs: dict[str, list[str]] = {}
    for item in items:
        names = item.names
        wanted = [right for kind in kinds[item.name] for right in _FOR_KIND[kind]]
        ours = [names.old] if options.only_adds and options.keep_old else []
        needs |= {name: [*FOR_TABLES, *wanted] for name in (names.live, names.new, *ours)}
        if not (names.fresh or item.table):
            needs[names.live] += needed_to_replace(server, item.live)
    check_each_schema(server, needs)
    replaced = [item for item in items if not (item.names.fresh or item.table)]
    whole = [item.name for item in items if kinds[item.name] and not item.table]
    keys = [f"{part}:{name}" for name in whole for part in ("programs", "views")]
    stored = (b"".join(map(bytes, chunks)) for _, chunks in (source.read(keys) if keys else ()))
    incoming = chain(stored, (item.belongings.triggers for item in items if item.belongings))
    moved = [name for item in replaced for name in (item.names.new, item.names.old)]
    live = [item.live for item in replaced]
    notes = check_swap(context, server, live, ours=moved, incoming=incoming, force=options.force)
    return notes + key_notes(context, server, [item.names.live for item in items])


def _distrusts_creators(context: EngineContext, server: Server) -> bool:
    """Whether the binary log restricts who creates triggers and functions, and which functions."""
    return server.found.get(LOGGED) == "ON" and server.rows(context, f"SELECT {shown(_LOGGED)}") == [("1",)]


def _check_incoming_functions(
    context: EngineContext, server: Server, source: RestoreSource, items: Sequence[Item]
) -> None:
    """Refuse before the load what the server would refuse after it, even from a superuser.

    This reads the dump. Where the live schema has routines, `check_functions` judges by these instead.
    """
    keys = [
        f"programs:{item.name}" for item in items if "routines" in _kinds(item) and not item.live.routines
    ]
    if not keys or not _distrusts_creators(context, server):
        return
    undeclared = []
    for section, chunks in source.read(keys):
        for program in list(statements(b"".join(map(bytes, chunks))))[1:]:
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
    """Name the privileges that the foreign keys from and to `schemas` need, and the user seems to lack.

    They are no reason to refuse: a grant on one table may cover them, and the snapshot may have other keys.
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
            f"GRANT {right} ON *.* TO {server.grantee}" for right in server.privileges.lacks(["REFERENCES"])
        ]
    return [f"a restore may fail at foreign keys without: {'; '.join(grants)}"] if grants else []


def needed_for_programs(schema: Schema) -> list[str]:
    """Return the privileges that it takes to create the views and programs of a schema."""
    return [right for kind, rights in _FOR_KIND.items() if schema.counts[kind] for right in rights]


def needed_to_replace(server: Server, schema: Schema) -> list[str]:
    """Return the privileges on a live schema that a swap needs."""
    return [*needed_for_programs(schema), *FOR_TABLES, *needed_to_see(server)]


def _kinds(item: Item) -> list[str]:
    """The kinds of objects besides tables that the snapshot has, or may have."""
    if item.table:
        return ["triggers"] if item.belongings and item.belongings.triggers else []
    counts = item.entry.get("counts") or {}
    return [kind for kind in _FOR_KIND if counts.get(kind, 1)]


def check_swap(
    context: EngineContext,
    server: Server,
    replaced: Sequence[Schema],
    *,
    ours: Collection[str],
    incoming: Iterable[bytes],
    force: bool,
) -> list[str]:
    """The same for schemas that are `replaced` with the help of `ours`, and `incoming` programs and views."""
    if server.privileges.unlimited:
        return []
    check_each_schema(server, {schema.name: needed_to_replace(server, schema) for schema in replaced})
    # a view is created there to try a definer
    check_schemas(server, [*FOR_TABLES, "CREATE VIEW"], filter(is_ours, ours))
    check_routines(context, server, replaced)
    notes = _unseen(server) if replaced else []
    logged = server.privileges.lacks(["SUPER"]) and _distrusts_creators(context, server)
    if server.sets_definers and not logged and not _lacks_system_user(server):
        return notes
    live = [text for schema in replaced for text in read_definitions(context, server, schema)]
    texts = [*incoming, *live]
    # a user who cannot name other definers creates the incoming programs as its own
    check_system_users(context, server, _definers(texts if server.sets_definers else live))
    check_logged_programs(context, server, {kind for text in texts for kind in kinds_in(text)})
    return notes + check_definers(server, _definers(texts), force=force)


def may_create_triggers(context: EngineContext, server: Server, schema: str) -> bool:
    """Whether privileges and the binary log let the user create triggers in `schema`."""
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


def _unseen(server: Server) -> list[str]:
    notes = []
    if not server.sees_accounts:
        notes.append(
            f"{server.user} cannot read grants on single routines: those of a replaced schema are lost"
        )
    if server.privileges.lacks(["SELECT"]):
        notes.append(f"a foreign key of a schema that {server.user} cannot see follows the replaced table")
    return notes


def _definers(texts: Iterable[bytes]) -> set[User]:
    return {definer for text in texts for definer in definers_in(text)}


def _others(server: Server, definers: set[User]) -> set[User]:
    return {definer for definer in definers if definer != server.privileges.account}


def _lacks_system_user(server: Server) -> bool:
    has_them = server.flavour is Flavour.MYSQL and server.release >= _SYSTEM_USERS_SINCE
    return has_them and not server.privileges.has_any(["SYSTEM_USER"])


def check_system_users(context: EngineContext, server: Server, definers: set[User]) -> None:
    """In MySQL only a system user can create or drop the programs of one. The swap would stop halfway."""
    others = _others(server, definers)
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
    """A program gets the rights of its definer, so changing that needs consent."""
    others = _others(server, definers)
    if server.sets_definers or not others:
        return []
    names = some_of(sorted(account_name(*definer) for definer in others))
    if force:
        return [f"views and programs of {names} get {server.user} as their definer, and run with its rights"]
    privilege = "SET USER"
    if server.flavour is Flavour.MYSQL:
        privilege = "SET_ANY_DEFINER" if server.release >= _ANY_DEFINER_SINCE else "SET_USER_ID"
    raise Refused(
        f"{server.user} cannot create views and programs for other definers, and these have some: {names}",
        hint=f"restore as their definer (--db-user NAME); --force makes {server.user} their definer;"
        f" or GRANT {privilege} ON *.* TO {server.grantee}",
        code="restore.definers",
    )
