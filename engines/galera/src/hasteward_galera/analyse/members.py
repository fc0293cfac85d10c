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
    counted,
    rounded_size,
)
from hasteward_galera.analyse.authority import AuthorityDecision
from hasteward_galera.analyse.components import (
    cannot_accept_writes,
    possible_writers,
    server_of,
    serves_by_probe,
)
from hasteward_galera.analyse.last_stop import former_history, member_ahead_of
from hasteward_galera.analyse.outage import Outage
from hasteward_galera.analyse.remedy import remedy_of
from hasteward_galera.analyse.space import waits_for_space
from hasteward_galera.analyse.standing import DataKind, MemberContents, Standing
from hasteward_galera.evidence import (
    Evidence,
    MemberEvidence,
    NeedsHelperPod,
    NeedsStop,
    PodFacts,
    ServerFacts,
)
from hasteward_galera.facts.formatting import listed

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
class MemberHealth:
    """A member's health, with the evidence for it and the evidence that is `missing`."""

    health: Health
    evidence: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()


def find_conflict(evidence: Evidence, decision: AuthorityDecision) -> str:
    """Return why a second cluster with another history may be accepting writes, or "" if none can be."""
    if len({component.uuid for component in decision.components}) > 1:
        return "another Primary component accepts writes too, and it is unknown which has the right data"
    silent = [
        member.name
        for member in evidence.members
        if decision.standings[member.name] is Standing.UNKNOWN and member.name in possible_writers(evidence)
    ]
    if silent and decision.components:
        return f"{listed(silent)} did not answer and may accept writes with another history"
    return ""


def assess(
    member: MemberEvidence,
    evidence: Evidence,
    decision: AuthorityDecision,
    conflict: str,
    outage: Outage | None,
) -> Assessment:
    """Assess one member: its health, the evidence, and the repair that it needs.

    `conflict` says why a second cluster may be accepting writes, or is "". `outage` is set if no server is
    Primary.
    """
    standing = decision.standings[member.name]
    state = _member_health(member, standing, conflict)
    remedy = remedy_of(member, evidence, decision, state.health, outage)
    cause = cause_of(member) if state.health is not Health.HEALTHY else ""
    condition = (*state.evidence, cause) if cause else state.evidence
    former_uuid = former_history(evidence, member)
    position = _position_evidence(member, decision, former_uuid)
    # in an outage the position matters most, and the short report shows only the first facts
    facts = (*condition, *position) if outage is None else (*position, *condition)
    missing = state.missing
    if outage is not None and missing and _is_unread_for_outage(member):
        missing = ("its files",) if position else ("its position",)
    # Blank means no files at all, as opposed to a server or data directory without user schemas.
    is_blank = (
        standing is Standing.EMPTY and not isinstance(member.files, Known) and server_of(member) is None
    )
    return Assessment(
        member=member.name,
        role=_role(member, decision),
        health=state.health,
        evidence=(*_pod_evidence(member), *facts, *_disk_evidence(member)),
        missing=missing,
        details=_details(member, decision, standing),
        ordinal=member.ordinal,
        remediation=remedy.remediation,
        reason=f"{remedy.reason}; {cause}" if remedy.reason and cause else remedy.reason,
        branch=_data_at_risk(member, decision, standing, former_uuid),
        behind=member_ahead_of(evidence, member, _incomplete_members(evidence, decision)),
        blank=is_blank,
    )


def _incomplete_members(evidence: Evidence, decision: AuthorityDecision) -> list[str]:
    """Return the members whose data is unknown although InnoDB opens it, because files are missing."""
    return [
        member.name
        for member in evidence.members
        if isinstance(member.recovered, Known) and isinstance(decision.holdings[member.name], Unread)
    ]


def awaits_deep_read(member: MemberEvidence) -> bool:
    """Tell whether the member's files are unread only because that takes a helper pod or a stopped server."""
    return isinstance(member.files, NeedsHelperPod | NeedsStop)


def _is_unread_for_outage(member: MemberEvidence) -> bool:
    """Tell whether the member is unread for a reason that is normal in an outage.

    The authority decision already states that reason, so it need not be repeated for each member.
    """
    return cannot_accept_writes(member) if member.alive else awaits_deep_read(member)


