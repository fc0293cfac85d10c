"""Saves directories and files: here as a tree that restic reads itself, elsewhere as a tar for each."""

from __future__ import annotations

import contextlib
import os
import posixpath
import shlex
import stat
import time
from array import array
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import compress
from math import floor
from pathlib import Path
from typing import Any

from hasteward import (
    Algorithm,
    ClusterRef,
    DumpProof,
    DumpSink,
    EngineContext,
    Gap,
    Hint,
    HostRef,
    InvalidInput,
    Place,
    Plan,
    Progress,
    Refused,
    RestoreSource,
    RunFailed,
    SectionWriter,
    Step,
    StepDone,
    Suggestion,
    TreeSink,
    Warned,
    end_orphans,
    located,
    rounded_size,
    scratch_folder,
    some_of,
)
from hasteward_standalone.collect.location import is_here
from hasteward_standalone.facts.patterns import Patterns, escaped
from hasteward_standalone.files.collect import sqlite
from hasteward_standalone.files.collect.acl import acl_owners
from hasteward_standalone.files.collect.backup import EMPTY, FILES, SINGLE_FILES, SQLITE, SavedFile
from hasteward_standalone.files.collect.host_path import host_paths
from hasteward_standalone.files.collect.listing import FileStatus, Finder, local_files
from hasteward_standalone.files.collect.mounts import LOST_AND_FOUND, DirectoryParts, find_parts
from hasteward_standalone.files.collect.outline import Outline, live_servers, moved_folders, read_outline
from hasteward_standalone.files.collect.search import search
from hasteward_standalone.files.collect.shell import (
    LOCK_PREFIX,
    NEW_PREFIX,
    OLD_PREFIX,
    PREFIX,
    RECORD,
    ask_about_paths,
    measure,
    printable_name,
)
from hasteward_standalone.files.collect.sqlite_copies import Copier
from hasteward_standalone.files.collect.tar import GNU, PLAIN, READ, Tar, find_tar, needs_gnu_tar
from hasteward_standalone.files.collect.tar_index import TarIndex
from hasteward_standalone.files.collect.traces import read_traces
from hasteward_standalone.files.dump.access import access_catalog
from hasteward_standalone.files.dump.changes import Changes, saved_as
from hasteward_standalone.files.dump.comparison import Comparison, MeasuredDirectory
from hasteward_standalone.files.dump.gaps import (
    Earlier,
    check_attributes,
    check_servers,
    exclude_option,
    last_backup,
)
from hasteward_standalone.files.dump.single_files import (
    SingleFile,
    find_single_files,
    look_at,
    survey_files,
    vanished_error,
)
from hasteward_standalone.files.plan.scope import SIDECARS, sidecars_of
from hasteward_standalone.files.plan.undo import all_leftovers, interrupted_undo

#: a tar ends with at least two zeroed blocks
END_MARKER = bytes(512)
#: the most changed files that the manifest names, because it is read into memory
_MAX_CHANGED_FILES = 100
_BLOCK = 512
#: in the catalog: the folders with files that were rewritten while they were read
_REWRITTEN = "rewritten"
#: left out at every depth, because a subdirectory may have been restored by itself
_OWN_NAMES = (
    f"{RECORD}*",
    f"{LOCK_PREFIX}*",
    *(f"{start}*[0-9]T[0-9]*Z*" for start in (OLD_PREFIX, NEW_PREFIX)),
)


