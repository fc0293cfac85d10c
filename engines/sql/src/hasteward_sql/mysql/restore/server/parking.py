# ruff: noqa: S608 - every name and value goes through quoting.py
"""Parks live tables of a Galera cluster under temporary names, for the moment in which their triggers change.

On a table that is being written, CREATE TRIGGER and DROP TRIGGER are unsafe in Galera:

* They abort the writers. Since MariaDB 10.11.15, 11.4.9 and 11.8.4, a writer that is aborted while it opens
  the table leaves an incomplete list of triggers in the table cache. The statement then works on that list.
  On that member alone, it fails without a word, leaves a trigger that cannot be dropped, or loses others.
* They are not ordered against writes to a parent table, and neither is RENAME TABLE. If such a write arrives
  from another member, each waits for the other, and the whole cluster stands still.

So one RENAME takes the tables away, together with all that foreign keys tie to them, and one brings them
back. Both are in one script, which the client finishes even if hasteward is killed. Otherwise `unpark` does.
"""

from __future__ import annotations

import contextlib
import json
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass

from hasteward import EngineContext, HastewardError, Refused, Suggestion, some_of
from hasteward_sql.mysql.collect.catalog import (
    MARKER_TABLE,
    NAME_CHARACTERS,
    Schema,
    read_all_marks,
    read_schemas,
)
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.collect.foreign_keys import read_parents
from hasteward_sql.mysql.collect.marks import PARKED_LIVE, mark_text, set_mark_sql
from hasteward_sql.mysql.collect.parked_tables import TableMove, TableName, parked_name
from hasteward_sql.mysql.facts.quoting import qualified, script, use

_NOT_IN_UTF8 = (
    f"SELECT {as_hex('EVENT_OBJECT_SCHEMA')}, {as_hex('EVENT_OBJECT_TABLE')} FROM information_schema.TRIGGERS"
    " WHERE CHARACTER_SET_CLIENT NOT LIKE 'utf8%'"
)


@dataclass(frozen=True, slots=True)
class Parking:
    """The `tables` to park; none outside of Galera. The marker table of `journal` lists them meanwhile."""

    journal: str
    tables: tuple[TableName, ...]

    def __str__(self) -> str:
        return some_of([".".join(table) for table in self.tables])

    def name_of(self, table: TableName) -> str:
        """Return the name that `table` has in the script that is given to `around`."""
        return _temporary_name(table) if table in self.tables else table[1]

    @property
    def moves_away(self) -> list[TableMove]:
        """The moves that give the tables their temporary names."""
        return [((schema, name), (schema, _temporary_name((schema, name)))) for schema, name in self.tables]

    @property
    def moves_back(self) -> list[TableMove]:
        """The moves that give the tables their real names."""
        return [(temporary, real) for real, temporary in self.moves_away]

    def around(self, sql: bytes) -> bytes:
        """Return the script that parks the tables, runs `sql`, and gives them their names back."""
        if not self.tables:
            return sql
        record = set_mark_sql(self.journal, PARKED_LIVE, json.dumps(self.tables).encode())
        return (
            script([record, *self._rename_sql(self.moves_away)])
            + sql
            + script(["SET NAMES utf8mb4", *self.unpark_sql()])
        )

    def unpark_sql(self) -> list[str]:
        """Return the statements that give the tables their names back. Safe to repeat."""
        forget = f"DELETE FROM {qualified(self.journal, MARKER_TABLE)} WHERE part = '{PARKED_LIVE}'"
        return [*self._rename_sql(self.moves_back), forget]

    def _rename_sql(self, moves: Iterable[TableMove]) -> list[str]:
        schema, _ = self.tables[0]
        # USE lets a replica with replicate-do-db follow.
        return [use(schema), f"RENAME TABLE IF EXISTS {_clauses(moves)}"]


def _clauses(moves: Iterable[TableMove]) -> str:
    return ", ".join(f"{qualified(*old)} TO {qualified(*new)}" for old, new in moves)


def _temporary_name(table: TableName) -> str:
    return parked_name(qualified(*table))


