"""Checks whether the rows of a live table can be replaced. Nothing is changed here."""

from __future__ import annotations

from hasteward import EngineContext, Hint, InvalidInput, Refused, RunFailed, Suggestion, counted, some_of
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.parked_tables import ForeignKeyLink, TableName
from hasteward_sql.mysql.restore.table.row_replacement.live_table import (
    ReplacedTable,
    read_columns,
    read_count,
)
from hasteward_sql.mysql.restore.table.row_replacement.statements import orphans_sql

#: other storage engines cannot delete rows, or have them in other tables
_ENGINES = ("InnoDB", "MyISAM", "Aria", "MEMORY", "CSV", "ROCKSDB")
#: a missing privilege, schema or table
_UNREADABLE = ("ERROR 1142", "ERROR 1143", "ERROR 1049", "ERROR 1146")


def check_kind(server: Server, table: ReplacedTable) -> None:
    """Raise InvalidInput unless this is an ordinary table whose rows can be replaced in place."""
    if table.name in table.schema.sequences:
        reason = "it is a sequence"
    elif table.engine not in _ENGINES:
        reason = f"its storage engine is {table.engine}"
    elif server.galera and not table.is_transactional:
        reason = f"Galera does not replicate {table.engine} tables"
    else:
        return
    raise InvalidInput(
        f"the rows of {table} cannot be replaced: {reason}",
        hint="restore it beside the live one: --as NEW_NAME",
        code="restore.exists",
    )


def check_fit(context: EngineContext, server: Server, table: ReplacedTable, source: TableName) -> None:
    """Raise Refused unless the rows of the table `source` can replace the rows of the live `table`.

    The columns must be the same, and no foreign key from or to the table may be left with orphaned rows.
    """
    _check_columns(context, server, table, source)
    breaches = []
    for link in table.links:
        orphans = _count_orphans(context, server, link, orphans_sql(link, table.place, source))
        if orphans:
            breaches.append(
                f"{counted(orphans, 'row')} of {link.schema}.{link.table} without a parent in"
                f" {link.target}.{link.parent} (foreign key {link.key})"
            )
    if breaches:
        raise Refused(
            f"replacing the rows of {table} would leave {some_of(breaches)}; nothing was changed",
            hint="restore the parents or remove the children first; `diff --rows` gets lost rows"
            " back and keeps later ones",
            code="restore.orphans",
        )


def _check_columns(context: EngineContext, server: Server, table: ReplacedTable, source: TableName) -> None:
    """Raise Refused unless `source`, which holds the incoming rows, has the live table's columns."""
    stored = read_columns(context, server, source)
    if not stored:
        raise Refused(
            f"the rows for {table} were in {'.'.join(source)}, which is gone",
            hint=Hint(Suggestion("get backups"), "   # restore from a backup instead"),
            code="undo.nothing_kept",
        )
    changes = [f"{name} was dropped" for name in stored if name not in table.columns]
    for name, shape in table.columns.items():
        if name not in stored:
            changes.append(f"{name} was added")
        elif shape != stored[name]:
            changes.append(f"{name} was altered")
    if changes:
        raise Refused(
            f"the columns of {table} have changed ({some_of(changes)}), so its rows were not replaced",
            hint="change the columns back, or copy the rows by hand: --as NEW_NAME restores the table beside"
            " the live one, and hasteward get kept lists kept rows",
            code="restore.columns",
        )


def _count_orphans(context: EngineContext, server: Server, link: ForeignKeyLink, query: str) -> int:
    """Run the query that counts rows without a parent. Raise Refused if a table is missing or unreadable."""
    try:
        return read_count(context, server, query)
    except RunFailed as error:
        if not any(code in error.message for code in _UNREADABLE):
            raise
        raise Refused(
            f"foreign key {link.key} of {link.schema}.{link.table} cannot be checked: {error.message}",
            hint="restore the missing table first, or grant SELECT on it",
            code="restore.orphans",
        ) from error
