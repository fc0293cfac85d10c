"""Checks a snapshot against the server, and builds the restore with its plan. Changes nothing."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hasteward import (
    MAY_SKIP,
    EngineContext,
    Manifest,
    Plan,
    RestoreOptions,
    RestoreSource,
)
from hasteward_sql.partial_imports import consent_to_lose, replaces_by_import
from hasteward_sql.postgresql.facts.manifest import DatabaseEntry, RoleEntry, SettingsEntry, catalog_of
from hasteward_sql.postgresql.facts.quoting import setting_items
from hasteward_sql.postgresql.names import CRON, NEW_PREFIX, PASSWORDS, kept_name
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
from hasteward_sql.postgresql.restore.load import background_workers
from hasteward_sql.postgresql.restore.load.early_rename import vacancy_notes
from hasteward_sql.postgresql.restore.load.snapshot import sessions_for
from hasteward_sql.postgresql.restore.model import (
    CapacityCheck,
    DatabaseRestore,
    Destination,
    NotesFor,
    PreparedRestore,
    ServerSurvey,
    SwapContext,
)
from hasteward_sql.postgresql.restore.non_superuser.empty_database import database_to_fill
from hasteward_sql.postgresql.restore.non_superuser.limits import limit_to_privileges, owned_only
from hasteward_sql.postgresql.restore.plan import (
    DatabaseUsage,
    Replacement,
    RestoreFacts,
    fill_plan,
    restore_plan,
)
from hasteward_sql.postgresql.restore.preflight import counter_forecast
from hasteward_sql.postgresql.restore.preflight.absent_from_import import absent_from_import
from hasteward_sql.postgresql.restore.preflight.admission import check_admission, connection_notes
from hasteward_sql.postgresql.restore.preflight.builtin_databases import select_databases, skipped_data
from hasteward_sql.postgresql.restore.preflight.inert_roles import with_inert_roles
from hasteward_sql.postgresql.restore.preflight.missing_rows import missing_rows
from hasteward_sql.postgresql.restore.preflight.notes import load_notes, omission_notes, scope_notes
from hasteward_sql.postgresql.restore.preflight.own_server import with_move
from hasteward_sql.postgresql.restore.preflight.roles import plan_roles
from hasteward_sql.postgresql.restore.preflight.selection import expected_counts
from hasteward_sql.postgresql.restore.preflight.upgrade import for_newer_version
from hasteward_sql.postgresql.restore.scripts import copies
from hasteward_sql.postgresql.restore.scripts.server_settings import server_setting_statements
from hasteward_sql.postgresql.restore.server.blockers import blocker_notes
from hasteward_sql.postgresql.restore.server.survey import find_leftovers
from hasteward_sql.postgresql.restore.server.swap import (
    session_database,
)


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
    wanted = databases_to_restore(context, destination, server, source, options)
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
    notes += load_notes(manifest, items)
    role_plan = plan_roles(context, destination, server, source, options, databases=wanted)
    new_roles = role_plan.new
    check_commits(destination.texts, server)
    items_to_swap = () if empty else items
    check_live(destination.texts, items_to_swap, server, server.roles | set(new_roles))
    lacks = list(skipped_data(context, destination.login, source, server, options, restored=wanted))
    for item in () if destination.disposable else items:
        lacks += missing_rows(context, destination.login, source, item)
    absent = []
    for item in items if replaces_by_import(manifest, options) else ():
        absent += absent_from_import(context, destination.login, source, item)
    given_up = consent_to_lose(absent, options)
    notes += check_needs(destination, server, items, options)
    notes += copies.notes(items, destination.login, force=options.force)
    notes += check_capacity(items, server.wal_growth)

    setting_statements, server_notes = server_setting_statements(
        catalog_of(manifest), server, role_plan, whole=_restores_whole_server(manifest, options)
    )
    notes += scope_notes(manifest, server, wanted, lookalikes, leftover.names)
    notes += omission_notes(catalog_of(manifest), server, wanted)
    has_passwords = PASSWORDS not in catalog_of(manifest).get("unseen", ())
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
    target = replace(target, plan=replace(plan, gives_up=(*plan.gives_up, *given_up), lacks=tuple(lacks)))
    return with_inert_roles(target, catalog_of(manifest)) if options.is_copy else target


def databases_to_restore(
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
    selects_all = not options.databases or set(catalog_of(manifest)["databases"]) <= set(options.databases)
    return selects_all and not (options.rename or options.owner or manifest.selected.databases)


def _role_section_keys(manifest: Manifest, roles: Sequence[str]) -> tuple[str, ...]:
    """Return the keys of the snapshot's sections that create `roles` and their settings."""
    keys = [f"role:{name}" for name in roles]
    keys += [f"role-settings:{name}" for name in roles]
    return tuple(key for key in keys if manifest.section(key) is not None)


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
        recovered="recovered" in catalog_of(source.manifest),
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
    entry = catalog_of(manifest)["databases"][name]
    settings: list[SettingsEntry] = []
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
        search_path=_owner_search_path(entry.get("dumped", entry), catalog_of(manifest).get("roles", [])),
        copy=options.is_copy,
        # Equal names do not prove that the original is gone: a rehearsal on another machine has them too.
        subscribes=options.original_is_gone,
    )


def _owner_search_path(entry: DatabaseEntry, roles: Sequence[RoleEntry]) -> tuple[str, ...]:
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


def _replacement(item: DatabaseRestore) -> Replacement:
    """Return what the plan shows about a restored database and the live database that it replaces."""
    live = item.live
    if live is None:
        renamed_from = "" if item.dumped_as == item.name else item.dumped_as
        return Replacement(item.name, item.old_name, live=None, dumped_as=renamed_from)
    usage = DatabaseUsage(live.size, live.sessions, live.applications, live.activity)
    return Replacement(item.name, item.old_name, usage)
