"""Chooses the least invasive remediation that restores a member. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import Absent, Authority, Health, Known, Remediation, Unread, counted
from hasteward_galera.analyse.authority import AuthorityDecision
from hasteward_galera.analyse.bootstrap import BootstrapChoice, NoChoice
from hasteward_galera.analyse.components import has_no_socket, server_of, serves_without_history
from hasteward_galera.analyse.operator_activity import work_of
from hasteward_galera.analyse.outage import Outage, RecoveryStatus
from hasteward_galera.analyse.space import is_full, waits_for_space, would_fit
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.evidence import (
    CRASHES,
    Evidence,
    MemberEvidence,
    NeedsHelperPod,
    NeedsStop,
    PodFacts,
    ServerFacts,
)

#: a smaller component loses its majority if one server has to be killed
_MIN_COMPONENT_SIZE = 3


@dataclass(frozen=True, slots=True)
class Remedy:
    """The least invasive remediation that helps a member, and the reason for it."""

    remediation: Remediation
    reason: str = ""


def remedy_of(
    member: MemberEvidence,
    evidence: Evidence,
    decision: AuthorityDecision,
    health: Health,
    outage: Outage | None,
) -> Remedy:
    """Choose the least invasive remedy for one member. `outage` is set if no server is Primary."""
    standing = decision.standings[member.name]
    if health is Health.HEALTHY:
        return Remedy(Remediation.NONE)
    work = work_of(evidence)
    # The operator's work explains an unready member, but fixes neither diverged data nor a full volume.
    if work is not None and standing is not Standing.OWN and not is_full(member):
        return _wait(work)
    if outage is not None:
        return _remedy_in_outage(member, decision, outage)
    if not decision.components:
        has_zero_uuid = any(serves_without_history(other) for other in evidence.members)
        return Remedy(
            Remediation.NONE, "the servers are Primary, but under a zero UUID" if has_zero_uuid else ""
        )
    return _remedy_beside_component(member, evidence, decision)


def _remedy_beside_component(
    member: MemberEvidence, evidence: Evidence, decision: AuthorityDecision
) -> Remedy:
    """Choose the remedy for an unhealthy member while a Primary component is running."""
    standing = decision.standings[member.name]
    match member.pod:
        case Unread():
            return _wait("its pod could not be read")
        case Absent():
            return _wait(
                "its pod is kept from starting" if member.gated else "its StatefulSet recreates its pod"
            )
        case Known(pod):
            inside = (other for other in evidence.members if decision.standings[other.name] is Standing.IN)
            peers = [other for other in inside if other is not member]
            # A reseed replaces files without a position, unless the volume is too small for the copy.
            if member.name in decision.illegible and not member.too_small:
                return Remedy(Remediation.RESEED, "its files give no position")
            if pod.alive and not waits_for_space(member):
                return _remedy_for_running(member, standing, peers)
            return _remedy_for_down(member, pod, standing, peers)


def loops_in_transfer(member: MemberEvidence) -> bool:
    """Tell whether the member's server keeps being restarted before its state transfer is complete."""
    if not isinstance(member.pod, Known) or member.pod.value.restarts < CRASHES:
        return False
    return member.transfer_failed and (not member.pod.value.alive or has_no_socket(member))


def is_ruined(member: MemberEvidence) -> bool:
    """Tell whether the member is down with files that no server can use, and a restart has not helped.

    Other failures get more restarts: after a kill, the first restart fails and the second rejoins.
    """
    if not isinstance(member.pod, Known) or member.alive or is_full(member):
        return False
    return member.pod.value.restarts > 0 and (member.damaged or member.logs_damage)


def _wait(reason: str) -> Remedy:
    return Remedy(Remediation.WAIT, reason)


def _remedy_for_running(member: MemberEvidence, standing: Standing, peers: list[MemberEvidence]) -> Remedy:
    """Choose the remedy for an unhealthy member whose container runs. `peers` form the Primary component."""
    server = server_of(member)
    if server is None:
        return _remedy_for_silent(member, standing)
    if standing is Standing.OWN:
        return Remedy(Remediation.RESEED, "it has commits of its own and cannot rejoin with them")
    if standing is Standing.EMPTY:
        return Remedy(Remediation.RESEED, "it has bootstrapped a second, empty cluster")
    if server.primary:
        if server.stalled and server.synced:
            return _remedy_for_stalled(server, peers)
        return _wait(f"it is {server.state} and in the component")
    if standing is Standing.CONTAINED:
        return Remedy(Remediation.RESTART, "it runs outside the component and has no data of its own")
    return _wait(f"it is not in the component, and the state of its data is {standing.value}")


def _remedy_for_silent(member: MemberEvidence, standing: Standing) -> Remedy:
    """Choose the remedy for a server that does not answer: wait, unless its transfers keep failing."""
    if loops_in_transfer(member) and standing is Standing.CONTAINED and not member.disk_full:
        return Remedy(Remediation.RESEED, "it is restarted again and again during its state transfer")
    return _wait("its server does not answer and may be receiving a state transfer")


