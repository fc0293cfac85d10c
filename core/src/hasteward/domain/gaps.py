"""What a backup lacks or holds inconsistently, though nobody excluded it.

Gaps are in the tag `gaps` of the manifest, so that a listing has them: JSON in base64, or ``none``. A record
of the type ``accepted`` names the ids of those that a person has accepted.
"""

from __future__ import annotations

import base64
import functools
import hashlib
import json
from collections.abc import Container, Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime

from hasteward.domain.events import Gap
from hasteward.domain.tags import Snapshot, SnapshotTags, SnapshotType, selection_of

#: the code of a size that has collapsed
SHRUNK = "backup.shrunk"
#: of a database that a restore or a migration was changing
INCOMPLETE = "backup.incomplete"
#: of a backup that could not list the earlier ones
NOT_COMPARED = "backup.not_compared"
#: of the gap that stands for all that are too many to be named
MORE = "backup.more_gaps"
#: the errors of a backup that is saved, and ends with 5 because of a gap
SAVED_WITH_GAP = frozenset({"backup.gap", INCOMPLETE, SHRUNK})
#: the tag of a backup without gaps; those of earlier versions have no tag
NO_GAPS = "none"
#: bytes that are stored
_NAME, _TEXT, _HINT = 256, 500, 600


@dataclass(frozen=True, slots=True)
class BackupGap:
    """A gap of a stored backup; see `Gap`. It keeps its `id` from the backup of the time `since` for as long
    as it lasts, and gets another if it comes back. It is open until it is `accepted`.

    `lost` means that an earlier backup had the data. `last_without` is the id of the last backup without the
    gap, "" if there is none. If directories were added since, `last_without_paths` are those that it has.
    """

    id: str
    code: str
    subject: str
    text: str
    since: datetime
    hint: str = ""
    lost: bool = False
    accepted: bool = False
    last_without: str = ""
    last_without_time: datetime | None = None
    last_without_paths: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class StoredGap:
    """A gap in the tag. `key` stands for code and subject, which may be cut. The last backup without it is
    named by its run, which a copy keeps. Times are seconds since 1970. `usual` is the size before a collapse.
    """

    id: str
    key: str
    code: str
    text: str = ""
    since: int = 0
    subject: str = ""
    database: str = ""
    hint: str = ""
    lost: bool = False
    good_run: str = ""
    good_time: int = 0
    usual: int = 0

    def shown(self, accepted: Container[str], good: Snapshot | None, selection: str = "") -> BackupGap:
        """With what the other snapshots tell. `selection` is that tag of the backup with the gap."""
        since = datetime.fromtimestamp(self.since, UTC)
        gap = BackupGap(
            self.id, self.code, self.subject, self.text, since, self.hint, self.lost, self.id in accepted
        )
        if good is None:
            return gap
        paths = {name for name in selection_of(selection) if name.startswith("/")}
        shared_paths = paths.intersection(good.selection)
        restorable = () if shared_paths == paths else tuple(sorted(shared_paths))
        return replace(gap, last_without=good.id, last_without_time=good.time, last_without_paths=restorable)


def new_gap(event: Gap, tags: SnapshotTags, time: datetime, good: Snapshot | None = None) -> StoredGap:
    """A gap that begins with the backup of these tags and this time. `good` is the last one without it."""
    key = digest(event.code, event.subject)
    return StoredGap(
        id=digest(key, tags.run, tags.job, tags.namespace, tags.cluster, tags.selection)[:8],
        key=key,
        code=clipped(event.code, _NAME) or "backup.gap",
        text=clipped(event.text.replace("\n", " "), _TEXT),
        since=int(time.timestamp()),
        subject=clipped(event.subject, _NAME),
        database=clipped(event.database, _NAME),
        # a command that is cut or escaped would do something else
        hint=event.hint if clipped(event.hint, _HINT) == event.hint else "",
        good_run=good.tags.run if good else "",
        good_time=int(good.time.timestamp()) if good else 0,
    )


def incomplete_gap(database: str) -> Gap:
    """The gap of a database in the tag `incomplete`."""
    text = f"database {database} may be incomplete, because a restore or a migration was changing it"
    hint = "let the migration end, or repeat or undo the restore that `hasteward get kept` shows"
    return Gap(INCOMPLETE, text, database, database=database, hint=hint)


def gaps_tag(gaps: Sequence[StoredGap]) -> str:
    """Encode them as the value of a tag."""
    rows = [{name: value for name, value in asdict(gap).items() if value} for gap in gaps]
    text = json.dumps(rows, ensure_ascii=False, separators=(",", ":"))
    return base64.b64encode(text.encode()).decode() if gaps else NO_GAPS


def stored_gaps(manifest: Snapshot) -> tuple[StoredGap, ...]:
    """The gaps of the backup with this manifest. Earlier versions recorded only incomplete databases."""
    tags, time = manifest.tags, manifest.time
    if not tags.gaps:
        gaps = (new_gap(incomplete_gap(name), tags, time) for name in manifest.incomplete)
        return tuple(replace(gap, good_time=gap.since) for gap in gaps)
    try:
        return () if tags.gaps == NO_GAPS else _decoded(tags.gaps)
    except (ValueError, TypeError):
        return (new_gap(Gap(NOT_COMPARED, "the record of the backup's gaps cannot be read"), tags, time),)


@functools.lru_cache(maxsize=256)
def _decoded(tag: str) -> tuple[StoredGap, ...]:
    """A gap that lasts has the same tag in each backup. Fields of later versions are ignored."""
    rows = json.loads(base64.b64decode(tag))
    return tuple(
        StoredGap(**{name: row[name] for name in row if name in StoredGap.__slots__}) for row in rows
    )


def accepted_ids(snapshots: Iterable[Snapshot]) -> frozenset[str]:
    """The ids of the gaps that records among these snapshots accept."""
    return split_ids(record.tags.settles for record in snapshots if record.tags.type == SnapshotType.ACCEPTED)


def split_ids(texts: Iterable[str]) -> frozenset[str]:
    """The ids in texts that join several with ``+``."""
    return frozenset(word for text in texts for word in text.split("+"))


def digest(*texts: str) -> str:
    """Sixteen characters that stand for these texts."""
    return hashlib.sha256(json.dumps(texts).encode()).hexdigest()[:16]


def clipped(text: str, most: int) -> str:
    """At most so many bytes of it, and an ellipsis. What cannot be printed is escaped."""
    data = "".join(c if c.isprintable() or c == "\n" else ascii(c)[1:-1] for c in text).encode()
    return data[:most].decode(errors="ignore") + "…" * (len(data) > most)
