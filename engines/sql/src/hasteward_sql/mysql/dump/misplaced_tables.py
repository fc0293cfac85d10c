# ruff: noqa: S608 - every name goes through quoting.py
"""Finds the tables that users keep in the schema ``mysql``, and reports them as gaps.

That schema is the server's, so it is never dumped or replaced. Nothing but its name shows whose a table is.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from hasteward import EngineContext, Gap
from hasteward_sql.gaps import or_without_rows
from hasteward_sql.mysql.collect.catalog import ENGINES_WITHOUT_ROWS
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.facts.quoting import batches, identifier, qualified

SCHEMA = "mysql"
_NEW_SCHEMA = "moved_from_mysql"
_OF_SERVERS = """
    columns_priv column_stats component db default_roles engine_cost event func general_log global_grants
    global_priv gtid_executed gtid_slave_pos.* help_(category|keyword|relation|topic) host index_stats
    innodb_.* password_history plugin proc procs_priv proxies_priv replication_(asynchronous|group)_.*
    role_edges roles_mapping server_cost servers slave_(master|relay_log|worker)_info slow_log table_stats
    tables_priv time_zone(_leap_second|_name|_transition|_transition_type)? transaction_registry user
    user_info
"""
_OF_PLUGINS_AND_TOOLS = """
    wsrep_.* pxc_.* spider_.* ndb_.* ndb[$].* apply_status binlog_index rocksdb_.* tokudb_.* columnstore_.*
    audit_log_(filter|user) server_audit_.* compression_dictionary(_cols)? masking_dictionaries
    firewall_(whitelist|users|groups|group_allowlist|membership) backup_(history|progress|sbt_history)
    ibbackup_binlog_marker option_usage password_reuse_check_history column_masking_policy
    (mariadb|mysql|percona|maxscale|proxysql|hasteward)_.* kb_health_check tmp_.*_priv
    tmp_user(_nopasswd|_socket|_sys)? tmp_db [#].*
"""
_OF_PROVIDERS = """
    rds_.* aurora_.* ro_replica_status (bin_log|relay_log|metadata)(_md)?_table bin_log_index.*
    cloudsql_.* heartbeat system_user audit_log_(rules.*|supported_ops)
    __.* az_.* azure_.* aad_.* query_store.*
    ha_health_check concurrency_control outline sql_filter_rules (ali|alisql|polar|polardb|dts|xengine)_.*
    consensus_.* failover_info recycle_bin.* (tencent|txsql|cdb)_.*
"""
#: what upgrades, log rotations and administrators call their copies of those tables
_COPY = r"(_?(bak|backup|bkp|old|new|orig|copy|save|tmp|temp|template|upgrade))*[_\d]*"
_NOT_OF_USERS = re.compile(
    f"({'|'.join((_OF_SERVERS + _OF_PLUGINS_AND_TOOLS + _OF_PROVIDERS).split())}){_COPY}", re.IGNORECASE
)
#: Aurora, Cloud SQL and Azure keep the schema to themselves, and add tables that they do not document.
_IS_OPEN_TO_USERS = (
    "@@basedir NOT LIKE '/rdsdbbin/oscar%'"
    " AND @@version NOT LIKE '%-google%' AND @@version NOT LIKE '%-azure%'"
)
#: selects schema and name of each table there that stores rows
TABLES_SQL = (
    f"SELECT {as_hex('TABLE_SCHEMA')}, {as_hex('TABLE_NAME')} FROM information_schema.TABLES"
    f" WHERE TABLE_SCHEMA = '{SCHEMA}' AND CAST(TABLE_SCHEMA AS BINARY) = '{SCHEMA}'"
    f" AND UPPER(ENGINE) NOT IN {ENGINES_WITHOUT_ROWS} AND {_IS_OPEN_TO_USERS}"
)


def is_of_user(table: str) -> bool:
    """Return whether no server, plugin, tool or provider is known to keep this table in ``mysql``."""
    return not _NOT_OF_USERS.fullmatch(table)


def with_rows(context: EngineContext, server: Server, tables: Sequence[str]) -> list[str]:
    """Return those of these tables of ``mysql`` that show a row. The catalog's estimate is no evidence."""
    probes = [f"SELECT {at} FROM {qualified(SCHEMA, table)} LIMIT 1" for at, table in enumerate(tables)]
    filled = []
    for batch in batches(probes):
        # A table that is denied or dropped must not hide the others.
        answer = server.attempt(context, "; ".join([*batch, "SELECT 'end'"]), force=True)
        *numbers, end = answer.stdout.split() or [b""]
        if end != b"end":
            raise server.failure(answer)
        filled += [tables[int(number)] for number in numbers]
    return filled


def how_to_move(table: str) -> str:
    """Return the remedy for a user's table in ``mysql``."""
    return (
        f"move it, and point the application to the new schema: CREATE DATABASE IF NOT EXISTS {_NEW_SCHEMA};"
        f" RENAME TABLE {SCHEMA}.{identifier(table)} TO {_NEW_SCHEMA}.{identifier(table)}"
    )


def misplaced_gaps(context: EngineContext, server: Server, tables: Sequence[str]) -> Iterator[Gap]:
    """Yield a gap for each of these tables of ``mysql`` that has rows."""
    for table in with_rows(context, server, tables):
        subject = f"{SCHEMA}.{table}"
        text = f"table {subject} is not in the backup: it lies in the server's own schema"
        hint = or_without_rows(how_to_move(table), SCHEMA, table)
        yield Gap("dump.excluded", text, subject, missing=True, database=SCHEMA, hint=hint)
