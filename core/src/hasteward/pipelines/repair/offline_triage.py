"""Triage with ``--deep=stop``: stop members so that their data can be read, and start them again."""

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
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.pipelines.common.helper_failures import helper_failure
from hasteward.pipelines.common.journal import StoredJournal, create_journal
from hasteward.pipelines.common.site import site_of
from hasteward.pipelines.repair.executor import (
    RepairRun,
    add_fence_to_error,
    execute_treatment,
    new_record,
    roll_back,
    warn_of_fence,
)
from hasteward.pipelines.triage.run import triage_after_start, triage_once
from hasteward.plugins import Engine
from hasteward.ports.context import Depth, EngineContext


@dataclass(frozen=True, slots=True)
class OfflineTriage:
    """The report, and whether the user agreed to stop the members."""

    report: TriageReport
    agreed: bool = True


def triage(engine: Engine, context: EngineContext, cluster: ClusterRef) -> TriageReport:
    """Return the engine's report on `cluster`. At `Depth.STOP`, members may be stopped to read their data."""
    report = triage_once(engine, context, cluster)
    if context.depth < Depth.STOP:
        return report
    return triage_stopped(engine, context, cluster, report).report


def triage_stopped(
    engine: Engine, context: EngineContext, cluster: ClusterRef, before: TriageReport
) -> OfflineTriage:
    """Stop the members whose data cannot be read while they run, read it, and start them again.

    `before` is the triage of the running members; it is returned if nothing is stopped. Otherwise the result
    has a new triage from after the restart, or the triage of the stopped members if they must stay fenced. If
    the run is killed, a journal is left, and `hasteward undo` starts the members again.
    """
    plan = plan_stop(engine, context, cluster, before)
    if not plan.treatments:
        return OfflineTriage(before)
    site_of(context).require_admission(context, cluster, plan)
    run = RepairRun(engine, context, cluster, None, RepairRequest(escrow=False))
    with run.guarded():
        if not run.context.approve(describe_stop(cluster, plan)):
            return OfflineTriage(before, agreed=False)
        with members_stopped(run, plan) as stopped:
            pass  # Entering the block stops and reads the members; leaving it starts them again.
    if stopped.stays:
        return OfflineTriage(stopped.report)
    return OfflineTriage(
        mark_hanging_illegible(triage_after_start(engine, context, cluster), stopped.report, stopped.members)
    )


def mark_hanging_illegible(now: TriageReport, then: TriageReport, stopped: Collection[str]) -> TriageReport:
    """Return the report `now`, with the members that hang again after a stop marked as illegible.

    "Illegible" means that no further reading helps, and allows the user to decide with ``--force``. Without
    the mark the repair could only ask for another stop, which would end the same way.

    `then` is the report from the time when the members were `stopped`. The mark is set only if that report
    lacked no evidence, and the primary and the donors of that time are still there.
    """
    down = [member.member for member in now.assessments if member.health is Health.DOWN]
    hanging = [name for name in down if name in stopped]
    lacks_evidence = now.authority is Authority.UNDETERMINABLE and not now.illegible
    was_fully_read = bool(then.illegible) or then.authority in {Authority.PROVABLE, Authority.DIVERGED}
    has_same_roles = now.primaries == then.primaries and set(then.donors) <= set(now.donors)
    if not (hanging and lacks_evidence and was_fully_read and now.primaries and has_same_roles):
        return now
    diagnoses = [
        replace(finding, remedy="") if finding.member in hanging else finding for finding in now.diagnoses
    ]
    return replace(
        now,
        illegible=tuple(dict.fromkeys((*then.illegible, *hanging))),
        newest=tuple(name for name in then.newest if name not in hanging),
        diagnoses=tuple(diagnoses),
    )


def plan_harmless_stop(
    engine: Engine, context: EngineContext, cluster: ClusterRef, before: TriageReport, *, quiet: bool = False
) -> RepairPlan:
    """Return the engine's plan to stop members if no client would notice it, otherwise an empty plan.

    A stop is considered only if there is no primary, and it is unclear whose data should stay. `quiet`
    suppresses the warning if the engine refuses to stop them.
    """
    in_doubt = before.authority in {Authority.UNDETERMINABLE, Authority.DIVERGED}
    if not engine.supports("plan_stop") or before.primaries or not in_doubt:
        return RepairPlan(())
    plan = plan_stop(engine, context, cluster, before, quiet=quiet)
    return plan if plan.harmless else RepairPlan(())


