"""Writes a backup of directories as one tar."""

from __future__ import annotations

import tarfile
from collections.abc import Iterator, Sequence
from dataclasses import replace

from hasteward import DumpSink, RestoreSource
from hasteward_standalone.files.collect.backup import END_OF_TAR, DirectoryBackup, TarEntry
from hasteward_standalone.files.plan.scope import sidecars_of


def export(source: RestoreSource, sink: DumpSink, asked: Sequence[str]) -> None:
    """Write the `asked` directories of a backup, by default all, to `sink` as one tar.

    Names begin with ``./`` for a single directory, and otherwise with the directory's path.
    """
    saved = DirectoryBackup(source)
    folders = [folder for folder in saved.sizes if folder in asked] or list(saved.sizes)
    for piece in _tar_chunks(saved, folders):
        sink.write(piece)


def _tar_chunks(saved: DirectoryBackup, folders: Sequence[str]) -> Iterator[bytes | memoryview]:
    """Yield the bytes of one tar with all `folders`.

    Each SQLite database gets the content of its consistent copy, and its sidecars are left out. A single
    stored tar without such databases is passed through unchanged.
    """
    databases = []
    for folder in folders:
        databases += [f"{folder}/{path}" for path in saved.databases(folder)]
    if len(folders) == 1 and not databases and not saved.tree:
        for _, chunks in saved.read(folders):
            yield from chunks
        return
    sidecars = sidecars_of(databases)
    # the header of a database waits for its copy
    waiting: dict[str, tuple[TarEntry, str]] = {}
    for name, chunks in saved.read([*folders, *databases]):
        if name in waiting:
            entry, prefix = waiting[name]
            entry.header.type = tarfile.REGTYPE
            entry.header.linkname = ""
            entry.header.size = saved.copies[name]
            yield from replace(entry, content=chunks).packed(prefix)
        elif name in folders:
            prefix = "." if len(folders) == 1 else name.lstrip("/")
            for entry in saved.entries(name, chunks):
                path = f"{name}/{entry.path}"
                if path in saved.copies:
                    waiting[path] = entry, prefix
                elif path not in sidecars:
                    yield from entry.packed(prefix)
        else:  # The database was deleted after it was copied, so the copy is read and dropped.
            yield from (b"" for _ in chunks)
    yield END_OF_TAR
