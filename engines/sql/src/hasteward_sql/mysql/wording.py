"""Lets the scratch server decide whether two statements define the same table or view.

A server does not word a definition as it was given, and not even as it has worded it itself before. So if the
words of the two dumps differ, the stored statement is run once more, as it is. Both mean the same if the
object is the same before and after.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import groupby

from hasteward import EngineContext
from hasteward_sql.mysql.catalog import read_schemas
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.inventory import Definition, by_text
from hasteward_sql.mysql.quoting import batches, encoded, identifier, qualified

#: a server must not quietly create something else
_AS_IT_IS = (
    b"SET sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', foreign_key_checks = 0,"
    b" time_zone = '+00:00';\n"
)
_COUNTER = re.compile(r"(\n\) .*?) AUTO_INCREMENT=(\d+)")


class Wordings:
    """Gives `digests` to the inventories of one drill. The first that asks is that of the stored dump.

    It replaces tables of the server by empty ones, so the server must have been dumped before.
    """

    def __init__(self, context: EngineContext, server: Server) -> None:
        self._context = context
        self._server = server
        self._stored: Mapping[str, Definition] | None = None

    def digests(self, definitions: Mapping[str, Definition]) -> Mapping[str, int]:
        """Digests that are those of the stored definitions wherever they mean the same."""
        if self._stored is None:
            self._stored = definitions
        other = {
            name: stored
            for name, one in definitions.items()
            if (stored := self._stored.get(name)) is not None and stored.sql != one.sql
        }
        # a view that was invalid in the source has no statement that could be run
        same = {name: one for name, one in other.items() if not one.sql}
        same |= self._confirmed({name: one for name, one in other.items() if one.sql})
        return by_text({**definitions, **same})

    def _confirmed(self, stored: Mapping[str, Definition]) -> dict[str, Definition]:
        """Those that create what the server has now."""
        if not stored:
            return {}
        before = self._shown(stored)
        for schema, each in groupby(stored.values(), lambda one: one.schema):
            script = [_AS_IT_IS, *map(_again, each)]
            self._server.load(
                self._context, script, what=f"definitions of {schema}", schema=schema, force=True
            )
        found = read_schemas(self._context, self._server)
        made = {
            name: one
            for name, one in stored.items()
            if one.name in found[one.schema].tables or one.name in found[one.schema].views
        }
        return {name: made[name] for name, now in self._shown(made).items() if same(before[name], now)}

    def _shown(self, definitions: Mapping[str, Definition]) -> dict[str, str]:
        asked = (f"SHOW CREATE {one.kind} {qualified(one.schema, one.name)}" for one in definitions.values())
        rows = [
            row for batch in batches(asked) for row in self._server.table(self._context, "; ".join(batch))
        ]
        return dict(zip(definitions, map("\t".join, rows), strict=True))


def _again(definition: Definition) -> bytes:
    drop = f"SET NAMES utf8mb4;\nDROP {definition.kind} {identifier(definition.name)};\n"
    return encoded(drop) + definition.sql


def same(restored: str, empty: str) -> bool:
    """Whether these are one definition. Rows may have raised the AUTO_INCREMENT of the `restored` table."""
    counters = [int(found[2]) if (found := _COUNTER.search(one)) else 1 for one in (restored, empty)]
    return counters[0] >= counters[1] and _COUNTER.sub(r"\1", restored) == _COUNTER.sub(r"\1", empty)
