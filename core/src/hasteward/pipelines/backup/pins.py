"""Find the earlier backups that a new backup pins, and record the pins. See `domain.snapshots.pins`."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from hasteward.domain.backups.history import last_compared, was_compared
from hasteward.domain.backups.loss_history import History
from hasteward.domain.backups.losses import TABLE_KINDS, Comparison, SizeLoss, without_trivial
from hasteward.domain.backups.size_check import NOISE_BYTES
from hasteward.domain.backups.sizes import BackupPart
from hasteward.domain.backups.successors import family_of
from hasteward.domain.recovery.timeline import doubt_id
from hasteward.domain.snapshots.gaps import SHRUNK, StoredGap, digest, truncate_text
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotTags, SnapshotType
from hasteward.domain.snapshots.lost_data import DataKind, LostData
from hasteward.domain.snapshots.pins import Pin, PinnedPart
from hasteward.domain.units import some_of
from hasteward.pipelines.backup.previous_backups import MAX_MANIFEST_ATTEMPTS, EarlierBackups
from hasteward.pipelines.snapshots.holders import holder_of_copy
from hasteward.ports.repository import Repository

#: the maximum length of a pin's reason, in bytes
_MAX_REASON_BYTES = 200
#: A pin for more parts than this names none, and so lasts for its whole period. Every listing reads its tag.
_MAX_PINNED_PARTS = 300
#: A loss of more than this share is total. An installer brings back a few files.
_TOTAL_SHARE = 0.9


def pins_for_losses(
    earlier: EarlierBackups,
    compare: Callable[[SnapshotEntry], Comparison],
    history: History,
    gaps: Sequence[StoredGap],
) -> Iterator[Pin]:
    """Yield a pin for each backup of the series that has data which the new backup has, or may have, lost.

    A pin keeps a prune from removing the backup. `compare` compares the new backup with an earlier one, and
    `history` and `gaps` are those of the new backup. A backup whose manifest cannot be read is pinned to be
    safe, and the backup before it is compared instead.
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
        comparison = compare(entry)
        pins: list[Pin] = []
        if not comparison.is_trivial:
            pins += _pins_for(comparison, entry, earlier, history, gaps)
        elif _may_hide_a_loss(comparison):
            pins.append(
                Pin.on(backup, earlier.time, "files have gone, and its folders could not be compared")
            )
        if tables := comparison.refilled_tables:
            pins.append(Pin.on(backup, earlier.time, _reason_for_refilled(tables)))
        if pins and not backup.tags.identity and _is_total_loss(comparison):
            pins[0] = replace(pins[0], is_total=True)
        yield from pins
        # Go further back if this backup was never compared with its own predecessor, as it may have lost data
        # without pinning anything. An escrow has not carried the history on.
        if was_compared(entry) and not backup.tags.reason:
            return


def _pins_for(
    comparison: Comparison,
    compared: SnapshotEntry,
    earlier: EarlierBackups,
    history: History,
    gaps: Sequence[StoredGap],
) -> Iterator[Pin]:
    """Yield the pins for the losses since the backup `compared`.

    The losses that gaps report get a pin of their own, so that accepting these releases nothing else.
    """
    groups: dict[tuple[Snapshot, bool], list[SizeLoss]] = defaultdict(list)
    gap_ids: dict[Snapshot, set[str]] = defaultdict(set)
    for loss in comparison.losses:
        reporting = _ids_of_reporting_gaps(loss, history, gaps)
        for copy in loss.copies:
            holder = compared if copy.run == comparison.last.run else holder_of_copy(earlier, copy)
            backup = (holder or compared).snapshot
            groups[backup, bool(reporting)].append(loss)
            gap_ids[backup] |= reporting
    for (backup, is_reported), losses in groups.items():
        is_pinned_anyway = not is_reported and (backup, True) in groups
        are_tables = all(loss.kind in TABLE_KINDS for loss in losses)
        if is_pinned_anyway and are_tables and not without_trivial(losses):
            continue
        ids = gap_ids[backup] if is_reported else ()
        yield Pin.on(backup, earlier.time, _reason(losses), ids, _pinned_parts(losses, backup))


