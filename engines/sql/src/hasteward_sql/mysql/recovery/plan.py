"""Plans a point-in-time recovery: chooses the logs, the backup, and the transactions to replay onto it."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from itertools import islice
from typing import Protocol

from hasteward import (
    ClusterRef,
    DependencyError,
    EngineContext,
    Flags,
    HostRef,
    InvalidInput,
    LastCommit,
    LoggedChange,
    PhaseStarted,
    Plan,
    PlannedRecovery,
    RecoveryOptions,
    RecoveryWindow,
    Refused,
    RestoreOptions,
    RestoreSource,
    Reversal,
    Selection,
    Step,
    Untried,
    Warned,
    counted,
    rounded_size,
)
from hasteward_sql.mysql.collect.binlog_status import OLDEST
from hasteward_sql.mysql.collect.catalog import SYSTEM, is_ours
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.facts.doubtful_tables import check_doubts, describe_doubt, skipped_objects
from hasteward_sql.mysql.facts.manifest import catalog_of, dump_time, position_of
from hasteward_sql.mysql.recovery.base_backups import (
    describe_partial,
    earliest_recovery_time,
    usable_dumps,
)
from hasteward_sql.mysql.recovery.base_choice import (
    check_format,
    check_left_out,
    choose_base,
    events_after,
    log_format,
    revised_route,
    selected_doubts,
)
from hasteward_sql.mysql.recovery.binlog.mysql_events import is_transaction_id
from hasteward_sql.mysql.recovery.binlog.reader import LogReader
from hasteward_sql.mysql.recovery.initial_doubts import read_start
from hasteward_sql.mysql.recovery.key_indexes import KeyIndexes
from hasteward_sql.mysql.recovery.log_choice import LogChoice, log_choices
from hasteward_sql.mysql.recovery.memory_tables import empty_after_restart
from hasteward_sql.mysql.recovery.monitoring import newest_window
from hasteward_sql.mysql.recovery.release_settings import first_settings, with_settings
from hasteward_sql.mysql.recovery.repeated_ids import require_unique
from hasteward_sql.mysql.recovery.replay import replay, store_events
from hasteward_sql.mysql.recovery.route import ReplayRoute, format_utc, no_such_change
from hasteward_sql.mysql.recovery.saved_logs import SavedLogs
from hasteward_sql.mysql.recovery.scratch_server import (
    RecoveredMariadb,
    check_no_restore_in_progress,
    load_base,
    start_scratch_like,
)
from hasteward_sql.mysql.recovery.scratch_site import ScratchSite, host_site
from hasteward_sql.mysql.recovery.starts import Starts
from hasteward_sql.mysql.recovery.visibility import Visibility
from hasteward_sql.mysql.restore.preflight.plan import preview
from hasteward_sql.mysql.scratch import MYSQL

#: How many dumps `window` examines. Each costs a read of the repository; the real window may begin earlier.
_WINDOW_DUMPS = 14
#: how many dropped schemas a hint names
_NAMED_DROPS = 5


class RestorePreview(Protocol):
    """Checks and plans the restore of `schemas` that follows a recovery from the backup `source`."""

    def __call__(self, source: RestoreSource, options: RestoreOptions, *, schemas: Sequence[str]) -> Plan:
        """Return the plan of the restore."""


def window(
    context: EngineContext,
    _cluster: ClusterRef,
    server: Server,
    options: RecoveryOptions,
    *,
    member: str = "",
    site: ScratchSite | None = None,
) -> RecoveryWindow | None:
    """Return the recoverable period: from the oldest dump that the binary logs continue, until now.

    Return None for releases that are too old for it. For `member` and `site` see `recover`.
    """
    if server.release < OLDEST:
        return None
    if options.monitoring:
        return newest_window(context, server, options, member)
    logs, options = log_choices(context, server, options, member)[0]
    check_format(logs, force=False)
    bases = list(islice(usable_dumps(logs, options), _WINDOW_DUMPS))
    first = min(earliest_recovery_time(logs, base.manifest) for base in bases)
    start = read_start(logs, bases[0])
    visibility = Visibility.of(context, options, lower_case=start.tracker.lower_case)
    doubts = [pair for pair in sorted(start.tracker.doubts.items()) if visibility.shows(pair[0].schema)]
    notes = [f"{table} may need --force: {doubt.reason}" for table, doubt in doubts]
    if lacking := describe_partial(bases[0].manifest):
        notes += lacking
        if log_format(logs) != "ROW":
            notes.append(
                "a recovery needs --force if statements write there; binlog_format=ROW prevents that"
            )
    newest = next(iter(options.backups()), bases[0])
    if reason := catalog_of(newest.manifest).get("no_position"):
        notes.append(f"the newest backup has no position, so an older one and its logs are needed: {reason}")
    if start.needs_programs:
        notes.append(
            "statements were logged during the last backup: their replay can spread an inconsistency from a"
            " non-transactional table to other tables; binlog_format=ROW prevents that"
        )
    try:
        site = site or host_site(context, options)
        site.require_programs(logs.flavour, logs.scratch_version)
    except Untried as error:
        notes.append(f"a recovery cannot start without --programs DIR: {error.message}")
    return RecoveryWindow(
        _describe(logs),
        datetime.fromtimestamp(first, UTC),
        datetime.fromtimestamp(max(first, _end(logs)), UTC),
        tuple(notes),
    )


def recover(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server | None,
    options: RecoveryOptions,
    *,
    member: str = "",
    site: ScratchSite | None = None,
    preview_restore: RestorePreview | None = None,
) -> PlannedRecovery:
    """Plan a recovery: choose a backup and the transactions to replay onto it in a scratch server.

    Nothing is started yet. `server` is `member` of its cluster, and may be None if there are saved logs and
    no restore follows. By default, the `site` of the scratch server is where the client programs run.
    A cluster gives `preview_restore`, since its restore need not go through `server`.
    """
    choices = log_choices(context, server, options, member)
    site = site or host_site(context, options)
    site.require_access()
    target = options.target
    restore = options.restore
    if restore:
        force = restore.force
    else:
        # A recovery whose result is neither restored nor compared only warns of an unsafe log format.
        force = options.force or not options.saves
    (logs, options), base, route = _first_route(choices, force=force)
    if target.before:
        require_unique(logs, base, target.before)
    route.doubts += check_left_out(route, force=restore.explicit_force if restore else force)
    plan = Plan("", ())
    if options.saves:
        _require_wanted_schemas(base, route, options)
        names = _schemas_at_target(base, route, options)
    if server and not preview_restore:
        preview_restore = partial(preview, context, cluster, server)
    if restore and preview_restore:
        names = [name for name in names if options.selection.holds(name)]
        check_doubts(selected_doubts(route, options), restore)
        plan = preview_restore(base, restore, schemas=names)
    needed_bytes = _scratch_bytes(base, route)
    version = logs.scratch_version
    site.require_programs(logs.flavour, version)
    site.require_space(needed_bytes)
    last = f", up to {route.gtid} of {format_utc(route.time)}" if route.gtid else ""
    steps = (
        Step(
            f"start a scratch {logs.flavour} {site.where} ({rounded_size(needed_bytes)})",
            Reversal.REVERSIBLE,
        ),
        Step(f"load backup {base.snapshot_id[:8]} of {base.manifest.started} into it"),
        Step(f"replay {counted(route.transactions, 'transaction')} of {_describe(logs)}{last}"),
    )
    notes = [
        *map(describe_doubt, route.tables_in_doubt()),
        *route.doubts,
        *([] if options.saves else describe_partial(base.manifest)),
        "what a session has changed under sql_log_bin=0 is not in the binary log, and is missing",
    ]
    if target.time and logs.flavour is Flavour.MARIADB:
        notes.append(
            "the binary log records only whole seconds:"
            f" commits from {format_utc(int(target.time.timestamp()))} on are left out"
        )
    plan = replace(
        plan, title=f"recover {cluster} from its binary logs", steps=steps, notes=(*notes, *plan.notes)
    )
    run = partial(_run_recovery, cluster, logs, options=options, site=site, version=version)
    start = partial(Starts(logs, options, base, route).first_that_works, run)
    saved_until = logs.saved.until if isinstance(logs, SavedLogs) else None
    return PlannedRecovery(
        plan,
        start,
        base.snapshot_id,
        saved_until,
        dropped=route.dropped_schemas(options.selection),
        without_rows=route.tables_without_rows(options.selection),
        databases=tuple(_user_schemas(base, route)),
        last_kept=_last_kept(route) if target.time and logs.flavour is Flavour.MARIADB else None,
    )


def _last_kept(route: ReplayRoute) -> LoggedChange | None:
    """Return the last transaction of the route. MariaDB dates it by the start of its last statement."""
    if not route.gtid:
        return None
    statement = route.last_change.describe(route.visibility)
    return LoggedChange(route.gtid, datetime.fromtimestamp(route.time, UTC), statement, subject="")


def _require_wanted_schemas(base: RestoreSource, route: ReplayRoute, options: RecoveryOptions) -> None:
    """Raise Refused if the logs change a schema that is to be dumped, and that the backup has left out."""
    changed = {table.schema for table in route.left_out}.difference(SYSTEM)
    lacking = [
        name
        for name in changed
        if options.selection.holds(name)
        if not (base.manifest.selected.holds(name) or route.scope.holds_schema(name))
    ]
    if lacking:
        raise Refused(
            f"the logs change {route.visibility.schemas(lacking)}, which backup {base.snapshot_id[:8]} lacks",
            hint=f"to recover the others, add {Flags(database=_user_schemas(base, route))}",
            code="recovery.no_base",
        )


def _first_route(
    choices: Sequence[LogChoice], *, force: bool
) -> tuple[LogChoice, RestoreSource, ReplayRoute]:
    """Return the first logs that lead to the target, with their base and route.

    If none do, raise the refusal of the first. The end of the logs is only ever that of the first: any other
    would be earlier, or of another server.
    """
    target = choices[0].options.target
    refusals = []
    for choice in choices if target.time or target.before else choices[:1]:
        logs, options = choice
        try:
            _check_request(logs, options, later=choices[1:])
            doubts = check_format(logs, force=force)
            base, route = choose_base(logs, options)
        except Refused as refusal:
            refusals.append(refusal)
            continue
        route.doubts += doubts
        return choice, base, route
    raise refusals[0]


def _describe(logs: LogReader) -> str:
    return "the saved binary logs" if isinstance(logs, SavedLogs) else "the binary logs"


def _end(logs: LogReader) -> int:
    """Return the server's time before which the logs have every commit."""
    return int(logs.saved.until.timestamp()) if isinstance(logs, SavedLogs) else logs.now


