"""Guards the undo of a repair: the cluster goes back to the operator only if that loses no data."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace

from hasteward import (
    Act,
    ActState,
    Depth,
    EngineContext,
    HastewardError,
    HealRequest,
    Held,
    Hint,
    Known,
    Memo,
    Record,
    Reversal,
    RunFailed,
    StepHandler,
    Suggestion,
    Warned,
    helper_failure,
    why_not,
)
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.analyse.fence_release import (
    data_at_risk,
    evidence_against_operator,
    is_down,
    members_without_pod,
    risk_of_recovery,
    would_stop_all,
)
from hasteward_galera.collect.triage import collect
from hasteward_galera.diagnose.gate import next_command_behind_fence
from hasteward_galera.evidence import Evidence
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.fence import begun_entries
from hasteward_galera.heal.gate import Gate, gated
from hasteward_galera.heal.members import read_now
from hasteward_galera.heal.start_order import release_in_order
from hasteward_galera.plan.kinds import AGAINST_OPERATOR, StepKind
from hasteward_galera.resources import claim_of, config_claim_of

#: undoing one of these lets servers start, or the operator act
_FENCING_STEPS = (StepKind.STOP_ALL, StepKind.GATE, StepKind.ORPHAN, StepKind.UNFORCE, StepKind.SUSPEND)
_NOT_RECORDED = "the volumes cannot be read now, and the journal does not say whether its recovery was safe"


@dataclass(slots=True)
class Rollback:
    """The safety checks of one rollback.

    Whether the fence may be lifted is decided only once: after servers have started, their files cannot be
    read any more.
    """

    client: ClusterClient
    order: HealRequest
    decided: bool = False

    def before(self, context: EngineContext, act: Act, record: Record) -> None:
        """Make it safe to undo `act`. Raise Held if lifting the fence could lose data.

        In an outage, servers are stopped before their files are restored. The helper pods that a dead run has
        started for later steps are deleted. Before the operator is resumed, GaleraReady is set to True if the
        operator would otherwise stop a serving cluster.
        """
        if act.kind in {StepKind.JOIN, StepKind.FIRST} and is_down(self._read(context)):
            self._fence_and_stop(context, record)
        if act.kind in _FENCING_STEPS and record.run != context.run.id:
            self.client.end_helpers(context, _opened_claims(record))
        if act.kind in _FENCING_STEPS and _has_fenced(record) and not self.decided:
            if not self.order.force:
                self._require_safe_release(context, record)
            release_in_order(context, self.client)
            self.decided = True
        if act.kind == StepKind.SUSPEND and would_stop_all(self._read(context)):
            self.client.unlatch(context)

    def _require_safe_release(self, context: EngineContext, record: Record) -> None:
        """Raise Held, and keep the fence, if letting the stopped members start could lose data.

        The volumes are read for this. A `forceClusterBootstrapInPod` that the undo would restore counts as
        set. The fence also stays if the cluster is down and a new repair is about to be planned. If helper
        pods cannot start, it stays only for evidence against the operator.
        """
        evidence = self._read(context)
        cluster = self.client.cluster
        if is_down(evidence):
            has_stopped = bool(begun_entries(record, StepKind.STOP_ALL))
            # To stop the servers now would be in vain, because their files could not be read.
            if not has_stopped and self._gives_back(context, record, evidence):
                return
            self._fence_and_stop(context, record)
            if self.order.replans:  # servers that start for a moment can lose their positions
                raise self._held_error("it is not repaired yet")
        elif not members_without_pod(evidence):
            return
        evidence = _require_inventory(collect(replace(context, depth=Depth.DEEP), cluster))
        evidence = _with_former_force(evidence, record)
        analysis = analyse(evidence)
        stake = data_at_risk(evidence, analysis.verdict)
        if stake is None or self._gives_back(context, record, evidence):
            return
        self._fence(context, record)
        if helper_failure(context) and is_down(evidence):
            stake = risk_of_recovery(_sign_against_operator(evidence, record) or _NOT_RECORDED)
        raise self._held_error(stake.reason, next_command_behind_fence(cluster, evidence, analysis, stake))

    def _gives_back(self, context: EngineContext, record: Record, evidence: Evidence) -> bool:
        """Tell whether a cluster that is down goes back to the operator unread, and say so if it does.

        That needs a helper pod that cannot start, unchanged data, and no evidence against the operator.
        """
        if self.order.replans or not self.order.may_release_unread or helper_failure(context) is None:
            return False
        was_judged = AGAINST_OPERATOR in record.preconditions
        if not was_judged or not is_down(evidence) or _has_changed_data(record):
            return False
        if _sign_against_operator(_with_former_force(evidence, record), record):
            return False
        text = (
            f"MariaDB {self.client.cluster} goes back to its operator unexamined: no data was changed, and"
            " nothing shows that the operator's recovery would lose any"
        )
        context.reporter.emit(Warned("undo.unexamined", text))
        return True

    def without_helper(self, context: EngineContext, act: Act, error: HastewardError) -> None:
        """Deal with files that cannot be restored for lack of a helper pod: raise Held, unless forced."""
        why = f"the files of {act.member} were changed, and cannot be restored: {error.message}"
        if not self.order.force:
            raise self._held_error(why) from error
        context.reporter.emit(Warned("undo.not_restored", why))

    def _held_error(self, why: str, hint: str = "") -> Held:
        """Build the error that says why the rollback leaves the fence in place."""
        stays = f"MariaDB {self.client.cluster} stays suspended, and no new pod starts"
        return Held(
            f"{stays}: {why}",
            hint=hint or Suggestion("repair", self.client.cluster.flags),
            code="undo.held",
        ).keeping(stays)

    def _read(self, context: EngineContext) -> Evidence:
        """Collect fresh evidence. Raise RunFailed if the pods cannot be listed."""
        return _require_inventory(read_now(context, self.client.cluster))

    def _fence(self, context: EngineContext, record: Record) -> None:
        """Leave the MariaDB suspended and its StatefulSet gated, whichever steps have run.

        That is the fence that the next repair expects. A deleted StatefulSet is recreated with the gate.
        """
        self.client.suspend_again(context, record.run)
        for entry in begun_entries(record, StepKind.ORPHAN):
            stateful_set = json.loads(entry.memo["set"])
            self.client.adopt(context, json.dumps(gated(stateful_set)))
        Gate(self.client).set(context)

    def _fence_and_stop(self, context: EngineContext, record: Record) -> None:
        """Fence a cluster that is down and stop its servers, so that their files can be read and restored."""
        self._fence(context, record)
        Gate(self.client).stop_servers(context)


def _opened_claims(record: Record) -> set[str]:
    """Return the PVCs that the repair's steps open in helper pods."""
    kinds = {StepKind.CAPTURE, StepKind.JOIN, StepKind.FIRST}
    members = {entry.act.member for entry in record.entries if entry.act.kind in kinds}
    return {claim for name in members for claim in (claim_of(name), config_claim_of(name, shared=False))}


