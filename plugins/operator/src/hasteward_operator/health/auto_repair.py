"""Decide whether an unhealthy cluster is repaired automatically (``mode: repair``).

The operator runs `hasteward repair` without --force, and only if several consecutive triages have found the
same members unhealthy, with the same remediation. So it does not interfere with a rolling update or a
switchover, where the unhealthy member changes or recovers. It never repairs what `hasteward repair` would
refuse, or while another run or a user works on the cluster.

The operator's triage starts no helper pods, so it cannot read the data of a server that is down, and the
authority is undeterminable. In this case, a repair is started, which reads the data first. It refuses if the
authority is still undeterminable.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.lock_holder import describe_holder
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import Assessment, Authority, Branch, Health, Remediation, TriageReport
from hasteward.pipelines.repair.decision import GateRefusal
from hasteward.pipelines.repair.gates import decide
from hasteward.scheduling.backoff import backoff
from hasteward.scheduling.tasks import Outcome
from hasteward_commands.triage.request import TriageData

#: a member must be unhealthy in this many consecutive triages, and for this time
_MIN_TRIAGES = 3
_UNHEALTHY_FOR = timedelta(minutes=5)
#: the time if another member is recovering, for example in a slow rolling update
_UNHEALTHY_FOR_WHILE_RECOVERING = timedelta(hours=1)
#: a repair was successful if the cluster was healthy for this time after it
_HEALTHY_FOR = timedelta(hours=1)

_SERVING = frozenset({Health.HEALTHY, Health.LAGGING})
#: the remediation is not known yet, or may change soon
_PRELIMINARY = frozenset({Remediation.NONE, Remediation.WAIT})


@dataclass(frozen=True, slots=True)
class Observation:
    """The parts of a triage that matter for a repair.

    `unhealthy` are the members that do not serve, with their remediations; `health` is the state of each.
    `treated` are those that a repair would treat, or whose data it would read. `refusal` is the reason why a
    repair would refuse. `busy` says who is working on the cluster. `unfinished` is set if a repair has
    postponed acts, or holds a cluster that is down; `dead_runs` takes care of other unfinished repairs.
    """

    time: datetime
    healthy: bool
    unhealthy: Mapping[str, Remediation] = field(default_factory=dict)
    treated: tuple[str, ...] = ()
    refusal: str = ""
    busy: str = ""
    unfinished: bool = False
    health: Mapping[str, Health] = field(default_factory=dict)

    @classmethod
    def of(
        cls, triage: TriageData, time: datetime, *, holder: str = "", unfinished: bool = False
    ) -> Observation:
        """Summarise a triage, and work out whether a repair would treat members or refuse.

        `holder` is the holder of the cluster's Lease, "" if it is free. `unfinished` is whether an earlier
        repair has left its journal, and so has steps to finish.
        """
        report = _as_report(triage)
        decision = decide(report, RepairRequest())
        unhealthy = {
            assessment.member: assessment.remediation
            for assessment in report.assessments
            if assessment.health not in _SERVING or assessment.remediation not in _PRELIMINARY
        }
        if holder:
            busy = f"another run is working on the cluster: {describe_holder(holder)}"
        elif unfinished:
            busy = ""  # the interrupted repair has itself paused the database's operator
        else:
            busy = triage.maintenance
        healthy = triage.healthy and not unfinished
        health = {assessment.member: assessment.health for assessment in report.assessments}
        observation = cls(time, healthy, unhealthy, busy=busy, unfinished=unfinished, health=health)
        if not isinstance(decision, GateRefusal):
            return replace(observation, treated=tuple(target.member for target in decision.targets))
        # the refusal may only be for lack of evidence, which a repair can get from stopped members
        if members := _members_to_read(report, unhealthy):
            return replace(observation, treated=members)
        return replace(observation, refusal=decision.message)


def _members_to_read(report: TriageReport, unhealthy: Mapping[str, Remediation]) -> tuple[str, ...]:
    """Return the unhealthy members whose files a repair would read to learn who has the latest data.

    The operator's triage starts no helper pods, so it cannot read a server that is down. A repair can, so it
    is worth starting although the triage could not decide. The result is empty if reading cannot help.
    """
    # `illegible`: the files were read, and settle nothing. `unrepaired`: the engine refuses every repair.
    if report.authority is not Authority.UNDETERMINABLE or report.illegible or report.unrepaired:
        return ()
    readable = [
        assessment
        for assessment in report.assessments
        if assessment.member in unhealthy and _is_worth_reading(assessment)
    ]
    # there is something to learn only if a member has no definite remediation yet
    if not any(assessment.remediation in _PRELIMINARY for assessment in readable):
        return ()
    return tuple(assessment.member for assessment in readable)


def _is_worth_reading(member: Assessment) -> bool:
    """Whether a repair may learn more about an unhealthy member by reading its data.

    Not if the engine has given up on the member, or waits for a member that is not down.
    """
    match member.remediation:
        case Remediation.NONE:
            # if the engine gives a reason, it knows that nothing can be done
            return not member.reason
        case Remediation.WAIT:
            return member.health is Health.DOWN
        case _:
            return True


@dataclass(frozen=True, slots=True)
class UnhealthyStreak:
    """Since when a member has been unhealthy, in how many consecutive triages, and its remediation."""

    since: datetime
    triages: int
    remediation: Remediation


@dataclass(frozen=True, slots=True)
class TriageHistory:
    """A summary of all observations. `since` is when the cluster became unhealthy, None if it is healthy.
    `members` are those that are unhealthy in the last observation.
    """

    last: Observation
    since: datetime | None = None
    members: Mapping[str, UnhealthyStreak] = field(default_factory=dict)

    @classmethod
    def after(cls, before: TriageHistory | None, last: Observation) -> TriageHistory:
        """Return the history extended by the observation `last`. A healthy observation resets it."""
        if last.healthy:
            return cls(last)
        # Members may be unhealthy because of work on the cluster, so the count begins again after it.
        streaks = {} if before is None or last.busy or before.last.busy else before.members
        members = {
            name: _extend_streak(streaks.get(name), last.time, remediation)
            for name, remediation in last.unhealthy.items()
        }
        since = before.since if before and before.since else last.time
        return cls(last=last, since=since, members=members)


def _extend_streak(
    streak: UnhealthyStreak | None, time: datetime, remediation: Remediation
) -> UnhealthyStreak:
    """Count another triage, at `time`, in which a member is unhealthy. `streak` is None for the first.

    An automatic repair needs several triages that agree. So the count restarts if one definite remediation
    replaces another. NONE and WAIT are not definite.
    """
    if streak is None:
        return UnhealthyStreak(since=time, triages=1, remediation=remediation)
    if remediation in _PRELIMINARY:
        return replace(streak, triages=streak.triages + 1)
    if remediation == streak.remediation or streak.remediation in _PRELIMINARY:
        return replace(streak, triages=streak.triages + 1, remediation=remediation)
    return UnhealthyStreak(since=time, triages=1, remediation=remediation)


@dataclass(frozen=True, slots=True)
class AutoRepairDecision:
    """Whether to repair the cluster now, with the reason, and when to triage it again."""

    repair: bool
    reason: str
    next_triage: datetime


def decide_repair(
    history: TriageHistory, repairs: Sequence[Outcome], *, now: datetime, scheduled: datetime
) -> AutoRepairDecision:
    """Decide after a triage whether to repair the cluster now, and when to triage it again.

    `repairs` are the cluster's earlier repairs, the oldest first. `scheduled` is the next regular triage.
    """
    if history.since is None:
        return AutoRepairDecision(repair=False, reason="healthy", next_triage=scheduled)
    # The longer the cluster has been unhealthy, the less often it is triaged.
    shortest_interval = _UNHEALTHY_FOR / (_MIN_TRIAGES - 1)
    interval = max(shortest_interval, (now - history.since) / 2)
    next_triage = min(scheduled, now + interval)
    if objection := _objection(history):
        return AutoRepairDecision(repair=False, reason=objection, next_triage=next_triage)
    backoff_end = _backoff_end(history.since, repairs)
    if backoff_end and now < backoff_end:
        if repairs[-1].succeeded:
            cause = "the cluster is unhealthy again soon after a repair"
        else:
            cause = "the last repair did not succeed"
        reason = f"{cause}; the next one starts after {backoff_end:%Y-%m-%d %H:%M} UTC"
        return AutoRepairDecision(repair=False, reason=reason, next_triage=min(next_triage, backoff_end))
    return AutoRepairDecision(repair=True, reason=_describe_need(history), next_triage=next_triage)


def _objection(history: TriageHistory) -> str:
    """Return the reason not to repair the cluster automatically now; "" if there is none.

    Nobody may be working on the cluster. An unfinished repair then continues at once. Otherwise the members
    that a repair would treat must have been unhealthy for some time, and for longer while another member
    recovers, as in a rolling update.
    """
    last = history.last
    if last.busy:
        return last.busy
    if last.unfinished:
        return ""
    if last.refusal:
        return f"this needs your decision: {last.refusal}"
    recovering = [
        name
        for name, remediation in last.unhealthy.items()
        if remediation is Remediation.WAIT and name not in last.treated
    ]
    if not last.treated:
        return f"{', '.join(recovering)} may recover by itself" if recovering else "a repair would not help"
    min_duration = _UNHEALTHY_FOR_WHILE_RECOVERING if recovering else _UNHEALTHY_FOR
    streaks = [history.members[name] for name in last.treated]
    if not all(
        streak.triages >= _MIN_TRIAGES and last.time - streak.since >= min_duration for streak in streaks
    ):
        minutes = min_duration // timedelta(minutes=1)
        return f"{_describe_need(history)}; a repair starts if that lasts for {minutes} minutes"
    return ""


def _describe_need(history: TriageHistory) -> str:
    """Describe why the cluster needs a repair, for example ``pg-2 is down, pg-3 does not replicate``."""
    last = history.last
    if last.unfinished:
        return "an interrupted repair must be finished"
    return ", ".join(f"{member} {_describe_member(last, member)}" for member in last.treated)


def _describe_member(last: Observation, member: str) -> str:
    """Describe an unhealthy member. An unreachable member is not called down, because it may be running."""
    if last.unhealthy[member] not in _PRELIMINARY:
        return f"needs a {last.unhealthy[member]}"
    match last.health.get(member):
        case Health.DOWN:
            return "is down"
        case Health.NOT_STREAMING:
            return "does not replicate"
        case _:
            return "cannot be assessed"


def _backoff_end(unhealthy_since: datetime, repairs: Sequence[Outcome]) -> datetime | None:
    """Return when the next repair is allowed; None if there is no delay.

    The delay grows with each consecutive repair that failed, or after which the cluster did not stay healthy.
    `repairs` are the cluster's earlier repairs, the oldest first.
    """
    failures = 0
    healthy_until = unhealthy_since
    for repair in reversed(repairs):
        if repair.succeeded and healthy_until - repair.ended > _HEALTHY_FOR:
            break
        failures += 1
        healthy_until = repair.begun
    if not failures:
        return None
    return repairs[-1].ended + backoff(failures)


def _as_report(triage: TriageData) -> TriageReport:
    """Convert a triage's output back to a report, so that a repair's safety checks can be tried on it.

    Fields that these checks do not use are left empty.
    """
    return TriageReport(
        cluster=ClusterRef(triage.cluster.engine, triage.cluster.namespace, triage.cluster.name),
        authority=Authority(triage.authority),
        authority_reason=triage.authority_reason,
        assessments=tuple(
            Assessment(
                member=member.member,
                role=member.role,
                health=Health(member.health),
                evidence=member.evidence,
                ordinal=member.ordinal,
                remediation=Remediation(member.remediation),
                reason=member.reason,
                branch=None if member.branch is None else Branch(member.branch.text, member.branch.commits),
            )
            for member in triage.members
        ),
        diagnoses=(),
        newest=triage.newest,
        primaries=triage.primaries,
        donors=triage.donors,
        illegible=triage.illegible,
        unrepaired=triage.unrepaired,
    )
