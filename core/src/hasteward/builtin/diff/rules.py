"""Compare two backups by their manifests."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from hasteward.domain.manifest import Manifest

Numbers = Mapping[tuple[str, str], int]


@dataclass(frozen=True, slots=True)
class Change:
    """A number that differs; None if the item does not exist in that backup. `within` is the database, if
    any.
    """

    within: str
    name: str
    before: int | None
    after: int | None

    @property
    def by(self) -> int:
        """The difference."""
        return (self.after or 0) - (self.before or 0)


def changes(before: Numbers, after: Numbers) -> tuple[Change, ...]:
    """The numbers that differ, largest difference first."""
    found = [Change(*key, before.get(key), after.get(key)) for key in sorted(before.keys() | after.keys())]
    return tuple(sorted((one for one in found if one.before != one.after), key=lambda one: -abs(one.by)))


def sections(manifest: Manifest) -> Numbers:
    """The size of each section of the dump in bytes. Each database is a section."""
    return {("", section.key): section.length for section in manifest.sections}


def recorded(manifest: Manifest, what: str) -> Numbers:
    """``sizes`` (bytes on disk, by table) or ``counts`` (objects, by kind) of each database."""
    return {
        (database, name): int(number)
        for database, entry in _databases(manifest)
        for name, number in (entry.get(what) or {}).items()
    }


def named(path: str, manifests: Iterable[Manifest]) -> str:
    """A path of a tree, below the name of its directory; "" if it is in none of the directories."""
    for manifest in manifests:
        for name, saved in (manifest.catalog.get("directories") or {}).items():
            if path.startswith(f"{saved}/"):
                return str(name) + path.removeprefix(saved)
    return ""


def _databases(manifest: Manifest) -> Iterator[tuple[str, Mapping[str, Any]]]:
    """The databases in the catalog, whose key is different for each engine."""
    for group in manifest.catalog.values():
        if isinstance(group, Mapping):
            for name, entry in group.items():
                if isinstance(entry, Mapping):
                    yield name, entry
