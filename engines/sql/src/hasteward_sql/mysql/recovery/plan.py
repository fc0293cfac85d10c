"""Plans a point-in-time recovery: chooses the logs, the backup, and the transactions to replay onto it."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from itertools import islice
from typing import Protocol

from hasteward import (
    ClusterRef,
    EngineContext,
    Flags,
    InvalidInput,
    LoggedChange,
    Plan,
    PlannedRecovery,
    RecoveryOptions,
    Refused,
    RestoreOptions,
    RestoreSource,
    Reversal,
    Selection,
    Step,
    counted,
    rounded_size,
)
from hasteward_sql.mysql.collect.catalog import SYSTEM, is_ours
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.facts.doubtful_tables import check_doubts, describe_doubt
from hasteward_sql.mysql.facts.manifest import catalog_of
from hasteward_sql.mysql.recovery.accidents import times_in_server
from hasteward_sql.mysql.recovery.base_backups import (
    describe_partial,
)
from hasteward_sql.mysql.recovery.base_choice import (
    check_format,
    check_left_out,
    choose_base,
    selected_doubts,
)
from hasteward_sql.mysql.recovery.binlog.mysql_events import is_transaction_id
from hasteward_sql.mysql.recovery.binlog.reader import LogReader
from hasteward_sql.mysql.recovery.log_choice import LogChoice, log_choices, logs_after_break
from hasteward_sql.mysql.recovery.repeated_ids import require_unique
from hasteward_sql.mysql.recovery.route import ReplayRoute, format_utc, no_such_change
from hasteward_sql.mysql.recovery.run import run_recovery, scratch_bytes
from hasteward_sql.mysql.recovery.saved_logs import SavedLogs, describe_logs
from hasteward_sql.mysql.recovery.scratch_site import ScratchSite, host_site
from hasteward_sql.mysql.recovery.starts import Starts
from hasteward_sql.mysql.restore.preflight.plan import preview

#: how many dropped schemas a hint names
_NAMED_DROPS = 5


class RestorePreview(Protocol):
    """Checks and plans the restore of `schemas` that follows a recovery from the backup `source`."""

    def __call__(self, source: RestoreSource, options: RestoreOptions, *, schemas: Sequence[str]) -> Plan:
        """Return the plan of the restore."""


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
    unsaved = times_in_server(choices[-1], target.before) if logs_after_break(choices) else []
    (logs, options), base, route = _first_route(choices, unsaved, force=force)
    if logs is not choices[0].logs:  # The server may have issued the id again before its newest backup.
        unsaved = unsaved or times_in_server(choices[0], target.before)
    if target.before:
        require_unique(logs, base, target.before, unsaved)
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
    needed_bytes = scratch_bytes(base, route)
    version = logs.scratch_version
    site.require_programs(logs.flavour, version)
    site.require_space(needed_bytes)
    last = f", up to {route.gtid} of {format_utc(route.time)}" if route.gtid else ""
    replay = f"replay {counted(route.transactions, 'transaction')} of {describe_logs(logs)}{last}"
    if not route.transactions:
        replay = (
            f"replay nothing: {describe_logs(logs)} have no transaction between that backup and this moment"
        )
    steps = (
        Step(
            f"start a scratch {logs.flavour} {site.where} ({rounded_size(needed_bytes)})",
            Reversal.REVERSIBLE,
        ),
        Step(f"load backup {base.snapshot_id[:8]} of {base.manifest.started} into it"),
        Step(replay),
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
    run = partial(run_recovery, cluster, logs, options=options, site=site, version=version)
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
    choices: Sequence[LogChoice], unsaved: Sequence[int], *, force: bool
) -> tuple[LogChoice, RestoreSource, ReplayRoute]:
    """Return the first logs that lead to the target, with their base and route.

    If none do, raise the refusal of the first. The end of the logs is only ever that of the first: any other
    would be earlier, or of another server. For `unsaved` see `require_unique`.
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
    first = choices[0].logs
    if unsaved and isinstance(first, SavedLogs) and refusals[0].code == "recovery.no_such_change":
        raise Refused(
            f"transaction {target.before} of {format_utc(unsaved[0])} is in the server's logs, but after a"
            f" break: the saved logs end at {format_utc(first.saved.until.timestamp())}",
            hint="no recovery gets past that time; a backup starts a new chain",
            code="recovery.logs_end",
        ).with_moment("to recover all that was saved", first.saved.until)
    raise refusals[0]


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
