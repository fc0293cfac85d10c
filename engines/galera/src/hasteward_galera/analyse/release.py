"""Tells whether members that we keep stopped can be left to the operator again. Pure."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import Absent, Authority, Known
from hasteward_galera.analyse.components import components, server_of, unasked
from hasteward_galera.analyse.grace import Work, work_of
from hasteward_galera.analyse.hazard import wrong_start
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.analyse.verdict import Verdict
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.facts.formatting import listed


@dataclass(frozen=True, slots=True)
class Stake:
    """Why they cannot. `members` would be overwritten by a cluster that serves; none if it is down."""

    reason: str
    members: tuple[str, ...] = ()


def is_down(evidence: Evidence) -> bool:
    """Whether it is proven that no server accepts writes."""
    servers = map(server_of, evidence.members)
    return not unasked(evidence) and not any(server is not None and server.primary for server in servers)


def kept_out(evidence: Evidence) -> list[MemberEvidence]:
    """The members that get a pod as soon as nothing prevents it."""
    return [
        member for member in evidence.members[: evidence.cluster.replicas] if isinstance(member.pod, Absent)
    ]


def stake_of(evidence: Evidence, verdict: Verdict) -> Stake | None:
    """None if no data would be lost that exists nowhere else."""
    if is_down(evidence):
        why = _against_recovery(evidence, verdict)
        return (
            Stake(f"the operator's recovery may overwrite data that only one member has: {why}")
            if why
            else None
        )
    members = tuple(
        member.name for member in kept_out(evidence) if _loses_by_joining(member, evidence, verdict)
    )
    reason = f"joining would overwrite {listed(members)}, which may have data that the others lack"
    return Stake(reason, members) if members else None


def _against_recovery(evidence: Evidence, verdict: Verdict) -> str:
    if verdict.authority is not Authority.PROVABLE:
        return "no member is proven to have the data of all others"
    apart = [name for name, standing in verdict.standings.items() if not _is_dispensable(standing)]
    return f"that of {listed(apart)} cannot be compared" if apart else wrong_start(evidence, verdict)


def _is_dispensable(standing: Standing) -> bool:
    return standing.holds_nothing_else or standing is Standing.UNFINISHED


def _loses_by_joining(member: MemberEvidence, evidence: Evidence, verdict: Verdict) -> bool:
    standing = verdict.standings[member.name]
    if _is_dispensable(standing) or (isinstance(member.files, Known) and not member.files.value.schemas):
        return False
    # without a gate, it was compared with this cluster before its stop; a failed read does not refute that
    return standing is not Standing.UNKNOWN or member.name in verdict.illegible or evidence.gated


def would_stop_all(evidence: Evidence) -> bool:
    """Whether the operator, once resumed, would stop a cluster that serves in order to recover it."""
    resumed = replace(evidence, cluster=replace(evidence.cluster, suspended=False))
    return evidence.cluster.latched and bool(components(evidence)) and work_of(resumed) is not Work.RECOVERING
