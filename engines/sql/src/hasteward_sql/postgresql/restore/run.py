"""Runs a restore: has its plan approved, loads the databases, and swaps them in."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from hasteward import (
    MAY_SKIP,
    EngineContext,
    HastewardError,
    Manifest,
    PhaseStarted,
    Plan,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    RunFailed,
    StepDone,
    Warned,
)
from hasteward_sql.parallel import with_likely_cause
from hasteward_sql.postgresql.collect.catalog import read_databases
from hasteward_sql.postgresql.collect.lock import require_free
from hasteward_sql.postgresql.collect.lock_diagnosis import explain_timeout
from hasteward_sql.postgresql.facts.errors import what_to_provide
from hasteward_sql.postgresql.facts.marks import new_mark
from hasteward_sql.postgresql.facts.quoting import setting_items
from hasteward_sql.postgresql.names import CRON, NAME_BYTES, NEW_PREFIX, OLD_PREFIX, PASSWORDS
from hasteward_sql.postgresql.restore.gates import (
    check_commits,
    check_live,
    check_name,
    check_needs,
    check_source,
    check_version,
    name_taken,
    source_major,
)
from hasteward_sql.postgresql.restore.load import background_workers, counts
from hasteward_sql.postgresql.restore.load.early_rename import vacancy_notes, vacated
from hasteward_sql.postgresql.restore.load.snapshot import SnapshotLoader, sessions_for
from hasteward_sql.postgresql.restore.model import (
    CapacityCheck,
    DatabaseExchange,
    DatabaseRestore,
    Destination,
    IncomingDatabase,
    NotesFor,
    PreparedRestore,
    ServerSurvey,
    SwapContext,
)
from hasteward_sql.postgresql.restore.non_superuser.empty_database import database_to_fill
from hasteward_sql.postgresql.restore.non_superuser.fill import fill
from hasteward_sql.postgresql.restore.non_superuser.limits import limit_to_privileges, owned_only
from hasteward_sql.postgresql.restore.plan import (
    DatabaseUsage,
    Replacement,
    RestoreFacts,
    fill_plan,
    restore_plan,
)
from hasteward_sql.postgresql.restore.preflight import counter_forecast
from hasteward_sql.postgresql.restore.preflight.admission import check_admission, connection_notes
from hasteward_sql.postgresql.restore.preflight.builtin_databases import select_databases, skipped_data
from hasteward_sql.postgresql.restore.preflight.closed_copy import closed_copy
from hasteward_sql.postgresql.restore.preflight.inert_roles import with_inert_roles
from hasteward_sql.postgresql.restore.preflight.lost_access import AccessCheck, Incoming, check_restore
from hasteward_sql.postgresql.restore.preflight.missing_rows import missing_rows
from hasteward_sql.postgresql.restore.preflight.new_owner import check_owner, reowned, settings_to_keep
from hasteward_sql.postgresql.restore.preflight.own_server import with_move
from hasteward_sql.postgresql.restore.preflight.roles import plan_roles
from hasteward_sql.postgresql.restore.preflight.selection import expected_counts
from hasteward_sql.postgresql.restore.preflight.upgrade import for_newer_version
from hasteward_sql.postgresql.restore.scripts import copies, timescale
from hasteward_sql.postgresql.restore.scripts.databases import swap_record
from hasteward_sql.postgresql.restore.scripts.server_settings import server_setting_statements
from hasteward_sql.postgresql.restore.server.blockers import blocker_notes
from hasteward_sql.postgresql.restore.server.cleanup import drop_leftovers, drop_replaced
from hasteward_sql.postgresql.restore.server.history import restores_of, with_unique_job
from hasteward_sql.postgresql.restore.server.kept_writes import record_writes
from hasteward_sql.postgresql.restore.server.lock import lock_server
from hasteward_sql.postgresql.restore.server.survey import find_leftovers, survey_server
from hasteward_sql.postgresql.restore.server.swap import (
    SwapUnknown,
    session_database,
    swap_all,
    swap_session,
    wait_for_standbys,
    was_swapped,
)
from hasteward_sql.postgresql.restore.table.run import restore_table


def restore_snapshot(
    context: EngineContext,
    destination: Destination,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    notes_for: NotesFor,
    check_capacity: CapacityCheck,
) -> RestoreOutcome:
    """Run the checks, ask for approval of the plan, and restore the databases or the table.

    `notes_for` and `check_capacity` are the calling engine's checks of the databases to swap and of the free
    space. Each refuses or returns notes for the plan.
    """
    # The server is queried first, while the manifest is still being fetched.
    server = survey_server(context, destination.login, loading=not options.table)
    require_free(context, destination.login, server.holders)
    context = with_unique_job(context, server)
    if options.table:
        return restore_table(
            context, destination, server, source, options, notes_for=notes_for, check_capacity=check_capacity
        )
    owner_notes: list[str] = []
    if options.owner:
        owner = check_owner(context, destination, server, options.owner)
        wanted = _databases_to_restore(context, destination, server, source, options)
        kept = {} if options.rename else settings_to_keep(context, destination)
        source, owner_notes = reowned(source, wanted, owner, kept)
    target = prepare(
        context, destination, server, source, options, notes_for=notes_for, check_capacity=check_capacity
    )
    closed: tuple[str, ...] = ()
    original = server.databases.get(target.items[0].dumped_as)
    if options.rename and original and not (options.from_cluster or target.in_place):
        target, closed = closed_copy(context, source, target, original)
    access = _check_access(context, destination, source, target)
    if options.from_cluster:  # Nobody here has lost the grants of another cluster.
        access = replace(access, regained={})
    plan = replace(target.plan, notes=(*owner_notes, *target.plan.notes), after=restores_of(server).last)
    roles = target.role_plan
    plan = replace(plan, lacks=(*plan.lacks, *roles.verdict.lacks(roles.remedies)))
    if not context.approve(access.in_plan(plan, options, databases=len(target.items))):
        return RestoreOutcome(planned_only=True)

    names = [item.name for item in target.items]
    with lock_server(context, destination, names) as locked:
        locked.require_as(server, names, target.new_roles)
        drop_leftovers(locked, target.leftovers.names)
        locked.begin(target.items)
        swap_context = locked.swap_context([*names, *target.leftovers.names], more=target.swap_context.more)
        target = replace(target, swap_context=swap_context)
        # A login that cannot swap databases fills an empty live database instead.
        if target.in_place:
            try:
                outcome = fill(locked, target, source)
            except HastewardError as error:
                raise _explain_failure(context, destination, error) from error.__cause__
        else:
            # If pg_hba.conf rejects temporary names, `vacated` sets the live databases aside first.
            with vacated(locked, target) as loadable:
                outcome = execute(locked.context, loadable, source)
            not_running = background_workers.start(locked.context, destination.login, target.items)
            outcome = replace(outcome, switched_off=(*outcome.switched_off, *not_running))
            if not target.keep_old:
                outcome = replace(outcome, kept=drop_replaced(locked, target.items))
            record_writes(locked, outcome.kept)
        locked.end()

    access.report(context, destination)
    confined = roles.verdict.switched_off(roles.remedies)
    outcome = replace(outcome, switched_off=(*outcome.switched_off, *target.switched_off, *confined, *closed))
    replica_status = wait_for_standbys(context, destination.login)
    if replica_status:
        return replace(outcome, checks=(*outcome.checks, replica_status))
    return outcome


def _check_access(
    context: EngineContext, destination: Destination, source: RestoreSource, target: PreparedRestore
) -> AccessCheck:
    """Find who loses access by the restore. A database that is filled in place keeps its privileges."""
    swapped = () if target.in_place else target.items
    incoming = [Incoming(item.live, item.dumped_as, item.entry) for item in swapped if item.live]
    return check_restore(context, destination, source, incoming, grants=target.grants, foreign=target.foreign)


def prepare(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    notes_for: NotesFor,
    check_capacity: CapacityCheck,
) -> PreparedRestore:
    """Check the snapshot against the server, and return the restore with its plan. Changes nothing.

    `notes_for` and `check_capacity` are the calling engine's checks, which refuse or return notes.
    """
    manifest = source.manifest
    wanted = _databases_to_restore(context, destination, server, source, options)
    check_version(manifest, destination.server, destination.texts.whole)
    check_name(options.rename)
    leftover, lookalikes = find_leftovers(server)
    items = tuple(
        _build_item(context, manifest, server, options, name, number=number)
        for number, name in enumerate(wanted, 1)
    )
    items = with_move(context, destination, server, manifest, items)
    # None, unless the login cannot swap databases and has to fill an empty live database in place.
    empty = database_to_fill(context, destination.login, server, items)
    if options.rename and items[0].live and not items[0].live.incomplete and not empty:
        raise name_taken(f"{destination.texts.whole} has a database {options.rename} already")

    names = [item.name for item in items]
    notes = [*notes_for(names), *background_workers.notes(items), *server.replica_notes]
    notes += _load_notes(manifest, items)
    role_plan = plan_roles(context, destination, server, source, options, databases=wanted)
    new_roles = role_plan.new
    check_commits(destination.texts, server)
    items_to_swap = () if empty else items
    check_live(destination.texts, items_to_swap, server, server.roles | set(new_roles))
    lacks = list(skipped_data(context, destination.login, source, server, options, restored=wanted))
    for item in () if destination.disposable else items:
        lacks += missing_rows(context, destination.login, source, item)
    notes += check_needs(destination, server, items, options)
    notes += copies.notes(items, destination.login, force=options.force)
    notes += check_capacity(items, server.wal_growth)

    setting_statements, server_notes = server_setting_statements(
        manifest.catalog, server, role_plan, whole=_restores_whole_server(manifest, options)
    )
    notes += _scope_notes(manifest, server, wanted, lookalikes, leftover.names)
    notes += _omission_notes(manifest.catalog, server, wanted)
    has_passwords = PASSWORDS not in manifest.catalog.get("unseen", ())
    if options.from_cluster and new_roles and has_passwords and not options.owner:
        notes.append(f"the missing roles get the passwords that they have in {options.from_cluster}")
    session = session_database(context, server, {*names, *leftover.names})
    target = PreparedRestore(
        swap_context=SwapContext(destination.surveyed(server), session, server.superuser, setting_statements),
        items=items,
        new_roles=new_roles,
        role_keys=_role_section_keys(manifest, new_roles),
        grants=role_plan.grants,
        role_plan=role_plan,
        leftovers=leftover,
        tablespaces=tuple(space for space in server.tablespaces if space != "pg_global"),
        keep_old=options.keep_old,
        as_superuser=options.as_superuser,
        analyse=not server.autovacuum,
        source_major=source_major(manifest),
        sessions=sessions_for(items, server.sessions),
        plan=Plan("", ()),
        may_skip=options.may_skip,
    )

    if not destination.login.superuser:
        # This login cannot restore the server's settings, so the notes about them are replaced.
        target, server_notes = limit_to_privileges(
            context, target, source, server, force=options.force, empty=empty
        )
    if not empty and not destination.disposable:
        target, admission_notes = _check_logins(context, target, server, options)
        notes += admission_notes
    target, upgrade_notes = for_newer_version(context, target, source, server)
    notes += upgrade_notes
    if not destination.disposable:
        notes += counter_forecast.database_notes(source, items)
    notes += [f"role {row['member']} becomes a member of {row['role']}" for row in target.grants]
    plan = _build_plan(target, source, server, [*notes, *target.role_plan.notes, *server_notes])
    target = replace(target, plan=replace(plan, lacks=tuple(lacks)))
    return with_inert_roles(target, manifest.catalog) if options.is_copy else target


def _databases_to_restore(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    source: RestoreSource,
    options: RestoreOptions,
) -> list[str]:
    """Return the names of the snapshot's databases that the options and the login's privileges select."""
    selection = select_databases(context, destination.login, source, server, options)
    wanted = check_source(source.manifest, selection)
    if destination.login.superuser:
        return wanted
    return owned_only(server, options, wanted)


def _restores_whole_server(manifest: Manifest, options: RestoreOptions) -> bool:
    """Return whether all databases of the dumped server are restored under their own names and owners."""
    selects_all = not options.databases or set(manifest.catalog["databases"]) <= set(options.databases)
    return selects_all and not (options.rename or options.owner or manifest.selected.databases)


def _role_section_keys(manifest: Manifest, roles: Sequence[str]) -> tuple[str, ...]:
    """Return the keys of the snapshot's sections that create `roles` and their settings."""
    keys = [f"role:{name}" for name in roles]
    keys += [f"role-settings:{name}" for name in roles]
    return tuple(key for key in keys if manifest.section(key) is not None)


