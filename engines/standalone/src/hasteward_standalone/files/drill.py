"""Tests a backup of directories by restoring each under a scratch folder, with its original path."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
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
    ServerKind,
    capture,
)
from hasteward_standalone.files.collect.backup import SINGLE_FILES, SQLITE, SavedFile
from hasteward_standalone.files.dump import run as dumping
from hasteward_standalone.files.inventory import TarInventory
from hasteward_standalone.files.restore import run as restoring
from hasteward_standalone.resources import saved_folders

#: tests whether we can change the owner of files in the folder $1
_CAN_CHOWN = 'touch "$1/x" && chown 1:1 "$1/x" 2>/dev/null; r=$?; rm -f "$1/x"; exit "$r"'


@dataclass(frozen=True, slots=True)
class FilesScratch:
    """Implements `hasteward.ScratchServer` for directories. `owned` tells whether owners can be restored."""

    context: EngineContext
    cluster: ClusterRef
    quarters: ScratchLocation
    into: Mapping[str, str]
    owned: bool
    databases: Collection[str]
    #: the real path of each single file
    files: Mapping[str, str]

    def restore(self, source: RestoreSource) -> RestoreOutcome:
        """Restore every directory of the backup into the scratch folder."""
        place = self.quarters.place
        options = RestoreOptions(keep_old=False)
        return restoring.restore(
            self.context, self.cluster, place, source, options, into=self.into, is_test=True
        )

    def dump(self, sink: DumpSink) -> DumpProof:
        """Write a tar of each restored directory, for the comparison with the backup."""
        place = self.quarters.place
        folders = list(self.into.values())
        return dumping.dump(
            self.context, self.cluster, place, sink, folders, databases=False, may_be_empty=folders
        )

    def inventory(self) -> Inventory:
        """Return an inventory for the tars of the backup or of the scratch folder."""
        return TarInventory(
            self.quarters.folder, owned=self.owned, databases=self.databases, files=self.files
        )


def start(
    context: EngineContext,
    cluster: ClusterRef,
    manifest: Manifest,
    _options: DrillOptions,
    quarters: ScratchLocation,
) -> FilesScratch:
    """Prepare a restore test in the scratch folder, and probe whether file owners can be set there."""
    # A restore into the scratch folder needs no confirmation.
    approving = replace(context, approve=lambda _: True)
    into = {name: quarters.folder + name for name in saved_folders(manifest)}
    chown = capture(approving, quarters.place, ["sh", "-c", _CAN_CHOWN, "sh", quarters.folder])
    databases = manifest.catalog.get(SQLITE) or ()
    files = {path: SavedFile(*fields).real for path, fields in manifest.catalog.get(SINGLE_FILES, {}).items()}
    owned = chown.exit_status == 0
    return FilesScratch(approving, cluster, quarters, into, owned=owned, databases=databases, files=files)


FILES: Final = ServerKind(
    title=lambda _manifest: "folder",
    databases="",
    programs=lambda _manifest: "",
    start=start,
    port=0,
    as_root=True,
    empty_size=8 * 1024**2,
)
