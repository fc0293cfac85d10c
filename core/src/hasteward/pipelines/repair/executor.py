"""Execute treatments with a journal, and undo them.

The journal exists from before the first act until every treatment of the run has ended. If a run finds the
journal of a dead one, it finishes the treatments that have passed their point of no return, and undoes the
others. Every undo triages first. A fence that protects data stays in the journal until a repair has made it
needless.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, Held, Overtaken, RunFailed
from hasteward.domain.events import StepDone, Warned
from hasteward.domain.plan import Reversal, Step
from hasteward.domain.repair import Act, Entry, Record, RepairPlan, RepairRequest, Treatment
from hasteward.domain.report import TriageReport
from hasteward.domain.suggestion import Hint, Suggestion, begins_with_command, names_command
from hasteward.pipelines.backup.escrow import Escrow
from hasteward.pipelines.common.approval import guarded
from hasteward.pipelines.common.helper_failures import helper_failure
from hasteward.pipelines.common.journal import StoredJournal, StoredTreatment, create_journal
from hasteward.pipelines.common.site import confined_to_site
from hasteward.pipelines.triage.run import triage_once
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
        self.context = confined_to_site(self.context)
        self.escrow = Escrow(self.engine, self.context, self.cluster, self.repository)

    @contextlib.contextmanager
    def guarded(self) -> Iterator[None]:
        """Within the block, use a `context` that takes the cluster's Lease as soon as a plan is approved.

        Nested blocks share the Lease, which is released at the end of the outermost block. The same goes for
        the lock of the repository, which is taken just before the Lease if the plan saves something.
        """
        if self.is_guarded:
            yield
            return
        before = self.context
        hold = contextlib.nullcontext(self.escrow.lock)
        with guarded(before, hold=hold, lock=self.cluster) as context:
            self.context = self.escrow.context = context
            self.is_guarded = True
            try:
                yield
            finally:
                self.is_guarded = False
                self.escrow.unlock()
        self.context = self.escrow.context = before


def execute_plan(run: RepairRun, plan: RepairPlan, carried: StoredJournal | None) -> StoredJournal:
    """Execute the plan's treatments in turn, and then the acts that were postponed. Return the journal.

    `carried` is the journal of an earlier run of which only postponed acts and fences are left. This run
    takes it over instead of starting a new journal.
    """
    new = tuple(new_record(run, treatment) for treatment in plan.treatments)
    inherited = () if carried is None else _unfinished_records(carried)
    if carried is None:
        journal = create_journal(run.context, run.cluster, new)
    else:
        journal = carried
        journal.under(run.context)
        journal.take_over()
        journal.set((*inherited, *new))
    for index in range(len(inherited), len(journal.records)):
        treat_member(run, journal, index)
    for index, record in enumerate(journal.records):
        if record.postponed:
            _finish_postponed(run, journal.treatment(index))
    return journal


def _finish_postponed(run: RepairRun, treatment: StoredTreatment) -> None:
    """Execute the postponed acts of a treatment, now that all members have been treated."""
    try:
        execute_treatment(run, treatment)
    except (HastewardError, KeyboardInterrupt) as error:
        report_unfinished(run, f"the repair of {treatment.record.target.member} is not finished", error)
        raise


def _postponed_acts(records: Sequence[Record]) -> list[Act]:
    acts: list[Act] = []
    for record in records:
        acts.extend(entry.act for entry in record.postponed)
    return acts


def close_journal(run: RepairRun, journal: StoredJournal) -> None:
    """Remove the journal, unless postponed acts have to be done by a later run."""
    postponed = _postponed_acts(journal.records)
    remaining = [act.text for act in postponed if act.reversal is not Reversal.READ_ONLY]
    if not remaining:
        journal.remove()
        return
    text = Hint(
        f"still to be done: {'; '.join(remaining)}; finish it with: ", Suggestion("repair", run.cluster.flags)
    )
    run.context.reporter.emit(Warned("repair.unfinished", text))


def postponed_steps(journal: StoredJournal | None) -> tuple[Step, ...]:
    """Return the plan steps for what an earlier run has left: its postponed acts, and lifting its fences."""
    if journal is None:
        return ()
    steps = [Step(act.text, act.reversal) for act in _postponed_acts(journal.records)]
    for record in reversed(journal.records):
        if record.backward:  # still to be undone, because its fence had to stay
            steps += [Step(act.release_text, act.reversal) for act in acts_to_undo(record)]
    return tuple(steps)


def acts_to_undo(record: Record) -> list[Act]:
    """Return the reversible acts that a treatment has begun, last act first."""
    acts = [entry.act for entry in reversed(record.entries) if entry.begun]
    return [act for act in acts if act.reversal is Reversal.REVERSIBLE]


def undo_steps(record: Record) -> list[Step]:
    """Return the plan steps that undo a treatment."""
    return [Step(f"undo: {act.text}", act.reversal) for act in acts_to_undo(record)]


def new_record(run: RepairRun, treatment: Treatment) -> Record:
    """Return the journal record of a treatment that has not begun yet."""
    entries = tuple(Entry(act) for act in treatment.acts)
    info = run.context.run
    return Record(info.id, info.job, treatment.target, treatment.preconditions, entries)


def _heal(run: RepairRun, order: HealRequest) -> None:
    """Call the engine's hook that executes or undoes a treatment."""
    run.engine.require(Capability.HEAL).heal(context=run.context, cluster=run.cluster, order=order)


