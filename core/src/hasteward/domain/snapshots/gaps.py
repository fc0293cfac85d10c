"""Gaps: data that a backup lacks or holds inconsistently, though nobody excluded it.

Gaps are stored in the manifest's tag `gaps`, so that listing the snapshots is enough to read them. The value
is JSON in base64, or ``none``. A record of type ``accepted`` names the gaps that a person has accepted.
"""

from __future__ import annotations

import base64
import functools
import hashlib
import json
import shlex
from collections.abc import Callable, Container, Iterable, Sequence
from dataclasses import asdict, astuple, dataclass, replace
from datetime import UTC, datetime

from hasteward.domain.events import Gap
from hasteward.domain.lost_connection import SERVER_GONE
from hasteward.domain.snapshots.lost_data import LostData, restore_flags
from hasteward.domain.snapshots.tags import Snapshot, SnapshotTags, SnapshotType, selection_of
from hasteward.domain.snapshots.torn import fitted_parts

#: gap code: the backup has lost most of some data that earlier backups have
SHRUNK = "backup.shrunk"
#: gap code: a restore or a migration was changing a database
INCOMPLETE = "backup.incomplete"
#: gap code: the backup could not list the earlier backups
NOT_COMPARED = "backup.not_compared"
#: gap code: a summary of the remaining gaps, if there are too many to name
MORE_GAPS = "backup.more_gaps"
#: gap code: another branch of the cluster has backups too; see `domain.snapshots.forks`
FORKED = "backup.forked"
#: gap code: the rows of a table or collection could not be read
UNREAD_TABLE = "dump.unread_table"
#: gap code: the database's own check says that the dump is not valid
REJECTED = "dump.rejected"
#: gap code: the server that was dumped is a replica that lacks recent commits
STALE = "dump.stale"
#: A backup with one of these gaps was not compared with the earlier ones, so it closes none of their gaps.
UNCOMPARED = frozenset({NOT_COMPARED, REJECTED})
#: These gaps need attention, but are no evidence that the backup lacks data or holds it inconsistently.
_WITHOUT_EVIDENCE = frozenset(
    {
        NOT_COMPARED,
        "dump.no_recovery",  # The backup is whole, but no logs can continue it.
        # The member that was dumped is whole, and another one may have more.
        "dump.behind",
        "dump.not_proven_newest",
        "dump.uncompared",
        "dump.no_transactions",  # Releases before 0.2.4 stored it whether or not the table changed.
    }
)
#: the tag `reason` of an acceptance that holds even when no backup has its gap; see `Gap.torn`
LASTING = "lasting"
#: the error codes of a backup that is saved, but exits with status 5 because of a gap
SAVED_WITH_GAP = frozenset({"backup.gap", INCOMPLETE, SHRUNK})
#: After these errors a backup waits for its next scheduled time. A retry would have the same gap, or would
#: read the table at which the server has gone away twice.
NOT_RETRIED = SAVED_WITH_GAP | {SERVER_GONE}
#: the tag of a backup without gaps; backups of older releases have no tag
NO_GAPS = "none"
_MAX_NAME_BYTES = 256
_MAX_TEXT_BYTES = 500
_MAX_HINT_BYTES = 600


