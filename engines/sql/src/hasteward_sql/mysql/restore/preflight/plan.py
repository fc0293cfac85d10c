"""Checks a restore against its server, and makes its plan. Nothing is changed here."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from hasteward import (
    ClusterRef,
    DataOperation,
    EngineContext,
    GivenUp,
    Lack,
    LackKind,
    Manifest,
    Plan,
    RestoreOptions,
    RestoreSource,
    Reversal,
    ServerLook,
    Step,
    counted,
    located,
    rounded_size,
    some_of,
)
from hasteward_sql.comparison.replaced_keys import NOT_CHECKED_YET, KeyDoubts
from hasteward_sql.lost_access import as_estimate
from hasteward_sql.mysql.collect.accounts import (
    old_host_notes,
)
from hasteward_sql.mysql.collect.catalog import NEW_PREFIX, RECORD, Schema, is_ours
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.history import Survey, may_record, read_survey
from hasteward_sql.mysql.collect.lock import require_idle
from hasteward_sql.mysql.collect.marks import kept_name
from hasteward_sql.mysql.collect.privilege_checks import check_schema_privileges
from hasteward_sql.mysql.collect.remote_servers import missing_servers
from hasteward_sql.mysql.collect.tablespaces import missing_tablespaces
from hasteward_sql.mysql.facts.manifest import (
    SchemaEntry,
    catalog_of,
    may_have_events,
)
from hasteward_sql.mysql.facts.privileges import TABLE_PRIVILEGES
from hasteward_sql.mysql.facts.program_rewrite import Rewrite, User
from hasteward_sql.mysql.restore.counters import forecast
from hasteward_sql.mysql.restore.load.empty_schema import self_contained, stands_alone
from hasteward_sql.mysql.restore.load.snapshot import RestoreItem
from hasteward_sql.mysql.restore.preflight.absent_from_import import check_import
from hasteward_sql.mysql.restore.preflight.accounts import AccountPlan, plan_accounts
from hasteward_sql.mysql.restore.preflight.copies import (
    check_new_name,
    copy_notes,
    leave_out_servers,
    made_inert,
    rewrite_of,
)
from hasteward_sql.mysql.restore.preflight.key_check import (
    doubts_of_parents,
    doubts_of_restore,
    notes_on_dropped_table,
)
from hasteward_sql.mysql.restore.preflight.lost_access import AccessCheck, check_restored_access
from hasteward_sql.mysql.restore.preflight.non_superuser import check_restore, check_swap, check_tablespaces
from hasteward_sql.mysql.restore.preflight.replacement_plan import plan_restore
from hasteward_sql.mysql.restore.preflight.replica_filters import ReplicaFilters, read_replica_filters
from hasteward_sql.mysql.restore.programs.events import EventStates, live_events
from hasteward_sql.mysql.restore.server.admission import look_before_writing
from hasteward_sql.mysql.restore.server.blockers import blocker_notes
from hasteward_sql.mysql.restore.server.checks import (
    check_functions,
    check_movable,
    check_prepared,
    check_server,
    check_space,
    check_writable,
    count_sessions,
    describe_live,
    entries_of,
    local_names,
)
from hasteward_sql.mysql.restore.server.cleanup import leftover_steps
from hasteward_sql.mysql.restore.server.parking import require_unparked
from hasteward_sql.mysql.restore.server.replication_group import check_replicated
from hasteward_sql.mysql.restore.swap.schemas import SwapNames
from hasteward_sql.mysql.restore.table import damaged_tables
from hasteward_sql.mysql.restore.table.dropped_table import read_attachments
from hasteward_sql.revived_accounts import revival_note


@dataclass(frozen=True, slots=True)
class RestoreTarget:
    """A restore that has passed all checks: its plan, and everything that is needed to carry it out."""

    items: tuple[RestoreItem, ...]
    accounts: AccountPlan
    plan: Plan
    survey: Survey
    #: the remote servers and the tablespaces to create
    servers: Sequence[str]
    tablespaces: Sequence[str]
    #: whether filters keep replicas from following
    filtered: bool
    #: the missing or empty schemas that can be set aside if the restore fails
    clearable: Sequence[SwapNames]
    #: of the one restored table and its parents, if there is one
    key_doubts: KeyDoubts
    #: the server as the plan has seen it
    look: ServerLook
    access: AccessCheck = field(default_factory=AccessCheck)


def prepare(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    grouped: bool = False,
) -> RestoreTarget:
    """Run all checks of a restore and build its plan, without changing anything.

    `grouped` means that the server is a member of a Galera group.
    """
    manifest = source.manifest
    entries = entries_of(manifest, options)
    check_server(server, manifest, options)
    look = look_before_writing(context, server, grouped=grouped)
    require_idle(context, server)
    survey = read_survey(context, server)
    notes = _admit(context, server, look, survey, options)
    notes += check_space(context, server, entries, options)
    if grouped:
        notes += check_replicated(entries, options)
    followers = read_replica_filters(context, server, server.peers)

    # Filtered replicas, which may not be visible from here, follow only what is loaded under its own name.
    in_place = followers.logged or not _can_load_beside(context, server, manifest, entries)
    items = _build_items(
        context,
        server,
        entries,
        survey.schemas,
        options,
        without_rows=manifest.catalog.get("without_rows", {}),
        in_place=in_place,
    )
    moved = _schemas_in_renames(items)
    loaded = [item.names.live for item in items if item.names.in_place]
    notes += followers.check(moved=moved, loaded=loaded, force=options.force)
    check_writable(item.live for item in items)
    replaced = _replaced_schemas(items)
    _check_replaceable(context, server, replaced)
    given_up = check_import(context, server, manifest, items, options)

    accounts = plan_accounts(context, server, source, survey, options, schemas=list(entries))
    items = tuple(replace(item, routine_grants=accounts.routine_grants.get(item.name, ())) for item in items)
    items, rewrite_notes = _with_rewrites(
        context, server, manifest, items, options=options, accounts=accounts
    )
    notes += rewrite_notes
    if _restores_dropped_table(items, options):
        item, table_notes = _with_belongings(context, server, source, items[0], options)
        items = (item,)
        notes += table_notes
    items = made_inert(cluster, server, source, items, schemas=survey.schemas, options=options)
    notes += check_restore(context, server, source, items, options)
    notes += forecast.restore_notes(context, server, survey.schemas, items, options)
    access = _check_access(context, server, source, items, accounts.to_create)
    notes = [*access.notes, *notes, *accounts.verdict.notes, *accounts.routine_notes, *accounts.warnings]
    if not options.only_adds:
        notes += _scope_notes(manifest, survey.schemas, list(entries), has_swaps=bool(replaced))
    notes += copy_notes(items, options, accounts.twins)
    notes += blocker_notes(context, server, _locked_schemas(items, options))
    clearable = [item.names for item in items if _can_set_aside(server, item.names, followers)]
    notes += _reversal_notes(server, clearable)

    needed_servers = _needed_remote_servers(manifest, entries, options)
    servers = leave_out_servers(items, missing_servers(context, server, needed_servers))
    tablespaces = missing_tablespaces(context, server, catalog_of(manifest).get("tablespaces", ()))
    check_tablespaces(server, tablespaces)
    first_steps = leftover_steps(survey, [item.names.live for item in items])
    first_steps += _creation_steps(accounts.to_create, servers, tablespaces)
    plan = _with_lacks(server, _plan(context, cluster, server, source, items=items, options=options), items)
    key_doubts = _key_doubts(context, server, source, items, options)
    plan = replace(
        plan,
        steps=(*first_steps, *plan.steps),
        gives_up=(*plan.gives_up, *given_up),
        notes=(*key_doubts.notes, *plan.notes, *notes),
        lacks=(*plan.lacks, *accounts.lacks),
        after=survey.restores.last,
    )
    return RestoreTarget(
        items=items,
        accounts=accounts,
        plan=plan,
        survey=survey,
        servers=servers,
        tablespaces=tablespaces,
        filtered=bool(followers.blocking(moved)),
        clearable=clearable,
        access=access,
        look=look,
        key_doubts=key_doubts,
    )


def _with_lacks(server: Server, plan: Plan, items: Sequence[RestoreItem]) -> Plan:
    """Return `plan` with what is known not to come back."""
    lacks = list(plan.lacks)
    for item in items:
        lacks += item.belongings.lacks if item.belongings else ()
        # Up to 0.2.2, ignore-table-data in an option file applied to a backup.
        for table in item.entry.get("without_rows", ()):
            is_live = local_names(server, [table])[0] in item.live.tables and not item.table
            reason = "ignore-table-data in an option file has kept them out of the backup"
            lacks.append(Lack(LackKind.ROWS, f"{item.name}.{table}", reason, empties=is_live))
    return replace(plan, lacks=tuple(lacks))


def _key_doubts(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    items: Sequence[RestoreItem],
    options: RestoreOptions,
) -> KeyDoubts:
    """Return the doubts about the keys of a table that is restored under its own name, and of its parents."""
    if not options.table or options.rename:
        return KeyDoubts()
    (item,) = items
    (name,) = local_names(server, [item.table])
    own = KeyDoubts()
    if item.replaces_rows:
        own = doubts_of_restore(context, server, item.live, name, source=source, dumped_schema=item.name)
    parents = doubts_of_parents(context, server, item.live, name, source=source, dumped_schema=item.name)
    return own.including([parents])


def _admit(
    context: EngineContext,
    server: Server,
    look: ServerLook,
    survey: Survey,
    options: RestoreOptions,
) -> list[str]:
    """Raise unless the state of the server admits this restore. Return notes for the plan."""
    schemas = survey.schemas
    names = local_names(server, options.databases)
    operation = DataOperation.RESTORE
    force = options.force
    if options.table:
        require_unparked(survey.marks)
        operation = DataOperation.ADD_TABLE
        if names[0] in schemas and _replaces_table(server, schemas[names[0]], options):
            operation = DataOperation.REPLACE_TABLE
            force = options.explicit_force
    notes = look.admit(operation, names, tell=context.reporter.emit, force=force)
    check_prepared(context, server)
    return notes


def _replaces_table(server: Server, live: Schema, options: RestoreOptions) -> bool:
    """Return whether the restore replaces the rows of a table that the `live` schema has."""
    return options.may_replace_table and local_names(server, [options.table])[0] in live.tables


def _schemas_in_renames(items: Sequence[RestoreItem]) -> list[str]:
    """Return all schemas between which the restore moves tables with RENAME TABLE."""
    schemas = []
    for item in items:
        if not item.names.in_place:
            schemas += [item.names.live, item.names.new, item.names.old]
    return schemas


def _replaced_schemas(items: Sequence[RestoreItem]) -> list[Schema]:
    """Return the live schemas that have content and are replaced as a whole."""
    return [item.live for item in items if not (item.names.fresh or item.table)]


def _check_access(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    items: Sequence[RestoreItem],
    new_accounts: Sequence[str],
) -> AccessCheck:
    """Find the accounts that lose access when `items` are restored and the `new_accounts` are created."""
    if server.scratch:
        return AccessCheck()
    replaced = {item.name: item.live for item in items if not (item.names.fresh or item.table)}
    return check_restored_access(context, server, source, replaced, new_accounts)


def _restores_dropped_table(items: Sequence[RestoreItem], options: RestoreOptions) -> bool:
    """Return whether the restore brings back one missing table under its own name."""
    return bool(options.table) and not (options.rename or items[0].replaces_rows)


def _with_belongings(
    context: EngineContext, server: Server, source: RestoreSource, item: RestoreItem, options: RestoreOptions
) -> tuple[RestoreItem, list[str]]:
    """Return the item of a dropped table with its triggers and grants, and notes for the plan."""
    table = (item.name, item.table)
    belongings = read_attachments(
        context,
        server,
        source,
        table,
        live=item.live,
        rewrite=item.rewrite,
        from_cluster=bool(options.from_cluster),
    )
    (local_name,) = local_names(server, [item.table])
    notes = [*belongings.notes, *notes_on_dropped_table(context, server, (item.names.live, local_name))]
    return replace(item, belongings=belongings), notes


def _with_rewrites(
    context: EngineContext,
    server: Server,
    manifest: Manifest,
    items: tuple[RestoreItem, ...],
    *,
    options: RestoreOptions,
    accounts: AccountPlan,
) -> tuple[tuple[RestoreItem, ...], list[str]]:
    """Return `items` with the changes that their programs and views need, and notes for the plan.

    A copy gets its own schema name, local definers and disabled events, so that it does not act as the
    original. In an ordinary restore, each event is enabled or disabled as the snapshot or the live event
    says. Otherwise, in a scratch server or for a single table, nothing is rewritten.
    """
    if options.is_copy:
        copies = [replace(item, rewrite=rewrite_of(server, manifest, item, accounts.twins)) for item in items]
        return tuple(copies), []
    if server.scratch or options.table:
        return items, []
    replaced = _replaced_schemas(items)
    events = live_events(context, server, replaced)
    items = tuple(_with_events(manifest, item, events, accounts.twins) for item in items)
    notes = list(events.notes(server, replaced))
    if context.via is not None:
        notes += old_host_notes(accounts.to_create, manifest.namespace, context.run.host)
    return items, notes


def _reversal_notes(server: Server, clearable: Sequence[SwapNames]) -> list[str]:
    """Return the plan's notes on what happens after a failure, and on whether the restore can be undone.

    `clearable` are the missing or empty schemas whose content a failed restore would move to a kept schema.
    """
    notes = []
    if clearable:
        schemas = some_of([names.live for names in clearable])
        notes.append(f"if the restore fails, all that is in {schemas} by then is set aside and kept")
    if not may_record(server):
        notes.append(
            f"{server.user} has no privileges on {RECORD}, so hasteward undo will not know of this restore"
        )
    return notes


def _needed_remote_servers(
    manifest: Manifest, entries: Mapping[str, SchemaEntry], options: RestoreOptions
) -> Sequence[str]:
    """Return the snapshot's remote servers (CREATE SERVER) that must exist after this restore.

    A remote server holds a password, so it is not created without need. The result is empty for a single
    table, and for a copy or recovery of named schemas whose tables all hold their own rows.
    """
    if options.table:
        return ()
    if _creates_only_needed(manifest, options) and all(self_contained(entry) for entry in entries.values()):
        return ()
    return catalog_of(manifest).get("servers", ())


def _creation_steps(
    accounts: Sequence[str], servers: Sequence[str], tablespaces: Sequence[str]
) -> list[Step]:
    """Return the plan's steps that create the missing accounts, remote servers and tablespaces."""
    missing = {"accounts": accounts, "remote servers": servers, "tablespaces": tablespaces}
    return [
        Step(f"create the {kind} that are missing: {', '.join(names)}", Reversal.REVERSIBLE)
        for kind, names in missing.items()
        if names
    ]


