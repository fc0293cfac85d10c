"""Find the last backup that has a database, a table, its rows or a file.

All lists of backups are newest first. Reading a manifest starts restic, so each search first uses the
listing, and reads only a few manifests.
"""

from __future__ import annotations

import functools
from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING, NamedTuple, Protocol

from hasteward.domain.backups.contents import backup_contains, backups_to_probe
from hasteward.domain.backups.history import own_backups
from hasteward.domain.backups.size_check import NOISE_BYTES
from hasteward.domain.backups.sizes import Sizes, entry_part
from hasteward.domain.errors import RunFailed, Unproven
from hasteward.domain.events import Event, Gap, Warned
from hasteward.domain.recovery.completeness import may_lack_rows
from hasteward.domain.snapshots.descriptions import describe_required, describe_snapshot
from hasteward.domain.snapshots.dump_catalog import DumpCatalog
from hasteward.domain.snapshots.gaps import INCOMPLETE, MORE_GAPS, UNREAD_TABLE, StoredGap
from hasteward.domain.snapshots.listing import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    SnapshotType,
    entries,
    manifest_path,
)
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import selection_of
from hasteward.pipelines.snapshots.manifests import ManifestReader, read_manifest
from hasteward.pipelines.snapshots.missing_rows import TableWithoutRows, tables_without_rows
from hasteward.ports.repository import Repository

if TYPE_CHECKING:
    from hasteward.domain.backups.loss_history import Copy

#: how many manifests are read in search of the rows of one table
_MAX_MANIFESTS = 5
#: how many pinned backups are searched for a file or folder
_MAX_PINNED = 15
#: the number of manifests that are read at the same time
_READ_AHEAD = 3


def _first_with(
    backups: Iterable[SnapshotEntry], has_data: Callable[[SnapshotEntry], bool], limit: int | None = None
) -> SnapshotEntry | None:
    """Return the first of the `backups` that has the data, or None. At most `limit` backups are tried."""
    for entry in islice(backups, limit):
        if has_data(entry):
            return entry
    return None


def _holds(entry: SnapshotEntry, manifest: Manifest, databases: Sequence[str], table: str) -> bool | None:
    """Return whether a backup has all `databases`, and `table` in the first; None if that is not known.

    A table whose rows could not be read does not count. `table` may be "" to ask only for the databases.
    """
    if _is_unread(entry, manifest, databases[0], table):
        return False
    return backup_contains(manifest, databases, table)


def _is_unread(entry: SnapshotEntry, manifest: Manifest, database: str, table: str) -> bool:
    """Return whether the rows of `table` could not be read for the backup; False if `table` is ""."""
    if not table:
        return False
    unread = (missing for missing in tables_without_rows(entry, manifest) if missing.is_unread)
    return any(missing.database == database and missing.is_named(table) for missing in unread)


def _is_listed_as_unread(entry: SnapshotEntry, database: str, table: str) -> bool:
    """Return whether a gap says that the rows of `table` could not be read. This needs no manifest."""
    if not table:
        return False
    prefix = f"{database}."
    for gap in entry.gaps:
        if gap.code == UNREAD_TABLE and gap.subject.startswith(prefix):
            unread = TableWithoutRows(database, gap.subject.removeprefix(prefix), is_unread=True)
            if unread.is_named(table):
                return True
    return False


# The database or table that a user has asked for by name


