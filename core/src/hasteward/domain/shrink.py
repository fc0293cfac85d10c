"""Detect a dump that is suspiciously small. It may be complete, but of a database that somebody emptied."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from statistics import median_low

from hasteward.domain.identity import IdentityMatch, kinship
from hasteward.domain.series import SMALL
from hasteward.domain.snapshot import SnapshotEntry, SnapshotFilter

#: how many earlier backups are compared
COMPARED = 5
#: bytes that a few rows or a state file gain and lose from day to day
NOISE = 4096


def usual_size(
    found: Sequence[SnapshotEntry],
    wanted: SnapshotFilter,
    but: str,
    identity: Mapping[str, str] | None = None,
) -> int | None:
    """The median size of the newest proven snapshots that match `wanted`, without the new one (`but`).

    Snapshots of the same cluster (`identity`) are preferred, because another one with its name may be far
    larger.
    """
    earlier = [
        entry.snapshot
        for entry in found
        if entry.proven and wanted.matches(entry.snapshot) and entry.snapshot.id != but
    ]
    kin = {IdentityMatch.SAME, IdentityMatch.CHANGED}
    own = [one for one in earlier if kinship(identity or {}, one.identifiers) in kin]
    sizes = [one.size for one in own or earlier if one.size is not None]
    return median_low(sizes[:COMPARED]) if sizes else None


def has_shrunk(size: int, usual: int | None) -> bool:
    """Whether `size` is less than half the usual size."""
    return usual is not None and size < usual * SMALL


def has_collapsed(size: int, usual: int | None) -> bool:
    """Whether it has shrunk by more than noise, or to less than a tenth."""
    return usual is not None and has_shrunk(size, usual) and (usual - size > NOISE or size * 10 < usual)