def preview(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    schemas: Sequence[str],
    grouped: bool = False,
) -> Plan:
    """Check and plan the last step of a point-in-time recovery: the restore of `schemas` into `server`.

    The recovery has yet to make the snapshot for that step, from the backup `source`. So this covers only the
    parts of `prepare` that do not depend on the snapshot's content. `grouped` is as there.
    """
    look = look_before_writing(context, server, grouped=grouped)
    require_idle(context, server)
    blank = SchemaEntry(charset="", collation="", bytes=0, tables={options.table: ""}, counts=None)
    survey = read_survey(context, server)
    notes = _admit(context, server, look, survey, options)
    entries = dict.fromkeys(schemas, blank)
    items = _build_items(context, server, entries, survey.schemas, options, without_rows={}, in_place=False)
    check_schema_privileges(server, TABLE_PRIVILEGES, [item.names.live for item in items])
    replaced = _replaced_schemas(items)
    _check_replaceable(context, server, replaced)
    plan = _plan(context, cluster, server, source, items=items, options=options)
    notes += [
        f"the restore will also {step.text}"
        for step in leftover_steps(survey, [item.names.live for item in items])
    ]
    if replaced:
        work_schemas = []
        for item in items:
            work_schemas += [item.names.new, item.names.old]
        notes += check_swap(context, server, replaced, ours=work_schemas, incoming=(), force=options.force)
    elif options.table:
        check_schema_privileges(server, TABLE_PRIVILEGES, [items[0].names.new])
    notes += blocker_notes(context, server, _locked_schemas(items, options))
    if _restores_dropped_table(items, options):
        notes.append("the table comes back with its foreign keys, triggers, sequences and grants")
    if any(item.replaces_rows for item in items):
        notes.append(NOT_CHECKED_YET)
    # The recovered snapshot will have the sequences of its backup, unless a migration has changed them.
    backed_up = catalog_of(source.manifest)["schemas"]
    expected_items = [replace(item, entry=backed_up.get(item.name, blank)) for item in items]
    notes += forecast.restore_notes(context, server, survey.schemas, expected_items, options)
    expected = AccountPlan()
    if not options.only_adds and server.sees_accounts:
        expected = plan_accounts(context, server, source, survey, options, schemas=schemas)
        notes.append(revival_note("accounts", expected.verdict))
    saved = [item for item in items if item.name in catalog_of(source.manifest)["schemas"]]
    access = _check_access(context, server, source, saved, expected.to_create)
    estimates = as_estimate([*access.lines, *expected.routine_notes], source.snapshot_id)
    notes = [*estimates, *access.limits, *notes]
    if not options.table:
        notes.append("remote servers and tablespaces that were dropped after this moment may come back")
    return replace(plan, notes=(*plan.notes, *notes), after=survey.restores.last)


