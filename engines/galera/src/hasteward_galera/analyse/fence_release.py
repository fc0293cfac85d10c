"""Tells whether members that we keep stopped can be left to the operator again. Pure."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import Absent, Authority, Known
from hasteward_galera.analyse.authority import AuthorityDecision
from hasteward_galera.analyse.components import components, possible_writers, primary_servers
from hasteward_galera.analyse.hazard import why_bootstrap_is_unsafe
from hasteward_galera.analyse.last_stop import (
    LastStopProof,
    flagged_member,
    may_lack_data,
    stop_of,
    stopped_last,
)
from hasteward_galera.analyse.operator_activity import OperatorWork, work_of
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.facts.formatting import listed
from hasteward_galera.resources import ZERO


@dataclass(frozen=True, slots=True)
class DataAtRisk:
    """The data that would be at risk if the stopped members were left to the operator.

    `members` would be overwritten when they join the serving cluster. It is empty if the cluster is down.
    """

    reason: str
    members: tuple[str, ...] = ()


def is_down(evidence: Evidence) -> bool:
    """Tell whether it is proven that no server accepts writes."""
    return not possible_writers(evidence) and not primary_servers(evidence)


def members_without_pod(evidence: Evidence) -> list[MemberEvidence]:
    """Return the members that have no pod now, and will get one as soon as the fence is removed."""
    return [
        member for member in evidence.members[: evidence.cluster.replicas] if isinstance(member.pod, Absent)
    ]


def data_at_risk(evidence: Evidence, decision: AuthorityDecision) -> DataAtRisk | None:
    """Return what removing the fence would put at risk, or None if no unique data would be lost.

    The fence (the suspension and our scheduling gate) keeps stopped members from starting. Without it, the
    operator recovers a cluster that is down, or the stopped members join a cluster that serves.
    """
    if is_down(evidence):
        why = _why_recovery_is_unsafe(evidence, decision)
        return risk_of_recovery(why) if why else None
    members = tuple(
        member.name
        for member in members_without_pod(evidence)
        if _loses_by_joining(member, evidence, decision)
    )
    reason = f"joining would overwrite {listed(members)}, which may have data that the others lack"
    return DataAtRisk(reason, members) if members else None


def risk_of_recovery(why: str) -> DataAtRisk:
    """Return the risk of leaving a cluster that is down to the operator, for the reason `why`."""
    return DataAtRisk(f"the operator's recovery may overwrite data that only one member has: {why}")


def evidence_against_operator(evidence: Evidence, decision: AuthorityDecision) -> str:
    """Return what shows that the operator's recovery of this outage may lose data; "" if nothing does.

    Missing evidence does not count. This decides only for a repair that cannot read all volumes: it then
    keeps the cluster down for a sign of harm, but not for a doubt that it cannot clear up.
    """
    if decision.authority is Authority.PROVABLE:
        return _why_recovery_is_unsafe(evidence, decision)
    return _sign_of_separate_data(evidence, decision) or _sign_of_wrong_choice(evidence, decision)


def _sign_of_separate_data(evidence: Evidence, decision: AuthorityDecision) -> str:
    """Return what shows, in the files or logs that were read, that seqnos do not rank the members."""
    incomparable = {Standing.OWN, Standing.PRESUMED, Standing.UNJOINED}
    apart = [name for name, standing in decision.standings.items() if standing in incomparable]
    if apart := apart or list(decision.illegible):
        return f"that of {listed(apart)} cannot be compared"
    stops = {member.name: stop for member in evidence.members if (stop := stop_of(evidence, member))}
    # A server on an empty volume sets safe_to_bootstrap, which the operator follows.
    if empty := [name for name, stop in stops.items() if stop.uuid == ZERO]:
        return f"it may start from {listed(empty)}, without data of the cluster"
    if len({stop.uuid for stop in stops.values()}) > 1:
        return "the members have different histories"
    ranked = [member for member in evidence.members if member.name in stops and stops[member.name].position]
    if ranked and all(may_lack_data(evidence, member) for member in ranked):
        return "each member may lack data that another has"
    return ""


def _sign_of_wrong_choice(evidence: Evidence, decision: AuthorityDecision) -> str:
    """Return what speaks against the member that the operator would start from, beyond a missing proof."""
    flagged = flagged_member(evidence)
    is_only_unproven = flagged is not None and stopped_last(evidence, flagged) is LastStopProof.MISSING
    if is_only_unproven and not evidence.cluster.forced_pod:
        return ""
    return why_bootstrap_is_unsafe(evidence, decision)


def _why_recovery_is_unsafe(evidence: Evidence, decision: AuthorityDecision) -> str:
    """Return why the operator must not recover the stopped cluster, or "" if that would lose no data."""
    if decision.authority is not Authority.PROVABLE:
        return "no member is proven to have the data of all others"
    apart = [name for name, standing in decision.standings.items() if not _is_dispensable(standing)]
    return (
        f"that of {listed(apart)} cannot be compared"
        if apart
        else why_bootstrap_is_unsafe(evidence, decision)
    )


def _is_dispensable(standing: Standing) -> bool:
    """Tell whether a member may be overwritten: it has no data of its own, or only half a transfer."""
    return standing.holds_nothing_else or standing is Standing.UNFINISHED


def _loses_by_joining(member: MemberEvidence, evidence: Evidence, decision: AuthorityDecision) -> bool:
    """Tell whether a stopped member may have data of its own, which joining the cluster would overwrite."""
    standing = decision.standings[member.name]
    if _is_dispensable(standing) or (isinstance(member.files, Known) and not member.files.value.schemas):
        return False
    # A failed read is excused if there is no gate: the member was then compared with this cluster before it
    # was stopped. Files that were read but give no position (illegible) are never excused.
    return standing is not Standing.UNKNOWN or member.name in decision.illegible or evidence.gated


def would_stop_all(evidence: Evidence) -> bool:
    """Tell whether the operator, once resumed, would stop a cluster that serves in order to recover it.

    It does so while GaleraReady is False (`latched`), unless it is just finishing a successful recovery.
    """
    resumed = replace(evidence, cluster=replace(evidence.cluster, suspended=False))
    return (
        evidence.cluster.latched
        and bool(components(evidence))
        and work_of(resumed) is not OperatorWork.RECOVERING
    )