@dataclass(slots=True)
class _Folder:
    """A directory before its backup. `excluded`, `databases` and `nested` are relative to it."""

    name: str
    parts: DirectoryParts
    exclude: Patterns
    size: int
    has_entries: bool
    has_files: bool = False
    excluded: list[str] = field(default_factory=list)
    databases: list[str] = field(default_factory=list)
    nested: set[str] = field(default_factory=set)
    outline: Outline = field(default_factory=Outline)
    #: whether its files could be listed, which finds its SQLite databases
    is_searched: bool = True

    @property
    def is_empty(self) -> bool:
        """Whether the directory has nothing to save: it has no entries, or all its files are excluded."""
        return not self.has_entries or bool(self.excluded and not self.has_files)

    @property
    def full_databases(self) -> list[str]:
        """The full paths of its SQLite databases."""
        return [f"{self.name}/{path}" for path in self.databases]

    def excluded_logs(self, copied: Collection[str] = ()) -> list[str]:
        """Return the SQLite WALs and journals that must be saved although they match an exclusion.

        A database needs these files unless it has a consistent copy, that is, unless it is in `copied`.
        """
        logs = []
        for path in self.databases:
            if f"{self.name}/{path}" not in copied:
                logs += [path + suffix for suffix in ("-wal", "-journal")]
        return [log for log in logs if self.exclude.matches(log)]

    @property
    def builtin_exclusions(self) -> list[str]:
        """The relative patterns that leave out hasteward's own files and an unreadable lost+found."""
        patterns = [f"{escaped(part.below)}/{PREFIX}*".lstrip("/") for part in self.parts.parts]
        if self.parts.closed:
            patterns.append(LOST_AND_FOUND)
        return patterns


def dump(
    context: EngineContext,
    cluster: ClusterRef,
    where: Place,
    sink: DumpSink,
    folders: Sequence[str],
    *,
    exclude: Sequence[str] = (),
    trees: TreeSink | None = None,
    databases: bool = True,
    may_be_empty: Collection[str] = (),
    earlier: Earlier | None = None,
    previous: Callable[[], RestoreSource | None] | None = None,
) -> DumpProof:
    """Back up directories: as a restic tree if they are local and `trees` is given, otherwise as tars.

    Some of the `folders` may be single files, to which no exclusion applies.

    If files are moved or rewritten meanwhile, the backup is repeated once. Without `databases`, the
    directories are assumed to be idle, and SQLite databases are saved as ordinary files. Without `previous`,
    nothing is compared with the last backup.

    No lock is taken, because that would write to the directory. Instead, the backup fails if a restore has
    run in the meantime.
    """
    tar = find_tar(context, where)
    trees = trees if is_here(where) else None
    single_files = find_single_files(context, where, folders)
    mounted = [find_parts(context, where, name) for name in folders if name not in single_files]
    paths = [part.path for parts in mounted for part in parts.parts]
    paths += dict.fromkeys(map(posixpath.dirname, single_files.values()))
    earlier_runs = _finished_runs(context, where, paths)

    def survey(changes: Changes) -> list[_Folder]:
        """Inspect each directory: its size, its files, its excluded paths and its SQLite databases."""
        surveyed = [
            _inspect_folder(context, where, parts, exclude, measured=trees is None) for parts in mounted
        ]
        for folder in surveyed:
            if trees:
                _survey_for_tree(context, where, folder, changes)
            else:
                _survey_for_tar(Finder(context, where, tar.algorithm), folder, changes, databases=databases)
        return surveyed

    changes = Changes(context, where)
    surveyed = survey(changes)
    files = survey_files(context, where, single_files, changes, databases=databases)
    if nested := _restored_subdirectories(context, where, surveyed, walked=bool(trees)):
        earlier_runs |= _finished_runs(context, where, nested)
    _check_empty(context, where, surveyed, may_be_empty, earlier, has_files=bool(files))
    _warn_of_unmatched_patterns(context, surveyed, exclude)
    if not context.approve(_plan(cluster, where, surveyed, files, exclude)):
        return DumpProof(str(where), "", (), planned_only=True)
    end_orphans(context, where)
    size = sum(folder.size for folder in surveyed) + sum(file.status.size for file in files)
    context.reporter.emit(Progress("dump", 0, about=size))
    for folder in surveyed:
        _check_gaps(context, where, folder)
    if databases and not (tar.gnu or trees):
        _check_all_attributes(context, where, surveyed, files)
    comparison = Comparison(context, where, previous, earlier, may_be_empty) if previous else None
    writer = SectionWriter(context, sink, tar.algorithm)
    for is_last_attempt in (False, True):
        saving = _BackupPass(context, where, surveyed, comparison, changes, files=files)
        proof = saving.as_tree(trees, tar.algorithm) if trees else saving.as_stream(writer, tar)
        nested = _restored_subdirectories(context, where, surveyed, walked=bool(trees))
        _require_no_restore(context, where, paths + nested, earlier_runs)
        disturbed = saving.worth_another_pass(previous)
        if is_last_attempt or not disturbed or not (trees or writer.restart()):
            break
        names = some_of([*map(printable_name, disturbed)])
        context.reporter.emit(
            Warned("files.moved", f"moved or rewritten during the backup, which begins again: {names}")
        )
        changes = Changes(context, where)
        surveyed = survey(changes)
        files = survey_files(context, where, single_files, changes, databases=databases)
        _check_empty(context, where, surveyed, may_be_empty, earlier, has_files=bool(files))
    saving.report()
    access = (
        access_catalog(context, where, {folder.name: folder.outline for folder in surveyed}, files)
        if databases
        else {}
    )
    proof = replace(proof, catalog={**proof.catalog, **access})
    return comparison.conclude(proof) if comparison else proof


