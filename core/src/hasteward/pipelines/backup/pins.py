"""Find the earlier backups that a new backup pins, and record the pins. See `domain.snapshots.pins`."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from hasteward.domain.backups.history import last_compared, was_compared
from hasteward.domain.backups.size_check import NOISE_BYTES
from hasteward.domain.backups.sizes import TOTAL, SizeLoss, Sizes, losses
from hasteward.domain.snapshots.gaps import SHRUNK, StoredGap, truncate_text
from hasteward.domain.snapshots.listing import SnapshotTags, SnapshotType
from hasteward.domain.snapshots.pins import Pin
from hasteward.domain.units import some_of
from hasteward.pipelines.backup.previous_backups import MAX_MANIFEST_ATTEMPTS, EarlierBackups
from hasteward.ports.repository import Repository

#: the maximum length of a pin's reason, in bytes
_MAX_REASON_BYTES = 200


def pins_for_losses(earlier: EarlierBackups, sizes: Sizes, gaps: Sequence[StoredGap]) -> Iterator[Pin]:
    """Yield a pin for the previous backup of the series if the new backup has, or may have, lost data.

    A pin keeps a prune from removing the backup. `sizes` and `gaps` describe the new backup. A backup whose
    manifest cannot be read is pinned to be safe, and the backup before it is compared instead.
    """
    intact = [entry for entry in earlier.whole_series if not entry.damaged]
    unread = 0
    for entry in intact:
        backup = entry.snapshot
        if earlier.manifest(entry) is None:
            yield Pin.on(backup, earlier.time, "the next backup could not be compared with it")
            unread += 1
            if unread == MAX_MANIFEST_ATTEMPTS:
                return
            continue
        if lost := losses(earlier.sizes(entry), sizes):
            reason = truncate_text(lost[0].text.replace("\n", " "), _MAX_REASON_BYTES)
            if len(lost) > 1:
                reason += f" (and {len(lost) - 1} more)"
            new_gaps = [gap for gap in gaps if gap.good_run == backup.tags.run]
            yield Pin.on(backup, earlier.time, reason, _ids_of_reporting_gaps(lost, new_gaps))
        elif _may_hide_a_loss(earlier.sizes(entry), sizes):
            yield Pin.on(backup, earlier.time, "files have gone, and its folders could not be compared")
        # Go further back only if this backup was never compared with its own predecessor: it may have
        # lost data itself without pinning anything.
        if was_compared(entry):
            return


def _may_hide_a_loss(before: Sizes, after: Sizes) -> bool:
    """Return whether a backed-up path has shrunk, and it cannot be told which of its folders have.

    A whole folder may then be gone unnoticed. The sizes inside a path (`entries`) are unknown in a backup of
    an older release, for example.
    """
    if before.entries is not None and after.entries is not None:
        return False
    return any(length - after.paths.get(path, 0) > NOISE_BYTES for path, length in before.paths.items())


def _ids_of_reporting_gaps(lost: Sequence[SizeLoss], gaps: Sequence[StoredGap]) -> set[str]:
    """Return the ids of the gaps that report these losses, so that accepting the gaps can release the pin.

    The result is empty if any loss has no gap that could be accepted.
    """
    ids: set[str] = set()
    for loss in lost:
        reporting = {gap.id for gap in gaps if _reports_loss(gap, loss)}
        if not reporting:
            return set()
        ids |= reporting
    return ids


def _reports_loss(gap: StoredGap, loss: SizeLoss) -> bool:
    """Return whether the gap covers this loss of size.

    It does if it is about the whole backup, the same database, or a path that contains or is inside the
    shrunk path.
    """
    if gap.code == SHRUNK and gap.subject == TOTAL:
        return True
    if loss.is_database:
        return gap.subject == loss.name or (gap.lost and gap.database == loss.name)
    if not gap.subject or not (gap.lost or gap.code == SHRUNK or gap.subject == loss.name):
        return False
    outer, inner = sorted((f"{gap.subject}/", f"{loss.name}/"), key=len)
    return inner.startswith(outer)


def pins_for_closed_gaps(earlier: EarlierBackups, gaps: Sequence[StoredGap]) -> Iterator[Pin]:
    """Yield a pin for the last good backup of each unaccepted gap that the new backup no longer has.

    A prune keeps that backup while the gap is open. But a gap can close although the lost data is not back,
    so the pin continues the protection. `gaps` are the gaps of the new backup.
    """
    if not earlier.comparable:
        return
    still_open = {(gap.key, gap.good_run) for gap in gaps}
    last = last_compared(earlier.comparable)
    closed: dict[str, list[str]] = defaultdict(list)  # ids of gaps, by the id of their last good backup
    for stored, gap in zip(earlier.gaps(last), last.gaps, strict=True):
        is_open = (stored.key, stored.good_run) in still_open
        if not is_open and gap.id not in earlier.accepted:
            closed[gap.last_without].append(gap.id)
    for entry in earlier.named:
        if ids := closed.get(entry.snapshot.id):
            yield Pin.on(entry.snapshot, earlier.time, f"gap {some_of(ids)} has closed", ids)


def record_pin(repository: Repository, earlier: EarlierBackups, pin: Pin, stall_seconds: float) -> None:
    """Store a pin, which keeps a prune from removing an earlier backup.

    The pin is a small snapshot of its own, so this also works in an append-only repository.
    """
    cluster = f"{earlier.tags.engine}/{earlier.tags.namespace}/{earlier.tags.cluster}"
    # The tags for engine, cluster and namespace stay empty; `subject` names the cluster instead.
    tags = SnapshotTags("", "", "", SnapshotType.PIN, subject=cluster, pin=pin.tag)
    with repository.save("hasteward/pin.txt", tags, earlier.time, stall_seconds=stall_seconds) as stream:
        stream.write(f"{pin.reason}\n".encode())
        stream.commit()
