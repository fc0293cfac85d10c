"""Assesses the health of each member. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from hasteward import (
    Absent,
    Assessment,
    Authority,
    Branch,
    Health,
    Known,
    Unread,
)
from hasteward_galera.analyse.components import cannot_accept_writes, server_of, serves_by_probe, unasked
from hasteward_galera.analyse.last_stop import former_history, member_ahead_of
from hasteward_galera.analyse.outage import Outage
from hasteward_galera.analyse.remedy import remedy_of
from hasteward_galera.analyse.space import hangs
from hasteward_galera.analyse.standing import Kind, Standing
from hasteward_galera.analyse.verdict import Verdict
from hasteward_galera.evidence import BY_HELPER, BY_STOP, Evidence, MemberEvidence, PodFacts, ServerFacts
from hasteward_galera.facts.formatting import counted, human, listed

#: a server with more write-sets to apply than this is lagging
LAG_SETS = 1000
#: why every server ends that is started during an outage
FOUND_NO_PRIMARY = "its last server found no Primary component to join"
#: evidence for a server that is Primary without the others
_APART = {
    Standing.OWN: "in another component than the others",
    Standing.EMPTY: "in a new cluster of its own, without data",
}


@dataclass(frozen=True, slots=True)
class State:
    """Health and its evidence."""

    health: Health
    evidence: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()


def find_conflict(evidence: Evidence, verdict: Verdict) -> str:
    """Why another component may accept writes with another history; "" if none does."""
    if len({component.uuid for component in verdict.components}) > 1:
        return "another Primary component accepts writes too, and it is unknown which has the right data"
    silent = [
        member.name
        for member in evidence.members
        if verdict.standings[member.name] is Standing.UNKNOWN and member.name in unasked(evidence)
    ]
    if silent and verdict.components:
        return f"{listed(silent)} did not answer and may accept writes with another history"
    return ""


def assess(
    member: MemberEvidence, evidence: Evidence, verdict: Verdict, conflict: str, outage: Outage | None
) -> Assessment:
    """The assessment of one member; `conflict` is the result of `find_conflict`."""
    standing = verdict.standings[member.name]
    state = _state(member, standing, conflict)
    remedy = remedy_of(member, evidence, verdict, state.health, outage)
    cause = cause_of(member) if state.health is not Health.HEALTHY else ""
    condition = (*state.evidence, cause) if cause else state.evidence
    former = former_history(evidence, member)
    position = _position_evidence(member, verdict, former)
    # in an outage the position matters most, and the short report shows only the first facts
    facts = (*condition, *position) if outage is None else (*position, *condition)
    missing = state.missing
    if outage is not None and missing and _is_unread_for_outage(member):
        missing = ("its files",) if position else ("its position",)
    return Assessment(
        member=member.name,
        role=_role(member, verdict),
        health=state.health,
        evidence=(*_pod_evidence(member), *facts, *_disk_evidence(member)),
        missing=missing,
        details=_details(member, verdict, standing),
        ordinal=member.ordinal,
        remediation=remedy.remediation,
        reason=f"{remedy.reason}; {cause}" if remedy.reason and cause else remedy.reason,
        branch=_branch(member, verdict, standing, former),
        behind=member_ahead_of(evidence, member),
        blank=standing is Standing.EMPTY
        and not isinstance(member.files, Known)
        and server_of(member) is None,
    )


def awaits_deep_read(member: MemberEvidence) -> bool:
    """Whether the member's files are unread only because that takes a helper pod, or a stopped server."""
    reason = member.files.reason if isinstance(member.files, Unread) else ""
    return BY_HELPER in reason or BY_STOP in reason


def _is_unread_for_outage(member: MemberEvidence) -> bool:
    """Whether the member is unread for a reason that every outage has, and that the verdict gives."""
    return cannot_accept_writes(member) if member.alive else awaits_deep_read(member)


def cause_of(member: MemberEvidence) -> str:
    """Why its server has ended or hangs, as far as its pod, its log or its files say it."""
    if isinstance(member.pod, Known) and member.pod.value.out_of_memory and not member.pod.value.ready:
        return "its server was killed at its memory limit (OOMKilled)"
    only_waited = member.found_nobody and not (member.disk_full or member.logs_damage)
    if member.cause and not only_waited:
        return f"its log says: {member.cause}"
    if member.damaged and isinstance(member.recovered, Absent):
        return member.recovered.proof
    return FOUND_NO_PRIMARY if only_waited else ""


def _role(member: MemberEvidence, verdict: Verdict) -> str:
    server = server_of(member)
    if server is not None and server.primary:
        return "synced" if server.synced else server.state.lower() or "primary component"
    if server is not None:
        return "not primary"
    if serves_by_probe(member):
        return "synced"
    if verdict.leader and member.name in verdict.newest:
        return "furthest"
    return _role_by_pod(member)


def _role_by_pod(member: MemberEvidence) -> str:
    if not isinstance(member.pod, Known):
        return "unknown"
    if not member.pod.value.running:
        return "stopped"
    if member.pod.value.terminating:
        return "stopping"
    return "starting" if cannot_accept_writes(member) else "unknown"


# --- health -----------------------------------------------------------------------------------------------


def _state(member: MemberEvidence, standing: Standing, conflict: str) -> State:
    match member.pod:
        case Absent():
            return State(Health.DOWN)
        case Unread(why):
            return State(Health.UNDETERMINABLE, missing=(why,))
        case Known(pod) if not pod.alive or hangs(member):
            return State(Health.DOWN, missing=_why_files(member, standing))
        case Known():
            return _running_state(member, standing, conflict)