def cause_of(member: MemberEvidence) -> str:
    """Return why the member's server has exited or hangs, by its pod, log or files; "" if unknown."""
    if isinstance(member.pod, Known) and member.pod.value.out_of_memory and not member.pod.value.ready:
        return "its server was killed at its memory limit (OOMKilled)"
    # In an outage every server exits for want of a Primary component, so any other cause says more.
    only_waited = member.found_nobody and not (member.disk_full or member.logs_damage)
    if member.cause and not only_waited:
        return f"its log says: {member.cause}"
    if member.damaged and isinstance(member.recovered, Absent):
        return member.recovered.proof
    return FOUND_NO_PRIMARY if only_waited else ""


def with_cause(text: str, member: MemberEvidence) -> str:
    """Append to `text` why the member's server has exited or hangs, if that is known."""
    cause = cause_of(member)
    return f"{text}; {cause}" if cause else text


def _role(member: MemberEvidence, decision: AuthorityDecision) -> str:
    """Return the member's role as the triage report shows it, such as "synced" or "stopped"."""
    server = server_of(member)
    if server is not None and server.primary:
        if server.synced:
            return "synced"
        return server.state.lower() or "primary component"
    if server is not None:
        return "not primary"
    if serves_by_probe(member):
        return "synced"
    if decision.leader and member.name in decision.newest:
        return "furthest"
    return _role_by_pod(member)


def _role_by_pod(member: MemberEvidence) -> str:
    """Derive the role of a member whose server did not answer from the state of its pod."""
    if not isinstance(member.pod, Known):
        return "unknown"
    if not member.pod.value.running:
        return "stopped"
    if member.pod.value.terminating:
        return "stopping"
    return "starting" if cannot_accept_writes(member) else "unknown"


# --- health -----------------------------------------------------------------------------------------------


def _member_health(member: MemberEvidence, standing: Standing, conflict: str) -> MemberHealth:
    """Determine the member's health from its pod and, if the pod runs, from its server."""
    match member.pod:
        case Absent():
            return MemberHealth(Health.DOWN)
        case Unread(why):
            return MemberHealth(Health.UNDETERMINABLE, missing=(why,))
        case Known(pod) if not pod.alive or waits_for_space(member):
            return MemberHealth(Health.DOWN, missing=_why_files_unread(member, standing))
        case Known():
            return _running_health(member, standing, conflict)


def _running_health(member: MemberEvidence, standing: Standing, conflict: str) -> MemberHealth:
    """Determine the health of a member whose container runs, whether or not its server answered."""
    match member.server:
        case Known(server):
            return _server_health(server, standing, conflict)
        case Unread(why) if serves_by_probe(member):
            return MemberHealth(Health.HEALTHY, ("Synced and Primary, by its readiness probe",), (why,))
        case Absent(why) | Unread(why):
            return MemberHealth(Health.UNDETERMINABLE, missing=(why,))


def _why_files_unread(member: MemberEvidence, standing: Standing) -> tuple[str, ...]:
    """Return why the member's files were not read, if that leaves its data unknown; otherwise ()."""
    if standing is not Standing.UNKNOWN:
        return ()
    return (member.files.reason,) if isinstance(member.files, Unread) else ()


def _server_health(server: ServerFacts, standing: Standing, conflict: str) -> MemberHealth:
    """Determine the health of a server that answered.

    `conflict` says why a second cluster may be accepting writes. While it is set, no server is healthy.
    """
    facts = (f"{server.state}, {'Primary' if server.primary else 'not Primary'}, component of {server.size}",)
    if not server.primary:
        return MemberHealth(Health.NOT_STREAMING, facts)
    if standing in _APART:
        return MemberHealth(Health.NOT_STREAMING, (*facts, _APART[standing]))
    if conflict:
        return MemberHealth(Health.UNDETERMINABLE, facts, (conflict,))
    if not server.synced:
        return MemberHealth(Health.LAGGING, facts)
    if server.stalled or server.queue > LAG_SETS:
        return MemberHealth(Health.LAGGING, (*facts, f"{server.queue} write-sets to apply"))
    return MemberHealth(Health.HEALTHY, facts)


