"""The order in which backups were really made, even if a clock was wrong.

A date alone cannot tell whether the clock was ahead then, or is behind now. But a new backup lists the
existing backups, and its manifest names those with a later date in the tag `follows`. The new backup is
called their follower: it is newer than they are, although its date is earlier.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Sequence
from datetime import UTC, datetime, timedelta

from hasteward.domain.snapshots.tags import Snapshot, SnapshotTags

#: the `follows` tag of a backup that listed the existing backups and found none with a later date
IN_ORDER = "none"
#: the clocks of two machines may differ by this much
MAX_CLOCK_SKEW = timedelta(minutes=10)
#: the tag has to fit into one argument of restic
_MAX_RUNS_IN_TAG = 5000
_END_OF_TIME = datetime.max.replace(tzinfo=UTC)

Times = tuple[datetime, ...]


def position(snapshot: Snapshot, followers: Times = ()) -> Times:
    """Return the key that sorts backups in the order in which they were really made, oldest first.

    Normally the snapshot's time decides. For a snapshot dated by a clock that was ahead, `followers` holds
    the times of the backups known to be newer. The end marker makes it sort right before them: ``(follower,
    own time, END)`` is less than the follower's ``(follower, END)``.
    """
    return (*followers, snapshot.time, _END_OF_TIME)


def follows_tag(listed: Iterable[Snapshot], tags: SnapshotTags, path: str, time: datetime) -> str:
    """Return the `follows` tag of a new backup: the runs of existing backups that are dated after it.

    The tag records the true order if a clock was wrong. It is "" if there are too many runs to name.
    """
    later_runs = {
        snapshot.tags.run
        for snapshot in listed
        if snapshot.tags.engine == tags.engine and snapshot.path == path and snapshot.time > time
    }
    later_runs -= {"", tags.run}
    if len(later_runs) > _MAX_RUNS_IN_TAG:
        return ""
    return "&".join(sorted(later_runs)) or IN_ORDER


def followers(backups: Iterable[tuple[Snapshot, str]], now: datetime | None) -> dict[str, Times]:
    """Map each snapshot id to the times of backups that were made after it, but have an earlier date.

    `position` needs these times to sort backups whose clock was wrong; normally there are none. `backups` are
    pairs of a snapshot and its `follows` tag. Each cluster is ordered separately. With `now`, dates in the
    future are corrected too.
    """
    clusters: dict[Hashable, list[tuple[Snapshot, str]]] = defaultdict(list)
    for snapshot, follows in sorted(backups, key=lambda backup: backup[0].time):
        clusters[snapshot.tags.engine, snapshot.path].append((snapshot, follows))
    by_id: dict[str, Times] = {}
    for cluster_backups in clusters.values():
        by_id.update(_followers_in_cluster(cluster_backups, now))
    return by_id


def _followers_in_cluster(backups: Sequence[tuple[Snapshot, str]], now: datetime | None) -> dict[str, Times]:
    """Return, by snapshot id, the prefix for `position` that corrects a date which is too late; else ().

    `backups` are one cluster's snapshots, sorted by date. Each has a `follows` tag, which names the runs that
    existed already but had a later date. A named backup is moved right before the first backup that names it,
    its follower.

    A backup without that tag names nothing. If the last backup up to `now` is such a backup, it is taken as
    the follower of the unnamed backups that are dated in the future.
    """
    by_id: dict[str, Times] = {}
    follower_positions: dict[str, Times] = {}
    untagged_position: Times = ()
    for snapshot, follows in backups:
        is_in_future = now is not None and snapshot.time > now + MAX_CLOCK_SKEW
        fallback = untagged_position if is_in_future else ()
        follower_position = follower_positions.get(snapshot.tags.run, fallback)
        by_id[snapshot.id] = follower_position[:-1]  # without the end marker that `position` appends
        own_position = position(snapshot, by_id[snapshot.id])
        if not is_in_future:
            untagged_position = () if follows else own_position
        for run in follows.split("&"):
            follower_positions[run] = min(own_position, follower_positions.get(run, own_position))
    return by_id