def _running_state(member: MemberEvidence, standing: Standing, conflict: str) -> State:
    match member.server:
        case Known(server):
            return _server_state(server, standing, conflict)
        case Unread(why) if serves_by_probe(member):
            return State(Health.HEALTHY, ("Synced and Primary, by its readiness probe",), (why,))
        case Absent(why) | Unread(why):
            return State(Health.UNDETERMINABLE, missing=(why,))


def _why_files(member: MemberEvidence, standing: Standing) -> tuple[str, ...]:
    if standing is not Standing.UNKNOWN:
        return ()
    return (member.files.reason,) if isinstance(member.files, Unread) else ()


def _server_state(server: ServerFacts, standing: Standing, conflict: str) -> State:
    words = (f"{server.state}, {'Primary' if server.primary else 'not Primary'}, component of {server.size}",)
    if not server.primary:
        return State(Health.NOT_STREAMING, words)
    if standing in _APART:
        return State(Health.NOT_STREAMING, (*words, _APART[standing]))
    if conflict:
        return State(Health.UNDETERMINABLE, words, (conflict,))
    if not server.synced:
        return State(Health.LAGGING, words)
    if server.stalled or server.queue > LAG_SETS:
        return State(Health.LAGGING, (*words, f"{server.queue} write-sets to apply"))
    return State(Health.HEALTHY, words)


def _branch(member: MemberEvidence, verdict: Verdict, standing: Standing, former: str) -> Branch | None:
    """What would be lost with its data. Galera has no commit count, so any such data counts.

    If the members have diverged, any side may be chosen, also instead of the reference.
    """
    open_ = verdict.authority is Authority.DIVERGED or (bool(verdict.illegible) and not verdict.newest)
    if standing.holds_nothing_else and not (open_ and standing is Standing.IN):
        return None
    held = verdict.holdings[member.name]
    match held:
        case Known(found) if found.kind is Kind.UNFINISHED:
            return Branch("the remains of an incomplete state transfer", None)
        case Known(found) if found.kind is Kind.UNJOINED:
            return Branch("data without a history", None)
        case Known(found):
            at = str(found.position) if found.position is not None else f"{found.uuid[:8]}, position unknown"
            if former:
                return Branch(f"all its data of {former[:8]}, continued as {at}", None)
            last = ""
            if found.view is not None:
                whom = (
                    listed(found.view.names) if found.view.names else counted(len(found.view.nodes), "member")
                )
                last = f", last with {whom}"
            return Branch(f"its data at {at}{last}", None)
        case Absent() | Unread():
            return Branch("its data, which could not be read", None)


# --- words ------------------------------------------------------------------------------------------------


def _process_state(member: MemberEvidence, pod: PodFacts) -> str:
    if not pod.running:
        return "not running"
    if pod.terminating:
        return "shutting down"
    if hangs(member):
        return "waiting for free space"
    return "starting" if cannot_accept_writes(member) else "running"


def _pod_evidence(member: MemberEvidence) -> tuple[str, ...]:
    match member.pod:
        case Known(pod):
            phase = "Terminating" if pod.terminating else pod.phase
            reason = f" ({pod.reason})" if pod.reason else ""
            restarts = counted(pod.restarts, "restart")
            return (f"pod {phase}, server {_process_state(member, pod)}{reason}, {restarts}",)
        case Absent(proof):
            return (proof,)
        case Unread():
            return ()


def _position_evidence(member: MemberEvidence, verdict: Verdict, former: str) -> tuple[str, ...]:
    held = verdict.holdings[member.name]
    words: tuple[str, ...] = ()
    if member.last_stop is not None and member.only_waits and member.last_stop.position is not None:
        words = (f"stopped at {member.last_stop.position} (from its log)",)
    if isinstance(held, Known):
        found = held.value
        if found.position is not None and former:
            words = (f"has all its data of {former[:8]}, continued as {found.position}",)
        elif found.position is not None:
            words = (f"at {found.position} ({found.provenance}, from {held.source})",)
        elif found.kind is not Kind.DATA:
            words = (f"its data: {found.kind} ({held.source})",)
    # the operator keeps the positions of its last recovery for good; those that a server has passed are noise
    server = server_of(member)
    hints = tuple(
        f"not authoritative: {hint.source} is {hint.position}"
        for hint in member.hints
        if server is None or hint.position.uuid != server.uuid or hint.position.seqno > server.seqno
    )
    return (*words, *hints)


def _disk_evidence(member: MemberEvidence) -> tuple[str, ...]:
    match member.volume:
        case Known(volume):
            return (f"{human(volume.free)} of {human(volume.size)} free on its volume",)
        case Absent() | Unread():
            return ()


def _details(member: MemberEvidence, verdict: Verdict, standing: Standing) -> dict[str, Any]:
    """JSON: bytes for the volume, Galera's own names for states; null if unknown."""
    held, server = verdict.holdings[member.name], server_of(member)
    at = held.value.position if isinstance(held, Known) else None
    volume = member.volume.value if isinstance(member.volume, Known) else None
    details: dict[str, Any] = {
        "running": member.pod.value.running if isinstance(member.pod, Known) else None,
        "standing": standing.value,
        "uuid": at.uuid if at is not None else None,
        "seqno": at.seqno if at is not None else None,
        "provenance": held.value.provenance.value
        if isinstance(held, Known) and held.value.provenance
        else None,
        "volumeBytes": volume.size if volume else None,
        "volumeFreeBytes": volume.free if volume else None,
    }
    if server is None:
        return details
    return details | {
        "serverVersion": server.version,
        "clusterStatus": "Primary" if server.primary else "non-Primary",
        "state": server.state,
        "clusterSize": server.size,
        "receiveQueue": server.queue,
        "flowControlPaused": server.paused,
        "desynced": server.desynced,
    }
