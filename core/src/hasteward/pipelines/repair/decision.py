"""What the gates of a repair answer: a decision, or a refusal with the command that helps."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum

from hasteward.domain.repair import RepairRequest, Target
from hasteward.domain.report import Assessment, TriageReport
from hasteward.domain.suggestion import Suggestion

#: the clause of `Target.gives_up` that follows data which is saved before it is overwritten
CAPTURED = "captured first"


class GateRule(StrEnum):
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
class RepairChoice:
    """A request that only a person may make. `text` says what it does to `target`, and what it gives up."""

    request: RepairRequest
    target: Target
    text: str
    command: str


@dataclass(frozen=True, slots=True)
class GateRefusal:
    """A gate's refusal: the evidence, and the command that helps.

    If the user must decide, the hint names all `choices`. `needs_person` marks an undeterminable authority
    that neither waiting nor reading again can settle.
    """

    rule: GateRule
    message: str
    hint: str
    choices: tuple[RepairChoice, ...] = ()
    needs_person: bool = field(default=False, compare=False)


@dataclass(frozen=True, slots=True)
class RepairDecision:
    """The members that a repair may treat.

    `skipped` has a message for each member that needs no repair, and `waiting` for each member that may
    recover without a repair.
    """

    targets: tuple[Target, ...]
    skipped: tuple[str, ...] = ()
    waiting: tuple[str, ...] = ()


def target_ordinal(member: Assessment) -> int:
    """Return the member's number for a `Target`, where -1 stands for a member without a number."""
    return -1 if member.ordinal is None else member.ordinal


def skips_capture(request: RepairRequest) -> bool:
    """Return whether the user has asked not to save data, with ``--no-escrow`` or ``--discard-branch``."""
    return not request.escrow or request.discard_branch is not None


def has_branch(member: Assessment) -> bool:
    """Return whether the member has, or may have, data that no other member has."""
    return member.branch is not None and not member.branch.empty


def describe_data(member: Assessment) -> str:
    """Describe the data that would be lost if the member were overwritten."""
    if member.branch is None:
        return f"the data of {member.member}"
    return f"the branch of {member.member}, {member.branch.text}"


def describe_data_at_risk(report: TriageReport, member: Assessment) -> str:
    """Describe what overwriting the member would lose.

    The text is vague for an illegible member, whose files do not show how its data relates to the others'.
    """
    if member.member in report.illegible:
        return f"whatever only {member.member} may have"
    return describe_data(member)


def format_members(members: list[Assessment]) -> str:
    """Format members as ``1 (pg-1), 2 (pg-2)``, with the numbers that the command line takes."""
    return ", ".join(f"{member.ordinal} ({member.member})" for member in members) or "none"


def find_member(report: TriageReport, ordinal: int) -> Assessment | GateRefusal:
    """Return the member with this number, or a refusal that lists the existing members."""
    for member in report.assessments:
        if member.ordinal == ordinal:
            return member
    known = format_members([member for member in report.assessments if member.ordinal is not None])
    return GateRefusal(
        GateRule.UNKNOWN_MEMBER,
        f"{report.cluster} has no member with the number {ordinal}; it has {known}",
        Suggestion("triage", report.cluster.flags),
    )
