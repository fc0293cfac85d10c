"""Assesses the health of each member and the least remediation that restores it. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, NamedTuple

from hasteward import (
    Absent,
    Assessment,
    Branch,
    Health,
    Known,
    Reading,
    Unread,
)
from hasteward_cnpg.analyse.authority import (
    AuthorityDecision,
    Standing,
    cluster_of,
    fork_to_compare,
    reference_of,
)
from hasteward_cnpg.analyse.grace import is_source_disconnected, recovery_reason
from hasteward_cnpg.analyse.promotion import better_candidate
from hasteward_cnpg.analyse.remedy import PATIENCE_SECONDS, Remedy, is_lost
from hasteward_cnpg.analyse.remedy import remediation as remedy
from hasteward_cnpg.evidence.cluster import (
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
from hasteward_cnpg.evidence.directory import Inaccessible, InUse, Leftovers
from hasteward_cnpg.facts.capacity import counted, rounded_size
from hasteward_cnpg.facts.names import ordinal_of
from hasteward_cnpg.facts.psql_errors import server_message
from hasteward_cnpg.facts.server import is_damaged_but_streaming, why_not_following

#: a member with one of these standings has WAL that the reference lacks
_HAS_OWN_WAL = frozenset({Standing.WITHOUT_COMMITS, Standing.AHEAD, Standing.DIVERGED})


@dataclass(frozen=True, slots=True)
class AssessedMember:
    """The assessment of a member, and its remedy, which has facts that an `Assessment` has no field for."""

    assessment: Assessment
    remedy: Remedy


def assess(
    evidence: Evidence,
    member: MemberEvidence,
    primary: MemberEvidence | None,
    decision: AuthorityDecision,
    *,
    lag_bytes: int,
    patience: float,
) -> AssessedMember:
    """Return the health of one member, the evidence for it, and the remediation that the member needs.

    `primary` is the member that the Cluster names and that accepts writes, or the designated primary of a
    replica cluster; None if there is neither.
    """
    primary_server = server_of(primary)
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
    health, health_notes, missing = _health(member, primary, primary_server, lag_bytes)
    standing = decision.standing[member.name]
    if standing in _HAS_OWN_WAL and health is not Health.DOWN:
        # a second writable server, or a standby on another timeline: neither streams from the primary
        health = Health.NOT_STREAMING
        missing = ()
    # the head of a replica cluster that does not stream from its source, and has no archive to read instead
    is_cut_off = (
        cluster is not None and not cluster.source_archives and is_source_disconnected(member, cluster)
    )
    if is_cut_off and health is Health.HEALTHY:
        health = Health.NOT_STREAMING
    if health is not Health.HEALTHY and member.last_error:
        health_notes = (*health_notes, f"its log: {member.last_error}")
    needed = remedy(member, health, standing, cluster, primary_server, patience=patience)
    has_files = standing is not Standing.NOTHING and not is_lost(member.claim)
    has_own_settings = isinstance(member.position, Leftovers) and member.position.inside
    is_fenced_as_diverged = cluster is not None and member.name in cluster.diverged
    assessment = Assessment(
        member=member.name,
        role=_role(member),
        health=health,
        evidence=(*notes, *health_notes, *_standing_evidence(standing, decision.branches.get(member.name))),
        missing=missing,
        details=_details(member, primary_server) | _history_details(member, reference_of(evidence), standing),
        ordinal=ordinal_of(member.name),
        remediation=needed.remediation,
        reason=needed.reason,
        branch=decision.branches.get(member.name),
        blank=isinstance(member.position, Absent) and not has_own_settings,
        behind=better_candidate(evidence, decision, member),
        # A member that the operator has fenced as diverged gets new PVCs, so its files are saved first.
        # Even WAL without a commit can hold a prepared transaction.
        capture=(is_fenced_as_diverged and has_files) or has_own_settings,
    )
    return AssessedMember(assessment, needed)


def server_of(member: MemberEvidence | None) -> ServerFacts | None:
    """Return the facts of the member's running server; None if the server did not answer."""
    return member.server.value if member is not None and isinstance(member.server, Known) else None


