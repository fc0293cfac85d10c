"""Saves directories: on this machine as a tree that restic reads itself, elsewhere as a tar for each."""

from __future__ import annotations

import contextlib
import os
import re
import shlex
import time
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from hasteward import (
    Algorithm,
    ClusterRef,
    DumpProof,
    DumpSink,
    EngineContext,
    Gap,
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
    TreeSink,
    Warned,
    download,
    end_orphans,
    scratch_folder,
    some_of,
)
from hasteward_sql.formatting import human
from hasteward_standalone.collect import sqlite
from hasteward_standalone.collect.acl import acl_owners
from hasteward_standalone.collect.files import LOCK, NEW, OLD, PREFIX, RECORD, among, measure, shown
from hasteward_standalone.collect.host_path import host_path
from hasteward_standalone.collect.listing import Finder, is_here, local_files
from hasteward_standalone.collect.mounts import LOST, Parts, find_parts
from hasteward_standalone.collect.outline import Outline, moved_folders, read_outline
from hasteward_standalone.collect.owners import OWNERS, named
from hasteward_standalone.collect.saved import EMPTY, FILES, SQLITE
from hasteward_standalone.collect.search import search
from hasteward_standalone.collect.tar import GNU, PLAIN, READ, Tar, find_tar, has_special
from hasteward_standalone.collect.traces import read_traces
from hasteward_standalone.collect.usage import Usage
from hasteward_standalone.dump.files_comparison import Comparison
from hasteward_standalone.dump.files_gaps import (
    Earlier,
    check_servers,
    excluding,
    last_backup,
)
from hasteward_standalone.facts.patterns import Patterns, escaped

#: a tar ends with at least two zeroed blocks
END_MARKER = bytes(512)
_MOVED = re.compile("removed before we read it|No such file or directory|changed as we read it")
_CHANGED = re.compile(r"^changed: \./(.*)$", re.MULTILINE)
#: the manifest names no more changed files, because it is read into memory
_RECORDED = 100
_BLOCK = 512
_PLAIN_TAR = "does not save ACLs, extended attributes, capabilities or sparse files; GNU tar does"
#: left out at every depth, because a subdirectory may have been restored by itself
_OURS = (f"{RECORD}*", f"{LOCK}*", *(f"{start}*[0-9]T[0-9]*Z*" for start in (OLD, NEW)))
#: saves a copy of a database, given its name, a place and its path there; returns the length
_Copy = Callable[[str, Place, str], int]


