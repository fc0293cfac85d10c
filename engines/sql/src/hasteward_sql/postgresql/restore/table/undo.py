"""Undoes the restore of a table. The table is renamed, not dropped, because somebody may have written to it.

A table that was restored with its definitions also loses its links to other tables, and its partitions,
indexes and sequences are renamed, so that it can be restored again. The record keeps the links and the names,
so that the undo can be undone too.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from hasteward import EngineContext, GivenUp, Plan, PutBack, Reversal, Step, Warned, outdated
from hasteward_sql.postgresql import sequences
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.marks import AddedTable, SetAside
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.table.links import Link, links_in
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.postgresql.names import OLD_PREFIX, kept_schema
from hasteward_sql.postgresql.restore.model import Destination, Leftovers, ServerSurvey
from hasteward_sql.postgresql.restore.plan import leftover_steps
from hasteward_sql.postgresql.restore.preflight.counter_forecast import TableForecast
from hasteward_sql.postgresql.restore.scripts.databases import require
from hasteward_sql.postgresql.restore.server.blockers import TableLocks
from hasteward_sql.postgresql.restore.server.cleanup import drop_leftovers
from hasteward_sql.postgresql.restore.server.history import restores_of
from hasteward_sql.postgresql.restore.server.lock import lock_server
from hasteward_sql.postgresql.restore.table.dropped_table import lacking_links, make_links, scratch_schema
from hasteward_sql.postgresql.restore.table.raised_sequences import record_raised

#: Describes the recorded tables, by run. A locked table gets no size, because asking for it would wait.
_RECORDED_TABLES = """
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
_NO_SUCH_TABLE = (0, "", "", None, (), ())
#: Defines `f`, the table with its partitions, and `k`, the foreign keys between them and other tables.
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
#: A detached partition keeps the foreign keys of its parent, and gets them again when it is attached.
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

    @property
    def is_set_aside(self) -> bool:
        """Whether the table has the name of kept data, which an undo gives to a restored table."""
        return self.added.name.startswith(OLD_PREFIX)

    def statement(self, verb: str, rest: str = "") -> str:
        """Return SQL that locks the table and runs ``VERB TABLE name REST``, for use in a transaction.

        It fails if the name belongs to another table by now, so that the wrong table is never altered or
        dropped.
        """
        name = f"{identifier(self.schema)}.{identifier(self.added.name)}"
        same = require(f"{literal(name)}::regclass::oid = {self.oid}", "the table was replaced meanwhile")
        return f"LOCK TABLE {name};\n{same}\n{verb} TABLE {name} {rest};\n"


def added_tables(context: EngineContext, login: Login, server: ServerSurvey) -> dict[str, LiveTable]:
    """Return the tables that restores have added or kept, by run: the table restores that can be undone.

    A table that was renamed or dropped since, or whose database was replaced, is left out.
    """
    tables: dict[str, LiveTable] = {}
    for name, database in server.databases.items():
        recorded = [table for table in server.record.tables if table.oid and table.database == database.oid]
        if not recorded or not database.connectable or name.startswith(OLD_PREFIX):
            continue
        values = ", ".join(f"({literal(table.run)}, {_oid_of(table)})" for table in recorded)
        rows = query(context, login, _RECORDED_TABLES.format(values), database=name)
        for added in recorded:
            oid, schema, current_name, size, publications, views = rows.get(added.run, _NO_SUCH_TABLE)
            if current_name == added.name:
                tables[added.run] = LiveTable(added, oid, name, schema, size, publications, views)
    return tables


def _oid_of(added: AddedTable) -> str:
    """Return an SQL expression for the oid of a recorded table.

    A table of kept rows is looked up by name, because it is recorded before it exists.
    """
    if added.rows_of:
        return QualifiedName(kept_schema(added.job), added.name).oid
    return f"{int(added.oid)}::oid"


