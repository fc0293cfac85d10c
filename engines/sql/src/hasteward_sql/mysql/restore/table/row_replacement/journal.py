# ruff: noqa: S608 - every name and value goes through quoting.py
"""Records a replacement in its kept schema, and ends it from that record, wherever its script has stopped."""

from __future__ import annotations

import json
from collections.abc import Mapping

from hasteward import EngineContext, Warned
from hasteward_sql.mysql.collect.catalog import MARKER_TABLE, Schema, read_marks, read_schemas
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.marks import (
    ONLY_ROWS,
    REPLACING,
    create_marker_sql,
    mark_text,
    record_sql,
    set_mark_sql,
    unmark_sql,
)
from hasteward_sql.mysql.collect.parked_tables import TableName
from hasteward_sql.mysql.dump.definitions import only_triggers, trigger_tables
from hasteward_sql.mysql.dump.section_writer import schema_options_sql
from hasteward_sql.mysql.facts.quoting import identifier, qualified, script
from hasteward_sql.mysql.restore.server.blockers import LockRetry, longest_attempt, session_sql
from hasteward_sql.mysql.restore.server.cleanup import drop_ours
from hasteward_sql.mysql.restore.server.parking import parking_for, unpark
from hasteward_sql.mysql.restore.server.write_barriers import close_live_sql, closed_live_table, open_live_sql
from hasteward_sql.mysql.restore.table.row_replacement.live_table import ReplacedTable, read_table
from hasteward_sql.mysql.restore.table.row_replacement.statements import (
    ReplacementStage,
    copying_session_sql,
    create_triggers_sql,
    refill_sql,
    stage_sql,
)

#: rows of the marker table: the schema of the incoming rows, the tables with barriers, the dropped triggers
_SOURCE, _CLOSED, _TRIGGERS = "source", "closed", "triggers"


def begin(
    context: EngineContext,
    server: Server,
    table: ReplacedTable,
    *,
    source: str,
    old: str,
    rows: Mapping[str, str],
) -> None:
    """Create the schema `old`, with an empty copy of the table that will keep the replaced rows.

    Its marker table records what `settle` needs to finish or revert the replacement, even after a crash.
    `source` is the schema with the incoming rows, and `rows` are extra rows for the marker table.
    """
    facts = {
        "table": table.name,
        ONLY_ROWS: "1",
        REPLACING: ReplacementStage.PENDING.value,
        _SOURCE: source,
        _CLOSED: json.dumps(table.tables_to_close(server)),
    }
    context.check_lease()
    server.run(
        context,
        session_sql(context),
        f"CREATE DATABASE {identifier(old)} {schema_options_sql(table.schema)}",
        create_marker_sql(old),
        set_mark_sql(old, _TRIGGERS, table.triggers),
        *record_sql(context, old, table.schema.name, **facts, **rows),
        f"CREATE TABLE {qualified(old, table.name)} LIKE {qualified(*table.place)}",
        what=f"preparing to keep the rows of {table}",
    )


def settle(context: EngineContext, server: Server, old: str, *, was_cut: bool = True) -> bool:
    """Finish or roll back the replacement of rows that the kept schema `old` records. Safe to repeat.

    Wherever the script has stopped, the table gets its triggers back and accepts writes again. Return whether
    its rows are replaced. If it has its original rows, `old` is dropped. `was_cut` is False if the script is
    known to have run whole, or not at all.
    """
    marks = read_marks(context, server, old)
    if REPLACING not in marks:
        return False
    live, name = mark_text(marks, "live"), mark_text(marks, "table")
    closed = json.loads(marks[_CLOSED])
    patience = LockRetry(context, server, [live, old, *(schema for schema, _ in closed)])
    stage = ReplacementStage(mark_text(marks, REPLACING))
    if stage is ReplacementStage.PENDING:
        stage = _abandon(context, server, old, patience)
    unpark(context, server)
    schemas = read_schemas(context, server)
    # A table without transactions may be half filled.
    if live in schemas and stage is ReplacementStage.COPIED:
        stage = _copy_back(context, server, schemas[live], (old, name))
    if not server.galera:
        _reopen(server, schemas, marks, patience)
    elif was_cut:
        _reopen_on_all_members(context, server, schemas, marks, old=old, patience=patience)
    if stage is ReplacementStage.ABANDONED:
        _drop_copy(context, server, schemas[old], name)
        return False
    source = mark_text(marks, _SOURCE)
    if stage is ReplacementStage.DONE and source in schemas:
        _drop_copy(context, server, schemas[source], name)
    ended = f"DELETE FROM {qualified(old, MARKER_TABLE)} WHERE part = '{REPLACING}'"
    server.run(context, ended, what=f"ending the replacement of {live}.{name}")
    return stage is ReplacementStage.DONE


def _abandon(context: EngineContext, server: Server, old: str, patience: LockRetry) -> ReplacementStage:
    """Mark a replacement that is still pending as abandoned, and return its final stage.

    A transaction that is still open has locked the marker row, so the UPDATE waits for its outcome.
    """
    patience.run(
        f"SET innodb_lock_wait_timeout = {longest_attempt(context)}",
        f"UPDATE {qualified(old, MARKER_TABLE)} SET body = '{ReplacementStage.ABANDONED}'"
        f" WHERE part = '{REPLACING}' AND body = '{ReplacementStage.PENDING}'",
        what="waiting for the replacement of the rows to end",
    )
    return ReplacementStage(mark_text(read_marks(context, server, old), REPLACING))