@dataclass(slots=True)
class _Folder:
    """A directory before its backup. `excluded`, `databases` and `nested` are relative to it."""

    name: str
    parts: Parts
    exclude: Patterns
    size: int
    has_entries: bool
    has_files: bool = False
    excluded: list[str] = field(default_factory=list)
    databases: list[str] = field(default_factory=list)
    nested: set[str] = field(default_factory=set)
    outline: Outline = field(default_factory=Outline)
    #: why its SQLite databases could not be looked for
    unsearched: str = ""
    #: user and group of its files and of itself, if it is on this machine

    @property
    def is_empty(self) -> bool:
        """Whether it has nothing to save."""
        return not self.has_entries or bool(self.excluded and not self.has_files)

    def excluded_logs(self, copied: Collection[str] = ()) -> list[str]:
        """The excluded WALs and journals that are saved all the same: a database needs them or a copy."""
        paths = (path for path in self.databases if f"{self.name}/{path}" not in copied)
        return list(
            filter(self.exclude.matches, (path + end for path in paths for end in ("-wal", "-journal")))
        )

    @property
    def own(self) -> list[str]:
        """Patterns, relative to it, for hasteward's own files and a closed lost+found."""
        found = [f"{escaped(part.below)}/{PREFIX}*".lstrip("/") for part in self.parts.parts]
        return found + [LOST] * self.parts.closed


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
    """Save each directory. Without `databases`, it is taken to be at rest: databases are ordinary files.
    Without `previous`, nothing is measured or compared.

    It takes no lock, which would write to the directory, and fails instead if a restore has come between.
    """
    tar = find_tar(context, where)
    trees = trees if is_here(where) else None
    mounted = [find_parts(context, where, name) for name in folders]
    paths = [part.path for parts in mounted for part in parts.parts]
    before = _settled(context, where, paths)

    def survey() -> list[_Folder]:
        found = [_look(context, where, parts, exclude, measured=trees is None) for parts in mounted]
        for folder in found:
            if trees:
                _survey_here(context, where, folder)
            else:
                _survey(Finder(context, where, tar.algorithm), folder, databases=databases)
        return found

    found = survey()
    if nested := _nested(context, where, found, walked=bool(trees)):
        before |= _settled(context, where, nested)
    _check_empty(context, where, found, may_be_empty, earlier)
    _check_patterns(context, found, exclude)
    if not tar.gnu and not trees:
        context.reporter.emit(Warned("files.plain_tar", f"the tar in {where} {_PLAIN_TAR}"))
    if not context.approve(_plan(cluster, where, found, exclude)):
        return DumpProof(str(where), "", (), planned_only=True)
    end_orphans(context, where)
    context.reporter.emit(Progress("dump", 0, about=sum(folder.size for folder in found)))
    for folder in found:
        _check_gaps(context, where, folder)
    comparison = Comparison(context, where, previous, earlier, may_be_empty) if previous else None
    writer = SectionWriter(context, sink, tar.algorithm)
    for is_last in (False, True):
        saving = _Saving(context, where, found, comparison)
        proof = saving.as_tree(trees, tar.algorithm) if trees else saving.as_stream(writer, tar)
        _require_no_restore(
            context, where, paths + _nested(context, where, found, walked=bool(trees)), before
        )
        moved = saving.moved()
        if is_last or not moved or not (trees or writer.restart()):
            break
        text = f"moved during the backup, which begins again: {some_of([*map(shown, moved)])}"
        context.reporter.emit(Warned("files.moved", text))
        found = survey()
        _check_empty(context, where, found, may_be_empty, earlier)
    saving.report(moved)
    owners = {OWNERS: named({pair for folder in found for pair in folder.outline.owners})} if trees else {}
    proof = replace(proof, catalog={**proof.catalog, **owners})
    return comparison.conclude(proof) if comparison else proof


def _require_no_restore(context: EngineContext, where: Place, paths: Sequence[str], before: set[str]) -> None:
    if runs := _settled(context, where, paths) - before:
        raise Refused(
            f"run {min(runs)} has worked on these files while they were read, so there is no backup",
            hint="run the same command again",
            code="lock.held",
        )


def _look(
    context: EngineContext, where: Place, parts: Parts, exclude: Sequence[str], *, measured: bool
) -> _Folder:
    """Raises InvalidInput if there is no such directory."""
    name = parts.folder
    size, trouble = measure(context, where, name, sized=measured)
    if trouble == "absent":
        raise InvalidInput(f"there is no directory {name} in {where}", code="files.absent")
    return _Folder(name, parts, Patterns.of(exclude, name), size, has_entries=trouble != "empty")


def _settled(context: EngineContext, where: Place, paths: Sequence[str]) -> set[str]:
    """The runs that last worked on these directories. Raises Refused if one has not ended."""
    overlap = read_traces(context, where, paths)
    overlap.require_free()
    waiting = [folder.run for traces in overlap.at.values() for folder in traces.leftovers]
    for path, traces in overlap.all.items():
        # or it has swapped this directory, and not yet the next
        if traces.half or any(map(traces.of, waiting)):
            state = "was interrupted" if context.via else "is running, or was interrupted"
            raise Refused(
                f"a restore of {path} in {where} {state} while it moved entries",
                hint="run the same hasteward restore again: it recovers the directory first",
                code="dump.half_restored",
            )
    return overlap.writers


def _nested(context: EngineContext, where: Place, folders: Sequence[_Folder], *, walked: bool) -> list[str]:
    """The saved subdirectories that have restores of their own."""
    context = replace(context, own_paths=tuple)
    return [
        f"{folder.name}/{below}"
        for folder in folders
        for below in (folder.nested if walked else search(context, where, folder.name).nested)
        if not folder.exclude.matches(below)
    ]


