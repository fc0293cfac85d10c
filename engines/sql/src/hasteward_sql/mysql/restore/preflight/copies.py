"""Restores under a new name, or from another cluster. Such a copy must not act as the original."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from hasteward import (
    ClusterRef,
    EngineContext,
    InvalidInput,
    Manifest,
    RestoreOptions,
    RestoreSource,
    Suggestion,
    located,
)
from hasteward_sql.mysql.collect.accounts import split_account_name
from hasteward_sql.mysql.collect.catalog import (
    ENGINES_WITHOUT_ROWS,
    NAME_CHARACTERS,
    SYSTEM,
    Schema,
    account_name,
    is_ours,
    read_account_names,
)
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.manifest import catalog_of, may_have_events
from hasteward_sql.mysql.facts.program_rewrite import Rewrite, User
from hasteward_sql.mysql.facts.reach import Reach
from hasteward_sql.mysql.restore.inert.boundary import Boundary, ObjectName
from hasteward_sql.mysql.restore.inert.programs import leave_out_programs
from hasteward_sql.mysql.restore.inert.tables import InertTables, remote_tables
from hasteward_sql.mysql.restore.load.snapshot import RestoreItem
from hasteward_sql.mysql.restore.server.checks import local_names

#: the prefix of our schemas and marker tables, and the prefix that the server takes for a file name
_RESERVED = ("hasteward_", "#mysql50#")


def check_new_name(server: Server, schemas: Mapping[str, Schema], item: RestoreItem, name: str) -> None:
    """Raise InvalidInput if `name`, which the restored schema or table is to get, is invalid or taken.

    `schemas` are the server's schemas.
    """
    has_valid_characters = all("\0" < character <= "\uffff" for character in name)
    if len(name) > NAME_CHARACTERS or name.endswith(" ") or not has_valid_characters:
        raise InvalidInput(
            f"{name!r} cannot be a name in {server.flavour}",
            hint=f"give --as at most {NAME_CHARACTERS} characters, without emoji or a space at the end",
            code="restore.name",
        )
    if name.lower().startswith(_RESERVED):
        raise InvalidInput(f"the name {name} is reserved", hint="give --as another one", code="restore.name")
    live = schemas.get(item.names.live)
    if item.table:
        _check_new_table(server, live, item, name)
        return
    # a schema that a restore has left incomplete is replaced, with consent
    is_taken = live is not None and not live.loading
    if is_taken or name.lower() in SYSTEM:
        raise _name_taken_error(f"schema {name}")


def _check_new_table(server: Server, live: Schema | None, item: RestoreItem, name: str) -> None:
    """Raise InvalidInput if the table of `item` cannot be restored as `name` into the schema `live`.

    The schema must exist, and the name must be free unless that table's rows are to be replaced. The table
    must also hold its own rows, which a MERGE or FEDERATED table does not.
    """
    if live is None:
        raise InvalidInput(
            f"there is no schema {item.name} {located(server.where)} to restore the table into",
            hint="create it first, or restore the whole schema: leave out --table",
            code="restore.no_live_database",
        )
    (local_name,) = local_names(server, [name])
    if local_name in {*live.tables, *live.views, *live.unread} and not item.replaces_rows:
        if name != item.table:
            raise _name_taken_error(f"table {name} of {live.name}")
        error = InvalidInput(
            f"table {name} of {live.name} exists",
            hint="restore it beside the live one: --as NEW_NAME",
            code="restore.exists",
        )
        raise error if local_name in live.views else error.of_existing_table()
    engine = str(item.entry["tables"][item.table])
    if engine.upper() in ENGINES_WITHOUT_ROWS:
        raise InvalidInput(
            f"table {item.table} is a {engine} table, and the snapshot has no rows of it",
            hint="restore the tables that hold its rows",
            code="restore.no_rows",
        )


def _name_taken_error(what: str) -> InvalidInput:
    return InvalidInput(
        f"{what} exists, and --as replaces nothing", hint="give --as another name", code="restore.exists"
    )


def local_counterparts(
    context: EngineContext, server: Server, missing: Collection[str], *, stale: Collection[str]
) -> dict[User, User]:
    """Map each `missing` account to a local account with the same user name and another host, if any.

    Such a missing account is not created: it would let the other cluster's password in, and could lock out
    the local account. `stale` accounts were left by an interrupted run and do not count.
    """
    local: dict[str, User] = {}
    for user, host in read_account_names(context, server):
        if host and account_name(user, host) not in stale:
            local.setdefault(user, (user, host))
    if own_account := server.privileges.account:
        own_user, _ = own_account
        local[own_user] = own_account
    return {
        (user, host): local[user] for user, host in map(split_account_name, missing) if host and user in local
    }


def rewrite_of(server: Server, manifest: Manifest, item: RestoreItem, twins: Mapping[User, User]) -> Rewrite:
    """Return the rewrite for a copy's programs and views: new schema name, local definers, events off.

    `twins` maps accounts of the original cluster to the local accounts that replace them as definers.
    """
    renamed = local_names(server, [item.name]) != [item.names.live]
    return Rewrite(
        old=item.name if renamed else "",
        new=item.names.live,
        ignore_case=bool(server.lower_case or catalog_of(manifest).get("lower_case_table_names")),
        switch_off=True,
        definers=twins,
    )


def made_inert(
    cluster: ClusterRef,
    server: Server,
    source: RestoreSource,
    items: Sequence[RestoreItem],
    *,
    schemas: Mapping[str, Schema],
    options: RestoreOptions,
) -> tuple[RestoreItem, ...]:
    """Return `items` so that a copy loads nothing that reaches outside it. The server has `schemas`."""
    if not options.is_copy or items[0].replaces_rows:
        return tuple(items)
    catalog = catalog_of(source.manifest)
    inside = {item.names.live: item.name for item in items}
    known = {name: {*schema.tables, *schema.views} for name, schema in schemas.items()}
    for name, entry in catalog["schemas"].items():
        known.setdefault(name, set()).update(entry["tables"])
    others = [schema for name, schema in schemas.items() if name not in inside and not is_ours(name)]
    sees_all = not server.privileges.lacks(["SELECT"])
    origin = options.from_cluster or cluster
    boundary = Boundary(
        inside,
        known,
        Suggestion("export", origin.flags, snapshot=source.snapshot_id[:8]),
        is_alone=sees_all and not options.only_adds and all(schema.empty for schema in others),
        ignore_case=bool(server.lower_case or catalog.get("lower_case_table_names")),
    )
    return tuple(_inert_item(boundary, item, options) for item in items)


def _inert_item(boundary: Boundary, item: RestoreItem, options: RestoreOptions) -> RestoreItem:
    """Return one item of a copy, and record in `boundary` what is known to be off before the load."""
    live = item.names.live
    if item.table:
        if item.belongings:
            texts = {"programs": item.belongings.triggers}
            leave_out_programs(boundary, {live: texts})
            item = replace(item, belongings=replace(item.belongings, triggers=texts["programs"]))
        elif item.table in item.entry.get("triggered", ()):
            what = ObjectName(live, "each trigger of", options.rename)
            boundary.switch_off(
                what, Reach.OTHER_SCHEMA.reason(live), boundary.as_exported(database=item.name)
            )
        return replace(item, inert=InertTables(boundary, item.name, live, alone_as=options.rename))
    remote = remote_tables(item.entry)
    for table in remote:
        remedy = boundary.as_exported(database=item.name, table=table)
        boundary.switch_off(ObjectName(live, "table", table), Reach.REMOTE_TABLE.reason(), remedy)
    if remote:
        tables = {name: engine for name, engine in item.entry["tables"].items() if name not in remote}
        # Only a dump that is loaded in one piece can be filtered by table.
        item = replace(item, entry={**item.entry, "tables": tables, "spans": []})
    return replace(item, inert=InertTables(boundary, item.name, live, left_out=tuple(remote)))


def leave_out_servers(items: Sequence[RestoreItem], servers: Sequence[str]) -> Sequence[str]:
    """Return the remote `servers` to create: none for a copy, which lists them as off."""
    if items[0].inert is None:
        return servers
    boundary = items[0].inert.boundary
    for name in servers:
        what = ObjectName("", "remote server", name)
        boundary.switch_off(what, Reach.REMOTE_SERVER.reason(), boundary.as_exported())
    return ()


def copy_notes(
    items: Sequence[RestoreItem], options: RestoreOptions, twins: Mapping[User, User]
) -> list[str]:
    """Return the notes for the plan that say how a copy differs from the original.

    `twins` maps accounts of the original cluster to the local accounts that take their place.
    """
    if options.table and options.rename:
        return ["the table is restored without its triggers, foreign keys and defaults from sequences"]
    notes = [
        f"account {account_name(*theirs)} is not created; {account_name(*ours)} keeps its password, and"
        " becomes the definer of its programs and views"
        for theirs, ours in twins.items()
    ]
    has_events = any(may_have_events(item.entry) for item in items if not item.table)
    if options.is_copy and has_events:
        notes.append("events are restored disabled")
    if options.is_copy:
        notes.append("whatever would reach outside the copy is left out; the result says how to add it")
    if options.rename:
        old = items[0].name
        new = items[0].names.live
        notes.append(f"where a view, a program or a default names {old}, the copy names {new}")
        notes.append(f"no account is created, and none gets privileges on {new}, not even its definers")
    return notes