@dataclass(frozen=True, slots=True)
class BackupGap:
    """A gap of a stored backup, as it is shown to the user; see `Gap`.

    The gap first appeared in the backup made at `since`. It keeps its `id` for as long as it lasts, and gets
    a new id if it comes back. It is open until it is `accepted`.

    `lost` means that an earlier backup had the data. `last_without` is the id of the last backup without the
    gap, or "". If directories were added to the selection since, `last_without_paths` are the directories
    that this older backup has. `losses` name the lost tables, files or databases, and `more_losses` counts
    those that are not named.

    `torn` names the data that is not of one moment. Such a gap has the same id whenever it comes back.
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
    losses: tuple[LostData, ...] = ()
    more_losses: int = 0
    torn: tuple[str, ...] = ()

    @property
    def needed_backups(self) -> set[str]:
        """The ids of the backups that have what the gap lacks."""
        return {self.last_without, *(loss.snapshot for loss in self.losses)} - {""}

    @property
    def lacks_data(self) -> bool:
        """Whether the backup counts as partial, so that it exits with status 5 until the gap is accepted.

        The gap of an incomplete database does not count, because the backup reports that by itself.
        """
        return self.lost or self.code not in {*_WITHOUT_EVIDENCE, INCOMPLETE}

    @property
    def restores(self) -> list[str]:
        """The flags of each ``hasteward restore`` that is needed to bring back lost data, in order."""
        if self.code == UNREAD_TABLE:
            return restore_flags(self.losses)
        if self.code != SHRUNK or not self.last_without:
            return []
        paths = [word for path in self.last_without_paths for word in ("--path", path)]
        if narrow := restore_flags(self.losses, self.more_losses, paths):
            return narrow
        if self.subject:
            paths = ["--path" if self.subject.startswith("/") else "--database", self.subject]
        return [shlex.join(["--snapshot", self.last_without[:8], *paths])]


@dataclass(frozen=True, slots=True)
class StoredGap:
    """A gap as it is stored in the tag `gaps`.

    `key` is a digest of code and subject, which may themselves be truncated. Times are seconds since 1970.
    `usual` is the backup's size before it shrank.

    A stored gap names every backup by its run, because a copy keeps the run but gets another id. That holds
    for `good_run`, the last backup without the gap, and for the `snapshot` of each of the `losses`. `shown`
    turns the runs into ids.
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
    losses: tuple[LostData, ...] = ()
    more_losses: int = 0
    torn: tuple[str, ...] = ()

    def shown(
        self,
        accepted: Container[str],
        good: Snapshot | None,
        selection: str = "",
        of_run: Callable[[str], Snapshot | None] = lambda _run: None,
    ) -> BackupGap:
        """Return the gap as it is shown to the user, with its acceptance and the last backup without it.

        `accepted` holds the ids of accepted gaps. `good` is the last backup without the gap, if it exists.
        `selection` is the `selection` tag of the backup with the gap. `of_run` finds the backup of each loss.
        """
        losses = []
        for loss in self.losses:
            holder = of_run(loss.snapshot) or good
            losses.append(replace(loss, snapshot=holder.id if holder else ""))
        since = datetime.fromtimestamp(self.since, UTC)
        gap = BackupGap(
            id=self.id,
            code=self.code,
            subject=self.subject,
            text=self.text,
            since=since,
            hint=self.hint,
            lost=self.lost,
            accepted=self.id in accepted,
            losses=tuple(losses),
            more_losses=self.more_losses,
            torn=self.torn,
        )
        if good is None:
            return gap
        # If directories were added since the good backup, a restore from it must name those that it has.
        paths = {name for name in selection_of(selection) if name.startswith("/")}
        shared_paths = paths.intersection(good.selection)
        restorable = () if shared_paths == paths else tuple(sorted(shared_paths))
        return replace(gap, last_without=good.id, last_without_time=good.time, last_without_paths=restorable)


def new_gap(event: Gap, tags: SnapshotTags, time: datetime, good: Snapshot | None = None) -> StoredGap:
    """Return the stored form of a gap that first appears in the backup with these `tags` and this `time`.

    `good` is the last backup without the gap.
    """
    key = digest(event.code, event.subject)
    if event.torn:
        gap_id = digest(key, tags.engine, tags.namespace, tags.cluster)
    else:
        gap_id = digest(key, tags.run, tags.job, tags.namespace, tags.cluster, tags.selection)
    return StoredGap(
        id=gap_id[:8],
        key=key,
        code=truncate_text(event.code, _MAX_NAME_BYTES) or "backup.gap",
        text=truncate_text(event.text.replace("\n", " "), _MAX_TEXT_BYTES),
        since=int(time.timestamp()),
        subject=truncate_text(event.subject, _MAX_NAME_BYTES),
        database=truncate_text(event.database, _MAX_NAME_BYTES),
        # A hint is stored whole or not at all: a truncated or escaped command would do something else.
        hint=event.hint if truncate_text(event.hint, _MAX_HINT_BYTES) == event.hint else "",
        good_run=good.tags.run if good else "",
        good_time=int(good.time.timestamp()) if good else 0,
        torn=fitted_parts(event.torn),
    )


