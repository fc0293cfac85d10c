"""Chooses the least remediation that restores a member: none < restart < wait < rewind < reseed. Pure.

A member that answers and streams is never repaired, whatever its files say. Log lines that every crash
recovery writes are no damage. A restart is enough only if the WAL that the member needs still exists.
"""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import Absent, Health, Known, Reading, Remediation, Unread
from hasteward_cnpg.analyse.authority import CONTAINED, Standing
from hasteward_cnpg.analyse.grace import SETTLE_SECONDS, cannot_start, is_source_disconnected, recovery_reason
from hasteward_cnpg.analyse.promotion import UNRECOVERABLE_DAMAGE
from hasteward_cnpg.evidence.cluster import (
    ClaimState,
    ClusterFacts,
    ContainerState,
    MemberEvidence,
    PodFacts,
    ServerFacts,
    Trouble,
)
from hasteward_cnpg.facts.names import ordinal_of
from hasteward_cnpg.facts.server import is_needed_for_commits, why_not_following


@dataclass(frozen=True, slots=True)
class Remedy:
    """The remediation for a member, and the reason why nothing less is enough."""

    remediation: Remediation
    reason: str = ""
    #: the member needs new data, but is repaired only if the user names it with ``-i``
    only_if_named: bool = False
    #: why a restart is not proposed, although it would be the least remediation; "" if that is not the case
    why_no_restart: str = ""


#: time for a running server to become ready; set by --heal-timeout
PATIENCE_SECONDS = 600.0
#: after this many restarts in a new pod, another new pod does not help
_USELESS_RESTARTS = 3

_NO_REMEDY = Remedy(Remediation.NONE)
_SHADOWED = "primary_conninfo in its postgresql.auto.conf overrides the operator's and is removed"
_ONLY_A_CLONE_HELPS = {
    Trouble.NO_CONTROL: f"{Trouble.NO_CONTROL}, so its server cannot start",
    Trouble.INCOMPLETE: f"{Trouble.INCOMPLETE}, so its server cannot start",
    Trouble.NO_CHECKPOINT: "its server finds no valid checkpoint and cannot start",
    Trouble.NOT_A_CHILD: "its timeline is not part of the primary's history",
    Trouble.NO_LOGIN: Trouble.NO_LOGIN.value,
}


def is_lost(claim: Reading[ClaimState]) -> bool:
    """Return whether the volume provably no longer exists. A PVC that could not be read does not count."""
    match claim:
        case Known(state):
            return state is ClaimState.LOST
        case Absent():
            return True
        case Unread():
            return False


def describe_full_volume(member: MemberEvidence) -> str:
    """Return the message that a volume of the member is full, with the Cluster's field to enlarge if known.

    `member.full` names the full volumes, such as "storage" or "walStorage". `member.fixed` names the volumes
    that cannot grow.
    """
    if not member.full:
        return "its log says that a volume is full, which was not measured"
    if member.fixed.intersection(member.full):
        return "its volume is full, and its storage class cannot enlarge it"
    sizes = []
    for volume in member.full:
        kind, _, tablespace = volume.partition(" ")
        sizes.append(f"storage.size of tablespace {tablespace}" if tablespace else f"spec.{kind}.size")
    return f"its volume is full: enlarge {' and '.join(sizes)} of the Cluster"


def may_be_overwritten(
    standing: Standing, *, agreed: bool, empty: bool, captured_blind: bool = False
) -> bool:
    """Return whether a member may be overwritten, given its standing as read again with its server stopped.

    It may if the primary has all its commits (`CONTAINED`). Three cases depend on the plan:

    - If the plan found no data (`empty`), the member must still have none, and the other way round.
    - A member that cannot be compared needs `captured_blind`: its files are saved first.
    - A diverged member needs `agreed`: its own commits are saved first, or their loss was confirmed.
    """
    if empty or standing is Standing.NOTHING:
        return empty and standing is Standing.NOTHING
    if standing is Standing.UNKNOWN:
        return captured_blind
    return standing in CONTAINED or (agreed and standing is Standing.DIVERGED)