def _copy_back(context: EngineContext, server: Server, live: Schema, kept: TableName) -> ReplacementStage:
    """Roll back a non-transactional table from its `kept` copy, and return the new stage.

    If its write barrier is gone, it may have taken writes since, so only warn.
    """
    old, name = kept
    closed_name = closed_live_table(live, name, fully=True)
    if not closed_name:
        text = f"{live.name}.{name} was opened by hand and may lack rows; its former rows are kept in {old}"
        context.reporter.emit(Warned("restore.incomplete", text))
        return ReplacementStage.COPIED
    table = read_table(context, server, (live.name, closed_name))
    statements = [
        *copying_session_sql(server, table, longest_attempt(context)),
        *refill_sql(table, kept),
        stage_sql(old, ReplacementStage.ABANDONED),
    ]
    context.check_lease()
    server.load(context, [script(statements)], what=f"rolling back {table}", silent=True, short=True)
    return ReplacementStage.ABANDONED


def _closed_tables(schemas: Mapping[str, Schema], marks: Mapping[str, bytes]) -> dict[TableName, TableName]:
    """Map the tables that were to get barriers to their present names. Dropped tables are left out.

    If a table was renamed since, its barrier has followed it.
    """
    present = {}
    for schema, table in json.loads(marks[_CLOSED]):
        if schema in schemas:
            name = closed_live_table(schemas[schema], table) or table
            if name in schemas[schema].tables:
                present[schema, table] = (schema, name)
    return present


def _missing_triggers(live: Schema, marks: Mapping[str, bytes]) -> list[str]:
    return [trigger for trigger in trigger_tables(marks[_TRIGGERS]) if trigger not in live.triggers]


def _reopen(
    server: Server, schemas: Mapping[str, Schema], marks: Mapping[str, bytes], patience: LockRetry
) -> None:
    """Recreate the triggers that the replacement dropped, and then drop the barriers."""
    _create_missing_triggers(server, schemas, marks, patience)
    for schema, table in _closed_tables(schemas, marks):
        if closed_live_table(schemas[schema], table):
            patience.run(*open_live_sql(schema, table), what=f"opening {schema}.{table} for writes")


def _create_missing_triggers(
    server: Server, schemas: Mapping[str, Schema], marks: Mapping[str, bytes], patience: LockRetry
) -> None:
    """Recreate the triggers that the replacement dropped, from their definitions in the marker table."""
    live, name = mark_text(marks, "live"), mark_text(marks, "table")
    closed = _closed_tables(schemas, marks)
    if (live, name) in closed:
        _, now = closed[live, name]
        for trigger in _missing_triggers(schemas[live], marks):
            create = only_triggers(marks[_TRIGGERS], [trigger])
            sql = create_triggers_sql(server, live, create, name=name, now=now)
            patience.load(sql, what=f"creating trigger {trigger} of {live}.{now} again")


def _reopen_on_all_members(
    context: EngineContext,
    server: Server,
    schemas: Mapping[str, Schema],
    marks: Mapping[str, bytes],
    *,
    old: str,
    patience: LockRetry,
) -> None:
    """Do what `_reopen` does, in a Galera cluster whose members may have different triggers.

    A statement that is killed on this member still runs on the others. So every trigger is created anew,
    also a barrier: Galera does not replicate the DROP of a trigger that this member lacks.
    """
    live, name = mark_text(marks, "live"), mark_text(marks, "table")
    if not name.isascii():
        # Whether such a table can be parked depends on its triggers, so they must be there first.
        _create_missing_triggers(server, schemas, marks, patience)
        schemas = read_schemas(context, server)
    closed = _closed_tables(schemas, marks)
    with parking_for(context, server, closed.values(), journal=old) as parking:
        sql = b""
        for table, present in closed.items():
            sql += close_live_sql(*table, parking.name_of(present), verb="CREATE OR REPLACE")
        if (live, name) in closed:
            present = closed[live, name]
            parked = parking.name_of(present)
            existing = read_table(context, server, present).triggers
            missing = only_triggers(marks[_TRIGGERS], _missing_triggers(schemas[live], marks))
            sql += create_triggers_sql(server, live, existing, name=present[1], now=parked, replace=True)
            sql += create_triggers_sql(server, live, missing, name=name, now=parked, replace=True)
        sql += b"".join(script(open_live_sql(*table)) for table in closed)
        patience.load(parking.around(sql), what=f"opening {live}.{name} for writes")


def _drop_copy(context: EngineContext, server: Server, schema: Schema, table: str) -> None:
    """Drop a working copy of the table, and its schema too unless others have put objects there.

    The table goes before the marks, so that a kill never leaves rows without a record of what they are.
    """
    context.check_lease()
    what = f"dropping {schema.name}"
    drop = f"DROP TABLE IF EXISTS {qualified(schema.name, table)}"
    LockRetry(context, server, [schema.name]).run(drop, what=what)
    has_objects_of_others = set(schema.content) - {table} or schema.unmovable
    if has_objects_of_others:
        server.run(context, *unmark_sql(schema.name), what=what)
    else:
        drop_ours(context, server, schema.name)
