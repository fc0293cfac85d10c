"""The tables whose rows a backup lacks."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from hasteward.domain.recovery.completeness import may_lack_rows
from hasteward.domain.snapshots.dump_catalog import DumpCatalog
from hasteward.domain.snapshots.gaps import MORE_GAPS, UNREAD_TABLE
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.manifest import Manifest


@dataclass(frozen=True, slots=True)
class TableWithoutRows:
    """A table or collection whose rows a backup has left out. This is no loss: the server may have the rows.

    `is_unread` is True if the rows could not be read, and False if the user has excluded them.
    """

    database: str
    name: str
    is_unread: bool

    def __str__(self) -> str:
        return f"{self.database}.{self.name}"

    def is_named(self, name: str) -> bool:
        """Return whether a user may mean this table by `name`, which may have quotes and lack its schema."""
        with_schema = self.name.replace('"', "")
        without_schema = with_schema.partition(".")[2]
        return name.replace('"', "") in {with_schema, without_schema}


def tables_without_rows(entry: SnapshotEntry, manifest: Manifest) -> list[TableWithoutRows]:
    """Return the tables whose rows the backup lacks, because they were excluded or could not be read.

    The catalog lists both kinds together, and the backup's gaps tell which of the tables could not be read.
    """
    catalog = DumpCatalog(manifest.catalog)
    unread_names = {gap.subject for gap in entry.gaps if gap.code == UNREAD_TABLE}
    has_summary_of_gaps = any(gap.code == MORE_GAPS for gap in entry.gaps)
    tables = []
    for database, names in catalog.without_rows.items():
        for name in names:
            if f"{database}.{name}" in unread_names:
                is_unread = True
            elif has_summary_of_gaps:
                # The summary may hide the table's gap, so only the user's exclusion clears the table.
                is_unread = not may_lack_rows(entry.snapshot, name)
            else:
                is_unread = False
            tables.append(TableWithoutRows(database, name, is_unread))
    # Earlier releases recorded an unread table only as a gap.
    only_in_gaps = unread_names - {str(table) for table in tables}
    return tables + _unread_tables(only_in_gaps, catalog.databases or ())


def _unread_tables(full_names: Collection[str], databases: Collection[str]) -> list[TableWithoutRows]:
    """Return the table that each ``DATABASE.TABLE`` names in one of the `databases`, as unread."""
    tables = []
    for full_name in sorted(full_names):
        for database in sorted(databases):
            prefix = f"{database}."
            if full_name.startswith(prefix):
                tables.append(TableWithoutRows(database, full_name.removeprefix(prefix), is_unread=True))
    return tables
