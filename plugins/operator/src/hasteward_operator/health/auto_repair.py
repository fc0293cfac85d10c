"""Decide whether an unhealthy cluster is repaired automatically (``mode: repair``).

The operator runs `hasteward repair` without --force, and only if several consecutive triages have found the
same members unhealthy, with the same remediation. So it does not interfere with a rolling update or a
switchover, where the unhealthy member changes or recovers. It never repairs what `hasteward repair` would
refuse, or while another run or a user works on the cluster.

The operator's triage starts no helper pods, so it cannot read the data of a server that is down, and the
authority is undeterminable. In this case, a repair is started, which reads the data first. It refuses if the
authority is still undeterminable.

Each member has its own delay after failures. A refusal that needs a person is not retried like a
failure: it stands until the evidence changes.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from hasteward.domain.report import Authority, Health, Remediation
from hasteward.pipelines.repair.decision import GateRefusal, GateRule
from hasteward_monitoring.scheduling.promise import utc_minute
from hasteward_operator.health.triage_history import PRELIMINARY, Observation, TriageHistory
from hasteward_operator.repairs.attempts import CLUSTER, UNNAMED, RepairAttempt, Tallies, Tally
from hasteward_operator.repairs.refusals import CHOICES, Refusal

#: a member must be unhealthy in this many consecutive triages, and for this time
_MIN_TRIAGES = 3
_UNHEALTHY_FOR = timedelta(minutes=5)
#: the time if another member is recovering, for example in a slow rolling update
_UNHEALTHY_FOR_WHILE_RECOVERING = timedelta(hours=1)


@dataclass(frozen=True, slots=True)
class AutoRepairDecision:
    """Whether to repair the cluster now, with the reason, and when to triage it again.

    `attempt` is the repair to start, if any. With `is_recheck`, it only finds out whether a refusal still
    holds. `refusal` is set while a person is needed. With `is_open`, this triage does not show whether one
    is.
    """

    reason: str
    next_triage: datetime
    attempt: RepairAttempt | None = None
    is_recheck: bool = False
    refusal: Refusal | None = None
    is_open: bool = False


def current_tallies(tallies: Tallies, history: TriageHistory) -> Tallies:
    """Return the tallies after a triage: a member that is healthy has no failures, whoever has healed it."""
    last = history.last
    current = {}
    for member, tally in tallies.items():
        if member in history.members:
            unhealthy_since: datetime | None = history.members[member].since
        elif member == UNNAMED or (member == CLUSTER and (last.is_outage or last.unfinished)):
            unhealthy_since = history.since
        else:
            unhealthy_since = None
        updated = tally if unhealthy_since else tally.recovered()
        is_needless = member == UNNAMED and unhealthy_since is None
        if not is_needless and not updated.is_outdated(unhealthy_since or last.time):
            current[member] = updated
    return current


def decide_repair(
    history: TriageHistory, tallies: Tallies, *, now: datetime, scheduled: datetime
) -> AutoRepairDecision:
    """Decide after a triage whether to repair the cluster now, and when to triage it again.

    `tallies` come from `current_tallies`. `scheduled` is the next regular triage.
    """
    if history.since is None:
        return AutoRepairDecision("healthy", scheduled)
    last = history.last
    # The longer nothing new has happened, the less often the cluster is triaged.
    changes = (history.since, history.refused_since, *(streak.since for streak in history.members.values()))
    interval = max(_UNHEALTHY_FOR / (_MIN_TRIAGES - 1), (now - max(filter(None, changes))) / 2)
    standing = next((tally.refusal for tally in tallies.values() if tally.refusal), None)
    waiting = AutoRepairDecision("", min(scheduled, now + interval), refusal=standing)
    if last.busy:
        return replace(waiting, reason=last.busy, is_open=True)
    if last.refusal and not last.unfinished:
        return _decide_refused(history, last.refusal, waiting)
    members = (CLUSTER,) if last.unfinished or (last.is_outage and last.treated) else last.treated
    delays = {member: _delay(member, tallies, history, now) for member in members}
    due = [member for member, delay in delays.items() if delay is None]
    if members and not due:
        return _decide_delayed({member: delay for member, delay in delays.items() if delay}, history, waiting)
    if objection := _objection(history, due):
        is_refused = standing and all(member in tallies and tallies[member].refusal for member in due)
        reason = _asking(standing) if standing and is_refused else objection
        return replace(waiting, reason=reason, is_open=last.authority is Authority.UNDETERMINABLE)
    attempt = _attempt(due, tallies, history, now)
    is_recheck = all(
        member in tallies and tallies[member].stands(history.evidence) for member in attempt.members
    )
    reason = _describe_need(last, attempt.members)
    return replace(waiting, reason=reason, attempt=attempt, is_recheck=is_recheck)


def _asking(refusal: Refusal) -> str:
    return f"this needs your decision: {refusal.text}"


def _decide_refused(
    history: TriageHistory, gate: GateRefusal, waiting: AutoRepairDecision
) -> AutoRepairDecision:
    """Decide for a cluster whose repair the triage itself shows to be refused.

    A failover or a rollout looks like most refusals for a while, and a member that was not read may answer
    again. So a person is asked for only if the evidence is complete, or the refusal has lasted.
    """
    last = history.last
    if gate.rule is GateRule.UNSUPPORTED:
        return replace(waiting, reason=gate.message)
    is_unread = gate.rule is GateRule.UNDETERMINABLE and Health.UNDETERMINABLE in last.health.values()
    has_lasted = last.time - (history.refused_since or last.time) >= _UNHEALTHY_FOR
    if gate.needs_person or gate.rule in CHOICES or (has_lasted and not is_unread and not last.recovering):
        # Only a repair knows which of the choices the engine can carry out.
        refusal = Refusal(gate.message, "" if gate.choices else gate.hint)
        return replace(waiting, reason=_asking(refusal), refusal=refusal)
    reason = last.recovering or f"no repair is possible for now: {gate.message}"
    return replace(waiting, reason=reason, is_open=not has_lasted)


@dataclass(frozen=True, slots=True)
class _BackOff:
    """The time until which a member gets no repair, and the tally that causes it."""

    until: datetime
    tally: Tally


def _delay(member: str, tallies: Tallies, history: TriageHistory, now: datetime) -> _BackOff | None:
    """Return what delays a member's next repair; None if nothing does."""
    for tally in filter(None, (tallies.get(member), tallies.get(UNNAMED))):
        until = tally.next_run(history.evidence)
        if now < until:
            return _BackOff(until, tally)
    return None


