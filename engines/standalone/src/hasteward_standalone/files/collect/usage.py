"""Measures what a saved directory holds, for the comparison with its next backup."""

from __future__ import annotations

import stat
import tarfile
import zlib
from collections import Counter
from collections.abc import Iterable

from hasteward import EngineContext, Place, download
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.files.collect.scripts import reading_argv
from hasteward_standalone.files.collect.shell import PREFIX, printable_name
from hasteward_standalone.files.collect.tar import Tar

#: Prints lines such as ``81a4 1024 1767225600 ./a.pdf``: the mode in hexadecimal, size, mtime and name.
#: In a minimal image without find or stat, it prints only an empty line.
_LIST = f"""cd -- "$1" || exit
find . -name '{PREFIX}*' -prune -o -exec stat -c '%f %s %Y %n' {{}} + 2>/dev/null
echo"""
#: GNU tar writes an extended header of two blocks before the ordinary one
_GNU_HEADER = 3 * tarfile.BLOCKSIZE


class Usage:
    """The bytes in each top-level file and folder of a directory, and in each of the `volumes` inside it.

    `links` are its symbolic links, relative to it.
    """

    def __init__(self, folder: str, volumes: Iterable[str]) -> None:
        self._folder = folder
        self._top: Counter[str] = Counter()
        #: the size, modification time and path of the largest file in each top-level entry
        self._largest: dict[str, tuple[int, int, str]] = {}
        self._volumes = {f"{volume.removeprefix(f'{folder}/')}/": 0 for volume in volumes}
        self.links: list[str] = []

    def add(self, path: str, size: int, modified: int) -> None:
        """Add a file's size to its top-level entry and its volumes. `path` is relative to the directory."""
        top = path.partition("/")[0]
        self._top[top] += size
        self._largest[top] = max(self._largest.get(top, (0, 0, "")), (size, modified, path))
        for volume in self._volumes:
            if path.startswith(volume):
                self._volumes[volume] += size

    @property
    def total(self) -> int:
        """The bytes of all files."""
        return self._top.total()

    @property
    def entries(self) -> dict[str, int]:
        """The bytes in each top-level file and folder, by full path."""
        return {f"{self._folder}/{printable_name(name)}": size for name, size in self._top.items()}

    @property
    def samples(self) -> dict[str, str]:
        """The size and time of the largest file in each of the `entries`, which a restore brings back.

        A checksum of its path follows, by which a log is known again.
        """
        samples = {}
        for name, (size, modified, path) in self._largest.items():
            checksum = zlib.crc32(printable_name(path).encode())
            samples[f"{self._folder}/{printable_name(name)}"] = f"{size}@{modified} |{checksum:x}"
        return samples

    def in_volume(self, volume: str) -> int:
        """Return the bytes in a volume inside the directory, given its full path."""
        return self._volumes[f"{volume.removeprefix(f'{self._folder}/')}/"]


def measure_stream(
    context: EngineContext, where: Place, folder: str, *, volumes: Iterable[str], exclude: Patterns, tar: Tar
) -> Usage | None:
    """Estimate the bytes that a directory's entries take in a tar, for the comparison between backups.

    `volumes` are the mount points inside it, which get totals of their own. Return None if the directory
    cannot be listed, as in an image without find or stat.
    """
    usage = Usage(folder, volumes)
    header = _GNU_HEADER if tar.gnu else tarfile.BLOCKSIZE
    rest = b""

    def count(line: str) -> None:
        """Add a line of `_LIST` to the usage."""
        figures, _, path = line.partition(" ./")
        try:
            mode_text, size_text, modified_text = figures.split(" ")
            mode = int(mode_text, 16) & 0xFFFF
            size = int(size_text)
            modified = int(modified_text)
        except ValueError:
            return  # the directory itself, or the rest of a name with a line break
        if not path or exclude.matches(path):
            return
        padding = -size % tarfile.BLOCKSIZE
        content = size + padding if stat.S_ISREG(mode) else 0
        usage.add(path, header + content, modified)
        if stat.S_ISLNK(mode):
            usage.links.append(path)

    def write(data: bytes | memoryview) -> None:
        """Count each complete line of the listing, and keep an incomplete last line for the next chunk."""
        nonlocal rest
        *lines, rest = (rest + data).split(b"\n")
        for line in lines:
            count(line.decode("utf-8", "surrogateescape"))

    argv = reading_argv(_LIST, folder)
    listing = download(context, where, argv, write, what=f"the sizes in {folder}", algorithm=tar.algorithm)
    return usage if listing.length > len("\n") else None