def last_with_required(
    repository: Repository,
    history: Sequence[SnapshotEntry],
    wanted: SnapshotFilter,
    warn: Callable[[Event], None],
) -> SnapshotEntry:
    """Return the newest backup in `history` that has the databases or the table that `wanted` requires.

    This finds data that was dropped, or became unreadable, before the last backup. Only a sample of the
    backups is probed, and the range before the first hit is bisected. If no backup has the data, the newest
    is returned: the restore refuses it, and names what it contains. The result has its manifest if that was
    read.
    """
    if _is_tagged_with_required(history[0], wanted):
        return history[0]
    # Backups that could not read the table would use up the sample, and hide the last one that could.
    older = (
        entry for entry in history[1:] if not _is_listed_as_unread(entry, wanted.required[0], wanted.table)
    )
    backups = [history[0], *older]

    @functools.cache
    def with_manifest(index: int) -> SnapshotEntry:
        return replace(backups[index], manifest=read_manifest(repository, backups[index]))

    newest = with_manifest(0)
    manifest = read_manifest(repository, newest)
    if _holds(newest, manifest, wanted.required, wanted.table) is not False:
        return newest
    table_exists = _is_unread(newest, manifest, wanted.required[0], wanted.table)

    def has_data(index: int) -> bool:
        """Return whether this older backup has the required data."""
        try:
            entry = with_manifest(index)
        except (RunFailed, Unproven) as error:
            text = f"{describe_snapshot(backups[index].snapshot)} is skipped: {error.message}"
            warn(Warned("snapshot.unread", f"{text}; run `hasteward check`"))
            return False
        holds = _holds(entry, read_manifest(repository, entry), wanted.required, wanted.table)
        # A manifest may not list tables. It is then assumed to have only a table that is known to exist.
        return table_exists if holds is None else holds

    sample = backups_to_probe([entry.snapshot.size for entry in backups])
    last_miss = 0
    for attempt, probe in enumerate(sample):
        if attempt > 0:  # The first probe is usually a hit, so nothing is read ahead for it.
            upcoming = sample[attempt : attempt + _READ_AHEAD]
            _prefetch_manifests(repository, [backups[index] for index in upcoming])
        if has_data(probe):
            first_hit = bisect_left(range(probe), x=True, lo=last_miss + 1, key=has_data)
            return with_manifest(first_hit)
        last_miss = probe
    if sample:
        what = describe_required(wanted)
        text = f"{what} was not found in older backups either: {len(sample)} of {len(backups) - 1} were read"
        warn(Warned("snapshot.searched", f"{text}, back to {describe_snapshot(backups[-1].snapshot)}"))
    return newest


def _is_tagged_with_required(entry: SnapshotEntry, wanted: SnapshotFilter) -> bool:
    """Return whether the listing shows that a backup has all that `wanted` requires.

    The choice then needs no manifest, so a restore can read the manifest and the data at the same time.
    """
    return not wanted.table and set(wanted.required) <= set(selection_of(entry.databases_tag))


def _prefetch_manifests(repository: Repository, backups: Sequence[SnapshotEntry]) -> None:
    for entry in backups:
        repository.prefetch("read_small", entry.manifest_id, manifest_path(entry.snapshot.path))


# The rows that a stored backup lacks


def last_with_rows(
    repository: Repository, lacking: SnapshotEntry, tables: Sequence[TableWithoutRows]
) -> dict[TableWithoutRows, Snapshot]:
    """Return, for each table that has one, the last backup with its rows from before the backup `lacking`."""
    snapshot = lacking.snapshot
    tags = snapshot.tags
    wanted = SnapshotFilter(tags.engine, tags.namespace, tags.cluster, SnapshotType.BACKUP, snapshot.path)
    listed = entries(repository.snapshots())
    backups = [entry for entry in listed if entry.proven and wanted.matches(entry.snapshot)]
    earlier = [
        entry
        for entry in own_backups(backups, tags.identity)
        if entry.position < lacking.position and not entry.damaged
    ]
    manifests = ManifestReader(repository, None)
    holders = {}
    for table in tables:
        candidates = (entry for entry in earlier if _may_have_rows(entry, table, lacking))
        has_rows = functools.partial(_has_rows, manifests, table)
        if holder := _first_with(candidates, has_rows, _MAX_MANIFESTS):
            holders[table] = holder.snapshot
    return holders


def _may_have_rows(entry: SnapshotEntry, table: TableWithoutRows, lacking: SnapshotEntry) -> bool:
    """Return whether a backup may have the table's rows, as far as its tags tell."""
    snapshot = entry.snapshot
    is_selected = Selection.of(snapshot.selection).holds(table.database)
    if not is_selected or table.database in snapshot.incomplete or may_lack_rows(snapshot, table.name):
        return False
    if _is_listed_as_unread(entry, table.database, table.name):
        return False
    if any(gap.subject == str(table) for gap in lacking.gaps):
        return True
    # A summary of gaps may hide the table, and then does so in every backup that has the same summary.
    summaries = {gap.id for gap in lacking.gaps if gap.code == MORE_GAPS}
    return not any(gap.id in summaries for gap in entry.gaps)


def _has_rows(manifests: ManifestReader, table: TableWithoutRows, entry: SnapshotEntry) -> bool:
    manifest = manifests.read(entry)
    if manifest is None:
        return False
    if table.name in DumpCatalog(manifest.catalog).without_rows.get(table.database, ()):
        return False
    return _holds(entry, manifest, [table.database], table.name) is not False


# The data that a new backup has lost


