"""Undoes a restore of directories: swaps the replaced files back."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from hasteward import (
    ClusterRef,
    EngineContext,
    GivenUp,
    Hint,
    Place,
    Plan,
    PutBack,
    Refused,
    Reversal,
    Step,
    StepDone,
    Suggestion,
    counted,
    end_orphans,
    located,
    outdated,
    some_of,
)
from hasteward_standalone.files.collect.listing import Finder
from hasteward_standalone.files.collect.shell import (
    PREFIX,
    printable_name,
    require_readable,
    run_restore_command,
    wipe_command,
)
from hasteward_standalone.files.collect.tar import find_tar
from hasteward_standalone.files.facts import NOT_KNOWN, RestoreFolder
from hasteward_standalone.files.plan.scope import SwapScope
from hasteward_standalone.files.plan.undo import (
    all_leftovers,
    earlier_restores,
    interrupted_restore,
    last_common_restore,
    remaining_try,
    undo_scope,
)
from hasteward_standalone.files.restore.kept_data import is_excluded
from hasteward_standalone.files.restore.kept_use import warn_of_holders
from hasteward_standalone.files.restore.open_files import files_open_for_writing, open_database_error
from hasteward_standalone.files.restore.single_files import restored_places
from hasteward_standalone.files.restore.site import Site, store_records
from hasteward_standalone.files.restore.swap import (
    Rollback,
    Swap,
    check_permissions,
    limit_swap,
    missing_from,
    recover,
    scope_of,
    swap_all,
    with_recovery,
)


def undo_restore(
    context: EngineContext,
    cluster: ClusterRef,
    where: Place,
    run: str,
    *,
    folders: Sequence[str],
    exclude: Sequence[str] = (),
) -> PutBack:
    """Undo the restore of `run`. If `run` is "", undo the interrupted restore, or else the last restore.

    An interrupted undo is finished, not undone. If the restore had moved nothing yet, only its extracted
    files are removed.
    """
    places = restored_places(context, where, folders)
    require_readable(context, where, list(places))
    planned = Site.read(context, where, places, exclude)
    planned.overlap.require_free()
    interrupted_run = interrupted_restore(planned.traces.values())
    # The undo of an earlier try also removes what a later try was extracting.
    earlier_try = remaining_try(planned.traces.values(), run or interrupted_run)
    named = bool(run) and not earlier_try
    run = earlier_try or run
    staging_runs = [folder.run for folder in all_leftovers(planned.traces.values())]
    if (
        staging_runs
        and not interrupted_run
        and (not run or (run in staging_runs and not _kept_by(planned, run)))
    ):
        return _remove_leftovers(context, cluster, planned, run or staging_runs[0] or NOT_KNOWN)
    run_to_undo = run or interrupted_run or last_common_restore(planned.traces)
    if not run_to_undo:
        return PutBack()
    kept = _kept_by(planned, run_to_undo)
    for path in kept.keys() & planned.files.keys():
        if is_excluded(context, planned, path, kept[path]):
            raise Refused(
                f"run {run_to_undo} has replaced other files in {path} than {some_of(planned.files[path])}",
                hint="name the cluster and all the paths of that restore, or the run of another",
                code="undo.other_cluster",
            )
    if kept and all(is_excluded(context, planned, path, folder) for path, folder in kept.items()):
        raise Refused(
            f"run {run_to_undo} has replaced only files that {cluster} excludes",
            hint="name the cluster that has these files",
            code="undo.other_cluster",
        )
    if kept or run_to_undo != interrupted_run:
        _require_undoable(planned, run_to_undo, kept)
    missing = _missing_files(context, planned, run_to_undo)
    notes = [f"{path} will lack {files}" for path, files in missing.items()]
    if missing and not named:
        raise Refused(
            f"run {run_to_undo} cannot be undone completely: {notes[0]}",
            hint=Hint(
                "to put back the rest, and set the live files aside: ",
                Suggestion("undo", arguments=[run_to_undo]),
            ),
            code="undo.incomplete",
        )
    _require_no_open_database(context, planned, kept)
    old = planned.free_name(context.run.job)
    plan = _plan(context, cluster, planned, run_to_undo, old)
    earlier = earlier_restores(planned.traces.values(), run_to_undo)
    if not context.approve(replace(plan, notes=(*notes, *plan.notes), earlier=earlier)):
        return PutBack(run_to_undo, planned_only=True)
    with planned.locked(context) as (locked, site):
        if _kept_by(site, run_to_undo) != kept or _missing_files(locked, site, run_to_undo) != missing:
            raise outdated(f"the pre-restore copy of run {run_to_undo} was changed")
        _require_no_open_database(locked, site, kept)
        end_orphans(locked, where)
        recovered = recover(locked, where, site.traces)
        result = _swap_back(locked, site.reread(locked) if recovered else site, run_to_undo, old, missing)
    warn_of_holders(context, where, result.kept)
    return replace(result, undone=(*recovered, *result.undone))


def _kept_by(site: Site, run: str) -> dict[str, RestoreFolder]:
    """Return the folders in which `run` has kept replaced files, by the path of their directory."""
    folders = {}
    for path, traces in site.traces.items():
        if folder := traces.of(run):
            folders[path] = folder
    return folders


def _require_no_open_database(context: EngineContext, site: Site, kept: Mapping[str, RestoreFolder]) -> None:
    """Raise Refused if putting back the `kept` folders would take a database away from its writer."""
    for path, folder in kept.items():
        files = files_open_for_writing(context, site.where, path, lambda _name: True)
        if not any(file.is_database for file in files):
            continue
        scope = scope_of(context, site.where, f"{path}/{folder.name}") or SwapScope((), complete=("",))
        moved = [file for file in files if scope.takes(file.path.removeprefix(f"{path}/"))]
        if error := open_database_error(moved):
            raise error


def _missing_files(context: EngineContext, site: Site, run: str) -> dict[str, str]:
    """Describe, by directory, how many files somebody has taken out of the folder that `run` kept.

    An undo cannot bring these back. A directory with an unfinished swap is skipped: its files are half moved.
    """
    missing = {}
    for path, folder in _kept_by(site, run).items():
        if site.traces[path].half:
            continue
        if number := missing_from(context, site.where, f"{path}/{folder.name}"):
            missing[path] = f"{counted(number, 'file')} taken out of {folder.name}"
    return missing


def _swap_back(
    context: EngineContext, site: Site, undone_run: str, old: str, missing: Mapping[str, str]
) -> PutBack:
    """Move the files that `undone_run` replaced back in, keep the live files in `old`, and record the undo.

    The result names what is not as before the restore, including the `missing` files of each directory.
    """
    run = context.run
    where = site.where
    sources = _kept_by(site, undone_run)
    store_records(context, where, site.records)  # a running backup notices the record's new writer
    scopes = {path: _limit_undo(context, site, path, folder) for path, folder in sources.items()}
    swaps = []
    for path, folder in sources.items():
        # If the undo is rolled back, the files are kept again under their original mark.
        mark = f"{undone_run} undo {folder.undoes}" if folder.undoes else f"{undone_run} restore"
        rollback = Rollback(site.free_name(folder.job, old), mark)
        swaps.append(Swap(site.parts[path], folder.name, old, f"{run.id} undo {undone_run}", rollback))
    swap_all(context, where, swaps, what="moving the files of {} back")
    records = {path: record.swapped(run.id, run.job, undo=True) for path, record in site.records.items()}
    store_records(context, where, records)
    after = site.reread(context).traces
    undone = []
    for path, scope in scopes.items():
        exceptions = [printable_name(needed) for needed in site.needed if needed.startswith(f"{path}/")]
        if any(folder.name == sources[path].name for folder in after[path].kept):
            exceptions.append(f"what is still in {sources[path].name}")
        if path in missing:
            exceptions.append(missing[path])
        undone.append(_describe_result(path, scope, exceptions))
        context.reporter.emit(StepDone("undo", undone[-1]))
    kept = []
    for path, traces in after.items():
        kept += [f"{path}/{folder.name}" for folder in traces.kept if folder.undoes == undone_run]
    return PutBack(undone_run, tuple(undone), tuple(kept))


def _describe_result(path: str, scope: SwapScope | None, exceptions: Sequence[str]) -> str:
    """Return the line that says that a directory, or its restored part, is as before the restore."""
    subject = f"{_describe_files(path, scope)}:" if scope and scope.partial else f"{path} is"
    text = f"{subject} as before the restore"
    if exceptions:
        text += f", except {some_of(exceptions)}"
    return text


def _limit_undo(context: EngineContext, site: Site, path: str, folder: RestoreFolder) -> SwapScope | None:
    """Write down which entries the undo moves in `path`, unless it moves them all.

    That is needed if the restore was limited, or if something must stay, such as a repository. Return the
    scope of the restore, which is None if it replaced everything.
    """
    where = site.where
    source = f"{path}/{folder.name}"
    scope = scope_of(context, where, source)
    staying = [needed.removeprefix(f"{path}/") for needed in site.needed if needed.startswith(f"{path}/")]
    if scope and path in site.files:
        # Without this folder, the directory keeps the owner and mode that it has now.
        run_restore_command(
            context, where, wipe_command(f"{source}/{PREFIX}own"), f"{source} cannot be written"
        )
        limit_swap(
            context, where, source, undo_scope(scope, {}, {}, staying), find_tar(context, where).algorithm
        )
    elif scope or staying:
        finder = Finder(context, where, find_tar(context, where).algorithm)
        kept = finder.all(source)
        whole = SwapScope(tuple(name for name in kept if "/" not in name), complete=("",))
        staying += [name for name in site.parts[path].stay.split("/") if name]
        to_move = undo_scope(scope or whole, finder.all(path), kept, staying)
        limit_swap(context, where, source, to_move, finder.algorithm)
    return scope


def _describe_files(path: str, scope: SwapScope | None) -> str:
    """Describe the swapped files for a message: by name after a partial restore, otherwise as a whole."""
    if scope and scope.partial:
        return some_of([printable_name(f"{path}/{name}") for name in sorted({*scope.complete, *scope.paths})])
    return f"the files in {path}"


def _require_undoable(site: Site, run: str, chosen: Mapping[str, RestoreFolder]) -> None:
    """Raise Refused if `run` kept nothing, a kept folder is unreadable, or a later restore is not undone.

    `chosen` are the folders with the files that `run` has replaced, by directory.
    """
    if not chosen:
        raise Refused(
            f"run {run} left nothing in these directories of {site.where} that could be restored: it replaced"
            " nothing, or the files it replaced were deleted (--no-keep-old, discard, or by hand)",
            hint=Hint(
                Suggestion("get backups"), "   (if files were replaced, restore one of these snapshots)"
            ),
            code="undo.nothing_kept",
        )
    for path, folder in chosen.items():
        traces = site.traces[path]
        of_later_runs = [traces.of(later_run) for later_run in traces.restores.after(run)]
        since = [kept for kept in of_later_runs if kept]
        if closed := [kept.name for kept in (folder, *since) if kept.closed]:
            raise Refused(
                f"{path}/{closed[-1]} {located(site.where)} was kept by a restore of another user,"
                " and is not accessible",
                hint="run this as that user there, or as root",
                code="undo.closed",
            )
        if later := [kept.run for kept in since if not kept.undoes]:
            raise Refused(
                f"{path} no longer has the files of run {run}: run {later[-1]} has replaced them",
                hint=Hint(
                    Suggestion("undo", arguments=[later[-1]]),
                    "   (undo that run first, with the same options)",
                ),
                code="undo.replaced",
            )


def _plan(context: EngineContext, cluster: ClusterRef, site: Site, run: str, old: str) -> Plan:
    """Return the plan for undoing `run`. `old` names the folder that will keep the current files."""
    chosen = _kept_by(site, run)
    gives_up = []
    for path, folder in chosen.items():
        scope = None if site.traces[path].half else scope_of(context, site.where, f"{path}/{folder.name}")
        gives_up.append(GivenUp(_describe_files(path, scope), f"kept in {old}"))
    directories = [site.parts[path] for path in chosen if path not in site.files]
    plan = Plan(
        f"undo the restore of run {run} in {cluster}, {site.where}",
        tuple(Step(f"move the kept files back into {path}", Reversal.REVERSIBLE) for path in chosen),
        tuple(gives_up),
        (*site.notes, *check_permissions(context, site.where, directories)),
        after=site.overlap.last,
    )
    return with_recovery(plan, site.traces)


def _remove_leftovers(context: EngineContext, cluster: ClusterRef, planned: Site, run: str) -> PutBack:
    """Remove the files of a restore that was interrupted before it moved anything."""
    title = f"remove the leftovers of an unfinished restore of {cluster} {located(planned.where)}"
    plan = Plan(title, (), notes=("the live files were not changed",), after=planned.overlap.last)
    if not context.approve(with_recovery(plan, planned.traces)):
        return PutBack(run, planned_only=True)
    with planned.locked(context) as (locked, site):
        end_orphans(locked, site.where)
        # The leftovers are removed before the records are written, because they may have filled the volume.
        removed = recover(locked, site.where, site.traces)
        store_records(locked, site.where, site.records)
    return PutBack(run, tuple(removed))
