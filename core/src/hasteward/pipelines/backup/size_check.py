"""Decide whether a new backup, one of its databases or one of its paths has shrunk enough for an alert.

This is a guess about what was intended. Retention does not depend on it; see `domain.snapshots.pins`.
"""

from __future__ import annotations

import glob
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from fnmatch import fnmatchcase
from itertools import chain, takewhile
from statistics import median_low
from typing import NamedTuple

from hasteward.domain.backups.history import last_compared
from hasteward.domain.backups.size_check import COMPARED_BACKUPS, has_collapsed, has_shrunk
from hasteward.domain.backups.sizes import (
    TOTAL,
    Sizes,
    describe_losses,
    is_fluctuating,
    is_steady,
    label,
    losses,
    path_of,
)
from hasteward.domain.events import Gap
from hasteward.domain.snapshots.gaps import SHRUNK, StoredGap, digest, new_gap
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotType
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import NO_DATA, exclusions, inclusions, selection_of
from hasteward.domain.units import size
from hasteward.pipelines.backup.previous_backups import EarlierBackups

#: a database that is dropped within this time was a copy or a test
_SHORT_LIFE = timedelta(days=14)
#: A database or path with fewer bytes than this raises no alert of its own.
_TRIVIAL_BYTES = 16 * 1024
#: The number of backups that show whether a size varies. With daily backups, it covers a weekly clean-up.
_OBSERVED_BACKUPS = 9
#: The maximum number of gaps about sizes. Their tag has to fit into one argument of restic.
_MAX_SIZE_GAPS = 10


class _SizeChange(NamedTuple):
    """The sizes of an earlier backup and of the new backup, both without the parts that are ignored."""

    before: Sizes
    after: Sizes


