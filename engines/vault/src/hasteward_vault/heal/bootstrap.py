"""Bootstraps the cluster from one survivor after the majority was lost for good.

`raft/peers.json` makes a server start as the only peer, with the data in its log. Until the server restarts
the file can be removed, and nothing has changed.
"""

from __future__ import annotations

from hasteward import (
    PODS,
    Act,
    EngineContext,
    Memo,
    Record,
    RunFailed,
    Warned,
    capture,
    kubectl,
)
from hasteward_vault.analyse import Analysis
from hasteward_vault.analyse.survival import bootstrap_candidate
from hasteward_vault.collect.scripts import script
from hasteward_vault.evidence import Status
from hasteward_vault.facts.shell import REMOVE_PEERS_JSON, WRITE_PEERS_JSON
from hasteward_vault.heal.base import AwaitMember, ClusterStep, delete, describe_member, uid_of
from hasteward_vault.plan import StepKind
from hasteward_vault.resources import pod_of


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
        pod = pod_of(self.cluster, act.member, memo["container"])
        answer = capture(context, pod, script(REMOVE_PEERS_JSON, act.args["data"], act.args["peers"]))
        if answer.exit_status != 0:
            raise RunFailed(
                f"raft/peers.json on {act.member}: {' '.join(answer.stderr.split())}", code="heal.alone"
            )
        if answer.stdout.strip() == b"gone" and self.read(context).analysis.leader == act.member:
            text = f"{act.member} has restarted meanwhile and bootstrapped the cluster; this is not undone"
            context.reporter.emit(Warned("heal.alone", text))


class RestartSurvivor(_BootstrapStep):
    """Deletes the survivor's pod; its StatefulSet recreates it on the same volume."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Check that the majority is still lost, unless the survivor leads already.

        It leads if its server has restarted meanwhile, and has applied `raft/peers.json`.
        """
        analysis = self.read(context, deep=True).analysis
        if analysis.leader != act.member:
            self.require_majority_lost(context, record, analysis)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the survivor's pod, so that it restarts with `raft/peers.json` as the only peer.

        A pod that was replaced since the plan was made is left alone. If a member leads again, the file is
        removed instead.
        """
        del memo
        analysis = self.read(context, deep=True).analysis
        planned_uid = record.preconditions["pod"]
        if uid_of(context, PODS, self.cluster, act.member) != planned_uid:
            return
        leader = analysis.leader
        if not leader:
            self.require_majority_lost(context, record, analysis)
            delete(context, PODS, self.cluster, act.member, planned_uid)
        else:
            # the majority has returned since an interrupted run, and the file would split the cluster
            write_step = next(entry for entry in record.entries if entry.act.kind == StepKind.ALONE)
            WritePeersFile(self.cluster).undo(context, write_step.act, record, write_step.memo)
            text = (
                f"{leader} leads now, so {act.member} is not restarted, and has no raft/peers.json any more"
            )
            context.reporter.emit(Warned("heal.alone", text))


class AwaitLeader(AwaitMember):
    """Waits until the survivor leads, or follows a member that has taken over."""

    once_unsealed = "it bootstraps the cluster once it is unsealed"

    def only_needs_unsealing(self, status: Status, analysis: Analysis) -> bool:
        """Whether unsealing is all that the survivor needs to lead, which is so if it still has its data."""
        del analysis
        return status.initialized

    def failure(self, analysis: Analysis, member: str) -> RunFailed:
        """Return the error for a survivor that has not become the leader in time."""
        return RunFailed(
            f"{member} does not lead: {analysis.reason}",
            hint=kubectl(f"logs {member} -n {self.cluster.namespace} --tail=200"),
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
