"""Decide which parts are expected to shrink: queues, logs, and parts of which a person has accepted a loss.

Each needs evidence from earlier backups. That a part has shrunk before is none: the first loss may have been
an accident too. Moved tables and replaced files are in `successors`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import cached_property
from itertools import product

from hasteward.domain.backups.loss_history import MEMORY_SECONDS, AcceptedLoss, History
from hasteward.domain.backups.queues import is_queue
from hasteward.domain.backups.size_check import has_shrunk
from hasteward.domain.backups.sizes import BackupPart, Sizes
from hasteward.domain.backups.successors import family_of
from hasteward.domain.snapshots.lost_data import DataKind

#: A folder has only lost a log if the log had this share of the lost bytes.
_LOG_SHARE = 0.9
#: What an accepted loss has left counts as nothing if it is less than this share.
_LEFTOVER = 0.1


class ExpectedLosses:
    """What the history, which is `known` at the backup `before`, expects of the backup `after` at `now`."""

    def __init__(self, before: Sizes, after: Sizes, known: History, now: int) -> None:
        self._before = before
        self._after = after
        self._known = known
        self._now = now

    def has(self, part: BackupPart, recent_size: int) -> bool:
        """Return whether the part may shrink from its recent size without an alert."""
        # A loss that is too large to be expected must not pass because it takes two backups.
        size = max(recent_size, self._pending_sizes[part])
        if is_queue(part, size, self._known, self._now) or self._is_log(part, size):
            return True
        return self._is_accepted(part, size) or self._is_accepted_family(part)

    def _is_log(self, part: BackupPart, size: int) -> bool:
        """Return whether the part is, or is mostly, a file that has been cut and has grown back before."""
        largest = self._before.largest_files.get(part)
        if largest is None or not self._known.comes_and_goes(part, size):
            return False
        # Earlier releases did not record which file of a folder was cut.
        cut_file = self._known.cut_files.get(part)
        is_same_file = cut_file is None or cut_file == largest.path
        lost = self._before.size(part) - self._after.size(part)
        is_most = not has_shrunk(largest.size, self._before.size(part)) and largest.size >= _LOG_SHARE * lost
        return is_same_file and is_most

    def _is_accepted(self, part: BackupPart, size: int) -> bool:
        accepted = self._known.accepted.get(part)
        return accepted is not None and _repeats(accepted, size, self._after.size(part))

    def _is_accepted_family(self, part: BackupPart) -> bool:
        """Return whether the part is a file, and the loss of files of like name was accepted."""
        if not self._known.accepted or not _is_file(part, self._before, self._after):
            return False
        family = family_of(part)
        accepted = self._known.accepted.get(family)
        size = self._families_before[family]
        return accepted is not None and _repeats(accepted, size, self._families_after[family])

    @cached_property
    def _pending_sizes(self) -> Counter[BackupPart]:
        missing = self._known.missing
        return Counter({part: loss.copy.size for part, loss in missing.items() if loss.is_pending})

    @cached_property
    def _families_before(self) -> Counter[BackupPart]:
        """The bytes of each family of files in the last backup, with those that it had only just lost."""
        sizes = _family_sizes(self._before, self._before.by_part)
        for part, size in self._pending_sizes.items():
            if part not in self._before.by_part:
                sizes[family_of(part)] += size
        return sizes

    @cached_property
    def _families_after(self) -> Counter[BackupPart]:
        return _family_sizes(self._after, self._after.by_part)

    def next_accepted(
        self, *, repeated: Iterable[BackupPart], restored: Iterable[BackupPart]
    ) -> dict[BackupPart, AcceptedLoss]:
        """Return the accepted losses that the new backup carries on.

        `repeated` are the parts with an expected loss. A part that was `restored` was missed after all.
        """
        if not self._known.accepted:
            return {}
        renewed = _with_families(repeated)
        withdrawn = _with_families(restored)
        accepted = {}
        for part, loss in self._known.accepted.items():
            time = self._now if part in renewed else loss.time
            if part not in withdrawn and self._now - time <= MEMORY_SECONDS:
                accepted[part] = loss._replace(time=time)
        return accepted


def is_allowed_to_shrink(part: BackupPart, patterns: Collection[str], *, is_path: bool) -> bool:
    """Return whether one of the patterns of ``--may-shrink`` names the part, or its database or path.

    As with ``--exclude-path``, a pattern with a slash inside matches the full name, and any other pattern
    matches the last component.
    """
    names = [part.container]
    if part.member:
        names.append(part.member)
    if part.member and not is_path:
        names += [f"{part.container}.{part.member}", part.member.rpartition(".")[2]]
    for name, pattern in product(names, patterns):
        compared = name if "/" in pattern.rstrip("/") else name.rpartition("/")[2]
        if name == pattern or fnmatchcase(compared, pattern.rstrip("/")):
            return True
    return False


def with_accepted_gaps(known: History, last: Sizes, gaps: Collection[str]) -> History:
    """Return the history of the `last` backup after a person has accepted the `gaps` with these keys."""
    losses = {part: loss for part, loss in known.missing.items() if loss.gap in gaps}
    if not losses:
        return known
    accepted = dict(known.accepted)
    lost_by_family: Counter[BackupPart] = Counter()
    for part, loss in losses.items():
        if loss.kind is DataKind.FILE and part not in last.by_part:
            lost_by_family[family_of(part)] += loss.copy.size
        else:
            accepted[part] = AcceptedLoss(loss.copy.size, loss.left, loss.since)
    # Files that have come since the loss were not left by it.
    left = _family_sizes(last, last.by_part.keys() - known.arrivals.keys())
    time = max(loss.since for loss in losses.values())
    for family, lost in lost_by_family.items():
        accepted[family] = AcceptedLoss(lost + left[family], left[family], time)
    return replace(known, accepted=accepted)


def _repeats(accepted: AcceptedLoss, size: int, left: int) -> bool:
    """Return whether shrinking from `size` to `left` is like an accepted loss, and not its continuation."""
    has_refilled = has_shrunk(accepted.left, size)
    leaves_as_much = accepted.left < _LEFTOVER * accepted.size or not has_shrunk(left, accepted.left)
    return has_refilled and leaves_as_much and not has_shrunk(accepted.size, size)


def _is_file(part: BackupPart, *backups: Sizes) -> bool:
    kinds = [sizes.member_kinds.get(part.container) for sizes in backups]
    return bool(part.member) and DataKind.FILE in kinds


def _family_sizes(sizes: Sizes, parts: Iterable[BackupPart]) -> Counter[BackupPart]:
    """Return, by family, the bytes of those `parts` that are files or folders."""
    families: Counter[BackupPart] = Counter()
    for part in parts:
        if _is_file(part, sizes):
            families[family_of(part)] += sizes.size(part)
    return families


def _with_families(parts: Iterable[BackupPart]) -> set[BackupPart]:
    return {name for part in parts for name in (part, family_of(part))}
