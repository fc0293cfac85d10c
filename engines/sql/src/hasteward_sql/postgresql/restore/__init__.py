"""Loads a proven snapshot into new databases beside the live ones and swaps them by rename.

If the run dies before the swap commits, the live databases are unchanged and the next run drops what was
loaded under names of ours. After the commit, the restored databases are live and the replaced ones are kept.
"""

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
from hasteward_sql.parallel import with_oom_kill
from hasteward_sql.postgresql.collect.catalog import read_databases
from hasteward_sql.postgresql.collect.lock import require_free
from hasteward_sql.postgresql.collect.waits import with_what_it_waited_for
from hasteward_sql.postgresql.facts.errors import what_to_provide
from hasteward_sql.postgresql.facts.marks import new_mark
from hasteward_sql.postgresql.facts.quoting import setting_items
from hasteward_sql.postgresql.names import CRON, NAME_BYTES, NEW_PREFIX, OLD_PREFIX
from hasteward_sql.postgresql.restore import copies, counts, timescale, workers
from hasteward_sql.postgresql.restore.admission import check_admission, connection_notes
from hasteward_sql.postgresql.restore.blockers import blocker_notes
from hasteward_sql.postgresql.restore.cleanup import drop_leftovers, drop_replaced
from hasteward_sql.postgresql.restore.empty import to_fill
from hasteward_sql.postgresql.restore.exclusive import exclusive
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
from hasteward_sql.postgresql.restore.history import restores_of, with_free_job
from hasteward_sql.postgresql.restore.in_place import fill
from hasteward_sql.postgresql.restore.kept_writes import record_writes
from hasteward_sql.postgresql.restore.load import Loader, sessions_for
from hasteward_sql.postgresql.restore.owner import owned_only, within_rights
from hasteward_sql.postgresql.restore.plan import Live, Replacement, RestoreFacts, fill_plan, restore_plan
from hasteward_sql.postgresql.restore.selection import expected_counts, select_databases, select_roles
from hasteward_sql.postgresql.restore.server_settings import server_settings
from hasteward_sql.postgresql.restore.sql import swap_record
from hasteward_sql.postgresql.restore.survey import leftovers, survey
from hasteward_sql.postgresql.restore.swap import (
    SwapUnknown,
    session_database,
    standbys_caught_up,
    swap_all,
    swap_session,
    swapped,
)
from hasteward_sql.postgresql.restore.table import restore_table
from hasteward_sql.postgresql.restore.target import (
    CapacityCheck,
    Destination,
    Exchange,
    Incoming,
    Item,
    NotesFor,
    Survey,
    SwapContext,
    Target,
)
from hasteward_sql.postgresql.restore.unlogged import check_unlogged, unlogged_notes
from hasteward_sql.postgresql.restore.upgrade import for_newer_version
from hasteward_sql.postgresql.restore.vacancy import vacancy_notes, vacated


def restore(
    context: EngineContext,
    destination: Destination,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    notes_for: NotesFor,
    check_capacity: CapacityCheck,
) -> RestoreOutcome:
    """Check, show the plan, and restore the databases or the table."""
    # the server is queried first, while the manifest is still being fetched
    found = survey(context, destination.login, loading=not options.table)
    require_free(context, destination.login, found.holders)
    context = with_free_job(context, found)
    asked = (context, destination, found, source, options)
    if options.table:
        return restore_table(*asked, notes_for=notes_for, check_capacity=check_capacity)
    target = prepare(*asked, notes_for=notes_for, check_capacity=check_capacity)
    if not context.approve(replace(target.plan, after=restores_of(found).last)):
        return RestoreOutcome(planned_only=True)
    names = [item.name for item in target.items]
    with exclusive(context, destination, names) as held:
        held.require_as(found, names, target.new_roles)
        drop_leftovers(held, target.leftovers.names)
        held.begin(target.items)
        swap_context = held.swap_context([*names, *target.leftovers.names], more=target.swap_context.more)
        target = replace(target, swap_context=swap_context)
        if target.in_place:
            try:
                outcome = fill(held, target, source)
            except HastewardError as error:
                raise _explained(context, destination, error) from error.__cause__
        else:
            with vacated(held, target) as loadable:
                outcome = execute(held.context, loadable, source)
            idle = workers.start(held.context, destination.login, target.items)
            outcome = replace(outcome, switched_off=(*outcome.switched_off, *idle))
            if not target.keep_old:
                outcome = replace(outcome, kept=drop_replaced(held, target.items))
            record_writes(held, outcome.kept)
    caught_up = standbys_caught_up(context, destination.login)
    return replace(outcome, checks=(*outcome.checks, *filter(None, [caught_up])))


