"""Finds a container's file on this machine, by the mounts of both."""

from __future__ import annotations

import contextlib
import os
import posixpath
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from hasteward import EngineContext, HostRef, Place, capture
from hasteward_standalone.files.collect.mounts import unescaped
from hasteward_standalone.files.collect.scripts import reading_argv
from hasteward_standalone.files.collect.search import BOOT_ID_FILE
from hasteward_standalone.files.collect.shell import resolve_links
from hasteward_standalone.files.collect.statuses import read_statuses

_MOUNTS = "/proc/self/mountinfo"
_Mount = tuple[str, Path, Path]


def host_folder(context: EngineContext, where: Place, folder: str) -> str | None:
    """Return the path on this machine of a container's directory; None if it cannot be reached."""
    return host_paths(context, where, [f"{folder}/."]).get(f"{folder}/.")


def host_paths(context: EngineContext, where: Place, paths: Collection[str]) -> dict[str, str]:
    """Return the path on this machine of each of a container's files that can be reached.

    The kernel's boot id, the device and the inodes prove that it is the same file in the same directory.
    """
    if not (paths and isinstance(where, HostRef)):
        return {}
    answer = capture(context, where, reading_argv(f"cat {BOOT_ID_FILE} {_MOUNTS}"))
    boot_id, _, mounts = os.fsdecode(answer.stdout).partition("\n")
    try:
        is_same_kernel = boot_id == Path(BOOT_ID_FILE).read_text(encoding="ascii").strip()
    except OSError:
        return {}
    if answer.exit_status != 0 or not is_same_kernel:
        return {}
    folders = list(resolve_links(context, where, [posixpath.dirname(path) for path in paths]))
    files = [Path(folder, posixpath.basename(path)) for folder, path in zip(folders, paths, strict=True)]
    statuses = read_statuses(context, where, {*folders, *map(str, files)})
    identities = {path: status.identity for path, status in statuses.items()}
    theirs = list(_parse_mountinfo(mounts))
    ours = list(_parse_mountinfo(os.fsdecode(Path(_MOUNTS).read_bytes())))
    found: dict[str, str] = {}
    for path, folder, file in zip(paths, folders, files, strict=True):
        for candidate in _candidates(file, theirs, ours):
            with contextlib.suppress(OSError):
                parent = candidate if path.endswith("/.") else candidate.parent
                inodes = [
                    f"{status.st_dev}:{status.st_ino}" for status in (parent.lstat(), candidate.lstat())
                ]
                if inodes == [identities.get(folder), identities.get(str(file))]:
                    found.setdefault(path, str(candidate))
    return found


def _candidates(file: Path, theirs: Sequence[_Mount], ours: Sequence[_Mount]) -> Iterator[Path]:
    """Yield the paths at which this machine may see a container's `file`, given the mounts of both."""
    for device, root, point in theirs:
        if file.is_relative_to(point):
            on_device = root / file.relative_to(point)
            for our_device, our_root, our_point in ours:
                if our_device == device and on_device.is_relative_to(our_root):
                    yield our_point / on_device.relative_to(our_root)


def _parse_mountinfo(mountinfo: str) -> Iterator[_Mount]:
    """Yield the device, the directory on that device, and the mount point of each mount.

    A line of mountinfo begins like ``36 35 98:0 /volumes/app /data rw``.
    """
    for line in filter(None, mountinfo.split("\n")):
        device, root, point = map(unescaped, line.split(" ")[2:5])
        yield device, Path(root), Path(point)