def _creates_only_needed(manifest: Manifest, options: RestoreOptions) -> bool:
    """Return whether to create only the remote servers that the named schemas need.

    This applies to a copy and to a point-in-time recovery. A recovery goes into the same server, so any other
    remote server that is missing was dropped on purpose.
    """
    return bool(options.databases) and (options.is_copy or "recovered" in manifest.catalog)


def _locked_schemas(items: Sequence[RestoreItem], options: RestoreOptions) -> list[str]:
    """Return the schemas in which the restore may have to lock live tables."""
    return [] if options.rename else [item.names.live for item in items if not item.names.fresh]


def _check_replaceable(context: EngineContext, server: Server, replaced: Sequence[Schema]) -> None:
    """Raise Refused if an undo could not bring back these live schemas' functions or tables."""
    check_functions(context, server, replaced)
    check_movable(context, server, replaced)


def _with_events(
    manifest: Manifest, item: RestoreItem, live: EventStates, twins: Mapping[User, User]
) -> RestoreItem:
    """Return `item` with a rewrite that enables or disables each of its events, and replaces definers.

    If the snapshot does not record whether an event was enabled, it gets the status of the `live` event.
    `twins` maps definers from another cluster to the local accounts that take their place.
    """
    if not (twins or may_have_events(item.entry)):
        return item
    recorded = catalog_of(manifest).get("events", {}).get(item.name, {})
    enabled = {**live.enabled.get(item.names.live, {}), **recorded}
    return replace(item, rewrite=Rewrite(enabled=enabled, definers=twins))


