"""What the drawings show: the histories of the members, and the sizes of backups. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

import hasteward as hw
from hasteward_console.model.losses import Loss
from hasteward_console.model.overview import Backup

#: the most points of the chart; a phone has no more pixels
_MAX_POINTS = 120
_MAX_CHANGES = 8


@dataclass(frozen=True, slots=True)
class Lane:
    """Members that are on one history.

    `kind` is branch if it has data that another lacks, shared if it has none, and unknown if triage could not
    compare it. `commits` is None if they were not counted, and `fork` is "" if the engine does not name it.
    """

    kind: str
    members: tuple[hw.Json, ...]
    text: str = ""
    commits: int | None = None
    fork: str = ""


def lanes(triage: hw.Json) -> list[Lane]:
    """Group the members of a triage report into lanes: the shared history, each branch, unknown members.

    Members share a lane only if the engine says so. Engines may give two details of a member: `follows`
    names the member that has all its commits, and `fork` the position at which its branch begins.
    """
    heads = [member for member in triage["members"] if member["branch"]]
    remaining = [member for member in triage["members"] if not member["branch"]]
    result = []
    for head in heads:
        followers = [member for member in remaining if member["details"].get("follows") == head["member"]]
        remaining = [member for member in remaining if member not in followers]
        branch = head["branch"]
        fork = head["details"].get("fork") or ""
        result.append(Lane("branch", (head, *followers), branch["text"], branch["commits"], fork))
    shared = [member for member in remaining if _is_on_shared_history(member, triage)]
    if shared:
        primary_first = sorted(shared, key=lambda member: member["role"] != "primary")
        result.insert(0, Lane("shared", tuple(primary_first)))
    return result + [Lane("unknown", (member,)) for member in remaining if member not in shared]


def _is_on_shared_history(member: hw.Json, triage: hw.Json) -> bool:
    """Whether triage has shown that this member, for which it reports no branch, has not diverged.

    Having no branch is not enough: a member that could not be read has none either.
    """
    if triage["authority"] == "provable" or member["details"].get("follows"):
        return True
    return member["member"] in triage["newest"]


class ChartPoint(NamedTuple):
    """A backup and its position in the chart. As in SVG, `y` grows downwards."""

    x: float
    y: float
    backup: Backup


@dataclass(frozen=True, slots=True)
class Chart:
    """Backups, oldest first, each with its place in a square of 100 by 100. `top` is the size at its top."""

    points: tuple[ChartPoint, ...]
    top: int


def chart(backups: Sequence[Backup]) -> Chart | None:
    """Return the chart of size over time, or None with fewer than two comparable backups.

    `backups` are given newest first.
    """
    shown = comparable_backups(backups)[:_MAX_POINTS]
    if not shown:
        return None
    oldest_time = shown[-1].time
    span = shown[0].time - oldest_time
    if not span:
        return None
    top = max(backup.size or 0 for backup in shown) or 1
    points = []
    for backup in reversed(shown):
        x = 100 * ((backup.time - oldest_time) / span)
        y = 100 - 100 * (backup.size or 0) / top
        points.append(ChartPoint(round(x, 2), round(y, 2), backup))
    return Chart(tuple(points), top)


class SizeChange(NamedTuple):
    """By how many `bytes` the table, database or file at `place` has grown."""

    place: tuple[str, ...]
    bytes: int
    is_loss: bool = False


def size_changes(diff: hw.Json, losses: Sequence[Loss]) -> list[SizeChange]:
    """Return the `losses` that alerts name, and then the largest other changes in an answer of ``diff``.

    All are sizes in the backups, because on disk, a table whose rows were deleted may grow.
    """
    changes = [SizeChange(loss.place, (loss.size or 0) - loss.entry["size"], is_loss=True) for loss in losses]
    for row in diff["saved"]:
        is_path = row["name"].startswith(f"{row['database']}/")
        place = (row["name"],) if is_path else tuple(filter(None, (row["database"], row["name"])))
        if not any(place[: len(loss.place)] == loss.place for loss in losses):
            changes.append(SizeChange(place, (row["after"] or 0) - (row["before"] or 0)))
    return changes[:_MAX_CHANGES]


def comparable_backups(backups: Sequence[Backup]) -> list[Backup]:
    """Return the proven backups whose sizes can be compared: same repository and selection as the newest.

    Whole backups, which have no note, are preferred. Recovered and imported snapshots are left out.
    """
    sized = [backup for backup in backups if not backup.is_derived and backup.size is not None]
    proven = [backup for backup in sized if backup.state in {"proven", "verified", "suspect"}]
    candidates = [backup for backup in proven if not backup.note] or proven
    if not candidates:
        return []
    newest = candidates[0]
    return [
        backup
        for backup in candidates
        if (backup.repository, backup.note) == (newest.repository, newest.note)
    ]