def _require_no_restore(context: EngineContext, where: Place, paths: Sequence[str], before: set[str]) -> None:
    """Raise Refused if a restore or undo ran during the backup, which could then mix old and new files.

    `before` are the runs that had last worked on `paths` when the backup began.
    """
    if runs := _finished_runs(context, where, paths) - before:
        raise Refused(
            f"run {min(runs)} has worked on these files while they were read, so there is no backup",
            hint="run the same command again",
            code="lock.held",
        )


def _inspect_folder(
    context: EngineContext, where: Place, parts: DirectoryParts, exclude: Sequence[str], *, measured: bool
) -> _Folder:
    """Return the initial state of a directory to back up, with its size if `measured`.

    Raise InvalidInput if the directory does not exist.
    """
    name = parts.folder
    size, obstacle = measure(context, where, name, sized=measured)
    if obstacle in {"absent", "file"}:
        raise InvalidInput(
            f"there is no directory or regular file {name} {located(where)}",
            hint="mount its volume, or correct the path",
            code="files.absent",
        )
    return _Folder(name, parts, Patterns.of(exclude, name), size, has_entries=obstacle != "empty")


def _finished_runs(context: EngineContext, where: Place, paths: Sequence[str]) -> set[str]:
    """Return the restores and undos that last worked on these directories.

    Raise Refused if a run holds a lock or has left its swap half done, because the files are then a mixture.
    """
    overlap = read_traces(context, where, paths)
    overlap.require_free()
    if undone := interrupted_undo(overlap.at.values()):
        raise Refused(
            f"the undo of run {undone} {located(where)} has not finished moving entries",
            hint=Hint("to finish it: ", Suggestion("undo", arguments=[undone])),
            code="dump.half_restored",
        )
    staging_runs = [folder.run for folder in all_leftovers(overlap.at.values())]
    for path, traces in overlap.all.items():
        # A run that has kept files here and still has staged files has stopped between two directories.
        if traces.half or any(traces.of(run) for run in staging_runs):
            state = "was interrupted" if context.via else "is running, or was interrupted"
            raise Refused(
                f"a restore of {path} {located(where)} {state} while it moved entries",
                hint="run the same hasteward restore again: it recovers the directory first",
                code="dump.half_restored",
            )
    return overlap.writers


def _restored_subdirectories(
    context: EngineContext, where: Place, folders: Sequence[_Folder], *, walked: bool
) -> list[str]:
    """Return the full paths of the saved subdirectories that have restores of their own.

    A restore there would disturb the backup too, so their locks and records have to be checked. If the
    directories were `walked` locally, the paths are known already. Otherwise they are searched for.
    """
    context = replace(context, own_paths=tuple)  # hasteward's own files need not be found
    paths = []
    for folder in folders:
        nested = folder.nested if walked else search(context, where, folder.name).nested
        paths += [f"{folder.name}/{below}" for below in nested if not folder.exclude.matches(below)]
    return paths


def _survey_for_tree(context: EngineContext, where: Place, folder: _Folder, changes: Changes) -> None:
    """Walk a directory of this machine, and fill in its size, owners, exclusions and SQLite databases."""
    candidates = []
    top = Path(folder.name).stat()
    folder.outline.owners.add((top.st_uid, top.st_gid))
    folder.outline.owners |= acl_owners(f"{folder.name}/", top)
    for path, status in local_files(
        folder.name, folder.exclude, folder.excluded, folder.nested, folder.outline
    ):
        folder.has_files = True
        changes.add_before(folder.name, FileStatus.of(path, status), folder.outline.time)
        # A sparse file counts by its blocks, and hard links share their file's size.
        folder.size += min(status.st_size, status.st_blocks * _BLOCK) // max(status.st_nlink, 1)
        if sqlite.may_be_database(status.st_size):
            candidates.append(path)
    folder.databases = sorted(sqlite.databases_among(context, where, folder.name, candidates))


