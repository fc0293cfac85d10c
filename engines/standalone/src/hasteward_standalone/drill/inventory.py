"""The contents of a tar, independent of the order of its entries.

A hard link counts as the file that it links to, because either name can come first. The modification time of
the directory itself is ignored: it is that of the restore. Owners and modes are compared only if the restore
could set owners. Of a SQLite database with a copy, only the content counts, which is that of the copy.
"""

from __future__ import annotations

import os
import tarfile
from collections.abc import Collection, Mapping
from threading import Thread
from typing import IO

from hasteward import DumpObject
from hasteward_standalone.collect.saved import SQLITE
from hasteward_standalone.plan import SIDECARS

_PIECE = 1024 * 1024
#: pax headers that repeat what other fields say, or describe the tar itself
_KNOWN = ("path", "linkpath", "size", "mtime", "atime", "ctime", "uid", "gid", "uname", "gname", "GNU.sparse")


class TarInventory:
    """Implements `hasteward.Inventory`. `tarfile` reads from a file, but the data is passed to us piece by
    piece, so a thread reads it from a pipe.

    `moved` is removed from the start of paths. With `owned`, owners and modes are compared.
    """

    def __init__(self, moved: str, *, owned: bool, databases: Collection[str] = ()) -> None:
        self._moved = moved
        self._reader = _Reader(owned, databases)
        self._pipe: int | None = None
        self._thread: Thread | None = None

    def __del__(self) -> None:
        """End the thread if the verification failed and nobody called `things`."""
        if self._pipe is not None:
            os.close(self._pipe)

    def begin(self, kind: str, name: str) -> None:
        """Start the tar of the next directory, or the copy of a database."""
        self._finish()
        output, self._pipe = os.pipe()
        # a thread that still waits must not keep the process from ending
        read = self._reader.read_copy if kind == SQLITE else self._reader.read
        self._thread = Thread(target=read, args=(output, name.removeprefix(self._moved)), daemon=True)
        self._thread.start()

    def write(self, data: bytes | memoryview) -> None:
        """Write the bytes to the pipe."""
        rest = memoryview(data)
        while rest and self._pipe is not None:
            rest = rest[os.write(self._pipe, rest) :]

    def things(self) -> Mapping[str, DumpObject]:
        """Each entry by its path."""
        self._finish()
        return self._reader.things

    def _finish(self) -> None:
        if self._pipe is not None and self._thread is not None:
            os.close(self._pipe)
            self._thread.join()
            self._pipe = None


class _Reader:
    """Reads the tars. It holds no reference to the inventory, so that can be freed while the thread waits."""

    def __init__(self, owned: bool, databases: Collection[str]) -> None:
        self._owned = owned
        self._databases = databases
        self._sidecars = {name + end for name in databases for end in SIDECARS}
        self.things: dict[str, DumpObject] = {}

    def read_copy(self, output: int, name: str) -> None:
        """Read a copy from a pipe. One whose database was deleted before tar came to it is not restored."""
        with open(output, "rb") as file:
            copy = _with_content(0, file)
        if name in self.things:
            self.things[name] = copy

    def read(self, output: int, folder: str) -> None:
        """Read one from a pipe, to the end."""
        found: dict[str, DumpObject] = {}
        with open(output, "rb") as file:
            try:
                with tarfile.open(fileobj=file, mode="r|") as tar:
                    for member in tar:
                        name = member.name.removeprefix("./")
                        if f"{folder}/{name}" in self._databases and member.isreg():
                            found[name] = _with_content(0, tar.extractfile(member))
                        elif f"{folder}/{name}" not in self._sidecars:
                            found[name] = self._thing(tar, member, found)
            except tarfile.TarError as error:
                found[""] = DumpObject(hash(str(error)))
            while file.read(_PIECE):  # padding at the end
                pass
        self.things |= {f"{folder}/{name}" if name != "." else folder: one for name, one in found.items()}

    def _thing(
        self, tar: tarfile.TarFile, member: tarfile.TarInfo, found: Mapping[str, DumpObject]
    ) -> DumpObject:
        if member.islnk():
            return found.get(member.linkname.removeprefix("./"), DumpObject(hash(member.linkname)))
        kept = {name: value for name, value in member.pax_headers.items() if not name.startswith(_KNOWN)}
        about: tuple[object, ...] = (
            member.type,
            member.size,
            member.linkname,
            member.devmajor,
            member.devminor,
        )
        if self._owned:
            about += (member.mode, member.uid, member.gid, tuple(sorted(kept.items())))
        if member.name != ".":
            about += (member.mtime,)
        return _with_content(hash(about), tar.extractfile(member) if member.isreg() else None)


def _with_content(digest: int, content: IO[bytes] | None) -> DumpObject:
    while content is not None and (piece := content.read(_PIECE)):
        digest = hash((digest, piece))
    return DumpObject(digest)
