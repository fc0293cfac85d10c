"""Undoes a restore of directories: swaps the replaced files back."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from hasteward import (
    ClusterRef,
    EngineContext,
    Place,
    Plan,
    PutBack,
    Refused,
    Reversal,
    Step,
    StepDone,
    end_orphans,
    outdated,
    some_of,
)
from hasteward_sql.formatting import counted
from hasteward_standalone.collect.files import require_readable, shown
from hasteward_standalone.collect.listing import Finder
from hasteward_standalone.collect.tar import find_tar
from hasteward_standalone.facts.traces import NOT_KNOWN, Folder
from hasteward_standalone.plan import Scope
from hasteward_standalone.plan.undo import interrupted, last_of, put_back
from hasteward_standalone.restore.files_kept import is_excluded
from hasteward_standalone.restore.files_site import Site, store
from hasteward_standalone.restore.files_swap import (
    Swap,
    check_rights,
    limit,
    missing_from,
    recover,
    scope_of,
    swap_all,
    with_recovery,
)
from hasteward_standalone.restore.files_use import warn_of_holders


def undo_restore(
    context: EngineContext,
    cluster: ClusterRef,
    where: Place,
    run: str,
    *,
    folders: Sequence[str],
    exclude: Sequence[str] = (),
) -> PutBack:
    """Undo the restore of `run`. Without one: the interrupted restore, else the last one.

    An interrupted undo is finished, not undone.
    """
    require_readable(context, where, folders)
    planned = Site.read(context, where, folders, exclude)
    planned.overlap.require_free()
    half = interrupted(planned.traces.values())
    loading = [folder.run for traces in planned.traces.values() for folder in traces.leftovers]
    if loading and not half and (not run or (run in loading and not _kept_by(planned, run))):
        return _remove(context, cluster, planned, run or loading[0] or NOT_KNOWN)
    wanted = run or half or last_of(planned.traces)
    if not wanted:
        return PutBack()
    chosen = _kept_by(planned, wanted)
    if chosen and all(is_excluded(context, planned, path, folder) for path, folder in chosen.items()):
        raise Refused(
            f"run {wanted} has replaced only files that {cluster} excludes",
            hint="name the cluster that has these files",
            code="undo.other_cluster",
        )
    if chosen or wanted != half:
        _check(planned, wanted, chosen)
    missing = _missing(context, planned, wanted)
    notes = [f"{path} will lack {files}" for path, files in missing.items()]
    if missing and not run:
        raise Refused(
            f"run {wanted} cannot be undone completely: {notes[0]}",
            hint=f"to put back the rest, and set the live files aside: hasteward undo {wanted}",
            code="undo.incomplete",
        )
    old = planned.free_name(context.run.job)
    plan = _plan(context, cluster, planned, wanted, old)
    if not context.approve(replace(plan, notes=(*notes, *plan.notes))):
        return PutBack(wanted, planned_only=True)
    with planned.locked(context) as (locked, site):
        if _kept_by(site, wanted) != chosen or _missing(locked, site, wanted) != missing:
            raise outdated(f"what run {wanted} has kept was changed")
        end_orphans(locked, where)
        recovered = recover(locked, where, site.traces)
        result = _swap_back(locked, site.reread(locked) if recovered else site, wanted, old, missing)
    warn_of_holders(context, where, result.kept)
    return replace(result, undone=(*recovered, *result.undone))


def _kept_by(site: Site, run: str) -> dict[str, Folder]:
    return {path: folder for path, traces in site.traces.items() if (folder := traces.of(run))}


def _missing(context: EngineContext, site: Site, run: str) -> dict[str, str]:
    """By directory, what somebody has taken out of the folder that `run` kept."""
    return {
        path: f"{counted(number, 'file')} taken out of {folder.name}"
        for path, folder in _kept_by(site, run).items()
        if not site.traces[path].half
        and (number := missing_from(context, site.where, f"{path}/{folder.name}"))
    }


def _swap_back(
    context: EngineContext, site: Site, wanted: str, old: str, missing: Mapping[str, str]
) -> PutBack:
    run, where, chosen = context.run, site.where, _kept_by(site, wanted)
    store(context, where, site.records)  # by its new writer, a backup notices this run
    scopes = {path: _limit(context, site, path, folder) for path, folder in chosen.items()}
    swaps = []
    for path, folder in chosen.items():
        mark = f"{wanted} undo {folder.undoes}" if folder.undoes else f"{wanted} restore"
        back = site.free_name(folder.job, old), mark
        swaps.append(Swap(site.parts[path], folder.name, old, f"{run.id} undo {wanted}", back))
    swap_all(context, where, swaps, what="moving the files of {} back")
    records = {path: record.swapped(run.id, run.job, undo=True) for path, record in site.records.items()}
    store(context, where, records)
    after, undone = site.reread(context).traces, []
    for path, scope in scopes.items():
        but = [shown(needed) for needed in site.needed if needed.startswith(f"{path}/")]
        but += [
            f"what is still in {kept.name}" for kept in after[path].kept if kept.name == chosen[path].name
        ]
        but += [missing[path]] if path in missing else []
        subject = f"{_named(path, scope)}:" if scope and scope.partial else f"{path} is"
        undone.append(f"{subject} as before the restore" + (f", except {some_of(but)}" if but else ""))
        context.reporter.emit(StepDone("undo", undone[-1]))
    kept = (f"{path}/{kept.name}" for path in after for kept in after[path].kept if kept.undoes == wanted)
    return PutBack(wanted, tuple(undone), tuple(kept))


def _limit(context: EngineContext, site: Site, path: str, folder: Folder) -> Scope | None:
    """Tell the swap which entries to move, unless that is all. Returns the scope of the restore."""
    where, source = site.where, f"{path}/{folder.name}"
    scope = scope_of(context, where, source)
    staying = [needed.removeprefix(f"{path}/") for needed in site.needed if needed.startswith(f"{path}/")]
    if scope or staying:
        finder = Finder(context, where, find_tar(context, where).algorithm)
        kept = finder.all(source)
        whole = Scope(tuple(name for name in kept if "/" not in name), complete=("",))
        staying += filter(None, site.parts[path].stay.split("/"))
        limit(
            context,
            where,
            source,
            put_back(scope or whole, finder.all(path), kept, staying),
            finder.algorithm,
        )
    return scope


def _named(path: str, scope: Scope | None) -> str:
    if scope and scope.partial:
        return some_of([shown(f"{path}/{name}") for name in sorted({*scope.complete, *scope.paths})])
    return f"the files in {path}"


def _check(site: Site, run: str, chosen: Mapping[str, Folder]) -> None:
    if not chosen:
        raise Refused(
            f"run {run} left nothing in these directories of {site.where} that could be restored: it replaced"
            " nothing, or the files it replaced were deleted (--no-keep-old, discard, or by hand)",
            hint="hasteward get backups   (if files were replaced, restore one of these snapshots)",
            code="undo.nothing_kept",
        )
    for path, folder in chosen.items():
        traces = site.traces[path]
        since = list(filter(None, map(traces.of, traces.restores.after(run))))
        if closed := [kept.name for kept in (folder, *since) if kept.closed]:
            raise Refused(
                f"{path}/{closed[-1]} in {site.where} was kept by a restore of another user, and is closed",
                hint="run this as that user there, or as root",
                code="undo.closed",
            )
        if later := [kept.run for kept in since if not kept.undoes]:
            raise Refused(
                f"{path} no longer has the files of run {run}: run {later[-1]} has replaced them",
                hint=f"hasteward undo {later[-1]}   (undo that run first, with the same options)",
                code="undo.replaced",
            )


def _plan(context: EngineContext, cluster: ClusterRef, site: Site, run: str, old: str) -> Plan:
    chosen, gives_up = _kept_by(site, run), []
    for path, folder in chosen.items():
        scope = None if site.traces[path].half else scope_of(context, site.where, f"{path}/{folder.name}")
        gives_up.append(f"{_named(path, scope)} (kept in {old})")
    plan = Plan(
        f"undo the restore of run {run} in {cluster}, {site.where}",
        tuple(Step(f"move the kept files back into {path}", Reversal.REVERSIBLE) for path in chosen),
        tuple(gives_up),
        (*site.notes, *check_rights(context, site.where, [site.parts[path] for path in chosen])),
        after=site.overlap.last,
    )
    return with_recovery(plan, site.traces)


def _remove(context: EngineContext, cluster: ClusterRef, planned: Site, run: str) -> PutBack:
    """Remove the files of a restore that was interrupted before it moved anything."""
    title = f"remove the leftovers of an unfinished restore of {cluster} in {planned.where}"
    plan = Plan(title, (), notes=("the live files were not changed",), after=planned.overlap.last)
    if not context.approve(with_recovery(plan, planned.traces)):
        return PutBack(run, planned_only=True)
    with planned.locked(context) as (locked, site):
        end_orphans(locked, site.where)
        # first, because they may have filled the volume
        removed = recover(locked, site.where, site.traces)
        store(locked, site.where, site.records)
    return PutBack(run, tuple(removed))
