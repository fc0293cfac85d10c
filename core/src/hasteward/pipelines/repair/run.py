"""Repair: triage, gates, plan, escrow, and then one treatment after the other, all in one journal.

If the run is killed, the cluster is unchanged, or repaired, or has a journal. With a journal, the next
`repair` finishes the treatments that cannot be undone, undoes the others, and plans anew. `hasteward undo`
only undoes, if no treatment has passed its point of no return.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, Held, InvalidInput, Refused, RunFailed
from hasteward.domain.events import Warned
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.repair import (
    CAPTURE,
    HOLD,
    RepairPlan,
    RepairRequest,
    Target,
    Treatment,
    describe_repair,
)
from hasteward.domain.report import Authority, Health, Remediation, TriageReport
from hasteward.domain.suggestion import CommandHint, Hint, Suggestion, with_commands, with_flags
from hasteward.pipelines.backup import escrow
from hasteward.pipelines.backup.escrow import EscrowSnapshot
from hasteward.pipelines.common.helper_failures import helper_failure
from hasteward.pipelines.common.journal import StoredJournal, load_journal
from hasteward.pipelines.common.site import site_of
from hasteward.pipelines.common.waiting import Wait
from hasteward.pipelines.repair.decision import GateRefusal, GateRule
from hasteward.pipelines.repair.earlier_run import (
    EarlierRun,
    finish_earlier_run,
)
from hasteward.pipelines.repair.executor import (
    RepairRun,
    add_fence_to_error,
    close_journal,
    execute_plan,
    postponed_steps,
    report_unfinished,
    roll_back,
    treat_member,
)
from hasteward.pipelines.repair.feasibility import with_feasible_choices
from hasteward.pipelines.repair.gates import all_recovering, decide
from hasteward.pipelines.repair.helper_pods import delete_helpers, offer_cleanup
from hasteward.pipelines.repair.offline_triage import (
    StoppedMembers,
    continued_record,
    describe_stop,
    mark_hanging_illegible,
    members_stopped,
    plan_harmless_stop,
    plan_stop,
    release_acts,
)
from hasteward.pipelines.repair.watch import watch_plan, watch_recovery
from hasteward.pipelines.triage.run import triage_after_start, triage_once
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
    saved: tuple[EscrowSnapshot, ...] = ()
    finished: tuple[Target, ...] = ()
    undone: tuple[Target, ...] = ()
    settled_job: str = ""

    @property
    def well(self) -> bool:
        """Whether the last triage found the cluster healthy; also True if there was none."""
        last = self.after or self.before
        return last is None or last.healthy


def _final_result(
    result: RepairResult, after: TriageReport, targets: tuple[Target, ...], saved: list[EscrowSnapshot]
) -> RepairResult:
    """Return `result` completed with the final report, the treated members and the saved snapshots."""
    snapshots = tuple(escrowed.snapshot for escrowed in saved)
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
    """Repair `cluster`, after finishing or undoing what a dead run has left in its journal.

    Without a `repository`, a repair that has to save something is refused. With `open_on_demand`, the
    repository is not touched until a plan has something to save. If an engine supports `plan` but not `heal`,
    its plan is shown, and the run fails once the plan is approved.
    """
    for capability in (Capability.TRIAGE, Capability.PLAN):
        engine.require(capability)
    context = replace(context, depth=max(context.depth, Depth.DEEP))
    run = RepairRun(engine, context, cluster, repository, request)
    journal = load_journal(context, cluster)
    if journal is None:
        # Report a bad repository before a long triage. A resumed repair is not held up by this check.
        if repository is not None and not open_on_demand:
            run.escrow.require()
        return _triage_and_repair(run)
    # This run may add treatments of its own to the journal.
    earlier_run = journal.run
    first_job = min((record.job for record in journal.records), default="")
    # One Lease for both parts: without it, our operator would take the journal for that of a dead run.
    with run.guarded():
        earlier = finish_earlier_run(run, journal)
        if not earlier.agreed:
            return RepairResult(None, None, dry_run=True)
        # A copy of the run has a new escrow, which may identify the cluster now that more servers answer.
        result = _repair_rest(replace(run), earlier)
    result = replace(result, finished=earlier.treated, undone=earlier.undone, settled_job=first_job)
    saved = (*run.escrow.snapshots, *result.saved)
    return replace(
        result, settled=earlier_run, snapshots=tuple(escrowed.snapshot for escrowed in saved), saved=saved
    )


def _repair_rest(run: RepairRun, earlier: EarlierRun) -> RepairResult:
    """Repair what is left after the treatments of a dead run were finished or undone.

    `earlier.journal` is set if that run still has postponed acts or a fence; the new plan then includes them.
    The triage waits for servers that were just started, unless a fence had to stay (`earlier.held`).
    """
    instance = run.request.instance
    if instance is not None and instance in {target.ordinal for target in earlier.treated}:
        # the requested member was treated just now, and must not be treated twice
        after = _triage(run) if earlier.journal is None else _finish_postponed(run, earlier.journal)
        return RepairResult(None, after, treated=earlier.treated, dry_run=after is None)
    if earlier.journal is None:
        return _triage_and_repair(run, after_earlier_run=True)
    if earlier.held is None:
        return _plan_and_run(run, earlier.journal, _triage_started(run))
    return _plan_and_run(run, earlier.journal, _triage(run), earlier.held)


def _triage(run: RepairRun) -> TriageReport:
    return triage_once(run.engine, run.context, run.cluster)


def _wait_for_recovery(run: RepairRun, report: TriageReport) -> TriageReport:
    """Repeat the triage while all unhealthy members only need time, for at most `_RECOVERY_SECONDS`.

    A repair never treats a member that is still starting. Without this wait, a run that has just started
    members would end undecided, and the user would have to repeat the command. There is no wait if the
    database's operator is ending an outage (`report.recovering`): `watch_recovery` is for that.
    """
    wait = Wait(run.context, "triage", "the members to recover")
    while all_recovering(report) and not report.recovering and wait.waited < _RECOVERY_SECONDS:
        first = next(member for member in report.assessments if member.remediation is Remediation.WAIT)
        wait.sleep(_PAUSE_SECONDS, f"{first.member}: {first.reason}")
        report = _triage(run)
    return report


def _triage_started(run: RepairRun, enough: Callable[[TriageReport], bool] = lambda _: False) -> TriageReport:
    """Triage after members were started: wait until they answer, and then while they are recovering.

    The first wait ends early if `enough` accepts a report.
    """
    return _wait_for_recovery(run, triage_after_start(run.engine, run.context, run.cluster, enough))


def _triage_and_repair(run: RepairRun, *, after_earlier_run: bool = False) -> RepairResult:
    """Triage the cluster and repair it, unless the database's operator recovers it without help.

    `after_earlier_run` means that a dead run was just finished or undone, so servers may still be starting.
    """

    def has_next_step(report: TriageReport) -> bool:
        """Return whether the repair can go on, with a harmless stop or by watching the operator."""
        stop = plan_harmless_stop(run.engine, run.context, run.cluster, report, quiet=True)
        return bool(stop.treatments or report.recovering)

    before = _triage_started(run, has_next_step) if after_earlier_run else _triage(run)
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
    """Return the plan that stops members so that their data can be read; it is empty if none is stopped.

    Without ``--deep=stop``, only a stop that no client would notice is planned.
    """
    context = run.context
    if run.request.force:
        # After an earlier stop, a server that hangs again looks as if it were starting, and the engine would
        # give it `heal_seconds` before stopping it. --force does not wait for that.
        context = replace(context, tuning=replace(context.tuning, heal_seconds=0))
    if context.depth is Depth.STOP:
        return plan_stop(run.engine, context, run.cluster, before)
    if before.authority is Authority.DIVERGED and _names_member(run.request):
        return RepairPlan(())  # a person has chosen, and that plan has its own fence
    return plan_harmless_stop(run.engine, context, run.cluster, before)


def _stop_and_repair(run: RepairRun, before: TriageReport) -> RepairResult:
    """Repair the cluster, after examining the members whose data can be read only while they are stopped.

    Without ``--deep=stop``, they are stopped only if no client would notice it.
    """
    context = run.context
    plan = _stop_plan(run, before)
    if not plan.treatments:
        return _plan_and_run(run, None, before)
    site_of(context).require_admission(context, run.cluster, plan)
    last_step = "repair the cluster, or undo all of this" if plan.harmless else "undo all of this"
    if not plan.harmless:
        run.escrow.expect_stop()
    with run.guarded():
        if not run.context.approve(describe_stop(run.cluster, plan, last_step)):
            if before.authority is Authority.DIVERGED and plan.harmless:
                return _plan_and_run(run, None, before)  # a dry run names the choices too
            return RepairResult(before, None, dry_run=True)
        with members_stopped(run, plan) as stopped:
            result = _start_from_stopped(run, stopped, context.approve, harmless=plan.harmless)
    if result is not None:
        # `stays` is the error that says why the members cannot be started again without a repair.
        if stopped.stays:
            raise stopped.stays
        return result
    if stopped.stays:
        return _plan_and_run(run, stopped.journal, stopped.report, stopped.stays)
    return _plan_and_run(
        run, None, mark_hanging_illegible(_triage_started(run), stopped.report, stopped.members)
    )


def _start_from_stopped(
    run: RepairRun, stopped: StoppedMembers, approve: Approve, *, harmless: bool
) -> RepairResult | None:
    """If there is no primary, bootstrap or promote a member while the members are still stopped.

    Once they are started again, their data could no longer be read. Return None if this does not apply, so
    that the ordinary repair follows. `approve` confirms the repair's plan; the stop was confirmed already.
    `harmless` means that the stopped members were not serving anyway.
    """
    report = stopped.report
    records = stopped.journal.records
    # Starting the members may bring more evidence, but not after a harmless stop: they would not serve.
    may_learn_more = report.authority is Authority.UNDETERMINABLE and not harmless and not report.illegible
    if report.primaries or may_learn_more or len(records) > 1:
        return None
    decision = decide(report, run.request)
    if isinstance(decision, GateRefusal):
        decision = _explained(run, report, decision)
        raise refusal_error(replace(decision, hint=_with_stop(decision.hint, harmless=harmless)))
    starts = {Remediation.BOOTSTRAP, Remediation.PROMOTE}
    if len(decision.targets) != 1 or decision.targets[0].remediation not in starts:
        return None
    plan = _checked_plan(run, report, decision.targets)
    result = RepairResult(report, None, skipped=decision.skipped, waiting=decision.waiting)
    release_steps = tuple(Step(act.text, act.reversal) for act in release_acts(records[0]))
    if not approve(
        describe_repair(f"repair {run.cluster.namespace}/{run.cluster.name}", plan, after=release_steps)
    ):
        return replace(result, dry_run=True)
    delete_helpers(run.context, run.cluster, site_of(run.context).abandoned_helpers(run.context, run.cluster))
    # From here on the stop is part of the treatment, whose last acts lift it.
    stopped.continued = True
    stopped.journal.set((continued_record(records[0], plan.treatments[0]),))
    treat_member(run, stopped.journal, 0)
    after = _conclude(run, stopped.journal)
    return _final_result(result, after, decision.targets, run.escrow.snapshots)


def _explained(run: RepairRun, report: TriageReport, refusal: GateRefusal) -> GateRefusal:
    """Return a gate's refusal with what a person can do: remove the cause of a helper pod, or choose."""
    failure = helper_failure(run.context, quoted_in=refusal.message)
    if failure is None or refusal.rule is not GateRule.UNDETERMINABLE:
        return with_feasible_choices(run.engine, run.context, report, refusal)
    message = f"cannot tell which member has the latest data, because {failure.message}"
    return replace(refusal, message=message, hint=failure.hint)


