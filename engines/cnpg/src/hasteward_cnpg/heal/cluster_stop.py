"""Steps that stop all members of a cluster, the primary too, and read and capture their data.

The steps on single members are those of every repair. They see a record that is about one member only, and a
client that knows that the primary is being replaced.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import (
    Act,
    ActState,
    EngineContext,
    HastewardError,
    Hint,
    Memo,
    PodRef,
    Record,
    RunFailed,
    StepHandler,
    Wait,
    Warned,
)
from hasteward_cnpg.analyse.authority import decide_authority
from hasteward_cnpg.analyse.promotion import why_not_promotable
from hasteward_cnpg.collect.files import DataLocation, read_files
from hasteward_cnpg.collect.triage import read_cluster, reread_all
from hasteward_cnpg.diagnose.commands import promote
from hasteward_cnpg.evidence.cluster import ClusterFacts
from hasteward_cnpg.evidence.directory import has_nothing_to_capture
from hasteward_cnpg.facts import shell
from hasteward_cnpg.facts.names import ordinal_of
from hasteward_cnpg.facts.timeline import MARK
from hasteward_cnpg.heal.base import BaseStep, entry_of, helper_of
from hasteward_cnpg.heal.client import POLL_SECONDS, ClusterClient, Donor
from hasteward_cnpg.heal.cluster_updates import read_annotation
from hasteward_cnpg.heal.isolation import Fence, Pause, Remove, fenced_by, remove_fence
from hasteward_cnpg.heal.pods import HelperPod
from hasteward_cnpg.heal.volumes import CaptureFiles, run_script
from hasteward_cnpg.plan.acts import StepKind
from hasteward_cnpg.resources import (
    DATA_DIRECTORY,
    FENCED_INSTANCES,
    pod_of,
)

#: an operator that recreates a pod does it within this time, unless another pod is not ready
_POD_SECONDS = 60.0


class PromotionClient(ClusterClient):
    """A client for a cluster during a promotion, in which the primary is treated like every other member."""

    def check_not_primary(self, context: EngineContext, member: str) -> ClusterFacts:
        """Return the Cluster's facts, or raise Refused during a switchover.

        Unlike in other repairs, `member` may be the primary, because a promotion stops the primary too.
        """
        del member
        facts = read_cluster(context, self.cluster)
        if facts.switching:
            raise self.refused(
                "switchover",
                f"a switchover from {facts.current_primary} to {facts.target_primary} is in progress",
            )
        return facts

    def donor(self, context: EngineContext, record: Record) -> Donor:
        """Return the promoted member as the donor. Raise Refused if another member has become the primary."""
        primary = super().donor(context, record)
        if primary.name != record.preconditions["primary"]:
            raise self.refused("primary_changed", f"{primary.name} is the primary by now")
        return primary

    def is_pod_held_up(self, context: EngineContext, member: str) -> bool:
        """Return False: a promotion brings all other members back too, so it is worth waiting for the pod."""
        del context, member
        return False

    def check_named_primary(self, context: EngineContext, record: Record) -> bool:
        """Return whether the Cluster's primary has changed from the old primary to the member to promote.

        In the plan's preconditions, "old" is the old primary and "primary" the member to promote. If both are
        the same member (a primary that is down), the answer is False. Raise Refused during a switchover, or
        if the Cluster names a third member.
        """
        current_primary = self.check_not_primary(context, record.target.member).current_primary
        if current_primary not in {record.preconditions["old"], record.preconditions["primary"]}:
            raise self.refused(
                "primary_changed", f"{current_primary} has become the primary since the plan was made"
            )
        return current_primary != record.preconditions["old"]

    def check_fences(self, context: EngineContext, record: Record) -> None:
        """Raise Refused if a fence that this promotion has set was lifted.

        That member may have run since, so what was read and captured of it is outdated.
        """
        facts = read_cluster(context, self.cluster)
        for entry in record.entries:
            if entry.act.kind == StepKind.FENCE and entry.over and not facts.is_fenced(entry.act.member):
                raise self.refused("fence_lifted", f"our fence of {entry.act.member} was lifted")

    def must_leave_alone(self, context: EngineContext, record: Record) -> bool:
        """Return whether the rollback of a promotion must not touch the member that was to be promoted.

        That is so if its PVC is no longer the planned PVC, or if it may be serving clients. It may be serving
        if the step that starts it has begun, if it is the unfenced target primary and has a pod, or if it is
        unfenced and its server answers.
        """
        name = record.preconditions["primary"]  # the member to promote
        facts = read_cluster(context, self.cluster)
        if _was_started(record) or self.claim_uid(context, name) != record.preconditions[f"claim {name}"]:
            return True
        if name == facts.target_primary and not facts.is_fenced(name):
            return self.pod(context, name) is not None
        return self.in_service(context, name)


def _planned_pods(record: Record) -> dict[str, str]:
    """Return the UID that each member's pod had when the promotion was planned; "" if it had no pod."""
    return {
        key.removeprefix("pod "): uid for key, uid in record.preconditions.items() if key.startswith("pod ")
    }


