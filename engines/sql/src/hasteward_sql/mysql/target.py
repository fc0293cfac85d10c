"""Checks a restore against its server, and makes its plan. Nothing is changed here."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from hasteward import (
    ClusterRef,
    EngineContext,
    Manifest,
    Plan,
    RestoreOptions,
    RestoreSource,
    Reversal,
    Step,
    some_of,
)
from hasteward_sql.formatting import counted, human
from hasteward_sql.mysql.accounts import (
    compare,
    may_create,
    of_old_host,
    split,
    untouched,
)
from hasteward_sql.mysql.blockers import blocker_notes
from hasteward_sql.mysql.catalog import (
    NEW_PREFIX,
    RECORD,
    Schema,
    account_name,
    is_ours,
)
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.copies import check_new_name, copy_notes, rewrite_of, twins_of
from hasteward_sql.mysql.dropped import read_belongings
from hasteward_sql.mysql.dumper import check_ignored
from hasteward_sql.mysql.events import Events, live_events
from hasteward_sql.mysql.foreign import missing_servers
from hasteward_sql.mysql.fresh import self_contained, stands_alone
from hasteward_sql.mysql.gates import (
    check_functions,
    check_movable,
    check_role,
    check_server,
    check_space,
    check_writable,
    describe_live,
    entries_of,
    local_names,
    sessions,
)
from hasteward_sql.mysql.group import check_replicated
from hasteward_sql.mysql.leftovers import leftover_steps
from hasteward_sql.mysql.limits import check_restore, check_swap
from hasteward_sql.mysql.load import Item
from hasteward_sql.mysql.manifest import SchemaEntry, catalog_of, may_have_events
from hasteward_sql.mysql.needs import needed_accounts
from hasteward_sql.mysql.privileges import FOR_TABLES
from hasteward_sql.mysql.record import Survey, may_record, read_survey
from hasteward_sql.mysql.replacement_plan import plan_restore
from hasteward_sql.mysql.replicas import Followers, read_followers
from hasteward_sql.mysql.rewrite import Rewrite, User, definers_in
from hasteward_sql.mysql.rights import check_schemas
from hasteward_sql.mysql.server_lock import require_idle
from hasteward_sql.mysql.state import kept_name
from hasteward_sql.mysql.swap import Names
from hasteward_sql.mysql.tablespaces import missing_tablespaces
from hasteward_sql.mysql.write_access import check_takes_writes
from hasteward_sql.revived_accounts import revival_note


@dataclass(frozen=True, slots=True)
class Target:
    """What the restore needs, after all checks have passed."""

    items: tuple[Item, ...]
    accounts: tuple[str, ...]
    plan: Plan
    #: messages about existing accounts that lack rights
    lacks: tuple[str, ...]
    survey: Survey
    #: the remote servers and the tablespaces to create
    servers: Sequence[str]
    tablespaces: Sequence[str]
    #: whether filters keep replicas from following
    filtered: bool
    #: the missing or empty schemas that can be set aside if the restore fails
    clearable: Sequence[Names]


def prepare(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    grouped: bool = False,
) -> Target:
    """Run all checks and build the plan. Changes nothing."""
    manifest = source.manifest
    entries = entries_of(manifest, options)
    check_server(server, manifest, options)
    check_role(context, server, force=options.force, grouped=grouped)
    check_takes_writes(context, server)
    require_idle(context, server)
    notes = check_space(context, server, entries, options)
    notes += check_replicated(entries, options) if grouped else []
    survey, followers = read_survey(context, server), read_followers(context, server, server.peers)
    found = survey.schemas
    # filtered replicas, which may be out of sight, follow only what is loaded under its own name
    in_place = followers.logged or not _can_wait(context, server, manifest, entries)
    items = _items(context, server, entries, found, options, in_place=in_place)
    beside = [item.names for item in items if not item.names.in_place]
    moved = [name for names in beside for name in (names.live, names.new, names.old)]
    loaded = [item.names.live for item in items if item.names.in_place]
    notes += followers.check(moved=moved, loaded=loaded, force=options.force)
    check_writable(item.live for item in items)
    replaced = [item.live for item in items if not (item.names.fresh or item.table)]
    _check_replaceable(context, server, replaced)
    missing, lacks, twins = _accounts(context, server, source, survey, options)
    if options.is_copy:
        items = tuple(replace(one, rewrite=rewrite_of(server, manifest, one, twins)) for one in items)
    elif not (server.scratch or options.table):
        events = live_events(context, server, replaced)
        items = tuple(_with_events(manifest, item, events, twins) for item in items)
        notes += events.notes(server, replaced)
        notes += of_old_host(missing, manifest.namespace, context.run.host) if context.via is not None else []
    if options.table and not (options.rename or items[0].replaces_rows):
        own = read_belongings(
            context,
            server,
            source,
            (items[0].name, options.table),
            live=items[0].live,
            rewrite=items[0].rewrite,
        )
        items = (replace(items[0], belongings=own),)
        notes += own.notes
    notes += check_restore(context, server, source, items, options) + list(lacks)
    if options.is_copy and options.databases and not options.only_adds:
        notes.append(
            "of the other cluster's accounts, only definers and those with rights on these schemas come"
        )
    notes += [] if options.only_adds else _notes(manifest, found, list(entries), swaps=len(replaced))
    notes += copy_notes(manifest, items, options, twins)
    notes += blocker_notes(context, server, _locked_schemas(items, options))
    clearable = [item.names for item in items if _can_clear(server, item.names, followers)]
    if clearable:
        free = some_of([names.live for names in clearable])
        notes.append(f"if the restore fails, all that is in {free} by then is set aside and kept")
    if not may_record(server):
        notes.append(
            f"{server.user} has no rights on {RECORD}, so hasteward undo will not know of this restore"
        )
    # a remote server holds a password of the other cluster
    unneeded = options.table or (
        _takes_only_needs(manifest, options) and all(map(self_contained, entries.values()))
    )
    servers = missing_servers(context, server, () if unneeded else catalog_of(manifest).get("servers", ()))
    tablespaces = missing_tablespaces(context, server, catalog_of(manifest).get("tablespaces", ()))
    first = leftover_steps(survey, [item.names.live for item in items]) + [
        Step(f"create the {kind} that are missing: {', '.join(names)}", Reversal.REVERSIBLE)
        for kind, names in (("accounts", missing), ("remote servers", servers), ("tablespaces", tablespaces))
        if names
    ]
    plan = _plan(context, cluster, server, source, items=items, options=options)
    plan = replace(plan, steps=(*first, *plan.steps), notes=(*plan.notes, *notes), after=survey.restores.last)
    return Target(
        items, missing, plan, lacks, survey, servers, tablespaces, bool(followers.blocking(moved)), clearable
    )


def preview(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    schemas: Sequence[str],
) -> Plan:
    """The checks and the plan of `prepare` for a snapshot that is yet to be made from `source`, as far as
    they do not depend on its content.
    """
    check_role(context, server, force=options.force)
    check_takes_writes(context, server)
    require_idle(context, server)
    blank = SchemaEntry(charset="", collation="", bytes=0, tables={options.table: ""}, counts=None)
    survey = read_survey(context, server)
    items = _items(context, server, dict.fromkeys(schemas, blank), survey.schemas, options, in_place=False)
    check_schemas(server, FOR_TABLES, [item.names.live for item in items])
    replaced = [item.live for item in items if not (item.names.fresh or item.table)]
    _check_replaceable(context, server, replaced)
    plan = _plan(context, cluster, server, source, items=items, options=options)
    notes = [
        f"the restore will also {step.text}"
        for step in leftover_steps(survey, [item.names.live for item in items])
    ]
    if replaced:
        ours = [name for item in items for name in (item.names.new, item.names.old)]
        notes += check_swap(context, server, replaced, ours=ours, incoming=(), force=options.force)
    elif options.table:
        check_schemas(server, FOR_TABLES, [items[0].names.new])
    notes += blocker_notes(context, server, _locked_schemas(items, options))
    if options.table and not (options.rename or items[0].replaces_rows):
        notes.append("the table comes back with its foreign keys, triggers, sequences and grants")
    if not options.only_adds and server.sees_accounts:
        expected = _dropped_accounts(context, server, source.manifest, options.databases)
        notes.append(revival_note("accounts", options.databases, expected))
    if not options.table:
        notes.append("remote servers and tablespaces that were dropped after this moment may come back")
    return replace(plan, notes=(*plan.notes, *notes), after=survey.restores.last)


def _dropped_accounts(
    context: EngineContext, server: Server, manifest: Manifest, schemas: Sequence[str]
) -> list[str]:
    """The accounts of a backup that the server lacks; with `schemas`, only those with rights on these."""
    rights = catalog_of(manifest).get("rights", {})
    missing, _ = compare(context, server, rights, stale=[])
    needed = needed_accounts(rights, schemas, ()) if schemas else rights
    return [name for name in missing if name in needed]


def _takes_only_needs(manifest: Manifest, options: RestoreOptions) -> bool:
    """Whether to create only the accounts and remote servers that the named schemas need.

    A recovery goes into the same server, so any other that is missing was dropped on purpose.
    """
    return bool(options.databases) and (options.is_copy or "recovered" in manifest.catalog)


def _locked_schemas(items: Sequence[Item], options: RestoreOptions) -> list[str]:
    """Return the schemas in which the restore may have to lock live tables."""
    return [] if options.rename else [item.names.live for item in items if not item.names.fresh]


def _check_replaceable(context: EngineContext, server: Server, replaced: Sequence[Schema]) -> None:
    check_ignored(server, (schema for schema in replaced if schema.triggers))
    check_functions(context, server, replaced)
    check_movable(context, server, replaced)


def _with_events(manifest: Manifest, item: Item, live: Events, twins: Mapping[User, User]) -> Item:
    """An event of which the snapshot cannot tell whether it was enabled follows the live one."""
    if not (twins or may_have_events(item.entry)):
        return item
    recorded = catalog_of(manifest).get("events", {}).get(item.name, {})
    enabled = {**live.enabled.get(item.names.live, {}), **recorded}
    return replace(item, rewrite=Rewrite(enabled=enabled, definers=twins))


def _can_clear(server: Server, names: Names, followers: Followers) -> bool:
    hindered = server.privileges.lacks(FOR_TABLES, names.old) or followers.blocking([names.live, names.old])
    return names.fresh and not (server.scratch or hindered)


def _can_wait(
    context: EngineContext, server: Server, manifest: Manifest, entries: Mapping[str, SchemaEntry]
) -> bool:
    """Whether missing schemas can be loaded under names of ours, with the same result."""
    if server.scratch or server.privileges.lacks(FOR_TABLES, loading_name(server, context.run.job, 1)):
        return False
    return all(
        entry.get("movable") and stands_alone(manifest, name, entry) for name, entry in entries.items()
    )


def _items(
    context: EngineContext,
    server: Server,
    entries: Mapping[str, SchemaEntry],
    found: Mapping[str, Schema],
    options: RestoreOptions,
    *,
    in_place: bool,
) -> tuple[Item, ...]:
    here = local_names(server, [options.rename] if options.rename and not options.table else entries)
    job, items, taken = context.run.job, [], set(found)
    for number, ((name, entry), there) in enumerate(zip(entries.items(), here, strict=True), 1):
        live = found.get(there) or Schema(there, "", "")
        fresh = live.empty and not options.table
        new = there if fresh and in_place else loading_name(server, job, number)
        old = kept_name(
            job, options.rename or options.table or there, taken, lower_case=bool(server.lower_case)
        )
        taken.add(old)
        items.append(Item(name, Names(there, new, old, fresh=fresh), entry, live, table=options.table))
    if options.may_replace_table and local_names(server, [options.table])[0] in items[0].live.tables:
        items = [_only_rows(items[0])]
        _check_space_for_rows(context, server, items[0], options)
    if options.only_adds:
        check_new_name(server, found, items[0], options.rename or options.table)
    return tuple(items)


def _only_rows(item: Item) -> Item:
    """The live table stays, so the sequences of the snapshot are not loaded."""
    tables = {item.table: item.entry["tables"][item.table]}
    return replace(item, entry={**item.entry, "tables": tables, "sequences": []}, replaces_rows=True)


def _check_space_for_rows(
    context: EngineContext, server: Server, item: Item, options: RestoreOptions
) -> None:
    """The restored rows are written twice, and the live rows once more."""
    (name,) = local_names(server, [item.table])
    needed = 2 * item.entry["bytes"] + item.live.sizes[name]
    check_space(context, server, {item.name: {**item.entry, "bytes": needed}}, options)


def _accounts(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    survey: Survey,
    options: RestoreOptions,
) -> tuple[tuple[str, ...], tuple[str, ...], dict[User, User]]:
    """The accounts to create, messages about those that lack rights, and the `twins_of` another cluster's.

    A restore under a new name creates none: their grants are on the original. Nor does that of a table.
    """
    if options.only_adds and not options.from_cluster:
        return (), (), {}
    catalog = catalog_of(source.manifest)
    rights = catalog.get("rights") or {name: [] for name in catalog.get("accounts", [])}
    if not server.sees_accounts:
        unseen = f"{server.user} cannot see accounts, so none is created: {some_of(list(rights))}"
        return (), (unseen,) if rights and not options.only_adds else (), {}
    stale = [name for rows in survey.marks.values() for name in untouched(context, server, rows)]
    missing, lacks = compare(context, server, rights, stale=stale)
    twins = twins_of(context, server, missing, stale=stale) if options.from_cluster else {}
    if options.original_is_gone:  # only an account for many hosts can be locked out by another
        twins = {theirs: ours for theirs, ours in twins.items() if "%" in str(ours[1])}
    if options.only_adds:
        return (), (), twins
    missing = tuple(name for name in missing if split(name) not in twins)
    # the oldest manifests have no grants to tell by
    if missing and _takes_only_needs(source.manifest, options) and "rights" in catalog:
        needed = needed_accounts(rights, options.databases, _definers(source, options.databases))
        missing = tuple(name for name in missing if name in needed)
    if missing and not may_create(context, server):
        return (), (*lacks, f"{server.user} cannot create the missing accounts: {some_of(missing)}"), twins
    return missing, lacks, twins


def _definers(source: RestoreSource, schemas: Sequence[str]) -> set[str]:
    sections = source.read([f"{part}:{name}" for name in schemas for part in ("programs", "views")])
    return {
        account_name(*user) for _, chunks in sections for user in definers_in(b"".join(map(bytes, chunks)))
    }


def loading_name(server: Server, job: str, number: int) -> str:
    """The name of a schema while it is loaded beside the live ones."""
    return local_names(server, [f"{NEW_PREFIX}{job}_{number}"])[0]


def _notes(manifest: Manifest, found: Mapping[str, Schema], wanted: list[str], *, swaps: int) -> list[str]:
    notes = ["accounts that exist keep their passwords and grants"]
    skipped = [name for name in catalog_of(manifest)["schemas"] if name not in wanted]
    if skipped:
        notes.append(f"in the snapshot, but not restored: {', '.join(skipped)}")
    others = [name for name in found if name not in catalog_of(manifest)["schemas"] and not is_ours(name)]
    if others:
        notes.append(f"not in the snapshot, left as they are: {', '.join(others)}")
    if swaps:
        notes.append("in the swap, views, routines and tables with triggers are missing for a moment")
    return notes


def _plan(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    source: RestoreSource,
    *,
    items: tuple[Item, ...],
    options: RestoreOptions,
) -> Plan:
    title = f"restore snapshot {source.snapshot_id[:8]} of {source.manifest.dated} into {cluster}"
    title += f" in {server.where}" if server.address else ""
    steps, gives_up = [], []
    using = sessions(context, server) if any(not one.names.fresh for one in items) else Counter[str]()
    for item in items:
        names = item.names
        size = human(int(item.entry.get("bytes") or 0))
        where = "under its own name" if names.in_place else "beside the live schemas"
        where = f"as {names.live}" if options.rename and names.in_place else where
        what = f"table {item.table} of {item.name}" if item.table else item.name
        steps.append(Step(f"load {what} ({size}) {where}", Reversal.REVERSIBLE))
    for item in items:
        names = item.names
        if item.replaces_rows:
            replacing = plan_restore(context, server, item, keep_old=options.keep_old)
            return replace(replacing, title=title, steps=(*steps, *replacing.steps))
        if item.belongings:
            move = f"move it into {names.live}, with its foreign keys, triggers and missing sequences"
            steps.append(Step(move, Reversal.REVERSIBLE))
            steps += [Step(grant, Reversal.FORWARD_ONLY) for grant in item.belongings.grants]
        elif item.table:
            steps.append(Step(f"move it into {names.live} as {options.rename}", Reversal.REVERSIBLE))
        if names.fresh and not names.in_place:
            steps.append(Step(f"make {item.name} live as {names.live}", Reversal.REVERSIBLE))
        if names.fresh or item.table:
            continue
        steps.append(Step(f"swap the tables of {names.live} in one RENAME", Reversal.REVERSIBLE))
        users = counted(using[names.live], "session")
        kept = f"kept as {names.old}" if options.keep_old else "DROPPED after the swap"
        gives_up.append(f"schema {names.live} ({describe_live(item.live, users)}; {kept})")
    if gives_up and not options.keep_old:
        steps.append(Step("drop the replaced schemas", Reversal.FORWARD_ONLY))
    return Plan(title, tuple(steps), tuple(gives_up))
