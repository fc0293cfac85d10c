# ruff: noqa: S608 - words of ours
"""The order of the schemas in a dump. A view, or a default from a sequence, is only created if what it names
in another schema is there already.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from hasteward import EngineContext, RunFailed, Unproven
from hasteward_sql.mysql.catalog import Schema, of_users
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.scanner import NAME_STR, unquoted

#: by name, the names that it needs
Needs = Mapping[str, Collection[str]]

_QUALIFIED = re.compile(rf"({NAME_STR})(?:\.({NAME_STR}))?")
#: a table, sequence or function with its schema, as a server stores it
_WITH_SCHEMA = "(from |join |val)[(]*(`[^`]*`)+[.]|`[.](`[^`]*`)+[(]"


@dataclass(frozen=True, slots=True)
class Uses:
    """The other schemas that the views and the defaults of each schema name."""

    views: Needs = field(default_factory=dict)
    defaults: Needs = field(default_factory=dict)

    def in_order(self, names: Iterable[str]) -> list[str]:
        """Defaults have the last word: a restore tries views again, but not tables."""
        return needed_first(needed_first(names, self.views), self.defaults)


def needed_first(names: Iterable[str], needs: Needs) -> list[str]:
    """Each of `names` after those that it needs, unless they need each other; otherwise as they are."""
    waiting, done = dict.fromkeys(names), []

    def add(name: str) -> None:
        if name in waiting:
            del waiting[name]
            for other in needs.get(name, ()):
                add(other)
            done.append(name)

    for name in list(waiting):
        add(name)
    return done


def read_uses(context: EngineContext, server: Server, schemas: Mapping[str, Schema]) -> Uses:
    """Among these schemas."""
    if len(schemas) == 1 or server.scratch:
        return Uses()
    views: Needs = {}
    if any(schema.views for schema in schemas.values()):
        with contextlib.suppress(RunFailed, Unproven):  # too long an answer must not cost the backup
            views = _named(context, server, schemas, "VIEWS", "VIEW_DEFINITION")
    if any(schema.sequences for schema in schemas.values()):
        return Uses(views, _named(context, server, schemas, "COLUMNS", "COLUMN_DEFAULT"))
    return Uses(views)


def _named(
    context: EngineContext, server: Server, schemas: Mapping[str, Schema], table: str, column: str
) -> Needs:
    foreign = f"REPLACE({column}, CONCAT('`', TABLE_SCHEMA, '`.'), '') REGEXP '{_WITH_SCHEMA}'"
    query = (
        f"SELECT TABLE_SCHEMA, {column} FROM information_schema.{table}"
        f" WHERE {of_users('TABLE_SCHEMA')} AND {foreign}"
    )
    # the alias of a table may be the name of a schema too
    objects = {
        (schema.name, name)
        for schema in schemas.values()
        for name in (*schema.tables, *(name for _, name in schema.unmovable))
    }
    needs: dict[str, set[str]] = {}
    for user, text in server.table(context, query):
        named = {(unquoted(first), unquoted(second)) for first, second in _QUALIFIED.findall(text)}
        needs.setdefault(user, set()).update(schema for schema, _ in named & objects)
    return {user: sorted(used) for user, used in needs.items()}
