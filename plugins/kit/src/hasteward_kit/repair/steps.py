"""Execute or undo the acts of a repair, for every engine.

Before an act, the journal records that it begins and what undo will need; after it, that it is done. If the
process dies in between, it is unknown whether the act was carried out. So every act, and its undo, must be
idempotent.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from hasteward.domain.errors import HastewardError, Held, Refused, RunFailed
from hasteward.domain.events import PhaseStarted, StepDone, Warned
from hasteward.domain.plan import Reversal
from hasteward.domain.repair import RELEASE, Act, ActState, Entry, Record
from hasteward.domain.suggestion import Hint, Suggestion, begins_with_command
from hasteward.pipelines.common.waiting import Wait
from hasteward.ports.context import Direction, EngineContext, HealRequest

#: What `StepHandler.prepare` has noted for the undo. The journal stores it, so it must hold no secret.
Memo = Mapping[str, str]

_TRIES = 5
_PAUSE_SECONDS = 1.0


class StepHandler(Protocol):
    """Executes and undoes one kind of act. `record` holds the target and the preconditions.

    A subclass inherits a `prepare` and an `undo` that do nothing.
    """

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Check the preconditions and return what undo will need; changes nothing.

        Raises Refused or RunFailed if the cluster is not as the plan assumes.
        """
        del context, act, record
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Execute the act; idempotent.

        Returns a reason if the act is not possible yet and nothing was changed. It is then repeated when the
        other members of the run have been treated.
        """

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Undo the act; idempotent, also if the act was never or only partly carried out.

        Never called for a forward-only act. It MUST NOT stop a member that serves, and raises Held instead of
        lifting a fence that protects data which is not captured.
        """
        del context, act, record, memo


#: The handler for each `Act.kind`.
StepHandlers = Mapping[str, StepHandler]


def walk(context: EngineContext, order: HealRequest, deeds: StepHandlers) -> None:
    """Execute the acts that are not done yet, or undo the acts that have begun, as `order.direction` says.

    `deeds` has a handler for each kind of act. On an error the walk stops, and the journal shows how far it
    came; the caller decides whether to undo. Raises Refused if an undo is no longer possible.
    """
    kinds = {entry.act.kind for entry in order.journal.record.entries}
    unknown = sorted(kinds - {*deeds, RELEASE})
    if unknown:
        raise Refused(
            f"the journal names steps that this version does not know: {', '.join(unknown)}",
            hint="use the version of the engine that began the repair",
            code="journal.unknown_act",
        )
    if order.direction is Direction.FORWARD:
        _execute(context, order, deeds)
    else:
        _undo(context, order, deeds)


def _execute(context: EngineContext, request: HealRequest, handlers: StepHandlers) -> None:
    """Execute the treatment's remaining acts in order, recording each in the journal before and after.

    An act whose handler returns a reason is postponed, and the next act follows.
    """
    journal = request.journal
    for index, entry in enumerate(journal.record.entries):
        if entry.state in {ActState.DONE, ActState.RELEASED}:
            continue
        act = entry.act
        context.check_lease()
        context.reporter.emit(PhaseStarted("heal", act.text))
        if act.kind == RELEASE:
            _release(context, request, handlers, index)
            continue
        handler = handlers[act.kind]
        if entry.state is ActState.DOING:
            # A dead run may have changed the cluster already, so its memo counts, not the present state.
            memo = entry.memo
        else:
            memo = handler.prepare(context, act, journal.record)
        journal.begin(index, memo)
        postpone_reason = handler.do(context, act, journal.record, memo)
        if postpone_reason:
            journal.postpone(index)
            context.reporter.emit(Warned("heal.later", f"postponed: {act.text} ({postpone_reason})"))
            continue
        journal.end(index)
        context.reporter.emit(StepDone("heal", act.text))


