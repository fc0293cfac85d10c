"""Runs a restore of MongoDB: has its plan approved, loads the archive, and makes its collections live."""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Sequence
from dataclasses import replace

from hasteward import (
    ChecksumMatch,
    ClusterRef,
    EngineContext,
    Lack,
    LackKind,
    PhaseStarted,
    Plan,
    Progress,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    RunFailed,
    located,
)
from hasteward_sql import MIB, consent_to_lose, may_lack_tables, replaces_by_import
from hasteward_standalone.mongo.collect.archive import (
    ArchiveReader,
    Collection,
    CollectionName,
    Piece,
    Prelude,
)
from hasteward_standalone.mongo.collect.client import BYPASS, Client
from hasteward_standalone.mongo.collect.journal import (
    JournalRecord,
    Phase,
    ServerState,
    is_restorable,
    require_no_foreign_restore,
    unfinished_run_error,
)
from hasteward_standalone.mongo.collect.live_data import is_original
from hasteward_standalone.mongo.collect.oplog import Renamer
from hasteward_standalone.mongo.collect.privileges import MongoPrivileges
from hasteward_standalone.mongo.collect.selection import saved_databases
from hasteward_standalone.mongo.restore.accounts import peek_accounts, plan_accounts
from hasteward_standalone.mongo.restore.copy import copy
from hasteward_standalone.mongo.restore.inert import Expiries
from hasteward_standalone.mongo.restore.kept_use import record_digests
from hasteward_standalone.mongo.restore.limits import RestoreScope, scope_of
from hasteward_standalone.mongo.restore.plan import (
    count_replaced,
    notes_on_limits,
    notes_on_needs,
    require_empty_databases_still_empty,
    require_new_database,
    require_same_time_series,
    restore_plan,
    time_series_to_drop,
)
from hasteward_standalone.mongo.restore.session import Session, exclusive, read_idle
from hasteward_standalone.mongo.restore.staging import Staging
from hasteward_standalone.mongo.restore.swap import kept_names, require_renamable, swap

_PROGRESS_BYTES = 4 * MIB
_LATE_SERIES = "this time series was created while the backup was made"
_NEWER_DATA_NOTE = "the target is the original server: any data newer than {} is replaced too"
_DAMAGE_NOTE = (
    "the kept collections are read after the swap, and a damaged one can crash the server;"
    " --no-keep-old drops them unread"
)


def restore(
    context: EngineContext,
    cluster: ClusterRef,
    client: Client,
    source: RestoreSource,
    options: RestoreOptions,
) -> RestoreOutcome:
    """Restore a MongoDB backup: check, show the plan, load beside the live collections, and swap."""
    state = read_idle(context, client)
    if state.half_swapped:
        raise unfinished_run_error(state.half_swapped, client)
    pieces = _read_archive(context, source)
    stored = _take_prelude(pieces)
    is_saved_server = is_original(stored, state.listing)
    wanted = _wanted_databases(source, stored, options)
    if options.rename:
        # --as: the prelude, which lists the collections, is put back so that it is renamed with the rest.
        require_new_database(state, options.rename)
        pieces = _rename_database(itertools.chain([stored], pieces), wanted[0], options.rename)
        stored = _take_prelude(pieces)
    rights = MongoPrivileges(context, client, state.listing)
    scope = scope_of(rights, source.manifest, stored, [options.rename] if options.rename else wanted, options)
    if not rights.can_rename:
        require_no_foreign_restore(state.foreign, scope.databases)
    if scope.skipped:
        pieces = _without_skipped(itertools.chain([stored], pieces), scope)
        stored = _take_prelude(pieces)
    expiries = Expiries(scope.databases if options.is_copy else ())
    stored = expiries.out_of_prelude(stored)
    saved, pieces = peek_accounts(
        stored.names if scope.accounts else (), pieces, lambda: _read_archive(context, source)
    )
    accounts = plan_accounts(context, client, state, saved, options, databases=scope.databases)
    scope = replace(scope, accounts=bool(accounts.created), lacks=(*scope.lacks, *accounts.lacks))
    staging = Staging(
        stored, scope.databases, context.run.job, accounts=scope.accounts, live_series=state.time_series
    )
    record = JournalRecord(
        context.run.id,
        context.run.job,
        Phase.LOADING,
        scope.databases,
        in_place=sorted(map(str, staging.time_series)),
        copies=not rights.can_rename,
        home=rights.home(scope.databases),
        cluster=context.share.cluster,
        claimed=context.share.subject(scope.databases).claimed,
    )
    dropped = time_series_to_drop(state, stored, record, force=options.force)
    plan = restore_plan(state, scope, record, options, dropped)
    plan = _with_absent_collections(plan, state.live(scope.databases), source, stored, options)
    notes = [
        *notes_on_limits(state, source, stored, record),
        *notes_on_needs(source, scope, record),
        *accounts.notes,
    ]
    if plan.gives_up and is_saved_server:
        notes.insert(0, _NEWER_DATA_NOTE.format(source.manifest.started))
    if options.keep_old and not record.copies and count_replaced(state, record):
        notes.append(_DAMAGE_NOTE)
    if not context.approve(
        replace(plan, title=_title(source, cluster, client), notes=tuple(notes), lacks=scope.lacks)
    ):
        return RestoreOutcome(planned_only=True)

    with exclusive(context, client, rights, record.home, state) as session:
        # The plan was made without the lock, so check that no more is replaced or dropped than it said.
        require_empty_databases_still_empty(session.state, state, record)
        require_same_time_series(
            time_series_to_drop(session.state, stored, record, force=options.force), dropped
        )
        session.clean_up()
        # A live time series is not touched by this load, so a death does not leave it incomplete.
        loading = replace(record, in_place=sorted(set(record.in_place) - set(dropped)))
        with session.loading(loading):
            # These empty collections reveal it if somebody drops a database during the load.
            session.create({name: {} for name in staging.canaries})
            prelude = stored.without_validation(scope.validated if scope.relaxed else [])
            renamer = Renamer(
                staging.stored, staging.written if scope.oplog else None, expiries.out_of_command
            )
            _load(session, scope, renamer.rename_all(itertools.chain([prelude], accounts.filtered(pieces))))
            goal = replace(_swap_goal(session, loading, staging, dropped), in_place=record.in_place)
            require_empty_databases_still_empty(session.state, state, record)
            session.drop(staging.canaries)
        _replace_time_series(session, record, staging, dropped)
        record = _make_live(session, goal, planned=state, keep_old=options.keep_old)
    return RestoreOutcome(
        tuple(record.databases),
        kept_names(record),
        checks=(ChecksumMatch(f"the archive verified by digest {located(client.place)}"),),
        switched_off=(*expiries.switched_off, *accounts.switched_off),
        lacks=tuple(Lack(LackKind.ROWS, str(name), _LATE_SERIES) for name in sorted(staging.left_out)),
    )