def prepare(
    context: EngineContext,
    destination: Destination,
    found: Survey,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    notes_for: NotesFor,
    check_capacity: CapacityCheck,
) -> Target:
    """Check the snapshot and the server, and build the plan. Changes nothing."""
    manifest = source.manifest
    wanted = check_source(manifest, select_databases(context, destination.login, manifest, found, options))
    if not destination.login.superuser:
        wanted = owned_only(found, options, wanted)
    check_version(manifest, destination.server, destination.texts.whole)
    check_name(options.rename)
    left, foreign = leftovers(found)
    items = tuple(
        _item(context, manifest, found, options, name, number=n) for n, name in enumerate(wanted, 1)
    )
    empty = to_fill(context, destination.login, found, items)
    if options.rename and items[0].live and not items[0].live.incomplete and not empty:
        raise name_taken(f"{destination.texts.whole} has a database {options.rename} already")
    names = [item.name for item in items]
    notes = [*notes_for(names), *copies.notes(items), *workers.notes(items), *found.replica_notes]
    notes += [note for item in items for note in counts.differences(manifest, item)]
    notes += [
        f"{item.name} was left incomplete by run {item.live.loaded_by}, and may have been written to since"
        for item in items
        if item.live and item.live.incomplete
    ]
    if free := [item.name for item in items if item.loaded_as == item.name]:
        notes.append(f"if the load fails, what has arrived of {', '.join(free)} is set aside and kept")
    snapshot_roles = select_roles(manifest.catalog, options)
    new_roles = tuple(name for name in snapshot_roles if name not in found.roles)
    check_commits(destination.texts, found)
    check_live(destination.texts, () if empty else items, found, found.roles | set(snapshot_roles))
    for item in items:
        unlogged = item.entry.get("unlogged", ())
        check_unlogged(context, destination.login, item.live, unlogged, force=options.force)
        notes += unlogged_notes(item.name, unlogged)
    notes += check_needs(destination, found, items, options)
    notes += check_capacity(items, found.wal_growth)
    grants, of_grants = _grants(manifest, found, new_roles)
    whole = not options.databases or set(manifest.catalog["databases"]) <= set(options.databases)
    whole &= not options.rename and not manifest.selected.databases
    more, of_server = server_settings(manifest.catalog, found, new_roles, whole=whole)
    notes += _notes(manifest, found, wanted, foreign, left.names)
    if options.from_cluster and new_roles and "unseen" not in manifest.catalog:
        notes.append(f"the missing roles get the passwords that they have in {options.from_cluster}")
    keys = [f"{kind}:{name}" for kind in ("role", "role-settings") for name in new_roles]
    session = session_database(context, found, {*names, *left.names})
    target = Target(
        swap_context=SwapContext(destination.surveyed(found), session, found.superuser, more),
        items=items,
        new_roles=new_roles,
        role_keys=tuple(key for key in keys if manifest.section(key) is not None),
        grants=tuple(grants),
        leftovers=left,
        tablespaces=tuple(space for space in found.tablespaces if space != "pg_global"),
        keep_old=options.keep_old,
        as_superuser=options.as_superuser,
        analyse=not found.autovacuum,
        source_major=source_major(manifest),
        sessions=sessions_for(items, found.sessions),
        plan=Plan("", ()),
        may_skip=options.may_skip,
    )
    if not destination.login.superuser:
        target, of_server = within_rights(context, target, source, found, force=options.force, empty=empty)
    if not empty and not destination.disposable:
        target, of_admission = _admitted(context, target, found, options)
        notes += of_admission
    target, upgrade_notes = for_newer_version(context, target, source, found)
    notes += upgrade_notes
    notes += [f"role {row['member']} becomes a member of {row['role']}" for row in target.grants]
    return replace(target, plan=_plan(target, source, found, [*notes, *of_grants, *of_server]))


