"""Restores one table into a live database.

A dropped table comes back with its definitions, an existing table has its rows replaced, and with --as the
rows go into a new table.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, cast

from hasteward import (
    ChecksumMatch,
    EngineContext,
    InvalidInput,
    Lack,
    Manifest,
    PhaseStarted,
    Plan,
    Refused,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    Reversal,
    Section,
    Step,
    counted,
    located,
    rounded_size,
)
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.encoding import decoded, encoded, printable
from hasteward_sql.postgresql.facts.manifest import DatabaseEntry, catalog_of
from hasteward_sql.postgresql.facts.new_owner import RoleUses
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.rights import Action, Right
from hasteward_sql.postgresql.facts.table.definition import TableDefinition, find_table
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.postgresql.facts.table.privileges import ObjectPrivileges, read_privileges
from hasteward_sql.postgresql.facts.table.related_objects import WholeTable, whole_table
from hasteward_sql.postgresql.names import NEW_PREFIX, section_keys
from hasteward_sql.postgresql.restore.edits.inert_copy import InertCopy
from hasteward_sql.postgresql.restore.gates import (
    check_commits,
    check_name,
    check_restricts,
    check_source,
    check_version,
    name_taken,
    source_major,
)
from hasteward_sql.postgresql.restore.load.database import with_longer_stall_timeout
from hasteward_sql.postgresql.restore.model import (
    CapacityCheck,
    DatabaseRestore,
    Destination,
    NotesFor,
    ServerSurvey,
)
from hasteward_sql.postgresql.restore.plan import leftover_steps, replica_steps, restore_title
from hasteward_sql.postgresql.restore.preflight.admission import check_table_admission
from hasteward_sql.postgresql.restore.preflight.counter_forecast import TableForecast
from hasteward_sql.postgresql.restore.preflight.missing_rows import unlogged_lacks
from hasteward_sql.postgresql.restore.preflight.new_owner import NewOwner, check_owner
from hasteward_sql.postgresql.restore.scripts.maintain_privilege import with_maintain
from hasteward_sql.postgresql.restore.server.blockers import TableLocks
from hasteward_sql.postgresql.restore.server.cleanup import drop_leftovers
from hasteward_sql.postgresql.restore.server.history import restores_of
from hasteward_sql.postgresql.restore.server.load_role import LoadRole
from hasteward_sql.postgresql.restore.server.lock import lock_server
from hasteward_sql.postgresql.restore.server.survey import find_leftovers
from hasteward_sql.postgresql.restore.server.swap import wait_for_standbys
from hasteward_sql.postgresql.restore.table.dropped_table import (
    DroppedTable,
    lacking_links,
    resolve_name_conflicts,
)
from hasteward_sql.postgresql.restore.table.existing_table import read_existing
from hasteward_sql.postgresql.restore.table.inert_table import with_inert_definitions, with_inert_rows
from hasteward_sql.postgresql.restore.table.key_check import doubts_of_parents, doubts_of_restore
from hasteward_sql.postgresql.restore.table.large_objects import plan_large_objects
from hasteward_sql.postgresql.restore.table.load import TableBuild, TableLoad
from hasteward_sql.postgresql.restore.table.row_replacement import ReplacingLoad, RowReplacement, check_logged

_PUBLISHED_SCHEMAS_FROM = 15
_LIVE = """
WITH n AS (SELECT oid, nspname FROM pg_namespace WHERE nspname IN ({schemas}))
SELECT json_build_object(
 'schemas', array(SELECT nspname FROM n),
 'taken', {table} IS NOT NULL OR EXISTS (SELECT FROM pg_type JOIN n ON n.oid = typnamespace
   WHERE (nspname, typname) = ({schema}, {name})),
 'allowed', has_database_privilege(d.oid, 'CREATE')
   AND (SELECT bool_and(has_schema_privilege(oid, 'CREATE')) FROM n),
 'lacking', array(SELECT DISTINCT t FROM unnest(ARRAY[{types}]::text[]) t WHERE to_regtype(t) IS NULL),
 'published', (SELECT json_agg(pubname) FROM pg_publication p WHERE puballtables {of_schema}),
 'roles', array(SELECT rolname FROM pg_roles),
 'owners', array(SELECT rolname FROM pg_roles r WHERE pg_has_role(r.oid, 'USAGE')
   AND (current_setting('is_superuser')::bool
     OR (SELECT bool_and(has_schema_privilege(r.oid, n.oid, 'CREATE')) FROM n))
   ORDER BY r.oid <> datdba, rolname <> current_user))
