"""Undo an unfinished repair, or else the last restore."""

from __future__ import annotations

import hashlib
from dataclasses import replace
from datetime import timedelta

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, Refused, RunFailed
from hasteward.domain.events import Warned
from hasteward.domain.plan import EarlierRestores, GivenUp, Plan, Reversal, Step, outdated
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.pipelines.common.approval import guarded, with_shared_host
from hasteward.pipelines.common.journal import load_journal
from hasteward.pipelines.repair.rollback import UndoResult
from hasteward.pipelines.repair.rollback import undo as undo_repair
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext, PutBack
from hasteward.ports.kubernetes import ApiForbidden
from hasteward_kit.domain.restore_history import nothing_kept


def capabilities(engine: Engine) -> tuple[Capability, ...]:
    """Return what the engine can undo: `Capability.HEAL` for repairs, `Capability.RESTORE` for restores."""
    supported = []
    if engine.supports(Capability.HEAL):
        supported.append(Capability.HEAL)
    if engine.supports("put_back"):
        supported.append(Capability.RESTORE)
    return tuple(supported)


def needed_capabilities(
    engine: Engine, context: EngineContext, cluster: ClusterRef
) -> tuple[Capability, ...]:
    """Return the capabilities for which this undo needs privileges.

    If no repair is unfinished, the privileges of a restore are sufficient.
    """
    supported = capabilities(engine)
    if supported != (Capability.HEAL, Capability.RESTORE):
        return supported
    return (Capability.HEAL,) if _has_unfinished_repair(context, cluster) else (Capability.RESTORE,)


def _has_unfinished_repair(context: EngineContext, cluster: ClusterRef) -> bool:
    """Return whether a repair has left a journal.

    Without the privilege to read journals we cannot have written one, so the answer is then False.
    """
    try:
        return load_journal(context, cluster) is not None
    except ApiForbidden:
        return False
    except Refused:  # there is a journal, but it cannot be read
        return True


def undo(
    engine: Engine, context: EngineContext, cluster: ClusterRef, run: str = "", *, force: bool = False
) -> UndoResult:
    """Undo the run with the id `run`; by default an unfinished repair, or else the last restore.

    With `force`, the fences of a repair are lifted whatever they protect.
    """
    # `put_back` is the hook that undoes a restore.
    if not engine.supports("put_back"):
        return undo_repair(engine, context, cluster, run, force=force)
    spec = engine.require(Capability.RESTORE)
    can_repair = engine.supports(Capability.HEAL)
    if can_repair:
        result = _try_undo_repair(engine, context, cluster, run, force=force)
        if result.run:
            return result
    has_plan = False
    earlier = EarlierRestores()

    def confirm(plan: Plan) -> bool:
        nonlocal has_plan, earlier
        has_plan = True
        earlier = plan.earlier
        # The cluster is only part of its server, and the engine does not check whose restore it undoes.
        if not (engine.info.shares or context.share.is_whole):
            _require_selected(engine, context, cluster, plan)
        return context.approve(_with_tries(plan))

    try:
        with guarded(with_shared_host(engine, context, cluster), confirm=confirm, lock=cluster) as leased:
            outcome = spec.put_back(context=leased, cluster=cluster, run=run)
    except Refused as error:
        if run or has_plan or not can_repair or error.code.startswith("undo."):
            raise
        # The user may mean a repair that left nothing to undo. A restore's refusal would confuse them.
        text = f"no repair is unfinished; cannot tell whether there is a restore to undo: {error.message}"
        context.reporter.emit(Warned("undo.not_seen", text))
        return UndoResult("", (), unseen=error)
    if run and not outcome.run:
        raise nothing_kept(run)
    undone = list(outcome.undone)
    kept = list(outcome.kept)
    lacks = list(outcome.lacks)
    for number, try_run in enumerate(() if outcome.planned_only else earlier.tries, 1):
        step = _undo_try(engine, _of_step(context, number), cluster, try_run, after=outcome.run)
        undone += [line for line in step.undone if line not in undone]
        kept += [f"{name} (with what was written between the tries)" for name in step.kept]
        lacks += [lack for lack in step.lacks if lack not in lacks]
    return UndoResult(
        outcome.run,
        tuple(undone),
        tuple(kept),
        dry_run=outcome.planned_only,
        untriaged=outcome.untriaged,
        tries=earlier.tries,
        further=earlier.further,
        lacks=tuple(lacks),
    )


