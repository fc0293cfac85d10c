"""Decide whether a new backup, one of its databases or one of its paths has shrunk enough for an alert.

This is a guess about what was intended. Retention does not depend on it; see `domain.pins`.
"""

from __future__ import annotations

import glob
import shlex
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from fnmatch import fnmatchcase
from itertools import takewhile
from statistics import median_low
from typing import NamedTuple

from hasteward.domain.events import Gap
from hasteward.domain.gaps import SHRUNK, StoredGap, digest, new_gap
from hasteward.domain.history import last_compared
from hasteward.domain.selection import Selection
from hasteward.domain.shrink import COMPARED, has_collapsed, has_shrunk
from hasteward.domain.sizes import TOTAL, Sizes, described, is_steady, label, losses, path_of, varies
from hasteward.domain.snapshot import SnapshotEntry, SnapshotType
from hasteward.domain.tags import NO_DATA, exclusions, inclusions, selection_of
from hasteward.domain.units import size
from hasteward.pipelines.earlier import EarlierBackups

#: a database that is dropped within this time was a copy or a test
_SHORT_LIFE = timedelta(days=14)
#: a smaller database or path raises no alert of its own
_TRIVIAL = 16 * 1024
#: so many backups show whether a size varies; with a backup a day, that covers a weekly clean-up
_OBSERVED = 9
#: at most so many gaps are about sizes: the tag has to fit into one argument of restic
_NAMED = 10


class _SizeChange(NamedTuple):
    """The sizes of an earlier backup and of the new backup, both without what does not count."""

    before: Sizes
    after: Sizes


