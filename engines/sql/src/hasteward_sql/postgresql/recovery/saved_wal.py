"""Recovers a moment from the base backups and the WAL in the repository. The source may be gone."""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from typing import BinaryIO

from hasteward import (
    ClusterRef,
    EngineContext,
    Hint,
    HostRef,
    KeptServer,
    LastCommit,
    LogRange,
    PhaseStarted,
    Plan,
    PlannedRecovery,
    RecoveryOptions,
    Refused,
    RestoreSource,
    SavedChain,
    SavedRange,
    Step,
    Suggestion,
    Untried,
    Warned,
    like_scratch,
    require_scratch_space,
    rounded_size,
    scratch_folder,
    some_of,
)
from hasteward_sql.postgresql.collect.client import query
from hasteward_sql.postgresql.collect.server import Server
from hasteward_sql.postgresql.facts.capacity import MIB
from hasteward_sql.postgresql.recovery import data_directory, wal_pieces
from hasteward_sql.postgresql.recovery.collations import DATABASES, changed_providers, rebuild_indexes
from hasteward_sql.postgresql.recovery.history import format_lsn, in_utc
from hasteward_sql.postgresql.recovery.recovered_server import (
    RecoveredPostgres,
    roll_back_prepared,
    unlogged_by_database,
)
from hasteward_sql.postgresql.recovery.replay import SPARE, ReplaySetup, replay, replay_setup
from hasteward_sql.postgresql.recovery.saved_files import fetch_files, join_wal, verify_files
from hasteward_sql.postgresql.recovery.scratch_host import keep_server
from hasteward_sql.postgresql.recovery.wal import WalReader
from hasteward_sql.postgresql.recovery.wal_pieces import SavedBase
from hasteward_sql.postgresql.recovery.wal_route import WalRoute, abandoned_ends, find_route
from hasteward_sql.postgresql.recovery.wal_source import WalSource, find_wal

#: the WAL that is not saved yet is read in parts of this size, each into a temporary file
_LIVE_BYTES = 64 * MIB


@dataclass(frozen=True, slots=True)
class _Repository:
    """Implements `Archive`. All WAL is in the scratch folder before the replay begins."""

    cluster: ClusterRef

    def archive_get(self, folder: str) -> Sequence[str]:
        del folder
        return ["false"]

    @property
    def check_hint(self) -> str:
        return Hint("if the server is still there, start its saved WAL anew: ", self.backup_hint)

    @property
    def backup_hint(self) -> str:
        return Suggestion("backup", self.cluster.flags, method="logs", new_base=True)


@dataclass(frozen=True, slots=True)
class ChosenWal:
    """The `route` from the base backup `source` through some of the `pieces`.

    `saved_until` is where the saved WAL ends, or None if the live server's own WAL continues it.
    """

    route: WalRoute
    source: RestoreSource
    pieces: Sequence[SavedRange]
    saved_until: datetime | None


def continuing_wal(context: EngineContext, server: Server | None, chain: SavedChain) -> WalSource | None:
    """Return the server's WAL if that continues the chain."""
    if server is None or not chain.may_go_on:
        return None
    try:
        live = find_wal(context, server)
        return None if live.check(chain.ranges[-1].range, chain.until) else live
    except Refused:
        return None


def choose_wal(
    context: EngineContext, server: Server | None, chains: Sequence[SavedChain], options: RecoveryOptions
) -> ChosenWal:
    """Return the first route to the target. Raises the refusal of the newest chain if there is none."""
    time = options.target.time
    refusals = []
    for chain in chains if time else chains[:1]:
        needs_more = not options.only_saved and (time is None or time > chain.until)
        live = continuing_wal(context, server, chain) if needs_more else None
        pieces = [*chain.ranges, *(_unsaved_pieces(live, chain.ranges[-1].range) if live else ())]
        sources: dict[str, RestoreSource] = {}
        try:
            route = find_route(pieces, _bases_of(chain, sources), time)
        except Refused as refusal:
            refusals.append(refusal)
        else:
            return ChosenWal(route, sources[route.base.backup.name], pieces, None if live else chain.until)
    raise refusals[0]