def _load_notes(manifest: Manifest, items: Sequence[DatabaseRestore]) -> list[str]:
    """Return the plan's warnings about loading the databases `items`.

    They name a database that changed during its backup, one that an earlier restore has left incomplete, and
    one that is loaded under its final name, which a failed load renames instead of dropping it.
    """
    notes: list[str] = []
    for item in items:
        notes += counts.differences(manifest, item)
    notes += [
        f"{item.name} was left incomplete by run {item.live.loaded_by}, and may have been written to since"
        for item in items
        if item.live and item.live.incomplete
    ]
    loaded_directly = [item.name for item in items if item.loaded_as == item.name]
    if loaded_directly:
        notes.append(
            f"if the load fails, the loaded part of {', '.join(loaded_directly)} is set aside and kept"
        )
    return notes


def _check_logins(
    context: EngineContext, target: PreparedRestore, server: ServerSurvey, options: RestoreOptions
) -> tuple[PreparedRestore, list[str]]:
    """Check that the sessions of the load can log in, and return the adjusted target with notes for the plan.

    If pg_hba.conf rejects the temporary name, a database is marked `vacates`: the live database is then set
    aside first, and the load uses its name. The notes also warn of a shortage of connections, and of locks
    that would block the swap.
    """
    names = [item.name for item in target.items]
    # These are always loaded under a temporary name. pg_cron would otherwise run its jobs too early.
    needs_staging = any(item.name != item.dumped_as or item.uses(CRON) for item in target.items)
    destination = target.swap_context.destination
    vacating = check_admission(context, destination, server, options, names, needs_staging=needs_staging)
    notes = vacancy_notes(vacating) + connection_notes(destination, server, options)
    for item in target.items:
        if item.live:
            notes += blocker_notes(item.live.lock_holders)
    items = tuple(replace(item, vacates=item.name in vacating) for item in target.items)
    return replace(target, items=items), notes