def _give_back(run: RepairRun, carried: StoredJournal, error: HastewardError) -> None:
    """Lift the fence of an earlier run if the engine allows it, because a helper pod cannot start (`error`).

    If the fence has to stay, that is added to the error.
    """
    if held := roll_back(run, carried):
        add_fence_to_error(held, error)
    else:
        close_journal(run, carried)


def _with_stop(hint: str, *, harmless: bool) -> str:
    """Add ``--deep=stop`` to the commands in a hint, so that they see the same evidence as this run.

    A repair does not need the flag if the stop is `harmless`, because it then stops the members by itself.
    """
    verbs = {"triage"} if harmless else {"triage", "repair"}

    def stopping(command: CommandHint) -> str:
        if isinstance(command, Suggestion) and command.verb in verbs:
            return with_flags(command.without("--deep"), deep="stop")
        return command

    return with_commands(hint, stopping)


def _plan_and_run(
    run: RepairRun, carried: StoredJournal | None, before: TriageReport, held: Held | None = None
) -> RepairResult:
    """Run a repair from the current report `before`: gates, plan, confirmation, escrow and treatments.

    `carried` is the journal of an earlier run that has postponed acts, or a fence that has stayed for the
    reason `held`.
    """
    with run.guarded():
        decision = decide(before, run.request)
        if isinstance(decision, GateRefusal):
            error = refusal_error(_explained(run, before, decision))
            if held and carried and helper_failure(run.context, quoted_in=error.message):
                _give_back(run, carried, error)
            elif held:
                add_fence_to_error(held, error)
            raise error
        result = RepairResult(before, None, skipped=decision.skipped, waiting=decision.waiting)
        helper_pods = site_of(run.context).abandoned_helpers(run.context, run.cluster)
        if not decision.targets and carried is None:
            is_clean = offer_cleanup(run.context, run.cluster, helper_pods)
            return replace(result, dry_run=not is_clean)
        plan = _checked_plan_behind(run, before, decision.targets, carried if held else None)
        escrow_steps = escrow.plan_steps(
            run.engine,
            run.cluster,
            decision.targets,
            wanted=run.request.escrow,
            silent=_undumpable_members(before),
        )
        plan = replace(plan, waits=(*plan.waits, *decision.waiting))
        if escrow_steps or _has_capture(plan):
            run.escrow.expect_save()
        title = f"repair {run.cluster.namespace}/{run.cluster.name}"
        if not run.context.approve(
            describe_repair(title, plan, before=escrow_steps, after=postponed_steps(carried))
        ):
            return replace(result, dry_run=True)
        run.engine.require(Capability.HEAL)
        delete_helpers(run.context, run.cluster, helper_pods)
        _save_escrow(run, before, decision.targets, wanted=bool(escrow_steps))
        if not _has_capture(plan):
            run.escrow.unlock()  # The treatments can take hours.
        after = _conclude(run, execute_plan(run, plan, carried))
    return _final_result(result, after, decision.targets, run.escrow.snapshots)


