"""Let restic save and restore directories of this machine; see `hasteward.ports.tree`."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from datetime import datetime
from functools import partial
from pathlib import PurePosixPath

from hasteward.domain.errors import RunFailed, Unproven
from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward.domain.suggestion import Suggestion
from hasteward.domain.units import some_of
from hasteward.ports.repository import Saved
from hasteward.ports.tree import DAMAGED_PARENT, Walk
from hasteward_restic import locks
from hasteward_restic.failures import ResticExit, data_missing, index_missing
from hasteward_restic.messages import (
    ErrorMessage,
    StatusMessage,
    SummaryMessage,
    find_message,
    find_messages,
)
from hasteward_restic.process import Launcher, ResticStalled
from hasteward_restic.save import snapshot_flags

#: restic's exit status for a snapshot that lacks something
_INCOMPLETE = 3
#: restic passes over a file that is gone when it looks at it, but not one that goes a moment later
_VANISHED = "no such file or directory"
_PARENT_DAMAGE = re.compile(r"; the repository could be damaged|not found in the repository index")
_DAMAGED = re.compile(
    r"decrypting blob|ciphertext verification failed|invalid data|not found in (?:repository|index)"
    r"|wrong data returned|Unexpected content|Invalid file size"
)


def save_tree(
    launcher: Launcher,
    walk: Walk,
    tags: SnapshotTags,
    time: datetime,
    *,
    stall_seconds: float,
    tell: Callable[[int], None],
) -> Saved:
    """Save the directories of `walk` as a snapshot, retrying once after removing stale locks.

    Raises RunFailed if a file could not be read, unless it was merely deleted during the backup. `tell`
    receives the number of bytes done.
    """
    # restic's own choice of a parent goes by host and paths, which two machines may have in common
    parent = f"--parent={walk.parent}" if walk.parent else "--force"
    arguments = ["backup", "--json", "--no-scan", parent, *snapshot_flags(tags, time)]
    arguments += [*(f"--exclude={pattern}" for pattern in walk.exclude), "--", *walk.paths]
    # The engine may hold locks by now, so it is the caller that waits for a live prune, and begins again.
    attempt = partial(_save, launcher, walk, arguments, stall_seconds, tell)
    return locks.retry_while_locked(launcher, attempt, seconds=0)


def _save(
    launcher: Launcher,
    walk: Walk,
    arguments: Sequence[str],
    stall_seconds: float,
    tell: Callable[[int], None],
) -> Saved:
    """Run ``restic backup`` once. Raise RunFailed if files were unreadable or the parent is damaged."""
    doing = f"saving {', '.join(walk.paths)}"
    process = launcher.start(arguments)

    def progress(_transferred: int) -> None:
        if status := find_message(StatusMessage, process.stdout_end()):
            tell(status.bytes_done)

    try:
        status = process.wait_finished(stall_seconds, progress).status
        summary = find_message(SummaryMessage, process.stdout_end())
        if status not in {0, _INCOMPLETE} or summary is None or not summary.snapshot_id:
            raise process.failure(doing, launcher.location)
        stderr = process.redact(process.stderr_text())
    except ResticStalled:
        raise process.stall_error(doing, stall_seconds) from None
    finally:
        process.end(0)
    reasons = incomplete_reasons(stderr, walk.paths) if status == _INCOMPLETE else []
    if reasons:
        if any(map(_PARENT_DAMAGE.search, reasons)):
            raise RunFailed(f"snapshot {walk.parent[:8]} is damaged", code=DAMAGED_PARENT)
        raise RunFailed(
            f"not everything could be read, so snapshot {summary.snapshot_id[:8]} is unproven and does not"
            f" count as a backup: {some_of(reasons, '; ')}",
            hint="run this as a user who may read these files, or leave them out with --exclude-path PATTERN",
            code="backup.unread",
        )
    return Saved(
        summary.snapshot_id, summary.total_bytes_processed, summary.data_added, summary.data_added_packed
    )


def incomplete_reasons(stderr: str, paths: Sequence[str]) -> list[str]:
    """Return restic's reasons why a snapshot of `paths` is incomplete.

    Files below `paths` that were deleted during the backup do not count, so the list may be empty.
    """
    errors = find_messages(ErrorMessage, stderr)
    reasons = [line for line in stderr.splitlines() if line.endswith(", skipping")]
    if not reasons and not errors:
        return [ResticExit(_INCOMPLETE, b"", stderr).reason()]
    for error in errors:
        has_vanished = error.error.message.endswith(_VANISHED)
        if error.item in paths or not has_vanished:
            reasons.append(error.text)
    return reasons


def restore_tree(
    launcher: Launcher,
    snapshot_id: str,
    path: str,
    into: str,
    *,
    include: Sequence[str],
    verify: bool,
    stall_seconds: float,
) -> None:
    """Restore the directory `path` of a snapshot below `into`. Raise Unproven if its data is damaged.

    It is restored as an entry of its parent, so that it gets its own owner and mode too.
    """
    stored = PurePosixPath(path)
    doing = f"restoring {path} from snapshot {snapshot_id[:8]}"
    escaped_name = "/" + re.sub(r"([\\*?\[])", r"\\\1", stored.name)
    arguments = ["restore", "--json", "--quiet", "--no-lock", "--sparse", f"--target={into}"]
    if include:
        arguments += [f"--include={escaped_name}/{pattern}" for pattern in include]
    else:
        arguments.append(f"--include={escaped_name}")
    if verify:
        arguments.append("--verify")
    process = launcher.start([*arguments, f"{snapshot_id}:{stored.parent}"])
    try:
        if process.wait_finished(stall_seconds).status == 0:
            return
        reasons = [error.text for error in find_messages(ErrorMessage, process.redact(process.stderr_text()))]
        if damaged := [reason for reason in reasons if _DAMAGED.search(reason)]:
            raise index_missing(f"{doing} failed", launcher.location, launcher.named) or Unproven(
                f"{path} in the repository is damaged: {some_of(damaged, '; ')}",
                hint=Suggestion("get backups") + "   # select another snapshot",
                code="proof.tree",
            )
        if reasons:
            missing = data_missing(f"{doing} failed: {reasons[0]}", launcher.location, launcher.named)
            raise missing or RunFailed(f"{doing} failed: {some_of(reasons, '; ')}", code="restic.failed")
        raise process.failure(doing, launcher.location)
    except ResticStalled:
        raise process.stall_error(doing, stall_seconds) from None
    finally:
        process.end(0)
