"""The tables whose rows a backup lacks, and the last backup that has them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import islice

from hasteward.domain.backups.contents import backup_contains, databases_in, excluded_tables
from hasteward.domain.backups.history import own_backups
from hasteward.domain.snapshots.gaps import MORE_GAPS, UNREAD_TABLE
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter, SnapshotType, entries
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.selection import Selection
from hasteward.pipelines.snapshots.manifests import ManifestReader
from hasteward.pipelines.snapshots.narrowed_selection import may_lack_rows
from hasteward.ports.repository import Repository

#: how many manifests are read in search of one table; each read starts restic
_MAX_MANIFESTS = 5


@dataclass(frozen=True, slots=True)
class MissingTable:
    """A table or collection whose rows are not in a backup. Unless it `is_unread`, the user excluded them."""

    database: str
    name: str
    is_unread: bool

    def __str__(self) -> str:
        return f"{self.database}.{self.name}"

    def is_named(self, name: str) -> bool:
        """Return whether a user may mean this table by `name`, which may have quotes and lack its schema."""
        own = self.name.replace('"', "")
        return name.replace('"', "") in {own, own.partition(".")[2]}


def missing_tables(entry: SnapshotEntry, manifest: Manifest) -> list[MissingTable]:
    """Return the tables whose rows the backup lacks, because they were excluded or could not be read."""
    unread = {gap.subject for gap in entry.gaps if gap.code == UNREAD_TABLE}
    has_unnamed_gaps = any(gap.code == MORE_GAPS for gap in entry.gaps)
    tables = []
    for database, name in excluded_tables(manifest):
        may_be_unnamed = has_unnamed_gaps and not may_lack_rows(entry.snapshot, name)
        tables.append(MissingTable(database, name, f"{database}.{name}" in unread or may_be_unnamed))
    # Earlier releases recorded an unread table only as a gap.
    for subject in sorted(unread - set(map(str, tables))):
        for database in sorted(databases_in(manifest.catalog) or ()):
            if subject.startswith(f"{database}."):
                tables.append(MissingTable(database, subject.removeprefix(f"{database}."), is_unread=True))
    return tables


def last_backups_with(
    repository: Repository, lacking: SnapshotEntry, tables: Sequence[MissingTable]
) -> dict[MissingTable, Snapshot]:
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
    found = {}
    for table in tables:
        candidates = (entry for entry in earlier if _may_have(entry, table, lacking))
        for entry in islice(candidates, _MAX_MANIFESTS):
            manifest = manifests.read(entry)
            if manifest and _has_rows(manifest, table):
                found[table] = entry.snapshot
                break
    return found


def _may_have(entry: SnapshotEntry, table: MissingTable, lacking: SnapshotEntry) -> bool:
    """Return whether a backup may have the table's rows, as far as its tags tell."""
    snapshot = entry.snapshot
    is_selected = Selection.of(snapshot.selection).holds(table.database)
    if not is_selected or table.database in snapshot.incomplete or may_lack_rows(snapshot, table.name):
        return False
    summaries = {gap.id for gap in lacking.gaps if gap.code == MORE_GAPS}
    is_named = any(gap.subject == str(table) for gap in lacking.gaps)
    return not any(
        (gap.code == UNREAD_TABLE and gap.subject == str(table)) or (gap.id in summaries and not is_named)
        for gap in entry.gaps
    )


def _has_rows(manifest: Manifest, table: MissingTable) -> bool:
    if (table.database, table.name) in excluded_tables(manifest):
        return False
    return backup_contains(manifest, [table.database], table.name) is not False