def _decide_delayed(
    delays: dict[str, _BackOff], history: TriageHistory, waiting: AutoRepairDecision
) -> AutoRepairDecision:
    """Say why none of the members that need a repair gets one now, and triage again when the first may."""
    reasons = []
    for member, delay in delays.items():
        tally = delay.tally
        name = member or "the cluster"
        retry = f"the next one starts after {utc_minute(delay.until)}"
        if tally.refusal:
            reasons.append(_asking(tally.refusal))
        elif tally.failures:
            reasons.append(f"the last repair of {name} did not succeed; {retry}")
        else:
            reasons.append(f"{name} is unhealthy again after {tally.recoveries} repairs; {retry}")
    reason = history.last.recovering or "; ".join(dict.fromkeys(reasons))
    next_triage = min(waiting.next_triage, *(delay.until for delay in delays.values()))
    return replace(waiting, reason=reason, next_triage=next_triage)


def _objection(history: TriageHistory, due: Sequence[str]) -> str:
    """Return the reason not to repair the members that are `due` yet; "" if there is none.

    An unfinished repair continues at once. Otherwise they must have been unhealthy for some time, and for
    longer while another member recovers, as in a rolling update.
    """
    last = history.last
    if last.unfinished:
        return ""
    recovering = [
        name
        for name, remediation in last.unhealthy.items()
        if remediation is Remediation.WAIT and name not in last.treated
    ]
    if not due:
        return f"{', '.join(recovering)} may recover by itself" if recovering else "a repair would not help"
    min_duration = _UNHEALTHY_FOR_WHILE_RECOVERING if recovering else _UNHEALTHY_FOR
    streaks = [history.members[name] for name in _named(last, due)]
    if not all(
        streak.triages >= _MIN_TRIAGES and last.time - streak.since >= min_duration for streak in streaks
    ):
        minutes = min_duration // timedelta(minutes=1)
        need = last.recovering or _describe_need(last, due)
        return f"{need}; a repair starts if that lasts for {minutes} minutes"
    return ""


def _attempt(due: Sequence[str], tallies: Tallies, history: TriageHistory, now: datetime) -> RepairAttempt:
    """Return the repair of the members that are `due`, which leaves alone those that are not.

    A run ends at its first failure. So after one, the members get a run each, the least likely to fail first.
    """
    known = {member: tallies[member] for member in due if member in tallies}
    members = tuple(due)
    if any(tally.failures or tally.is_suspect for tally in known.values()):
        members = (min(due, key=lambda member: known[member].failures if member in known else 0),)
    left = []
    if not history.last.is_outage:
        for member in history.members:
            if member not in members and (member in due or _delay(member, tallies, history, now)):
                left.append(member)
    return RepairAttempt(members, tuple(left), history.evidence, tallies)


def _named(last: Observation, members: Sequence[str]) -> Sequence[str]:
    """Return the names of the members that a repair is for, also if that is the whole cluster."""
    return last.treated if CLUSTER in members else members


def _describe_need(last: Observation, members: Sequence[str]) -> str:
    """Describe why the cluster needs a repair, for example ``pg-2 is down, pg-3 does not replicate``."""
    if last.unfinished:
        return "an interrupted repair must be finished"
    return ", ".join(f"{member} {_describe_member(last, member)}" for member in _named(last, members))


def _describe_member(last: Observation, member: str) -> str:
    """Describe an unhealthy member. An unreachable member is not called down, because it may be running."""
    if last.unhealthy[member] not in PRELIMINARY:
        return f"needs a {last.unhealthy[member]}"
    match last.health.get(member):
        case Health.DOWN:
            return "is down"
        case Health.NOT_STREAMING:
            return "does not replicate"
        case _:
            return "cannot be assessed"