def _build_plan(
    target: PreparedRestore, source: RestoreSource, server: ServerSurvey, notes: Sequence[str]
) -> Plan:
    """Build the plan that the user approves: to fill an empty database, or to load and swap."""
    if target.may_skip:
        notes = [*notes, MAY_SKIP]
    facts = RestoreFacts(
        snapshot=source.snapshot_id,
        member=source.manifest.member,
        finished=source.manifest.dated,
        recovered="recovered" in source.manifest.catalog,
        place=target.swap_context.destination.texts.place,
        new_roles=target.new_roles,
        leftovers=target.leftovers.names,
        keep_old=target.keep_old,
        notes=tuple(notes),
        has_replicas=server.has_replicas,
        vacating=tuple(item.name for item in target.items if item.vacates),
    )
    if target.in_place:
        return fill_plan(target.items[0].name, facts)
    return restore_plan([_replacement(item) for item in target.items], facts)


def execute(context: EngineContext, target: PreparedRestore, source: RestoreSource) -> RestoreOutcome:
    """Load the databases of an approved plan, verify them, and swap them in.

    After a failure, what was loaded is removed. If it is unknown whether the swap was committed, nothing is
    removed, because the loaded databases may be live.
    """
    swap_context = target.swap_context
    loader = SnapshotLoader(context, target)
    context.reporter.emit(PhaseStarted("restore", "loading beside the live databases"))
    if target.as_superuser and swap_context.destination.login.superuser:
        text = "the dump is replayed as superuser: its functions can do anything"
        context.reporter.emit(Warned("restore.as_superuser", text))
    is_live = False
    try:
        loader.load(source)
        with swap_session(context, swap_context, [item.name for item in target.items]):
            swap_context.destination.check_unchanged(context)
            exchanges = _exchanges(context, target)
            swap_entry = swap_record(
                exchanges, context.run.id, context.run.job, undo=False, keep=target.keep_old
            )
            swap_context = replace(swap_context, record=swap_context.record.with_swap(swap_entry))
            try:
                swap_all(context, swap_context, exchanges, swap_entry)
            except SwapUnknown:
                raise
            except BaseException:
                is_live = was_swapped(context, swap_context, exchanges)
                _resume_timescale_jobs(context, target, [item for item in target.items if item.live])
                raise
            is_live = True
    except SwapUnknown:
        raise
    except HastewardError as error:
        explained = _explain_failure(context, swap_context.destination, error)
        _revert(context, target, loader, is_live=is_live)
        cause = error.__cause__ if explained is error else error
        raise explained from cause
    except BaseException:
        _revert(context, target, loader, is_live=is_live)
        raise
    context.reporter.emit(StepDone("restore", describe_swap(target.items)))
    _resume_timescale_jobs(context, target, target.items)
    return RestoreOutcome(
        tuple(item.name for item in target.items),
        kept=tuple(item.old_name for item in target.items if item.live is not None),
        checks=tuple(loader.checks),
        switched_off=tuple(loader.switched_off),
        skipped=tuple(loader.skipped),
        lacks=tuple(loader.lacks),
    )


