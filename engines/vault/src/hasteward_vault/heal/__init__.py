"""Performs the steps of a repair. Each checks the current state before it destroys anything, and can be
repeated.
"""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import (
    PERSISTENT_VOLUME_CLAIMS,
    PODS,
    Act,
    Algorithm,
    Captures,
    ClusterRef,
    DumpProof,
    DumpSink,
    EngineContext,
    HealRequest,
    Memo,
    Overtaken,
    Record,
    Refused,
    RunFailed,
    SectionWriter,
    StepHandler,
    capture,
    walk,
)
from hasteward_vault.analyse import Analysis, status_of
from hasteward_vault.collect.ask import script
from hasteward_vault.collect.token import access
from hasteward_vault.evidence import Evidence, Status
from hasteward_vault.facts.objects import ordinal_of
from hasteward_vault.facts.shell import CAPTURE, REMOVE_PEER
from hasteward_vault.heal.alone import Alone, Follow, Lead, StartAlone
from hasteward_vault.heal.base import POLL_SECONDS, Base, Wait, delete, state_of, takes_part, uid_of
from hasteward_vault.plan import Kind, check_majority
from hasteward_vault.resources import CAPTURE_FILE, CAPTURE_FORMAT, pod_of

_END_MARKER = bytes(512)


def heal(context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
    """Perform the steps in the order's journal."""
    handlers: dict[Kind, StepHandler] = {
        Kind.CAPTURE: _Capture(cluster, order.captures),
        Kind.REMOVE_PEER: _RemovePeer(cluster),
        Kind.WIPE: _Wipe(cluster),
        Kind.RESTART: _Restart(cluster),
        Kind.REJOIN: _Rejoin(cluster),
        Kind.ALONE: Alone(cluster),
        Kind.START_ALONE: StartAlone(cluster),
        Kind.LEAD: Lead(cluster),
        Kind.FOLLOW: Follow(cluster),
    }
    try:
        walk(context, order, {kind.value: handler for kind, handler in handlers.items()})
    except Refused as error:
        # The next run would be refused too. No step leaves data half written, so it can plan anew.
        if order.journal.record.point_of_no_return and error.code.startswith(("heal.", "plan.")):
            raise Overtaken(error.message, hint=error.hint) from error
        raise


@dataclass(frozen=True, slots=True)
class _Capture(Base):
    """Captures a member's data while its server is idle."""

    captures: Captures

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raises Refused if the member leads or follows."""
        self._idle(context, act)
        del record
        return {}

    def _idle(self, context: EngineContext, act: Act) -> Evidence:
        evidence, analysis = self.read(context)
        if analysis.survival is None or not analysis.survival.lost:
            self.require_leader(analysis)
        status = status_of(evidence.member(act.member))
        if status is None or status.active or act.member in analysis.following:
            text = f"{act.member} leads, follows or cannot be read: its data may change during the capture"
            raise self.refused("not_idle", text)
        return evidence

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Read the files through its container. Checks before and after that the member is idle."""
        evidence = self._idle(context, act)
        pod = pod_of(self.cluster, act.member, evidence.stateful_set.container)
        status = status_of(evidence.member(act.member))
        version = status.version if status is not None else ""

        def produce(sink: DumpSink) -> DumpProof:
            writer = SectionWriter(context, sink, Algorithm.SHA256)
            argv = script(CAPTURE, act.args["data"])
            writer.stream("raft-data", "", pod, argv, end_marker=_END_MARKER)
            self._idle(context, act)
            return DumpProof(act.member, version, writer.sections, {"data": act.args["data"]})

        self.captures.save(ordinal_of(act.member), CAPTURE_FILE, CAPTURE_FORMAT, produce)
        del memo, record


class _RemovePeer(Base):
    """Removes a peer from the Raft configuration, through the leader."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raises Refused if a peer without a pod answers again."""
        del record
        _, analysis = self.read_led(context)
        if self._alive(analysis, act.args["peer"]):
            text = (
                f"peer {act.args['peer']} is in contact with the leader again, or its state could not be read"
            )
            raise self.refused("peer_alive", text)
        return {}

    @staticmethod
    def _alive(analysis: Analysis, peer: str) -> bool:
        found = next((match for match in analysis.peers if match.peer.id == peer), None)
        return found is not None and not found.member and found not in analysis.dead

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Does nothing if the peer was removed already, or answers again since an interrupted run."""
        del memo
        evidence, analysis = self.read_led(context)
        peer = act.args["peer"]
        if peer not in {match.peer.id for match in analysis.peers} or self._alive(analysis, peer):
            return
        if act.member == analysis.leader or record.preconditions.get("follows") == "no":
            self.require_unwell(analysis, act.member)
        if act.member in analysis.reached:
            check_majority(self.cluster, analysis, act.member)
        context.check_lease()
        allowed = access(context, self.cluster)
        pod = pod_of(self.cluster, analysis.leader, evidence.stateful_set.container)
        answer = capture(context, pod, script(REMOVE_PEER, *allowed.arguments, peer), feed=allowed.feed)
        if answer.exit_status != 0:
            raise RunFailed(
                f"peer {peer} was not removed: {' '.join(answer.stderr.split())}",
                hint="this policy allows it: hasteward get file deploy/vault/repair.hcl",
                code="heal.remove_peer",
            )


class _Restart(Base):
    """Deletes a pod; its StatefulSet recreates it on the same volume."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the pod, unless it was replaced since the plan was made. Refused if it has recovered."""
        del memo
        _, analysis = self.read_led(context)
        if uid_of(context, PODS, self.cluster, act.member) == record.preconditions["pod"]:
            self.require_unwell(analysis, act.member)
        delete(context, PODS, self.cluster, act.member, record.preconditions["pod"])


class _Wipe(Base):
    """Deletes a member's volume claim and pod. Its StatefulSet recreates both, empty."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the uids of the claim and the pod, so that new ones are never deleted."""
        _, analysis = self.read_led(context)
        self.require_unwell(analysis, act.member)
        pod = uid_of(context, PODS, self.cluster, act.member)
        if pod != record.preconditions["pod"]:
            raise self._replaced(act.member)
        return {
            "claim": uid_of(context, PERSISTENT_VOLUME_CLAIMS, self.cluster, act.args["claim"]),
            "pod": pod,
        }

    def _replaced(self, member: str) -> Refused:
        return Refused(
            f"pod {member} was replaced since the plan was made",
            hint=f"hasteward repair {self.cluster.flags}",
            code="heal.pod_changed",
        )

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the claim first: it is removed once its pod is gone, and the new pod gets a new claim."""
        del record
        _, analysis = self.read_led(context)
        if takes_part(analysis, act.member):
            return  # it has recovered since an interrupted run, or that run had finished this step
        claim = act.args["claim"]
        replaced = uid_of(context, PODS, self.cluster, act.member) not in {"", memo["pod"]}
        if replaced and uid_of(context, PERSISTENT_VOLUME_CLAIMS, self.cluster, claim) == memo["claim"]:
            raise self._replaced(act.member)  # the new pod would keep the claim from being deleted
        delete(context, PERSISTENT_VOLUME_CLAIMS, self.cluster, claim, memo["claim"])
        delete(context, PODS, self.cluster, act.member, memo["pod"])
        deadline = context.clock.monotonic() + context.tuning.delete_seconds
        while (
            memo["claim"] and uid_of(context, PERSISTENT_VOLUME_CLAIMS, self.cluster, claim) == memo["claim"]
        ):
            if context.clock.monotonic() > deadline:
                raise RunFailed(
                    f"claim {claim} is still being deleted",
                    hint=f"kubectl describe pvc {claim} -n {self.cluster.namespace}",
                    code="heal.claim",
                )
            context.clock.sleep(POLL_SECONDS)


class _Rejoin(Wait):
    """Waits until a member follows the leader, or has been elected meanwhile."""

    once_unsealed = "it joins once it is unsealed"

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """A new peer is also given time to get its vote. It may be meant to have none: no failure."""
        super().do(context, act, record, memo)
        if any(entry.act.kind == Kind.WIPE for entry in record.entries):
            self.wait(
                context,
                lambda analysis: act.member in analysis.reached,
                hopeless=lambda analysis: act.member not in analysis.following,
            )

    def lacks_only_keys(self, status: Status, analysis: Analysis) -> bool:
        """Whether there is a leader to follow."""
        del status
        return bool(analysis.leader)

    def failure(self, analysis: Analysis, member: str) -> RunFailed:
        """Names the member's state. Raises Refused if there is no leader to follow."""
        self.require_leader(analysis)
        return RunFailed(
            f"{member} has not joined: {state_of(analysis, member)}",
            hint=f"hasteward triage {self.cluster.flags}",
            code="heal.not_joined",
        )