def _was_started(record: Record) -> bool:
    """Return whether the step that starts the new primary has begun."""
    return entry_of(record, StepKind.START).state is not ActState.PENDING


def stays_fenced(facts: ClusterFacts, record: Record, member: str) -> bool:
    """Return whether the member must keep its fence when a promotion is rolled back.

    Only the member to promote (precondition "primary") keeps it, and only if it was a primary when it last
    ran ("own"). Unfenced, it would follow the Cluster's primary and lose its own commits. That danger is over
    once the Cluster has made it the target primary in place of another member ("old").
    """
    planned = record.preconditions
    has_own_wal = planned.get("own") == "yes"
    if not has_own_wal or member != planned["primary"] or not facts.is_fenced(member):
        return False
    return member == planned["old"] or member != facts.target_primary


def narrow_to_member(record: Record, member: str) -> Record:
    """Narrow the journal record of a promotion to one member, so that ordinary repair steps can use it."""
    planned = record.preconditions
    member_preconditions = {
        "pod": planned[f"pod {member}"],
        "claim": planned[f"claim {member}"],
        # With "no", the ordinary fence step would refuse a member that streams, as needing no repair.
        "follows": "yes",
    }
    # The pause and the start of the new primary concern every member.
    entries = tuple(
        entry
        for entry in record.entries
        if entry.act.member == member or entry.act.kind in {StepKind.PAUSE, StepKind.START}
    )
    target = replace(record.target, member=member, ordinal=ordinal_of(member) or 0)
    return replace(record, target=target, preconditions={**planned, **member_preconditions}, entries=entries)


@dataclass(frozen=True, slots=True)
class PerMemberStep:
    """Performs a step with the part of the record that is about its member."""

    step: StepHandler
    client: PromotionClient

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Prepare the wrapped step. Until the new primary starts, refuse if any fence has been lifted."""
        if not _was_started(record):
            self.client.check_fences(context, record)
        return self.step.prepare(context, act, narrow_to_member(record, act.member))

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Perform the wrapped step with the record narrowed to the step's member."""
        return self.step.do(context, act, narrow_to_member(record, act.member), memo)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Undo the wrapped step with the record narrowed to the step's member."""
        self.step.undo(context, act, narrow_to_member(record, act.member), memo)


def is_member_to_promote(record: Record) -> bool:
    """Return whether the record's target is the member that is being promoted.

    In a record that was narrowed to one step's member, the target can be any member of the cluster.
    """
    return record.target.member == record.preconditions["primary"]


def mark_as_standby(context: EngineContext, pod: PodRef, directory: str) -> None:
    """Mark the data as a standby's, so that it is not rewound when its pod starts.

    The operator rewinds a former primary at every start, which would discard its own commits, but it never
    rewinds a standby.
    """
    run_script(context, pod, shell.script(MARK, directory), what="marking the data as that of a standby")


