"""Restores MongoDB: loads the archive beside the live collections, replays its oplog there, and swaps."""

from __future__ import annotations

import contextlib
import itertools
from collections import Counter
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
    capture_each,
    outdated,
)
from hasteward_sql.formatting import counted, human
from hasteward_sql.parallel import MIB, machine_question, read_machine
from hasteward_standalone.collect.mongo.archive import Kind, Piece, Prelude, Reader
from hasteward_standalone.collect.mongo.client import Client, command
from hasteward_standalone.collect.mongo.journal import (
    OLD,
    Phase,
    Record,
    State,
    is_live,
    refuse_unfinished,
)
from hasteward_standalone.collect.mongo.oplog import Renamer
from hasteward_standalone.restore.mongo.session import Session, exclusive, read_idle
from hasteward_standalone.restore.mongo.staging import Staging
from hasteward_standalone.restore.mongo.swap import SWAP_NOTE, kept_names, require_renamable, swap

_TELL_BYTES = 4 * MIB
#: mongorestore works on four collections at once, and the server may take 200 MB for the indexes of each
_AT_ONCE, _COLLECTION_BYTES = 4, 256 * MIB
#: WiredTiger's cache is never smaller
_CACHE_BYTES = 256 * MIB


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

    with exclusive(context, client, state) as session:
        _require_planned(session.state, state, record)
        if new := set(_time_series_to_drop(session.state, stored, record, force=options.force)) - set(
            dropped
        ):
            raise outdated(f"the time series {', '.join(sorted(new))} was created")
        session.clean_up()
        session.write(record, *(command(name.database, create=name.collection) for name in staging.canaries))
        try:
            session.drop(given_up=dropped)
            _load(session, record, staging, itertools.chain([stored], pieces), oplog=stored.has_oplog)
            goal = _goal(session, record, staging)
            _require_planned(session.state, state, record)
            session.drop(staging.canaries)
        except HastewardError:
            with contextlib.suppress(HastewardError):  # the next restore or undo does it then
                if session.look().unfinished == record:
                    session.clean_up()
            raise
        context.reporter.emit(PhaseStarted("swap", "renaming the collections"))
        record = swap(session, goal)
        if not options.keep_old:
            record = _drop_replaced(session, state, record)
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
    state: State, stored: Prelude, record: Record, options: RestoreOptions, dropped: Sequence[str]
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
    if not options.databases:
        steps.append(Step("create the users and roles that are missing", Reversal.FORWARD_ONLY))
    if stored.has_oplog:
        steps.append(Step("replay the writes during the dump on what was loaded", Reversal.REVERSIBLE))
    steps.append(Step("swap the collections, and define the views", Reversal.REVERSIBLE))
    if not options.keep_old:
        steps.append(Step("drop the replaced collections", Reversal.FORWARD_ONLY))
    kept = f"kept as {OLD}{record.job}_*" if options.keep_old else "DROPPED after the swap"
    for name, count in sorted(_replaced(state, record).items()):
        gives_up.append(f"database {name} ({counted(count, 'collection')}; {kept})")
    return Plan("", tuple(steps), tuple(gives_up), _limits(state, stored, record), after=state.restores.last)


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
    notes = [SWAP_NOTE]
    indexes = [index for one in state.live(record.databases) for index in one.metadata.get("indexes", ())]
    if any("expireAfterSeconds" in index for index in indexes):
        notes.append("TTL indexes go on deleting expired documents, also in the collections that are kept")
    if record.in_place:
        notes.append(f"loaded under their own names, and not undone by undo: {', '.join(record.in_place)}")
    newer = state.time_series - {collection.name for collection in stored.collections}
    if staying := sorted(str(name) for name in newer if name.database in record.databases):
        notes.append(f"time series that the snapshot lacks stay as they are: {', '.join(staying)}")
    if stored.version.split(".")[:2] != state.listing.version.split(".")[:2]:
        versions = f"the snapshot is of {stored.version}, the server is {state.listing.version}"
        notes.append(f"MongoDB supports restores only within a release: {versions}")
    return tuple(notes)


def _memory_options(context: EngineContext, client: Client) -> tuple[str, ...]:
    """What keeps mongorestore and a server in the same container within its limit."""
    if client.address.remote:
        return ()
    (answer,) = capture_each(context, [machine_question(client.place)])
    machine = read_machine(context, client.place, answer, buffers=_CACHE_BYTES)
    fitting = 0 if machine.memory is None else machine.memory // 2 // _COLLECTION_BYTES
    if not machine.contained or fitting >= _AT_ONCE:
        return ()
    # it holds several copies of a batch, which is 1000 documents by default
    return (f"--numParallelCollections={max(1, fitting)}", *(() if fitting else ("--batchSize=100",)))


def _load(
    session: Session, record: Record, staging: Staging, pieces: Iterator[Piece], *, oplog: bool
) -> None:
    context, client = session.context, session.client
    context.reporter.emit(PhaseStarted("restore", f"loading {', '.join(record.databases)}"))
    with contextlib.closing(Renamer(staging.stored, staging.written)) as renamer:
        renamed = itertools.chain.from_iterable(map(renamer.rename, pieces))
        client.load(context, renamed, *_memory_options(context, client), what="mongorestore", oplog=oplog)
    for name in sorted(staging.left_out):
        text = f"time series {name} was created during the backup, and is not restored"
        context.reporter.emit(Warned("restore.time_series", text))


def _goal(session: Session, record: Record, staging: Staging) -> Record:
    """The swap that makes live what was loaded. Raises if others have interfered with that."""
    state = session.look()
    loaded = {*state.staged, *state.time_series}
    if state.unfinished != record or not loaded >= staging.expected:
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


def _drop_replaced(session: Session, planned: State, record: Record) -> Record:
    """Drop the collections that the plan has counted. Returns `record` with the others, which stay."""
    doomed = record.outgoing.keys() & {collection.uuid for collection in planned.live(record.databases)}
    session.drop(
        collection.name for collection in session.state.listing.collections if collection.uuid in doomed
    )
    return replace(
        record, outgoing={uuid: name for uuid, name in record.outgoing.items() if uuid not in doomed}
    )
