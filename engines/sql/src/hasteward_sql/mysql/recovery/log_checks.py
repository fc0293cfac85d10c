"""The server settings on which saved binary logs depend, for ``doctor`` and ``config init``."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from datetime import timedelta

from hasteward import Check, CheckStatus, Refused, RunFailed, check_programs, counted, located
from hasteward_sql.mysql.collect.binlog_status import grant_sql, status_sql
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.collect.log_settings import (
    ADVISED_EXPIRY,
    RDS_RETENTION,
    expiry_line,
    expiry_of,
    has_limit,
    is_rds,
    own_domain_line,
    purge_lines,
    rds_retention_sql,
    settings_place,
)
from hasteward_sql.mysql.dump.write_pause import PAUSE_SECONDS, missing_privileges
from hasteward_sql.mysql.facts.session_settings import AUTO_PURGE, REPLICAS_FOR_PURGE
from hasteward_sql.mysql.recovery.base_choice import check_format, log_format
from hasteward_sql.mysql.recovery.binlog.logs import BinaryLogs

_LOCK = "binlog_lock"
_LOCK_COST = (
    f"writes pause for at most {PAUSE_SECONDS} seconds in a backup, only if they never pause by themselves;"
    " the user needs RELOAD or FLUSH_TABLES"
)
_REPLICAS = "Slaves_connected"
_VARIABLES = (
    "SHOW GLOBAL VARIABLES WHERE Variable_name IN"
    " ('sync_binlog', 'gtid_domain_id', 'wsrep_gtid_domain_id', 'wsrep_gtid_mode');"
    f" SHOW GLOBAL STATUS LIKE '{_REPLICAS}'"
)
_RDS_CONFIGURATION = "CALL mysql.rds_show_configuration"
_MOST_RDS_HOURS = 168
_HOUR = timedelta(hours=1)


def wanted_options(logs: BinaryLogs) -> Mapping[str, str]:
    """Implements `hasteward.LogAdvice.wanted_options`. Only MySQL needs a pause to find a dump's position."""
    return {_LOCK: _LOCK_COST} if logs.flavour is Flavour.MYSQL else {}


def log_checks(logs: BinaryLogs, keep_for: timedelta, settings_in: str = "") -> Iterator[Check]:
    """Implements `hasteward.LogAdvice.checks`. `settings_in` names where variables are set, if unusual."""
    server = logs.server
    place = settings_in or settings_place(server)
    variables = {**server.found, **{row[0]: row[1] for row in server.table(logs.context, _VARIABLES)}}
    if not is_rds(server):
        yield from expiry_checks(variables, keep_for, place)
    if server.galera and variables.get("wsrep_gtid_mode") == "ON" and (line := own_domain_line(variables)):
        text = (
            "gtid_domain_id equals wsrep_gtid_domain_id, so a write to an Aria or MyISAM table takes an id"
            " that Galera issues again, and --before cannot use that id"
        )
        yield Check("logs", text, CheckStatus.WARNING, f"set {line} {located(place)}")
    if not keep_for:
        return
    # A MySQL without its program has no readable logs at all; see `find_logs`.
    reader = check_programs(logs.context, server.place, "mariadb-binlog|mysqlbinlog")
    if reader.verdict is CheckStatus.PROBLEM:
        yield Check("logs", f"the logs cannot be saved: {reader.what}", reader.verdict, reader.remedy)
    if is_rds(server):
        yield from _rds_checks(logs, keep_for)
    yield from _format_checks(logs, place)
    if variables.get("sync_binlog") == "0":
        text = "sync_binlog is 0, so a power cut can truncate the binary log, which then needs a new backup"
        yield Check(
            "logs", text, remedy=f"set sync_binlog=1 {located(place)}, if slower commits are acceptable"
        )
    if logs.flavour is Flavour.MYSQL:
        yield from _position_checks(logs)


def expiry_checks(variables: Mapping[str, str], keep_for: timedelta, place: str) -> Iterator[Check]:
    """Check that a server with these variables keeps its logs for `keep_for`, and not for ever."""
    replicas = int(variables.get(_REPLICAS, 0))
    if lines := purge_lines(variables, keep_for, replicas=replicas):
        cause = "they have no expiry"
        if has_limit(variables):
            needed = variables[REPLICAS_FOR_PURGE]
            cause = f"{REPLICAS_FOR_PURGE} is {needed}, and it has {counted(replicas, 'replica')}"
        text = f"the server never purges its binary logs, which can fill the disk: {cause}"
        yield Check("logs", text, CheckStatus.WARNING, f"set {', '.join(lines)} {located(place)}")
    expiry = expiry_of({**variables, AUTO_PURGE: "ON"} if lines else variables)
    if expiry is not None and expiry < keep_for:
        text = f"binary logs expire after {expiry.total_seconds():.0f} seconds, perhaps before they are saved"
        yield Check(
            "logs", text, CheckStatus.WARNING, f"set {expiry_line(variables, keep_for)} {located(place)}"
        )


def _rds_checks(logs: BinaryLogs, keep_for: timedelta) -> Iterator[Check]:
    """Check the retention of Amazon RDS, which purges the logs by itself, whatever the variables say."""
    needed = math.ceil(keep_for / _HOUR)
    remedy = rds_retention_sql(min(max(needed, ADVISED_EXPIRY // _HOUR), _MOST_RDS_HOURS))
    if needed > _MOST_RDS_HOURS:
        remedy += ", and run the log job more often"
    try:
        rows = logs.server.table(logs.context, _RDS_CONFIGURATION)
    except RunFailed as error:
        text = f"it is unknown how long Amazon RDS keeps binary logs: {error.message}"
        remedy = f"as the master user, {_RDS_CONFIGURATION}; if '{RDS_RETENTION}' is NULL, {remedy}"
        yield Check("logs", text, CheckStatus.SKIPPED, remedy)
        return
    hours = next((row[1] for row in rows if row[0] == RDS_RETENTION), "NULL")
    if not hours.isdigit() or int(hours) < needed:
        text = f"'{RDS_RETENTION}' is {hours}, so Amazon RDS may purge binary logs before they are saved"
        yield Check("logs", text, CheckStatus.WARNING, remedy)


def _format_checks(logs: BinaryLogs, place: str) -> Iterator[Check]:
    remedy = f"set binlog_format=ROW {located(place)}, which makes the logs larger, and then make a backup"
    try:
        check_format(logs, force=False)
    except Refused as refusal:
        yield Check("logs", refusal.message, CheckStatus.WARNING, remedy)
    if log_format(logs) == "MIXED":
        text = (
            "binlog_format is MIXED, which logs most changes as statements: their replay can give other"
            " values, or fail on a temporary table that was in use during the backup"
        )
        yield Check("logs", text, CheckStatus.WARNING, remedy)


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
