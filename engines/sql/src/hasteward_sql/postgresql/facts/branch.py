"""The branch of a PostgreSQL server, from its timeline and the timeline's history file."""

from __future__ import annotations

import re

from hasteward import BranchPosition

#: how many earlier timelines are recorded; the branch is a tag of every backup
_MAX_PAST = 20
#: "1\t0/3000148\tno recovery target specified": timeline 1 was left at 0/3000148
_HISTORY_LINE = re.compile(r"^(\d+)\s+([0-9A-F]+)/([0-9A-F]+)", re.MULTILINE)


def branch_of(
    system_id: str,
    *,
    timeline: int,
    lsn: int,
    history_file: str | None,
    is_primary: bool = False,
    history_written: str = "",
) -> BranchPosition:
    """Return the branch of a server that has reached `lsn` on `timeline`.

    `history_file` is None if it cannot be read, which needs a superuser. Every lower timeline may then be an
    ancestor, up to `lsn`, and nothing tells two timelines with one number apart. `history_written` is the
    time of that file: a primary has written it at its promotion, but a standby has fetched it at any time.
    """
    if history_file is None:
        ends = dict.fromkeys(range(1, timeline), lsn)
    else:
        ends = {
            int(number): int(high, 16) << 32 | int(low, 16)
            for number, high, low in _HISTORY_LINE.findall(history_file)
        }
    past = {f"timeline {number}": ends[number] for number in sorted(ends)[-_MAX_PAST:]}
    line = f"timeline {timeline}"
    # A timeline begins where the one before it was left.
    successors = zip([*past, line][1:], past.values(), strict=True)
    starts = {successor: f"{end >> 32:X}/{end & 0xFFFFFFFF:X}" for successor, end in successors}
    return BranchPosition(
        system_id,
        {line: lsn},
        past,
        writes=(line,) if is_primary else None,
        starts={} if history_file is None else starts,
        promoted=history_written if is_primary else "",
    )


def timeline_of(branch: BranchPosition) -> int:
    """Return the timeline of a branch that `branch_of` has made."""
    (line,) = branch.position
    return int(line.removeprefix("timeline "))
