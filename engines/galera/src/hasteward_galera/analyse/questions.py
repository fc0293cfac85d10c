"""Describes the open questions that prevent proving which member has the latest data. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum

from hasteward import Absent, Known, Reading, Unread, why_not
from hasteward_galera.analyse.standing import DataKind, MemberContents, Standing
from hasteward_galera.evidence import MemberEvidence, PodFacts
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
    """One obstacle to proving who has the latest data. `member` is "" if it concerns no single member."""

    kind: Uncertainty
    text: str
    member: str = ""


def questions_about(
    member: MemberEvidence,
    standing: Standing,
    reading: Reading[MemberContents],
    reference_name: str,
    reference_uuid: str,
) -> list[OpenQuestion]:
    """Return the open question about a member whose data is unknown or differs from the reference.

    The reference is the component that it was compared with. Any other member raises no question.
    """
    match standing:
        case Standing.UNKNOWN:
            return [OpenQuestion(Uncertainty.UNREAD, why_unknown(member, reading), member.name)]
        case Standing.OWN:
            return [own_data_question(member, reading, reference_name, reference_uuid)]
        case _:
            return []


def why_unknown(member: MemberEvidence, reading: Reading[MemberContents]) -> str:
    """Explain why a member's data cannot be compared with the data of the others."""
    match reading:
        case Absent(why) | Unread(why) if isinstance(member.recovered, Known):
            return f"the files of {member.name} are not whole ({why})"
        case Absent(why) | Unread(why):
            return f"the data of {member.name} could not be read ({why})"
        case Known(data) if data.position is None:
            why = why_not(member.recovered)
            return f"{member.name} was not shut down cleanly, and its position was not recovered ({why})"
        case Known(data) if isinstance(member.recovered, Absent):
            why = f"no server starts on its files ({member.recovered.proof})"
            return f"grastate.dat of {member.name} says {data.position}, but {why}"
        case Known(data):
            return (
                f"{member.name} is at {data.position}, but its last component could not be read, and a seqno"
                " alone does not identify a branch"
            )


def own_data_question(
    member: MemberEvidence, reading: Reading[MemberContents], reference_name: str, reference_uuid: str
) -> OpenQuestion:
    """Return the open question about a member that has, or may have, data that the reference lacks.

    The reference is the component or member that it was compared with. The text says why containment is not
    proven: the history differs, or no server process of its last component went on into the reference.
    """
    match reading:
        case Known(data) if data.uuid != reference_uuid:
            text = f"{member.name} has another history ({data.position or data.uuid}) than {reference_name}"
            return OpenQuestion(Uncertainty.OTHER_HISTORY, text, member.name)
        case Known(data):
            if data.view is None:
                text = f"{member.name} is at {data.position}, and has no record of its last component"
                return OpenQuestion(
                    Uncertainty.OWN_BRANCH, f"{text} that links it to {reference_name}", member.name
                )
            peers = listed(data.view.names or data.view.nodes)
            text = (
                f"{member.name} is at {data.position} and was last in a component with {peers}, of which no"
                " process moved on"
            )
            return OpenQuestion(Uncertainty.OWN_BRANCH, f"{text} to {reference_name}", member.name)
        case Absent() | Unread():
            return OpenQuestion(
                Uncertainty.UNREAD, f"the data of {member.name} could not be read", member.name
            )


def unread_data_question(member: MemberEvidence, reading: Reading[MemberContents]) -> OpenQuestion:
    """Return the open question about a member whose data could not be read during an outage.

    It suggests deleting the PVC only if Kubernetes says that the PVC has no volume. A read that has failed
    shows nothing of the kind: the cause may be a full node, a quota or the network.
    """
    text = why_unknown(member, reading)
    pod = member.pod
    is_stopped = isinstance(pod, Absent) or (isinstance(pod, Known) and _has_ended(pod.value))
    claim = member.claim.value if isinstance(member.claim, Known) else None
    has_no_volume = claim is not None and claim.phase in {"Lost", "Pending"} and not claim.users
    if is_stopped and has_no_volume:
        text += f"; if its data is lost for good, delete PVC {claim_of(member.name)} to continue without it"
    return OpenQuestion(Uncertainty.UNREAD, text, member.name)


def _has_ended(pod: PodFacts) -> bool:
    """Tell whether the pod's server has exited. In a pod that is being deleted, it may still run."""
    return not pod.running and not pod.terminating


def no_position_questions(holdings: Mapping[str, Reading[MemberContents]]) -> list[OpenQuestion]:
    """Return the open questions for a cluster in which no member has a position.

    If some members have data nevertheless, the user has to choose between them.
    """
    text = "has data without a position (zero UUID), which cannot be compared"
    members_with_data = [
        name
        for name, data in holdings.items()
        if isinstance(data, Known) and data.value.kind is DataKind.UNJOINED
    ]
    if not members_with_data:
        return [OpenQuestion(Uncertainty.NO_DATA, "no member has data of a Galera cluster")]
    return [OpenQuestion(Uncertainty.OTHER_HISTORY, f"{name} {text}", name) for name in members_with_data]
