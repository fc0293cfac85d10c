"""Adds the indexes and constraints of a table one at a time, to learn which of them the server rejects."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

from hasteward import EngineContext, RunFailed, SkippedObject
from hasteward_sql.mysql.collect.capacity import STATEMENT_TAG
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.quoting import encoded, identifier, qualified
from hasteward_sql.mysql.facts.rejections import Rejection, rejection_in
from hasteward_sql.mysql.facts.scanner import ANY_NAME, unquoted
from hasteward_sql.mysql.facts.table_filter import FOREIGN_KEY

#: the session settings under which a dump is loaded
AS_THE_DUMP = (
    b"SET foreign_key_checks = 0, sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES',"
    b" time_zone = '+00:00';\n"
)
#: a clause of CREATE TABLE that a table can do without; the group is its name
CONSTRAINT = re.compile(
    rb"PRIMARY KEY |(?:(?:UNIQUE |FULLTEXT |SPATIAL |VECTOR )?KEY|CONSTRAINT) (%b)" % ANY_NAME
)
#: since 8.4, MySQL wants a unique key in the table that a foreign key refers to
_PARENT_NOT_UNIQUE = 6125


@dataclass(frozen=True, slots=True)
class LoadedTable:
    """The table `name` in `schema`, which is going to be the schema `live`."""

    schema: str
    live: str
    name: str


def alter(context: EngineContext, server: Server, table: LoadedTable, change: bytes) -> None:
    """Run ALTER TABLE with the clause `change` on a loaded table, in the session settings of a dump.

    Building an index may take any time, so a long silence of the client is no error.
    """
    sql = b"ALTER TABLE %b %b %b;\n" % (encoded(identifier(table.name)), change, STATEMENT_TAG.encode())
    what = f"the keys of {table.live}.{table.name}"
    context.check_lease()
    server.load(context, [AS_THE_DUMP + sql], what=what, schema=table.schema, silent=True, short=True)


def add_each(context: EngineContext, server: Server, table: LoadedTable, clauses: Iterable[bytes]) -> None:
    """Add indexes or constraints to a table one at a time, to learn which of them the server rejects.

    A rejected clause is skipped if the restore allows that. Otherwise an error names it.
    """
    for clause in clauses:
        try:
            alter(context, server, table, b"ADD " + clause)
        except RunFailed as error:
            rejection = rejection_in(error)
            if rejection is None:
                raise
            server.omissions.skip(_skipped(table, clause, rejection))


def _skipped(table: LoadedTable, clause: bytes, rejection: Rejection) -> SkippedObject:
    """Describe a rejected index or constraint, with the SQL that adds it to the live table later."""
    named = CONSTRAINT.match(clause)
    name = unquoted(named[1]) if named and named[1] else "PRIMARY"
    kind = "constraint" if clause.startswith((b"CONSTRAINT", b"PRIMARY", b"UNIQUE")) else "index"
    sql = f"ALTER TABLE {qualified(table.live, table.name)} ADD {clause.decode(errors='replace').strip()};"
    if rejection.number == _PARENT_NOT_UNIQUE and FOREIGN_KEY.match(clause):
        sql = f"SET restrict_fk_on_non_standard_key = OFF; {sql}"
    return SkippedObject(table.live, kind, f"{table.name}.{name}", rejection.reason, sql)
