"""Checks that the newest backup and the binary logs lead to the present, cheaply, for ``get status``."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime

from hasteward import (
    EngineContext,
    HastewardError,
    RecoveryOptions,
    RecoveryWindow,
    Refused,
    RestoreSource,
    Untried,
)
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.recovery.base_backups import (
    earliest_recovery_time,
    is_partial,
    why_unfit,
)
from hasteward_sql.mysql.recovery.base_choice import check_format
from hasteward_sql.mysql.recovery.binlog.logs import BinaryLogs, find_logs, list_logs
from hasteward_sql.mysql.recovery.log_choice import with_saved

_BACK_UP = "remove the cause, and back up the whole server; recovery is possible from then on"


def newest_window(
    context: EngineContext, server: Server, options: RecoveryOptions, member: str = ""
) -> RecoveryWindow:
    """Return the period from the newest backup until now, or raise Refused.

    An older backup with a position does not count: it serves only until its logs expire. The logs need not be
    readable here, because a recovery may use another login, and the programs of another machine.
    """
    try:
        logs = with_saved(find_logs(context, server), list(options.chains()), member)
    except Untried:
        try:
            logs = list_logs(context, server)
        except Untried:
            _newest_base(options)  # without that privilege, MySQL's backups are known to have no position
            raise
    check_format(logs, force=False)
    base = _newest_base(options)
    if reason := logs.why_not_continued(base.manifest):
        raise _unusable(base, reason)
    first = earliest_recovery_time(logs, base.manifest)
    last = max(first, logs.now)
    earliest, latest, logs_since = (datetime.fromtimestamp(time, UTC) for time in (first, last, _begin(logs)))
    return RecoveryWindow("the binary logs", earliest, latest, logs_since=logs_since)


def _begin(logs: BinaryLogs) -> int:
    """Return the Unix time at which the logs begin; for all we know 0, if they cannot be read here."""
    with suppress(HastewardError):
        return logs.begins_at(next(file for file, size in logs.sizes.items() if size))
    return 0


def _newest_base(options: RecoveryOptions) -> RestoreSource:
    """Return the newest backup of all schemas, or the newest backup if each leaves out some.

    Raise Refused if there is none, or if it has no position.
    """
    base = None
    for backup in options.backups():
        if not is_partial(backup.manifest):
            base = backup
            break
        base = base or backup
    if base is None:
        text = "there is no backup of this very server, onto which its logs could be replayed"
        raise Refused(text, hint="back up the whole server", code="recovery.no_base")
    if reason := why_unfit(base.manifest, options.target):
        raise _unusable(base, reason)
    return base


def _unusable(backup: RestoreSource, reason: str) -> Refused:
    text = f"the newest backup, {backup.snapshot_id[:8]}, {reason}"
    return Refused(text, hint=_BACK_UP, code="recovery.no_base")