FROM pg_database d WHERE datname = current_database()
"""
_PUBLISHES_SCHEMA = "OR p.oid IN (SELECT pnpubid FROM pg_publication_namespace JOIN n ON n.oid = pnnspid)"


@dataclass(frozen=True, slots=True)
class DumpedTable:
    """What a backup contains about one table.

    `whole` has its indexes, keys and other objects; None if only the rows are wanted. `sequences` is the text
    of the ``sequences`` section, which only the dump of a standby has.
    """

    table: TableDefinition
    whole: WholeTable | None
    rights: Mapping[QualifiedName, ObjectPrivileges]
    sequences: str

    @property
    def schemas(self) -> list[str]:
        """The schemas that must exist in the live database for this table to be restored."""
        return self.whole.schemas if self.whole else [self.table.schema]


@dataclass(frozen=True, slots=True)
class _TableWork:
    """How a table is loaded, the `steps` that make it live, and the `size` of the rows that are written."""

    build: TableBuild
    steps: Sequence[Step]
    notes: Sequence[str]
    locks: TableLocks
    size: int
    replacement: RowReplacement | None = None
    lacks: tuple[Lack, ...] = ()
    #: What switches off the webhooks and jobs of another cluster's table.
    inert: InertCopy | None = None


def restore_table(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    notes_for: NotesFor,
    check_capacity: CapacityCheck,
) -> RestoreOutcome:
    """Run the checks, ask for approval, load one table beside the live tables, and make its rows live.

    `notes_for` and `check_capacity` are the calling engine's checks, which refuse or return notes.
    """
    manifest = source.manifest
    texts = destination.texts
    (database,) = check_source(manifest, options)
    check_version(manifest, destination.server, texts.whole)
    check_name(options.rename)
    check_commits(texts, server)
    if not options.as_superuser:
        check_restricts(destination)
    leftover, _ = find_leftovers(server)
    if database not in server.databases:
        raise no_database(texts.whole, database)
    check_table_admission(context, destination, server.databases[database], options)

    owner = check_owner(context, destination, server, options.owner) if options.owner else None
    dumped = read_table(source, database, options.table, whole=not options.rename)
    if owner:
        dumped = _given_to(owner, dumped, manifest, database)
    work = _prepare_inert(context, destination, source, dumped, options)
    parent_doubts = doubts_of_parents(context, destination.login, database, dumped.whole, source)
    notes = [*notes_for(()), *parent_doubts.notes, *printable(work.notes)]
    if owner and dumped.whole and not work.replacement:
        uses = RoleUses.of(encoded(statement.text) for statement in dumped.whole.statements)
        notes += printable(list(owner.security_notes(uses)))
    section = manifest.section(f"database:{database}")
    assert section is not None  # noqa: S101  check_source made sure; for the type checker
    notes += check_capacity([_as_database(database, section, work.size)], server.wal_growth)
    notes += work.locks.notes()
    if not context.approve(
        _table_plan(texts.place, server, source, work, to_drop=leftover.names, notes=notes)
    ):
        return RestoreOutcome(planned_only=True)

    context.reporter.emit(
        PhaseStarted("restore", f"loading {dumped.table} beside the live tables", of_live_data=True)
    )
    uses_load_role = destination.login.superuser and not options.as_superuser
    role = LoadRole.of(context.run.job) if uses_load_role else None
    # Checking a foreign key into the table may read the largest table of the database.
    checked_bytes = 0 if options.rename else max(section.length, work.size)
    with lock_server(with_longer_stall_timeout(context, checked_bytes), destination, [database]) as locked:
        locked.require_as(server, [database])
        drop_leftovers(locked, leftover.names)
        locked.begin()
        with work.locks.named_on_timeout():
            if work.replacement:
                loaded = ReplacingLoad(locked, database, work.build, role, work.replacement).run(source)
            else:
                loaded = TableLoad(locked, database, work.build, role).run(source)
        parent_doubts.warn(context)
        lacks = (*loaded.lacks, *lacking_links(context, destination.login, database, work.build.links))
        locked.end()

    table = dumped.table
    checks = [
        ChecksumMatch(f"{table}: {counted(table.rows, 'row')} verified by digest {located(texts.where)}"),
        *loaded.details,
    ]
    if replica_status := wait_for_standbys(context, destination.login):
        checks.append(replica_status)
    kept = work.replacement.kept_names if work.replacement else ()
    return RestoreOutcome(
        (f"{database}.{QualifiedName(table.schema, work.build.name)}",),
        kept,
        tuple(checks),
        switched_off=tuple(work.inert.lines if work.inert else ()),
        lacks=lacks,
    )


def _as_database(database: str, section: Section, size: int) -> DatabaseRestore:
    """Present `size` bytes of rows as a database of that size, because the capacity check takes databases."""
    no_entry = cast("DatabaseEntry", {})  # The check reads only "bytes", which may be missing.
    return DatabaseRestore(
        database, new_name="", old_name="", section=replace(section, length=size), entry=no_entry, live=None
    )


def _table_plan(
    place: str,
    server: ServerSurvey,
    source: RestoreSource,
    work: _TableWork,
    *,
    to_drop: Sequence[str],
    notes: Sequence[str],
) -> Plan:
    """Return the plan for the restore of one table. `to_drop` names the leftovers of earlier runs."""
    manifest = source.manifest
    table = work.build.table
    load = (
        f"load table {table} ({counted(table.rows, 'row')}, {rounded_size(table.size)}) and verify its digest"
    )
    steps = (
        *leftover_steps(to_drop),
        Step(load, Reversal.REVERSIBLE),
        *work.steps,
        *replica_steps(has_replicas=server.has_replicas),
    )
    gives_up = (work.replacement.gives_up,) if work.replacement else ()
    recovered = "recovered" in catalog_of(manifest)
    title = restore_title(place, source.snapshot_id, manifest.member, manifest.dated, recovered=recovered)
    return Plan(title, steps, gives_up, tuple(notes), lacks=work.lacks, after=restores_of(server).last)


def no_database(whole: str, database: str) -> InvalidInput:
    """Return the error for a table whose database no longer exists. `whole` names the cluster or server."""
    return InvalidInput(
        f"{whole} has no database {database} to put the table into",
        hint="restore the whole database: leave out --table",
        code="restore.no_such_database",
    )


def table_taken(table: str, options: RestoreOptions) -> Refused:
    """Return the refusal for a table whose name is already in use in the live database."""
    database = options.databases[0]
    if options.rename:
        return name_taken(printable(f"database {database} has {table} already"))
    return Refused(
        f"database {database} has {table} already, and it is not a table whose rows could be replaced",
        hint="--as NAME restores its rows beside it",
        code="restore.name_taken",
    )


def plan_replacement(
    context: EngineContext, login: Login, name: QualifiedName, options: RestoreOptions
) -> RowReplacement | None:
    """Return how the rows of the live table `name` are replaced; None if the restore adds a table."""
    database = options.databases[0]
    existing = None if options.rename else read_existing(context, login, database, name)
    if existing is None:
        return None
    if not options.may_replace_table:
        raise Refused(
            f"database {database} has {name} already, and only --replace-table replaces its rows",
            hint="`diff --rows` finds lost rows; --as NAME restores a copy;"
            " --replace-table replaces the rows",
            code="restore.name_taken",
        ).of_existing_table()
    if options.owner and options.owner != existing.owner:
        raise Refused(
            f"table {existing} belongs to {existing.owner}, and keeps its owner when its rows are replaced",
            hint=f"omit --owner; or first: ALTER TABLE {name.sql} OWNER TO {identifier(options.owner)}",
            code="restore.not_owner",
        )
    return RowReplacement.planned(context, login, existing, keep=options.keep_old)


def read_table(source: RestoreSource, database: str, wanted: str, *, whole: bool) -> DumpedTable:
    """Find the table `wanted` in the dump of `database`, with its privileges.

    With `whole`, its indexes, keys and other objects are collected too. The entire dump is read and verified,
    but no rows are kept.
    """
    manifest = source.manifest
    sections = source.read([key for key in section_keys(database) if manifest.section(key)])
    encoding = catalog_of(manifest)["databases"][database]["encoding"]
    _, dump = next(sections)
    table = find_table(dump, wanted, database, encoding)
    definitions = whole_table(table) if whole else None
    privileges = {}
    sequences = ""
    for section, stored in sections:
        if section.kind == "rights":
            privileges = read_privileges(stored, definitions.objects if definitions else [table.qualified])
        else:
            sequences = decoded(b"".join(map(bytes, stored)))
    return DumpedTable(table, definitions, privileges, sequences)


def _given_to(owner: NewOwner, dumped: DumpedTable, manifest: Manifest, database: str) -> DumpedTable:
    """Return the `dumped` table of `database` as if `owner` had owned it and its other objects."""
    former_owners = {name: privileges.owner for name, privileges in dumped.rights.items() if privileges.owner}
    rights = [Right(Action.OWN, f"TABLE {name.sql}", (former,)) for name, former in former_owners.items()]
    handover = owner.handover(manifest, database, rights)
    statements = [replace(stored, text=handover.policy(stored.text)) for stored in dumped.table.statements]
    table = replace(dumped.table, statements=tuple(statements))
    return replace(
        dumped,
        table=table,
        whole=whole_table(table) if dumped.whole else None,
        rights={name: privileges.given_to(owner.name) for name, privileges in dumped.rights.items()},
    )


def _prepare_inert(
    context: EngineContext,
    destination: Destination,
    source: RestoreSource,
    dumped: DumpedTable,
    options: RestoreOptions,
) -> _TableWork:
    """Like `_prepare`, but switch off the webhooks and jobs of another cluster's table.

    Under another name, a table has no triggers, and no scheduler reads it.
    """
    if dumped.whole is None or not options.is_copy:
        return _prepare(context, destination, source, dumped, options)
    database = options.databases[0]
    encoding = catalog_of(source.manifest)["databases"][database]["encoding"]
    new_edit = partial(InertCopy, database, dumped_as=database, encoding=encoding, job=context.run.job)
    inert = new_edit()
    table = with_inert_definitions(dumped.whole, inert)
    work = _prepare(
        context, destination, source, replace(dumped, table=table, whole=whole_table(table)), options
    )
    if work.replacement:  # The live table keeps its own triggers.
        inert = new_edit()
    return replace(work, build=with_inert_rows(work.build, inert), inert=inert)


def _prepare(
    context: EngineContext,
    destination: Destination,
    source: RestoreSource,
    dumped: DumpedTable,
    options: RestoreOptions,
) -> _TableWork:
    """Describe the work of restoring the table, with the large objects that its rows refer to."""
    work = _prepare_rows(context, destination, source, dumped, options)
    login = destination.login
    build = work.build
    database = options.databases[0]
    objects = plan_large_objects(
        context, login, source, database, build.table, table_owner=build.owner, keep_owners=not options.owner
    )
    return replace(
        work,
        build=replace(build, large_objects=objects),
        steps=[*work.steps, *objects.steps()],
        # They are written twice: into their staging schema, and from there.
        size=work.size + 2 * objects.size,
        lacks=(*work.lacks, *objects.lacks),
    )


def _prepare_rows(
    context: EngineContext,
    destination: Destination,
    source: RestoreSource,
    dumped: DumpedTable,
    options: RestoreOptions,
) -> _TableWork:
    """Decide whether the restore replaces a live table's rows or adds a table, and describe that work."""
    database = options.databases[0]
    login = destination.login
    table = dumped.table
    unlogged = catalog_of(source.manifest)["databases"][database].get("unlogged", ())
    members = sorted(table.decoded(b".".join(member)) for member in table.members)
    replacement = plan_replacement(context, login, table.qualified, options)
    if replacement:
        check_logged(members, unlogged)
        existing = replacement.table
        counter_notes = TableForecast(context, login, database).replacement_notes(source, existing.name)
        build = replacement.build(context, table)
        replacement = replace(replacement, doubts=doubts_of_restore(context, login, existing, source))
        return _TableWork(
            build=build,
            steps=[replacement.step("the loaded rows")],
            notes=[*replacement.notes(), *counter_notes],
            locks=TableLocks(
                context, login, database, existing.links, existing.oid, parents=existing.parents
            ),
            # The backup's rows are written twice: beside the table, and into it.
            size=2 * table.size + (replacement.rows.size if replacement.kept else 0),
            replacement=replacement,
        )
    build, notes = _prepare_addition(context, destination, source, dumped, options)
    changes = [
        f"name it {QualifiedName(table.schema, build.name)} in database {database}, owned by {build.owner}"
    ]
    changes += [f"add {link}" for link in build.links]
    return _TableWork(
        build=build,
        steps=[Step(change, Reversal.REVERSIBLE) for change in changes],
        notes=notes,
        lacks=tuple(
            unlogged_lacks(context, login, database, [name for name in members if name in unlogged], None)
        ),
        locks=TableLocks(context, login, database, build.links),
        size=table.size,
    )


