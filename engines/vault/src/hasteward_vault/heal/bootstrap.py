"""Bootstraps the cluster from one survivor after the majority was lost for good.

`raft/peers.json` makes a server the only peer when it is next unsealed, with the data in its log. Until then
the file can be removed, and nothing has changed. The survivor's pod is never deleted: a StatefulSet that
creates its pods in order would not recreate it behind an empty member.
"""

from __future__ import annotations

from hasteward import (
    PODS,
    Absent,
    Act,
    EngineContext,
    Hint,
    Known,
    Memo,
    Record,
    RunFailed,
    Wait,
    Warned,
    attempt,
    capture,
    kubectl,
)
from hasteward_vault.analyse.analysis import Analysis
from hasteward_vault.analyse.leadership import is_held_back, status_of
from hasteward_vault.analyse.survival import bootstrap_candidate
from hasteward_vault.collect.scripts import script
from hasteward_vault.diagnose.advice import describe_command, logs_command, restart_command
from hasteward_vault.diagnose.starts import creation_command
from hasteward_vault.evidence import MemberEvidence, SetFacts, Status
from hasteward_vault.facts.shell import REMOVE_PEERS_JSON, STOP_SERVER, WRITE_PEERS_JSON
from hasteward_vault.heal.base import (
    POLL_SECONDS,
    AwaitMember,
    ClusterState,
    ClusterStep,
    describe_member,
    uid_of,
)
from hasteward_vault.plan import StepKind
from hasteward_vault.resources import pod_of

#: enough for several attempts to stop a server
_RESTART_SECONDS = 60.0
_RETRY_SECONDS = 10.0


class _BootstrapStep(ClusterStep):
    """Checks that the majority is still lost before the survivor restarts."""

    def require_majority_lost(self, context: EngineContext, record: Record, analysis: Analysis) -> None:
        """Raise Refused if a member leads or may return, or if the survivor's log or pod has changed.

        A bootstrap would then split the cluster, or give up other data than the plan said.
        """
        member = record.target.member
        survivor = bootstrap_candidate(analysis.survival, member)
        log_end = (str(survivor.log.term), str(survivor.log.index)) if survivor else None
        planned_log_end = (record.preconditions["term"], record.preconditions["index"])
        pod_uid = uid_of(context, PODS, self.cluster, member)
        if log_end != planned_log_end or pod_uid != record.preconditions["pod"]:
            text = f"the cluster has changed since the plan was made: {analysis.reason}"
            raise self.refused("not_lost", text)


class WritePeersFile(_BootstrapStep):
    """Writes `raft/peers.json` with the survivor as the only peer."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Check that the majority is still lost, and record the container to write in."""
        del act
        evidence, analysis = self.read(context, deep=True)
        self.require_majority_lost(context, record, analysis)
        return {"container": evidence.stateful_set.container}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Write `raft/peers.json` atomically, if the majority is still lost. Fails if another one exists."""
        self.require_majority_lost(context, record, self.read(context, deep=True).analysis)
        context.check_lease()
        pod = pod_of(self.cluster, act.member, memo["container"])
        answer = capture(context, pod, script(WRITE_PEERS_JSON, act.args["data"], act.args["peers"]))
        if answer.exit_status != 0:
            raise RunFailed(
                f"raft/peers.json was not written on {act.member}: {' '.join(answer.stderr.split())}",
                hint=kubectl(
                    f"exec {act.member} -n {self.cluster.namespace} -- ls -l {act.args['data']}/raft"
                ),
                code="heal.alone",
            )

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Remove `raft/peers.json`. Warns if a restarted server has applied it already."""
        del record
        if not self.remove(context, act, memo) and self.read(context).analysis.leader == act.member:
            text = f"{act.member} has restarted meanwhile and bootstrapped the cluster; this is not undone"
            context.reporter.emit(Warned("heal.alone", text))

    def remove(self, context: EngineContext, act: Act, memo: Memo) -> bool:
        """Remove `raft/peers.json`, and return whether it was still there."""
        if not uid_of(context, PODS, self.cluster, act.member):
            raise self._no_pod_error(context, act.member)
        pod = pod_of(self.cluster, act.member, memo["container"])
        answer = capture(context, pod, script(REMOVE_PEERS_JSON, act.args["data"], act.args["peers"]))
        if answer.exit_status != 0:
            raise RunFailed(
                f"raft/peers.json on {act.member}: {' '.join(answer.stderr.split())}", code="heal.alone"
            )
        return answer.stdout.strip() != b"gone"

    def _no_pod_error(self, context: EngineContext, name: str) -> RunFailed:
        evidence = self.read(context).evidence
        member = evidence.member(name)
        if member is not None and is_held_back(member):
            hint = creation_command(self.cluster, evidence, member)
        else:
            hint = describe_command(self.cluster, evidence, name)
        text = f"{name} has no pod in which raft/peers.json could be removed"
        return RunFailed(text, hint=hint, code="heal.alone")


