"""Decides which entries a restore of a part of a directory replaces. Pure.

A directory that holds something that stays is *entered*: it stays too, and its entries are replaced one by
one. Every other entry is replaced as a whole.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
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


@dataclass(frozen=True, slots=True)
class Scope:
    """The `paths` that a swap exchanges. Of the entered directories in `complete` that is every entry which
    does not match `exclude`. These patterns are relative to the saved directory, the others to its
    subdirectory `below`.
    """

    paths: tuple[str, ...]
    complete: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    below: str = ""

    @property
    def partial(self) -> bool:
        """Whether it leaves out more than `exclude`."""
        return "" not in self.complete

    def within(self, below: str, parts: Collection[str]) -> Scope:
        """Its share for one of the `parts`, each of which has a swap of its own."""

        def share(paths: Iterable[str]) -> tuple[str, ...]:
            return tuple(
                path.removeprefix(below).removeprefix("/")
                for path in paths
                if next((part for part in (path, *above(path)) if part in parts), "") == below
            )

        others = Patterns.exactly(part for part in parts if part and parent(part) == below)
        return Scope(share(self.paths), share(self.complete), (*self.exclude, *others.relative), below)


def with_sidecar_names(*listings: Listing) -> list[str]:
    """The files beside which another is named as if they were SQLite databases."""
    files = {path for listing in listings for path, folder in listing.items() if not folder}
    return sorted({path.rpartition("-")[0] for path in files if path.endswith(SIDECARS)} & files)


def selected(wanted: Wanted, extracted: Listing) -> dict[str, bool]:
    """Without what is excluded, and what only has the name of a sidecar. A database brings its sidecars, even
    excluded ones: they are there only if it was saved as files, and then hold commits.
    """
    paths = {path for path in extracted if wanted.includes(path) and not wanted.exclude.matches(path)}
    paths |= {path + end for path in paths.intersection(wanted.databases) for end in SIDECARS}
    paths |= {folder for path in paths for folder in above(path)}
    return {path: folder for path, folder in extracted.items() if path in paths}


def replaced(
    wanted: Wanted, live: Listing, saved: Listing, *, parts: Collection[str], left: Collection[str]
) -> Scope | None:
    """What to move out of `live` and in from `saved`; None if that is everything.

    `parts` are directories that are entered in any case, and `left` are entries that cannot be replaced.
    """
    staying = list(filter(wanted.exclude.begins_at, live))
    if not wanted.include and not staying:
        return None
    entered = {"", *parts, *(folder for path in staying for folder in above(path))}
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
    chosen |= {path for path in live if not wanted.include or ("/" in path and wanted.includes(parent(path)))}
    exclude = wanted.exclude | Patterns.exactly(left)
    paths = {path for path in chosen if parent(path) in entered and path not in entered}
    paths = {path for path in paths if not exclude.matches(path)}
    # a sidecar is replaced if, and only if, its database is; one that does not exist yet is for an undo
    sidecars = {path + end: path for path in wanted.databases for end in SIDECARS}
    paths = (paths - sidecars.keys()) | {sidecar for sidecar, path in sidecars.items() if path in paths}
    complete = (path for path in entered if (wanted.includes(path) if path else not wanted.include))
    return Scope(tuple(sorted(paths)), tuple(sorted(complete)), exclude.relative)


def parent(path: str) -> str:
    """The directory of a relative path; "" at the top."""
    return path.rpartition("/")[0]


def above(path: str) -> Iterator[str]:
    """The directories above a relative path, nearest first."""
    while path := parent(path):
        yield path
