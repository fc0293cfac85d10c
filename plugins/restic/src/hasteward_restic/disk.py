"""The space of a repository in a directory: how much is free, and how to get some without writing.

Before restic deletes anything, it writes a lock and a new index. A reserve holds the bytes and inodes for
them. Its files lie beside restic's folders, where restic does not look.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

from hasteward.adapters.location import local_path
from hasteward_restic.free_space import PACK_BYTES, Space, shortage

_RESERVE_FILES = 4
#: a file of the reserve has a multiple of this size
_PIECE = 64 * 1024
#: the part of the reserve for rewriting packs: an eighth of the data, up to this
_REPACK_BYTES = 2 * PACK_BYTES
_REPACK_SHARE = 8
_PACKS_MEASURED = 500
#: a failed backup deletes the packs that it was writing, so this much can be free afterwards
_IN_FLIGHT = 8 * PACK_BYTES
#: in the name of a file that restic has not finished
_PARTIAL = "-tmp-"


def space_at(path: Path) -> Space | None:
    """Return the size, free bytes and free inodes of the file system of `path`, or None if unknown."""
    try:
        stat = os.statvfs(path)
    except OSError:
        return None
    if not stat.f_blocks:
        return None
    inodes = stat.f_favail if stat.f_files else None
    return Space(stat.f_blocks * stat.f_frsize, stat.f_bavail * stat.f_frsize, inodes)


def disk_of(location: str) -> Disk | None:
    """Return the directory of a local repository, or None for a remote repository."""
    path = local_path(location)
    return Disk(path) if path else None


@dataclass(frozen=True, slots=True)
class Disk:
    """The directory of a repository. What cannot be read or changed there is left out without an error."""

    path: Path

    def space(self) -> Space | None:
        """Return the size and free space of the repository's file system, or None if unknown."""
        return space_at(self.path)

    def is_tight(self) -> bool:
        """Return whether the file system is practically full.

        A backup that fills it deletes its unfinished packs, so a little space may still be free.
        """
        space = self.space()
        return bool(space and shortage(space, _IN_FLIGHT))

    def index_size(self) -> int:
        """Return the bytes of restic's index. A prune may write this much before it deletes the old index."""
        return sum(map(_size_or_zero, self._glob("index/*")))

    @property
    def index_mark(self) -> Path:
        """The path of the marker file that exists while the index is being deleted and rebuilt."""
        return self.path / "hasteward-rebuilding-index"

    def may_lack_index(self) -> bool:
        """Return whether a rebuild of the index was started and has not finished."""
        return os.path.lexists(self.index_mark)

    def keep_reserve(self) -> None:
        """Create or enlarge the reserve files, whose deletion lets a prune run on a full disk.

        Nothing is written unless at least as much space stays free as is taken.
        """
        reserve_bytes = self._repack_bytes() + 2 * self.index_size()
        pieces = 1 + reserve_bytes // (_RESERVE_FILES * _PIECE)
        file_size = pieces * _PIECE
        too_small = [file for file in self._reserve_files if _size_or_zero(file) < file_size]
        space = self.space()
        if not space:
            return
        missing_bytes = sum(file_size - _size_or_zero(file) for file in too_small)
        if shortage(space, 2 * missing_bytes):
            return
        for file in too_small:
            _write_reserve_file(file, pieces)

    def _repack_bytes(self) -> int:
        """Return the space to reserve for rewriting packs: a share of the data, up to a limit."""
        data_bytes = 0
        for pack in islice(self._glob("data/*/*"), _PACKS_MEASURED):
            data_bytes += _size_or_zero(pack)
            if data_bytes // _REPACK_SHARE >= _REPACK_BYTES:
                return _REPACK_BYTES
        return data_bytes // _REPACK_SHARE

    def keep_least_reserve(self) -> None:
        """Write a minimal reserve file if there is none, before another writer takes the free space.

        It is just large enough that deleting it lets a later prune write its lock and a new index.
        """
        if not _size_or_zero(self._reserve_files[0]):
            _write_reserve_file(self._reserve_files[0], 2 + self.index_size() // _PIECE)

    def release_reserve(self) -> bool:
        """Free space by deleting the reserve files and the partial files of a killed restic.

        Return whether anything was deleted.
        """
        files = list(self._reserve_files)
        for folder in ("data/*", "index", "snapshots"):
            files.extend(self._glob(f"{folder}/*{_PARTIAL}*"))
        return self._remove_while_unlocked(files, Path.unlink)

    def remove_empty_folders(self) -> bool:
        """Free space by removing empty data folders, and return whether any was removed.

        Each folder takes an inode, and on ext4 a block. Restic recreates the folders that it needs.
        """
        return self._remove_while_unlocked(list(self._glob("data/??")), Path.rmdir)

    def remove_snapshots(self, ids: Iterable[str]) -> list[str]:
        """Delete snapshot files directly, and return the ids of the snapshots that could not be deleted.

        This is ``restic forget`` without writing a lock, for a full disk. It is safe because no other
        snapshot depends on these files, and their data stays until a prune has its lock.
        """
        files = [self.path / "snapshots" / name for name in ids]
        self._remove_while_unlocked(files, Path.unlink)
        return [file.name for file in files if os.path.lexists(file)]

    def has_snapshots(self, ids: Iterable[str]) -> bool:
        """Return whether the files of all these snapshots exist."""
        return all(_size_or_zero(self.path / "snapshots" / name) for name in ids)

    def is_locked(self) -> bool:
        """Return whether any restic holds a lock, or has left its lock behind."""
        return any(_PARTIAL not in lock.name and _size_or_zero(lock) for lock in self._glob("locks/*"))

    @property
    def _reserve_files(self) -> list[Path]:
        return [self.path / f"hasteward-reserve-{number}" for number in range(_RESERVE_FILES)]

    def _remove_while_unlocked(self, paths: Iterable[Path], remove: Callable[[Path], None]) -> bool:
        """Call `remove` on each path, ignoring errors, and return whether any path was removed.

        Stop as soon as any restic holds a lock, because it may be using these paths.
        """
        removed = False
        for path in paths:
            if self.is_locked():
                break
            with suppress(OSError):
                remove(path)
                removed = True
        return removed

    def _glob(self, pattern: str) -> Iterator[Path]:
        with suppress(OSError):
            yield from self.path.glob(pattern)


def _write_reserve_file(file: Path, pieces: int) -> None:
    """Recreate a reserve file with `pieces` blocks of random bytes, or as many as fit."""
    with suppress(OSError):
        # a new file: the old one may be another user's, or a link
        file.unlink(missing_ok=True)
        with file.open("xb", buffering=0) as stream:
            # zeros take no space where the file system compresses
            stream.writelines(os.urandom(_PIECE) for _ in range(pieces))


def _size_or_zero(file: Path) -> int:
    try:
        return file.stat().st_size
    except OSError:
        return 0
