"""Repair: triage, gates, plan, escrow, and then one treatment after the other, all in one journal.

If the run is killed, the cluster is unchanged, or repaired, or has a journal. With a journal, the next
`repair` finishes the treatments that cannot be undone, undoes the others, and plans anew. `hasteward undo`
only undoes, if no treatment has passed its point of no return.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, Held, InvalidInput, Refused, RunFailed
from hasteward.domain.events import StepDone, Warned
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.repair import CAPTURE, HOLD, RepairPlan, RepairRequest, Target, words
from hasteward.domain.report import Authority, Health, Remediation, TriageReport
from hasteward.kit.helperpod import end_helper, left_helpers
from hasteward.kit.journal import StoredJournal, unfinished
from hasteward.pipelines import escrow
from hasteward.pipelines.approval import guarded
from hasteward.pipelines.escrow import Escrowed
from hasteward.pipelines.repair.decision import Refusal, Rule
from hasteward.pipelines.repair.executor import (
    EarlierRun,
    RepairRun,
    close_journal,
    finish_earlier_run,
    leftover_plan,
    mention,
    postponed_steps,
    report_unfinished,
    reread_journal,
    roll_back,
    treat,
    treat_member,
)
from hasteward.pipelines.repair.feasible import feasible
from hasteward.pipelines.repair.gates import all_recovering, decide
from hasteward.pipelines.repair.needs import try_needs
from hasteward.pipelines.repair.stopped import (
    StoppedMembers,
    continuation,
    describe_stop,
    members_stopped,
    plan_harmless_stop,
    plan_stop,
    releases,
    with_hanging,
)
from hasteward.pipelines.repair.watch import watch_plan, watch_recovery
from hasteward.pipelines.triage import triage_once, triage_started
from hasteward.plugins import Engine
from hasteward.ports.context import Approve, Depth, EngineContext
from hasteward.ports.repository import Repository

#: how long a run waits for members that it has started or disconnected itself
_RECOVERY_SECONDS = 60.0
_PAUSE_SECONDS = 3.0


@dataclass(frozen=True, slots=True)
class RepairResult:
    """The result of a repair. `before` and `after` are the reports; `after` is None if nothing was done.

    `settled` is the id of a dead run whose treatments were finished or undone first. `saved` describes
    each of the `snapshots`. `finished` and `undone` are the dead run's targets, by what became of them.
    `settled_job` is the `job` tag of the run that began them.
    """

    before: TriageReport | None
    after: TriageReport | None
    treated: tuple[Target, ...] = ()
    skipped: tuple[str, ...] = ()
    waiting: tuple[str, ...] = ()
    snapshots: tuple[str, ...] = ()
    settled: str = ""
    dry_run: bool = False
    saved: tuple[Escrowed, ...] = ()
    finished: tuple[Target, ...] = ()
    undone: tuple[Target, ...] = ()
    settled_job: str = ""

    @property
    def well(self) -> bool:
        """Whether the last triage found the cluster healthy; also True if there was none."""
        last = self.after or self.before
        return last is None or last.healthy


def _treated(
    result: RepairResult, after: TriageReport, targets: tuple[Target, ...], saved: list[Escrowed]
) -> RepairResult:
    snapshots = tuple(one.snapshot for one in saved)
    return replace(result, after=after, treated=targets, snapshots=snapshots, saved=tuple(saved))


def repair(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository | None,
    request: RepairRequest,
    *,
    open_on_demand: bool = False,
) -> RepairResult:
    """Repair `cluster`. Without a `repository`, a repair that has to save something is refused. With
    `open_on_demand`, the repository is not touched until a plan has something to save.

    If an engine supports `plan` but not `heal`, its plan is shown, and the run fails once the plan is
    approved.
    """
    for capability in (Capability.TRIAGE, Capability.PLAN):
        engine.require(capability)
    context = replace(context, depth=max(context.depth, Depth.DEEP))
    run = RepairRun(engine, context, cluster, repository, request)
    left = unfinished(context, cluster)
    if left is None:
        # The repository's errors come before a long triage, but never hold up a resumption.
        if repository is not None and not open_on_demand:
            run.escrow.require()
        return _triage_and_repair(run)
    first_job = min((record.job for record in left.records), default="")
    # One Lease for both parts: without it, our operator would take the journal for that of a dead run.
    with run.guarded():
        settled = finish_earlier_run(run, left)
        if not settled.agreed:
            return RepairResult(None, None, dry_run=True)
        # the copy has a new escrow: the cluster may be identified now that more servers answer
        result = _repair_rest(replace(run), settled)
    result = replace(result, finished=settled.treated, undone=settled.undone, settled_job=first_job)
    saved = (*run.escrow.snapshots, *result.saved)
    return replace(result, settled=left.run, snapshots=tuple(one.snapshot for one in saved), saved=saved)


def _repair_rest(run: RepairRun, settled: EarlierRun) -> RepairResult:
    """Repair what is left after the treatments of a dead run were finished or undone."""
    instance = run.request.instance
    if instance is not None and instance in {one.ordinal for one in settled.treated}:
        # the requested member was treated just now, and must not be treated twice
        after = _triage(run) if settled.journal is None else _finish_postponed(run, settled.journal)
        return RepairResult(None, after, treated=settled.treated, dry_run=after is None)
    if settled.journal is None:
        return _triage_and_repair(run, settled=True)
    if settled.held is None:
        return _plan_and_run(run, settled.journal, _triage_started(run))
    return _plan_and_run(run, settled.journal, _triage(run), settled.held)


def _triage(run: RepairRun) -> TriageReport:
    return triage_once(run.engine, run.context, run.cluster)


def _recovered(run: RepairRun, report: TriageReport) -> TriageReport:
    """Repeat the triage while all unhealthy members are recovering, for at most `_RECOVERY_SECONDS`.

    A member that was started a moment ago is never treated. If this run has started it, the run also waits
    for the outcome; otherwise the command that finishes a repair would have to be typed twice.
    """
    clock = run.context.clock
    deadline = clock.monotonic() + _RECOVERY_SECONDS
    while all_recovering(report) and not report.recovering and clock.monotonic() < deadline:
        first = next(one for one in report.assessments if one.remediation is Remediation.WAIT)
        run.context.reporter.emit(StepDone("triage", f"waiting for {first.member}: {first.reason}"))
        clock.sleep(_PAUSE_SECONDS)
        report = _triage(run)
    return report


def _triage_started(run: RepairRun, enough: Callable[[TriageReport], bool] = lambda _: False) -> TriageReport:
    return _recovered(run, triage_started(run.engine, run.context, run.cluster, enough))


def _triage_and_repair(run: RepairRun, *, settled: bool = False) -> RepairResult:
    """Triage the cluster and repair it, unless its operator turns out to need no help."""

    def shows_the_way(report: TriageReport) -> bool:
        stop = plan_harmless_stop(run.engine, run.context, run.cluster, report, quiet=True)
        return bool(stop.treatments or report.recovering)

    before = _triage_started(run, shows_the_way) if settled else _triage(run)
    if not before.recovering or _names_member(run.request):
        return _stop_and_repair(run, before)
    if not run.context.approve(watch_plan(before)):
        unready = [member for member in before.assessments if member.remediation is Remediation.WAIT]
        waiting = tuple(f"waiting for {member.member}: {member.reason}" for member in unready)
        return RepairResult(before, None, waiting=waiting, dry_run=True)
    after = watch_recovery(run, before)
    return RepairResult(before, after) if after.healthy else _stop_and_repair(run, after)


def _names_member(request: RepairRequest) -> bool:
    return request.instance is not None or request.promote is not None


def _stop_plan(run: RepairRun, before: TriageReport) -> RepairPlan:
    context = run.context
    if run.request.force:
        # after an earlier stop, a server that hangs again seems to be starting; --force does not wait for it
        context = replace(context, tuning=replace(context.tuning, heal_seconds=0))
    if context.depth is Depth.STOP:
        return plan_stop(run.engine, context, run.cluster, before)
    if before.authority is Authority.DIVERGED and _names_member(run.request):
        return RepairPlan(())  # a person has chosen, and that plan has its own fence
    return plan_harmless_stop(run.engine, context, run.cluster, before)


def _stop_and_repair(run: RepairRun, before: TriageReport) -> RepairResult:
    """First triage the members whose data can be read only while they are stopped. Without ``--deep=stop``,
    they are stopped only if nobody would notice it.
    """
    context = run.context
    plan = _stop_plan(run, before)
    if not plan.treatments:
        return _plan_and_run(run, None, before)
    try_needs(context, run.cluster, plan)
    last = "repair the cluster, or undo all of this" if plan.harmless else "undo all of this"
    with run.guarded():
        if not run.context.approve(describe_stop(run.cluster, plan, last)):
            if before.authority is Authority.DIVERGED and plan.harmless:
                return _plan_and_run(run, None, before)  # a dry run names the choices too
            return RepairResult(before, None, dry_run=True)
        with members_stopped(run, plan) as held:
            result = _start_stopped(run, held, context.approve, harmless=plan.harmless)
    if result is not None:
        if held.stays:  # the start was not approved, but this was no dry run
            raise held.stays
        return result
    if held.stays:
        return _plan_and_run(run, held.journal, held.report, held.stays)
    return _plan_and_run(run, None, with_hanging(_triage_started(run), held.report, held.members))


def _start_stopped(
    run: RepairRun, held: StoppedMembers, approve: Approve, *, harmless: bool
) -> RepairResult | None:
    """If no member serves, start the cluster from one of the stopped members: started again, they could not
    be read any more. None if there is no need for that.
    """
    seen = held.report
    records = held.journal.records
    # `harmless`: they would not serve if they were started again, so nothing more can be found out
    unclear = seen.authority is Authority.UNDETERMINABLE and not harmless and not seen.illegible
    if seen.primaries or unclear or len(records) > 1:
        return None
    decision = decide(seen, run.request)
    if isinstance(decision, Refusal):
        decision = feasible(run.engine, run.context, seen, decision)
        hints = (_with_stop(line, harmless=harmless) for line in decision.hint.splitlines())
        raise refused(replace(decision, hint="\n".join(hints)))
    starts = {Remediation.BOOTSTRAP, Remediation.PROMOTE}
    if [target.remediation in starts for target in decision.targets] != [True]:
        return None
    plan = _plan(run, seen, decision.targets)
    result = RepairResult(seen, None, skipped=decision.skipped, waiting=decision.waiting)
    last = tuple(Step(act.text, act.reversal) for act in releases(records[0]))
    if not approve(words(f"repair {run.cluster.namespace}/{run.cluster.name}", plan, after=last)):
        return replace(result, dry_run=True)
    held.continued = True
    held.journal.set((continuation(records[0], plan.treatments[0]),))
    treat_member(run, held.journal, 0)
    after = _conclude(run, held.journal)
    return _treated(result, after, decision.targets, run.escrow.snapshots)


def _with_stop(hint: str, *, harmless: bool) -> str:
    """The command, for members that can be read only while they are stopped."""
    if "hasteward " not in hint or hint.endswith("--deep=stop") or (harmless and "hasteward repair " in hint):
        return hint
    return f"{hint.removesuffix(' --deep')} --deep=stop"


def _plan_and_run(
    run: RepairRun, carried: StoredJournal | None, before: TriageReport, held: Held | None = None
) -> RepairResult:
    """`carried` is the journal of an earlier run that has postponed acts, or a fence that has stayed for the
    reason `held`. `before` is a current report.
    """
    with run.guarded():
        decision = decide(before, run.request)
        if isinstance(decision, Refusal):
            error = refused(feasible(run.engine, run.context, before, decision))
            if held:
                mention(held, error)
            raise error
        result = RepairResult(before, None, skipped=decision.skipped, waiting=decision.waiting)
        left = left_helpers(run.context, run.cluster)
        if not decision.targets and carried is None:
            return result if _offer_cleanup(run.context, run.cluster, left) else replace(result, dry_run=True)
        plan = _plan(run, before, decision.targets)
        first = escrow.steps(
            run.engine, run.cluster, decision.targets, wanted=run.request.escrow, silent=_silent(before)
        )
        plan = replace(plan, waits=(*plan.waits, *decision.waiting))
        title = f"repair {run.cluster.namespace}/{run.cluster.name}"
        if not run.context.approve(words(title, plan, before=first, after=postponed_steps(carried))):
            return replace(result, dry_run=True)
        run.engine.require(Capability.HEAL)
        _delete_helpers(run.context, run.cluster, left)
        _save_escrow(run, before, decision.targets, wanted=bool(first))
        after = _conclude(run, treat(run, plan, carried))
    return _treated(result, after, decision.targets, run.escrow.snapshots)


def _finish_postponed(run: RepairRun, carried: StoredJournal) -> TriageReport | None:
    """Execute the acts that an earlier run postponed; None if the plan was not approved."""
    with run.guarded():
        if not run.context.approve(Plan(f"finish what run {carried.run} began", postponed_steps(carried))):
            return None
        return _conclude(run, treat(run, RepairPlan(()), carried))


def _conclude(run: RepairRun, journal: StoredJournal) -> TriageReport:
    """Lift the fences that have stayed from before, triage again, and close the journal."""
    if held := roll_back(run, journal):
        raise held
    try:
        after = _triage(run)
        if any(record.target.remediation is Remediation.RELIEF for record in journal.records):
            after = _recovered(run, after)  # no act of a relief waits for the other members to reconnect
        close_journal(run, journal)
    except (HastewardError, KeyboardInterrupt) as error:
        report_unfinished(run, "all members have been treated, but the journal still exists", error)
        raise
    return after


def _plan(run: RepairRun, before: TriageReport, targets: tuple[Target, ...]) -> RepairPlan:
    if not targets:
        return RepairPlan(())
    plan = run.engine.require(Capability.PLAN).plan(
        context=run.context, cluster=run.cluster, report=before, targets=targets
    )
    _check_plan(plan, targets)
    if run.request.escrow and any(map(_may_save, targets)):
        run.escrow.require()
    try_needs(run.context, run.cluster, plan)
    return plan


def _may_save(target: Target) -> bool:
    """A relief may save what it deletes."""
    changes = target.remediation.overwrites or target.remediation is Remediation.RELIEF
    return changes or target.capture or bool(target.captures)


def _offer_cleanup(context: EngineContext, cluster: ClusterRef, left: list[str]) -> bool:
    """Delete the helper pods of dead runs if the user agrees; True if none are left."""
    if not left:
        return True
    title = f"clean up after dead runs on {cluster.namespace}/{cluster.name}"
    if not context.approve(Plan(title, _cleanup_steps(left))):
        return False
    _delete_helpers(context, cluster, left)
    return True


def _cleanup_steps(left: list[str]) -> tuple[Step, ...]:
    return tuple(
        Step(f"delete helper pod {name}, which another run left", Reversal.READ_ONLY) for name in left
    )


def _delete_helpers(context: EngineContext, cluster: ClusterRef, left: list[str]) -> None:
    """A triage that runs at the same time may lose its helper pod. It then reports what it could not read."""
    for name in left:
        end_helper(context, cluster.namespace, name)
        context.reporter.emit(StepDone("helper", f"deleted helper pod {name}, which another run left"))


def refused(refusal: Refusal) -> HastewardError:
    """The refusal as an error."""
    kind = InvalidInput if refusal.rule is Rule.UNKNOWN_MEMBER else Refused
    return kind(refusal.message, hint=refusal.hint, code=f"gate.{refusal.rule}")


def _check_plan(plan: RepairPlan, targets: tuple[Target, ...]) -> None:
    """Check that the engine's plan treats exactly the targets, and captures data before it is lost."""
    if tuple(treatment.target for treatment in plan.treatments) != targets:
        raise RunFailed(
            "the engine's plan does not treat the members that passed the gates", code="plan.other"
        )
    for treatment in plan.treatments:
        acts = treatment.acts
        losses = [
            place
            for place, act in enumerate(acts)
            if act.reversal is Reversal.FORWARD_ONLY and act.kind != HOLD
        ]
        captured = {act.member for act in acts[: losses[0] if losses else None] if act.kind == CAPTURE}
        target = treatment.target
        wanted = {target.member} if target.capture else set[str]()
        missing = sorted((wanted | set(target.captures)) - captured)
        if missing:
            raise RunFailed(
                f"the engine's plan would overwrite {', '.join(missing)} before its branch is captured",
                code="plan.no_capture",
            )


