"""Undoes a restore: swaps the kept databases with the restored ones.

Everything it needs is stored in the server (see `facts.marks`).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hasteward import (
    EngineContext,
    GivenUp,
    Hint,
    PhaseStarted,
    Plan,
    PutBack,
    Refused,
    Restores,
    Reversal,
    Step,
    StepDone,
    Suggestion,
    counted,
    rounded_size,
)
from hasteward_sql.postgresql.collect.lock import require_free
from hasteward_sql.postgresql.facts.marks import KeptMark, Swap, read_mark
from hasteward_sql.postgresql.names import CRON_SETTING, OLD_PREFIX, kept_name
from hasteward_sql.postgresql.restore.gates import check_commits, check_swappable
from hasteward_sql.postgresql.restore.load.background_workers import check_cron_after_undo
from hasteward_sql.postgresql.restore.model import (
    DatabaseExchange,
    Destination,
    IncomingDatabase,
    Leftovers,
    LiveDatabase,
    NotesFor,
    ServerSurvey,
)
from hasteward_sql.postgresql.restore.plan import activity_notes, leftover_steps, replica_steps
from hasteward_sql.postgresql.restore.preflight.lost_access import check_undo
from hasteward_sql.postgresql.restore.scripts import timescale
from hasteward_sql.postgresql.restore.scripts.databases import swap_record
from hasteward_sql.postgresql.restore.server.blockers import blocker_notes
from hasteward_sql.postgresql.restore.server.cleanup import drop_leftovers
from hasteward_sql.postgresql.restore.server.history import restores_of, swaps_of, with_unique_job
from hasteward_sql.postgresql.restore.server.kept_writes import record_writes
from hasteward_sql.postgresql.restore.server.lock import lock_server
from hasteward_sql.postgresql.restore.server.survey import find_leftovers, survey_server
from hasteward_sql.postgresql.restore.server.swap import swap_all, swap_session, wait_for_standbys
from hasteward_sql.postgresql.restore.table.row_replacement import undo_replacement
from hasteward_sql.postgresql.restore.table.undo import added_tables, undo_table


def undo_restore(
    context: EngineContext, destination: Destination, run: str, *, notes_for: NotesFor
) -> PutBack:
    """Undo the restore of `run`; if `run` is "", the last restore, even if it was interrupted.

    Depending on what that run did, this drops its leftovers, reverts a table, or swaps databases back.
    `notes_for` is the calling engine's check of the databases to swap; it refuses or returns notes.
    """
    server = survey_server(context, destination.login)
    require_free(context, destination.login, server.holders)
    check_commits(destination.texts, server)
    context = with_unique_job(context, server)
    restores = restores_of(server)
    swaps = swaps_of(server)
    leftover, _ = find_leftovers(server)
    # An undo does not drop the replaced databases that --no-keep-old has failed to drop.
    half_loaded = replace(leftover, unwanted=())
    tables = added_tables(context, destination.login, server)
    own_restores = replace(restores.within(context.share), undoable=frozenset({*swaps, *tables}))
    history = _with_kept_loads(own_restores, server)
    # The undo of an earlier try also removes what a later try was loading.
    remaining_try = history.remaining_try(run)
    named = bool(run) and not remaining_try
    run = remaining_try or run

    interrupted = _interrupted_runs(server, half_loaded)
    if run:
        interrupted &= {run}
    else:
        earlier_runs = {entry.run for entry in own_restores.entries[:-1]}
        interrupted -= earlier_runs
    # A run that died before any swap has made nothing live, so only its leftovers have to go.
    if interrupted and interrupted.isdisjoint(swaps):
        return _undo_interrupted(context, destination, server, half_loaded, max(interrupted))

    if run and run not in swaps and run not in tables:
        restores.require_not_undone(run)
        raise Refused(
            f"run {run} has no pre-restore copy in {destination.texts.whole}: it replaced nothing,"
            " or the replaced databases were dropped (--no-keep-old, discard, or by hand)",
            hint=Hint(Suggestion("get backups"), "   (restore from a backup instead)"),
            code="undo.nothing_kept",
        )
    chosen_run = run or own_restores.to_undo()
    approve = context.approve
    context = replace(
        context, approve=lambda plan: approve(replace(plan, earlier=history.earlier(chosen_run)))
    )
    subject = restores.subjects.get(chosen_run)
    if chosen_run in tables:
        table = tables[chosen_run]
        context.share.require_undoable(chosen_run, [table.database], subject, named=named)
        notes_for(())  # The engine may refuse here.
        undo = undo_replacement if table.added.rows_of else undo_table
        return undo(context, destination, server, half_loaded, table)
    if chosen_run not in swaps:
        return PutBack()

    swap, kept_databases = swaps[chosen_run]
    exchanges = _reverse_exchanges(context, destination, server, swap, kept_databases)
    names = [exchange.name for exchange in exchanges]
    context.share.require_undoable(chosen_run, names, subject, named=named)
    notes = [*notes_for(names), *_check_renamable(destination, server, exchanges), *server.replica_notes]
    access = check_undo(context, destination, server, exchanges)
    plan = _plan(destination, chosen_run, exchanges, [*access.notes, *notes], half_loaded)
    steps = (*plan.steps, *replica_steps(has_replicas=server.has_replicas))
    if not context.approve(replace(plan, steps=steps, after=restores.last)):
        return PutBack(chosen_run, planned_only=True)

    context.reporter.emit(PhaseStarted("undo", f"reverting run {chosen_run}"))
    kept_names = _swap_back(
        context, destination, server, exchanges, kept_databases=kept_databases, to_drop=half_loaded.names
    )
    undone = tuple(_describe_undone(exchange) for exchange in exchanges)
    context.reporter.emit(StepDone("undo", f"in one transaction: {'; '.join(undone)}"))
    access.report(context, destination)
    wait_for_standbys(context, destination.login)
    return PutBack(chosen_run, undone, kept_names)


def _with_kept_loads(restores: Restores, server: ServerSurvey) -> Restores:
    """Count a try as undoable if the next try has kept its half-loaded database: it is, once that is back."""
    kept = (database for name, database in server.databases.items() if name.startswith(OLD_PREFIX))
    return replace(restores, undoable=restores.undoable | {database.loaded_by for database in kept})


def _swap_back(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    exchanges: Sequence[DatabaseExchange],
    *,
    kept_databases: Sequence[KeptMark],
    to_drop: Sequence[str],
) -> tuple[str, ...]:
    """Lock the server, drop the leftovers `to_drop`, and make the `kept_databases` live again.

    Returns the names under which the databases that were live until now are kept.
    """
    names = [exchange.name for exchange in exchanges]
    renamed = names + [kept.name for kept in kept_databases]
    with lock_server(context, destination, names) as locked:
        locked.require_as(server, renamed)
        drop_leftovers(locked, to_drop, phase="undo")
        swap_entry = swap_record(exchanges, context.run.id, context.run.job, undo=True, keep=True)
        swap_context = locked.swap_context(renamed, undo=True)
        swap_context = replace(swap_context, record=swap_context.record.with_swap(swap_entry))
        with swap_session(context, swap_context, renamed):
            destination.check_unchanged(context)
            swap_all(locked.context, swap_context, exchanges, swap_entry)
        record_writes(locked, swap_entry.kept)
    returned = [exchange.name for exchange in exchanges if exchange.incoming]
    if timescale.NAME in server.extensions:
        timescale.resume(context, locked.destination.login, returned)
    if CRON_SETTING in server.parameters.names and locked.destination.login.superuser:
        check_cron_after_undo(context, locked.destination.login, returned)
    return swap_entry.kept


def _check_renamable(
    destination: Destination, server: ServerSurvey, exchanges: Sequence[DatabaseExchange]
) -> list[str]:
    """Refuse a database that cannot be renamed. Return notes about the locks that are in the way."""
    notes = []
    for exchange in exchanges:
        returning = server.databases[exchange.incoming.name] if exchange.incoming else None
        for database in (exchange.outgoing, returning):
            if database is not None:
                # `copy` tolerates subscriptions that are disabled and have no slot.
                check_swappable(destination.texts, database, copy=True)
                notes += blocker_notes(database.lock_holders)
    return notes


def _interrupted_runs(server: ServerSurvey, leftover: Leftovers) -> set[str]:
    """Return the ids of the runs that died while loading, according to the marks on their leftovers.

    The temporary database for the swap's session (``..._0``) does not count: it may be left after a swap.
    """
    runs = {server.databases[name].loaded_by for name in leftover.databases if not name.endswith("_0")}
    runs |= {str(read_mark(server.role_comments[name]).get("run", "")) for name in leftover.roles}
    return runs | {table.run for _, table in leftover.tables}


def _undo_interrupted(
    context: EngineContext, destination: Destination, server: ServerSurvey, leftover: Leftovers, run: str
) -> PutBack:
    """Undo a restore that died before its swap, by dropping its leftovers. Nothing of it is live."""
    steps = tuple(
        Step(f"drop {name}, left by an unfinished run", Reversal.FORWARD_ONLY) for name in leftover.names
    )
    title = f"remove what an unfinished restore of {destination.texts.place} was loading"
    notes = ("the live databases stay as they are",)
    if not context.approve(Plan(title, steps, notes=notes, after=restores_of(server).last)):
        return PutBack(run, planned_only=True)
    with lock_server(context, destination) as locked:
        locked.require_as(server, ())
        dropped = drop_leftovers(locked, leftover.names, phase="undo")
    return PutBack(run or "(not known)", tuple(f"dropped {name}" for name in dropped))


def _describe_undone(exchange: DatabaseExchange) -> str:
    """Return the result's line about what the undo has done to one database."""
    if exchange.incoming is None:
        return f"database {exchange.name} is set aside: its name was free before the restore"
    return f"database {exchange.name} is as before the restore"


