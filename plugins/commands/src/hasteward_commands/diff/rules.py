"""Compare two backups by their manifests."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from hasteward.domain.backups.sizes import Sizes, comparable_sizes, sizes_of
from hasteward.domain.snapshots.dump_catalog import DumpCatalog, Statistic
from hasteward.domain.snapshots.manifest import Manifest

#: sizes or counts, keyed by database ("" for a section) and name
Numbers = Mapping[tuple[str, str], int]


@dataclass(frozen=True, slots=True)
class Change:
    """A size or count that differs between two backups.

    `before` or `after` is None if the item does not exist in that backup. `within` is the database, if any.
    """

    within: str
    name: str
    before: int | None
    after: int | None

    @property
    def by(self) -> int:
        """The growth, negative for a decrease. A missing item counts as 0."""
        return (self.after or 0) - (self.before or 0)


def changes(before: Numbers, after: Numbers) -> tuple[Change, ...]:
    """Return the numbers that differ, largest difference first."""
    differences = []
    for key in sorted(before.keys() | after.keys()):
        if before.get(key) != after.get(key):
            database, name = key
            differences.append(Change(database, name, before.get(key), after.get(key)))
    return tuple(sorted(differences, key=lambda change: -abs(change.by)))


def section_sizes(manifest: Manifest) -> Numbers:
    """Return the size of each section of the dump in bytes. Each database is a section."""
    return {("", section.key): section.length for section in manifest.sections}


def saved_changes(older: Manifest, newer: Manifest) -> tuple[Change, ...]:
    """Return how the saved data has changed, by table or top-level file, or else by database or path.

    On disk, a table whose rows were deleted keeps its size, or even grows.
    """
    before, after = comparable_sizes(older, newer), sizes_of(newer)
    itemized = before.member_kinds.keys() & after.member_kinds.keys()

    def numbers(sizes: Sizes) -> Numbers:
        return {
            (part.container, part.member): size
            for part, size in sizes.by_part.items()
            if part.container and bool(part.member) == (part.container in itemized)
        }

    return changes(numbers(before), numbers(after))


def catalog_numbers(manifest: Manifest, statistic: Statistic) -> Numbers:
    """Return a statistic of all databases: ``sizes`` (bytes by table) or ``counts`` (objects by kind)."""
    return DumpCatalog(manifest.catalog).statistic(statistic)


def display_path(path: str, manifests: Iterable[Manifest]) -> str:
    """Translate a path in a snapshot to a path that starts with the name of its backed-up directory or file.

    Returns "" if the path is in none of the manifests' directories.
    """
    for manifest in manifests:
        for name, stored_path in DumpCatalog(manifest.catalog).directories.items():
            if f"{path}/".startswith(f"{stored_path}/"):
                return name + path.removeprefix(stored_path)
    return ""
