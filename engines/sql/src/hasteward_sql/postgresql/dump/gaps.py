"""Tells the gaps of a dump from what is ordinary. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any

from hasteward import Gap, Warned
from hasteward_sql.gaps import ARCHIVE_SECONDS, LAG_SECONDS, or_without_database, or_without_rows, stale
from hasteward_sql.postgresql.facts.marks import has_our_name
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.facts.without_rows import Name

Expected = Callable[[], Collection[str]]
#: the connection limit of a database whose DROP has begun
INVALID = -2
#: what managed services keep for themselves
PROVIDER_DATABASES = (
    *("rdsadmin", "cloudsqladmin", "alloydbadmin", "alloydbmetadata"),
    *("azure_maintenance", "azure_sys", "_aiven", "_dodb", "_supabase"),
)
#: extensions whose unmarked tables hold statistics, queues, nodes or lookup data, and nothing of users
_KEEP_STATE = ("timescaledb", "pg_net", "pglogical", "repmgr", "postgis_tiger_geocoder")
_LAG_BYTES = 64 * 1024 * 1024


def closed(row: Mapping[str, Any], expected: Expected) -> Gap | None:
    """The gap of a database that nobody can dump, if it is the user's."""
    name = str(row["datname"])
    if has_our_name(name, row["comment"]) or row["datconnlimit"] == INVALID:
        return None
    if (row["owned"] and not row["datistemplate"] and name not in PROVIDER_DATABASES) or name in expected():
        remedy = f"ALTER DATABASE {identifier(name)} ALLOW_CONNECTIONS true"
        return left_out(name, "it does not allow connections", remedy)
    return None


def left_out(name: str, why: str, remedy: str) -> Gap:
    """A database exists, and is not dumped."""
    text, hint = f"database {name} is not in the backup: {why}", or_without_database(remedy, name)
    return Gap("dump.excluded", text, subject=name, missing=True, database=name, hint=hint)


def unlogged(listed: str) -> Gap:
    """`listed` is an entry of `unlogged_tables`."""
    database, _, table = listed.partition(": ")
    subject = f"{database}.{table}"
    text = f"table {subject} is saved empty: it is unlogged, and the server is a replica"
    hint = or_without_rows("back up the primary", database, *table.split(".", 1))
    return Gap("dump.unlogged", text, subject=subject, missing=True, database=database, hint=hint)


def extension_rows(database: str, table: Name, quoted: str, extension: str) -> Warned:
    """pg_dump has left out the rows of a table of an extension."""
    subject = ".".join((database, *table))
    text = f"the rows of {subject} are left out: extension {extension} does not mark it as configuration"
    if extension in _KEEP_STATE:
        return Warned("dump.extension_state", text)
    hint = or_without_rows(f"ALTER EXTENSION {extension} DROP TABLE {quoted}", database, *table)
    return Gap("dump.extension_rows", text, subject=subject, database=database, hint=hint)


def staleness(replay: Mapping[str, Any]) -> Iterator[Gap]:
    """Judge the answer of `read_replay`. Age alone says nothing: the primary may be idle."""
    since, overdue = f"its data is of {replay['time']} UTC", replay["age"] - replay["delay"]
    if replay["delay"] > LAG_SECONDS:
        yield stale("delay", f"the standby delays its replay by {replay['delay']} s")
    if not replay["streams"] and (not replay["archive"] or overdue > ARCHIVE_SECONDS):
        yield stale("source", f"the standby does not stream, and {since}", "connect it to its primary")
    elif overdue > LAG_SECONDS and replay["paused"] and replay["backlog"] > 0:
        yield stale("pause", f"replay is paused, and {since}", "SELECT pg_wal_replay_resume()")
    elif overdue > LAG_SECONDS and replay["backlog"] > _LAG_BYTES:
        yield stale("lag", f"the standby lags, and {since}", "let it catch up")
