"""The parts of a backup, and their sizes according to its manifest.

A backup consists of databases or paths, and these have members: tables or collections, and top-level files
and folders. A table is measured by its rows, without its definition.
"""

from __future__ import annotations

import heapq
from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from hasteward.domain.snapshots.gaps import digest
from hasteward.domain.snapshots.lost_data import DataKind
from hasteward.domain.snapshots.manifest import Manifest

#: A manifest is read into memory, so it records only this many files and folders, the largest.
RECORDED_ENTRIES = 10_000
#: the keys under which a database's entry in the catalog has the sizes of its members
_MEMBER_KEYS = {"rows": DataKind.TABLE, "documents": DataKind.COLLECTION}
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
    """The size in bytes `of` each part of a backup, including `WHOLE`.

    `member_kinds` has the containers whose members were measured, and says what these are. Two `samples` of
    a member overlap if they are of mostly the same data. `referenced` are the tables that other tables refer
    to, parents first, and `cyclic` those that refer to each other. `columns` has a table's smallest
    checksums of columns.
    """

    of: Mapping[BackupPart, int]
    databases: frozenset[str] = frozenset()
    member_kinds: Mapping[str, DataKind] = field(default_factory=dict)
    samples: Mapping[BackupPart, frozenset[str]] = field(default_factory=dict)
    referenced: tuple[BackupPart, ...] = ()
    cyclic: frozenset[BackupPart] = frozenset()
    columns: Mapping[BackupPart, frozenset[str]] = field(default_factory=dict)

    @property
    def containers(self) -> list[BackupPart]:
        """The databases and paths."""
        return [part for part in self.of if part.container and not part.member]

    @property
    def paths(self) -> list[str]:
        """The backed-up paths."""
        return [part.container for part in self.containers if part.container not in self.databases]

    @property
    def fingerprint(self) -> str:
        """A digest of all names and rough sizes. If two backups share it, nothing has gone or shrunk much."""
        return digest(*(f"{part} {_rounded(size)}" for part, size in sorted(self.of.items())))

    def size(self, part: BackupPart) -> int:
        """Return the size of a part; 0 if the backup lacks it."""
        return self.of.get(part, 0)

    def sample(self, part: BackupPart) -> frozenset[str]:
        """Return the sample of a part's data, which is empty if there is none."""
        return self.samples.get(part, frozenset())

    def measures(self, part: BackupPart) -> bool:
        """Return whether the size of `part` is known. It is not if only its container was measured."""
        return not part.member or part.container in self.member_kinds or part.owner not in self.of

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
    catalog = manifest.catalog
    databases = _container_sizes(catalog.get(_databases_key(catalog)), dumped)
    paths = _container_sizes(catalog.get("folders"), {**dumped, **manifest.file_sizes})
    sizes = {WHOLE: manifest.size} | {BackupPart(name): size for name, size in (databases | paths).items()}
    member_kinds = dict.fromkeys(paths if manifest.file_sizes else (), DataKind.FILE)
    samples = {}
    for path, size in manifest.file_sizes.items():
        part = entry_part(path)
        if path not in paths and part.container in paths:
            sizes[part] = size
            samples[part] = frozenset(catalog.get("samples", {}).get(path, "").split())
    referenced: list[BackupPart] = []
    cyclic: set[BackupPart] = set()
    columns = {}
    for database, key, entry in _measured_databases(catalog):
        member_kinds[database] = _MEMBER_KEYS[key]
        referenced += [BackupPart(database, name) for name in entry.get("referenced", ())]
        cyclic |= {BackupPart(database, name) for name in entry.get("cyclic", ())}
        for name, measurement in entry[key].items():
            of_rows, _, of_columns = measurement.partition(" |")
            if of_columns:
                columns[BackupPart(database, name)] = frozenset(of_columns.split(","))
            size_text, *sample = of_rows.split()
            sizes[BackupPart(database, name)] = int(size_text)
            samples[BackupPart(database, name)] = frozenset(sample)
    return Sizes(
        sizes, frozenset(databases), member_kinds, samples, tuple(referenced), frozenset(cyclic), columns
    )


def _databases_key(catalog: Mapping[str, Any]) -> str:
    return "databases" if "databases" in catalog else "schemas"


