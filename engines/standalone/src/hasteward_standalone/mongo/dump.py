"""Backs up MongoDB as one archive of mongodump, without what restores keep in the server."""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import replace
from typing import NamedTuple

from hasteward import (
    ClusterRef,
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    Gap,
    InvalidInput,
    Plan,
    Refused,
    RunFailed,
    Selection,
    Step,
    Warned,
    end_orphans,
    located,
    some_of,
)
from hasteward_sql import MIB, or_without_database
from hasteward_standalone.mongo.archiving import Archiver
from hasteward_standalone.mongo.attempts import NEW_SERIES, NO_OPLOG, OPLOG_DENIED, Cause, write_readable
from hasteward_standalone.mongo.collect.archive import (
    ACCOUNTS,
    CollectionKind,
    CollectionName,
    Prelude,
)
from hasteward_standalone.mongo.collect.client import Client
from hasteward_standalone.mongo.collect.journal import (
    JOURNAL,
    Phase,
    ServerState,
    databases_of,
    is_ours,
    read_state,
    require_no_foreign_restore,
    unfinished_run_error,
)
from hasteward_standalone.mongo.collect.lock import require_free
from hasteward_standalone.mongo.collect.privileges import check_restore
from hasteward_standalone.mongo.collect.selection import matches

#: why mongodump refuses --oplog
_NO_REPLICA_SET = re.compile(r"oplog.*no documents|--oplog.*mongos")
_NO_RIGHT = re.compile(r"oplog.*not authorized")
_READ_TWICE = "the data may be read twice, to notice writes during the dump"
_NOT_OF_USERS = {"admin", JOURNAL.database}
#: It exists once ``admin`` has had a view. mongodump counts it, which not even the role root may.
_ADMIN_VIEWS = "admin.system.views"
_ALLOW_ADMIN_VIEWS = (
    'grant it this role too: db.getSiblingDB("admin").createRole({"role": "readViews", "roles": [],'
    ' "privileges": [{"resource": {"db": "admin", "collection": "system.views"}, "actions": ["find"]}]})'
)
#: From this size on, asking the server twice for its commits takes less time than a second read.
LARGE_BYTES = 512 * MIB
#: a database that no server has
_NO_DATABASE = "hasteward_none"


def dump(
    context: EngineContext, cluster: ClusterRef, client: Client, sink: DumpSink, options: DumpOptions
) -> DumpProof:
    """Check the server, show the plan, and back up all or the selected databases.

    A replica set is saved as it is at the end of the dump. Without an oplog, data that keeps changing is a
    gap. The backup is refused if a restore runs meanwhile.
    """
    client, listing, cause, denied = _survey(context, client)
    state = read_state(context, client, listing)
    selection = options.selection
    databases = _selected_databases(context, listing, selection, denied)
    _require_settled(context, client, state, selection)
    require_no_foreign_restore(state.foreign_swaps, databases)
    if not databases:
        raise Refused(
            f"the server {located(client)} has no user collection: a backup of it would hide a data loss",
            hint="check whether it is the right server, and whether its volume is mounted",
            code="dump.empty",
        )
    steps = tuple(Step(f"dump database {name}") for name in databases)
    title = f"dump {cluster} from MongoDB {listing.version} {located(client)}"
    has_admin_views = "admin" in denied and _ADMIN_VIEWS in client.denial(context, "admin")
    _warn_of_restrictions(context, client, listing, selection, cause, has_admin_views=has_admin_views)
    archiver = Archiver(context, client, listing, selection)
    with_oplog = "with the oplog: all databases are consistent with each other"
    notes = [with_oplog if listing.has_oplog else f"{cause.text}: {_READ_TWICE}"]
    if selection and not archiver.reads_only_selection():
        notes.append("mongodump also reads what the selection leaves out; it is not stored")
    if limit := check_restore(context, client, listing, selection):
        context.reporter.emit(Warned("dump.restore_rights", f"{limit.what}; {limit.remedy}"))
    options.announce(databases)
    if not context.approve(Plan(title, steps, notes=tuple(notes))):
        return DumpProof(str(client), listing.version, (), planned_only=True)
    end_orphans(context, client.place)
    if incomplete := sorted({name.database for name in state.incomplete} & set(databases)):
        options.flag_incomplete(incomplete)
    if state.maybe_damaged and archiver.can_skip():  # Kept collections are never stored anyway.
        archiver = replace(archiver, unread=frozenset(state.maybe_damaged))
    if cause is NO_OPLOG and (previous := options.previous()):
        archiver = replace(archiver, counts_commits=previous.manifest.size >= LARGE_BYTES)
    proof = write_readable(archiver, sink, cause)
    if gone := sorted(set(selection.databases) - set(denied) - proof.catalog["databases"].keys()):
        raise RunFailed(f"database {', '.join(gone)} was dropped before it was dumped", code="dump.failed")
    if _restore_fingerprint(read_state(context, client)) != _restore_fingerprint(state):
        raise Refused(
            f"another run has worked on {client} during the dump, which may mix old and restored collections",
            hint="wait until it has ended, and run the same command again",
            code="lock.held",
        )
    _report_unread_databases(context, client, options, proof, denied, has_admin_views=has_admin_views)
    return proof


