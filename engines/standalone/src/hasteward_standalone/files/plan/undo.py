"""Decides which restore of directories an undo means, and which entries it exchanges. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from itertools import takewhile

from hasteward import EarlierRestores, Hint, KeptBy, Refused, Restores, Suggestion, last_restore
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.files.facts import RestoreFolder, Traces
from hasteward_standalone.files.plan.scope import SIDECARS, Listing, SwapScope, all_ancestors, parent


def interrupted_restore(directories: Collection[Traces]) -> str:
    """Return the restore that was interrupted, or whose undo was; "" if there is none.

    A run may have stopped in the middle of one directory's swap, or between two directories.
    """
    for traces in directories:
        if traces.half:
            return traces.half.undoes or traces.half.run
    kept = _complete_kept_folders(directories)
    still_staged = {folder.run or folder.job for folder in all_leftovers(directories)}
    newest = _newest_runs(directories)
    for folder in kept:
        # The last run is an undo, but some directory still keeps files that it should have put back.
        if newest == [folder.run] and any(other.run == folder.undoes for other in kept):
            return folder.undoes
        # A restore has swapped this directory, but still has staged files.
        if not folder.undoes and {folder.run, folder.job} & still_staged and folder.run in newest:
            return folder.run
    return ""


def interrupted_undo(directories: Collection[Traces]) -> str:
    """Return the restore whose undo was interrupted; "" if there is none."""
    run = interrupted_restore(directories)
    return run if run and any(folder.undoes == run for folder in _complete_kept_folders(directories)) else ""


def remaining_try(directories: Collection[Traces], run: str) -> str:
    """Return `Restores.remaining_try` for all directories: "" while `run` has kept files in any of them."""
    if any(traces.of(run) for traces in directories):
        return ""
    # Without a run, a directory looks at its last one, which may have changed only another directory.
    newest = set(_newest_runs(directories))
    if not run and any(
        folder.run in newest and not folder.undoes for folder in _complete_kept_folders(directories)
    ):
        return ""
    return next(filter(None, (record.remaining_try(run) for record in _histories_of(directories, run))), "")


def earlier_restores(directories: Collection[Traces], run: str) -> EarlierRestores:
    """Return `Restores.earlier` for the directories of `run`. A try may have reached only some of them."""
    found = [record.earlier(run) for record in _histories_of(directories, run)]
    return max(found, key=lambda earlier: (len(earlier.tries), earlier.further), default=EarlierRestores(run))


def caution(directories: Collection[Traces], here: Traces, run: str) -> str:
    """Return the `KeptData.caution` of what `run` has kept in the directory `here`.

    A try may have stopped between two directories. In those that it has not swapped, it is the next try that
    keeps the data from before the first. An undo needs all of that try's copies to get there.
    """
    if reason := _first_copy_caution(directories, here, run):
        return reason
    if any(_first_copy_caution(directories, traces, run) for traces in directories if traces.of(run)):
        return "an undo needs it to go back to before a restore that was interrupted and run again"
    return ""


def _first_copy_caution(directories: Collection[Traces], here: Traces, run: str) -> str:
    """Return the caution if the copy of `run` in `here` is from before an interrupted try, or nothing."""
    if own := here.restores.caution(run):
        return own
    tries = {
        earlier: traces.restores.caution(earlier)
        for traces in directories
        for earlier in _unended_before(traces.restores, run)
    }
    if not tries or any(map(here.of, tries)):
        return ""
    # A try that began here and has no copy was reverted, unless the user has discarded all of its copies.
    has_begun_here = any(entry.live and entry.run in tries for entry in here.restores.entries)
    has_other_copies = any(traces.of(earlier) for traces in directories for earlier in tries)
    return max(tries.values()) if has_other_copies or not has_begun_here else ""


def _unended_before(history: Restores, run: str) -> list[str]:
    """Return the interrupted restores that have changed a directory right before the restore `run` has."""
    changes = [entry for entry in history.entries if entry.live]
    for position, change in enumerate(changes):
        if change.run == run and not change.undo:
            return [entry.run for entry in takewhile(lambda entry: entry.unended, changes[:position][::-1])]
    return []


def _histories_of(directories: Collection[Traces], run: str) -> list[Restores]:
    """Return the histories of the directories that `run` has changed, or all if it has changed none."""
    histories = [traces.restores for traces in directories]
    changed = [
        record for record in histories if any(entry.run == run and entry.live for entry in record.entries)
    ]
    return changed or histories


def all_leftovers(directories: Collection[Traces]) -> list[RestoreFolder]:
    """Return the folders of all directories in which unfinished restores have staged files."""
    folders: list[RestoreFolder] = []
    for traces in directories:
        folders += traces.leftovers
    return folders


def _complete_kept_folders(directories: Collection[Traces]) -> list[RestoreFolder]:
    """Return the folders with replaced files that can be put back, which are marked with their run."""
    folders = []
    for traces in directories:
        folders += [folder for folder in traces.kept if folder.run]
    return folders


def _newest_runs(directories: Collection[Traces]) -> list[str]:
    """Return the runs that are last in some directory, and that no other run has followed anywhere.

    Each directory has its own history of restores and undos. Several runs are returned if the histories do
    not show which of them came last.
    """
    histories = [traces.restores.entries for traces in directories]
    if not any(traces.stored for traces in directories):
        # Older versions wrote no record, so only the start times give an order.
        starts = []
        for history in histories:
            starts += [(entry.when, entry.run) for entry in history if entry.live]
        return [run for _, run in sorted(starts)[-1:]]
    last = {history[-1].run for history in histories if history}
    for history in histories:
        last -= {entry.run for entry in history[:-1]}
    return sorted(last)


def last_common_restore(directories: Mapping[str, Traces]) -> str:
    """Return the restore that an undo without a run id reverts; "" if there is nothing to undo.

    Each directory has its own record. Raise Refused if the directories have no last restore in common, or if
    the files that it replaced were deleted.
    """
    kept = _complete_kept_folders(directories.values())
    if not any(traces.stored for traces in directories.values()):
        return last_restore(KeptBy(folder.job, folder.run, bool(folder.undoes)) for folder in kept)
    newest = _newest_runs(directories.values())
    undoable = frozenset(folder.run for folder in kept)
    # No restore has kept files any more, so there is nothing to put back.
    if all(folder.undoes for folder in kept):
        for traces in directories.values():
            if any(entry.run in newest for entry in traces.restores.entries):
                traces.restores.to_undo()  # refuses if the last restore's files were discarded
        return ""
    for traces in directories.values():
        restores = replace(traces.restores, undoable=undoable)
        ends_with_newest = [entry.run for entry in restores.entries[-1:]] == newest
        run = restores.to_undo() if ends_with_newest else ""
        if run:
            _require_kept_everywhere(directories, run)
            return run
    last_runs = {path: traces.restores.last for path, traces in directories.items()}
    lasts = [f"{path} by run {run}" for path, run in last_runs.items() if run]
    raise Refused(
        f"these directories have no last restore in common; last changed were {', '.join(lasts)}",
        hint="name the run to undo, or only its directories",
        code="undo.older",
    )


def _require_kept_everywhere(directories: Mapping[str, Traces], run: str) -> None:
    """Raise Refused if the files that `run` has replaced are gone from a directory that it changed last.

    The undo would otherwise revert only some of the directories.
    """
    for path, traces in directories.items():
        if traces.restores.last == run and not traces.of(run):
            raise Refused(
                f"the files that run {run} has replaced in {path} were deleted, so it cannot be undone there",
                hint=Hint(
                    Suggestion("undo", arguments=[run]),
                    "   # with the same options; undoes it in the other directories",
                ),
                code="undo.nothing_kept",
            )


def undo_scope(scope: SwapScope, live: Listing, kept: Listing, staying: Collection[str]) -> SwapScope:
    """Return the entries that an undo exchanges, given the `scope` of its restore.

    These are the restore's entries, plus what has appeared since in directories that it replaced completely.
    The `staying` paths must not move, so the directories above them are exchanged entry by entry.

    `live` lists the directory as it is now, and `kept` the folder with the replaced files.
    """
    exclude = Patterns(scope.exclude)
    stays = Patterns.exactly(staying)

    def is_excluded(path: str) -> bool:
        """Return whether the restore excluded this live path, or the database whose sidecar it is."""
        names = {path.removesuffix(suffix) for suffix in SIDECARS} & live.keys()
        return any(exclude.matches(f"{scope.below}/{name}".lstrip("/")) for name in names)

    complete = set(scope.complete)
    paths = set(scope.paths)
    paths |= {path for path in live if parent(path) in complete and not is_excluded(path)}
    for entered in sorted(all_ancestors(staying) - complete):
        if entered in paths:
            complete.add(entered)
            paths |= {path for path in (*live, *kept) if parent(path) == entered}
    moved = sorted(path for path in paths - complete if not stays.matches(path))
    return replace(scope, paths=tuple(moved), complete=tuple(sorted(complete)))