def _survey_for_tar(finder: Finder, folder: _Folder, changes: Changes, *, databases: bool) -> None:
    """Fill in the excluded paths of a directory that is saved as a tar.

    With `databases`, also read its outline, list its files and find its SQLite databases. A failed search
    is only recorded.
    """

    def take(path: str, is_directory: bool) -> None:
        """Record whether an exclusion begins at this path, and whether it is a file that will be saved."""
        if folder.exclude.begins_at(path):
            folder.excluded.append(path)
        folder.has_files = folder.has_files or not (is_directory or folder.exclude.matches(path))

    candidates = []

    def note(status: FileStatus) -> None:
        if stat.S_ISREG(status.mode):
            changes.add_before(folder.name, status, folder.outline.time)
            if sqlite.may_be_database(status.size):
                candidates.append(status.path)

    if folder.exclude:
        finder.walk(folder.name, take)
    if not databases:
        return
    folder.outline = read_outline(finder.context, finder.where, folder.name, folder.exclude, finder.algorithm)
    folder.is_searched = finder.stat_all(folder.name, folder.exclude, note)
    folder.databases = sqlite.remote_databases_among(
        finder.context, finder.where, folder.name, sorted(candidates)
    )


def _check_empty(
    context: EngineContext,
    where: Place,
    folders: Sequence[_Folder],
    allowed: Collection[str],
    earlier: Earlier | None,
    *,
    has_files: bool,
) -> None:
    """Raise Refused if all directories are empty, or if an empty directory had files in its last backup.

    Such a backup would hide a data loss. `earlier` finds a directory's backups; without it, an empty
    directory is refused too. A directory that is not known to have had files gets only a warning. The
    `allowed` directories (``--may-be-empty``) pass silently, as long as another directory has files.
    `has_files` says that the backup has single files too.
    """
    empty = [folder for folder in folders if folder.is_empty]
    all_empty = len(empty) == len(folders) and not has_files
    for folder in empty:
        name = folder.name
        if folder.has_entries:
            text = f"--exclude-path leaves out every file of {name}"
            hint = "give narrower patterns"
        else:
            text = f"{name} {located(where)} is empty: its data may be lost, and a backup would hide that"
            hint = "check whether the volume is mounted"
        if name in allowed and not all_empty:
            continue
        if all_empty or earlier is None:
            if name in allowed:
                hint += "; --may-be-empty needs another --path that has files"
            raise Refused(text, hint=hint, code="dump.empty")
        hint += f"; if this is expected, add --may-be-empty {shlex.quote(name)}"
        last = last_backup(earlier, name)
        if last and name not in last.catalog.get(EMPTY, ()):
            raise Refused(
                f"{text}; it had files in the backup of {last.started}", hint=hint, code="dump.empty"
            )
        context.reporter.emit(Warned("files.empty", f"{name} is saved without a file: {hint}"))


def _check_gaps(context: EngineContext, where: Place, folder: _Folder) -> None:
    """Report a gap if the search for SQLite databases has failed, and for each running database server."""
    name = folder.name
    if not folder.is_searched:
        text = f"the files in {name} cannot be listed, so SQLite databases there are saved as plain files"
        hint = f"install find and stat {located(where)}"
        context.reporter.emit(Gap("files.sqlite", text, subject=name, hint=hint))
    check_servers(context, where, name, folder.outline)


def _check_all_attributes(
    context: EngineContext, where: Place, folders: Sequence[_Folder], files: Sequence[SingleFile]
) -> None:
    for folder in folders:
        check_attributes(context, where, folder.name, folder.exclude)
    for file in files:
        check_attributes(context, where, file.folder, Patterns(), only=file.name)


def _warn_of_unmatched_patterns(
    context: EngineContext, folders: Sequence[_Folder], exclude: Sequence[str]
) -> None:
    for pattern in exclude:
        if not any(_excludes_anything(pattern, folder) for folder in folders):
            context.reporter.emit(Warned("files.pattern", f"--exclude-path {pattern} leaves nothing out"))


