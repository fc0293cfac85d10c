"""Reads a backup of directories, whether it is a stream or a tree.

A stream has a tar for each directory. A tree has the directories where they were, with links resolved. Both
have SQLite databases twice: as they were read, and as the consistent copy that takes their place.
A single file is saved like a directory, but its tar has only the file and its SQLite logs.
"""

from __future__ import annotations

import contextlib
import io
import posixpath
import tarfile
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from hasteward import (
    InvalidInput,
    RestoreSource,
    Section,
    SectionBytes,
    Suggestion,
    TreeSource,
    Unproven,
    some_of,
)
from hasteward_standalone.resources import folder_name

#: the kinds of sections
FILES, SQLITE = "files", "sqlite"
#: the key of the catalog for the directories that had nothing to save
EMPTY = "empty"
#: the key of the catalog for some of the pipes and devices in each directory of a tree
DEVICES = "devices"
#: the key of the catalog for the paths that are files, each with the fields of `SavedFile`
SINGLE_FILES = "single_files"
_CHUNK_BYTES = 256 * 1024
#: restic reads about as much in the time that it takes to start
_BYTES_PER_START = 32 * 1024 * 1024
#: pax headers that would override the name or the size of a renamed or expanded entry
_REWRITTEN = ("path", "linkpath", "size", "hdrcharset", "GNU.sparse")
Chunks = Iterable[bytes | memoryview]


@dataclass(frozen=True, slots=True)
class TarEntry:
    """An entry of a tar. `path` and `link` (of a hard link) are relative to the directory, which is ""."""

    path: str
    link: str
    header: tarfile.TarInfo
    content: Chunks

    def packed(self, prefix: str) -> Iterator[bytes | memoryview]:
        """Yield the entry's tar header, content and padding, with its name placed below `prefix`."""
        header = self.header
        header.name = f"{prefix}/{self.path}".rstrip("/")
        if header.islnk():
            header.linkname = f"{prefix}/{self.link}"
        if header.isreg():
            header.type = tarfile.REGTYPE  # a sparse file is written in full
        # Old pax headers would override the new name and size.
        header.pax_headers = {
            name: value for name, value in header.pax_headers.items() if not name.startswith(_REWRITTEN)
        }
        yield header.tobuf(tarfile.PAX_FORMAT, "utf-8")
        yield from self.content
        yield bytes(-header.size % tarfile.BLOCKSIZE)


#: the end of a tar, as long as a record, so that no reader waits for the rest of one
END_OF_TAR = bytes(tarfile.RECORDSIZE)


class SavedFile(NamedTuple):
    """A single file: its path with links resolved, its length, and the suffixes of the logs that it needs."""

    real: str
    size: int
    logs: Sequence[str]


