"""Execute treatments with a journal, undo them, and finish those of an earlier run.

The journal exists from before the first act until every treatment of the run has ended. If a run finds the
journal of a dead one, it finishes the treatments that have passed their point of no return, and undoes the
others.
"""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, field, replace

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, Refused, RunFailed
from hasteward.domain.events import StepDone, Warned
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.repair import CAPTURE, Act, Entry, Record, RepairPlan, RepairRequest, Target, Treatment
from hasteward.kit.journal import StoredJournal, StoredTreatment, start, unfinished
from hasteward.pipelines.leased import leased_on_approval
from hasteward.pipelines.repair.escrow import Escrow
from hasteward.plugins import Engine
from hasteward.ports.context import Direction, EngineContext, HealRequest
from hasteward.ports.repository import Repository


@dataclass(slots=True)
class RepairRun:
    """One invocation of repair, undo or a triage that stops members."""

    engine: Engine
    context: EngineContext
    cluster: ClusterRef
    repository: Repository | None
    request: RepairRequest
    escrow: Escrow = field(init=False)

    def __post_init__(self) -> None:
        self.escrow = Escrow(self.engine, self.context, self.cluster, self.repository)

    def under(self, context: EngineContext) -> None:
        """Use `context`, which holds the Lease, from now on."""
        self.context = self.escrow.context = context


def treat(run: RepairRun, plan: RepairPlan, carried: StoredJournal | None) -> StoredJournal:
    """Execute the treatments one after the other, and then the acts that were postponed.

    `carried` is the journal of an earlier run of which only postponed acts are left.
    """
    new = tuple(new_record(run, treatment) for treatment in plan.treatments)
    late = () if carried is None else tuple(record for record in carried.records if record.postponed)
    if carried is None:
        journal = start(run.context, run.cluster, new)
    else:
        journal = carried
        journal.under(run.context)
        journal.set((*late, *new))
    for place in range(len(late), len(journal.records)):
        treat_member(run, journal, place)
    for place, record in enumerate(journal.records):
        if record.postponed:
            _finish_postponed(run, journal.treatment(place))
    return journal


def _finish_postponed(run: RepairRun, treatment: StoredTreatment) -> None:
    """Execute the postponed acts of a treatment, now that all members have been treated."""
    try:
        heal(run, treatment, Direction.FORWARD)
    except (HastewardError, KeyboardInterrupt) as error:
        report_unfinished(run, f"the repair of {treatment.record.target.member} is not finished", error)
        raise


def close_journal(run: RepairRun, journal: StoredJournal) -> None:
    """Remove the journal, unless postponed acts have to be done by a later run."""
    late = [entry.act for record in journal.records for entry in record.postponed]
    left = [act.text for act in late if act.reversal is not Reversal.READ_ONLY]
    if not left:
        journal.remove()
        return
    text = f"still to be done: {'; '.join(left)}; finish it with: hasteward repair {run.cluster.flags}"
    run.context.reporter.emit(Warned("repair.unfinished", text))


def postponed_steps(journal: StoredJournal | None) -> tuple[Step, ...]:
    """The acts that an earlier run postponed, for the plan."""
    records = () if journal is None else journal.records
    acts = [entry.act for record in records for entry in record.postponed]
    return tuple(Step(act.text, act.reversal) for act in acts)


def new_record(run: RepairRun, treatment: Treatment) -> Record:
    """The treatment as the journal records it before it begins."""
    entries = tuple(Entry(act) for act in treatment.acts)
    info = run.context.run
    return Record(info.id, info.job, treatment.target, treatment.preconditions, entries)


def heal(run: RepairRun, treatment: StoredTreatment, direction: Direction) -> None:
    """Have the engine execute or undo a treatment. Raises RunFailed if it returns before all
    acts are done.
    """
    run.engine.require(Capability.HEAL).heal(
        context=run.context,
        cluster=run.cluster,
        order=HealRequest(journal=treatment, captures=run.escrow, direction=direction),
    )
    done = sum(entry.over for entry in treatment.record.entries)
    total = len(treatment.record.entries)
    if direction is Direction.FORWARD and done < total:
        raise RunFailed(
            f"the engine stopped after {done} of {total} acts without an error", code="heal.short"
        )


def treat_member(run: RepairRun, journal: StoredJournal, place: int) -> None:
    """Execute one treatment. On an error, undo it if that is still possible."""
    treatment = journal.treatment(place)
    member = treatment.record.target.member
    try:
        heal(run, treatment, Direction.FORWARD)
    except (HastewardError, KeyboardInterrupt) as error:
        barrier = treatment.record.point_of_no_return
        if barrier is not None:
            text = f"the repair of {member} has passed the point of no return ({barrier.act.text})"
            report_unfinished(run, text, error)
            raise
        _undo_treatment(run, treatment)
        run.context.reporter.emit(StepDone("undo", f"all changes to {member} were undone"))
        if journal.point_of_no_return is None:
            journal.remove()
            raise
        report_unfinished(run, f"{member} is unchanged, but other members have been repaired", error)
        raise