def _finish_postponed(run: RepairRun, carried: StoredJournal) -> TriageReport | None:
    """Execute the acts that an earlier run postponed. Return the final report, or None if not approved."""
    with run.guarded():
        if not run.context.approve(Plan(f"finish what run {carried.run} began", postponed_steps(carried))):
            return None
        return _conclude(run, execute_plan(run, RepairPlan(()), carried))


def _conclude(run: RepairRun, journal: StoredJournal) -> TriageReport:
    """End a repair after its treatments: triage again, close the journal, and return the new report.

    First, the fences that an earlier run had to leave are lifted. Raises Held if one still protects data.
    """
    if held := roll_back(run, journal, concludes=True):
        raise held
    try:
        after = _triage(run)
        if any(record.target.remediation is Remediation.RELIEF for record in journal.records):
            # The acts that free space do not wait for the other members to reconnect.
            after = _wait_for_recovery(run, after)
        close_journal(run, journal)
    except (HastewardError, KeyboardInterrupt) as error:
        report_unfinished(run, "all repair steps are done, but the journal still exists", error)
        raise
    return after


def _checked_plan(run: RepairRun, before: TriageReport, targets: tuple[Target, ...]) -> RepairPlan:
    """Return the engine's plan for the targets, after checking all that can be checked before a change.

    The plan must match the targets, the repository must be usable if something may be saved, and Kubernetes
    must run the pods and admit the PVCs that the plan creates.
    """
    if not targets:
        return RepairPlan(())
    plan = run.engine.require(Capability.PLAN).plan(
        context=run.context, cluster=run.cluster, report=before, targets=targets
    )
    _check_plan(plan, targets)
    if run.request.escrow and any(map(_may_save, targets)):
        run.escrow.require()
    site_of(run.context).require_admission(run.context, run.cluster, plan)
    return plan