def _report_unread_databases(
    context: EngineContext,
    client: Client,
    options: DumpOptions,
    proof: DumpProof,
    denied: Collection[str],
    *,
    has_admin_views: bool,
) -> None:
    """Report a gap for each database that is `denied` to this login, or hidden since the last backup.

    Users, roles and our journal are no gap: few logins without the role ``backup`` can read them. But if
    only its views keep ``admin`` from a login, nobody has chosen to go without it.
    """
    no_gap = _NOT_OF_USERS - {"admin"} if has_admin_views else _NOT_OF_USERS
    expected = options.expected() if client.user or client.auth_database else ()
    for name in sorted({*expected, *({*denied} - no_gap)} - proof.catalog["databases"].keys()):
        if options.selection.holds(name) and client.is_hidden(context, name):
            text = f"database {name} is not in the backup: this login may not read all of it"
            hint = or_without_database(f"grant the role backup, or the role read on {name}", name)
            if name == "admin" and has_admin_views:
                text = (
                    "database admin, with the users and roles, is not in the backup:"
                    f" this login may not read {_ADMIN_VIEWS}"
                )
                hint = _ALLOW_ADMIN_VIEWS
            context.reporter.emit(Gap("dump.excluded", text, name, missing=True, database=name, hint=hint))


def _warn_of_restrictions(
    context: EngineContext,
    client: Client,
    listing: Prelude,
    selection: Selection,
    cause: Cause,
    *,
    has_admin_views: bool,
) -> None:
    """Warn if the login cannot read the oplog, or if the server may hide selected databases from it.

    The server does not tell such a login whether it has other databases, so that is no gap.
    """
    if has_admin_views and selection.holds("admin"):
        return  # That is a gap, and the role backup would not help.
    user = client.user or "this login"
    is_anonymous = not (client.user or client.auth_database)
    sees_all = is_anonymous or not ACCOUNTS.isdisjoint(listing.names)
    hidden = ""
    if not (sees_all or selection.databases) and client.is_hidden(context, _NO_DATABASE):
        hidden = f"it sees only {some_of(databases_of(listing))}, and any other database is not saved"
    elif client.readable and "admin" not in client.readable and selection.holds("admin"):
        hidden = "the database admin, with the users and roles, is not saved"
    if cause is OPLOG_DENIED:
        effects = "; ".join(filter(None, (hidden, _READ_TWICE, "a lagging member is not noticed")))
        context.reporter.emit(Warned("dump.oplog", f"{user} lacks the role backup: {effects}"))
    elif hidden:
        remedy = "grant that role, or name the databases with --database"
        context.reporter.emit(Warned("dump.restricted", f"{user} lacks the role backup: {hidden}; {remedy}"))


def _require_settled(
    context: EngineContext, client: Client, state: ServerState, selection: Selection
) -> None:
    """Raise Refused if a restore is at work in the selection, or has left half a swap.

    The backup could then mix old and restored collections.
    """
    for record in state.open_runs:
        if any(map(selection.holds, record.databases)):
            require_free(context, client, state.listing)
            if record.phase is Phase.SWAPPING:
                raise unfinished_run_error(record, client)


def _selected_databases(
    context: EngineContext, listing: Prelude, selection: Selection, denied: Collection[str]
) -> list[str]:
    """Return the selected databases, and warn of exclusions that match nothing.

    Raise InvalidInput if a named database is missing, or if every database is excluded.
    """
    names = databases_of(listing)
    chosen = list(filter(selection.holds, names))
    unknown = sorted(set(selection.databases) - set(names) - set(denied if chosen else ()))
    if unknown or (names and not chosen):
        raise InvalidInput(
            f"this login sees no database {', '.join(unknown)}" if unknown else "every database is excluded",
            hint=f"select some of those that it sees: {some_of(names)}" if names else "",
            code="dump.no_such_database",
        )
    with_documents = [
        collection.name
        for collection in listing.collections
        if collection.name.database in chosen and collection.kind is not CollectionKind.VIEW
    ]
    known = {collection.name.database for collection in listing.collections} | {*denied}
    unmatched = [f"--exclude-database {name}" for name in selection.exclude_databases if name not in known]
    for pattern in selection.exclude_table_data:
        if not any(matches(name, pattern) for name in with_documents):
            unmatched.append(f"--exclude-table-data {pattern}")
    for option in unmatched:
        context.reporter.emit(Warned("dump.unmatched", f"{option} matches nothing"))
    return chosen


def _restore_fingerprint(state: ServerState) -> tuple[int, set[CollectionName]]:
    """Return a value that every restore and undo changes: the journal's length and hasteward's collections.

    It is compared before and after a dump, to notice such a run. The collections are included because some
    logins cannot read the journal.
    """
    return len(state.journal), set(filter(is_ours, state.listing.names))


class _Survey(NamedTuple):
    """What a `client` can dump, what can tear that dump, and the listed databases that it is `denied`."""

    client: Client
    listing: Prelude
    cause: Cause
    denied: frozenset[str] = frozenset()


def _survey(context: EngineContext, client: Client) -> _Survey:
    """List the server. If the login may list more than it may read, limit the client to the rest."""
    try:
        return _Survey(client, *_listing(context, client))
    except RunFailed as error:
        access = client.split_by_access(context, error)
    client = replace(client, readable=access.readable)
    return _Survey(client, client.listing(context), OPLOG_DENIED, access.denied)


def _listing(context: EngineContext, client: Client) -> tuple[Prelude, Cause]:
    """List the collections, with the oplog if it is available. Also return what can tear such a dump."""
    try:
        return client.prelude(context, "--oplog"), NEW_SERIES
    except RunFailed as error:
        if _NO_REPLICA_SET.search(error.message):
            return client.prelude(context), NO_OPLOG
        if not _NO_RIGHT.search(error.message):
            raise
    return client.prelude(context), OPLOG_DENIED
