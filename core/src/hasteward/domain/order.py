"""The order in which backups were made, also if a clock was wrong.

A date alone cannot tell whether the clock was ahead then, or is behind now. But a backup sees those that
exist already, and its manifest names the ones with a later date in the tag `follows`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Sequence
from datetime import UTC, datetime, timedelta

from hasteward.domain.tags import Snapshot, SnapshotTags

#: the tag of a backup that has looked, and found no later date
IN_ORDER = "none"
#: the clocks of two machines may differ by this much
SKEW = timedelta(minutes=10)
#: the tag has to fit into one argument of restic
_NAMED = 5000
_LAST = datetime.max.replace(tzinfo=UTC)

Times = tuple[datetime, ...]


def position(snapshot: Snapshot, followers: Times = ()) -> Times:
    """A sort key: the snapshot's time, or right before the backup that has followed it."""
    return (*followers, snapshot.time, _LAST)


def follows_tag(listed: Iterable[Snapshot], tags: SnapshotTags, path: str, time: datetime) -> str:
    """The tag of a new backup; "" if the later ones are too many to be named."""
    later = {
        snapshot.tags.run
        for snapshot in listed
        if (snapshot.tags.engine, snapshot.path) == (tags.engine, path) and snapshot.time > time
    } - {"", tags.run}
    return "" if len(later) > _NAMED else "&".join(sorted(later)) or IN_ORDER


def followers(backups: Iterable[tuple[Snapshot, str]], now: datetime | None) -> dict[str, Times]:
    """By id, what `position` needs. Each backup comes with its tag `follows`."""
    clusters: dict[Hashable, list[tuple[Snapshot, str]]] = defaultdict(list)
    for snapshot, follows in sorted(backups, key=lambda backup: backup[0].time):
        clusters[snapshot.tags.engine, snapshot.path].append((snapshot, follows))
    return {id_: times for own in clusters.values() for id_, times in _followers(own, now).items()}


def _followers(backups: Sequence[tuple[Snapshot, str]], now: datetime | None) -> dict[str, Times]:
    found: dict[str, Times] = {}
    named: dict[str, Times] = {}
    # if the last credible backup has not looked, `now` is all that speaks against a later date
    unaware: Times = ()
    for snapshot, follows in backups:
        future = now is not None and snapshot.time > now + SKEW
        found[snapshot.id] = named.get(snapshot.tags.run, unaware if future else ())[:-1]
        own = position(snapshot, found[snapshot.id])
        if not future:
            unaware = () if follows else own
        for run in follows.split("&"):
            named[run] = min(own, named.get(run, own))
    return found