def execute_treatment(run: RepairRun, treatment: StoredTreatment) -> None:
    """Have the engine execute a treatment. Raises RunFailed if it returns before all acts are done.

    `Overtaken` means that others have changed the cluster, so the treatment must not be finished. It is then
    marked as given up in the journal, which allows the caller to undo it.
    """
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
            f"the engine stopped after {done} of {total} steps without an error",
            hint="report this as a bug of the engine",
            code="heal.short",
        )


def treat_member(run: RepairRun, journal: StoredJournal, index: int) -> None:
    """Execute the treatment at `index` in the journal. On an error, undo it if that is still possible.

    The error is always raised. The journal stays if a later run has something to finish, or a fence has to
    stay.
    """
    treatment = journal.treatment(index)
    member = treatment.record.target.member
    try:
        execute_treatment(run, treatment)
    except (HastewardError, KeyboardInterrupt) as error:
        barrier = treatment.record.point_of_no_return
        if barrier is not None:
            text = f"the repair of {member} has passed the point of no return ({barrier.act.text})"
            report_unfinished(run, text, error)
            raise
        # `held` is the reason why a fence must stay, because it protects data.
        if held := roll_back(run, journal):
            warn_of_fence(run, held)
            add_fence_to_error(held, error)
            raise
        changes = "the reversible" if isinstance(error, Overtaken) else "all"
        run.context.reporter.emit(StepDone("undo", f"{changes} changes to {member} were undone"))
        if journal.point_of_no_return is None:
            journal.remove()
            raise
        report_unfinished(run, f"{member} is unchanged, but other members have been repaired", error)
        raise


def warn_of_fence(run: RepairRun, held: Held) -> None:
    """Warn that a fence stays, and why. This is for a run that does not end with the error `held` itself."""
    text = Hint(f"{held.message}; continue with: ", Suggestion("repair", run.cluster.flags))
    run.context.reporter.emit(Warned("undo.held", text))


def add_fence_to_error(held: Held, error: BaseException) -> None:
    """Add to the error that ends the run what stays fenced, and which command to run next.

    The reason why it stays has been reported already.
    """
    if isinstance(error, HastewardError):
        error.message = f"{error.message}; {held.what_stays}"
        # The rollback has just made a triage, and its advice may begin with that of the error.
        if begins_with_command(error.hint, "hasteward", "triage") or held.hint.startswith(error.hint):
            error.hint = held.hint
        elif not names_command(error.hint, "repair") and held.hint not in error.hint:
            error.hint = Hint.of_lines([error.hint, held.hint])


