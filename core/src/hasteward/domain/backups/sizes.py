"""The sizes of a backup's parts, and what was lost between two backups.

The parts are the databases, or the backed-up paths. A path's top-level files and folders are its entries.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from hasteward.domain.backups.size_check import NOISE_BYTES, has_shrunk
from hasteward.domain.snapshots.gaps import digest
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.units import size, some_of

#: the name of the backup as a whole
TOTAL = ""
#: A manifest is read into memory, so it records only this many entries, the largest.
RECORDED_ENTRIES = 10_000
#: a part is steady if it had about its size in this many backups
_STEADY_BACKUPS = 3


@dataclass(frozen=True, slots=True)
class Sizes:
    """The sizes in bytes of a backup and of its databases, paths and entries, by name.

    An entry is a top-level file or folder of a path, named by its full path. `entries` is None if they were
    not measured.
    """

    total: int
    databases: Mapping[str, int] = field(default_factory=dict)
    paths: Mapping[str, int] = field(default_factory=dict)
    entries: Mapping[str, int] | None = None

    @property
    def parts(self) -> dict[str, int]:
        """The sizes of the databases and the backed-up paths, by name."""
        return {**self.databases, **self.paths}

    @property
    def by_name(self) -> dict[str, int]:
        """All sizes in one map: databases, paths, entries, and the whole backup under the name `TOTAL`."""
        return {**self.parts, **(self.entries or {}), TOTAL: self.total}

    @property
    def fingerprint(self) -> str:
        """A digest of all names and rough sizes. If two backups share it, nothing has gone or halved."""
        # The bit length stands for the rough size: it always changes when a size halves.
        magnitudes = [f"{name} {length.bit_length()}" for name, length in sorted(self.by_name.items())]
        return digest(*magnitudes)

    def without(self, names: Collection[str]) -> Sizes:
        """Return the sizes that the backup would have without the named databases, paths and entries.

        A removed entry reduces the size of its path, and everything removed reduces the total.
        """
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
            total=max(0, self.total - removed),
            databases=databases,
            paths=paths,
            entries=None if self.entries is None else entries,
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
        """The loss in words, such as ``database shop has gone``."""
        subject = label(self.name, is_database=self.is_database)
        if self.after is None:
            return f"{subject} has gone"
        return f"{subject} has shrunk from {size(self.before)} to {size(self.after)}"


def label(name: str, *, is_database: bool) -> str:
    """Return how messages refer to a database, a path, or the whole backup (whose name is "")."""
    if is_database:
        return f"database {name}"
    return name or "the backup"


def path_of(entry: str) -> str:
    """Return the backed-up directory that a top-level file or folder is in: ``/srv`` for ``/srv/www``."""
    return entry.rpartition("/")[0]


def sizes_of(manifest: Manifest) -> Sizes:
    """Return the sizes of a backup's databases, directories and their top-level entries, from its manifest.

    The entries are None if the manifest has no `file_sizes`, as in those of earlier releases.
    """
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


def with_largest_entries(manifest: Manifest) -> Manifest:
    """Return the manifest with `file_sizes` limited to the backed-up paths and their largest entries.

    The limit is needed because a stored manifest is read into memory.
    """
    entries = Counter(sizes_of(manifest).entries)
    paths = {name: length for name, length in manifest.file_sizes.items() if name not in entries}
    return replace(manifest, file_sizes=paths | dict(entries.most_common(RECORDED_ENTRIES)))


def losses(before: Sizes, after: Sizes) -> list[SizeLoss]:
    """Return what has gone or shrunk to less than half between two backups, the largest loss first.

    A path or the whole backup is reported only if the losses inside it do not explain its shrinking. The
    result is empty if all losses together are no more than `NOISE_BYTES`.
    """
    remaining = after.by_name

    def losses_among(sizes: Mapping[str, int]) -> list[SizeLoss]:
        """Return a loss for each of these earlier sizes of which the later backup has less than half."""
        return [
            SizeLoss(name, length, remaining.get(name), is_database=name in before.databases)
            for name, length in sizes.items()
            if has_shrunk(remaining.get(name, 0), length)
        ]

    reported: list[SizeLoss] = []
    if before.entries and after.entries is not None:
        reported += losses_among(before.entries)
    unexplained = before.without({loss.name for loss in reported})
    reported += losses_among(unexplained.parts)
    unexplained = before.without({loss.name for loss in reported})
    reported += losses_among({TOTAL: unexplained.total})
    if sum(loss.lost for loss in reported) <= NOISE_BYTES:
        return []
    return sorted(reported, key=lambda loss: loss.lost, reverse=True)


def describe_losses(size_losses: Sequence[SizeLoss]) -> str:
    """Describe the first few losses for a message, and count the rest."""
    return some_of([loss.text for loss in size_losses])


def is_fluctuating(history: Sequence[int]) -> bool:
    """Return whether a size has fallen below half and recovered before, as a cache or a queue does."""
    for index in range(1, len(history) - 1):
        left_peak = max(history[:index])
        right_peak = max(history[index + 1 :])
        if has_shrunk(history[index], min(left_peak, right_peak)):
            return True
    return False


def is_steady(history: Sequence[int]) -> bool:
    """Return whether a database or path had a stable size, so that its shrinking deserves an alert.

    `history` holds its sizes before that, newest first, with 0 where it was absent. None of the last three
    may be below half of the newest, and the size must never have halved and recovered. Two sizes are enough,
    because a short retention may keep no more backups.
    """
    recent = history[:_STEADY_BACKUPS]
    return len(recent) > 1 and not has_shrunk(min(recent), recent[0]) and not is_fluctuating(history)
