"""Builds each table's counts, and the notes to read before applying the script. No note quotes row data."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import ComparedTable, RowCounts, TableNote, counted
from hasteward_sql.comparison.counter_notes import counter_notes
from hasteward_sql.comparison.dialect import Dialect
from hasteward_sql.comparison.graph import Reason
from hasteward_sql.comparison.repairs import TableRepair
from hasteward_sql.formatting import some

_LEFT_OUT = {
    Reason.DIFFERS: TableNote(
        "rows.conflict",
        "the row of {table} that they depend on has changed, and may be another row with the same key",
    ),
    Reason.REUSED: TableNote(
        "rows.conflict", "the key of the row of {table} that they depend on may belong to another row now"
    ),
    Reason.UNKNOWN: TableNote(
        "rows.parent_unknown", "they depend on {table}, whose rows could not be compared by key"
    ),
    Reason.TAKEN: TableNote(
        "rows.unique", "a unique value of the missing row in {table} now belongs to another row"
    ),
    Reason.RENAMED: TableNote(
        "rows.parent_renamed",
        "the row of {table} that they depend on has another value in the referenced column",
    ),
    Reason.OBSTACLE: TableNote(
        "rows.parent_left_out", "the row of {table} that they depend on is missing, and cannot be put back"
    ),
    Reason.NOT_ASKED: TableNote(
        "rows.parent_missing",
        "the row of {table} that they depend on is missing too; also name that table with --table",
    ),
}
_LEFT_OUT_OF_BRANCH = _LEFT_OUT | {
    Reason.DIFFERS: TableNote(
        "rows.conflict", "both branches have the same key in {table}, with different values"
    )
}
#: where common frameworks record the migrations that have run, in lower case
_MIGRATION_TABLES = {
    "__efmigrationshistory",
    "_prisma_migrations",
    "alembic_version",
    "databasechangelog",
    "django_migrations",
    "doctrine_migration_versions",
    "flyway_schema_history",
    "goose_db_version",
    "knex_migrations",
    "migrations",
    "schema_migrations",
    "sequelizemeta",
}


def compared_table(dialect: Dialect, repair: TableRepair, *, is_branch: bool) -> ComparedTable:
    """Return the result for a table that both sides have."""
    table = repair.table
    counts = RowCounts(
        missing=table.missing,
        changed=table.changed if table.is_matched else None,
        new=table.new,
        columns={name: table.columns[name] for name in table.pair.names if table.columns[name]},
        inserts=repair.inserts,
        updates=repair.updates.total(),
        conflicts=repair.conflicts,
        reused=repair.reused,
    )
    notes = (
        *_obstacles(repair),
        *_reused_keys(repair),
        *_left_out(dialect, repair, is_branch=is_branch),
        *_about_partitions(dialect, repair),
        *_about_inserts(repair),
        *_about_updates(repair),
        *_about_writes(repair),
        *counter_notes(repair.script()),
    )
    return ComparedTable(dialect.shown(table.name), counts, notes)


def dropped_table(name: str, rows: int) -> ComparedTable:
    """Return the result for a table that only the snapshot has."""
    text = "the table was dropped or renamed, so the script has none of its rows; use `restore --table`"
    return ComparedTable(name, RowCounts(missing=rows), (TableNote("rows.dropped_table", text),))


def created_table(name: str, rows: int) -> ComparedTable:
    """Return the result for a table that the snapshot lacks."""
    note = TableNote("rows.new_table", "the table is not in the snapshot")
    return ComparedTable(name, RowCounts(new=rows), (note,))


def _obstacles(repair: TableRepair) -> Iterator[TableNote]:
    """Yield notes on why no rows can be put back into the table."""
    table, pair = repair.table, repair.table.pair
    obstacle = pair.insert_obstacle if table.missing else pair.obstacle
    if obstacle and (table.missing or table.changed or pair.lost or pair.retyped):
        yield obstacle
    if pair.key and not table.is_matched:
        yield TableNote(
            "rows.duplicate_key",
            f"several rows of a dump have the same key ({', '.join(pair.key)}), so no rows are put back"
            "; get a copy with `restore --table --as`, and merge by hand",
        )


def _reused_keys(repair: TableRepair) -> Iterator[TableNote]:
    """Yield notes on the changed rows that may be new rows under the keys of lost rows."""
    if left_alone := repair.reused - repair.reused_and_updated:
        yield TableNote(
            "rows.reused_key",
            f"{counted(left_alone, 'key')} may have been reused for other rows, as after TRUNCATE; the live"
            " rows stay, and the SQL file lists the lost rows at its end, for you to insert under new keys",
        )
    if repair.suspects:
        yield TableNote(
            "rows.suspect_key",
            f"in {counted(repair.suspects, 'changed row')}, so much differs that the key may have been reused"
            " for another row; look at the rows before you use --changed or --trust-key for this table",
        )


def _left_out(dialect: Dialect, repair: TableRepair, *, is_branch: bool) -> Iterator[TableNote]:
    """Yield a note for each cause of rows being left out, with their number."""
    wordings = _LEFT_OUT_OF_BRANCH if is_branch else _LEFT_OUT
    for cause in sorted(repair.left_out, key=lambda cause: (cause.reason.value, cause.table)):
        if cause.reason is Reason.OBSTACLE and cause.table == repair.table.name:
            continue  # the obstacle has its own note
        wording = wordings[cause.reason]
        reason = wording.text.format(table=dialect.shown(cause.table))
        yield TableNote(wording.code, f"{counted(repair.left_out[cause], 'row')} left out: {reason}")


def _about_partitions(dialect: Dialect, repair: TableRepair) -> Iterator[TableNote]:
    """Yield a warning if rows may be missing only because their partition was detached or dropped."""
    pair = repair.table.pair
    lost = set(pair.older.partitions) - set(pair.newer.partitions)
    if lost and repair.table.missing:
        names = some(sorted(map(dialect.shown, lost)))
        yield TableNote(
            "rows.lost_partition",
            f"the rows of detached or dropped partitions count as missing: {names}; attach or create these"
            " and compare again, or strike their rows out, or else they go to the default partition or stop"
            " the file",
        )


def _about_inserts(repair: TableRepair) -> Iterator[TableNote]:
    """Yield warnings about the script's inserts: likely duplicates, migration records, and added columns."""
    if repair.twins:
        yield TableNote(
            "rows.updated_key",
            f"for {counted(repair.twins, 'missing row')}, a new row has the same values under another key;"
            " if the key was updated, strike the marked rows out of the file, or they will be duplicates",
        )
    if repair.inserts and repair.table.name[-1].lower() in _MIGRATION_TABLES:
        yield TableNote(
            "rows.migrations",
            "it seems to record migrations; if one was run or rolled back since the snapshot, strike these"
            " rows out of the file, or the table will not match the schema",
        )
    if repair.inserts and repair.table.pair.added:
        columns = ", ".join(repair.table.pair.added)
        yield TableNote("rows.added_column", f"inserted rows get the default in the added column {columns}")


