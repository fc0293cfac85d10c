"""Reads what a server has to dump, and refuses a dump that would mislead. Repeated after each migration."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from hasteward import EngineContext, Hint, Refused, RunFailed, Selection, Suggestion, some_of
from hasteward_sql.mysql.collect.catalog import (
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
from hasteward_sql.mysql.dump.damage import Damage, passing_trouble, unread_rows, without_unopened
from hasteward_sql.mysql.dump.definition_changes import Stamps, read_stamps
from hasteward_sql.mysql.dump.dump_program import (
    fits_command_line,
    tables_options,
    without_history,
)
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
    #: the schemas whose system-versioned tables are dumped without their history
    without_history: set[str]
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

    def has_history(self, name: str) -> bool:
        """Return whether the schema `name` has system-versioned tables whose history can be dumped."""
        return bool(self.schemas[name].versioned) and name not in self.without_history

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
    if not available:
        raise Refused(
            f"the server in {server.where} has no user schema: a backup of it would hide a data loss",
            hint="check that this is the right server and that its volume is mounted",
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
        crossings=cross_schema_keys,
        marks=marks,
        uses=dependencies,
        damaged=damaged,
    )


def why_separately(server: Server, source: DumpSource) -> str:
    """Return the reason why one run of the dump program cannot take all schemas, or "" if it can."""
    with_history = [name for name in source.schemas if source.has_history(name)]
    if source.without_history and with_history:
        return (
            f"beside the transaction-precise tables of {some_of(sorted(source.without_history))},"
            f" those of {some_of(with_history)} would lose their history"
        )
    # The dump program ignores case in the names of tables whose rows it skips.
    skipped: set[str] = set()
    for name, tables in source.empty.items():
        skipped.update(f"{name}.{table}".lower() for table in tables)
    for name, schema in source.schemas.items():
        for table in schema.tables:
            if f"{name}.{table}".lower() in skipped and table not in source.empty.get(name, ()):
                return f"{server.dumper} would take {name}.{table} for a table whose rows are excluded"
    if not fits_command_line(tables_options(server, list(source.schemas.values()), source.empty)):
        return "the names of all schemas and views do not fit into one command line"
    return ""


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
    raise Refused(
        f"a restore was interrupted: {state}",
        hint=Hint(
            "run the same restore again, which repairs this first; or undo it: ",
            Suggestion("undo", arguments=[run]),
        ),
        code="dump.half_restored",
    )