class RestartSurvivor(_BootstrapStep):
    """Restarts the survivor's container, in the same pod."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Check that the majority is still lost, unless the survivor leads already.

        It leads if its server has restarted meanwhile, and has applied `raft/peers.json`.
        """
        analysis = self.read(context, deep=True).analysis
        if analysis.leader != act.member:
            self.require_majority_lost(context, record, analysis)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Stop the survivor's server, and wait until it is sealed or has applied `raft/peers.json`.

        A pod that was replaced since the plan was made is left alone. If a member leads again, the file is
        removed instead.
        """
        del memo
        wait = Wait(context, "heal", f"the server of {act.member} to restart", _RESTART_SECONDS)
        complaint, may_try = "", True
        while True:
            evidence, analysis = self.read(context)
            member = evidence.member(act.member)
            if member is None:
                return
            if analysis.leader:
                self._withdraw_file(context, record, analysis.leader)
                return
            if _needs_no_restart(member, record.preconditions["pod"]):
                return
            if wait.is_over:
                why = complaint or describe_member(analysis, act.member)
                raise RunFailed(f"the server of {act.member} was not restarted: {why}", code="heal.alone")
            if status_of(member) is None:
                wait.sleep(POLL_SECONDS)
            elif may_try:
                complaint, may_try = self._stop_server(context, record, evidence.stateful_set), False
            else:
                by_hand = Hint("restart it by hand: ", restart_command(self.cluster, evidence, member))
                wait.sleep(_RETRY_SECONDS, complaint, remedy=by_hand)
                may_try = True

    def _stop_server(self, context: EngineContext, record: Record, stateful_set: SetFacts) -> str:
        """Stop the survivor's server if the majority is still lost. Return what to say if it goes on."""
        self.require_majority_lost(context, record, self.read(context, deep=True).analysis)
        context.check_lease()
        pod = pod_of(self.cluster, record.target.member, stateful_set.container)
        # The exec ends with the container, in whichever way. The next read shows whether it has worked.
        answer = attempt("stopping it", lambda: capture(context, pod, script(STOP_SERVER, stateful_set.data)))
        error = " ".join(answer.value.stderr.split()) if isinstance(answer, Known) else answer.reason
        return error or "it has not stopped"

    def _withdraw_file(self, context: EngineContext, record: Record, leader: str) -> None:
        """Remove `raft/peers.json`, which would split a cluster whose majority has returned."""
        write_step = next(entry for entry in record.entries if entry.act.kind == StepKind.ALONE)
        if WritePeersFile(self.cluster).remove(context, write_step.act, write_step.memo):
            member = write_step.act.member
            text = f"{leader} leads now, so {member} is not restarted, and has no raft/peers.json any more"
            context.reporter.emit(Warned("heal.alone", text))


def _needs_no_restart(member: MemberEvidence, planned_uid: str) -> bool:
    """Whether the survivor is known to have applied `raft/peers.json`, or to do so when it is unsealed."""
    if not isinstance(member.pod, Known):
        return isinstance(member.pod, Absent)
    if member.pod.value.uid != planned_uid or not member.pod.value.alive:
        return True
    status = status_of(member)
    if status is None:
        return False
    return status.sealed or (isinstance(member.log, Known) and not member.has_peers_file)


class AwaitLeader(AwaitMember):
    """Waits until the survivor leads, or follows a member that has taken over."""

    once_unsealed = "it bootstraps the cluster once it is unsealed"

    def only_needs_unsealing(self, status: Status, analysis: Analysis) -> bool:
        """Whether unsealing is all that the survivor needs to lead, which is so if it still has its data."""
        del analysis
        return status.initialized

    def failure(self, state: ClusterState, member: str) -> RunFailed:
        """Return the error for a survivor that has not become the leader in time."""
        return RunFailed(
            f"{member} does not lead: {state.analysis.reason}",
            hint=logs_command(self.cluster, state.evidence, member),
            code="heal.not_leading",
        )


class AwaitFollower(ClusterStep):
    """Waits for an empty member to join. The cluster works without it."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Wait until the member follows as a voter. On a timeout, or if nobody leads, only warn."""
        del record, memo
        failed_state = self.wait(
            context,
            lambda analysis: act.member in analysis.reached,
            member=act.member,
            goal="join as a voter",
            hopeless=lambda analysis: not analysis.leader,
        )
        if failed_state is not None:
            context.reporter.emit(
                Warned("heal.not_joined", _why_not_joined(failed_state.analysis, act.member))
            )


def _why_not_joined(analysis: Analysis, member: str) -> str:
    if not analysis.leader:
        return f"{member} cannot join yet: no member leads"
    return f"{member} has not joined yet: {describe_member(analysis, member)}"
