"""Analyses a cluster without a Primary component. Pure.

It finds the member to bootstrap from, and decides whether mariadb-operator can be left to do that. The
operator's recovery waits for every member, whether its pod can run or not.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from enum import StrEnum

from hasteward import Known
from hasteward_galera.analyse.authority import AuthorityDecision
from hasteward_galera.analyse.bootstrap import BootstrapChoice, NoChoice, choose_bootstrap_member
from hasteward_galera.analyse.components import server_of, serves_by_probe
from hasteward_galera.analyse.hazard import reads_states, why_bootstrap_is_unsafe
from hasteward_galera.analyse.last_stop import flagged_member
from hasteward_galera.analyse.operator_activity import OperatorWork, failed_recovery, work_of
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.facts.formatting import listed

#: Twice the time of a normal recovery. To take over a slow one does no harm: a suspension waits for its end.
_PATIENCE_SECONDS = 6 * 60
#: the member that the operator has chosen serves within a minute
_START_SECONDS = 2 * 60
#: the recovery's first step, reading grastate.dat through each agent, takes seconds
_STATE_SECONDS = 2 * 60
#: by default a recovery begins within 40 seconds after the last pod was ready
_LATCH_SECONDS = 60
#: Servers that start together sometimes exit with this error. Their next start works.
_SAME_UUID = "A node with the same UUID already exists"


class RecoveryStatus(StrEnum):
    """How the operator's own recovery goes."""

    #: nothing to recover, not noticed yet, or suspended
    IDLE = "idle"
    #: it starts the cluster from the right member, or is about to
    UNDER_WAY = "under way"
    UNPROVEN = "unproven"
    STUCK = "stuck"
    #: it would start the cluster from a member that lacks data
    UNSAFE = "unsafe"


@dataclass(frozen=True, slots=True)
class Recovery:
    """The operator's recovery; `reason` says why it cannot be left alone."""

    course: RecoveryStatus
    reason: str = ""


@dataclass(frozen=True, slots=True)
class Outage:
    """A cluster in which no server is Primary.

    `partitioned` is set if all servers run, but cannot reach each other.
    """

    start: BootstrapChoice | NoChoice
    recovery: Recovery
    partitioned: bool


def outage_of(evidence: Evidence, decision: AuthorityDecision) -> Outage | None:
    """Describe the cluster's outage, or return None if any server is Primary."""
    servers = [server_of(member) for member in evidence.members]
    if decision.components or any(server is not None and server.primary for server in servers):
        return None
    if any(serves_by_probe(member) for member in evidence.members):
        return None
    # The network is partitioned if every server answers, but none of them sees all members.
    apart = [server is not None and server.size < len(servers) for server in servers]
    return Outage(
        choose_bootstrap_member(evidence, decision), recovery_of(evidence, decision), partitioned=all(apart)
    )


def recovery_of(evidence: Evidence, decision: AuthorityDecision) -> Recovery:
    """Assess the operator's recovery of a cluster that has no Primary component.

    The result decides whether a repair leaves the cluster to the operator. The recovery has begun once
    GaleraReady is False (`latched`).
    """
    facts = evidence.cluster
    if work_of(evidence) is OperatorWork.CREATING:
        return Recovery(RecoveryStatus.UNDER_WAY)
    if facts.suspended:
        return Recovery(RecoveryStatus.IDLE)
    if not facts.latched:
        is_awaited = _begins_soon(evidence, decision) and not _repair_is_faster(evidence)
        return Recovery(RecoveryStatus.UNDER_WAY if is_awaited else RecoveryStatus.IDLE)
    return _assess_running_recovery(evidence, decision)


def _assess_running_recovery(evidence: Evidence, decision: AuthorityDecision) -> Recovery:
    """Classify a recovery that the operator has begun as stuck, unsafe, under way or unproven."""
    if why := _why_stuck(evidence):
        return Recovery(RecoveryStatus.STUCK, why)
    if why := _why_unsafe(evidence, decision):
        return Recovery(RecoveryStatus.UNSAFE, why)
    # Without a flag, the operator chooses only after it has recovered the position of every member.
    if decision.newest or evidence.cluster.chosen_pod or flagged_member(evidence) is not None:
        return Recovery(RecoveryStatus.UNDER_WAY)
    return Recovery(RecoveryStatus.UNPROVEN, "nothing shows yet that it will find the right member")