def _checked_plan_behind(
    run: RepairRun, before: TriageReport, targets: tuple[Target, ...], fenced: StoredJournal | None
) -> RepairPlan:
    """Return `_checked_plan`. `fenced` is the journal of an earlier run whose fence has stayed, if any."""
    try:
        return _checked_plan(run, before, targets)
    except Refused as error:
        if fenced and helper_failure(run.context, quoted_in=error.message):
            _give_back(run, fenced, error)
        raise


def _has_capture(plan: RepairPlan) -> bool:
    return any(act.kind == CAPTURE for treatment in plan.treatments for act in treatment.acts)


def _may_save(target: Target) -> bool:
    """Return whether treating this target may write to the repository.

    It may if the member is overwritten, if files are deleted to free space (`RELIEF`), or if its own files
    (`capture`) or other members' files (`captures`) have to be saved.
    """
    removes_files = target.remediation.overwrites or target.remediation is Remediation.RELIEF
    return removes_files or target.capture or bool(target.captures)


def refusal_error(refusal: GateRefusal) -> HastewardError:
    """Return the error to raise for a gate's refusal."""
    kind = InvalidInput if refusal.rule is GateRule.UNKNOWN_MEMBER else Refused
    error = kind(refusal.message, hint=refusal.hint, code=f"gate.{refusal.rule}")
    error.needs_person = refusal.needs_person
    return error