def _remedy_for_stalled(server: ServerFacts, peers: list[MemberEvidence]) -> Remedy:
    """Choose the remedy for a server that blocks all commits through flow control.

    A restart helps only if the fault is the server's own, so all peers must have applied everything: a large
    transaction holds up every server. The peers must also keep their majority without it.
    """
    others = [peer.server.value for peer in peers if isinstance(peer.server, Known)]
    caught_up = [other for other in others if other.serves and not other.queue and other.seqno > server.seqno]
    if server.size >= _MIN_COMPONENT_SIZE and len(caught_up) == server.size - 1:
        return Remedy(Remediation.RESTART, "it holds up all commits, and the others have applied everything")
    return _wait("it holds up all commits, but the cluster cannot go on without it")


def _remedy_for_full_volume(
    member: MemberEvidence, standing: Standing, peers: list[MemberEvidence]
) -> Remedy:
    """Choose the remedy for a member whose volume is full: a reseed if that is safe and the data fits.

    Core dumps, binary logs or the remains of a transfer can fill a volume that is large enough for the data.
    """
    dispensable = standing.holds_nothing_else or standing is Standing.UNFINISHED
    if dispensable and any(would_fit(member, peer) for peer in peers):
        return Remedy(Remediation.RESEED, "its volume is full, but large enough for the data of the others")
    if not isinstance(member.volume, Known):
        return _wait("it has run out of space, and its volume was not measured")
    return _wait("its disk is full: enlarge the volume")


def _remedy_for_down(
    member: MemberEvidence, pod: PodFacts, standing: Standing, peers: list[MemberEvidence]
) -> Remedy:
    """Choose the remedy for a member whose server is down or hangs, while its `peers` serve."""
    if not pod.scheduled:
        return _wait("its pod cannot be scheduled")
    if is_full(member):
        return _remedy_for_full_volume(member, standing, peers)
    if member.stale_bootstrap and standing.holds_nothing_else:
        return Remedy(Remediation.RESTART, "1-bootstrap.cnf makes it bootstrap a cluster, which it refuses")
    if standing is Standing.OWN:
        return Remedy(
            Remediation.RESEED, "it has, or may have, commits of its own and cannot rejoin with them"
        )
    return _remedy_for_failed_start(member, pod, standing)


def _remedy_for_failed_start(member: MemberEvidence, pod: PodFacts, standing: Standing) -> Remedy:
    """Choose the remedy for a server that fails to start.

    The kubelet gets several restarts first, unless the files are known to be damaged and can be replaced.
    """
    if is_ruined(member) and standing is Standing.CONTAINED:
        return Remedy(Remediation.RESEED, "its files are damaged, and it has no data of its own")
    if pod.restarts < CRASHES or not pod.node:
        detail = f" ({pod.reason})" if pod.reason else ""
        return _wait(f"the kubelet restarts its container{detail}")
    return _remedy_for_crash_loop(counted(pod.restarts, "restart"), standing)


def _remedy_for_crash_loop(restarts: str, standing: Standing) -> Remedy:
    """Choose the remedy for a crash loop: a reseed, but only if the member has no data of its own.

    `restarts` is the count for the message, such as "5 restarts".
    """
    match standing:
        case Standing.CONTAINED | Standing.EMPTY:
            return Remedy(Remediation.RESEED, f"it does not start ({restarts}) and has no data of its own")
        case Standing.UNFINISHED:
            return Remedy(Remediation.RESEED, f"a state transfer to it was never completed ({restarts})")
        case Standing.PRESUMED | Standing.UNJOINED | Standing.UNKNOWN | Standing.IN | Standing.OWN:
            return _wait(f"it does not start ({restarts}), and its data may not be on another member")


def _remedy_in_outage(member: MemberEvidence, decision: AuthorityDecision, outage: Outage) -> Remedy:
    """Choose a member's remedy during an outage: one member bootstraps, and the others join it."""
    if outage.recovery.course is RecoveryStatus.UNDER_WAY:
        return _wait("mariadb-operator is recovering the cluster")
    if outage.partitioned:
        return _wait("its server runs and rejoins once the members can reach each other")
    start = outage.start
    if isinstance(start, BootstrapChoice):
        if member.name == start.member:
            return Remedy(Remediation.BOOTSTRAP, start.reason)
        return Remedy(Remediation.NONE, f"it joins once {start.member} has started the cluster")
    return _remedy_without_choice(member, decision, start)


def _remedy_without_choice(member: MemberEvidence, decision: AuthorityDecision, start: NoChoice) -> Remedy:
    """Return the remedy NONE, with advice, for an outage in which no bootstrap member could be chosen."""
    standing = decision.standings[member.name]
    # This is the most advanced member. The user may choose it, and give up what only the others have.
    if standing is Standing.IN and decision.authority is Authority.PROVABLE:
        advice = f"to start the cluster from it nevertheless: --promote {member.ordinal} --force"
        return Remedy(Remediation.NONE, f"{start.reason}; {advice}")
    if standing is Standing.UNKNOWN and isinstance(member.files, NeedsHelperPod | NeedsStop):
        return Remedy(Remediation.NONE)  # a repair reads its data first
    return Remedy(Remediation.NONE, "there is no Primary component to join")
