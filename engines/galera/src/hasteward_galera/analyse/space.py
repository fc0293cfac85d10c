"""Judges the space on the volumes of members. Pure."""

from __future__ import annotations

from hasteward import Known
from hasteward_galera.analyse.components import cannot_accept_writes, server_of
from hasteward_galera.evidence import Evidence, MemberEvidence, Volume

#: a volume with a smaller share of free space is almost full
_LEAST_FREE = 0.1
#: writes fail before the last block is used: InnoDB extends the file of a table by 4 MiB and more
_FULL_SHARE, _FULL_BYTES = 0.05, 8 * 1024 * 1024
#: no write of the server needs more at once, so with this much free its error is one of the past
_ENOUGH_BYTES = 1024 * 1024 * 1024
#: a volume needs this much more than the donor's data: the transfer writes its log beside them
_SPARE_SHARE, _SPARE_BYTES = 1.1, 64 * 1024 * 1024


def is_almost_full(volume: Volume) -> bool:
    """Whether it is time to enlarge it."""
    return volume.free < volume.size * _LEAST_FREE


def is_exhausted(volume: Volume) -> bool:
    """Whether writes fail for lack of space."""
    return volume.no_inodes or volume.free < min(volume.size * _FULL_SHARE, _FULL_BYTES)


def is_full(member: MemberEvidence | None) -> bool:
    """Whether its server cannot write. An error in its log does not count once there is space again."""
    if member is None:
        return False
    if not isinstance(member.volume, Known):
        return member.disk_full
    volume = member.volume.value
    failed = member.disk_full and is_almost_full(volume) and volume.free < _ENOUGH_BYTES
    return is_exhausted(volume) or failed or member.too_small or volume.free < member.refused_bytes


def is_short(member: MemberEvidence) -> bool:
    """Whether its volume is full, or almost."""
    return is_full(member) or (isinstance(member.volume, Known) and is_almost_full(member.volume.value))


def hangs(member: MemberEvidence) -> bool:
    """Whether its server waits for space before it accepts connections. No state transfer fits there."""
    return member.alive and cannot_accept_writes(member) and is_full(member)


def would_fit(member: MemberEvidence, donor: MemberEvidence | None) -> bool:
    """Whether the data of `donor` is known to fit on the member's volume, once that is emptied."""
    volume = member.volume
    space = volume.value.used + volume.value.free if isinstance(volume, Known) else 0
    return fits(donor, space - member.refused_bytes)


def is_too_small(member: MemberEvidence, evidence: Evidence) -> bool:
    """Whether it is down for lack of space, and a transfer would run out of it again. A failed one may have
    left much of the volume free.
    """
    if not member.disk_full or server_of(member) is not None or not isinstance(member.volume, Known):
        return False
    donors = [one for one in evidence.members if server_of(one) and isinstance(one.volume, Known)]
    return bool(donors) and not any(would_fit(member, one) for one in donors)


def fits(donor: MemberEvidence | None, space: int) -> bool:
    """Whether a state transfer from `donor` is known to fit into `space` bytes."""
    if donor is None or not isinstance(donor.volume, Known):
        return False
    return space > donor.volume.value.used * _SPARE_SHARE + _SPARE_BYTES
