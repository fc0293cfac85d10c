"""What keeps the authority from being proven, in words. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from hasteward import Absent, Known, Reading, Unread, why_not
from hasteward_galera.analyse.standing import Holding, Kind, Standing
from hasteward_galera.evidence import BY_HELPER, BY_STOP, MemberEvidence, PodFacts
from hasteward_galera.facts.formatting import listed
from hasteward_galera.resources import claim_of


class Uncertainty(StrEnum):
    """Why the authority is not proven."""

    INVENTORY = "inventory"
    UNREAD = "unread"
    UNSETTLED = "unsettled"
    TWO_COMPONENTS = "two_components"
    OTHER_HISTORY = "other_history"
    OWN_BRANCH = "own_branch"
    NO_DATA = "no_data"


@dataclass(frozen=True, slots=True)
class OpenQuestion:
    """One open question; `text` describes it."""

    kind: Uncertainty
    text: str
    member: str = ""


def ask(
    member: MemberEvidence, standing: Standing, held: Reading[Holding], whom: str, uuid: str
) -> list[OpenQuestion]:
    """What the standing of a member leaves open. `whom` is the reference, and `uuid` its history."""
    match standing:
        case Standing.UNKNOWN:
            return [OpenQuestion(Uncertainty.UNREAD, why_unknown(member, held), member.name)]
        case Standing.OWN:
            return [own(member, held, whom, uuid)]
        case _:
            return []


def why_unknown(member: MemberEvidence, held: Reading[Holding]) -> str:
    """Why it is unknown what data a member has."""
    match held:
        case Absent(why) | Unread(why):
            return f"the data of {member.name} could not be read ({why})"
        case Known(found) if found.position is None:
            why = why_not(member.recovered)
            return f"{member.name} was not shut down cleanly, and its position was not recovered ({why})"
        case Known(found) if isinstance(member.recovered, Absent):
            why = f"no server starts on its files ({member.recovered.proof})"
            return f"grastate.dat of {member.name} says {found.position}, but {why}"
        case Known(found):
            return (
                f"{member.name} is at {found.position}, but its last component could not be read, and a seqno"
                " alone does not identify a branch"
            )


def own(member: MemberEvidence, held: Reading[Holding], whom: str, uuid: str) -> OpenQuestion:
    """The data that only this member has."""
    match held:
        case Known(found) if found.uuid != uuid:
            text = f"{member.name} has another history ({found.position or found.uuid}) than {whom}"
            return OpenQuestion(Uncertainty.OTHER_HISTORY, text, member.name)
        case Known(found):
            if found.view is None:
                text = f"{member.name} is at {found.position}, and has no record of its last component"
                return OpenQuestion(Uncertainty.OWN_BRANCH, f"{text} that links it to {whom}", member.name)
            last = listed(found.view.names or found.view.nodes)
            text = (
                f"{member.name} is at {found.position} and was last in a component with {last}, of which no"
                " process moved on"
            )
            return OpenQuestion(Uncertainty.OWN_BRANCH, f"{text} to {whom}", member.name)
        case Absent() | Unread():
            return OpenQuestion(
                Uncertainty.UNREAD, f"the data of {member.name} could not be read", member.name
            )


def unread(member: MemberEvidence, held: Reading[Holding]) -> OpenQuestion:
    """A member that was not read while no server is Primary, with the way to go on without it."""
    text = why_unknown(member, held)
    stopped = isinstance(member.pod, Absent) or (
        isinstance(member.pod, Known) and _has_ended(member.pod.value)
    )
    untried = (BY_HELPER, BY_STOP)
    tried = not (isinstance(member.files, Unread) and any(why in member.files.reason for why in untried))
    unused = isinstance(member.claim, Known) and not member.claim.value.users
    if stopped and tried and unused and not isinstance(member.files, Known):  # else they can be captured
        text += f"; if its data is lost for good, delete claim {claim_of(member.name)} to go on without it"
    return OpenQuestion(Uncertainty.UNREAD, text, member.name)


def _has_ended(pod: PodFacts) -> bool:
    """A pod that is being deleted does not count: no attempt was made to read its volume."""
    return not pod.running and not pod.terminating


def without_position(holdings: Mapping[str, Reading[Holding]]) -> list[OpenQuestion]:
    """No position tells the members apart. If some have data all the same, a person has to choose."""
    text = "has data without a position (zero UUID), which cannot be compared"
    found = [
        name
        for name, held in holdings.items()
        if isinstance(held, Known) and held.value.kind is Kind.UNJOINED
    ]
    if not found:
        return [OpenQuestion(Uncertainty.NO_DATA, "no member has data of a Galera cluster")]
    return [OpenQuestion(Uncertainty.OTHER_HISTORY, f"{name} {text}", name) for name in found]
