"""Undoes a restore of MongoDB: a swap whose goal is what that restore has replaced."""

from __future__ import annotations

from dataclasses import replace

from hasteward import (
    ClusterRef,
    EngineContext,
    GivenUp,
    Hint,
    Plan,
    PutBack,
    Refused,
    Reversal,
    Step,
    Suggestion,
    located,
    outdated,
)
from hasteward_standalone.mongo.collect.archive import BUCKETS, CollectionName
from hasteward_standalone.mongo.collect.client import Client
from hasteward_standalone.mongo.collect.journal import (
    NEW,
    OLD,
    JournalRecord,
    Phase,
    ServerState,
    is_ours,
    require_no_foreign_restore,
    unfinished_run_error,
)
from hasteward_standalone.mongo.collect.privileges import MongoPrivileges
from hasteward_standalone.mongo.restore.kept_use import record_digests
from hasteward_standalone.mongo.restore.session import exclusive, read_idle
from hasteward_standalone.mongo.restore.swap import (
    bystanders,
    free_name,
    kept_names,
    require_renamable,
    swap,
    swap_notes,
)


def undo_restore(context: EngineContext, cluster: ClusterRef, client: Client, run: str) -> PutBack:
    """Undo the restore of `run`. Without `run`: the interrupted one, else the last one.

    An interrupted undo is finished, not reverted.
    """
    state = read_idle(context, client)
    interrupted = state.unfinished
    restores = state.restores.within(state.share)
    remaining_try = restores.remaining_try(run)
    if interrupted and run and {run, remaining_try}.isdisjoint({interrupted.run, interrupted.undoes} - {""}):
        raise unfinished_run_error(interrupted, client)
    record = interrupted or _record_to_undo(state, remaining_try or run)
    if record is None:
        return PutBack()
    named = bool(run) and not remaining_try
    context.share.require_undoable(record.run, record.databases, record.subject, named=named)
    approve = context.approve
    earlier = restores.earlier(record.undoes or record.run)
    context = replace(context, approve=lambda plan: approve(replace(plan, earlier=earlier)))
    rights = MongoPrivileges(context, client, state.listing)
    rights.require(sorted({record.home, *record.databases}))
    if not rights.can_rename:
        require_no_foreign_restore(state.foreign, record.databases)
    # Before its swap, an interrupted restore is only cleaned up. So is an interrupted undo, if collections
    # that it was to bring back have been dropped.
    existing_uuids = state.listing.uuids
    if record.phase is Phase.LOADING and (not record.undoes or record.incoming.keys() - existing_uuids):
        return _remove_leftovers(context, cluster, client, state, record, rights=rights)
    record = replace(record, copies=not rights.can_rename)
    goal, caveats = _undo_goal(context, state, record)
    steps = [Step(f"swap the collections and views of {', '.join(goal.databases)} back", Reversal.REVERSIBLE)]
    if state.staged:
        steps.append(Step("drop the collections that were loaded and never live", Reversal.FORWARD_ONLY))
    plan = Plan(
        f"undo the restore of run {goal.undoes} in {cluster} {located(client)}",
        tuple(steps),
        tuple(
            GivenUp(f"database {name} as it is now", f"kept as {OLD}{goal.job}_*") for name in goal.databases
        ),
        (*swap_notes(state, goal), *caveats),
        after=state.restores.last,
    )
    if not context.approve(plan):
        return PutBack(goal.undoes, planned_only=True)
    with exclusive(context, client, rights, goal.home, state) as session:
        if _undo_goal(context, session.state, record) != (goal, caveats):
            raise outdated("collections were dropped or created")
        goal = swap(session, goal)
        session.clean_up()
        record_digests(session, goal.run)
    how = "was swapped back" if caveats else "is as before the restore"
    done = (*(f"database {name} {how}" for name in goal.databases), *caveats)
    return PutBack(goal.undoes, done, kept_names(goal))


def _undo_goal(
    context: EngineContext, state: ServerState, record: JournalRecord
) -> tuple[JournalRecord, list[str]]:
    """Return the goal of the undo's swap, and notes on what will not be as before the restore.

    The swap reverts `record`, or finishes it if it is an interrupted undo. Kept collections that were dropped
    meanwhile are left out of the goal.
    """
    if not state.unfinished:  # an interrupted swap must be resolved even if collections are missing
        _require_undoable(state, record)
    if state.unfinished and record.undoes:
        goal = record
    else:
        goal = JournalRecord(
            context.run.id,
            context.run.job,
            Phase.SWAPPING,
            record.databases,
            undoes=record.run,
            incoming=record.outgoing,
            views=record.old_views,
            copies=record.copies,
            home=record.home,
            cluster=context.share.cluster,
            claimed=context.share.subject(record.databases).claimed,
        )
    existing_uuids = state.listing.uuids
    lost = sorted(name for uuid, name in goal.incoming.items() if uuid not in existing_uuids)
    incoming = {uuid: name for uuid, name in goal.incoming.items() if uuid in existing_uuids}
    # If somebody has created a collection under the name of a lost one, it stays live. To find it, `known`
    # lists every collection that the run has handled; `bystanders` returns the other live collections.
    known = replace(record, incoming={**record.incoming, **record.outgoing}, outgoing=incoming)
    incoming |= {uuid: name for uuid, name in bystanders(state, known).items() if name in lost}
    goal = replace(goal, incoming=incoming)
    require_renamable(state, goal)
    series = sorted(name for name in state.time_series if name.database in goal.databases)
    caveats = [f"the earlier {name} was dropped, and does not come back" for name in lost]
    return goal, [*caveats, *(f"time series {name} stays as it is" for name in series)]


