"""Undoes the restore of a table. It is renamed, not dropped: somebody may have written to it.

One that came back whole also loses its links to other tables, and its parts their names, so that it can be
restored again. The record keeps both for an undo of the undo.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from hasteward import EngineContext, Plan, PutBack, Reversal, Step, outdated
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.marks import AddedTable, SetAside
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.table_links import Link, links_in
from hasteward_sql.postgresql.facts.table_names import Name
from hasteward_sql.postgresql.names import OLD_PREFIX, kept_schema
from hasteward_sql.postgresql.restore import sequences
from hasteward_sql.postgresql.restore.blockers import TableLocks
from hasteward_sql.postgresql.restore.cleanup import drop_leftovers
from hasteward_sql.postgresql.restore.exclusive import exclusive
from hasteward_sql.postgresql.restore.history import restores_of
from hasteward_sql.postgresql.restore.plan import leftover_steps
from hasteward_sql.postgresql.restore.sql import require
from hasteward_sql.postgresql.restore.table_dropped import make_links, report_links, scratch_schema
from hasteward_sql.postgresql.restore.target import Destination, Leftovers, Survey

#: asking for the size of a locked table would wait
_NAMES = """
SELECT coalesce(json_object_agg(run, json_build_array(c.oid::bigint, nspname, relname,
  (WITH RECURSIVE f(id) AS (SELECT c.oid UNION SELECT inhrelid FROM f JOIN pg_inherits ON inhparent = id
    WHERE c.relkind = 'p')
   SELECT sum(pg_total_relation_size(id)) FROM f WHERE NOT EXISTS (SELECT FROM pg_locks
    WHERE relation IN (TABLE f) AND mode = 'AccessExclusiveLock')),
  array(SELECT pubname FROM pg_publication_tables
    WHERE (schemaname, tablename) = (nspname, relname)),
  array(SELECT DISTINCT ev_class::regclass::text FROM pg_depend JOIN pg_rewrite r ON r.oid = objid
    WHERE (classid, refclassid, refobjid) = (r.tableoid, c.tableoid, c.oid) AND ev_type = '1'
    ORDER BY 1))), '{{}}')
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN (VALUES {}) v(run, wanted) ON c.oid = wanted
"""
_FAMILY = (
    "WITH RECURSIVE f(id) AS (SELECT {oid}::oid UNION SELECT inhrelid FROM f, pg_inherits, pg_class c"
    " WHERE inhparent = id AND c.oid = inhrelid AND relispartition), k AS (SELECT * FROM pg_constraint"
    " WHERE contype = 'f' AND conparentid = 0 AND (conrelid IN (TABLE f)) <> (confrelid IN (TABLE f)))"
)
_TO_SET_ASIDE = """
SELECT json_build_object('names', array(SELECT json_build_array(kind, id::bigint, name) FROM (
  SELECT 'TABLE', oid, relname FROM pg_class WHERE oid <> {oid} AND oid IN (TABLE f
   UNION SELECT indexrelid FROM pg_index JOIN f ON id = indrelid
   UNION SELECT seqrelid FROM pg_sequence JOIN pg_depend ON objid = seqrelid JOIN f ON id = refobjid
    WHERE classid = 'pg_class'::regclass AND refclassid = classid)
  UNION ALL SELECT 'STATISTICS', oid, stxname FROM pg_statistic_ext JOIN f ON id = stxrelid
 ) o(kind, id, name) ORDER BY id),
 'links', array(SELECT format(E'ALTER TABLE %s ATTACH PARTITION %s %s;\\n', inhparent::regclass,
   oid::regclass, pg_get_expr(relpartbound, 0)) FROM pg_class JOIN pg_inherits ON inhrelid = oid
   WHERE oid = {oid} AND relispartition)
  || array(SELECT format(E'ALTER TABLE %s ADD CONSTRAINT %I %s;\\n', conrelid::regclass, conname,
   pg_get_constraintdef(oid)) FROM k ORDER BY oid)
  || array(SELECT format(E'COMMENT ON CONSTRAINT %I ON %s IS %L;\\n', conname, conrelid::regclass, comment)
   FROM k, obj_description(oid, 'pg_constraint') comment WHERE comment IS NOT NULL ORDER BY oid))
"""
#: a detached partition keeps the foreign keys of its parent, and gets them again when it is attached
_DROP_INHERITED = """
SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname) FROM k
WHERE conrelid = {oid} \\gexec
"""
_RENAME = """
SELECT format('ALTER %s %s RENAME TO %I', {kind}, identity, {name})
FROM pg_identify_object('{catalog}'::regclass, {oid}, 0) WHERE identity IS NOT NULL \\gexec
"""


@dataclass(frozen=True, slots=True)
class LiveTable:
    """An added table that still has the name that its run gave it."""

    added: AddedTable
    oid: int
    database: str
    schema: str
    size: int | None
    publications: Sequence[str]
    views: Sequence[str]

    def __str__(self) -> str:
        return printable(f"{self.database}.{self.schema}.{self.added.name}")

    def statement(self, verb: str, rest: str = "") -> str:
        """``ALTER`` or ``DROP`` it, in a transaction that fails if its name is another table's by now."""
        name = f"{identifier(self.schema)}.{identifier(self.added.name)}"
        same = require(f"{literal(name)}::regclass::oid = {self.oid}", "the table was replaced meanwhile")
        return f"LOCK TABLE {name};\n{same}\n{verb} TABLE {name} {rest};\n"