def _with_former_force(evidence: Evidence, record: Record) -> Evidence:
    """Return the evidence with the `forceClusterBootstrapInPod` that the undo will restore."""
    for entry in begun_entries(record, StepKind.UNFORCE):
        forced = evidence.cluster.forced_pod or entry.memo["was"]
        evidence = replace(evidence, cluster=replace(evidence.cluster, forced_pod=forced))
    return evidence


def _sign_against_operator(evidence: Evidence, record: Record) -> str:
    """Return the evidence against the operator's recovery of an outage, from the plan or from now; or ""."""
    from_plan = record.preconditions.get(AGAINST_OPERATOR, "")
    return from_plan or evidence_against_operator(evidence, analyse(evidence).verdict)


def _has_changed_data(record: Record) -> bool:
    """Tell whether a step has begun that no undo reverses, as in a repair that was given up."""
    irreversible = [entry for entry in record.entries if entry.act.reversal is Reversal.FORWARD_ONLY]
    return any(entry.state is not ActState.PENDING for entry in irreversible)


def _require_inventory(evidence: Evidence) -> Evidence:
    """Return the evidence. Raise RunFailed if the pods were not listed, since any member might then run."""
    if not isinstance(evidence.inventory, Known):
        raise RunFailed(
            f"cannot tell which members run: {why_not(evidence.inventory)}",
            hint=Hint("when they can be read: ", Suggestion("undo")),
            code="undo.unread",
        )
    return evidence


def _has_fenced(record: Record) -> bool:
    """Tell whether this repair has set up a fence itself, instead of working behind an existing fence."""
    # An earlier release fenced by scaling to 0, and recorded the former number of replicas.
    scaled = any("replicas" in entry.memo for entry in begun_entries(record, StepKind.STOP_ALL))
    return scaled or bool(begun_entries(record, StepKind.SUSPEND, StepKind.GATE, StepKind.ORPHAN))


@dataclass(frozen=True, slots=True)
class GuardedStep:
    """A step whose undo is part of a `Rollback`."""

    step: StepHandler
    rollback: Rollback

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Prepare the wrapped step. Only its undo is guarded."""
        return self.step.prepare(context, act, record)

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Perform the wrapped step. Only its undo is guarded."""
        return self.step.do(context, act, record, memo)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Undo the wrapped step, after the rollback has checked that this loses no data."""
        self.rollback.before(context, act, record)
        try:
            self.step.undo(context, act, record, memo)
        except HastewardError as error:
            if not helper_failure(context, quoted_in=error.message):
                raise
            self.rollback.without_helper(context, act, error)
