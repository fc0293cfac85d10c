"""The gaps of a dump: tables that it lacks or reads outside of its transaction."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from hasteward import Gap, some_of
from hasteward_sql.gaps import or_without_rows
from hasteward_sql.mysql.dump.attempts import SavedSchema
from hasteward_sql.mysql.dump.selection import matching_tables
from hasteward_sql.mysql.facts.quoting import qualified


def torn_gaps(dumps: Collection[SavedSchema], written: Sequence[str]) -> Iterator[Gap]:
    """Yield a gap for each cause for which data has changed while it was read.

    `written` are the schemas that changed while each was dumped in its own transaction. If only one did, the
    others are of its moment too.
    """
    if gap := _unlocked_gap(dumps):
        yield gap
    again = "back up again when the migration has ended"
    if altered := [f"{saved.schema.name}.{name}" for saved in dumps for name in saved.altered]:
        text = (
            f"these objects were altered during every attempt, and may not fit the rest: {some_of(altered)}"
        )
        schemas = tuple(saved.schema.name for saved in dumps if saved.altered)
        yield Gap("dump.torn", text, subject="migration", hint=again, torn=schemas)
    if len(written) > 1:
        text = (
            "because of DDL each schema was dumped in its own transaction, and these changed meanwhile, so"
            f" they may not fit each other: {some_of(written)}"
        )
        hint = f"{again}; for a table that is truncated all the time, give --exclude-table-data SCHEMA.TABLE"
        yield Gap("dump.torn", text, subject="separate transactions", hint=hint, torn=tuple(written))


def _unlocked_gap(dumps: Iterable[SavedSchema]) -> Gap | None:
    """Return the gap for the tables without transactions that have changed while they were read, if any."""
    reasons = {(saved.schema.name, table): why for saved in dumps for table, why in saved.torn.items()}
    if not reasons:
        return None
    names = sorted(".".join(name) for name in reasons)
    return Gap(
        "dump.torn",
        f"tables without transactions changed during the dump, and may not fit the others: {some_of(names)};"
        f" they had no lock: {'; '.join(dict.fromkeys(reasons.values()))}",
        subject="no transactions",
        hint=f"convert them to InnoDB, as with ALTER TABLE {qualified(*min(reasons))} ENGINE=InnoDB; or,"
        " except in Galera, allow a longer lock with --table-lock-seconds, the privilege LOCK TABLES and"
        " space in TMPDIR",
        torn=tuple(names),
    )


def table_gaps(saved: SavedSchema, patterns: Sequence[str]) -> Iterator[Gap]:
    """Yield a gap for each table of a dumped schema that is unreadable or lacks its history.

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
    for table in sorted(set(saved.without_history) - excluded):
        remedy = "version it by TIMESTAMP(6) instead of transaction ID, in MariaDB 10.11 or newer"
        yield gap("dump.versioned", table, "is system-versioned, and is saved without its history", remedy)