def _prepare_addition(
    context: EngineContext,
    destination: Destination,
    source: RestoreSource,
    dumped: DumpedTable,
    options: RestoreOptions,
) -> tuple[TableBuild, list[str]]:
    """Return how a table that does not exist is built (a copy, or a dropped table), and the plan's notes."""
    database = options.databases[0]
    login = destination.login
    table = dumped.table
    live = _read_live(context, destination, dumped, options)
    notes = _check_live(destination, live, dumped, options)
    # The first of these roles gets the objects whose dumped owner is missing or cannot be given them.
    possible_owners = live["owners"]
    if options.owner and options.owner not in possible_owners:
        raise Refused(
            f"{login.user} cannot give {table} to {options.owner}, which may not create tables beside it",
            hint=f"GRANT CREATE ON SCHEMA {identifier(table.schema)} TO {identifier(options.owner)} first",
            code="restore.not_owner",
        )
    owners = {}
    for name, privileges in dumped.rights.items():
        owners[name] = privileges.owner if privileges.owner in possible_owners else possible_owners[0]
    if dumped.whole is None:
        notes.append("it gets the columns and rows, but no default, constraint, index, trigger or privilege")
        staging = f"{NEW_PREFIX}{context.run.job}"
        return _build_for_copy(table, staging, options.rename, owners[table.qualified]), notes
    whole, surviving_sequences = resolve_name_conflicts(context, login, database, dumped.whole)
    dropped = DroppedTable(
        whole=whole,
        existing=surviving_sequences,
        rights=dumped.rights,
        owners=owners,
        roles=live["roles"],
        sequences=dumped.sequences,
        maintain=bool(with_maintain(source_major(source.manifest), destination.server.major)),
    )
    build = dropped.build(context, login, force=options.force)
    notes += dropped.notes()
    notes += TableForecast(context, login, database).dropped_notes(source, whole, surviving_sequences)
    return build, notes


