"""The first rule for ``latest``: whose snapshots a cluster may take, if several have the same name."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from hasteward.domain.hosts.machine import is_of_machine
from hasteward.domain.reading import Unread
from hasteward.domain.snapshots.identity import Identity, IdentityMatch, match_identity
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter, newest_proven


@dataclass(frozen=True, slots=True)
class Latest:
    """The result of resolving ``latest`` for a cluster.

    `entry` is the chosen snapshot, or None if no snapshot may be used; `kin` says how its identifiers match
    the cluster's. `newest` is the newest snapshot under the cluster's name, whichever cluster made it.
    `unsure` means that the cluster's state could not be read, so it is not known whether `entry` may be used.
    """

    entry: SnapshotEntry | None
    kin: IdentityMatch
    newest: SnapshotEntry
    unsure: bool = False


def latest(
    entries: Sequence[SnapshotEntry],
    wanted: Sequence[SnapshotFilter],
    cluster: Identity,
    *,
    force: bool,
    origins: Sequence[Mapping[str, str]] = (),
) -> Latest | None:
    """Choose the snapshot that ``latest`` means, without mistaking another cluster of the same name.

    The choice is the newest proven snapshot of the first group that has one:

    1. the cluster's own snapshots;
    2. those of the servers that its data has come from (the identifiers in `origins`);
    3. all snapshots under the name, if the server has no user data or with `force`;
    4. snapshots whose identifiers are missing or cannot be compared, unless their host has since turned out
       to be another machine.

    Returns None if no proven snapshot matches `wanted`.
    """
    newest = newest_proven(entries, *wanted)
    if newest is None:
        return None
    for match in (IdentityMatch.SAME, IdentityMatch.CHANGED):
        if own := _newest_matching(entries, wanted, cluster, match):
            return Latest(own, match, newest)
    for match in (IdentityMatch.SAME, IdentityMatch.CHANGED):
        of_origins = (
            _newest_matching(entries, wanted, Identity(origin), match) for origin in origins if origin
        )
        if inherited := max(filter(None, of_origins), key=lambda entry: entry.position, default=None):
            return Latest(inherited, IdentityMatch.OTHER, newest)
    newest_match = match_identity(cluster.identifiers, newest.snapshot.identifiers)
    if cluster.empty or force:
        return Latest(newest, newest_match, newest)
    if newest_match is IdentityMatch.OTHER and is_of_machine(newest.snapshot.identifiers):
        entries = [entry for entry in entries if entry.snapshot.tags.host != newest.snapshot.tags.host]
    unidentified = newest_proven([entry for entry in entries if not entry.snapshot.identifiers], *wanted)
    if unidentified:
        return Latest(unidentified, IdentityMatch.UNKNOWN, newest)
    if isinstance(cluster.data, Unread):
        return Latest(newest, newest_match, newest, unsure=True)
    incomparable = _newest_matching(entries, wanted, cluster, IdentityMatch.UNKNOWN)
    return Latest(incomparable, IdentityMatch.UNKNOWN if incomparable else newest_match, newest)


def _newest_matching(
    entries: Sequence[SnapshotEntry],
    wanted: Sequence[SnapshotFilter],
    cluster: Identity,
    match: IdentityMatch,
) -> SnapshotEntry | None:
    """Return the newest proven snapshot whose identifiers compare to the cluster's as `match`."""
    matching = [
        entry for entry in entries if match_identity(cluster.identifiers, entry.snapshot.identifiers) is match
    ]
    return newest_proven(matching, *wanted)
