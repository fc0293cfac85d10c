"""Dumps a server: shows the plan, writes the sections, and reports what the dump holds and lacks."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from heapq import nlargest
from operator import itemgetter

from hasteward import (
    ClusterRef,
    DumpProof,
    DumpSink,
    EngineContext,
    PhaseStarted,
    Plan,
    Progress,
    SectionWriter,
    Selection,
    Step,
    Warned,
    counted,
    located,
    rounded_size,
    some_of,
)
from hasteward_sql.mysql.collect.accounts import untouched_accounts
from hasteward_sql.mysql.collect.catalog import MARKER_TABLE, CrossSchemaKey
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.hidden_objects import without_hidden
from hasteward_sql.mysql.collect.lock import locked
from hasteward_sql.mysql.collect.privilege_checks import check_backup_privileges, without_password_hashes
from hasteward_sql.mysql.collect.server_setup import read_setup
from hasteward_sql.mysql.collect.tablespaces import read_tablespaces
from hasteward_sql.mysql.dump.attempts import DumpAttempts, SavedSchema, SchemasCallback
from hasteward_sql.mysql.dump.columns import rounded_defaults
from hasteward_sql.mysql.dump.dump_program import check_program
from hasteward_sql.mysql.dump.gaps import table_gaps, torn_gaps
from hasteward_sql.mysql.dump.lock_diagnosis import naming_locks
from hasteward_sql.mysql.dump.misplaced_tables import misplaced_gaps
from hasteward_sql.mysql.dump.position_report import report_position
from hasteward_sql.mysql.dump.section_writer import ACCOUNTS_NOT_DUMPED, write_grants
from hasteward_sql.mysql.dump.selection import selected_misplaced, warn_of_keys, warn_of_unmatched
from hasteward_sql.mysql.dump.source import DumpSource, read_source
from hasteward_sql.mysql.dump.table_reader import LOCK_SECONDS
from hasteward_sql.mysql.facts.manifest import Catalog, SchemaEntry
from hasteward_sql.table_rows import SIZED, cyclic_tables, manifest_rows, referenced_tables

#: the format that `dump` writes
FORMAT = "mysql-sections-1"


def dump(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    sink: DumpSink,
    selection: Selection | None = None,
    *,
    flag_incomplete: SchemasCallback = None,
    announce: SchemasCallback = None,
    binlog_lock: bool = False,
    table_lock_seconds: int | None = None,
    is_recovered: bool = False,
) -> DumpProof:
    """Show the plan, then write every section of a server's dump to `sink`, holding the server's lock.

    `binlog_lock` allows a short pause of writes, to find the binary log position. `announce` is called with
    the schemas to dump, and `flag_incomplete` with the schemas that a restore has left incomplete.
    `is_recovered` means that the server was loaded from a backup, so it may lack what `selection` excludes.
    Tables without transactions are locked for at most `table_lock_seconds`, by default 10.
    """
    selection = selection or Selection()
    lock_seconds = LOCK_SECONDS if table_lock_seconds is None else table_lock_seconds
    with naming_locks(context, server), locked(context, server, reading=True) as locked_context:
        check_backup_privileges(locked_context, server, selection)
        check_program(locked_context, server)
        source = read_source(locked_context, server, without_hidden(locked_context, server, selection))
        if not is_recovered:
            warn_of_unmatched(locked_context, source.available, selection, source.misplaced)
        warn_of_keys(locked_context, server, source.available, selection)
        if not locked_context.approve(_plan(cluster, server, source)):
            return DumpProof(server.where, server.version, (), planned_only=True)
        if announce:
            announce(list(source.schemas))
        proof = _write(
            locked_context,
            server,
            sink,
            source,
            flag_incomplete,
            binlog_lock=binlog_lock,
            lock_seconds=lock_seconds,
        )
        # The context differs only if the server's lock was taken. Check that it was held to the end.
        if locked_context is not context:
            locked_context.check_lease()
        return proof


def _write(
    context: EngineContext,
    server: Server,
    sink: DumpSink,
    source: DumpSource,
    flag: SchemasCallback,
    *,
    binlog_lock: bool,
    lock_seconds: int,
) -> DumpProof:
    """Write the approved dump to `sink`, warn about its gaps, and return its sections and catalog.

    `flag` is called with the schemas that a restore has left incomplete. `binlog_lock` allows a short pause
    of writes, to find the binary log position.
    """
    context.reporter.emit(
        PhaseStarted("dump", f"dumping {counted(len(source.schemas), 'schema')}", routine=True)
    )
    context.reporter.emit(Progress("dump", 0, about=sum(schema.size for schema in source.schemas.values())))
    writer = SectionWriter(context, sink, server.algorithm)
    attempts = DumpAttempts(
        context, server, writer, source, flag, binlog_lock=binlog_lock, lock_seconds=lock_seconds
    )
    attempts.run()
    write_grants(writer, attempts.opening.accounts)
    _report_gaps(context, server, attempts.source, attempts.saved.values())
    for gap in torn_gaps(attempts.saved.values(), attempts.written):
        context.reporter.emit(gap)
    catalog = _catalog(context, server, attempts)
    _report_rounded_defaults(context, server, attempts.source)
    report_position(context, server, attempts, catalog)
    return DumpProof(server.where, server.version, writer.sections, dict(catalog))


def _report_rounded_defaults(context: EngineContext, server: Server, source: DumpSource) -> None:
    if server.scratch or not source.inexact:
        return
    if columns := rounded_defaults(context, server, source.schemas):
        text = (
            "the DEFAULT of these FLOAT columns is saved with six digits, and may have more:"
            f" {some_of(columns)}; their rows are exact, and a DOUBLE column would keep its default too"
        )
        context.reporter.emit(Warned("dump.rounded", text))


def _plan(cluster: ClusterRef, server: Server, source: DumpSource) -> Plan:
    """Return the plan of a dump: a step for each schema, and notes on consistency and on what is left out."""
    steps = []
    if server.sees_accounts:
        steps.append(Step("write the statements that make the accounts, roles and grants"))
    steps += [
        Step(f"dump schema {name} ({rounded_size(schema.size)})") for name, schema in source.schemas.items()
    ]
    notes = ["all schemas in one transaction"]
    notes += [f"without their rows in {name}: {', '.join(tables)}" for name, tables in source.empty.items()]
    if not server.sees_accounts:
        notes.append(ACCOUNTS_NOT_DUMPED.format(server.user))
    if source.excluded:
        notes.append(f"pre-restore copies, not dumped: {', '.join(source.excluded)}")
    return Plan(
        f"dump {cluster} from {server.flavour} {server.version} {located(server.where)}",
        tuple(steps),
        (),
        tuple(notes),
    )


def _report_gaps(
    context: EngineContext, server: Server, source: DumpSource, dumps: Iterable[SavedSchema]
) -> None:
    """Report what the dump lacks: grants, objects that changed meanwhile, rows and tables."""
    accounts = []
    for marks in source.marks.values():
        accounts += untouched_accounts(context, server, marks)
    if accounts:
        text = f"an unfinished restore has left these accounts without their grants: {', '.join(accounts)}"
        context.reporter.emit(Warned("dump.accounts", text))
    for saved in dumps:
        schema = saved.schema
        if passing := [name for name in saved.changed if name not in saved.altered]:
            text = (
                f"these objects of {schema.name} were created or dropped during its dump, so the backup may"
                f" or may not have them: {some_of(passing)}"
            )
            context.reporter.emit(Warned("dump.counts", f"{text}; back up again after the migration"))
        if server.scratch:
            continue
        for gap in table_gaps(saved, source.selection.exclude_table_data):
            context.reporter.emit(gap)
    if not server.scratch:
        for gap in misplaced_gaps(context, server, selected_misplaced(source.misplaced, source.selection)):
            context.reporter.emit(gap)


def _catalog(context: EngineContext, server: Server, attempts: DumpAttempts) -> Catalog:
    """Return the engine's part of the manifest for a finished dump."""
    accounts = attempts.opening.accounts
    # Foreign keys between schemas: as of each schema's dump, then those of the schemas that were not dumped.
    crossings: list[CrossSchemaKey] = []
    for saved in attempts.saved.values():
        crossings += saved.crossings
    crossings += [key for key in attempts.source.crossings if key.schema not in attempts.saved]
    keys = _foreign_keys(attempts.saved.values())
    referenced = _by_schema(referenced_tables(keys))
    cyclic = _by_schema(cyclic_tables(keys))
    schemas = {
        name: _schema_entry(saved, referenced[name], cyclic[name]) for name, saved in attempts.saved.items()
    }
    return {
        "flavour": server.flavour.value,
        "lower_case_table_names": server.lower_case,
        "time_zone": server.zone,
        "exact_floats": True,
        "one_moment": attempts.one_moment,
        "schemas": schemas,
        "without_rows": {name: saved.empty for name, saved in attempts.saved.items() if saved.empty},
        "crossings": [
            {
                "schema": crossing.schema,
                "table": crossing.table,
                "key": crossing.key,
                "target": crossing.target,
            }
            for crossing in crossings
        ],
        "accounts": [account.name for account in accounts],
        "rights": {account.name: without_password_hashes(account.grants) for account in accounts},
        "servers": list(attempts.opening.servers),
        "excluded": attempts.source.excluded,
        "galera": server.galera,
        "has_all_schemas": len(attempts.source.schemas) == len(attempts.source.available),
        "tablespaces": read_tablespaces(context, server),
        "setup": read_setup(context, server),
    }


