"""Loads the schemas of a snapshot beside the live ones, compares them, and swaps them in one by one.

A missing or empty schema is loaded under its own name (`fresh`) and becomes live after all others. The swap
is atomic per schema, not for all: a run that fails reports which schemas are live. After a crash, the next
restore first finishes or reverts the schema that was being swapped. For copies, see `copies` and `table`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    Manifest,
    PhaseStarted,
    Plan,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    Reversal,
    RunFailed,
    Step,
    StepDone,
    Warned,
    end_orphans,
    some_of,
)
from hasteward_sql.formatting import counted, human
from hasteward_sql.mysql.accounts import compare, drop_sql, grant, journal_name, may_create, pending, split
from hasteward_sql.mysql.activate import activate
from hasteward_sql.mysql.catalog import (
    NEW_PREFIX,
    OLD_PREFIX,
    Schema,
    is_ours,
    read_all_marks,
    read_schemas,
)
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.copies import NAME_CHARACTERS, check_new_name, copy_notes, rewrite_of, twins_of
from hasteward_sql.mysql.dumper import check_ignored
from hasteward_sql.mysql.fresh import make_live
from hasteward_sql.mysql.gates import (
    check_functions,
    check_movable,
    check_server,
    check_space,
    check_writable,
    describe_live,
    entries_of,
    local_names,
    sessions,
)
from hasteward_sql.mysql.group import Group, check_replicated
from hasteward_sql.mysql.limits import check_restore
from hasteward_sql.mysql.load import Item, Loading, load, remove_loaded
from hasteward_sql.mysql.quoting import identifier
from hasteward_sql.mysql.rewrite import User
from hasteward_sql.mysql.swap import Names, finish, finish_interrupted, swap
from hasteward_sql.mysql.table import add_table
from hasteward_sql.mysql.tablespaces import make_tablespaces


@dataclass(frozen=True, slots=True)
class Target:
    """What the restore needs, after all checks have passed."""

    items: tuple[Item, ...]
    accounts: tuple[str, ...]
    plan: Plan
    #: messages about existing accounts that lack rights
    lacks: tuple[str, ...] = ()


def restore(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    group: Group | None = None,
) -> RestoreOutcome:
    """Check, show the plan, load, compare and swap. With `group`, all members must agree before the swap."""
    target = prepare(context, cluster, server, source, options, grouped=group is not None)
    if not context.approve(target.plan):
        return RestoreOutcome(planned_only=True)
    end_orphans(context, server.place)
    checks = finish_interrupted(context, server)
    context.reporter.emit(PhaseStarted("restore", "loading beside the live schemas"))
    try:
        make_tablespaces(context, server, source.manifest.catalog.get("tablespaces", ()))
        loading = load(context, server, source, target.items, accounts=target.accounts)
        checks += loading.checks
        if group is not None:
            checks += group.agree(context, [item.names.new for item in target.items])
    except BaseException:
        _discard(context, server, target)
        raise
    if options.table:
        added = _add_table(context, server, target, options)
        return RestoreOutcome(restored=(added,), checks=tuple(checks))
    kept = _make_live(context, server, target, loading, options)
    found = _count(context, server, target)
    grant(context, server, source, loading.made)
    if target.accounts:
        server.run(context, f"DROP DATABASE {identifier(journal_name(context))}", what="ending the restore")
    for text in target.lacks:
        context.reporter.emit(Warned("restore.account", text))
    return RestoreOutcome(
        restored=tuple(item.names.live for item in target.items),
        kept=tuple(kept),
        checks=tuple(checks),
        # a server drops an event that has ended
        switched_off=tuple(
            text for (schema, name), text in loading.switched_off.items() if name in found[schema].events
        ),
    )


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
    wanted = list(entries)
    check_server(context, server, manifest, options, grouped=grouped)
    notes = check_space(context, server, entries, options)
    notes += check_replicated(entries, options) if grouped else []
    found = read_schemas(context, server)
    items = _items(context, server, entries, found, options)
    check_writable(item.live for item in items)
    replaced = [item.live for item in items if not (item.names.fresh or item.table)]
    notes += check_restore(context, server, source, items, options)
    check_ignored(server, (one for one in replaced if one.triggers))
    check_functions(context, server, replaced)
    check_movable(context, server, replaced)
    missing, lacks, twins = _accounts(context, server, manifest, found, options)
    if options.is_copy:
        items = tuple(replace(one, rewrite=rewrite_of(server, manifest, one, twins)) for one in items)
    notes += lacks
    notes += [] if options.rename else _notes(manifest, found, wanted, swaps=len(replaced))
    notes += copy_notes(manifest, items, options, twins)
    return Target(
        items,
        missing,
        _plan(
            context,
            cluster,
            server,
            source,
            items=items,
            missing=missing,
            options=options,
            notes=notes,
        ),
        lacks,
    )


def _items(
    context: EngineContext,
    server: Server,
    entries: Mapping[str, Mapping[str, Any]],
    found: Mapping[str, Schema],
    options: RestoreOptions,
) -> tuple[Item, ...]:
    here = local_names(server, [options.rename] if options.rename and not options.table else entries)
    job, items = context.run.job, []
    for number, ((name, entry), there) in enumerate(zip(entries.items(), here, strict=True), 1):
        live = found.get(there) or Schema(there, "", "")
        new = there if live.replaceable and not options.table else loading_name(server, job, number)
        old = kept_name(server, job, number, options.rename or there)
        items.append(Item(name, Names(there, new, old), entry, live, table=options.table))
    if options.rename:
        check_new_name(server, found, items[0], options.rename)
    return tuple(items)


def _accounts(
    context: EngineContext,
    server: Server,
    manifest: Manifest,
    found: Mapping[str, Schema],
    options: RestoreOptions,
) -> tuple[tuple[str, ...], tuple[str, ...], dict[User, User]]:
    """The accounts to create, messages about those that lack rights, and the `twins_of` another cluster's.

    A restore under a new name creates none: their grants are on the original.
    """
    if options.rename and not options.from_cluster:
        return (), (), {}
    rights = manifest.catalog.get("rights") or dict.fromkeys(manifest.catalog.get("accounts", []), ())
    if not server.sees_accounts:
        unseen = f"{server.user} cannot see accounts, so none is created: {some_of(list(rights))}"
        return (), (unseen,) if rights and not options.rename else (), {}
    marks = read_all_marks(context, server, found)
    stale = [name for rows in marks.values() for name in pending(rows)]
    missing, lacks = compare(context, server, rights, stale=stale)
    twins = twins_of(context, server, missing, stale=stale) if options.from_cluster else {}
    if options.rename:
        return (), (), twins
    missing = tuple(name for name in missing if split(name) not in twins)
    if missing and not may_create(context, server):
        return (), (*lacks, f"{server.user} cannot create the missing accounts: {some_of(missing)}"), twins
    return missing, lacks, twins


def loading_name(server: Server, job: str, number: int) -> str:
    """The name of a schema while it is loaded beside the live ones."""
    return local_names(server, [f"{NEW_PREFIX}{job}_{number}"])[0]


def kept_name(server: Server, job: str, number: int, name: str) -> str:
    """The name of a replaced schema; with its number instead of its name if that would be too long."""
    kept = f"{OLD_PREFIX}{job}_{name}"
    kept = kept if len(kept) <= NAME_CHARACTERS else f"{OLD_PREFIX}{job}_{number}"
    return kept.lower() if server.lower_case else kept


def _notes(manifest: Manifest, found: Mapping[str, Schema], wanted: list[str], *, swaps: int) -> list[str]:
    notes = ["accounts that exist keep their passwords and grants"]
    skipped = [name for name in manifest.catalog["schemas"] if name not in wanted]
    if skipped:
        notes.append(f"in the snapshot, but not restored: {', '.join(skipped)}")
    others = [name for name in found if name not in manifest.catalog["schemas"] and not is_ours(name)]
    if others:
        notes.append(f"not in the snapshot, left as they are: {', '.join(others)}")
    if swaps > 1:
        notes.append("the schemas are swapped one after the other, not all at once")
    if swaps:
        notes.append("while a schema is swapped, its triggers, views and routines are missing for a moment")
    return notes


def _plan(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    source: RestoreSource,
    *,
    items: tuple[Item, ...],
    missing: tuple[str, ...],
    options: RestoreOptions,
    notes: list[str],
) -> Plan:
    steps = [Step("finish or revert an interrupted restore", Reversal.REVERSIBLE)]
    if missing:
        steps.append(Step(f"create the accounts that are missing: {', '.join(missing)}", Reversal.REVERSIBLE))
    gives_up = []
    using = sessions(context, server) if any(not one.names.fresh for one in items) else Counter[str]()
    for item in items:
        names = item.names
        size = human(int(item.entry.get("bytes") or 0))
        where = "under its own name" if names.fresh else "beside the live schemas"
        where = f"as {names.live}" if options.rename and names.fresh else where
        what = f"table {item.table} of {item.name}" if item.table else item.name
        steps.append(Step(f"load {what} ({size}) {where}", Reversal.REVERSIBLE))
    for item in items:
        names = item.names
        if item.table:
            steps.append(Step(f"move it into {names.live} as {options.rename}", Reversal.REVERSIBLE))
        if names.fresh or item.table:
            continue
        steps.append(Step(f"swap the tables of {names.live} in one RENAME", Reversal.REVERSIBLE))
        users = counted(using[names.live], "session")
        kept = f"kept as {names.old}" if options.keep_old else "DROPPED after the swap"
        gives_up.append(f"schema {names.live} ({describe_live(item.live, users)}; {kept})")
    if not options.keep_old and not options.rename:
        steps.append(Step("drop the replaced schemas", Reversal.FORWARD_ONLY))
    title = f"restore snapshot {source.snapshot_id[:8]} of {source.manifest.started} into {cluster}"
    title += f" in {server.where}" if server.address else ""
    return Plan(title, tuple(steps), tuple(gives_up), tuple(notes))


def _discard(context: EngineContext, server: Server, target: Target) -> None:
    """Remove the schemas and accounts that this run has made."""
    try:
        remove_loaded(context, server, target.items)
        if target.accounts:
            journal = f"DROP DATABASE IF EXISTS {identifier(journal_name(context))}"
            server.run(context, *drop_sql(target.accounts), journal, what="removing the new accounts")
    except HastewardError as error:
        context.reporter.emit(Warned("restore.left", f"{error.message}; the next restore removes it"))


def _add_table(context: EngineContext, server: Server, target: Target, options: RestoreOptions) -> str:
    names = target.items[0].names
    loaded, name = (local_names(server, [one])[0] for one in (options.table, options.rename))
    try:
        add_table(context, server, names, loaded, name, recorded=options.keep_old)
    except HastewardError:
        _discard(context, server, target)
        raise
    context.reporter.emit(StepDone("restore", f"table {name} of {names.live} is live"))
    return f"{names.live}.{name}"


def _make_live(
    context: EngineContext, server: Server, target: Target, loading: Loading, options: RestoreOptions
) -> list[str]:
    """Swap one schema after the other, then make live those that replace nothing. Returns the names of the
    kept schemas.
    """
    live: list[str] = []
    replacing = [item for item in target.items if not item.names.fresh]
    fresh = [item for item in target.items if item.names.fresh]
    waiting = []
    try:
        for item in replacing:
            if not swap(context, server, item.names, last=len(target.items) == 1):
                waiting.append(item.names)
            live.append(item.names.live)
            context.reporter.emit(StepDone("restore", f"schema {item.names.live} is live"))
        texts, names = loading.definitions, [item.names.live for item in fresh]
        unmade = [name for name in names if not activate(context, server, name, texts[name], new=True)]
        finish(context, server, waiting, {name: texts[name]["views"] for name in unmade})
        record = fresh[0].names.old if options.rename and options.keep_old else ""
        make_live(context, server, names, record=record)
    except HastewardError as error:
        _discard_waiting(context, server, target, live)
        rest = [one.names.live for one in target.items if one.names.live not in live]
        back = f" (hasteward undo {context.run.id} reverts that)"
        done = f"restored and live: {', '.join(live)}{back}; " if live else ""
        again = "run it again with " + " ".join(f"--database {name}" for name in rest)
        raise RunFailed(
            f"{error.message}; {done}not restored: {', '.join(rest)}",
            hint="run the same command again" if options.rename else again,
            code="restore.partly" if live else "restore.failed",
        ) from error
    for item in fresh:
        context.reporter.emit(StepDone("restore", f"schema {item.names.live} is live"))
    # Dropped last: until all schemas are live, the kept ones show that a restore is in progress.
    kept = [item.names.old for item in replacing]
    return [old for old in kept if options.keep_old or not _drop_old(context, server, old)]


def _discard_waiting(context: EngineContext, server: Server, target: Target, live: list[str]) -> None:
    """Remove what is not live. New accounts stay if a live schema may need them, and so does their
    journal, by which the next run gives them their grants.

    A swap that could be neither finished nor reverted keeps both sides for the next run.
    """
    try:
        found = read_schemas(context, server)
    except HastewardError as error:
        context.reporter.emit(Warned("restore.left", f"{error.message}; the next restore removes it"))
        return
    half = [item.names.live for item in target.items if item.names.old in found]
    rest = tuple(item for item in target.items if item.names.live not in {*live, *half})
    if target.accounts and (live or half):
        text = f"the new accounts {', '.join(target.accounts)} have no grants until the restore is run again"
        context.reporter.emit(Warned("restore.account", text))
        target = replace(target, accounts=())
    _discard(context, server, replace(target, items=rest))


def _count(context: EngineContext, server: Server, target: Target) -> dict[str, Schema]:
    """Warn of objects that are missing. Returns the schemas as they are now."""
    found = read_schemas(context, server)
    for item in target.items:
        wanted, have = item.entry.get("counts"), found[item.names.live].counts
        if wanted is not None and have != dict(wanted):
            text = f"schema {item.names.live} has {have}, the snapshot has {dict(wanted)}"
            context.reporter.emit(Warned("restore.counts", text))
    return found


def _drop_old(context: EngineContext, server: Server, old: str) -> bool:
    context.check_lease()
    try:
        server.run(context, f"DROP DATABASE IF EXISTS {identifier(old)}", what=f"dropping {old}")
    except HastewardError as error:
        context.reporter.emit(Warned("restore.old_stayed", error.message))
        return False
    return True
