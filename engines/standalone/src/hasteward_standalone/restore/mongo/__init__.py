"""Restores MongoDB: loads the archive beside the live collections, replays its oplog there, and swaps."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Iterator, Sequence
from dataclasses import replace

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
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
)
from hasteward_sql.formatting import counted, human
from hasteward_standalone.collect.mongo.archive import Kind, Piece, Prelude, Reader
from hasteward_standalone.collect.mongo.client import Client, drop
from hasteward_standalone.collect.mongo.journal import (
    OLD,
    Phase,
    Record,
    State,
    entries_for,
    is_live,
    read_state,
    refuse_unfinished,
)
from hasteward_standalone.collect.mongo.oplog import Renamer
from hasteward_standalone.restore.mongo.staging import Staging
from hasteward_standalone.restore.mongo.swap import (
    SWAP_NOTE,
    abandon,
    drop_time_series,
    kept_names,
    state_under_lock,
    swap,
)

_TELL_BYTES = 4 * 1024 * 1024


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
    state = read_state(context, client)
    if state.unfinished and state.unfinished.phase is Phase.SWAPPING:
        raise refuse_unfinished(state.unfinished, client)
    pieces = _pieces(context, source)
    stored = next(pieces)
    assert isinstance(stored, Prelude)  # noqa: S101  it is the first; for the type checker
    saved = {one.name.database for one in stored.collections if is_live(one.name)}
    saved |= set(source.manifest.catalog.get("databases", ()))
    if unknown := sorted(set(options.databases) - saved):
        raise InvalidInput(
            f"the snapshot has no database {', '.join(unknown)}; it has {', '.join(sorted(saved))}",
            code="restore.database",
        )
    databases = sorted(set(options.databases) or (saved if with_admin else saved - {"admin"}))
    staging = Staging(stored, databases, context.run.job, accounts=not options.databases)
    in_place = sorted(map(str, staging.time_series))
    record = Record(context.run.id, context.run.job, Phase.LOADING, databases, in_place=in_place)
    dropped = _time_series_to_drop(state, stored, record, force=options.force)
    plan = _plan(state, stored, record, options, dropped)
    notes = [f"free space is not checked: the server needs {human(source.manifest.size)} and the indexes"]
    if skipped := sorted(saved - set(databases)):
        notes.append(f"in the snapshot, but not restored: {', '.join(skipped)}")
    title = (
        f"restore snapshot {source.snapshot_id[:8]} of {source.manifest.started} into {cluster} in {client}"
    )
    if not context.approve(replace(plan, title=title, notes=(*plan.notes, *notes))):
        return RestoreOutcome(planned_only=True)

    state = state_under_lock(context, client, state)
    if state.unfinished:
        abandon(context, client, state, state.unfinished)
        state = read_state(context, client)
    entries = [*entries_for(record, len(state.journal)), *drop_time_series(dropped)]
    client.apply(context, state.listing, entries, what="writing the journal")
    _load(context, client, record, staging, itertools.chain([stored], pieces), oplog=stored.has_oplog)
    return _make_live(context, client, record, staging, keep_old=options.keep_old)


def _pieces(context: EngineContext, source: RestoreSource) -> Iterator[Piece]:
    reader, done = Reader(), 0
    for section, chunks in source.read(["archive"]):
        for chunk in chunks:
            yield from reader.feed(chunk)
            before, done = done, done + len(chunk)
            if done // _TELL_BYTES > before // _TELL_BYTES:
                context.reporter.emit(Progress("restore", done, section.length))
    reader.finish()


def _time_series_to_drop(state: State, stored: Prelude, record: Record, *, force: bool) -> list[str]:
    """The live time series whose names the snapshot needs. Raises Refused for what cannot be kept."""
    leftovers = state.unfinished.in_place if state.unfinished else ()
    live = {str(one.name): one.kind for one in state.live(record.databases) if str(one.name) not in leftovers}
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
    state: State, stored: Prelude, record: Record, options: RestoreOptions, dropped: Sequence[str]
) -> Plan:
    steps, gives_up = [], []
    if state.unfinished:
        text = f"drop what the interrupted run {state.unfinished.run} was loading"
        steps.append(Step(text, Reversal.FORWARD_ONLY))
    if dropped:
        steps.append(Step(f"drop the time series {', '.join(dropped)}", Reversal.FORWARD_ONLY))
        gives_up += [f"time series {name} (DROPPED before the load)" for name in dropped]
    steps += [
        Step(f"load {name} beside its live collections", Reversal.REVERSIBLE) for name in record.databases
    ]
    if not options.databases:
        steps.append(Step("create the users and roles that are missing", Reversal.FORWARD_ONLY))
    if stored.has_oplog:
        steps.append(Step("replay the writes during the dump on what was loaded", Reversal.REVERSIBLE))
    steps.append(Step("swap the collections, and define the views", Reversal.REVERSIBLE))
    if not options.keep_old:
        steps.append(Step("drop the replaced collections", Reversal.FORWARD_ONLY))
    kept = f"kept as {OLD}{record.job}_*" if options.keep_old else "DROPPED after the swap"
    for name in record.databases:
        if live := [one for one in state.live([name]) if one.kind is not Kind.TIME_SERIES]:
            gives_up.append(f"database {name} ({counted(len(live), 'collection')}; {kept})")
    return Plan("", tuple(steps), tuple(gives_up), _limits(state, stored, record))


def _limits(state: State, stored: Prelude, record: Record) -> tuple[str, ...]:
    """What MongoDB does not allow a swap and an undo to do."""
    notes = [SWAP_NOTE]
    indexes = [index for one in state.live(record.databases) for index in one.metadata.get("indexes", ())]
    if any("expireAfterSeconds" in index for index in indexes):
        notes.append("TTL indexes go on deleting expired documents, also in the collections that are kept")
    if record.in_place:
        notes.append(f"loaded under their own names, and not undone by undo: {', '.join(record.in_place)}")
    if stored.version.split(".")[:2] != state.listing.version.split(".")[:2]:
        versions = f"the snapshot is of {stored.version}, the server is {state.listing.version}"
        notes.append(f"MongoDB supports restores only within a release: {versions}")
    return tuple(notes)


def _load(
    context: EngineContext,
    client: Client,
    record: Record,
    staging: Staging,
    pieces: Iterator[Piece],
    *,
    oplog: bool,
) -> None:
    context.reporter.emit(PhaseStarted("restore", f"loading {', '.join(record.databases)}"))
    try:
        with contextlib.closing(Renamer(staging.stored, staging.written)) as renamer:
            renamed = itertools.chain.from_iterable(map(renamer.rename, pieces))
            client.load(context, renamed, what="mongorestore", oplog=oplog)
    except HastewardError:
        with contextlib.suppress(HastewardError):  # the next restore or undo does it then
            abandon(context, client, read_state(context, client), record)
        raise
    for name in sorted(staging.left_out):
        text = f"time series {name} was created during the backup, and is not restored"
        context.reporter.emit(Warned("restore.time_series", text))


def _make_live(
    context: EngineContext, client: Client, record: Record, staging: Staging, *, keep_old: bool
) -> RestoreOutcome:
    context.reporter.emit(PhaseStarted("swap", "renaming the collections"))
    state = read_state(context, client)
    if state.unfinished != record:
        raise RunFailed(
            f"another run has worked on {client} during the load; nothing was swapped",
            hint="run the same command again",
            code="restore.changed",
        )
    names = {staged: name.collection for name, staged in staging.names.items()}
    incoming = {one.uuid: names[one.name] for one in state.listing.collections if one.name in names}
    record = swap(context, client, state, replace(record, incoming=incoming, views=staging.views))
    if not keep_old:
        old = [one.name for one in client.listing(context).collections if one.uuid in record.outgoing]
        client.apply(context, state.listing, list(map(drop, old)), what="dropping the replaced collections")
    checks = (f"the archive verified by digest in {client.place}",)
    return RestoreOutcome(tuple(record.databases), kept_names(record) if keep_old else (), checks)