def _with_tries(plan: Plan) -> Plan:
    """Return the plan of an undo, with a step for each earlier try of its restore."""
    tries = plan.earlier.tries
    if not tries:
        return plan
    steps = (Step(f"undo run {run} too, an unfinished try before it", Reversal.REVERSIBLE) for run in tries)
    live = GivenUp(
        f"the data that run {tries[-1]} has restored", "kept, with what was written between the tries"
    )
    return replace(plan, steps=(*plan.steps, *steps), gives_up=(*plan.gives_up, live))


def _of_step(context: EngineContext, number: int) -> EngineContext:
    """Return the context of a further step. Engines name and record what they keep by its id and time."""
    run = context.run
    step_id = hashlib.sha256(f"{run.id} {number}".encode()).hexdigest()[:16]
    step = replace(run, id=step_id, started=run.started + timedelta(seconds=number))
    return replace(context, run=step)


def _undo_try(
    engine: Engine, context: EngineContext, cluster: ClusterRef, run: str, *, after: str
) -> PutBack:
    """Undo the try `run`, which was confirmed with the undo of the restore `after`.

    The engine is asked for that restore again, and goes on with `Restores.remaining_try`. So the checks that
    a user overrides by naming a run still apply, and the same command resumes after a kill.
    """

    def is_confirmed(plan: Plan) -> bool:
        if plan.earlier.run != run:
            raise outdated("another restore or undo has run")
        return True

    spec = engine.require(Capability.RESTORE)
    if context.shells:
        context.shells.close()  # They have the id of the previous step, and would be taken for orphans.
    try:
        with guarded(
            with_shared_host(engine, context, cluster), confirm=is_confirmed, lock=cluster
        ) as leased:
            return spec.put_back(context=leased, cluster=cluster, run=after)
    except HastewardError as error:
        raise RunFailed(
            f"run {after} is undone, but not its earlier try {run}: {error.message}",
            hint=Hint(Suggestion("undo", arguments=[run]), "   # with the same options; does the rest"),
            code="undo.partly",
        ) from error


def _require_selected(engine: Engine, context: EngineContext, cluster: ClusterRef, plan: Plan) -> None:
    """Raise Refused if the undo would change a database of another cluster on the same server.

    This is for engines that do not check that themselves. The run to undo is recognised by its id in the
    plan's title, and its kept data tells which databases it has replaced.
    """
    listed = engine.hooks.kept(context=context, cluster=cluster) if engine.supports("kept") else ()
    for data in listed:
        if data.run and data.run in plan.title and not context.share.owns(data.database, None):
            raise Refused(
                f"undoing run {data.run} would change {data.of}, which {cluster} does not select",
                hint=Hint(
                    Suggestion("get kept"), "   # lists the runs of this cluster; name the run to undo"
                ),
                code="undo.other_cluster",
            )


def _try_undo_repair(
    engine: Engine, context: EngineContext, cluster: ClusterRef, run: str, *, force: bool
) -> UndoResult:
    """Undo an unfinished repair, if there is one.

    Missing privileges are an error only if a repair's journal was seen. Otherwise the result is empty, so
    that a user who may only restore can still undo a restore.
    """
    has_journal = _has_unfinished_repair(context, cluster)
    try:
        return undo_repair(engine, context, cluster, run, force=force)
    except ApiForbidden as error:
        if has_journal:
            raise
        if not run:
            text = f"cannot tell whether a repair is unfinished or has left helper pods: {error.message}"
            context.reporter.emit(Warned("undo.no_repair_seen", text))
        return UndoResult("", ())