def _can_set_aside(server: Server, names: SwapNames, followers: ReplicaFilters) -> bool:
    """Return whether a failed restore could move what it has loaded into the kept schema `names.old`.

    This applies only to a schema that was missing or empty (`fresh`), and not in a scratch server. It takes
    privileges on the kept schema, and no replication filter may affect the move.
    """
    hindered = server.privileges.lacks(TABLE_PRIVILEGES, names.old) or followers.blocking(
        [names.live, names.old]
    )
    return names.fresh and not (server.scratch or hindered)


def _can_load_beside(
    context: EngineContext, server: Server, manifest: Manifest, entries: Mapping[str, SchemaEntry]
) -> bool:
    """Return whether missing schemas can be loaded under temporary names and moved, with the same result."""
    if server.scratch or server.privileges.lacks(TABLE_PRIVILEGES, loading_name(server, context.run.job, 1)):
        return False
    return all(
        entry.get("movable") and stands_alone(manifest, name, entry) for name, entry in entries.items()
    )


def _build_items(
    context: EngineContext,
    server: Server,
    entries: Mapping[str, SchemaEntry],
    schemas: Mapping[str, Schema],
    options: RestoreOptions,
    *,
    without_rows: Mapping[str, Sequence[str]],
    in_place: bool,
) -> tuple[RestoreItem, ...]:
    """Return a `RestoreItem` for each schema to restore, with its live, temporary and kept names.

    `schemas` are the server's schemas. With `in_place`, a missing or empty schema is loaded under its own
    name. `without_rows` are the tables whose rows the snapshot lacks. Raise if the name for a copy is taken,
    if there is no space to replace a table's rows, or if a damaged table would be dropped without consent.
    """
    renames_schema = options.rename and not options.table
    live_names = local_names(server, [options.rename] if renames_schema else entries)
    job = context.run.job
    taken = set(schemas)
    items = []
    for number, (name, live_name) in enumerate(zip(entries, live_names, strict=True), start=1):
        live = schemas.get(live_name) or Schema(live_name, "", "")
        fresh = live.empty and not options.table
        new = live_name if fresh and in_place else loading_name(server, job, number)
        old = kept_name(
            job, options.rename or options.table or live_name, taken, lower_case=bool(server.lower_case)
        )
        taken.add(old)
        names = SwapNames(live_name, new, old, fresh=fresh)
        entry = entries[name]
        if entry.get("bare") and live.charset:  # The client would load such a dump into the schema as it is.
            entry = {**entry, "charset": live.charset, "collation": live.collation}
            entry = {**entry, "comment": live.comment, "encrypted": live.encrypted}
        item = RestoreItem(name, names, entry, live, table=options.table)
        if reasons := _find_damage(context, server, item, options):
            kept_in = kept_name(job, live_name, taken, lower_case=bool(server.lower_case))
            taken.add(kept_in)
            damaged = damaged_tables.plan_removal(context, server, live, reasons, options, kept_in=kept_in)
            # Core refuses to replace a table that the snapshot lacks, and names a better snapshot.
            lacking = local_names(server, without_rows.get(name, ()))
            damaged_tables.require_consent(server, [table for table in damaged if table.name not in lacking])
            item = replace(item, live=damaged_tables.without_tables(live, reasons), damaged=damaged)
            schemas = {**schemas, live_name: item.live}
        items.append(item)
    if _replaces_table(server, items[0].live, options):
        items = [_as_row_replacement(items[0])]
        _check_space_for_rows(context, server, items[0], options)
    if options.only_adds:
        check_new_name(server, schemas, items[0], options.rename or options.table)
    return tuple(items)