def readable_when_stopped(
    evidence: Evidence, *, patience: float = PATIENCE_SECONDS
) -> tuple[MemberEvidence, ...]:
    """Return the members whose server must be stopped so that their files can be read.

    Their container runs, but their server does not answer. The current and the target primary are never
    included, and a fenced member only if its server was seen running. A server may take `patience` seconds to
    start.
    """
    cluster = cluster_of(evidence)
    if cluster is None:
        return ()
    primary_server = server_of(evidence.member(cluster.current_primary))
    primaries = {cluster.current_primary, cluster.target_primary}
    return tuple(
        member
        for member in evidence.members
        if member.name not in primaries
        and (not cluster.is_fenced(member.name) or isinstance(member.files, InUse))
        and not (primary_server is not None and is_damaged_but_streaming(member, primary_server))
        and _is_running_but_unreadable(member, patience)
        and not recovery_reason(member, cluster, primary_server)
    )


def _is_running_but_unreadable(member: MemberEvidence, patience: float) -> bool:
    """Return whether the member's container runs, but neither its server nor its files gave a WAL position.

    Stopping that server would make the files readable. A pod that was never ready (`fresh`) first gets
    `patience` seconds to start.
    """
    if not failed(member.position) or not isinstance(member.pod, Known):
        return False
    if isinstance(member.position, Inaccessible):  # a stop would not change that
        return False
    pod = member.pod.value
    starting = pod.fresh and not member.troubles and (pod.unready is None or pod.unready <= patience)
    bound = isinstance(member.claim, Known) and member.claim.value is ClaimState.BOUND
    runs = pod.container is ContainerState.RUNNING and not _is_up(member, pod) and not pod.terminating
    return runs and not starting and bound


def _standing_evidence(standing: Standing, branch: Branch | None) -> tuple[str, ...]:
    """Return a line for the report if the member has diverged or has no data."""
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
    """Return the lines that describe the state of a member's pod in the report."""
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


class _HealthResult(NamedTuple):
    """A member's health, with the lines that explain it in the report."""

    health: Health
    evidence: tuple[str, ...] = ()
    #: what would have to be known to determine the health
    missing: tuple[str, ...] = ()


def _health(
    member: MemberEvidence, primary: MemberEvidence | None, primary_server: ServerFacts | None, lag_bytes: int
) -> _HealthResult:
    """Determine a member's health from its pod and, if the pod is up, from its server."""
    match member.pod:
        case Absent():
            return _HealthResult(Health.DOWN)
        case Known(facts) if not _is_up(member, facts):
            return _HealthResult(Health.DOWN, _down_evidence(member, facts))
        case Unread(reason):
            return _HealthResult(Health.UNDETERMINABLE, missing=(reason, *_why_unread(member.server)))
        case Known():
            return _server_health(member, primary, primary_server, lag_bytes)


def _server_health(
    member: MemberEvidence, primary: MemberEvidence | None, primary_server: ServerFacts | None, lag_bytes: int
) -> _HealthResult:
    """Determine the health of a member whose pod is up, according to the role of its server."""
    match member.server:
        case Absent() | Unread():
            return _HealthResult(Health.UNDETERMINABLE, missing=(server_message(member.server),))
        case Known(server) if not server.in_recovery:
            return _primary_health(member, server, primary, primary_server)
        case Known(server) if member is primary:  # in a replica cluster, the primary is in recovery too
            return _HealthResult(Health.HEALTHY, _designated_evidence(server))
        case Known(server):
            return _standby_health(member.name, server, primary_server, lag_bytes)


def _is_up(member: MemberEvidence, pod: PodFacts) -> bool:
    """Return whether the member's server is up, which is not the same as its pod being ready.

    A server answers ten seconds or more before its pod becomes ready. And the readiness probe does not log
    in, so the server in a ready pod can be unusable.
    """
    runs = pod.container is ContainerState.RUNNING and not pod.terminating
    return (
        runs and Trouble.NO_LOGIN not in member.troubles and (pod.ready or isinstance(member.server, Known))
    )


def _down_evidence(member: MemberEvidence, facts: PodFacts) -> tuple[str, ...]:
    """Return the report's lines about a member that is down, in addition to the state of its pod."""
    if isinstance(member.server, Known):
        return ("its server answered",)
    ended = (f"its last container ended with {facts.last}",) if facts.last else ()
    if facts.container is ContainerState.RUNNING:
        return ended + _why_unread(member.server)
    return ended


def _why_unread(server: Reading[ServerFacts]) -> tuple[str, ...]:
    """Return the reason why the server could not be read, or an empty tuple if it answered."""
    match server:
        case Known():
            return ()
        case Absent() | Unread():
            return (server_message(server),)