def _admitted(
    context: EngineContext, target: Target, found: Survey, options: RestoreOptions
) -> tuple[Target, list[str]]:
    """Return `target` as the server lets it be loaded, and the notes about what stands in its way."""
    names = [item.name for item in target.items]
    needs_staging = any(item.name != item.dumped_as or item.uses(CRON) for item in target.items)
    destination = target.swap_context.destination
    vacating = check_admission(context, destination, found, options, names, needs_staging=needs_staging)
    notes = vacancy_notes(vacating) + connection_notes(destination, found, options)
    for item in target.items:
        if item.live:
            notes += blocker_notes(item.live.lock_holders)
    items = tuple(replace(item, vacates=item.name in vacating) for item in target.items)
    return replace(target, items=items), notes


def _plan(target: Target, source: RestoreSource, found: Survey, notes: Sequence[str]) -> Plan:
    facts = RestoreFacts(
        snapshot=source.snapshot_id,
        member=source.manifest.member,
        finished=source.manifest.dated,
        recovered="recovered" in source.manifest.catalog,
        place=target.swap_context.destination.texts.place,
        new_roles=target.new_roles,
        leftovers=target.leftovers.names,
        keep_old=target.keep_old,
        notes=(*notes, MAY_SKIP) if target.may_skip else tuple(notes),
        has_replicas=found.has_replicas,
        vacating=tuple(item.name for item in target.items if item.vacates),
    )
    if target.in_place:
        return fill_plan(target.items[0].name, facts)
    return restore_plan([_replacement(item) for item in target.items], facts)


def execute(context: EngineContext, target: Target, source: RestoreSource) -> RestoreOutcome:
    """Load, compare and swap, after the plan was approved."""
    superuser = target.swap_context.destination.login.superuser
    loader = Loader(context, target)
    context.reporter.emit(PhaseStarted("restore", "loading beside the live databases"))
    if target.as_superuser and superuser:
        text = "the dump is replayed as superuser: its functions can do anything"
        context.reporter.emit(Warned("restore.as_superuser", text))
    swap_context, run, live = target.swap_context, context.run, False
    try:
        loader.load(source)
        with swap_session(context, swap_context, [item.name for item in target.items]):
            swap_context.destination.check_unchanged(context)
            exchanges = _exchanges(context, target)
            noted = swap_record(exchanges, run.id, run.job, undo=False, keep=target.keep_old)
            swap_context = replace(swap_context, record=swap_context.record.with_swap(noted))
            try:
                swap_all(context, swap_context, exchanges, noted)
            except SwapUnknown:
                raise
            except BaseException:
                live = swapped(context, swap_context, exchanges)
                _resume_jobs(context, target, [item for item in target.items if item.live])
                raise
            live = True
    except SwapUnknown:
        raise
    except HastewardError as error:
        told = _explained(context, swap_context.destination, error)
        _revert(context, target, loader, live=live)
        raise told from (error.__cause__ if told is error else error)
    except BaseException:
        _revert(context, target, loader, live=live)
        raise
    context.reporter.emit(StepDone("restore", describe_swap(target.items)))
    _resume_jobs(context, target, target.items)
    return RestoreOutcome(
        tuple(item.name for item in target.items),
        tuple(item.old_name for item in target.items if item.live is not None),
        tuple(loader.checks),
        switched_off=tuple(loader.switched_off),
        skipped=tuple(loader.skipped),
    )


