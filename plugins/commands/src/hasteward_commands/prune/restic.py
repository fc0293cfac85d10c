"""Remove snapshots, and the data that no snapshot needs any more.

Without ``--json``, because only then does restic report its deletions, which shows that it has not stalled.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress

from hasteward.adapters.location import command_for
from hasteward.domain.errors import DependencyError, RunFailed
from hasteward.domain.suggestion import Hint
from hasteward.domain.units import counted, size
from hasteward_restic.disk import Disk, disk_of
from hasteward_restic.free_space import shortage
from hasteward_restic.locks import run_locking
from hasteward_restic.process import Launcher

#: the kernel limits the arguments to 2 MiB
_IDS_AT_ONCE = 20_000
FULL = "restic.full"
_NO_LOCK = "unable to create lock"
_DELETING = "deleting unused data"
#: The rounds of repacking are limited, because each reads all trees. The next prune continues the work.
_MAX_REPACK_ROUNDS = 12
#: XFS wants many free blocks to create even a small file
_LOCK_BYTES = 512 * 1024
_NO_REPACKING = ("prune", "--max-repack-size=0")

_Recheck = Callable[[], None] | None


class ForgetFailed(RunFailed):
    """There is too little space even to remove snapshots."""


def forget(launcher: Launcher, ids: Sequence[str], recheck: _Recheck = None) -> None:
    """Remove snapshots by their full ids; restic would have to look up shorter ones.

    If a local disk is too full for restic, the snapshot files are deleted directly. An append-only server can
    refuse although restic reports success, so the caller must check which snapshots are left. `recheck` is
    called before a retry, and raises if the snapshots must no longer be removed.
    """
    for start in range(0, len(ids), _IDS_AT_ONCE):
        batch = ids[start : start + _IDS_AT_ONCE]
        doing = f"forgetting {counted(len(batch), 'snapshot')}"
        space_error = _try_making_room(launcher, ["forget", *batch], doing, recheck)
        if not space_error:
            continue
        if disk := disk_of(launcher.location):
            if recheck:
                recheck()
            remaining = disk.remove_snapshots(batch)
            if not remaining:
                continue
            space_error = _try_restic(launcher, ["forget", *remaining], doing, recheck)
        if space_error:
            _raise_if_full(launcher, ForgetFailed(space_error.message, code=FULL))


def prune(launcher: Launcher) -> None:
    """Delete the data that no snapshot needs, in small steps if the disk has too little space."""
    disk = disk_of(launcher.location)
    if disk and disk.is_tight():
        _prune_in_steps(launcher, disk)
    else:
        space_error = _try_restic(launcher, ["prune"])
        if space_error:
            _prune_in_steps(launcher, disk)
    if disk:
        # Write the reserve files again, whose deletion lets the next prune run on a full disk.
        disk.keep_reserve()


def _prune_in_steps(launcher: Launcher, disk: Disk | None) -> None:
    """Prune with little space: first delete the packs that are wholly unused, and then repack the others.

    `disk` is None for a remote repository. Its free space is unknown, so it is not repacked.
    """
    _raise_if_full(launcher, _try_making_room(launcher, _NO_REPACKING))
    if not disk:
        return
    _repack(launcher, disk)
    space = disk.space()
    if space and shortage(space, 0):
        disk.remove_empty_folders()


def rebuild_index(launcher: Launcher, disk: Disk, repository_id: str) -> None:
    """Delete unused data. If there is no room for two indexes, delete the old index first.

    A marker file says that the index may be missing. After an interruption, the next call sees the marker and
    rebuilds the index, which is possible because every pack lists its own content.
    """
    space_error = None
    if disk.may_lack_index():
        space_error = _try_making_room(launcher, ["repair", "index"], "rebuilding the index")
    try:
        # A repair that ran out of space may still have completed the index. If not, restic refuses to prune.
        space_error = _try_making_room(launcher, _NO_REPACKING)
    except DependencyError as error:
        if error.code != "repository.index":
            raise
        if not space_error:
            # The index is complete, so without the marker the same call raises the true cause.
            disk.index_mark.unlink(missing_ok=True)
            _try_making_room(launcher, _NO_REPACKING)
    else:
        if space_error and _NO_LOCK not in space_error.message:
            disk.release_reserve()
            with suppress(OSError):
                disk.index_mark.touch(exist_ok=False)
            # The index is only deleted if the marker could be written.
            if disk.may_lack_index():
                arguments = ["prune", f"--unsafe-recover-no-free-space={repository_id}"]
                space_error = _try_making_room(launcher, arguments)
    if space_error:
        space_error.hint = _space_hint(disk)
        raise space_error
    disk.index_mark.unlink(missing_ok=True)


def _repack(launcher: Launcher, disk: Disk) -> None:
    """Rewrite partly used packs in rounds, each with the space that the previous round has freed."""
    disk.release_reserve()
    disk.keep_least_reserve()
    # A round may use the free space divided by this, which doubles whenever the space runs out.
    divisor = 1
    for _ in range(_MAX_REPACK_ROUNDS):
        before = disk.space()
        if not before:
            return
        usable_bytes = max(0, before.free - disk.index_size())
        if not _try_repack(launcher, disk, f"--max-repack-size={usable_bytes // divisor}"):
            divisor *= 2  # restic's temporary files may be on the same disk
            continue
        after = disk.space()
        if not after or after.free <= before.free:
            # The limit counts whole packs, but only their used parts are written. So try once without it.
            _try_repack(launcher, disk)
            return


def _try_repack(launcher: Launcher, disk: Disk, *options: str) -> bool:
    """Run ``restic prune``, and return whether it had enough space. If not, delete the packs it wrote."""
    space_error = _try_restic(launcher, ["prune", *options])
    if not space_error:
        return True
    _raise_if_full(launcher, _try_making_room(launcher, _NO_REPACKING))
    disk.keep_least_reserve()
    return False


def _try_restic(
    launcher: Launcher, arguments: Sequence[str], doing: str = _DELETING, recheck: _Recheck = None
) -> RunFailed | None:
    """Run restic, and return the error if it ran out of space, so that the caller can make room and retry.

    Return None on success; other errors are raised. `doing` names the action in messages. `recheck` is called
    after waiting for a lock, and raises if the command must no longer run.
    """
    try:
        run_locking(launcher, arguments, doing=doing, recheck=recheck)
    except RunFailed as error:
        if error.code != FULL:
            raise
        return error
    return None


def _try_making_room(
    launcher: Launcher, arguments: Sequence[str], doing: str = _DELETING, recheck: _Recheck = None
) -> RunFailed | None:
    """Run restic. If a local disk is full, free some space and retry.

    First the reserve files that are kept for this case are deleted, and then empty folders. Return the error
    if there is still no space, and None on success. `doing` names the action in messages. `recheck` is called
    before a retry, and raises if the command must no longer run.
    """
    space_error = _try_restic(launcher, arguments, doing, recheck)
    if disk := disk_of(launcher.location):
        for make_room in (disk.release_reserve, disk.remove_empty_folders):
            if space_error and make_room():
                if recheck:
                    recheck()
                space_error = _try_restic(launcher, arguments, doing, recheck)
        if space_error:
            disk.keep_least_reserve()
    return space_error


def _raise_if_full(launcher: Launcher, space_error: RunFailed | None) -> None:
    """Raise the out-of-space error, if there is one, with a hint on how to make room.

    Its usual hint is to prune, which is what has just failed.
    """
    if space_error is None:
        return
    disk = disk_of(launcher.location)
    space_error.hint = _space_hint(disk)
    if disk and _NO_LOCK not in space_error.message:
        space_error.hint += Hint(
            "\n"
            "or delete the old index first, which loses no backup, but none can be restored until this"
            " has finished: ",
            command_for(launcher.location, launcher.named, "prune", "--rebuild-index"),
        )
    raise space_error


def _space_hint(disk: Disk | None) -> str:
    """Return the hint that says how much space a prune needs. `disk` is None for a remote repository."""
    if disk is None:
        return "free a few MiB on the server for a lock and a new index, and prune again"
    estimate = "" if disk.may_lack_index() else f" (about {size(disk.index_size() + _LOCK_BYTES)})"
    return (
        f"prune again when `df` and `df -i` show free space at {disk.path} for a lock and a new"
        f" index{estimate}"
    )
