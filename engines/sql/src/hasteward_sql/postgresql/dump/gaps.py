"""Decides which omissions from a dump are gaps that the user must know about. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from hasteward import Gap, Warned
from hasteward_sql.gaps import ARCHIVE_SECONDS, LAG_SECONDS, or_without_database, or_without_rows, stale
from hasteward_sql.postgresql.facts.damage import Damage, is_row_too_large
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.excluded_rows import LARGE_OBJECTS, Name, shown
from hasteward_sql.postgresql.facts.marks import has_our_name
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.names import EXTENSIONS_WITHOUT_USER_DATA

#: returns the names of the databases that the backup is expected to contain
Expected = Callable[[], Collection[str]]
#: the connection limit of a database whose DROP has begun
DROPPING_CONNECTION_LIMIT = -2
#: the internal databases of managed services
PROVIDER_DATABASES = (
    "rdsadmin",
    "cloudsqladmin",
    "alloydbadmin",
    "alloydbmetadata",
    "azure_maintenance",
    "azure_sys",
    "_aiven",
    "_dodb",
    "_supabase",
)
_LAG_BYTES = 64 * 1024 * 1024


def closed_database_gap(row: Mapping[str, Any], expected: Expected) -> Gap | None:
    """Return a gap for a database that allows no connections, or None if nobody expects it in the backup.

    A database is expected if the last backup had it (`expected`). So is a database that the login owns,
    except a template or a managed service's internal database. A restore's temporary or kept database is
    never a gap, nor is a database whose DROP has begun.
    """
    name = str(row["datname"])
    if has_our_name(name, row["comment"]) or row["datconnlimit"] == DROPPING_CONNECTION_LIMIT:
        return None
    is_user_database = row["owned"] and not row["datistemplate"] and name not in PROVIDER_DATABASES
    if is_user_database or name in expected():
        remedy = f"ALTER DATABASE {identifier(name)} ALLOW_CONNECTIONS true"
        return missing_database_gap(name, "it does not allow connections", remedy)
    return None


def missing_database_gap(name: str, why: str, remedy: str) -> Gap:
    """Return the gap for a database that exists but is not dumped."""
    text = f"database {name} is not in the backup: {why}"
    hint = or_without_database(remedy, name)
    return Gap("dump.excluded", text, subject=name, missing=True, database=name, hint=hint)


def unlogged_table_gap(listed: str) -> Gap:
    """Return the gap for an unlogged table on a standby. `listed` is ``database: schema.table``."""
    database, _, table = listed.partition(": ")
    subject = f"{database}.{table}"
    text = f"table {subject} is saved empty: it is unlogged, and the server is a replica"
    hint = or_without_rows("back up the primary", database, *table.split(".", 1))
    return Gap("dump.unlogged", text, subject=subject, missing=True, database=database, hint=hint)


def unread_table_gap(database: str, damage: Damage) -> Gap:
    """Return the gap for a damaged table, which is saved without rows."""
    subject = f"{database}.{shown(damage.table)}"
    text = f"the rows of {subject} could not be read, and are not in the backup: {damage.reason}"
    remedy = "repair the table, or restore it from a backup"
    if is_row_too_large(damage.reason):
        remedy = f"split any row that is longer than 1 GB as text (a bytea counts twice); or {remedy}"
    hint = or_without_rows(remedy, database, *printable(damage.table))
    return Gap("dump.unread_table", text, subject=subject, missing=True, database=database, hint=hint)


def hidden_rows_gap(database: str, table: Name, user: str, *, large_object_owners: Sequence[str]) -> Gap:
    """Return the gap for a table, or for the large objects, whose rows the server hides from `user`."""
    subject = f"{database}.{shown(table)}"
    if table == LARGE_OBJECTS:
        why = f"{user} may not read all large objects"
        remedy = f"GRANT {', '.join(map(identifier, large_object_owners))} TO {identifier(user)}"
    else:
        why = f"row security applies to {user}"
        remedy = f"ALTER ROLE {identifier(user)} BYPASSRLS"
    text = f"the rows of {subject} could not be read, and are not in the backup: {why}"
    hint = or_without_rows(remedy, database, *printable(table))
    return Gap(
        "dump.unread_table", text, subject=subject, missing=True, database=database, hint=hint, intact=True
    )


def hidden_object_gap(database: str, what: str) -> Gap:
    """Return the gap for a subscription or a user mapping, which pg_dump saves only for a superuser."""
    text = f"the backup of database {database} lacks {what}, because its login is not a superuser"
    hint = "back up as a superuser; or keep the definition elsewhere, and accept this gap"
    subject = f"{database}: {what}"
    return Gap("dump.hidden", text, subject=subject, missing=True, database=database, hint=hint)


def garbled_text_gap(what: str) -> Gap:
    """Return the gap for a name, comment or setting in a shared catalog that is not valid UTF-8."""
    text = f"{what}: characters that are not UTF-8 are left out"
    return Gap("dump.encoding", text, subject=what, missing=True, hint="write it again from a UTF-8 database")


def extension_rows(database: str, table: Name, quoted: str, extension: str) -> Warned:
    """Return the gap in the backup for an extension's table whose rows pg_dump has left out.

    It is only a warning if the extension is known to keep no user data in such tables. `quoted` is the
    table's name in SQL, for the hint: once the table is detached from the extension, pg_dump dumps its rows.
    """
    subject = ".".join((database, *table))
    text = f"the rows of {subject} are left out: extension {extension} does not mark it as configuration"
    if extension in EXTENSIONS_WITHOUT_USER_DATA:
        return Warned("dump.extension_state", f"{text}; this is the extension's internal state")
    hint = or_without_rows(f"ALTER EXTENSION {extension} DROP TABLE {quoted}", database, *table)
    return Gap("dump.extension_rows", text, subject=subject, database=database, hint=hint)


def staleness(replay: Mapping[str, Any]) -> Iterator[Gap]:
    """Yield a gap in the backup for each reason why the dumped standby's data is out of date.

    `replay` has the "age" of its data and its configured "delay" in seconds, and the "backlog" of WAL that is
    received but not replayed in bytes. The age alone proves nothing, because the primary may be idle; if the
    standby was seen to be "behind", it is not.
    """
    since = f"its data is as of {replay['time']} UTC"
    overdue = replay["age"] - replay["delay"]  # seconds beyond the configured delay
    if replay["delay"] > LAG_SECONDS:
        yield stale("delay", f"the standby delays its replay by {replay['delay']} s")
    # A standby that gets its WAL from an archive need not stream, as long as its data is recent.
    if not replay["streams"] and (not replay["archive"] or overdue > ARCHIVE_SECONDS):
        yield stale("source", f"the standby does not stream, and {since}", "connect it to its primary")
    elif overdue > LAG_SECONDS and replay["paused"] and replay["backlog"] > 0:
        yield stale("pause", f"replay is paused, and {since}", "SELECT pg_wal_replay_resume()")
    elif overdue > LAG_SECONDS and (replay["behind"] or replay["backlog"] > _LAG_BYTES):
        yield stale("lag", f"the standby lags, and {since}", "let it catch up")
