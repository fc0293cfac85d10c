"""Compare two backups: which databases and tables have grown, or which files have changed."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.domain.errors import InvalidInput, NotInRepository
from hasteward.domain.recovery.named import snapshot_by_id
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter, entries, manifest_path
from hasteward.domain.snapshots.tags import SnapshotType
from hasteward.domain.suggestion import Suggestion
from hasteward.pipelines.snapshots.catalog import require_one_cluster
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.diff.rules import (
    Change,
    catalog_numbers,
    changes,
    display_path,
    saved_changes,
    section_sizes,
)
from hasteward_monitoring.listing_cache import opened_listing

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.snapshots.manifest import Manifest
    from hasteward.ports.repository import Repository


@dataclass(frozen=True, slots=True)
class ComparedData(Result):
    """One of the two backups."""

    id: str
    time: datetime
    path: str
    size: int


@dataclass(frozen=True, slots=True)
class ChangeData(Result):
    """A number that has changed, null where there is none. `database` is empty for a section."""

    database: str
    name: str
    before: int | None
    after: int | None


@dataclass(frozen=True, slots=True)
class FileData(Result):
    """A file that was ``added``, ``removed`` or ``changed``. A directory has a slash at its end."""

    path: str
    change: str


@dataclass(frozen=True, slots=True)
class DiffData(Result):
    """The changes, largest first. `sections` are sizes in the dump, one for each database.

    `tables` are sizes on disk, as the server has estimated them; `recorded` says whether both backups have
    them. `objects` are numbers of objects by kind. `files` is null unless both were saved file by file.
    `saved` are the sizes in the backups, as alerts measure them: of each table's rows or each top-level file
    and folder, or else of the whole database or path, whose `name` is then empty.
    """

    older: ComparedData
    newer: ComparedData
    sections: tuple[ChangeData, ...]
    tables: tuple[ChangeData, ...]
    objects: tuple[ChangeData, ...]
    recorded: bool
    files: tuple[FileData, ...] | None = None
    saved: tuple[ChangeData, ...] = ()


@dataclass(frozen=True, slots=True)
class DiffRequest:
    """Compare two `snapshots`, one snapshot with the backup before it, or by default the last two backups."""

    command: ClassVar[str] = "diff"
    repository: RepositoryRequest
    snapshots: Sequence[str] = ()
    wanted: SnapshotFilter = field(default_factory=SnapshotFilter)

    def perform(self, run: Execution) -> DiffData:
        """Compare the two backups. Only their manifests and file lists are read."""
        repository = run.repository(self.repository)
        snapshots = opened_listing(repository, self.repository.location)
        pair = self._choose_pair(entries(snapshots, run.clock.now()))
        older, newer = sorted(pair, key=lambda entry: entry.position)
        if newer.proven:
            repository.prefetch("read_small", newer.manifest_id, manifest_path(newer.snapshot.path))
        before = manifest_of(repository, older)
        after = manifest_of(repository, newer)
        sizes_before = catalog_numbers(before, "sizes")
        sizes_after = catalog_numbers(after, "sizes")
        has_table_sizes = bool(sizes_before and sizes_after)
        return DiffData(
            older=_compared_data(older, before.size),
            newer=_compared_data(newer, after.size),
            sections=_changes_data(changes(section_sizes(before), section_sizes(after))),
            tables=_changes_data(changes(sizes_before, sizes_after)) if has_table_sizes else (),
            objects=_changes_data(
                changes(catalog_numbers(before, "counts"), catalog_numbers(after, "counts"))
            ),
            recorded=has_table_sizes,
            files=_file_changes(repository, (older, newer), (before, after)),
            saved=_changes_data(saved_changes(before, after)),
        )

    def _choose_pair(self, listed: Sequence[SnapshotEntry]) -> Sequence[SnapshotEntry]:
        """Return the two snapshots to compare. `listed` is sorted newest first.

        Unless two are named, the named or newest snapshot is paired with the previous proven backup of the
        same data.
        """
        if len(self.snapshots) > 2:  # noqa: PLR2004 (two are compared)
            raise InvalidInput("only two snapshots can be compared", code="snapshot.many")
        named_entries = [snapshot_by_id(listed, reference) for reference in self.snapshots]
        if len(named_entries) > 1:
            return named_entries
        kinds = {SnapshotType.RECOVERED, SnapshotType.IMPORTED, SnapshotType.BASE}
        backups = [entry for entry in listed if entry.snapshot.tags.type not in kinds]
        newer_entry = named_entries[0] if named_entries else self._newest(backups)
        newer = newer_entry.snapshot
        for entry in backups:
            is_same_source = (
                entry.snapshot.path == newer.path and entry.snapshot.tags.engine == newer.tags.engine
            )
            # A backup from before selections were recorded may have any selection.
            is_same_selection = entry.snapshot.tags.selection in {"", newer.tags.selection}
            if (
                entry.proven
                and is_same_source
                and is_same_selection
                and entry.position < newer_entry.position
            ):
                return [entry, newer_entry]
        raise InvalidInput(
            f"there is no proven backup of {newer.path} before {newer.short_id}",
            hint=Suggestion("get backups"),
            code="snapshot.none",
        )

    def _newest(self, backups: Sequence[SnapshotEntry]) -> SnapshotEntry:
        """Return the newest matching proven backup. Raise InvalidInput unless just one cluster matches."""
        proven = [entry for entry in backups if entry.proven and self.wanted.matches(entry.snapshot)]
        if not proven:
            raise NotInRepository(
                "the repository holds no proven backup that matches", hint=Suggestion("get backups")
            )
        require_one_cluster(proven, self.wanted)
        return proven[0]


def _file_changes(
    repository: Repository, pair: Sequence[SnapshotEntry], manifests: Sequence[Manifest]
) -> tuple[FileData, ...] | None:
    """Return the files that differ, or None unless both backups were saved file by file."""
    from hasteward_commands.diff.restic import changed_files
    from hasteward_restic.parts import launcher_of

    if not all(manifest.tree for manifest in manifests):
        return None
    older, newer = pair
    files = []
    for path, change in changed_files(launcher_of(repository), older.snapshot.id, newer.snapshot.id):
        name = display_path(path, manifests)
        if name:
            files.append(FileData(name, change))
    return tuple(files)


def _compared_data(entry: SnapshotEntry, size: int) -> ComparedData:
    return ComparedData(entry.snapshot.id, entry.snapshot.time, entry.snapshot.path, size)


def _changes_data(differences: Iterable[Change]) -> tuple[ChangeData, ...]:
    return tuple(
        ChangeData(change.within, change.name, change.before, change.after) for change in differences
    )
