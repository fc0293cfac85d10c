"""The reader of the catalog that an engine stores in a manifest. Only this module knows the catalog's keys.

`DumpProof` describes the keys for the authors of engines. Each key is read only when it is asked for, because
a third-party engine may use the same word for something else.
"""

from __future__ import annotations

import heapq
import re
from collections import defaultdict
from collections.abc import Collection, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple

from hasteward.domain.snapshots.lost_data import DataKind

#: the keys under which a database's entry has the measurements of its members
_MEMBER_KEYS = {"rows": DataKind.TABLE, "documents": DataKind.COLLECTION}

_LARGEST_FILE = re.compile(r"(\d+)@\S*(?: \|([0-9a-f]+)(?: ([0-9a-f]+))?)?")

#: numbers that a database's entry may have: ``sizes`` (bytes on disk, by table) or ``counts`` (by kind)
Statistic = Literal["sizes", "counts"]


class Measurement(NamedTuple):
    """The `size` in bytes of a table's rows in the dump, a `sample` of them, and checksums of `columns`.

    `rows` is their number, and `keys` are the smallest checksums among all their primary keys. Either is None
    if it is unknown.
    """

    size: int
    sample: frozenset[str]
    columns: frozenset[str]
    rows: int | None = None
    keys: frozenset[str] | None = None


class LargestFile(NamedTuple):
    """The `size` of the largest file in a top-level entry, and checksums of its `path` and its `head`.

    Releases before 0.2.4 recorded neither, and only a few large files have a `head`.
    """

    size: int
    path: int | None
    head: int | None = None


@dataclass(frozen=True, slots=True)
class MeasuredDatabase:
    """The database `name`, whose `entry` has measurements of its tables or collections under `key`."""

    name: str
    key: str
    entry: dict[str, Any]

    @property
    def member_kind(self) -> DataKind:
        """Whether the members are tables or collections."""
        return _MEMBER_KEYS[self.key]

    @property
    def referenced(self) -> list[str]:
        """The tables that other tables refer to, parents first."""
        return list(self.entry.get("referenced", ()))

    @property
    def cyclic(self) -> list[str]:
        """The tables that refer to each other."""
        return list(self.entry.get("cyclic", ()))

    def measurements(self) -> dict[str, Measurement]:
        """Return the measurement of each table or collection."""
        return {name: _parse_measurement(text) for name, text in self.entry[self.key].items()}


