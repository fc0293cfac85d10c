"""Lets the scratch server decide whether two statements define the same table or view.

A server does not print a definition as it was given, not even a definition that it has printed itself. So if
the text differs between the two dumps, the stored statement is run once more, unchanged. The two mean the
same if the object is the same before and after.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import groupby

from hasteward import EngineContext
from hasteward_sql.mysql.collect.catalog import read_schemas
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.dump.inventory import Definition, by_text
from hasteward_sql.mysql.facts.quoting import batches, encoded, identifier, qualified

#: a server must not quietly create something else
_STRICT_SETTINGS = (
    b"SET sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', foreign_key_checks = 0,"
    b" time_zone = '+00:00';\n"
)
_AUTO_INCREMENT_OPTION = re.compile(r"(\n\) .*?) AUTO_INCREMENT=(\d+)")


class DefinitionComparer:
    """Computes the digests of definitions for the inventories of one restore test.

    It replaces tables of the scratch server by empty tables, so the server must have been dumped before.
    """

    def __init__(self, context: EngineContext, server: Server) -> None:
        """Prepare to compare a backup's tables and views with their restored copies in scratch `server`."""
        self._context = context
        self._server = server
        #: the backup's CREATE statements, which the first call of `digests` supplies
        self._backup_definitions: Mapping[str, Definition] | None = None

    def digests(self, definitions: Mapping[str, Definition]) -> Mapping[str, int]:
        """Return a digest of each table or view, equal to the backup's wherever only the wording differs.

        A restore test calls this first with the backup's definitions, which are remembered, and then with
        the definitions in the dump of the restored copy.
        """
        if self._backup_definitions is None:
            self._backup_definitions = definitions
        equivalent = {}
        to_check = {}
        for name, definition in definitions.items():
            in_backup = self._backup_definitions.get(name)
            if in_backup is None or in_backup.sql == definition.sql:
                continue
            if in_backup.sql:
                to_check[name] = in_backup
            else:
                # A view that was invalid in the source has no statement that could be run.
                equivalent[name] = in_backup
        equivalent |= self._equivalent_definitions(to_check)
        # An equivalent object is hashed by the backup's text, so that the two digests match.
        return by_text({**definitions, **equivalent})

    def _equivalent_definitions(self, stored: Mapping[str, Definition]) -> dict[str, Definition]:
        """Return the definitions `stored` in the backup that mean the same as the restored tables and views.

        A server rewords definitions, so the texts cannot be compared. Instead each object is dropped in the
        scratch server and created from its stored definition. It must then show the same SHOW CREATE as
        before.
        """
        if not stored:
            return {}
        before = self._show_create(stored)
        for schema, definitions in groupby(stored.values(), lambda definition: definition.schema):
            script = [_STRICT_SETTINGS, *map(_recreate_sql, definitions)]
            self._server.load(
                self._context, script, what=f"definitions of {schema}", schema=schema, force=True
            )
        schemas = read_schemas(self._context, self._server)
        recreated = {
            name: definition
            for name, definition in stored.items()
            if definition.name in schemas[definition.schema].tables
            or definition.name in schemas[definition.schema].views
        }
        return {
            name: recreated[name]
            for name, after in self._show_create(recreated).items()
            if is_same_definition(before[name], after)
        }

    def _show_create(self, definitions: Mapping[str, Definition]) -> dict[str, str]:
        """Return what SHOW CREATE prints now for each of these tables and views."""
        queries = (
            f"SHOW CREATE {definition.kind} {qualified(definition.schema, definition.name)}"
            for definition in definitions.values()
        )
        outputs = []
        for batch in batches(queries):
            rows = self._server.table(self._context, "; ".join(batch))
            outputs += ["\t".join(row) for row in rows]
        return dict(zip(definitions, outputs, strict=True))


def _recreate_sql(definition: Definition) -> bytes:
    """Return SQL that drops a table or view and creates it again from `definition`."""
    drop = f"SET NAMES utf8mb4;\nDROP {definition.kind} {identifier(definition.name)};\n"
    return encoded(drop) + definition.sql


def is_same_definition(restored: str, empty: str) -> bool:
    """Return whether a `restored` table and its recreated `empty` copy have the same SHOW CREATE output.

    The AUTO_INCREMENT of the restored table may be higher, because its rows may have raised it.
    """
    if _auto_increment(restored) < _auto_increment(empty):
        return False
    return _AUTO_INCREMENT_OPTION.sub(r"\1", restored) == _AUTO_INCREMENT_OPTION.sub(r"\1", empty)


def _auto_increment(create: str) -> int:
    """Return the AUTO_INCREMENT option of a CREATE TABLE, which is 1 if it is not shown."""
    match = _AUTO_INCREMENT_OPTION.search(create)
    return int(match[2]) if match else 1
