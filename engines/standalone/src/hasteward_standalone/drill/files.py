"""Verify a backup of directories: restore them under a scratch folder, each with its original path below
it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

from hasteward import (
    ClusterRef,
    DrillOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    Inventory,
    Manifest,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    ScratchLocation,
    Section,
    SectionBytes,
    ServerKind,
    capture,
)
from hasteward_standalone.drill.inventory import TarInventory
from hasteward_standalone.dump import files as dumping
from hasteward_standalone.restore import files as restoring

#: tests whether we can change the owner of files in the folder $1
_CAN_CHOWN = 'touch "$1/x" && chown 1:1 "$1/x" 2>/dev/null; r=$?; rm -f "$1/x"; exit "$r"'


class Moved:
    """A snapshot of directories, with paths moved below `root`."""

    def __init__(self, source: RestoreSource, root: str) -> None:
        self._source = source
        self._root = root

    @property
    def snapshot_id(self) -> str:
        """The id of the snapshot."""
        return self._source.snapshot_id

    @cached_property
    def manifest(self) -> Manifest:
        """The manifest with the moved paths."""
        found = self._source.manifest
        special = [self._root + folder for folder in found.catalog.get("special") or ()]
        sections = tuple(self._moved(section) for section in found.sections)
        return replace(found, sections=sections, catalog={**found.catalog, "special": special})

    def read(self, keys: Collection[str]) -> Iterator[tuple[Section, SectionBytes]]:
        """The sections of these directories; `keys` contain moved paths."""
        for section, chunks in self._source.read([key.replace(self._root, "", 1) for key in keys]):
            yield self._moved(section), chunks

    def _moved(self, section: Section) -> Section:
        return replace(section, name=self._root + section.name)


@dataclass(frozen=True, slots=True)
class FilesScratch:
    """Implements `hasteward.ScratchServer` for directories. `owned` tells whether owners can be restored."""

    context: EngineContext
    cluster: ClusterRef
    quarters: ScratchLocation
    folders: tuple[str, ...]
    owned: bool

    def restore(self, source: RestoreSource) -> RestoreOutcome:
        """Restore every directory."""
        place, options = self.quarters.place, RestoreOptions(keep_old=False)
        moved = Moved(source, self.quarters.folder)
        return restoring.restore(self.context, self.cluster, place, moved, options, folders=self.folders)

    def dump(self, sink: DumpSink) -> DumpProof:
        """Write a tar of each directory."""
        return dumping.dump(self.context, self.cluster, self.quarters.place, sink, self.folders)

    def inventory(self) -> Inventory:
        """Reads the tars, with original or moved paths."""
        return TarInventory(self.quarters.folder, owned=self.owned)


def start(
    context: EngineContext,
    cluster: ClusterRef,
    manifest: Manifest,
    options: DrillOptions,
    quarters: ScratchLocation,
) -> FilesScratch:
    """Create the empty directories."""
    del options
    quiet = replace(context, approve=lambda _: True)
    folders = tuple(f"{quarters.folder}{one.name}" for one in manifest.sections if one.kind == "files")
    capture(quiet, quarters.place, ["mkdir", "-p", *folders])
    tested = capture(quiet, quarters.place, ["sh", "-c", _CAN_CHOWN, "sh", quarters.folder])
    return FilesScratch(quiet, cluster, quarters, folders, owned=tested.exit_status == 0)


FILES: Final = ServerKind(
    title=lambda _manifest: "folder",
    databases="",
    programs=lambda _manifest: "",
    start=start,
    port=0,
    as_root=True,
)
