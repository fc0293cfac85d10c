"""What a repository remembers of damage.

A check that finds damage saves a small snapshot, whose tags name the backups that are hurt and the files to
read again. Every later check reads those files. If it finds something else, or nothing, it saves a record
that settles the earlier ones by name; so neither clocks nor checks that run at the same time can clear damage
that was not read again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime

from hasteward.domain.tags import Snapshot, SnapshotType

DAMAGED, SOUND = "damaged", "sound"
#: characters of an id that a record has
_ID = 12
#: backups in one record; the kernel limits one argument to 128 KiB
_AT_ONCE = 4000


def short(snapshot_id: str) -> str:
    """The id as records have it."""
    return snapshot_id[:_ID]


@dataclass(frozen=True, slots=True)
class KnownDamage:
    """The damage that no check has found to be gone, `found` at this time.

    `runs` are the checks that recorded it, `hurt` the `short` ids of the backups that cannot be restored, and
    `packs` the first two characters of the names of the damaged files in data/.
    """

    found: datetime
    runs: frozenset[str]
    hurt: frozenset[str]
    packs: frozenset[str]


def known_damage(snapshots: Iterable[Snapshot]) -> KnownDamage | None:
    """The damage that the repository remembers; None if there is none."""
    records = open_records(snapshots)
    if not records:
        return None
    return KnownDamage(
        found=min(one.time for one in records),
        runs=frozenset(one.tags.run for one in records),
        hurt=_words(one.tags.subject for one in records),
        packs=_words(one.tags.packs for one in records),
    )


def open_records(snapshots: Iterable[Snapshot]) -> list[Snapshot]:
    """The records of damage that no other has settled."""
    records = [one for one in snapshots if one.tags.type == SnapshotType.DAMAGE]
    settled = _words(one.tags.settles for one in records)
    return [one for one in records if one.tags.verdict == DAMAGED and one.tags.run not in settled]


def record_tags(
    verdict: str, hurt: Iterable[str], packs: Iterable[str], settles: Iterable[str]
) -> Iterator[dict[str, str]]:
    """The tags of the records of one check. Only the last one settles, in case the check is interrupted."""
    ids = sorted(hurt)
    for start in range(0, len(ids) or 1, _AT_ONCE):
        yield {
            "verdict": verdict,
            "subject": "+".join(ids[start : start + _AT_ONCE]),
            "packs": "+".join(sorted(packs)),
            "settles": "+".join(sorted(settles)) if start + _AT_ONCE >= len(ids) else "",
        }


def _words(tags: Iterable[str]) -> frozenset[str]:
    return frozenset(word for tag in tags for word in tag.split("+") if word)
