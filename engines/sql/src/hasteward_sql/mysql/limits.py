"""What a user who is no superuser cannot restore, as in a managed service. Nothing is changed here."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from itertools import chain

from hasteward import EngineContext, Refused, RestoreOptions, RestoreSource, some_of
from hasteward_sql.mysql.catalog import Schema, account_name, is_ours
from hasteward_sql.mysql.client import Flavour, Server, shown
from hasteward_sql.mysql.load import Item
from hasteward_sql.mysql.privileges import FOR_TABLES
from hasteward_sql.mysql.rewrite import User, definers_in, kinds_in
from hasteward_sql.mysql.rights import check_routines, check_schemas, needed_to_see
from hasteward_sql.mysql.sections import read_definitions

_FOR_KIND = {
    "views": ("CREATE VIEW",),
    "triggers": ("TRIGGER",),
    "routines": ("CREATE ROUTINE", "ALTER ROUTINE"),
    "events": ("EVENT",),
}
_LOGGED = "@@log_bin AND NOT @@log_bin_trust_function_creators"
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
    if server.privileges.unlimited:
        return []
    kinds = {item.name: _kinds(item) for item in items}
    for item in items:
        names = item.names
        wanted = [right for kind in kinds[item.name] for right in _FOR_KIND[kind]]
        ours = [names.old] if options.only_adds and options.keep_old else []
        check_schemas(server, [*FOR_TABLES, *wanted], [names.live, names.new, *ours])
    replaced = [item for item in items if not (item.names.fresh or item.table)]
    whole = [item.name for item in items if kinds[item.name] and not item.table]
    keys = [f"{part}:{name}" for name in whole for part in ("programs", "views")]
    stored = (b"".join(map(bytes, chunks)) for _, chunks in (source.read(keys) if keys else ()))
    incoming = chain(stored, (item.belongings.triggers for item in items if item.belongings))
    moved = [name for item in replaced for name in (item.names.new, item.names.old)]
    live = [item.live for item in replaced]
    return check_swap(context, server, live, ours=moved, incoming=incoming, force=options.force)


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
    for schema in replaced:
        wanted = [right for kind, rights in _FOR_KIND.items() if schema.counts[kind] for right in rights]
        wanted += [*FOR_TABLES, *needed_to_see(server)]
        check_schemas(server, wanted, [schema.name])
    # a view is created there to try a definer
    check_schemas(server, [*FOR_TABLES, "CREATE VIEW"], filter(is_ours, ours))
    check_routines(context, server, replaced)
    notes = _unseen(server) if replaced else []
    logged = server.privileges.lacks(["SUPER"]) and server.rows(context, f"SELECT {shown(_LOGGED)}") == [
        ("1",)
    ]
    if server.sets_definers and not logged:
        return notes
    live = [text for one in replaced for text in read_definitions(context, server, one)]
    _check_droppable(context, server, live)
    texts = [*incoming, *live]
    if logged and any(kinds_in(text) & {"trigger", "function"} for text in texts):
        raise Refused(
            f"the server has a binary log, so {server.user} needs SUPER to create triggers and functions",
            hint="set log_bin_trust_function_creators to 1; a managed service has a parameter for it",
            code="restore.functions",
        )
    return notes + _check_definers(server, texts, force=force)


def _unseen(server: Server) -> list[str]:
    notes = []
    if not server.sees_accounts:
        notes.append(
            f"{server.user} cannot read grants on single routines: those of a replaced schema are lost"
        )
    if server.privileges.lacks(["SELECT"]):
        notes.append(f"a foreign key of a schema that {server.user} cannot see follows the replaced table")
    return notes


def _others(server: Server, texts: Iterable[bytes]) -> set[User]:
    return {one for text in texts for one in definers_in(text) if one != server.privileges.account}


def _check_droppable(context: EngineContext, server: Server, texts: Iterable[bytes]) -> None:
    """In MySQL only a system user can drop the programs of one. The swap would stop halfway."""
    if server.flavour is not Flavour.MYSQL or server.release < _SYSTEM_USERS_SINCE:
        return
    others = set[User]() if server.privileges.has_any(["SYSTEM_USER"]) else _others(server, texts)
    if others and server.sees_accounts:
        others &= set(server.rows(context, _SYSTEM_USERS))
    if others:
        names = some_of(sorted(account_name(*one) for one in others))
        raise Refused(
            f"{server.user} lacks SYSTEM_USER, so it may be unable to drop the live programs of {names}",
            hint="restore as their definer (--db-user NAME), or beside them: --database NAME --as NEW_NAME",
            code="restore.definers",
        )


def _check_definers(server: Server, texts: Iterable[bytes], *, force: bool) -> list[str]:
    """A program gets the rights of its definer, so changing that needs consent."""
    others = _others(server, texts)
    if server.sets_definers or not others:
        return []
    names = some_of(sorted(account_name(*one) for one in others))
    if force:
        return [f"views and programs of {names} get {server.user} as their definer, and run with its rights"]
    raise Refused(
        f"{server.user} cannot create views and programs for other definers, and these have some: {names}",
        hint=f"restore as their definer (--db-user NAME); --force makes {server.user} their definer",
        code="restore.definers",
    )