def _save_escrow(run: RepairRun, report: TriageReport, targets: tuple[Target, ...], *, wanted: bool) -> None:
    if not wanted:
        if not run.request.escrow:
            run.context.reporter.emit(
                Warned("escrow.none", "no backup is made before the repair (--no-escrow)")
            )
        return
    try:
        run.escrow.cluster_dump(_backup_source(report, targets))
    except Refused as error:
        # a cluster without data needs no backup if all that is overwritten is captured
        captured = all(one.capture for one in targets if one.remediation.overwrites)
        if not captured:
            error.hint = f"{error.hint}\n--no-escrow repairs without a backup of the cluster".lstrip()
        if not captured or error.code != "dump.empty":
            raise
        run.context.reporter.emit(Warned("escrow.none", f"no backup is made first: {error.message}"))
    for target in targets:
        if target.capture and target.member not in _silent(report):
            run.escrow.diverged_dump(target)


def _silent(report: TriageReport) -> set[str]:
    """The members of which only the files could be read."""
    return {one.member for one in report.assessments if one.health is Health.DOWN} & set(report.illegible)


def _backup_source(report: TriageReport, targets: tuple[Target, ...]) -> int | None:
    """The member to back up if the cluster has diverged, or may have: one whose branch the user keeps."""
    if report.authority is not Authority.DIVERGED and not report.illegible:
        return None
    given_up = {target.member for target in targets}
    kept = [name for name in report.donors if name not in given_up]
    return next((one.ordinal for one in report.assessments if one.member in kept), None)


