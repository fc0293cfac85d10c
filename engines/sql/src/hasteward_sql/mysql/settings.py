"""Session variables that we set, so that global settings cannot change the content of a dump or restore.
Pure.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Flag, auto


class For(Flag):
    """What a session is used for. The dump program sets some variables itself, and queries need fewer than
    loading.
    """

    DUMPING = auto()
    ASKING = auto()
    WRITING = auto()


@dataclass(frozen=True, slots=True)
class _Setting:
    """`value` is what SHOW VARIABLES prints; `sql` is what SET takes, if different."""

    name: str
    value: str
    wanted: For = For.DUMPING | For.ASKING | For.WRITING
    sql: str = ""


_UNLIMITED = "18446744073709551615"
_UTF8 = "'utf8mb4'"
#: a server shows only the variables that it has
_WANTED = (
    _Setting("sql_select_limit", _UNLIMITED),
    _Setting("sql_big_selects", "ON"),
    _Setting("max_statement_time", "0.000000", sql="0"),
    _Setting("max_execution_time", "0"),
    _Setting("character_set_client", "utf8mb4", sql=_UTF8),
    _Setting("character_set_connection", "utf8mb4", sql=_UTF8),
    _Setting("character_set_results", "utf8mb4", sql=_UTF8),
    _Setting("system_versioning_asof", "DEFAULT"),
    _Setting("sql_mode", "", For.ASKING | For.WRITING, sql="''"),
    _Setting("sql_quote_show_create", "ON", For.ASKING),
    _Setting("autocommit", "ON", For.ASKING | For.WRITING),
    _Setting("completion_type", "NO_CHAIN", For.WRITING),
    _Setting("sql_safe_updates", "OFF", For.WRITING),
    _Setting("tx_read_only", "OFF", For.WRITING),
    _Setting("transaction_read_only", "OFF", For.WRITING),
    _Setting("innodb_strict_mode", "OFF", For.WRITING),
    _Setting("check_constraint_checks", "OFF", For.WRITING),
    _Setting("enforce_storage_engine", "", For.WRITING, sql="NULL"),
    _Setting("explicit_defaults_for_timestamp", "ON", For.WRITING),
    _Setting("sql_require_primary_key", "OFF", For.WRITING),
    _Setting("sql_generate_invisible_primary_key", "OFF", For.WRITING),
    _Setting("system_versioning_alter_history", "KEEP", For.WRITING),
    _Setting("alter_algorithm", "DEFAULT", For.WRITING),
)
#: seconds; the default of wait_timeout
_PATIENT = "28800"
#: A session waits while the repository is slow. These change no content, so a dump program that cannot set
#: them runs without. mariadb-dump resets wait_timeout, but the timeout of its transaction takes precedence.
_TIMEOUTS = (
    _Setting("net_write_timeout", _PATIENT, For.DUMPING),
    _Setting("wait_timeout", _PATIENT),
    _Setting("idle_readonly_transaction_timeout", _PATIENT, For.DUMPING),
    _Setting("idle_readonly_transaction_timeout", "0", For.ASKING | For.WRITING),
    _Setting("idle_write_transaction_timeout", "0", For.WRITING),
    _Setting("idle_transaction_timeout", "0", For.ASKING | For.WRITING),
)
#: Otherwise a write-set also carries the text of its statement, and for a table with a default from a
#: sequence that of all earlier statements of the session.
_IN_GALERA = _Setting("binlog_annotate_row_events", "OFF", For.WRITING)
#: only read: how many connections the user may open, and whether there is a binary log
CONNECTIONS, LOGGED = "max_user_connections", "log_bin"
#: only read: with it, MySQL takes % and _ in a grant literally
PARTIAL_REVOKES = "partial_revokes"
NAMES = (
    *dict.fromkeys(setting.name for setting in _WANTED + _TIMEOUTS),
    _IN_GALERA.name,
    CONNECTIONS,
    LOGGED,
    PARTIAL_REVOKES,
)
#: in MySQL, a session can set these only with one of the privileges `ADMINS`
RESTRICTED = ("innodb_strict_mode", "sql_require_primary_key")
ADMINS = ("SUPER", "SYSTEM_VARIABLES_ADMIN", "SESSION_VARIABLES_ADMIN")
#: For the first query, when the server's variables are still unknown: both products have this one, and a low
#: limit would truncate every answer.
LIMIT = "sql_select_limit"
FOUND = "@hasteward_found"
FIRST = f"SET {FOUND} = @@{LIMIT}, SESSION {LIMIT} = {_UNLIMITED}"


def statement(have: Mapping[str, str], purpose: For, *, galera: bool = False, timeouts: bool = True) -> str:
    """One SET statement for the variables that differ from what `purpose` needs; "" if none does."""
    settings = list(_WANTED)
    if timeouts:
        settings += _TIMEOUTS
    if galera:
        settings.append(_IN_GALERA)
    parts = [
        f"SESSION {setting.name} = {setting.sql or setting.value}"
        for setting in settings
        if purpose & setting.wanted and have.get(setting.name, setting.value) != setting.value
    ]
    return f"SET {', '.join(parts)}" if parts else ""
