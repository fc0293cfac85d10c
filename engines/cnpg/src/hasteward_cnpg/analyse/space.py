"""Decides whether a full primary gets free space without losing what anybody needs. Pure.

A server that stopped because its volume is full cannot start, and needs all WAL since its last checkpoint. If
it is brought to the next checkpoint, PostgreSQL itself removes the older WAL, unless a replication slot, the
archive or `wal_keep_size` retains it. So nothing is deleted here. The server is only told which WAL the
replicas still need; for a replica whose position is unknown, the WAL stays. Only a person can give up
what a replica needs.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from string import digits

from hasteward import Assessment, Known, Remediation
from hasteward_cnpg.analyse.authority import Standing, cluster_of
from hasteward_cnpg.analyse.remedy import describe_full_volume
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence, Trouble, failed
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.evidence.wal import WalFacts, WalSlot
from hasteward_cnpg.facts.capacity import MIB, rounded_size
from hasteward_cnpg.facts.files import segment_number
from hasteward_cnpg.facts.names import slot_name
from hasteward_cnpg.resources import SLOT_PREFIX

#: what must be free afterwards: the instance manager starts no server without space for one segment
_SEGMENTS_FREE = 2
#: a replica with one of these standings has not diverged, so it only needs the WAL after its own position
_FOLLOWING = frozenset({Standing.COMPLETE, Standing.BEHIND})


@dataclass(frozen=True, slots=True)
class Retention:
    """The WAL of the primary that the replicas still need."""

    #: the positions to which replication slots can be advanced
    slots: Mapping[str, Lsn] = field(default_factory=dict)
    #: how many segments before the current segment are needed by replicas without a slot
    keep: int = 0
    #: whether the position of every replica is known, and not only what its slot retains
    complete: bool = True
    #: the replica that needs all of the `keep` segments
    keep_for: str = ""
    #: the slots of replicas that are given up
    dropped: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Relief:
    """A way to free space on a full primary by a checkpoint."""

    #: the bytes of WAL that the checkpoint removes
    frees: int
    retention: Retention
    #: whether segments stay until they are archived
    archive: bool
    #: the unarchived segments that do not stay, and have to be saved first
    saved: tuple[str, ...] = ()
    #: whether the server makes the checkpoint while it serves clients
    running: bool = False
    #: a description of what retains most of the remaining WAL
    held: str = ""
    #: the part of `frees` that the archive still needs
    unarchived_bytes: int = 0

    @property
    def text(self) -> str:
        """The amount of WAL that the checkpoint removes, and whether anybody needs it."""
        size = f"{rounded_size(self.frees)} of WAL"
        if not self.saved:
            return f"{size} that is no longer needed"
        return f"{size}, of which the archive still needs {rounded_size(self.unarchived_bytes)}"


@dataclass(frozen=True, slots=True)
class _PrimaryWal:
    """The WAL of the full primary: where it ends, and how many bytes are free beside it."""

    end: Lsn
    segment_bytes: int
    free: int
    facts: WalFacts

    @property
    def last(self) -> int:
        """The number of the current segment."""
        return self.end.position // self.segment_bytes


def _wal_of(member: MemberEvidence) -> _PrimaryWal | None:
    """Return the state of a primary's WAL, from its running server or else its files; None if it is
    unknown.
    """
    if not isinstance(member.wal, Known):
        return None
    if isinstance(member.server, Known):
        server = member.server.value
        if server.in_recovery or server.current is None or member.wal.value.keep is None:
            return None
        slots = tuple(WalSlot(slot.name, slot.kind == "logical", slot.restart) for slot in server.slots)
        return _PrimaryWal(
            server.current, server.segment_bytes, free=0, facts=replace(member.wal.value, slots=slots)
        )
    if not isinstance(member.files, Known):
        return None
    files = member.files.value
    free = 0 if files.free is None else files.free[1]  # of (data volume, WAL volume)
    return _PrimaryWal(files.position.end, files.control.segment_bytes, free, member.wal.value)


def with_relief(evidence: Evidence, standing: Mapping[str, Standing], assessed: Assessment) -> Assessment:
    """Add to the assessment of a primary with a full volume how space can be freed, or why it cannot.

    Any other assessment is returned unchanged.
    """
    member = evidence.member(assessed.member)
    if (
        member is None
        or Trouble.DISK_FULL not in member.troubles
        or standing.get(member.name) is not Standing.REFERENCE
        or assessed.remediation is not Remediation.NONE
    ):
        return assessed
    outcome = find_relief(evidence, standing, member)
    if isinstance(outcome, str):
        return replace(assessed, reason=outcome)
    reason = f"its volume is full, and its next checkpoint frees {outcome.text}"
    if outcome.saved:
        reason = (
            f"its volume is full, and a repair can remove {outcome.text}: it saves that in the repository"
            " first, but the archive gets a gap"
        )
    if outcome.held:
        reason += f"; {outcome.held}"
    return replace(assessed, remediation=Remediation.RELIEF, reason=reason)


def blocking_replicas(
    evidence: Evidence, standing: Mapping[str, Standing], member: MemberEvidence
) -> tuple[str, ...]:
    """Return the fewest replicas that must be given up to free space on `member`, a stopped full primary.

    To give up a replica is to remove the WAL that it still needs. The replicas furthest behind go first.
    Unreadable replicas are always included, because a repair does not proceed while a member is unreadable
    unless a person gives it up. The result is empty if no replica has to be given up, or if giving up all of
    them would not help.
    """
    wal = _wal_of(member)
    if wal is None or isinstance(member.server, Known):
        return ()
    slot_positions = {slot.name: slot.restart for slot in wal.facts.slots}

    def needs_wal_from(replica: MemberEvidence) -> int:
        """Return the position from which the replica needs WAL; 0 (all WAL) if that is unknown."""
        lsns = (_needed_from(replica, standing), slot_positions.get(_slot_of(evidence, replica.name)))
        fallback = wal.end.position if standing.get(replica.name) is Standing.NOTHING else 0
        return max((lsn.position for lsn in lsns if lsn is not None), default=fallback)

    replicas = [other for other in sorted(evidence.members, key=needs_wal_from) if other is not member]
    unread = [replica.name for replica in replicas if failed(replica.position) and not replica.seeding]
    readable = [replica.name for replica in replicas if replica.name not in unread]
    for count in range(len(readable) + 1):
        given_up = tuple(unread + readable[:count])
        if isinstance(find_relief(evidence, standing, member, without=given_up), Relief):
            return given_up
    return ()


def find_relief(
    evidence: Evidence,
    standing: Mapping[str, Standing],
    member: MemberEvidence,
    without: Collection[str] = (),
) -> Relief | str:
    """Return how a checkpoint frees space on the full primary `member`, or a text that says why it cannot.

    No WAL is kept for the replicas in `without`.
    """
    cluster = cluster_of(evidence)
    wal = _wal_of(member)
    advice = describe_full_volume(member)
    if cluster is None or wal is None:
        return advice
    wal_volume = "walStorage" if "walStorage" in dict(cluster.sizes) else "storage"
    if wal_volume not in member.full:
        return advice
    running = isinstance(member.server, Known)
    if wal.facts.special and not running:
        return f"{advice}; its server would not start normally ({', '.join(wal.facts.special)})"
    retention = required_retention(evidence, standing, member, wal, without)
    if isinstance(retention, str):
        return f"{advice}; its WAL is retained, because {retention}"
    if running:  # a running server advances its slots by itself, and obeys its wal_keep_size
        configured_segments = (wal.facts.keep or 0) * MIB // wal.segment_bytes
        retention = replace(retention, slots={})
        if configured_segments >= retention.keep:
            retention = replace(retention, keep=configured_segments, keep_for="wal_keep_size")
    possible = _least_harmful_relief(wal, retention, archives=cluster.archives, running=running)
    return possible or f"{advice}; {_why_too_little(wal, retention)}"


def _why_too_little(wal: _PrimaryWal, retention: Retention) -> str:
    """Explain why a checkpoint would remove too little WAL to free the full volume."""
    waiting = wal.facts.unarchived & set(removable_segments(wal, retention, archive=False))
    unarchived = f"{rounded_size(len(waiting) * wal.segment_bytes)} of WAL is not archived" if waiting else ""
    size = rounded_size(len(wal.facts.segments) * wal.segment_bytes)
    causes = "; ".join(filter(None, (_describe_retention(wal, retention), unarchived)))
    return causes or f"a checkpoint frees too little of its {size} of WAL"


def _least_harmful_relief(
    wal: _PrimaryWal, retention: Retention, *, archives: bool, running: bool
) -> Relief | None:
    """Return the least harmful way in which a checkpoint frees enough space; None if there is none.

    If the cluster `archives` its WAL, first try to keep the unarchived segments. Removing them too leaves a
    gap in the archive, so they are listed to be `saved` first. That is tried only if every replica's position
    is known (`retention.complete`): otherwise a slot may just be retaining more than is needed. `running`
    says whether the primary's server is up.
    """
    choices = []  # the values of `keep_unarchived` to try, in order
    if archives:
        choices.append(True)
    if not archives or retention.complete:
        choices.append(False)
    for keep_unarchived in choices:
        removed = removable_segments(wal, retention, archive=keep_unarchived)
        frees = wal.segment_bytes * len(removed)
        if frees and wal.free + frees >= _SEGMENTS_FREE * wal.segment_bytes:
            removed_unarchived = wal.facts.unarchived & set(removed)
            unarchived = removed_unarchived if running else wal.facts.unarchived
            leaves_gap = archives and not keep_unarchived
            return Relief(
                frees=frees,
                retention=retention,
                archive=keep_unarchived,
                saved=tuple(sorted(unarchived)) if leaves_gap else (),
                running=running,
                held=_describe_retention(wal, retention),
                unarchived_bytes=wal.segment_bytes * len(removed_unarchived),
            )
    return None


def _slot_of(evidence: Evidence, member: str) -> str:
    """Return the name of the replication slot that the operator creates for the member."""
    cluster = cluster_of(evidence)
    return slot_name(member, SLOT_PREFIX if cluster is None else cluster.slot_prefix)


def _needed_from(replica: MemberEvidence, standing: Mapping[str, Standing]) -> Lsn | None:
    """Return the position from which the replica needs the primary's WAL; None if that is unknown."""
    follows = standing.get(replica.name) in _FOLLOWING
    return replica.position.value.end if follows and isinstance(replica.position, Known) else None