def _reason(losses: Sequence[SizeLoss]) -> str:
    largest = losses[0]
    text = LostData(largest.kind, *largest.part, largest.copy_to_restore.size, largest.after).text
    reason = truncate_text(text.replace("\n", " "), _MAX_REASON_BYTES)
    if largest.recurs:
        reason += ", as happens regularly"
    others = {loss.part for loss in losses} - {largest.part}
    if largest.after is None:  # The tables of a dropped database are no further losses.
        others = {part for part in others if part.owner != largest.part}
    return f"{reason} (and {len(others)} more)" if others else reason


def _reason_for_refilled(tables: Sequence[BackupPart]) -> str:
    names = some_of([f"{table.container}.{table.member}" for table in tables])
    return truncate_text(f"all rows were replaced in {names}".replace("\n", " "), _MAX_REASON_BYTES)


def _pinned_parts(losses: Sequence[SizeLoss], backup: Snapshot) -> list[PinnedPart]:
    """Return the parts for which `backup` is kept. The members of a rotation count as one part."""
    sizes: Counter[str] = Counter()
    recurring = set()
    for loss in without_trivial(losses) or losses:
        key = digest(*(family_of(loss.part) if loss.is_in_rotation else loss.part))[:8]
        sizes[key] += loss.copies[0].size
        # If a loss keeps two backups, the second must not displace the first.
        is_second_copy = any(copy.run == backup.tags.run for copy in loss.copies[1:])
        if loss.recurs and not is_second_copy:
            recurring.add(key)
    if len(sizes) > _MAX_PINNED_PARTS:
        return []
    return [PinnedPart(key, size, recurs=key in recurring) for key, size in sizes.items()]


def _is_total_loss(comparison: Comparison) -> bool:
    """Return whether nearly all data was in parts that have gone, shrunk or were refilled with other rows."""
    lost = set(comparison.refilled_tables)
    for loss in comparison.losses:
        if not (loss.recurs or loss.is_in_rotation or loss.part in comparison.heirs):
            lost.add(loss.part)
    sizes = {part: comparison.before.size(part) for part in comparison.leaves}
    return sum(sizes[part] for part in sizes.keys() & lost) > _TOTAL_SHARE * sum(sizes.values())


def _may_hide_a_loss(comparison: Comparison) -> bool:
    """Return whether a backed-up path has shrunk, and it cannot be told which of its folders have.

    A whole folder may then be gone unnoticed. The sizes inside a path are unknown in a backup of an older
    release, for example.
    """
    before, after = comparison.before, comparison.after
    for path in before.containers:
        is_opaque = before.kind(path) is DataKind.PATH and not comparison.has_members(path)
        if is_opaque and before.size(path) - after.size(path) > NOISE_BYTES:
            return True
    return False


def _ids_of_reporting_gaps(loss: SizeLoss, history: History, gaps: Sequence[StoredGap]) -> set[str]:
    """Return the ids of the gaps that report a loss, so that accepting the gaps can release its pin."""
    missing = history.missing.get(loss.part)
    runs = {copy.run for copy in loss.copies}
    ids = set()
    for gap in gaps:
        if gap.code == SHRUNK:
            is_reporting = (
                missing is not None and missing.gap == gap.key and missing.copy == loss.copy_to_restore
            )
        else:
            is_reporting = gap.good_run in runs and _covers(gap, loss)
        if is_reporting:
            ids.add(gap.id)
    return ids


def _covers(gap: StoredGap, loss: SizeLoss) -> bool:
    """Return whether an engine's gap is about the same database, or a path around or inside the lost one."""
    container, member = loss.part
    if loss.kind not in {DataKind.PATH, DataKind.FILE}:
        return bool(container) and (gap.subject == container or (gap.lost and gap.database == container))
    path = member or container
    if not gap.subject or not (gap.lost or gap.subject == path):
        return False
    outer, inner = sorted((f"{gap.subject}/", f"{path}/"), key=len)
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
            for snapshot_id in gap.needed_backups:
                closed[snapshot_id].append(gap.id)
    for entry in earlier.named:
        if ids := closed.get(entry.snapshot.id):
            yield Pin.on(entry.snapshot, earlier.time, f"gap {some_of(ids)} has closed", ids)


def pins_for_break(earlier: EarlierBackups) -> Iterator[Pin]:
    """Yield a pin for each backup whose commits the new backup may lack. Every restore names these."""
    for entry in earlier.left_behind():
        backup = entry.snapshot
        pin = Pin.on(backup, earlier.time, "later backups may lack its commits", [doubt_id(backup.tags.run)])
        yield replace(pin, left_by=earlier.tags.identity)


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