def _resume_jobs(context: EngineContext, target: Target, items: Sequence[Item]) -> None:
    """A swap ends their scheduler, also if it fails."""
    destination = target.swap_context.destination
    if not destination.disposable:
        timescale.resume(context, destination.login, [item.name for item in items if timescale.uses(item)])


def _explained(context: EngineContext, destination: Destination, error: HastewardError) -> HastewardError:
    """The failure of a load with what the server lacks, or with what it has waited for."""
    if (killed := with_oom_kill(error)) is not error:
        return killed
    hint = what_to_provide(error.message, destination.texts.setting)
    if hint and isinstance(error, RunFailed) and not error.hint:
        return RunFailed(error.message, hint=hint, code=error.code)
    return with_what_it_waited_for(context, destination.login, error, commits=True)


def _exchanges(context: EngineContext, target: Target) -> tuple[Exchange, ...]:
    known = read_databases(context, target.swap_context.destination.login)
    for item in target.items:
        loaded, mark = known.get(item.loaded_as), new_mark(context.run.id, item.name)
        if loaded is None or (item.loaded_as == item.name and loaded["comment"] != mark):
            raise RunFailed(
                f"database {item.loaded_as} was dropped or replaced meanwhile; nothing was swapped",
                code="restore.changed",
            )
    return tuple(
        Exchange(
            name=item.name,
            incoming=Incoming(
                item.loaded_as,
                known[item.loaded_as]["oid"],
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


def _revert(context: EngineContext, target: Target, loader: Loader, *, live: bool) -> None:
    """After a failure: remove what was loaded, unless the swap was committed."""
    if live:
        names = ", ".join(item.name for item in target.items)
        text = f"the restored databases {names} are live, but the steps after the swap were not finished"
        context.reporter.emit(Warned("restore.interrupted_after_swap", text))
        return
    loader.undo()


def describe_swap(items: Sequence[Item]) -> str:
    """The replaced and the new databases, for the report."""
    replaced = [item.name for item in items if item.live is not None]
    new = [item.name for item in items if item.live is None]
    done = [f"swapped in one transaction: {', '.join(replaced)}"] if replaced else []
    if new:
        done.append(f"created: {', '.join(new)}")
    return "; ".join(done)


def _grants(
    manifest: Manifest, found: Survey, new_roles: Sequence[str]
) -> tuple[list[Mapping[str, Any]], list[str]]:
    """Memberships to restore, and notes for the plan about the others."""
    absent = {role["name"] for role in manifest.catalog.get("roles", [])} - {*found.roles, *new_roles}
    missing = [
        {**row, "grantor": None} if row["grantor"] in absent else row
        for row in manifest.catalog.get("memberships", [])
        if (row["role"], row["member"]) not in found.memberships and not absent & {row["role"], row["member"]}
    ]
    grants, left = split_memberships(missing, new_roles)
    notes = [
        f"role {row['member']} was a member of {row['role']} and is not added: both roles exist, so the"
        " membership was revoked"
        for row in left
    ]
    return grants, notes


def split_memberships(
    missing: Sequence[Mapping[str, Any]], new_roles: Sequence[str]
) -> tuple[list[Mapping[str, Any]], list[Mapping[str, Any]]]:
    """Split memberships into those that involve a new role, which are granted, and the others."""
    grants = [row for row in missing if row["role"] in new_roles or row["member"] in new_roles]
    return grants, [row for row in missing if row not in grants]


def _item(
    context: EngineContext,
    manifest: Manifest,
    found: Survey,
    options: RestoreOptions,
    name: str,
    *,
    number: int,
) -> Item:
    section = manifest.section(f"database:{name}")
    assert section is not None  # noqa: S101  check_source made sure; for the type checker
    entry = manifest.catalog["databases"][name]
    settings = [
        {**one, "config": [each for each in one["config"] if found.knows(each)]} for one in entry["settings"]
    ]
    return Item(
        name=options.rename or name,
        new_name=f"{NEW_PREFIX}{context.run.job}_{number}",
        old_name=kept_name(context.run.job, number, options.rename or name),
        section=section,
        entry={**entry, "settings": settings, "counts": expected_counts(manifest, name)},
        live=found.databases.get(options.rename or name),
        search_path=_search_path(entry, manifest.catalog.get("roles", [])),
        copy=options.is_copy,
        # the same names prove nothing: a rehearsal on another machine has them too
        subscribes=options.original_is_gone,
    )


def _search_path(entry: Mapping[str, Any], roles: Sequence[Mapping[str, Any]]) -> tuple[str, ...]:
    """The search path that is set for the owner, else the owner's schema; the load appends the default."""
    owner = entry["owner"]
    told = [one["config"] for one in entry["settings"] if one["role"] == owner]
    told += [role["settings"] or [] for role in roles if role["name"] == owner]
    for setting in (setting for config in told for setting in config):
        name, _, value = setting.partition("=")
        if name == "search_path":
            return tuple(owner if space == "$user" else space for space in setting_items(value) if space)
    return (owner,)


def kept_name(job: str, number: int, name: str) -> str:
    """The name of a replaced database; with its number instead of its name if that would be truncated."""
    kept = f"{OLD_PREFIX}{job}_{name}"
    return kept if len(kept.encode()) <= NAME_BYTES else f"{OLD_PREFIX}{job}_{number}"


def _replacement(item: Item) -> Replacement:
    live = item.live
    if live is None:
        return Replacement(
            item.name, item.old_name, None, "" if item.dumped_as == item.name else item.dumped_as
        )
    words = Live(live.size, live.sessions, live.applications, live.activity)
    return Replacement(item.name, item.old_name, words)


def _notes(
    manifest: Manifest, found: Survey, wanted: Sequence[str], foreign: Sequence[str], dropped: Sequence[str]
) -> list[str]:
    catalog = manifest.catalog
    notes = []
    if manifest.type == "diverged":
        notes.append(f"the snapshot is the diverged copy of {manifest.member}, not of the primary")
    skipped = [name for name in catalog.get("databases", {}) if name not in wanted]
    if skipped:
        notes.append(f"in the snapshot, but not restored: {', '.join(skipped)} (name them to restore them)")
    known = {*catalog.get("databases", {}), "template0", *catalog.get("excluded", [])}
    others = [name for name in found.databases if name not in known and name not in dropped]
    if others:
        notes.append(f"not in the snapshot, left as they are: {', '.join(sorted(others))}")
    if foreign:
        notes.append(
            "named like databases of a restore, but not created by one, left as they are:"
            f" {', '.join(sorted(foreign))}"
        )
    if unseen := catalog.get("unseen"):
        notes.append(f"not in the snapshot, which no superuser has made: {'; '.join(unseen)}")
    notes += [
        f"foreign key {key} of {name}.{schema}.{table} refers to excluded rows, and is created NOT VALID"
        for name in wanted
        for schema, table, key in catalog["databases"][name].get("not_valid", ())
    ]
    left_out = [table for name in wanted for table in catalog["databases"][name].get("left_out", ())]
    if left_out:
        notes.append(f"not in the snapshot: the rows of {', '.join(left_out)}, which belong to extensions")
    notes += [
        f"database {name} had the setting {setting}, which this version does not have"
        for name in wanted
        for one in catalog["databases"][name]["settings"]
        for setting in one["config"]
        if not found.knows(setting)
    ]
    notes.append("roles that exist keep their passwords and attributes")
    return notes
