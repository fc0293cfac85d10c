"""What the gates of a repair answer: a decision, or a refusal with the command that helps."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from hasteward.domain.repair import RepairRequest, Target
from hasteward.domain.report import Assessment, TriageReport


class Rule(StrEnum):
    """The gate that refused. The values are stable; they end the error's `code`."""

    UNDETERMINABLE = "undeterminable"
    DIVERGED = "diverged"
    LEADER_NOT_PRIMARY = "leader_not_primary"
    MAJORITY_LOST = "majority_lost"
    SURVIVOR = "survivor"
    PRIMARY = "primary"
    AUTHORITY = "authority"
    ONLY_BRANCH = "only_branch"
    NO_DONOR = "no_donor"
    UNCAPTURED = "uncaptured"
    UNKNOWN_MEMBER = "unknown_member"
    DISCARD_OTHER = "discard_other"
    NOT_NEWEST = "not_newest"
    RETAINED = "retained"
    UNSUPPORTED = "unsupported"


@dataclass(frozen=True, slots=True)
class Choice:
    """A request that only a person may make. `text` says what it does to `target`, and what it gives up."""

    request: RepairRequest
    target: Target
    text: str
    command: str


@dataclass(frozen=True, slots=True)
class Refusal:
    """A refusal: the evidence, and the command that helps. Where a person must decide, the hint names all
    `choices`.
    """

    rule: Rule
    message: str
    hint: str
    choices: tuple[Choice, ...] = ()


@dataclass(frozen=True, slots=True)
class Decision:
    """The members to treat; those that need no repair and those that recover without one, as text with
    reasons.
    """

    targets: tuple[Target, ...]
    skipped: tuple[str, ...] = ()
    waiting: tuple[str, ...] = ()


def has_branch(member: Assessment) -> bool:
    """Whether it has, or may have, data that no other member has."""
    return member.branch is not None and not member.branch.empty


def holdings(member: Assessment) -> str:
    """The data that the member would lose, as text."""
    if member.branch is None:
        return f"the data of {member.member}"
    return f"the branch of {member.member}, {member.branch.text}"


def at_stake(report: TriageReport, member: Assessment) -> str:
    """The same as `holdings`, for a report that may have illegible members."""
    if member.member in report.illegible:
        return f"whatever only {member.member} may have"
    return holdings(member)


def listed(members: list[Assessment]) -> str:
    """Members by their numbers, which the command line takes."""
    return ", ".join(f"{one.ordinal} ({one.member})" for one in members) or "none"


def find_member(report: TriageReport, ordinal: int) -> Assessment | Refusal:
    """The member with this number."""
    member = next((one for one in report.assessments if one.ordinal == ordinal), None)
    if member is not None:
        return member
    known = listed([one for one in report.assessments if one.ordinal is not None])
    return Refusal(
        Rule.UNKNOWN_MEMBER,
        f"{report.cluster} has no member with the number {ordinal}; it has {known}",
        f"hasteward triage {report.cluster.flags}",
    )