def remediation(
    member: MemberEvidence,
    health: Health,
    standing: Standing,
    cluster: ClusterFacts | None,
    primary: ServerFacts | None,
    *,
    patience: float = PATIENCE_SECONDS,
) -> Remedy:
    """Return the least remediation that `member` needs, with the reason.

    `primary` holds the facts of the primary's running server. A server may take `patience` seconds to start.
    """
    if standing is Standing.SEEDING:
        return Remedy(Remediation.WAIT, member.seeding)
    if health is Health.HEALTHY or standing in {Standing.REFERENCE, Standing.UNKNOWN, Standing.AHEAD}:
        return _remedy_without_repair(member, health, standing, cluster, primary)
    if health is Health.LAGGING:
        return Remedy(Remediation.WAIT, "it streams and is replaying WAL")
    needed = _NO_REMEDY
    if not is_streaming(member, primary):
        needed = _needed_remedy(member, health, standing, cluster, primary, patience=patience)
    if withheld := _withheld_remedy(member, needed, cluster, primary):
        return withheld
    why_useless = (
        _why_restart_is_useless(member, patience) if needed.remediation is Remediation.RESTART else ""
    )
    if not why_useless:
        return needed
    reason = (
        f"{why_useless}; another restart would not help, but repair -i {ordinal_of(member.name)} reseeds it"
    )
    return Remedy(Remediation.NONE, reason, why_no_restart=why_useless)


def _remedy_without_repair(
    member: MemberEvidence,
    health: Health,
    standing: Standing,
    cluster: ClusterFacts | None,
    primary: ServerFacts | None,
) -> Remedy:
    """Return NONE or WAIT for a member that must not be repaired: it is healthy, or may have the latest
    data.
    """
    if health is Health.NOT_STREAMING and is_source_disconnected(member, cluster):
        return Remedy(Remediation.NONE, "it receives nothing from its source, which no repair can change")
    is_down_and_unknown = health is Health.DOWN and standing is Standing.UNKNOWN
    why_recovering = recovery_reason(member, cluster, primary) if is_down_and_unknown else ""
    return Remedy(Remediation.WAIT, why_recovering) if why_recovering else _NO_REMEDY


def is_streaming(member: MemberEvidence, primary: ServerFacts | None) -> bool:
    """Return whether the member streams from the primary. Then it is left alone, whatever else is unknown."""
    if not isinstance(member.server, Known) or primary is None or not member.server.value.in_recovery:
        return False
    return not why_not_following(member.server.value, primary)


def _needed_remedy(
    member: MemberEvidence,
    health: Health,
    standing: Standing,
    cluster: ClusterFacts | None,
    primary: ServerFacts | None,
    *,
    patience: float,
) -> Remedy:
    """Return the remedy for an unhealthy member, without regard to whether it was stopped on purpose."""
    blocked = blocked_by(member)
    if blocked:
        return Remedy(Remediation.WAIT, blocked)
    if standing is Standing.NOTHING:
        return Remedy(Remediation.RESEED, "it has no data")
    if _is_fenced_as_diverged(member, cluster):
        return Remedy(Remediation.RESEED, "the operator keeps it fenced as diverged until it has new PVCs")
    # a diverged member that recovers loses its own commits, so a person has to decide
    recovering = recovery_reason(member, cluster, primary) if standing is not Standing.DIVERGED else ""
    if recovering and not _is_fenced(member, cluster):
        return Remedy(Remediation.WAIT, recovering)
    if standing in {Standing.WITHOUT_COMMITS, Standing.DIVERGED}:
        return _remedy_if_diverged(member, standing, primary)
    return _remedy_on_same_timeline(member, health, cluster, primary, patience)


def _is_fenced(member: MemberEvidence, cluster: ClusterFacts | None) -> bool:
    return cluster is not None and cluster.is_fenced(member.name)


def _is_fenced_as_diverged(member: MemberEvidence, cluster: ClusterFacts | None) -> bool:
    """Return whether the operator itself has fenced the member because it found the member diverged."""
    return cluster is not None and member.name in cluster.diverged


