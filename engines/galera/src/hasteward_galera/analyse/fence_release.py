"""Tells whether members that we keep stopped can be left to the operator again. Pure."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import Absent, Authority, Known
from hasteward_galera.analyse.authority import AuthorityDecision
from hasteward_galera.analyse.components import components, possible_writers, primary_servers
from hasteward_galera.analyse.hazard import why_bootstrap_is_unsafe
from hasteward_galera.analyse.operator_activity import OperatorWork, work_of
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.facts.formatting import listed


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
        if not why:
            return None
        return DataAtRisk(f"the operator's recovery may overwrite data that only one member has: {why}")
    members = tuple(
        member.name
        for member in members_without_pod(evidence)
        if _loses_by_joining(member, evidence, decision)
    )
    reason = f"joining would overwrite {listed(members)}, which may have data that the others lack"
    return DataAtRisk(reason, members) if members else None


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
