"""Loads a proven snapshot into new databases beside the live ones and swaps them by rename.

If the run dies before the swap commits, the live databases are unchanged and the next run drops what was
loaded. After the commit, the restored databases are live and the replaced ones are kept beside them.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any

from hasteward import (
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
from hasteward_sql.postgresql.collect.waits import with_what_it_waited_for
from hasteward_sql.postgresql.facts.errors import what_to_provide
from hasteward_sql.postgresql.facts.marks import Swap
from hasteward_sql.postgresql.facts.quoting import setting_items
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, NAME_BYTES, NEW_PREFIX, OLD_PREFIX
from hasteward_sql.postgresql.restore import copies, timescale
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
from hasteward_sql.postgresql.restore.load import Loader
from hasteward_sql.postgresql.restore.owner import OwnerLoader, owned_only, within_rights
from hasteward_sql.postgresql.restore.plan import Live, Replacement, RestoreFacts, restore_plan
from hasteward_sql.postgresql.restore.selection import expected_counts, select_databases
from hasteward_sql.postgresql.restore.server_settings import server_settings
from hasteward_sql.postgresql.restore.sql import drop_database, record, swap_record
from hasteward_sql.postgresql.restore.survey import leftovers, survey
from hasteward_sql.postgresql.restore.swap import (
    SwapUnknown,
    drop_kept,
    oids,
    standbys_caught_up,
    swap_all,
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
    asked = (context, destination, source, options)
    if options.table:
        return restore_table(*asked, notes_for=notes_for, check_capacity=check_capacity)
    target = prepare(*asked, notes_for=notes_for, check_capacity=check_capacity)
    if not context.approve(target.plan):
        return RestoreOutcome(planned_only=True)
    return execute(context, target, source)


def prepare(
    context: EngineContext,
    destination: Destination,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    notes_for: NotesFor,
    check_capacity: CapacityCheck,
) -> Target:
    """Check the snapshot and the server, and build the plan. Changes nothing.

    The server is queried first, while the manifest is still being fetched.
    """
    found = survey(context, destination.login, loading=True)
    manifest = source.manifest
    wanted = check_source(manifest, select_databases(context, destination.login, manifest, found, options))
    if not destination.login.superuser:
        wanted = owned_only(found, options, wanted)
    check_version(manifest, destination.server, destination.texts.whole)
    check_name(options.rename)
    left, foreign = leftovers(found, context.run.id)
    items = tuple(
        _item(context, manifest, found, options, name, number=n) for n, name in enumerate(wanted, 1)
    )
    items = tuple(replace(item, live=None) if item.name in left.databases else item for item in items)
    if options.rename and items[0].live:
        raise name_taken(f"{destination.texts.whole} has a database {options.rename} already")
    names = [item.name for item in items]
    notes = [*notes_for(names), *copies.notes(items)]
    snapshot_roles = [str(role["name"]) for role in manifest.catalog.get("roles", [])]
    new_roles = tuple(name for name in snapshot_roles if name not in found.roles)
    check_commits(destination.texts, found)
    check_live(destination.texts, items, found, found.roles | set(snapshot_roles))
    notes = [
        *notes,
        *check_needs(destination, found, items, options),
        *check_capacity(items, found.wal_growth),
    ]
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
        swap_context=SwapContext(destination, found.algorithm, session, found.superuser, more),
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
        additions=found.additions,
        sessions=found.sessions,
        plan=Plan("", ()),
    )
    if not destination.login.superuser:
        target, of_server = within_rights(context, target, source, found, force=options.force)
    notes += [f"role {row['member']} becomes a member of {row['role']}" for row in target.grants]
    return replace(target, plan=_plan(target, source, [*notes, *of_grants, *of_server]))


def _plan(target: Target, source: RestoreSource, notes: Sequence[str]) -> Plan:
    facts = RestoreFacts(
        snapshot=source.snapshot_id,
        member=source.manifest.member,
        finished=source.manifest.started,
        place=target.swap_context.destination.texts.place,
        new_roles=target.new_roles,
        leftovers=target.leftovers.names,
        keep_old=target.keep_old,
        notes=tuple(notes),
    )
    return restore_plan([_replacement(item) for item in target.items], facts)


def execute(context: EngineContext, target: Target, source: RestoreSource) -> RestoreOutcome:
    """Load, compare and swap, after the plan was approved."""
    superuser = target.swap_context.destination.login.superuser
    loader = Loader(context, target) if superuser else OwnerLoader(context, target)
    context.reporter.emit(PhaseStarted("restore", "loading beside the live databases"))
    if target.as_superuser and superuser:
        text = "the dump is replayed as superuser: its functions can do anything"
        context.reporter.emit(Warned("restore.as_superuser", text))
    exchanges: tuple[Exchange, ...] = ()
    try:
        loader.drop_leftovers()
        loader.load(source)
        create_session_database(target.swap_context, loader.script)
        target.swap_context.destination.check_unchanged(context)
        exchanges = _exchanges(context, target)
        run = context.run
        noted = swap_record(exchanges, run.id, run.job, undo=False, keep=target.keep_old)
        swap_all(context, _recording(target, noted), exchanges, noted)
    except SwapUnknown:
        raise
    except HastewardError as error:
        told = _explained(context, target.swap_context.destination, error)
        _revert(context, target, loader, exchanges)
        raise told from (error.__cause__ if told is error else error)
    except BaseException:
        _revert(context, target, loader, exchanges)
        raise
    return _finish(context, target, loader)


def _recording(target: Target, noted: Swap) -> SwapContext:
    """A copy that keeps no database has nowhere to put its mark, and is recorded among the additions."""
    swap_context = target.swap_context
    if noted.kept or not target.items[0].copy:
        return swap_context
    added = record(swap_context.destination.login, swap_context.superuser, target.additions.with_copy(noted))
    return replace(swap_context, more=(*swap_context.more, added))


def _explained(context: EngineContext, destination: Destination, error: HastewardError) -> HastewardError:
    """The failure of a load with what the server lacks, or with what it has waited for."""
    hint = what_to_provide(error.message, destination.texts.setting)
    if hint and isinstance(error, RunFailed) and not error.hint:
        return RunFailed(error.message, hint=hint, code=error.code)
    return with_what_it_waited_for(context, destination.login, error, commits=True)


def create_session_database(swap_context: SwapContext, script: Callable[[str, str], None]) -> None:
    """Create a database for the session that swaps, if needed: it cannot rename its own."""
    if swap_context.session_database.startswith(NEW_PREFIX):
        script(
            f'CREATE DATABASE "{swap_context.session_database}" TEMPLATE template0;\n',
            "creating a database for the swap",
        )


def drop_session_database(
    context: EngineContext, swap_context: SwapContext, script: Callable[[str, str], None]
) -> None:
    """Drop it again."""
    if swap_context.session_database.startswith(NEW_PREFIX):
        try:
            script(drop_database(swap_context.session_database), f"dropping {swap_context.session_database}")
        except HastewardError as error:
            context.reporter.emit(Warned("restore.left", error.message))


def _exchanges(context: EngineContext, target: Target) -> tuple[Exchange, ...]:
    known = oids(context, target.swap_context)
    return tuple(
        Exchange(
            name=item.name,
            incoming=Incoming(
                item.loaded_as,
                known[item.loaded_as],
                comment=item.entry["comment"],
                limit=int(item.entry["connection_limit"]),
                template=bool(item.entry["is_template"]),
            ),
            outgoing=item.live,
            old_name=item.old_name,
        )
        for item in target.items
    )


def _revert(context: EngineContext, target: Target, loader: Loader, exchanges: Sequence[Exchange]) -> None:
    """After a failure: remove everything that was loaded, unless the swap was committed."""
    if exchanges and swapped(context, target.swap_context, exchanges):
        names = ", ".join(item.name for item in target.items)
        text = f"the restored databases {names} are live, but the steps after the swap were not finished"
        context.reporter.emit(Warned("restore.interrupted_after_swap", text))
        return
    loader.undo()
    drop_session_database(context, target.swap_context, loader.script)


def _finish(context: EngineContext, target: Target, loader: Loader) -> RestoreOutcome:
    restored = tuple(item.name for item in target.items)
    context.reporter.emit(StepDone("restore", describe_swap(target.items)))
    drop_session_database(context, target.swap_context, loader.script)
    if not target.swap_context.destination.disposable:
        timescale.resume(
            context, target.swap_context, [one.name for one in target.items if timescale.uses(one)]
        )
    kept = [item.old_name for item in target.items if item.live is not None]
    if not target.keep_old:
        kept = drop_kept(context, target.swap_context, kept)
    caught_up = standbys_caught_up(context, target.swap_context)
    checks = (*loader.checks, *filter(None, [caught_up]))
    return RestoreOutcome(restored, tuple(kept), checks, switched_off=tuple(loader.switched_off))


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
    missing = [
        row
        for row in manifest.catalog.get("memberships", [])
        if (row["role"], row["member"]) not in found.memberships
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
        {**one, "config": [each for each in one["config"] if _is_known(each, found)]}
        for one in entry["settings"]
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
    )


def _is_known(setting: str, found: Survey) -> bool:
    """Whether this version has the parameter; names with a dot are custom parameters."""
    name = setting.partition("=")[0]
    return "." in name or not found.parameters or name in found.parameters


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


def session_database(context: EngineContext, found: Survey, renamed: Collection[str]) -> str:
    """The database for the session that swaps. A session cannot rename its own database."""
    rest = [name for name, one in found.databases.items() if one.connectable and name not in renamed]
    for name in (*BUILTIN_DATABASES, *rest):
        if name in rest:
            return name
    return f"{NEW_PREFIX}{context.run.job}_0"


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
        if not _is_known(setting, found)
    ]
    notes.append("roles that exist keep their passwords and attributes")
    return notes
