"""Decides which restore of directories an undo means, and which entries it exchanges. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from hasteward import KeptBy, Refused, last_restore
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.facts.traces import Traces
from hasteward_standalone.plan import SIDECARS, Listing, Scope, above, parent


def interrupted(directories: Collection[Traces]) -> str:
    """The run to undo because it, or its undo, has stopped within a directory or between two; else ""."""
    for traces in directories:
        if traces.half:
            return traces.half.undoes or traces.half.run
    kept = [folder for traces in directories for folder in traces.kept if folder.run]
    waiting = {folder.run or folder.job for traces in directories for folder in traces.leftovers}
    newest = _newest(directories)
    for folder in kept:
        if newest == [folder.run] and any(other.run == folder.undoes for other in kept):
            return folder.undoes
        if not folder.undoes and {folder.run, folder.job} & waiting and folder.run in newest:
            return folder.run
    return ""


def _newest(directories: Collection[Traces]) -> list[str]:
    """The runs that no other has followed in any directory."""
    orders = [traces.restores.entries for traces in directories]
    if not any(traces.stored for traces in directories):
        # of a version without records there is only the time
        times = sorted((entry.when, entry.run) for order in orders for entry in order if entry.live)
        return [run for _, run in times[-1:]]
    followed = {entry.run for order in orders for entry in order[:-1]}
    return sorted({entry.run for order in orders for entry in order[-1:]} - followed)


def last_of(directories: Mapping[str, Traces]) -> str:
    """`Restores.to_undo` for several directories, each of which has its own record."""
    kept = [folder for traces in directories.values() for folder in traces.kept if folder.run]
    if not any(traces.stored for traces in directories.values()):
        return last_restore(KeptBy(folder.job, folder.run, bool(folder.undoes)) for folder in kept)
    newest, undoable = _newest(directories.values()), frozenset(folder.run for folder in kept)
    if all(folder.undoes for folder in kept):
        for traces in directories.values():
            if any(entry.run in newest for entry in traces.restores.entries):
                traces.restores.to_undo()  # refuses if the last restore's files were discarded
        return ""
    for traces in directories.values():
        restores = replace(traces.restores, undoable=undoable)
        if [entry.run for entry in restores.entries[-1:]] == newest and (run := restores.to_undo()):
            _require_whole(directories, run)
            return run
    lasts = (f"{path} by run {run}" for path, traces in directories.items() if (run := traces.restores.last))
    raise Refused(
        f"these directories have no last restore in common; last changed were {', '.join(lasts)}",
        hint="name the run to undo, or only its directories",
        code="undo.older",
    )


def _require_whole(directories: Mapping[str, Traces], run: str) -> None:
    for path, traces in directories.items():
        if traces.restores.last == run and not traces.of(run):
            raise Refused(
                f"the files that run {run} has replaced in {path} were deleted, so it cannot be undone there",
                hint=f"hasteward undo {run}   # with the same options; undoes it in the other directories",
                code="undo.nothing_kept",
            )


def put_back(scope: Scope, live: Listing, kept: Listing, staying: Collection[str]) -> Scope:
    """What an undo exchanges: what its restore did, and what has appeared since in the directories of which
    that replaced everything. It enters those that have something `staying` in them now.
    """
    exclude, stays = Patterns(scope.exclude), Patterns.exactly(staying)

    def excluded(path: str) -> bool:
        names = {path.removesuffix(end) for end in SIDECARS} & live.keys()
        return any(exclude.matches(f"{scope.below}/{name}".lstrip("/")) for name in names)

    complete = set(scope.complete)
    paths = {*scope.paths, *(path for path in live if parent(path) in complete and not excluded(path))}
    for entered in sorted({folder for path in staying for folder in above(path)} - complete):
        if entered in paths:
            complete.add(entered)
            paths |= {path for path in (*live, *kept) if parent(path) == entered}
    moved = sorted(path for path in paths - complete if not stays.matches(path))
    return replace(scope, paths=tuple(moved), complete=tuple(sorted(complete)))
