"""Restores MongoDB: loads the archive beside the live collections, replays its oplog there, and swaps."""

from __future__ import annotations

import itertools
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from hasteward import (
    ClusterRef,
    EngineContext,
    InvalidInput,
    PhaseStarted,
    Plan,
    Progress,
    Refused,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    Reversal,
    RunFailed,
    Step,
    Warned,
    outdated,
)
from hasteward_sql.formatting import counted, human
from hasteward_sql.parallel import MIB
from hasteward_standalone.collect.mongo.archive import Kind, Name, Piece, Prelude, Reader
from hasteward_standalone.collect.mongo.client import BYPASS, Client
from hasteward_standalone.collect.mongo.journal import (
    JOURNAL,
    OLD,
    Phase,
    Record,
    State,
    databases_of,
    is_live,
    refuse_unfinished,
    require_none,
)
from hasteward_standalone.collect.mongo.oplog import Renamer
from hasteward_standalone.collect.mongo.rights import Rights
from hasteward_standalone.collect.mongo.selection import saved_databases
from hasteward_standalone.restore.mongo.kept_use import record_digests
from hasteward_standalone.restore.mongo.limits import Scope, scope_of
from hasteward_standalone.restore.mongo.session import Session, exclusive, read_idle
from hasteward_standalone.restore.mongo.staging import Staging
from hasteward_standalone.restore.mongo.swap import kept_names, require_renamable, swap, swap_notes

_TELL_BYTES = 4 * MIB
_DATABASE = re.compile(rb'[^/\\. "$\0]{1,63}')
_RESERVED = {"admin", "config", "local", JOURNAL.database}


def restore(
    context: EngineContext,
    cluster: ClusterRef,
    client: Client,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    with_admin: bool = False,
) -> RestoreOutcome:
    """Check, show the plan, load and swap. Collections in ``admin`` belong to the server's tools, so they are
    restored only by name or `with_admin`.
    """
    state = read_idle(context, client)
    if state.half_swapped:
        raise refuse_unfinished(state.half_swapped, client)
    pieces = _pieces(context, source)
    stored = _prelude(pieces)
    saved = saved_databases(source.manifest, stored, options.databases)
    wanted = sorted(set(options.databases) or (saved if with_admin else saved - {"admin"}))
    if options.rename:
        _require_new(state, options.rename)
        pieces = _moved(itertools.chain([stored], pieces), wanted[0], options.rename)
        stored = _prelude(pieces)
    rights = Rights(context, client, state.listing)
    scope = scope_of(rights, source.manifest, stored, [options.rename] if options.rename else wanted, options)
    if not rights.renames:
        require_none(state.foreign, scope.databases)
    if scope.skipped:
        renamer = Renamer(lambda name: None if name.owner in scope.skipped else name, lambda _: None)
        pieces = renamer.rename_all(itertools.chain([stored], pieces))
        stored = _prelude(pieces)
    staging = Staging(stored, scope.databases, context.run.job, accounts=scope.accounts)
    record = Record(
        context.run.id,
        context.run.job,
        Phase.LOADING,
        scope.databases,
        in_place=sorted(map(str, staging.time_series)),
        copies=not rights.renames,
        home=rights.home(scope.databases),
        cluster=context.share.cluster,
        claimed=context.share.subject(scope.databases).claimed,
    )
    dropped = _time_series_to_drop(state, stored, record, force=options.force)
    plan = _plan(state, scope, record, options, dropped)
    notes = [*_limits(state, stored, record), *_notes(source, scope, record, saved - set(wanted))]
    title = (
        f"restore snapshot {source.snapshot_id[:8]} of {source.manifest.started} into {cluster} in {client}"
    )
    if not context.approve(replace(plan, title=title, notes=tuple(notes))):
        return RestoreOutcome(planned_only=True)

    with exclusive(context, client, rights, record.home, state) as session:
        _require_planned(session.state, state, record)
        if new := set(_time_series_to_drop(session.state, stored, record, force=options.force)) - set(
            dropped
        ):
            raise outdated(f"the time series {', '.join(sorted(new))} was created")
        session.clean_up()
        with session.loading(record):
            session.create({name: {} for name in staging.canaries})
            session.drop(given_up=dropped)
            prelude = stored.without_validation(scope.validated if scope.relaxed else [])
            _load(session, scope, staging, itertools.chain([prelude], pieces))
            goal = _goal(session, record, staging)
            _require_planned(session.state, state, record)
            session.drop(staging.canaries)
        context.reporter.emit(
            PhaseStarted("swap", f"{'copying' if record.copies else 'renaming'} the collections")
        )
        before = session.state
        record = swap(session, goal)
        if options.keep_old:
            record_digests(session, record.run)
        else:
            record = _drop_replaced(session, state, before, record)
    checks = (f"the archive verified by digest in {client.place}",)
    return RestoreOutcome(tuple(record.databases), kept_names(record), checks)


