"""The schemas and rows that a selection leaves in a dump, and what it breaks."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase

from hasteward import EngineContext, InvalidInput, Selection, Warned, some_of
from hasteward_sql.mysql.catalog import Schema
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.keys import read_parents

_UNCLOSED = re.compile(r"\[[^\]]*\Z")


def select(schemas: Sequence[Schema], selection: Selection) -> tuple[list[Schema], dict[str, list[str]]]:
    """The selected schemas, and by schema the tables whose rows are left out."""
    names = [schema.name for schema in schemas]
    chosen = [schema for schema in schemas if selection.holds(schema.name)]
    unknown = [name for name in selection.databases if name not in names]
    if unknown or not chosen:
        raise InvalidInput(
            f"the server has no schema {', '.join(unknown)}" if unknown else "every schema is excluded",
            hint=f"select some of those that it has: {some_of(names)}",
            code="dump.no_such_database",
        )
    matched = {table for pattern in selection.exclude_table_data for table in matching(chosen, pattern)}
    empty: dict[str, list[str]] = {}
    for schema, table in sorted(matched):
        empty.setdefault(schema, []).append(table)
    return chosen, empty


def warn_of_selection(
    context: EngineContext, server: Server, schemas: Sequence[Schema], selection: Selection
) -> None:
    """Name the exclusions that match nothing, and the foreign keys to rows that are left out."""
    names, (chosen, empty) = [schema.name for schema in schemas], select(schemas, selection)
    unmatched = [f"--exclude-database {name}" for name in selection.exclude_databases if name not in names]
    patterns = selection.exclude_table_data
    idle = (pattern for pattern in patterns if not matching(chosen, pattern, unread=True))
    unmatched += [f"--exclude-table-data {pattern}" for pattern in idle]
    for option in unmatched:
        context.reporter.emit(Warned("dump.unmatched", f"{option} matches nothing"))
    if selection:
        _warn_of_keys(context, server, [schema.name for schema in chosen], empty)


def matching(schemas: Sequence[Schema], pattern: str, *, unread: bool = False) -> set[tuple[str, str]]:
    """The tables that a shell pattern matches, as TABLE or as SCHEMA.TABLE; also `unread` ones.

    The dump program ignores the case of the names that it leaves out, so tables whose names differ only in
    case go together.
    """
    found = set()
    for schema in schemas:
        tables = [name for name in schema.tables if name not in schema.sequences]
        tables += schema.unread if unread else ()
        hits = {
            table.lower()
            for table in tables
            if any(
                name == pattern or fnmatchcase(name, pattern) for name in (table, f"{schema.name}.{table}")
            )
        }
        found |= {(schema.name, table) for table in tables if table.lower() in hits}
    if not found and _UNCLOSED.search(pattern):
        raise InvalidInput(
            f"{pattern} is no pattern: its [ is not closed",
            hint="give TABLE or SCHEMA.TABLE, with *, ? and [...] as in a shell",
            code="dump.pattern",
        )
    return found


def _warn_of_keys(
    context: EngineContext, server: Server, chosen: Sequence[str], empty: Mapping[str, Sequence[str]]
) -> None:
    for (schema, table, key), (there, parent) in read_parents(context, server).items():
        has_rows = schema in chosen and table not in empty.get(schema, ())
        if has_rows and (there not in chosen or parent in empty.get(there, ())):
            text = (
                f"foreign key {key} of {schema}.{table} refers to {there}.{parent}, whose rows are left out"
            )
            context.reporter.emit(Warned("dump.foreign_key", text))
