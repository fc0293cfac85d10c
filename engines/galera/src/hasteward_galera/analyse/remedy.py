"""Chooses the least remediation that restores a member. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import Absent, Authority, Health, Known, Remediation, Unread
from hasteward_galera.analyse.bootstrap import Choice, NoChoice
from hasteward_galera.analyse.components import has_no_socket, server_of, serves_without_history
from hasteward_galera.analyse.grace import work_of
from hasteward_galera.analyse.outage import Course, Outage
from hasteward_galera.analyse.space import hangs, is_full, would_fit
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.analyse.verdict import Verdict
from hasteward_galera.evidence import (
    BY_HELPER,
    BY_STOP,
    CRASHES,
    Evidence,
    MemberEvidence,
    PodFacts,
    ServerFacts,
)
from hasteward_galera.facts.formatting import counted

#: a smaller component loses its majority if one server has to be killed
_LEAST_SIZE = 3


@dataclass(frozen=True, slots=True)
class Remedy:
    """The least remediation that helps, and the reason."""

    remediation: Remediation
    reason: str = ""


def remedy_of(
    member: MemberEvidence, evidence: Evidence, verdict: Verdict, health: Health, outage: Outage | None
) -> Remedy:
    """The remedy for one member; `outage` is set if no server is Primary."""
    standing = verdict.standings[member.name]
    if health is Health.HEALTHY:
        return Remedy(Remediation.NONE)
    work = work_of(evidence)
    if work is not None and standing is not Standing.OWN and not is_full(member):
        return _wait(work)
    if outage is not None:
        return _without_primary(member, verdict, outage)
    if not verdict.components:
        zero = any(serves_without_history(one) for one in evidence.members)
        return Remedy(Remediation.NONE, "the servers are Primary, but under a zero UUID" if zero else "")
    return _beside_component(member, evidence, verdict)


def _beside_component(member: MemberEvidence, evidence: Evidence, verdict: Verdict) -> Remedy:
    standing = verdict.standings[member.name]
    match member.pod:
        case Unread():
            return _wait("its pod could not be read")
        case Absent():
            return _wait(
                "its pod is kept from starting" if member.gated else "its StatefulSet recreates its pod"
            )
        case Known(pod):
            inside = (one for one in evidence.members if verdict.standings[one.name] is Standing.IN)
            peers = [one for one in inside if one is not member]
            if member.name in verdict.illegible and not member.too_small:
                return Remedy(Remediation.RESEED, "its files give no position")
            runs = pod.alive and not hangs(member)
            return _alive(member, standing, peers) if runs else _down(member, pod, standing, peers)


def loops_in_transfer(member: MemberEvidence) -> bool:
    """Whether its server is restarted again and again before its state transfer is complete."""
    if not isinstance(member.pod, Known) or member.pod.value.restarts < CRASHES:
        return False
    return member.transfer_failed and (not member.pod.value.alive or has_no_socket(member))


def is_ruined(member: MemberEvidence) -> bool:
    """Whether the member is down with files that no server can use, and a restart has not helped.

    Other failures get more restarts: after a kill, the first restart fails and the second rejoins.
    """
    if not isinstance(member.pod, Known) or member.alive or is_full(member):
        return False
    return member.pod.value.restarts > 0 and (member.damaged or member.logs_damage)


def _wait(reason: str) -> Remedy:
    return Remedy(Remediation.WAIT, reason)


def _alive(member: MemberEvidence, standing: Standing, peers: list[MemberEvidence]) -> Remedy:
    server = server_of(member)
    if server is None:
        return _silent(member, standing)
    if standing is Standing.OWN:
        return Remedy(Remediation.RESEED, "it has commits of its own and cannot rejoin with them")
    if standing is Standing.EMPTY:
        return Remedy(Remediation.RESEED, "it has bootstrapped a second, empty cluster")
    if server.primary:
        inside = _wait(f"it is {server.state} and in the component")
        return _stalled(server, peers) if server.stalled and server.synced else inside
    if standing is Standing.CONTAINED:
        return Remedy(Remediation.RESTART, "it runs outside the component and has no data of its own")
    return _wait(f"it is not in the component, and the state of its data is {standing.value}")


def _silent(member: MemberEvidence, standing: Standing) -> Remedy:
    if loops_in_transfer(member) and standing is Standing.CONTAINED and not member.disk_full:
        return Remedy(Remediation.RESEED, "it is restarted again and again during its state transfer")
    return _wait("its server does not answer and may be receiving a state transfer")


def _stalled(server: ServerFacts, peers: list[MemberEvidence]) -> Remedy:
    """A restart helps only if the fault is its own: a large transaction holds up all who apply it."""
    others = [found for one in peers if (found := server_of(one)) is not None]
    done = [one for one in others if one.serves and not one.queue and one.seqno > server.seqno]
    if server.size >= _LEAST_SIZE and len(done) == server.size - 1:
        return Remedy(Remediation.RESTART, "it holds up all commits, and the others have applied everything")
    return _wait("it holds up all commits, but the cluster cannot go on without it")


def _full(member: MemberEvidence, standing: Standing, peers: list[MemberEvidence]) -> Remedy:
    """Core dumps, binary logs or the remains of a transfer can fill one volume, while the data would fit."""
    dispensable = standing.holds_nothing_else or standing is Standing.UNFINISHED
    if dispensable and any(would_fit(member, one) for one in peers):
        return Remedy(Remediation.RESEED, "its volume is full, but large enough for the data of the others")
    if not isinstance(member.volume, Known):
        return _wait("it has run out of space, and its volume was not measured")
    return _wait("its disk is full: enlarge the volume")


def _down(member: MemberEvidence, pod: PodFacts, standing: Standing, peers: list[MemberEvidence]) -> Remedy:
    if not pod.scheduled:
        return _wait("its pod cannot be scheduled")
    if is_full(member):
        return _full(member, standing, peers)
    if member.stale_bootstrap and standing.holds_nothing_else:
        return Remedy(Remediation.RESTART, "1-bootstrap.cnf makes it bootstrap a cluster, which it refuses")
    if standing is Standing.OWN:
        return Remedy(
            Remediation.RESEED, "it has, or may have, commits of its own and cannot rejoin with them"
        )
    return _failing(member, pod, standing)


def _failing(member: MemberEvidence, pod: PodFacts, standing: Standing) -> Remedy:
    if is_ruined(member) and standing is Standing.CONTAINED:
        return Remedy(Remediation.RESEED, "its files are damaged, and it has no data of its own")
    if pod.restarts < CRASHES or not pod.node:
        return _wait(f"the kubelet restarts its container{f' ({pod.reason})' if pod.reason else ''}")
    return _crashing(counted(pod.restarts, "restart"), standing)


def _crashing(times: str, standing: Standing) -> Remedy:
    match standing:
        case Standing.CONTAINED | Standing.EMPTY:
            return Remedy(Remediation.RESEED, f"it does not start ({times}) and has no data of its own")
        case Standing.UNFINISHED:
            return Remedy(Remediation.RESEED, f"a state transfer to it was never completed ({times})")
        case Standing.PRESUMED | Standing.UNJOINED | Standing.UNKNOWN | Standing.IN | Standing.OWN:
            return _wait(f"it does not start ({times}), and its data may not be on another member")


def _without_primary(member: MemberEvidence, verdict: Verdict, outage: Outage) -> Remedy:
    """One member starts the cluster, and the others join it."""
    if outage.recovery.course is Course.UNDER_WAY:
        return _wait("mariadb-operator is recovering the cluster")
    if outage.partitioned:
        return _wait("its server runs and rejoins once the members can reach each other")
    start = outage.start
    if isinstance(start, Choice):
        if member.name == start.member:
            return Remedy(Remediation.BOOTSTRAP, start.reason)
        return Remedy(Remediation.NONE, f"it joins once {start.member} has started the cluster")
    return _unchosen(member, verdict, start)


def _unchosen(member: MemberEvidence, verdict: Verdict, start: NoChoice) -> Remedy:
    """No member can start the cluster by itself."""
    standing = verdict.standings[member.name]
    if standing is Standing.IN and verdict.authority is Authority.PROVABLE:
        way = f"to start the cluster from it nevertheless: --promote {member.ordinal} --force"
        return Remedy(Remediation.NONE, f"{start.reason}; {way}")
    unread = member.files.reason if isinstance(member.files, Unread) else ""
    if standing is Standing.UNKNOWN and (BY_HELPER in unread or BY_STOP in unread):
        return Remedy(Remediation.NONE)  # a repair reads its data first
    return Remedy(Remediation.NONE, "there is no Primary component to join")
