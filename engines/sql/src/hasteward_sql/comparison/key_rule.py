"""Decides whether two rows with the same key are the same row. Pure.

After TRUNCATE or a reset counter, new rows get the keys of lost rows. If they passed for edited rows, a new
user would get an administrator's values, or a new order would go to an old customer. ``diff --rows`` and the
restore of a table both ask this rule.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property

from hasteward_sql.comparison.pairs import TablePair
from hasteward_sql.comparison.tables import NULL

#: NULL and the empty string identify no row
_NO_VALUE = frozenset({NULL, b""})
#: the names of columns that usually change with every update, also with that of the key
UPDATE_STAMP = re.compile(r"update|modified", re.IGNORECASE)
#: an accidental UPDATE seldom sets more columns
_FEW_COLUMNS = 2


class Sameness(Enum):
    """What is known about two rows that have the same key."""

    #: the rows are equal, or another unique value shows that they are one row
    SAME = auto()
    #: probably an ordinary update, but nothing proves that
    UNCONFIRMED = auto()
    #: a unique value has changed, which casts doubt only on the links to the row
    UNIQUE_CHANGED = auto()
    #: the key is in doubt: it may have been given to another row
    REUSED = auto()


@dataclass(frozen=True)
class KeyRule:
    """The rule for one table, with the evidence that concerns all its rows.

    `missing` of the `older_rows` have a key that the newer side lacks. `doubted_columns` refer to a table
    whose keys are in doubt, so their values confirm nothing. `has_one_update` means that the changed rows
    look like the work of one UPDATE.
    """

    pair: TablePair
    counter_went_back: bool
    older_rows: int
    missing: int
    doubted_columns: frozenset[str] = frozenset()
    has_one_update: bool = False

    @property
    def lost_most_keys(self) -> bool:
        """Whether more than half of the older keys are gone."""
        return 2 * self.missing > self.older_rows

    @property
    def doubts_changed_rows(self) -> bool:
        """Whether the table shows a sign that keys were given out again."""
        return self.counter_went_back or self.lost_most_keys

    @property
    def doubts_equal_rows(self) -> bool:
        """Whether the table was filled anew, so that a new row can equal a lost row, as empty carts do."""
        return self.counter_went_back and self.lost_most_keys

    def judge(self, older: Sequence[bytes], newer: Sequence[bytes]) -> Sameness:
        """Return what is known about the two rows that have one key."""
        unique_matches = self._unique_matches(older, newer)
        is_confirmed = any(unique_matches)
        if older == newer:
            return Sameness.UNCONFIRMED if self.doubts_equal_rows and not is_confirmed else Sameness.SAME
        # A unique value does not outweigh the counter, because it may be derived from the key: INV-0001.
        if self.counter_went_back:
            return Sameness.REUSED
        if is_confirmed:
            return Sameness.SAME
        if self.lost_most_keys:
            return Sameness.REUSED
        return Sameness.UNIQUE_CHANGED if unique_matches else Sameness.UNCONFIRMED

    def looks_like_another(self, older: Sequence[bytes], newer: Sequence[bytes]) -> bool:
        """Return whether an unconfirmed row differs too much for an ordinary update.

        That is the only sign left once the counter has passed the old keys, or the other lost rows are back.
        """
        pair = self.pair
        differing = pair.differing(older, newer)
        is_small_edit = sum(not UPDATE_STAMP.search(name) for name in differing) <= _FEW_COLUMNS
        if len(differing) == len(pair.names) - len(pair.key):
            was_cleared = _NO_VALUE.issuperset(pair.pick(newer, differing))
            is_ordinary = was_cleared or (is_small_edit and self.has_one_update)
            return not is_ordinary and self.judge(older, newer) is not Sameness.SAME
        return not is_small_edit and self.judge(older, newer) is Sameness.UNIQUE_CHANGED

    def _unique_matches(self, older: Sequence[bytes], newer: Sequence[bytes]) -> list[bool]:
        """Return, for each other unique key that has a value in both rows, whether that value is the same."""
        pair = self.pair
        matches = []
        for key in self._other_unique_keys:
            old_values = pair.pick(older, key)
            new_values = pair.pick(newer, key)
            if _NO_VALUE.isdisjoint(old_values + new_values):
                matches.append(pair.folded(key, old_values) == pair.folded(key, new_values))
        return matches

    @cached_property
    def _other_unique_keys(self) -> list[tuple[str, ...]]:
        """The unique keys that can confirm a row. One that contains the row's key is unique by that alone."""
        pair = self.pair
        declared = pair.older.keys + pair.older.nullable_keys + pair.newer.keys + pair.newer.nullable_keys
        usable = []
        for key in dict.fromkeys(declared):
            contains_row_key = set(key) >= set(pair.key)
            if pair.compares(key) and not contains_row_key and self.doubted_columns.isdisjoint(key):
                usable.append(key)
        return usable


def repeated_numbers(pair: TablePair) -> dict[str, range]:
    """Return, by key column, the numbers that its counter had passed in the snapshot and will give again."""
    repeated = {}
    for name in pair.key:
        older_next = pair.older.column(name).next_number
        newer_next = pair.newer.column(name).next_number
        if older_next is not None and newer_next is not None and newer_next < older_next:
            repeated[name] = range(newer_next, older_next)
    return repeated


def holds_any(values: Iterable[bytes], numbers: range) -> bool:
    """Return whether one of a column's older `values` is among the `numbers` that its counter gives again.

    Only then has the counter gone back. A lower value alone proves nothing: the sequences of a standby and of
    a recovered server run ahead of their rows.
    """
    return any(value.isdigit() and int(value) in numbers for value in values)


def is_reset(pair: TablePair, *, repeats_a_key: bool, missing: int) -> bool:
    """Return whether the counter of the table's key went back. `repeats_a_key` is from `holds_any`.

    A counter that fills only part of a key may restart by design, as in (year, number). No row is lost then.
    """
    return repeats_a_key and (len(pair.key) == 1 or missing > 0)
