"""Explains a failed pg_dump and suggests a remedy."""

from __future__ import annotations

import re

from hasteward import HastewardError, RunFailed, located
from hasteward_sql.postgresql.collect.client import Login, one_line, without_prompt
from hasteward_sql.postgresql.dump.dump_program import CHANGED
from hasteward_sql.postgresql.facts.damage import is_row_too_large
from hasteward_sql.postgresql.facts.quoting import conninfo
from hasteward_sql.shutdowns import with_shutdown

_COPIED = re.compile(r"COPY (.+) \((.+)\) TO stdout")
_CHANGED = re.compile(f"{CHANGED}.*")
#: a function of the server has not found an object of the snapshot
_VANISHED = re.compile(r"(?:cache lookup failed|could not open relation with OID).*")
#: Connection limits of the server or a pooler; and a snapshot that cannot be exported, passed on or imported.
#: On a standby, replay can wait for our snapshot while it holds a lock that pg_dump has yet to take.
_NO_SECOND_SESSION = re.compile(
    r"(?:connection to server .* failed|query_wait_timeout|idle transaction timeout|conflict with recovery"
    r"|connection to database .* failed|too many (?:connections|clients)|remaining connection slots"
    r"|permission denied for function pg_export_snapshot|/dev/fd/[05]|SET TRANSACTION SNAPSHOT).*"
)


def schema_change_in(error: HastewardError) -> str:
    """Return the part of `error` that reports a schema change during the dump, or "" if there is none."""
    return _cause(_CHANGED, error) or _cause(_VANISHED, error)


def is_lock_timeout(error: HastewardError) -> bool:
    """Whether pg_dump has given up waiting for a locked table."""
    return "due to statement timeout" in error.message and "LOCK TABLE" in error.message


def session_problem_in(error: HastewardError) -> str:
    """Return the cause of `error` if a dump with fewer sessions might avoid it, otherwise ""."""
    return _cause(_NO_SECOND_SESSION, error)


def _cause(pattern: re.Pattern[str], error: HastewardError) -> str:
    """Return the text that `pattern` matches in the message of a RunFailed, otherwise ""."""
    if not isinstance(error, RunFailed):
        return ""
    match = pattern.search(error.message)
    return match[0] if match else ""


def explain_dump_failure(
    error: HastewardError, *, source: Login, database: str, where: str
) -> HastewardError:
    """Return a failure of pg_dump with a specific code and a hint, if its cause is recognised.

    `where` names the place in which the user changes server settings, such as postgresql.conf.
    """
    if not isinstance(error, RunFailed):
        return error
    if changed := schema_change_in(error):
        return RunFailed(
            f"database {database} was changed at each attempt to dump it; {changed}",
            hint="run it again when the migration has ended; if a table is truncated all the time, leave out"
            " its rows with --exclude-table-data",
            code="dump.changing",
        )
    if "conflict with recovery" in error.message:
        return RunFailed(
            error.message,
            hint="the replica had to replay changes to rows that the dump was reading: run it again, or set"
            f" hot_standby_feedback or max_standby_streaming_delay {located(where)}",
            code="dump.recovery_conflict",
        )
    copied = _COPIED.search(one_line(error.message))
    if copied and is_row_too_large(error.message):
        table, columns = copied.groups()
        sizes = " + ".join(f"pg_column_size({column})" for column in columns.split(", "))
        sql = f"SELECT ctid, {sizes} AS bytes FROM {table} ORDER BY 2 DESC LIMIT 5"  # noqa: S608  quoted by pg_dump
        listing = source.shell_command("-d", conninfo(database), "-c", sql)
        return RunFailed(
            f"a row of table {table} in database {database} is longer than the 1 GB that PostgreSQL can write"
            f" as text (a bytea takes twice its size), so no dump can hold it: {one_line(error.message)}",
            hint=f"{listing}   (lists the rows; split them, or store them as large objects)",
            code="dump.row_too_large",
        )
    return with_shutdown(without_prompt(error))
