"""Remove the scratch folders that killed runs have left behind.

Normally a guard process removes the folder of a killed run. The folder stays if the guard died too, with the
run's cgroup or with the machine.

A run locks its folder before it puts anything there. Earlier releases took no lock, and gave their folders
shorter names. Such a folder is abandoned if no guard of an earlier release is alive.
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
from hasteward.kit.scratch.host import KEPT_FILE, RECOVERY_PREFIX, find_folders, remove_folder
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef

NOBODY = 65534
TEMPLATE = "hasteward-scratch.XXXXXXXXXX"
_NAME = re.compile(r"hasteward-scratch\.[0-9A-Za-z]{6}(?P<locks>[0-9A-Za-z]{4})?")
_EARLIER_GUARD = b'/hasteward-scratch.XXXXXX")'
#: other machines may use these file systems, and their locks on a folder cannot be seen here
_SHARED = ("nfs", "cifs", "smb", "ceph", "9p", "virtiofs", "fuse.sshfs", "fuse.glusterfs", "lustre")
#: PROC_PID_INIT_INO of the kernel: the PID namespace that sees all others
_FIRST_NAMESPACE = 0xEFFFFFFC
_WEEK = 7 * 86400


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
    name = _NAME.fullmatch(folder.name)
    if not name or folder.lstat().st_uid not in owners:
        return
    if not any(folder.iterdir()):
        return  # its run may be about to lock it
    with lock_folder(folder):
        if _is_shared(folder):
            return  # on a network file system, another machine's lock cannot be seen
        # Earlier releases, whose folders have shorter names, took no lock.
        release_takes_lock = bool(name["locks"])
        if release_takes_lock or _has_no_guard(context, folder):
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


def _is_shared(folder: Path) -> bool:
    """Return whether the folder is on a network file system, where other machines' locks are not visible.

    In a line of mountinfo, the type follows the dash: ``36 25 0:53 / /mnt rw - nfs4 host:/export rw``.
    """
    device = folder.stat().st_dev
    mounts = os.fsdecode(Path("/proc/self/mountinfo").read_bytes()).split("\n")
    folder_mounts = (mount for mount in mounts if f" {os.major(device)}:{os.minor(device)} " in mount)
    return any(mount.partition(" - ")[2].startswith(_SHARED) for mount in folder_mounts)


def _has_no_guard(context: EngineContext, folder: Path) -> bool:
    """Return whether a scratch folder of an earlier release, which took no lock, is surely abandoned.

    A live run has a guard, the shell process that deletes its folder at the end. A guard does not show which
    folder is its own, so any living guard protects all folders in its TMPDIR.
    """
    status = folder.stat()
    is_in_container = Path("/proc/self/ns/pid").stat().st_ino != _FIRST_NAMESPACE
    is_recent = context.clock.now().timestamp() - status.st_mtime < _WEEK
    if is_in_container and is_recent and status.st_dev != Path("/").stat().st_dev:
        return False  # the folder is on a volume, and processes outside this container are not visible
    return not any(_may_guard(process, folder, status.st_uid) for process in Path("/proc").glob("[0-9]*"))


def _may_guard(process: Path, folder: Path, owner: int) -> bool:
    """Return whether `process` (``/proc/PID``) may belong to a live run that uses the scratch `folder`.

    It may if it is the clean-up shell (guard) of an earlier release, runs as the uid `owner`, and sees the
    folder in its TMPDIR. A denied read raises, so that the folder stays.
    """
    try:
        if process.stat().st_uid != owner or _EARLIER_GUARD not in (process / "cmdline").read_bytes():
            return False
        variable = re.search(rb"(?:^|\0)TMPDIR=([^\0]*)", (process / "environ").read_bytes())
        guard_tmpdir = _tmpdir(os.fsdecode(variable[1]) if variable else None)
        # Not `exists`: since Python 3.14, that also returns False if permission is denied.
        Path(f"{process}/root{guard_tmpdir}", folder.name).stat()
    except (FileNotFoundError, NotADirectoryError, ProcessLookupError):
        return False
    return True


def _remove(context: EngineContext, host: HostRef, folder: str, owner: str) -> None:
    """Remove a killed run's folder, stop its server, and report it. A failure is ignored."""
    with contextlib.suppress(HastewardError):  # the next run tries again
        remove_folder(context, host, folder, owner)
        context.reporter.emit(StepDone("scratch", f"removed {folder}, which a killed run had left"))
