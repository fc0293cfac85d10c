"""Lists what is in a directory: on this machine in this process, elsewhere with find."""

from __future__ import annotations

import contextlib
import os
import stat
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from hasteward import Algorithm, EngineContext, Place, download
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.files.collect.acl import acl_owners
from hasteward_standalone.files.collect.outline import SERVER_FILES, Outline
from hasteward_standalone.files.collect.scripts import reading_argv
from hasteward_standalone.files.collect.shell import PREFIX

#: Prints the directories, an empty name, then all other entries. Unreadable entries are not reported here.
_FIND = f"""trap 'exit 143' TERM
cd -- "$1" && find . -prune -print0 || exit
find . -name '{PREFIX}*' -prune -o -type d -print0 2>/dev/null
printf '\\0'
find . -name '{PREFIX}*' -prune -o ! -type d -print0 2>/dev/null
exit 0"""
#: Prints records such as ``81a4 1024 1767225600 1767225600 131 ./a.pdf/``: the mode in hexadecimal, size,
#: mtime, ctime, inode and name. In a minimal image without find or stat, it prints only an empty line.
_STATUS = f"""cd -- "$1" || exit
find . -name '{PREFIX}*' -prune -o -exec stat -c '%f %s %Y %Z %i %n/' {{}} + 2>/dev/null
echo"""


class FileStatus(NamedTuple):
    """What stat says of the entry `path`, which is relative to its directory. Times are in whole seconds."""

    path: str
    mode: int
    size: int
    mtime: int
    ctime: int
    inode: int

    @classmethod
    def of(cls, path: str, status: os.stat_result) -> FileStatus:
        """Convert the status of a file of this machine."""
        mtime = status.st_mtime_ns // 10**9
        return cls(path, status.st_mode, status.st_size, mtime, status.st_ctime_ns // 10**9, status.st_ino)


@dataclass(frozen=True, slots=True)
class Finder:
    """Lists directories in `where`; `algorithm` is the digest available there."""

    context: EngineContext
    where: Place
    algorithm: Algorithm

    def walk(self, folder: str, take: Callable[[str, bool], object]) -> None:
        """Call ``take(path, is_directory)`` for each path below `folder`, except hasteward's own files."""
        unfinished_name = b""
        is_directory = True

        def write(data: bytes | memoryview) -> None:
            """Split the next chunk of find's output into names, and pass them to `take`."""
            nonlocal unfinished_name, is_directory
            *names, unfinished_name = (unfinished_name + data).split(b"\0")
            for name in names:
                if not name:  # the separator between the directories and the other entries
                    is_directory = False
                elif name.startswith(b"./"):
                    take(name[2:].decode("utf-8", "surrogateescape"), is_directory)

        argv = ["sh", "-c", _FIND, "sh", folder]
        what = f"the list of the files in {folder}"
        download(self.context, self.where, argv, write, what=what, algorithm=self.algorithm)

    def stat_all(self, folder: str, exclude: Patterns, take: Callable[[FileStatus], object]) -> bool:
        """Call `take` for each entry below `folder` that is not excluded.

        Return False if the directory cannot be listed, as in an image without find or stat.
        """
        unfinished_record = b""

        def write(data: bytes | memoryview) -> None:
            """Split the next chunk of the output into records. A name may have line breaks."""
            nonlocal unfinished_record
            *records, unfinished_record = (unfinished_record + data).split(b"/\n")
            for record in records:
                status = _parse_status(record.decode("utf-8", "surrogateescape"))
                if status and not exclude.matches(status.path):
                    take(status)

        argv = reading_argv(_STATUS, folder)
        what = f"the sizes in {folder}"
        listing = download(self.context, self.where, argv, write, what=what, algorithm=self.algorithm)
        return listing.length > len("\n")

    def all(self, folder: str) -> dict[str, bool]:
        """Return every relative path below `folder`, mapped to whether it is a directory."""
        listing: dict[str, bool] = {}
        self.walk(folder, listing.__setitem__)
        return listing


def _parse_status(record: str) -> FileStatus | None:
    """Parse a record of `_STATUS`. Return None for the directory itself."""
    figures, _, path = record.partition(" ./")
    try:
        mode, *numbers = figures.split(" ")
        size, mtime, ctime, inode = map(int, numbers)
        return FileStatus(path, int(mode, 16) & 0xFFFF, size, mtime, ctime, inode) if path else None
    except ValueError:
        return None


def local_files(
    folder: str,
    exclude: Patterns,
    excluded: list[str],
    nested: set[str],
    outline: Outline,
    *,
    with_acls: bool = True,
) -> Iterator[tuple[str, os.stat_result]]:
    """Yield the relative path and the status of each regular file below a directory of this machine.

    The walk also fills three arguments: `excluded` gets the paths that match `exclude`, `nested` the
    subdirectories that contain hasteward's own files, and `outline` the inodes, links, owners and server
    files. Unreadable entries are skipped, because restic reports them.
    """
    outline.time = int(time.time())
    waiting = [""]
    while waiting:
        below = waiting.pop()
        with contextlib.suppress(OSError), os.scandir(f"{folder}/{below}") as entries:
            for entry in entries:
                path = below + entry.name
                if entry.name.startswith(PREFIX):
                    nested.update([below[:-1]] if below else [])
                    continue
                if exclude.relative and exclude.matches(path):
                    excluded.append(path)
                    continue
                try:
                    status = entry.stat(follow_symlinks=False)
                except OSError:
                    continue
                _add_to_outline(outline, entry, path, status, with_acls=with_acls)
                if stat.S_ISDIR(status.st_mode):
                    waiting.append(f"{path}/")
                elif stat.S_ISREG(status.st_mode):
                    yield path, status


def _add_to_outline(
    outline: Outline, entry: os.DirEntry[str], path: str, status: os.stat_result, *, with_acls: bool
) -> None:
    """Note an entry's owners and its kind. `path` is relative to the saved directory."""
    outline.owners.add((status.st_uid, status.st_gid))
    if with_acls:
        outline.owners |= acl_owners(entry.path, status)
    if stat.S_ISDIR(status.st_mode):
        outline.inodes[entry.path] = f"{status.st_dev}:{status.st_ino}"
    elif stat.S_ISREG(status.st_mode):
        if entry.name in SERVER_FILES:
            outline.server_files.add(entry.path)
    elif stat.S_ISLNK(status.st_mode):
        outline.links.append(path)
    elif not stat.S_ISSOCK(status.st_mode):
        outline.devices.append(path)