def undo_table(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    leftover: Leftovers,
    table: LiveTable,
) -> PutBack:
    """Undo the restore of `table` by renaming it. It is not dropped: somebody may have written to it.

    If an earlier undo has set it aside, that undo is reversed: the table gets its name and links back. The
    `leftover` objects of interrupted runs are dropped first.
    """
    added = table.added
    run = context.run
    login = destination.login
    name = added.former if table.is_set_aside else f"{OLD_PREFIX}{run.job}"
    related = _related_objects(context, login, table)
    links = links_in(related.links)
    locks = TableLocks(context, login, table.database, links, renamed=int(added.oid))
    # Unlike a copy, a table under its own name is in use by the application.
    is_in_use = added.whole and not table.is_set_aside
    returning = QualifiedName(table.schema, added.name) if table.is_set_aside else None
    counter_notes = TableForecast(context, login, table.database).undo_notes(returning, links, added.raised)
    plan = Plan(
        title=f"undo the restore of run {added.run} in {destination.texts.place.rstrip(',')}",
        steps=(*leftover_steps(leftover.names), *_rename_steps(table, name, related, links)),
        gives_up=(GivenUp(f"table {table} as it is now", f"kept as {name}"),) if is_in_use else (),
        notes=(*_rename_notes(table), *counter_notes, *locks.notes()),
        after=restores_of(server).last,
    )
    if not context.approve(plan):
        return PutBack(added.run, planned_only=True)

    with lock_server(context, destination, [table.database]) as locked:
        locked.require_as(server, [table.database])
        if _related_objects(context, login, table) != related:
            raise outdated(f"somebody has altered table {table}")
        drop_leftovers(locked, leftover.names, phase="undo")
        destination.check_unchanged(context)
        script = _rename_script(table, name, related)
        if table.is_set_aside:
            script += make_links(context, login, links)
            script += sequences.for_added_table(run.job, int(added.oid), links)
        else:
            script = _unlink(added.oid, links, scratch_schema(context, login)) + script
            script += sequences.for_removed_table(run.job, added.raised)
        renamed = replace(added, run=run.id, job=run.job, name=name, former=added.name, raised=())
        if added.whole:
            # The record keeps what the table has lost, so that this undo can be undone.
            renamed = replace(renamed, whole=SetAside() if table.is_set_aside else related)
        record = locked.swapped(undo=True).with_table(renamed)
        with locks.named_on_timeout():
            output = locked.commit(record, script, f"renaming {added.name}", database=table.database)
        record_raised(locked, output)
        if table.is_set_aside:
            for lack in lacking_links(context, login, table.database, links):
                context.reporter.emit(
                    Warned("restore.left_out", f"{lack.name}: {lack.reason}: {lack.remedy}")
                )

    schema = printable(table.schema)
    kept = (f"{table.database}.{schema}.{name}",) if name.startswith(OLD_PREFIX) else ()
    done = f"table {schema}.{added.name} of {table.database} is now {name}"
    return PutBack(added.run, (done, *sequences.parse_advanced(output, run.job)), kept)


def _rename_steps(table: LiveTable, name: str, related: SetAside, links: Sequence[Link]) -> list[Step]:
    """Return the plan's steps that rename `table` to `name`, and remove its `links` or add them again."""
    schema = printable(table.schema)
    changes = [f"rename table {schema}.{table.added.name} of database {table.database} to {name}"]
    if related.names:
        changes.append("rename its partitions, indexes and sequences too")
    verb = "add" if table.is_set_aside else "remove"
    changes += [f"{verb} {link}" for link in links]
    return [Step(change, Reversal.REVERSIBLE) for change in changes]


def _rename_notes(table: LiveTable) -> Iterator[str]:
    """Yield the plan's notes about what renaming `table` means for subscribers and views."""
    for publication in printable(table.publications):
        yield f"subscribers of publication {publication} do not follow the rename"
    if not table.is_set_aside:
        for view in printable(table.views):
            yield f"view {view} goes on reading this table, also if another one gets its name"


def _rename_script(table: LiveTable, name: str, related: SetAside) -> str:
    """Return the SQL that renames `table` to `name`, with its `related` partitions, indexes and sequences.

    When the table is set aside, their names are freed for another restore. When it returns, they get them
    back.
    """
    script = table.statement("ALTER", f"RENAME TO {identifier(name)}")
    for kind, oid, original_name in related.names:
        new_name = original_name if table.is_set_aside else f"{name}_{oid}"
        script += _rename(kind, oid, new_name)
    return script


def _related_objects(context: EngineContext, login: Login, table: LiveTable) -> SetAside:
    """Return what an undo renames or removes with a table: its partitions, indexes, sequences and links.

    For a table that is set aside already, they come from the record that the earlier undo has stored. For a
    copy that was restored with --as, the result is empty: only the table itself is renamed.
    """
    added = table.added
    if added.whole is None:
        return SetAside()
    if table.is_set_aside:
        return added.whole
    sql = (_FAMILY + _TO_SET_ASIDE).format(oid=int(added.oid))
    return SetAside(**query(context, login, sql, database=table.database))


def _unlink(oid: int, links: Sequence[Link], scratch: str) -> str:
    """Return the SQL that removes the foreign keys and the partition attachment of the table `oid`.

    `scratch` is the temporary schema through which a superuser acts as a table's owner; "" for other logins.
    """
    script = "".join(link.remove(scratch) for link in reversed(links))
    is_partition = any(not link.key for link in links)
    if is_partition:
        # A detached partition keeps copies of its parent's foreign keys.
        script += (_FAMILY + _DROP_INHERITED).format(oid=int(oid))
    return script


def _rename(kind: str, oid: int, name: str) -> str:
    """Return the SQL that renames the relation or statistics object with this `oid`, if it still exists."""
    catalog = "pg_class" if kind == "TABLE" else "pg_statistic_ext"
    return _RENAME.format(kind=literal(kind), name=literal(name), catalog=catalog, oid=int(oid))
