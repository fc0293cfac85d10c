"""Undoes a restore: swaps the kept databases with the restored ones.

Everything it needs is stored in the server (see `facts.marks`).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from hasteward import (
    EngineContext,
    KeptBy,
    PhaseStarted,
    Plan,
    PutBack,
    Refused,
    Reversal,
    Step,
    StepDone,
    end_orphans,
    last_restore,
)
from hasteward_sql.formatting import counted, human
from hasteward_sql.postgresql.facts.marks import Kept, Swap, read_kept, read_mark
from hasteward_sql.postgresql.names import NEW_PREFIX, OLD_PREFIX
from hasteward_sql.postgresql.restore import (
    create_session_database,
    drop_session_database,
    kept_name,
    session_database,
    timescale,
)
from hasteward_sql.postgresql.restore.cleanup import drop_all
from hasteward_sql.postgresql.restore.gates import check_bound, check_commits
from hasteward_sql.postgresql.restore.plan import activity_notes
from hasteward_sql.postgresql.restore.sql import swap_record
from hasteward_sql.postgresql.restore.survey import leftovers, survey
from hasteward_sql.postgresql.restore.swap import run_as_superuser, standbys_caught_up, swap_all
from hasteward_sql.postgresql.restore.table_undo import added_tables, undo_table
from hasteward_sql.postgresql.restore.target import (
    Destination,
    Exchange,
    Incoming,
    Leftovers,
    LiveDatabase,
    NotesFor,
    Survey,
    SwapContext,
)


def undo_restore(
    context: EngineContext, destination: Destination, run: str, *, notes_for: NotesFor
) -> PutBack:
    """Undo the restore of `run`. Without `run`: an interrupted one, else the last one."""
    found = survey(context, destination.login)
    check_commits(destination.texts, found)
    left, _ = leftovers(found, context.run.id)
    loading = replace(left, unwanted=())
    if _is_loading(loading) and (not run or run in _runs(found, loading)):
        return _remove(context, destination, found, loading)
    swaps, tables = _swaps(found), added_tables(context, destination.login, found)
    if run and run not in swaps and run not in tables:
        raise Refused(
            f"run {run} has kept nothing in {destination.texts.whole} that could be restored: it replaced"
            " nothing,"
            " or the replaced databases were dropped (--no-keep-old, or by hand)",
            hint="hasteward get backups   (restore from a backup instead)",
            code="undo.nothing_kept",
        )
    kept = [KeptBy(swap.job, name, swap.undo) for name, (swap, _) in swaps.items()]
    kept += [KeptBy(one.added.job, name, bool(one.added.former)) for name, one in tables.items()]
    chosen_run = run or last_restore(kept)
    if chosen_run in tables:
        notes_for(())
        return undo_table(context, destination, found, loading, tables[chosen_run])
    if chosen_run not in swaps:
        return PutBack()
    swap, chosen = swaps[chosen_run]
    moves = _moves(context, destination, found, swap, chosen)
    notes = notes_for([move.exchange.name for move in moves])
    for move in moves:
        for database in (move.exchange.outgoing, move.back):
            if database is not None:
                check_bound(destination.texts, database, copy=True)
    plan = _plan(destination, chosen_run, moves, notes)
    if not context.approve(plan):
        return PutBack(chosen_run, planned_only=True)
    renamed = {move.exchange.name for move in moves} | {one.name for one in chosen} | {*loading.names}
    swap_context = SwapContext(
        destination, found.algorithm, session_database(context, found, renamed), found.superuser
    )
    context.reporter.emit(PhaseStarted("undo", plan.title))
    end_orphans(context, destination.login.place)
    drop_all(context, destination, found.algorithm, loading, phase="undo")
    _swap_back(context, swap_context, [move.exchange for move in moves])
    if timescale.NAME in found.extensions:
        timescale.resume(context, swap_context, [move.exchange.name for move in moves if move.back])
    undone = tuple(_undone(move) for move in moves)
    context.reporter.emit(StepDone("undo", f"in one transaction: {'; '.join(undone)}"))
    standbys_caught_up(context, swap_context)
    stayed = tuple(move.exchange.old_name for move in moves if move.exchange.outgoing is not None)
    return PutBack(chosen_run, undone, stayed)


def _is_loading(left: Leftovers) -> bool:
    """Whether a run died while loading. After its swap a run leaves at most the session database."""
    session_databases = [
        name for name in left.databases if name.startswith(NEW_PREFIX) and name.endswith("_0")
    ]
    return bool(left.roles or left.tables) or len(session_databases) < len(left.databases)


def _runs(found: Survey, left: Leftovers) -> set[str]:
    comments = [found.databases[name].comment for name in left.databases]
    comments += [found.role_comments[name] for name in left.roles]
    tables = {one.run for one in found.additions.tables if not one.oid}
    return {str(read_mark(comment).get("run", "")) for comment in comments} | tables


def _swaps(found: Survey) -> dict[str, tuple[Swap, list[Kept]]]:
    """By run, each swap that can be undone and the databases that it has kept."""
    live = {name: database.oid for name, database in found.databases.items()}
    swaps: dict[str, tuple[Swap, list[Kept]]] = {
        swap.run: (swap, []) for swap in found.additions.copies if swap.free.items() & live.items()
    }
    for name, database in found.databases.items():
        kept = read_kept(name, database.kept) if name.startswith(OLD_PREFIX) else None
        if kept is not None:
            swaps.setdefault(kept.swap.run, (kept.swap, []))[1].append(kept)
    return swaps


def _remove(context: EngineContext, destination: Destination, found: Survey, left: Leftovers) -> PutBack:
    """Undo a restore that died before its swap: nothing of it is live."""
    runs = sorted(_runs(found, left) - {""})
    run = runs[-1] if runs else ""
    steps = tuple(
        Step(f"drop {name}, left by an interrupted run", Reversal.FORWARD_ONLY) for name in left.names
    )
    title = f"remove what an interrupted restore of {destination.texts.place} was loading"
    if not context.approve(Plan(title, steps, notes=("the live databases stay as they are",))):
        return PutBack(run, planned_only=True)
    end_orphans(context, destination.login.place)
    drop_all(context, destination, found.algorithm, left, phase="undo")
    return PutBack(run or "(not known)", tuple(f"dropped {name}" for name in left.names))


@dataclass(frozen=True, slots=True)
class _Move:
    """One name of the swap: the database that comes back, if there is one, and the one that leaves."""

    exchange: Exchange
    back: LiveDatabase | None


def _swap_back(context: EngineContext, swap_context: SwapContext, exchanges: Sequence[Exchange]) -> None:
    def script(sql: str, what: str) -> None:
        run_as_superuser(context, swap_context.destination, swap_context.algorithm, sql, what)

    create_session_database(swap_context, script)
    try:
        swap_context.destination.check_unchanged(context)
        record = swap_record(exchanges, context.run.id, context.run.job, undo=True, keep=True)
        swap_all(context, swap_context, exchanges, record)
    finally:
        drop_session_database(context, swap_context, script)


def _undone(move: _Move) -> str:
    name = move.exchange.name
    if move.back is None:
        return f"database {name} is set aside: its name was free before the restore"
    return f"database {name} is as before the restore"


def _moves(
    context: EngineContext, destination: Destination, found: Survey, swap: Swap, chosen: Sequence[Kept]
) -> list[_Move]:
    """Every name of the swap. Refused if one of its databases was dropped or replaced since."""
    gone = sorted(set(swap.kept) - found.databases.keys())
    if gone:
        raise Refused(
            f"run {swap.run} cannot be undone completely: {', '.join(gone)}, which it had kept, was dropped",
            hint=f"{destination.texts.psql} -l   (the others can still be renamed by hand)",
            code="undo.dropped",
        )
    job = context.run.job
    moves = []
    for number, kept in enumerate(sorted(chosen, key=lambda one: one.database), 1):
        live, back = found.databases.get(kept.database), found.databases[kept.name]
        if live is not None and live.oid != kept.successor:
            raise _replaced(destination, kept)
        incoming = Incoming(
            kept.name, back.oid, comment=back.comment, limit=None, template=kept.template, kept=True
        )
        old_name = kept_name(job, number, kept.database)
        moves.append(_Move(Exchange(kept.database, incoming, live, old_name), back))
    for number, (name, oid) in enumerate(sorted(swap.free.items()), len(moves) + 1):
        live = found.databases.get(name)
        if live is not None and live.oid == oid:
            moves.append(_Move(Exchange(name, None, live, kept_name(job, number, name)), None))
    return moves


def _replaced(destination: Destination, kept: Kept) -> Refused:
    return Refused(
        f"database {kept.database} was replaced again after run {kept.swap.run}",
        hint="undo that first (hasteward undo without a run undoes the last restore), or swap"
        f" by hand: {destination.texts.psql} -c 'ALTER DATABASE ... RENAME TO ...'",
        code="undo.replaced",
    )


def _plan(destination: Destination, run: str, moves: Sequence[_Move], notes: Sequence[str]) -> Plan:
    leaving = [(move.exchange, live) for move in moves if (live := move.exchange.outgoing) is not None]
    return Plan(
        title=f"undo the restore of run {run} in {destination.texts.place}",
        steps=(
            *(Step(_step(move), Reversal.REVERSIBLE) for move in moves),
            Step("wait until the replicas have replayed the change"),
        ),
        gives_up=tuple(_gives_up(one, live) for one, live in leaving),
        notes=(
            *activity_notes((one.name, live.activity) for one, live in leaving),
            "roles that the restore created stay",
            *notes,
        ),
    )


def _gives_up(one: Exchange, live: LiveDatabase) -> str:
    open_now = f", {counted(live.sessions, 'session')}" if live.sessions else ""
    return f"database {one.name} ({human(live.size)}{open_now}) as it is now; kept as {one.old_name}"


def _step(move: _Move) -> str:
    one = move.exchange
    parts = [f"in one transaction with the others: end the sessions of {one.name}"]
    if one.outgoing is not None:
        parts.append(f"rename it to {one.old_name}")
    if one.incoming is not None:
        parts.append(f"rename {one.incoming.name} back to {one.name}")
    return ", ".join(parts)