def _resume_timescale_jobs(
    context: EngineContext, target: PreparedRestore, items: Sequence[DatabaseRestore]
) -> None:
    """Restart TimescaleDB's job scheduler in `items`, unless the server is a disposable scratch server.

    A swap terminates the scheduler along with all sessions, even a swap that fails.
    """
    destination = target.swap_context.destination
    if not destination.disposable:
        timescale.resume(context, destination.login, [item.name for item in items if timescale.uses(item)])


def _explain_failure(
    context: EngineContext, destination: Destination, error: HastewardError
) -> HastewardError:
    """Add the likely cause to a load's error: a shutdown, an OOM kill, something missing, or a lock."""
    stopped = with_likely_cause(error)
    if stopped is not error:
        return stopped
    hint = what_to_provide(error.message, destination.texts.setting)
    if hint and isinstance(error, RunFailed) and not error.hint:
        return RunFailed(error.message, hint=hint, code=error.code)
    return explain_timeout(context, destination.login, error, commits=True)


def _exchanges(context: EngineContext, target: PreparedRestore) -> tuple[DatabaseExchange, ...]:
    """Return the renames that make the loaded databases live.

    Raises RunFailed if a loaded database was dropped or replaced, so that no other database is swapped in.
    """
    databases = read_databases(context, target.swap_context.destination.login)
    for item in target.items:
        loaded = databases.get(item.loaded_as)
        mark = new_mark(context.run.id, item.name)
        # Under the application's name, only our mark in the comment shows that it is the database we loaded.
        if loaded is None or (item.loaded_as == item.name and loaded["comment"] != mark):
            raise RunFailed(
                f"database {item.loaded_as} was dropped or replaced meanwhile; nothing was swapped",
                code="restore.changed",
            )
    return tuple(
        DatabaseExchange(
            name=item.name,
            incoming=IncomingDatabase(
                item.loaded_as,
                databases[item.loaded_as]["oid"],
                comment=item.entry["comment"],
                limit=int(item.entry["connection_limit"]),
                template=bool(item.entry["is_template"]),
            ),
            outgoing=item.live,
            old_name=item.old_name,
            vacated=item.vacates,
        )
        for item in target.items
    )


