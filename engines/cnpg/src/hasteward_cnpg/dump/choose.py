"""Chooses the member to dump."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from hasteward import (
    Absent,
    Authority,
    ClusterRef,
    EngineContext,
    Gap,
    Health,
    Hint,
    InvalidInput,
    Known,
    Reading,
    Refused,
    RunFailed,
    Suggestion,
    Unread,
    kubectl,
    short,
)
from hasteward_cnpg.analyse.analysis import Analysis
from hasteward_cnpg.analyse.authority import Uncertainty
from hasteward_cnpg.analyse.members import server_of
from hasteward_cnpg.evidence.cluster import Evidence, ServerFacts
from hasteward_cnpg.facts.capacity import LEAST_MEMORY, producer_limit, rounded_size
from hasteward_cnpg.resources import pod_of
from hasteward_sql import ARCHIVE_SECONDS, stale
from hasteward_sql.postgresql import free_memory

_DESIGNATED = "the designated primary of a replica cluster"


@dataclass(frozen=True, slots=True)
class ChosenMember:
    """The member to dump. `memory_limit` is the address space for pg_dump in bytes, 0 for no limit."""

    member: str
    why: str
    memory_limit: int
    server: ServerFacts


def choose(
    context: EngineContext, cluster: ClusterRef, evidence: Evidence, analysis: Analysis, instance: int | None
) -> ChosenMember:
    """Choose the member to dump: number `instance` if given, else a suitable replica, else the primary.

    A suitable replica is healthy, replays without delay, and has enough free memory for pg_dump. Raise
    Refused if two members accept writes and it is unknown which of them has the right data.
    """
    if instance is not None:
        return _choose_requested(context, cluster, evidence, f"{cluster.name}-{instance}")
    triage = Suggestion("triage", cluster.flags)
    split_brain = next(
        (question for question in analysis.questions if question.kind is Uncertainty.TWO_PRIMARIES), None
    )
    if split_brain is not None and analysis.authority is not Authority.PROVABLE:
        raise Refused(
            f"{split_brain.text}; it is unknown which of them has the right data",
            hint=Hint(triage, "   (then choose one with -i)"),
            code="dump.two_primaries",
        )
    skipped: list[str] = []
    for assessment in analysis.assessments:
        server = server_of(evidence.member(assessment.member))
        if server is None or not server.in_recovery:
            continue
        if assessment.health is not Health.HEALTHY:
            skipped.append(f"{assessment.member} is {assessment.health}")
            continue
        if server.lost_databases:
            skipped.append(f"{assessment.member} has lost the files of a database")
            continue
        # on a quiet cluster, hours of commits take less WAL than counts as lag
        if replay_hold := _describe_replay_hold(server):
            skipped.append(f"{assessment.member} {replay_hold}")
            continue
        free = _read_free_memory(context, cluster, assessment.member)
        if isinstance(free, Known) and free.value < LEAST_MEMORY:
            skipped.append(f"{assessment.member} has only {rounded_size(free.value)} of memory free")
            continue
        why = (
            _DESIGNATED if assessment.member == analysis.designated else "a replica that streams without lag"
        )
        return _choice(assessment.member, why, free, server)
    primary_name = analysis.primary or analysis.designated
    primary = server_of(evidence.member(primary_name))
    if primary is None:
        raise RunFailed(
            f"no member of {cluster.namespace}/{cluster.name} can be dumped: {analysis.reason}",
            hint=triage,
            code="dump.no_member",
        )
    because = f" ({'; '.join(skipped)})" if skipped else ""
    free = _read_free_memory(context, cluster, primary_name)
    role = "the primary" if analysis.primary else _DESIGNATED
    return _choice(primary_name, f"{role}: no suitable replica{because}", free, primary)


def staleness_gaps(
    cluster: ClusterRef, evidence: Evidence, analysis: Analysis, choice: ChosenMember, now: datetime
) -> Iterator[Gap]:
    """Yield a warning for each reason why the chosen member may have old data although it does not lag.

    The warnings are Gaps, which are stored with the backup. The member's replay may be paused or delayed. Or
    it belongs to a replica cluster whose designated primary neither streams from its source nor has recently
    replayed a transaction from the source's archive.
    """
    server = choice.server
    triage = Suggestion("triage", cluster.flags)
    last_replay = f" (last replayed transaction {server.last_replay})" if server.last_replay else ""
    if replay_hold := _describe_replay_hold(server):
        why = f"{choice.member} {replay_hold}{last_replay}"
        yield stale("pause" if server.replay_paused else "delay", why, triage)
    designated = server_of(evidence.member(analysis.designated))
    if designated is None or (designated.receiver is not None and designated.receiver.status == "streaming"):
        return
    has_archive = isinstance(evidence.cluster, Known) and evidence.cluster.value.source_archives
    if not has_archive or _idle_seconds(designated, now) > ARCHIVE_SECONDS:
        why = f"the designated primary {analysis.designated} does not stream from its source{last_replay}"
        yield stale("source", why, triage)


def _idle_seconds(server: ServerFacts, now: datetime) -> float:
    """Return the seconds since the standby's last replayed transaction, or its uptime if it replayed none."""
    if server.last_replay:
        return (now - datetime.fromisoformat(server.last_replay)).total_seconds()
    return server.uptime or 0


def _describe_replay_hold(server: ServerFacts) -> str:
    """Describe how the standby's WAL replay is paused or delayed; "" if it is neither."""
    if server.replay_paused:
        return "has paused its replay"
    return f"delays its replay by {server.replay_delay}" if server.replay_delay else ""


def primary_instead(
    context: EngineContext, cluster: ClusterRef, evidence: Evidence, analysis: Analysis, because: str
) -> ChosenMember:
    """Choose the primary in place of a replica that lacks some data; `because` says what it lacks.

    Raise RunFailed if the primary cannot be read.
    """
    server = server_of(evidence.member(analysis.primary))
    if server is None:
        raise RunFailed(
            f"only the primary can be dumped ({because}), and it cannot be read: {analysis.reason}",
            hint=Suggestion("triage", cluster.flags),
            code="dump.no_primary",
        )
    free = _read_free_memory(context, cluster, analysis.primary)
    return _choice(analysis.primary, f"the primary: {because}", free, server)


def _choose_requested(
    context: EngineContext, cluster: ClusterRef, evidence: Evidence, name: str
) -> ChosenMember:
    """Choose the member that was requested with ``-i``. It must exist, and its server must answer."""
    member = evidence.member(name)
    if member is None:
        existing = ", ".join(other.name for other in evidence.members) or "none"
        raise InvalidInput(
            f"{cluster.namespace}/{cluster.name} has no member {name}",
            hint=f"give the number of an existing member: {existing}",
            code="member.unknown",
        )
    match member.server:
        case Known(server):
            return _choice(name, "requested with -i", _read_free_memory(context, cluster, name), server)
        case Absent(reason) | Unread(reason):
            raise RunFailed(
                f"{name} cannot be dumped: {reason}",
                hint=kubectl(f"describe pod {name} -n {cluster.namespace}"),
                code="dump.member_unread",
            )


def _read_free_memory(context: EngineContext, cluster: ClusterRef, member: str) -> Reading[int]:
    return free_memory(short(context), pod_of(cluster, member), member)


def _choice(member: str, why: str, free: Reading[int], server: ServerFacts) -> ChosenMember:
    """Return the choice of `member`, with a memory limit for pg_dump if its `free` memory is known."""
    limit = producer_limit(free.value) if isinstance(free, Known) else 0
    return ChosenMember(member, why, limit, server)