def added_tables(context: EngineContext, login: Login, found: Survey) -> dict[str, LiveTable]:
    """The tables that can be undone, by run."""
    tables: dict[str, LiveTable] = {}
    for name, database in found.databases.items():
        added = [table for table in found.record.tables if table.oid and table.database == database.oid]
        if added and database.connectable and not name.startswith(OLD_PREFIX):
            asked = _NAMES.format(", ".join(f"({literal(table.run)}, {_oid_of(table)})" for table in added))
            names = query(context, login, asked, database=name)
            for one in added:
                oid, schema, table, size, publications, views = names.get(one.run, (0, "", "", None, (), ()))
                if table == one.name:
                    tables[one.run] = LiveTable(one, oid, name, schema, size, publications, views)
    return tables


def _oid_of(added: AddedTable) -> str:
    """Return an SQL expression. Kept rows are found by name: they are recorded before their table exists."""
    if added.rows_of:
        return Name(kept_schema(added.job), added.name).oid
    return f"{int(added.oid)}::oid"


def undo_table(
    context: EngineContext, destination: Destination, found: Survey, left: Leftovers, table: LiveTable
) -> PutBack:
    """Set the table aside; if an undo has done that, give it its name back."""
    added, run, schema = table.added, context.run, printable(table.schema)
    back, login = added.name.startswith(OLD_PREFIX), destination.login
    name = added.former if back else f"{OLD_PREFIX}{run.job}"
    taken = _taken(context, login, table)
    links = links_in(taken.links)
    step = f"rename table {schema}.{added.name} of database {table.database} to {name}"
    title = f"undo the restore of run {added.run} in {destination.texts.place.rstrip(',')}"
    changes = [step, *(["rename its partitions, indexes and sequences too"] if taken.names else [])]
    changes += [f"{'add' if back else 'remove'} {link}" for link in links]
    steps = (*leftover_steps(left.names), *(Step(change, Reversal.REVERSIBLE) for change in changes))
    notes = tuple(
        f"subscribers of publication {publication} do not follow the rename"
        for publication in printable(table.publications)
    )
    notes += tuple(
        f"view {view} goes on reading this table, also if another one gets its name"
        for view in printable(() if back else table.views)
    )
    locks = TableLocks(context, login, table.database, links, renamed=int(added.oid))
    notes += tuple(locks.notes())
    # unlike a copy, a table under its own name is in the application's use
    gives_up = (f"table {table} as it is now (kept as {name})",) if added.whole and not back else ()
    if not context.approve(Plan(title, steps, gives_up, notes, after=restores_of(found).last)):
        return PutBack(added.run, planned_only=True)
    with exclusive(context, destination, [table.database]) as held:
        held.require_as(found, [table.database])
        if _taken(context, login, table) != taken:
            raise outdated(f"somebody has altered table {table}")
        drop_leftovers(held, left.names, phase="undo")
        destination.check_unchanged(context)
        whole = added.whole and (SetAside() if back else taken)
        renamed = replace(added, run=run.id, job=run.job, name=name, former=added.name, whole=whole)
        script = table.statement("ALTER", f"RENAME TO {identifier(name)}")
        script += "".join(
            _rename(kind, oid, own if back else f"{name}_{oid}") for kind, oid, own in taken.names
        )
        if back:
            script += make_links(context, login, links)
            script += sequences.advance(run.job, table=int(added.oid), links=links)
        else:
            script = _unlink(added.oid, links, scratch_schema(context, login)) + script
        record = held.swapped(undo=True).with_table(renamed)
        with locks.named_on_timeout():
            output = held.commit(record, script, f"renaming {added.name}", database=table.database)
        report_links(context, login, table.database, links if back else ())
    kept = (f"{table.database}.{schema}.{name}",) if name.startswith(OLD_PREFIX) else ()
    done = f"table {schema}.{added.name} of {table.database} is now {name}"
    return PutBack(added.run, (done, *sequences.advanced(output, run.job)), kept)


def _taken(context: EngineContext, login: Login, table: LiveTable) -> SetAside:
    """What an undo would take from the table, or has taken."""
    added = table.added
    if added.whole is None or added.name.startswith(OLD_PREFIX):
        return added.whole or SetAside()
    asked = (_FAMILY + _TO_SET_ASIDE).format(oid=int(added.oid))
    return SetAside(**query(context, login, asked, database=table.database))


def _unlink(oid: int, links: Sequence[Link], scratch: str) -> str:
    script = "".join(link.remove(scratch) for link in reversed(links))
    detached = any(not link.key for link in links)
    return script + (_FAMILY + _DROP_INHERITED).format(oid=int(oid)) if detached else script


def _rename(kind: str, oid: int, name: str) -> str:
    catalog = "pg_class" if kind == "TABLE" else "pg_statistic_ext"
    return _RENAME.format(kind=literal(kind), name=literal(name), catalog=catalog, oid=int(oid))