def _foreign_keys(dumps: Iterable[SavedSchema]) -> list[tuple[tuple[str, str], tuple[str, str]]]:
    """Return the table and the parent of each foreign key, both with their schema."""
    keys = []
    for saved in dumps:
        own = saved.schema.name
        keys += [
            ((own, table), (schema or own, parent)) for table, schema, parent in saved.row_sizes.foreign_keys
        ]
    return keys


def _by_schema(tables: Iterable[tuple[str, str]]) -> defaultdict[str, list[str]]:
    names = defaultdict(list)
    for schema, table in tables:
        names[schema].append(table)
    return names


def _schema_entry(saved: SavedSchema, referenced: list[str], cyclic: list[str]) -> SchemaEntry:
    """Return a dumped schema's entry in the manifest. It has no counts if objects changed meanwhile."""
    schema = saved.schema
    not_user_tables = {MARKER_TABLE, *schema.sequences}
    rows = [(name, size) for name, size in saved.row_sizes.rows().items() if name not in not_user_tables]
    entry: SchemaEntry = {
        "charset": schema.charset,
        "collation": schema.collation,
        "bytes": schema.size,
        "sizes": dict(nlargest(SIZED, schema.sizes.items(), key=itemgetter(1))),
        "rows": manifest_rows(rows),
        "referenced": referenced,
        "cyclic": cyclic,
        "comment": schema.comment,
        "encrypted": schema.encrypted,
        "tables": {name: engine for name, engine in schema.tables.items() if name != MARKER_TABLE},
        "movable": not schema.placed,
        "sequences": list(schema.sequences),
        "versioned": list(schema.versioned),
        "counts": None if saved.changed else schema.counts,
    }
    if schema.triggers and not saved.changed:
        entry["triggered"] = sorted(set(schema.trigger_tables.values()))
    if saved.consistent:
        entry["consistent"] = sorted(saved.consistent)
    if schema.loading:
        entry["incomplete"] = True
    if saved.spans:  # the byte offsets of the tables within the schema's section
        entry["head"] = saved.spans["head"]
        entry["spans"] = saved.spans["spans"]
    return entry