def _bases_of(chain: SavedChain, sources: dict[str, RestoreSource]) -> Iterator[SavedBase]:
    """Yield the chain's base backups, and put each into `sources` by its name."""
    for source in chain.backups():
        base = SavedBase.of(source.manifest, source.snapshot_id)
        sources[base.backup.name] = source
        yield base


def _unsaved_pieces(live: WalSource, last: LogRange) -> Iterator[SavedRange]:
    """Yield the server's WAL after the `last` saved range, as the log job would save it."""

    @contextmanager
    def read(span: range) -> Iterator[BinaryIO]:
        with tempfile.TemporaryFile() as spool:
            is_whole, _seam = live.write_piece(span, spool)
            if not is_whole:
                raise Refused(
                    f"the server has recycled its WAL at {format_lsn(span.start)} before it was saved",
                    hint="raise wal_keep_size, or save the logs more often",
                    code="recovery.archive",
                ).with_moment(
                    "for all that is saved", (wal_pieces.until_of(last) or live.until).replace(microsecond=0)
                )
            spool.seek(0)
            yield spool

    for file, stretch in live.stretches.items():
        if stretch.timeline < wal_pieces.timeline_of(last):
            continue
        first = last.end if file == last.file else stretch.start
        # An idle server gives an empty piece, which says that the WAL reaches the present.
        for start in range(first, stretch.end + (first == live.end), _LIVE_BYTES):
            span = range(start, min(start + _LIVE_BYTES, stretch.end))
            unsaved = LogRange(file, span.start, span.stop, details=live.details_of(stretch, span.stop))
            yield SavedRange(unsaved, partial(read, span))


def plan_recovery(
    context: EngineContext,
    cluster: ClusterRef,
    chosen: ChosenWal,
    options: RecoveryOptions,
    complete: Callable[[Plan], Plan],
) -> PlannedRecovery:
    """Check that the chosen WAL can be replayed on the host of the client programs, and return the plan.

    `complete` adds what concerns the live server, if there is one.
    """
    host = context.via or HostRef()
    route = chosen.route
    base = route.base
    user = data_directory.check_directory(context, host, options.into) if options.into else ""
    place = like_scratch(context, host, user, "")
    setup = replay_setup(context, place, base.major, base.server, options.scratch)
    if setup.platform and base.platform and setup.platform != base.platform:
        raise Untried(
            f"base backup {base.backup.name} is of {base.platform}, but the programs on {host} are for"
            f" {setup.platform}",
            hint=f"recover it on a machine with {base.platform}, with --keep-server, and dump it there",
            code="scratch.platform",
        )
    where = f"{options.into} on {host}" if options.into else f"a scratch folder on {host}"
    of_server = "" if chosen.saved_until else " and the server's own"
    steps = [
        Step(
            f"restore base backup {base.backup.name} ({rounded_size(base.backup.size)}, ended"
            f" {in_utc(base.backup.ended.replace(microsecond=0))}) into {where}"
        ),
        Step(f"replay the saved WAL{of_server} ({rounded_size(route.length)}) in an isolated server"),
    ]
    if options.into:
        steps.append(Step("check the server, shut it down, and make its files the data directory"))
    notes = tuple(_notes_on_forks(context, cluster, chosen, options))
    plan = complete(Plan(f"recover {cluster}", tuple(steps), notes=notes))
    if not options.into:
        require_scratch_space(context, _space_needed(route), beside=host)
    start = partial(_run_recovery, context, cluster, chosen, options, setup=setup, user=user)
    return PlannedRecovery(plan, start, chosen.source.snapshot_id, chosen.saved_until)