def _find_damage(
    context: EngineContext, server: Server, item: RestoreItem, options: RestoreOptions
) -> dict[str, str]:
    """Return the damaged live tables that are in the way of `item`, with the server's errors."""
    if options.may_replace_table:
        (name,) = local_names(server, [item.table])
        return damaged_tables.find_unreadable_rows(context, server, item.live, name)
    if options.only_adds or item.names.fresh:
        return {}
    # A swap leaves alone what the catalog could not open, unless a restored table needs the name.
    in_the_way = {*item.live.tables, *local_names(server, item.entry["tables"])}
    return damaged_tables.find_unopened(context, server, item.live, in_the_way)


def _as_row_replacement(item: RestoreItem) -> RestoreItem:
    """Return `item` changed to replace only the rows of its table.

    The live table stays in place, so the snapshot's sequences are not loaded.
    """
    tables = {item.table: item.entry["tables"][item.table]}
    return replace(item, entry={**item.entry, "tables": tables, "sequences": []}, replaces_rows=True)


def _check_space_for_rows(
    context: EngineContext, server: Server, item: RestoreItem, options: RestoreOptions
) -> None:
    """Raise Refused unless there is disk space to replace the rows of a live table.

    The restored rows are written twice: into a temporary schema, and from there into the table. The live rows
    are copied once, into the kept schema.
    """
    (name,) = local_names(server, [item.table])
    needed = 2 * item.entry["bytes"] + item.live.sizes[name]
    check_space(context, server, {item.name: {**item.entry, "bytes": needed}}, options)