class StopServer(Fence):
    """Fences a member, the primary too."""

    client: PromotionClient

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the fence annotation for an undo, after checking that the plan of the promotion still holds.

        Raise Refused if the primary, the member's pod or its fence has changed, or if the operator is down.
        An existing fence is accepted if it names the member to promote, or if the plan knew of it (the step
        then has the argument "theirs").
        """
        is_already_promoted = self.client.check_named_primary(context, record)
        if is_already_promoted:
            why = f"{record.preconditions['primary']} has become the primary since the plan was made"
            raise self.client.refused("primary_changed", why)
        self.client.check_operator(context)
        self.client.check_no_stuck_job(context, act.member)
        self.client.check_same_pod(context, act.member, record)
        annotation = read_annotation(context, self.client, FENCED_INSTANCES)
        fenced_names = self._parse_or_refuse(annotation)
        fenced = "*" in fenced_names or (act.member in fenced_names and not is_member_to_promote(record))
        if fenced and "theirs" not in act.args:
            raise self.client.refused("fenced", f"{act.member} was fenced since the plan was made")
        return {} if annotation is None else {"was": annotation}

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Lift the fence that the promotion has set on a member, where that is safe.

        If the member to promote was once a primary, it stays fenced: it would lose its commits by following.
        ``memo["was"]`` is the fence annotation from before this step.
        """
        planned = record.preconditions
        old_primary = planned["old"]
        had_pod = bool(planned["pod"])
        facts = read_cluster(context, self.client.cluster)
        if stays_fenced(facts, record, act.member):
            text = f"{act.member} stays fenced, because its server would follow the primary and lose data"
            text += "; meanwhile the operator may create no pod for the other replicas"
            hint = promote(self.client.cluster, record.target.ordinal, force=bool(record.target.captures))
            context.reporter.emit(Warned("undo.fenced", Hint(f"{text}; promote it with: ", hint)))
            return
        # If the primary has changed or the fence is gone already, do not wait for the member to return.
        if facts.target_primary != old_primary or not facts.is_fenced(act.member):
            remove_fence(context, self.client, act.member, memo.get("was"))
            return
        # The old primary must get its pod back before it is unfenced, or the operator would fail over.
        if act.member == old_primary and had_pod and not fenced_by(memo.get("was"), act.member):
            self._unfence_old_primary(context, act, record, memo)
            return
        if self.client.pod(context, act.member) is None:
            # Without a pod in the record, the undo does not wait for the member to return.
            record = replace(record, preconditions={**planned, "pod": ""})
        super().undo(context, act, record, memo)

    def _unfence_old_primary(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Bring the old primary back while a promotion is rolled back, then wait for the other pods.

        Its fence is lifted only once it has a pod again. Otherwise the operator would fail over.
        """
        still_missing = self._await_recreated_pods(context, [act.member])
        if still_missing:
            text = f"the operator has not recreated pod {act.member} yet, so it stays fenced"
            raise RunFailed(text, hint="check that the operator runs, then repair again", code="heal.no_pod")
        super().undo(context, act, record, memo)
        # "own" means that the member to promote was a primary when it last ran.
        if record.preconditions["own"] == "yes":
            return  # the member to promote stays fenced, so the operator may create no further pod
        had_pod = [name for name, uid in _planned_pods(record).items() if uid]
        for name in self._await_recreated_pods(context, had_pod):
            context.reporter.emit(Warned("undo.pod_waits", f"the operator has not recreated pod {name} yet"))

    def _await_recreated_pods(self, context: EngineContext, members: list[str]) -> list[str]:
        """Wait for the operator to recreate these members' pods while a promotion is rolled back.

        The promotion deletes pods, and they only return after the rollback has resumed reconciliation. Return
        the members that still have no pod after `_POD_SECONDS`.
        """
        wait = Wait(context, "heal", "the operator to recreate pods", _POD_SECONDS)
        missing = members
        while True:
            missing = [name for name in missing if self.client.pod(context, name) is None]
            if not missing or wait.is_over:
                return missing
            wait.sleep(POLL_SECONDS, ", ".join(missing))


class PauseAll(Pause):
    """Pauses reconciliation while the primary is stopped."""

    client: PromotionClient

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the reconciliation annotation for an undo, without requiring a running primary."""
        del act, record
        return self.record_annotation(context)


class PromotionHelperPod(HelperPod):
    """Starts a helper pod with exclusive use of a member's volumes during a promotion."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the member's pod if the operator has recreated it, then start the helper pod.

        The data of the member to promote is marked as a standby's at once. If this run is interrupted, the
        operator would otherwise rewind that data as a former primary's.

        The pods of the other members start beside that member's, so their own steps do not wait for them.
        """
        del memo
        Remove(self.client).do(context, entry_of(record, StepKind.REMOVE).act, record, memo={})
        is_own_step = entry_of(record, StepKind.HELPER).state is ActState.DOING
        starts_beside = is_own_step and not is_member_to_promote(record) and not _was_started(record)
        self.start(context, act, wait=not starts_beside)
        if is_member_to_promote(record):
            mark_as_standby(context, helper_of(self.client.cluster, act), DATA_DIRECTORY)


@dataclass(frozen=True)
class RemovePod(Remove):
    """Deletes the pod of a member, the primary too."""

    client: PromotionClient
    helper: PromotionHelperPod

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused unless the Cluster names the old primary or the member to promote as its primary."""
        del act
        self.client.check_named_primary(context, record)
        return {}

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Protect the member to promote from a rewind, if it was a primary when it last ran ("own").

        The pod's deletion itself needs no undo. But an instance manager that has found a primary's data
        rewinds it, even if the member is fenced or marked later. So any new pod is deleted again, and a
        helper pod is run briefly, whose start marks the data as a standby's. A failure is only a warning.
        """
        if (
            not is_member_to_promote(record)
            or record.preconditions["own"] != "yes"
            or self.client.must_leave_alone(context, record)
        ):
            return
        helper_step = entry_of(record, StepKind.HELPER).act
        try:
            self.do(context, act, record, memo)
            self.helper.do(context, helper_step, record, memo={})
            self.helper.undo(context, helper_step, record, memo={})
        except HastewardError as error:
            text = f"{act.member} may lose commits when its server starts: {error.message}"
            context.reporter.emit(
                Warned("undo.not_marked", f"{text}; save it with `hasteward capture` before that")
            )


class ClusterStep(BaseStep):
    """Base of the steps that are not about one member."""

    client: PromotionClient

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if any fence that this promotion has set was lifted."""
        del act
        self.client.check_fences(context, record)
        return {}


def place_of(client: ClusterClient, record: Record, member: str) -> DataLocation:
    """Return where a stopped member's files are read: in its helper pod if started, else in its container."""
    member_record = narrow_to_member(record, member)
    helper = next((entry for entry in member_record.entries if entry.act.kind == StepKind.HELPER), None)
    if helper is not None and helper.begun:
        return DataLocation(helper_of(client.cluster, helper.act), DATA_DIRECTORY)
    return DataLocation(pod_of(client.cluster, member), directory="")


class Reread(ClusterStep):
    """Judges the members again, now that nothing writes to their files."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Raise Refused if promoting `act.member` would lose commits that the plan does not capture.

        Members may have written since the plan was made, so they are compared again once all are stopped.
        """
        del memo
        for entry in record.entries:
            if entry.act.kind == StepKind.HELPER and entry.begun and entry.act.member != act.member:
                HelperPod(self.client).start(context, entry.act, wait=True)
        places = {name: place_of(self.client, record, name) for name in _planned_pods(record)}
        decision = decide_authority(reread_all(context, self.client.cluster, places))
        # `captures` are the other members that the plan saves; `capture` adds the member to promote.
        captures = set(record.target.captures)
        if record.target.capture:
            captures.add(act.member)
        why = why_not_promotable(decision, act.member, captures)
        if why:
            raise self.client.refused(
                "holds_more",
                f"{act.member} cannot be promoted as planned, as the stopped servers show: {why}",
            )


class CaptureStopped(CaptureFiles):
    """Saves the files of a stopped member, in its helper pod or in its own container."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Skip the usual check for a running primary, because a promotion has stopped all servers."""
        del context, act, record
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Save the member's files, unless it has none: a primary's volume may have been emptied."""
        if not has_nothing_to_capture(read_files(context, self.place(context, act, record))):
            super().do(context, act, record, memo)

    def place(self, context: EngineContext, act: Act, record: Record) -> DataLocation:
        """Return where the member's files are read. All servers are stopped, so no isolation is needed."""
        del context
        return place_of(self.volumes.client, record, act.member)