def required_retention(
    evidence: Evidence,
    standing: Mapping[str, Standing],
    member: MemberEvidence,
    wal: _PrimaryWal,
    without: Collection[str] = (),
) -> Retention | str:
    """Return which WAL of the primary `member` its replicas still need, or a text that says why it is
    unknown.

    A replica's slot can be advanced to the replica's real position. For replicas without a slot, a number of
    segments is kept. The replicas in `without` are given up: no WAL is kept for them, and their slots are to
    be dropped.
    """
    if not isinstance(evidence.inventory, Known):
        return "not all members are known"
    slot_positions = {
        slot.name: slot.restart for slot in wal.facts.slots if not slot.logical and slot.restart is not None
    }
    # The operator cannot drop the slots of former members while the server is down. Nobody needs their
    # WAL, so they are advanced to the end.
    unowned_slots = slot_positions.keys() - {_slot_of(evidence, other.name) for other in evidence.members}
    operator_prefix = _slot_of(evidence, member.name).rstrip(digits)
    advance_to = {name: wal.end for name in sorted(unowned_slots) if name.rstrip(digits) == operator_prefix}
    keep = 0
    keep_for = ""
    complete = True
    for other in evidence.members:
        if other.name in {member.name, *without} or standing.get(other.name) is Standing.NOTHING:
            continue
        needed_from = _needed_from(other, standing)
        slot = _slot_of(evidence, other.name)
        complete = complete and needed_from is not None
        if slot in slot_positions:
            if needed_from is not None and needed_from > slot_positions[slot]:
                advance_to[slot] = min(needed_from, wal.end)
        elif needed_from is None:
            return f"it is unknown what {other.name} needs"
        else:
            # the server may be in the next segment when it removes WAL
            segments = wal.last + 1 - needed_from.position // wal.segment_bytes
            keep, keep_for = max((keep, keep_for), (segments, other.name))
    dropped = tuple(_slot_of(evidence, name) for name in without)
    return Retention(slots=advance_to, keep=keep, complete=complete, keep_for=keep_for, dropped=dropped)