def _excludes_anything(pattern: str, folder: _Folder) -> bool:
    patterns = Patterns.of([pattern], folder.name)
    return any(patterns.matches(path) for path in folder.excluded)


def _plan(
    cluster: ClusterRef,
    where: Place,
    folders: Sequence[_Folder],
    files: Sequence[SingleFile],
    exclude: Sequence[str],
) -> Plan:
    """Return the plan that is shown before the directories are backed up."""
    steps = []
    databases = []
    for folder in folders:
        size = "empty" if folder.is_empty else f"{rounded_size(folder.size)} on disk"
        steps.append(Step(f"save {folder.name} ({size})"))
        databases += [printable_name(f"{folder.name}/{path}") for path in folder.databases]
    for file in files:
        steps.append(Step(f"save {file.path} ({rounded_size(file.status.size)})"))
        databases += [file.path] if file.is_database else []
    if databases:
        steps.append(Step(f"copy through SQLite: {some_of(databases)}"))
    notes = ["files are read one after the other, so they are not all of the same moment"]
    if exclude:
        notes.append(f"left out: {', '.join(exclude)}")
    for folder in folders:
        notes += [f"{volume} is a separate volume and is saved too" for volume in folder.parts.volumes]
    for folder in folders:
        if folder.parts.closed:
            notes.append(f"{folder.name}/{LOST_AND_FOUND} cannot be read and is not saved")
    return Plan(f"save files of {cluster} {located(where)}", tuple(steps), (), tuple(notes))


@contextlib.contextmanager
def _scratch_file(scratch: str, name: str) -> Iterator[Callable[[bytes], object]]:
    """Open the file for the copy of the SQLite database `name`, below the local folder `scratch`."""
    file = Path(scratch + name)
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        with file.open("wb") as opened:
            yield opened.write
    except OSError as error:
        file.unlink(missing_ok=True)
        raise RunFailed(f"{error.strerror} (TMPDIR)", code="dump.failed") from error


