"""Restores a missing or empty schema, which needs no swap.

The schema is loaded under a temporary name where that gives the same result, and otherwise under its own
name. From its first table until it is complete, it holds our marker table. Applications may use the schema
during that time, so it is never dropped once it has content.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

from hasteward import EngineContext, Manifest, Refused, Warned
from hasteward_sql.mysql.collect.catalog import OLD_PREFIX, Schema, read_marks, read_schemas
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.marks import (
    Stage,
    create_marker_sql,
    mark_text,
    origin_sql,
    set_mark_sql,
    unmark_sql,
)
from hasteward_sql.mysql.dump.section_writer import schema_options_sql
from hasteward_sql.mysql.facts.manifest import SchemaEntry, catalog_of
from hasteward_sql.mysql.facts.privileges import TABLE_PRIVILEGES
from hasteward_sql.mysql.facts.quoting import identifier, qualified, use
from hasteward_sql.mysql.restore.server.blockers import session_sql
from hasteward_sql.mysql.restore.server.parking import tied_tables
from hasteward_sql.mysql.restore.server.write_barriers import barrier_name, close_parked_sql

#: a table of another storage engine, such as MERGE or FEDERATED, may need a table of another schema
_SELF_CONTAINED = {"innodb", "myisam", "aria", "memory", "csv", "archive"}


def is_linked(manifest: Manifest, schema: str) -> bool:
    """Return whether the snapshot has foreign keys that lead into or out of this schema."""
    return any(schema in {key["schema"], key["target"]} for key in catalog_of(manifest).get("crossings", ()))


def self_contained(entry: SchemaEntry) -> bool:
    """Return whether all tables of a dumped schema hold their own rows, unlike MERGE or FEDERATED tables."""
    return {str(engine).lower() for engine in entry["tables"].values()} <= _SELF_CONTAINED


def stands_alone(manifest: Manifest, schema: str, entry: SchemaEntry) -> bool:
    """Return whether a schema's tables can be loaded under any name, independently of other schemas.

    Foreign keys between schemas, defaults from sequences, and tables such as MERGE may all name a schema.
    """
    return self_contained(entry) and not is_linked(manifest, schema) and not entry.get("sequences")


def check_empty(schemas: Mapping[str, Schema], names: Iterable[str]) -> None:
    """Raise Refused if any of the schemas `names`, empty or missing in the plan, has content now."""
    if filled := [name for name in names if name in schemas and not schemas[name].empty]:
        raise Refused(
            f"schema {', '.join(filled)} was empty or missing and now has content",
            hint="run the same command again: it will keep the new content",
            code="restore.filled_meanwhile",
        )


def marked_sql(context: EngineContext, schemas: Mapping[str, Schema], name: str, options: str) -> list[str]:
    """Return the statements that create a schema, or alter an empty one, and mark it as being loaded.

    `schemas` are the server's schemas, and `options` is SQL such as ``CHARACTER SET ...``. The mark "made"
    records whether the restore created the schema, because only then may a failed run drop it.
    """
    check_empty(schemas, [name])
    existing = schemas.get(name)
    statements = [f"{'ALTER' if existing else 'CREATE'} DATABASE {identifier(name)} {options}", use(name)]
    if existing and existing.loading:
        return statements + origin_sql(context, name, name)
    made = "0" if existing else "1"
    return [*statements, create_marker_sql(name), *origin_sql(context, name, name, made=made)]


def publish(
    context: EngineContext,
    server: Server,
    loaded: Mapping[str, str],
    triggered: Mapping[str, Collection[str]],
) -> None:
    """Move loaded tables into their empty or missing live schemas, and drop the temporary schemas.

    `loaded` maps each live schema to its temporary schema. The `triggered` tables lack their triggers so far,
    so they get write barriers before they get their real names.
    """
    if not loaded:
        return
    schemas = read_schemas(context, server)
    statements = [session_sql(context)]
    moves: list[str] = []
    barriers: list[str] = []
    final_names: list[str] = []
    for live, new in loaded.items():
        statements += marked_sql(context, schemas, live, schema_options_sql(schemas[new]))
        parked = tied_tables(context, server, [(new, table) for table in triggered[live]])
        for table in schemas[new].content:
            arriving = table
            if (new, table) in parked:
                arriving = barrier_name(table)
                final_names.append(f"{qualified(live, arriving)} TO {qualified(live, table)}")
            if table in triggered[live]:
                barriers += close_parked_sql(live, table, arriving)
            moves.append(f"{qualified(new, table)} TO {qualified(live, arriving)}")
    if moves:
        statements.append(f"RENAME TABLE {', '.join(moves)}")
    if final_names:
        statements += [*barriers, f"RENAME TABLE {', '.join(final_names)}"]
    statements += [f"DROP DATABASE {identifier(new)}" for new in loaded.values()]
    context.check_lease()
    server.run(context, *statements, what=f"moving the tables into {', '.join(loaded)}")


def make_live(context: EngineContext, server: Server, names: Sequence[str]) -> None:
    """Declare the restored schemas `names` complete, by dropping the tables that mark them as loading.

    One transaction first records that all are complete, so that after a crash the next run finishes the rest.
    """
    if not names:
        return
    context.check_lease()
    mark_complete = []
    unmark = []
    for name in names:
        mark_complete += [use(name), set_mark_sql(name, "stage", Stage.WHOLE.value.encode())]
        unmark += unmark_sql(name)
    server.run(context, "BEGIN", *mark_complete, "COMMIT", *unmark, what="making the new schemas live")


def abandon_schema(context: EngineContext, server: Server, schema: Schema) -> None:
    """Clean up a schema that this run has failed to load under its live name.

    An empty schema is dropped if the restore created it, and otherwise loses its mark. A schema with content
    stays, with a warning, because applications may have written to it.
    """
    name = schema.name
    marks = read_marks(context, server, name)
    if mark_text(marks, "run") not in {context.run.id, ""}:  # the mark of another run
        return
    if not schema.empty:
        way_out = f"set it aside with `hasteward undo {context.run.id}`"
        if server.privileges.lacks(TABLE_PRIVILEGES, OLD_PREFIX):
            way_out = (
                f"{server.user} cannot set it aside, so before the next restore,"
                f" save what applications have written there and run DROP DATABASE {identifier(name)}"
            )
        text = f"schema {name} is incomplete and stays; {way_out}"
        context.reporter.emit(Warned("restore.incomplete", text))
        return
    drop = [f"DROP DATABASE {identifier(name)}"] if marks.get("made") == b"1" else unmark_sql(name)
    server.run(context, *drop, what=f"removing the mark of {name}")
