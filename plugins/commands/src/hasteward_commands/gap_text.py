"""Format the advice on how to close or accept a gap in a backup."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.units import moment
from hasteward.domain.snapshots.gaps import FORKED, REJECTED, BackupGap
from hasteward.domain.snapshots.lost_data import restore_command
from hasteward.domain.suggestion import Hint, Suggestion


def gap_advice(gap: BackupGap, flags: str) -> Iterator[str]:
    """Yield the lines that say what to do about data that a backup lacks: restore, back up again or accept.

    `flags` name the cluster in the suggested commands.
    """
    yield from indented_hint(gap.hint)
    if gap.code == FORKED:
        return  # No backup closes this gap, and its hint has the commands for both branches.
    if gap.last_without_time:
        good = f"{gap.last_without[:8]} of {moment(gap.last_without_time)}"
        yield f"  the last backup without this gap is {good}; a prune keeps it"
    for restore in gap.restores:
        yield Hint("  next: ", restore_command(flags, restore))
    closing = "when the cause is gone, the next backup with the same selection closes it"
    yield from indented_hint(Hint(f"{closing}: ", Suggestion("backup", flags)))
    if gap.code == REJECTED:
        return  # An acceptance would not make the dump valid.
    yield from indented_hint(Hint("if this is intended: ", Suggestion("accept", flags, gap=gap.id)))