def _release(context: EngineContext, request: HealRequest, handlers: StepHandlers, index: int) -> None:
    """Execute the `RELEASE` act at `index`, which undoes an earlier act as a planned part of the repair.

    For example, it deletes the helper pod or removes the fence.
    """
    journal = request.journal
    act = journal.record.entries[index].act
    earlier_index, earlier = _entry_to_release(journal.record, act)
    journal.begin(index, {})
    if earlier.begun:
        handlers[earlier.act.kind].undo(context, earlier.act, journal.record, earlier.memo)
        journal.release(earlier_index)
    journal.end(index)
    context.reporter.emit(StepDone("heal", act.text))


def _entry_to_release(record: Record, act: Act) -> tuple[int, Entry]:
    """Return the index and the entry of the act that a `RELEASE` act undoes. Raise Refused if it is
    missing.
    """
    wanted = act.args.get("of", "")
    for index, entry in enumerate(record.entries):
        if entry.act.id == wanted:
            return index, entry
    raise Refused(
        f"the journal's step {act.id} releases {wanted!r}, which is not there",
        hint="use the version of hasteward and of its engine that began the repair",
        code="journal.release",
    )


def _undo(context: EngineContext, request: HealRequest, handlers: StepHandlers) -> None:
    """Undo the acts that have begun, in reverse order. Raise Refused once a forward-only act has begun."""
    journal = request.journal
    barrier = journal.record.point_of_no_return
    if barrier is not None:
        raise Refused(
            f"cannot undo any more: an irreversible step has begun ({barrier.act.text})",
            hint=Hint("finish it with the same -e, -c and -n: ", Suggestion("repair")),
            code="undo.forward_only",
        )
    for index in reversed(range(len(journal.record.entries))):
        entry = journal.record.entries[index]
        if not entry.begun or entry.act.kind == RELEASE:
            continue
        has_changes = entry.act.reversal is Reversal.REVERSIBLE
        started, done = _undo_events(request, entry.act)
        if has_changes:
            context.reporter.emit(started)
        _undo_act(context, request, handlers, index, has_changes=has_changes)
        if has_changes:
            context.reporter.emit(done)


def _undo_events(request: HealRequest, act: Act) -> tuple[PhaseStarted, StepDone]:
    """Return the events before and after the undo of `act`.

    A repair that goes on from an earlier run does not call this an undo: the user would fear for the repair.
    """
    if request.concludes:
        return PhaseStarted("heal", act.release_text), StepDone("heal", act.release_text)
    if request.replans:
        started = PhaseStarted("heal", f"checking a step of the earlier run: {act.text}")
        return started, StepDone("heal", f"taken back: {act.text}")
    return PhaseStarted("undo", f"undoing: {act.text}"), StepDone("undo", f"undone: {act.text}")


def _undo_act(
    context: EngineContext, request: HealRequest, handlers: StepHandlers, index: int, *, has_changes: bool
) -> None:
    """Undo one act, with retries, so that a network error does not leave a cluster half fenced.

    Without `has_changes` (a read-only act), only the journal is updated. The order of undos matters, because
    the first fence is removed last. So an act that cannot be undone raises RunFailed; the journal stays, and
    ``hasteward undo`` continues from there.
    """
    entry = request.journal.record.entries[index]
    wait = Wait(context, "heal", f"another try to undo: {entry.act.text}")
    for attempt in range(1, _TRIES + 1):
        context.check_lease()
        try:
            if has_changes:
                handlers[entry.act.kind].undo(context, entry.act, request.journal.record, entry.memo)
            request.journal.taken_back(index)
        except Held:
            raise
        except HastewardError as error:
            if attempt == _TRIES:
                # the kubectl command that removes the cause has to run before the undo
                has_fix = begins_with_command(error.hint, "kubectl") or error.code.startswith("helper.")
                fix_first = Hint(error.hint, "\n") if has_fix else ""
                raise RunFailed(
                    f"could not undo: {entry.act.text}: {error.message}",
                    hint=Hint(fix_first, "continue with the same -e, -c and -n: ", Suggestion("undo")),
                    code="undo.failed",
                ) from error
            wait.sleep(_PAUSE_SECONDS * attempt, error.message)
        else:
            return
