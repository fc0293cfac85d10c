"""Undo an unfinished repair, or else the last restore."""

from __future__ import annotations

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.events import Warned
from hasteward.domain.plan import Plan
from hasteward.domain.restores import nothing_kept
from hasteward.kit.journal import unfinished
from hasteward.pipelines.approval import guarded, sharing_host
from hasteward.pipelines.repair.run import UndoResult
from hasteward.pipelines.repair.run import undo as undo_repair
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import ApiForbidden


def capabilities(engine: Engine) -> tuple[Capability, ...]:
    """The capabilities that an undo can use; empty if the engine supports neither repair nor undoing a
    restore.
    """
    heals = engine.supports(Capability.HEAL)
    found = [Capability.HEAL] if heals else []
    return (*found, Capability.RESTORE) if engine.supports("put_back") else tuple(found)


def needed(engine: Engine, context: EngineContext, cluster: ClusterRef) -> tuple[Capability, ...]:
    """The capabilities that this undo needs. If no repair is unfinished, the right to restore
    is sufficient.
    """
    able = capabilities(engine)
    if able != (Capability.HEAL, Capability.RESTORE):
        return able
    if context.via is not None:  # a repair needs a cluster for its journal
        return (Capability.RESTORE,)
    return (Capability.HEAL,) if _repair_unfinished(context, cluster) else (Capability.RESTORE,)


def _repair_unfinished(context: EngineContext, cluster: ClusterRef) -> bool:
    """Whether there is a journal. Without the right to read journals, we cannot have written one."""
    try:
        return unfinished(context, cluster) is not None
    except ApiForbidden:
        return False
    except Refused:  # there is a journal, but it cannot be read
        return True


def undo(
    engine: Engine, context: EngineContext, cluster: ClusterRef, run: str = "", *, force: bool = False
) -> UndoResult:
    """Undo `run`; without it, an unfinished repair, or if there is none, the last restore. With `force`, the
    fences of a repair are lifted whatever they protect.
    """
    if not engine.supports("put_back"):
        return undo_repair(engine, context, cluster, run, force=force)
    spec, repairs = engine.require(Capability.RESTORE), engine.supports(Capability.HEAL)
    if repairs and context.via is None:
        result = _repair(engine, context, cluster, run, force=force)
        if result.run:
            return result
    asked: list[Plan] = []

    def confirm(plan: Plan) -> bool:
        asked.append(plan)
        if not (engine.info.shares or context.share.is_whole):
            _require_selected(engine, context, cluster, plan)
        return context.approve(plan)

    try:
        with guarded(sharing_host(engine, context, cluster), confirm=confirm, lock=cluster) as leased:
            back = spec.put_back(context=leased, cluster=cluster, run=run)
    except Refused as error:
        if run or asked or not repairs or error.code.startswith("undo."):
            raise
        # after a repair that left nothing, a refusal of the gates of a restore would be confusing
        text = f"no repair is unfinished; cannot tell whether there is a restore to undo: {error.message}"
        context.reporter.emit(Warned("undo.not_seen", text))
        return UndoResult("", (), unseen=error)
    if run and not back.run:
        raise nothing_kept(run)
    return UndoResult(back.run, back.undone, back.kept, dry_run=back.planned_only, untriaged=back.untriaged)


def _require_selected(engine: Engine, context: EngineContext, cluster: ClusterRef, plan: Plan) -> None:
    """Refuse to undo another cluster's restore with an engine that knows nothing of shared servers.

    The plan's title names the run, and the run's kept data tells which databases it has replaced.
    """
    listed = engine.hooks.kept(context=context, cluster=cluster) if engine.supports("kept") else ()
    for data in listed:
        if data.run and data.run in plan.title and not context.share.owns(data.database, None):
            raise Refused(
                f"undoing run {data.run} would change {data.of}, which {cluster} does not select",
                hint="hasteward get kept   # lists the runs of this cluster; name the run to undo",
                code="undo.other_cluster",
            )


def _repair(
    engine: Engine, context: EngineContext, cluster: ClusterRef, run: str, *, force: bool
) -> UndoResult:
    """Undo an unfinished repair. If we may not look for one, assume there is none."""
    may_miss = not _repair_unfinished(context, cluster)
    try:
        return undo_repair(engine, context, cluster, run, force=force)
    except ApiForbidden as error:
        if not may_miss:
            raise
        if not run:
            text = f"cannot tell whether a repair is unfinished or has left helper pods: {error.message}"
            context.reporter.emit(Warned("undo.no_repair_seen", text))
        return UndoResult("", ())
