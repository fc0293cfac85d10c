"""Writes a backup of directories as one tar."""

from __future__ import annotations

import posixpath
import tarfile
from collections.abc import Iterator, Sequence
from dataclasses import replace

from hasteward import DumpSink, RestoreSource
from hasteward_standalone.files.collect.backup import END_OF_TAR, DirectoryBackup, TarEntry
from hasteward_standalone.files.plan.scope import sidecars_of


def export(source: RestoreSource, sink: DumpSink, asked: Sequence[str]) -> None:
    """Write the `asked` directories of a backup, by default all, to `sink` as one tar.

    Names begin with ``./`` for a single directory or file, and otherwise with the directory's path.
    """
    saved = DirectoryBackup(source)
    paths = [path for path in saved.paths if path in asked] or saved.paths
    is_single = len(paths) == 1
    for path in filter(saved.files.__contains__, paths):
        folder, name = posixpath.split(path)
        for entry in saved.file_entries(path, name):
            for piece in entry.packed("." if is_single else folder.lstrip("/") or "."):
                sink.write(piece)
    for piece in _tar_chunks(saved, [path for path in paths if path in saved.sizes], is_single=is_single):
        sink.write(piece)


def _tar_chunks(
    saved: DirectoryBackup, folders: Sequence[str], *, is_single: bool
) -> Iterator[bytes | memoryview]:
    """Yield the bytes of one tar with all `folders`.

    Each SQLite database gets the content of its consistent copy, and its sidecars are left out. A single
    stored tar without such databases is passed through unchanged.
    """
    databases = []
    for folder in folders:
        databases += [f"{folder}/{path}" for path in saved.databases(folder)]
    if folders and is_single and not databases and not saved.tree:
        for _, chunks in saved.read(folders):
            yield from chunks
        return
    sidecars = sidecars_of(databases)
    # the header of a database waits for its copy
    waiting: dict[str, tuple[TarEntry, str]] = {}
    for name, chunks in saved.read([*folders, *databases]) if folders else ():
        if name in waiting:
            entry, prefix = waiting[name]
            entry.header.type = tarfile.REGTYPE
            entry.header.linkname = ""
            entry.header.size = saved.copies[name]
            yield from replace(entry, content=chunks).packed(prefix)
        elif name in folders:
            prefix = "." if is_single else name.lstrip("/")
            for entry in saved.entries(name, chunks):
                path = f"{name}/{entry.path}"
                if path in saved.copies:
                    waiting[path] = entry, prefix
                elif path not in sidecars:
                    yield from entry.packed(prefix)
        else:  # The database was deleted after it was copied, so the copy is read and dropped.
            yield from (b"" for _ in chunks)
    yield END_OF_TAR
