"""Creates views whose tables were dropped. A server keeps such a view but refuses to create one.

So placeholder tables are created with the tables and columns that the server reports missing, one error at a
time; then the view is created and the placeholders are dropped. Their comment identifies them.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from hasteward import EngineContext, RunFailed, Warned
from hasteward_sql.mysql.catalog import PLACEHOLDER
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.quoting import identifier, qualified, use

_NO_TABLE = re.compile(r"ERROR 1146 .*?Table '([^'.]+)\.(.+?)' doesn't exist")
_NO_COLUMN = re.compile(r"ERROR 1054 .*?Unknown column '(?:[^']*\.)?([^'.]+)' in ")
_EXISTS = "ERROR 1050"
#: errors to answer with a placeholder before giving up
_TRIES = 60


def revive(context: EngineContext, server: Server, schema: str, invalid: Mapping[str, str]) -> None:
    """Create the `invalid` views; report each that fails."""
    for name, create in invalid.items():
        made: dict[tuple[str, str], set[str]] = {}
        reason = ""
        try:
            for _ in range(_TRIES):
                reason = _create(context, server, schema, create)
                if not reason or not _add_placeholder(context, server, made, reason):
                    break
        finally:
            drops = [f"DROP TABLE IF EXISTS {qualified(*table)}" for table in made]
            if drops:
                server.run(context, *drops, what=f"dropping the placeholders for view {name}")
        if reason:
            text = f"view {name} of {schema} refers to missing objects and was not created: {reason}"
            context.reporter.emit(Warned("restore.views", text))


def _create(context: EngineContext, server: Server, schema: str, create: str) -> str:
    """Create the view. Returns the server's error, or ""."""
    statement = create.replace("CREATE ", "CREATE OR REPLACE ", 1)
    try:
        server.run(context, use(schema), statement, what="a view")
    except RunFailed as error:
        return error.message[max(0, error.message.find("ERROR ")) :]
    return ""


def _add_placeholder(
    context: EngineContext, server: Server, made: dict[tuple[str, str], set[str]], reason: str
) -> bool:
    """Create the table or column that the error names. Returns False if that does not help."""
    if found := _NO_TABLE.search(reason):
        table = (found[1], found[2])
        if table in made:
            return False
        columns = f"({identifier(PLACEHOLDER[:9])} INT) COMMENT = '{PLACEHOLDER}'"
        statements = [use(table[0]), f"CREATE TABLE {qualified(*table)} {columns}"]
        made[table] = set()
    elif found := _NO_COLUMN.search(reason):
        without = [table for table, columns in made.items() if found[1] not in columns]
        statements = []
        for table in without:
            statements += [use(table[0]), f"ALTER TABLE {qualified(*table)} ADD {identifier(found[1])} INT"]
            made[table].add(found[1])
    else:
        return False
    try:
        if statements:
            server.run(context, *statements, what="creating placeholders for a view")
    except RunFailed as error:
        if _EXISTS in error.message:  # somebody has just made the real one
            made.popitem()
        return False
    return bool(statements)
