"""Judges the evidence: the health of every member, and whether one provably has the latest data. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from hasteward import Assessment, Authority, Health, Known, Remediation
from hasteward_cnpg.analyse.authority import (
    OpenQuestion,
    Standing,
    Uncertainty,
    Verdict,
    accepting_writes,
    cluster_of,
    judge,
    reference_of,
)
from hasteward_cnpg.analyse.grace import recovery_reason
from hasteward_cnpg.analyse.members import assess, server_of
from hasteward_cnpg.analyse.remedy import PATIENCE_SECONDS, blocked_by
from hasteward_cnpg.analyse.space import with_relief
from hasteward_cnpg.evidence import Evidence, MemberEvidence

__all__ = ["LAG_BYTES", "Analysis", "OpenQuestion", "Standing", "Uncertainty", "analyse"]

#: a standby with more WAL to replay than this is lagging
LAG_BYTES = 64 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class Analysis:
    """The verdict and its basis.

    `primary` accepts writes and is named by the Cluster; it may be empty. `designated` is the named member of
    a replica cluster, where none accepts writes. `questions` are what prevents the proof that the primary has
    the latest data. `recovering` maps members that may recover without a repair to the reason.
    `illegible` is that of the verdict, once none of those members may still recover.
    """

    authority: Authority
    reason: str
    questions: tuple[OpenQuestion, ...]
    assessments: tuple[Assessment, ...]
    primary: str
    standing: Mapping[str, Standing]
    newest: tuple[str, ...]
    designated: str = ""
    recovering: Mapping[str, str] = field(default_factory=dict)
    illegible: tuple[str, ...] = ()

    @property
    def doubt(self) -> str:
        """Why the primary may lack data; "" if it cannot."""
        if self.authority is Authority.PROVABLE:  # a second primary may commit at any moment
            return "; ".join(question.text for question in self.questions)
        return self.reason

    def assessment(self, member: str) -> Assessment | None:
        """The assessment of one member."""
        return next((found for found in self.assessments if found.member == member), None)


def analyse(
    evidence: Evidence, *, lag_bytes: int = LAG_BYTES, patience: float = PATIENCE_SECONDS
) -> Analysis:
    """Assess every member, and judge the cluster."""
    cluster = cluster_of(evidence)
    named = "" if cluster is None else cluster.current_primary
    primary = next((member for member in accepting_writes(evidence) if member.name == named), None)
    designated = _designated(evidence) if primary is None else None
    verdict = judge(evidence)
    assessments = tuple(
        assess(evidence, member, primary or designated, verdict, lag_bytes=lag_bytes, patience=patience)
        for member in evidence.members
    )
    recovering = _recovering(evidence, verdict, assessments)
    waits = any(name in recovering for name in verdict.illegible)
    return Analysis(
        authority=verdict.authority,
        reason=verdict.reason,
        questions=verdict.questions,
        assessments=tuple(with_relief(evidence, verdict.standing, one) for one in assessments),
        primary=primary.name if primary is not None else "",
        standing=verdict.standing,
        newest=() if waits else verdict.newest,
        designated=designated.name if designated is not None else "",
        recovering=recovering,
        illegible=() if waits else verdict.illegible,
    )


def _designated(evidence: Evidence) -> MemberEvidence | None:
    """The designated primary of a replica cluster, which the others follow."""
    cluster, named = cluster_of(evidence), reference_of(evidence)
    if cluster is None or not cluster.source or named is None:
        return None
    return named if isinstance(named.server, Known) and named.server.value.in_recovery else None


def _recovering(evidence: Evidence, verdict: Verdict, assessments: tuple[Assessment, ...]) -> dict[str, str]:
    """Why members may recover without a repair.

    A member that has or may have commits of its own is never among them: it would lose them. A member whose
    primary is recovering waits for it.
    """
    cluster, leader = cluster_of(evidence), reference_of(evidence)
    reference = server_of(leader)
    found: dict[str, str] = {}
    for member, assessed in sorted(
        zip(evidence.members, assessments, strict=True), key=lambda pair: pair[0] is not leader
    ):
        if assessed.health in {Health.HEALTHY, Health.LAGGING}:
            continue
        if blocked_by(member) and not member.unplaced_job:
            continue
        if cluster is not None and (cluster.is_fenced(member.name) or member.name in cluster.diverged):
            continue
        if verdict.standing[member.name] in {Standing.DIVERGED, Standing.AHEAD}:
            continue
        if member.name in verdict.illegible and member.writes:
            continue
        why = recovery_reason(member, cluster, reference)
        if not why and assessed.remediation is Remediation.WAIT:
            why = assessed.reason
        if not why and leader is not None and leader.name in found and isinstance(member.server, Known):
            why = f"it will stream from {leader.name} once that is available"
        if why:
            found[member.name] = why
    return found
