"""Reads what a server has to dump, and refuses a dump that would mislead. Repeated after each migration."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from hasteward import EngineContext, Hint, Refused, RunFailed, Selection, Suggestion, located
from hasteward_sql.mysql.collect.catalog import (
    ENGINES_WITHOUT_ROWS,
    MARKER_TABLE,
    NEW_PREFIX,
    CrossSchemaKey,
    Schema,
    is_ours,
    read_all,
    read_all_marks,
)
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.marks import incomplete_schemas, interrupted_run, kept_and_loading
from hasteward_sql.mysql.collect.parked_tables import parked_name, without_parked
from hasteward_sql.mysql.collect.privilege_checks import check_routines
from hasteward_sql.mysql.collect.schema_order import SchemaDependencies, read_schema_dependencies
from hasteward_sql.mysql.dump import misplaced_tables
from hasteward_sql.mysql.dump.columns import INEXACT_TABLES_SQL, TableName
from hasteward_sql.mysql.dump.damage import Damage, passing_trouble, unread_rows, without_unopened
from hasteward_sql.mysql.dump.definition_changes import Stamps, read_stamps
from hasteward_sql.mysql.dump.dump_program import (
    fits_command_line,
    tables_options,
    without_history,
)
from hasteward_sql.mysql.dump.exchanges import TableIds, read_table_ids
from hasteward_sql.mysql.dump.selection import select_schemas


@dataclass(frozen=True, slots=True)
class DumpSource:
    """The state of a server that a dump is planned from."""

    #: Checksums of all definitions, read first. While they stay the same, the other fields are up to date.
    stamps: Mapping[str, Stamps]
    selection: Selection
    #: all user schemas
    available: Sequence[Schema]
    #: the selected schemas, by name
    schemas: Mapping[str, Schema]
    #: by schema, the tables whose rows are left out
    empty: Mapping[str, list[str]]
    #: the system-versioned tables that are dumped without their history
    without_history: set[TableName]
    #: the tables with values that the dump program would change
    inexact: set[TableName]
    #: the tables that users keep in the schema ``mysql``, which is not dumped
    misplaced: Sequence[str]
    #: read like `stamps`, to notice EXCHANGE PARTITION
    table_ids: TableIds
    #: the foreign keys from one schema into another
    crossings: Sequence[CrossSchemaKey]
    #: by schema, what restores have recorded in its marker table
    marks: Mapping[str, Mapping[str, bytes]]
    #: which schemas depend on which, for the order of the dump
    uses: SchemaDependencies
    #: by schema, those of the `empty` tables that are damaged, with the server's error
    damaged: Mapping[str, Mapping[str, str]] = field(default_factory=dict)

    @property
    def excluded(self) -> list[str]:
        """The schemas that earlier restores have kept or loaded, which are never dumped."""
        return [name for name in self.marks if is_ours(name)]

    @property
    def incomplete(self) -> list[str]:
        """The selected schemas that a restore has not finished."""
        return [kept.live for kept in incomplete_schemas(self.marks) if self.selection.holds(kept.live)]

    def tables(self, schema: str) -> list[str]:
        """Return the tables and sequences that the dump of `schema` has."""
        return [name for name in self.schemas[schema].tables if name != MARKER_TABLE]

    def has_rows(self, schema: str, table: str) -> bool:
        """Return whether the dump has the rows of a table, and not only its definition."""
        engine = self.schemas[schema].tables.get(table)
        is_stored = engine is not None and engine.upper() not in ENGINES_WITHOUT_ROWS
        return is_stored and table not in self.empty.get(schema, ())

    def has_history(self, schema: str, table: str) -> bool:
        """Return whether a table is system-versioned, and its history can be dumped."""
        return table in self.schemas[schema].versioned and (schema, table) not in self.without_history

    def without_transactions(self, schema: str) -> list[str]:
        """Return the tables of `schema` whose rows are dumped, and that no transaction covers."""
        return [table for table in self.schemas[schema].unsafe if self.has_rows(schema, table)]

    def crossings_of(self, name: str) -> list[CrossSchemaKey]:
        """Return the foreign keys from tables of the schema `name` to other schemas."""
        return [key for key in self.crossings if key.schema == name]


def read_source(
    context: EngineContext, server: Server, selection: Selection, damage: Damage | None = None
) -> DumpSource:
    """Read the schemas to dump. Raise Refused if the server is empty, is half restored, or hides objects.

    The tables in `damage` are left out, or only their rows if their definition can be read.
    """
    damage = damage or {}
    definition_checksums = read_stamps(context, server)
    all_schemas, cross_schema_keys = read_all(context, server)
    marks = read_all_marks(context, server, all_schemas)
    _refuse_half_swapped(marks)
    # A killed restore may have left a table in a live schema under one of these temporary names.
    parked = [parked_name(name) for name in marks if name.startswith(NEW_PREFIX)]
    cross_schema_keys = [key for key in cross_schema_keys if key.table not in parked]
    available = [without_parked(schema, parked) for name, schema in all_schemas.items() if not is_ours(name)]
    available = [without_unopened(schema, damage.get(schema.name, {})) for schema in available]
    inexact, misplaced = _read_special_tables(context, server)
    if not available:
        hint = "check that this is the right server and that its volume is mounted"
        if misplaced:
            hint = f"mysql.{misplaced[0]} is never saved; {misplaced_tables.how_to_move(misplaced[0])}"
        raise Refused(
            f"the server {located(server.where)} has no user schema: a backup of it would hide a data loss",
            hint=hint,
            code="dump.empty",
        )
    schemas, without_rows = select_schemas(available, selection)
    damaged = {}
    for schema in schemas:
        if trouble := passing_trouble(schema):
            raise RunFailed(trouble, hint="back up again when that has passed", code="dump.failed")
        if reasons := unread_rows(schema.tables, damage.get(schema.name, {})):
            damaged[schema.name] = reasons
            without_rows[schema.name] = sorted({*without_rows.get(schema.name, ()), *reasons})
    check_routines(context, server, schemas)
    by_name = {schema.name: schema for schema in schemas}
    current_only = without_history(context, server, schemas)
    dependencies = read_schema_dependencies(context, server, by_name)
    return DumpSource(
        stamps=definition_checksums,
        selection=selection,
        available=available,
        schemas=by_name,
        empty=without_rows,
        without_history=current_only,
        inexact=inexact,
        misplaced=misplaced,
        table_ids=read_table_ids(context, server, schemas),
        crossings=cross_schema_keys,
        marks=marks,
        uses=dependencies,
        damaged=damaged,
    )


def _read_special_tables(context: EngineContext, server: Server) -> tuple[set[TableName], list[str]]:
    """Return `DumpSource.inexact` and `DumpSource.misplaced`, from one round trip."""
    rows = server.rows(context, f"{INEXACT_TABLES_SQL}; {misplaced_tables.TABLES_SQL}")
    tables = {(str(schema), str(table)) for schema, table in rows}
    inexact = {(schema, table) for schema, table in tables if schema != misplaced_tables.SCHEMA}
    return inexact, sorted(table for _, table in tables - inexact if misplaced_tables.is_of_user(table))


def suits_dump_program(server: Server, source: DumpSource, names: Sequence[str]) -> bool:
    """Return whether the dump program would dump the schemas `names` exactly, and at one moment."""
    schemas = [source.schemas[name] for name in names]
    if any(name in names and source.has_rows(name, table) for name, table in source.inexact):
        return False
    if not server.scratch and any(map(source.without_transactions, names)):
        return False
    # It dumps the history of all system-versioned tables or of none, and fails if one has none.
    lacks_history = b"dump-history" not in server.dumper_help or bool(source.without_history)
    if lacks_history and any(schema.versioned for schema in schemas):
        return False
    # It ignores case in the names of the tables whose rows it skips.
    skipped = {f"{name}.{table}".lower() for name in names for table in source.empty.get(name, ())}
    for schema in schemas:
        namesakes = [table for table in schema.tables if f"{schema.name}.{table}".lower() in skipped]
        if not set(namesakes) <= set(source.empty.get(schema.name, ())):
            return False
    return fits_command_line(tables_options(server, schemas, source.empty))


def _refuse_half_swapped(marks: Mapping[str, Mapping[str, bytes]]) -> None:
    """Raise Refused while a restore is half done, because a backup would hold a state that never existed.

    `marks` has the progress that restores have recorded in each schema's marker table. The message says where
    the swap stopped: within a table's rows, a table or a schema, or between two schemas.
    """
    kept, loading = kept_and_loading(marks)
    run = interrupted_run(kept, loading)
    half_done = [entry for entry in kept if entry.half]
    half = half_done[0] if half_done else None
    if half and half.only_rows:
        state = f"the rows of {half.live}.{half.table} were being replaced, and it may lack its triggers"
    elif half and half.table:
        state = f"table {half.table} of {half.live} was being moved, and may be {parked_name(half.name)} now"
    elif half:
        state = (
            f"schema {half.name} holds the replaced tables, and the live schema may lack its views and"
            " programs"
        )
    elif run:
        state = f"some schemas are those that run {run} restored, the others are older"
    else:
        return
    if any(entry.of == run for entry in kept):
        raise Refused(
            f"the undo of run {run} was interrupted: {state}",
            hint=Hint("to finish it: ", Suggestion("undo", arguments=[run])),
            code="dump.half_restored",
        )
    raise Refused(
        f"a restore was interrupted: {state}",
        hint=Hint(
            "run the same restore again, which repairs this first; or undo it: ",
            Suggestion("undo", arguments=[run]),
        ),
        code="dump.half_restored",
    )
