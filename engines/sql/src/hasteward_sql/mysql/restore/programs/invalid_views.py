"""Creates views whose tables were dropped. A server keeps such a view but refuses to create one.

So placeholder tables are created with the tables and columns that the server reports missing, one error at a
time; then the view is created and the placeholders are dropped. Their comment identifies them.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from hasteward import EngineContext, RunFailed, Warned
from hasteward_sql.mysql.collect.catalog import PLACEHOLDER
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.quoting import identifier, qualified, use

_NO_TABLE = re.compile(r"ERROR 1146 .*?Table '([^'.]+)\.(.+?)' doesn't exist")
_NO_COLUMN = re.compile(r"ERROR 1054 .*?Unknown column '(?:[^']*\.)?([^'.]+)' in ")
_EXISTS = "ERROR 1050"
#: errors to answer with a placeholder before giving up
_TRIES = 60


def create_invalid_views(
    context: EngineContext, server: Server, schema: str, invalid: Mapping[str, str]
) -> None:
    """Restore views whose tables had been dropped. A server keeps such a view, but refuses to create it.

    So each table or column that the server reports missing is created as a placeholder, until the view is
    accepted. Then the placeholders are dropped. `invalid` maps each view to its CREATE statement. A view that
    still fails causes a warning.
    """
    for name, create in invalid.items():
        placeholders: dict[tuple[str, str], set[str]] = {}
        reason = ""
        try:
            for _ in range(_TRIES):
                reason = _try_create(context, server, schema, create)
                if not reason or not _add_placeholder(context, server, placeholders, reason):
                    break
        finally:
            drops = [f"DROP TABLE IF EXISTS {qualified(*table)}" for table in placeholders]
            if drops:
                server.run(context, *drops, what=f"dropping the placeholders for view {name}")
        if reason:
            text = f"view {name} of {schema} refers to missing objects and was not created: {reason}"
            context.reporter.emit(Warned("restore.views", f"{text}; create the objects, then the view"))


def _try_create(context: EngineContext, server: Server, schema: str, create: str) -> str:
    """Run a view's CREATE statement, replacing any such view. Return the server's error, or "" on success.

    An error is expected here, and so is not raised: it names a missing table or column, for which the caller
    creates a placeholder before it tries again.
    """
    statement = create.replace("CREATE ", "CREATE OR REPLACE ", 1)
    try:
        server.run(context, use(schema), statement, what="a view")
    except RunFailed as error:
        # Keep only the server's words, such as "ERROR 1146 (42S02) ... Table 'shop.old' doesn't exist".
        return error.message[max(0, error.message.find("ERROR ")) :]
    return ""


def _add_placeholder(
    context: EngineContext, server: Server, placeholders: dict[tuple[str, str], set[str]], reason: str
) -> bool:
    """Create a stand-in for the table or column that a view lacks. Return whether to try the view again.

    `reason` is the server's error for CREATE VIEW. `placeholders` has the tables created so far with their
    columns; it is updated, and the caller drops them afterwards. A missing column is added to all of them,
    because the error does not reliably name its table.
    """
    if missing := _NO_TABLE.search(reason):
        table = (missing[1], missing[2])
        if table in placeholders:
            return False
        # A table needs one column, here named "hasteward". The comment marks the table as a placeholder.
        columns = f"({identifier(PLACEHOLDER[:9])} INT) COMMENT = '{PLACEHOLDER}'"
        statements = [use(table[0]), f"CREATE TABLE {qualified(*table)} {columns}"]
        placeholders[table] = set()
    elif missing := _NO_COLUMN.search(reason):
        lacking = [table for table, columns in placeholders.items() if missing[1] not in columns]
        statements = []
        for table in lacking:
            statements += [use(table[0]), f"ALTER TABLE {qualified(*table)} ADD {identifier(missing[1])} INT"]
            placeholders[table].add(missing[1])
    else:
        return False
    try:
        if statements:
            server.run(context, *statements, what="creating placeholders for a view")
    except RunFailed as error:
        if _EXISTS in error.message:  # somebody has just created the real table, which must not be dropped
            placeholders.popitem()
        return False
    return bool(statements)
