"""Find the versions of files that bring a versioned store back to an earlier state."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime


@dataclass(frozen=True, slots=True)
class FileVersion:
    """A version of a file, or a delete marker (`hidden`). `latest` is the current one.

    `digest` differs if the content differs.
    """

    path: str
    id: str
    time: datetime
    latest: bool
    hidden: bool = False
    size: int = 0
    digest: str = ""


def versions_to_restore(versions: Iterable[FileVersion], when: datetime) -> list[FileVersion]:
    """Return the versions that were current at `when` and are deleted or overwritten now."""
    lost = []
    for history in _histories(versions):
        earlier = _version_at(history, when)
        if earlier and not same_content(earlier, history[0]):
            lost.append(earlier)
    return lost


def added_since(versions: Iterable[FileVersion], when: datetime) -> list[tuple[FileVersion, FileVersion]]:
    """Return the first and the current version of each file that was created after `when`.

    Restic never changes a file, so only the first version can have been written by restic.
    """
    added = []
    for history in _histories(versions):
        written = [version for version in history if version.time > when and not version.hidden]
        if written and _version_at(history, when) is None:
            added.append((written[-1], history[0]))
    return added


def time_before_loss(versions: Iterable[FileVersion], config: str) -> datetime | None:
    """Return the time to recover to if the repository's file `config` was deleted or replaced, else None.

    This is the time of the last write before the damage began: before `config` was lost, and before any
    file was overwritten, which only an accident or an attack does.
    """
    histories = {history[0].path: history for history in _histories(versions)}
    configs = histories.get(config, [])
    lost_configs = [
        version for version in configs if not version.hidden and not same_content(version, configs[0])
    ]
    if not lost_configs:
        return None
    # Histories are newest first: take the last lost version, and the version that has replaced it.
    lost = lost_configs[0]
    successor = configs[configs.index(lost) - 1]
    write_times: list[datetime] = []
    overwrite_times: list[datetime] = []
    for history in histories.values():
        write_times += [version.time for version in history if not version.hidden]
        overwrite_times += _overwrite_times(history)
    later_overwrites = [time for time in overwrite_times if time > lost.time]
    damage_time = min([successor.time, *later_overwrites])
    # A write in the same second as a mere deletion counts as earlier than the deletion.
    is_deletion = successor.hidden and damage_time not in overwrite_times
    safe_times = [time for time in write_times if time < damage_time or (is_deletion and time == damage_time)]
    return max(safe_times, default=lost.time)


def _overwrite_times(history: Sequence[FileVersion]) -> list[datetime]:
    """Return the times at which a file was overwritten with other content. `history` is newest first."""
    return [
        newer.time
        for newer, older in itertools.pairwise(history)
        if not (newer.hidden or older.hidden or same_content(newer, older))
    ]


def same_content(first: FileVersion, second: FileVersion) -> bool:
    """Return whether two versions have the same content. A delete marker is equal to nothing."""
    return not (first.hidden or second.hidden) and (first.size, first.digest) == (second.size, second.digest)


def _histories(versions: Iterable[FileVersion]) -> Iterator[list[FileVersion]]:
    """Group the versions by file, each group newest first."""
    ordered = sorted(
        versions,
        key=lambda version: (version.path, not version.latest, -version.time.timestamp(), version.hidden),
    )
    return (list(group) for _, group in itertools.groupby(ordered, key=lambda version: version.path))


def _version_at(history: Sequence[FileVersion], when: datetime) -> FileVersion | None:
    """Return the version that was current at `when`, or None if the file did not exist then.

    `history` is newest first. Stores report times to the second, so a deletion at `when` counts as later.
    """
    for version in history:
        if version.time < when or (version.time == when and not version.hidden):
            return None if version.hidden else version
    return None
