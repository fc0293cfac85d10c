"""What a command that uses a backup says about that backup's gaps."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from hasteward.domain.events import Warned
from hasteward.domain.snapshots.dump_catalog import DumpCatalog
from hasteward.domain.snapshots.gaps import FORKED, BackupGap
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.torn import is_used


def gap_note(gap: BackupGap) -> str:
    """Return a note about a gap in the backup, which names the last backup without the gap."""
    text = f"this backup has {'an accepted' if gap.accepted else 'a'} gap: {gap.text}"
    if gap.last_without_time and gap.code != FORKED:  # The other branch's backup is no better.
        text += f"; the last backup without the gap is from {gap.last_without_time:%Y-%m-%d %H:%M} UTC"
        text += f" (--snapshot {gap.last_without[:8]})"
    return text


def warnings_about_lacking_data(
    entry: SnapshotEntry, manifest: Manifest, databases: Sequence[str] = ()
) -> Iterator[Warned]:
    """Yield a warning for each gap for which the backup lacks data.

    If only some `databases` are used, the gaps of the backup's other databases are passed over.
    """
    stored = DumpCatalog(manifest.catalog).databases or frozenset()
    others = stored.difference(databases) if databases else ()
    for gap in entry.gaps:
        is_elsewhere = _is_about(gap, others) and not _is_about(gap, databases)
        if gap.torn:
            is_elsewhere = not any(is_used(part, databases) for part in gap.torn)
        if gap.lacks_data and not is_elsewhere:
            yield Warned("snapshot.gap", gap_note(gap))


def _is_about(gap: BackupGap, databases: Iterable[str]) -> bool:
    return any(f"{gap.subject}.".startswith(f"{database}.") for database in databases)