def _slot_restarts(wal: _PrimaryWal, retention: Retention) -> list[tuple[Lsn, str]]:
    """Return the restart LSN and name of each slot that still retains WAL once `retention` is applied."""
    positions = ((retention.slots.get(slot.name, slot.restart), slot.name) for slot in wal.facts.slots)
    return [(lsn, name) for lsn, name in positions if lsn is not None and name not in retention.dropped]


def removable_segments(wal: _PrimaryWal, retention: Retention, *, archive: bool) -> tuple[str, ...]:
    """Return the segments that the server removes at a checkpoint at the end of its WAL.

    With `archive`, segments that are not archived yet stay.
    """
    slot_segments = (lsn.position // wal.segment_bytes for lsn, _ in _slot_restarts(wal, retention))
    oldest_needed = min([wal.last - retention.keep, *slot_segments])
    return tuple(
        name
        for name in wal.facts.segments
        if segment_number(name, wal.segment_bytes) < oldest_needed
        and not (archive and name in wal.facts.unarchived)
    )


def _describe_retention(wal: _PrimaryWal, retention: Retention) -> str:
    """Describe the slot, replica or setting that retains the most WAL; "" if nothing retains a segment."""
    oldest_restart, slot = min(_slot_restarts(wal, retention), default=(wal.end, ""))
    numbers = [segment_number(name, wal.segment_bytes) for name in wal.facts.segments]
    kept_bytes = wal.segment_bytes * sum(wal.last - retention.keep <= number < wal.last for number in numbers)
    # At most the WAL that exists: a replica that reconnects can set its slot back to WAL that is gone.
    slot_bytes = min(wal.end - oldest_restart, wal.segment_bytes * len(numbers))
    if kept_bytes > max(slot_bytes, wal.segment_bytes):
        return f"{rounded_size(kept_bytes)} of WAL is kept for {retention.keep_for}"
    if slot_bytes >= wal.segment_bytes:
        return f"replication slot {slot} retains {rounded_size(slot_bytes)} of WAL"
    return ""
