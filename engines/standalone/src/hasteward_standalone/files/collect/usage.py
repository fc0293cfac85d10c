"""Measures what a saved directory holds, for the comparison with its next backup."""

from __future__ import annotations

import zlib
from collections import Counter
from collections.abc import Iterable

from hasteward_standalone.files.collect.shell import printable_name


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
