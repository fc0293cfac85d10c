"""Combines the judgements of this package into the analysis of a cluster. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from hasteward import Assessment, Authority, Health, Known, Remediation
from hasteward_cnpg.analyse.authority import (
    AuthorityDecision,
    OpenQuestion,
    Standing,
    accepting_writes,
    cluster_of,
    decide_authority,
    reference_of,
)
from hasteward_cnpg.analyse.grace import recovery_reason
from hasteward_cnpg.analyse.members import assess, server_of
from hasteward_cnpg.analyse.remedy import PATIENCE_SECONDS, blocked_by
from hasteward_cnpg.analyse.space import with_relief
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence

#: a standby with more WAL to replay than this is lagging
LAG_BYTES = 64 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class Analysis:
    """The assessment of a cluster: which member has the latest data, and how healthy each member is."""

    authority: Authority
    reason: str
    #: what prevents the proof that the primary has the latest data
    questions: tuple[OpenQuestion, ...]
    assessments: tuple[Assessment, ...]
    #: the member that accepts writes and that the Cluster names as its primary; "" if there is none
    primary: str
    standing: Mapping[str, Standing]
    #: the members that have the latest data
    newest: tuple[str, ...]
    #: the designated primary of a replica cluster, in which no member accepts writes
    designated: str = ""
    #: the members that may recover without a repair, each with the reason
    recovering: Mapping[str, str] = field(default_factory=dict)
    #: members whose files do not show how they relate to the others; empty while any of them may recover
    illegible: tuple[str, ...] = ()
    #: the members that need new data, but are repaired only if the user names them with ``-i``
    only_if_named: tuple[str, ...] = ()
    #: by member, why another restart would not help it; "" if a restart may help, or is not what it needs
    why_no_restart: Mapping[str, str] = field(default_factory=dict)

    @property
    def doubt(self) -> str:
        """The reason why the primary may lack commits; "" if it provably has all of them.

        Even with that proof, one question can remain open: a second member that accepts writes.
        """
        if self.authority is Authority.PROVABLE:  # a second primary may commit at any moment
            return "; ".join(question.text for question in self.questions)
        return self.reason

    def assessment(self, member: str) -> Assessment | None:
        """Return the assessment of the named member, or None if there is no such member."""
        return next((assessed for assessed in self.assessments if assessed.member == member), None)


def analyse(
    evidence: Evidence, *, lag_bytes: int = LAG_BYTES, patience: float = PATIENCE_SECONDS
) -> Analysis:
    """Assess the health of every member, and decide which members have the latest data.

    A standby that is more than `lag_bytes` behind is lagging. A server may take `patience` seconds to start.
    """
    cluster = cluster_of(evidence)
    current_primary = "" if cluster is None else cluster.current_primary
    primary = next((member for member in accepting_writes(evidence) if member.name == current_primary), None)
    designated = _designated_primary(evidence) if primary is None else None
    decision = decide_authority(evidence)
    members = [
        assess(evidence, member, primary or designated, decision, lag_bytes=lag_bytes, patience=patience)
        for member in evidence.members
    ]
    assessments = tuple(member.assessment for member in members)
    recovering = _recovering_members(evidence, decision, assessments)
    # "Illegible" members cannot be compared by their files. If one may yet start, it could turn out to
    # have the latest data, so no member is named as the newest for now.
    illegible_may_recover = any(name in recovering for name in decision.illegible)
    assessments = tuple(with_relief(evidence, decision.standing, assessed) for assessed in assessments)
    return Analysis(
        authority=decision.authority,
        reason=decision.reason,
        questions=decision.questions,
        assessments=assessments,
        primary=primary.name if primary is not None else "",
        standing=decision.standing,
        newest=() if illegible_may_recover else decision.newest,
        designated=designated.name if designated is not None else "",
        recovering=recovering,
        illegible=() if illegible_may_recover else decision.illegible,
        only_if_named=tuple(member.assessment.member for member in members if member.remedy.only_if_named),
        why_no_restart={member.assessment.member: member.remedy.why_no_restart for member in members},
    )


def _designated_primary(evidence: Evidence) -> MemberEvidence | None:
    """Return a replica cluster's designated primary: the running standby that the other members follow."""
    cluster = cluster_of(evidence)
    reference = reference_of(evidence)
    if cluster is None or not cluster.source or reference is None:
        return None
    is_standby = isinstance(reference.server, Known) and reference.server.value.in_recovery
    return reference if is_standby else None


def _recovering_members(
    evidence: Evidence, decision: AuthorityDecision, assessments: tuple[Assessment, ...]
) -> dict[str, str]:
    """Return the unhealthy members that may recover without a repair, each with the reason.

    A member that has or may have commits of its own is left out, because it would lose them by recovering. A
    standby whose primary is recovering waits for that primary.
    """
    cluster = cluster_of(evidence)
    primary = reference_of(evidence)
    primary_server = server_of(primary)
    reasons: dict[str, str] = {}
    assessed_members = zip(evidence.members, assessments, strict=True)
    primary_first = sorted(assessed_members, key=lambda pair: pair[0] is not primary)
    for member, assessed in primary_first:
        if assessed.health in {Health.HEALTHY, Health.LAGGING}:
            continue
        if blocked_by(member) and not member.unplaced_job:
            continue
        if cluster is not None and (cluster.is_fenced(member.name) or member.name in cluster.diverged):
            continue
        if decision.standing[member.name] in {Standing.DIVERGED, Standing.AHEAD}:
            continue
        # a former primary whose WAL cannot be compared may have commits of its own
        if member.name in decision.illegible and member.writes:
            continue
        reason = recovery_reason(member, cluster, primary_server)
        if not reason and assessed.remediation is Remediation.WAIT:
            reason = assessed.reason
        if (
            not reason
            and primary is not None
            and primary.name in reasons
            and isinstance(member.server, Known)
        ):
            reason = f"it will stream from {primary.name} once that is available"
        if reason:
            reasons[member.name] = reason
    return reasons
