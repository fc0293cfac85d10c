"""Carries out or undoes a treatment, by giving each step to its handler."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from hasteward import (
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
    Act,
    Captures,
    ClusterRef,
    EngineContext,
    HealRequest,
    Hint,
    Memo,
    Overtaken,
    Record,
    Refused,
    Remediation,
    RunFailed,
    StepHandler,
    Suggestion,
    Wait,
    capture,
    delete_pod,
    kubectl,
    require_recreation,
    walk,
)
from hasteward_vault.analyse.analysis import Analysis
from hasteward_vault.capture import save_files
from hasteward_vault.collect.scripts import script
from hasteward_vault.collect.token import access
from hasteward_vault.evidence import Evidence, Status
from hasteward_vault.facts.shell import REMOVE_PEER
from hasteward_vault.heal.base import (
    POLL_SECONDS,
    AwaitMember,
    ClusterState,
    ClusterStep,
    delete_claim,
    describe_member,
    leads_or_follows,
    uid_of,
)
from hasteward_vault.heal.bootstrap import AwaitFollower, AwaitLeader, RestartSurvivor, WritePeersFile
from hasteward_vault.plan import StepKind, check_majority
from hasteward_vault.resources import pod_of


def heal(context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
    """Perform the repair steps in the request's journal.

    A refusal after the point of no return becomes Overtaken, so that the next run makes a new plan.
    """
    handlers: dict[StepKind, StepHandler] = {
        StepKind.CAPTURE: _Capture(cluster, order.captures),
        StepKind.REMOVE_PEER: _RemovePeer(cluster),
        StepKind.WIPE: _Wipe(cluster),
        StepKind.RESTART: _Restart(cluster),
        StepKind.REJOIN: _Rejoin(cluster),
        StepKind.ALONE: WritePeersFile(cluster),
        StepKind.START_ALONE: RestartSurvivor(cluster),
        StepKind.LEAD: AwaitLeader(cluster),
        StepKind.FOLLOW: AwaitFollower(cluster),
    }
    try:
        walk(context, order, {kind.value: handler for kind, handler in handlers.items()})
    except Refused as error:
        # The next run would be refused too. No step leaves data half written, so it can plan anew.
        if order.journal.record.point_of_no_return and error.code.startswith(("heal.", "plan.")):
            raise Overtaken(error.message, hint=error.hint) from error
        raise


@dataclass(frozen=True, slots=True)
class _Capture(ClusterStep):
    """Captures a member's data while its server is idle."""

    captures: Captures

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if the member leads or follows, because its files could change during the capture."""
        self._require_idle(context, act, record)
        return {}

    def _require_idle(self, context: EngineContext, act: Act, record: Record) -> Evidence:
        """Read the cluster. Raises Refused if the member leads or follows, because its files may change.

        The cluster must have a leader, except before a bootstrap; without a leader, every member is idle.
        """
        evidence, analysis = self.read(context)
        if record.target.remediation is not Remediation.BOOTSTRAP:
            self.require_leader(analysis)
        member = evidence.member(act.member)
        if member is None or member.deleted or (analysis.leader and leads_or_follows(analysis, act.member)):
            text = f"{act.member} leads, follows or has lost its files, so its data cannot be captured"
            raise self.refused("not_idle", text)
        return evidence

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Save the member's files as a capture, checking before and after that the member is idle."""
        del memo
        require_idle = partial(self._require_idle, context, act, record)
        evidence = require_idle()
        member = next(member for member in evidence.members if member.name == act.member)
        save_files(context, self.cluster, self.captures, evidence.stateful_set, member, check=require_idle)


class _RemovePeer(ClusterStep):
    """Removes a peer from the Raft configuration, through the leader."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if the peer to remove has no pod, but is no longer proven to be dead.

        The same holds if the member is to be wiped, and its pod would not be recreated.
        """
        if _wipes(record):
            require_recreation(context, self.cluster, act.member)
        _, analysis = self.read_with_leader(context)
        if self._may_be_alive(analysis, act.args["peer"]):
            text = (
                f"peer {act.args['peer']} is in contact with the leader again, or its state could not be read"
            )
            raise self.refused("peer_alive", text)
        return {}

    @staticmethod
    def _may_be_alive(analysis: Analysis, peer: str) -> bool:
        """Whether the peer is in the Raft configuration and has no pod, but is not proven to be dead."""
        peer_match = next((match for match in analysis.peers if match.peer.id == peer), None)
        return peer_match is not None and not peer_match.member and peer_match not in analysis.dead

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Remove the peer, unless it is removed already, or answers again since an interrupted run.

        Raises Refused if its member leads, has recovered since the plan was made, or is needed for the
        majority.
        """
        del memo
        evidence, analysis = self.read_with_leader(context)
        peer = act.args["peer"]
        if peer not in {match.peer.id for match in analysis.peers} or self._may_be_alive(analysis, peer):
            return
        # Following counts as a recovery only if the member did not follow when the plan was made.
        if act.member == analysis.leader or record.preconditions.get("follows") == "no":
            self.require_not_recovered(analysis, act.member)
        if act.member in analysis.reached:
            check_majority(self.cluster, analysis, act.member)
        context.check_lease()
        token_access = access(context, self.cluster)
        pod = pod_of(self.cluster, analysis.leader, evidence.stateful_set.container)
        answer = capture(
            context, pod, script(REMOVE_PEER, *token_access.arguments, peer), feed=token_access.feed
        )
        if answer.exit_status != 0:
            raise RunFailed(
                f"peer {peer} was not removed: {' '.join(answer.stderr.split())}",
                hint=Hint(
                    "this policy allows it: ", Suggestion("get file", arguments=["deploy/vault/repair.hcl"])
                ),
                code="heal.remove_peer",
            )


def _wipes(record: Record) -> bool:
    return any(entry.act.kind == StepKind.WIPE for entry in record.entries)


class _Restart(ClusterStep):
    """Deletes a pod; its StatefulSet recreates it on the same volume."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the pod, unless it was replaced since the plan was made. Refused if it has recovered."""
        del memo
        _, analysis = self.read_with_leader(context)
        if uid_of(context, PODS, self.cluster, act.member) == record.preconditions["pod"]:
            self.require_not_recovered(analysis, act.member)
        delete_pod(context, self.cluster, act.member, record.preconditions["pod"])


