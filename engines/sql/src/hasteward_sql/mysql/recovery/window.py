"""Finds the period to which a server can be recovered."""

from __future__ import annotations

from datetime import UTC, datetime
from itertools import islice

from hasteward import (
    ClusterRef,
    EngineContext,
    RecoveryOptions,
    RecoveryWindow,
    Untried,
)
from hasteward_sql.mysql.collect.binlog_status import OLDEST
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.manifest import catalog_of
from hasteward_sql.mysql.recovery.base_backups import (
    describe_partial,
    earliest_recovery_time,
    usable_dumps,
)
from hasteward_sql.mysql.recovery.base_choice import (
    check_format,
    log_format,
)
from hasteward_sql.mysql.recovery.binlog.reader import LogReader
from hasteward_sql.mysql.recovery.initial_doubts import read_start
from hasteward_sql.mysql.recovery.log_choice import log_choices
from hasteward_sql.mysql.recovery.monitoring import newest_window
from hasteward_sql.mysql.recovery.saved_logs import SavedLogs, describe_logs
from hasteward_sql.mysql.recovery.scratch_site import ScratchSite, host_site
from hasteward_sql.mysql.recovery.visibility import Visibility

#: How many dumps `window` examines. Each costs a read of the repository; the real window may begin earlier.
_WINDOW_DUMPS = 14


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

    Return None for releases that are too old for it. For `member` and `site` see `plan.recover`.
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
        describe_logs(logs),
        datetime.fromtimestamp(first, UTC),
        datetime.fromtimestamp(max(first, _end(logs)), UTC),
        tuple(notes),
    )


def _end(logs: LogReader) -> int:
    """Return the server's time before which the logs have every commit."""
    return int(logs.saved.until.timestamp()) if isinstance(logs, SavedLogs) else logs.now
