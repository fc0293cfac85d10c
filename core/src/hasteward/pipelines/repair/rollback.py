"""Undo an unfinished repair that has not passed its point of no return."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.lacks import Lack
from hasteward.domain.repair import RepairRequest
from hasteward.domain.suggestion import Suggestion
from hasteward.pipelines.common.approval import guarded
from hasteward.pipelines.common.journal import load_journal
from hasteward.pipelines.common.site import site_of
from hasteward.pipelines.repair.earlier_run import leftover_plan, reread_journal
from hasteward.pipelines.repair.executor import RepairRun, roll_back
from hasteward.pipelines.repair.helper_pods import cleanup_steps, delete_helpers, offer_cleanup
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext


@dataclass(frozen=True, slots=True)
class UndoResult:
    """The result of undoing a repair or a restore.

    `run` is the run that was undone, and `undone` describes its acts; both are empty if there was nothing to
    undo. `kept` names where the data is that was live until then. `unseen` is the reason if it could not be
    determined whether there is a restore to undo. `untriaged` means that the engine does not triage this
    cluster, so no triage is suggested. `tries` are the unfinished restores before `run` that were undone with
    it, and `further` is an older restore of the same data that can be undone next. `lacks` is as in
    `PutBack`.
    """

    run: str
    undone: tuple[str, ...]
    kept: tuple[str, ...] = ()
    dry_run: bool = False
    unseen: Refused | None = field(default=None, compare=False)
    untriaged: bool = False
    tries: tuple[str, ...] = ()
    further: str = ""
    lacks: tuple[Lack, ...] = ()


def undo(
    engine: Engine, context: EngineContext, cluster: ClusterRef, run: str = "", *, force: bool = False
) -> UndoResult:
    """Undo the acts of an unfinished repair of `cluster`. If `run` is given, it must be that repair's id.

    Raises Refused if a forward-only act has begun, with the command that finishes the repair, and Held if a
    fence protects data, unless `force` is set.
    """
    engine.require(Capability.HEAL)
    journal = load_journal(context, cluster)
    if journal is None:
        with guarded(context, lock=cluster) as leased:
            done = offer_cleanup(leased, cluster, site_of(leased).abandoned_helpers(leased, cluster))
        return UndoResult("", (), dry_run=not done)
    if run and run != journal.run:
        raise InvalidInput(
            f"the unfinished repair of {cluster} belongs to run {journal.run}, not to {run}",
            hint=Suggestion("undo", cluster.flags, arguments=[journal.run]),
            code="undo.other_run",
        )
    barrier = journal.point_of_no_return
    if barrier is not None:
        raise Refused(
            f"cannot undo any more: an irreversible step has begun ({barrier.act.text})",
            hint=Suggestion("repair", cluster.flags),
            code="undo.forward_only",
        )
    plan = leftover_plan(cluster, journal, only_back=True)
    helper_pods = site_of(context).abandoned_helpers(context, cluster)
    plan = replace(plan, steps=(*cleanup_steps(helper_pods), *plan.steps))
    if force:
        plan = replace(plan, notes=("--force: its fences are lifted even if that loses data",))
    undoing = RepairRun(engine, context, cluster, None, RepairRequest(escrow=False))
    with undoing.guarded():
        if not undoing.context.approve(plan):
            return UndoResult(journal.run, (), dry_run=True)
        journal = reread_journal(undoing, journal)
        delete_helpers(undoing.context, cluster, helper_pods)
        if held := roll_back(undoing, journal, whole=True, force=force):
            held.message += " (--force lifts the fence anyway)"
            raise held
        journal.remove()
    return UndoResult(journal.run, tuple(step.text for step in plan.steps))
