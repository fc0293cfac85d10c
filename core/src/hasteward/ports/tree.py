"""Trees: directories of this machine that restic reads and writes itself, file by file.

restic saves a tree even if it could not read all of it, and cannot be told to wait for a commit. So the
manifest is saved last, and names the tree. Without a manifest the snapshot is unproven.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol, runtime_checkable

from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward.ports.context import RestoreSource, TreeNode
from hasteward.ports.repository import Saved

#: the error code if restic cannot read the earlier snapshot from which it takes the unchanged files
DAMAGED_PARENT = "backup.parent"


@runtime_checkable
class TreeSource(RestoreSource, Protocol):
    """What `restore` and `export` receive for a tree. It has no sections; paths are those that were saved."""

    def read_path(self, path: str) -> AbstractContextManager[Iterator[memoryview]]:
        """Read the bytes of a file, or a tar of a directory's contents with full names.

        The tar has no pipes and no devices, and hard links are separate files in it.
        """

    def list_path(self, path: str, *, recursive: bool = False) -> Iterator[TreeNode]:
        """Yield the nodes of `path` and of its contents, by name; nothing if the tree has no such path."""

    def restore_path(self, path: str, into: str, *, include: Sequence[str] = ()) -> None:
        """Write the directory `path`, under its own name, into the directory `into` of this machine.

        `include` are restic's patterns, relative to `path`; by default everything is written. Raises Unproven
        if the stored data is damaged.
        """


@dataclass(frozen=True, slots=True)
class Walk:
    """The `paths` that restic is to save, without the files that match its patterns in `exclude`.

    Files that are unchanged since the snapshot `parent` are not read again.
    """

    paths: Sequence[str]
    exclude: Sequence[str]
    parent: str


class TreeRepository(Protocol):
    """The methods of a `Repository` that can store trees."""

    def save_tree(
        self,
        walk: Walk,
        tags: SnapshotTags,
        time: datetime,
        *,
        stall_seconds: float,
        tell: Callable[[int], None],
    ) -> Saved:
        """Save directories as a snapshot. `tell` is called with the number of bytes read so far.

        Raises RunFailed if a file could not be read, and RunFailed with the code `DAMAGED_PARENT` if the
        parent snapshot could not be read. A snapshot is left in both cases.
        """

    def list_tree(
        self, snapshot_id: str, path: str, *, recursive: bool, stall_seconds: float
    ) -> Iterator[TreeNode]:
        """Yield the nodes of `path` and of its contents in a snapshot; see `TreeSource.list_path`."""

    def restore_tree(
        self,
        snapshot_id: str,
        path: str,
        into: str,
        *,
        include: Sequence[str],
        verify: bool,
        stall_seconds: float,
    ) -> None:
        """Write a snapshot's directory `path` into the local directory `into`; see `TreeSource.restore_path`.

        With `verify`, the written files are read again and compared.
        """