class DirectoryBackup:
    """A backup of directories and single `files`, opened for reading.

    `sizes` has the size of each directory, and `copies` the length of each SQLite database's consistent copy.
    """

    def __init__(self, source: RestoreSource) -> None:
        """Open a backup that is either a restic `tree`, or a stream with a tar section for each directory."""
        self.source = source
        self.catalog = source.manifest.catalog
        self.tree = source if isinstance(source, TreeSource) else None
        # older backups have the name of a directory as it was typed
        sections = source.manifest.sections
        self._tars = {folder_name(section.name): section for section in sections if section.kind == FILES}
        self._sections = self._tars | {
            section.name: section for section in sections if section.kind == SQLITE
        }
        streamed = {name: section.length for name, section in self._tars.items()}
        sizes: dict[str, int] = self.catalog["folders"] if self.tree else streamed
        self.files = {path: SavedFile(*fields) for path, fields in self.catalog.get(SINGLE_FILES, {}).items()}
        self.sizes = {name: size for name, size in sizes.items() if name not in self.files}
        self.copies: dict[str, int] = self.catalog.get(SQLITE) or {}

    @property
    def paths(self) -> list[str]:
        """The saved directories and single files."""
        return [*self.sizes, *self.files]

    def databases(self, folder: str) -> list[str]:
        """Return the relative paths of the SQLite databases in `folder` that have a consistent copy."""
        return [name.removeprefix(f"{folder}/") for name in self.copies if name.startswith(f"{folder}/")]

    def place(self, name: str) -> str:
        """Return the path at which the restic tree stores a directory, or the copy of a SQLite database."""
        return str(self.catalog["copies" if name in self.copies else "directories"][name])

    def sections(self, names: Collection[str]) -> Iterator[tuple[Section, SectionBytes]]:
        """Read the named directories and SQLite copies from a backup that is a stream of sections.

        Each copy comes after its directory.
        """
        return self.source.read([self._sections[name].key for name in names])

    def read(self, names: Collection[str]) -> Iterator[tuple[str, Chunks]]:
        """Yield each named directory or SQLite copy with its bytes. A directory comes as a tar.

        Each copy comes after its directory.
        """
        if self.tree is None:
            yield from ((folder_name(section.name), chunks) for section, chunks in self.sections(names))
            return
        for name in names:
            if name not in self.copies:
                # Read the parent, so that the tar has an entry for the directory itself.
                with self.tree.read_path(posixpath.dirname(self.place(name))) as chunks:
                    yield name, chunks
        yield from self._read_copies(self.tree, [name for name in names if name in self.copies])

    def _read_copies(self, tree: TreeSource, names: Sequence[str]) -> Iterator[tuple[str, Chunks]]:
        """Yield copies from a tar of the folder that has them all, unless much else is in that."""
        if not names:
            return
        waiting = {self.place(name): name for name in names}
        above = posixpath.commonpath(waiting)
        passed_over = (name for name in self.copies if self.place(name) not in waiting)
        waste = sum(self.copies[name] for name in passed_over if self.place(name).startswith(f"{above}/"))
        if waste >= (len(names) - 1) * _BYTES_PER_START:
            for place, name in waiting.items():
                with tree.read_path(place) as chunks:
                    yield name, chunks
            return
        with tree.read_path(above) as chunks:
            for entry in _entries(above, above.lstrip("/"), chunks):
                if name := waiting.pop(f"{above}/{entry.path}", ""):
                    yield name, entry.content
        if waiting:
            raise Unproven(
                f"the snapshot lacks the copy of {some_of(list(waiting.values()))}",
                hint=Suggestion("get backups") + "   # select another snapshot",
                code="proof.tree",
            )

    def entries(self, folder: str, chunks: Chunks) -> Iterator[TarEntry]:
        """Yield the entries in the tar of `folder`. Read each entry's content before requesting the next."""
        return _entries(folder, self.place(folder).lstrip("/") if self.tree else ".", chunks)

    def file_entries(self, path: str, name: str) -> Iterator[TarEntry]:
        """Yield a single file and its logs under this `name`. A database has its consistent copy's content.

        Read each entry's content before requesting the next.
        """
        real, _, logs = self.files[path]
        folder, saved_name = posixpath.split(real)
        names = {saved_name + suffix: name + suffix for suffix in ("", *logs)}
        copy = [real] if real in self.copies else []
        with contextlib.ExitStack() as stack:
            chunks: Chunks
            if self.tree:
                chunks = stack.enter_context(self.tree.read_path(folder))
                copies = self.read(copy)
            else:
                keys = [self._tars[path].key, *(self._sections[name].key for name in copy)]
                copies = ((section.name, content) for section, content in self.source.read(keys))
                _, chunks = next(copies)
            database = None
            for entry in _entries(path, folder.lstrip("/") if self.tree else ".", chunks):
                if entry.path in names and copy:
                    database = entry.header
                elif entry.path in names:
                    yield replace(entry, path=names[entry.path])
            for _, content in copies:
                assert database  # noqa: S101  a backup that lacks the file has failed
                database.size = self.copies[real]
                yield TarEntry(name, "", database, content)

    def repacked(
        self,
        folder: str,
        chunks: Chunks,
        wanted: Callable[[str], bool],
        adjust: Callable[[TarEntry], None] = lambda _entry: None,
    ) -> Chunks:
        """Yield a new tar of `folder` with only the `wanted` entries and their parent directories.

        Names begin with ``./``. Raise InvalidInput if a hard link is wanted without the file that it links
        to. `adjust` may change the header of each entry that is written.
        """

        def packed(entry: TarEntry) -> Chunks:
            adjust(entry)
            return entry.packed(".")

        # A directory is held back until something in it is wanted. The top directory has the path "".
        pending_parents: list[TarEntry] = []
        for entry in self.entries(folder, chunks):
            pending_parents = [
                parent
                for parent in pending_parents
                if not parent.path or entry.path.startswith(f"{parent.path}/")
            ]
            if entry.path and wanted(entry.path):
                if entry.header.islnk() and not wanted(entry.link):
                    raise InvalidInput(
                        f"{folder}/{entry.path} is a hard link to {folder}/{entry.link}, and needs it",
                        hint="name both with --include-path",
                        code="restore.hard_link",
                    )
                for parent in pending_parents:
                    yield from packed(parent)
                yield from packed(entry)
                pending_parents = []
            elif entry.header.isdir():
                pending_parents.append(entry)
        if pending_parents and not pending_parents[0].path:
            # Nothing was wanted, so the top directory has not been written yet.
            yield from packed(pending_parents[0])
        yield END_OF_TAR


def _entries(folder: str, root: str, chunks: Chunks) -> Iterator[TarEntry]:
    """Yield the entries of a tar that are at or below `root`, which is its name for `folder`.

    `chunks` are read to their end, also after a tar error, because that verifies their digest.
    """
    stream = _Stream(iter(chunks))
    try:
        with tarfile.open(fileobj=stream, mode="r|", bufsize=_CHUNK_BYTES, encoding="utf-8") as tar:
            while (header := tar.next()) is not None:
                tar.members.clear()  # type: ignore[attr-defined]  # it would keep every header
                path = _relative_to(root, header.name)
                if path is not None:
                    yield TarEntry(
                        path, _relative_to(root, header.linkname) or "", header, _content(tar, header)
                    )
    except tarfile.TarError as error:
        stream.drain()
        raise Unproven(f"the tar of {folder} cannot be read: {error}", code="proof.section") from error
    stream.drain()


def _relative_to(root: str, name: str) -> str | None:
    """Return `name` relative to `root`: "" for `root` itself, and None if it is outside."""
    if name == root:
        return ""
    return name.removeprefix(f"{root}/") if name.startswith(f"{root}/") else None


def _content(tar: tarfile.TarFile, header: tarfile.TarInfo) -> Iterator[bytes]:
    """Yield the content of a regular file in chunks, and nothing for other kinds of entries."""
    file = tar.extractfile(header) if header.isreg() else None
    if file is None:
        return
    while piece := file.read(_CHUNK_BYTES):
        yield piece


class _Stream(io.RawIOBase):
    """A readable file over an iterator of chunks, for `tarfile`."""

    def __init__(self, chunks: Iterator[bytes | memoryview]) -> None:
        self._chunks = chunks

    def read(self, _size: int = -1, /) -> bytes:
        """Return the next chunk that is not empty. The size is ignored: `tarfile` buffers the excess."""
        for chunk in self._chunks:
            if chunk:
                return bytes(chunk)
        return b""

    def drain(self) -> None:
        """Read to the end, where the digest is compared."""
        deque(self._chunks, maxlen=0)
