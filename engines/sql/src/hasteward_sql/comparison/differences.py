"""The rows of a table that differ, matched by their key."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from enum import Enum
from typing import NamedTuple

from hasteward_sql.comparison.cancellation import Blocks, Surpluses, parts_needed, unmatched
from hasteward_sql.comparison.key_rule import KeyRule, holds_any, is_reset, repeated_numbers
from hasteward_sql.comparison.pairs import TablePair
from hasteward_sql.comparison.storage import NoSpace, Record, Spool, Storage
from hasteward_sql.comparison.tables import SEPARATOR, Table

_CREATE = """
CREATE TABLE IF NOT EXISTS differences (
  id INTEGER PRIMARY KEY, table_id INTEGER, key BLOB, older BLOB, newer BLOB, UNIQUE (table_id, key))
"""
_INSERT = "INSERT INTO differences (table_id, key, older, newer) VALUES (?, ?, ?, ?) "
#: Makes `_INSERT` an upsert that fills in the other side of a stored key. It writes nothing if the same side
#: has had the key already.
_MATCH = """
ON CONFLICT (table_id, key) DO UPDATE
SET older = coalesce(older, excluded.older), newer = coalesce(newer, excluded.newer)
WHERE (older IS NULL AND excluded.newer IS NULL) OR (newer IS NULL AND excluded.older IS NULL)
"""


class RowState(Enum):
    """What has become of a row. The value is the condition that selects such rows."""

    MISSING = "newer IS NULL"
    NEW = "older IS NULL"
    CHANGED = "older <> newer"
    #: only after `Differences.add_equal_rows`
    EQUAL = "older = newer"


class Row(NamedTuple):
    """The values of a row on each side, empty where it is absent. `id` is unique across all tables."""

    id: int
    older: list[bytes]
    newer: list[bytes]


class Differences:
    """The differences of one table. Unless `is_matched`, only `missing` and `new` are known."""

    def __init__(self, storage: Storage, pair: TablePair) -> None:
        self.pair = pair
        self.name = pair.newer.name
        self.id = storage.new_id()
        #: whether the rows of both sides could be paired by a unique key
        self.is_matched = False
        self.missing = 0
        self.changed = 0
        self.new = 0
        self.equal = 0
        #: for each column, the number of changed rows in which it differs
        self.columns = Counter[str]()
        self._older_count = 0
        #: whether the counter of the key will give out a key of the older side again
        self._repeats_a_key = False
        #: the new values of the changed rows; two kinds are enough to tell that they are not all alike
        self._edits: set[tuple[bytes, ...]] = set()
        self._storage = storage
        #: the snapshot's rows, if they are kept for `add_equal_rows`
        self._kept: Spool | None = None
        storage.sql.execute(_CREATE)

    def find(self, older: Spool, newer: Spool, *, keep_equal_rows: bool) -> None:
        """Find, store and count the table's missing, new and changed rows.

        Rows that are identical on both sides cancel out. The rest are stored in SQLite by key, and a key that
        both sides have is a changed row. Without a usable key, rows are only counted, as missing or new.

        Reading empties `older` and `newer`, but `keep_equal_rows` preserves `older` for `add_equal_rows`. So
        does a counter that went back. Raises NoSpace, with nothing stored.
        """
        self._older_count = older.rows
        self._repeats_a_key = self._has_repeated_key(older)
        keep_equal_rows |= self._repeats_a_key
        self._kept = older if keep_equal_rows else None
        batches = unmatched(
            self._storage,
            self._older_rows(older.blocks(keep=keep_equal_rows)),
            self._compared_columns(newer.blocks(), self.pair.newer),
            parts=parts_needed(older, newer),
        )
        written = 0
        try:
            with closing(batches):
                for one_sided_rows in batches:
                    self._count(one_sided_rows)
                    # An upsert: the older and the newer row with the same key end up in one record.
                    written += self._storage.write(_INSERT + _MATCH, self._records(one_sided_rows))
        except NoSpace:
            self._forget()
            raise
        # Fewer rows are written if a side has a key twice (a damaged index). Such rows cannot be paired.
        self.is_matched = bool(self.pair.key) and written == self.missing + self.new
        if not self.is_matched:
            self._forget()  # deletes the stored rows, so the loop below finds no changed row
        for row in self._select(RowState.CHANGED):
            self.changed += 1
            differing = self.pair.differing(row.older, row.newer)
            self.columns.update(differing)
            if len(self._edits) <= 1:
                self._edits.add(tuple(self.pair.pick(row.newer, differing)))
        # So far, each changed row was counted both as missing and as new.
        self.missing -= self.changed
        self.new -= self.changed

    def key_rule(self) -> KeyRule:
        """Return the rule that judges this table's rows, with the evidence that `find` has gathered."""
        got_same_values = len(self._edits) == 1
        changed_in_place = self.changed == self._older_count and not self.new
        return KeyRule(
            self.pair,
            counter_went_back=is_reset(self.pair, repeats_a_key=self._repeats_a_key, missing=self.missing),
            older_rows=self._older_count,
            missing=self.missing,
            has_one_update=self.changed > 1 and (got_same_values or changed_in_place),
        )

    def add_equal_rows(self) -> None:
        """Also store the rows that are equal on both sides, if `find` was told to keep them.

        The search for conflicts follows foreign keys through them, as from a changed customer through an
        equal cart to its missing items. All rows of the snapshot are inserted; those that differ are stored
        already, so only the equal ones are added.
        """
        if self._kept is None or not self.is_matched:
            return
        for lines in self._older_rows(self._kept.blocks()):
            records = [(self.id, self._key(line), line, line) for line in lines]
            self.equal += self._storage.write(_INSERT + "ON CONFLICT DO NOTHING", records)

    def has(self, state: RowState) -> bool:
        """Return whether a row is in this state."""
        counts = {
            RowState.MISSING: self.missing,
            RowState.NEW: self.new,
            RowState.CHANGED: self.changed,
            RowState.EQUAL: self.equal,
        }
        return counts[state] > 0

    def rows(self, state: RowState) -> Iterable[Row]:
        """Return the rows in this state, in the order of their keys."""
        return self._select(state) if self.has(state) else ()

    def _select(self, state: RowState) -> Iterator[Row]:
        """Yield this table's stored rows in `state`, by key. Unlike `rows`, it needs no counts yet."""
        query = f"SELECT id, older, newer FROM differences WHERE table_id = ? AND {state.value} ORDER BY key"  # noqa: S608 - our own words
        for row_id, older, newer in self._storage.sql.execute(query, (self.id,)):
            yield Row(row_id, _values(older), _values(newer))

    def _has_repeated_key(self, older: Spool) -> bool:
        """Return whether a counter will give out a key of `older` again. Usually no row has to be read."""
        for name, numbers in repeated_numbers(self.pair).items():
            position = self.pair.older.column_names.index(name)
            for lines in older.blocks(keep=True):
                if holds_any((line.split(SEPARATOR)[position] for line in lines), numbers):
                    return True
        return False

    def _older_rows(self, blocks: Blocks) -> Blocks:
        """Return the older side's rows in comparable form: shared columns only, and fractions padded."""
        blocks = self._compared_columns(blocks, self.pair.older)
        if not self.pair.zeros:
            return blocks
        return (list(map(self._with_zeros, lines)) for lines in blocks)

    def _with_zeros(self, line: bytes) -> bytes:
        """Pad an older row's values with zeros in the columns that have gained fractional digits.

        The newer dump spells ``1.5`` as ``1.50`` there, which must not count as a change.
        """
        values = line.split(SEPARATOR)
        for name, zeros in self.pair.zeros.items():
            position = self.pair.positions[name]
            if values[position][-1:].isdigit():  # neither NULL nor NaN
                values[position] += zeros
        return SEPARATOR.join(values)

    def _compared_columns(self, blocks: Blocks, table: Table) -> Blocks:
        """Reduce the rows of one side, defined by `table`, to the columns that are compared."""
        if table.column_names == self.pair.names:
            return blocks
        positions = [table.column_names.index(name) for name in self.pair.names]
        return (_narrowed(lines, positions) for lines in blocks)

    def _count(self, surpluses: Surpluses) -> None:
        """Add rows that only one side has to the counts of `missing` and `new` rows.

        `surpluses` maps each row to its number of copies on the older side, minus that on the newer side.
        """
        for surplus in surpluses.values():
            if surplus > 0:
                self.missing += surplus
            else:
                self.new -= surplus

    def _records(self, surpluses: Surpluses) -> Iterator[Record]:
        """Yield (table id, key, older row, newer row) to store for each row that only one side has.

        A row's number in `surpluses` is positive for the older side, and negative for the newer. The other
        side is None. A table without a key yields nothing, because its rows cannot be paired.
        """
        if not self.pair.key:
            return
        # rows that are stored in the order of their keys are read from far fewer pages
        for key, line in sorted((self._key(line), line) for line in surpluses):
            if surpluses[line] > 0:
                yield self.id, key, line, None
            else:
                yield self.id, key, None, line

    def _key(self, line: bytes) -> bytes:
        """Return a row's key as one value, by which the two sides are paired and sorted."""
        values = self.pair.pick(line.split(SEPARATOR), self.pair.key)
        return SEPARATOR.join(map(_sortable, values))

    def _forget(self) -> None:
        """Delete this table's stored rows. Its counts stay."""
        self._storage.sql.execute("DELETE FROM differences WHERE table_id = ?", (self.id,))


def _values(line: bytes | None) -> list[bytes]:
    """Split a stored row into its values; [] if this side of the comparison lacks the row."""
    return [] if line is None else line.split(SEPARATOR)


def _narrowed(lines: list[bytes], positions: Sequence[int]) -> list[bytes]:
    """Reduce each tab-separated row to the values at `positions`."""
    narrowed = []
    for line in lines:
        values = line.split(SEPARATOR)
        narrowed.append(SEPARATOR.join([values[position] for position in positions]))
    return narrowed


def _sortable(value: bytes) -> bytes:
    """Prefix a number with its length, so that bytewise order shows a reviewer 9 before 10."""
    return b"%02d %b" % (len(value) if value.isdigit() else 0, value)
