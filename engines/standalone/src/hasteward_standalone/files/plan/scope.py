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
class FileSelection:
    """What to restore of a directory: what matches `include`, or everything, except what matches `exclude`.

    `databases` are its SQLite databases.
    """

    include: Patterns
    exclude: Patterns
    databases: Collection[str] = ()

    def includes(self, path: str) -> bool:
        """Return whether the path matches `include`. Without such patterns, every path is included."""
        return not self.include or self.include.matches(path)

    @property
    def extracted(self) -> Patterns:
        """The patterns to extract from the backup: `include`, and the SQLite sidecars of what it matches."""
        patterns = []
        for pattern in self.include.relative:
            patterns += [pattern + suffix for suffix in ("", *SIDECARS)]
        return Patterns(tuple(patterns))


@dataclass(frozen=True, slots=True)
class SwapScope:
    """The `paths` that a swap exchanges, if it does not exchange the whole directory.

    In the directories listed in `complete` ("" is the top), every entry is exchanged unless it matches
    `exclude`. These patterns are relative to the saved directory. `paths` and `complete` are relative to its
    subdirectory `below`.
    """

    paths: tuple[str, ...]
    complete: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    below: str = ""

    @property
    def partial(self) -> bool:
        """Whether only selected paths are swapped, as opposed to everything that is not excluded."""
        return "" not in self.complete

    def takes(self, path: str) -> bool:
        """Return whether the swap exchanges the file at this relative path."""
        above = (*ancestors(path), "")
        is_chosen = path in self.paths or not {*self.paths, *self.complete}.isdisjoint(above)
        return is_chosen and not Patterns(self.exclude).matches(f"{self.below}/{path}".lstrip("/"))

    def within(self, below: str, parts: Collection[str]) -> SwapScope:
        """Return the scope for the separate swap of the subdirectory `below`, with paths relative to it.

        `parts` are all directories that have a swap of their own, such as mounted volumes. Each path belongs
        to the innermost part that contains it. The parts directly inside `below` are excluded, so that they
        stay in place.
        """

        def innermost_part(path: str) -> str:
            """Return the nearest separately swapped directory at or above `path`; "" for the top."""
            return next((part for part in (path, *ancestors(path)) if part in parts), "")

        def share(paths: Iterable[str]) -> tuple[str, ...]:
            """Return the paths that belong to the part `below`, relative to it."""
            own = (path for path in paths if innermost_part(path) == below)
            return tuple(path.removeprefix(below).removeprefix("/") for path in own)

        inner_parts = Patterns.exactly(part for part in parts if part and parent(part) == below)
        return SwapScope(
            share(self.paths), share(self.complete), (*self.exclude, *inner_parts.relative), below
        )


def with_sidecar_names(*listings: Listing) -> list[str]:
    """Return the files that may be SQLite databases, because a -wal, -shm or -journal file is beside them."""
    files: set[str] = set()
    for listing in listings:
        files.update(path for path, is_directory in listing.items() if not is_directory)
    stems = {path.rpartition("-")[0] for path in files if path.endswith(SIDECARS)}
    return sorted(stems & files)


def sidecars_of(databases: Iterable[str]) -> dict[str, str]:
    """Return the path of every possible sidecar of these SQLite databases, mapped to its database."""
    sidecars = {}
    for database in databases:
        for suffix in SIDECARS:
            sidecars[database + suffix] = database
    return sidecars


def entries_to_restore(wanted: FileSelection, extracted: Listing) -> dict[str, bool]:
    """Return the extracted entries that are to be restored, with their parent directories.

    A SQLite database brings its sidecars, even if they are excluded: they exist only if it was saved as plain
    files, and then they hold commits. A file that is merely named like a sidecar is not brought along.
    """
    paths = {path for path in extracted if wanted.includes(path) and not wanted.exclude.matches(path)}
    paths.update(sidecars_of(paths.intersection(wanted.databases)))
    paths |= all_ancestors(paths)
    return {path: is_directory for path, is_directory in extracted.items() if path in paths}


def swap_scope(
    wanted: FileSelection, live: Listing, saved: Listing, *, parts: Collection[str], left: Collection[str]
) -> SwapScope | None:
    """Return the entries that a restore moves out of `live` and in from `saved`; None if it moves them all.

    A directory that holds something that stays is *entered*: it stays too, and its entries are replaced one
    by one. `parts` (volumes and their parents) are always entered. The entries in `left`, such as mounted
    files, cannot be replaced. Raise Refused if a path to enter is a directory on one side only.
    """
    staying = list(filter(wanted.exclude.begins_at, live))
    if not wanted.include and not staying:
        return None
    entered = {"", *parts, *all_ancestors(staying)}
    entered |= {
        path
        for path, is_directory in saved.items()
        if is_directory and path in live and not wanted.includes(path)
    }
    for path in sorted(entered & live.keys() & saved.keys()):
        if not (live[path] and saved[path]):
            raise Refused(
                f"{path} is a directory only in the {'live files' if live[path] else 'backup'}, so the"
                " restore cannot replace a part of it",
                hint="move it away, then run this again",
                code="restore.files",
            )
    # Saved entries move in. A live entry that the backup lacks moves out only if its whole directory is
    # restored.
    chosen = {path for path in saved if saved[path] or wanted.includes(path)}
    chosen |= {path for path in live if not wanted.include or ("/" in path and wanted.includes(parent(path)))}
    exclude = wanted.exclude | Patterns.exactly(left)
    paths = {path for path in chosen if parent(path) in entered and path not in entered}
    paths = {path for path in paths if not exclude.matches(path)}
    # A sidecar is replaced if, and only if, its database is. Missing sidecars are listed too, for an undo.
    sidecars = sidecars_of(wanted.databases)
    paths = (paths - sidecars.keys()) | {sidecar for sidecar, path in sidecars.items() if path in paths}
    complete = (path for path in entered if (wanted.includes(path) if path else not wanted.include))
    return SwapScope(tuple(sorted(paths)), tuple(sorted(complete)), exclude.relative)


def parent(path: str) -> str:
    """Return the directory of a relative path; "" at the top."""
    return path.rpartition("/")[0]


def ancestors(path: str) -> Iterator[str]:
    """Yield the directories above a relative path, nearest first."""
    while path := parent(path):
        yield path


def all_ancestors(paths: Iterable[str]) -> set[str]:
    """Return every directory that is above any of these relative paths."""
    directories: set[str] = set()
    for path in paths:
        directories.update(ancestors(path))
    return directories
