"""Undoes a restore of directories: swaps the replaced files back."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from hasteward import (
    ClusterRef,
    EngineContext,
    KeptBy,
    Place,
    Plan,
    PutBack,
    Refused,
    Reversal,
    Step,
    StepDone,
    Unproven,
    end_orphans,
    last_restore,
)
from hasteward_standalone.collect.files import PREFIX
from hasteward_standalone.collect.mounts import find_parts
from hasteward_standalone.restore.files import SWAP, check_rights, recover_interrupted, run_script

#: prints "half WAY FROM OLD RUN KIND", "kept NAME RUN KIND" and "new NAME", a line each; the kind "undo" is
#: followed by the run that it undoes, unless an older version wrote it. "closed NAME" if the newest kept
#: folder is another user's.
_LIST = r"""
cd -- "$1" || exit 9
for e in .hasteward-old-*; do
  read -r run kind 2>/dev/null <"$e/.hasteward-run" && echo "kept $e $run $kind"
done
[ -d "$e" ] && [ ! -x "$e" ] && echo "closed $e"
read -r way from old run kind 2>/dev/null <.hasteward-swap && echo "half $way $from $old $run $kind"
for e in .hasteward-new-*; do [ -d "$e" ] && echo "new $e"; done
exit 0
"""
_NOT_KNOWN = "(not known)"


@dataclass(frozen=True, slots=True)
class _Kept:
    """A folder with the files that a run replaced; `half` if that run was interrupted while it moved them.

    `undoes` is the run that an undo took back.
    """

    folder: str
    name: str
    run: str
    undo: bool
    half: bool = False
    undoes: str = ""

    @property
    def job(self) -> str:
        """The start time of the run."""
        return self.name.removeprefix(f"{PREFIX}old-")


@dataclass(frozen=True, slots=True)
class _Found:
    kept: tuple[_Kept, ...]
    loading: tuple[str, ...]

    @property
    def interrupted(self) -> str:
        """The run to undo because it, or its undo, was interrupted within a directory or between two."""
        for one in self.kept:
            if one.half:
                return one.undoes or one.run
        last = max(self.kept, key=lambda one: one.job, default=None)
        if last is not None and self.of(last.undoes):
            return last.undoes
        waiting = {name.rpartition("-")[2] for name in self.loading}
        return next((one.run for one in self.kept if not one.undo and one.job in waiting), "")

    def of(self, run: str) -> list[_Kept]:
        """The folders of one run."""
        return [one for one in self.kept if one.run == run]


def undo_restore(
    context: EngineContext, cluster: ClusterRef, where: Place, run: str, *, folders: Sequence[str]
) -> PutBack:
    """Undo the restore of `run`. Without one: the interrupted restore, else the last one.

    An interrupted undo is finished, not undone.
    """
    parts = {part.path: part for folder in folders for part in find_parts(context, where, folder).parts}
    folders = tuple(parts)
    found = _read_kept(context, where, folders)
    half = found.interrupted
    if found.loading and not half and not run:
        return _remove(context, cluster, where, folders, found.loading)
    wanted = run or half or last_restore(KeptBy(one.job, one.run, one.undo) for one in found.kept)
    if not wanted:
        return PutBack()
    chosen = found.of(wanted)
    begun = {one.run for one in found.kept if one.undoes == wanted}
    if chosen or wanted != half:
        _check(where, found, wanted, chosen)
    plan = _plan(context, cluster, where, wanted, chosen)
    notes = check_rights(context, where, [parts[one.folder] for one in chosen])
    if not context.approve(replace(plan, notes=(*plan.notes, *notes))):
        return PutBack(wanted, planned_only=True)
    end_orphans(context, where)
    undone = recover_interrupted(context, where, folders)
    found = _read_kept(context, where, folders)
    kept = [f"{one.folder}/{one.name}" for run in sorted(begun) for one in found.of(run)]
    for one in found.of(wanted):
        context.check_lease()
        old = f"{PREFIX}old-{context.run.job}"
        what = f"moving the files of {one.folder} back"
        words = (one.name, old, context.run.id, f"undo {wanted}", parts[one.folder].stay)
        run_script(context, where, SWAP, one.folder, *words, what=what)
        text = f"{one.folder} is as before the restore"
        context.reporter.emit(StepDone("undo", text))
        undone.append(text)
        kept.append(f"{one.folder}/{old}")
    return PutBack(wanted, tuple(undone), tuple(kept))


def _read_kept(context: EngineContext, where: Place, folders: Sequence[str]) -> _Found:
    kept: list[_Kept] = []
    loading: list[str] = []
    for folder in folders:
        said = run_script(context, where, _LIST, folder, what=f"reading {folder}")
        for line in said.splitlines():
            match line.split():
                case ["half", _, source, old, run, "undo"]:
                    # written by an older version: only the folder that moves in may still name its run
                    runs = (one.run for one in kept if (one.folder, one.name) == (folder, source))
                    kept.append(_Kept(folder, old, run, undo=True, half=True, undoes=next(runs, _NOT_KNOWN)))
                case ["half", _, _, old, run, kind, *undoes]:
                    kept.append(_Kept(folder, old, run, kind == "undo", half=True, undoes="".join(undoes)))
                case ["kept", name, run, kind, *undoes]:
                    kept.append(_Kept(folder, name, run, kind == "undo", undoes="".join(undoes)))
                case ["closed", name]:
                    raise Refused(
                        f"{folder}/{name} in {where} was kept by a restore of another user, and is closed",
                        hint="run this as that user there, or as root",
                        code="undo.closed",
                    )
                case ["new", name]:
                    loading.append(f"{folder}/{name}")
                case _:
                    raise Unproven(f"{folder} in {where} has a marker that cannot be read: {line!r}")
    return _Found(tuple(kept), tuple(loading))


def _check(where: Place, found: _Found, run: str, chosen: Sequence[_Kept]) -> None:
    if not chosen:
        raise Refused(
            f"run {run} left nothing in these directories of {where} that could be restored: the files it"
            " replaced were deleted (--no-keep-old, or by hand)",
            hint="hasteward get backups   (restore one of these snapshots instead)",
            code="undo.nothing_kept",
        )
    for one in chosen:
        later = [o for o in found.kept if o.folder == one.folder and not o.undo and o.name > one.name]
        if later:
            raise Refused(
                f"{one.folder} no longer has the files of run {run}: run {later[-1].run} has replaced them",
                hint=f"hasteward undo {later[-1].run}   (undo that run first, with the same options)",
                code="undo.replaced",
            )


def _plan(
    context: EngineContext, cluster: ClusterRef, where: Place, run: str, chosen: Sequence[_Kept]
) -> Plan:
    steps = [Step("finish or revert an interrupted run", Reversal.REVERSIBLE)]
    steps += [Step(f"move the entries of {one.folder}", Reversal.REVERSIBLE) for one in chosen]
    kept = f"kept in {PREFIX}old-{context.run.job}"
    gives_up = tuple(f"the files in {one.folder} ({kept})" for one in chosen)
    notes = ("stop the programs that use the directory: the entries are moved one by one",)
    return Plan(f"undo the restore of run {run} in {cluster}, {where}", tuple(steps), gives_up, notes)


def _remove(
    context: EngineContext,
    cluster: ClusterRef,
    where: Place,
    folders: Sequence[str],
    loading: Sequence[str],
) -> PutBack:
    """Remove the files of a restore that was interrupted before it moved anything."""
    steps = tuple(Step(f"remove {one}, left by an interrupted run", Reversal.FORWARD_ONLY) for one in loading)
    title = f"remove the leftovers of an interrupted restore of {cluster} in {where}"
    if not context.approve(Plan(title, steps, notes=("the live files were not changed",))):
        return PutBack(_NOT_KNOWN, planned_only=True)
    end_orphans(context, where)
    return PutBack(_NOT_KNOWN, tuple(recover_interrupted(context, where, folders)))
