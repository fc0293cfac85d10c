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

from hasteward.builtin.triage.request import TriageData
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import Assessment, Authority, Branch, Health, Remediation, TriageReport
from hasteward.pipelines.repair.decision import Refusal
from hasteward.pipelines.repair.gates import decide
from hasteward.scheduling.backoff import backoff
from hasteward.scheduling.tasks import Outcome

#: a member must be unhealthy in this many consecutive triages, and for this time
_TRIAGES, _UNHEALTHY_FOR = 3, timedelta(minutes=5)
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
        cls,
        found: TriageData,
        time: datetime,
        *,
        holder: str = "",
        unfinished: bool = False,
    ) -> Observation:
        """Convert the result of a triage.

        `holder` is the holder of the cluster's Lease, "" if it is free. `unfinished` is whether the cluster
        has a journal (`hasteward.kit.journal`).
        """
        report = _report(found)
        decision = decide(report, RepairRequest())
        unhealthy = {
            one.member: one.remediation
            for one in report.assessments
            if one.health not in _SERVING or one.remediation not in _PRELIMINARY
        }
        if holder:
            busy = f"another run is working on the cluster: {holder}"
        else:
            # an interrupted repair has itself paused the database's operator
            busy = "" if unfinished else found.maintenance
        healthy = found.healthy and not unfinished
        health = {one.member: one.health for one in report.assessments}
        observation = cls(time, healthy, unhealthy, busy=busy, unfinished=unfinished, health=health)
        if not isinstance(decision, Refusal):
            return replace(observation, treated=tuple(target.member for target in decision.targets))
        readable = [one for one in report.assessments if one.member in unhealthy and _is_readable(one)]
        unread = report.authority is Authority.UNDETERMINABLE and not (report.illegible or report.unrepaired)
        if unread and any(one.remediation in _PRELIMINARY for one in readable):
            return replace(observation, treated=tuple(one.member for one in readable))
        return replace(observation, refusal=decision.message)


def _is_readable(member: Assessment) -> bool:
    """Whether a repair may learn more about an unhealthy member by reading its data."""
    match member.remediation:
        case Remediation.NONE:
            # if the engine gives a reason, it knows that nothing can be done
            return not member.reason
        case Remediation.WAIT:
            return member.health is Health.DOWN
        case _:
            return True


@dataclass(frozen=True, slots=True)
class Unhealthy:
    """Since when a member has been unhealthy, in how many consecutive triages, and its remediation."""

    since: datetime
    triages: int
    remediation: Remediation


@dataclass(frozen=True, slots=True)
class History:
    """A summary of all observations. `since` is when the cluster became unhealthy, None if it is healthy.
    `members` are those that are unhealthy in the last observation.
    """

    last: Observation
    since: datetime | None = None
    members: Mapping[str, Unhealthy] = field(default_factory=dict)

    @classmethod
    def after(cls, before: History | None, last: Observation) -> History:
        """The history with another observation."""
        if last.healthy:
            return cls(last)
        # members may be unhealthy because of the work on the cluster, so the count begins again after it
        known = {} if before is None or last.busy or before.last.busy else before.members
        return cls(
            last=last,
            since=(before and before.since) or last.time,
            members={
                name: _unhealthy(known.get(name), last.time, remediation)
                for name, remediation in last.unhealthy.items()
            },
        )


def _unhealthy(before: Unhealthy | None, time: datetime, remediation: Remediation) -> Unhealthy:
    if before is None or (
        remediation != before.remediation and _PRELIMINARY.isdisjoint({remediation, before.remediation})
    ):
        return Unhealthy(time, 1, remediation)
    latest = before.remediation if remediation in _PRELIMINARY else remediation
    return Unhealthy(before.since, before.triages + 1, latest)


@dataclass(frozen=True, slots=True)
class AutoRepairDecision:
    """Whether to repair the cluster now, with the reason, and when to triage it again."""

    repair: bool
    reason: str
    next_triage: datetime


def decide_repair(
    history: History, repairs: Sequence[Outcome], *, now: datetime, scheduled: datetime
) -> AutoRepairDecision:
    """Decide after a triage. `repairs` are the earlier repairs of the cluster, the oldest first. `scheduled`
    is the next triage of a healthy cluster.
    """
    if history.since is None:
        return AutoRepairDecision(repair=False, reason="healthy", next_triage=scheduled)
    # the longer the cluster has been unhealthy, the less often it is triaged
    soon = min(scheduled, now + max(_UNHEALTHY_FOR / (_TRIAGES - 1), (now - history.since) / 2))
    reason = _objection(history)
    allowed = _allowed_from(history.since, repairs)
    if not reason and allowed and now < allowed:
        last = (
            "the cluster is unhealthy again soon after a repair"
            if repairs[-1].succeeded
            else "the last repair did not succeed"
        )
        reason = f"{last}; the next one starts after {allowed:%Y-%m-%d %H:%M} UTC"
        soon = min(soon, allowed)
    return AutoRepairDecision(not reason, reason or _remediations(history), soon)


def _objection(history: History) -> str:
    """The reason not to repair the cluster now; "" if there is none."""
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
    time = _UNHEALTHY_FOR_WHILE_RECOVERING if recovering else _UNHEALTHY_FOR
    members = [history.members[name] for name in last.treated]
    if not all(one.triages >= _TRIAGES and last.time - one.since >= time for one in members):
        minutes = time // timedelta(minutes=1)
        return f"{_remediations(history)}; a repair starts if that lasts for {minutes} minutes"
    return ""


def _remediations(history: History) -> str:
    last = history.last
    if last.unfinished:
        return "an interrupted repair must be finished"
    return ", ".join(f"{member} {_state(last, member)}" for member in last.treated)


def _state(last: Observation, member: str) -> str:
    """What is known of a member: one that could not be asked may well be running."""
    if last.unhealthy[member] not in _PRELIMINARY:
        return f"needs a {last.unhealthy[member]}"
    match last.health.get(member):
        case Health.DOWN:
            return "is down"
        case Health.NOT_STREAMING:
            return "does not replicate"
        case _:
            return "cannot be assessed"


def _allowed_from(unhealthy: datetime, repairs: Sequence[Outcome]) -> datetime | None:
    """When the next repair is allowed after repairs that did not help; None if the last one did."""
    failures, since = 0, unhealthy
    for earlier in reversed(repairs):
        if earlier.succeeded and since - earlier.ended > _HEALTHY_FOR:
            break
        failures += 1
        since = earlier.begun
    return repairs[-1].ended + backoff(failures) if failures else None


def _report(found: TriageData) -> TriageReport:
    """Convert the data back to a report, as far as the gates of a repair use it."""
    return TriageReport(
        cluster=ClusterRef(found.cluster.engine, found.cluster.namespace, found.cluster.name),
        authority=Authority(found.authority),
        authority_reason=found.authority_reason,
        assessments=tuple(
            Assessment(
                member=one.member,
                role=one.role,
                health=Health(one.health),
                evidence=one.evidence,
                ordinal=one.ordinal,
                remediation=Remediation(one.remediation),
                reason=one.reason,
                branch=None if one.branch is None else Branch(one.branch.text, one.branch.commits),
            )
            for one in found.members
        ),
        diagnoses=(),
        newest=found.newest,
        primaries=found.primaries,
        donors=found.donors,
        illegible=found.illegible,
        unrepaired=found.unrepaired,
    )