def _data_at_risk(
    member: MemberEvidence, decision: AuthorityDecision, standing: Standing, former_uuid: str
) -> Branch | None:
    """Describe what overwriting the member would lose, or return None if it would lose nothing.

    The number of commits is always None, because Galera cannot count them. If no side is proven right, the
    user may keep any, so even the side that the others were compared with (IN) has something to lose.
    `former_uuid` is set if a bootstrap has changed the member's UUID.
    """
    # Some members' data gives no position (illegible), and no other member is known to be the newest.
    has_no_leader = bool(decision.illegible) and not decision.newest
    any_side_may_win = decision.authority is Authority.DIVERGED or has_no_leader
    if standing.holds_nothing_else and not (any_side_may_win and standing is Standing.IN):
        return None
    data = decision.holdings[member.name]
    if not isinstance(data, Known):
        return Branch("its data, which could not be read", None)
    return Branch(_describe_data(data.value, former_uuid), None)


def _describe_data(data: MemberContents, former_uuid: str) -> str:
    """Describe a member's data for the user. `former_uuid` is set if a bootstrap has changed its UUID."""
    if data.kind is DataKind.UNFINISHED:
        return "the remains of an incomplete state transfer"
    if data.kind is DataKind.UNJOINED:
        return "data without a history"
    position = str(data.position) if data.position is not None else f"{data.uuid[:8]}, position unknown"
    if former_uuid:
        return f"all its data of {former_uuid[:8]}, continued as {position}"
    if data.view is None:
        return f"its data at {position}"
    peers = listed(data.view.names) if data.view.names else counted(len(data.view.nodes), "member")
    return f"its data at {position}, last with {peers}"


# --- evidence ---------------------------------------------------------------------------------------------


def _process_state(member: MemberEvidence, pod: PodFacts) -> str:
    """Describe in a few words what the member's server process is doing."""
    if not pod.running:
        return "not running"
    if pod.terminating:
        return "shutting down"
    if waits_for_space(member):
        return "waiting for free space"
    return "starting" if cannot_accept_writes(member) else "running"


def _pod_evidence(member: MemberEvidence) -> tuple[str, ...]:
    """Return the report's line about the member's pod, or () if the pod could not be read."""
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


def _position_evidence(
    member: MemberEvidence, decision: AuthorityDecision, former_uuid: str
) -> tuple[str, ...]:
    """Return the report's lines about the member's position, followed by any non-authoritative hints.

    `former_uuid` is set if the operator's bootstrap has given the member a new UUID.
    """
    reading = decision.holdings[member.name]
    lines: tuple[str, ...] = ()
    if member.last_stop is not None and member.only_waits and member.last_stop.position is not None:
        lines = (f"stopped at {member.last_stop.position} (from its log)",)
    if isinstance(reading, Known):
        data = reading.value
        if data.position is not None and former_uuid:
            lines = (f"has all its data of {former_uuid[:8]}, continued as {data.position}",)
        elif data.position is not None:
            lines = (f"at {data.position} ({data.provenance}, from {reading.source})",)
        elif data.kind is not DataKind.DATA:
            lines = (f"its data: {data.kind} ({reading.source})",)
    # The operator never clears the positions of its last recovery. Hide them once the server is past them.
    server = server_of(member)
    hints = tuple(
        f"not authoritative: {hint.source} is {hint.position}"
        for hint in member.hints
        if server is None or hint.position.uuid != server.uuid or hint.position.seqno > server.seqno
    )
    return (*lines, *hints)


def _disk_evidence(member: MemberEvidence) -> tuple[str, ...]:
    """Return the report's line about the member's free space, or () if it was not measured."""
    match member.volume:
        case Known(volume):
            return (f"{rounded_size(volume.free)} of {rounded_size(volume.size)} free on its volume",)
        case Absent() | Unread():
            return ()


def _details(member: MemberEvidence, decision: AuthorityDecision, standing: Standing) -> dict[str, Any]:
    """Return the member's `details` for the JSON report.

    Sizes are in bytes, states have Galera's own names, and unknown values are None.
    """
    data = decision.holdings[member.name]
    server = server_of(member)
    position = data.value.position if isinstance(data, Known) else None
    provenance = data.value.provenance if isinstance(data, Known) else None
    volume = member.volume.value if isinstance(member.volume, Known) else None
    details: dict[str, Any] = {
        "running": member.pod.value.running if isinstance(member.pod, Known) else None,
        "standing": standing.value,
        "uuid": position.uuid if position is not None else None,
        "seqno": position.seqno if position is not None else None,
        "provenance": provenance.value if provenance else None,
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
