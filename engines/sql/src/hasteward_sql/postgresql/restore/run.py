"""Runs a restore: has its plan approved, loads the databases, and swaps them in."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hasteward import (
    EngineContext,
    HastewardError,
    PhaseStarted,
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
from hasteward_sql.postgresql.restore.load import background_workers
from hasteward_sql.postgresql.restore.load.early_rename import vacated
from hasteward_sql.postgresql.restore.load.snapshot import SnapshotLoader
from hasteward_sql.postgresql.restore.model import (
    CapacityCheck,
    DatabaseExchange,
    DatabaseRestore,
    Destination,
    IncomingDatabase,
    NotesFor,
    PreparedRestore,
    ServerSurvey,
)
from hasteward_sql.postgresql.restore.non_superuser.fill import fill
from hasteward_sql.postgresql.restore.preflight.bare_databases import with_local_properties
from hasteward_sql.postgresql.restore.preflight.closed_copy import closed_copy
from hasteward_sql.postgresql.restore.preflight.lost_access import AccessCheck, Incoming, check_restore
from hasteward_sql.postgresql.restore.preflight.new_owner import (
    Reowned,
    check_owner,
    reowned,
    settings_to_keep,
)
from hasteward_sql.postgresql.restore.preparation import databases_to_restore, prepare
from hasteward_sql.postgresql.restore.scripts import timescale
from hasteward_sql.postgresql.restore.scripts.databases import swap_record
from hasteward_sql.postgresql.restore.server.cleanup import drop_leftovers, drop_replaced
from hasteward_sql.postgresql.restore.server.history import restores_of, with_unique_job
from hasteward_sql.postgresql.restore.server.kept_writes import record_writes
from hasteward_sql.postgresql.restore.server.lock import lock_server
from hasteward_sql.postgresql.restore.server.survey import survey_server
from hasteward_sql.postgresql.restore.server.swap import (
    SwapUnknown,
    swap_all,
    swap_session,
    wait_for_standbys,
    was_swapped,
)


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
        from hasteward_sql.postgresql.restore.table.run import restore_table

        return restore_table(
            context, destination, server, source, options, notes_for=notes_for, check_capacity=check_capacity
        )
    source = with_local_properties(context, destination.login, server, source)
    source, owner_notes = _for_new_owner(context, destination, server, source, options)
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


def _for_new_owner(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    source: RestoreSource,
    options: RestoreOptions,
) -> Reowned:
    """Return the snapshot as ``--owner`` changes it, if that is given."""
    if not options.owner:
        return Reowned(source, [])
    owner = check_owner(context, destination, server, options.owner)
    wanted = databases_to_restore(context, destination, server, source, options)
    kept = {} if options.rename else settings_to_keep(context, destination)
    return reowned(source, wanted, owner, kept)


def _check_access(
    context: EngineContext, destination: Destination, source: RestoreSource, target: PreparedRestore
) -> AccessCheck:
    """Find who loses access by the restore. A database that is filled in place keeps its privileges."""
    swapped = () if target.in_place else target.items
    incoming = [Incoming(item.live, item.dumped_as, item.entry) for item in swapped if item.live]
    return check_restore(context, destination, source, incoming, grants=target.grants, foreign=target.foreign)


def execute(context: EngineContext, target: PreparedRestore, source: RestoreSource) -> RestoreOutcome:
    """Load the databases of an approved plan, verify them, and swap them in.

    After a failure, what was loaded is removed. If it is unknown whether the swap was committed, nothing is
    removed, because the loaded databases may be live.
    """
    swap_context = target.swap_context
    loader = SnapshotLoader(context, target)
    context.reporter.emit(PhaseStarted("restore", "loading beside the live databases", of_live_data=True))
    if target.as_superuser and swap_context.destination.login.superuser:
        text = "the dump is replayed as superuser: its functions can do anything"
        context.reporter.emit(Warned("restore.as_superuser", text))
    is_live = False
    try:
        loader.load(source)
        context.reporter.emit(PhaseStarted("restore", "making the loaded data live", of_live_data=True))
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
