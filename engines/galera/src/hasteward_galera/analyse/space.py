"""Judges the space on the volumes of members. Pure."""

from __future__ import annotations

from hasteward import Known
from hasteward_galera.analyse.components import cannot_accept_writes, server_of
from hasteward_galera.evidence import Evidence, MemberEvidence, Volume

#: a volume with a smaller share of free space is almost full
_LEAST_FREE = 0.1
#: writes fail before the last block is used: InnoDB extends the file of a table by 4 MiB and more
_FULL_SHARE = 0.05
_FULL_BYTES = 8 * 1024 * 1024
#: no write of the server needs more at once, so with this much free a logged error is outdated
_ENOUGH_BYTES = 1024 * 1024 * 1024
#: a volume needs this much more than the donor's data: the transfer writes its log beside them
_SPARE_SHARE = 1.1
_SPARE_BYTES = 64 * 1024 * 1024


def is_almost_full(volume: Volume) -> bool:
    """Tell whether the volume has so little free space that it should be enlarged."""
    return volume.free < volume.size * _LEAST_FREE


def is_exhausted(volume: Volume) -> bool:
    """Tell whether writes fail for lack of space."""
    return volume.no_inodes or volume.free < min(volume.size * _FULL_SHARE, _FULL_BYTES)


def is_full(member: MemberEvidence | None) -> bool:
    """Tell whether the member's server cannot write for lack of space.

    That is so if the volume is exhausted, too small for the cluster's data, or has less free space than a
    file that the server failed to create (`refused_bytes`). A disk-full error in the log counts if the volume
    was not measured, or is still almost full.
    """
    if member is None:
        return False
    if not isinstance(member.volume, Known):
        return member.disk_full
    volume = member.volume.value
    logged_error_applies = member.disk_full and is_almost_full(volume) and volume.free < _ENOUGH_BYTES
    return (
        is_exhausted(volume) or logged_error_applies or member.too_small or volume.free < member.refused_bytes
    )


def is_low_on_space(member: MemberEvidence) -> bool:
    """Tell whether the member's volume is full or almost full."""
    return is_full(member) or (isinstance(member.volume, Known) and is_almost_full(member.volume.value))


def waits_for_space(member: MemberEvidence) -> bool:
    """Tell whether the member's server hangs at its start, waiting for free space.

    It cannot be receiving a state transfer instead, because none fits on a full volume.
    """
    return member.alive and cannot_accept_writes(member) and is_full(member)


def would_fit(member: MemberEvidence, donor: MemberEvidence | None) -> bool:
    """Tell whether the data of `donor` is known to fit on the member's volume, once that is emptied.

    There must also be space for any cache file that the server has failed to create (`refused_bytes`).
    """
    volume = member.volume
    space = volume.value.used + volume.value.free if isinstance(volume, Known) else 0
    return fits(donor, space - member.refused_bytes)


def is_too_small(member: MemberEvidence, evidence: Evidence) -> bool:
    """Tell whether the member is down for lack of space, and a new state transfer would not fit either.

    The free space alone does not show this: a failed transfer may have left much of the volume empty.
    """
    if not member.disk_full or server_of(member) is not None or not isinstance(member.volume, Known):
        return False
    donors = [other for other in evidence.members if server_of(other) and isinstance(other.volume, Known)]
    return bool(donors) and not any(would_fit(member, other) for other in donors)


def fits(donor: MemberEvidence | None, space: int) -> bool:
    """Tell whether a state transfer from `donor` is known to fit into `space` bytes."""
    if donor is None or not isinstance(donor.volume, Known):
        return False
    return space > donor.volume.value.used * _SPARE_SHARE + _SPARE_BYTES