def _withheld_remedy(
    member: MemberEvidence, needed: Remedy, cluster: ClusterFacts | None, primary: ServerFacts | None
) -> Remedy | None:
    """Return the remedy NONE if the `needed` one requires a person's decision; otherwise None."""
    if cluster is not None and cluster.hibernated:
        return Remedy(Remediation.NONE, "the cluster is hibernated")
    if _is_fenced(member, cluster) and not _is_fenced_as_diverged(member, cluster):
        if needed.remediation.overwrites:
            return _only_if_named(needed, "it is fenced")
        return Remedy(
            Remediation.NONE, "it is fenced: without the fence it starts, and with -i it is reseeded"
        )
    if needed.remediation.overwrites and primary is not None and is_needed_for_commits(primary, member.name):
        return _only_if_named(needed, "commits would wait while it is stopped")
    return None


def _only_if_named(needed: Remedy, obstacle: str) -> Remedy:
    """Return the remedy of a member that needs new data, but that a plain repair leaves alone."""
    reason = f"{needed.reason}; {obstacle}, so it is only reseeded if you name it with -i"
    return Remedy(Remediation.NONE, reason, only_if_named=True)


def blocked_by(member: MemberEvidence) -> str:
    """Return what blocks the member's pod or PVC and cannot be fixed by a repair; "" if nothing does."""
    if isinstance(member.claim, Known) and member.claim.value in {ClaimState.PENDING, ClaimState.TERMINATING}:
        return f"its PVC is {member.claim.value}"
    if not isinstance(member.pod, Known):
        return ""
    return f"its pod cannot be scheduled: {member.pod.value.unplaced}" if member.pod.value.unplaced else ""


def _remedy_if_diverged(member: MemberEvidence, standing: Standing, primary: ServerFacts | None) -> Remedy:
    """Return the remedy for a member whose WAL has diverged: a rewind if pg_rewind can work, else a
    reseed.
    """
    commits = (
        "no commits"
        if standing is Standing.WITHOUT_COMMITS
        else "commits of its own, which are captured first"
    )
    timeline = member.position.value.timeline if isinstance(member.position, Known) else None
    if primary is not None and timeline == primary.timeline:  # pg_rewind would find nothing to do
        return Remedy(
            Remediation.RESEED, f"its WAL diverged with {commits}, under the primary's timeline number"
        )
    # pg_rewind needs the member's WAL past the fork. That is readable if its commits there were counted.
    readable = any(isinstance(comparison.mine, Known) for comparison in member.comparisons)
    if readable and not member.troubles & UNRECOVERABLE_DAMAGE:
        return Remedy(
            Remediation.REWIND, f"its WAL diverged from the primary's with {commits}, and is readable"
        )
    return Remedy(
        Remediation.RESEED, f"its WAL diverged from the primary's with {commits}, and is incomplete"
    )


def _remedy_on_same_timeline(
    member: MemberEvidence,
    health: Health,
    cluster: ClusterFacts | None,
    primary: ServerFacts | None,
    patience: float,
) -> Remedy:
    """Return the remedy for an unhealthy member that has not diverged from the primary.

    It is only reseeded if it cannot continue from its data: the files are damaged, or the WAL it needs is
    gone.
    """
    for trouble, reason in _ONLY_A_CLONE_HELPS.items():
        if trouble in member.troubles:
            return Remedy(Remediation.RESEED, reason)
    if _is_starting(member, patience) and not _is_fenced(member, cluster):
        return Remedy(Remediation.WAIT, "its server is starting")
    why_missing = _why_wal_is_missing(member)
    if why_missing:
        return Remedy(Remediation.RESEED, why_missing)
    return _remedy_without_reseed(member, health, primary)


