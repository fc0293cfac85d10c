"""All that can run by itself in a PostgreSQL database, or reach outside it, and what stops each. Pure.

A copy is changed while it is loaded (`restore.edits.inert_copy`), and its result has a line for each change.
A scratch server keeps its contents, and is stopped by settings and by its environment.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final

from hasteward_sql.postgresql.facts.statements import NAME
from hasteward_sql.postgresql.names import CRON


class Definition(Enum):
    """The definitions in a dump that a copy gets in another form."""

    SUBSCRIPTION = auto()
    WRAPPER = auto()
    SERVER = auto()
    USER_MAPPING = auto()
    FOREIGN_TABLE = auto()
    LOGIN_TRIGGER = auto()
    WEBHOOK = auto()


@dataclass(frozen=True, slots=True)
class JobTable:
    """A scheduler's table. A job runs unless its column `switch` is `off`, and `key` identifies it.

    `name` is a pattern for the qualified name in a dump. `start` is the SQL that starts jobs again.
    """

    name: bytes
    key: str = ""
    switch: str = ""
    off: str = "f"
    start: str = "UPDATE {table} SET {switch} = true WHERE {key} IN ({keys});"
    #: Columns that hold nothing but a password.
    secrets: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Channel:
    """One way in which a database acts by itself, or reaches outside.

    A copy gets its `definitions` changed, the jobs in its `tables` stopped, and the C functions of its
    `extension` that match the pattern `functions` disabled. A scratch server gets its `settings`.
    """

    title: str
    extension: str = ""
    definitions: tuple[Definition, ...] = ()
    tables: tuple[JobTable, ...] = ()
    functions: str = ""
    settings: Mapping[str, str] = field(default_factory=dict)


#: Without workers, a preloaded library runs no job. This also turns off parallel index builds.
NO_WORKERS: Final = {"max_worker_processes": "0"}
NO_SUBSCRIPTIONS: Final = {"max_logical_replication_workers": "0"}
#: No foreign table of any wrapper can be used. Releases from before August 2024 lack the setting.
NO_FOREIGN_TABLES: Final = {"restrict_nonsystem_relation_kind": "foreign-table"}
#: Since PostgreSQL 17, which has brought login triggers.
NO_EVENT_TRIGGERS: Final = {"event_triggers": "off"}
#: In a server's environment, these make libpq refuse every connection, also through a Unix socket, which no
#: network namespace blocks. That stops postgres_fdw, dblink and PL/Proxy. The error shows the file's name.
NO_CONNECTIONS: Final = ("PGSERVICE=none", "PGSERVICEFILE=/a-scratch-server-connects-to-nothing")

CRON_JOBS: Final = JobTable(rb"cron\.job", "jobid", "active")
_TIMESCALE_JOBS: Final = JobTable(
    rb"_timescaledb_(?:config|catalog)\.bgw_job",
    "id",
    "scheduled",
    start="SELECT alter_job({key}, scheduled => true) FROM {table} WHERE {key} IN ({keys});",
)
_PARTMAN_JOBS: Final = JobTable(
    NAME + rb"\.part_config",
    "parent_table",
    "automatic_maintenance",
    off="off",
    start="UPDATE {table} SET {switch} = 'on' WHERE {key} IN ({keys});",
)
_DBMS_JOBS: Final = JobTable(
    rb"dbms_job\.all_scheduled_jobs",
    "job",
    "broken",
    off="t",
    start="UPDATE {table} SET {switch} = false WHERE {key} IN ({keys});",
)

CHANNELS: Final = (
    Channel("subscriptions", definitions=(Definition.SUBSCRIPTION,), settings=NO_SUBSCRIPTIONS),
    Channel(
        "foreign servers",
        definitions=(
            Definition.WRAPPER,
            Definition.SERVER,
            Definition.USER_MAPPING,
            Definition.FOREIGN_TABLE,
        ),
        settings=NO_FOREIGN_TABLES,
    ),
    Channel("login triggers", definitions=(Definition.LOGIN_TRIGGER,), settings=NO_EVENT_TRIGGERS),
    Channel("webhooks", definitions=(Definition.WEBHOOK,)),
    Channel("jobs of pg_cron", CRON, tables=(CRON_JOBS,), settings=NO_WORKERS),
    Channel("jobs of TimescaleDB", "timescaledb", tables=(_TIMESCALE_JOBS,), settings=NO_WORKERS),
    Channel("maintenance by pg_partman", "pg_partman", tables=(_PARTMAN_JOBS,), settings=NO_WORKERS),
    Channel("jobs of pg_dbms_job", "pg_dbms_job", tables=(_DBMS_JOBS,)),
    Channel(
        "jobs of pgAgent",
        "pgagent",
        tables=(JobTable(rb"pgagent\.pga_job", "jobid", "jobenabled"), JobTable(rb"pgagent\.pga_jobstep")),
    ),
    Channel(
        "jobs of pg_timetable",
        tables=(
            JobTable(rb"timetable\.chain", "chain_id", "live"),
            JobTable(rb"timetable\.(?:task|parameter)"),
        ),
    ),
    Channel(
        "the login of pg_jobmon",
        "pg_jobmon",
        tables=(JobTable(NAME + rb"\.dblink_mapping_jobmon", secrets=("pwd",)),),
    ),
    Channel("connections of dblink", "dblink", functions="dblink(_connect|_connect_u|_exec|_open)?"),
    Channel("functions in PL/Proxy", "plproxy", functions="plproxy_call_handler"),
    Channel("functions in PL/sh", "plsh", functions="plsh(_inline)?_handler"),
    Channel("requests of http", "http", functions="http"),
    Channel("requests of pg_net", "pg_net", functions="_encode_url_with_params_array", settings=NO_WORKERS),
    Channel("requests of pg_curl", "pg_curl", functions="curl_(easy|multi)_perform"),
    Channel("messages of amqp", "amqp", functions="publish|autonomous_publish|exchange_declare"),
    Channel("transfers of aws_s3", "aws_s3", functions=".*"),
    Channel("calls of aws_lambda", "aws_lambda", functions=".*"),
)

#: The wrappers that reach nothing once `Definition.USER_MAPPING` and `Definition.FOREIGN_TABLE` are changed.
#: Any other may need no user mapping, so its handler is disabled.
STOPPED_BY_DEFINITIONS: Final = (
    "postgres_fdw",
    "file_fdw",
    "log_fdw",
    "mysql_fdw",
    "mongo_fdw",
    "oracle_fdw",
    "tds_fdw",
)


def is_wrapper(extension: str) -> bool:
    """Return whether this extension has a foreign-data wrapper, as far as its name shows."""
    return extension.endswith("_fdw") or extension in {"wrappers", "multicorn"}


def scratch_settings() -> dict[str, str]:
    """Return the settings that stop all channels in a scratch server. A server may not know each of them."""
    return {name: value for channel in CHANNELS for name, value in channel.settings.items()}


def with_functions_to_disable(extensions: Collection[str]) -> list[str]:
    """Return those of the `extensions` that reach outside until a superuser disables their functions."""
    calling = {channel.extension for channel in CHANNELS if channel.functions}
    return [
        name
        for name in extensions
        if name in calling or (is_wrapper(name) and name not in STOPPED_BY_DEFINITIONS)
    ]
