"""Assesses the health of each member and the least remediation that restores it. Pure."""

from __future__ import annotations

from typing import Any

from hasteward import (
    Absent,
    Assessment,
    Branch,
    Health,
    Known,
    Reading,
    Unread,
    why_not,
)
from hasteward_cnpg.analyse.authority import Standing, Verdict, cluster_of, needs_comparison, reference_of
from hasteward_cnpg.analyse.grace import recovery_reason, source_disconnected
from hasteward_cnpg.analyse.promotion import better_candidate
from hasteward_cnpg.analyse.remedy import PATIENCE_SECONDS, is_lost
from hasteward_cnpg.analyse.remedy import remediation as remedy
from hasteward_cnpg.evidence import (
    IN_USE,
    ClaimState,
    ContainerState,
    Evidence,
    MemberEvidence,
    PodFacts,
    Receiver,
    ServerFacts,
    Trouble,
    failed,
)
from hasteward_cnpg.facts.capacity import counted, human
from hasteward_cnpg.facts.names import ordinal_of
from hasteward_cnpg.facts.server import not_following, streams_damaged

#: these have WAL that the reference lacks
_APART = frozenset({Standing.WITHOUT_COMMITS, Standing.AHEAD, Standing.DIVERGED})


def assess(
    evidence: Evidence,
    member: MemberEvidence,
    primary: MemberEvidence | None,
    verdict: Verdict,
    *,
    lag_bytes: int,
    patience: float,
) -> Assessment:
    """The assessment of one member. `primary` is named by the Cluster and accepts writes, or is the
    designated primary of a replica cluster; None if there is neither.
    """
    reference = server_of(primary)
    cluster = cluster_of(evidence)
    notes = _pod_evidence(member.pod)
    if cluster is not None and member.name in cluster.diverged:
        notes.append("the Cluster lists it in status.divergedInstances")
    elif cluster is not None and cluster.is_fenced(member.name):
        notes.append("it is fenced by the Cluster's annotation")
    if member.seeding:
        notes.append(member.seeding)
    if not member.named and cluster is not None:
        notes.append("the Cluster's status does not list it")
    health, more, missing = _health(member, primary, reference, lag_bytes)
    standing = verdict.standing[member.name]
    if standing in _APART and health is not Health.DOWN:
        # a second writable server, or a standby on another timeline: neither streams from the primary
        health, missing = Health.NOT_STREAMING, ()
    if cluster is not None and not cluster.source_archives and source_disconnected(member, cluster):
        health = Health.NOT_STREAMING if health is Health.HEALTHY else health
    if health is not Health.HEALTHY and member.last_error:
        more = (*more, f"its log: {member.last_error}")
    found = remedy(member, health, standing, cluster, reference, patience=patience)
    has_files = standing is not Standing.NOTHING and not is_lost(member.claim)
    return Assessment(
        member=member.name,
        role=_role(member),
        health=health,
        evidence=(*notes, *more, *_standing_evidence(standing, verdict.branches.get(member.name))),
        missing=missing,
        details=_details(member, reference) | _history(member, reference_of(evidence), standing),
        ordinal=ordinal_of(member.name),
        remediation=found.remediation,
        reason=found.reason,
        branch=verdict.branches.get(member.name),
        blank=isinstance(member.position, Absent),
        behind=better_candidate(evidence, verdict, member),
        # its PVCs get deleted, and WAL without a commit can still have a prepared transaction
        capture=cluster is not None and member.name in cluster.diverged and has_files,
    )


def server_of(member: MemberEvidence | None) -> ServerFacts | None:
    """The facts of its running server; None if it did not answer."""
    return member.server.value if member is not None and isinstance(member.server, Known) else None


def readable_when_stopped(
    evidence: Evidence, *, patience: float = PATIENCE_SECONDS
) -> tuple[MemberEvidence, ...]:
    """Members whose container runs but whose server does not answer; their files can be read only once it
    is stopped.

    Never the current or the target primary, and a fenced member only if its server was seen running. A server
    may take `patience` seconds to start.
    """
    cluster = cluster_of(evidence)
    if cluster is None:
        return ()
    reference = server_of(evidence.member(cluster.current_primary))
    named = {cluster.current_primary, cluster.target_primary}
    return tuple(
        member
        for member in evidence.members
        if member.name not in named
        and (not cluster.is_fenced(member.name) or IN_USE in why_not(member.files))
        and not (reference is not None and streams_damaged(member, reference))
        and _runs_unread(member, patience)
        and not recovery_reason(member, cluster, reference)
    )


