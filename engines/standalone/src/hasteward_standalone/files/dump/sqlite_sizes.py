"""Corrects the sizes in a backup of 0.2.3 or earlier, which took SQLite's sidecars and free pages for data.

Without that, the first backup after the upgrade would take them for lost.
"""

from __future__ import annotations

import posixpath
from collections import Counter
from collections.abc import Collection, Mapping

from hasteward import RestoreSource
from hasteward_standalone.files.collect.backup import SQLITE, DirectoryBackup
from hasteward_standalone.files.collect.contents import saved_nodes
from hasteward_standalone.files.plan.scope import sidecars_of

#: in the catalog of a backup with SQLite databases, unless it has counted their sidecars; see `DumpProof`
DATA_BYTES = "data_bytes"


def corrected_sizes(
    previous: RestoreSource, databases: Collection[str], sizes: Mapping[str, int], free: Mapping[str, int]
) -> dict[str, int]:
    """Return the sizes of the `previous` backup that would be measured otherwise today; "" is all of it.

    `databases`, `sizes` and the bytes of each database's `free` pages are those of the new backup. Those
    pages are taken to have been free before. A database that has gone keeps its sidecars, because its data
    may have been in them. Raise HastewardError if the backup has to be listed, and cannot be.
    """
    manifest = previous.manifest
    copies: Mapping[str, int] = manifest.catalog.get(SQLITE) or {}
    saved = DirectoryBackup(previous)
    before = manifest.file_sizes
    corrected = {}
    for folder in saved.sizes:
        own = [name for name in databases if name.startswith(f"{folder}/")]
        sidecars = sidecars_of(own)
        found = {name: before[name] for name in sidecars if name in before}
        # Only a listing has the sidecars in a folder. It is not needed unless the folder seems to shrink.
        nested = {name for name in sidecars if name != _entry(folder, name)}
        if any(sizes.get(_entry(folder, name), 0) < before.get(_entry(folder, name), 0) for name in nested):
            nodes = saved_nodes(saved, folder, posixpath.commonpath(list(nested)), recursive=True)
            found |= {node.path: node.size or 0 for node in nodes if node.path in nested}
        removed: Counter[str] = Counter()
        for name, size in found.items():
            removed[_entry(folder, name)] += size
        copied: Counter[str] = Counter()
        unused = {name: min(free.get(name, 0), copies.get(name, 0)) for name in own}
        for name in own:
            copied[_entry(folder, name)] += copies.get(name, 0) - unused[name]
            removed[_entry(folder, name)] += unused[name]
        for entry in (removed | copied).keys() & before.keys():
            corrected[entry] = max(before[entry] - removed[entry], copied[entry])
        if folder in before and removed.total():
            corrected[folder] = max(0, before[folder] - removed.total())
            # The whole backup has each database twice: as a file, and as its copy.
            whole = corrected.get("", manifest.size)
            corrected[""] = max(0, whole - removed.total() - sum(unused.values()))
    return {name: size for name, size in corrected.items() if size != before.get(name)}


def _entry(folder: str, path: str) -> str:
    """Return the top-level file or folder of `folder` that is `path`, or has it."""
    return f"{folder}/{path.removeprefix(f'{folder}/').partition('/')[0]}"