@dataclass(frozen=True, slots=True)
class SizeCheck:
    """The comparison of a new backup's `sizes` with the sizes of the earlier backups.

    A part is a database or a backed-up path, and an entry is a top-level file or folder in a path. `existing`
    are the databases that the new backup contains or reports a gap for; None if the engine has no databases.
    `explained` are the parts whose loss another gap reports. `may_shrink` are patterns for the parts that
    raise no alert.
    """

    earlier: EarlierBackups
    sizes: Sizes
    is_tree: bool
    existing: frozenset[str] | None
    explained: Collection[str]
    may_shrink: Collection[str]

    def gaps(self) -> list[StoredGap]:
        """Return the new backup's gaps about its size: earlier gaps that are still open, and new gaps.

        The size of the whole backup (`TOTAL`) is checked first. If that has just collapsed, one gap says so.
        Otherwise each database or path that has shrunk gets a gap of its own.
        """
        earlier = self.earlier
        # Recovered snapshots are of arbitrary moments, so they do not form a series.
        if not earlier.comparable or earlier.tags.type == SnapshotType.RECOVERED:
            return []
        last = last_compared(earlier.comparable)
        were_open = {gap.subject: gap for gap in self._open_gaps(last)}
        updated = [self._carry_over(gap, last) for gap in were_open.values()]
        still_open = [gap for gap in updated if gap is not None]
        if self._excludes_unknown_amount(last):
            return still_open
        if TOTAL not in were_open:
            collapse = self._total_size_gap()
            if collapse:
                return [collapse, *still_open]
        new = list(self._shrunk_parts())
        is_total_back = TOTAL in were_open and all(gap.subject != TOTAL for gap in still_open)
        if is_total_back:
            new += self._parts_not_back(were_open[TOTAL])
        by_key = {gap.key: gap for gap in still_open}
        free_slots = max(0, _MAX_SIZE_GAPS - len(still_open))
        for gap in new[:free_slots]:
            by_key.setdefault(gap.key, gap)
        return list(by_key.values())

    def _open_gaps(self, last: SnapshotEntry) -> list[StoredGap]:
        """Return the size gaps of the `last` backup that nobody has accepted."""
        earlier = self.earlier
        if earlier.tags.type != SnapshotType.BACKUP:
            return []
        return [gap for gap in earlier.gaps(last) if gap.code == SHRUNK and gap.id not in earlier.accepted]

    def _carry_over(self, open_gap: StoredGap, last: SnapshotEntry) -> StoredGap | None:
        """Return an open size gap of the `last` backup, updated with the sizes of the new backup.

        Return None if the gap is closed: half of the usual size is back, or the loss no longer counts. The
        gap keeps its id, unless the size has collapsed again since the last backup.
        """
        earlier = self.earlier
        last_good = earlier.of_run(open_gap.good_run)
        # The stored subject may be truncated, so the full name is found by the gap's key.
        names = (name for name in self.sizes.parts if digest(SHRUNK, name) == open_gap.key)
        name = next(names, open_gap.subject)
        if last_good and self._is_of_namesake(last_good):
            return None
        if name != TOTAL and self._is_ignored(name, is_database=bool(open_gap.database)):
            return None
        change = self._size_change(last_good or last)
        good_size = change.before.by_name.get(name, open_gap.usual)
        usual = min(open_gap.usual, good_size) if last_good else open_gap.usual
        if not has_shrunk(change.after.by_name.get(name, 0), usual):
            return None
        gap = self._new_size_gap(name, usual, last_good, change)
        gap = replace(
            gap, database=open_gap.database, good_run=open_gap.good_run, good_time=open_gap.good_time
        )
        # A second collapse gets a new id, so that accepting the first does not accept it too.
        before, after = self._size_change(last)
        if earlier.series and has_collapsed(after.by_name.get(name, 0), before.by_name.get(name)):
            return gap
        return replace(gap, id=open_gap.id, since=open_gap.since)

    def _is_of_namesake(self, good: SnapshotEntry) -> bool:
        """Return whether the backup `good` is of another cluster with the same name that is still in use.

        A recreated cluster is compared with the cluster that it has replaced. But if that other cluster was
        backed up again after this cluster's first backup, the two exist side by side, and their different
        sizes are no sign of a loss.
        """
        own = self.earlier.own
        if not own or good in own:
            return False
        oldest_own = own[-1]
        later = (entry for entry in self.earlier.named if entry.position > oldest_own.position)
        return any(entry.snapshot.tags.identity == good.snapshot.tags.identity for entry in later)

    def _total_size_gap(self) -> StoredGap | None:
        """Return a gap if the whole backup has less than half of its usual size, otherwise None.

        The usual size is the median of the recent backups, without short-lived databases and without data
        that is known to come and go.
        """
        has_no_data = self.earlier.tags.data == NO_DATA
        # `has_collapsed` tolerates the loss of a few bytes. A server without any data gets no tolerance.
        is_collapse = has_shrunk if has_no_data else has_collapsed
        backups = self._baseline_backups()[:COMPARED_BACKUPS]
        # Nearly always the listing shows that all is well, and no manifest has to be read.
        listed_sizes = [entry.snapshot.size or 0 for entry in backups]
        if not backups or not is_collapse(self.sizes.total, median_low(listed_sizes)):
            return None
        transient = self._short_lived(backups)
        if not has_no_data:
            transient |= self._varying(self._normal_history(TOTAL))
        changes = [self._size_change(entry, transient) for entry in backups]
        total = changes[0].after.total
        # Release 0.2.0 did not record the sizes of folders (`entries`). If a folder such as a cache is
        # left out of the newest size, those backups would look too large, so they are not used.
        has_entries = changes[0].before.entries is not None
        leaves_out = has_entries and changes[0].before.total < listed_sizes[0]
        comparable = (
            [change for change in changes if change.before.entries is not None] if leaves_out else changes
        )
        usual = median_low(change.before.total for change in comparable)
        if not is_collapse(total, usual):
            return None
        was_larger = [has_shrunk(total, change.before.total) for change in changes]
        newest_good = was_larger.index(True)
        return self._new_size_gap(TOTAL, usual, backups[newest_good], changes[newest_good])

    def _baseline_backups(self) -> list[SnapshotEntry]:
        """Return the earlier backups from which the usual size is calculated, newest first.

        This is called only while no alert about the total size is open. So if the data has shrunk in the
        past, that was accepted or harmless, and must not raise an alert now. The list therefore ends before
        the first backup that is more than twice as large as the last one.
        """
        backups = [entry for entry in self._normal_history(TOTAL) if entry.snapshot.size is not None]
        if not backups or not backups[0].records_gaps:
            # Older releases stored no alerts. If one made the last backup, a small size may be a real loss.
            return backups
        last_size = backups[0].snapshot.size or 0
        return list(takewhile(lambda older: not has_shrunk(last_size, older.snapshot.size), backups))

    def _normal_history(self, name: str) -> list[SnapshotEntry]:
        """Return the backups that show the normal size of `name`: a database, a path or `TOTAL`.

        The newest backup is always included. Older backups that reported a loss in `name` are left out, so
        that a past accident does not make the next one look ordinary.
        """
        history: list[SnapshotEntry] = []
        for entry in self.earlier.comparable:
            # Files saved as a tree and as one stream are not comparable: a stream's size includes headers.
            if entry.snapshot.is_tree != self.is_tree:
                continue
            if not history or not any(_affects_size_of(gap, name) for gap in self.earlier.gaps(entry)):
                history.append(entry)
        return history

    def _shrunk_parts(self) -> Iterator[StoredGap]:
        """Yield a gap for each database and path that was steady, and has halved since the last backup."""
        earlier = self.earlier
        # Only an escrow, the backup before a repair, has a `reason`. It does not know the user's
        # --may-shrink patterns, so it leaves the alert to the next backup.
        if earlier.tags.type != SnapshotType.BACKUP or earlier.tags.reason or not earlier.own:
            return
        last = earlier.first_readable(
            [entry for entry in earlier.comparable if not entry.snapshot.tags.reason]
        )
        if last is None or last.snapshot.is_tree != self.is_tree:
            return
        for name in self._halved_parts(self._size_change(last)):
            # Check again without the data that is known to come and go, such as a cache.
            older = [entry for entry in self._normal_history(name) if entry.position <= last.position]
            transient = self._varying(older)
            change = self._size_change(last, transient)
            history = [sizes.without(transient).parts.get(name, 0) for sizes in self._recent_sizes(older)]
            if name in self._halved_parts(change) and is_steady(history):
                yield self._new_size_gap(name, change.before.parts[name], last, change)

    def _parts_not_back(self, closed: StoredGap) -> list[StoredGap]:
        """Return a gap for each database or path that is still halved, although the total size is back.

        `closed` is the gap about the total size that has just ended. It may have ended only because something
        else has grown, which must not hide the loss.
        """
        good = self.earlier.of_run(closed.good_run)
        if good is None or good not in self.earlier.series:
            return []
        change = self._size_change(good)
        return [
            self._new_size_gap(name, change.before.parts[name], good, change)
            for name in self._halved_parts(change)
        ]

    def _halved_parts(self, change: _SizeChange) -> list[str]:
        """Return the databases and paths that have less than half of their earlier size, the largest first.

        Left out are tiny ones, those whose loss another gap has `explained`, and dropped databases, which
        only get a warning.
        """
        before, after = change.before.parts, change.after.parts
        candidates = (
            name for name in after if before.get(name, 0) >= _TRIVIAL_BYTES and name not in self.explained
        )
        halved = [name for name in candidates if has_shrunk(after[name], before[name])]
        return sorted(halved, key=before.__getitem__, reverse=True)

    def _recent_sizes(self, history: Sequence[SnapshotEntry]) -> list[Sizes]:
        """Return the sizes of the newest backups in `history` whose manifests can be read."""
        recent = history[:_OBSERVED_BACKUPS]
        return [self._size_change(entry).before for entry in recent if self.earlier.manifest(entry)]

    def _varying(self, history: Sequence[SnapshotEntry]) -> set[str]:
        """Return the names of the data that comes and goes in `history`, so that its shrinking is normal.

        These can be top-level files and folders (`entries`), or whole databases and paths (`parts`).
        """
        observed = self._recent_sizes(history)
        entry_sizes = [sizes.entries for sizes in observed if sizes.entries is not None]
        entry_names = set(chain.from_iterable(entry_sizes))
        varying_entries = _names_that_vary(entry_names, entry_sizes)
        # A path does not vary just because a cache in it does.
        part_sizes = [sizes.without(varying_entries).parts for sizes in observed]
        return varying_entries | _names_that_vary(self.sizes.parts, part_sizes)

    def _short_lived(self, baseline: Sequence[SnapshotEntry]) -> set[str]:
        """Return the databases of the `baseline` backups that were created recently and have been dropped.

        Such a database was a copy or a test, so its loss raises no alert. The search goes back in time: a
        dropped database is short-lived if a slightly older backup does not have it yet.
        """
        earlier = self.earlier
        if self.existing is None:
            return set()
        dropped: set[str] = set()
        short_lived: set[str] = set()
        for entry in self._normal_history(TOTAL):
            databases = earlier.databases(entry)
            if databases is None or entry.snapshot.empty:
                break
            # A database that is absent here did not exist yet, unless a gap says that it was missed.
            short_lived |= dropped - databases - {gap.subject for gap in entry.gaps}
            if entry in baseline:
                dropped |= databases - self.existing
            if earlier.time - entry.snapshot.time > _SHORT_LIFE:
                break
        return short_lived

    def _size_change(self, entry: SnapshotEntry, transient: Collection[str] = ()) -> _SizeChange:
        """Return the sizes of the earlier backup `entry` and of the new backup, made comparable.

        Both leave out the parts that are no longer selected, that may shrink, or that are named in
        `transient`.
        """
        before = self.earlier.sizes(entry)
        after = self.sizes
        if before.entries is None or after.entries is None:
            # An entry has to be left out of both backups, or of neither.
            before, after = replace(before, entries=None), replace(after, entries=None)
        ignored = set(transient)
        for sizes in (before, after):
            ignored.update(name for name in sizes.databases if self._is_ignored(name, is_database=True))
            ignored.update(name for name in sizes.paths if self._is_ignored(name, is_database=False))
            ignored.update(filter(self._is_silenced, sizes.entries or ()))
        return _SizeChange(before.without(ignored), after.without(ignored))

    def _is_ignored(self, part: str, *, is_database: bool) -> bool:
        """Return whether a database or path raises no alert, because it is not selected or may shrink."""
        is_selected = self.earlier.selected.holds(part) if is_database else part in self.sizes.paths
        return not is_selected or self._is_silenced(part)

    def _is_silenced(self, name: str) -> bool:
        """Return whether a ``--may-shrink`` pattern matches `name`.

        As with ``--exclude-path``, a pattern with a slash inside matches the full name, and any other pattern
        matches the last component.
        """
        for pattern in self.may_shrink:
            compared = name if "/" in pattern.rstrip("/") else name.rpartition("/")[2]
            if name == pattern or fnmatchcase(compared, pattern.rstrip("/")):
                return True
        return False

    def _excludes_unknown_amount(self, entry: SnapshotEntry) -> bool:
        """Return whether the new selection leaves out files or rows that the earlier backup `entry` has.

        Their size is not recorded, so the two backups cannot be compared. Whole databases and paths do not
        count here, because their sizes are known and can be subtracted.
        """
        earlier = self.earlier
        old = entry.snapshot
        new_selection = selection_of(earlier.tags.selection)
        excluded_databases = Selection(exclude_databases=earlier.selected.exclude_databases).excluded
        newly_excluded = set(exclusions(new_selection)) - set(old.excluded) - set(excluded_databases)
        if newly_excluded:
            return True
        old_databases = Selection.of(old.selection).included
        removed_paths = inclusions(old.selection) - set(new_selection) - set(old_databases)
        return bool(removed_paths) and not removed_paths <= earlier.sizes(entry).paths.keys()

    def _new_size_gap(
        self, name: str, usual: int, good: SnapshotEntry | None, change: _SizeChange
    ) -> StoredGap:
        """Create the gap which reports that `name` has shrunk from its `usual` size.

        `name` is a part, or `TOTAL` for the whole backup. `good` is the last backup before the loss, if
        known.
        """
        is_database = name in change.before.databases
        now = change.after.by_name.get(name, 0)
        text = f"{label(name, is_database=is_database)} has shrunk to {size(now)}; {size(usual)} are usual"
        all_losses = losses(change.before, change.after)
        inside = [loss for loss in all_losses if loss.name != TOTAL and name in {TOTAL, path_of(loss.name)}]
        if inside:
            text += f"; {describe_losses(inside)}"
        hint = "if data is lost, restore the last backup without this gap"
        # Suggest the narrowest pattern. There is none for the whole backup, whose name is "".
        culprit = inside[0].name if len(inside) == 1 else name
        if culprit:
            hint += f"; if its size normally varies, add --may-shrink {shlex.quote(glob.escape(culprit))}"
        event = Gap(SHRUNK, text, subject=name, database=name if is_database else "", hint=hint)
        gap = new_gap(event, self.earlier.tags, self.earlier.time, good.snapshot if good else None)
        return replace(gap, usual=usual)


def _names_that_vary(names: Collection[str], history: Sequence[Mapping[str, int]]) -> set[str]:
    """Return the names whose size goes up and down. `history` has each backup's sizes by name."""
    varying = set()
    for name in names:
        if is_fluctuating([sizes.get(name, 0) for sizes in history]):
            varying.add(name)
    return varying


def _affects_size_of(gap: StoredGap, name: str) -> bool:
    """Return whether the gap reports a loss that may affect the size of `name`, a part or `TOTAL`."""
    if gap.code == SHRUNK:
        return gap.subject in {TOTAL, name}
    return name != TOTAL and gap.lost and gap.subject == name