def _reverse_exchanges(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    swap: Swap,
    kept_databases: Sequence[KeptMark],
) -> list[DatabaseExchange]:
    """Return the renames that reverse `swap`: kept databases come back, and added databases are set aside.

    Raises Refused if a kept database was dropped, or if the restored database has been replaced again.
    """
    existing = {name for name, database in server.databases.items() if not database.invalid}
    gone = sorted(set(swap.kept) - existing)
    if gone:
        raise Refused(
            f"run {swap.run} cannot be undone completely: {', '.join(gone)}, which it had kept, was dropped",
            hint=f"{destination.texts.psql} -l   (the others can still be renamed by hand)",
            code="undo.dropped",
        )
    job = context.run.job
    exchanges = []
    for number, kept in enumerate(sorted(kept_databases, key=lambda kept: kept.database), 1):
        live = server.databases.get(kept.database)
        returning = server.databases[kept.name]
        # A run that had set the database aside first may have been killed during its load.
        is_its_load = live is not None and live.incomplete and live.loaded_by == swap.run
        if live is not None and live.oid != kept.successor and not is_its_load:
            raise _replaced_again(destination, kept)
        incoming = IncomingDatabase(
            kept.name, returning.oid, comment=returning.comment, limit=None, template=kept.template, kept=True
        )
        old_name = kept_name(job, number, kept.database)
        exchanges.append(DatabaseExchange(kept.database, incoming, live, old_name))
    # These databases replaced nothing. Each is set aside if it is still the one that the swap added.
    for number, (name, oid) in enumerate(sorted(swap.free.items()), len(exchanges) + 1):
        live = server.databases.get(name)
        if live is not None and live.oid == oid:
            exchanges.append(DatabaseExchange(name, None, live, kept_name(job, number, name)))
    return exchanges


