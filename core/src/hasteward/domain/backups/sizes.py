"""The parts of a backup, and their sizes according to its manifest.

A backup consists of databases or paths, and these have members: tables or collections, and top-level files
and folders. A table is measured by its rows, without its definition.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from hasteward.domain.snapshots.dump_catalog import DumpCatalog, LargestFile, Measurement
from hasteward.domain.snapshots.gaps import digest
from hasteward.domain.snapshots.lost_data import DataKind
from hasteward.domain.snapshots.manifest import Manifest

#: A manifest is read into memory, so it records only this many files and folders, the largest.
RECORDED_ENTRIES = 10_000
_ROWS_HEADING = "rows of table "
#: Up to this many bytes below the heading of a table's rows are comments and statements.
_EMPTY_TABLE_BYTES = 1024
#: The fingerprint has this many leading bits of each size, so it changes before a size falls by an eighth.
_FINGERPRINT_BITS = 4


class BackupPart(NamedTuple):
    """A database or path (`container`), or its `member`. A file or folder is named by its full path."""

    container: str
    member: str = ""

    @property
    def owner(self) -> BackupPart:
        """The database or path of a member. For a database or path, it is the part itself."""
        return BackupPart(self.container)


#: the backup as a whole
WHOLE = BackupPart("")


@dataclass(frozen=True, slots=True)
class Sizes:
    """The sizes of a backup. `by_part` has the bytes of each part, including `WHOLE`.

    `member_kinds` has the containers whose members were measured, and says what these are. Two `samples` of
    a member overlap if they are of mostly the same data. `referenced` are the tables that other tables refer
    to, parents first, and `cyclic` those that refer to each other. `columns` has a table's smallest
    checksums of columns, and `keys` those of its primary keys. `row_counts` and `keys` have only the tables
    for which they are known. `largest_files` has the largest file of each top-level file or folder.
    """

    by_part: Mapping[BackupPart, int]
    databases: frozenset[str] = frozenset()
    member_kinds: Mapping[str, DataKind] = field(default_factory=dict)
    samples: Mapping[BackupPart, frozenset[str]] = field(default_factory=dict)
    referenced: tuple[BackupPart, ...] = ()
    cyclic: frozenset[BackupPart] = frozenset()
    columns: Mapping[BackupPart, frozenset[str]] = field(default_factory=dict)
    row_counts: Mapping[BackupPart, int] = field(default_factory=dict)
    keys: Mapping[BackupPart, frozenset[str]] = field(default_factory=dict)
    largest_files: Mapping[BackupPart, LargestFile] = field(default_factory=dict)

    @property
    def containers(self) -> list[BackupPart]:
        """The databases and paths."""
        return [part for part in self.by_part if part.container and not part.member]

    @property
    def paths(self) -> list[str]:
        """The backed-up paths."""
        return [part.container for part in self.containers if part.container not in self.databases]

    @property
    def fingerprint(self) -> str:
        """A digest of all names, rough sizes and sampled keys.

        If two backups share it, nothing has gone or shrunk much, and no table has shown that it is a queue.
        """
        sizes = [f"{part} {_rounded(size)}" for part, size in sorted(self.by_part.items())]
        keys = [" ".join(sorted(self.keys[table])) for table in sorted(self.keys)]
        return digest(*sizes, *keys)

    def size(self, part: BackupPart) -> int:
        """Return the size of a part; 0 if the backup lacks it."""
        return self.by_part.get(part, 0)

    def row_count(self, table: BackupPart) -> int | None:
        """Return the number of a table's rows, or None if it is unknown."""
        return self.row_counts.get(table) if self.size(table) else 0

    def sample(self, part: BackupPart) -> frozenset[str]:
        """Return the sample of a part's data, which is empty if there is none."""
        return self.samples.get(part, frozenset())

    def measures(self, part: BackupPart) -> bool:
        """Return whether the size of `part` is known. It is not if only its container was measured."""
        return not part.member or part.container in self.member_kinds or part.owner not in self.by_part

    def kind(self, part: BackupPart) -> DataKind:
        """Return what one of the backup's parts is."""
        if part.member:
            return self.member_kinds[part.container]
        if part == WHOLE:
            return DataKind.BACKUP
        return DataKind.DATABASE if part.container in self.databases else DataKind.PATH


def _rounded(size: int) -> int:
    dropped_bits = max(0, size.bit_length() - _FINGERPRINT_BITS)
    return size >> dropped_bits << dropped_bits


def entry_part(path: str) -> BackupPart:
    """Return the part for a top-level file or folder: ``/srv/www`` is a member of ``/srv``."""
    return BackupPart(path.rpartition("/")[0], path)