class _Wipe(ClusterStep):
    """Deletes a member's PVC and pod. Its StatefulSet recreates both, empty."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the uids of the PVC and the pod, so that their replacements are never deleted.

        Raises Refused if the member has recovered, or its pod is not the pod that the plan saw.
        """
        _, analysis = self.read_with_leader(context)
        self.require_not_recovered(analysis, act.member)
        pod = uid_of(context, PODS, self.cluster, act.member)
        if pod != record.preconditions["pod"]:
            raise self._pod_replaced_error(act.member)
        return {
            "claim": uid_of(context, PERSISTENT_VOLUME_CLAIMS, self.cluster, act.args["claim"]),
            "pod": pod,
        }

    def _pod_replaced_error(self, member: str) -> Refused:
        return Refused(
            f"pod {member} was replaced since the plan was made",
            hint=Suggestion("repair", self.cluster.flags),
            code="heal.pod_changed",
        )

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the PVC and the pod whose uids are in `memo`, and wait until the PVC is gone.

        The PVC is deleted first: it is removed once its pod is gone, so the new pod gets a new PVC.
        """
        del record
        _, analysis = self.read_with_leader(context)
        if leads_or_follows(analysis, act.member):
            return  # it has recovered since an interrupted run, or that run had finished this step
        claim = act.args["claim"]
        replaced = uid_of(context, PODS, self.cluster, act.member) not in {"", memo["pod"]}
        if replaced and uid_of(context, PERSISTENT_VOLUME_CLAIMS, self.cluster, claim) == memo["claim"]:
            raise self._pod_replaced_error(act.member)  # the new pod would keep the PVC from being deleted
        if not replaced:
            require_recreation(context, self.cluster, act.member)
        delete_claim(context, self.cluster, claim, memo["claim"])
        delete_pod(context, self.cluster, act.member, memo["pod"])
        self._wait_until_deleted(context, claim, memo["claim"])

    def _wait_until_deleted(self, context: EngineContext, claim: str, uid: str) -> None:
        """Wait until the PVC with this uid is gone; `uid` is "" if there was no PVC."""
        wait = Wait(context, "heal", f"PVC {claim} to be deleted", context.tuning.delete_seconds)
        while uid and uid_of(context, PERSISTENT_VOLUME_CLAIMS, self.cluster, claim) == uid:
            if wait.is_over:
                raise RunFailed(
                    f"PVC {claim} is still being deleted",
                    hint=kubectl(f"describe pvc {claim} -n {self.cluster.namespace}"),
                    code="heal.claim",
                )
            wait.sleep(POLL_SECONDS)


class _Rejoin(AwaitMember):
    """Waits until a member follows the leader, or has been elected meanwhile."""

    once_unsealed = "it joins once it is unsealed"

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Wait until the member has joined and, if it was wiped, until it has its vote.

        A member that gets no vote is not a failure, because it may be meant to be a non-voter.
        """
        super().do(context, act, record, memo)
        if _wipes(record):
            self.wait(
                context,
                lambda analysis: act.member in analysis.reached,
                member=act.member,
                goal="get its vote",
                hopeless=lambda analysis: act.member not in analysis.following,
            )

    def only_needs_unsealing(self, status: Status, analysis: Analysis) -> bool:
        """Whether unsealing is all that the member needs to join, which is so if there is a leader."""
        del status
        return bool(analysis.leader)

    def failure(self, state: ClusterState, member: str) -> RunFailed:
        """Return the error for a member that has not joined in time. Raises Refused if nobody leads."""
        self.require_leader(state.analysis)
        return RunFailed(
            f"{member} has not joined: {describe_member(state.analysis, member)}",
            hint=Suggestion("triage", self.cluster.flags),
            code="heal.not_joined",
        )
