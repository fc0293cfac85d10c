"""Follow the rows of tables that may be queues, until they have stayed through several backups.

A job that waits during one backup is gone at the next, and nobody misses it. By size, it looks like the
only row of a table of settings.
"""

from __future__ import annotations

from hasteward.domain.backups.loss_history import RECENT_BACKUPS, History, NewRows
from hasteward.domain.backups.size_check import NOISE_BYTES
from hasteward.domain.backups.sizes import BackupPart, Sizes
from hasteward.domain.backups.successors import have_like_columns
from hasteward.domain.snapshots.lost_data import DataKind


def first_history(sizes: Sizes) -> History:
    """Return the history of a series' first backup, in which all rows are new."""
    return History(new_rows=tables_with_new_rows(Sizes({}), sizes, History()))


def tables_with_new_rows(before: Sizes, after: Sizes, known: History) -> dict[BackupPart, NewRows]:
    """Return the possible queues of which no row has been in the last `RECENT_BACKUPS` backups."""
    tables = {}
    for table in after.samples:
        if may_be_queue(table, after, known) and (rows := _new_rows(table, before, after, known)):
            tables[table] = rows
    return tables


def may_be_queue(table: BackupPart, sizes: Sizes, known: History) -> bool:
    """Return whether a table is tiny, or has filled again by itself after a loss."""
    if not sizes.sample(table) or sizes.kind(table) is DataKind.FILE:
        return False
    loss = known.missing.get(table)
    is_filling = loss is not None and not loss.was_alerted
    return sizes.size(table) <= NOISE_BYTES or table in known.regrown_sizes or is_filling


def _new_rows(table: BackupPart, before: Sizes, after: Sizes, known: History) -> NewRows | None:
    """Return for how long the oldest rows of a table have been there. None means that they have stayed."""
    sample = after.sample(table)
    earlier = known.new_rows.get(table)
    loss = known.missing.get(table)
    if loss and loss.sample & sample:
        return None  # They were restored.
    if earlier is None:
        # A deletion can change the whole sample, and must not excuse its own next step.
        has_lost_rows = after.size(table) < before.size(table)
        has_old_rows = before.sample(table) & sample or have_like_columns(table, table, before, after)
        return None if has_lost_rows or has_old_rows else NewRows(1, sample)
    remaining = earlier.sample & sample
    if not remaining and not have_like_columns(table, table, before, after):
        return NewRows(1, sample)
    backups = earlier.backups + 1
    return NewRows(backups, remaining or sample) if backups < RECENT_BACKUPS else None