def _about_updates(repair: TableRepair) -> Iterator[TableNote]:
    """Yield notes on the columns that the script updates: ``--changed`` columns, and nulled foreign keys."""
    updated = _updated_columns(repair)
    if named := sorted(updated & repair.named_columns):
        text = (
            f"column {', '.join(named)} is put back in every row where it differs, so later writes to it are"
            " lost, unless you strike their rows out of the file"
        )
        if repair.reused_and_updated:
            reused = counted(repair.reused_and_updated, "row")
            text += f"; that includes {reused} whose key may have been reused"
        yield TableNote("rows.overwrites", text)
    if relinked := sorted(updated - repair.named_columns):
        yield TableNote(
            "rows.relinked",
            f"column {', '.join(relinked)} is put back where it is NULL and its parent returns",
        )


def _about_writes(repair: TableRepair) -> Iterator[TableNote]:
    """Yield warnings about side effects of the script: rounded FLOAT values, and triggers that fire."""
    pair = repair.table.pair
    written = set(pair.names) if repair.inserts else _updated_columns(repair)
    if rounded := sorted(name for name in written if pair.older.column(name).is_rounded):
        yield TableNote(
            "rows.rounded",
            f"the snapshot has only six digits of the FLOAT column {', '.join(rounded)}, so the values that"
            " are put back may be rounded",
        )
    triggers = set(pair.newer.insert_triggers) if repair.inserts else set()
    if written:
        # the script also updates an inserted row that a trigger has altered
        triggers.update(pair.newer.update_triggers)
    if triggers:
        yield TableNote(
            "rows.triggers",
            f"applying the file can fire trigger {', '.join(sorted(triggers))}; check what that repeats, such"
            " as sending mail",
        )


def _updated_columns(repair: TableRepair) -> set[str]:
    """Return the columns that the script updates in at least one row of the table."""
    return {name for columns in repair.updates for name in columns}
