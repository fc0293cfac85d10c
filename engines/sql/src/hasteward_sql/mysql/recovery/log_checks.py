"""The server settings on which saved binary logs depend, for ``doctor`` and ``config init``."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import timedelta

from hasteward import Check, CheckStatus, Refused
from hasteward_sql.mysql.collect.binlog_status import grant_sql, status_sql
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.dump.write_pause import PAUSE_SECONDS, missing_privileges
from hasteward_sql.mysql.recovery.base_choice import check_format
from hasteward_sql.mysql.recovery.binlog.logs import BinaryLogs

_LOCK = "binlog_lock"
_LOCK_COST = (
    f"writes pause for at most {PAUSE_SECONDS} seconds in a backup, only if they never pause by themselves;"
    " the user needs RELOAD or FLUSH_TABLES"
)
_VARIABLES = (
    "SHOW GLOBAL VARIABLES WHERE Variable_name IN"
    " ('sync_binlog', 'binlog_expire_logs_seconds', 'expire_logs_days', 'binlog_expire_logs_auto_purge')"
)
#: three days, which outlast a weekend's outage of the repository
_ADVISED_EXPIRY_SECONDS = 259200


def wanted_options(logs: BinaryLogs) -> Mapping[str, str]:
    """Implements `hasteward.LogAdvice.wanted_options`. Only MySQL needs a pause to find a dump's position."""
    return {_LOCK: _LOCK_COST} if logs.flavour is Flavour.MYSQL else {}


def log_checks(logs: BinaryLogs, keep_for: timedelta) -> Iterator[Check]:
    """Implements `hasteward.LogAdvice.checks`."""
    try:
        check_format(logs, force=False)
    except Refused as refusal:
        yield Check("logs", refusal.message, CheckStatus.WARNING, refusal.hint)
    variables = {row[0]: row[1] for row in logs.server.table(logs.context, _VARIABLES)}
    expiry = expiry_of(variables)
    if expiry is not None and expiry < keep_for:
        text = f"binary logs expire after {expiry.total_seconds():.0f} seconds, perhaps before they are saved"
        seconds = max(_ADVISED_EXPIRY_SECONDS, round(keep_for.total_seconds()))
        remedy = f"set binlog_expire_logs_seconds = {seconds} in the server's option file"
        yield Check("logs", text, CheckStatus.WARNING, remedy)
    if variables.get("sync_binlog") == "0":
        text = "sync_binlog is 0, so a power cut can truncate the binary log, which then needs a new backup"
        yield Check("logs", text, remedy="set sync_binlog = 1, if slower commits are acceptable")
    if logs.flavour is Flavour.MYSQL:
        yield from _position_checks(logs)


def expiry_of(variables: Mapping[str, str]) -> timedelta | None:
    """Return the age at which a server with these variables purges a log file; None if it never does."""
    if variables.get("binlog_expire_logs_auto_purge") == "OFF":
        return None
    seconds = float(variables.get("binlog_expire_logs_seconds", 0))
    days = float(variables.get("expire_logs_days", 0))
    return timedelta(seconds=seconds) or timedelta(days=days) or None


def _position_checks(logs: BinaryLogs) -> Iterator[Check]:
    """Check that a backup of MySQL can get its position, which needs a moment without commits."""
    server = logs.server
    if logs.context.options.get(_LOCK):
        if missing := missing_privileges(server):
            text = f"{server.user} may not pause writes for {_LOCK}, so a backup may get no binlog position"
            yield Check("logs", text, CheckStatus.WARNING, grant_sql(server, missing))
        return
    status = status_sql(server)
    before, after = server.lines(logs.context, f"{status}; DO SLEEP(1); {status}")
    if before != after:
        text = f"the server is busy, so without {_LOCK} a backup may get no position to start the logs from"
        remedy = f"set {_LOCK} = true for the cluster (in a container's labels, binlog-lock): {_LOCK_COST}"
        yield Check("logs", text, CheckStatus.WARNING, remedy)
