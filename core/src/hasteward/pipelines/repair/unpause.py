"""Undo as much of an interrupted repair as loses no data, so that the cluster has its failover again."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.repair import RepairRequest, Target
from hasteward.domain.suggestion import Suggestion
from hasteward.pipelines.common.journal import StoredJournal, load_journal
from hasteward.pipelines.repair.earlier_run import reread_journal
from hasteward.pipelines.repair.executor import RepairRun, roll_back, undo_steps
from hasteward.plugins import Engine
from hasteward.ports.context import Direction, EngineContext, HealRequest


@dataclass(frozen=True, slots=True)
class UnpauseResult:
    """The result of ending the pause of an interrupted repair.

    `run` is the interrupted run, or "" if there is none. The treatments in `unpaused` have passed their point
    of no return: they no longer pause anything, but a repair still has to finish them.
    """

    run: str = ""
    undone: tuple[Target, ...] = ()
    unpaused: tuple[Target, ...] = ()
    dry_run: bool = False


def unpause(engine: Engine, context: EngineContext, cluster: ClusterRef) -> UnpauseResult:
    """Resume the database's operator after an interrupted repair, so that failover works again.

    The repair is undone. If it is past its point of no return, the engine only ends its pause. Raises Held if
    a fence protects data, and Refused if a treatment needs its pause until it is finished.
    """
    journal = load_journal(context, cluster)
    if journal is None:
        return UnpauseResult()
    run = RepairRun(engine, context, cluster, None, RepairRequest(escrow=False))
    with run.guarded():
        if not run.context.approve(_plan(cluster, journal)):
            return UnpauseResult(journal.run, dry_run=True)
        journal = reread_journal(run, journal)
        undone = tuple(record.target for record in journal.records if record.backward)
        unpaused = []
        for index, record in enumerate(journal.records):
            if record.forward and not record.over:  # past its point of no return, and unfinished
                _end_pause(run, journal, index)
                unpaused.append(record.target)
        if unpaused:
            # An unfinished treatment may rely on the fence of an earlier one, so nothing else is undone.
            return UnpauseResult(journal.run, unpaused=tuple(unpaused))
        if held := roll_back(run, journal):
            raise held
        if not any(record.postponed for record in journal.records):
            journal.remove()
    return UnpauseResult(journal.run, undone)


def _plan(cluster: ClusterRef, journal: StoredJournal) -> Plan:
    """Return the plan for ending the pause of an interrupted repair, as the user confirms it.

    It undoes the repair. If a treatment is past its point of no return, it only resumes the operator.
    """
    steps = []
    for record in reversed(journal.records):
        if record.backward:  # begun, and can still be undone
            steps += undo_steps(record)
        elif record.forward and not record.over:  # past its point of no return, and unfinished
            text = f"resume the database's operator; the repair of {record.target.member} stays unfinished"
            steps = [Step(text, Reversal.REVERSIBLE)]
            break
    return Plan(
        f"end the pause that run {journal.run} has left on {cluster.namespace}/{cluster.name}",
        tuple(steps) or (Step("remove its journal, unless steps are postponed"),),
        notes=("a fence stays as long as it protects data that is not captured",),
    )


def _end_pause(run: RepairRun, journal: StoredJournal, index: int) -> None:
    """Let the engine resume the operator that the treatment at `index` has paused, and undo nothing else."""
    order = HealRequest(journal.treatment(index), run.escrow, Direction.BACK, only_pause=True)
    try:
        run.engine.require(Capability.HEAL).heal(context=run.context, cluster=run.cluster, order=order)
    except Refused as error:
        error.hint = Suggestion("repair", run.cluster.flags)
        raise
