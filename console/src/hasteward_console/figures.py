"""What the drawings show: the histories of the members, and the sizes of backups. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import hasteward as hw
from hasteward_console.overview import Backup

#: the most points of the chart; a phone has no more pixels
_POINTS = 120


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
    """One lane for each branch that triage has found. Members share a lane only if the engine says so.

    Engines may give two details of a member: `follows` names the member that has all its commits, and
    `fork` the position at which its branch begins.
    """
    members = triage["members"]
    heads = [one for one in members if one["branch"]]
    rest = [one for one in members if not one["branch"]]
    found = []
    for head in heads:
        behind = [one for one in rest if one["details"].get("follows") == head["member"]]
        rest = [one for one in rest if one not in behind]
        branch, fork = head["branch"], head["details"].get("fork") or ""
        found.append(Lane("branch", (head, *behind), branch["text"], branch["commits"], fork))
    # without a verdict, a member that has no branch may just not have been read
    proven = triage["authority"] == "provable"
    shared = [
        one for one in rest if proven or one["details"].get("follows") or one["member"] in triage["newest"]
    ]
    if shared:
        found.insert(0, Lane("shared", tuple(sorted(shared, key=lambda one: one["role"] != "primary"))))
    return found + [Lane("unknown", (one,)) for one in rest if one not in shared]


@dataclass(frozen=True, slots=True)
class Chart:
    """Backups, oldest first, each with its place in a square of 100 by 100. `top` is the size at its top."""

    points: tuple[tuple[float, float, Backup], ...]
    top: int


def chart(backups: Sequence[Backup]) -> Chart | None:
    """The sizes of ordinary backups, which are given newest first; None if there are fewer than two."""
    shown = comparable(backups)[:_POINTS][::-1]
    if not shown or not (span := shown[-1].time - shown[0].time):
        return None
    top = max(one.size or 0 for one in shown) or 1
    points = (
        (
            round(100 * ((one.time - shown[0].time) / span), 2),
            round(100 - 100 * (one.size or 0) / top, 2),
            one,
        )
        for one in shown
    )
    return Chart(tuple(points), top)


def comparable(backups: Sequence[Backup]) -> list[Backup]:
    """Those that are like the newest one that is proven: in the same repository, with the same selection."""
    backups = [backup for backup in backups if not backup.expires]
    good = [one for one in backups if one.size is not None and one.state in {"proven", "verified"}]
    whole = [one for one in good if not one.note] or good
    return [one for one in whole if (one.repository, one.note) == (whole[0].repository, whole[0].note)]
