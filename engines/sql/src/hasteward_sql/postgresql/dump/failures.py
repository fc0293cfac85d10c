"""Explains a failed pg_dump and suggests a remedy."""

from __future__ import annotations

import re

from hasteward import HastewardError, RunFailed
from hasteward_sql.postgresql.collect.client import Login, one_line, without_prompt
from hasteward_sql.postgresql.facts.quoting import conninfo

#: messages of the server for a row whose text exceeds 1 GB; "out of memory" alone has other causes too
_TOO_LARGE = ("invalid memory alloc request size", "Cannot enlarge string buffer")
_COPIED = re.compile(r"COPY (.+) \((.+)\) TO stdout")


def explained(error: HastewardError, *, source: Login, database: str, where: str) -> HastewardError:
    """The failure with a hint, if the cause is known; `where` names the place of the server settings."""
    if not isinstance(error, RunFailed):
        return error
    if "conflict with recovery" in error.message:
        return RunFailed(
            error.message,
            hint="the replica had to replay changes to rows that the dump was reading: run it again, or set"
            f" hot_standby_feedback or max_standby_streaming_delay in {where}",
            code="dump.recovery_conflict",
        )
    copied = _COPIED.search(one_line(error.message))
    if copied and any(words in error.message for words in _TOO_LARGE):
        table, columns = copied[1], copied[2]
        sizes = " + ".join(f"pg_column_size({column})" for column in columns.split(", "))
        sql = f"SELECT ctid, {sizes} AS bytes FROM {table} ORDER BY 2 DESC LIMIT 5"  # noqa: S608  quoted by pg_dump
        listing = source.shell_command("-d", conninfo(database), "-c", sql)
        return RunFailed(
            f"a row of table {table} in database {database} is longer than the 1 GB that PostgreSQL can write"
            f" as text (a bytea takes twice its size), so no dump can hold it: {one_line(error.message)}",
            hint=f"{listing}   (lists the rows; split them, or store them as large objects)",
            code="dump.row_too_large",
        )
    return without_prompt(error)
