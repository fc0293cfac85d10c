"""Undoes the restore of a table. It is renamed, not dropped: somebody may have written to it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from hasteward import EngineContext, Plan, PutBack, Reversal, Step
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.marks import AddedTable
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.names import OLD_PREFIX
from hasteward_sql.postgresql.restore.cleanup import drop_leftovers
from hasteward_sql.postgresql.restore.exclusive import exclusive
from hasteward_sql.postgresql.restore.history import restores_of
from hasteward_sql.postgresql.restore.plan import leftover_steps
from hasteward_sql.postgresql.restore.sql import require
from hasteward_sql.postgresql.restore.target import Destination, Leftovers, Survey

#: asking for the size of a locked table would wait
_NAMES = """
SELECT coalesce(json_object_agg(c.oid, json_build_array(nspname, relname,
  CASE WHEN c.oid NOT IN (SELECT relation FROM pg_locks WHERE relation = c.oid
    AND mode = 'AccessExclusiveLock') THEN pg_total_relation_size(c.oid) END,
  array(SELECT pubname FROM pg_publication_tables
    WHERE (schemaname, tablename) = (nspname, relname)))), '{{}}')
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid IN ({})
"""


@dataclass(frozen=True, slots=True)
class LiveTable:
    """An added table that still has the name that its run gave it."""

    added: AddedTable
    database: str
    schema: str
    size: int | None
    publications: Sequence[str]

    def __str__(self) -> str:
        return printable(f"{self.database}.{self.schema}.{self.added.name}")

    def statement(self, verb: str, rest: str = "") -> str:
        """``ALTER`` or ``DROP`` it, in a transaction that fails if its name is another table's by now."""
        name = f"{identifier(self.schema)}.{identifier(self.added.name)}"
        same = require(
            f"{literal(name)}::regclass::oid = {int(self.added.oid)}", "the table was replaced meanwhile"
        )
        return f"LOCK TABLE {name};\n{same}\n{verb} TABLE {name} {rest};\n"


def added_tables(context: EngineContext, login: Login, found: Survey) -> dict[str, LiveTable]:
    """The tables that can be undone, by run."""
    tables: dict[str, LiveTable] = {}
    for name, database in found.databases.items():
        added = [table for table in found.record.tables if table.oid and table.database == database.oid]
        if added and database.connectable and not name.startswith(OLD_PREFIX):
            asked = _NAMES.format(", ".join(str(int(one.oid)) for one in added))
            names = query(context, login, asked, database=name)
            for one in added:
                schema, table, size, publications = names.get(str(one.oid), ("", "", None, ()))
                if table == one.name:
                    tables[one.run] = LiveTable(one, name, schema, size, publications)
    return tables


def undo_table(
    context: EngineContext, destination: Destination, found: Survey, left: Leftovers, table: LiveTable
) -> PutBack:
    """Set the table aside; if an undo has done that, give it its name back."""
    added, run, schema = table.added, context.run, printable(table.schema)
    name = added.former if added.name.startswith(OLD_PREFIX) else f"{OLD_PREFIX}{run.job}"
    step = f"rename table {schema}.{added.name} of database {table.database} to {name}"
    title = f"undo the restore of run {added.run} in {destination.texts.place.rstrip(',')}"
    steps = (*leftover_steps(left.names), Step(step, Reversal.REVERSIBLE))
    notes = tuple(
        f"subscribers of publication {publication} do not follow the rename"
        for publication in printable(table.publications)
    )
    if not context.approve(Plan(title, steps, notes=notes, after=restores_of(found).last)):
        return PutBack(added.run, planned_only=True)
    with exclusive(context, destination) as held:
        held.require_as(found, [table.database])
        drop_leftovers(held, left.names, phase="undo")
        destination.check_unchanged(context)
        renamed = replace(added, run=run.id, job=run.job, name=name, former=added.name)
        script = table.statement("ALTER", f"RENAME TO {identifier(name)}")
        record = held.swapped(undo=True).with_table(renamed)
        held.commit(record, script, f"renaming {added.name}", database=table.database)
    kept = (f"{table.database}.{schema}.{name}",) if name.startswith(OLD_PREFIX) else ()
    return PutBack(added.run, (f"table {schema}.{added.name} of {table.database} is now {name}",), kept)