def _title(source: RestoreSource, cluster: ClusterRef, client: Client) -> str:
    snapshot = f"snapshot {source.snapshot_id[:8]} of {source.manifest.started}"
    return f"restore {snapshot} into {cluster} {located(client)}"


def _with_absent_collections(
    plan: Plan, live: Sequence[Collection], source: RestoreSource, stored: Prelude, options: RestoreOptions
) -> Plan:
    """Add the `live` collections that an import lacks to what `plan` gives up, or raise Refused."""
    if not (replaces_by_import(source.manifest, options) and may_lack_tables(source.manifest)):
        return plan
    absent = {collection.name.owner for collection in live} - {name.owner for name in stored.names}
    names = [f"collection {name}" for name in sorted(absent) if not name.collection.startswith("system.")]
    return replace(plan, gives_up=(*plan.gives_up, *consent_to_lose(names, options)))


def _without_skipped(pieces: Iterator[Piece], scope: RestoreScope) -> Iterator[Piece]:
    """Filter out the time series that this login cannot restore, and the oplog, which it cannot replay."""
    renamer = Renamer(lambda name: None if name.owner in scope.skipped else name, lambda _: None)
    return renamer.rename_all(pieces)


def _wanted_databases(source: RestoreSource, stored: Prelude, options: RestoreOptions) -> list[str]:
    """Return the named databases, or else all, except an ``admin`` with nothing of the user's in it."""
    saved = saved_databases(source.manifest, stored, options.databases)
    if not any(name.database == "admin" and is_restorable(name) for name in stored.names):
        saved.discard("admin")
    return sorted(set(options.databases) or saved)


def _replace_time_series(
    session: Session, record: JournalRecord, staging: Staging, dropped: Sequence[str]
) -> None:
    """Drop the live time series that the plan has given up, and copy the staged ones to their names.

    This comes after the load, so that no time series is dropped for a backup that does not load.
    """
    if not dropped:
        return
    loaded = {collection.name: collection for collection in session.state.listing.collections}
    with session.loading(record):
        session.drop(given_up=dropped)
        for name, staged in staging.series_names.items():
            if staged in staging.expected:  # Otherwise it was dropped during the backup.
                copy(session, loaded[staged], name)
        session.drop(staging.series_names.values())
    session.reread()


