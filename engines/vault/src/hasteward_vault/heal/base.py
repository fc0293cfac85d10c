"""The base of all repair steps."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import ClassVar

from hasteward import (
    Act,
    ApiNotFound,
    ClusterRef,
    EngineContext,
    Memo,
    Overtaken,
    Record,
    Refused,
    Resource,
    RunFailed,
    StepHandler,
    Warned,
)
from hasteward_vault.analyse import Analysis, analyse, status_of
from hasteward_vault.collect import collect
from hasteward_vault.evidence import Evidence, Status

POLL_SECONDS = 1.0
State = tuple[Evidence, Analysis]


@dataclass(frozen=True, slots=True)
class Base(StepHandler):
    """A step that needs no preparation and cannot be undone."""

    cluster: ClusterRef

    def refused(self, code: str, text: str) -> Refused:
        """The cluster is not as the plan found it, so nothing (more) is done."""
        return Refused(text, hint=f"hasteward triage {self.cluster.flags}", code=f"heal.{code}")

    def read(self, context: EngineContext) -> State:
        """Read the cluster as it is now."""
        evidence = collect(context, self.cluster)
        return evidence, analyse(evidence)

    def wait(
        self,
        context: EngineContext,
        holds: Callable[[Analysis], bool],
        *,
        hopeless: Callable[[Analysis], bool] = lambda _analysis: False,
    ) -> State | None:
        """Poll until `holds` is true and return None; on a timeout or if `hopeless`, the last state."""
        deadline = context.clock.monotonic() + context.tuning.heal_seconds
        while True:
            evidence, analysis = self.read(context)
            if holds(analysis):
                return None
            if hopeless(analysis) or context.clock.monotonic() > deadline:
                return evidence, analysis
            context.clock.sleep(POLL_SECONDS)

    def read_led(self, context: EngineContext) -> State:
        """Read the cluster. Raises Refused if no member is proven to lead."""
        evidence, analysis = self.read(context)
        self.require_leader(analysis)
        return evidence, analysis

    def require_leader(self, analysis: Analysis) -> None:
        """Raises Refused if no member is proven to lead."""
        if not analysis.leader:
            text = f"the cluster has changed since the plan was made: {analysis.reason}"
            raise self.refused("no_leader", text)

    def require_unwell(self, analysis: Analysis, member: str) -> None:
        """Raises Refused if the member leads or follows."""
        if takes_part(analysis, member):
            raise self.refused("member_well", f"{member} leads or follows again, so it is left alone")


class Wait(Base):
    """Waits for a member. If it is only sealed, a warning says so and the repair goes on."""

    #: what the member does once it is unsealed
    once_unsealed: ClassVar[str]

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Wait until the member takes part. Raises `failure` on a timeout, unless it is only sealed."""
        del record, memo
        last = self.wait(context, lambda analysis: takes_part(analysis, act.member))
        if last is None:
            return
        evidence, analysis = last
        if evidence.member(act.member) is None:
            raise Overtaken(
                f"{act.member} is no longer a member", hint=f"hasteward triage {self.cluster.flags}"
            )
        status = status_of(evidence.member(act.member))
        if status is None or not status.sealed or not self.lacks_only_keys(status, analysis):
            raise self.failure(analysis, act.member)
        context.reporter.emit(Warned("heal.sealed", f"{act.member} is sealed; {self.once_unsealed}"))

    def lacks_only_keys(self, status: Status, analysis: Analysis) -> bool:
        """Whether a sealed member only needs to be unsealed."""
        raise NotImplementedError

    def failure(self, analysis: Analysis, member: str) -> RunFailed:
        """The error after a timeout."""
        raise NotImplementedError


def takes_part(analysis: Analysis, member: str) -> bool:
    """Whether the member is proven to lead or to follow."""
    return member == analysis.leader or member in analysis.following


def state_of(analysis: Analysis, member: str) -> str:
    """The evidence about a member, and what is unknown of it."""
    found = analysis.assessment(member)
    return "; ".join((*found.evidence, *found.missing)) if found is not None else "it does not exist"


def uid_of(context: EngineContext, resource: Resource, cluster: ClusterRef, name: str) -> str:
    """The object's uid; empty if it does not exist."""
    try:
        return str(context.kubernetes.get(resource, cluster.namespace, name)["metadata"].get("uid", ""))
    except ApiNotFound:
        return ""


def delete(context: EngineContext, resource: Resource, cluster: ClusterRef, name: str, uid: str) -> None:
    """Delete the object if its uid is still `uid`."""
    if not uid or uid_of(context, resource, cluster, name) != uid:
        return
    context.check_lease()
    with contextlib.suppress(ApiNotFound):
        context.kubernetes.delete(resource, cluster.namespace, name)