def _notes_on_forks(
    context: EngineContext, cluster: ClusterRef, chosen: ChosenWal, options: RecoveryOptions
) -> Iterator[str]:
    """Warn of the saved commits that a failover has left behind, and yield the plan's notes."""
    route = chosen.route
    newest = chosen.pieces[-1].range
    if newest.file != route.last.file:
        yield f"this moment is on {route.last.file}; the server has gone on with {newest.file} since"
    if chosen.saved_until and (options.restore or options.into):
        return  # A restore from the saved logs names them among all that it passes over.
    for end in abandoned_ends(chosen.pieces, route):
        text = (
            f"{end.file} was saved beyond the point at which the server left it, and may have other commits"
        )
        if until := wal_pieces.after_tail(end):
            at = in_utc(until)
            text = Hint(
                f"{text}; to look at them: ", Suggestion("restore", cluster.flags, at=at, keep_server=True)
            )
        context.reporter.emit(Warned("recovery.fork", text))
        yield text


def _warn_of_unlogged_tables(context: EngineContext, server: Server) -> None:
    names = query(context, server.login, DATABASES)
    for name, tables in unlogged_by_database(context, server.login, names).items():
        if tables:
            context.reporter.emit(
                Warned("recovery.doubt", f"unlogged tables of {name} are EMPTY: {some_of(tables)}")
            )


def _space_needed(route: WalRoute) -> int:
    """Return the bytes for the base backup, the WAL and a reserve. Replayed WAL frees its space."""
    return route.base.backup.size + route.length + 2 * route.history.segment_size + SPARE


@contextmanager
def _run_recovery(
    context: EngineContext,
    cluster: ClusterRef,
    chosen: ChosenWal,
    options: RecoveryOptions,
    *,
    setup: ReplaySetup,
    user: str,
) -> Iterator[RecoveredPostgres]:
    """Restore the base backup into a scratch folder, replay the WAL, and yield the recovered server."""
    host = context.via or HostRef()
    route = chosen.route
    backup = route.base.backup
    archive = _Repository(cluster)
    time = options.target.time
    with ExitStack() as stack:
        if options.into:
            stack.enter_context(data_directory.made(context, host, options.into, user))
        space = _space_needed(route)
        folder = scratch_folder(context, setup.programs, space, beside=host, user=user, inside=options.into)
        location = stack.enter_context(folder)
        context.reporter.emit(PhaseStarted("recover", f"restoring base backup {backup.name} and its WAL"))
        configuration = fetch_files(context, location, chosen.source, route)
        if not (options.saves or options.keep or options.into):  # a test
            verify_files(context, location, route, archive.check_hint)
        join_wal(context, location, route, wal_pieces.timeline_of(chosen.pieces[-1].range))
        context.reporter.emit(PhaseStarted("recover", "reading and replaying the WAL"))
        wal = WalReader(context, location, archive, route.history, backup)
        last = wal.last_commit_before(route.last.end, time)
        server = replay(wal, setup, last, end=None if time else route.last.end)
        reached = LastCommit(
            last.time if last else backup.ended, format_lsn(last.position if last else backup.stop)
        )
        if not options.into:  # A data directory keeps them, for their coordinator to decide.
            roll_back_prepared(context, server.login)

        def keep() -> KeptServer:
            versions = (route.base.collations, wal_pieces.collations_of(route.last))
            checks = rebuild_indexes(context, server, changed_providers(context, server, versions))
            if not options.into:
                _warn_of_unlogged_tables(context, server)
                return keep_server(context, cluster, location, server.login)
            shown = like_scratch(context, host, user, "")
            recovered = data_directory.RecoveredFiles(context, cluster, location, server, setup, shown)
            kept = recovered.move_into(options.into, configuration, is_copy=not options.original_is_gone)
            replayed = (
                f"the replay has reached the planned position, after {rounded_size(route.length)} of WAL"
            )
            return replace(kept, checks=(replayed, *checks, *kept.checks))

        yield RecoveredPostgres(context, server, reached, keep, for_restore=options.saves)
