"""Reads a backup of directories, whether it is a stream or a tree.

A stream has a tar for each directory. A tree has the directories where they were, with links resolved. Both
have SQLite databases twice: as they were read, and as the consistent copy that takes their place.
"""

from __future__ import annotations

import io
import tarfile
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass
from pathlib import PurePosixPath

from hasteward import InvalidInput, RestoreSource, Section, SectionBytes, TreeSource, Unproven
from hasteward_standalone.resources import folder as name_of

#: the kinds of sections
FILES, SQLITE = "files", "sqlite"
#: the key of the catalog for the directories that had nothing to save
EMPTY = "empty"
_PIECE = 256 * 1024
#: pax headers that would override the name or the size of a renamed or expanded entry
_REWRITTEN = ("path", "linkpath", "size", "hdrcharset", "GNU.sparse")
Chunks = Iterable[bytes | memoryview]


@dataclass(frozen=True, slots=True)
class Entry:
    """An entry of a tar. `path` and `link` (of a hard link) are relative to the directory, which is ""."""

    path: str
    link: str
    header: tarfile.TarInfo
    content: Chunks

    def packed(self, prefix: str) -> Iterator[bytes | memoryview]:
        """Its bytes in a tar, in the directory `prefix`."""
        header = self.header
        header.name = f"{prefix}/{self.path}".rstrip("/")
        header.linkname = f"{prefix}/{self.link}" if header.islnk() else header.linkname
        header.type = tarfile.REGTYPE if header.isreg() else header.type
        header.pax_headers = {k: v for k, v in header.pax_headers.items() if not k.startswith(_REWRITTEN)}
        yield header.tobuf(tarfile.PAX_FORMAT, "utf-8")
        yield from self.content
        yield bytes(-header.size % tarfile.BLOCKSIZE)


#: the end of a tar, as long as a record, so that no reader waits for the rest of one
END = bytes(tarfile.RECORDSIZE)


class Saved:
    """A backup of directories. `sizes` has each directory, `copies` the length of each SQLite database."""

    def __init__(self, source: RestoreSource) -> None:
        self.source, self.catalog = source, source.manifest.catalog
        self.tree = source if isinstance(source, TreeSource) else None
        # older backups have the name of a directory as it was typed
        self._sections = {name_of(one.name): one for one in source.manifest.sections}
        streamed = {name: one.length for name, one in self._sections.items() if one.kind == FILES}
        self.sizes: dict[str, int] = self.catalog["folders"] if self.tree else streamed
        self.copies: dict[str, int] = self.catalog.get(SQLITE) or {}

    def databases(self, folder: str) -> list[str]:
        """The SQLite databases in `folder` that have a copy, relative to it."""
        return [name.removeprefix(f"{folder}/") for name in self.copies if name.startswith(f"{folder}/")]

    def place(self, name: str) -> str:
        """Where a tree has a directory, or the copy of a database."""
        return str(self.catalog["directories"].get(name) or self.catalog["copies"][name])

    def sections(self, names: Collection[str]) -> Iterator[tuple[Section, SectionBytes]]:
        """Of a stream: these directories and copies, each copy after its directory."""
        return self.source.read([self._sections[name].key for name in names])

    def read(self, names: Collection[str]) -> Iterator[tuple[str, Chunks]]:
        """The bytes of directories and copies; those of a directory are for `entries`."""
        if self.tree is None:
            yield from ((name_of(section.name), chunks) for section, chunks in self.sections(names))
            return
        for name in names:
            place = PurePosixPath(self.place(name))
            # of the directory above, so that the directory itself is in the tar
            with self.tree.read_path(str(place if name in self.copies else place.parent)) as chunks:
                yield name, chunks

    def entries(self, folder: str, chunks: Chunks) -> Iterator[Entry]:
        """The entries of a directory. Read the content of each before you request the next."""
        root = self.place(folder).lstrip("/") if self.tree else "."
        stream = _Stream(iter(chunks))
        try:
            with tarfile.open(fileobj=stream, mode="r|", bufsize=_PIECE, encoding="utf-8") as tar:
                while (header := tar.next()) is not None:
                    tar.members.clear()  # type: ignore[attr-defined]  # it would keep every header
                    if (path := _below(root, header.name)) is not None:
                        yield Entry(path, _below(root, header.linkname) or "", header, _content(tar, header))
        except tarfile.TarError as error:
            stream.drain()
            raise Unproven(f"the tar of {folder} cannot be read: {error}", code="proof.section") from error
        stream.drain()

    def repacked(self, folder: str, chunks: Chunks, wanted: Callable[[str], bool]) -> Chunks:
        """A tar like that of a stream, with the `wanted` entries and the directories above them."""
        above: list[Entry] = []
        for entry in self.entries(folder, chunks):
            above = [one for one in above if not one.path or entry.path.startswith(f"{one.path}/")]
            if entry.path and wanted(entry.path):
                if entry.header.islnk() and not wanted(entry.link):
                    raise InvalidInput(
                        f"{folder}/{entry.path} is a hard link to {folder}/{entry.link}, and needs it",
                        hint="name both with --include-path",
                        code="restore.hard_link",
                    )
                for one in (*above, entry):
                    yield from one.packed(".")
                above = []
            elif entry.header.isdir():
                above.append(entry)
        for one in above[:1]:
            yield from () if one.path else one.packed(".")
        yield END


def _below(root: str, name: str) -> str | None:
    if name == root:
        return ""
    return name.removeprefix(f"{root}/") if name.startswith(f"{root}/") else None


def _content(tar: tarfile.TarFile, header: tarfile.TarInfo) -> Iterator[bytes]:
    file = tar.extractfile(header) if header.isreg() else None
    while file is not None and (piece := file.read(_PIECE)):
        yield piece


class _Stream(io.RawIOBase):
    """Chunks as a file."""

    def __init__(self, chunks: Iterator[bytes | memoryview]) -> None:
        self._chunks = chunks

    def read(self, _size: int = -1, /) -> bytes:
        """The next chunk; `tarfile` buffers what is more than it has asked for."""
        return bytes(next(filter(None, self._chunks), b""))

    def drain(self) -> None:
        """Read to the end, where the digest is compared."""
        deque(self._chunks, maxlen=0)
