"""Execute treatments with a journal, undo them, and finish those of an earlier run.

The journal exists from before the first act until every treatment of the run has ended. If a run finds the
journal of a dead one, it finishes the treatments that have passed their point of no return, and undoes the
others. Every undo triages first. A fence that protects data stays in the journal until a repair has made it
needless.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, Held, Overtaken, Refused, RunFailed
from hasteward.domain.events import StepDone, Warned
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.repair import CAPTURE, Act, Entry, Record, RepairPlan, RepairRequest, Target, Treatment
from hasteward.domain.report import TriageReport
from hasteward.kit.journal import StoredJournal, StoredTreatment, start, unfinished
from hasteward.pipelines.approval import guarded
from hasteward.pipelines.escrow import Escrow
from hasteward.pipelines.triage import triage_once
from hasteward.plugins import Engine
from hasteward.ports.context import Depth, Direction, EngineContext, HealRequest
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
    is_guarded: bool = False

    def __post_init__(self) -> None:
        self.escrow = Escrow(self.engine, self.context, self.cluster, self.repository)

    @contextlib.contextmanager
    def guarded(self) -> Iterator[None]:
        """Within the block, the approval of a plan locks the cluster. Nested blocks share the Lease."""
        if self.is_guarded:
            yield
            return
        before = self.context
        with guarded(before, lock=self.cluster) as context:
            self.context = self.escrow.context = context
            self.is_guarded = True
            try:
                yield
            finally:
                self.is_guarded = False
        self.context = self.escrow.context = before


def treat(run: RepairRun, plan: RepairPlan, carried: StoredJournal | None) -> StoredJournal:
    """Execute the treatments one after the other, and then the acts that were postponed.

    `carried` is the journal of an earlier run of which only postponed acts and fences are left.
    """
    new = tuple(new_record(run, treatment) for treatment in plan.treatments)
    late = () if carried is None else _left(carried)
    if carried is None:
        journal = start(run.context, run.cluster, new)
    else:
        journal = carried
        journal.under(run.context)
        journal.take_over()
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
        advance(run, treatment)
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
    """The acts that an earlier run postponed, and the end of its fences, for the plan."""
    records = () if journal is None else journal.records
    acts = [entry.act for record in records for entry in record.postponed]
    fences = [step for record in reversed(records) if record.backward for step in undo_steps(record)]
    return (*(Step(act.text, act.reversal) for act in acts), *fences)


def undo_steps(record: Record) -> list[Step]:
    """The steps that undo a treatment, for the plan."""
    acts = [entry.act for entry in reversed(record.entries) if entry.begun]
    return [Step(f"undo: {act.text}", act.reversal) for act in acts if act.reversal is Reversal.REVERSIBLE]


def new_record(run: RepairRun, treatment: Treatment) -> Record:
    """The treatment as the journal records it before it begins."""
    entries = tuple(Entry(act) for act in treatment.acts)
    info = run.context.run
    return Record(info.id, info.job, treatment.target, treatment.preconditions, entries)


def _heal(run: RepairRun, order: HealRequest) -> None:
    run.engine.require(Capability.HEAL).heal(context=run.context, cluster=run.cluster, order=order)


def advance(run: RepairRun, treatment: StoredTreatment) -> None:
    """Have the engine execute a treatment. Raises RunFailed if it returns before all acts are done."""
    try:
        _heal(run, HealRequest(treatment, run.escrow))
    except Overtaken as error:
        text = f"{error.message}; the repair of {treatment.record.target.member} is given up"
        run.context.reporter.emit(Warned("heal.overtaken", text))
        treatment.give_up()
        raise
    done = sum(entry.over for entry in treatment.record.entries)
    total = len(treatment.record.entries)
    if done < total:
        raise RunFailed(
            f"the engine stopped after {done} of {total} acts without an error", code="heal.short"
        )


def treat_member(run: RepairRun, journal: StoredJournal, place: int) -> None:
    """Execute one treatment. On an error, undo it if that is still possible."""
    treatment = journal.treatment(place)
    member = treatment.record.target.member
    try:
        advance(run, treatment)
    except (HastewardError, KeyboardInterrupt) as error:
        barrier = treatment.record.point_of_no_return
        if barrier is not None:
            text = f"the repair of {member} has passed the point of no return ({barrier.act.text})"
            report_unfinished(run, text, error)
            raise
        if held := roll_back(run, journal):
            mention(held, error)
            raise
        changes = "the reversible" if isinstance(error, Overtaken) else "all"
        run.context.reporter.emit(StepDone("undo", f"{changes} changes to {member} were undone"))
        if journal.point_of_no_return is None:
            journal.remove()
            raise
        report_unfinished(run, f"{member} is unchanged, but other members have been repaired", error)
        raise


def mention(held: Held, error: BaseException) -> None:
    """Let the error that ends the run say that a fence stays, and name a command that goes on."""
    if isinstance(error, HastewardError):
        error.message = f"{error.message}; {held.message}"
        if error.hint.startswith("hasteward triage "):  # the rollback has just done that
            error.hint = held.hint
        elif "hasteward repair " not in error.hint:
            error.hint = f"{error.hint}\n{held.hint}".lstrip()


def report_unfinished(run: RepairRun, text: str, error: BaseException) -> None:
    """Emit a warning with the command that finishes the repair. If `error` is ours, raise it again with this
    hint.
    """
    hint = f"hasteward repair {run.cluster.flags}"
    run.context.reporter.emit(Warned("repair.unfinished", f"{text}; finish it with: {hint}"))
    if isinstance(error, HastewardError):
        raise RunFailed(f"{error.message}; {text}", hint=hint, code="repair.unfinished") from error


def roll_back(
    run: RepairRun, journal: StoredJournal, *, whole: bool = False, force: bool = False, replans: bool = False
) -> Held | None:
    """Undo the treatments that are not to be finished, the last one first; with `whole`, all that have begun.

    Returns the reason if a fence has to stay. The journal then keeps only what is left to do.
    """
    for place, record in reversed(list(enumerate(journal.records))):
        if not (record.begun if whole else record.backward):
            continue
        try:
            report = _look(run)
            _heal(
                run, HealRequest(journal.treatment(place), run.escrow, Direction.BACK, report, force, replans)
            )
        except Held as held:
            repair = f"hasteward repair {run.cluster.flags}"
            held.hint = held.hint or repair
            # before a new plan, an engine may also keep a fence that protects nothing
            reason = journal.held if replans else held.message
            journal.set(_left(journal) or journal.records, held=reason)
            text = f"{held.message} (undo --force lifts the fence all the same); go on with: {repair}"
            warning = Warned("undo.held", text)
            run.context.reporter.emit(StepDone("undo", held.message) if replans else warning)
            return held
        except (HastewardError, KeyboardInterrupt):
            text = f"the changes to {record.target.member} are not undone yet"
            hint = f"hasteward {'undo' if journal.point_of_no_return is None else 'repair'}"
            run.context.reporter.emit(
                Warned("undo.unfinished", f"{text}; continue with: {hint} {run.cluster.flags}")
            )
            raise
    return None


def _look(run: RepairRun) -> TriageReport | None:
    """The cluster as it is now: people and operators may have acted since the journal was written."""
    try:
        return triage_once(run.engine, replace(run.context, depth=Depth.PLAIN), run.cluster)
    except HastewardError as error:
        run.context.reporter.emit(StepDone("undo", f"the triage before the undo failed: {error.message}"))
        return None


def _left(journal: StoredJournal) -> tuple[Record, ...]:
    """The records with postponed acts, or with a fence that has stayed."""
    return tuple(record for record in journal.records if record.postponed or record.backward)


# --- treatments of an earlier run -------------------------------------------------------------------------


def leftover_plan(cluster: ClusterRef, journal: StoredJournal, *, only_back: bool = False) -> Plan:
    """The plan that finishes or undoes the treatments of a dead run."""
    where = f"{cluster.namespace}/{cluster.name}"
    back: list[Step] = []
    on: list[Act] = []
    for record in journal.records:
        if record.forward and not only_back:
            on += [one.act for one in record.entries if not one.over]
        else:
            back = undo_steps(record) + back
    members = ", ".join(dict.fromkeys(one.target.member for one in journal.records if one.begun))
    only_journal = not back and not only_back and any(record.forward for record in journal.records)
    verb = "finish" if on or only_journal else "undo"
    steps = (*(Step(act.text, act.reversal) for act in on), *back)
    notes = ("a fence stays as long as it protects data that is not captured",) if back else ()
    whom = f"{members} of {where}" if members else where
    return Plan(f"{verb} what run {journal.run} began on {whom}", steps, notes=notes)


@dataclass(frozen=True, slots=True)
class EarlierRun:
    """The result of `finish_earlier_run`. `treated` are the members whose treatments were finished.

    `journal` is set if acts are left that must wait until other members have been treated, or a fence
    that has stayed for the reason `held`.
    """

    agreed: bool
    treated: tuple[Target, ...] = ()
    journal: StoredJournal | None = None
    held: Held | None = None
    undone: tuple[Target, ...] = ()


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
    if any(record.backward for record in journal.records):
        plan = replace(plan, notes=(*plan.notes, "then the repair is planned anew, and that plan is shown"))
    with run.guarded():
        if not run.context.approve(plan):
            return EarlierRun(agreed=False)
        journal = reread_journal(run, journal)
        for place, record in enumerate(journal.records):
            if record.forward and not record.over:
                with contextlib.suppress(Overtaken):  # it is undone below, and planned anew
                    advance(run, journal.treatment(place))
        treated = tuple(record.target for record in journal.records if record.forward)
        undone = tuple(record.target for record in journal.records if record.backward)
        held = roll_back(run, journal, replans=True)
        if held or any(record.postponed for record in journal.records):
            return EarlierRun(agreed=True, treated=treated, journal=journal, held=held, undone=undone)
        journal.remove()
    return EarlierRun(agreed=True, treated=treated, undone=undone)


def reread_journal(run: RepairRun, journal: StoredJournal) -> StoredJournal:
    """Read the journal again under the Lease. Raises Refused if its run was alive and has continued."""
    again = unfinished(run.context, run.cluster)
    if again is None or again.records != journal.records:
        raise Refused(
            f"run {journal.run} has continued the repair of {run.cluster} in the meantime",
            hint=f"hasteward triage {run.cluster.flags}",
            code="journal.changed",
        )
    again.take_over()
    return again