def _primary_health(
    member: MemberEvidence,
    server: ServerFacts,
    primary: MemberEvidence | None,
    primary_server: ServerFacts | None,
) -> _HealthResult:
    """Determine the health of a member that accepts writes.

    It is healthy only if it is `primary`, the member that the Cluster names. Any other writer may be a split
    brain, so its health is undeterminable, and `missing` says what would have to be known.
    """
    evidence = (f"accepts writes on timeline {server.timeline} at {server.current}",)
    if member is primary:
        return _HealthResult(Health.HEALTHY, evidence)
    if primary_server is None:
        missing = "why the Cluster does not name it as its primary"
    else:
        missing = "whether and where its timeline diverged from the primary's"
    return _HealthResult(Health.UNDETERMINABLE, evidence, missing=(missing,))


def _designated_evidence(server: ServerFacts) -> tuple[str, ...]:
    """Return the report's lines about a designated primary, which streams from another cluster."""
    last = f"; last replayed transaction {server.last_replay}" if server.last_replay else ""
    if server.receiver is None:
        return (f"designated primary of a replica cluster; it has no WAL receiver{last}",)
    return (f"designated primary of a replica cluster{last}", *_standby_evidence(server, server.receiver))


def _standby_health(
    name: str, server: ServerFacts, primary: ServerFacts | None, lag_bytes: int
) -> _HealthResult:
    """Determine a standby's health: it must stream from the primary and lag by at most `lag_bytes`."""
    if server.receiver is None:
        return _HealthResult(Health.NOT_STREAMING, ("it has no WAL receiver",))
    evidence = _standby_evidence(server, server.receiver)
    missing = _missing_standby_fact(server, primary)
    lag = None if primary is None else _lag(name, server, primary)
    if missing or primary is None or lag is None:
        return _HealthResult(Health.UNDETERMINABLE, evidence, missing=(missing,))
    obstacle = why_not_following(server, primary)
    if obstacle:
        return _HealthResult(Health.NOT_STREAMING, (*evidence, obstacle))
    health = Health.LAGGING if lag > lag_bytes else Health.HEALTHY
    return _HealthResult(
        health, (*evidence, f"lag {rounded_size(lag)} (threshold {rounded_size(lag_bytes)})")
    )


def _lag(name: str, server: ServerFacts, primary: ServerFacts) -> int | None:
    """Return the bytes of WAL that the standby `name` still has to replay; None if a position is unknown.

    The two servers are read one after the other, and a busy primary writes a lot in between. The primary's
    pg_stat_replication shows both positions at one moment, so the smaller lag is used.
    """
    if primary.reached is None or server.replayed is None:
        return None
    measured = max(0, primary.reached - server.replayed)
    reported_by_primary = [
        max(0, primary.reached - row.replayed)
        for row in primary.standbys
        if row.name == name and row.replayed
    ]
    return min([measured, *reported_by_primary])


def _missing_standby_fact(server: ServerFacts, reference: ServerFacts | None) -> str:
    """Return what is unknown or unexplained about a standby, and prevents assessing it; "" if nothing is.

    `reference` is the primary's server. A standby with another system identifier, a later timeline or more
    WAL than the primary cannot simply be following it.
    """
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
    """Return a member's details for the JSON report. Positions are in PostgreSQL's notation, None is
    unknown.
    """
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
        "currentLsn": _str_or_none(server.current),
        "receivedLsn": _str_or_none(server.received),
        "replayedLsn": _str_or_none(server.replayed),
        "lagBytes": lag,
        "lastReplayedTransaction": server.last_replay or None,
    }


def _history_details(
    member: MemberEvidence, reference: MemberEvidence | None, standing: Standing
) -> dict[str, Any]:
    """Return the details of the JSON report that place a member in the cluster's WAL history.

    `follows` names the member whose history it shares. `fork` is the position at which it left that history.
    """
    if reference is not None and standing in {Standing.REFERENCE, Standing.COMPLETE, Standing.BEHIND}:
        return {"follows": reference.name}
    relation = (
        fork_to_compare(member, reference) if standing in _HAS_OWN_WAL and reference is not None else None
    )
    return {"fork": str(relation.fork)} if relation is not None else {}


def _str_or_none(value: object) -> str | None:
    return None if value is None else str(value)