def _revert(
    context: EngineContext, target: PreparedRestore, loader: SnapshotLoader, *, is_live: bool
) -> None:
    """Remove what a failed run has loaded. If the swap has made it live, only warn."""
    if is_live:
        names = ", ".join(item.name for item in target.items)
        text = f"the restored databases {names} are live, but the steps after the swap were not finished"
        context.reporter.emit(
            Warned("restore.interrupted_after_swap", f"{text}; check the databases, and `hasteward get kept`")
        )
        return
    loader.undo()


def describe_swap(items: Sequence[DatabaseRestore]) -> str:
    """Return the report's line that names the replaced and the newly created databases."""
    replaced = [item.name for item in items if item.live is not None]
    new = [item.name for item in items if item.live is None]
    parts = []
    if replaced:
        parts.append(f"swapped in one transaction: {', '.join(replaced)}")
    if new:
        parts.append(f"created: {', '.join(new)}")
    return "; ".join(parts)


def _build_item(
    context: EngineContext,
    manifest: Manifest,
    server: ServerSurvey,
    options: RestoreOptions,
    name: str,
    *,
    number: int,
) -> DatabaseRestore:
    """Describe how the snapshot's database `name` is restored. `number` makes its temporary name unique.

    Settings that the server's version does not have are left out.
    """
    section = manifest.section(f"database:{name}")
    assert section is not None  # noqa: S101  check_source made sure; for the type checker
    entry = manifest.catalog["databases"][name]
    settings = []
    for row in entry["settings"]:
        supported = [setting for setting in row["config"] if server.parameters.accepts(setting)]
        settings.append({**row, "config": supported})
    if options.is_copy:
        settings = copies.settings_without_passwords(settings)
    return DatabaseRestore(
        name=options.rename or name,
        new_name=f"{NEW_PREFIX}{context.run.job}_{number}",
        old_name=kept_name(context.run.job, number, options.rename or name),
        section=section,
        entry={**entry, "settings": settings, "counts": expected_counts(manifest, name)},
        live=server.databases.get(options.rename or name),
        search_path=_owner_search_path(entry.get("dumped", entry), manifest.catalog.get("roles", [])),
        copy=options.is_copy,
        # Equal names do not prove that the original is gone: a rehearsal on another machine has them too.
        subscribes=options.original_is_gone,
    )