def _record_to_undo(state: ServerState, run: str) -> JournalRecord | None:
    """Return the record of `run`, or of the cluster's last restore if `run` is ""; None if there is none.

    Raise Refused if that run has not completed a swap.
    """
    done = {record.run: record for record in state.runs if record.phase is Phase.DONE}
    run = run or state.restores.within(state.share).to_undo()
    if run and run not in done:
        raise Refused(
            f"run {run} has swapped nothing in the server, or was undone before it had finished",
            hint=Hint(Suggestion("get backups"), "   # restore from a backup instead"),
            code="undo.nothing_kept",
        )
    return done.get(run)


def _require_undoable(state: ServerState, undone: JournalRecord) -> None:
    """Raise Refused unless the restore `undone` can still be reverted.

    All collections that it replaced (`outgoing`) must still exist. What it loaded (`incoming`) must still be
    live: not all dropped, and none set aside by a later run, whose data the undo would otherwise replace.
    """
    names = {collection.uuid: collection.name for collection in state.listing.collections}
    if missing := sorted(name for uuid, name in undone.outgoing.items() if uuid not in names):
        raise Refused(
            f"collections that run {undone.run} replaced were dropped (--no-keep-old, discard, or by hand):"
            f" {', '.join(missing)}",
            hint=Hint(Suggestion("get backups"), "   # restore from a backup instead"),
            code="undo.nothing_kept",
        )
    loaded = [names[uuid] for uuid in undone.incoming if uuid in names]
    is_gone = undone.incoming and not loaded and not _was_copied_back(state, undone)
    is_set_aside = any(is_ours(name) for name in loaded)
    if is_gone or is_set_aside:
        raise Refused(
            f"what run {undone.run} loaded is no longer live: a later restore or undo has replaced it",
            hint=Hint(Suggestion("get backups"), "   # restore from a backup instead"),
            code="undo.not_live",
        )


def _was_copied_back(state: ServerState, undone: JournalRecord) -> bool:
    """Return whether the collections that a run loaded are live again under new UUIDs.

    An undo by a login that cannot rename copies collections back, which gives them new UUIDs. This is taken
    to have happened if every later restore of these databases was undone, and a later run worked by copying.
    """
    position = [record.run for record in state.runs].index(undone.run)
    swaps = (record for record in state.runs[position + 1 :] if record.phase is not Phase.ABANDONED)
    later = [record for record in swaps if set(record.databases) & set(undone.databases)]
    restores = {record.run for record in later if not record.undoes}
    reverted = {record.undoes for record in later if record.undoes}
    return any(record.copies for record in later) and restores == reverted


def _require_no_dropped_series(state: ServerState, record: JournalRecord) -> None:
    """Raise Refused if an interrupted restore has dropped a time series, and has not yet replaced it.

    A restore stages only the time series that are live, so a staged one without its live one proves that.
    """
    missing = sorted(set(map(CollectionName.of, record.in_place)) - state.time_series)
    prefix = BUCKETS + NEW + record.job
    if dropped := [name for name in missing if free_name(prefix, name, set()).owner in state.time_series]:
        raise Refused(
            f"run {record.run} has dropped the time series {', '.join(map(str, dropped))}, which no undo"
            " brings back",
            hint="run that restore again, with its --snapshot",
            code="undo.nothing_kept",
        )


def _remove_leftovers(
    context: EngineContext,
    cluster: ClusterRef,
    client: Client,
    state: ServerState,
    record: JournalRecord,
    *,
    rights: MongoPrivileges,
) -> PutBack:
    """Show a plan, and drop what a run was loading when it was interrupted before its swap."""
    _require_no_dropped_series(state, record)
    title = f"remove what an unfinished {'undo' if record.undoes else 'restore'} of {cluster} was loading"
    step = Step(
        f"drop what run {record.run} has loaded in {', '.join(record.databases)}", Reversal.FORWARD_ONLY
    )
    limits = [f"time series {name} stays, and may be incomplete" for name in state.incomplete]
    if record.undoes:
        limits.append(f"the restore of run {record.undoes} is NOT undone: what it had replaced was dropped")
    notes = ("the live collections stay as they are", *limits)
    if not context.approve(Plan(title, (step,), (), notes, after=state.restores.last)):
        return PutBack(record.run, planned_only=True)
    with exclusive(context, client, rights, record.home, state) as session:
        session.clean_up()
    return PutBack(record.run, (f"dropped what run {record.run} was loading", *limits))
