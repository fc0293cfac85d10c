"""The records in which a repository remembers damage.

A check that finds damage saves a small snapshot, whose tags name the damaged backups and the files to read
again. Every later check reads those files. If it finds different damage, or none, it saves a record that
settles (supersedes) the earlier records by their run ids. So neither a wrong clock nor a concurrent check can
clear damage that was not read again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime

from hasteward.domain.snapshots.tags import Snapshot, SnapshotType

DAMAGED = "damaged"
SOUND = "sound"
_SHORT_ID_LENGTH = 12
#: backups in one record; the kernel limits one argument to 128 KiB
_IDS_PER_RECORD = 4000


def shorten_id(snapshot_id: str) -> str:
    """Shorten a snapshot id to the length that damage records store."""
    return snapshot_id[:_SHORT_ID_LENGTH]


@dataclass(frozen=True, slots=True)
class KnownDamage:
    """Recorded damage of a repository that no later check has cleared.

    `found` is when it was first recorded, and `runs` are the checks that recorded it. `hurt` holds the
    shortened ids of the backups that cannot be restored, and `packs` the first two characters of the names of
    the damaged files in data/.
    """

    found: datetime
    runs: frozenset[str]
    hurt: frozenset[str]
    packs: frozenset[str]


def known_damage(snapshots: Iterable[Snapshot]) -> KnownDamage | None:
    """Combine the open damage records among the snapshots. Return None if there are none."""
    records = open_records(snapshots)
    if not records:
        return None
    return KnownDamage(
        found=min(record.time for record in records),
        runs=frozenset(record.tags.run for record in records),
        hurt=_split_tags(record.tags.subject for record in records),
        packs=_split_tags(record.tags.packs for record in records),
    )


def open_records(snapshots: Iterable[Snapshot]) -> list[Snapshot]:
    """Return the records of damage that no later check has superseded with its tag `settles`."""
    records = [record for record in snapshots if record.tags.type == SnapshotType.DAMAGE]
    settled = _split_tags(record.tags.settles for record in records)
    return [record for record in records if record.tags.verdict == DAMAGED and record.tags.run not in settled]


def record_tags(
    verdict: str, hurt: Iterable[str], packs: Iterable[str], settles: Iterable[str]
) -> Iterator[dict[str, str]]:
    """Yield the tags of the records that store the result of one repository check.

    `verdict` is `DAMAGED` or `SOUND`, and `packs` are the prefixes of the damaged pack files. `hurt` are the
    ids of damaged backups; many ids are spread over several records. `settles` are the earlier checks that
    this one supersedes. Only the last record names them, so that an interrupted check clears no damage.
    """
    ids = sorted(hurt)
    for start in range(0, len(ids) or 1, _IDS_PER_RECORD):
        is_last = start + _IDS_PER_RECORD >= len(ids)
        yield {
            "verdict": verdict,
            "subject": "+".join(ids[start : start + _IDS_PER_RECORD]),
            "packs": "+".join(sorted(packs)),
            "settles": "+".join(sorted(settles)) if is_last else "",
        }


def _split_tags(tags: Iterable[str]) -> frozenset[str]:
    """Return all non-empty items in tag values of the form ``a+b+c``."""
    items: set[str] = set()
    for tag in tags:
        items.update(tag.split("+"))
    return frozenset(items - {""})
