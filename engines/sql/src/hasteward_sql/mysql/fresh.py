"""Restores a missing or empty schema, which needs no swap.

It is loaded under a name of ours where that gives the same result, and otherwise under its own. From its
first table until it is complete, it holds our marker table. Others may use it then, so it is never dropped.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

from hasteward import EngineContext, Manifest, Refused, Warned
from hasteward_sql.mysql.barriers import barrier_name, close_parked_sql
from hasteward_sql.mysql.blockers import session_sql
from hasteward_sql.mysql.catalog import OLD_PREFIX, Schema, read_marks, read_schemas
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.manifest import SchemaEntry, catalog_of
from hasteward_sql.mysql.privileges import FOR_TABLES
from hasteward_sql.mysql.quoting import identifier, qualified, use
from hasteward_sql.mysql.sections import schema_options_sql
from hasteward_sql.mysql.state import Stage, mark, mark_table, origin_sql, text_of, unmark_sql

#: a table of another storage engine, such as MERGE or FEDERATED, may need one of another schema
_SELF_CONTAINED = {"innodb", "myisam", "aria", "memory", "csv", "archive"}


def is_linked(manifest: Manifest, schema: str) -> bool:
    """Whether foreign keys lead into or out of this schema."""
    return any(schema in {key["schema"], key["target"]} for key in catalog_of(manifest).get("crossings", ()))


def self_contained(entry: SchemaEntry) -> bool:
    """Whether the tables of this schema of a manifest hold their own rows."""
    return {str(engine).lower() for engine in entry["tables"].values()} <= _SELF_CONTAINED


def stands_alone(manifest: Manifest, schema: str, entry: SchemaEntry) -> bool:
    """Whether no definition of a table names a schema, as a key or a default from a sequence does."""
    return self_contained(entry) and not is_linked(manifest, schema) and not entry.get("sequences")


def check_empty(schemas: Mapping[str, Schema], names: Iterable[str]) -> None:
    """Refuse if somebody has filled one of these since the plan."""
    if filled := [name for name in names if name in schemas and not schemas[name].empty]:
        raise Refused(
            f"schema {', '.join(filled)} was empty or missing and now has content",
            hint="run the same command again: it will keep the new content",
            code="restore.filled_meanwhile",
        )


def marked_sql(context: EngineContext, schemas: Mapping[str, Schema], name: str, options: str) -> list[str]:
    """The statements that create the schema, or alter it if it is among `schemas`, and mark it."""
    check_empty(schemas, [name])
    there = schemas.get(name)
    made = mark(name, "made", b"0" if there else b"1")
    return [
        f"{'ALTER' if there else 'CREATE'} DATABASE {identifier(name)} {options}",
        use(name),
        *([] if there and there.loading else [mark_table(name), made]),
        *origin_sql(context, name, name),
    ]


def publish(
    context: EngineContext,
    server: Server,
    loaded: Mapping[str, str],
    triggered: Mapping[str, Collection[str]],
) -> None:
    """Move the tables that were `loaded` for these schemas into them. The `triggered` ones get
    `barriers` before they get their names.
    """
    if not loaded:
        return
    schemas, statements, moves = read_schemas(context, server), [session_sql(context)], list[str]()
    closing: list[str] = []
    naming: list[str] = []
    for live, new in loaded.items():
        statements += marked_sql(context, schemas, live, schema_options_sql(schemas[new]))
        for table in schemas[new].content:
            arriving = table
            if table in triggered[live]:
                arriving = barrier_name(table)
                closing += close_parked_sql(live, table, arriving)
                naming.append(f"{qualified(live, arriving)} TO {qualified(live, table)}")
            moves.append(f"{qualified(new, table)} TO {qualified(live, arriving)}")
    statements += [f"RENAME TABLE {', '.join(moves)}"] if moves else []
    statements += [*closing, f"RENAME TABLE {', '.join(naming)}"] if naming else []
    statements += [f"DROP DATABASE {identifier(new)}" for new in loaded.values()]
    context.check_lease()
    server.run(context, *statements, what=f"moving the tables into {', '.join(loaded)}")


def make_live(context: EngineContext, server: Server, names: Sequence[str]) -> None:
    """Make these schemas live: one transaction marks them complete, then their markers are dropped."""
    if not names:
        return
    context.check_lease()
    whole = [sql for name in names for sql in (use(name), mark(name, "stage", Stage.WHOLE.value.encode()))]
    unmark = [sql for name in names for sql in unmark_sql(name)]
    server.run(context, "BEGIN", *whole, "COMMIT", *unmark, what="making the new schemas live")


def give_up(context: EngineContext, server: Server, schema: Schema) -> None:
    """After a failure: take back what this run has done to a marked schema if that is still empty."""
    marks, name = read_marks(context, server, schema.name), schema.name
    if text_of(marks, "run") not in {context.run.id, ""}:
        return
    if not schema.empty:
        way_out = f"set it aside with `hasteward undo {context.run.id}`"
        if server.privileges.lacks(FOR_TABLES, OLD_PREFIX):
            way_out = (
                f"{server.user} cannot set it aside, so before the next restore,"
                f" save what applications have written there and run DROP DATABASE {identifier(name)}"
            )
        text = f"schema {name} is incomplete and stays; {way_out}"
        context.reporter.emit(Warned("restore.incomplete", text))
        return
    drop = [f"DROP DATABASE {identifier(name)}"] if marks.get("made") == b"1" else unmark_sql(name)
    server.run(context, *drop, what=f"removing the mark of {name}")
