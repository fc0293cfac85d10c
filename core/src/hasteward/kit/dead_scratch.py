"""Remove the scratch folders of runs that died together with their guard: with their cgroup, or the machine.

A run locks its folder before it puts anything there. Earlier releases took no lock, and gave their folders
shorter names; those are dead if no guard of theirs is alive.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
from collections.abc import Iterator
from itertools import chain
from pathlib import Path

from hasteward.domain.errors import HastewardError
from hasteward.domain.events import StepDone
from hasteward.kit.scratch_host import KEPT, RECOVERY, find_folders, remove_folder
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef

NOBODY = 65534
TEMPLATE = "hasteward-scratch.XXXXXXXXXX"
_NAME = re.compile(r"hasteward-scratch\.[0-9A-Za-z]{6}(?P<locks>[0-9A-Za-z]{4})?")
_EARLIER_GUARD = b'/hasteward-scratch.XXXXXX")'
#: other machines may use these, and their locks on a folder cannot be seen here
_SHARED = ("nfs", "cifs", "smb", "ceph", "9p", "virtiofs", "fuse.sshfs", "fuse.glusterfs", "lustre")
#: PROC_PID_INIT_INO of the kernel: the PID namespace that sees all others
_FIRST_NAMESPACE = 0xEFFFFFFC
_WEEK = 7 * 86400


@contextlib.contextmanager
def in_use(folder: Path) -> Iterator[None]:
    """Lock a folder. Raises OSError if it is locked, or cannot be."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield
    finally:
        os.close(descriptor)


def remove_dead(context: EngineContext, parent: Path | None = None) -> None:
    """Remove this user's dead folders in `parent` or else TMPDIR, with their servers. In doubt one stays."""
    owners = {os.getuid()} if os.getuid() else {0, NOBODY}
    parents = {parent or _tmpdir(os.environ.get("TMPDIR"))}
    if not os.environ.get("TMPDIR"):
        parents |= {Path("/tmp"), Path("/var/tmp")}  # noqa: S108 - a drill may have taken either
    for folder in chain.from_iterable(place.glob("hasteward-scratch.*") for place in parents):
        with contextlib.suppress(OSError):
            name = _NAME.fullmatch(folder.name)
            # an empty one may be about to be locked
            if not name or folder.lstat().st_uid not in owners or not any(folder.iterdir()):
                continue
            with in_use(folder):
                if not _is_shared(folder) and (name["locks"] or _has_no_guard(context, folder)):
                    _remove(context, HostRef(), str(folder), str(folder.lstat().st_uid))
    # of recoveries on this machine; looking first saves nearly every run a process
    for entry in Path("/var/tmp").glob(f"{RECOVERY}*"):  # noqa: S108 - only read
        with contextlib.suppress(OSError, HastewardError):
            folder = entry.readlink() if entry.is_symlink() else entry
            with in_use(folder):
                dead = not (folder / KEPT).exists()
            if dead:
                remove_dead_recoveries(context, HostRef())


def remove_dead_recoveries(context: EngineContext, host: HostRef) -> None:
    """Remove the folders on `host` that are neither in use nor kept, with their servers."""
    for folder in find_folders(context, host):
        if not folder.mark:
            _remove(context, host, folder.path, folder.owner)


def _tmpdir(variable: str | None) -> Path:
    """As the guard finds it, which starts in the root."""
    return Path("/", variable or "tmp")


def _is_shared(folder: Path) -> bool:
    device = folder.stat().st_dev
    mounts = os.fsdecode(Path("/proc/self/mountinfo").read_bytes()).split("\n")
    own = (mount for mount in mounts if f" {os.major(device)}:{os.minor(device)} " in mount)
    return any(mount.partition(" - ")[2].startswith(_SHARED) for mount in own)


def _has_no_guard(context: EngineContext, folder: Path) -> bool:
    """A guard does not show which folder is its own, so one that is alive protects all in its TMPDIR."""
    status = folder.stat()
    contained = Path("/proc/self/ns/pid").stat().st_ino != _FIRST_NAMESPACE
    recent = context.clock.now().timestamp() - status.st_mtime < _WEEK
    if contained and recent and status.st_dev != Path("/").stat().st_dev:
        return False  # a volume, which runs outside of this container may use
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(FileNotFoundError, NotADirectoryError, ProcessLookupError):
            if (
                process.stat().st_uid == status.st_uid
                and _EARLIER_GUARD in (process / "cmdline").read_bytes()
            ):
                variable = re.search(rb"(?:^|\0)TMPDIR=([^\0]*)", (process / "environ").read_bytes())
                theirs = _tmpdir(os.fsdecode(variable[1]) if variable else None)
                # not `exists`: since Python 3.14 it also says no if we may not look
                Path(f"{process}/root{theirs}", folder.name).stat()
                return False
    return True


def _remove(context: EngineContext, host: HostRef, folder: str, owner: str) -> None:
    with contextlib.suppress(HastewardError):  # the next run tries again
        remove_folder(context, host, folder, owner)
        context.reporter.emit(StepDone("scratch", f"removed {folder}, which a killed run had left"))
