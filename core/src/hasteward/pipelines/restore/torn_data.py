"""What a restore says about restored data that is not of one moment."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.torn import EVERYTHING, is_used
from hasteward.domain.suggestion import Hint, with_flags
from hasteward.ports.context import RestoreOptions, RestoreOutcome


@dataclass(frozen=True, slots=True)
class TornData:
    """The restored `parts` that changed while the backup read them, and `hints` on what to do."""

    parts: tuple[str, ...] = ()
    hints: tuple[str, ...] = ()


def torn_data(
    entry: SnapshotEntry, options: RestoreOptions, outcome: RestoreOutcome, command: str
) -> TornData:
    """Return what `command` has restored of the backup's torn data, unless a person has accepted its gap."""
    parts: list[str] = []
    hints: list[str] = []
    for gap in entry.gaps:
        restored = [
            part for part in gap.torn if is_used(part, options.databases, options.table, outcome.paths)
        ]
        if gap.accepted or not restored:
            continue
        parts += ["its data" if part == EVERYTHING else part for part in restored]
        if gap.last_without_time:
            older = with_flags(command, snapshot=gap.last_without[:8])
            hints.append(Hint(f"for the data of {gap.last_without_time:%Y-%m-%d %H:%M} UTC instead: ", older))
        if gap.hint:
            hints.append(Hint("for later backups: ", gap.hint))
    return TornData(tuple(dict.fromkeys(parts)), tuple(dict.fromkeys(hints)))