@dataclass(frozen=True, slots=True)
class SizeCheck:
    """Compares the `sizes` of a new backup with those of the earlier backups.

    `existing` are the databases that it has, or has a gap of; None if the engine has none. `explained` are
    the parts that have another gap for their loss. `may_shrink` are patterns for silenced parts.
    """

    earlier: EarlierBackups
    sizes: Sizes
    is_tree: bool
    existing: frozenset[str] | None
    explained: Collection[str]
    may_shrink: Collection[str]

    def gaps(self) -> list[StoredGap]:
        """Return the gaps that go on, and the new ones."""
        earlier = self.earlier
        # Recovered moments are in no order.
        if not earlier.comparable or earlier.tags.type == SnapshotType.RECOVERED:
            return []
        last = last_compared(earlier.comparable)
        were_open = {gap.subject: gap for gap in self._open_gaps(last)}
        lasting = list(filter(None, (self._continued(gap, last) for gap in were_open.values())))
        if self._excludes_unknown_amount(last):
            return lasting
        if TOTAL not in were_open and (collapse := self._collapse()):
            return [collapse, *lasting]
        new = list(self._shrunk_parts())
        if TOTAL in were_open and all(gap.subject != TOTAL for gap in lasting):
            new += self._parts_not_back(were_open[TOTAL])
        by_key = {gap.key: gap for gap in lasting}
        for gap in new[: max(0, _NAMED - len(lasting))]:
            by_key.setdefault(gap.key, gap)
        return list(by_key.values())

    def _open_gaps(self, last: SnapshotEntry) -> list[StoredGap]:
        earlier = self.earlier
        if earlier.tags.type != SnapshotType.BACKUP:
            return []
        return [gap for gap in earlier.gaps(last) if gap.code == SHRUNK and gap.id not in earlier.accepted]

    def _continued(self, lasting: StoredGap, last: SnapshotEntry) -> StoredGap | None:
        """Return the gap as it is now; None if half of the size is back, or the loss no longer counts."""
        earlier = self.earlier
        good = earlier.of_run(lasting.good_run)
        # The stored subject may be cut.
        names = (name for name in self.sizes.parts if digest(SHRUNK, name) == lasting.key)
        name = next(names, lasting.subject)
        if good and self._is_of_namesake(good):
            return None
        if name != TOTAL and self._is_ignored(name, is_database=bool(lasting.database)):
            return None
        change = self._change(good or last)
        usual = min(lasting.usual, change.before.by_name.get(name, lasting.usual)) if good else lasting.usual
        if not has_shrunk(change.after.by_name.get(name, 0), usual):
            return None
        gap = self._gap(name, usual, good, change)
        gap = replace(gap, database=lasting.database, good_run=lasting.good_run, good_time=lasting.good_time)
        # Whoever accepts the first collapse has not seen a further one.
        before, after = self._change(last)
        if earlier.series and has_collapsed(after.by_name.get(name, 0), before.by_name.get(name)):
            return gap
        return replace(gap, id=lasting.id, since=lasting.since)

    def _is_of_namesake(self, good: SnapshotEntry) -> bool:
        """A cluster that is still backed up was not replaced by this one."""
        own, identity = self.earlier.own, good.snapshot.tags.identity
        later = (entry for entry in self.earlier.named if own and entry.position > own[-1].position)
        return good not in own and any(entry.snapshot.tags.identity == identity for entry in later)

    def _collapse(self) -> StoredGap | None:
        """Return a gap if the whole backup has less than half of its usual size."""
        has_no_data = self.earlier.tags.data == NO_DATA
        is_collapse = has_shrunk if has_no_data else has_collapsed
        backups = self._baseline_backups()[:COMPARED]
        # Nearly always the listing shows that all is well, and no manifest has to be read.
        listed = [entry.snapshot.size or 0 for entry in backups]
        if not backups or not is_collapse(self.sizes.total, median_low(listed)):
            return None
        ordinary = self._short_lived(backups)
        if not has_no_data:
            ordinary |= self._varying(self._history(TOTAL))
        changes = [self._change(entry, ordinary) for entry in backups]
        total = changes[0].after.total
        # A backup of 0.2.0 has no entries, so a cache cannot be left out of its size.
        has_entries = changes[0].before.entries is not None
        leaves_out = has_entries and changes[0].before.total < listed[0]
        alike = [change for change in changes if change.before.entries is not None] if leaves_out else changes
        usual = median_low(change.before.total for change in alike)
        if not is_collapse(total, usual):
            return None
        newest_good = [has_shrunk(total, change.before.total) for change in changes].index(True)
        return self._gap(TOTAL, usual, backups[newest_good], changes[newest_good])

    def _baseline_backups(self) -> list[SnapshotEntry]:
        """Return the backups from which the usual size is calculated.

        If the last backup is much smaller than older ones and has no open gap for that, its size is the usual
        one, whatever a prune has left of the time between.
        """
        backups = [entry for entry in self._history(TOTAL) if entry.snapshot.size is not None]
        if not backups or not backups[0].records_gaps:
            return backups
        last = backups[0].snapshot.size or 0
        return list(takewhile(lambda entry: not has_shrunk(last, entry.snapshot.size), backups))

    def _history(self, name: str) -> list[SnapshotEntry]:
        """Return the last backup, and the older ones in which `name` was not reported to have shrunk.

        An accident that was repaired must not make the next accident look ordinary.
        """
        history: list[SnapshotEntry] = []
        for entry in self.earlier.comparable:
            # The size of a stream of files includes their headers.
            if entry.snapshot.is_tree != self.is_tree:
                continue
            if not history or not any(_is_about(gap, name) for gap in self.earlier.gaps(entry)):
                history.append(entry)
        return history

    def _shrunk_parts(self) -> Iterator[StoredGap]:
        """Yield a gap for each database and path that was steady, and has halved since the last backup."""
        earlier = self.earlier
        # An escrow does not know what is silenced, so it leaves the alert to the next backup.
        if earlier.tags.type != SnapshotType.BACKUP or earlier.tags.reason or not earlier.own:
            return
        last = earlier.first_readable(
            [entry for entry in earlier.comparable if not entry.snapshot.tags.reason]
        )
        if last is None or last.snapshot.is_tree != self.is_tree:
            return
        for name in self._halved(self._change(last)):
            older = [entry for entry in self._history(name) if entry.position <= last.position]
            ordinary = self._varying(older)
            change = self._change(last, ordinary)
            history = [sizes.without(ordinary).parts.get(name, 0) for sizes in self._observed(older)]
            if name in self._halved(change) and is_steady(history):
                yield self._gap(name, change.before.parts[name], last, change)

    def _parts_not_back(self, closed: StoredGap) -> list[StoredGap]:
        """The total size can be back because something else has grown."""
        good = self.earlier.of_run(closed.good_run)
        if good is None or good not in self.earlier.series:
            return []
        change = self._change(good)
        return [self._gap(name, change.before.parts[name], good, change) for name in self._halved(change)]

    def _halved(self, change: _SizeChange) -> list[str]:
        """Return the parts that have halved, the largest first. A dropped database is only a warning."""
        before, after = change.before.parts, change.after.parts
        candidates = (
            name for name in after if before.get(name, 0) >= _TRIVIAL and name not in self.explained
        )
        halved = [name for name in candidates if has_shrunk(after[name], before[name])]
        return sorted(halved, key=before.__getitem__, reverse=True)

    def _observed(self, history: Sequence[SnapshotEntry]) -> list[Sizes]:
        readable = filter(self.earlier.manifest, history[:_OBSERVED])
        return [self._change(entry).before for entry in readable]

    def _varying(self, history: Sequence[SnapshotEntry]) -> set[str]:
        """Return the entries and parts that have shrunk and come back before, without an alert."""
        observed = self._observed(history)
        entries = [sizes.entries for sizes in observed if sizes.entries is not None]
        varying = {name for name in set().union(*entries) if varies([own.get(name, 0) for own in entries])}
        # A path does not vary just because a cache in it does.
        parts = [sizes.without(varying).parts for sizes in observed]
        return varying | {name for name in self.sizes.parts if varies([own.get(name, 0) for own in parts])}

    def _short_lived(self, baseline: Sequence[SnapshotEntry]) -> set[str]:
        """Return the databases of the `baseline` backups that came recently, and have gone again."""
        earlier = self.earlier
        if self.existing is None:
            return set()
        seen: set[str] = set()
        short_lived: set[str] = set()
        for entry in self._history(TOTAL):
            held = earlier.databases(entry)
            if held is None or entry.snapshot.empty:
                break
            short_lived |= seen - held - {gap.subject for gap in entry.gaps}
            if entry in baseline:
                seen |= held - self.existing
            if earlier.time - entry.snapshot.time > _SHORT_LIFE:
                break
        return short_lived

    def _change(self, entry: SnapshotEntry, ordinary: Collection[str] = ()) -> _SizeChange:
        before, after = self.earlier.sizes(entry), self.sizes
        if before.entries is None or after.entries is None:
            # An entry has to be left out of both backups, or of neither.
            before, after = replace(before, entries=None), replace(after, entries=None)
        ignored = set(ordinary)
        for sizes in (before, after):
            ignored.update(name for name in sizes.databases if self._is_ignored(name, is_database=True))
            ignored.update(name for name in sizes.paths if self._is_ignored(name, is_database=False))
            ignored.update(filter(self._is_silenced, sizes.entries or ()))
        return _SizeChange(before.without(ignored), after.without(ignored))

    def _is_ignored(self, part: str, *, is_database: bool) -> bool:
        is_selected = self.earlier.selected.holds(part) if is_database else part in self.sizes.paths
        return not is_selected or self._is_silenced(part)

    def _is_silenced(self, name: str) -> bool:
        """A pattern matches the full name or its last component, as ``--exclude-path`` does."""
        for pattern in self.may_shrink:
            compared = name if "/" in pattern.rstrip("/") else name.rpartition("/")[2]
            if name == pattern or fnmatchcase(compared, pattern.rstrip("/")):
                return True
        return False

    def _excludes_unknown_amount(self, entry: SnapshotEntry) -> bool:
        """Whether the new backup leaves out files or rows that `entry` has. Their size is not recorded."""
        earlier, old = self.earlier, entry.snapshot
        new = selection_of(earlier.tags.selection)
        databases = Selection(exclude_databases=earlier.selected.exclude_databases).excluded
        if set(exclusions(new)) - {*old.excluded, *databases}:
            return True
        removed = inclusions(old.selection) - {*new, *Selection.of(old.selection).included}
        return bool(removed) and not removed <= earlier.sizes(entry).paths.keys()

    def _gap(self, name: str, usual: int, good: SnapshotEntry | None, change: _SizeChange) -> StoredGap:
        is_database = name in change.before.databases
        now = change.after.by_name.get(name, 0)
        text = f"{label(name, is_database=is_database)} has shrunk to {size(now)}; {size(usual)} are usual"
        inside = [
            loss for loss in losses(*change) if loss.name != TOTAL and name in {TOTAL, path_of(loss.name)}
        ]
        if inside:
            text += f"; {described(inside)}"
        hint = "if data is lost, restore the last backup without this gap"
        if culprit := inside[0].name if len(inside) == 1 else name:
            hint += f"; if it always comes and goes, add --may-shrink {shlex.quote(glob.escape(culprit))}"
        event = Gap(SHRUNK, text, subject=name, database=name if is_database else "", hint=hint)
        gap = new_gap(event, self.earlier.tags, self.earlier.time, good.snapshot if good else None)
        return replace(gap, usual=usual)


def _is_about(gap: StoredGap, name: str) -> bool:
    """Whether the gap reports a loss that the size of `name` may show."""
    if gap.code == SHRUNK:
        return gap.subject in {TOTAL, name}
    return name != TOTAL and gap.lost and gap.subject == name