def plan_stop(
    engine: Engine, context: EngineContext, cluster: ClusterRef, before: TriageReport, *, quiet: bool = False
) -> RepairPlan:
    """Return the engine's plan to stop members so that their data can be read.

    If the engine cannot or will not stop them, the plan is empty, with a warning. `quiet` suppresses the
    warning about a refusal. Raises RunFailed if the plan could not be undone.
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
                hint="report this as a bug of the engine",
                code="plan.forward_only",
            )
    return plan


def _describe_members(plan: RepairPlan) -> str:
    """Name the members that the plan stops, for a message. A harmless stop is of all members."""
    if plan.harmless:
        return "all members"
    return ", ".join(treatment.target.member for treatment in plan.treatments)


def describe_stop(cluster: ClusterRef, plan: RepairPlan, last: str = "undo all of this") -> Plan:
    """Return the plan that the user confirms for a stop. `last` is the text of its final step."""
    steps = []
    reasons = []
    for treatment in plan.treatments:
        steps += [Step(act.text, act.reversal) for act in treatment.acts]
        reasons.append(f"{treatment.target.member}: {treatment.target.reason}")
    members = _describe_members(plan)
    return Plan(
        f"stop {members} of {cluster.namespace}/{cluster.name} to read their data",
        (*steps, Step(f"read {members}"), Step(last)),
        notes=(*reasons, *plan.notes),
    )


@dataclass(slots=True)
class StoppedMembers:
    """Members that are stopped for a triage, and the `report` on what their data shows.

    The caller sets `continued` if a repair goes on from the stop. Then nothing is undone, and the caller has
    to close the journal. `stays` is set afterwards if the members cannot be started again without a repair.
    """

    journal: StoredJournal
    report: TriageReport
    continued: bool = False
    stays: Held | None = None

    @property
    def members(self) -> set[str]:
        """The names of the stopped members."""
        return {record.target.member for record in self.journal.records}


@contextlib.contextmanager
def members_stopped(run: RepairRun, plan: RepairPlan) -> Iterator[StoppedMembers]:
    """Stop the members, triage the cluster, and yield the result while they stay stopped.

    The stop is undone at the end of the block, also after an error. A caller that goes on to repair the
    stopped members prevents that by setting `continued` on the result.
    """
    records = tuple(new_record(run, treatment) for treatment in plan.treatments)
    journal = create_journal(run.context, run.cluster, records)
    stopped = None
    try:
        for index in range(len(journal.records)):
            execute_treatment(run, journal.treatment(index))
        # the report also mentions our own fence; only the authority matters here
        report = triage_once(run.engine, run.context, run.cluster)
        were = "were" if plan.harmless else "was"
        finding = report.authority_reason
        if failure := helper_failure(run.context, quoted_in=finding):
            finding = failure.message  # once, not for each member
        text = f"while {_describe_members(plan)} {were} stopped: {finding}"
        run.context.reporter.emit(StepDone("triage", text))
        stopped = StoppedMembers(journal, report)
        yield stopped
    except BaseException as error:
        is_continued = stopped is not None and stopped.continued
        stays = None if is_continued else _undo_stop(run, journal)
        if stays:
            add_fence_to_error(stays, error)
        raise
    if not stopped.continued:
        stopped.stays = _undo_stop(run, journal)


def _undo_stop(run: RepairRun, journal: StoredJournal) -> Held | None:
    """Undo the stop and remove its journal. If a fence has to stay, return the reason instead.

    A journal that is left behind blocks every repair, so a warning says how to remove it.
    """
    if stays := roll_back(run, journal, whole=True):
        warn_of_fence(run, stays)
        return stays
    try:
        journal.remove()
    except HastewardError, KeyboardInterrupt:
        text = Hint("the journal still exists; remove it with: ", Suggestion("undo", run.cluster.flags))
        run.context.reporter.emit(Warned("undo.unfinished", text))
        raise
    return None


def release_acts(stopped: Record) -> tuple[Act, ...]:
    """Return the acts that lift a stop, for the end of a repair that goes on from that stop.

    There is one for each reversible act in the record `stopped`, last act first.
    """
    done = [entry.act for entry in stopped.entries if entry.act.reversal is Reversal.REVERSIBLE]
    return tuple(
        Act(f"release-{act.id}", RELEASE, act.member, act.release_text, Reversal.READ_ONLY, {"of": act.id})
        for act in reversed(done)
    )


def continued_record(stopped: Record, treatment: Treatment) -> Record:
    """Return the journal record of a stop, extended by a treatment that was planned during the stop.

    The acts that undo the stop come last.
    """
    acts = (*treatment.acts, *release_acts(stopped))
    return replace(
        stopped,
        target=treatment.target,
        preconditions={**stopped.preconditions, **treatment.preconditions},
        entries=(*stopped.entries, *map(Entry, acts)),
    )