def _runs_unread(member: MemberEvidence, patience: float) -> bool:
    """Whether its container runs and had time to start, but it does not serve and its position is unknown."""
    if not failed(member.position) or not isinstance(member.pod, Known):
        return False
    pod = member.pod.value
    starting = pod.fresh and not member.troubles and (pod.unready is None or pod.unready <= patience)
    bound = isinstance(member.claim, Known) and member.claim.value is ClaimState.BOUND
    runs = pod.container is ContainerState.RUNNING and not _up(member, pod) and not pod.terminating
    return runs and not starting and bound


def _standing_evidence(standing: Standing, branch: Branch | None) -> tuple[str, ...]:
    match standing:
        case Standing.WITHOUT_COMMITS | Standing.AHEAD | Standing.DIVERGED:
            return (f"has diverged: {branch.text}",) if branch is not None else ()
        case Standing.NOTHING:
            return ("it has no data",)
        case Standing.REFERENCE | Standing.COMPLETE | Standing.BEHIND | Standing.SEEDING | Standing.UNKNOWN:
            return ()


def _role(member: MemberEvidence) -> str:
    server = server_of(member)
    if server is None:
        return "unknown"
    return "replica" if server.in_recovery else "primary"


def _pod_evidence(pod: Reading[PodFacts]) -> list[str]:
    match pod:
        case Known(facts):
            reason = f" ({facts.reason})" if facts.reason else ""
            state = (
                f"pod {facts.phase}, container postgres {facts.container}{reason},"
                f" {'ready' if facts.ready else 'not ready'}, {counted(facts.restarts, 'restart')}"
            )
            return [state, "the pod is being deleted"] if facts.terminating else [state]
        case Absent(proof):
            return [proof]
        case Unread():
            return []


Judgement = tuple[Health, tuple[str, ...], tuple[str, ...]]


def _health(
    member: MemberEvidence,
    primary: MemberEvidence | None,
    reference: ServerFacts | None,
    lag_bytes: int,
) -> Judgement:
    match member.pod:
        case Absent():
            return Health.DOWN, (), ()
        case Known(facts) if not _up(member, facts):
            return Health.DOWN, _down_evidence(member, facts), ()
        case Unread(reason):
            return Health.UNDETERMINABLE, (), (reason, *_why(member.server))
        case Known():
            return _server_health(member, primary, reference, lag_bytes)


def _server_health(
    member: MemberEvidence,
    primary: MemberEvidence | None,
    reference: ServerFacts | None,
    lag_bytes: int,
) -> Judgement:
    match member.server:
        case Absent(reason) | Unread(reason):
            return Health.UNDETERMINABLE, (), (reason,)
        case Known(server) if not server.in_recovery:
            return _primary_health(member, server, primary, reference)
        case Known(server) if member is primary:
            return Health.HEALTHY, _designated_evidence(server), ()
        case Known(server):
            return _standby_health(member.name, server, reference, lag_bytes)


def _up(member: MemberEvidence, pod: PodFacts) -> bool:
    """A server that answers is up: its pod becomes ready only ten seconds later or more. The readiness probe
    does not log in, so a ready pod can be down.
    """
    runs = pod.container is ContainerState.RUNNING and not pod.terminating
    return (
        runs and Trouble.NO_LOGIN not in member.troubles and (pod.ready or isinstance(member.server, Known))
    )


def _down_evidence(member: MemberEvidence, facts: PodFacts) -> tuple[str, ...]:
    """Evidence in addition to the state of its pod."""
    if isinstance(member.server, Known):
        return ("its server answered",)
    ended = (f"its last container ended with {facts.last}",) if facts.last else ()
    return (*ended, *(_why(member.server) if facts.container is ContainerState.RUNNING else ()))


def _why(server: Reading[ServerFacts]) -> tuple[str, ...]:
    match server:
        case Known():
            return ()
        case Absent(reason) | Unread(reason):
            return (reason,)


def _primary_health(
    member: MemberEvidence,
    server: ServerFacts,
    primary: MemberEvidence | None,
    reference: ServerFacts | None,
) -> Judgement:
    words = (f"accepts writes on timeline {server.timeline} at {server.current}",)
    if member is primary:
        return Health.HEALTHY, words, ()
    lacking = "whether and where its timeline diverged from the primary's"
    if reference is None:
        lacking = "why the Cluster does not name it as its primary"
    return Health.UNDETERMINABLE, words, (lacking,)


