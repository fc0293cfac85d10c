"""Undoes the restore of a table. It is renamed, not dropped: somebody may have written to it."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import EngineContext, Plan, PutBack, Reversal, Step
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.encoding import ANY_BYTES, printable
from hasteward_sql.postgresql.facts.marks import AddedTable
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.names import OLD_PREFIX
from hasteward_sql.postgresql.restore.cleanup import drop_all
from hasteward_sql.postgresql.restore.sql import record
from hasteward_sql.postgresql.restore.swap import run_as_superuser
from hasteward_sql.postgresql.restore.target import Destination, Leftovers, Survey

_NAMES = """
SELECT coalesce(json_object_agg(c.oid, json_build_array(nspname, relname)), '{{}}')
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid IN ({})
"""


@dataclass(frozen=True, slots=True)
class LiveTable:
    """An added table that still has the name that its run gave it."""

    added: AddedTable
    database: str
    schema: str


def added_tables(context: EngineContext, login: Login, found: Survey) -> dict[str, LiveTable]:
    """The tables that can be undone, by run."""
    tables: dict[str, LiveTable] = {}
    for name, database in found.databases.items():
        added = [one for one in found.additions.finished.tables if one.database == database.oid]
        if added and database.connectable and not name.startswith(OLD_PREFIX):
            asked = _NAMES.format(", ".join(str(int(one.oid)) for one in added))
            names = query(context, login, asked, database=name)
            for one in added:
                schema, table = names.get(str(one.oid), ("", ""))
                if table == one.name:
                    tables[one.run] = LiveTable(one, name, schema)
    return tables


def undo_table(
    context: EngineContext, destination: Destination, found: Survey, left: Leftovers, table: LiveTable
) -> PutBack:
    """Set the table aside; if an undo has done that, give it its name back."""
    added, run, schema = table.added, context.run, printable(table.schema)
    name = added.former or f"{OLD_PREFIX}{run.job}"
    step = f"rename table {schema}.{added.name} of database {table.database} to {name}"
    title = f"undo the restore of run {added.run} in {destination.texts.place}"
    if not context.approve(Plan(title, (Step(step, Reversal.REVERSIBLE),))):
        return PutBack(added.run, planned_only=True)
    drop_all(context, destination, found.algorithm, left, phase="undo")
    destination.check_unchanged(context)
    context.check_lease()
    renamed = replace(added, run=run.id, job=run.job, name=name, former=added.name)
    script = (
        f"{ANY_BYTES}SET lock_timeout = '30s';\nBEGIN;\n"
        f"ALTER TABLE {identifier(table.schema)}.{identifier(added.name)} RENAME TO {identifier(name)};\n"
        f"{record(destination.login, found.superuser, found.additions.with_table(renamed))}\nCOMMIT;\n"
    )
    run_as_superuser(
        context, destination, found.algorithm, script, f"renaming {added.name}", database=table.database
    )
    kept = (f"{table.database}.{schema}.{name}",) if name.startswith(OLD_PREFIX) else ()
    return PutBack(added.run, (f"table {schema}.{added.name} of {table.database} is now {name}",), kept)