def report_unfinished(run: RepairRun, text: str, error: BaseException) -> None:
    """Emit a warning with the command that finishes the repair. If `error` is ours, raise it again with this
    hint.
    """
    hint = f"hasteward repair {run.cluster.flags}"
    run.context.reporter.emit(Warned("repair.unfinished", f"{text}; finish it with: {hint}"))
    if isinstance(error, HastewardError):
        raise RunFailed(f"{error.message}; {text}", hint=hint, code="repair.unfinished") from error


def _undo_treatment(run: RepairRun, treatment: StoredTreatment) -> None:
    """Undo a treatment. If that fails, emit a warning with the command that continues."""
    try:
        heal(run, treatment, Direction.BACK)
    except (HastewardError, KeyboardInterrupt):
        text = f"the changes to {treatment.record.target.member} are not undone yet"
        hint = f"hasteward {'undo' if treatment.stored.point_of_no_return is None else 'repair'}"
        run.context.reporter.emit(
            Warned("undo.unfinished", f"{text}; continue with: {hint} {run.cluster.flags}")
        )
        raise


def undo_all(run: RepairRun, journal: StoredJournal) -> None:
    """Undo every treatment that has begun, the last one first. None may have passed its point
    of no return.
    """
    for place in reversed(range(len(journal.records))):
        if journal.records[place].begun:
            _undo_treatment(run, journal.treatment(place))


# --- treatments of an earlier run -------------------------------------------------------------------------


def leftover_plan(cluster: ClusterRef, journal: StoredJournal, *, only_back: bool = False) -> Plan:
    """The plan that finishes or undoes the treatments of a dead run."""
    where = f"{cluster.namespace}/{cluster.name}"
    back: list[Act] = []
    on: list[Act] = []
    for record in journal.records:
        if record.forward and not only_back:
            on += [one.act for one in record.entries if not one.over]
        else:
            acts = [one.act for one in record.entries if one.begun]
            back = [act for act in reversed(acts) if act.reversal is Reversal.REVERSIBLE] + back
    members = ", ".join(dict.fromkeys(one.target.member for one in journal.records if one.begun))
    only_journal = not back and not only_back and any(record.forward for record in journal.records)
    verb = "finish" if on or only_journal else "undo"
    steps = [
        *(Step(f"undo: {act.text}", Reversal.REVERSIBLE) for act in back),
        *(Step(act.text, act.reversal) for act in on),
    ]
    whom = f"{members} of {where}" if members else where
    return Plan(f"{verb} what run {journal.run} began on {whom}", tuple(steps))


@dataclass(frozen=True, slots=True)
class EarlierRun:
    """The result of `finish_earlier_run`. `treated` are the members whose treatments were finished.

    `journal` is set if acts are left that must wait until other members have been treated.
    """

    agreed: bool
    treated: tuple[Target, ...] = ()
    journal: StoredJournal | None = None


def finish_earlier_run(run: RepairRun, journal: StoredJournal) -> EarlierRun:
    """Finish or undo the treatments of a dead run. Those that had not begun are planned again
    by the caller.
    """
    plan = leftover_plan(run.cluster, journal)
    late = any(record.postponed for record in journal.records)
    if late and not plan.steps:
        return EarlierRun(agreed=True, journal=journal)
    pending = [one for record in journal.records if record.forward for one in record.entries if not one.over]
    if any(one.act.kind == CAPTURE for one in pending):
        run.escrow.require()
    plan = replace(plan, steps=plan.steps or (Step("remove its journal; nothing else is left of it"),))
    with contextlib.ExitStack() as stack:
        run.under(leased_on_approval(run.context, run.cluster, stack))
        if not run.context.approve(plan):
            return EarlierRun(agreed=False)
        journal = reread_journal(run, journal)
        treated = tuple(record.target for record in journal.records if record.forward)
        for place, record in enumerate(journal.records):
            if record.begun and not record.forward:
                _undo_treatment(run, journal.treatment(place))
        for place, record in enumerate(journal.records):
            if record.forward and not record.over:
                heal(run, journal.treatment(place), Direction.FORWARD)
        if any(record.postponed for record in journal.records):
            return EarlierRun(agreed=True, treated=treated, journal=journal)
        journal.remove()
    return EarlierRun(agreed=True, treated=treated)


def reread_journal(run: RepairRun, journal: StoredJournal) -> StoredJournal:
    """Read the journal again under the Lease. Raises Refused if its run was alive and has continued."""
    again = unfinished(run.context, run.cluster)
    if again is None or again.records != journal.records:
        raise Refused(
            f"run {journal.run} has continued the repair of {run.cluster} in the meantime",
            hint=f"hasteward triage {run.cluster.flags}",
            code="journal.changed",
        )
    return again
