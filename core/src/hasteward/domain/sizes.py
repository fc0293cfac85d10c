"""The sizes of a backup's parts, and what was lost between two backups.

The parts are the databases, or the backed-up paths. A path's top-level files and folders are its entries.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from hasteward.domain.gaps import digest
from hasteward.domain.manifest import Manifest
from hasteward.domain.shrink import NOISE, has_shrunk
from hasteward.domain.units import size, some_of

#: the name of the backup as a whole
TOTAL = ""
#: A manifest is read into memory, so it records only this many entries, the largest.
RECORDED_ENTRIES = 10_000
#: a part is steady if it had about its size in this many backups
_STEADY_BACKUPS = 3


@dataclass(frozen=True, slots=True)
class Sizes:
    """Bytes by name. An entry is named by its full path; `entries` is None if they were not measured."""

    total: int
    databases: Mapping[str, int] = field(default_factory=dict)
    paths: Mapping[str, int] = field(default_factory=dict)
    entries: Mapping[str, int] | None = None

    @property
    def parts(self) -> dict[str, int]:
        """The databases and paths."""
        return {**self.databases, **self.paths}

    @property
    def by_name(self) -> dict[str, int]:
        """The parts and entries, and the `TOTAL`."""
        return {**self.parts, **(self.entries or {}), TOTAL: self.total}

    @property
    def fingerprint(self) -> str:
        """If two backups have the same fingerprint, nothing has gone or halved between them."""
        # Half of a number has one binary digit less.
        return digest(*(f"{name} {length.bit_length()}" for name, length in sorted(self.by_name.items())))

    def without(self, names: Collection[str]) -> Sizes:
        """The sizes that the backup would have without these parts and entries."""
        databases = {name: length for name, length in self.databases.items() if name not in names}
        paths = {name: length for name, length in self.paths.items() if name not in names}
        entries = {}
        for name, length in (self.entries or {}).items():
            path = path_of(name)
            if path not in paths:
                continue
            if name in names:
                paths[path] = max(0, paths[path] - length)
            else:
                entries[name] = length
        removed = sum(self.parts.values()) - sum(databases.values()) - sum(paths.values())
        return Sizes(
            max(0, self.total - removed), databases, paths, None if self.entries is None else entries
        )


@dataclass(frozen=True, slots=True)
class SizeLoss:
    """A part or an entry that has less than half of its bytes left. `after` is None if it has gone."""

    name: str
    before: int
    after: int | None
    is_database: bool = False

    @property
    def lost(self) -> int:
        """The bytes that are missing."""
        return self.before - (self.after or 0)

    @property
    def text(self) -> str:
        """``database shop has gone``."""
        subject = label(self.name, is_database=self.is_database)
        if self.after is None:
            return f"{subject} has gone"
        return f"{subject} has shrunk from {size(self.before)} to {size(self.after)}"


def label(name: str, *, is_database: bool) -> str:
    """What messages call a part, an entry or the `TOTAL`."""
    return f"database {name}" if is_database else name or "the backup"


def path_of(entry: str) -> str:
    """The backed-up path that an entry is in."""
    return entry.rpartition("/")[0]


def sizes_of(manifest: Manifest) -> Sizes:
    """Read the sizes from a manifest of any release."""
    dumped: Counter[str] = Counter()
    for section in manifest.sections:
        dumped[section.name] += section.length
    catalog = manifest.catalog
    databases = _part_sizes(catalog.get("databases", catalog.get("schemas")), dumped)
    paths = _part_sizes(catalog.get("folders"), {**dumped, **manifest.file_sizes})
    if not manifest.file_sizes:
        return Sizes(manifest.size, databases, paths)
    entries = {name: length for name, length in manifest.file_sizes.items() if name not in paths}
    return Sizes(manifest.size, databases, paths, entries)


def _part_sizes(described: object, measured: Mapping[str, int]) -> dict[str, int]:
    """The catalog's own figure comes second: a size on disk does not fall when rows are deleted."""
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


def with_largest_entries(manifest: Manifest) -> Manifest:
    """The manifest as it is stored: with all its paths, and at most `RECORDED_ENTRIES` entries."""
    entries = Counter(sizes_of(manifest).entries)
    paths = {name: length for name, length in manifest.file_sizes.items() if name not in entries}
    return replace(manifest, file_sizes=paths | dict(entries.most_common(RECORDED_ENTRIES)))


def losses(before: Sizes, after: Sizes) -> list[SizeLoss]:
    """What has gone or has less than half its size, the largest loss first; nothing if all that is trivial.

    A path or the whole backup is named only if the losses in it do not explain that it has shrunk.
    """
    remaining = after.by_name

    def among(sizes: Mapping[str, int]) -> list[SizeLoss]:
        return [
            SizeLoss(name, length, remaining.get(name), is_database=name in before.databases)
            for name, length in sizes.items()
            if has_shrunk(remaining.get(name, 0), length)
        ]

    found = among(before.entries) if before.entries and after.entries is not None else []
    found += among(before.without({loss.name for loss in found}).parts)
    found += among({TOTAL: before.without({loss.name for loss in found}).total})
    if sum(loss.lost for loss in found) <= NOISE:
        return []
    return sorted(found, key=lambda loss: loss.lost, reverse=True)


def described(found: Sequence[SizeLoss]) -> str:
    """The first losses in words."""
    return some_of([loss.text for loss in found])


def varies(history: Sequence[int]) -> bool:
    """Whether a size has fallen below half and come back before, as that of a cache or a queue does."""
    for place in range(1, len(history) - 1):
        peak = min(max(history[:place]), max(history[place + 1 :]))
        if has_shrunk(history[place], peak):
            return True
    return False


def is_steady(history: Sequence[int]) -> bool:
    """Whether a part has had about the same size lately. `history` is newest first, with 0 for an absence.

    A short retention may leave only two backups, which then have to do.
    """
    recent = history[:_STEADY_BACKUPS]
    return len(recent) > 1 and not has_shrunk(min(recent), recent[0]) and not varies(history)
