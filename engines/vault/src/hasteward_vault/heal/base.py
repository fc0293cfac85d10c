"""The base of all repair steps."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import ClassVar, NamedTuple

from hasteward import (
    PERSISTENT_VOLUME_CLAIMS,
    Act,
    ApiNotFound,
    ClusterRef,
    EngineContext,
    Hint,
    Memo,
    Overtaken,
    Record,
    Refused,
    Resource,
    RunFailed,
    StepHandler,
    Suggestion,
    Wait,
    Warned,
)
from hasteward_vault.analyse.analysis import Analysis, analyse
from hasteward_vault.analyse.leadership import is_held_back, is_joining, is_removed, status_of
from hasteward_vault.collect.triage import collect
from hasteward_vault.diagnose.advice import cli_command
from hasteward_vault.diagnose.starts import start_remedy
from hasteward_vault.evidence import Evidence, Status
from hasteward_vault.resources import pod_of

POLL_SECONDS = 1.0
#: an empty server with ``retry_join`` has asked to join by then
_RETRY_JOIN_SECONDS = 5.0


class ClusterState(NamedTuple):
    """The cluster at one moment: what was read, and what follows from it."""

    evidence: Evidence
    analysis: Analysis

    def is_joining(self, name: str) -> bool:
        """Whether the member is sealed only until the leader's data has arrived."""
        member = self.evidence.member(name)
        return member is not None and is_joining(member, self.evidence.member(self.analysis.leader))


@dataclass(frozen=True, slots=True)
class ClusterStep(StepHandler):
    """The base of this engine's repair steps. By default, a step needs no preparation and has no undo."""

    cluster: ClusterRef

    def refused(self, code: str, text: str) -> Refused:
        """Build the error that stops a repair because the cluster is no longer as the plan found it."""
        return Refused(text, hint=Suggestion("triage", self.cluster.flags), code=f"heal.{code}")

    def read(self, context: EngineContext, *, deep: bool = False) -> ClusterState:
        """Read the cluster as it is now; with `deep`, also the files of crashed servers."""
        evidence = collect(context, self.cluster, deep=deep)
        return ClusterState(evidence, analyse(evidence))

    def wait(
        self,
        context: EngineContext,
        is_done: Callable[[Analysis], bool],
        *,
        member: str,
        goal: str,
        hopeless: Callable[[Analysis], bool] = lambda _analysis: False,
    ) -> ClusterState | None:
        """Poll the cluster until `is_done` is true, and return None. `goal` is what `member` is to do.

        On a timeout, or as soon as `hopeless` is true, give up and return the last state that was read.
        """
        wait = Wait(context, "heal", f"{member} to {goal}", context.tuning.heal_seconds)
        while True:
            state = self.read(context)
            evidence, analysis = state
            if is_done(analysis):
                return None
            if hopeless(analysis) or wait.is_over:
                return state
            remedy = (
                "" if state.is_joining(member) else start_remedy(self.cluster, evidence, analysis, member)
            )
            status = status_of(evidence.member(member))
            if status is not None and not status.initialized and wait.waited < _RETRY_JOIN_SECONDS:
                remedy = ""
            if remedy:
                wait.sleep(POLL_SECONDS, _why_not_started(status), remedy=remedy)
            else:
                pod = pod_of(self.cluster, member, evidence.stateful_set.container)
                wait.sleep(POLL_SECONDS, describe_member(analysis, member), pod=pod)

    def read_with_leader(self, context: EngineContext) -> ClusterState:
        """Read the cluster. Raises Refused if no member is proven to lead."""
        evidence, analysis = self.read(context)
        self.require_leader(analysis)
        return ClusterState(evidence, analysis)

    def require_leader(self, analysis: Analysis) -> None:
        """Raise Refused if no member is proven to lead."""
        if not analysis.leader:
            text = f"the cluster has changed since the plan was made: {analysis.reason}"
            raise self.refused("no_leader", text)

    def require_not_recovered(self, analysis: Analysis, member: str) -> None:
        """Raise Refused if the member leads or follows, so that a recovered member is not repaired."""
        if leads_or_follows(analysis, member):
            raise self.refused("member_well", f"{member} leads or follows again, so it is left alone")


class AwaitMember(ClusterStep):
    """Waits for a member. If it is only sealed, a warning says so and the repair goes on."""

    #: what the member does once it is unsealed
    once_unsealed: ClassVar[str]

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Wait until the member leads or follows.

        A timeout raises the error from `failure`, but only warns if the member still copies its data, or
        needs a person's command, which triage would not show while the journal stays.
        """
        del record, memo
        failed_state = self.wait(
            context,
            lambda analysis: leads_or_follows(analysis, act.member),
            member=act.member,
            goal="lead or follow",
        )
        if failed_state is None:
            return
        evidence, analysis = failed_state
        member = evidence.member(act.member)
        if member is None or is_removed(member):
            raise Overtaken(
                f"{act.member} is no longer a member", hint=Suggestion("triage", self.cluster.flags)
            )
        status = status_of(member)
        is_sealed = status is not None and status.sealed and self.only_needs_unsealing(status, analysis)
        if not is_sealed and not is_held_back(member):
            raise self.failure(failed_state, act.member)
        if status is None or not status.initialized:
            remedy = start_remedy(self.cluster, evidence, analysis, act.member)
            why = f"{act.member} does not serve yet: {_why_not_started(status)}; "
            context.reporter.emit(Warned("heal.not_joined", Hint(why, remedy)))
            return
        if failed_state.is_joining(act.member):
            text = f"{act.member} stays sealed until it has copied the leader's data, so do not restart it"
            context.reporter.emit(Warned("heal.sealed", text))
            return
        unseal = cli_command(self.cluster, evidence, act.member, "operator unseal")
        context.reporter.emit(
            Warned("heal.sealed", Hint(f"{act.member} is sealed; {self.once_unsealed}: ", unseal))
        )

    def only_needs_unsealing(self, status: Status, analysis: Analysis) -> bool:
        """Whether a sealed member only needs to be unsealed."""
        raise NotImplementedError

    def failure(self, state: ClusterState, member: str) -> RunFailed:
        """Return the error to raise if the member neither leads nor follows in time."""
        raise NotImplementedError


def _why_not_started(status: Status | None) -> str:
    if status is None:
        return "it has no pod"
    return "it is sealed" if status.initialized else "it is empty"


def leads_or_follows(analysis: Analysis, member: str) -> bool:
    """Whether the member is proven to lead or to follow."""
    return member == analysis.leader or member in analysis.following


def describe_member(analysis: Analysis, member: str) -> str:
    """Describe a member on one line: the evidence about it, and what is unknown."""
    assessment = analysis.assessment(member)
    if assessment is None:
        return "it does not exist"
    return "; ".join(assessment.evidence + assessment.missing)


def uid_of(context: EngineContext, resource: Resource, cluster: ClusterRef, name: str) -> str:
    """Return the uid of a Kubernetes object, or "" if it does not exist."""
    try:
        return str(context.kubernetes.get(resource, cluster.namespace, name)["metadata"].get("uid", ""))
    except ApiNotFound:
        return ""


def delete_claim(context: EngineContext, cluster: ClusterRef, name: str, uid: str) -> None:
    """Delete a PVC if it still has this `uid`, so that a replacement is never deleted."""
    if not uid or uid_of(context, PERSISTENT_VOLUME_CLAIMS, cluster, name) != uid:
        return
    context.check_lease()
    with contextlib.suppress(ApiNotFound):
        context.kubernetes.delete(PERSISTENT_VOLUME_CLAIMS, cluster.namespace, name)
