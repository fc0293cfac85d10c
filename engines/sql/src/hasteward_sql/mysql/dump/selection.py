"""Applies a selection to a server's schemas and tables, and warns of what leaving out the rest breaks."""

from __future__ import annotations

import re
from collections.abc import Sequence
from fnmatch import fnmatchcase

from hasteward import EngineContext, InvalidInput, Selection, Warned, some_of
from hasteward_sql.mysql.collect.catalog import Schema
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.foreign_keys import read_parents
from hasteward_sql.mysql.dump.misplaced_tables import SCHEMA

_UNCLOSED = re.compile(r"\[[^\]]*\Z")


def select_schemas(
    schemas: Sequence[Schema], selection: Selection
) -> tuple[list[Schema], dict[str, list[str]]]:
    """Return the selected schemas and, by schema, the tables whose rows are left out.

    Raise InvalidInput if the selection names a schema that does not exist, or leaves no schema.
    """
    names = [schema.name for schema in schemas]
    chosen = [schema for schema in schemas if selection.holds(schema.name)]
    unknown = [name for name in selection.databases if name not in names]
    if unknown or not chosen:
        raise InvalidInput(
            f"the server has no schema {', '.join(unknown)}" if unknown else "every schema is excluded",
            hint=f"select some of those that it has: {some_of(names)}",
            code="dump.no_such_database",
        )
    matched: set[tuple[str, str]] = set()
    for pattern in selection.exclude_table_data:
        matched |= matching_tables(chosen, pattern)
    without_rows: dict[str, list[str]] = {}
    for schema, table in sorted(matched):
        without_rows.setdefault(schema, []).append(table)
    return chosen, without_rows


def warn_of_unmatched(
    context: EngineContext, schemas: Sequence[Schema], selection: Selection, misplaced: Sequence[str]
) -> None:
    """Warn of exclusions that match nothing. `misplaced` are the users' tables in ``mysql``."""
    names = [schema.name for schema in schemas] + ([SCHEMA] if misplaced else [])
    chosen, _ = select_schemas(schemas, selection)
    unmatched = [f"--exclude-database {name}" for name in selection.exclude_databases if name not in names]
    for pattern in selection.exclude_table_data:
        is_misplaced = any(_matches_table(pattern, SCHEMA, table) for table in misplaced)
        if not is_misplaced and not matching_tables(chosen, pattern, unread=True):
            unmatched.append(f"--exclude-table-data {pattern}")
    for option in unmatched:
        context.reporter.emit(Warned("dump.unmatched", f"{option} matches nothing"))


def selected_misplaced(misplaced: Sequence[str], selection: Selection) -> list[str]:
    """Return those of the users' tables in ``mysql`` that `selection` does not leave out."""
    if not selection.holds(SCHEMA):
        return []
    patterns = selection.exclude_table_data
    return [
        table
        for table in misplaced
        if not any(_matches_table(pattern, SCHEMA, table) for pattern in patterns)
    ]


def matching_tables(schemas: Sequence[Schema], pattern: str, *, unread: bool = False) -> set[tuple[str, str]]:
    """Return schema and name of each table that a shell pattern matches, as TABLE or as SCHEMA.TABLE.

    With `unread`, tables that the server cannot open count too.
    """
    matched = set()
    for schema in schemas:
        tables = [name for name in schema.tables if name not in schema.sequences]
        if unread:
            tables += schema.unread
        matched |= {(schema.name, table) for table in tables if _matches_table(pattern, schema.name, table)}
    if not matched and _UNCLOSED.search(pattern):
        raise InvalidInput(
            f"{pattern} is not a valid pattern: its [ is not closed",
            hint="give TABLE or SCHEMA.TABLE, with *, ? and [...] as in a shell",
            code="dump.pattern",
        )
    return matched


def _matches_table(pattern: str, schema: str, table: str) -> bool:
    """Return whether `pattern` matches TABLE or SCHEMA.TABLE, literally or as a shell pattern."""
    return any(name == pattern or fnmatchcase(name, pattern) for name in (table, f"{schema}.{table}"))


def warn_of_keys(
    context: EngineContext, server: Server, schemas: Sequence[Schema], selection: Selection
) -> None:
    """Warn of each foreign key from a table whose rows are dumped to a table whose rows are not."""
    if not selection:
        return
    chosen, without_rows = select_schemas(schemas, selection)
    dumped = {schema.name for schema in chosen}

    def dumps_rows(schema: str, table: str) -> bool:
        return schema in dumped and table not in without_rows.get(schema, ())

    for (schema, table, key), (parent_schema, parent) in read_parents(context, server).items():
        if dumps_rows(schema, table) and not dumps_rows(parent_schema, parent):
            text = (
                f"foreign key {key} of {schema}.{table} refers to {parent_schema}.{parent},"
                " whose rows are left out"
            )
            context.reporter.emit(Warned("dump.foreign_key", text))