def tied_tables(context: EngineContext, server: Server, tables: Collection[TableName]) -> set[TableName]:
    """Return `tables`, and in Galera also all tables of their schemas that foreign keys tie to them."""
    tied = set(tables)
    if not (server.galera and tables):
        return tied
    schemas = {schema for schema, _ in tables}
    relatives = defaultdict(set)
    for (schema, child, _key), parent in read_parents(context, server).items():
        if {schema, parent[0]} <= schemas:
            relatives[schema, child].add(parent)
            relatives[parent].add((schema, child))
    unvisited = list(tied)
    while unvisited:
        found = relatives[unvisited.pop()] - tied
        tied |= found
        unvisited += found
    return tied


def plan_parking(
    context: EngineContext, server: Server, tables: Collection[TableName], *, journal: str
) -> Parking:
    """Return what must be parked while the triggers of the live `tables` change."""
    if not (server.galera and tables):
        return Parking(journal, ())
    schemas = read_schemas(context, server, *{schema for schema, _ in tables})
    existing = {(schema.name, name) for schema in schemas.values() for name in schema.tables}
    tied = tied_tables(context, server, tables) & existing  # a key may refer to a missing table
    # RENAME writes a table's name into its triggers in UTF-8, which would garble these.
    for schema, name in server.rows(context, _NOT_IN_UTF8):
        if not str(name).isascii():
            tied.discard((str(schema), str(name)))
    return Parking(journal, tuple(sorted(tied)))


def ordering_moves(
    context: EngineContext, server: Server, table: TableName, parents: Collection[TableName] = ()
) -> list[TableMove]:
    """Return moves that make Galera order a RENAME of `table` against the writes to its relatives.

    They take these tables away and back within that RENAME, so nobody misses them. `parents` are the tables
    that `table` is about to refer to.
    """
    tied = plan_parking(context, server, [table, *parents], journal="").tables
    relatives = Parking("", tuple(other for other in tied if other != table))
    return relatives.moves_away + relatives.moves_back


@contextlib.contextmanager
def parking_for(
    context: EngineContext, server: Server, tables: Collection[TableName], *, journal: str
) -> Iterator[Parking]:
    """Yield the result of `plan_parking`. If a script fails halfway, give the tables their names back."""
    try:
        yield plan_parking(context, server, tables, journal=journal)
    except HastewardError:
        unpark(context, server)
        raise


def unpark(context: EngineContext, server: Server) -> list[str]:
    """Give their names back to the tables that an unfinished script has parked, and return what was done."""
    if not server.galera:
        return []
    messages = []
    schemas = read_schemas(context, server)
    for journal, marks in read_all_marks(context, server, schemas).items():
        parking = _recorded(journal, marks)
        if parking.tables:
            require_free_names(schemas, parking.moves_back)
            context.check_lease()
            server.run(context, *parking.unpark_sql(), what="giving parked tables their names")
            messages.append(f"these tables have their names again: {parking}")
    return messages


def require_free_names(schemas: Mapping[str, Schema], moves: Iterable[TableMove]) -> None:
    """Raise Refused if somebody has taken the real name of a parked table. `moves` give the names back."""
    existing = {
        (schema.name, name) for schema in schemas.values() for name in (*schema.tables, *schema.views)
    }
    taken = [real for temporary, real in moves if temporary in existing and real in existing]
    if not taken:
        return
    names = some_of([".".join(table) for table in taken])
    aside = [((schema, name), (schema, f"{name[: NAME_CHARACTERS - 4]}_new")) for schema, name in taken]
    raise Refused(
        f"an interrupted run has left {names} under a temporary name, and the real name is taken now",
        hint=f"move the newcomer aside, then run the same command again: RENAME TABLE {_clauses(aside)}",
        code="restore.partly",
    )


def require_unparked(marks_by_schema: Mapping[str, Mapping[str, bytes]]) -> None:
    """Raise Refused if tables are still parked, because a plan would take them for dropped."""
    for journal, marks in marks_by_schema.items():
        parking = _recorded(journal, marks)
        if parking.tables:
            run = mark_text(marks, "of") or mark_text(marks, "run")
            raise Refused(
                f"an interrupted run has left these tables under temporary names: {parking}",
                hint=Suggestion("undo", arguments=[run]),
                code="restore.partly",
            )


def _recorded(journal: str, marks: Mapping[str, bytes]) -> Parking:
    """Return what is parked according to `marks`, the marker rows of `journal`."""
    tables = json.loads(marks.get(PARKED_LIVE, b"[]"))
    return Parking(journal, tuple((schema, name) for schema, name in tables))
