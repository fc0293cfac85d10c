"""Finds a container's file on this machine, by the mounts of both."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

from hasteward import EngineContext, HostRef, Place, capture
from hasteward_standalone.files.collect.mounts import unescaped
from hasteward_standalone.files.collect.scripts import reading_argv
from hasteward_standalone.files.collect.search import BOOT_ID_FILE

_MOUNTS = "/proc/self/mountinfo"
_DESCRIBE = rf"""cd -P -- "$1" && cat {BOOT_ID_FILE} && stat -c %d:%i . "./$2" &&
printf '\0%s\0' "$PWD" && cat {_MOUNTS}"""


def host_path(context: EngineContext, where: Place, path: str) -> str | None:
    """Return the path on this machine of the file `path` in a container; None if it cannot be reached.

    The kernel's boot id, the device and the inodes prove that it is the same file in the same directory.
    """
    if not isinstance(where, HostRef):
        return None
    folder, _, name = path.rpartition("/")
    answer = capture(context, where, reading_argv(_DESCRIBE, folder, name))
    if answer.exit_status != 0:
        return None
    identity, real, mounts = os.fsdecode(answer.stdout).split("\0", 2)
    for file in _candidates(Path(real, name), mounts):
        with contextlib.suppress(OSError):
            parent = file if name == "." else file.parent
            inodes = [f"{status.st_dev}:{status.st_ino}" for status in (parent.lstat(), file.lstat())]
            if identity.split() == [Path(BOOT_ID_FILE).read_text(encoding="ascii").strip(), *inodes]:
                return str(file)
    return None


def _candidates(file: Path, mounts: str) -> Iterator[Path]:
    """Yield the paths at which this machine may see a container's `file`, given the container's mountinfo."""
    ours = list(_parse_mountinfo(os.fsdecode(Path(_MOUNTS).read_bytes())))
    for device, root, point in _parse_mountinfo(mounts):
        if file.is_relative_to(point):
            on_device = root / file.relative_to(point)
            for our_device, our_root, our_point in ours:
                if our_device == device and on_device.is_relative_to(our_root):
                    yield our_point / on_device.relative_to(our_root)


def _parse_mountinfo(mountinfo: str) -> Iterator[tuple[str, Path, Path]]:
    """Yield the device, the directory on that device, and the mount point of each mount.

    A line of mountinfo begins like ``36 35 98:0 /volumes/app /data rw``.
    """
    for line in filter(None, mountinfo.split("\n")):
        device, root, point = map(unescaped, line.split(" ")[2:5])
        yield device, Path(root), Path(point)
