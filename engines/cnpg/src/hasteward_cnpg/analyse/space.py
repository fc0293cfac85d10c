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
from hasteward_cnpg.analyse.remedy import full_volume
from hasteward_cnpg.evidence import Evidence, Lsn, MemberEvidence, Trouble, failed
from hasteward_cnpg.evidence.wal import WalFacts, WalSlot
from hasteward_cnpg.facts.capacity import MIB, human
from hasteward_cnpg.facts.files import segment_number
from hasteward_cnpg.facts.names import slot_name
from hasteward_cnpg.resources import SLOT_PREFIX

#: what must be free afterwards: the instance manager starts no server without space for one segment
_SEGMENTS_FREE = 2
#: the data of these is a part of the primary's, so they need its WAL only from their end on
_FOLLOWING = frozenset({Standing.COMPLETE, Standing.BEHIND})


@dataclass(frozen=True, slots=True)
class Retention:
    """Which WAL the replicas still need.

    `slots` are the positions to which their replication slots can be advanced. `keep` is the number of
    segments before the current one that replicas without a slot need. `complete` is whether the position of
    every replica is known, and not only what its slot retains. `keep_for` is the replica that needs all of
    `keep`. `dropped` are the slots of replicas that are given up.
    """

    slots: Mapping[str, Lsn] = field(default_factory=dict)
    keep: int = 0
    complete: bool = True
    keep_for: str = ""
    dropped: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Relief:
    """A checkpoint frees `frees` bytes of WAL, with this `retention`. `archive` is whether segments that are
    not archived stay. `saved` are those that do not, and have to be saved first. `running` is whether the
    server makes the checkpoint while it serves clients. `held` names what retains most of the rest.
    """

    frees: int
    retention: Retention
    archive: bool
    saved: tuple[str, ...] = ()
    running: bool = False
    held: str = ""


@dataclass(frozen=True, slots=True)
class _Wal:
    """The WAL of the full primary: where it ends, and how many bytes are free beside it."""

    end: Lsn
    segment_bytes: int
    free: int
    facts: WalFacts

    @property
    def last(self) -> int:
        """The number of the current segment."""
        return self.end.position // self.segment_bytes


def _wal_of(member: MemberEvidence) -> _Wal | None:
    """From the running server, else from the files; None if that is not known."""
    if not isinstance(member.wal, Known):
        return None
    if isinstance(member.server, Known):
        server = member.server.value
        if server.in_recovery or server.current is None or member.wal.value.keep is None:
            return None
        slots = tuple(WalSlot(one.name, one.kind == "logical", one.restart) for one in server.slots)
        return _Wal(server.current, server.segment_bytes, 0, replace(member.wal.value, slots=slots))
    if not isinstance(member.files, Known):
        return None
    files = member.files.value
    free = 0 if files.free is None else files.free[1]
    return _Wal(files.position.end, files.control.segment_bytes, free, member.wal.value)


def with_relief(evidence: Evidence, standing: Mapping[str, Standing], assessed: Assessment) -> Assessment:
    """The assessment of a full primary, with the remediation or the reason why there is none."""
    member = evidence.member(assessed.member)
    if (
        member is None
        or Trouble.DISK_FULL not in member.troubles
        or standing.get(member.name) is not Standing.REFERENCE
        or assessed.remediation is not Remediation.NONE
    ):
        return assessed
    found = relief(evidence, standing, member)
    if isinstance(found, str):
        return replace(assessed, reason=found)
    why = f"its volume is full, and its next checkpoint frees {human(found.frees)} of WAL that nobody needs"
    why += f"; {found.held}" if found.held else ""
    return replace(assessed, remediation=Remediation.RELIEF, reason=why)


def blocking_replicas(
    evidence: Evidence, standing: Mapping[str, Standing], member: MemberEvidence
) -> tuple[str, ...]:
    """The fewest replicas, those furthest behind, without which the stopped primary gets free space. Empty if
    it does anyway, or if that does not help. Those that could not be read are always among them, because
    nothing is done beside such a member unless a person says so.
    """
    wal = _wal_of(member)
    if wal is None or isinstance(member.server, Known):
        return ()
    stored = {slot.name: slot.restart for slot in wal.facts.slots}

    def oldest(other: MemberEvidence) -> int:
        known = (_end(other, standing), stored.get(_slot_of(evidence, other.name)))
        unbound = wal.end.position if standing.get(other.name) is Standing.NOTHING else 0
        return max((at.position for at in known if at is not None), default=unbound)

    others = [other for other in sorted(evidence.members, key=oldest) if other is not member]
    unread = [other.name for other in others if failed(other.position) and not other.seeding]
    rest = [other.name for other in others if other.name not in unread]
    tried = ((*unread, *rest[:count]) for count in range(len(rest) + 1))
    return next((some for some in tried if isinstance(relief(evidence, standing, member, some), Relief)), ())


def relief(
    evidence: Evidence,
    standing: Mapping[str, Standing],
    member: MemberEvidence,
    without: Collection[str] = (),
) -> Relief | str:
    """How the primary gets free space, or why it does not. No WAL is kept for the replicas in `without`."""
    cluster, wal = cluster_of(evidence), _wal_of(member)
    enlarge = full_volume(member)
    if cluster is None or wal is None:
        return enlarge
    field_of_wal = "walStorage" if "walStorage" in dict(cluster.sizes) else "storage"
    if field_of_wal not in member.full:
        return enlarge
    running = isinstance(member.server, Known)
    if wal.facts.special and not running:
        return f"{enlarge}; its server would not start normally ({', '.join(wal.facts.special)})"
    retention = needed_by(evidence, standing, member, wal, without)
    if isinstance(retention, str):
        return f"{enlarge}; its WAL is retained, because {retention}"
    if running:  # its slots advance by themselves, and its configuration counts
        kept = (wal.facts.keep or 0) * MIB // wal.segment_bytes
        retention = replace(retention, slots={})
        if kept >= retention.keep:
            retention = replace(retention, keep=kept, keep_for="wal_keep_size")
    found = _least(wal, retention, archives=cluster.archives, running=running)
    return found or f"{enlarge}; {_why_none(wal, retention)}"