class Predecessors(Protocol):
    """The backups that precede a new backup. `EarlierBackups` implements this."""

    @property
    def named(self) -> Sequence[SnapshotEntry]:
        """The backups at the same path, including those of other clusters with the same name."""

    @property
    def comparable(self) -> Sequence[SnapshotEntry]:
        """The backups to compare the new backup with."""

    def manifest(self, entry: SnapshotEntry) -> Manifest | None:
        """Return a backup's manifest, or None if it cannot be read."""

    def is_unreadable(self, entry: SnapshotEntry) -> bool:
        """Return whether an attempt to read the backup's manifest has failed."""

    def databases(self, entry: SnapshotEntry) -> frozenset[str] | None:
        """Return the databases in a backup, or None if they are unknown."""

    def sizes(self, entry: SnapshotEntry) -> Sizes:
        """Return the sizes of a backup and its parts."""

    def gaps(self, entry: SnapshotEntry) -> tuple[StoredGap, ...]:
        """Return a backup's gaps as they are stored."""

    def covers(self, entry: SnapshotEntry, gap: Gap) -> bool:
        """Return whether the backup was meant to include the data that a new gap is about."""


class LastGoodBackup(NamedTuple):
    """The last backup without a certain gap, if any, and whether it has the data that is now missing."""

    entry: SnapshotEntry | None
    has_data: bool


def last_without_gap(
    earlier: Predecessors,
    gap: Gap,
    *,
    key: str,
    backups: Sequence[SnapshotEntry],
    databases: frozenset[str] | None,
) -> LastGoodBackup:
    """Return the newest of `backups` without the new `gap`, and whether it has the data that is missing.

    In doubt the backup is assumed to have the data, so that the loss is reported. `key` identifies the gap
    across backups, and `databases` are the databases in the new backup.
    """
    lacks_database = gap.missing and gap.database and databases is not None and gap.database not in databases
    if lacks_database:
        holder = _first_with(backups, lambda entry: _may_have_database(earlier, entry, gap.database))
        if holder:
            return LastGoodBackup(holder, has_data=True)
    good = _first_with(backups, lambda entry: _is_free_of_gap(earlier, entry, gap, key))
    if good is None or lacks_database or not gap.missing:
        return LastGoodBackup(good, has_data=False)
    if not gap.database:  # a file or folder is missing
        return LastGoodBackup(_last_with_file(earlier, gap.subject, good), has_data=True)
    # Something inside a database is missing. A table's subject is DATABASE.TABLE.
    prefix = f"{gap.database}."
    table = gap.subject.removeprefix(prefix) if gap.subject.startswith(prefix) else ""
    manifest = earlier.manifest(good)
    contained = backup_contains(manifest, [gap.database], table) if manifest else None
    return LastGoodBackup(good, has_data=contained is not False)


def _may_have_database(earlier: Predecessors, entry: SnapshotEntry, database: str) -> bool:
    """Return whether a backup has all of `database`, or may have it because its manifest is unreadable."""
    may_have_it = database in (earlier.databases(entry) or ()) or earlier.is_unreadable(entry)
    return may_have_it and database not in entry.snapshot.incomplete


def _is_free_of_gap(earlier: Predecessors, entry: SnapshotEntry, gap: Gap, key: str) -> bool:
    """Return whether the earlier backup `entry` is known not to have `gap`, whose key is `key`.

    That is unknown if the backup could not record such a gap, did not select the gap's subject, or
    summarised some of its gaps.
    """
    would_record_it = entry.records_gaps or gap.code == INCOMPLETE
    if not would_record_it or not earlier.covers(entry, gap):
        return False
    return not any(
        other.key == key or other.code == MORE_GAPS or (other.lost and other.subject == gap.subject)
        for other in earlier.gaps(entry)
    )


def _last_with_file(earlier: Predecessors, name: str, last: SnapshotEntry) -> SnapshotEntry:
    """Return the backup from which the missing top-level file or folder `name` can be restored.

    Normally that is `last`, the last backup that did not report it missing. But `name` may have been gone or
    nearly empty by then, so the older pinned backups are searched too. If none has it, `last` is returned.
    """
    part = entry_part(name)
    if part.container not in earlier.sizes(last).paths:
        return last
    pinned = [entry for entry in earlier.comparable if entry.pins and entry.position < last.position]
    candidates = (last, *pinned[:_MAX_PINNED])
    return _first_with(candidates, lambda entry: earlier.sizes(entry).size(part) > NOISE_BYTES) or last


def holder_of_copy(earlier: Predecessors, copy: Copy) -> SnapshotEntry | None:
    """Return the backup `copy`. If that is damaged or was pruned, the next has most of its data."""
    exact = _first_with(
        earlier.named, lambda entry: not entry.damaged and entry.snapshot.tags.run == copy.run
    )
    if exact:
        return exact
    oldest_first = (entry for entry in reversed(earlier.comparable) if not entry.damaged)
    return _first_with(oldest_first, lambda entry: entry.snapshot.time.timestamp() >= copy.time)
