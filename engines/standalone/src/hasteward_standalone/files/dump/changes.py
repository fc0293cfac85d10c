"""Finds the files that a backup has missed because they moved, or has read while they were rewritten.

Files that appear, vanish, grow at their end or are replaced by a rename are ordinary. The backup has each of
them as it was at some moment.
"""

from __future__ import annotations

import heapq
from array import array
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import NamedTuple

from hasteward import EngineContext, Place
from hasteward_standalone.files.collect.listing import FileStatus
from hasteward_standalone.files.collect.shell import ask_about_paths

#: restic reads a file up to this size at once, so it gets what a crash would have left
_READ_AT_ONCE = 512 * 1024
#: The beginning of a log stays as it is while the log grows. That of a database does not.
_CHECKSUM_OF_HEAD = 'head -c 65536 "$p" | cksum'
#: the beginning is compared for this many large files that were written within that many seconds
_MAX_BUSY_FILES = 200
_BUSY_SECONDS = 3600


class _Before(NamedTuple):
    """A file before the backup. Only hashes are kept, because there may be millions of files."""

    name: int
    place: int
    content: int
    size: int


def saved_as(path: str, mtime: int) -> int:
    """Return the hash by which a file in the backup is recognised. `path` is absolute."""
    return hash((path, mtime))


def _place(path: str, status: FileStatus) -> int:
    return hash((path, status.inode))


def _content(status: FileStatus) -> int:
    return hash((status.inode, status.size, status.mtime))


class Changes:
    """Compares the regular files before one pass of a backup with those after it. Paths are absolute."""

    def __init__(self, context: EngineContext, where: Place) -> None:
        self._context = context
        self._where = where
        self._before = array("q")
        #: the large files that were written last, each after its mtime, as a heap
        self._busy: list[tuple[int, str]] = []
        self._heads: dict[str, str] = {}
        #: the files whose inode has changed since the first look, as they are after the pass
        self._touched: dict[str, FileStatus] = {}

    def add_before(self, folder: str, status: FileStatus, now: int) -> None:
        """Note a file of `folder` before the pass. `now` is the time on its machine."""
        path = f"{folder}/{status.path}"
        self._before.extend(
            (saved_as(path, status.mtime), _place(path, status), _content(status), status.size)
        )
        if status.size > _READ_AT_ONCE and status.mtime > now - _BUSY_SECONDS:
            heapq.heappush(self._busy, (status.mtime, path))
            if len(self._busy) > _MAX_BUSY_FILES:
                heapq.heappop(self._busy)

    def begin(self) -> None:
        """Note how the files that are being written begin. Call this just before they are saved."""
        self._heads = self._read_heads([path for _, path in self._busy])

    def add_after(self, folder: str, status: FileStatus, begun: int) -> None:
        """Note a file of `folder` after the pass. `begun` is when the look before it began."""
        # File systems take their time from a clock that lags a little.
        if status.ctime >= begun - 1:
            self._touched[f"{folder}/{status.path}"] = status

    def missed(self, list_saved: Callable[[], Iterable[int]]) -> list[str]:
        """Return the files that existed throughout, but were renamed, and are saved under neither name.

        `list_saved` gives `saved_as` of each file in the backup. It is called only if a file was renamed.
        """
        former_names: dict[int, set[int]] = {_content(status): set() for status in self._touched.values()}
        for before in self._files_before() if former_names else ():
            if before.content in former_names:
                former_names[before.content].add(before.name)
        renamed = {}
        for path, status in self._touched.items():
            name = saved_as(path, status.mtime)
            former = former_names[_content(status)]
            if former and name not in former:
                renamed[path] = {name, *former}
        if not renamed:
            return []
        saved = set().union(*renamed.values()).intersection(list_saved())
        return sorted(path for path, names in renamed.items() if not names & saved)

    def rewritten(self, changed: Collection[str], *, while_read: bool) -> list[str]:
        """Return those of the `changed` files that were written in place, and not merely appended to.

        With `while_read`, each is known to have changed while it was read. Otherwise it has changed at some
        time during the pass, which cannot tear a file that is read at once.
        """
        by_place = {_place(path, self._touched[path]): path for path in changed if path in self._touched}
        rewritten = []
        grown = []
        for before in self._files_before() if by_place else ():
            path = by_place.get(before.place)
            if path is None or not (while_read or before.size > _READ_AT_ONCE):
                continue
            if self._touched[path].size <= before.size:
                rewritten.append(path)
            elif path in self._heads:
                grown.append(path)
        rewritten += [path for path, head in self._read_heads(grown).items() if head != self._heads[path]]
        return sorted(rewritten)

    def has_changed(self, paths: Iterable[str]) -> bool:
        """Return whether one of these files is new, or has another size or mtime than before the pass."""
        now = {_content(self._touched[path]) for path in paths if path in self._touched}
        return bool(now and now.difference(before.content for before in self._files_before()))

    def _files_before(self) -> Iterator[_Before]:
        numbers = iter(self._before)
        return map(_Before, numbers, numbers, numbers, numbers, strict=True)

    def _read_heads(self, paths: list[str]) -> dict[str, str]:
        checksums = ask_about_paths(self._context, self._where, _CHECKSUM_OF_HEAD, paths)
        return dict(zip(paths, checksums, strict=True))
