"""Lists and deletes the folders that restores have left in directories."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import replace

from hasteward import (
    EngineContext,
    Hint,
    KeptData,
    KeptKind,
    Place,
    Refused,
    RunFailed,
    Suggestion,
    Unproven,
    located,
    require_listed,
)
from hasteward_standalone.files.collect.scripts import changing_argv
from hasteward_standalone.files.collect.search import search
from hasteward_standalone.files.collect.shell import (
    PREFIX,
    WIPE,
    printable_name,
    require_readable,
    run_restore_command,
    script_output,
)
from hasteward_standalone.files.facts import RestoreFolder
from hasteward_standalone.files.plan.scope import sidecars_of
from hasteward_standalone.files.plan.undo import caution
from hasteward_standalone.files.restore.single_files import restored_places
from hasteward_standalone.files.restore.site import Site, store_records
from hasteward_standalone.files.restore.swap import scope_of

_SIZES = 'for d; do size=$(du -skx -- "$d" 2>/dev/null) || size=; echo "${size%%[!0-9]*}"; done'
#: The mark is deleted first, so that no undo brings back a half-deleted folder after a kill.
_DELETE = f"""{WIPE}[ ! -L "$1" ] && unmounted "$1" && rm -f -- "$1/{PREFIX}run" || exit
sync "$1" 2>/dev/null
wipe "$1"
"""


def list_kept(
    context: EngineContext, where: Place, folders: Sequence[str], exclude: Sequence[str] = ()
) -> tuple[KeptData, ...]:
    """List the folders that restores have left in the directories, each with its full path and its size.

    Raise RunFailed if a directory cannot be read.
    """
    places = restored_places(context, where, folders)
    require_readable(context, where, list(places))
    listed = list(_kept_data(context, Site.read(context, where, places, exclude)))
    sizes = (
        script_output(context, where, _SIZES, *(data.name for data in listed)).splitlines() if listed else []
    )
    return tuple(
        replace(data, size=int(size) * 1024 if size else None)
        for data, size in zip(listed, sizes, strict=True)
    )


def is_excluded(context: EngineContext, site: Site, path: str, folder: RestoreFolder) -> bool:
    """Return whether a kept folder in `path` has only files that this cluster excludes.

    Such a folder belongs to another cluster that shares the directory. Beside single files, so does every
    folder that has anything else.
    """
    names = site.files.get(path)
    if folder.closed or not (names or (site.exclude and not site.traces[path].half)):
        return False
    try:
        scope = scope_of(context, site.where, f"{path}/{folder.name}")
    except Unproven:  # a damaged folder must still be listed, so that it can be discarded
        return False
    if names:
        return scope is None or bool(scope.complete) or not {*names, *sidecars_of(names)} >= set(scope.paths)
    if scope is None or not scope.paths:
        return False
    return all(site.excludes(f"{path}/{name}") for name in scope.paths)


def _kept_data(context: EngineContext, site: Site, *, locked: bool = False) -> Iterator[KeptData]:
    """Yield this cluster's folders with replaced files, and the leftovers of unfinished restores.

    While another run holds a lock, its staged files are not leftovers. `locked` means that the lock is ours.
    """
    directories = site.traces
    for path, traces in directories.items():
        origin = f"directory {path}"
        for folder in traces.kept:
            if is_excluded(context, site, path, folder):
                continue
            # An unreadable folder may have its own name as a stand-in for its run, which is not to be shown.
            run = folder.run.removeprefix(folder.name) or traces.run_at(folder.job)
            reason = caution(directories.values(), traces, run)
            yield KeptData(f"{path}/{folder.name}", origin, run, folder.job, caution=reason)
        if locked or not traces.running:
            for folder in traces.leftovers:
                yield KeptData(f"{path}/{folder.name}", origin, folder.run, folder.job, KeptKind.LEFTOVER)


def discard(context: EngineContext, where: Place, folders: Sequence[str], chosen: Sequence[KeptData]) -> None:
    """Delete the `chosen` kept folders under the lock.

    Nothing is deleted if any of them belongs to an interrupted swap or contains a repository.
    """
    with Site.read(context, where, restored_places(context, where, folders)).locked(context) as (
        locked,
        site,
    ):
        require_listed(chosen, list(_kept_data(locked, site, locked=True)))
        for data in chosen:
            path, _, name = data.name.rpartition("/")
            traces = site.traces[path]
            if traces.half and (name in {traces.half.name, traces.source} or not traces.source):
                raise Refused(
                    f"{data.name} has files of a swap that was interrupted; nothing was discarded",
                    hint=Hint(Suggestion("undo"), "   # with the same options"),
                    code="discard.needed",
                )
            if data.kind is KeptKind.REPLACED:
                require_unneeded(locked, where, data.name)
        # Record the runs that are known only by their folders, before these are deleted. If the volume is
        # full, that is tried again afterwards.
        records = {path: record for path, record in site.records.items() if record.entries}
        records = {
            path: record for path, record in records.items() if record.text != site.traces[path].stored
        }
        with contextlib.suppress(RunFailed):
            store_records(locked, where, records)
            records = {}
        for data in chosen:
            delete(locked, where, data.name)
        if records:
            store_records(locked, where, records)


def require_unneeded(context: EngineContext, where: Place, folder: str) -> None:
    """Raise Refused if a kept folder contains a repository or another file that hasteward needs.

    Restores of older versions moved these along with the replaced files.
    """
    if needed := search(context, where, folder).needed:
        raise Refused(
            f"{folder}/{printable_name(needed[0])} {located(where)} is a repository, or hasteward needs it",
            hint="move it out of that folder first; a repository may have backups that no other has",
            code="discard.repository",
        )


def delete(context: EngineContext, where: Place, folder: str) -> None:
    """Delete a folder of ours. It follows no link, and fails if something is mounted in it."""
    context.check_lease()
    argv = changing_argv(_DELETE, folder)
    failure = f"{folder} {located(where)} could not be deleted completely"
    run_restore_command(context, where, argv, failure, "remove the cause, then run hasteward discard")