def _survey_here(context: EngineContext, where: Place, folder: _Folder) -> None:
    candidates, top = [], Path(folder.name).stat()
    folder.outline.owners.add((top.st_uid, top.st_gid))
    folder.outline.owners |= acl_owners(f"{folder.name}/", top)
    for path, status in local_files(
        folder.name, folder.exclude, folder.excluded, folder.nested, folder.outline
    ):
        folder.has_files = True
        folder.size += min(status.st_size, status.st_blocks * _BLOCK) // max(status.st_nlink, 1)
        if sqlite.may_be_database(status.st_size):
            candidates.append(path)
    folder.databases = sorted(sqlite.databases_among(context, where, folder.name, candidates))


def _survey(finder: Finder, folder: _Folder, *, databases: bool) -> None:
    def take(path: str, directory: bool) -> None:
        if folder.exclude.begins_at(path):
            folder.excluded.append(path)
        folder.has_files = folder.has_files or not (directory or folder.exclude.matches(path))

    if folder.exclude:
        finder.each(folder.name, take)
    if not databases:
        return
    folder.outline = read_outline(finder.context, finder.where, folder.name, folder.exclude, finder.algorithm)
    try:
        found = sqlite.find_databases(finder.context, finder.where, folder.name)
    except RunFailed as error:
        if error.code != "files.unread":
            raise
        folder.unsearched = error.message or "the search has failed"
    else:
        folder.databases = [path for path in found if not folder.exclude.matches(path)]


def _check_empty(
    context: EngineContext,
    where: Place,
    folders: Sequence[_Folder],
    allowed: Collection[str],
    earlier: Earlier | None,
) -> None:
    """Raises Refused if all directories are empty, or one that had files before. Warns of the others: their
    files may be in backups of another path, name or repository, or their volume was never mounted.
    """
    empty = [folder for folder in folders if folder.is_empty]
    all_empty = len(empty) == len(folders)
    for folder in empty:
        name = folder.name
        if folder.has_entries:
            text, hint = f"--exclude-path leaves out every file of {name}", "give narrower patterns"
        else:
            text = f"{name} in {where} is empty: its data may be lost, and a backup would hide that"
            hint = "check whether the volume is mounted"
        if name in allowed and not all_empty:
            continue
        if all_empty or earlier is None:
            hint += "; --may-be-empty needs another --path that has files" if name in allowed else ""
            raise Refused(text, hint=hint, code="dump.empty")
        hint += f"; if all is well, add --may-be-empty {shlex.quote(name)}"
        last = last_backup(earlier, name)
        if last and name not in last.catalog.get(EMPTY, ()):
            raise Refused(
                f"{text}; it had files in the backup of {last.started}", hint=hint, code="dump.empty"
            )
        context.reporter.emit(Warned("files.empty", f"{name} is saved without a file: {hint}"))


def _check_gaps(context: EngineContext, where: Place, folder: _Folder) -> None:
    """Report the gaps that are known before the directory is read."""
    name = folder.name
    if folder.unsearched:
        text = f"SQLite databases in {name} are saved as files, as they cannot be found: {folder.unsearched}"
        context.reporter.emit(
            Gap("files.sqlite", text, subject=name, hint=f"install stat and awk in {where}")
        )
    check_servers(context, where, name, folder.outline)


def _check_patterns(context: EngineContext, folders: Sequence[_Folder], exclude: Sequence[str]) -> None:
    for pattern in exclude:
        if not any(any(map(Patterns.of([pattern], one.name).matches, one.excluded)) for one in folders):
            context.reporter.emit(Warned("files.pattern", f"--exclude-path {pattern} leaves nothing out"))


def _plan(cluster: ClusterRef, where: Place, folders: Sequence[_Folder], exclude: Sequence[str]) -> Plan:
    steps = [
        Step(f"save {folder.name} ({'empty' if folder.is_empty else human(folder.size)})")
        for folder in folders
    ]
    if databases := [shown(f"{one.name}/{path}") for one in folders for path in one.databases]:
        steps.append(Step(f"copy through SQLite: {some_of(databases)}"))
    notes = ["files are read one after the other; one that changes meanwhile is saved as it was read"]
    notes += [f"left out: {', '.join(exclude)}"] if exclude else []
    notes += [
        f"{one} is a separate volume and is saved too" for each in folders for one in each.parts.volumes
    ]
    notes += [f"{one.name}/{LOST} cannot be read and is not saved" for one in folders if one.parts.closed]
    return Plan(f"save files of {cluster} in {where}", tuple(steps), (), tuple(notes))


