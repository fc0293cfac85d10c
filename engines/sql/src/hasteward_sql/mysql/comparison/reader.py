"""Reads one schema from a dump, with what the script must know about its triggers. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from hasteward_sql.comparison.tables import Table, TableName
from hasteward_sql.mysql.facts.program_rewrite import statements
from hasteward_sql.mysql.recovery.parsing.programs import StoredPrograms
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName, TableAccess
from hasteward_sql.mysql.recovery.parsing.table_changes import normalised
from hasteward_sql.mysql.restore.rows.reader import TableReader


class SchemaReader(TableReader):
    """The `DumpReader` of MariaDB and MySQL."""

    def finish(self, catalog: Mapping[str, Any]) -> Mapping[TableName, Table]:
        """Pass on the last rows, and return the tables."""
        tables = super().finish(catalog)
        self._add_filled_tables()
        return tables

    def _add_filled_tables(self) -> None:
        """Record for each table which other tables its INSERT triggers insert into.

        Names are compared in lower case, because a program may spell them in any case if the server ignores
        it.
        """
        schema = self._schema.lower()
        programs = StoredPrograms()
        for statement in list(statements(bytes(self._programs)))[1:]:
            text = b"".join(statement.tokens[: statement.end])
            programs.define(schema, normalised(text, lower_case=True))
        inserts = {("INSERT", ObjectName(schema, name.lower())): name for name in self.tables}
        for insert, name in inserts.items():
            caused = programs.reach(TableAccess(writes={insert})).writes - {insert}
            self.tables[name].fills = {inserts[write] for write in caused if write in inserts}