def _make_live(
    session: Session, goal: JournalRecord, *, planned: ServerState, keep_old: bool
) -> JournalRecord:
    """Swap the loaded collections in as `goal` describes, and return the final journal record.

    With `keep_old`, the replaced collections stay, and get digests that reveal later writes to them.
    Otherwise they are dropped, except those created since the `planned` state, which the user has confirmed.
    """
    method = "copying" if goal.copies else "renaming"
    session.context.reporter.emit(PhaseStarted("swap", f"{method} the collections"))
    before = session.state
    record = swap(session, replace(goal, ends_later=keep_old))
    if not keep_old:
        return _drop_replaced(session, planned, before, record)
    record_digests(session, record.run)
    return record


def _read_archive(context: EngineContext, source: RestoreSource) -> Iterator[Piece]:
    """Yield the pieces of the stored archive, and report the progress. Raise Unproven if it is incomplete."""
    reader = ArchiveReader()
    done = 0
    for section, chunks in source.read(["archive"]):
        for chunk in chunks:
            yield from reader.feed(chunk)
            before = done
            done = done + len(chunk)
            if done // _PROGRESS_BYTES > before // _PROGRESS_BYTES:
                context.reporter.emit(Progress("restore", done, section.length))
    reader.finish()


def _take_prelude(pieces: Iterator[Piece]) -> Prelude:
    """Consume and return the first piece of an archive, which lists its collections."""
    stored = next(pieces)
    assert isinstance(stored, Prelude)  # noqa: S101  it is the first; for the type checker
    return stored


def _rename_database(pieces: Iterator[Piece], database: str, to: str) -> Iterator[Piece]:
    """Return the archive with only the user collections of `database`, moved to the database `to` (--as)."""

    def move(name: CollectionName) -> CollectionName | None:
        return (
            CollectionName(to, name.collection) if name.database == database and is_restorable(name) else None
        )

    return Renamer(move, lambda operation: move(operation.name)).rename_all(pieces)


def _load(session: Session, scope: RestoreScope, pieces: Iterator[Piece]) -> None:
    """Load the archive, which has its staging names, with mongorestore."""
    context = session.context
    context.reporter.emit(PhaseStarted("restore", f"loading {', '.join(scope.databases)}"))
    # by default, mongorestore skips the documents that a validator rejects
    strict = bool(scope.validated) and not scope.relaxed
    flags = {BYPASS: scope.bypass, "--oplogReplay": scope.oplog, "--stopOnError": strict}
    options = list(session.memory_options)
    options += [flag for flag, is_set in flags.items() if is_set]
    session.load(pieces, *options, what="mongorestore")


def _swap_goal(
    session: Session, record: JournalRecord, staging: Staging, dropped: Sequence[str]
) -> JournalRecord:
    """Return `record` with the goal of the swap: the loaded collections and views, with their live names.

    Raise RunFailed if somebody has dropped loaded collections or closed this run's record meanwhile.
    `dropped` are the live time series that will be gone by the time of the swap.
    """
    state = session.reread()
    loaded = {*state.staged, *state.time_series}
    if record not in state.open_runs or not loaded >= staging.expected:
        raise RunFailed(
            f"somebody has changed what was being loaded into {session.client}; nothing was swapped",
            hint="run the same command again",
            code="restore.changed",
        )
    names = {staged: name.collection for name, staged in staging.names.items()}
    collections = state.listing.collections
    incoming = {
        collection.uuid: names[collection.name] for collection in collections if collection.name in names
    }
    goal = replace(record, incoming=incoming, views=staging.views)
    require_renamable(state, goal, dropped)
    return goal


def _drop_replaced(
    session: Session, planned: ServerState, before: ServerState, record: JournalRecord
) -> JournalRecord:
    """Drop the replaced collections (--no-keep-old), and return `record` with only the collections that stay.

    Only collections that existed in the `planned` state are dropped, because nobody has confirmed the loss
    of newer collections. `before` is the state at the start of the swap.
    """
    planned_uuids = {collection.uuid for collection in planned.live(record.databases)}
    collections = session.state.listing.collections
    # `record.outgoing` maps the UUID of each replaced collection to the name that it had while live.
    if record.copies:
        # The swap has copied instead of renaming. A copy has a new UUID, so it is matched by that name.
        originals = before.live(record.databases)
        names = {original.name for original in originals if original.uuid in planned_uuids}
        copies = [collection for collection in collections if collection.uuid in record.outgoing]
        to_drop = {
            copy.uuid
            for copy in copies
            if CollectionName(copy.name.database, record.outgoing[copy.uuid]) in names
        }
    else:
        to_drop = record.outgoing.keys() & planned_uuids
    session.drop(collection.name for collection in collections if collection.uuid in to_drop)
    remaining = {uuid: name for uuid, name in record.outgoing.items() if uuid not in to_drop}
    return replace(record, outgoing=remaining)
