"""Measures the saved directories, and compares their volumes and links with the last backup."""

from __future__ import annotations

import glob
import stat
import tarfile
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace

from hasteward import DumpProof, EngineContext, HastewardError, Manifest, Place, RestoreSource, Warned
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.files.collect.backup import FILES, SQLITE
from hasteward_standalone.files.collect.listing import FileStatus
from hasteward_standalone.files.collect.mounts import DirectoryParts
from hasteward_standalone.files.collect.shell import printable_name
from hasteward_standalone.files.collect.sqlite import recognize_databases
from hasteward_standalone.files.collect.tar import Tar
from hasteward_standalone.files.collect.usage import Usage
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
from hasteward_standalone.files.dump.sqlite_sizes import DATA_BYTES, corrected_sizes
from hasteward_standalone.files.plan.scope import SIDECARS, sidecars_of
from hasteward_standalone.resources import saved_folders

#: GNU tar writes an extended header of two blocks before the ordinary one
_GNU_HEADER = 3 * tarfile.BLOCKSIZE


@dataclass(slots=True)
class MeasuredDirectory:
    """A saved directory, which is measured after it was read, and the volumes that are watched in it.

    A SQLite database counts with the used pages of its consistent copy, and its sidecars do not count. SQLite
    removes them when the database is closed, and nothing is lost by that.
    """

    folder: str
    exclude: Patterns
    mounts: list[str]
    recorded: dict[str, VolumeState]
    #: the tar that has saved it, whose headers count too; None for a tree
    tar: Tar | None
    #: the bytes that hold data in each consistent copy, by full path
    used: Mapping[str, int]
    #: whether its files could be listed
    is_measured: bool = True
    usage: Usage = field(init=False)
    #: the bytes in its tar of each file that is named like a sidecar, by relative path
    in_tar: dict[str, int] = field(default_factory=dict)
    #: the full paths of its databases, including those that are known only by their sidecars
    databases: set[str] = field(default_factory=set)
    #: the bytes of its database files that hold no data
    unused: int = 0
    _like_sidecars: list[FileStatus] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.usage = Usage(self.folder, [*self.mounts, *self.recorded])

    def add(self, status: FileStatus) -> None:
        """Count an entry. One that is named like a sidecar waits for `finish`."""
        if stat.S_ISLNK(status.mode):
            self.usage.links.append(status.path)
        if stat.S_ISREG(status.mode) and status.path.endswith(SIDECARS):
            self._like_sidecars.append(status)
        else:
            self._count(status)

    def finish(self, context: EngineContext, where: Place, databases: Collection[str]) -> None:
        """Count the files that are only named like sidecars. `databases` are relative paths."""
        stems = {status.path.rpartition("-")[0] for status in self._like_sidecars}
        unknown = sorted(stems.difference(databases))
        known = {*databases, *recognize_databases(context, where, self.folder, unknown)}
        self.databases = {f"{self.folder}/{path}" for path in known}
        for status in self._like_sidecars:
            if status.path.rpartition("-")[0] not in known:
                self._count(status)

    @property
    def sidecars_in_tar(self) -> int:
        """The bytes of SQLite's sidecars in the directory's tar."""
        sidecars = sidecars_of(self.databases)
        return sum(size for path, size in self.in_tar.items() if f"{self.folder}/{path}" in sidecars)

    def _count(self, status: FileStatus) -> None:
        size = 0
        if stat.S_ISREG(status.mode):
            size = self.used.get(f"{self.folder}/{status.path}", status.size)
            self.unused += max(0, status.size - size)
        if self.tar:
            size += -size % tarfile.BLOCKSIZE + (_GNU_HEADER if self.tar.gnu else tarfile.BLOCKSIZE)
        self.usage.add(status.path, size, status.mtime)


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
        self._directories: dict[str, MeasuredDirectory] = {}
        #: the bytes of data in each single file, and in those of them that have a consistent copy
        self._files: dict[str, int] = {}
        self._copied_files: dict[str, int] = {}

    def add_file(self, path: str, size: int, used: int | None) -> None:
        """Count a single file. `used` are the bytes of data in its consistent copy, if it has one."""
        self._files[path] = size if used is None else used
        self._copied_files.pop(path, None)
        if used is not None:
            self._copied_files[path] = used

    def conclude(self, proof: DumpProof) -> DumpProof:
        """Report volumes that have lost their files, and links that have replaced saved data.

        Return `proof` with the current volumes, links and sizes added, for the next backup to compare with.
        """
        volumes: dict[str, list[str]] = {}
        states: dict[str, VolumeState] = {}
        links: list[str] = []
        samples: dict[str, str] = {}
        for name, directory in self._directories.items():
            usage = directory.usage if directory.is_measured else None
            own = check_volumes(
                self._context, self._where, mounts=directory.mounts, recorded=directory.recorded, usage=usage
            )
            volumes[name] = list(own)
            states |= own
            if usage:
                usage.read_heads(self._context, self._where, directory.databases)
                links += [f"{name}/{link}" for link in usage.links]
                samples |= usage.samples
        exclusions = {name: directory.exclude for name, directory in self._directories.items()}
        exclusions |= dict.fromkeys(self._files, Patterns())
        catalog = {**proof.catalog, VOLUMES: volumes, VOLUME_STATES: states, "samples": samples}
        sizes = self._file_sizes(proof)
        catalog[LINKS] = check_links(
            self._context, self._where, links, exclusions, self._previous(), present=sizes
        )
        may_shrink = list(self._may_be_empty)
        databases = {name for directory in self._directories.values() for name in directory.databases}
        if (databases or self._copied_files) and sizes:
            folders = sum(sizes[name] for name in (*self._directories, *self._files))
            used = {name: size for one in self._directories.values() for name, size in one.used.items()}
            catalog[DATA_BYTES] = folders + sum((used or self._copied_files).values())
            previous = self._previous()
            if databases and previous and DATA_BYTES not in previous.manifest.catalog:
                free = {name: length - used[name] for name, length in proof.catalog[SQLITE].items()}
                corrected = self._corrected(previous, databases, sizes, free)
                catalog["earlier_sizes"] = {previous.manifest.run: corrected}
                # This closes the gaps that earlier releases have opened for them.
                may_shrink += map(printable_name, sidecars_of(databases))
        return replace(
            proof, catalog=catalog, file_sizes=sizes, may_shrink=tuple(map(glob.escape, may_shrink))
        )

    def _corrected(
        self,
        previous: RestoreSource,
        databases: Collection[str],
        sizes: Mapping[str, int],
        free: Mapping[str, int],
    ) -> dict[str, int]:
        """Return `corrected_sizes`. If the last backup cannot be read, its sizes count as they are."""
        try:
            return corrected_sizes(previous, [*map(printable_name, databases)], sizes, free)
        except HastewardError as error:
            text = f"the SQLite databases could not be compared with the last backup: {error.message}"
            self._context.reporter.emit(Warned("files.not_compared", f"{text}; run `hasteward check`"))
            return {}

    def _file_sizes(self, proof: DumpProof) -> dict[str, int]:
        """Return the size of each directory and of its top-level entries; empty if any was not measured."""
        streamed = {section.name: section.length for section in proof.sections if section.kind == FILES}
        sizes = dict(self._files)
        for name, directory in self._directories.items():
            if not directory.is_measured:
                return {}
            if directory.tar:
                sizes[name] = max(0, streamed[name] - directory.sidecars_in_tar - directory.unused)
            else:
                sizes[name] = directory.usage.total
            sizes |= directory.usage.entries
        return sizes

    def measure(
        self, parts: DirectoryParts, exclude: Patterns, *, tar: Tar | None, used: Mapping[str, int]
    ) -> MeasuredDirectory:
        """Return a directory for the caller to fill with its files.

        Its volumes are watched if they are mounted now or were recorded by the last backup, unless they are
        excluded or may be empty.
        """

        def is_watched(path: str) -> bool:
            return path not in self._may_be_empty and not exclude.matches(
                path.removeprefix(f"{parts.folder}/")
            )

        recorded = recorded_volumes(self._last_backup_with(parts.folder), parts.folder)
        watched = {path: state for path, state in recorded.items() if is_watched(path)}
        mounts = list(filter(is_watched, parts.mounts))
        directory = MeasuredDirectory(parts.folder, exclude, mounts, watched, tar, used)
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
