"""Judges the members of a MariaDB with asynchronous replication. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from hasteward import Absent, Authority, Health, Known, Unread, why_not
from hasteward_galera.analyse.gtids import GtidComparison, compare
from hasteward_galera.analyse.replication_primary import primary_doubt
from hasteward_galera.evidence import Channel, ClusterFacts, ReplicationEvidence, ReplicationMember
from hasteward_galera.facts.client_errors import short_cause
from hasteward_galera.facts.formatting import listed
from hasteward_galera.facts.replication import describe_error

#: a replica is this far behind after any large transaction
_LAG_SECONDS = 60


class ReplicaFault(Enum):
    """Why a member does not have, or will not get, the primary's latest data."""

    DOWN = auto()
    UNREAD = auto()
    #: it has no source
    DETACHED = auto()
    OTHER_SOURCE = auto()
    STOPPED = auto()
    CONNECTING = auto()
    LAGGING = auto()


_HEALTH = {
    None: Health.HEALTHY,
    ReplicaFault.DOWN: Health.DOWN,
    ReplicaFault.UNREAD: Health.UNDETERMINABLE,
    ReplicaFault.LAGGING: Health.LAGGING,
}


@dataclass(frozen=True, slots=True)
class ReplicaState:
    """The replication state of a member. `fault` is None if it is healthy.

    `text` continues a sentence that begins with the member's name. `errors` are the error numbers of its
    replication threads.
    """

    fault: ReplicaFault | None
    text: str
    errors: tuple[int, ...] = ()

    @property
    def health(self) -> Health:
        """The health that triage reports for this fault."""
        return _HEALTH.get(self.fault, Health.NOT_STREAMING)


def state_of(evidence: ReplicationEvidence, member: ReplicationMember) -> ReplicaState:
    """Determine whether the member runs and replicates from the primary, and if not, what is wrong."""
    if not isinstance(member.server, Known):
        return _state_without_answer(evidence.cluster, member)
    if member.name == evidence.cluster.primary:
        return ReplicaState(None, "is the operator's primary")
    channel = member.server.value.channel
    if channel is None:
        return ReplicaState(ReplicaFault.DETACHED, "does not replicate from any server")
    if _has_other_source(evidence, channel):
        text = f"replicates from {channel.host}, not from the primary {evidence.cluster.primary}"
        return ReplicaState(ReplicaFault.OTHER_SOURCE, text + _error_suffix(channel.errors), channel.errors)
    return _state_by_threads(evidence.cluster, channel)


def _state_without_answer(facts: ClusterFacts, member: ReplicationMember) -> ReplicaState:
    """Determine the state of a member whose server did not answer.

    The liveness probe kills a replica whose threads have stopped, so its replication error can usually be
    read only from the operator's status.
    """
    pod = member.pod
    ready = isinstance(pod, Known) and pod.value.ready
    errors = () if ready or member.name == facts.primary else facts.replica.errors.get(member.name, ())
    last = (
        f", and had stopped replicating when the operator last saw it{_error_suffix(errors)}"
        if errors
        else ""
    )
    if isinstance(pod, Absent) or (isinstance(pod, Known) and not pod.value.alive):
        return ReplicaState(ReplicaFault.DOWN, f"is down{last}", errors)
    return ReplicaState(
        ReplicaFault.STOPPED if errors else ReplicaFault.UNREAD, f"could not be queried{last}", errors
    )


def _has_other_source(evidence: ReplicationEvidence, channel: Channel) -> bool:
    """Tell whether a replica replicates from a server other than the primary.

    The source's server ID is current only while the replica is connected. Otherwise the host name is used.
    """
    primary = evidence.primary
    if channel.io == "Yes" and primary is not None:
        return channel.source_id != primary.server_id
    others = {member.name for member in evidence.members} - {evidence.cluster.primary}
    return channel.host.partition(".")[0] in others


def _state_by_threads(facts: ClusterFacts, channel: Channel) -> ReplicaState:
    """Determine a replica's state from its threads and its lag: stopped, connecting, lagging or healthy."""
    why = _error_suffix(channel.errors)
    thread_states = {"I/O": channel.io, "SQL": channel.sql}
    stopped = [name for name, running in thread_states.items() if running == "No"]
    if stopped:
        plural = "s" if len(stopped) > 1 else ""
        threads = f"{' and '.join(stopped)} thread{plural}"
        return ReplicaState(
            ReplicaFault.STOPPED, f"has stopped its {threads}{why or ' without an error'}", channel.errors
        )
    if channel.io != "Yes" or channel.behind is None:
        return ReplicaState(ReplicaFault.CONNECTING, f"is not connected to the primary{why}", channel.errors)
    limit = max(channel.delay + _LAG_SECONDS, facts.replica.max_lag)
    delay = f", with a configured delay of {channel.delay} s" if channel.delay else ""
    text = f"is {channel.behind} s behind the primary (threshold {limit} s{delay})"
    return ReplicaState(ReplicaFault.LAGGING if channel.behind > limit else None, text)


