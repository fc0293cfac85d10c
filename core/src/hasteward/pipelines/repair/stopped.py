"""Triage, including ``--deep=stop``: members are stopped so that their data can be read, and
started again.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, Held, Refused, RunFailed
from hasteward.domain.events import StepDone, Warned
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.repair import RELEASE, Act, Entry, Record, RepairPlan, RepairRequest, Treatment
from hasteward.domain.report import Authority, Health, TriageReport
from hasteward.kit.journal import StoredJournal, start
from hasteward.pipelines.repair.executor import RepairRun, advance, mention, new_record, roll_back
from hasteward.pipelines.repair.needs import try_needs
from hasteward.pipelines.triage import triage_once, triage_started
from hasteward.plugins import Engine
from hasteward.ports.context import Depth, EngineContext


@dataclass(frozen=True, slots=True)
class OfflineTriage:
    """The report, and whether the user agreed to stop the members."""

    report: TriageReport
    agreed: bool = True


def triage(engine: Engine, context: EngineContext, cluster: ClusterRef) -> TriageReport:
    """The engine's report on `cluster`; at `Depth.STOP`, that of `triage_stopped`."""
    report = triage_once(engine, context, cluster)
    if context.depth < Depth.STOP:
        return report
    return triage_stopped(engine, context, cluster, report).report


def triage_stopped(
    engine: Engine, context: EngineContext, cluster: ClusterRef, before: TriageReport
) -> OfflineTriage:
    """Stop the members whose data can be read only then, read it, and start them again.

    Returns the report that is made afterwards; what the members' data showed is emitted as an event. If the
    run is killed, a journal is left, and `hasteward undo` starts the members again.
    """
    plan = plan_stop(engine, context, cluster, before)
    if not plan.treatments:
        return OfflineTriage(before)
    try_needs(context, cluster, plan)
    run = RepairRun(engine, context, cluster, None, RepairRequest(escrow=False))
    with run.guarded():
        if not run.context.approve(describe_stop(cluster, plan)):
            return OfflineTriage(before, agreed=False)
        with members_stopped(run, plan) as held:
            pass
    if held.stays:
        return OfflineTriage(held.report)
    return OfflineTriage(with_hanging(triage_started(engine, context, cluster), held.report, held.members))


def with_hanging(now: TriageReport, then: TriageReport, stopped: Collection[str]) -> TriageReport:
    """`now`, in which the members that were `stopped` and hang again are illegible, if nothing else was
    unknown `then`, during the stop. Another stop would end the same way, so a person may decide.
    """
    hanging = [one.member for one in now.assessments if one.member in stopped and one.health is Health.DOWN]
    unread = now.authority is Authority.UNDETERMINABLE and not now.illegible
    read = bool(then.illegible) or then.authority in {Authority.PROVABLE, Authority.DIVERGED}
    unchanged = now.primaries == then.primaries and set(then.donors) <= set(now.donors)
    if not (hanging and unread and read and now.primaries and unchanged):
        return now
    return replace(
        now,
        illegible=tuple(dict.fromkeys((*then.illegible, *hanging))),
        newest=tuple(name for name in then.newest if name not in hanging),
        diagnoses=tuple(replace(one, remedy="") if one.member in hanging else one for one in now.diagnoses),
    )


def plan_harmless_stop(
    engine: Engine, context: EngineContext, cluster: ClusterRef, before: TriageReport, *, quiet: bool = False
) -> RepairPlan:
    """The engine's plan if it is needed and nobody would notice it; otherwise an empty one."""
    in_doubt = before.authority in {Authority.UNDETERMINABLE, Authority.DIVERGED}
    if not engine.supports("plan_stop") or before.primaries or not in_doubt:
        return RepairPlan(())
    plan = plan_stop(engine, context, cluster, before, quiet=quiet)
    return plan if plan.harmless else RepairPlan(())


