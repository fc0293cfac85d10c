"""Restores under a new name, or from another cluster. Such a copy must not act as the original."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from hasteward import EngineContext, InvalidInput, Manifest, RestoreOptions, some_of
from hasteward_sql.mysql.accounts import split
from hasteward_sql.mysql.catalog import NAME_CHARACTERS, SYSTEM, Schema, account_name, read_names
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.gates import local_names
from hasteward_sql.mysql.keys import crossings_of
from hasteward_sql.mysql.load import Item
from hasteward_sql.mysql.manifest import catalog_of, may_have_events
from hasteward_sql.mysql.rewrite import Rewrite, User

#: how the names of our schemas and marker tables begin, and those that the server takes for file names
_RESERVED = ("hasteward_", "#mysql50#")
#: their rows are those of other tables, and are not dumped
_NO_ROWS = ("mrg_myisam", "federated", "spider")


def check_new_name(server: Server, found: Mapping[str, Schema], item: Item, name: str) -> None:
    """Raise unless the schema or the table of `item` can get `name` without replacing anything unasked."""
    if len(name) > NAME_CHARACTERS or name.endswith(" ") or not all("\0" < one <= "\uffff" for one in name):
        raise InvalidInput(
            f"{name!r} cannot be a name in {server.flavour}",
            hint=f"give --as at most {NAME_CHARACTERS} characters, without emoji or a space at the end",
            code="restore.name",
        )
    if name.lower().startswith(_RESERVED):
        raise InvalidInput(f"the name {name} is reserved", hint="give --as another one", code="restore.name")
    live = found.get(item.names.live)
    (local_name,) = local_names(server, [name])
    if not item.table:
        # one that a restore has left incomplete is replaced, with consent
        if (live is not None and not live.loading) or name.lower() in SYSTEM:
            raise _exists(f"schema {name}")
    elif live is None:
        raise InvalidInput(
            f"there is no schema {item.name} in {server.where} to restore the table into",
            hint="create it first, or restore the whole schema: leave out --table",
            code="restore.no_live_database",
        )
    elif local_name in {*live.tables, *live.views, *live.unread} and not item.replaces_rows:
        if name != item.table:
            raise _exists(f"table {name} of {live.name}")
        error = InvalidInput(
            f"table {name} of {live.name} exists",
            hint="restore it beside the live one: --as NEW_NAME",
            code="restore.exists",
        )
        raise error.of_existing_table() if local_name in live.tables else error
    elif (engine := str(item.entry["tables"][item.table])).lower() in _NO_ROWS:
        raise InvalidInput(
            f"table {item.table} is a {engine} table, and the snapshot has no rows of it",
            hint="restore the tables that hold its rows",
            code="restore.no_rows",
        )


def _exists(what: str) -> InvalidInput:
    return InvalidInput(
        f"{what} exists, and --as replaces nothing", hint="give --as another name", code="restore.exists"
    )


def twins_of(
    context: EngineContext, server: Server, missing: Collection[str], *, stale: Collection[str]
) -> dict[User, User]:
    """For each `missing` account whose user exists here with another host, that account.

    They are not created: each would let the other cluster's password in, and could lock out the one here.
    `stale` is as in `accounts.compare`.
    """
    here = [one for one in read_names(context, server) if one[1] and account_name(*one) not in stale]
    first = {one[0]: one for one in reversed(here)}
    first |= {own[0]: own} if (own := server.privileges.account) else {}
    return {one: first[one[0]] for one in map(split, missing) if one[1] and one[0] in first}


def rewrite_of(server: Server, manifest: Manifest, item: Item, twins: Mapping[User, User]) -> Rewrite:
    """What changes in the programs and views of a copy."""
    renamed = local_names(server, [item.name]) != [item.names.live]
    return Rewrite(
        old=item.name if renamed else "",
        new=item.names.live,
        tables=item.entry["tables"],
        ignore_case=bool(server.lower_case or catalog_of(manifest).get("lower_case_table_names")),
        switch_off=True,
        definers=twins,
    )


def copy_notes(
    manifest: Manifest, items: Sequence[Item], options: RestoreOptions, twins: Mapping[User, User]
) -> list[str]:
    """The lines of the plan that say how a copy differs from the original."""
    if options.table and options.rename:
        return ["the table comes without its triggers, foreign keys and defaults from sequences"]
    notes = [
        f"account {account_name(*theirs)} is not created; {account_name(*ours)} keeps its password, and"
        " becomes the definer of its programs and views"
        for theirs, ours in twins.items()
    ]
    events = any(may_have_events(item.entry) for item in items if not item.table)
    if options.is_copy and events:
        notes.append("events arrive switched off")
    if options.rename:
        old, new = items[0].name, items[0].names.live
        notes.append(f"where a view, a program or a default names {old}, the copy names {new}")
        notes.append(f"no account is created, and none gets rights on {new}, not even its definers")
        if keys := [f"{one.key} to {one.target}" for one in crossings_of(manifest, old) if one.target != old]:
            notes.append(f"foreign keys of the copy refer to other live schemas too: {some_of(keys)}")
    return notes
