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


def to_bring_back(versions: Iterable[FileVersion], when: datetime) -> list[FileVersion]:
    """The versions that were current at `when` and are deleted or overwritten now."""
    return [
        then
        for history in _histories(versions)
        if (then := _at(history, when)) and not same_content(then, history[0])
    ]


def added_since(versions: Iterable[FileVersion], when: datetime) -> list[tuple[FileVersion, FileVersion]]:
    """For each file that was not there at `when` and was written later: its first and its current version.

    Restic never changes a file, so only the first one can be its own.
    """
    found = []
    for history in _histories(versions):
        written = [one for one in history if one.time > when and not one.hidden]
        if written and _at(history, when) is None:
            found.append((written[-1], history[0]))
    return found


def before_loss(versions: Iterable[FileVersion], config: str) -> datetime | None:
    """The time of the last write to a repository whose file `config` was deleted or replaced; else None.

    It is before the first file was overwritten, because only an accident or an attack does that.
    """
    histories = list(_histories(versions))
    own = next((one for one in histories if one[0].path == config), [])
    lost = next((one for one in own if not one.hidden and not same_content(one, own[0])), None)
    if lost is None:
        return None
    end = own[own.index(lost) - 1].time
    harmful = {
        newer
        for history in histories
        for newer, older in itertools.pairwise(history)
        if not (newer.hidden or older.hidden or same_content(newer, older))
    }
    end = min([end, *(one.time for one in harmful if one.time > lost.time)])
    written = (one.time for history in histories for one in history if not one.hidden)
    hidden = own[own.index(lost) - 1].hidden and all(one.time != end for one in harmful)
    return max((time for time in written if time < end or (hidden and time == end)), default=lost.time)


def same_content(one: FileVersion, other: FileVersion) -> bool:
    """Whether both are files with the same content."""
    return not (one.hidden or other.hidden) and (one.size, one.digest) == (other.size, other.digest)


def _histories(versions: Iterable[FileVersion]) -> Iterator[list[FileVersion]]:
    """The versions of each file, newest first."""
    ordered = sorted(versions, key=lambda one: (one.path, not one.latest, -one.time.timestamp(), one.hidden))
    return (list(group) for _, group in itertools.groupby(ordered, key=lambda one: one.path))


def _at(history: Sequence[FileVersion], when: datetime) -> FileVersion | None:
    """The version of that time. Stores tell times to the second, so a deletion at `when` counts as later."""
    then = next((one for one in history if one.time < when or (one.time == when and not one.hidden)), None)
    return None if then is None or then.hidden else then
