"""Remove the scratch folders that killed runs have left behind.

Normally a guard process removes the folder of a killed run. The folder stays if the guard died too, with the
run's cgroup or with the machine.

A run locks its folder before it puts anything there.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
from collections.abc import Iterator
from pathlib import Path

from hasteward.domain.errors import HastewardError
from hasteward.domain.events import StepDone
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef
from hasteward_kit.scratch.host import KEPT_FILE, RECOVERY_PREFIX, find_folders, remove_folder

NOBODY = 65534
TEMPLATE = "hasteward-scratch.XXXXXXXXXX"
_NAME = re.compile(r"hasteward-scratch\.[0-9A-Za-z]{10}")
#: other machines may use these file systems, and their locks on a folder cannot be seen here
_SHARED = ("nfs", "cifs", "smb", "ceph", "9p", "virtiofs", "fuse.sshfs", "fuse.glusterfs", "lustre")


@contextlib.contextmanager
def lock_folder(folder: Path) -> Iterator[None]:
    """Hold an exclusive lock on a folder during the block. Raises OSError if the lock cannot be taken."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield
    finally:
        os.close(descriptor)


def remove_abandoned_folders(context: EngineContext, parent: Path | None = None) -> None:
    """Remove this user's abandoned scratch and recovery folders on this machine, and stop their servers.

    Scratch folders are looked for in `parent`, or else in TMPDIR. In case of doubt, a folder stays.
    """
    parents = {parent or _tmpdir(os.environ.get("TMPDIR"))}
    if not os.environ.get("TMPDIR"):
        parents |= {Path("/tmp"), Path("/var/tmp")}  # noqa: S108 - a drill may have taken either
    for directory in parents:
        for folder in directory.glob("hasteward-scratch.*"):
            with contextlib.suppress(OSError):
                _remove_if_abandoned(context, folder)
    _remove_dead_local_recoveries(context)


def _remove_if_abandoned(context: EngineContext, folder: Path) -> None:
    """Remove a scratch folder of this user if no run can be using it. Raises OSError if it is locked."""
    # root runs its scratch servers as nobody
    owners = {0, NOBODY} if os.getuid() == 0 else {os.getuid()}
    if not _NAME.fullmatch(folder.name) or folder.lstat().st_uid not in owners:
        return
    if not any(folder.iterdir()):
        return  # its run may be about to lock it
    with lock_folder(folder):
        if is_shared(folder):
            return  # on a network file system, another machine's lock cannot be seen
        _remove(context, HostRef(), str(folder), str(folder.lstat().st_uid))


def _remove_dead_local_recoveries(context: EngineContext) -> None:
    """Remove this machine's recovery folders that are neither locked nor marked as kept.

    The folders are checked directly first, which saves nearly every run from starting a process.
    """
    for entry in Path("/var/tmp").glob(f"{RECOVERY_PREFIX}*"):  # noqa: S108 - only read
        with contextlib.suppress(OSError, HastewardError):
            folder = entry.readlink() if entry.is_symlink() else entry
            with lock_folder(folder):
                is_kept = (folder / KEPT_FILE).exists()
            if not is_kept:
                remove_dead_recoveries(context, HostRef())


def remove_dead_recoveries(context: EngineContext, host: HostRef) -> None:
    """Remove the recovery folders on `host` that are neither in use nor kept, and stop their servers."""
    for folder in find_folders(context, host):
        if not folder.mark:  # a kept folder has a mark, and a folder in use is not listed
            _remove(context, host, folder.path, folder.owner)


def _tmpdir(variable: str | None) -> Path:
    """Return the directory that a value of TMPDIR means for the guard process, which runs in ``/``."""
    return Path("/", variable or "tmp")


def is_shared(folder: Path) -> bool:
    """Return whether the folder is on a network file system, where other machines' locks are not visible.

    In a line of mountinfo, the type follows the dash: ``36 25 0:53 / /mnt rw - nfs4 host:/export rw``.
    """
    device = folder.stat().st_dev
    mounts = os.fsdecode(Path("/proc/self/mountinfo").read_bytes()).split("\n")
    folder_mounts = (mount for mount in mounts if f" {os.major(device)}:{os.minor(device)} " in mount)
    return any(mount.partition(" - ")[2].startswith(_SHARED) for mount in folder_mounts)


def _remove(context: EngineContext, host: HostRef, folder: str, owner: str) -> None:
    """Remove a killed run's folder, stop its server, and report it. A failure is ignored."""
    with contextlib.suppress(HastewardError):  # the next run tries again
        remove_folder(context, host, folder, owner)
        context.reporter.emit(StepDone("scratch", f"removed {folder}, which a killed run had left"))
