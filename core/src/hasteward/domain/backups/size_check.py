"""Detect a dump that is suspiciously small. It may be complete, but of a database that somebody emptied."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from statistics import median_low

from hasteward.domain.hosts.machine import differ_in_domain
from hasteward.domain.snapshots.identity import IdentityMatch, match_identity
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter
from hasteward.domain.snapshots.series import SHRINK_RATIO

#: how many earlier backups are compared
COMPARED_BACKUPS = 5
#: a change of up to this many bytes is normal: a few rows or a state file vary that much from day to day
NOISE_BYTES = 4096


def usual_size(
    found: Sequence[SnapshotEntry],
    wanted: SnapshotFilter,
    but: str,
    identity: Mapping[str, str] | None = None,
) -> int | None:
    """Return the median size of the newest proven snapshots that match `wanted`, or None if none has a size.

    `but` is the id of the new snapshot, which is left out. Snapshots of the same cluster (`identity`) are
    preferred, because another cluster with the same name may be far larger.
    """
    earlier = [
        entry.snapshot
        for entry in found
        if entry.proven and wanted.matches(entry.snapshot) and entry.snapshot.id != but
        if not differ_in_domain(identity or {}, entry.snapshot.identifiers)
    ]
    same_cluster = {IdentityMatch.SAME, IdentityMatch.CHANGED}
    own = [
        snapshot
        for snapshot in earlier
        if match_identity(identity or {}, snapshot.identifiers) in same_cluster
    ]
    sizes = [snapshot.size for snapshot in own or earlier if snapshot.size is not None]
    return median_low(sizes[:COMPARED_BACKUPS]) if sizes else None


def has_shrunk(size: int, usual: int | None) -> bool:
    """Return whether `size` is less than half the usual size."""
    return usual is not None and size < usual * SHRINK_RATIO


def has_collapsed(size: int, usual: int | None) -> bool:
    """Return whether `size` is less than half the usual size, and the drop is not just a small fluctuation.

    A drop of at most `NOISE_BYTES` bytes counts only if less than a tenth is left.
    """
    if usual is None or not has_shrunk(size, usual):
        return False
    return usual - size > NOISE_BYTES or size * 10 < usual
