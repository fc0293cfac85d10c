"""The gaps that a directory has before it is read: running servers, and volumes that have gone."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Collection, Iterable, Sequence

from hasteward import EngineContext, Gap, HastewardError, Manifest, Place, Warned
from hasteward_standalone.collect.files import measure, shown
from hasteward_standalone.collect.outline import Outline, live_servers
from hasteward_standalone.facts.patterns import escaped
from hasteward_standalone.resources import saved_folders

#: in the catalog, by directory: the volumes inside it that have files, or had them and are missed
VOLUMES = "volumes"
#: as `DumpOptions.earlier`
Earlier = Callable[[Sequence[str]], Iterable[Manifest]]


def last_backup(earlier: Earlier, folder: str) -> Manifest | None:
    """The newest that has the directory."""
    return next((manifest for manifest in earlier([folder]) if folder in saved_folders(manifest)), None)


def excluding(path: str) -> str:
    """The option that leaves out this path. A pattern has only printable characters."""
    pattern = "".join(character if character.isprintable() else "?" for character in escaped(path))
    return f"--exclude-path {shlex.quote(pattern)}"


def check_servers(context: EngineContext, where: Place, folder: str, outline: Outline) -> None:
    """Report each data directory that is in use."""
    for path, kind in live_servers(context, where, outline):
        text = (
            f"{shown(path)} is the data directory of a {kind} server that was not shut down, so the copy of"
            " its files may be inconsistent"
        )
        instead = "instead" if path == folder else f"and give {excluding(path)} here"
        hint = (
            f"back the server up with --db-type {kind} (for a container, the label db-type) {instead}, or"
            " stop it during the backup"
        )
        context.reporter.emit(Gap("files.live_database", text, subject=shown(path), hint=hint))


def check_volumes(
    context: EngineContext,
    where: Place,
    folder: str,
    *,
    mounts: Collection[str],
    is_watched: Callable[[str], bool],
    has_empty: bool,
    earlier: Earlier,
) -> list[str]:
    """Report the volumes inside `folder` that had files and are empty now. Returns its entry in `VOLUMES`.

    An unmounted volume leaves an empty directory. Without one, the last backup need not be read.
    """

    def state(path: str) -> str:
        return measure(context, where, path, sized=False)[1]

    states = {path: state(path) for path in filter(is_watched, mounts)}
    filled = [shown(path) for path, trouble in states.items() if not trouble]
    try:
        last = last_backup(earlier, folder) if has_empty or "empty" in states.values() else None
    except HastewardError as error:
        text = f"the volumes in {folder} could not be compared with the last backup: {error.message}"
        context.reporter.emit(Warned("files.not_compared", text))
        return filled
    recorded = last.catalog.get(VOLUMES, {}).get(folder, ()) if last else ()
    missed = [path for path in recorded if path not in filled and is_watched(path) and state(path) == "empty"]
    for path in missed:
        unmounted = path not in mounts
        text = f"the volume {path} had files, and is {'not mounted' if unmounted else 'empty'} now"
        hint = f"mount the volume that has the files; if all is well, add --may-be-empty {shlex.quote(path)}"
        context.reporter.emit(Gap("files.volume", text, subject=path, missing=unmounted, hint=hint))
    return filled + missed
