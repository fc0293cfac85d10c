"""Gaps of a directory: running servers, attributes that tar drops, and volumes that have gone."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import TypedDict

from hasteward import EngineContext, Gap, Manifest, Place, Warned, located, some_of
from hasteward_standalone.facts.patterns import Patterns, escaped
from hasteward_standalone.files.collect.attributes import files_with_attributes
from hasteward_standalone.files.collect.outline import Outline, live_servers
from hasteward_standalone.files.collect.shell import measure, printable_name
from hasteward_standalone.files.collect.usage import Usage
from hasteward_standalone.resources import saved_folders

#: in the catalog, by directory: the volumes inside it that have files, or had them and are missed
VOLUMES = "volumes"
#: in the catalog, by volume: its ``bytes`` when it last had its files, and whether it is ``missed``
VOLUME_STATES = "volume_states"
#: as `DumpOptions.earlier`
Earlier = Callable[[Sequence[str]], Iterable[Manifest]]


def last_backup(earlier: Earlier, folder: str) -> Manifest | None:
    """Return the manifest of the newest backup that contains the directory, or None."""
    return next((manifest for manifest in earlier([folder]) if folder in saved_folders(manifest)), None)


def exclude_option(path: str) -> str:
    """Return the ``--exclude-path`` option for a hint. Unprintable characters become the wildcard ``?``."""
    pattern = "".join(character if character.isprintable() else "?" for character in escaped(path))
    return f"--exclude-path {shlex.quote(pattern)}"


def check_servers(context: EngineContext, where: Place, folder: str, outline: Outline) -> None:
    """Report a gap for each database server in `folder` that was not shut down."""
    for path, kind in live_servers(context, where, outline):
        text = (
            f"{printable_name(path)} is the data directory of a {kind} server that was not shut"
            " down, so the copy of"
            " its files may be inconsistent"
        )
        instead = "instead" if path == folder else f"and give {exclude_option(path)} here"
        hint = (
            f"back the server up with --db-type {kind} (for a container, the label db-type) {instead}, or"
            " stop it during the backup"
        )
        context.reporter.emit(
            Gap("files.live_database", text, subject=printable_name(path), hint=hint, torn=(path,))
        )


def check_attributes(
    context: EngineContext, where: Place, folder: str, exclude: Patterns, only: str = ""
) -> None:
    """Report a gap if files in `folder`, or `only` one, have attributes that only GNU tar saves."""
    subject = f"{folder}/{only}" if only else folder
    lacks = f"the tar {located(where)} does not save ACLs, extended attributes or capabilities"
    paths = files_with_attributes(context, where, folder, only)
    if paths is None:
        unknown = f"without python3 there it is not known whether {subject} has any"
        text = f"{lacks}, and {unknown}; GNU tar saves them"
        context.reporter.emit(Warned("files.plain_tar", text))
    elif names := [printable_name(f"{folder}/{path}") for path in sorted(paths) if not exclude.matches(path)]:
        hint = "install GNU tar there (apk add tar), or back the directory up from its host"
        text = f"{lacks}, which these have: {some_of(names)}"
        context.reporter.emit(Gap("files.attributes", text, subject=subject, hint=hint))


class VolumeState(TypedDict):
    """See `VOLUME_STATES`. `bytes` is None if the volume was not measured."""

    bytes: int | None
    missed: bool


def recorded_volumes(last: Manifest | None, folder: str) -> dict[str, VolumeState]:
    """Return the volumes that the last backup recorded inside `folder`, with their states.

    Backups of 0.2.0 have only the names, so their volumes count as not measured.
    """
    if last is None:
        return {}
    states = last.catalog.get(VOLUME_STATES, {})
    unmeasured = VolumeState(bytes=None, missed=False)
    return {path: states.get(path, unmeasured) for path in last.catalog.get(VOLUMES, {}).get(folder, ())}


def check_volumes(
    context: EngineContext,
    where: Place,
    *,
    mounts: Collection[str],
    recorded: Mapping[str, VolumeState],
    usage: Usage | None,
) -> dict[str, VolumeState]:
    """Report a gap for each volume that had files at the last backup, and is now empty or not mounted.

    `recorded` are the volumes of the last backup, and `mounts` those mounted now. Return the states to store
    in the new backup. A missed volume keeps its old size there, so that it is reported until its files are
    back.
    """
    states = {}
    for path in dict.fromkeys((*mounts, *recorded)):
        _, obstacle = measure(context, where, path, sized=False)
        size = usage.in_volume(path) if usage else None
        is_mounted = path in mounts
        if path in recorded and _is_missed(recorded[path], size, obstacle, is_mounted=is_mounted):
            state = "empty or nearly empty" if is_mounted else "not mounted"
            text = f"the volume {path} had files, and is {state} now"
            hint = (
                "mount the volume that has the files; if this is expected,"
                f" add --may-be-empty {shlex.quote(path)}"
            )
            context.reporter.emit(Gap("files.volume", text, subject=path, missing=not is_mounted, hint=hint))
            states[path] = VolumeState(bytes=recorded[path]["bytes"], missed=True)
        elif is_mounted and not obstacle:
            states[printable_name(path)] = VolumeState(bytes=size, missed=False)
        elif not is_mounted:
            now = "has gone" if obstacle == "absent" else "is saved with the files in its mount point"
            text = f"{path} was a volume at the last backup, and {now}; if it is still needed, mount it"
            context.reporter.emit(Warned("files.unmounted", text))
    return states


def _is_missed(before: VolumeState, size: int | None, obstacle: str, *, is_mounted: bool) -> bool:
    """Return whether the files that a volume had at the last backup are missing now.

    Sizes are compared, because an application goes on writing into a bare mount point, so new files there
    prove nothing. A removed mount point keeps its earlier state. A volume that was missed stays missed until
    it is mounted and has at least half its former size.

    `obstacle` is ``absent`` or ``empty`` if the mount point is so now. `size` is None if it was not measured.
    """
    if obstacle == "absent":
        return before["missed"]
    if obstacle == "empty":
        return True
    if size is None or before["bytes"] is None:
        return not is_mounted
    has_halved = 2 * size < before["bytes"]
    if before["missed"]:
        return has_halved or not is_mounted
    # An unmounted volume that has kept its size was copied to the file system around it.
    return has_halved and not is_mounted