def loading_name(server: Server, job: str, number: int) -> str:
    """Return the temporary name under which a run loads its schema `number` beside the live schemas."""
    return local_names(server, [f"{NEW_PREFIX}{job}_{number}"])[0]


def _scope_notes(
    manifest: Manifest,
    existing: Mapping[str, Schema],
    restored: list[str],
    *,
    has_swaps: bool,
) -> list[str]:
    """Return the plan's notes on the accounts and schemas that are left alone, and on the swap's downtime."""
    notes = ["accounts that exist keep their passwords and grants"]
    skipped = [name for name in catalog_of(manifest)["schemas"] if name not in restored]
    if skipped:
        notes.append(f"in the snapshot, but not restored: {', '.join(skipped)}")
    # What the backup leaves out on purpose may belong to other tenants, who must not be named.
    selected = filter(manifest.selected.holds, existing)
    others = [name for name in selected if name not in catalog_of(manifest)["schemas"] and not is_ours(name)]
    if others:
        notes.append(f"not in the snapshot, left as they are: {', '.join(others)}")
    if has_swaps:
        notes.append("in the swap, views, routines and tables with triggers are missing for a moment")
    return notes


def _plan(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    source: RestoreSource,
    *,
    items: tuple[RestoreItem, ...],
    options: RestoreOptions,
) -> Plan:
    """Return the plan that loads `items` and makes them live, with the live data that it replaces."""
    title = f"restore snapshot {source.snapshot_id[:8]} of {source.manifest.dated} into {cluster}"
    if server.address:
        title += f" {located(server.where)}"
    session_counts: Counter[str] = Counter()
    if any(not item.names.fresh for item in items):
        session_counts = count_sessions(context, server)
    steps = [_load_step(item, options) for item in items]
    gives_up = []
    for item in items:
        names = item.names
        if item.replaces_rows:
            replacing = plan_restore(context, server, item, keep_old=options.keep_old)
            return replace(replacing, title=title, steps=(*steps, *replacing.steps))
        steps += [table.step for table in item.damaged]
        gives_up += [GivenUp(f"the damaged table {table}") for table in item.damaged]
        steps += _move_steps(item, options)
        if names.fresh or item.table:
            continue
        steps.append(Step(f"swap the tables of {names.live} in one RENAME", Reversal.REVERSIBLE))
        users = counted(session_counts[names.live], "session")
        fate = f"kept as {names.old}" if options.keep_old else "DROPPED after the swap"
        gives_up.append(GivenUp(f"schema {names.live}", f"{describe_live(item.live, users)}; {fate}"))
    if gives_up and not options.keep_old:
        steps.append(Step("drop the replaced schemas", Reversal.FORWARD_ONLY))
    return Plan(title, tuple(steps), tuple(gives_up))