class _Saving:
    """One pass over the directories."""

    def __init__(
        self, context: EngineContext, where: Place, folders: Sequence[_Folder], comparison: Comparison | None
    ) -> None:
        self._context, self._where, self._folders = context, where, folders
        self._comparison = comparison
        #: the length of each copy of a database
        self._copies: dict[str, int] = {}
        #: why each of the other databases has no copy
        self._as_files: dict[str, str] = {}
        self._after = {folder.name: Outline() for folder in folders}

    def moved(self) -> list[str]:
        """The folders that this pass may have missed."""
        before = [folder.outline for folder in self._folders]
        return moved_folders(self._context, self._where, before, list(self._after.values()))

    def report(self, moved: Sequence[str]) -> None:
        """Report the gaps of this pass, once it is known to be the last."""
        emit = self._context.reporter.emit
        for name, reason in self._as_files.items():
            text = f"{shown(name)} is not saved through SQLite, so it may be inconsistent: {reason}"
            hint = f"remove that cause, or leave the database out with {excluding(name)}"
            emit(Gap("files.sqlite", text, subject=shown(name), hint=hint))
        for folder in self._folders:
            if paths := [shown(path) for path in moved if path.startswith(f"{folder.name}/")]:
                text = f"moved during the backup, and may be missing from it: {some_of(paths)}"
                hint = "back up again; if folders are moved there all the time, give --exclude-path for them"
                emit(Gap("files.moving", text, subject=folder.name, hint=hint))

    def as_tree(self, trees: TreeSink, algorithm: Algorithm) -> DumpProof:
        """Restic cannot save a file under another name, so the copies are saved where they were made."""
        real = {folder.name: os.path.realpath(folder.name) for folder in self._folders}
        exclude = [
            f"{escaped(real[one.name])}/{pattern}"
            for one in self._folders
            for pattern in (*one.own, *(f"**/{name}" for name in _OURS), *one.exclude.relative)
        ]
        with contextlib.ExitStack() as stack:
            scratch = ""
            if any(folder.databases for folder in self._folders):
                made = stack.enter_context(scratch_folder(self._context, "", 0, as_root=True))
                scratch = os.path.realpath(made.folder)
            for folder in self._folders:
                self._copy_databases(
                    folder, lambda name, *_: self._copy_to(Path(scratch + name), name, algorithm)
                )
                logs = (f"{real[folder.name]}/{path}" for path in folder.excluded_logs(self._copies))
                exclude += [f"!{escaped(log)}" for log in logs]
            copies = {name: scratch + name for name in self._copies}
            begun = time.time_ns()
            trees.save([*real.values(), *([scratch] if copies else [])], exclude)
        changed = [path for folder in self._folders for path in self._walk_again(folder, begun)]
        return DumpProof(
            str(self._where), "", (), {**self._catalog(changed), "directories": real, "copies": copies}
        )

    def _walk_again(self, folder: _Folder, begun: int) -> list[str]:
        """Measure a directory that restic has read. Returns the files that have changed since `begun`."""
        usage = (
            self._comparison.begin_tree(folder.parts, folder.exclude)
            if self._comparison
            else Usage(folder.name, ())
        )
        outline = self._after[folder.name]
        changed = []
        for path, status in local_files(folder.name, folder.exclude, [], folder.nested, outline):
            usage.add(path, status.st_size)
            if status.st_ctime_ns >= begun:
                changed.append(f"{folder.name}/{path}")
        usage.links = outline.links
        return changed

    def _copy_to(self, file: Path, name: str, algorithm: Algorithm) -> int:
        try:
            file.parent.mkdir(parents=True, exist_ok=True)
            with file.open("wb") as opened:
                argv = sqlite.copying(self._where, name)
                write: Any = opened.write
                return download(
                    self._context, self._where, argv, write, what=name, algorithm=algorithm
                ).length
        except OSError as error:
            file.unlink(missing_ok=True)
            raise RunFailed(f"{error.strerror} (TMPDIR)", code="dump.failed") from error

    def as_stream(self, writer: SectionWriter, tar: Tar) -> DumpProof:
        """Each tar is followed by the copies of its databases."""
        context, where = self._context, self._where
        special = [one.name for one in self._folders if tar.gnu and has_special(context, where, one.name)]
        changed: list[str] = []

        def copy(name: str, place: Place, path: str) -> int:
            writer.stream(SQLITE, name, place, sqlite.copying(place, path), end_marker=b"")
            return writer.sections[-1].length

        for folder in self._folders:
            argv = ["sh", "-c", READ, "sh", folder.name, *tar.create(special=folder.name in special)]
            argv += ["--numeric-owner", *(f"--exclude=./{pattern}" for pattern in folder.own)]
            # whether a copy fails is known only after the tar
            flags, feed = tar.excluding(folder.exclude, folder.excluded, folder.excluded_logs())
            argv += [*flags, *(f"--exclude={name}" for name in _OURS), "-cf", "-", "."]
            said = writer.stream(FILES, folder.name, where, argv, end_marker=END_MARKER, feed=feed)
            paths = dict.fromkeys(_CHANGED.findall(said))
            changed += [f"{folder.name}/{path}" for path in paths if not folder.exclude.matches(path)]
            if _MOVED.search(said):
                text = f"entries of {folder.name} changed during the backup; moved files may be missing"
                context.reporter.emit(Warned("files.moved", text))
            self._copy_databases(folder, copy, torn=lambda: writer.torn)
            if self._comparison:
                self._comparison.measure_stream(folder.parts, folder.exclude, tar)
        if any(folder.outline.inodes for folder in self._folders):
            self._after = {
                folder.name: read_outline(context, where, folder.name, folder.exclude, tar.algorithm)
                for folder in self._folders
            }
        catalog = {**self._catalog(changed), "tar": GNU if tar.gnu else PLAIN, "special": special}
        return DumpProof(str(where), "", writer.sections, catalog)

    def _copy_databases(self, folder: _Folder, copy: _Copy, torn: Callable[[], bool] = lambda: False) -> None:
        for name in (f"{folder.name}/{path}" for path in folder.databases):
            try:
                if name != shown(name):
                    raise RunFailed("its name is not UTF-8", code="dump.failed")
                self._copies[name] = self._copy(name, copy, torn)
            except RunFailed as error:
                if error.code != "dump.failed" or torn():
                    raise
                # a temporary database may have been deleted since it was found
                if any(among(self._context, self._where, '[ -e "$p" ]', "/", [name])):
                    self._as_files[name] = re.sub(r"^.*? exited with \d+: ", "", error.message)
            else:
                self._context.reporter.emit(StepDone("dump", f"{name} is copied through SQLite"))

    def _copy(self, name: str, copy: _Copy, torn: Callable[[], bool]) -> int:
        """A container may lack SQLite or a temporary directory, while this machine reaches its volume."""
        try:
            return copy(name, self._where, name)
        except RunFailed as error:
            again = error.code == "dump.failed" and not torn() and not is_here(self._where)
            if again and (path := host_path(self._context, self._where, name)):
                return copy(name, HostRef(), path)
            raise

    def _catalog(self, changed: Sequence[str]) -> dict[str, Any]:
        """The part that both kinds have. Warns of changed files."""
        changed = sorted(
            shown(name) for name in changed if re.sub("-(wal|shm|journal)$", "", name) not in self._copies
        )
        if changed:
            text = f"changed during the backup, and saved as they were read: {some_of(changed)}"
            self._context.reporter.emit(Warned("files.changed", text))
        return {
            "folders": {folder.name: folder.size for folder in self._folders},
            EMPTY: [folder.name for folder in self._folders if folder.is_empty],
            "changed": changed[:_RECORDED],
            SQLITE: self._copies,
            "sqlite_as_files": [*map(shown, self._as_files)],
        }