def _owner_search_path(entry: Mapping[str, Any], roles: Sequence[Mapping[str, Any]]) -> tuple[str, ...]:
    """Return the schemas in the search path of a database's owner, from the database's manifest `entry`.

    The load uses them, followed by the default path, so that functions with unqualified names work. The
    owner's setting in this database wins over its general setting. Without either, the path is the schema
    that is named after the owner.
    """
    owner = entry["owner"]
    in_database = [row["config"] for row in entry["settings"] if row["role"] == owner]
    general = [role["settings"] or [] for role in roles if role["name"] == owner]
    for settings in in_database + general:
        for setting in settings:
            name, _, value = setting.partition("=")
            if name == "search_path":
                schemas = [schema for schema in setting_items(value) if schema]
                return tuple(owner if schema == "$user" else schema for schema in schemas)
    return (owner,)


def kept_name(job: str, number: int, name: str) -> str:
    """Return the name under which the replaced database `name` is kept. `job` is the run's start time.

    If PostgreSQL would truncate the result, the database's `number` within the run is used instead of `name`.
    """
    kept = f"{OLD_PREFIX}{job}_{name}"
    return kept if len(kept.encode()) <= NAME_BYTES else f"{OLD_PREFIX}{job}_{number}"


def _replacement(item: DatabaseRestore) -> Replacement:
    """Return what the plan shows about a restored database and the live database that it replaces."""
    live = item.live
    if live is None:
        renamed_from = "" if item.dumped_as == item.name else item.dumped_as
        return Replacement(item.name, item.old_name, live=None, dumped_as=renamed_from)
    usage = DatabaseUsage(live.size, live.sessions, live.applications, live.activity)
    return Replacement(item.name, item.old_name, usage)


def _scope_notes(
    manifest: Manifest,
    server: ServerSurvey,
    wanted: Sequence[str],
    lookalikes: Sequence[str],
    dropped: Sequence[str],
) -> list[str]:
    """Return the plan's notes about a diverged snapshot, and about databases that the restore leaves alone.

    `dropped` are the leftovers of earlier runs; `lookalikes` are only named like leftovers.
    """
    catalog = manifest.catalog
    notes = []
    if manifest.type == "diverged":
        notes.append(f"the snapshot is the diverged copy of {manifest.member}, not of the primary")
    skipped = [name for name in catalog.get("databases", {}) if name not in wanted]
    if skipped:
        notes.append(f"in the snapshot, but not restored: {', '.join(skipped)} (name them to restore them)")
    known = {*catalog.get("databases", {}), "template0", *catalog.get("excluded", [])}
    # Each restore keeps a copy of what it has replaced. These copies would bury the user's own databases.
    others = [
        name
        for name in server.databases
        if name not in known and name not in dropped and not name.startswith(OLD_PREFIX)
    ]
    if others:
        notes.append(f"not in the snapshot, left as they are: {', '.join(sorted(others))}")
    if lookalikes:
        notes.append(
            "named like databases of a restore, but not created by one, left as they are:"
            f" {', '.join(sorted(lookalikes))}"
        )
    return notes


def _omission_notes(catalog: Mapping[str, Any], server: ServerSurvey, wanted: Sequence[str]) -> list[str]:
    """Return the plan's notes about what a restore of the `wanted` databases does not bring back."""
    notes = []
    # What the backup's login could not read.
    if unseen := catalog.get("unseen"):
        notes.append(f"not in the snapshot, which was not made by a superuser: {'; '.join(unseen)}")
    for name in wanted:
        entry = catalog["databases"][name]
        notes += [
            f"foreign key {key} of {name}.{schema}.{table} refers to excluded rows, and is created NOT VALID"
            for schema, table, key in entry.get("not_valid", ())
        ]
        notes += [
            f"each partition of {name}.{schema}.{table} gets {key} by itself, and a later partition lacks it"
            for schema, table, key in (moved["key"] for moved in entry.get("on_partitions", ()))
        ]
    for name in wanted:
        for row in catalog["databases"][name]["settings"]:
            notes += [
                f"database {name} had the setting {setting}, which this version does not have"
                for setting in row["config"]
                if not server.parameters.accepts(setting)
            ]
    notes.append("roles that exist keep their passwords and attributes")
    return notes
