"""Find the snapshot that ``latest`` means, if several clusters have the same name."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from hasteward.domain.identity import Identity, IdentityMatch, kinship
from hasteward.domain.reading import Unread
from hasteward.domain.snapshot import SnapshotEntry, SnapshotFilter, newest_proven


@dataclass(frozen=True, slots=True)
class Latest:
    """`entry` is the snapshot that ``latest`` means, None if none of them may be used; `kin` is how it
    relates to the cluster.

    `newest` is the newest snapshot under the cluster's name, of any cluster. `unsure` means that the
    cluster's state could not be read, so it is not known whether `entry` may be used.
    """

    entry: SnapshotEntry | None
    kin: IdentityMatch
    newest: SnapshotEntry
    unsure: bool = False


def latest(
    found: Sequence[SnapshotEntry],
    wanted: Sequence[SnapshotFilter],
    cluster: Identity,
    *,
    force: bool,
    origin: Mapping[str, str] | None = None,
) -> Latest | None:
    """The newest proven snapshot of this cluster.

    If it has none, that of the cluster which its data came from (`origin`). Failing that, a server without
    user data gets the newest snapshot under its name; `force` does the same for any server. Otherwise only a
    snapshot counts whose identifiers are missing or cannot be compared.
    """
    newest = newest_proven(found, *wanted)
    if newest is None:
        return None
    # a restored cluster uses the snapshots of its origin until it has one of its own
    for who, other in ((cluster, False), (Identity(origin or {}), True)):
        for kin in (IdentityMatch.SAME, IdentityMatch.CHANGED):
            if own := _newest(found, wanted, who, kin):
                return Latest(own, IdentityMatch.OTHER if other else kin, newest)
    whose = kinship(cluster.identifiers, newest.snapshot.identifiers)
    if cluster.empty or force:
        return Latest(newest, whose, newest)
    silent = newest_proven([one for one in found if not one.snapshot.identifiers], *wanted)
    if silent:
        return Latest(silent, IdentityMatch.UNKNOWN, newest)
    if isinstance(cluster.data, Unread):
        return Latest(newest, whose, newest, unsure=True)
    nameless = _newest(found, wanted, cluster, IdentityMatch.UNKNOWN)
    return Latest(nameless, IdentityMatch.UNKNOWN if nameless else whose, newest)


def _newest(
    found: Sequence[SnapshotEntry], wanted: Sequence[SnapshotFilter], cluster: Identity, kin: IdentityMatch
) -> SnapshotEntry | None:
    mine = [one for one in found if kinship(cluster.identifiers, one.snapshot.identifiers) is kin]
    return newest_proven(mine, *wanted)
