"""Learn which files are a cache.

A cache fills with files of new names, so none of its files ever grows back. Their family does: the files of
like name. A family counts as a cache once it was emptied and new files have filled it again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from functools import cached_property

from hasteward.domain.backups.loss_history import History, MissingPart
from hasteward.domain.backups.size_check import NOISE_BYTES, has_shrunk
from hasteward.domain.backups.sizes import BackupPart, Sizes
from hasteward.domain.backups.successors import family_of, file_family_sizes

#: A family is emptied if it has less than this share left, so it has to double to be back at half its size.
_EMPTIED = 0.25


class Caches:
    """The families of files in two backups. `known` is the history of the earlier one, made at `last_time`.

    `is_restored` says whether a missing part is back with its old data.
    """

    def __init__(
        self,
        before: Sizes,
        after: Sizes,
        known: History,
        last_time: int,
        is_restored: Callable[[BackupPart, MissingPart], bool],
    ) -> None:
        self._before = before
        self._after = after
        self._known = known
        self._last_time = last_time
        self._is_restored = is_restored
        self._sizes_before = file_family_sizes(before, before.by_part)
        self._sizes_after = file_family_sizes(after, after.by_part)

    def has(self, part: BackupPart) -> bool:
        """Return whether the part is a file of a cache that is not far larger than when it was emptied."""
        family = family_of(part)
        size = max(self._sizes_before[family], self._just_lost[family])
        return family != part and self._known.comes_and_goes(family, size)

    def may_have(self, part: BackupPart) -> bool:
        """Return whether the part's family is a cache, or becomes one if it fills again."""
        family = family_of(part)
        return family in self._known.emptied or family in self._known.regrown

    @cached_property
    def regrown(self) -> dict[BackupPart, int]:
        """The emptied families that new files have just filled again, with the size that they had."""
        # An open gap states the size of what is left, which must include the new files.
        in_gaps = self._missing_sizes(lambda _, loss: bool(loss.gap))
        return {
            family: size
            for family, size in self._unrestored.items()
            if family not in in_gaps and not has_shrunk(self._sizes_after[family], size)
        }

    @cached_property
    def emptied(self) -> dict[BackupPart, int]:
        """The families that are empty or nearly so, with the size that they had."""
        # Files that outlive the others are no cache, however small their share is.
        stayed = file_family_sizes(self._after, self._after.by_part.keys() & self._before.by_part.keys())
        just_emptied = {
            family: size
            for family, size in self._sizes_before.items()
            if self._sizes_after[family] < _EMPTIED * size and stayed[family] <= NOISE_BYTES
        }
        still_empty = {
            family: size for family, size in self._unrestored.items() if family not in self.regrown
        }
        return just_emptied | still_empty

    @cached_property
    def mistaken(self) -> list[BackupPart]:
        """The families that are no cache after all, because most of their lost files have been restored."""
        return [
            family
            for family, size in self._restored.items()
            if family in self._sizes_after and not has_shrunk(size, self._known.regrown_sizes.get(family, 0))
        ]

    @cached_property
    def _unrestored(self) -> Mapping[BackupPart, int]:
        """The families that were emptied before, and of which no file has just been restored."""
        return {family: size for family, size in self._known.emptied.items() if family not in self._restored}

    @cached_property
    def _restored(self) -> Counter[BackupPart]:
        return self._missing_sizes(self._is_restored)

    @cached_property
    def _just_lost(self) -> Counter[BackupPart]:
        """The bytes that each family has lost in the earlier backup, without an alert."""
        return self._missing_sizes(lambda _, loss: loss.is_pending and loss.since == self._last_time)

    def _missing_sizes(self, counts: Callable[[BackupPart, MissingPart], bool]) -> Counter[BackupPart]:
        """Return the bytes of the missing parts for which `counts` holds, by family."""
        sizes: Counter[BackupPart] = Counter()
        for part, loss in self._known.missing.items():
            if counts(part, loss):
                sizes[family_of(part)] += loss.copy.size
        return sizes
