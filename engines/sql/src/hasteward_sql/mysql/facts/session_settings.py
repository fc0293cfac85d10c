"""Session variables that keep a server's global settings from changing a dump or a restore. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Flag, auto


class SessionPurpose(Flag):
    """The purpose of a session, which decides the variables to set.

    The dump program sets some variables itself, and queries need fewer than a load.
    """

    DUMPING = auto()
    ASKING = auto()
    WRITING = auto()


@dataclass(frozen=True, slots=True)
class _Setting:
    """A variable's required `value` as SHOW VARIABLES prints it. `sql` is the form for SET, if different."""

    name: str
    value: str
    purposes: SessionPurpose = SessionPurpose.DUMPING | SessionPurpose.ASKING | SessionPurpose.WRITING
    sql: str = ""


_UNLIMITED = "18446744073709551615"
_UTF8 = "'utf8mb4'"
#: The variables of both products. A variable that a server does not show is not set.
_WANTED = (
    _Setting("sql_select_limit", _UNLIMITED),
    _Setting("sql_big_selects", "ON"),
    _Setting("max_statement_time", "0.000000", sql="0"),
    _Setting("max_execution_time", "0"),
    _Setting("character_set_client", "utf8mb4", sql=_UTF8),
    _Setting("character_set_connection", "utf8mb4", sql=_UTF8),
    _Setting("character_set_results", "utf8mb4", sql=_UTF8),
    _Setting("system_versioning_asof", "DEFAULT"),
    _Setting("sql_mode", "", SessionPurpose.ASKING | SessionPurpose.WRITING, sql="''"),
    _Setting("sql_quote_show_create", "ON", SessionPurpose.ASKING),
    # MySQL would answer with sizes, times and counters from a cache that is up to a day old.
    _Setting("information_schema_stats_expiry", "0", SessionPurpose.ASKING | SessionPurpose.WRITING),
    _Setting("autocommit", "ON", SessionPurpose.ASKING | SessionPurpose.WRITING),
    _Setting("completion_type", "NO_CHAIN", SessionPurpose.WRITING),
    _Setting("sql_safe_updates", "OFF", SessionPurpose.WRITING),
    _Setting("tx_read_only", "OFF", SessionPurpose.WRITING),
    _Setting("transaction_read_only", "OFF", SessionPurpose.WRITING),
    _Setting("innodb_strict_mode", "OFF", SessionPurpose.WRITING),
    _Setting("check_constraint_checks", "OFF", SessionPurpose.WRITING),
    _Setting("enforce_storage_engine", "", SessionPurpose.WRITING, sql="NULL"),
    _Setting("explicit_defaults_for_timestamp", "ON", SessionPurpose.WRITING),
    _Setting("sql_require_primary_key", "OFF", SessionPurpose.WRITING),
    _Setting("sql_generate_invisible_primary_key", "OFF", SessionPurpose.WRITING),
    _Setting("system_versioning_alter_history", "KEEP", SessionPurpose.WRITING),
    _Setting("alter_algorithm", "DEFAULT", SessionPurpose.WRITING),
)
#: seconds; the default of wait_timeout
_LONG_TIMEOUT = "28800"
#: A session waits while the repository is slow. These change no content, so a dump program that cannot set
#: them runs without. mariadb-dump resets wait_timeout, but the timeout of its transaction takes precedence.
_TIMEOUTS = (
    _Setting("net_write_timeout", _LONG_TIMEOUT, SessionPurpose.DUMPING),
    _Setting("wait_timeout", _LONG_TIMEOUT),
    _Setting("idle_readonly_transaction_timeout", _LONG_TIMEOUT, SessionPurpose.DUMPING),
    _Setting("idle_readonly_transaction_timeout", "0", SessionPurpose.ASKING | SessionPurpose.WRITING),
    _Setting("idle_write_transaction_timeout", "0", SessionPurpose.WRITING),
    _Setting("idle_transaction_timeout", "0", SessionPurpose.ASKING | SessionPurpose.WRITING),
)
#: With annotations, a write-set also carries the text of its statement. For a table with a default from a
#: sequence, it even carries the text of all earlier statements of the session.
_IN_GALERA = _Setting("binlog_annotate_row_events", "OFF", SessionPurpose.WRITING)
# The next variables are read, but never set.
BASEDIR = "basedir"
BINLOG_ENGINE = "binlog_storage_engine"
CONNECTIONS = "max_user_connections"
#: the size of the longest statement that the server takes
MAX_PACKET = "max_allowed_packet"
LOG_BIN = "log_bin"
#: If this is on, MySQL takes % and _ in a grant literally.
PARTIAL_REVOKES = "partial_revokes"
AUTO_PURGE = "binlog_expire_logs_auto_purge"
EXPIRY_DAYS = "expire_logs_days"
EXPIRY_SECONDS = "binlog_expire_logs_seconds"
#: From MariaDB 11.4, no log expires while fewer replicas are connected. It is 1 by default, and 0 in Galera.
REPLICAS_FOR_PURGE = "slave_connections_needed_for_purge"
#: the limit on the size of all logs, in MariaDB 11.4 and in Percona Server
SIZE_LIMITS = ("max_binlog_total_size", "binlog_space_limit")
#: All variables to read when connecting.
NAMES = (
    *dict.fromkeys(setting.name for setting in _WANTED + _TIMEOUTS),
    _IN_GALERA.name,
    BASEDIR,
    BINLOG_ENGINE,
    CONNECTIONS,
    MAX_PACKET,
    LOG_BIN,
    PARTIAL_REVOKES,
    AUTO_PURGE,
    EXPIRY_DAYS,
    EXPIRY_SECONDS,
    REPLICAS_FOR_PURGE,
    *SIZE_LIMITS,
)
#: in MySQL, a session can set these only with one of the privileges `ADMINS`
RESTRICTED = ("innodb_strict_mode", "sql_require_primary_key")
ADMINS = ("SUPER", "SYSTEM_VARIABLES_ADMIN", "SESSION_VARIABLES_ADMIN")
#: For the first query, when the server's variables are still unknown: both products have this one, and a low
#: limit would truncate every answer.
LIMIT = "sql_select_limit"
ORIGINAL_LIMIT = "@hasteward_found"
FIRST_STATEMENT = f"SET {ORIGINAL_LIMIT} = @@{LIMIT}, SESSION {LIMIT} = {_UNLIMITED}"


def set_statement(
    have: Mapping[str, str], purpose: SessionPurpose, *, galera: bool = False, timeouts: bool = True
) -> str:
    """Return one SET statement for the variables that differ from what `purpose` needs, or "" if none does.

    `have` holds the server's current values. A variable that the server does not have is not set. `galera`
    adds the setting for a Galera member. `timeouts` adds those that keep a session alive while it waits for a
    slow repository.
    """
    settings = list(_WANTED)
    if timeouts:
        settings += _TIMEOUTS
    if galera:
        settings.append(_IN_GALERA)
    assignments = []
    for setting in settings:
        differs = setting.name in have and have[setting.name] != setting.value
        if differs and purpose & setting.purposes:
            assignments.append(f"SESSION {setting.name} = {setting.sql or setting.value}")
    return f"SET {', '.join(assignments)}" if assignments else ""
