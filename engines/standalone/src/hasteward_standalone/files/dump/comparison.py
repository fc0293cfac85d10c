"""Measures the saved directories, and compares their volumes and links with the last backup."""

from __future__ import annotations

import glob
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace

from hasteward import DumpProof, EngineContext, HastewardError, Manifest, Place, RestoreSource, Warned
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.files.collect.backup import FILES
from hasteward_standalone.files.collect.mounts import DirectoryParts
from hasteward_standalone.files.collect.tar import Tar
from hasteward_standalone.files.collect.usage import Usage, measure_stream
from hasteward_standalone.files.dump.gaps import (
    VOLUME_STATES,
    VOLUMES,
    Earlier,
    VolumeState,
    check_volumes,
    last_backup,
    recorded_volumes,
)
from hasteward_standalone.files.dump.links import LINKS, check_links
from hasteward_standalone.resources import saved_folders


@dataclass(slots=True)
class _Directory:
    """The volumes that are watched in a saved directory, and its `usage` if that could be measured."""

    exclude: Patterns
    mounts: list[str]
    recorded: dict[str, VolumeState]
    usage: Usage | None = None

    @property
    def volumes(self) -> list[str]:
        """The volumes that are mounted now, and the volumes that the last backup recorded."""
        return [*self.mounts, *self.recorded]


class Comparison:
    """Compares the directories of a new backup with the last backup, to notice lost data.

    Each directory is measured after it was read, so that data which vanished meanwhile counts as lost.
    """

    def __init__(
        self,
        context: EngineContext,
        where: Place,
        previous: Callable[[], RestoreSource | None],
        earlier: Earlier | None,
        may_be_empty: Collection[str],
    ) -> None:
        """Prepare the comparison of directories in `where`.

        `previous` returns the last backup of this series. `earlier` finds other backups of a directory, in
        case that backup lacks it. The paths in `may_be_empty` may lose their files without a report.
        """
        self._context = context
        self._where = where
        self._previous = previous
        self._earlier = earlier
        self._may_be_empty = may_be_empty
        self._directories: dict[str, _Directory] = {}

    def begin_tree(self, parts: DirectoryParts, exclude: Patterns) -> Usage:
        """Return the usage of a local directory, for the caller to fill while it walks the files."""
        directory = self._register(parts, exclude)
        directory.usage = Usage(parts.folder, directory.volumes)
        return directory.usage

    def measure_stream(self, parts: DirectoryParts, exclude: Patterns, tar: Tar) -> None:
        """Measure a directory that was saved as a tar."""
        directory = self._register(parts, exclude)
        directory.usage = measure_stream(
            self._context, self._where, parts.folder, volumes=directory.volumes, exclude=exclude, tar=tar
        )

    def conclude(self, proof: DumpProof) -> DumpProof:
        """Report volumes that have lost their files, and links that have replaced saved data.

        Return `proof` with the current volumes, links and sizes added, for the next backup to compare with.
        """
        volumes: dict[str, list[str]] = {}
        states: dict[str, VolumeState] = {}
        links: list[str] = []
        samples: dict[str, str] = {}
        for name, directory in self._directories.items():
            usage = directory.usage
            own = check_volumes(
                self._context, self._where, mounts=directory.mounts, recorded=directory.recorded, usage=usage
            )
            volumes[name] = list(own)
            states |= own
            if usage:
                links += [f"{name}/{link}" for link in usage.links]
                samples |= usage.samples
        exclusions = {name: directory.exclude for name, directory in self._directories.items()}
        catalog = {**proof.catalog, VOLUMES: volumes, VOLUME_STATES: states, "samples": samples}
        sizes = self._file_sizes(proof)
        catalog[LINKS] = check_links(
            self._context, self._where, links, exclusions, self._previous(), present=sizes
        )
        may_shrink = tuple(map(glob.escape, self._may_be_empty))
        return replace(proof, catalog=catalog, file_sizes=sizes, may_shrink=may_shrink)

    def _file_sizes(self, proof: DumpProof) -> dict[str, int]:
        """Return the size of each directory and of its top-level entries; empty if any was not measured."""
        streamed = {section.name: section.length for section in proof.sections if section.kind == FILES}
        sizes: dict[str, int] = {}
        for name, directory in self._directories.items():
            if directory.usage is None:
                return {}
            sizes[name] = streamed.get(name, directory.usage.total)
            sizes |= directory.usage.entries
        return sizes

    def _register(self, parts: DirectoryParts, exclude: Patterns) -> _Directory:
        """Register a directory with the volumes to watch: mounted now, or recorded by the last backup.

        Volumes that are excluded or may be empty are not watched.
        """

        def is_watched(path: str) -> bool:
            return path not in self._may_be_empty and not exclude.matches(
                path.removeprefix(f"{parts.folder}/")
            )

        recorded = recorded_volumes(self._last_backup_with(parts.folder), parts.folder)
        watched = {path: state for path, state in recorded.items() if is_watched(path)}
        directory = _Directory(exclude, list(filter(is_watched, parts.mounts)), watched)
        self._directories[parts.folder] = directory
        return directory

    def _last_backup_with(self, folder: str) -> Manifest | None:
        """Return the manifest of the last backup that contains `folder`; None if there is none to be read.

        If the directory is new in this series, backups with another selection are searched.
        """
        previous = self._previous()
        if previous and folder in saved_folders(previous.manifest):
            return previous.manifest
        try:
            return last_backup(self._earlier, folder) if self._earlier else None
        except HastewardError as error:
            text = f"{folder} could not be compared with its last backup: {error.message}"
            self._context.reporter.emit(Warned("files.not_compared", f"{text}; run `hasteward check`"))
            return None