def incomplete_gap(database: str) -> Gap:
    """Return the gap for a database that a restore or migration was changing (the tag `incomplete`)."""
    text = f"database {database} may be incomplete, because a restore or a migration was changing it"
    hint = "let the migration end, or repeat or undo the restore that `hasteward get kept` shows"
    return Gap(INCOMPLETE, text, database, database=database, hint=hint)


def gaps_tag(gaps: Sequence[StoredGap]) -> str:
    """Encode gaps as the value of the tag `gaps`: JSON in base64, without empty fields. A loss is a list."""
    if not gaps:
        return NO_GAPS
    rows = []
    for gap in gaps:
        row = asdict(gap) | {"losses": [astuple(loss) for loss in gap.losses]}
        rows.append({name: value for name, value in row.items() if value})
    text = json.dumps(rows, ensure_ascii=False, separators=(",", ":"))
    return base64.b64encode(text.encode()).decode()


def stored_gaps(manifest: Snapshot) -> tuple[StoredGap, ...]:
    """Return the gaps recorded in the tags of a backup's manifest. An unreadable tag is itself a gap."""
    tags = manifest.tags
    if not tags.gaps:
        # Earlier versions recorded only the incomplete databases.
        gaps = (new_gap(incomplete_gap(name), tags, manifest.time) for name in manifest.incomplete)
        return tuple(replace(gap, good_time=gap.since) for gap in gaps)
    if tags.gaps == NO_GAPS:
        return ()
    try:
        return _decode_tag(tags.gaps)
    except ValueError, TypeError, AttributeError:
        unreadable = Gap(NOT_COMPARED, "the record of the backup's gaps cannot be read")
        return (new_gap(unreadable, tags, manifest.time),)


@functools.lru_cache(maxsize=256)
def _decode_tag(tag: str) -> tuple[StoredGap, ...]:
    """Decode the result of `gaps_tag`, ignoring fields that later versions have added.

    The result is cached because every backup has the same tag for as long as a gap lasts.
    """
    gaps = []
    for row in json.loads(base64.b64decode(tag)):
        known_fields = {name: row[name] for name in row if name in StoredGap.__slots__}
        known_fields["losses"] = tuple(LostData(*loss) for loss in row.get("losses", ()))
        known_fields["torn"] = tuple(row.get("torn", ()))
        gaps.append(StoredGap(**known_fields))
    return tuple(gaps)


def accepted_ids(snapshots: Iterable[Snapshot]) -> frozenset[str]:
    """Return the ids of the gaps that a person has accepted, from the ``accepted`` records."""
    return split_ids(record.tags.settles for record in snapshots if record.tags.type == SnapshotType.ACCEPTED)


def acceptance_times(snapshots: Iterable[Snapshot]) -> dict[str, datetime]:
    """Return when each gap was last accepted, by its id."""
    records = (record for record in snapshots if record.tags.type == SnapshotType.ACCEPTED)
    times: dict[str, datetime] = {}
    for record in sorted(records, key=lambda record: record.time):
        times |= dict.fromkeys(accepted_ids([record]), record.time)
    return times


def split_ids(texts: Iterable[str]) -> frozenset[str]:
    """Return all ids in tag values of the form ``id1+id2``."""
    ids: set[str] = set()
    for text in texts:
        ids.update(text.split("+"))
    return frozenset(ids)


def digest(*texts: str) -> str:
    """Return a stable hash of the texts, as 16 hexadecimal digits."""
    return hashlib.sha256(json.dumps(texts).encode()).hexdigest()[:16]


def truncate_text(text: str, max_bytes: int) -> str:
    """Escape unprintable characters and truncate the text to `max_bytes`, marking a cut with an ellipsis."""
    data = "".join(_escape_unprintable(character) for character in text).encode()
    ellipsis = "…" if len(data) > max_bytes else ""
    return data[:max_bytes].decode(errors="ignore") + ellipsis


def _escape_unprintable(character: str) -> str:
    if character.isprintable() or character == "\n":
        return character
    return ascii(character).strip("'")
