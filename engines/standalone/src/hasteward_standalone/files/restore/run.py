"""Restores directories: extracts the backup beside the live files, then swaps the two.

A volume mounted inside the directory is swapped as a directory of its own, and so is every directory above
it.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from hasteward import (
    ClusterRef,
    EngineContext,
    GivenUp,
    HastewardError,
    InvalidInput,
    Lack,
    LackKind,
    PhaseStarted,
    Place,
    Plan,
    Refused,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    Reversal,
    RunFailed,
    Step,
    StepDone,
    Warned,
    capture,
    end_orphans,
    located,
    outdated,
    rounded_size,
    some_of,
    unmounted_volume,
)
from hasteward_standalone.collect.location import is_here
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.files.collect.backup import DEVICES, EMPTY, DirectoryBackup
from hasteward_standalone.files.collect.listing import Finder
from hasteward_standalone.files.collect.live_data import with_newer_files
from hasteward_standalone.files.collect.mounts import DirectoryPart
from hasteward_standalone.files.collect.owners import OWNERS, is_container
from hasteward_standalone.files.collect.parents import (
    PARENTS,
    Permissions,
    read_permissions,
    saved_permissions,
)
from hasteward_standalone.files.collect.search import repository_above
from hasteward_standalone.files.collect.shell import (
    RECORD,
    filter_paths,
    measure,
    printable_name,
    run_restore_command,
    script_output,
    wipe_command,
)
from hasteward_standalone.files.collect.tar import GNU, Tar, check_readable, find_tar
from hasteward_standalone.files.plan.scope import SIDECARS, FileSelection
from hasteward_standalone.files.restore.destination_access import DestinationAccess, plan_access
from hasteward_standalone.files.restore.kept_data import delete, require_unneeded
from hasteward_standalone.files.restore.kept_use import warn_of_holders
from hasteward_standalone.files.restore.open_files import (
    OpenFile,
    describe_writers,
    files_open_for_writing,
    open_database_error,
)
from hasteward_standalone.files.restore.ownership import Ownership
from hasteward_standalone.files.restore.privacy import create_parent, creation_hint
from hasteward_standalone.files.restore.single_files import file_destinations, kinds_of
from hasteward_standalone.files.restore.site import Site, record_line, store_records
from hasteward_standalone.files.restore.staging import DirectoryTarget, Stage, StagedDirectory
from hasteward_standalone.files.restore.swap import (
    Rollback,
    Swap,
    check_permissions,
    recover,
    swap_all,
    with_recovery,
)
from hasteward_standalone.files.restore.tar_attributes import LostAttributes
from hasteward_standalone.resources import folder_name

#: the free space that a restore needs, as a multiple of the saved size
_SPACE_FACTOR = 1.1
#: the most files of one directory that a plan names
_MAX_NAMED_FILES = 50
#: Prints df for the volume that a directory is on, or would be created on. If a path prevents creating the
#: directory, it prints that path instead.
_SPACE = """d=$1
while [ -n "$d" ] && [ ! -e "$d" ] && [ ! -L "$d" ]; do d=${d%/*}; done
[ -d "$d/" ] && { [ "$d" = "$1" ] || [ -w "$d/" ]; } || { printf %s "${d:-/}"; exit 0; }
df -P -k -- "$d/"
"""
#: whether a restore of the single file $p replaces anything; the WAL may be all that is left of a database
_HAS_REMAINS = '[ -e "./$p" ] || [ -L "./$p" ] || [ -e "./$p-wal" ]'


def restore(
    context: EngineContext,
    cluster: ClusterRef,
    where: Place,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    into: Mapping[str, str],
    include: Sequence[str] = (),
    exclude: Sequence[str] = (),
    ownership_by_name: bool = False,
    ownership_by_id: bool = False,
    is_test: bool = False,
) -> RestoreOutcome:
    """Restore directories: check, show the plan, extract and verify beside the live files, and swap.

    `into` maps each saved directory to its destination, which is created if it is missing. For a
    single file, see `file_destinations`. Files that match
    `exclude`, or were excluded from the backup, stay as they are. A test (`is_test`) restores every file
    exactly as it was saved, into a closed scratch folder.
    """
    saved = DirectoryBackup(source)
    tar = find_tar(context, where)
    _check_names(saved, options, list(into))
    exclude = [] if is_test else sorted({*exclude, *source.manifest.excluded})
    directories = {folder: path for folder, path in into.items() if folder in saved.sizes}
    included = {path: to for path, to in into.items() if path in directories or _is_included(path, include)}
    files = file_destinations(context, where, saved, included)
    places = dict.fromkeys(directories.values(), ()) | {path: tuple(names) for path, names in files.items()}
    if not places:
        raise InvalidInput(
            f"nothing in the snapshot matches --include-path {include[0]}",
            hint=f"name one of its files with --path: {', '.join(saved.paths)}",
            code="restore.no_such_file",
        )
    site = Site.read(context, where, places)
    site.overlap.require_free()
    targets = []
    for path, by_name in files.items():
        first = next(iter(by_name.values()))
        wanted = FileSelection(Patterns.exactly(by_name), Patterns())
        folder = path if into[first] == first else first
        targets.append(DirectoryTarget(folder, site.folders[path], wanted, site.staying[path], by_name))
    for folder, path in directories.items():
        wanted = FileSelection(
            Patterns.of(include, folder), Patterns.of(exclude, folder), saved.databases(folder)
        )
        if wanted.include or not include:
            targets.append(DirectoryTarget(folder, site.folders[path], wanted, site.staying[path]))
    ownership = Ownership()
    if not is_test:
        destinations = directories | {path: to for to, by_name in files.items() for path in by_name.values()}
        ownership = Ownership.read(
            context, where, saved, destinations, by_name=ownership_by_name, by_id=ownership_by_id
        )
    stage = Stage(context, where, tar, saved, ownership)
    states = {}
    for target in targets:
        check = _check_files if target.files else _check_target
        states[target.path] = check(stage, target, force=options.force)
    access = DestinationAccess()
    if not is_test:
        access = plan_access(
            context, where, saved, targets, states=states, ownership=ownership, force=options.explicit_force
        )
        stage = replace(stage, closings=access.closings, lost=LostAttributes())
    old = site.free_name(context.run.job)
    work = _Restore(stage, site, targets, states, options, include, exclude, old, access)
    title = f"restore snapshot {source.snapshot_id[:8]} of {source.manifest.started} into {cluster}, {where}"
    if not context.approve(work.plan(title)):
        return RestoreOutcome(planned_only=True)
    with (
        _creating(context, where, work.absent, access.parents),
        site.locked(context) as (locked, locked_site),
    ):
        end_orphans(locked, where)
        recovered = recover(locked, where, {path: locked_site.traces[path] for path in work.paths})
        settled = locked_site.reread(locked) if recovered else locked_site
        outcome = replace(work, stage=replace(stage, context=locked), site=settled).carry_out()
    return replace(outcome, checks=(*recovered, *outcome.checks))


def _is_included(file: str, include: Sequence[str]) -> bool:
    """Return whether a single file is restored, given the patterns of ``--include-path``."""
    folder, _, name = file.rpartition("/")
    return not include or Patterns.of(include, folder).matches(name)


@dataclass(frozen=True, slots=True)
class _Restore:
    """One restore of directories, from its plan to the swap.

    `states` says for each destination whether it was absent, empty or swapping when the restore was planned.
    `old` is the name of the folder for the replaced files.
    """

    stage: Stage
    site: Site
    targets: Sequence[DirectoryTarget]
    states: Mapping[str, str]
    options: RestoreOptions
    include: Sequence[str]
    exclude: Sequence[str]
    old: str
    access: DestinationAccess

    @property
    def absent(self) -> list[str]:
        """The destination directories that did not exist when the restore was planned."""
        return [path for path, state in self.states.items() if state == "absent"]

    @property
    def paths(self) -> list[str]:
        """The directories that are swapped separately: destinations, volumes in them, and their parents."""
        return [part.path for part in _all_parts(self.targets)]

    @property
    def _is_whole(self) -> bool:
        """Whether all of the backup is restored."""
        restored = sum(len(target.saved_paths) for target in self.targets)
        return not self.include and restored == len(self.stage.saved.paths)

    def plan(self, title: str) -> Plan:
        """Return the plan to confirm, with its steps, its notes and the live files that are replaced."""
        stage = self.stage
        site = self.site
        existing = [target for target in self.targets if target.path not in self.absent]
        steps = [
            f"extract {some_of(target.destinations)} into {target.path}/{stage.name}"
            for target in self.targets
        ]
        steps += [f"move the restored files into {path}" for path in self.states]
        # A restore of single files is not worth a walk through the whole directory.
        replaced = [target.path for target in existing if not target.wanted.include]
        newer = with_newer_files(stage.context, site.where, stage.saved.source, replaced)
        notes = [f"{path} has files that are newer than the backup" for path in newer]
        files = [path for target in existing if target.files for path in target.destinations]
        newer = with_newer_files(stage.context, site.where, stage.saved.source, files)
        notes += [f"{path} is newer than the backup" for path in newer]
        notes += site.notes
        for target in self.targets:
            if target.path == target.folder and target.path in self.absent:
                notes.append(
                    f"{target.path} is missing and is created; if it belongs on a volume, mount that first"
                )
        notes += _notes_on_destinations(stage.saved, site.where, stage.tar, self.targets)
        notes += [*stage.ownership.notes(), *self.access.notes]
        if open_files := self._require_no_open_database():
            notes.append(f"{describe_writers(open_files)}: restart that program after the restore")
        notes += _notes_on_content(stage.saved, self.targets, self.include, self.exclude)
        directories = [target for target in existing if not target.files]
        notes += check_permissions(stage.context, site.where, _all_parts(directories))
        gives_up = [pair for target in existing for pair in self._describe_replaced(target)]
        reversible = tuple(Step(step, Reversal.REVERSIBLE) for step in steps)
        plan = Plan(
            title, reversible, tuple(text for text, _ in gives_up), tuple(notes), after=site.overlap.last
        )
        if self.include:
            plan = replace(plan, by_file={**dict(gives_up), _note_on_include(self.include): ""})
        plan = replace(plan, picks_files=not self._is_whole)
        plan = replace(plan, lacks=tuple(_lacking_devices(stage.saved, site.where, self.targets)))
        return with_recovery(plan, {path: site.traces[path] for path in self.paths})

    def _require_no_open_database(self) -> list[OpenFile]:
        """Return the replaced files that are open for writing. Without force, refuse for a database."""
        found = []
        for target in self.targets:
            if self.states[target.path] not in {"absent", "empty"}:
                found += files_open_for_writing(
                    self.stage.context, self.site.where, target.path, target.replaces
                )
        if not self.options.explicit_force and (error := open_database_error(found)):
            raise error.forcible()
        return found

    def _describe_replaced(self, target: DirectoryTarget) -> Iterator[tuple[GivenUp, str]]:
        """Yield the plan's lines on which live files of `target` are replaced, and whether they are kept.

        Each comes with its wording for `Plan.by_file`.
        The patterns are part of the text, so that the confirmation token is valid only for these patterns.
        """
        fate = f"kept in {self.old}" if self.options.keep_old else "DELETED after the move"
        if target.files:
            names = list(filter(target.replaces, target.files))
            for name in filter_paths(self.stage.context, self.site.where, _HAS_REMAINS, target.path, names):
                yield GivenUp(f"{target.path}/{name}", fate), f"{target.path}/{name} ({fate})"
            return
        only = f" that match {', '.join(self.include)}" if self.include else ""
        but = f" except {', '.join(self.exclude)}" if self.exclude else ""
        yield GivenUp(f"the files in {target.path}{only}{but}", fate), ""
        if not self.include:
            return
        wanted = target.wanted
        stage = self.stage
        live = Finder(stage.context, stage.where, stage.tar.algorithm).all(target.path)
        stays = wanted.exclude | Patterns.exactly(target.staying)
        paths = sorted(path for path in live if wanted.include.begins_at(path) and not stays.matches(path))
        # A database replaces its sidecars too, which may be all that is left of it.
        missing = (path for path in wanted.databases if path not in live and wanted.include.matches(path))
        sidecars = {path + suffix for path in missing if not stays.matches(path) for suffix in SIDECARS}
        leftovers = sorted(path for path in sidecars if path in live and not wanted.include.matches(path))
        paths += leftovers
        for path in paths[:_MAX_NAMED_FILES]:
            name = f"{target.path}/{printable_name(path)}{'/' if live[path] else ''}"
            if path in wanted.databases or path in leftovers:
                detail = "left of its database" if path in leftovers else f"with its {', '.join(SIDECARS)}"
                text = GivenUp(name, detail)
                yield text, f"{text} ({fate})"
            else:
                yield GivenUp(name, "if the backup has it"), f"{name} ({fate})"
        if paths[_MAX_NAMED_FILES:]:
            more = GivenUp(f"more in {target.path}", str(len(paths) - _MAX_NAMED_FILES))
            yield more, f"{more} ({fate})"

    def carry_out(self) -> RestoreOutcome:
        """Record the run, extract the backup, swap it in, and keep or delete the old files.

        If extracting fails or the swap is reverted, the extracted files are removed again.
        """
        context = self.stage.context
        where = self.site.where
        run = self.stage.context.run
        # With --no-keep-old, a directory that the restore creates gets no record, so that it equals the saved
        # one.
        unrecorded = () if self.options.keep_old else self.absent
        records = {path: record for path, record in self.site.records.items() if path not in unrecorded}
        begun = {path: record.begun(run.id, run.job) for path, record in records.items()}
        context.reporter.emit(PhaseStarted("restore", "extracting beside the live files", of_live_data=True))
        try:
            store_records(context, where, begun)
            checks = self.stage.fill(self.targets)
            arranged = self.stage.arrange(self.targets, self.include)
            self._require_still_empty()
            self._require_no_open_database()  # A program may have been started since the plan.
        except BaseException:
            self._clean_up([f"{path}/{RECORD}" for path, record in records.items() if not record.entries])
            raise
        swaps = []
        ended = {}
        rollback = Rollback(old=f"{self.old}-failed", mark=f"{run.id}-back undo {run.id}")
        for part in _all_parts(arranged):
            record = self.site.traces[part.path].restores
            begun[part.path] = record.begun(run.id, run.job)
            swapped = record.swapped(run.id, run.job, ends_later=True, part=" ".join(sorted(self.include)))
            line = "" if part.path in unrecorded else record_line(context, swapped)
            if line:
                ended[part.path] = swapped.ended(run.id)
            swaps.append(Swap(part, self.stage.name, self.old, f"{run.id} restore", rollback, line))

        def reverted() -> None:
            """After a reverted swap, remove the extracted files and record that the run changed nothing."""
            self._clean_up(())
            with contextlib.suppress(RunFailed):  # the swap's own error says more
                store_records(context, where, begun)

        swap_all(context, where, swaps, what="moving the files of {}", reverted=reverted)
        restored: list[str] = []
        for files in arranged:
            folder = files.parts.folder
            names = [f"{folder}/{name}" for name in files.incoming] if folder in self.site.files else []
            restored += names or [folder]
            text = f"restored {some_of(names)}" if names else f"{folder} has the restored files"
            context.reporter.emit(StepDone("restore", text))
        kept = [f"{swap.part.path}/{self.old}" for swap in swaps]
        in_use = warn_of_holders(context, where, kept)
        if not self.options.keep_old:
            kept = [folder for folder in kept if folder in in_use or not _try_delete(context, where, folder)]
        with contextlib.suppress(RunFailed):  # the files are live
            store_records(context, where, ended)
        lacks = self.stage.lost.lacks(where) if self.stage.lost else ()
        picked = arranged if self.include else ()
        return RestoreOutcome(
            tuple(restored),
            tuple(kept),
            tuple(checks),
            paths=self._saved_paths(arranged),
            lacks=lacks,
            replaced=tuple(_name_entries(files, files.replaced) for files in picked if files.replaced),
            added=tuple(_name_entries(files, files.added) for files in picked if files.added),
        )

    def _saved_paths(self, arranged: Sequence[StagedDirectory]) -> tuple[str, ...]:
        """Return what was restored, by its paths in the backup: directories, or what `include` matches.

        That is nothing if all of the backup was restored, so that a gap outside its directories counts too.
        """
        if self._is_whole:
            return ()
        incoming = {files.parts.folder: files.incoming for files in arranged}
        paths: list[str] = []
        for target in self.targets:
            if target.files:
                files = [target.files[name] for name in incoming.get(target.path, ())]
                paths += dict.fromkeys([*files, *(self.stage.saved.files[file].real for file in files)])
            elif include := target.wanted.include:
                matches = filter(include.begins_at, incoming.get(target.path, ()))
                paths += [f"{target.folder}/{path}" for path in matches]
            else:
                paths.append(target.folder)
        return tuple(paths)

    def _require_still_empty(self) -> None:
        """Raise Refused if files have appeared in a destination that the plan needed to be absent or empty.

        Nobody has confirmed that these files may be replaced.
        """
        for target in self.targets:
            path = target.path
            guarded = _must_be_empty(target, force=self.options.force)
            relied = (path in self.absent and not target.files) or (guarded and self.states[path] == "empty")
            if relied and measure(self.stage.context, self.site.where, path, sized=False).obstacle != "empty":
                raise outdated(f"files were put into {path}")

    def _clean_up(self, new_records: Sequence[str]) -> None:
        """Remove the extracted files, and the record folders that this run created. A failure only warns."""
        context = self.stage.context
        try:
            self.stage.discard(self.paths)
            for folder in new_records:
                context.check_lease()
                capture(context, self.site.where, wipe_command(folder))
        except HastewardError as error:
            context.reporter.emit(Warned("restore.left", f"{error.message}; the next restore cleans up"))


def _all_parts(directories: Iterable[DirectoryTarget | StagedDirectory]) -> list[DirectoryPart]:
    """Return the separately swapped parts of all these directories, in order."""
    parts: list[DirectoryPart] = []
    for directory in directories:
        parts += directory.parts.parts
    return parts


def _name_entries(files: StagedDirectory, paths: Sequence[str]) -> str:
    """Name the first few of these `paths` in a directory."""
    return some_of([f"{files.parts.folder}/{printable_name(path)}" for path in paths])


@contextlib.contextmanager
def _creating(
    context: EngineContext, where: Place, paths: Sequence[str], parents: Sequence[Permissions]
) -> Iterator[None]:
    """Create the `parents` and the directories `paths`. If the block fails, remove the paths that are empty.

    A directory stays closed until its swap gives it the saved mode.
    """
    for parent in parents:
        create_parent(parent)
    if paths:
        failure = f"{', '.join(paths)} cannot be created {located(where)}"
        run_restore_command(context, where, ["mkdir", "-p", "-m", "700", "--", *paths], failure)
    try:
        yield
    except BaseException:
        if paths:
            with contextlib.suppress(HastewardError):
                capture(context, where, ["rmdir", "--", *paths])
        raise


def _try_delete(context: EngineContext, where: Place, folder: str) -> bool:
    """Delete a folder with replaced files, and return whether that worked.

    The restore itself is done, so a failure is only a warning.
    """
    try:
        require_unneeded(context, where, folder)
        delete(context, where, folder)
    except (Refused, RunFailed) as error:
        context.reporter.emit(Warned("restore.old_stayed", error.message))
        return False
    return True


def _must_be_empty(target: DirectoryTarget, *, force: bool) -> bool:
    """Return whether the destination has to be empty: a full restore to another path, without --force."""
    return target.path != target.folder and not (force or target.wanted.include)


def _check_names(saved: DirectoryBackup, options: RestoreOptions, folders: Sequence[str]) -> None:
    """Raise InvalidInput if the snapshot lacks one of `folders`, or if databases were selected."""
    unknown = [folder for folder in folders if folder not in saved.paths]
    if unknown or options.databases:
        raise InvalidInput(
            f"the snapshot has no directory or file {', '.join(unknown) or ', '.join(options.databases)}",
            hint=f"name one that it has with --path: {', '.join(saved.paths)}",
            code="restore.no_such_database",
        )


def _check_target(stage: Stage, target: DirectoryTarget, *, force: bool) -> str:
    """Raise if the destination cannot take the files: missing, in a repository, not empty, or too small.

    Return its state: ``absent``, ``empty``, ``swapping``, or "" if it has entries.
    """
    context, where, saved = stage.context, stage.where, stage.saved
    path = target.path
    # `target.folder` is the saved path, which differs from the destination with --into.
    elsewhere = target.path != target.folder
    _, state = measure(context, where, path, sized=False)
    if state == "file" and not elsewhere:
        raise _other_kind_error(path, where, is_file=True)
    if state == "file":
        state = "absent"  # `_require_space` says why it cannot be created
    original_is_missing = state == "absent" and not elsewhere
    if original_is_missing:
        _require_mounted(where, path, "directory")
    # Only a full restore on this machine creates a missing directory. In a container, it would be created
    # outside any volume, and be lost with the container.
    if original_is_missing and (target.wanted.include or not is_here(where)):
        raise _missing_directory_error(stage, target)
    if elsewhere:
        _require_no_repository(stage, path)
    if not state and _must_be_empty(target, force=force):
        raise Refused(
            f"{path} {located(where)} is not empty, and the restore would replace all that is in it",
            hint="name a new directory with --into, or give --force",
            code="restore.not_empty",
        )
    _require_space(context, where, saved, target)
    return state


def _check_files(stage: Stage, target: DirectoryTarget, *, force: bool) -> str:
    """Raise if a directory cannot take its single files, as `_check_target` does.

    Return ``absent`` if the directory is missing, ``empty`` if all the files are, and otherwise "".
    """
    context, where, path = stage.context, stage.where, target.path
    elsewhere = path != target.folder
    kinds = kinds_of(context, where, [path, *target.destinations])
    for file in target.destinations:
        if kinds[file] == "directory":
            raise _other_kind_error(file, where, is_file=False)
        if kinds[file] and elsewhere and not force:
            raise Refused(
                f"{file} {located(where)} exists, and the restore would replace it",
                hint="name a new directory with --into, or give --force",
                code="restore.not_empty",
            )
        if not (kinds[file] or elsewhere):
            _require_mounted(where, file, "file")
    if not (kinds[path] or elsewhere or is_here(where)):
        raise _missing_directory_error(stage, target)
    _require_no_repository(stage, path)
    if kinds[path] == "directory" and not any(filter_paths(context, where, '[ -w "$p" ]', "/", [path])):
        raise Refused(
            f"{path} {located(where)} is not writable,"
            f" so {some_of(list(target.files))} cannot be replaced in it",
            hint="run this as root there, or restore to another place with --into",
            code="restore.files",
        )
    _require_space(context, where, stage.saved, target)
    if not kinds[path]:
        return "absent"
    return "" if any(kinds[file] for file in target.destinations) else "empty"


def _other_kind_error(path: str, where: Place, *, is_file: bool) -> Refused:
    change = "a file now, but a directory" if is_file else "a directory now, but a file"
    return Refused(
        f"{path} {located(where)} is {change} in the snapshot",
        hint="move it away, or restore to another place with --into",
        code="restore.files",
    )


def _require_mounted(where: Place, path: str, kind: str) -> None:
    """Raise InvalidInput if a missing directory or file of this machine belongs on an unmounted volume."""
    if volume := is_here(where) and unmounted_volume(path):
        raise InvalidInput(
            f"there is no {kind} {path} {located(where)}: {volume} is in /etc/fstab, but not mounted",
            hint=f"mount it; to restore without that volume, create the {kind}",
            code="files.absent",
        )


def _missing_directory_error(stage: Stage, target: DirectoryTarget) -> InvalidInput:
    path = target.path
    saved = saved_permissions(stage.saved, target.saved_paths[0]) or ()
    parents = [stage.ownership.renumbered(path, parent) for parent in saved]
    hint = creation_hint(path, parents, read_permissions(stage.context, stage.where, [path])[path])
    return InvalidInput(
        f"there is no directory {path} {located(stage.where)}", hint=hint, code="files.absent"
    )


def _require_no_repository(stage: Stage, path: str) -> None:
    if repository := repository_above(stage.context, stage.where, path):
        raise Refused(
            f"{path} {located(stage.where)} is a part of the repository {repository}",
            hint="name a new directory with --into",
            code="restore.files",
        )


def _require_space(
    context: EngineContext, where: Place, saved: DirectoryBackup, target: DirectoryTarget
) -> None:
    """Raise if the destination cannot be created, or the backup does not fit beside the live files."""
    path = target.path
    # The size of a partial restore is unknown until the backup is read.
    size = sum(saved.files[file].size for file in target.files.values())
    needed = round((size if target.wanted.include else saved.sizes[target.folder]) * _SPACE_FACTOR)
    output = script_output(context, where, _SPACE, path)
    if output.startswith("/"):
        raise InvalidInput(
            f"{path} cannot be created {located(where)}: {output} is not a writable directory",
            hint="name another one with --into",
            code="files.absent",
        )
    free = _free(output, path)
    if free < needed:
        raise Refused(
            f"{path} has {rounded_size(free)} free; the restore needs {rounded_size(needed)}"
            " beside the live files",
            hint="enlarge the volume, or free some space on it; see hasteward get kept",
            code="restore.space",
        )


def _notes_on_destinations(
    saved: DirectoryBackup, where: Place, tar: Tar, targets: Sequence[DirectoryTarget]
) -> Iterator[str]:
    """Yield the plan's notes on the destinations. Raise Refused if the tar there would damage files."""
    for target in targets:
        for saved_path, destination in zip(target.saved_paths, target.destinations, strict=True):
            if destination != saved_path:
                yield f"{saved_path} goes to {destination}"
        for volume in target.parts.volumes:
            yield f"{volume} is a separate volume and is restored too"
        for path in target.parts.left:
            yield f"{path} is a mount point or inaccessible, and cannot be replaced: it is left as it is"
    if not is_container(where) and saved.tree and OWNERS not in saved.catalog:
        yield "files keep the numeric ids of their owners: on a new host, check them with ls -l"
    if saved.catalog.get("tar") == GNU:
        special = [folder_name(path) for path in saved.catalog.get("special") or ()]
        check_readable(tar, where, special=any(target.folder in special for target in targets))
    if saved.tree and saved.sizes and not is_here(where):
        unknown = "" if PARENTS in saved.catalog else ", and pipes and devices are left out"
        yield f"{located(where)}, hard links become separate files{unknown}"


def _lacking_devices(
    saved: DirectoryBackup, where: Place, targets: Sequence[DirectoryTarget]
) -> Iterator[Lack]:
    """Yield the pipes and devices of a tree that goes through restic's tar, which leaves them out."""
    for target in () if is_here(where) else targets:
        for path in filter(target.replaces, saved.catalog.get(DEVICES, {}).get(target.folder, ())):
            reason = f"restic's tar for {where} has no pipes and no devices"
            remedy = "run hasteward on that machine, with --via ''"
            yield Lack(LackKind.OBJECT, f"pipe or device {target.path}/{path}", reason, remedy)


def _notes_on_content(
    saved: DirectoryBackup, targets: Sequence[DirectoryTarget], include: Sequence[str], exclude: Sequence[str]
) -> Iterator[str]:
    """Yield the plan's notes on what is not restored, and on what is empty or doubtful in the snapshot."""
    restored = {path for target in targets for path in target.saved_paths}
    if skipped := [path for path in saved.paths if path not in restored]:
        yield f"in the snapshot, but not restored: {', '.join(skipped)}"
    if empty := [target.folder for target in targets if target.folder in saved.catalog.get(EMPTY, ())]:
        yield f"EMPTY in the snapshot: {', '.join(empty)}"
    if include:
        yield _note_on_include(include)
    if exclude:
        yield f"what matches {', '.join(exclude)} is not restored, and stays where it is"
    if changed := saved.catalog.get("changed"):
        yield f"changed during the backup: {some_of(changed)}"
    if as_files := saved.catalog.get("sqlite_as_files"):
        yield f"SQLite databases that were saved as files, and may be inconsistent: {some_of(as_files)}"


def _note_on_include(include: Sequence[str]) -> str:
    return f"only what matches {', '.join(include)} is replaced"


def _free(printed: str, folder: str) -> int:
    """Return the free bytes in the output of ``df -P -k``. Raise RunFailed if it cannot be parsed."""
    try:
        # the device and the mount point may both contain spaces
        return int(re.findall(r" \d+ +\d+ +(-?\d+) +(?:\d+%|-) ", printed.splitlines()[1])[0]) * 1024
    except IndexError as error:
        raise RunFailed(
            f"the free space of {folder} could not be read",
            hint="check that df works there",
            code="files.room",
        ) from error
