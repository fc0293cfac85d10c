"""Compare two backups: which databases and tables have grown, or which files have changed."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.document import Result
from hasteward.builtin.diff.rules import Change, changes, named, recorded, sections
from hasteward.domain.errors import InvalidInput
from hasteward.domain.snapshot import SnapshotEntry, SnapshotFilter, entries
from hasteward.pipelines.catalog import called, require_one_cluster
from hasteward.pipelines.manifests import manifest_of
from hasteward.ports.request import RepositoryRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.manifest import Manifest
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
    """

    older: ComparedData
    newer: ComparedData
    sections: tuple[ChangeData, ...]
    tables: tuple[ChangeData, ...]
    objects: tuple[ChangeData, ...]
    recorded: bool
    files: tuple[FileData, ...] | None = None


@dataclass(frozen=True, slots=True)
class DiffRequest:
    """Compare two `snapshots`, a single one with the backup before it, or without any, the last two."""

    command: ClassVar[str] = "diff"
    repository: RepositoryRequest
    snapshots: Sequence[str] = ()
    wanted: SnapshotFilter = field(default_factory=SnapshotFilter)

    def perform(self, run: Execution) -> DiffData:
        """Compare them. Only the manifests are read, and the lists of files."""
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        repository.open()
        pair = self._pair(entries(repository.snapshots(), run.clock.now()))
        older, newer = sorted(pair, key=lambda one: one.position)
        before, after = manifest_of(repository, older), manifest_of(repository, newer)
        tables = recorded(before, "sizes"), recorded(after, "sizes")
        return DiffData(
            older=_compared(older, before.size),
            newer=_compared(newer, after.size),
            sections=_data(changes(sections(before), sections(after))),
            tables=_data(changes(*tables)) if all(tables) else (),
            objects=_data(changes(recorded(before, "counts"), recorded(after, "counts"))),
            recorded=all(tables),
            files=_files(repository, (older, newer), (before, after)),
        )

    def _pair(self, found: Sequence[SnapshotEntry]) -> Sequence[SnapshotEntry]:
        if len(self.snapshots) > 2:  # noqa: PLR2004 (two are compared)
            raise InvalidInput("only two snapshots can be compared", code="snapshot.many")
        chosen = [called(found, reference) for reference in self.snapshots]
        found = [entry for entry in found if not entry.snapshot.is_recovered]
        chosen = chosen or [self._newest(found)]
        if len(chosen) == 2:  # noqa: PLR2004 (as above)
            return chosen
        newest = chosen[0].snapshot
        for one in found:
            same = one.snapshot.path == newest.path and one.snapshot.tags.engine == newest.tags.engine
            # a backup from before selections were recorded may be of any
            same = same and one.snapshot.tags.selection in {"", newest.tags.selection}
            if one.proven and same and one.position < chosen[0].position:
                return [one, chosen[0]]
        raise _too_few(f"there is no proven backup of {newest.path} before {newest.short_id}")

    def _newest(self, found: Sequence[SnapshotEntry]) -> SnapshotEntry:
        """The newest that matches. Raises InvalidInput if there are several clusters."""
        proven = [one for one in found if one.proven and self.wanted.matches(one.snapshot)]
        if not proven:
            raise _too_few("the repository holds no proven backup that matches")
        require_one_cluster(proven, self.wanted)
        return proven[0]


def _files(
    repository: Repository, pair: Sequence[SnapshotEntry], manifests: Sequence[Manifest]
) -> tuple[FileData, ...] | None:
    from hasteward.app.execution import launcher_of
    from hasteward.builtin.diff.restic import changed_files

    if not all(manifest.tree for manifest in manifests):
        return None
    found = changed_files(launcher_of(repository), *(entry.snapshot.id for entry in pair))
    return tuple(FileData(name, change) for path, change in found if (name := named(path, manifests)))


def _too_few(message: str) -> InvalidInput:
    return InvalidInput(message, hint="hasteward get backups", code="snapshot.none")


def _compared(entry: SnapshotEntry, size: int) -> ComparedData:
    return ComparedData(entry.snapshot.id, entry.snapshot.time, entry.snapshot.path, size)


def _data(found: Iterable[Change]) -> tuple[ChangeData, ...]:
    return tuple(ChangeData(one.within, one.name, one.before, one.after) for one in found)