def _replaced_again(destination: Destination, kept: KeptMark) -> Refused:
    """Return the refusal to undo a run whose restored database has been replaced again since."""
    return Refused(
        f"database {kept.database} was replaced again after run {kept.swap.run}",
        hint="undo that first (hasteward undo without a run undoes the last restore), or swap"
        f" by hand: {destination.texts.psql} -c 'ALTER DATABASE ... RENAME TO ...'",
        code="undo.replaced",
    )


def _plan(
    destination: Destination,
    run: str,
    exchanges: Sequence[DatabaseExchange],
    notes: Sequence[str],
    leftover: Leftovers,
) -> Plan:
    """Return the plan of an undo that swaps databases back."""
    steps = leftover_steps(leftover.names)
    gives_up = []
    activities = []
    for exchange in exchanges:
        steps.append(Step(_describe_step(exchange), Reversal.REVERSIBLE))
        if exchange.outgoing is not None:
            gives_up.append(_gives_up(exchange, exchange.outgoing))
            activities.append((exchange.name, exchange.outgoing.activity))
    return Plan(
        title=f"undo the restore of run {run} in {destination.texts.place.rstrip(',')}",
        steps=tuple(steps),
        gives_up=tuple(gives_up),
        notes=(*activity_notes(activities), "roles that the restore created stay", *notes),
    )


def _gives_up(exchange: DatabaseExchange, live: LiveDatabase) -> str:
    """Describe a live database that the undo sets aside, for the plan's list of data at stake."""
    open_now = f", {counted(live.sessions, 'session')}" if live.sessions else ""
    usage = f"{rounded_size(live.size)}{open_now}"
    return GivenUp(f"database {live.name}", usage, remark=f"as it is now; kept as {exchange.old_name}")


def _describe_step(exchange: DatabaseExchange) -> str:
    """Return the text of the plan's step that swaps one database back."""
    parts = [f"in one transaction: end the sessions of {exchange.name}"]
    if exchange.outgoing is not None:
        parts.append(f"rename it to {exchange.old_name}")
    if exchange.incoming is not None:
        parts.append(f"rename {exchange.incoming.name} back to {exchange.name}")
    return ", ".join(parts)
