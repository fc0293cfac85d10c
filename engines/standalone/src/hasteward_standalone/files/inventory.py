"""The contents of a tar, independent of the order of its entries.

A hard link counts as the file that it links to, because either name can come first. The modification time of
the directory itself is ignored: it is that of the restore. Owners and modes are compared only if the restore
could set owners. Of a SQLite database with a copy, only the content counts, which is that of the copy.
"""

from __future__ import annotations

import os
import posixpath
import tarfile
from collections.abc import Collection, Mapping
from threading import Thread
from typing import IO

from hasteward import DumpObject
from hasteward_standalone.files.collect.backup import SQLITE
from hasteward_standalone.files.plan.scope import sidecars_of

_CHUNK_BYTES = 1024 * 1024
#: pax headers that repeat what other fields say, or describe the tar itself
_KNOWN = ("path", "linkpath", "size", "mtime", "atime", "ctime", "uid", "gid", "uname", "gname", "GNU.sparse")


class TarInventory:
    """Implements `hasteward.Inventory` for tars.

    `tarfile` reads from a file, but the data is passed to us piece by piece, so a thread reads it from a
    pipe.
    """

    def __init__(
        self,
        moved: str,
        *,
        owned: bool,
        databases: Collection[str] = (),
        files: Mapping[str, str] | None = None,
    ) -> None:
        """Start an empty inventory.

        `moved` is the scratch folder, which is removed from the start of paths so that they match the
        backup's. With `owned`, owners and modes are compared. `databases` are the SQLite files that have a
        consistent copy. `files` has the real path of each single file.
        """
        self._scratch_prefix = moved
        self._reader = _Reader(owned, databases, files or {})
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
        self._thread = Thread(
            target=read, args=(output, name.removeprefix(self._scratch_prefix)), daemon=True
        )
        self._thread.start()

    def write(self, data: bytes | memoryview) -> None:
        """Pass the next bytes of the current section to the reading thread."""
        rest = memoryview(data)
        while rest and self._pipe is not None:
            rest = rest[os.write(self._pipe, rest) :]

    def things(self) -> Mapping[str, DumpObject]:
        """Finish reading, and return the digest of each entry by its path."""
        self._finish()
        return self._reader.things

    def _finish(self) -> None:
        """Close the pipe of the current section, and wait until the thread has read all of it."""
        if self._pipe is not None and self._thread is not None:
            os.close(self._pipe)
            self._thread.join()
            self._pipe = None


class _Reader:
    """Reads the tars. It holds no reference to the inventory, so that can be freed while the thread waits."""

    def __init__(self, owned: bool, databases: Collection[str], files: Mapping[str, str]) -> None:
        """Compare owners and modes only if `owned`, and the SQLite files in `databases` only by content."""
        self._compares_owners = owned
        self._files = files
        self._named = {real: path for path, real in files.items()}
        self._databases = {self._named.get(name, name) for name in databases}
        self._sidecars = sidecars_of(self._databases)
        self.things: dict[str, DumpObject] = {}

    def read_copy(self, pipe: int, name: str) -> None:
        """Read the consistent copy of a SQLite database from a pipe, and use its digest for the database.

        If the database was deleted before tar reached it, the copy is not restored, so it is ignored here
        too.
        """
        with open(pipe, "rb") as file:
            copy = _with_content(0, file)
        name = self._named.get(name, name)
        if name in self.things:
            self.things[name] = copy

    def read(self, pipe: int, folder: str) -> None:
        """Read the tar of `folder` from a pipe to its end, and record a digest for each entry.

        SQLite databases count only by content, and their sidecars are skipped. A damaged tar adds an entry
        for the error, so that it shows in the comparison.
        """
        entries: dict[str, DumpObject] = {}
        with open(pipe, "rb") as file:
            try:
                with tarfile.open(fileobj=file, mode="r|") as tar:
                    for member in tar:
                        name = member.name.removeprefix("./")
                        if self._path(folder, name) in self._databases and member.isreg():
                            entries[name] = _with_content(0, tar.extractfile(member))
                        elif self._path(folder, name) not in self._sidecars:
                            entries[name] = self._entry_digest(tar, member, entries)
            except tarfile.TarError as error:
                entries[""] = DumpObject(hash(str(error)))
            while file.read(_CHUNK_BYTES):  # padding at the end
                pass
        for name, entry in entries.items():
            self.things[self._path(folder, name)] = entry

    def _path(self, folder: str, name: str) -> str:
        """Return the full path of an entry. A single file may be saved under the name of its target."""
        if folder not in self._files:
            return folder if name == "." else f"{folder}/{name}"
        if name in {posixpath.basename(folder), posixpath.basename(self._files[folder])}:
            return folder
        return f"{folder}-{name.rpartition('-')[2]}"

    def _entry_digest(
        self, tar: tarfile.TarFile, member: tarfile.TarInfo, earlier_entries: Mapping[str, DumpObject]
    ) -> DumpObject:
        """Return the digest of a tar entry's metadata and content. A hard link gets its target's digest."""
        if member.islnk():
            return earlier_entries.get(member.linkname.removeprefix("./"), DumpObject(hash(member.linkname)))
        attributes = {
            name: value for name, value in member.pax_headers.items() if not name.startswith(_KNOWN)
        }
        metadata: tuple[object, ...] = (
            member.type,
            member.size,
            member.linkname,
            member.devmajor,
            member.devminor,
        )
        if self._compares_owners:
            metadata += (member.mode, member.uid, member.gid, tuple(sorted(attributes.items())))
        # The top directory has the time of the restore, so its time is not compared.
        if member.name != ".":
            metadata += (member.mtime,)
        return _with_content(hash(metadata), tar.extractfile(member) if member.isreg() else None)


def _with_content(digest: int, content: IO[bytes] | None) -> DumpObject:
    """Return an object whose digest combines `digest` with the file's content, if there is any."""
    if content is not None:
        while piece := content.read(_CHUNK_BYTES):
            digest = hash((digest, piece))
    return DumpObject(digest)
