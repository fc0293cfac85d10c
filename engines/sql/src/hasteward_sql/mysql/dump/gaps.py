"""The gaps of a dump: tables that it lacks or reads outside of its transaction."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hasteward import Gap
from hasteward_sql.gaps import or_without_rows
from hasteward_sql.mysql.dump.attempts import SavedSchema
from hasteward_sql.mysql.dump.selection import matching_tables
from hasteward_sql.mysql.facts.quoting import qualified


def table_gaps(saved: SavedSchema, patterns: Sequence[str]) -> Iterator[Gap]:
    """Yield a gap for each table of a dumped schema that is unreadable, not transactional or lacks history.

    Tables whose rows `patterns` exclude are not reported.
    """
    schema = saved.schema
    name = schema.name
    unread = {**schema.unread, **saved.damaged}
    excluded: set[str] = set()
    for pattern in patterns:
        excluded.update(table for _, table in matching_tables([schema], pattern, unread=True))

    def gap(code: str, table: str, cause: str, remedy: str) -> Gap:
        """Return the report that `table` is missing from the backup, or is not saved reliably."""
        subject = f"{name}.{table}"
        hint = or_without_rows(remedy, name, table)
        missing = table in unread
        return Gap(code, f"table {subject} {cause}", subject, missing=missing, database=name, hint=hint)

    for table in sorted(unread.keys() - excluded):
        lacking = "its rows are" if table in saved.damaged else "is"
        cause = f"cannot be read and {lacking} not in the backup: {unread[table]}"
        yield gap("dump.unread_table", table, cause, "repair, restore or drop it")
    excluded.update(unread)
    for table in sorted(set(schema.unsafe) - excluded):
        cause = f"is not transactional ({schema.tables[table]}), and may be dumped in the middle of a change"
        yield gap("dump.no_transactions", table, cause, f"ALTER TABLE {qualified(name, table)} ENGINE=InnoDB")
    if saved.history:
        return
    for table in sorted(set(schema.versioned) - excluded):
        remedy = "use mariadb-dump 10.11 or newer, and keep transaction-precise tables out of its schema"
        yield gap("dump.versioned", table, "is system-versioned, and is saved without its history", remedy)
