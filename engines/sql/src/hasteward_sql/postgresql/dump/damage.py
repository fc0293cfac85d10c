"""Finds the damaged tables behind a failure of pg_dump, so that the next attempt can leave out their rows."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import ConnectionLost, EngineContext, HastewardError, RunFailed, located
from hasteward_sql.gaps import or_without_rows
from hasteward_sql.postgresql.collect.client import Login, one_line, without_prompt
from hasteward_sql.postgresql.collect.damage import ServerGoneError, find_damage
from hasteward_sql.postgresql.dump.selection import read_dumped_tables
from hasteward_sql.postgresql.facts.damage import Damage, has_lost_connection, table_being_read
from hasteward_sql.postgresql.facts.encoding import codec_of, printable
from hasteward_sql.postgresql.facts.excluded_rows import (
    LARGE_OBJECTS,
    ExcludedRows,
    Name,
    excluding,
    is_one_line,
    shown,
)

#: the same in every release
_LARGE_OBJECTS_OID = 2613


class DamagedTableError(RunFailed):
    """A dump that has to be whole has met a damaged `table` of `database`."""

    def __init__(self, login: Login, database: str, damage: Damage) -> None:
        self.database = database
        self.table = shown(damage.table)
        super().__init__(
            f"table {database}.{self.table} {located(login)} cannot be read: {damage.reason}",
            hint="repair the table, or restore it from a backup",
            code="dump.damaged_table",
        )


@dataclass(frozen=True, slots=True)
class Salvage:
    """The `damaged` tables of a database, and all rows that its dump must leave out."""

    damaged: list[Damage]
    excluded: ExcludedRows


@dataclass(frozen=True, slots=True)
class DamageSearch:
    """Searches a `database` of this `encoding`, apart from the tables whose rows are `excluded` already."""

    context: EngineContext
    login: Login
    database: str
    encoding: str
    excluded: ExcludedRows

    def run(self, error: HastewardError, *, salvage: bool) -> Salvage | None:
        """Return the damaged tables if damage has caused the `error` of pg_dump; otherwise None.

        All tables are read, because each further failure of pg_dump could start the whole backup again.
        Without `salvage`, DamagedTableError is raised instead. If the server went away, it may have crashed
        on the table, which is therefore not read again: ConnectionLost names it.
        """
        suspect = table_being_read(error.message) if isinstance(error, RunFailed) else None
        if suspect is None:
            return None
        if has_lost_connection(error.message):
            raise self._connection_lost(suspect, error.message) from error
        try:
            return self._search(suspect, salvage=salvage)
        except ServerGoneError as gone:
            raise self._connection_lost(gone.table, gone.message) from gone
        except RunFailed as failure:
            if failure.code != "psql.failed":
                raise
            return None  # the server does not answer, and `error` says more about why

    def _search(self, suspect: Name, *, salvage: bool) -> Salvage | None:
        tables, keys = read_dumped_tables(self.context, self.login, self.database)
        stored = {int(row["oid"]): (row["schema"], row["name"]) for row in tables if not row["partitioned"]}
        stored[_LARGE_OBJECTS_OID] = LARGE_OBJECTS
        candidates = {
            oid: name
            for oid, name in stored.items()
            if is_one_line(name) and name not in self.excluded.tables
        }
        suspects = {oid: name for oid, name in candidates.items() if self._as_printed(name) == suspect}
        damaged = find_damage(self.context, self.login, self.database, suspects)
        if not damaged:
            return None
        if not salvage:
            raise DamagedTableError(self.login, self.database, damaged[0])
        others = {oid: name for oid, name in candidates.items() if oid not in suspects}
        damaged += find_damage(self.context, self.login, self.database, others)
        names = {*self.excluded.tables, *(damage.table for damage in damaged)}
        return Salvage(damaged, excluding(names, tables, keys))

    def _as_printed(self, name: Name) -> tuple[str, ...]:
        """Return `name` as it reads in a message of pg_dump, which uses the encoding of the database."""
        codec = codec_of(self.encoding)
        return tuple(part.encode(codec, "surrogateescape").decode("utf-8", "replace") for part in name)

    def _connection_lost(self, table: Name, output: str) -> ConnectionLost:
        remedy = "see in the server's log whether it crashed; if so, restore or drop the table"
        # A character that was not UTF-8 in the message is unknown here.
        parts = [part.replace("\ufffd", "*") for part in printable(table)]
        return ConnectionLost(
            f"table {self.database}.{shown(table)}",
            reason=without_prompt(RunFailed(one_line(output))).message,
            remedy=or_without_rows(remedy, self.database, *parts),
        )
