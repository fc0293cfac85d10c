"""Decides which entries a restore of a part of a directory replaces. Pure.

A directory that holds something that stays is *entered*: it stays too, and its entries are replaced one by
one. Every other entry is replaced as a whole.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from hasteward import Refused
from hasteward_standalone.facts.patterns import Patterns

#: what SQLite keeps beside a database. Next to another version of the database, they would corrupt it.
SIDECARS = ("-wal", "-shm", "-journal")
#: the paths below a directory, and whether each is a directory
Listing = Mapping[str, bool]


@dataclass(frozen=True, slots=True)
class Wanted:
    """What to restore of a directory: what matches `include`, or everything, except what matches `exclude`.

    `databases` are its SQLite databases.
    """

    include: Patterns
    exclude: Patterns
    databases: Collection[str] = ()

    def includes(self, path: str) -> bool:
        """Whether `include` selects it."""
        return not self.include or self.include.matches(path)

    @property
    def extracted(self) -> Patterns:
        """`include`, and the sidecars of what it selects."""
        ends = ("", *SIDECARS)
        return Patterns(tuple(pattern + end for pattern in self.include.relative for end in ends))


def replaced(
    wanted: Wanted, live: Listing, saved: Listing, *, parts: Collection[str], left: Collection[str]
) -> list[str] | None:
    """The paths to move out of `live` and in from `saved`; None if that is all of them.

    `parts` are directories that are entered in any case, and `left` are entries that cannot be replaced.
    """
    staying = list(filter(wanted.exclude.begins_at, live))
    if not wanted.include and not staying:
        return None
    entered = {"", *parts, *(above for path in staying for above in _above(path))}
    entered |= {
        path for path, folder in saved.items() if folder and path in live and not wanted.includes(path)
    }
    for path in sorted(entered & live.keys() & saved.keys()):
        if not (live[path] and saved[path]):
            raise Refused(
                f"{path} is a directory only in the {'live files' if live[path] else 'backup'}, so the"
                " restore cannot replace a part of it",
                hint="move it away, then run this again",
                code="restore.files",
            )
    chosen = {path for path in saved if saved[path] or wanted.includes(path)}
    chosen |= {
        path for path in live if not wanted.include or ("/" in path and wanted.includes(_parent(path)))
    }
    paths = {
        path
        for path in chosen
        if _parent(path) in entered and path not in entered and not wanted.exclude.matches(path)
    }
    return sorted(_with_sidecars(paths - set(left), live, saved, wanted.databases))


def _with_sidecars(paths: set[str], live: Listing, saved: Listing, databases: Collection[str]) -> set[str]:
    """A sidecar is replaced if, and only if, its database is. One that does not exist yet is for an undo."""
    files = {path for listing in (live, saved) for path, folder in listing.items() if not folder}
    sidecars = {
        path + end: path for path in files for end in SIDECARS if path in databases or path + end in files
    }
    return (paths - sidecars.keys()) | {sidecar for sidecar, path in sidecars.items() if path in paths}


def _parent(path: str) -> str:
    return path.rpartition("/")[0]


def _above(path: str) -> Iterator[str]:
    while path := _parent(path):
        yield path
