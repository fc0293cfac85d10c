"""Restores a missing or empty schema under its own name.

Defaults with sequences, foreign keys and views of other schemas name a schema, so loading it under its final
name keeps them right. Until every such schema is complete it holds our marker table, and the next run removes
what an interrupted one left.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from hasteward import EngineContext, Refused
from hasteward_sql.mysql.activate import clear_sql
from hasteward_sql.mysql.catalog import MARK, Schema, is_ours, read_marks, read_schemas
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.quoting import identifier, qualified
from hasteward_sql.mysql.room import end_statements
from hasteward_sql.mysql.state import Stage, mark, mark_table, record_sql

_UNCHECKED = "SET SESSION foreign_key_checks = 0"


def create_marked(context: EngineContext, server: Server, name: str, kind: str, *, there: bool) -> None:
    """Create or alter the schema and mark it; `kind` are its options. Refused if it has been filled
    meanwhile.

    If the schema was not `there`, it is created, which fails if someone else created it since.
    """
    found = read_schemas(context, server, name).get(name) if there else None
    if found is not None and not found.bare:
        raise Refused(
            f"schema {name} was empty or missing and now has content",
            hint="run the same command again: it will keep the new content",
            code="restore.filled_meanwhile",
        )
    verb = "CREATE" if found is None else "ALTER"
    server.run(
        context,
        f"{verb} DATABASE {identifier(name)} {kind}",
        mark_table(name),
        mark(name, "run", context.run.id.encode()),
        mark(name, "made", b"1" if found is None else b"0"),
        what=f"creating {name}",
    )


def remove_sql(schema: Schema, marks: Mapping[str, bytes]) -> list[str]:
    """The statements that remove a partly loaded schema. The schema itself is dropped if the restore created
    it; the marker table goes last.
    """
    if is_ours(schema.name) or marks.get("made") == b"1":
        return [_UNCHECKED, f"DROP DATABASE IF EXISTS {identifier(schema.name)}"]
    tables = [f"DROP TABLE IF EXISTS {qualified(schema.name, one)}" for one in schema.content]
    return [_UNCHECKED, *clear_sql(schema), *tables, f"DROP TABLE IF EXISTS {qualified(schema.name, MARK)}"]


def make_live(context: EngineContext, server: Server, names: Sequence[str], *, record: str = "") -> None:
    """Make these schemas live: one transaction marks them complete, then their markers are dropped.

    `record` is the schema that then tells an undo that the only one of them is new.
    """
    if not names:
        return
    context.check_lease()
    whole = [mark(name, "stage", Stage.WHOLE.value.encode()) for name in names]
    statements = ["BEGIN", *whole, "COMMIT", *_unmark(names)]
    if record:
        statements += [f"CREATE DATABASE {identifier(record)}", mark_table(record)]
        statements += record_sql(context, record, names[0], made="1")
    server.run(context, *statements, what="making the new schemas live")


def _unmark(names: Iterable[str]) -> list[str]:
    return [f"DROP TABLE IF EXISTS {qualified(name, MARK)}" for name in names]


def end_loading(context: EngineContext, server: Server, schema: Schema) -> str:
    """After an interrupted run: keep a schema that was marked complete, remove any other."""
    marks = read_marks(context, server, schema.name)
    context.check_lease()
    if marks.get("stage") == Stage.WHOLE.value.encode():
        server.run(context, *_unmark([schema.name]), what=f"making {schema.name} live")
        return f"schema {schema.name} is live; an interrupted run had restored it"
    end_statements(context, server, [schema.name])
    server.run(context, *remove_sql(schema, marks), what="removing what an interrupted run left")
    return f"removed {schema.name}, which an interrupted run was loading"