def _designated_evidence(server: ServerFacts) -> tuple[str, ...]:
    """Evidence for the designated primary, which streams from another cluster."""
    last = f"; last replayed transaction {server.last_replay}" if server.last_replay else ""
    if server.receiver is None:
        return (f"designated primary of a replica cluster; it has no WAL receiver{last}",)
    return (f"designated primary of a replica cluster{last}", *_standby_evidence(server, server.receiver))


def _standby_health(
    name: str, server: ServerFacts, reference: ServerFacts | None, lag_bytes: int
) -> Judgement:
    if server.receiver is None:
        return Health.NOT_STREAMING, ("it has no WAL receiver",), ()
    words = _standby_evidence(server, server.receiver)
    lacking = _lacking(server, reference)
    lag = None if reference is None else _lag(name, server, reference)
    if lacking or reference is None or lag is None:
        return Health.UNDETERMINABLE, words, (lacking,)
    obstacle = not_following(server, reference)
    if obstacle:
        return Health.NOT_STREAMING, (*words, obstacle), ()
    words = (*words, f"lag {human(lag)} (threshold {human(lag_bytes)})")
    return (Health.LAGGING if lag > lag_bytes else Health.HEALTHY), words, ()


def _lag(name: str, server: ServerFacts, reference: ServerFacts) -> int | None:
    """Bytes that a standby has still to replay. pg_stat_replication shows both positions at one moment; ours
    are read one after the other, and a busy primary writes a lot in between.
    """
    if reference.reached is None or server.replayed is None:
        return None
    seen = max(0, reference.reached - server.replayed)
    told = [
        max(0, reference.reached - row.replayed)
        for row in reference.standbys
        if row.name == name and row.replayed
    ]
    return min([seen, *told])


def _lacking(server: ServerFacts, reference: ServerFacts | None) -> str:
    """What is missing to judge a standby that has a WAL receiver; "" if nothing."""
    if reference is None or reference.reached is None:
        return "the position and timeline of the primary"
    if server.system_id != reference.system_id:
        return f"why its system identifier is {server.system_id}; the primary's is {reference.system_id}"
    if server.receiver is not None and (server.receiver.timeline or 0) > reference.timeline:
        return f"where its timeline diverged from the primary's, which is {reference.timeline}"
    if server.replayed is None:
        return "its replay position"
    if server.reached is not None and server.reached > reference.reached:
        return (
            f"where its WAL, up to {server.reached}, diverged from the primary's, up to {reference.reached}"
        )
    return ""


def _standby_evidence(server: ServerFacts, receiver: Receiver) -> tuple[str, ...]:
    return (
        f"WAL receiver {receiver.status} on timeline {receiver.timeline} from {receiver.sender}",
        f"received {server.received}, replayed {server.replayed}",
    )


def _details(member: MemberEvidence, reference: ServerFacts | None) -> dict[str, Any]:
    """JSON: positions as PostgreSQL writes them, `lagBytes` in bytes; null if unknown."""
    server = server_of(member)
    pod = member.pod.value if isinstance(member.pod, Known) else None
    details: dict[str, Any] = {
        "running": None if pod is None else pod.container.value == "running",
        "ready": None if pod is None else pod.ready,
    }
    if server is None:
        return details
    lag = _lag(member.name, server, reference) if server.in_recovery and reference is not None else None
    return details | {
        "serverVersion": server.version,
        "systemId": server.system_id,
        "timeline": server.timeline,
        "currentLsn": _text(server.current),
        "receivedLsn": _text(server.received),
        "replayedLsn": _text(server.replayed),
        "lagBytes": lag,
        "lastReplayedTransaction": server.last_replay or None,
    }


def _history(member: MemberEvidence, reference: MemberEvidence | None, standing: Standing) -> dict[str, Any]:
    """JSON: `follows` is the member whose history it is on, `fork` the position at which it has left that."""
    if reference is not None and standing in {Standing.REFERENCE, Standing.COMPLETE, Standing.BEHIND}:
        return {"follows": reference.name}
    relation = needs_comparison(member, reference) if standing in _APART and reference is not None else None
    return {"fork": str(relation.fork)} if relation is not None else {}


def _text(value: object) -> str | None:
    return None if value is None else str(value)