def sizes_of(manifest: Manifest) -> Sizes:
    """Return the sizes of a backup's parts. `DumpProof` describes where a manifest has them."""
    dumped: Counter[str] = Counter()
    for section in manifest.sections:
        dumped[section.name] += section.length
    catalog = DumpCatalog(manifest.catalog)
    databases = catalog.database_sizes(dumped)
    paths = catalog.folder_sizes({**dumped, **manifest.file_sizes})
    whole = manifest.size if catalog.data_bytes is None else catalog.data_bytes
    sizes = {WHOLE: whole} | {BackupPart(name): size for name, size in (databases | paths).items()}
    member_kinds = dict.fromkeys(paths if manifest.file_sizes else (), DataKind.FILE)
    samples = {}
    largest_files = {}
    for path, size in manifest.file_sizes.items():
        part = entry_part(path)
        if path not in paths and part.container in paths:
            sizes[part] = size
            samples[part] = catalog.file_sample(path)
            if largest := catalog.largest_file(path):
                largest_files[part] = largest
    referenced: list[BackupPart] = []
    cyclic: set[BackupPart] = set()
    columns = {}
    row_counts = {}
    keys = {}
    for database in catalog.measured_databases:
        member_kinds[database.name] = database.member_kind
        referenced += [BackupPart(database.name, name) for name in database.referenced]
        cyclic |= {BackupPart(database.name, name) for name in database.cyclic}
        for name, measurement in database.measurements().items():
            part = BackupPart(database.name, name)
            sizes[part] = measurement.size
            samples[part] = measurement.sample
            if measurement.columns:
                columns[part] = measurement.columns
            if measurement.rows is not None:
                row_counts[part] = measurement.rows
            if measurement.keys:
                keys[part] = measurement.keys
    return Sizes(
        sizes,
        frozenset(databases),
        member_kinds,
        samples,
        referenced=tuple(referenced),
        cyclic=frozenset(cyclic),
        columns=columns,
        row_counts=row_counts,
        keys=keys,
        largest_files=largest_files,
    )


def comparable_sizes(earlier: Manifest, later: Manifest) -> Sizes:
    """Return the sizes of the `earlier` backup, for a comparison with the `later` backup.

    Releases before 0.2.2 did not measure tables. Their sizes are then estimated from what those recorded.
    """
    sizes = _corrected(sizes_of(earlier), DumpCatalog(later.catalog).earlier_sizes(earlier.run))
    earlier_catalog = DumpCatalog(earlier.catalog)
    estimated: dict[BackupPart, int] = {}
    member_kinds = dict(sizes.member_kinds)
    for database in DumpCatalog(later.catalog).measured_databases:
        if database.name in member_kinds or not earlier_catalog.describes(database.name):
            continue
        if database.member_kind is DataKind.COLLECTION:
            # These are bytes in the dump. The collections of the server have other names than their data.
            members = earlier_catalog.table_sizes(database.name)
            members = {name: size for name, size in members.items() if not name.startswith("system.")}
        else:
            members = _estimated_rows(database.name, earlier, later, database.measurements())
        if members:
            member_kinds[database.name] = database.member_kind
            estimated |= {BackupPart(database.name, name): size for name, size in members.items()}
    return replace(sizes, by_part={**sizes.by_part, **estimated}, member_kinds=member_kinds)


def _corrected(sizes: Sizes, corrections: Mapping[str, int]) -> Sizes:
    """Return the sizes as the engine would measure them today. An entry with 0 bytes was no data."""
    by_part = dict(sizes.by_part)
    for name, size in corrections.items():
        part = BackupPart(name) if BackupPart(name) in by_part else entry_part(name)
        if part.member and not size:
            by_part.pop(part, None)
        else:
            by_part[part] = size
    samples = {part: sample for part, sample in sizes.samples.items() if part in by_part}
    return replace(sizes, by_part=by_part, samples=samples)


def _estimated_rows(
    database: str, earlier: Manifest, later: Manifest, later_rows: Mapping[str, Measurement]
) -> dict[str, int]:
    """Estimate the bytes of each table's rows in `earlier`, from the length of the text below its heading.

    That text has statements too. If `later` has the same table, it shows how long they are.
    """
    later_lengths = _lengths_below_headings(later, database)
    rows = {}
    for name, length in _lengths_below_headings(earlier, database).items():
        statements = _EMPTY_TABLE_BYTES
        if name in later_lengths:
            if name not in later_rows:
                continue  # a partition, which counts as its parent
            statements = later_lengths[name] - later_rows[name].size
        rows[name] = max(0, length - statements)
    return rows


def _lengths_below_headings(manifest: Manifest, database: str) -> dict[str, int]:
    lengths = {}
    for section in manifest.sections:
        if section.name == database:
            for heading, length in manifest.part_sizes(section.key).items():
                if heading.startswith(_ROWS_HEADING):
                    lengths[heading.removeprefix(_ROWS_HEADING)] = length
    return lengths


def with_largest_entries(manifest: Manifest) -> Manifest:
    """Return the manifest with the sizes and samples of only the largest top-level files and folders."""
    if not manifest.file_sizes:
        return manifest
    paths = set(sizes_of(manifest).paths)
    entries = Counter({name: size for name, size in manifest.file_sizes.items() if name not in paths})
    file_sizes = {name: size for name, size in manifest.file_sizes.items() if name in paths}
    file_sizes |= dict(entries.most_common(RECORDED_ENTRIES))
    catalog = DumpCatalog(manifest.catalog).with_samples_of(file_sizes)
    return replace(manifest, file_sizes=file_sizes, catalog=catalog)


def with_largest_tables(manifest: Manifest, count: int) -> Manifest:
    """Return the manifest with the sizes of only the `count` largest tables or collections.

    A table that is not recorded is not compared by itself, but still counts towards its database.
    """
    return replace(manifest, catalog=DumpCatalog(manifest.catalog).with_largest_tables(count))