def _database_entries(catalog: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """Return the catalog's description of each database, as far as the engine has written a mapping."""
    described = catalog.get(_databases_key(catalog))
    if not isinstance(described, dict):
        return {}
    return {name: entry for name, entry in described.items() if isinstance(entry, dict)}


def _measured_databases(catalog: Mapping[str, Any]) -> list[tuple[str, str, dict[str, Any]]]:
    """Return the name, the key of the measurements, and the entry of each database with measured members."""
    measured = []
    for name, entry in _database_entries(catalog).items():
        measured += [(name, key, entry) for key in _MEMBER_KEYS if _are_measurements(entry.get(key))]
    return measured


def _are_measurements(value: object) -> bool:
    """Return whether a value has our form. An engine of others may use the same key for something else."""
    if not isinstance(value, dict):
        return False
    return all(isinstance(text, str) and text.partition(" ")[0].isdecimal() for text in value.values())


def _container_sizes(described: object, measured: Mapping[str, int]) -> dict[str, int]:
    """Return the size of each database or folder that a manifest's catalog lists, if the size is known.

    `described` is ``["shop"]``, ``{"shop": 123}`` or ``{"shop": {"bytes": 123}}``. The size `measured` in the
    backup is preferred to the catalog's figure, because a size on disk does not fall when rows are deleted.
    """
    if isinstance(described, list):
        described = dict.fromkeys(map(str, described))
    if not isinstance(described, dict):
        return {}
    sizes = {}
    for name, description in described.items():
        in_catalog = description.get("bytes") if isinstance(description, dict) else description
        length = measured.get(name, in_catalog)
        if isinstance(length, int):
            sizes[name] = length
    return sizes


def comparable_sizes(earlier: Manifest, later: Manifest) -> Sizes:
    """Return the sizes of the `earlier` backup, for a comparison with the `later` backup.

    Releases before 0.2.2 did not measure tables. Their sizes are then estimated from what those recorded.
    """
    sizes = sizes_of(earlier)
    entries = _database_entries(earlier.catalog)
    estimated: dict[BackupPart, int] = {}
    member_kinds = dict(sizes.member_kinds)
    for database, key, later_entry in _measured_databases(later.catalog):
        if database in member_kinds or database not in entries:
            continue
        if _MEMBER_KEYS[key] is DataKind.COLLECTION:
            # These are bytes in the dump. The collections of the server have other names than their data.
            members = entries[database].get("sizes", {})
            members = {name: size for name, size in members.items() if not name.startswith("system.")}
        else:
            members = _estimated_rows(database, earlier, later, later_entry[key])
        if members:
            member_kinds[database] = _MEMBER_KEYS[key]
            estimated |= {BackupPart(database, name): size for name, size in members.items()}
    return replace(sizes, of={**sizes.of, **estimated}, member_kinds=member_kinds)


def _estimated_rows(
    database: str, earlier: Manifest, later: Manifest, later_rows: Mapping[str, str]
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
            statements = later_lengths[name] - _size_in(later_rows[name])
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


def _size_in(measurement: str) -> int:
    return int(measurement.partition(" ")[0])


def with_largest_entries(manifest: Manifest) -> Manifest:
    """Return the manifest with the sizes and samples of only the largest top-level files and folders."""
    if not manifest.file_sizes:
        return manifest
    paths = set(sizes_of(manifest).paths)
    entries = Counter({name: size for name, size in manifest.file_sizes.items() if name not in paths})
    file_sizes = {name: size for name, size in manifest.file_sizes.items() if name in paths}
    file_sizes |= dict(entries.most_common(RECORDED_ENTRIES))
    catalog = dict(manifest.catalog)
    if "samples" in catalog:
        catalog["samples"] = {name: text for name, text in catalog["samples"].items() if name in file_sizes}
    return replace(manifest, file_sizes=file_sizes, catalog=catalog)


def with_largest_tables(manifest: Manifest, count: int) -> Manifest:
    """Return the manifest with the sizes of only the `count` largest tables or collections.

    A table that is not recorded is not compared by itself, but still counts towards its database.
    """
    measured = _measured_databases(manifest.catalog)
    if not measured:
        return manifest
    tables = []
    for database, key, entry in measured:
        tables += [(_size_in(text), database, name, text) for name, text in entry[key].items()]
    largest: dict[str, dict[str, str]] = defaultdict(dict)
    for _, database, name, text in heapq.nlargest(count, tables):
        largest[database][name] = text
    databases_key = _databases_key(manifest.catalog)
    entries = dict(manifest.catalog[databases_key])
    for database, key, entry in measured:
        referenced = [name for name in entry.get("referenced", ()) if name in largest[database]]
        entries[database] = entry | {key: largest[database], "referenced": referenced}
    return replace(manifest, catalog={**manifest.catalog, databases_key: entries})
