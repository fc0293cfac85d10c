# ruff: noqa: S608 - words of ours
"""Orders the schemas in a dump by their dependencies.

A view, or a default from a sequence, can be created only if what it uses in another schema exists already.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from hasteward import EngineContext, RunFailed, Unproven
from hasteward_sql.mysql.collect.catalog import Schema, not_system_schema
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.scanner import NAME_STR, unquoted

#: for each name, the names that it depends on
Needs = Mapping[str, Collection[str]]

_QUALIFIED = re.compile(rf"({NAME_STR})(?:\.({NAME_STR}))?")
#: a table, sequence or function with its schema, as a server stores it
_WITH_SCHEMA = "(from |join |val)[(]*(`[^`]*`)+[.]|`[.](`[^`]*`)+[(]"


@dataclass(frozen=True, slots=True)
class SchemaDependencies:
    """The other schemas that the views and the defaults of each schema name."""

    views: Needs = field(default_factory=dict)
    defaults: Needs = field(default_factory=dict)

    def in_order(self, names: Iterable[str]) -> list[str]:
        """Return the schemas, each after the schemas that it uses.

        In a conflict, column defaults win over views: a restore retries views, but not tables.
        """
        return needed_first(needed_first(names, self.views), self.defaults)


def needed_first(names: Iterable[str], needs: Needs) -> list[str]:
    """Sort `names` so that each follows the names that it needs, except in a cycle. Ties keep their order."""
    waiting = dict.fromkeys(names)
    ordered = []

    def add(name: str) -> None:
        """Append `name` after everything that it needs. It leaves `waiting` first, so a cycle ends."""
        if name in waiting:
            del waiting[name]
            for other in needs.get(name, ()):
                add(other)
            ordered.append(name)

    for name in list(waiting):
        add(name)
    return ordered


def read_schema_dependencies(
    context: EngineContext, server: Server, schemas: Mapping[str, Schema]
) -> SchemaDependencies:
    """Read which schemas use each other in views or column defaults, to dump them in a loadable order."""
    if len(schemas) == 1 or server.scratch:
        return SchemaDependencies()
    views: Needs = {}
    if any(schema.views for schema in schemas.values()):
        with contextlib.suppress(RunFailed, Unproven):  # too long an answer must not cost the backup
            views = _read_dependencies(context, server, schemas, "VIEWS", "VIEW_DEFINITION")
    # A column default uses another schema only by taking values from a sequence there.
    if any(schema.sequences for schema in schemas.values()):
        return SchemaDependencies(
            views, _read_dependencies(context, server, schemas, "COLUMNS", "COLUMN_DEFAULT")
        )
    return SchemaDependencies(views)


def _read_dependencies(
    context: EngineContext, server: Server, schemas: Mapping[str, Schema], table: str, column: str
) -> Needs:
    """Map each schema to the schemas whose objects its views or column defaults use.

    `table` and `column` say where information_schema has these definitions, such as VIEWS and
    VIEW_DEFINITION. Only definitions that seem to name another schema are fetched.
    """
    names_other_schema = f"REPLACE({column}, CONCAT('`', TABLE_SCHEMA, '`.'), '') REGEXP '{_WITH_SCHEMA}'"
    query = (
        f"SELECT TABLE_SCHEMA, {column} FROM information_schema.{table}"
        f" WHERE {not_system_schema('TABLE_SCHEMA')} AND {names_other_schema}"
    )
    # Only a pair that names a real object counts, because "a.b" may also be a table's alias and a column.
    objects: set[tuple[str, str]] = set()
    for schema in schemas.values():
        objects.update((schema.name, name) for name in schema.tables)
        objects.update((schema.name, name) for _, name in schema.unmovable)
    needs: dict[str, set[str]] = {}
    for dependent, definition in server.table(context, query):
        named = {(unquoted(first), unquoted(second)) for first, second in _QUALIFIED.findall(definition)}
        needs.setdefault(dependent, set()).update(schema for schema, _ in named & objects)
    return {dependent: sorted(used) for dependent, used in needs.items()}
