"""Measures what a saved directory holds, for the comparison with its next backup."""

from __future__ import annotations

import heapq
import zlib
from collections import Counter
from collections.abc import Container, Iterable

from hasteward import EngineContext, Place
from hasteward_standalone.files.collect.shell import ask_about_paths, printable_name

#: So few bytes stay as they are when a restored file is used, but have the first time stamp of a log.
_CHECKSUM_OF_HEAD = '[ -f "$p" ] && [ -r "$p" ] && head -c 256 "$p" | cksum'
#: The head is read of this many of the largest files, from this size on. Others hardly raise an alert.
_MAX_HEADS = 8
_SMALL_BYTES = 4096


class Usage:
    """The bytes in each top-level file and folder of a directory, and in each of the `volumes` inside it.

    `links` are its symbolic links, relative to it.
    """

    def __init__(self, folder: str, volumes: Iterable[str]) -> None:
        self._folder = folder
        self._top: Counter[str] = Counter()
        #: the size, modification time and path of the largest file in each top-level entry
        self._largest: dict[str, tuple[int, int, str]] = {}
        #: the checksum of the first bytes of some of those files, by path
        self._heads: dict[str, int] = {}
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

    def read_heads(self, context: EngineContext, where: Place, databases: Container[str]) -> None:
        """Note how the largest files begin, which tells a log that has grown back from a restored file.

        The SQLite `databases`, given by their full paths, begin otherwise after every write.
        """
        files = (file for file in self._largest.values() if f"{self._folder}/{file[2]}" not in databases)
        paths = [path for size, _, path in heapq.nlargest(_MAX_HEADS, files) if size > _SMALL_BYTES]
        answers = ask_about_paths(context, where, _CHECKSUM_OF_HEAD, [f"{self._folder}/{p}" for p in paths])
        for path, answer in zip(paths, answers, strict=True):
            if words := answer.split():
                self._heads[path] = int(words[0])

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

        A checksum of its path follows, by which a log is known again, and that of its head if it was read.
        """
        samples = {}
        for name, (size, modified, path) in self._largest.items():
            checksum = zlib.crc32(printable_name(path).encode())
            head = f" {self._heads[path]:x}" if path in self._heads else ""
            samples[f"{self._folder}/{printable_name(name)}"] = f"{size}@{modified} |{checksum:x}{head}"
        return samples

    def in_volume(self, volume: str) -> int:
        """Return the bytes in a volume inside the directory, given its full path."""
        return self._volumes[f"{volume.removeprefix(f'{self._folder}/')}/"]