def _pieces(context: EngineContext, source: RestoreSource) -> Iterator[Piece]:
    reader, done = Reader(), 0
    for section, chunks in source.read(["archive"]):
        for chunk in chunks:
            yield from reader.feed(chunk)
            before, done = done, done + len(chunk)
            if done // _TELL_BYTES > before // _TELL_BYTES:
                context.reporter.emit(Progress("restore", done, section.length))
    reader.finish()


def _prelude(pieces: Iterator[Piece]) -> Prelude:
    stored = next(pieces)
    assert isinstance(stored, Prelude)  # noqa: S101  it is the first; for the type checker
    return stored


def _require_new(state: State, name: str) -> None:
    """Raises InvalidInput unless --as can create this database."""
    if not name.isprintable() or not _DATABASE.fullmatch(name.encode()) or name.lower() in _RESERVED:
        raise InvalidInput(
            f"--as {name} is reserved, or no name of a database",
            hint='give up to 63 bytes, without spaces and / \\ . " $',
            code="restore.name",
        )
    # the server refuses names that differ only in case
    if taken := [other for other in databases_of(state.listing) if other.lower() == name.lower()]:
        raise InvalidInput(
            f"database {taken[0]} exists, and --as replaces nothing",
            hint="give --as another name",
            code="restore.exists",
        )


def _moved(pieces: Iterator[Piece], database: str, to: str) -> Iterator[Piece]:
    """An archive of only this database, under another name."""

    def move(name: Name) -> Name | None:
        return Name(to, name.collection) if name.database == database and is_live(name) else None

    return Renamer(move, lambda operation: move(operation.name)).rename_all(pieces)


def _time_series_to_drop(state: State, stored: Prelude, record: Record, *, force: bool) -> list[str]:
    """The live time series whose names the snapshot needs. Raises Refused for what cannot be kept."""
    live = {str(collection.name): collection.kind for collection in state.live(record.databases)}
    if other := [
        name for name in record.in_place if live.get(name, Kind.TIME_SERIES) is not Kind.TIME_SERIES
    ]:
        raise Refused(
            f"{', '.join(other)}: a time series in the snapshot, and something else in the server",
            hint="rename or drop it in the server",
            code="restore.time_series",
        )
    names = sorted(str(one.name) for one in stored.collections if live.get(str(one.name)) is Kind.TIME_SERIES)
    if names and not force:
        raise Refused(
            f"MongoDB cannot rename a time series, so these cannot be kept for an undo: {', '.join(names)}",
            hint="--force drops them before the load; take a backup first",
            code="restore.time_series",
        )
    return names


def _plan(
    state: State, scope: Scope, record: Record, options: RestoreOptions, dropped: Sequence[str]
) -> Plan:
    steps, gives_up = [], []
    if state.staged:
        steps.append(Step("drop what an unfinished restore was loading", Reversal.FORWARD_ONLY))
    if dropped:
        steps.append(Step(f"drop the time series {', '.join(dropped)}", Reversal.FORWARD_ONLY))
        gives_up += [f"time series {name} (DROPPED before the load)" for name in dropped]
    steps += [
        Step(f"load {name} beside its live collections", Reversal.REVERSIBLE) for name in record.databases
    ]
    if scope.accounts:
        steps.append(Step("create the users and roles that are missing", Reversal.FORWARD_ONLY))
    if scope.oplog:
        steps.append(Step("replay the writes during the dump on what was loaded", Reversal.REVERSIBLE))
    steps.append(Step("swap the collections, and define the views", Reversal.REVERSIBLE))
    if not options.keep_old:
        steps.append(Step("drop the replaced collections", Reversal.FORWARD_ONLY))
    kept = f"kept as {OLD}{record.job}_*" if options.keep_old else "DROPPED after the swap"
    for name, count in sorted(_replaced(state, record).items()):
        gives_up.append(f"database {name} ({counted(count, 'collection')}; {kept})")
    return Plan("", tuple(steps), tuple(gives_up), after=state.restores.last)


