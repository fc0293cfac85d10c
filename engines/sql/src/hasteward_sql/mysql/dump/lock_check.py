"""The check of `doctor` for tables that no transaction covers, and that a backup could not lock."""

from __future__ import annotations

from hasteward import Check, CheckStatus, EngineContext, HastewardError, some_of
from hasteward_sql.mysql.collect.catalog import is_ours, read_schemas
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.dump.selection import matching_tables
from hasteward_sql.mysql.dump.table_reader import LOCK_SECONDS, why_no_lock


def table_lock_checks(context: EngineContext, server: Server, seconds: int | None) -> list[Check]:
    """Return a warning if a backup could not take the lock that it needs. None is the default time."""
    seconds = LOCK_SECONDS if seconds is None else seconds
    if not seconds or server.galera or not why_no_lock(server, None, seconds):
        return []
    selection = context.share.selection
    try:
        visible = read_schemas(context, server)
        schemas = [schema for name, schema in visible.items() if selection.holds(name) and not is_ours(name)]
        excluded = set().union(*(matching_tables(schemas, text) for text in selection.exclude_table_data))
    except HastewardError as error:
        return [Check("table lock", error.message, CheckStatus.SKIPPED)]
    reasons: dict[str, str] = {}
    for schema in schemas:
        if reason := why_no_lock(server, schema.name, seconds):
            tables = [table for table in schema.unsafe if (schema.name, table) not in excluded]
            reasons |= {f"{schema.name}.{table}": reason for table in tables}
    if not reasons:
        return []
    text = (
        f"a backup cannot lock these tables without transactions, and has a gap if they change meanwhile:"
        f" {some_of(list(reasons))}"
    )
    return [Check("table lock", text, CheckStatus.WARNING, next(iter(reasons.values())))]
