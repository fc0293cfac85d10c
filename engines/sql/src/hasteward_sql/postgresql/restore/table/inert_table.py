"""Makes one table of another cluster inert: its webhooks, and its rows if they are a scheduler's jobs."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from hasteward_sql.postgresql.facts.statements import Chunks, RowEdit, edited, unquoted
from hasteward_sql.postgresql.facts.table.definition import TableDefinition
from hasteward_sql.postgresql.facts.table.related_objects import WholeTable
from hasteward_sql.postgresql.restore.edits.inert_copy import InertCopy
from hasteward_sql.postgresql.restore.table.load import TableBuild


def with_inert_definitions(whole: WholeTable, inert: InertCopy) -> TableDefinition:
    """Return the table of `whole`, after `inert` has rewritten the statements that belong to it."""
    table = whole.table
    own = set(whole.statements)
    statements = []
    for statement in table.statements:
        text = table.decoded(inert(table.encoded(statement.text))) if statement in own else statement.text
        if text:
            statements.append(replace(statement, text=text))
    return replace(table, statements=tuple(statements))


def with_inert_rows(build: TableBuild, inert: InertCopy) -> TableBuild:
    """Return `build` with a script in which `inert` rewrites the rows of its table."""

    def rows(table: bytes) -> RowEdit | None:
        return inert.rows(table) if unquoted(table) in build.table.members else None

    def script(dump: Chunks) -> Iterator[bytes]:
        return build.script(edited(dump, bytes, rows))

    return replace(build, script=script)