def threat(evidence: Evidence) -> str:
    """Return how the operator or the next restart would stop or damage a serving cluster; "" if not."""
    facts = evidence.cluster
    stale = [member.name for member in evidence.members if member.stale_bootstrap]
    if facts.creating or work_of(evidence) is OperatorWork.RECOVERING:
        return ""  # the operator removes 1-bootstrap.cnf, and sets GaleraReady, once all pods are ready
    if facts.latched:
        return "GaleraReady is False, so the operator would stop all members to recover them"
    if facts.forced_pod:
        return f"the next recovery would start from {facts.forced_pod} without a check"
    return f"1-bootstrap.cnf is still on {listed(stale)}" if stale else ""


def _begins_soon(evidence: Evidence, decision: AuthorityDecision) -> bool:
    """Tell whether the operator has noticed the outage, and will recover from the right member."""
    facts = evidence.cluster
    ready = facts.conditions.get("Ready")
    if ready is None or ready.status != "False" or ready.seconds > _LATCH_SECONDS:
        return False
    if not facts.recovery_enabled or pending_members(evidence):
        return False
    return flagged_member(evidence) is not None and not _why_unsafe(evidence, decision)


def _repair_is_faster(evidence: Evidence) -> bool:
    """Tell whether a repair should start the cluster, instead of waiting for a recovery that has not begun.

    The operator first waits 30 s, and its start loses the UUID, so that all others need a full transfer. But
    it needs no positions, whereas a repair that cannot recover them would leave the cluster stopped.
    """
    answers = {member.last_stop.recoverable for member in evidence.members if member.last_stop is not None}
    return True in answers and False not in answers


def pending_members(evidence: Evidence) -> list[str]:
    """Return the members whose pods are not scheduled on a node."""
    return [
        member.name
        for member in evidence.members
        if member.gated or (isinstance(member.pod, Known) and not member.pod.value.scheduled)
    ]


def _why_stuck(evidence: Evidence) -> str:
    """Return why the operator's recovery will not finish by itself, or "" if it still may."""
    facts = evidence.cluster
    if not facts.recovery_enabled:
        return "its recovery is disabled (spec.galera.recovery)"
    if why := _failed_step(evidence):
        return why
    if pending := pending_members(evidence):
        return f"it waits for {listed(pending)}, whose pod cannot be scheduled"
    seconds = facts.conditions["GaleraReady"].seconds
    if seconds > _STATE_SECONDS and reads_states(evidence):
        return f"it has not read grastate.dat of all members in {seconds // 60:.0f} minutes"
    return f"it has been recovering for {seconds // 60:.0f} minutes" if seconds > _PATIENCE_SECONDS else ""


def _failed_step(evidence: Evidence) -> str:
    """Describe the step of the operator's recovery that has failed, or return "" if none has.

    Jobs and pods are examined too, because the operator reports a failure only five minutes later.
    """
    facts = evidence.cluster
    if failing := [member.name for member in evidence.members if member.job and member.job.fails]:
        return f"it waits for the position of {listed(failing)}, which its Job fails to recover"
    first = evidence.member(facts.bootstrap_pod)
    if first is not None and _does_not_start(first):
        return f"it starts the cluster from {first.name}, whose server has ended: {first.cause}"
    if message := failed_recovery(facts):
        return f"its recovery has failed: {message}"
    # The time since the operator chose its bootstrap member is infinite if it has not chosen yet.
    seconds = facts.bootstrap_seconds
    if _START_SECONDS < seconds < math.inf:
        return f"{facts.bootstrap_pod} has not started the cluster in {seconds // 60:.0f} minutes"
    return ""


def _does_not_start(member: MemberEvidence) -> bool:
    """Tell whether the server of the bootstrap member has exited with an error that will recur.

    Finding no Primary component does not count: that is normal until the operator has replaced the pod.
    """
    pod_stays = isinstance(member.pod, Known) and not member.pod.value.terminating
    is_transient = member.found_nobody or _SAME_UUID in member.cause
    return pod_stays and server_of(member) is None and bool(member.cause) and not is_transient


def _why_unsafe(evidence: Evidence, decision: AuthorityDecision) -> str:
    """Return why the operator's recovery would lose data, or "" if no reason is known."""
    # These members' files were read but give no position, so the operator cannot rank them either.
    if decision.illegible:
        return (
            f"it would wait for {listed(decision.illegible)} for ever, or overwrite its files without a copy"
        )
    return why_bootstrap_is_unsafe(evidence, decision)