def _replaced(state: State, record: Record) -> Counter[str]:
    """How many collections and views the swap takes out of each database."""
    live = state.live(record.databases)
    return Counter(collection.name.database for collection in live if collection.kind is not Kind.TIME_SERIES)


def _require_planned(state: State, planned: State, record: Record) -> None:
    """Raises Refused if the swap would replace a database that the plan has not given up."""
    if new := sorted(_replaced(state, record).keys() - _replaced(planned, record).keys()):
        raise outdated(f"somebody has created collections in {', '.join(new)}")


def _limits(state: State, stored: Prelude, record: Record) -> tuple[str, ...]:
    """What MongoDB does not allow a swap and an undo to do."""
    notes = swap_notes(state, record)
    if not stored.has_oplog:
        notes.append("the backup is not of one moment: writes during its dump are in it only in part")
    indexes = [index for one in state.live(record.databases) for index in one.metadata.get("indexes", ())]
    if any("expireAfterSeconds" in index for index in indexes):
        notes.append("TTL indexes go on deleting expired documents, also in the collections that are kept")
    if record.in_place:
        notes.append(f"loaded under their own names, and not undone by undo: {', '.join(record.in_place)}")
    newer = state.time_series - {collection.name for collection in stored.collections}
    if staying := sorted(str(name) for name in newer if name.database in record.databases):
        notes.append(f"time series that are not restored stay as they are: {', '.join(staying)}")
    if stored.version.split(".")[:2] != state.listing.version.split(".")[:2]:
        versions = f"the snapshot is of {stored.version}, the server is {state.listing.version}"
        notes.append(f"MongoDB supports restores only within a release: {versions}")
    return tuple(notes)


def _notes(source: RestoreSource, scope: Scope, record: Record, skipped: set[str]) -> Iterator[str]:
    twice = " twice, and room for a copy of the live collections" if record.copies else ""
    yield f"free space is not checked: the server needs {human(source.manifest.size)} and the indexes{twice}"
    if skipped:
        yield f"in the snapshot, but not restored: {', '.join(sorted(skipped))}"
    yield from (f"LEFT OUT, because this login cannot restore it: {what}" for what in scope.left_out)
    if scope.validated and not scope.relaxed:
        names = ", ".join(map(str, scope.validated))
        yield f"this login cannot bypass validators: the load fails if one rejects a document of {names}"


def _load(session: Session, scope: Scope, staging: Staging, pieces: Iterator[Piece]) -> None:
    context = session.context
    context.reporter.emit(PhaseStarted("restore", f"loading {', '.join(scope.databases)}"))
    # by default, mongorestore skips the documents that a validator rejects
    strict = bool(scope.validated) and not scope.relaxed
    flags = {BYPASS: scope.bypass, "--oplogReplay": scope.oplog, "--stopOnError": strict}
    options = [*session.memory_options, *(flag for flag, given in flags.items() if given)]
    renamed = Renamer(staging.stored, staging.written if scope.oplog else None).rename_all(pieces)
    session.client.load(context, renamed, *options, what="mongorestore")
    for what in scope.left_out:
        context.reporter.emit(Warned("restore.left_out", f"not restored: {what}"))
    for name in sorted(staging.left_out):
        text = f"time series {name} was created during the backup, and is not restored"
        context.reporter.emit(Warned("restore.time_series", text))


def _goal(session: Session, record: Record, staging: Staging) -> Record:
    """The swap that makes live what was loaded. Raises if others have interfered with that."""
    state = session.look()
    loaded = {*state.staged, *state.time_series}
    if record not in state.open or not loaded >= staging.expected:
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
    require_renamable(state, goal)
    return goal


def _drop_replaced(session: Session, planned: State, before: State, record: Record) -> Record:
    """Drop the collections that the plan has counted. Returns `record` with the others, which stay. `before`
    is the state at the start of the swap.
    """
    uuids = {collection.uuid for collection in planned.live(record.databases)}
    doomed = record.outgoing.keys() & uuids
    if record.copies:
        names = {one.name for one in before.live(record.databases) if one.uuid in uuids}
        kept = (one for one in session.state.listing.collections if one.uuid in record.outgoing)
        doomed = {one.uuid for one in kept if Name(one.name.database, record.outgoing[one.uuid]) in names}
    session.drop(
        collection.name for collection in session.state.listing.collections if collection.uuid in doomed
    )
    return replace(
        record, outgoing={uuid: name for uuid, name in record.outgoing.items() if uuid not in doomed}
    )
