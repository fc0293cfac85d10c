"""Finds a container's file on this machine, by the mounts of both."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

from hasteward import EngineContext, HostRef, Place, capture
from hasteward_standalone.collect.mounts import unescaped
from hasteward_standalone.collect.search import BOOT

_MOUNTS = "/proc/self/mountinfo"
_DESCRIBE = rf"""cd -P -- "$1" && cat {BOOT} && stat -c %d:%i . "./$2" &&
printf '\0%s\0' "$PWD" && cat {_MOUNTS}"""


def host_path(context: EngineContext, where: Place, path: str) -> str | None:
    """The path here of the file `path` in `where`; None if we cannot reach it.

    Kernel, device and inode prove that it is the same file, and that the same files are beside it.
    """
    if not isinstance(where, HostRef):
        return None
    folder, _, name = path.rpartition("/")
    answer = capture(context, where, ["sh", "-c", _DESCRIBE, "sh", folder, name])
    if answer.exit_status != 0:
        return None
    identity, real, mounts = os.fsdecode(answer.stdout).split("\0", 2)
    for file in _candidates(Path(real, name), mounts):
        with contextlib.suppress(OSError):
            inodes = [f"{status.st_dev}:{status.st_ino}" for status in (file.parent.lstat(), file.lstat())]
            if identity.split() == [Path(BOOT).read_text(encoding="ascii").strip(), *inodes]:
                return str(file)
    return None


def _candidates(file: Path, mounts: str) -> Iterator[Path]:
    ours = list(_mounts(os.fsdecode(Path(_MOUNTS).read_bytes())))
    for device, root, point in _mounts(mounts):
        if file.is_relative_to(point):
            on_device = root / file.relative_to(point)
            for our_device, our_root, our_point in ours:
                if our_device == device and on_device.is_relative_to(our_root):
                    yield our_point / on_device.relative_to(our_root)


def _mounts(mountinfo: str) -> Iterator[tuple[str, Path, Path]]:
    """Of each mount: the device, the directory on it, and where that is mounted."""
    for line in filter(None, mountinfo.split("\n")):
        device, root, point = map(unescaped, line.split(" ")[2:5])
        yield device, Path(root), Path(point)