def plan_stop(
    engine: Engine, context: EngineContext, cluster: ClusterRef, before: TriageReport, *, quiet: bool = False
) -> RepairPlan:
    """The engine's plan, which must be reversible. If it has none, an empty plan and, unless `quiet`, a
    warning.
    """
    if not engine.supports("plan_stop"):
        context.reporter.emit(
            Warned(
                "triage.no_stop", f"engine {engine.info.name} cannot stop members; this is a --deep triage"
            )
        )
        return RepairPlan(())
    try:
        plan = engine.hooks.plan_stop(context=context, cluster=cluster, report=before)
    except Refused as error:
        if not quiet:
            context.reporter.emit(Warned("triage.not_stopped", f"no member is stopped: {error.message}"))
        return RepairPlan(())
    for treatment in plan.treatments:
        if any(act.reversal is Reversal.FORWARD_ONLY for act in treatment.acts):
            raise RunFailed(
                f"the engine would stop {treatment.target.member} in a way that cannot be undone",
                code="plan.forward_only",
            )
    return plan


def _members(plan: RepairPlan) -> str:
    if plan.harmless:
        return "all members"
    return ", ".join(treatment.target.member for treatment in plan.treatments)


def describe_stop(cluster: ClusterRef, plan: RepairPlan, last: str = "undo all of this") -> Plan:
    """The plan to confirm. It undoes everything itself, unless the `last` step says something else."""
    acts = [act for treatment in plan.treatments for act in treatment.acts]
    steps = [Step(act.text, act.reversal) for act in acts]
    members = _members(plan)
    return Plan(
        f"stop {members} of {cluster.namespace}/{cluster.name} to read their data",
        (*steps, Step(f"read {members}"), Step(last)),
        notes=(*(f"{one.target.member}: {one.target.reason}" for one in plan.treatments), *plan.notes),
    )


@dataclass(slots=True)
class StoppedMembers:
    """The members are stopped, and `report` is what their data shows.

    If the caller sets `continued`, nothing is undone, and the caller has to close the journal. `stays`
    is set afterwards if the members cannot be started again without a repair.
    """

    journal: StoredJournal
    report: TriageReport
    continued: bool = False
    stays: Held | None = None

    @property
    def members(self) -> set[str]:
        """Their names."""
        return {record.target.member for record in self.journal.records}


@contextlib.contextmanager
def members_stopped(run: RepairRun, plan: RepairPlan) -> Iterator[StoppedMembers]:
    """Stop the members and triage. Afterwards everything is undone, unless `continued` is set."""
    records = tuple(new_record(run, treatment) for treatment in plan.treatments)
    journal = start(run.context, run.cluster, records)
    held = None
    try:
        for place in range(len(journal.records)):
            advance(run, journal.treatment(place))
        # the report also mentions our own fence; only the authority matters here
        report = triage_once(run.engine, run.context, run.cluster)
        were = "were" if plan.harmless else "was"
        text = f"while {_members(plan)} {were} stopped: {report.authority_reason}"
        run.context.reporter.emit(StepDone("triage", text))
        held = StoppedMembers(journal, report)
        yield held
    except BaseException as error:
        if (held is None or not held.continued) and (stays := _let_go(run, journal)):
            mention(stays, error)
        raise
    if not held.continued:
        held.stays = _let_go(run, journal)


def _let_go(run: RepairRun, journal: StoredJournal) -> Held | None:
    """Undo everything and remove the journal. If that fails, say how, because it blocks every repair."""
    if stays := roll_back(run, journal, whole=True):
        return stays
    try:
        journal.remove()
    except (HastewardError, KeyboardInterrupt):
        text = f"the journal still exists; remove it with: hasteward undo {run.cluster.flags}"
        run.context.reporter.emit(Warned("undo.unfinished", text))
        raise
    return None


def releases(stopped: Record) -> tuple[Act, ...]:
    """The acts that undo what stopped the members. An act's argument ``release`` is the text for that."""
    done = [entry.act for entry in stopped.entries if entry.act.reversal is Reversal.REVERSIBLE]
    return tuple(
        Act(
            f"release-{act.id}",
            RELEASE,
            act.member,
            act.args.get("release") or f"undo: {act.text}",
            Reversal.READ_ONLY,
            {"of": act.id},
        )
        for act in reversed(done)
    )


def continuation(stopped: Record, treatment: Treatment) -> Record:
    """A treatment that was planned while the members were stopped. What stopped them is undone at its end."""
    acts = (*treatment.acts, *releases(stopped))
    return replace(
        stopped,
        target=treatment.target,
        preconditions={**stopped.preconditions, **treatment.preconditions},
        entries=(*stopped.entries, *map(Entry, acts)),
    )
