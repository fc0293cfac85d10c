"""Writes the files of a backup beside the live ones, and decides which of them a restore moves in."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import groupby
from pathlib import Path, PurePosixPath

from hasteward import (
    ChecksumMatch,
    EngineContext,
    Hint,
    InvalidInput,
    Place,
    Suggestion,
    capture,
    located,
    rounded_size,
    upload,
)
from hasteward_standalone.collect.location import is_here
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.files.collect.backup import (
    END_OF_TAR,
    FILES,
    Chunks,
    DirectoryBackup,
    SavedFile,
    TarEntry,
)
from hasteward_standalone.files.collect.listing import Finder
from hasteward_standalone.files.collect.mounts import DirectoryParts
from hasteward_standalone.files.collect.scripts import changing_argv
from hasteward_standalone.files.collect.search import search
from hasteward_standalone.files.collect.shell import (
    NEW_PREFIX,
    NEXT_PATH,
    PREFIX,
    QUEUE,
    WIPE,
    filter_paths,
    path_lines,
    run_restore_command,
    wipe_command,
)
from hasteward_standalone.files.collect.sqlite import recognize_databases
from hasteward_standalone.files.collect.tar import GNU, Tar
from hasteward_standalone.files.plan.scope import (
    FileSelection,
    Listing,
    SwapScope,
    ancestors,
    entries_to_restore,
    parent,
    sidecars_of,
    swap_scope,
    with_sidecar_names,
)
from hasteward_standalone.files.restore.database_copies import CLEAR, OVERWRITE, ExtractedDatabases
from hasteward_standalone.files.restore.ownership import Ownership, renumber_entry, renumber_files
from hasteward_standalone.files.restore.privacy import Closing
from hasteward_standalone.files.restore.swap import limit_swap
from hasteward_standalone.files.restore.tar_attributes import LostAttributes
from hasteward_standalone.files.restore.volumes import distribute_to_parts
from hasteward_standalone.resources import folder_name

#: Not with -C, which takes a backslash for an escape. tar stops reading at its end marker, and the digest
#: needs the padding after that too. The folder is closed until tar gives it its saved mode. The first tar
#: removes the ACLs that it has inherited, which would give their users rights on every extracted file.
_EXTRACT = """trap : TERM
n=$1; shift
unset TAR_OPTIONS
mkdir -m 700 -- "$n" && cd -- "$n" || exit
[ $# = 0 ] || tar --format=posix --pax-option='SCHILY.acl.access:=u::rwx
g::-
o::-' --no-recursion -cf - . | tar --acls -xpf - 2>/dev/null
tar "$@" --numeric-owner -xpf - && exec cat >/dev/null"""
#: Arguments: a closed folder, the directory in it, its destination, and those of chmod, if any.
_TAKE = """closed=$1 from=$2 to=$3
shift 3
[ $# = 0 ] || [ ! -d "$from" ] || chmod "$@" "$from" || exit
if [ -d "$from" ]; then mv -- "$from" "$to"; else mkdir -- "$to"; fi || exit
[ ! -e "$closed" ] || rmdir -- "$closed"
"""
#: Deletes the paths on its input from the folder $1. Only read-only directories take a program each.
_DROP = (
    WIPE
    + NEXT_PATH
    + QUEUE
    + """opened() { # runs a command while $1, which was saved read-only, can be written
  chmod u+w -- "$1" && (trap 'exit 143' TERM; shift; "$@") && chmod u-w -- "$1"
}
drop() { rm -rf -- "$@" 2>/dev/null || for e; do wipe "$e" || return; done; }
unmounted "$1" || exit
while next_path; do
  p=$1/$p
  if [ -w "${p%/*}" ]; then queue "$p"; else opened "${p%/*}" wipe "$p" || exit; fi
  ! full || dequeue drop || exit
done
dequeue drop
"""
)


@dataclass(frozen=True, slots=True)
class DirectoryTarget:
    """The saved directory `folder`, and where it goes. `staying` is what hasteward needs there.

    With `files`, it is only the place of these saved single files, which are keyed by their names in it.
    `folder` is then the same as `path` unless they go elsewhere.
    """

    folder: str
    parts: DirectoryParts
    wanted: FileSelection
    staying: Sequence[str]
    files: Mapping[str, str] = field(default_factory=dict)

    @property
    def saved_paths(self) -> list[str]:
        """The saved directory, or the saved single files."""
        return list(self.files.values()) or [self.folder]

    @property
    def destinations(self) -> list[str]:
        """Where the `saved_paths` go."""
        return [f"{self.path}/{name}" for name in self.files] or [self.path]

    @property
    def path(self) -> str:
        """The live directory."""
        return self.parts.folder

    def replaces(self, path: str) -> bool:
        """Return whether the restore replaces the entry with this relative path."""
        left = (left.removeprefix(f"{self.path}/") for left in self.parts.left)
        stays = self.wanted.exclude | Patterns.exactly([*self.staying, *left])
        return self.wanted.includes(path) and not stays.matches(path)


@dataclass(frozen=True, slots=True)
class StagedDirectory:
    """The `parts` of a directory that are ready for their swaps.

    The other fields are set only if some live entries stay. `extracted` are all paths from the backup, and
    `incoming` those that move in. The swapped entries are `replaced` if they are live now, and otherwise
    `added`.
    """

    parts: DirectoryParts
    extracted: Collection[str] = ()
    incoming: Collection[str] = ()
    replaced: Sequence[str] = ()
    added: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Stage:
    """The folders ``.hasteward-new-JOB-RUN`` of one restore.

    `closings` are by destination. `lost` is None if it does not matter which attributes tar leaves out.
    """

    context: EngineContext
    where: Place
    tar: Tar
    saved: DirectoryBackup
    ownership: Ownership
    closings: Mapping[str, Closing] = field(default_factory=dict)
    lost: LostAttributes | None = None

    @property
    def name(self) -> str:
        """The name of this run's folder for extracted files, which is the same in each directory."""
        return f"{NEW_PREFIX}{self.context.run.job}-{self.context.run.id}"

    @property
    def _closed_folder(self) -> str:
        """The name of the temporary folder for files that other users must not reach yet."""
        return self.name.replace(NEW_PREFIX, f"{NEW_PREFIX}tree-")

    def fill(self, targets: Sequence[DirectoryTarget]) -> list[str]:
        """Extract the backup beside the live files, and return a line for each item that was verified.

        Each extracted SQLite database is then overwritten with its consistent copy from the backup.
        """
        by_restic = bool(self.saved.tree) and is_here(self.where)
        checks = []
        for target in targets:
            if target.files:
                checks += self._fill_files(target, by_restic=by_restic)
        if directories := [target for target in targets if not target.files]:
            checks += self._fill_directories(directories, by_restic=by_restic)
        return checks

    def _fill_files(self, target: DirectoryTarget, *, by_restic: bool) -> list[str]:
        """Extract single files into the staging folder, which stays closed to other users."""
        self.context.check_lease()
        staging = f"{target.path}/{self.name}"

        def tar() -> Chunks:
            for name, path in target.files.items():
                for entry in self.saved.file_entries(path, name):
                    self._adjust(target, entry)
                    yield from entry.packed(".")
            yield END_OF_TAR

        if by_restic:
            self._run(["mkdir", "-m", "700", "--", staging])
            for name, path in target.files.items():
                self._extract_file_with_restic(target, self.saved.files[path], f"{staging}/{name}")
        else:
            self._extract_with_tar(target.path, staging, tar(), "")
        if closing := self.closings.get(target.path):
            self._run(["chmod", *closing.arguments, staging])
        return [_verified(path, self.saved.files[path].size) for path in target.files.values()]

    def _extract_file_with_restic(self, target: DirectoryTarget, file: SavedFile, staged: str) -> None:
        """Let restic restore a local single file and its logs, and rename them to `staged`."""
        assert self.saved.tree  # noqa: S101  for the type checker
        closed = f"{target.path}/{self._closed_folder}"
        folder, _, name = file.real.rpartition("/")
        self._run(["mkdir", "-m", "700", "--", closed])
        for suffix in ("", *file.logs):
            self.saved.tree.restore_path(file.real + suffix, closed)
        renumber_files(Path(closed), self.ownership.ids_for(target.path))
        if file.real in self.saved.copies:
            self._write_copies(folder, closed, [file.real], self._uploads([file.real], {}))
        for suffix in ("", *file.logs):
            self._run(["mv", "--", f"{closed}/{name}{suffix}", staged + suffix])
        self._run(["rmdir", "--", closed])

    def _fill_directories(self, targets: Sequence[DirectoryTarget], *, by_restic: bool) -> list[str]:
        by_tar = {} if by_restic else {target.folder: target for target in targets}
        target_of = {target.folder: target for target in targets}
        into = {}
        for target in targets:
            databases = list(filter(target.wanted.includes, self.saved.databases(target.folder)))
            target_of |= {f"{target.folder}/{path}": target for path in databases}
            into[target.folder] = f"{target.path}/{self.name}"
            if by_restic or databases or target.path in self.closings:
                name = PurePosixPath(self.saved.place(target.folder)).name if by_restic else "files"
                into[target.folder] = f"{target.path}/{self._closed_folder}/{name}"
        copies = [name for name in target_of if name not in into]
        checks = [self._extract_with_restic(target) for target in targets if by_restic]
        uploads = self._uploads([*by_tar, *copies], by_tar)
        for (folder, is_tar), group in groupby(uploads, lambda it: (target_of[it[0]].folder, it[0] in into)):
            self.context.check_lease()
            if is_tar:
                for _, chunks, digest in group:
                    checks.append(
                        _verified(folder, self._extract_with_tar(folder, into[folder], chunks, digest))
                    )
            else:
                own = [name for name in copies if target_of[name].folder == folder]
                checks += self._write_copies(folder, into[folder], own, group)
        for target in targets:
            if self._is_closed(into[target.folder]):
                self._take(target, into[target.folder])
        return checks

    def _is_closed(self, into: str) -> bool:
        """Return whether files that are extracted `into` this folder are not yet in the staging folder."""
        return PurePosixPath(into).parent.name == self._closed_folder

    def _write_copies(
        self, folder: str, into: str, names: Sequence[str], uploads: Iterable[tuple[str, Chunks, str]]
    ) -> list[str]:
        """Overwrite the databases `names`, which were extracted `into` a closed folder, with their copies."""
        paths = {name: name.removeprefix(f"{folder}/") for name in names}
        extracted = ExtractedDatabases.read(self.context, self.where, into, paths.values())
        copies = ((paths[name], self.saved.copies[name], chunks) for name, chunks, _ in uploads)
        what = f"the SQLite databases of {folder}"
        if extracted.statuses:
            self._upload(changing_argv(CLEAR, into), [path_lines(extracted.statuses)], what)
            self._upload(["sh", "-c", OVERWRITE, "sh", into], extracted.tar(copies), what)
        else:
            deque(extracted.tar(copies), maxlen=0)  # A stream of sections has to be read in order.
        return [_verified(name, self.saved.copies[name]) for name in names]

    def _uploads(
        self, names: Sequence[str], targets: Mapping[str, DirectoryTarget]
    ) -> Iterable[tuple[str, Chunks, str]]:
        """Yield the name, the bytes to upload and the digest of each directory or SQLite copy.

        `targets` has the directories among `names`. A restic tree, or a selection of files, is repacked into
        a new tar. The digest is the manifest's if a stored tar is sent unchanged and the destination has the
        same algorithm. Otherwise it is "": the bytes are checked as they are read, and again by the upload.
        """
        changes_headers = self.ownership.new_ids or self._loses_attributes
        if self.saved.tree or changes_headers or any(target.wanted.include for target in targets.values()):
            for name, chunks in self.saved.read(names):
                if name not in targets:
                    yield name, chunks, ""
                    continue
                wanted = targets[name].wanted
                is_wanted = wanted.extracted.matches if wanted.include else wanted.includes
                yield (
                    name,
                    self.saved.repacked(name, chunks, is_wanted, partial(self._adjust, targets[name])),
                    "",
                )
            return
        for section, stored in self.saved.sections(names):
            if section.kind == FILES and self.tar.algorithm == section.algorithm:
                yield folder_name(section.name), stored.fed(), section.fed_digest
            else:
                yield folder_name(section.name), stored, ""

    @property
    def _loses_attributes(self) -> bool:
        """Whether the backup may have attributes that the destination's tar does not extract."""
        may_have_them = bool(self.saved.tree) or self.saved.catalog.get("tar") == GNU
        return self.lost is not None and may_have_them and not self.tar.gnu

    def _adjust(self, target: DirectoryTarget, entry: TarEntry) -> None:
        """Change an entry's header for its destination."""
        renumber_entry(entry.header, self.ownership.ids_for(target.path))
        if self.lost and self._loses_attributes and not target.wanted.exclude.matches(entry.path):
            self.lost.note(target.path, entry)

    def _extract_with_tar(self, folder: str, into: str, chunks: Chunks, digest: str) -> int:
        """Extract a directory `into` a new folder, and return the length of its tar."""
        if self._is_closed(into):
            self._run(["mkdir", "-m", "700", "--", parent(into)])
        argv = ["sh", "-c", _EXTRACT, "sh", into, *self.tar.extract]
        return self._upload(argv, chunks, f"the files of {folder}", digest)

    def _take(self, target: DirectoryTarget, extracted: str) -> None:
        """Make the directory `extracted` in the closed folder the staging folder, with its final mode."""
        closing = self.closings.get(target.path)
        paths = (parent(extracted), extracted, f"{target.path}/{self.name}")
        self._run(changing_argv(_TAKE, *paths, *(closing.arguments if closing else ())))

    def _extract_with_restic(self, target: DirectoryTarget) -> str:
        """Let restic restore a local directory into the closed folder; return a line on what was verified."""
        assert self.saved.tree  # noqa: S101  for the type checker
        self.context.check_lease()
        place = self.saved.place(target.folder)
        into = f"{target.path}/{self._closed_folder}"
        self.saved.tree.restore_path(place, into, include=target.wanted.extracted.for_restic())
        # restic's folder is still closed to other users, so none of them can put a link in the way
        renumber_files(Path(into, PurePosixPath(place).name), self.ownership.ids_for(target.path))
        return ChecksumMatch(f"{target.folder}: every piece of every file verified by restic")

    def arrange(self, targets: Sequence[DirectoryTarget], include: Sequence[str]) -> list[StagedDirectory]:
        """Prepare the extracted files for the swaps, and return the directories that have something to swap.

        Raise InvalidInput if nothing would be restored, at all or for a pattern in `include`.
        """
        arranged = []
        extracted: dict[str, list[str]] = defaultdict(list)
        incoming: dict[str, list[str]] = defaultdict(list)
        for target in targets:
            staged = self._arrange_files(target) if target.files else self._arrange_directory(target)
            arranged.append(staged)
            if not target.files:
                extracted[target.folder] += staged.extracted
                incoming[target.folder] += staged.incoming
            for name, path in target.files.items():
                folder, _, saved_name = path.rpartition("/")
                extracted[folder].append(saved_name)
                incoming[folder] += [saved_name] if name in staged.incoming else []
        for pattern in include:
            if not _matches_any(pattern, extracted):
                raise InvalidInput(
                    f"nothing in the snapshot matches --include-path {pattern}",
                    hint=Hint(
                        "a pattern that begins with a slash is a full path; to see the files: ",
                        Suggestion("ls", snapshot=self.saved.source.snapshot_id[:8], recursive=True),
                    ),
                    code="restore.no_such_file",
                )
            if not _matches_any(pattern, incoming):
                raise _nothing_restored_error(f"all that matches --include-path {pattern}")
        if not any(files.parts.parts for files in arranged):
            raise _nothing_restored_error("every file")
        return [files for files in arranged if files.parts.parts]

    def _arrange_files(self, target: DirectoryTarget) -> StagedDirectory:
        """Limit a directory's swap to its single files. A SQLite database is swapped with its sidecars."""
        context, where = self.context, self.where
        staging = f"{target.path}/{self.name}"
        names = list(filter(target.replaces, target.files))
        if not names:
            self._run(wipe_command(staging))
            return StagedDirectory(replace(target.parts, parts=()))
        databases: set[str] = set()
        for folder in (target.path, staging):
            databases.update(recognize_databases(context, where, folder, names))
        paths = sorted({*names, *sidecars_of(databases)})
        limit_swap(context, where, staging, SwapScope(tuple(paths)), self.tar.algorithm)
        live = list(filter_paths(context, where, '[ -e "./$p" ] || [ -L "./$p" ]', target.path, paths))
        added = [name for name in names if name not in live]
        return StagedDirectory(target.parts, names, incoming=names, replaced=live, added=added)

    def _arrange_directory(self, target: DirectoryTarget) -> StagedDirectory:
        """Prepare one directory for its swaps.

        Unwanted files are deleted from the staging folder, and the rest is distributed to the volumes. If
        some live entries have to stay, each swap is limited to the entries that it replaces.
        """
        context = self.context
        where = self.where
        # Search again, because a repository may have been created during the extraction.
        staying = {*target.staying, *search(context, where, target.path).staying}
        wanted = replace(target.wanted, exclude=target.wanted.exclude | Patterns.exactly(sorted(staying)))
        if not (wanted.include or wanted.exclude):
            return StagedDirectory(distribute_to_parts(context, where, target.parts, self.name))
        finder = Finder(context, where, self.tar.algorithm)
        live = dict.fromkeys(staying, True) | finder.all(target.path)
        extracted = finder.all(f"{target.path}/{self.name}")
        wanted = replace(wanted, databases=self._sqlite_databases(target, live, extracted))
        staged = entries_to_restore(wanted, extracted)
        self._delete_unwanted(target, extracted, staged)
        part_paths = [part.below for part in target.parts.parts]
        left = [path.removeprefix(f"{target.path}/") for path in target.parts.left]
        scope = swap_scope(wanted, live, staged, parts=part_paths, left=left)
        parts = distribute_to_parts(context, where, target.parts, self.name)
        if scope is None:
            return StagedDirectory(parts)
        swapped, moved = self._limit_swaps(target, parts, scope, staged)
        return StagedDirectory(
            swapped,
            extracted,
            incoming=[path for path in staged if moved.intersection((path, *ancestors(path)))],
            replaced=sorted(moved & live.keys()),
            added=sorted(moved & (staged.keys() - live.keys())),
        )

    def _sqlite_databases(self, target: DirectoryTarget, live: Listing, extracted: Listing) -> set[str]:
        """Return the SQLite databases that the backup names, plus others recognised by their sidecars.

        A database must be swapped together with its -wal, -shm and -journal files, because those of another
        version would corrupt it.
        """
        databases = set(target.wanted.databases)
        candidates = [path for path in with_sidecar_names(live, extracted) if path not in databases]
        for folder in (target.path, f"{target.path}/{self.name}"):
            databases.update(recognize_databases(self.context, self.where, folder, candidates))
        return databases

    def _delete_unwanted(self, target: DirectoryTarget, extracted: Listing, staged: Listing) -> None:
        """Delete the `extracted` entries that are not in `staged` from the staging folder."""
        unwanted = (path for path in extracted if path not in staged)
        outermost = [path for path in unwanted if "/" not in path or staged.get(parent(path))]
        if outermost:
            argv = changing_argv(_DROP, f"{target.path}/{self.name}")
            self._upload(argv, [path_lines(outermost)], f"leaving out files of {target.folder}")

    def _limit_swaps(
        self, target: DirectoryTarget, parts: DirectoryParts, scope: SwapScope, staged: Listing
    ) -> tuple[DirectoryParts, set[str]]:
        """Limit each part's swap to its share of `scope`, and delete the staging folders of idle parts.

        Return the parts that are swapped, and the paths that move, relative to the directory.
        """
        part_paths = [part.below for part in target.parts.parts]
        swapped = []
        moved: set[str] = set()
        for part in parts.parts:
            source = f"{part.path}/{self.name}"
            share = scope.within(part.below, part_paths)
            if not (scope.paths and (share.paths or share.complete)):
                self._run(wipe_command(source))
                continue
            if target.wanted.include or (part.below and part.below not in staged):
                # Without this marker, the directory itself keeps its owner and mode.
                self._run(["rm", "-f", "--", f"{source}/{PREFIX}own"])
            limit_swap(self.context, self.where, source, share, self.tar.algorithm)
            swapped.append(part)
            moved.update(f"{part.below}/{path}".lstrip("/") for path in share.paths)
        return replace(parts, parts=tuple(swapped)), moved

    def discard(self, paths: Iterable[str]) -> None:
        """Delete this run's staging folders in these directories, as far as that is possible."""
        for path in paths:
            for name in (self.name, self._closed_folder):
                capture(self.context, self.where, wipe_command(f"{path}/{name}"))

    def _upload(self, argv: Sequence[str], chunks: Chunks, what: str, known: str = "") -> int:
        """Stream `chunks` into a command and return their length. `known` is their digest, or ""."""
        algorithm = self.tar.algorithm
        return upload(
            self.context,
            self.where,
            argv,
            chunks,
            what=what,
            algorithm=algorithm,
            known=known,
            with_digest=False,
        ).length

    def _run(self, argv: Sequence[str]) -> None:
        """Run a command on the staged files. Raise RunFailed if it fails."""
        failure = f"the files could not be prepared {located(self.where)}"
        run_restore_command(self.context, self.where, argv, failure, "no live file was changed")


def _verified(name: str, length: int) -> str:
    return ChecksumMatch(f"{name}: {rounded_size(length)}, digest verified")


def _matches_any(pattern: str, paths_by_folder: Mapping[str, Collection[str]]) -> bool:
    """Return whether an ``--include-path`` pattern matches a relative path of any saved directory."""
    for folder, paths in paths_by_folder.items():
        patterns = Patterns.of([pattern], folder)
        if any(patterns.matches(path) for path in paths):
            return True
    return False


def _nothing_restored_error(what: str) -> InvalidInput:
    return InvalidInput(
        f"nothing was restored, because {what} stays as it is: it is excluded, mounted, a repository,"
        " needed by hasteward, or the WAL or journal of a SQLite database",
        hint="restore it to another place with --into; for SQLite, name the database file itself",
        code="restore.no_such_file",
    )
