"""Writes a backup of directories as one tar."""

from __future__ import annotations

import tarfile
from collections.abc import Iterator, Sequence
from dataclasses import replace

from hasteward import DumpSink, RestoreSource
from hasteward_standalone.collect.saved import END, Entry, Saved
from hasteward_standalone.plan import SIDECARS


def export(source: RestoreSource, sink: DumpSink, asked: Sequence[str]) -> None:
    """Write the `asked` directories, by default all. Names begin with ``./`` if that is one directory, and
    otherwise with its path.
    """
    saved = Saved(source)
    folders = [folder for folder in saved.sizes if folder in asked] or list(saved.sizes)
    for piece in _pieces(saved, folders):
        sink.write(piece)


def _pieces(saved: Saved, folders: Sequence[str]) -> Iterator[bytes | memoryview]:
    databases = [f"{folder}/{path}" for folder in folders for path in saved.databases(folder)]
    if len(folders) == 1 and not databases and not saved.tree:
        for _, chunks in saved.read(folders):
            yield from chunks
        return
    sidecars = {name + end for name in databases for end in SIDECARS}
    # the header of a database waits for its copy
    waiting: dict[str, tuple[Entry, str]] = {}
    for name, chunks in saved.read([*folders, *databases]):
        if name in waiting:
            entry, prefix = waiting[name]
            entry.header.type, entry.header.linkname = tarfile.REGTYPE, ""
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
        else:  # it was deleted after it was copied
            yield from (b"" for _ in chunks)
    yield END