def _build_for_copy(table: TableDefinition, staging: str, name: str, owner: str) -> TableBuild:
    """Return how the columns and rows of `table` are loaded in the schema `staging` and become `name`."""
    staged = QualifiedName(staging, staging)
    moved = QualifiedName(table.schema, staging)
    move = (
        f"ALTER TABLE {staged.sql} SET SCHEMA {identifier(table.schema)};\n"
        f"ALTER TABLE {moved.sql} OWNER TO {identifier(owner)};\n"
        f"ALTER TABLE {moved.sql} RENAME TO {identifier(name)};\n"
    )
    script = partial(table.script, schema=staging, name=staging)
    return TableBuild(
        table=table,
        name=name,
        owner=owner,
        schemas=[staging],
        staged=staged,
        script=script,
        move=move,
        definitions=[table.decoded(column) for column in table.columns],
    )


def _read_live(
    context: EngineContext, destination: Destination, dumped: DumpedTable, options: RestoreOptions
) -> Mapping[str, Any]:
    """Query the live database for what a new table depends on: schemas, types, a free name, privileges.

    ``owners`` lists the roles that can be given the table. The first replaces a dumped owner that cannot.
    """
    name = QualifiedName(dumped.table.schema, options.rename or dumped.table.name)
    sql = _LIVE.format(
        schemas=", ".join(map(literal, dumped.schemas)),
        schema=literal(name.schema),
        name=literal(name.name),
        table=name.oid,
        types=", ".join(map(literal, dumped.table.types)),
        of_schema=_PUBLISHES_SCHEMA if destination.server.major >= _PUBLISHED_SCHEMAS_FROM else "",
    )
    facts: Mapping[str, Any] = query(context, destination.login, sql, database=options.databases[0])
    return facts


