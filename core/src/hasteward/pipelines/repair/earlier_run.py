"""Finish or undo the treatments that a dead run has left in its journal."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, replace

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Held, Overtaken, Refused
from hasteward.domain.events import StepDone
from hasteward.domain.plan import Plan, Step
from hasteward.domain.repair import CAPTURE, Act, Record, Target
from hasteward.domain.suggestion import Suggestion
from hasteward.pipelines.common.journal import StoredJournal, load_journal
from hasteward.pipelines.repair.executor import (
    RepairRun,
    acts_to_undo,
    execute_treatment,
    roll_back,
    undo_steps,
)


def _undo_plan(cluster: ClusterRef, journal: StoredJournal) -> Plan:
    """Return the plan that undoes all treatments in the journal of a dead run, last first."""
    steps = [step for record in reversed(journal.records) for step in undo_steps(record)]
    notes = ("a fence stays as long as it protects data that is not captured",) if steps else ()
    return Plan(f"undo {_describe_work(cluster, journal)}", tuple(steps), notes=notes)


def leftover_plan(cluster: ClusterRef, journal: StoredJournal, *, only_back: bool = False) -> Plan:
    """Return the plan with which a repair goes on from the journal of a dead run.

    A treatment that is complete or past its point of no return (`forward`) is finished. The others are taken
    back, last first, unless their fences are still needed. With `only_back`, return the plan of `undo`.
    """
    if only_back:
        return _undo_plan(cluster, journal)
    steps: list[Step] = []
    to_take_back: list[Act] = []
    for record in journal.records:
        if record.forward:
            steps += [Step(entry.act.text, entry.act.reversal) for entry in record.entries if not entry.over]
        else:
            to_take_back = acts_to_undo(record) + to_take_back
    if to_take_back:
        steps.append(Step("keep that run's fences until the end of the repair, if they are still needed"))
        steps += [Step(f"otherwise take back: {act.text}", act.reversal) for act in to_take_back]
    verb = "finish" if all(record.forward for record in journal.records) else "continue"
    return Plan(f"{verb} {_describe_work(cluster, journal)}", tuple(steps))


def _describe_work(cluster: ClusterRef, journal: StoredJournal) -> str:
    """Return a phrase such as "what run ab12 began on pg-2 of db/pg", for the title of a plan."""
    where = f"{cluster.namespace}/{cluster.name}"
    begun = [record.target.member for record in journal.records if record.begun]
    members = ", ".join(dict.fromkeys(begun))
    subject = f"{members} of {where}" if members else where
    return f"what run {journal.run} began on {subject}"


@dataclass(frozen=True, slots=True)
class EarlierRun:
    """The result of `finish_earlier_run`.

    `agreed` is False if the plan was not approved. `treated` and `undone` are the members whose treatments
    were finished and undone. `journal` is set if work is left: acts that must wait until other members have
    been treated, or a fence that must stay. `held` then says why the fence stays.
    """

    agreed: bool
    treated: tuple[Target, ...] = ()
    journal: StoredJournal | None = None
    held: Held | None = None
    undone: tuple[Target, ...] = ()


def finish_earlier_run(run: RepairRun, journal: StoredJournal) -> EarlierRun:
    """Finish the treatments of a dead run that are past their point of no return, and undo the others.

    The journal has a record for each member's treatment: `forward` if it is to be finished, `backward` if it
    is to be undone, and `over` if all its acts are done or postponed. The caller then plans the rest of the
    repair anew.
    """
    plan = leftover_plan(run.cluster, journal)
    has_postponed_acts = any(record.postponed for record in journal.records)
    # Postponed acts wait for other members, so they become part of the caller's new plan.
    if has_postponed_acts and not plan.steps:
        return EarlierRun(agreed=True, journal=journal)
    if any(record.forward and _has_pending_capture(record) for record in journal.records):
        run.escrow.require()
        run.escrow.expect_save()
    plan = replace(plan, steps=plan.steps or (Step("remove its journal; nothing else is left of it"),))
    if any(record.backward for record in journal.records):
        plan = replace(plan, notes=(*plan.notes, "then the repair is planned again, and that plan is shown"))
    with run.guarded():
        if not run.context.approve(plan):
            return EarlierRun(agreed=False)
        journal = reread_journal(run, journal)
        for index, record in enumerate(journal.records):
            if record.forward and not record.over:
                with contextlib.suppress(Overtaken):  # it is undone below, and planned anew
                    execute_treatment(run, journal.treatment(index))
        treated = tuple(record.target for record in journal.records if record.forward)
        unfinished = [record.target for record in journal.records if record.backward]
        held = roll_back(run, journal, replans=True)
        if held:
            run.context.reporter.emit(StepDone("heal", held.message))
        still_fenced = [record.target for record in journal.records if record.backward]
        # An earlier attempt at a finished treatment had only its fence left.
        finished = {(target.member, target.remediation) for target in treated}
        lifted = [target for target in unfinished if target not in still_fenced]
        undone = tuple(target for target in lifted if (target.member, target.remediation) not in finished)
        if held or any(record.postponed for record in journal.records):
            return EarlierRun(agreed=True, treated=treated, journal=journal, held=held, undone=undone)
        journal.remove()
    return EarlierRun(agreed=True, treated=treated, undone=undone)


def _has_pending_capture(record: Record) -> bool:
    """Return whether the treatment still has to save a member's files, for which it needs the repository."""
    return any(entry.act.kind == CAPTURE and not entry.over for entry in record.entries)


def reread_journal(run: RepairRun, journal: StoredJournal) -> StoredJournal:
    """Read the journal again now that this run holds the Lease, take it over, and return it.

    `journal` was read before the Lease was taken. If it has changed since, its run was not dead and the
    approved plan is outdated, so Refused is raised.
    """
    current = load_journal(run.context, run.cluster)
    if current is None or current.records != journal.records:
        raise Refused(
            f"run {journal.run} has continued the repair of {run.cluster} in the meantime",
            hint=Suggestion("triage", run.cluster.flags),
            code="journal.changed",
        )
    current.take_over()
    return current
