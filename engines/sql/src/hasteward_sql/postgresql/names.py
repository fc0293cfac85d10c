"""Names of the databases and roles that we create in a server, and of the dump format."""

from __future__ import annotations

from typing import Final

#: the format that `dump` writes
FORMAT: Final = "postgresql-sections-2"
#: prefix of what is being loaded: a database, or the schema of one table
NEW_PREFIX: Final = "hasteward_new_"
#: prefix of what a restore has replaced and kept
OLD_PREFIX: Final = "hasteward_old_"
#: prefix of the unprivileged role that loads a dump; it exists only during a restore
LOAD_ROLE_PREFIX: Final = "hasteward_load_"
#: the schema and the event triggers that aid a load (a pattern); dropped before the database becomes live
AIDS_SCHEMA: Final = "hasteward_aids"
AIDS_TRIGGER: Final = "hasteward_[a-z]+_ddl_command_"
#: databases that every server has; `restore.preflight.builtin_databases` decides whether they are restored
BUILTIN_DATABASES: Final = ("postgres", "template1")
#: The tables that Zalando's and Crunchy's operators keep in "postgres", by a role that shows the operator.
OPERATOR_TABLES: Final = {"robot_zmon": "public.postgres_log*", "ccp_monitoring": "monitor.*"}
#: PostgreSQL truncates longer names
NAME_BYTES: Final = 63
CRON: Final = "pg_cron"
#: A server has this setting only if it has preloaded pg_cron.
CRON_SETTING: Final = "cron.database_name"
#: Extensions whose unmarked tables hold statistics, queues, nodes or lookup data, and nothing of users; each
#: with the start of its schemas' names.
EXTENSIONS_WITHOUT_USER_DATA: Final = {
    "timescaledb": "_timescaledb_",
    "pg_net": "net",
    "pglogical": "pglogical",
    "repmgr": "repmgr",
    "postgis_tiger_geocoder": "tiger",
}
#: Extensions that can be created only in the database of one name, and the second name that they allow for
#: their own regression tests. With that name they can be created in a database that is not live yet.
TEST_DATABASE: Final = {CRON: "contrib_regression"}


def kept_name(job: str, number: int, name: str) -> str:
    """Return the name under which the replaced database `name` is kept. `job` is the run's start time.

    If PostgreSQL would truncate the result, the database's `number` within the run is used instead of `name`.
    """
    kept = f"{OLD_PREFIX}{job}_{name}"
    return kept if len(kept.encode()) <= NAME_BYTES else f"{OLD_PREFIX}{job}_{number}"


def kept_schema(job: str) -> str:
    """Return the schema for the rows of a table that this job replaces. No backup contains it."""
    return f"{OLD_PREFIX}{job}"


def section_keys(database: str) -> list[str]:
    """Return the keys of the sections that the restore of a database reads.

    Only the dump of a standby has a ``sequences`` section.
    """
    return [f"{kind}:{database}" for kind in ("database", "sequences", "rights")]


#: in a manifest's list of what the login could not read
PASSWORDS: Final = "the passwords of roles"