def _check_live(
    destination: Destination, live: Mapping[str, Any], dumped: DumpedTable, options: RestoreOptions
) -> list[str]:
    """Raise if the table cannot be added to the database that `live` describes.

    If --force overrides the refusal about publications, the plan's note about that is returned.
    """
    database = options.databases[0]
    table = dumped.table
    instead = "restore the database under another name: --as NAME without --table"
    lacks = [f"schema {schema}" for schema in dumped.schemas if schema not in live["schemas"]]
    lacks += [f"type {name}" for name in live["lacking"]]
    if lacks:
        raise Refused(
            f"table {table} needs {printable(', '.join(lacks))}, which database {database} no longer has",
            hint=f"create that first, or {instead}",
            code="restore.table_needs",
        )
    if live["taken"]:
        raise table_taken(f"{table.schema}.{options.rename}" if options.rename else str(table), options)
    if table.inherits and not options.rename:
        raise InvalidInput(
            f"table {table} inherits from another, so it cannot be restored whole by itself",
            hint="--as NAME restores its columns and rows",
            code="restore.table_not_whole",
        )
    if not live["allowed"]:
        raise Refused(
            f"{destination.login.user} may not create a schema in {database}, or a table beside {table}",
            hint="give the owner of the database with --db-user",
            code="restore.not_owner",
        )
    if not live["published"]:
        return []
    risk = (
        f"publication {', '.join(live['published'])} would include the new table, and its rows would stop a"
        " PostgreSQL subscriber"
    )
    if not options.force:
        raise Refused(
            risk,
            hint=f"--force if the subscribers accept unknown tables; or {instead}",
            code="restore.published",
        )
    return [f"FORCED past: {risk}"]