def _load_step(item: RestoreItem, options: RestoreOptions) -> Step:
    """Return the plan's step that says what is loaded for `item`, how large it is, and where it goes."""
    size = rounded_size(int(item.entry.get("bytes") or 0))
    if not item.names.in_place:
        where = "beside the live schemas"
    elif options.rename:
        where = f"as {item.names.live}"
    else:
        where = "under its own name"
    what = f"table {item.table} of {item.name}" if item.table else item.name
    return Step(f"load {what} ({size}) {where}", Reversal.REVERSIBLE)


def _move_steps(item: RestoreItem, options: RestoreOptions) -> list[Step]:
    """Return the plan's steps that make a loaded table or schema live, if it replaces nothing."""
    names = item.names
    steps = []
    if item.belongings:
        move = f"move it into {names.live}, with its foreign keys, triggers and missing sequences"
        steps.append(Step(move, Reversal.REVERSIBLE))
        steps += [Step(grant, Reversal.FORWARD_ONLY) for grant in item.belongings.grants]
    elif item.table:
        steps.append(Step(f"move it into {names.live} as {options.rename}", Reversal.REVERSIBLE))
    if names.fresh and not names.in_place:
        steps.append(Step(f"make {item.name} live as {names.live}", Reversal.REVERSIBLE))
    return steps
