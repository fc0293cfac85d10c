"""Judges a cluster without a Primary component: from which member it can be started, and whether
mariadb-operator can be left to do so. Pure.

The operator's recovery waits for every member, whether its pod can run or not.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from enum import StrEnum

from hasteward import Known
from hasteward_galera.analyse.bootstrap import Choice, NoChoice, choose
from hasteward_galera.analyse.components import server_of, serves_by_probe
from hasteward_galera.analyse.grace import Work, failed_recovery, work_of
from hasteward_galera.analyse.hazard import reads_states, wrong_start
from hasteward_galera.analyse.last_stop import flagged_member
from hasteward_galera.analyse.verdict import Verdict
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.facts.formatting import listed

#: Twice the time of a normal recovery. To take over a slow one does no harm: a suspension waits for its end.
_PATIENCE_SECONDS = 6 * 60
#: the member that it has chosen serves within a minute
_START_SECONDS = 2 * 60
#: its first step, reading grastate.dat through each agent, takes seconds
_STATE_SECONDS = 2 * 60
#: by default it begins within 40 seconds after the last pod was ready
_LATCH_SECONDS = 60
#: Servers that start together sometimes exit with this error. Their next start works.
_SAME_UUID = "A node with the same UUID already exists"


class Course(StrEnum):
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

    course: Course
    reason: str = ""


@dataclass(frozen=True, slots=True)
class Outage:
    """No server is Primary. `partitioned` is set if all run, but do not reach each other."""

    start: Choice | NoChoice
    recovery: Recovery
    partitioned: bool


def outage_of(evidence: Evidence, verdict: Verdict) -> Outage | None:
    """The outage; None if any server is Primary."""
    servers = [server_of(member) for member in evidence.members]
    if verdict.components or any(server is not None and server.primary for server in servers):
        return None
    if any(serves_by_probe(member) for member in evidence.members):
        return None
    apart = [server is not None and server.size < len(servers) for server in servers]
    return Outage(choose(evidence, verdict), recovery_of(evidence, verdict), partitioned=all(apart))


def recovery_of(evidence: Evidence, verdict: Verdict) -> Recovery:
    """How the operator's recovery of a cluster without a Primary component goes."""
    facts = evidence.cluster
    if work_of(evidence) is Work.CREATING:
        return Recovery(Course.UNDER_WAY)
    if facts.suspended:
        return Recovery(Course.IDLE)
    if not facts.latched:
        return Recovery(Course.UNDER_WAY if _begins_soon(evidence, verdict) else Course.IDLE)
    return _course(evidence, verdict)


def _course(evidence: Evidence, verdict: Verdict) -> Recovery:
    """Judge a recovery that has begun."""
    if why := _stuck(evidence):
        return Recovery(Course.STUCK, why)
    if why := _unsafe(evidence, verdict):
        return Recovery(Course.UNSAFE, why)
    # Without a flag, the operator chooses only after it has recovered the position of every member.
    if verdict.newest or evidence.cluster.chosen_pod or flagged_member(evidence) is not None:
        return Recovery(Course.UNDER_WAY)
    return Recovery(Course.UNPROVEN, "nothing shows yet that it will find the right member")


def threat(evidence: Evidence) -> str:
    """What will stop or damage a cluster that serves: its operator, or its next restart; "" if nothing."""
    facts = evidence.cluster
    stale = [member.name for member in evidence.members if member.stale_bootstrap]
    if facts.creating or work_of(evidence) is Work.RECOVERING:
        return ""  # the operator removes 1-bootstrap.cnf, and sets GaleraReady, once all pods are ready
    if facts.latched:
        return "GaleraReady is False, so the operator would stop all members to recover them"
    if facts.forced_pod:
        return f"the next recovery would start from {facts.forced_pod} without a check"
    return f"1-bootstrap.cnf is still on {listed(stale)}" if stale else ""


def _begins_soon(evidence: Evidence, verdict: Verdict) -> bool:
    """Tell whether the operator has noticed the outage, and will recover from the right member."""
    facts = evidence.cluster
    ready = facts.conditions.get("Ready")
    if ready is None or ready.status != "False" or ready.seconds > _LATCH_SECONDS:
        return False
    if not facts.recovery_enabled or pending_members(evidence):
        return False
    return flagged_member(evidence) is not None and not _unsafe(evidence, verdict)


def pending_members(evidence: Evidence) -> list[str]:
    """Return the members whose pods get no node."""
    return [
        member.name
        for member in evidence.members
        if member.gated or (isinstance(member.pod, Known) and not member.pod.value.scheduled)
    ]


def _stuck(evidence: Evidence) -> str:
    facts = evidence.cluster
    if not facts.recovery_enabled:
        return "its recovery is disabled (spec.galera.recovery)"
    if why := _failure(evidence):
        return why
    if pending := pending_members(evidence):
        return f"it waits for {listed(pending)}, whose pod cannot be scheduled"
    seconds = facts.conditions["GaleraReady"].seconds
    if seconds > _STATE_SECONDS and reads_states(evidence):
        return f"it has not read grastate.dat of all members in {seconds // 60:.0f} minutes"
    return f"it has been recovering for {seconds // 60:.0f} minutes" if seconds > _PATIENCE_SECONDS else ""


def _failure(evidence: Evidence) -> str:
    """The step of the recovery that has failed. The operator says so only five minutes later."""
    facts = evidence.cluster
    if failing := [member.name for member in evidence.members if member.job and member.job.fails]:
        return f"it waits for the position of {listed(failing)}, which its Job fails to recover"
    first = evidence.member(facts.bootstrap_pod)
    if first is not None and _does_not_start(first):
        return f"it starts the cluster from {first.name}, whose server has ended: {first.cause}"
    if message := failed_recovery(facts):
        return f"its recovery has failed: {message}"
    seconds = facts.bootstrap_seconds
    if _START_SECONDS < seconds < math.inf:
        return f"{facts.bootstrap_pod} has not started the cluster in {seconds // 60:.0f} minutes"
    return ""


def _does_not_start(member: MemberEvidence) -> bool:
    """Until the operator has replaced its pod, a server also ends because it finds no Primary component."""
    stays = isinstance(member.pod, Known) and not member.pod.value.terminating
    passes = member.found_nobody or _SAME_UUID in member.cause
    return stays and server_of(member) is None and bool(member.cause) and not passes


def _unsafe(evidence: Evidence, verdict: Verdict) -> str:
    """Why the recovery would lose data; "" if no reason is known."""
    if verdict.illegible:
        return (
            f"it would wait for {listed(verdict.illegible)} for ever, or overwrite its files without a copy"
        )
    return wrong_start(evidence, verdict)