def report_unfinished(run: RepairRun, text: str, error: BaseException) -> None:
    """Say that the repair is unfinished, and name the command that finishes it.

    A HastewardError is raised again as RunFailed, with that command as its hint. Any other `error` gets a
    warning, and the caller raises it again.
    """
    hint: str = Suggestion("repair", run.cluster.flags)
    if isinstance(error, HastewardError):
        if failure := helper_failure(run.context, quoted_in=error.message):
            hint = Hint(failure.hint, "\n", hint)
        raise RunFailed(f"{error.message}; {text}", hint=hint, code="repair.unfinished") from error
    run.context.reporter.emit(Warned("repair.unfinished", Hint(f"{text}; finish it with: ", hint)))


def roll_back(
    run: RepairRun,
    journal: StoredJournal,
    *,
    whole: bool = False,
    force: bool = False,
    replans: bool = False,
    concludes: bool = False,
) -> Held | None:
    """Undo the treatments that are not to be finished, last first. Return the reason if a fence has to stay.

    The journal then keeps only what is left to do. `whole` undoes every treatment that has begun.
    `HealRequest` describes the other arguments. The caller tells the user of a fence that stays.
    """
    # What a run has seen behind the fence is not stored, so every sign of an earlier look counts.
    may_release_unread = len(journal.records) == 1 and not (journal.held or journal.was_resumed)
    for index, record in reversed(list(enumerate(journal.records))):
        needs_undo = record.begun if whole else record.backward
        if not needs_undo:
            continue
        try:
            report = _triage_before_undo(run)
            order = HealRequest(journal.treatment(index), run.escrow, Direction.BACK, report)
            order = replace(order, force=force, replans=replans, concludes=concludes)
            _heal(run, replace(order, may_release_unread=may_release_unread))
        except Held as held:
            held.hint = _advice_behind_fence(run, journal, held)
            # before a new plan, an engine may also keep a fence that protects nothing
            reason = journal.held if replans else held.message
            journal.set(_unfinished_records(journal) or journal.records, held=reason)
            return held
        except HastewardError, KeyboardInterrupt:
            text = f"the changes to {record.target.member} are not undone yet"
            command = Suggestion(
                "undo" if journal.point_of_no_return is None else "repair", run.cluster.flags
            )
            run.context.reporter.emit(Warned("undo.unfinished", Hint(f"{text}; continue with: ", command)))
            raise
    return None


def _advice_behind_fence(run: RepairRun, journal: StoredJournal, held: Held) -> str:
    """Return what to do about a fence that stays. Without helper pods, a person has to choose."""
    repair = Suggestion("repair", run.cluster.flags)
    failure = helper_failure(run.context)
    if failure is None or journal.point_of_no_return is not None:
        return held.hint or repair
    return Hint(
        failure.hint,
        "\neither let the helper pods start and then go on, which gives up nothing: ",
        repair,
        "\nor give the cluster back to its operator, which may lose data that only one member has: ",
        Suggestion("undo", run.cluster.flags, force=True),
    )


def _triage_before_undo(run: RepairRun) -> TriageReport | None:
    """Triage the cluster, so that the engine can tell whether lifting a fence is safe. None if that fails.

    People and operators may have changed the cluster since the journal was written.
    """
    try:
        return triage_once(run.engine, replace(run.context, depth=Depth.PLAIN), run.cluster)
    except HastewardError as error:
        run.context.reporter.emit(StepDone("triage", f"the cluster could not be examined: {error.message}"))
        return None


def _unfinished_records(journal: StoredJournal) -> tuple[Record, ...]:
    """Return the records that must stay in the journal: those with postponed acts, or not fully undone.

    A record is still to be undone (`backward`) if its fence had to stay.
    """
    return tuple(record for record in journal.records if record.postponed or record.backward)