def _why_none(wal: _Wal, retention: Retention) -> str:
    """Why a checkpoint frees too little."""
    waiting = wal.facts.unarchived & set(removable(wal, retention, archive=False))
    unarchived = f"{human(len(waiting) * wal.segment_bytes)} of WAL is not archived" if waiting else ""
    size = human(len(wal.facts.segments) * wal.segment_bytes)
    causes = "; ".join(filter(None, (_held(wal, retention), unarchived)))
    return causes or f"a checkpoint frees too little of its {size} of WAL"


def _least(wal: _Wal, retention: Retention, *, archives: bool, running: bool) -> Relief | None:
    """Unarchived segments are removed only if the others are not enough. That leaves a gap in the archive, so
    it needs the position of every replica: an unknown one may be the only reason why they are not enough.
    """
    gap_allowed = not archives or retention.complete
    for archive in (*((True,) if archives else ()), *((False,) if gap_allowed else ())):
        gone = removable(wal, retention, archive=archive)
        frees = wal.segment_bytes * len(gone)
        if frees and wal.free + frees >= _SEGMENTS_FREE * wal.segment_bytes:
            lacking = wal.facts.unarchived & set(gone) if running else wal.facts.unarchived
            saved = tuple(sorted(lacking)) if archives and not archive else ()
            return Relief(frees, retention, archive, saved, running, _held(wal, retention))
    return None


def _slot_of(evidence: Evidence, member: str) -> str:
    cluster = cluster_of(evidence)
    return slot_name(member, SLOT_PREFIX if cluster is None else cluster.slot_prefix)


def _end(replica: MemberEvidence, standing: Mapping[str, Standing]) -> Lsn | None:
    """From where on the replica needs the primary's WAL; None if that is unknown."""
    follows = standing.get(replica.name) in _FOLLOWING
    return replica.position.value.end if follows and isinstance(replica.position, Known) else None


def needed_by(
    evidence: Evidence,
    standing: Mapping[str, Standing],
    member: MemberEvidence,
    wal: _Wal,
    without: Collection[str] = (),
) -> Retention | str:
    """What the other members still need of the member's WAL; the reason if that is unknown."""
    if not isinstance(evidence.inventory, Known):
        return "not all members are known"
    stored = {
        slot.name: slot.restart for slot in wal.facts.slots if not slot.logical and slot.restart is not None
    }
    # the operator drops the slot of a former member, but only on a server that runs
    former = stored.keys() - {_slot_of(evidence, other.name) for other in evidence.members}
    generated = _slot_of(evidence, member.name).rstrip(digits)
    slots = {name: wal.end for name in sorted(former) if name.rstrip(digits) == generated}
    keep, complete = (0, ""), True
    for other in evidence.members:
        if other.name in {member.name, *without} or standing.get(other.name) is Standing.NOTHING:
            continue
        end, slot = _end(other, standing), _slot_of(evidence, other.name)
        complete = complete and end is not None
        if slot in stored:
            if end is not None and end > stored[slot]:
                slots[slot] = min(end, wal.end)
        elif end is None:
            return f"it is unknown what {other.name} needs"
        else:
            # the server may be in the next segment when it removes WAL
            keep = max(keep, (wal.last + 1 - end.position // wal.segment_bytes, other.name))
    return Retention(slots, keep[0], complete, keep[1], tuple(_slot_of(evidence, name) for name in without))


def _restarts(wal: _Wal, retention: Retention) -> list[tuple[Lsn, str]]:
    """From where on each slot retains WAL at the checkpoint."""
    found = ((retention.slots.get(slot.name, slot.restart), slot.name) for slot in wal.facts.slots)
    return [(at, name) for at, name in found if at is not None and name not in retention.dropped]


def removable(wal: _Wal, retention: Retention, *, archive: bool) -> tuple[str, ...]:
    """The segments that the server removes at a checkpoint at the end of its WAL."""
    restarts = (at.position // wal.segment_bytes for at, _ in _restarts(wal, retention))
    oldest = min([wal.last - retention.keep, *restarts])
    return tuple(
        name
        for name in wal.facts.segments
        if segment_number(name, wal.segment_bytes) < oldest and not (archive and name in wal.facts.unarchived)
    )


def _held(wal: _Wal, retention: Retention) -> str:
    """What retains most of the WAL, as text; "" if nothing retains a segment."""
    at, slot = min(_restarts(wal, retention), default=(wal.end, ""))
    numbers = [segment_number(name, wal.segment_bytes) for name in wal.facts.segments]
    kept = wal.segment_bytes * sum(wal.last - retention.keep <= number < wal.last for number in numbers)
    # a replica that connects after its WAL was removed sets its slot back to there
    retained = min(wal.end - at, wal.segment_bytes * len(numbers))
    if kept > max(retained, wal.segment_bytes):
        return f"{human(kept)} of WAL is kept for {retention.keep_for}"
    if retained >= wal.segment_bytes:
        return f"replication slot {slot} retains {human(retained)} of WAL"
    return ""
