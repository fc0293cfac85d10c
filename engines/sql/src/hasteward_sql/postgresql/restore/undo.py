"""Undoes a restore: swaps the kept databases with the restored ones.

Everything it needs is stored in the server (see `facts.marks`).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hasteward import (
    EngineContext,
    PhaseStarted,
    Plan,
    PutBack,
    Refused,
    Reversal,
    Step,
    StepDone,
)
from hasteward_sql.formatting import counted, human
from hasteward_sql.postgresql.collect.lock import require_free
from hasteward_sql.postgresql.facts.marks import Kept, Swap, read_mark
from hasteward_sql.postgresql.restore import (
    kept_name,
    timescale,
)
from hasteward_sql.postgresql.restore.blockers import blocker_notes
from hasteward_sql.postgresql.restore.cleanup import drop_leftovers
from hasteward_sql.postgresql.restore.exclusive import exclusive
from hasteward_sql.postgresql.restore.gates import check_bound, check_commits
from hasteward_sql.postgresql.restore.history import restores_of, swaps_of, with_free_job
from hasteward_sql.postgresql.restore.kept_writes import record_writes
from hasteward_sql.postgresql.restore.plan import activity_notes, leftover_steps, replica_steps
from hasteward_sql.postgresql.restore.sql import swap_record
from hasteward_sql.postgresql.restore.survey import leftovers, survey
from hasteward_sql.postgresql.restore.swap import standbys_caught_up, swap_all, swap_session
from hasteward_sql.postgresql.restore.table_replace import undo_replacement
from hasteward_sql.postgresql.restore.table_undo import added_tables, undo_table
from hasteward_sql.postgresql.restore.target import (
    Destination,
    Exchange,
    Incoming,
    Leftovers,
    LiveDatabase,
    NotesFor,
    Survey,
)


def undo_restore(
    context: EngineContext, destination: Destination, run: str, *, notes_for: NotesFor
) -> PutBack:
    """Undo the restore of `run`. Without `run`: the last one, also if it was interrupted."""
    found = survey(context, destination.login)
    require_free(context, destination.login, found.holders)
    check_commits(destination.texts, found)
    context, restores, swaps = with_free_job(context, found), restores_of(found), swaps_of(found)
    loading = replace(leftovers(found)[0], unwanted=())
    share = context.share
    own_restores = restores.within(share)
    earlier = {entry.run for entry in own_restores.entries[:-1]}
    interrupted = _runs(found, loading) & {run} if run else _runs(found, loading) - earlier
    if interrupted and not interrupted & swaps.keys():
        return _remove(context, destination, found, loading, max(interrupted))
    tables = added_tables(context, destination.login, found)
    if run and run not in swaps and run not in tables:
        raise Refused(
            f"run {run} has kept nothing in {destination.texts.whole} that could be restored: it replaced"
            " nothing,"
            " or the replaced databases were dropped (--no-keep-old, discard, or by hand)",
            hint="hasteward get backups   (restore from a backup instead)",
            code="undo.nothing_kept",
        )
    chosen_run = run or replace(own_restores, undoable=frozenset({*swaps, *tables})).to_undo()
    subject = restores.subjects.get(chosen_run)
    if chosen_run in tables:
        share.require_undoable(chosen_run, [tables[chosen_run].database], subject, named=bool(run))
        notes_for(())
        undo = undo_replacement if tables[chosen_run].added.rows_of else undo_table
        return undo(context, destination, found, loading, tables[chosen_run])
    if chosen_run not in swaps:
        return PutBack()
    swap, chosen = swaps[chosen_run]
    exchanges = _exchanges(context, destination, found, swap, chosen)
    names = [exchange.name for exchange in exchanges]
    share.require_undoable(chosen_run, names, subject, named=bool(run))
    notes = [*notes_for(names), *_check_renamable(destination, found, exchanges)]
    plan = _plan(destination, chosen_run, exchanges, [*notes, *found.replica_notes], loading)
    steps = (*plan.steps, *replica_steps(has_replicas=found.has_replicas))
    if not context.approve(replace(plan, steps=steps, after=restores.last)):
        return PutBack(chosen_run, planned_only=True)
    renamed = [*names, *(kept.name for kept in chosen)]
    context.reporter.emit(PhaseStarted("undo", plan.title))
    with exclusive(context, destination, names) as held:
        held.require_as(found, renamed)
        drop_leftovers(held, loading.names, phase="undo")
        noted = swap_record(exchanges, context.run.id, context.run.job, undo=True, keep=True)
        swap_context = held.swap_context(renamed, undo=True)
        swap_context = replace(swap_context, record=swap_context.record.with_swap(noted))
        with swap_session(context, swap_context, renamed):
            destination.check_unchanged(context)
            swap_all(held.context, swap_context, exchanges, noted)
        record_writes(held, noted.kept)
    if timescale.NAME in found.extensions:
        returned = [exchange.name for exchange in exchanges if exchange.incoming]
        timescale.resume(context, held.destination.login, returned)
    undone = tuple(_undone(exchange) for exchange in exchanges)
    context.reporter.emit(StepDone("undo", f"in one transaction: {'; '.join(undone)}"))
    standbys_caught_up(context, destination.login)
    return PutBack(chosen_run, undone, noted.kept)


def _check_renamable(destination: Destination, server: Survey, exchanges: Sequence[Exchange]) -> list[str]:
    """Refuse a database that cannot be renamed. Return notes about the locks that are in the way."""
    notes = []
    for exchange in exchanges:
        back = server.databases[exchange.incoming.name] if exchange.incoming else None
        for database in (exchange.outgoing, back):
            if database is not None:
                check_bound(destination.texts, database, copy=True)
                notes += blocker_notes(database.lock_holders)
    return notes


def _runs(found: Survey, left: Leftovers) -> set[str]:
    """The runs that died while loading. After its swap a run leaves at most the session database."""
    runs = {found.databases[name].loaded_by for name in left.databases if not name.endswith("_0")}
    runs |= {str(read_mark(found.role_comments[name]).get("run", "")) for name in left.roles}
    return runs | {table.run for _, table in left.tables}


def _remove(
    context: EngineContext, destination: Destination, found: Survey, left: Leftovers, run: str
) -> PutBack:
    """Undo a restore that died before its swap: nothing of it is live."""
    steps = tuple(
        Step(f"drop {name}, left by an unfinished run", Reversal.FORWARD_ONLY) for name in left.names
    )
    title = f"remove what an unfinished restore of {destination.texts.place} was loading"
    notes = ("the live databases stay as they are",)
    if not context.approve(Plan(title, steps, notes=notes, after=restores_of(found).last)):
        return PutBack(run, planned_only=True)
    with exclusive(context, destination) as held:
        held.require_as(found, ())
        dropped = drop_leftovers(held, left.names, phase="undo")
    return PutBack(run or "(not known)", tuple(f"dropped {name}" for name in dropped))


def _undone(exchange: Exchange) -> str:
    if exchange.incoming is None:
        return f"database {exchange.name} is set aside: its name was free before the restore"
    return f"database {exchange.name} is as before the restore"


def _exchanges(
    context: EngineContext, destination: Destination, found: Survey, swap: Swap, chosen: Sequence[Kept]
) -> list[Exchange]:
    """Every name of the swap. Refused if one of its databases was dropped or replaced since."""
    gone = sorted(
        set(swap.kept) - {name for name, database in found.databases.items() if not database.invalid}
    )
    if gone:
        raise Refused(
            f"run {swap.run} cannot be undone completely: {', '.join(gone)}, which it had kept, was dropped",
            hint=f"{destination.texts.psql} -l   (the others can still be renamed by hand)",
            code="undo.dropped",
        )
    job = context.run.job
    exchanges = []
    for number, kept in enumerate(sorted(chosen, key=lambda kept: kept.database), 1):
        live, back = found.databases.get(kept.database), found.databases[kept.name]
        # a run that had set the database aside first may have been killed during its load
        is_its_load = live is not None and live.incomplete and live.loaded_by == swap.run
        if live is not None and live.oid != kept.successor and not is_its_load:
            raise _replaced(destination, kept)
        incoming = Incoming(
            kept.name, back.oid, comment=back.comment, limit=None, template=kept.template, kept=True
        )
        old_name = kept_name(job, number, kept.database)
        exchanges.append(Exchange(kept.database, incoming, live, old_name))
    for number, (name, oid) in enumerate(sorted(swap.free.items()), len(exchanges) + 1):
        live = found.databases.get(name)
        if live is not None and live.oid == oid:
            exchanges.append(Exchange(name, None, live, kept_name(job, number, name)))
    return exchanges


def _replaced(destination: Destination, kept: Kept) -> Refused:
    return Refused(
        f"database {kept.database} was replaced again after run {kept.swap.run}",
        hint="undo that first (hasteward undo without a run undoes the last restore), or swap"
        f" by hand: {destination.texts.psql} -c 'ALTER DATABASE ... RENAME TO ...'",
        code="undo.replaced",
    )


def _plan(
    destination: Destination, run: str, exchanges: Sequence[Exchange], notes: Sequence[str], left: Leftovers
) -> Plan:
    leaving = [(exchange, live) for exchange in exchanges if (live := exchange.outgoing) is not None]
    return Plan(
        title=f"undo the restore of run {run} in {destination.texts.place.rstrip(',')}",
        steps=(
            *leftover_steps(left.names),
            *(Step(_step(exchange), Reversal.REVERSIBLE) for exchange in exchanges),
        ),
        gives_up=tuple(_gives_up(exchange, live) for exchange, live in leaving),
        notes=(
            *activity_notes((exchange.name, live.activity) for exchange, live in leaving),
            "roles that the restore created stay",
            *notes,
        ),
    )


def _gives_up(exchange: Exchange, live: LiveDatabase) -> str:
    open_now = f", {counted(live.sessions, 'session')}" if live.sessions else ""
    return f"database {live.name} ({human(live.size)}{open_now}) as it is now; kept as {exchange.old_name}"


def _step(exchange: Exchange) -> str:
    parts = [f"in one transaction with the others: end the sessions of {exchange.name}"]
    if exchange.outgoing is not None:
        parts.append(f"rename it to {exchange.old_name}")
    if exchange.incoming is not None:
        parts.append(f"rename {exchange.incoming.name} back to {exchange.name}")
    return ", ".join(parts)
