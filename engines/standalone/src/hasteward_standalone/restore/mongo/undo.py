"""Undoes a restore of MongoDB: a swap whose goal is what that restore has replaced."""

from __future__ import annotations

from dataclasses import replace

from hasteward import ClusterRef, EngineContext, KeptBy, Plan, PutBack, Refused, Reversal, Step, last_restore
from hasteward_standalone.collect.mongo.archive import Kind, Name
from hasteward_standalone.collect.mongo.client import Client
from hasteward_standalone.collect.mongo.journal import (
    OLD,
    Phase,
    Record,
    State,
    read_state,
    refuse_unfinished,
)
from hasteward_standalone.restore.mongo.swap import (
    SWAP_NOTE,
    abandon,
    finish,
    kept_names,
    state_under_lock,
    swap,
)


def undo_restore(context: EngineContext, cluster: ClusterRef, client: Client, run: str) -> PutBack:
    """Undo the restore of `run`. Without `run`: the interrupted one, else the last one.

    An interrupted undo is finished, not reverted.
    """
    state = read_state(context, client)
    died = state.unfinished
    if died and run not in {"", died.run, died.undoes}:
        raise refuse_unfinished(died, client)
    if died and died.phase is Phase.LOADING:
        return _remove(context, cluster, client, state, died)
    resumed = died if died and died.undoes else None
    if resumed:
        goal = resumed
    elif undone := died or _chosen(state, run):
        if not died:  # a half swap must end, whatever is missing
            _check_kept(state, undone)
        goal = Record(
            context.run.id,
            context.run.job,
            Phase.SWAPPING,
            undone.databases,
            undoes=undone.run,
            in_place=undone.in_place,
            incoming=undone.outgoing,
            views=undone.old_views,
        )
    else:
        return PutBack()
    there = {one.uuid for one in state.listing.collections}
    notes = [
        f"{name} was dropped, and does not come back"
        for uuid, name in goal.incoming.items()
        if uuid not in there
    ]
    notes += [f"time series {name} stays as it is" for name in goal.in_place]
    goal = replace(goal, incoming={uuid: name for uuid, name in goal.incoming.items() if uuid in there})
    plan = Plan(
        f"undo the restore of run {goal.undoes} in {cluster} in {client}",
        (Step(f"swap the collections and views of {', '.join(goal.databases)} back", Reversal.REVERSIBLE),),
        tuple(f"database {name} as it is now (kept as {OLD}{goal.job}_*)" for name in goal.databases),
        (SWAP_NOTE, *notes),
    )
    if not context.approve(plan):
        return PutBack(goal.undoes, planned_only=True)
    state = state_under_lock(context, client, state)
    if resumed:
        finish(context, client, state, goal)
    else:
        goal = swap(context, client, state, goal)
    done = tuple(f"database {name} is as before the restore" for name in goal.databases)
    return PutBack(goal.undoes, done, kept_names(goal))


def _chosen(state: State, run: str) -> Record | None:
    done = {one.run: one for one in state.journal if one.phase is Phase.DONE}
    undone = {one.undoes for one in done.values()}
    run = run or last_restore(
        KeptBy(one.job, one.run, bool(one.undoes)) for one in done.values() if one.run not in undone
    )
    if run and run not in done:
        raise Refused(
            f"run {run} has swapped nothing in the server, or was undone before it had finished",
            hint="hasteward get backups   # restore from a backup instead",
            code="undo.nothing_kept",
        )
    return done.get(run)


def _check_kept(state: State, undone: Record) -> None:
    """Raises Refused unless all that `undone` has replaced can take the place of what it has loaded."""
    names = {one.uuid: one.name for one in state.listing.collections}
    if missing := sorted(name for uuid, name in undone.outgoing.items() if uuid not in names):
        raise Refused(
            f"collections that run {undone.run} replaced were dropped (--no-keep-old, or by hand):"
            f" {', '.join(missing)}",
            hint="hasteward get backups   # restore from a backup instead",
            code="undo.nothing_kept",
        )
    loaded = [names[uuid] for uuid in undone.incoming if uuid in names]
    if (undone.incoming and not loaded) or any(name.collection.startswith(OLD) for name in loaded):
        raise Refused(
            f"what run {undone.run} loaded is no longer live: a later restore or undo has replaced it",
            hint="hasteward get backups   # restore from a backup instead",
            code="undo.not_live",
        )
    wanted = {Name(names[uuid].database, name) for uuid, name in undone.outgoing.items()}
    series = {one.name for one in state.live(undone.databases) if one.kind is Kind.TIME_SERIES}
    if taken := sorted(map(str, wanted & series)):
        raise Refused(
            f"{', '.join(taken)}: a time series has taken the name of a kept collection",
            hint="drop it in the server: MongoDB cannot rename it",
            code="restore.time_series",
        )


def _remove(
    context: EngineContext, cluster: ClusterRef, client: Client, state: State, died: Record
) -> PutBack:
    title = f"remove what an interrupted restore of {cluster} was loading"
    step = Step(f"drop what run {died.run} has loaded in {', '.join(died.databases)}", Reversal.FORWARD_ONLY)
    series = tuple(f"time series {name}, which may be incomplete" for name in died.in_place)
    if not context.approve(Plan(title, (step,), series, ("the live collections stay as they are",))):
        return PutBack(died.run, planned_only=True)
    abandon(context, client, state_under_lock(context, client, state), died)
    return PutBack(died.run, (f"dropped what run {died.run} was loading",))