class _BackupPass:
    """One attempt to save the directories. It is repeated once if files were moved or rewritten meanwhile."""

    def __init__(
        self,
        context: EngineContext,
        where: Place,
        folders: Sequence[_Folder],
        comparison: Comparison | None,
        changes: Changes,
        *,
        files: Sequence[SingleFile],
    ) -> None:
        self._files = files
        #: the length of each single file after it was read
        self._lengths: dict[str, int] = {}
        self._context = context
        self._where = where
        self._folders = folders
        self._comparison = comparison
        self._changes = changes
        #: the length of each copy of a database
        self._copies: dict[str, int] = {}
        #: the bytes of each copy that hold data
        self._used: dict[str, int] = {}
        #: why each of the other databases has no copy
        self._copy_failures: dict[str, str] = {}
        self._outlines_after = {folder.name: Outline() for folder in folders}
        #: the renamed folders that the backup may lack, and the renamed files that it does lack
        self._moved: list[str] = []
        #: the files that may be torn, by their folder
        self._rewritten: dict[str, list[str]] = {}

    def worth_another_pass(self, previous: Callable[[], RestoreSource | None] | None) -> list[str]:
        """Return the moved and rewritten paths, except where a second pass has not helped the last backup."""
        last = previous() if previous and self._rewritten else None
        in_vain = last.manifest.catalog.get(_REWRITTEN, ()) if last else ()
        paths = list(self._moved)
        for parent, files in self._rewritten.items():
            paths += [] if parent in in_vain else files
        return paths

    def report(self) -> None:
        """Report a gap for SQLite databases without a consistent copy, and for moved and rewritten files.

        Call this only for the pass that is stored: the gaps of a discarded pass do not matter.
        """
        emit = self._context.reporter.emit
        for name, reason in self._copy_failures.items():
            text = f"{printable_name(name)} is not saved through SQLite, so it may be inconsistent: {reason}"
            hint = f"remove that cause, or leave the database out with {exclude_option(name)}"
            # The files of a database that nobody wrote to are as after a crash, so their restore is exact.
            torn = (name,) if self._changes.has_changed((name, f"{name}-wal", f"{name}-journal")) else ()
            emit(Gap("files.sqlite", text, subject=printable_name(name), hint=hint, torn=torn))
        for folder in self._folders:
            if paths := tuple(path for path in self._moved if path.startswith(f"{folder.name}/")):
                names = some_of([*map(printable_name, paths)])
                text = f"moved during the backup, and may be missing from it: {names}"
                hint = (
                    "back up again; if files are moved there all the time, stop their writer for the backup"
                )
                emit(Gap("files.moving", text, subject=folder.name, hint=hint, torn=paths))
        for parent, files in self._rewritten.items():
            text = f"rewritten during the backup, and may be torn: {some_of([*map(printable_name, files)])}"
            hint = f"stop their writer for the backup, or leave them out, as with {exclude_option(files[0])}"
            emit(Gap("files.changed", text, subject=parent, hint=hint, torn=tuple(files)))

    def as_tree(self, trees: TreeSink, algorithm: Algorithm) -> DumpProof:
        """Let restic read the local directories itself, along with consistent copies of SQLite databases.

        Restic cannot save a file under another name, so the copies are saved under their scratch path. The
        catalog maps the original names to the stored paths.
        """
        real = {folder.name: os.path.realpath(folder.name) for folder in self._folders}
        at_any_depth = [f"**/{name}" for name in _OWN_NAMES]
        exclude = []
        for folder in self._folders:
            patterns = (*folder.builtin_exclusions, *at_any_depth, *folder.exclude.for_restic())
            exclude += [f"{escaped(real[folder.name])}/{pattern}" for pattern in patterns]
        with contextlib.ExitStack() as stack:
            scratch = ""
            if any(folder.databases for folder in self._folders) or self._single_databases:
                made = stack.enter_context(scratch_folder(self._context, "", 0, as_root=True))
                scratch = os.path.realpath(made.folder)
            for folder in self._folders:
                copier = Copier(self._context, algorithm, partial(_scratch_file, scratch), can_overwrite=True)
                self._copy_databases(folder.full_databases, copier)
                logs = (f"{real[folder.name]}/{path}" for path in folder.excluded_logs(self._copies))
                exclude += [f"!{escaped(log)}" for log in logs]
            copier = Copier(self._context, algorithm, partial(_scratch_file, scratch), can_overwrite=True)
            self._copy_databases(self._single_databases, copier)
            copies = {name: scratch + name for name in self._copies}
            paths = list(real.values())
            paths += [file.real + end for file in self._files for end in ("", *self._needed_logs(file))]
            if copies:
                paths.append(scratch)
            self._changes.begin()
            begun = time.time_ns()
            trees.save(paths, exclude)
        changed = []
        for folder in self._folders:
            changed += self._walk_again(folder, begun)
        changed += self._files_changed_since(begun)
        real |= {file.path: file.real for file in self._files}

        def list_saved() -> Iterator[int]:
            for name, stored in real.items():
                for node in trees.list_saved(stored):
                    if node.modified:
                        yield saved_as(
                            name + node.path.removeprefix(stored), floor(node.modified.timestamp())
                        )

        catalog = self._conclude(changed, list_saved, while_read=False)
        return DumpProof(str(self._where), "", (), {**catalog, "directories": real, "copies": copies})

    @property
    def _single_databases(self) -> list[str]:
        return [file.real for file in self._files if file.is_database]

    def _needed_logs(self, file: SingleFile) -> list[str]:
        """Return the suffixes of the logs that a single file needs, because it has no consistent copy."""
        return [] if file.real in self._copies else file.logs

    def _look_again(self, file: SingleFile) -> None:
        """Look at a single file after it was read, for the same purposes as `_walk_again`."""
        status = look_at(self._context, self._where, file.path, file.real).status
        self._changes.add_after(file.folder, status, file.time)
        self._lengths[file.path] = self._copies.get(file.real, status.size)
        if self._comparison:
            self._comparison.add_file(file.path, status.size, self._used.get(file.real))

    def _files_changed_since(self, begun: int) -> Iterator[str]:
        """Look at the local single files again, and yield those changed since `begun` (in ns)."""
        for file in self._files:
            self._look_again(file)
            with contextlib.suppress(OSError):
                if Path(file.real).stat().st_ctime_ns >= begun:
                    yield file.real

    def _stream_file(self, writer: SectionWriter, tar: Tar, file: SingleFile, saved: array[int]) -> bool:
        """Write the tar of a single file, and its consistent copy. Return whether it changed meanwhile."""
        names = []

        def note(name: str, _size: int, mtime: int) -> None:
            names.append(name)
            saved.append(saved_as(f"{file.folder}/{name}", mtime))

        argv = ["sh", "-c", READ, "sh", file.folder, *tar.create(special=False)]
        argv += ["--no-unquote"] if tar.gnu else []
        argv += ["--numeric-owner", "-cf", "-", *(f"./{file.name}{suffix}" for suffix in (*file.logs, ""))]
        index = TarIndex(note)
        stderr = writer.stream(FILES, file.path, self._where, argv, end_marker=END_MARKER, watch=index.write)
        # tar passes over a file that has gone. The writer of a restore test does not feed the index.
        if index.has_ended and file.name not in names:
            raise vanished_error(file.path, self._where)
        file.owners |= index.owners
        if file.is_database:
            section = partial(writer.range, SQLITE, pod=self._where)
            self._copy_databases(
                [file.real], Copier(self._context, tar.algorithm, section, can_overwrite=False)
            )
        self._look_again(file)
        return file.name in tar.changed(stderr)

    def _walk_again(self, folder: _Folder, begun: int) -> list[str]:
        """Walk a directory after restic has read it, and return the files changed since `begun` (in ns).

        The walk also collects the sizes for the comparison with the last backup, and the inodes that reveal
        moved files and folders.
        """
        measured = self._measure(folder, tar=None)
        outline = self._outlines_after[folder.name]
        changed = []
        for path, full_status in local_files(
            folder.name, folder.exclude, [], folder.nested, outline, with_acls=False
        ):
            status = FileStatus.of(path, full_status)
            self._changes.add_after(folder.name, status, folder.outline.time)
            if measured:
                measured.add(status)
            if full_status.st_ctime_ns >= begun:
                changed.append(f"{folder.name}/{path}")
        if measured:
            measured.usage.links = outline.links
            measured.finish(self._context, self._where, folder.databases)
        return changed

    def _list_again(self, folder: _Folder, tar: Tar, like_sidecars: dict[str, int]) -> None:
        """List a directory after tar has read it, for the same purposes as `_walk_again`.

        `like_sidecars` are the sizes in the tar of the files that are named like those of SQLite.
        """
        measured = self._measure(folder, tar)
        if measured is None:
            return

        def take(status: FileStatus) -> None:
            measured.add(status)
            if stat.S_ISREG(status.mode):
                self._changes.add_after(folder.name, status, folder.outline.time)

        finder = Finder(self._context, self._where, tar.algorithm)
        measured.is_measured = finder.stat_all(folder.name, folder.exclude, take)
        measured.in_tar = like_sidecars
        measured.finish(self._context, self._where, folder.databases)

    def _measure(self, folder: _Folder, tar: Tar | None) -> MeasuredDirectory | None:
        if self._comparison is None:
            return None
        return self._comparison.measure(folder.parts, folder.exclude, tar=tar, used=self._used)

    def as_stream(self, writer: SectionWriter, tar: Tar) -> DumpProof:
        """Write a tar of each directory, followed by consistent copies of its SQLite databases."""
        context = self._context
        where = self._where
        special = [
            folder.name for folder in self._folders if tar.gnu and needs_gnu_tar(context, where, folder.name)
        ]
        changed: list[str] = []
        saved = array("q")
        like_sidecars: dict[str, dict[str, int]] = {folder.name: {} for folder in self._folders}

        def note(folder: str, path: str, size: int, mtime: int) -> None:
            saved.append(saved_as(f"{folder}/{path}", mtime))
            if path.endswith(SIDECARS):
                like_sidecars[folder][path] = size

        section = partial(writer.range, SQLITE, pod=where)
        self._changes.begin()
        # Single files come first, because each is read by itself.
        changed += [file.real for file in self._files if self._stream_file(writer, tar, file, saved)]
        for folder in self._folders:
            argv = ["sh", "-c", READ, "sh", folder.name, *tar.create(special=folder.name in special)]
            argv += ["--numeric-owner", *(f"--exclude=./{pattern}" for pattern in folder.builtin_exclusions)]
            # All SQLite logs are saved, because it shows only after the tar whether a copy fails.
            flags, feed = tar.excluding(folder.exclude, folder.excluded, folder.excluded_logs())
            argv += [*flags, *(f"--exclude={name}" for name in _OWN_NAMES), "-cf", "-", "."]
            index = TarIndex(partial(note, folder.name))
            stderr = writer.stream(
                FILES, folder.name, where, argv, end_marker=END_MARKER, feed=feed, watch=index.write
            )
            folder.outline.owners |= index.owners
            paths = tar.changed(stderr)
            changed += [f"{folder.name}/{path}" for path in paths if not folder.exclude.matches(path)]
            self._copy_databases(
                folder.full_databases, Copier(context, tar.algorithm, section, can_overwrite=False)
            )
        # Only now, because a file may move from a later directory to an earlier one.
        for folder in self._folders:
            self._list_again(folder, tar, like_sidecars[folder.name])
        if any(folder.outline.inodes for folder in self._folders):
            self._outlines_after = {
                folder.name: read_outline(context, where, folder.name, folder.exclude, tar.algorithm)
                for folder in self._folders
            }
        catalog = self._conclude(changed, lambda: saved, while_read=tar.gnu)
        catalog |= {"tar": GNU if tar.gnu else PLAIN, "special": special}
        return DumpProof(str(where), "", writer.sections, catalog)

    def _copy_databases(self, names: Sequence[str], copier: Copier) -> None:
        """Save a consistent copy of each of these SQLite databases, or record why that has failed.

        After such a failure the backup goes on, because the database is still saved as a plain file.
        """
        context = self._context
        copier.copy(self._where, {name: name for name in names if name == printable_name(name)})
        if not is_here(self._where):
            # A container may lack SQLite or a temporary directory, while this machine reaches its volume.
            copier.copy(HostRef(), host_paths(context, self._where, list(copier.failures)))
        for name, copy in copier.copies.items():
            self._copies[name] = copy.length
            self._used[name] = copy.used
            context.reporter.emit(StepDone("dump", f"{name} is copied through SQLite", routine=True))
        # A temporary database may have been deleted since it was found.
        failed = [name for name in names if name not in copier.copies]
        for name in compress(failed, ask_about_paths(context, self._where, '[ -e "$p" ] && echo', failed)):
            self._copy_failures[name] = copier.failures.get(name, "its name is not UTF-8")

    def _conclude(
        self, changed: Sequence[str], list_saved: Callable[[], Iterable[int]], *, while_read: bool
    ) -> dict[str, Any]:
        """Find the moved and the rewritten files, and return the catalog entries of both trees and tars.

        The arguments are as in `Changes`. Changes to a SQLite database and its sidecars do not count, because
        it has a consistent copy or a gap of its own. A running server has its own gap too.
        """
        before = [folder.outline for folder in self._folders]
        after = list(self._outlines_after.values())
        self._moved = moved_folders(self._context, self._where, before, after) if before else []
        self._moved += self._changes.missed(list_saved)
        databases = {*self._copies, *self._copy_failures}
        changed = sorted(set(changed) - databases - sidecars_of(databases).keys())
        rewritten = self._changes.rewritten(changed, while_read=while_read)
        servers: list[str] = []
        for outline in before if rewritten else ():
            servers += [f"{path}/" for path, _ in live_servers(self._context, self._where, outline)]
        for path in rewritten:
            if not path.startswith(tuple(servers)):
                self._rewritten.setdefault(printable_name(path.rpartition("/")[0]), []).append(path)
        single_files = {
            file.path: list(SavedFile(file.real, self._lengths[file.path], self._needed_logs(file)))
            for file in self._files
        }
        return {
            **({SINGLE_FILES: single_files} if single_files else {}),
            "folders": {folder.name: folder.size for folder in self._folders} | self._lengths,
            EMPTY: [folder.name for folder in self._folders if folder.is_empty],
            "changed": [*map(printable_name, changed[:_MAX_CHANGED_FILES])],
            _REWRITTEN: list(self._rewritten)[:_MAX_CHANGED_FILES],
            SQLITE: self._copies,
            "sqlite_as_files": [*map(printable_name, self._copy_failures)],
        }