def _check_plan(plan: RepairPlan, targets: tuple[Target, ...]) -> None:
    """Raise RunFailed unless the engine's plan treats exactly the targets, and saves data before it is lost.

    The files to save are the target's own if `capture` is set, and those of the other members in `captures`.
    """
    if tuple(treatment.target for treatment in plan.treatments) != targets:
        raise RunFailed(
            "the engine's plan does not cover the members that passed the safety checks",
            hint="report this as a bug of the engine",
            code="plan.other",
        )
    for treatment in plan.treatments:
        captured = _captured_in_time(treatment)
        target = treatment.target
        own_capture = {target.member} if target.capture else set[str]()
        missing = sorted((own_capture | set(target.captures)) - captured)
        if missing:
            raise RunFailed(
                f"the engine's plan would overwrite {', '.join(missing)} before its branch is captured",
                hint="report this as a bug of the engine",
                code="plan.no_capture",
            )


def _captured_in_time(treatment: Treatment) -> set[str]:
    """Return the members that the treatment captures before its first act that can destroy data."""
    captured = set()
    for act in treatment.acts:
        # A HOLD cannot be undone either, but it only stops a member.
        if act.reversal is Reversal.FORWARD_ONLY and act.kind != HOLD:
            break
        if act.kind == CAPTURE:
            captured.add(act.member)
    return captured


def _save_escrow(run: RepairRun, report: TriageReport, targets: tuple[Target, ...], *, wanted: bool) -> None:
    """Before a repair, back up the cluster, and dump each target that is to be captured and still answers.

    `wanted` is False if the plan has no escrow steps.
    """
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
        all_overwritten_are_captured = all(
            target.capture for target in targets if target.remediation.overwrites
        )
        if not all_overwritten_are_captured:
            error.hint = Hint.of_lines([error.hint, "--no-escrow repairs without a backup of the cluster"])
        if not all_overwritten_are_captured or error.code != "dump.empty":
            raise
        run.context.reporter.emit(Warned("escrow.none", f"no backup is made first: {error.message}"))
    for target in targets:
        if target.capture and target.member not in _undumpable_members(report):
            run.escrow.diverged_dump(target)


def _undumpable_members(report: TriageReport) -> set[str]:
    """Return the members that are down and whose files do not show how recent their data is (illegible).

    The escrow does not try to dump them. Their files can still be captured.
    """
    down = {member.member for member in report.assessments if member.health is Health.DOWN}
    return down & set(report.illegible)


def _backup_source(report: TriageReport, targets: tuple[Target, ...]) -> int | None:
    """Return the ordinal of the member to dump for the escrow, or None to let the engine choose.

    If the cluster has diverged, or may have, the dump must come from a member whose branch the user keeps.
    If the user gives up a member that looks healthy, the dump comes from the primary. The engine might choose
    that very member, whose dump may fail on the damage that the user wants repaired.
    """
    given_up = {target.member for target in targets}
    kept = [name for name in report.donors if name not in given_up]
    if report.authority is not Authority.DIVERGED and not report.illegible:
        if given_up.isdisjoint(report.donors):
            return None
        kept = [name for name in kept if name in report.primaries]
    return next((member.ordinal for member in report.assessments if member.member in kept), None)
