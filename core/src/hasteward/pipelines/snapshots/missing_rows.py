"""The tables whose rows a backup lacks."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward.domain.backups.contents import databases_in, excluded_tables
from hasteward.domain.recovery.completeness import may_lack_rows
from hasteward.domain.snapshots.gaps import MORE_GAPS, UNREAD_TABLE
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.manifest import Manifest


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
