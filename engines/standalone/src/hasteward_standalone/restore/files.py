"""Restores directories: extracts beside the live files (`stage`), then swaps (`files_swap`).

A volume mounted inside the directory is handled as a directory of its own (`collect.mounts`), and so is every
directory above it.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    InvalidInput,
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
    outdated,
    some_of,
)
from hasteward_sql.formatting import human
from hasteward_standalone.collect.files import RECORD, ask, change, measure, shown, wiping
from hasteward_standalone.collect.fstab import unmounted_volume
from hasteward_standalone.collect.listing import Finder, is_here
from hasteward_standalone.collect.owners import OWNERS
from hasteward_standalone.collect.saved import EMPTY, Saved
from hasteward_standalone.collect.search import repository_above
from hasteward_standalone.collect.tar import GNU, Tar, check_readable, find_tar
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.plan import SIDECARS, Wanted
from hasteward_standalone.resources import folder as name_of
from hasteward_standalone.restore.files_kept import delete, require_unneeded
from hasteward_standalone.restore.files_site import Site, record_line, store
from hasteward_standalone.restore.files_swap import Swap, check_rights, recover, swap_all, with_recovery
from hasteward_standalone.restore.files_use import warn_of_holders
from hasteward_standalone.restore.ownership import Ownership
from hasteward_standalone.restore.stage import Arranged, Stage, Target

_ROOM = 1.1
#: a plan names no more files of a directory
_NAMED = 50
#: of the volume that a directory is on, or would be created on; a path instead, if that is in the way
_SPACE = """d=$1
while [ -n "$d" ] && [ ! -e "$d" ] && [ ! -L "$d" ]; do d=${d%/*}; done
[ -d "$d/" ] && { [ "$d" = "$1" ] || [ -w "$d/" ]; } || { printf %s "${d:-/}"; exit 0; }
df -P -k -- "$d/"
"""


def restore(
    context: EngineContext,
    cluster: ClusterRef,
    where: Place,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    into: Mapping[str, str],
    include: Sequence[str] = (),
    exclude: Sequence[str] | None = (),
    ownership_by_name: bool = False,
) -> RestoreOutcome:
    """Check, show the plan, extract beside the live files, compare the digest, move.

    `into` has the place for each saved directory, which is created if it is missing. What matches
    `exclude`, or was excluded from the backup, stays as it is; None restores every file.
    """
    saved, tar = Saved(source), find_tar(context, where)
    _check_names(saved, options, list(into))
    ownership = Ownership.read(saved, where, by_name=ownership_by_name)
    exclude = [] if exclude is None else sorted({*exclude, *source.manifest.excluded})
    site = Site.read(context, where, list(into.values()))
    site.overlap.require_free()
    targets = []
    for folder, path in into.items():
        wanted = Wanted(Patterns.of(include, folder), Patterns.of(exclude, folder), saved.databases(folder))
        if wanted.include or not include:
            targets.append(Target(folder, site.folders[path], wanted, site.staying[path]))
    states = {one.path: _check_target(context, where, saved, one, force=options.force) for one in targets}
    stage, old = Stage(context, where, tar, saved, ownership), site.free_name(context.run.job)
    work = _Restore(stage, site, targets, states, options, include, exclude, old)
    title = f"restore snapshot {source.snapshot_id[:8]} of {source.manifest.started} into {cluster}, {where}"
    if not context.approve(work.plan(title)):
        return RestoreOutcome(planned_only=True)
    with _creating(context, where, work.absent), site.locked(context) as (locked, now):
        end_orphans(locked, where)
        recovered = recover(locked, where, {path: now.traces[path] for path in work.paths})
        settled = now.reread(locked) if recovered else now
        outcome = replace(work, stage=replace(stage, context=locked), site=settled).carry_out()
    return replace(outcome, checks=(*recovered, *outcome.checks))


@dataclass(frozen=True, slots=True)
class _Restore:
    """`states` are those of the directories when it was planned; `old` is the folder for their files."""

    stage: Stage
    site: Site
    targets: Sequence[Target]
    states: Mapping[str, str]
    options: RestoreOptions
    include: Sequence[str]
    exclude: Sequence[str]
    old: str

    @property
    def absent(self) -> list[str]:
        return [path for path, state in self.states.items() if state == "absent"]

    @property
    def paths(self) -> list[str]:
        return [part.path for target in self.targets for part in target.parts.parts]

    def plan(self, title: str) -> Plan:
        stage, site = self.stage, self.site
        existing = [target for target in self.targets if target.path not in self.absent]
        steps = [f"extract {path} into {path}/{stage.name}" for path in self.states]
        steps += [f"move the restored files into {path}" for path in self.states]
        were_empty = set(self.states.values()) <= {"absent", "empty"}
        were_empty &= not any(traces.kept for traces in site.traces.values())
        notes = (
            *site.notes,
            *(
                f"{target.path} is missing and is created; if it belongs on a volume, mount that first"
                for target in self.targets
                if target.path == target.folder and target.path in self.absent
            ),
            *_notes(stage.saved, site.where, stage.tar, self.targets),
            *stage.ownership.notes(list(self.states), were_empty=were_empty),
            *_notes_on_content(stage.saved, self.targets, self.include, self.exclude),
            *check_rights(
                stage.context, site.where, [part for target in existing for part in target.parts.parts]
            ),
        )
        gives_up = tuple(text for target in existing for text in self._given_up(target))
        reversible = tuple(Step(step, Reversal.REVERSIBLE) for step in steps)
        plan = Plan(title, reversible, gives_up, notes, after=site.overlap.last)
        return with_recovery(plan, {path: site.traces[path] for path in self.paths})

    def _given_up(self, target: Target) -> Iterator[str]:
        """The patterns are part of the text, so that the token is bound to them."""
        fate = f"kept in {self.old}" if self.options.keep_old else "DELETED after the move"
        only = f" that match {', '.join(self.include)}" if self.include else ""
        but = f" except {', '.join(self.exclude)}" if self.exclude else ""
        yield f"the files in {target.path}{only}{but} ({fate})"
        if not self.include:
            return
        wanted, stage = target.wanted, self.stage
        live = Finder(stage.context, stage.where, stage.tar.algorithm).all(target.path)
        stays = wanted.exclude | Patterns.exactly(target.staying)
        paths = sorted(path for path in live if wanted.include.begins_at(path) and not stays.matches(path))
        for path in paths[:_NAMED]:
            also = f"with its {', '.join(SIDECARS)}" if path in wanted.databases else "if the backup has it"
            yield f"{target.path}/{shown(path)}{'/' * live[path]} ({also})"
        if paths[_NAMED:]:
            yield f"more in {target.path} ({len(paths) - _NAMED})"

    def carry_out(self) -> RestoreOutcome:
        context, where, run = self.stage.context, self.site.where, self.stage.context.run
        # a new directory that keeps nothing has no past to record, and is then equal to the saved one
        unrecorded = () if self.options.keep_old else self.absent
        records = {path: record for path, record in self.site.records.items() if path not in unrecorded}
        begun = {path: record.begun(run.id, run.job) for path, record in records.items()}
        context.reporter.emit(PhaseStarted("restore", "extracting beside the live files"))
        try:
            store(context, where, begun)
            checks = self.stage.fill(self.targets)
            arranged = self.stage.arrange(self.targets, self.include)
            self._require_still_empty()
        except BaseException:
            self._clean_up([f"{path}/{RECORD}" for path, record in records.items() if not record.entries])
            raise
        swaps, back = [], (f"{self.old}-failed", f"{run.id}-back undo {run.id}")
        for part in (part for files in arranged for part in files.parts.parts):
            record = self.site.traces[part.path].restores
            begun[part.path] = record.begun(run.id, run.job)
            line = "" if part.path in unrecorded else record_line(context, record.swapped(run.id, run.job))
            swaps.append(Swap(part, self.stage.name, self.old, f"{run.id} restore", back, line))

        def reverted() -> None:
            self._clean_up(())
            with contextlib.suppress(RunFailed):  # the swap's own error says more
                store(context, where, begun)

        swap_all(context, where, swaps, what="moving the files of {}", reverted=reverted)
        for files in arranged:
            context.reporter.emit(StepDone("restore", f"{files.parts.folder} has the restored files"))
            checks += _changes(files) if self.include else ()
        kept = [f"{swap.part.path}/{self.old}" for swap in swaps]
        used = warn_of_holders(context, where, kept)
        if not self.options.keep_old:
            kept = [folder for folder in kept if folder in used or not _deleted(context, where, folder)]
        return RestoreOutcome(tuple(files.parts.folder for files in arranged), tuple(kept), tuple(checks))

    def _require_still_empty(self) -> None:
        """Where the plan has relied on it."""
        for target in self.targets:
            path, guarded = target.path, _must_be_empty(target, force=self.options.force)
            relied = path in self.absent or (guarded and self.states[path] == "empty")
            if relied and measure(self.stage.context, self.site.where, path, sized=False)[1] != "empty":
                raise outdated(f"files were put into {path}")

    def _clean_up(self, new_records: Sequence[str]) -> None:
        context = self.stage.context
        try:
            self.stage.discard(self.paths)
            for folder in new_records:
                context.check_lease()
                capture(context, self.site.where, wiping(folder))
        except HastewardError as error:
            context.reporter.emit(Warned("restore.left", f"{error.message}; the next restore cleans up"))


def _changes(files: Arranged) -> Iterator[str]:
    for verb, paths in (("replaced", files.replaced), ("added", files.added)):
        if paths:
            yield f"{verb}: {some_of([f'{files.parts.folder}/{shown(path)}' for path in paths])}"


@contextlib.contextmanager
def _creating(context: EngineContext, where: Place, paths: Sequence[str]) -> Iterator[None]:
    """After a failure, those that are still empty are removed again."""
    if paths:
        failure = f"{', '.join(paths)} cannot be created in {where}"
        change(context, where, ["mkdir", "-p", "--", *paths], failure)
    try:
        yield
    except BaseException:
        if paths:
            with contextlib.suppress(HastewardError):
                capture(context, where, ["rmdir", "--", *paths])
        raise


def _deleted(context: EngineContext, where: Place, folder: str) -> bool:
    """The restore is done, so replaced files that stay are only a warning."""
    try:
        require_unneeded(context, where, folder)
        delete(context, where, folder)
    except (Refused, RunFailed) as error:
        context.reporter.emit(Warned("restore.old_stayed", error.message))
        return False
    return True


def _must_be_empty(target: Target, *, force: bool) -> bool:
    return target.path != target.folder and not (force or target.wanted.include)


def _check_names(saved: Saved, options: RestoreOptions, folders: Sequence[str]) -> None:
    unknown = [folder for folder in folders if folder not in saved.sizes]
    if unknown or options.databases:
        raise InvalidInput(
            f"the snapshot has no directory {', '.join(unknown) or ', '.join(options.databases)}",
            hint=f"name one that it has with --path: {', '.join(saved.sizes)}",
            code="restore.no_such_database",
        )


def _check_target(context: EngineContext, where: Place, saved: Saved, target: Target, *, force: bool) -> str:
    """The state of the live directory, as `measure` gives it. Raises if it cannot take the files."""
    path, elsewhere = target.path, target.path != target.folder
    _, state = measure(context, where, path, sized=False)
    if state == "absent" and not elsewhere and is_here(where) and (volume := unmounted_volume(path)):
        raise InvalidInput(
            f"there is no directory {path} in {where}: {volume} is in /etc/fstab, but not mounted",
            hint="mount it; to restore without that volume, create the directory",
            code="files.absent",
        )
    # in a container it would be created outside its volume, and be lost with it
    if state == "absent" and not elsewhere and (target.wanted.include or not is_here(where)):
        raise InvalidInput(
            f"there is no directory {path} in {where}", hint="create it, empty", code="files.absent"
        )
    if elsewhere and (repository := repository_above(context, where, path)):
        raise Refused(
            f"{path} in {where} is a part of the repository {repository}",
            hint="name a new directory with --into",
            code="restore.files",
        )
    if not state and _must_be_empty(target, force=force):
        raise Refused(
            f"{path} in {where} is not empty, and the restore would replace all that is in it",
            hint="name a new directory with --into, or give --force",
            code="restore.not_empty",
        )
    # how large a part of it is shows only when it is read
    needed = 0 if target.wanted.include else round(saved.sizes[target.folder] * _ROOM)
    said = ask(context, where, _SPACE, path)
    if said.startswith("/"):
        raise InvalidInput(
            f"{path} cannot be created in {where}: {said} is no directory that can be written",
            hint="name another one with --into",
            code="files.absent",
        )
    free = _free(said, path)
    if free < needed:
        raise Refused(
            f"{path} has {human(free)} free; the restore needs {human(needed)} beside the live files",
            hint="enlarge the volume, or free some space on it; see hasteward get kept",
            code="restore.space",
        )
    return state


def _notes(saved: Saved, where: Place, tar: Tar, targets: Sequence[Target]) -> Iterator[str]:
    """What the plan says of the live directories. Raises Refused if their tar would damage files."""
    for target in targets:
        if target.path != target.folder:
            yield f"{target.folder} goes to {target.path}"
        yield from (f"{one} is a separate volume and is restored too" for one in target.parts.volumes)
        for one in target.parts.left:
            yield f"{one} is mounted or closed and cannot be replaced: it is left as it is"
    if is_here(where) and saved.tree and OWNERS not in saved.catalog:
        yield "files keep the numeric ids of their owners: on a new host, check them with ls -l"
    if saved.catalog.get("tar") == GNU:
        special = [name_of(one) for one in saved.catalog.get("special") or ()]
        yield from check_readable(tar, where, special=any(one.folder in special for one in targets))
    if saved.tree and not is_here(where):
        yield from check_readable(tar, where, special=False)
        yield f"restic's tar for {where} has no pipes and no devices, and hard links become separate files"


def _notes_on_content(
    saved: Saved, targets: Sequence[Target], include: Sequence[str], exclude: Sequence[str]
) -> Iterator[str]:
    if skipped := [name for name in saved.sizes if all(name != one.folder for one in targets)]:
        yield f"in the snapshot, but not restored: {', '.join(skipped)}"
    if empty := [one.folder for one in targets if one.folder in saved.catalog.get(EMPTY, ())]:
        yield f"EMPTY in the snapshot: {', '.join(empty)}"
    if include:
        yield f"only what matches {', '.join(include)} is replaced"
    if exclude:
        yield f"what matches {', '.join(exclude)} is not restored, and stays where it is"
    if changed := saved.catalog.get("changed"):
        yield f"changed during the backup: {some_of(changed)}"
    if as_files := saved.catalog.get("sqlite_as_files"):
        yield f"SQLite databases that were saved as files, and may be inconsistent: {some_of(as_files)}"


def _free(printed: str, folder: str) -> int:
    """The free bytes in the output of ``df -P -k``. Raises RunFailed if it cannot be parsed."""
    try:
        # the device and the mount point may both contain spaces
        return int(re.findall(r" \d+ +\d+ +(-?\d+) +(?:\d+%|-) ", printed.splitlines()[1])[0]) * 1024
    except IndexError as error:
        raise RunFailed(f"the free space of {folder} could not be read", code="files.room") from error