def _user_schemas(base: RestoreSource, route: ReplayRoute) -> list[str]:
    """Return the user's schemas at the end of the route, in order."""
    names = [name for name in route.schemas if not is_ours(name)]
    if catalog_of(base.manifest).get("lower_case_table_names") == 1:
        names = [name.lower() for name in names]
    return sorted(names)


def _schemas_at_target(base: RestoreSource, route: ReplayRoute, options: RecoveryOptions) -> list[str]:
    """Return the user's schemas at the end of the route. Raise InvalidInput if a requested one is missing."""
    wanted = options.restore.databases if options.restore else options.selection.databases
    names = _user_schemas(base, route)
    missing = [name for name in wanted if name not in names]
    if missing or not names:
        known = route.visibility.schemas(names) or "none"
        drops = route.dropped_schemas(Selection(tuple(missing)) if missing else options.selection)
        stops = [
            f"the logs drop {name}; to stop just before that, give --before {transaction}"
            for name, transaction in islice(drops.items(), _NAMED_DROPS)
        ]
        raise InvalidInput(
            f"at that moment the server had no schema {', '.join(missing) or 'of a user'}",
            hint="\n".join([*stops, f"choose another moment, or a schema that it had: {known}"]),
            code="restore.no_such_database",
        )
    return names


def _check_request(logs: LogReader, options: RecoveryOptions, *, later: Sequence[LogChoice]) -> None:
    """Reject a malformed transaction id, and a moment that the logs do not reach.

    `later` are the choices to fall back on, which tell how far saved logs are complete before a hole.
    """
    target = options.target
    if logs.flavour is Flavour.MYSQL:
        is_id = is_transaction_id(target.before)
    else:
        is_id = bool(re.fullmatch(r"\d+-\d+-\d+", target.before))
    if target.before and not is_id:
        raise no_such_change(target.before)
    if isinstance(logs, SavedLogs):
        earlier = (choice.logs for choice in later if isinstance(choice.logs, SavedLogs))
        logs.require_reaching(target.time, earlier)
    elif target.time and int(target.time.timestamp()) > logs.now:
        raise Refused(
            f"by the clock of the server it is only {format_utc(logs.now)}",
            hint="give the moment by that clock",
            code="recovery.clock",
        )


def _scratch_bytes(base: RestoreSource, route: ReplayRoute) -> int:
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


@contextmanager
def _run_recovery(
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
    with site.open(_scratch_bytes(base, route), settings.host_zone) as location:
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
