"""What a restore lacks because its backup has a gap."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass

from hasteward.domain.lacks import Lack, LackKind
from hasteward.domain.snapshots.gaps import FORKED, SHRUNK, STALE, BackupGap
from hasteward.domain.snapshots.torn import EVERYTHING, is_used
from hasteward.domain.suggestion import Hint, with_flags

#: A backup with these gaps has all that the server had. It may be the wrong choice, but it is whole.
#: What a link leads to lies outside the saved directories, and a restore leaves it as it is.
_OF_WHOLE_BACKUPS = frozenset({SHRUNK, FORKED, STALE, "files.symlink"})
_ALL_DATA = "its data"


@dataclass(frozen=True, slots=True)
class RestoredPart:
    """What a restore takes from its backup. What is not given limits nothing."""

    databases: Collection[str] = ()
    table: str = ""
    paths: Collection[str] = ()

    def includes(self, name: str) -> bool:
        """Return whether the database, table or path `name` is restored, wholly or in part."""
        return is_used(name, self.databases, self.table, self.paths)


def is_lack(gap: BackupGap) -> bool:
    """Return whether a restore of the gap's subject lacks something that nobody has agreed to go without."""
    return gap.lacks_data and not gap.accepted and gap.code not in _OF_WHOLE_BACKUPS


def lacks_of_gap(gap: BackupGap, part: RestoredPart, command: str) -> list[Lack]:
    """Return what `gap` takes from the restored `part`. `command` repeats the restore."""
    if not is_lack(gap):
        return []
    remedy = ""
    if gap.last_without_time and (gap.lost or gap.torn):  # Otherwise the older backup lacks it too.
        older = with_flags(command, snapshot=gap.last_without[:8])
        remedy = Hint(f"for the data of {gap.last_without_time:%Y-%m-%d %H:%M} UTC instead: ", older)
    if gap.torn:
        names = [_ALL_DATA if name == EVERYTHING else name for name in gap.torn if part.includes(name)]
        return [Lack(LackKind.TORN, name, "it changed while the backup was made", remedy) for name in names]
    if part.includes(gap.subject):
        return [Lack(LackKind.GAP, gap.subject or _ALL_DATA, f"this backup has a gap: {gap.text}", remedy)]
    return []


def accepted_subjects(gaps: Iterable[BackupGap]) -> set[str]:
    """Return the databases, tables and paths that a person has agreed to go without."""
    return {
        gap.subject for gap in gaps if gap.accepted and not gap.torn and gap.code not in _OF_WHOLE_BACKUPS
    }
