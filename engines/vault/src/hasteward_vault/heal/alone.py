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
)
from hasteward_vault.analyse import Analysis
from hasteward_vault.collect.ask import script
from hasteward_vault.evidence import Status
from hasteward_vault.facts.shell import REMOVE_PEERS_JSON, WRITE_PEERS_JSON
from hasteward_vault.heal.base import Base, Wait, delete, state_of, uid_of
from hasteward_vault.plan import Kind
from hasteward_vault.resources import pod_of


class _MajorityLost(Base):
    """Checks that the majority is still lost before the survivor restarts."""

    def require_majority_lost(self, context: EngineContext, record: Record, analysis: Analysis) -> None:
        """Raises Refused if a member leads or may return, or if the survivor has changed."""
        member, left = record.target.member, analysis.survival
        fit = {one.name: one.log for one in left.fit} if left is not None and left.lost else {}
        log = fit.get(member)
        wanted = (record.preconditions["term"], record.preconditions["index"])
        uid = uid_of(context, PODS, self.cluster, member)
        if log is None or (str(log.term), str(log.index)) != wanted or uid != record.preconditions["pod"]:
            text = f"the cluster has changed since the plan was made: {analysis.reason}"
            raise self.refused("not_lost", text)


class Alone(_MajorityLost):
    """Writes `raft/peers.json` with the survivor as the only peer."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Check that the majority is still lost, and record the container to write in."""
        del act
        evidence, analysis = self.read(context)
        self.require_majority_lost(context, record, analysis)
        return {"container": evidence.stateful_set.container}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Write the file atomically. Fails if another `peers.json` exists."""
        self.require_majority_lost(context, record, self.read(context)[1])
        context.check_lease()
        pod = pod_of(self.cluster, act.member, memo["container"])
        answer = capture(context, pod, script(WRITE_PEERS_JSON, act.args["data"], act.args["peers"]))
        if answer.exit_status != 0:
            raise RunFailed(
                f"raft/peers.json was not written on {act.member}: {' '.join(answer.stderr.split())}",
                hint=f"kubectl exec {act.member} -n {self.cluster.namespace} --"
                f" ls -l {act.args['data']}/raft",
                code="heal.alone",
            )

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Remove the file. Warns if a restarted server has applied it already."""
        del record
        pod = pod_of(self.cluster, act.member, memo["container"])
        answer = capture(context, pod, script(REMOVE_PEERS_JSON, act.args["data"], act.args["peers"]))
        if answer.exit_status != 0:
            raise RunFailed(
                f"raft/peers.json on {act.member}: {' '.join(answer.stderr.split())}", code="heal.alone"
            )
        if answer.stdout.strip() == b"gone" and self.read(context)[1].leader == act.member:
            text = f"{act.member} has restarted meanwhile and bootstrapped the cluster; this is not undone"
            context.reporter.emit(Warned("heal.alone", text))


class StartAlone(_MajorityLost):
    """Deletes the survivor's pod; its StatefulSet recreates it on the same volume."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Check that the majority is still lost, unless the survivor leads already."""
        analysis = self.read(context)[1]
        if analysis.leader != act.member:
            self.require_majority_lost(context, record, analysis)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the pod, unless it was replaced since the plan was made, or a member leads."""
        del memo
        analysis, planned = self.read(context)[1], record.preconditions["pod"]
        if uid_of(context, PODS, self.cluster, act.member) != planned:
            return
        if not (leader := analysis.leader):
            self.require_majority_lost(context, record, analysis)
            delete(context, PODS, self.cluster, act.member, planned)
        else:
            # the majority has returned since an interrupted run, and the file would split the cluster
            written = next(entry for entry in record.entries if entry.act.kind == Kind.ALONE)
            Alone(self.cluster).undo(context, written.act, record, written.memo)
            text = (
                f"{leader} leads now, so {act.member} is not restarted, and has no raft/peers.json any more"
            )
            context.reporter.emit(Warned("heal.alone", text))


class Lead(Wait):
    """Waits until the survivor leads, or follows a member that has taken over."""

    once_unsealed = "it bootstraps the cluster once it is unsealed"

    def lacks_only_keys(self, status: Status, analysis: Analysis) -> bool:
        """Whether it still has its data."""
        del analysis
        return status.initialized

    def failure(self, analysis: Analysis, member: str) -> RunFailed:
        """Points to the server's log."""
        return RunFailed(
            f"{member} does not lead: {analysis.reason}",
            hint=f"kubectl logs {member} -n {self.cluster.namespace} --tail=200",
            code="heal.not_leading",
        )


class Follow(Base):
    """Waits for an empty member to join. The cluster works without it."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Wait as long as there is a leader. A member that does not join in time is only reported."""
        del record, memo
        last = self.wait(
            context,
            lambda analysis: act.member in analysis.reached,
            hopeless=lambda analysis: not analysis.leader,
        )
        if last is not None:
            context.reporter.emit(Warned("heal.not_joined", _why(last[1], act.member)))


def _why(analysis: Analysis, member: str) -> str:
    if not analysis.leader:
        return f"{member} cannot join yet: {analysis.reason}"
    return f"{member} has not joined yet: {state_of(analysis, member)}"
