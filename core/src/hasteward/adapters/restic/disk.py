"""The space of a repository in a directory: how much is free, and how to get some without writing.

Before restic deletes anything, it writes a lock and a new index. A reserve holds the bytes and inodes for
them. Its files lie beside restic's folders, where restic does not look.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from itertools import accumulate, islice
from pathlib import Path

from hasteward.adapters.restic.location import local_path
from hasteward.domain.space import PACK_BYTES, Space, shortage

_RESERVE_FILES = 4
#: a file of the reserve has a multiple of this size
_PIECE = 64 * 1024
#: the part of the reserve for rewriting packs: an eighth of the data, up to this
_REPACK_BYTES, _REPACK_SHARE = 2 * PACK_BYTES, 8
_PACKS_MEASURED = 500
#: a failed backup deletes the packs that it was writing, so this much can be free afterwards
_IN_FLIGHT = 8 * PACK_BYTES
#: in the name of a file that restic has not finished
_PARTIAL = "-tmp-"


def space_at(path: Path) -> Space | None:
    """That of the file system of `path`; None if it does not tell."""
    try:
        stat = os.statvfs(path)
    except OSError:
        return None
    if not stat.f_blocks:
        return None
    inodes = stat.f_favail if stat.f_files else None
    return Space(stat.f_blocks * stat.f_frsize, stat.f_bavail * stat.f_frsize, inodes)


def disk_of(location: str) -> Disk | None:
    """None for a remote repository."""
    path = local_path(location)
    return Disk(path) if path else None


@dataclass(frozen=True, slots=True)
class Disk:
    """The directory of a repository. What cannot be read or changed there is left out without an error."""

    path: Path

    def space(self) -> Space | None:
        """That of its file system."""
        return space_at(self.path)

    def is_tight(self) -> bool:
        """Whether no more is free than after a backup that has filled the file system."""
        space = self.space()
        return bool(space and shortage(space, _IN_FLIGHT))

    def index_size(self) -> int:
        """A prune may write this much before it deletes the old index."""
        return sum(map(_size, self._files("index/*")))

    @property
    def index_mark(self) -> Path:
        """An empty file that exists from before the index is deleted until it is whole again."""
        return self.path / "hasteward-rebuilding-index"

    def may_lack_index(self) -> bool:
        """Whether `index_mark` exists."""
        return os.path.lexists(self.index_mark)

    def keep_reserve(self) -> None:
        """Create or enlarge the reserve, if at least as much stays free."""
        repack = 0
        for data in accumulate(map(_size, islice(self._files("data/*/*"), _PACKS_MEASURED))):
            if (repack := min(data // _REPACK_SHARE, _REPACK_BYTES)) == _REPACK_BYTES:
                break
        pieces = 1 + (2 * self.index_size() + repack) // (_RESERVE_FILES * _PIECE)
        small = [file for file in self._reserve if _size(file) < pieces * _PIECE]
        space = self.space()
        if not space or shortage(space, 2 * sum(pieces * _PIECE - _size(file) for file in small)):
            return
        for file in small:
            _fill(file, pieces)

    def keep_least_reserve(self) -> None:
        """Take the room for a lock and an index, or what there is of it, before another writer does."""
        if not _size(self._reserve[0]):
            _fill(self._reserve[0], 2 + self.index_size() // _PIECE)

    def release_reserve(self) -> bool:
        """Delete it, and the partial files of a restic that was killed. False if there were none."""
        partial = (self._files(f"{folder}/*{_PARTIAL}*") for folder in ("data/*", "index", "snapshots"))
        return self._remove([*self._reserve, *(file for files in partial for file in files)], Path.unlink)

    def remove_empty_folders(self) -> bool:
        """Each takes an inode, and on ext4 a block; restic creates those that it needs. False if none was."""
        return self._remove(list(self._files("data/??")), Path.rmdir)

    def remove_snapshots(self, ids: Iterable[str]) -> list[str]:
        """What ``restic forget`` does, without writing a lock. No other snapshot depends on these files, and
        their data stays until a prune has its lock. Returns the ids of those that are left.
        """
        files = [self.path / "snapshots" / name for name in ids]
        self._remove(files, Path.unlink)
        return [file.name for file in files if os.path.lexists(file)]

    @property
    def _reserve(self) -> list[Path]:
        return [self.path / f"hasteward-reserve-{number}" for number in range(_RESERVE_FILES)]

    def _remove(self, paths: Iterable[Path], remove: Callable[[Path], None]) -> bool:
        """Stops as soon as any restic has a lock: it may be using them."""
        removed = False
        for path in paths:
            if any(_PARTIAL not in lock.name and _size(lock) for lock in self._files("locks/*")):
                break
            with suppress(OSError):
                remove(path)
                removed = True
        return removed

    def _files(self, pattern: str) -> Iterator[Path]:
        with suppress(OSError):
            yield from self.path.glob(pattern)


def _fill(file: Path, pieces: int) -> None:
    with suppress(OSError):
        # a new file: the old one may be another user's, or a link
        file.unlink(missing_ok=True)
        with file.open("xb", buffering=0) as stream:
            # zeros take no space where the file system compresses
            stream.writelines(os.urandom(_PIECE) for _ in range(pieces))


def _size(file: Path) -> int:
    try:
        return file.stat().st_size
    except OSError:
        return 0