@dataclass(frozen=True, slots=True)
class DumpCatalog:
    """A typed view of the `stored` catalog of a `Manifest` or a `DumpProof`. Every key may be absent."""

    stored: Mapping[str, Any]

    # Databases and their tables

    @property
    def databases(self) -> frozenset[str] | None:
        """The names of the databases, or None if the engine lists no databases."""
        listed = self._listed_databases
        return None if listed is None else frozenset(map(str, listed))

    def has_databases(self, names: Iterable[str]) -> bool | None:
        """Return whether all `names` are listed as databases, or None if the engine lists no databases."""
        listed = self._listed_databases
        return None if listed is None else all(name in listed for name in names)

    def describes(self, database: str) -> bool:
        """Return whether the database has an entry, and not just a name or a size."""
        listed = self._listed_databases
        return isinstance(listed, dict) and isinstance(listed.get(database), dict)

    def tables_of(self, database: str) -> Collection[str] | None:
        """Return the names of the database's tables, or None if they are not listed."""
        tables = self._entry(database).get("tables")
        return tables if isinstance(tables, dict | list) else None

    def counts_no_tables(self, database: str) -> bool:
        """Return whether the database's tables were counted, and there were none."""
        counts = self._entry(database).get("counts")
        return isinstance(counts, dict) and counts.get("tables") == 0

    @property
    def without_rows(self) -> Mapping[str, Sequence[str]]:
        """By database, the tables whose rows were excluded or could not be read."""
        by_database: Mapping[str, Sequence[str]] = self.stored.get("without_rows", {})
        return by_database

    @property
    def _databases_key(self) -> str:
        """The key of the databases. Some engines call them schemas."""
        return "databases" if "databases" in self.stored else "schemas"

    @property
    def _listed_databases(self) -> dict[str, Any] | list[Any] | None:
        listed = self.stored.get(self._databases_key)
        return listed if isinstance(listed, dict | list) else None

    def _entry(self, database: str) -> dict[str, Any]:
        """Return the entry of a database, which is empty if the engine has written none."""
        return self.stored[self._databases_key][database] if self.describes(database) else {}

    # Sizes

    def database_sizes(self, measured: Mapping[str, int]) -> dict[str, int]:
        """Return the size of each database that has one: as `measured` in the backup, or else as listed."""
        return _container_sizes(self._listed_databases, measured)

    def folder_sizes(self, measured: Mapping[str, int]) -> dict[str, int]:
        """Return the size of each folder that has one: as `measured` in the backup, or else as listed."""
        return _container_sizes(self.stored.get("folders"), measured)

    @property
    def data_bytes(self) -> int | None:
        """The size by which the whole backup is compared, if the engine says that not all of it is data."""
        size = self.stored.get("data_bytes")
        return size if isinstance(size, int) else None

    def earlier_sizes(self, run: str) -> Mapping[str, int]:
        """Return the engine's corrections of the sizes in the backup by `run`, by path; "" is the whole."""
        return dict(self.stored.get("earlier_sizes", {}).get(run, {}))

    def table_sizes(self, database: str) -> dict[str, int]:
        """Return the bytes that the engine has recorded for the database's tables or collections."""
        return _numbers(self._entry(database), "sizes")

    def bytes_on_disk(self, databases_key: str) -> int:
        """Return the disk space that the source has used for the databases listed under `databases_key`."""
        entries = self.stored.get(databases_key) or {}
        return sum(int(entry.get("bytes") or 0) for entry in entries.values())

    def statistic(self, statistic: Statistic) -> dict[tuple[str, str], int]:
        """Return the numbers of a statistic, by database and by the name of the table or kind of object.

        All keys of the catalog are searched, because an engine may have another word for its databases.
        """
        numbers = {}
        groups = [group for group in self.stored.values() if isinstance(group, Mapping)]
        for group in groups:
            for database, entry in group.items():
                if isinstance(entry, Mapping):
                    for name, number in _numbers(entry, statistic).items():
                        numbers[database, name] = number
        return numbers

    @property
    def measured_databases(self) -> list[MeasuredDatabase]:
        """The databases whose tables or collections were measured in the dump."""
        listed = self._listed_databases
        if not isinstance(listed, dict):
            return []
        measured = []
        for name in listed:
            entry = self._entry(name)
            for key in _MEMBER_KEYS:
                if _are_measurements(entry.get(key)):
                    measured.append(MeasuredDatabase(name, key, entry))
        return measured

    # Files

    def file_sample(self, path: str) -> frozenset[str]:
        """Return the sample of a top-level file or folder, which is empty if there is none."""
        return frozenset(self._sample_text(path).partition(" |")[0].split())

    def largest_file(self, path: str) -> LargestFile | None:
        """Return the largest file in a top-level folder, or the top-level file itself; None if unknown."""
        match = _LARGEST_FILE.fullmatch(self._sample_text(path))
        if match is None:
            return None
        size, *checksums = match.groups()
        return LargestFile(int(size), *(int(checksum, 16) if checksum else None for checksum in checksums))

    def _sample_text(self, path: str) -> str:
        return str(self.stored.get("samples", {}).get(path, ""))

    @property
    def directories(self) -> Mapping[str, str]:
        """The path in the snapshot of each directory of a tree, by the directory's name."""
        return self.stored.get("directories") or {}

    # Captures and recovered snapshots

    @property
    def has_doubt(self) -> bool:
        """Whether a capture gives a reason why no server may start on its files."""
        return bool(self.stored.get("doubt"))

    @property
    def recovered_time(self) -> str:
        """The time of the last commit in a recovered snapshot. No other snapshot has it."""
        return str(self.stored["recovered"]["time"])

    # Smaller catalogs, for a manifest that would be too large

    def with_samples_of(self, paths: Container[str]) -> Mapping[str, Any]:
        """Return the stored form with the samples of only these files and folders."""
        if "samples" not in self.stored:
            return self.stored
        samples = {path: text for path, text in self.stored["samples"].items() if path in paths}
        return {**self.stored, "samples": samples}

    def with_largest_tables(self, count: int) -> Mapping[str, Any]:
        """Return the stored form with the measurements of only the `count` largest tables or collections."""
        measured = self.measured_databases
        if not measured:
            return self.stored
        tables = []
        for database in measured:
            for name, text in database.entry[database.key].items():
                tables.append((int(_size_word(text)), database.name, name, text))
        largest: dict[str, dict[str, str]] = defaultdict(dict)
        for _, database_name, name, text in heapq.nlargest(count, tables):
            largest[database_name][name] = text
        entries = dict(self.stored[self._databases_key])
        for database in measured:
            kept = largest[database.name]
            referenced = [name for name in database.referenced if name in kept]
            entries[database.name] = database.entry | {database.key: kept, "referenced": referenced}
        return {**self.stored, self._databases_key: entries}


def _numbers(entry: Mapping[str, Any], statistic: Statistic) -> dict[str, int]:
    """Return a statistic of a database's entry.

    An engine stores null if it could not count. In a list of a schema's events or sequences, the word can be
    the name of an object.
    """
    stored = entry.get(statistic)
    if not isinstance(stored, Mapping):
        return {}
    return {name: int(number) for name, number in stored.items()}


def _size_word(measurement: str) -> str:
    return measurement.partition(" ")[0]


def _are_measurements(value: object) -> bool:
    """Return whether a value has our form. A third-party engine may use the same key for something else."""
    if not isinstance(value, dict):
        return False
    return all(isinstance(text, str) and _size_word(text).isdecimal() for text in value.values())


def _parse_measurement(text: str) -> Measurement:
    """Parse ``5120 3fa1 9c07 #80 =0a1b,2c3d |03f1,9c07``: size, sample, rows, keys and columns."""
    of_rows, _, of_columns = text.partition(" |")
    of_rows, _, of_keys = of_rows.partition(" =")
    of_rows, _, count = of_rows.partition(" #")
    size, *sample = of_rows.split()
    columns = of_columns.split(",") if of_columns else []
    return Measurement(
        int(size),
        frozenset(sample),
        frozenset(columns),
        rows=int(count) if count.isdecimal() else None,
        keys=frozenset(of_keys.split(",")) if of_keys else None,
    )


def _container_sizes(listed: object, measured: Mapping[str, int]) -> dict[str, int]:
    """Return the size of each `listed` database or folder, if the size is known.

    `listed` is ``["shop"]``, ``{"shop": 123}`` or ``{"shop": {"bytes": 123}}``. The size `measured` in the
    backup is preferred to the catalog's figure, because a size on disk does not fall when rows are deleted.
    """
    if isinstance(listed, list):
        listed = dict.fromkeys(map(str, listed))
    if not isinstance(listed, dict):
        return {}
    sizes = {}
    for name, entry in listed.items():
        in_catalog = entry.get("bytes") if isinstance(entry, dict) else entry
        size = measured.get(name, in_catalog)
        if isinstance(size, int):
            sizes[name] = size
    return sizes
