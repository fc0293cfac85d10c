"""Copy snapshots from one repository to another."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import replace

from hasteward_restic.lock_guard import LockGuard
from hasteward_restic.locks import run_locking
from hasteward_restic.pair import reading_from
from hasteward_restic.process import Launcher

#: the kernel limits the arguments to 2 MiB
_IDS_AT_ONCE = 20_000
_SNAPSHOT_START = re.compile(rb"^snapshot ([0-9a-f]{8}) of ", re.MULTILINE)
_PERCENTAGE = re.compile(rb"([0-9.]+)%  *\d+ / \d+ packs")


def copy(source: Launcher, target: Launcher, sizes: Mapping[str, int], tell: Callable[[int], None]) -> None:
    """Copy snapshots in the order of `sizes`, which maps their full ids to their sizes in bytes.

    `tell` is called with the bytes copied so far. A snapshot appears in the target only when it is complete.
    After a killed run, data that restic had already added to the index, which it writes every 10 minutes, is
    not copied again.
    """
    pair = reading_from(target, source)
    guard = LockGuard(target)
    ids = list(sizes)
    copied_bytes = 0
    for start in range(0, len(ids), _IDS_AT_ONCE):
        batch = {snapshot_id: sizes[snapshot_id] for snapshot_id in ids[start : start + _IDS_AT_ONCE]}
        listening = replace(pair, listen=_progress_listener(batch, copied_bytes, tell))
        with guard.writing(listening) as watched:
            # --no-lock applies only to the source; the target is locked
            run_locking(watched, ["copy", "--no-lock", *batch], doing="copying snapshots")
            guard.require_locks()
        copied_bytes += sum(batch.values())


def _progress_listener(
    sizes: Mapping[str, int], bytes_before: int, tell: Callable[[int], None]
) -> Callable[[bytes], None]:
    """Return a listener that estimates the copied bytes from restic's output, and passes them to `tell`.

    `sizes` are the snapshots of this batch by id, and `bytes_before` is the total of earlier batches. Restic
    prints ``snapshot 1a2b3c4d of ...`` when it starts a snapshot, then ``50.00%  1 / 2 packs``.
    """
    size_by_short_id = {snapshot_id[:8].encode(): size for snapshot_id, size in sizes.items()}

    def listen(printed: bytes) -> None:
        starts = list(_SNAPSHOT_START.finditer(printed))
        if not starts:
            return
        *finished_sizes, current_size = (size_by_short_id.get(start[1], 0) for start in starts)
        percentages = _PERCENTAGE.findall(printed, starts[-1].end())
        percent = float(percentages[-1]) if percentages else 0
        tell(bytes_before + sum(finished_sizes) + int(current_size * percent / 100))

    return listen
