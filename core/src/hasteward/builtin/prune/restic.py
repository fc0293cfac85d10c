"""Remove snapshots, and the data that no snapshot needs any more.

Without ``--json``, because only then does restic report its deletions, which shows that it has not stalled.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress

from hasteward.adapters.restic.disk import Disk, disk_of
from hasteward.adapters.restic.location import command_for
from hasteward.adapters.restic.locks import run_locking
from hasteward.adapters.restic.process import Launcher
from hasteward.domain.errors import DependencyError, RunFailed
from hasteward.domain.space import shortage
from hasteward.domain.units import counted, size

#: the kernel limits the arguments to 2 MiB
_IDS_AT_ONCE = 20_000
FULL = "restic.full"
#: begins the message of a failed `forget`
FORGETTING = "forgetting"
_NO_LOCK = "unable to create lock"
_DELETING = "deleting unused data"
#: each round of repacking reads all trees; the next prune goes on
_ROUNDS = 12
#: XFS wants many free blocks to create even a small file
_LOCK_BYTES = 512 * 1024
_NO_REPACKING = ("prune", "--max-repack-size=0")

_Recheck = Callable[[], None] | None


def forget(launcher: Launcher, ids: Sequence[str], recheck: _Recheck = None) -> None:
    """Remove snapshots by their full ids; restic would have to look up shorter ones.

    An append-only server can refuse this although restic reports success, so check which snapshots are left.
    `recheck` is as in `run_locking`.
    """
    for start in range(0, len(ids), _IDS_AT_ONCE):
        some = ids[start : start + _IDS_AT_ONCE]
        doing = f"{FORGETTING} {counted(len(some), 'snapshot')}"
        full = _making_room(launcher, ["forget", *some], doing, recheck)
        if full and (disk := disk_of(launcher.location)):
            if recheck:
                recheck()
            left = disk.remove_snapshots(some)
            full = _attempt(launcher, ["forget", *left], doing, recheck) if left else None
        _require(launcher, full)


def prune(launcher: Launcher) -> None:
    """Delete unused data. With little space, first delete what needs no repacking."""
    disk = disk_of(launcher.location)
    if (disk and disk.is_tight()) or _attempt(launcher, ["prune"]):
        _require(launcher, _making_room(launcher, _NO_REPACKING))
        if disk:
            _repack(launcher, disk)
            if (space := disk.space()) and shortage(space, 0):
                disk.remove_empty_folders()
    if disk:
        disk.keep_reserve()


def rebuild_index(launcher: Launcher, disk: Disk, repository_id: str) -> None:
    """Delete unused data; if there is no room for two indexes, delete the old one first. Also finishes this
    after an interruption: every pack lists its own content.
    """
    full = (
        _making_room(launcher, ["repair", "index"], "rebuilding the index") if disk.may_lack_index() else None
    )
    try:
        # The repair may have run out of space after it added what was missing. If not, restic refuses.
        full = _making_room(launcher, _NO_REPACKING)
    except DependencyError as error:
        if error.code != "repository.index":
            raise
        if not full:
            disk.index_mark.unlink(missing_ok=True)
            _making_room(launcher, _NO_REPACKING)  # the index is whole, so this raises the true cause
    else:
        if full and _NO_LOCK not in full.message:
            disk.release_reserve()
            with suppress(OSError):
                disk.index_mark.touch(exist_ok=False)
            if disk.may_lack_index():
                full = _making_room(launcher, ["prune", f"--unsafe-recover-no-free-space={repository_id}"])
    if full:
        full.hint = _needs(disk)
        raise full
    disk.index_mark.unlink(missing_ok=True)


def _repack(launcher: Launcher, disk: Disk) -> None:
    """Rewrite partly used packs in rounds, each with the space that the one before has freed."""

    def fits(*limit: str) -> bool:
        if not _attempt(launcher, ["prune", *limit]):
            return True
        _require(launcher, _making_room(launcher, _NO_REPACKING))  # deletes the packs that it has written
        disk.keep_least_reserve()
        return False

    disk.release_reserve()
    disk.keep_least_reserve()
    share = 1
    for _ in range(_ROUNDS):
        if not (before := disk.space()):
            return
        if not fits(f"--max-repack-size={max(0, before.free - disk.index_size()) // share}"):
            share *= 2  # restic's temporary files may be on the same disk
        elif not (after := disk.space()) or after.free <= before.free:
            # the limit counts whole packs, but only their used parts are written
            fits()
            return


def _attempt(
    launcher: Launcher, arguments: Sequence[str], doing: str = _DELETING, recheck: _Recheck = None
) -> RunFailed | None:
    """Run restic. If it has no space, that error is returned."""
    try:
        run_locking(launcher, arguments, doing=doing, recheck=recheck)
    except RunFailed as error:
        if error.code != FULL:
            raise
        return error
    return None


def _making_room(
    launcher: Launcher, arguments: Sequence[str], doing: str = _DELETING, recheck: _Recheck = None
) -> RunFailed | None:
    """`_attempt`, and again after deleting what holds no data."""
    full = _attempt(launcher, arguments, doing, recheck)
    if disk := disk_of(launcher.location):
        for make_room in (disk.release_reserve, disk.remove_empty_folders):
            if full and make_room():
                if recheck:
                    recheck()
                full = _attempt(launcher, arguments, doing, recheck)
        if full:
            disk.keep_least_reserve()
    return full


def _require(launcher: Launcher, full: RunFailed | None) -> None:
    """Raise the error of an attempt, with another hint than the prune that has just failed."""
    if full is None:
        return
    disk = disk_of(launcher.location)
    full.hint = _needs(disk)
    if disk and _NO_LOCK not in full.message:
        full.hint += (
            "\nor delete the old index first, which loses no backup, but none can be restored until this has"
            f" finished: {command_for(launcher.location, launcher.named, 'prune', '--rebuild-index')}"
        )
    raise full


def _needs(disk: Disk | None) -> str:
    if disk is None:
        return "free a few MiB on the server for a lock and a new index, and prune again"
    about = "" if disk.may_lack_index() else f" (about {size(disk.index_size() + _LOCK_BYTES)})"
    return f"prune again when `df` and `df -i` show room at {disk.path} for a lock and a new index{about}"