def _error_suffix(errors: tuple[int, ...]) -> str:
    """Describe replication errors as the end of a sentence, after a colon; "" if there are none."""
    return f": {' and '.join(map(describe_error, errors))}" if errors else ""


def compare_with_primary(evidence: ReplicationEvidence, member: ReplicationMember) -> GtidComparison | None:
    """Compare the member's GTIDs with the primary's. Return None if either side is unknown or in doubt."""
    primary = evidence.primary
    if primary is None or not isinstance(member.server, Known) or primary_doubt(evidence):
        return None
    start = evidence.binlog_start.value if isinstance(evidence.binlog_start, Known) else None
    return compare(member.server.value, primary, older=_may_have_older_gtids(evidence, member), start=start)


def _may_have_older_gtids(evidence: ReplicationEvidence, member: ReplicationMember) -> bool:
    """Tell whether the member may have kept GTIDs from before the last change of the primary.

    The primary may have forgotten such GTIDs, so they do not prove an errant transaction.

    When the operator points a server to a new primary, it either erases the server's binary log (before
    26.10), or keeps the log and switches the server to slave_pos. So old GTIDs remain on a server that was
    never pointed there, on a server with slave_pos, and wherever the configuration keeps binary logs.
    """
    settings = evidence.cluster.replica
    if "PrimarySwitched" not in evidence.cluster.conditions:
        return False
    if member.channel is None or state_of(evidence, member).fault is ReplicaFault.OTHER_SOURCE:
        return True
    return settings.keeps_binlogs or (member.channel.uses_slave_pos and settings.slave_pos_means_demoted)


def needs_binlog_start(evidence: ReplicationEvidence) -> bool:
    """Tell whether the start of the primary's binary logs must be read to judge the members' GTIDs.

    That is so if a member has GTIDs that the primary may have forgotten at its promotion.
    """
    primary = evidence.primary
    if primary is None or primary.applied or "PrimarySwitched" not in evidence.cluster.conditions:
        return False
    comparisons = [compare_with_primary(evidence, member) for member in evidence.members]
    return any(gtids.errant or gtids.unknown for gtids in comparisons if gtids is not None)


def errant_members(evidence: ReplicationEvidence) -> dict[str, str]:
    """Return the members with transactions that the primary lacks, each with its last errant GTIDs."""
    by_member = {}
    for member in evidence.members:
        comparison = compare_with_primary(evidence, member)
        if comparison and comparison.errant:
            by_member[member.name] = listed(map(str, comparison.errant))
    return by_member


def judge(evidence: ReplicationEvidence) -> tuple[Authority, str]:
    """Decide whether the primary has the transactions of all members. Return the result and the reason."""
    primary = evidence.cluster.primary
    if doubt := primary_doubt(evidence):
        return Authority.UNDETERMINABLE, doubt
    if names := errant_members(evidence):
        return Authority.DIVERGED, f"the primary {primary} lacks transactions of {listed(names)}"
    if isinstance(evidence.binlog_start, Unread):
        reason = evidence.binlog_start.reason
        return Authority.UNDETERMINABLE, f"it is unknown at which GTID {primary} was promoted: {reason}"
    for member in evidence.members:
        gtids = compare_with_primary(evidence, member)
        if gtids is None:
            return (
                Authority.UNDETERMINABLE,
                f"the GTIDs of {member.name} are unknown: {short_cause(why_not(member.server))}",
            )
        if gtids.unknown and state_of(evidence, member).health is Health.NOT_STREAMING:
            return Authority.UNDETERMINABLE, f"{primary} has no record of the GTIDs of {member.name}"
    return Authority.PROVABLE, f"GTIDs show no transaction that the primary {primary} lacks"


def replica_notes(evidence: ReplicationEvidence, *, writes: bool) -> list[str]:
    """Return the notes about unhealthy replicas for the plan of a run that works on the primary.

    If the run `writes`, each note also says whether the replica will receive the change.
    """
    outcomes = {ReplicaFault.LAGGING: "gets this change late", ReplicaFault.UNREAD: "may miss this change"}
    lines = [f"{evidence.cluster.primary} is the primary"]
    for member in evidence.members:
        state = state_of(evidence, member)
        if state.fault is None:
            continue
        outcome = outcomes.get(state.fault, "will miss this change until it replicates again")
        lines.append(f"{member.name} {outcome}: it {state.text}" if writes else f"{member.name} {state.text}")
    return lines + [f"{name} has transactions that the primary lacks" for name in errant_members(evidence)]
