"""Runs a planned recovery: starts a scratch server, loads the backup, and replays the logs."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from hasteward import (
    ClusterRef,
    DependencyError,
    EngineContext,
    HostRef,
    LastCommit,
    PhaseStarted,
    RecoveryOptions,
    RestoreOptions,
    RestoreSource,
    Untried,
    Warned,
)
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.doubtful_tables import check_doubts, describe_doubt, skipped_objects
from hasteward_sql.mysql.facts.manifest import catalog_of, dump_time, position_of
from hasteward_sql.mysql.recovery.base_choice import (
    events_after,
    revised_route,
    selected_doubts,
)
from hasteward_sql.mysql.recovery.binlog.reader import LogReader
from hasteward_sql.mysql.recovery.key_indexes import KeyIndexes
from hasteward_sql.mysql.recovery.memory_tables import empty_after_restart
from hasteward_sql.mysql.recovery.release_settings import first_settings, with_settings
from hasteward_sql.mysql.recovery.replay import replay, store_events
from hasteward_sql.mysql.recovery.route import ReplayRoute
from hasteward_sql.mysql.recovery.scratch_server import (
    RecoveredMariadb,
    check_no_restore_in_progress,
    load_base,
    start_scratch_like,
)
from hasteward_sql.mysql.recovery.scratch_site import ScratchSite
from hasteward_sql.mysql.scratch import MYSQL


@contextmanager
def run_recovery(
    cluster: ClusterRef,
    logs: LogReader,
    base: RestoreSource,
    route: ReplayRoute,
    options: RecoveryOptions,
    *,
    site: ScratchSite,
    version: str,
) -> Iterator[RecoveredMariadb]:
    """Start a scratch server, load the `base` backup, replay the route, and yield the recovered server."""
    context = logs.context
    catalog = catalog_of(base.manifest)
    # the server may have been upgraded since the dump, and its programs with it
    manifest = replace(base.manifest, server_version=version)
    settings = first_settings(logs, base.manifest)
    with site.open(scratch_bytes(base, route), settings.host_zone) as location:
        try:
            scratch = start_scratch_like(
                context,
                cluster,
                settings,
                manifest=manifest,
                options=options.scratch,
                location=location,
            )
        except DependencyError as error:
            hint = error.hint
            if error.code == "scratch.programs" and isinstance(location.place, HostRef):
                hint = "--programs DIR"  # the error also offers an image, which only a pod can use
            raise Untried(error.message, hint=hint) from error
        _store_logs(logs, base, route, scratch.server)
        started = dump_time(base.manifest, logs.ahead)["started"]
        if options.target.time:  # the time of the dump may be an estimate
            started = min(started, int(options.target.time.timestamp()))
        is_verification = not options.saves and not options.keep
        with route.visibility.hiding(scratch.context, catalog["schemas"]) as discreet:
            loading = replace(scratch, context=discreet)
            skipped = load_base(loading, base, started, may_skip=not is_verification)
        # The loaded backup may put more tables in doubt, through its foreign keys and skipped objects.
        revised = revised_route(logs, base, options, route, scratch=scratch.server, skipped=skipped)
        if revised is not route:
            route = replace(revised, doubts=route.doubts, remakes_indexes=route.remakes_indexes)
            if options.restore:
                check_doubts(selected_doubts(route, options), options.restore)
            # again, because the stored events tolerate errors only on the tables in doubt
            _store_logs(logs, base, route, scratch.server)
        last = LastCommit(datetime.fromtimestamp(started, UTC), position_of(catalog)["gtid"])
        if route.gtid:
            context.reporter.emit(PhaseStarted("replay", f"replaying the binary logs up to {route.gtid}"))
            route = replace(route, doubts=[*route.doubts, *_replay(context, scratch.server, route, options)])
            check_no_restore_in_progress(scratch, options.selection)
            last = LastCommit(max(last.time, datetime.fromtimestamp(route.time, UTC)), route.gtid)
        with route.visibility.hiding(context, route.schemas) as discreet:
            empty_after_restart(discreet, scratch.server, route.tracker)
        tables = route.tables_in_doubt()
        # a restore warns of the tables that it loads
        unreported = tables if options.keep or not options.restore else []
        for doubt in (*route.doubts, *map(describe_doubt, unreported)):
            context.reporter.emit(Warned("recovery.doubt", doubt))
        for lacking in skipped_objects(unreported, RestoreOptions()):
            context.reporter.emit(Warned("recovery.doubt", f"the recovered server lacks: {lacking.sql}"))
        zone = logs.live.zone if logs.live else catalog.get("time_zone", "")
        events = catalog.get("events", {})
        yield RecoveredMariadb(scratch, location, last, zone, tables, events, route.visibility)


def scratch_bytes(base: RestoreSource, route: ReplayRoute) -> int:
    """Estimate the bytes that the scratch server needs.

    The logs count three times: they are stored, and their rows need pages and indexes.
    """
    return MYSQL.room(base.manifest) + 3 * route.length


def _store_logs(logs: LogReader, base: RestoreSource, route: ReplayRoute, scratch: Server) -> None:
    """Copy the log events to replay onto the backup `base` into the scratch server's folder, if any.

    They are not streamed, because the live server disconnects a reader that waits for a long statement.
    """
    if route.gtid:
        with closing(events_after(logs, base)) as events:
            adapt = partial(with_settings, logs=logs, base=base.manifest)
            store_events(logs.context, scratch, events, route, adapt)


def _replay(
    context: EngineContext, scratch: Server, route: ReplayRoute, options: RecoveryOptions
) -> list[str]:
    """Replay the stored events, and return the warnings about the result."""
    with route.visibility.hiding(context, route.schemas) as discreet:
        indexes = KeyIndexes.read(discreet, scratch, route.tracker)
        remade = indexes.make_again() if route.remakes_indexes else set()
    warnings = list(replay(context, scratch, route))
    with route.visibility.hiding(context, route.schemas):
        differing = remade | indexes.outlived()
    if tables := [table for table in differing if options.selection.holds(table.schema)]:
        warnings.append(
            f"the indexes of {route.visibility.tables(tables)} may differ in name or number: the log changes"
            " their keys, and a dump does not show which indexes the server had made for foreign keys"
        )
    return warnings