@dataclass(frozen=True, slots=True)
class UndoResult:
    """`run` is the run that was undone, `undone` describes its acts; both are empty if there was nothing to
    undo.

    `kept` names where the data is that was live until then. `unseen` is the reason if it could not be
    determined whether there is a restore to undo.
    """

    run: str
    undone: tuple[str, ...]
    kept: tuple[str, ...] = ()
    dry_run: bool = False
    unseen: Refused | None = field(default=None, compare=False)
    untriaged: bool = False


def undo(
    engine: Engine, context: EngineContext, cluster: ClusterRef, run: str = "", *, force: bool = False
) -> UndoResult:
    """Undo the acts of an unfinished repair of `cluster`. If `run` is given, it must be that repair's id.

    Raises Refused if a forward-only act has begun, with the command that finishes the repair, and Held if a
    fence protects data, unless `force` is set.
    """
    engine.require(Capability.HEAL)
    journal = unfinished(context, cluster)
    if journal is None:
        with guarded(context, lock=cluster) as leased:
            done = _offer_cleanup(leased, cluster, left_helpers(leased, cluster))
        return UndoResult("", (), dry_run=not done)
    if run and run != journal.run:
        raise InvalidInput(
            f"the unfinished repair of {cluster} belongs to run {journal.run}, not to {run}",
            hint=f"hasteward undo {journal.run} {cluster.flags}",
            code="undo.other_run",
        )
    barrier = journal.point_of_no_return
    if barrier is not None:
        raise Refused(
            f"cannot undo any more: a forward-only step has begun ({barrier.act.text})",
            hint=f"hasteward repair {cluster.flags}",
            code="undo.forward_only",
        )
    plan = leftover_plan(cluster, journal, only_back=True)
    left = left_helpers(context, cluster)
    plan = replace(plan, steps=(*_cleanup_steps(left), *plan.steps))
    if force:
        plan = replace(plan, notes=("--force: its fences are lifted even if that loses data",))
    undoing = RepairRun(engine, context, cluster, None, RepairRequest(escrow=False))
    with undoing.guarded():
        if not undoing.context.approve(plan):
            return UndoResult(journal.run, (), dry_run=True)
        journal = reread_journal(undoing, journal)
        _delete_helpers(undoing.context, cluster, left)
        if held := roll_back(undoing, journal, whole=True, force=force):
            raise held
        journal.remove()
    return UndoResult(journal.run, tuple(step.text for step in plan.steps))
