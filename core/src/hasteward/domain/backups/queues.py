"""Find the tables that are queues: most of their keys have been replaced by others from backup to backup.

Changing values say nothing, and neither does a table that only grows, only shrinks, or loses a few rows. A
table whose keys stay stops being a queue, so that one clean-up does not excuse a later accident.
"""

from __future__ import annotations

from collections.abc import Container
from typing import NamedTuple

from hasteward.domain.backups.loss_history import MEMORY_SECONDS, RECENT_SECONDS, History, Turnover
from hasteward.domain.backups.size_check import NOISE_BYTES, has_shrunk
from hasteward.domain.backups.sizes import BackupPart, Sizes
from hasteward.domain.snapshots.lost_data import DataKind

#: Each replacement of its keys makes a table a queue for this many more backups in which its keys stay.
_CREDIT = 2
_MAX_CREDIT = 14
_NO_TURNOVER = Turnover(frozenset(), rows=0, since=0)


class KeySample(NamedTuple):
    """The smallest `checksums` among the keys of a table's `rows`."""

    checksums: frozenset[str]
    rows: int

    def covered_by(self, other: KeySample) -> set[str]:
        """Return the checksums that the `other` sample would have too, if its table had these keys."""
        if len(other.checksums) >= other.rows:
            return set(self.checksums)
        largest = max(other.checksums)
        return {checksum for checksum in self.checksums if checksum <= largest}

    def gone_from(self, other: KeySample) -> set[str]:
        """Return the checksums of the keys that the `other` table surely lacks."""
        return self.covered_by(other) - other.checksums

    def are_mostly_gone_from(self, other: KeySample) -> bool:
        """Return whether the `other` table lacks at least half of these keys, as far as samples can tell."""
        gone = len(self.gone_from(other))
        # One key of a full sample may have been deleted by chance.
        is_enough = gone > 1 or 0 < len(self.checksums) <= 2 * gone
        return is_enough and 2 * gone >= len(self.covered_by(other))

    def are_replaced_by(self, later: KeySample) -> bool:
        """Return whether at least half of these keys have gone, and half of the `later` keys are new."""
        return self.are_mostly_gone_from(later) and later.are_mostly_gone_from(self)


def keys_of(table: BackupPart, sizes: Sizes) -> KeySample | None:
    """Return the sample of a table's keys, or None if they are unknown."""
    rows = sizes.row_count(table)
    if rows is None or (rows and table not in sizes.keys):
        return None
    return KeySample(sizes.keys.get(table, frozenset()), rows)


def is_queue(table: BackupPart, size: int, known: History, now: int) -> bool:
    """Return whether a table of this size is a queue according to the earlier backups."""
    turnover = known.turnovers.get(table, _NO_TURNOVER)
    # The rows of a table that is purged every week stay for longer than its credit lasts.
    is_due_for_purge = 0 < size <= 2 * turnover.purged and now - turnover.since <= RECENT_SECONDS
    return turnover.credit > 0 or is_due_for_purge


def next_turnovers(
    before: Sizes,
    after: Sizes,
    known: History,
    now: int,
    *,
    heirs: Container[BackupPart],
    restored: Container[BackupPart],
) -> dict[BackupPart, Turnover]:
    """Return the turnovers that the new backup carries on.

    `heirs` are the tables that rows have moved to, and `restored` those that seem to have their rows back.
    """
    turnovers = {}
    changed = {table for table, keys in before.keys.items() if keys != after.keys.get(table)}
    filled = {table for table in after.row_counts if not before.size(table)}
    for table in {*known.turnovers, *changed, *filled}:
        loss = known.missing.get(table)
        has_old_rows = loss is not None and bool(loss.sample & after.sample(table))
        turnover = _followed(table, before, after, known, now)
        has_new_keys = turnover.since == now and turnover.credit > 0
        if has_old_rows or table in heirs or (table in restored and not has_new_keys):
            continue
        if _is_first_job(table, before, after) and not (loss and loss.was_alerted):
            turnover = turnover._replace(credit=max(turnover.credit, 1), since=now)
        has_lost_keys = _has_lost_keys(KeySample(turnover.keys, turnover.rows), keys_of(table, after))
        memory = MEMORY_SECONDS if turnover.credit else RECENT_SECONDS
        if (turnover.credit or turnover.purged or has_lost_keys) and now - turnover.since <= memory:
            turnovers[table] = turnover
    return turnovers


def _followed(table: BackupPart, before: Sizes, after: Sizes, known: History, now: int) -> Turnover:
    """Return the turnover of a table, one backup later."""
    old = keys_of(table, before)
    new = keys_of(table, after)
    turnover = known.turnovers.get(table, _NO_TURNOVER)
    if not turnover.keys and old and old.rows:
        turnover = turnover._replace(keys=old.checksums, rows=old.rows, since=now)
    if not after.size(table):
        return turnover
    if new and _are_replaced(KeySample(turnover.keys, turnover.rows), old, new):
        credit = min(turnover.credit + _CREDIT, _MAX_CREDIT)
        purged = _purged_bytes(table, before, after, known, since=turnover.since)
        return Turnover(new.checksums, new.rows, now, credit, purged)
    is_first_sample = old is None and new is not None
    if is_first_sample or _has_lost_keys(old, new):
        return turnover
    return turnover._replace(credit=max(turnover.credit - 1, 0))


def _are_replaced(followed: KeySample, old: KeySample | None, new: KeySample) -> bool:
    """Return whether the `new` keys have replaced the `followed` ones, or the `old` of the last backup."""
    if old and not old.rows:
        # The table was empty in between, so even samples of very different tables can be compared.
        return bool(followed.checksums) and not followed.checksums & new.checksums
    return followed.are_replaced_by(new) or (old is not None and old.are_replaced_by(new))


def _has_lost_keys(old: KeySample | None, new: KeySample | None) -> bool:
    return old is not None and new is not None and bool(old.gone_from(new))


def _purged_bytes(table: BackupPart, before: Sizes, after: Sizes, known: History, *, since: int) -> int:
    """Return the size from which a table has shrunk `since` a time; 0 if it has not."""
    if has_shrunk(after.size(table), before.size(table)):
        return before.size(table)
    if loss := known.missing.get(table):
        return loss.copy.size
    return known.regrown_sizes.get(table, 0) if known.regrown.get(table, 0) > since else 0


def _is_first_job(table: BackupPart, before: Sizes, after: Sizes) -> bool:
    """Return whether a table that had no keys has a trivial few. They may be gone by the next backup."""
    return before.measures(table) and not before.size(table) and 0 < after.size(table) <= NOISE_BYTES


def turnovers_after_upgrade(
    older: Sizes, last: Sizes, known: History, now: int
) -> dict[BackupPart, Turnover]:
    """Return the queues among the tables of two backups by a release that sampled no keys.

    The keys of a table have differed if it was emptied and has filled with other rows. Those of a tiny table
    have if no row and no column has stayed.
    """
    turnovers = {}
    for table, sample in last.samples.items():
        columns = last.columns.get(table, frozenset())
        has_stayed = sample & older.sample(table) or columns & older.columns.get(table, frozenset())
        has_new_rows = older.measures(table) and last.size(table) <= NOISE_BYTES and not has_stayed
        has_rows = bool(sample) and last.kind(table) is not DataKind.FILE
        if has_rows and (has_new_rows or known.comes_and_goes(table, last.size(table))):
            turnovers[table] = _NO_TURNOVER._replace(since=now, credit=1)
    return turnovers