def _remedy_without_reseed(member: MemberEvidence, health: Health, primary: ServerFacts | None) -> Remedy:
    """Return the remedy for a member that is down or does not stream, but can continue from its data.

    The default is a restart. A rewind is chosen where a restart cannot help: the data directory has a wrong
    mode, a leftover primary_conninfo overrides the operator's (`shadowed`), or the server has never received
    WAL. A full volume needs a person.
    """
    if Trouble.DISK_FULL in member.troubles:
        return Remedy(Remediation.NONE, describe_full_volume(member))
    if Trouble.MODE in member.troubles:
        return Remedy(Remediation.REWIND, f"{Trouble.MODE}, which a rewind corrects")
    if isinstance(member.server, Known) and member.server.value.shadowed:
        return Remedy(Remediation.REWIND, _SHADOWED)
    no_wal = never_streamed(member, primary) if health is Health.NOT_STREAMING else ""
    if no_wal:
        return Remedy(Remediation.REWIND, f"{no_wal}, so another restart would not help")
    symptom = "is down" if health is Health.DOWN else "does not stream"
    if any(isinstance(comparison.alike, Unread) for comparison in member.comparisons):
        return Remedy(Remediation.RESTART, f"it {symptom}; whether the WAL it needs still exists is unknown")
    return Remedy(Remediation.RESTART, f"it {symptom}, and the WAL it needs still exists")


def never_streamed(member: MemberEvidence, primary: ServerFacts | None) -> str:
    """Return evidence that a standby has received no WAL since it started; "" if it may have.

    Both servers must have been running long enough to connect. Another restart would then not help. This is
    decided from the servers' state, because the order of log lines is unreliable after a rewind.
    """
    if (
        not isinstance(member.server, Known)
        or primary is None
        or not why_not_following(member.server.value, primary)
    ):
        return ""
    server = member.server.value
    if not server.in_recovery or server.has_received or server.uptime is None or primary.uptime is None:
        return ""
    shared_uptime = min(server.uptime, primary.uptime)
    if shared_uptime < 2 * SETTLE_SECONDS:
        return ""
    return f"it received no WAL in {shared_uptime:.0f} s, although its server and the primary were running"


def _is_starting(member: MemberEvidence, patience: float) -> bool:
    """Return whether the member's container is in its first start, and has not used up `patience` seconds."""
    if not isinstance(member.pod, Known):
        return False
    pod = member.pod.value
    return (
        pod.container is ContainerState.RUNNING
        and not pod.ready
        and pod.restarts == 0
        and not member.troubles
        and not cannot_start(member)
        and (pod.unready is None or pod.unready <= patience)
    )


def _why_restart_is_useless(member: MemberEvidence, patience: float) -> str:
    """Return evidence that a restart, which replaces the pod, would not help this member; "" if it may.

    Nothing records earlier restarts. But if the pod has never been ready (`fresh`), a new pod has in effect
    been tried. That has failed if it keeps crashing, or is not ready after `patience` seconds.
    """
    if not isinstance(member.pod, Known) or not member.pod.value.fresh or member.troubles:
        return ""
    pod = member.pod.value
    if crashes := crash_loop(pod):
        return crashes
    if pod.unready is not None and pod.unready > patience:
        return f"its pod was not ready for {pod.unready:.0f} s, for no known reason"
    return ""


def crash_loop(pod: PodFacts) -> str:
    """Return evidence that the server in a new pod crashes at every start; "" if there is none yet."""
    if not pod.fresh or pod.restarts < _USELESS_RESTARTS:
        return ""
    last = f" (the last one ended with {pod.last})" if pod.last else ""
    return f"its pod was never ready, and its container started {pod.restarts + 1} times{last}"


def _why_wal_is_missing(member: MemberEvidence) -> str:
    """Return evidence that the WAL which the member needs next no longer exists; "" if there is none.

    The state of a replication slot is no proof: once invalidated it stays "lost", even if its replica streams
    through it.
    """
    if Trouble.WAL_REMOVED in member.troubles:
        return "the WAL it needs next has been removed from the primary"
    end = member.position.value.end if isinstance(member.position, Known) else None
    for comparison in member.comparisons:
        # `alike` compares both members' WAL where this member's ends. Absent means that this WAL is gone.
        match comparison.alike:
            case Absent(why):
                return f"the primary no longer has the WAL from {end} on ({why})"
            case Known() | Unread():
                pass
    return ""
