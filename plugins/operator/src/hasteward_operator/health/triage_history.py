"""Summarise the triages of a cluster for the decision about an automatic repair."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.lock_holder import describe_holder
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import Assessment, Authority, Branch, Health, Remediation, TriageReport
from hasteward.pipelines.repair.decision import GateRefusal
from hasteward.pipelines.repair.gates import decide
from hasteward_commands.triage.request import TriageData
from hasteward_commands.triage.urgency import is_outage

_SERVING = frozenset({Health.HEALTHY, Health.LAGGING})
#: the remediation is not known yet, or may change soon
PRELIMINARY = frozenset({Remediation.NONE, Remediation.WAIT})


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
    refusal: GateRefusal | None = None
    busy: str = ""
    unfinished: bool = False
    health: Mapping[str, Health] = field(default_factory=dict)
    #: no member accepts writes
    is_outage: bool = False
    #: what the database's operator does, if it ends an outage without help
    recovering: str = ""
    authority: Authority = Authority.PROVABLE
    primaries: tuple[str, ...] = ()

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
            if assessment.health not in _SERVING or assessment.remediation not in PRELIMINARY
        }
        if holder:
            busy = f"another run is working on the cluster: {describe_holder(holder)}"
        elif unfinished:
            busy = ""  # the interrupted repair has itself paused the database's operator
        else:
            busy = triage.maintenance
        healthy = triage.healthy and not unfinished
        health = {assessment.member: assessment.health for assessment in report.assessments}
        observation = cls(
            time,
            healthy,
            unhealthy,
            busy=busy,
            unfinished=unfinished,
            health=health,
            is_outage=is_outage(triage),
            recovering=triage.recovering,
            authority=report.authority,
            primaries=report.primaries,
        )
        if not isinstance(decision, GateRefusal):
            return replace(observation, treated=tuple(target.member for target in decision.targets))
        # the refusal may only be for lack of evidence, which a repair can get from stopped members
        if members := _members_to_read(report, unhealthy):
            return replace(observation, treated=members)
        return replace(observation, refusal=decision)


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
    if not any(assessment.remediation in PRELIMINARY for assessment in readable):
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
    `members` are those that are unhealthy in the last observation. `refused_since` is when a repair began to
    be refused by the gate that refuses it now.
    """

    last: Observation
    since: datetime | None = None
    members: Mapping[str, UnhealthyStreak] = field(default_factory=dict)
    refused_since: datetime | None = None

    @property
    def evidence(self) -> str:
        """A text that changes if a repair may decide otherwise, but not as positions or restarts count up."""
        needs = [
            f"{name}:{'' if streak.remediation in PRELIMINARY else streak.remediation}"
            for name, streak in sorted(self.members.items())
        ]
        return " ".join((self.last.authority, *self.last.primaries, *needs))

    def without(self, members: Collection[str]) -> TriageHistory:
        """Return the history in which the count of these members begins again, as after their repair."""
        streaks = {name: streak for name, streak in self.members.items() if name not in members}
        return replace(self, members=streaks)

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
        return cls(last=last, since=since, members=members, refused_since=_refused_since(before, last))


def _refused_since(before: TriageHistory | None, last: Observation) -> datetime | None:
    if last.refusal is None or last.busy:
        return None
    if before and before.last.refusal and before.last.refusal.rule is last.refusal.rule:
        return before.refused_since or last.time
    return last.time


def _extend_streak(
    streak: UnhealthyStreak | None, time: datetime, remediation: Remediation
) -> UnhealthyStreak:
    """Count another triage, at `time`, in which a member is unhealthy. `streak` is None for the first.

    An automatic repair needs several triages that agree. So the count restarts if one definite remediation
    replaces another. NONE and WAIT are not definite.
    """
    if streak is None:
        return UnhealthyStreak(since=time, triages=1, remediation=remediation)
    if remediation in PRELIMINARY:
        return replace(streak, triages=streak.triages + 1)
    if remediation == streak.remediation or streak.remediation in PRELIMINARY:
        return replace(streak, triages=streak.triages + 1, remediation=remediation)
    return UnhealthyStreak(since=time, triages=1, remediation=remediation)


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
