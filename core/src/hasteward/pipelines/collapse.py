"""Decide whether the size of a new backup has collapsed, or is still not back."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from itertools import takewhile

from hasteward.domain.events import Gap
from hasteward.domain.gaps import SHRUNK, StoredGap, new_gap
from hasteward.domain.history import last_compared
from hasteward.domain.selection import Selection
from hasteward.domain.shrink import COMPARED, has_collapsed, has_shrunk, usual_size
from hasteward.domain.snapshot import SnapshotEntry, SnapshotFilter, SnapshotType
from hasteward.domain.tags import EXCLUDED, NO_DATA, exclusions, selection_of
from hasteward.domain.units import size, some_of
from hasteward.pipelines.earlier import EarlierBackups

#: a database that is dropped within this time was a copy or a test
_SHORT_LIFE = timedelta(days=14)


@dataclass(frozen=True, slots=True)
class SizeCheck:
    """Of a new backup with `size` bytes. `existing` are the databases that it has, or has a gap of."""

    earlier: EarlierBackups
    size: int
    is_tree: bool
    existing: frozenset[str] | None

    def gap(self) -> StoredGap | None:
        """None if the size is as it should be."""
        backups = self._compared()
        if not backups or self.earlier.tags.type == SnapshotType.RECOVERED:  # moments are in no order
            return None
        last = last_compared(backups)
        if lasting := self._open_in(last):
            return self._continued(lasting, last)
        # the size of a stream of files includes their headers
        backups = self._sound([entry for entry in backups if entry.snapshot.is_tree == self.is_tree])
        if not self._has_collapsed(_usual(backups)) or (excluded := self._newly_excluded(last)) is None:
            return None
        backups = self._without_short_lived(backups)
        usual = _usual(backups)
        if not self._has_collapsed(usual - excluded):
            return None
        good = next(entry for entry in backups if has_shrunk(self.size, entry.snapshot.size))
        return self._new(usual - excluded, good)

    def _has_collapsed(self, usual: int) -> bool:
        return (has_shrunk if self.earlier.tags.data == NO_DATA else has_collapsed)(self.size, usual)

    def _compared(self) -> list[SnapshotEntry]:
        """Its series; else the one that it continues with another selection; else that of a cluster whose
        place it may have taken.
        """
        earlier, selection = self.earlier, self.earlier.tags.selection
        if not earlier.series and (continued := next(filter(self._continues, earlier.own), None)):
            selection = continued.snapshot.tags.selection
        return [entry for entry in earlier.own or earlier.named if entry.snapshot.tags.selection == selection]

    def _continues(self, entry: SnapshotEntry) -> bool:
        """Whether it is of the same job, or names nothing but what the new backup names."""
        job = self.earlier.tags.schedule_name
        old, new = _included(entry.snapshot.tags.selection), _included(self.earlier.tags.selection)
        return bool(job and job == entry.snapshot.tags.schedule_name) or (old <= new if old else not new)

    def _open_in(self, last: SnapshotEntry) -> StoredGap | None:
        earlier = self.earlier
        if earlier.tags.type != SnapshotType.BACKUP:
            return None
        collapses = (gap for gap in earlier.gaps(last) if gap.code == SHRUNK)
        return next((gap for gap in collapses if gap.id not in earlier.accepted), None)

    def _continued(self, lasting: StoredGap, last: SnapshotEntry) -> StoredGap | None:
        earlier = self.earlier
        good = next((entry for entry in earlier.named if entry.snapshot.tags.run == lasting.good_run), None)
        usual = lasting.usual
        if good and not earlier.series:
            usual = min(usual, (good.snapshot.size or 0) - (self._newly_excluded(good) or 0))
        if not has_shrunk(self.size, usual) or (good and self._is_of_namesake(good)):
            return None
        gap = replace(self._new(usual, good), good_run=lasting.good_run, good_time=lasting.good_time)
        # whoever accepts the first collapse has not seen a further one
        is_worse = earlier.series and has_collapsed(self.size, last.snapshot.size)
        return gap if is_worse else replace(gap, id=lasting.id, since=lasting.since)

    def _is_of_namesake(self, good: SnapshotEntry) -> bool:
        """A cluster that is still backed up was not replaced by this one."""
        own, identity = self.earlier.own, good.snapshot.tags.identity
        later = (entry for entry in self.earlier.named if own and entry.position > own[-1].position)
        return good not in own and any(entry.snapshot.tags.identity == identity for entry in later)

    def _sound(self, backups: Sequence[SnapshotEntry]) -> list[SnapshotEntry]:
        """Those that tell the usual size. If the last one is much smaller than older ones and has no open
        gap for that, its size is the usual one, whatever a prune has left of the time between.
        """
        older = (entry for entry in backups[1:] if all(gap.code != SHRUNK for gap in entry.gaps))
        sound = [entry for entry in (*backups[:1], *older) if entry.snapshot.size is not None]
        if not sound or not sound[0].records_gaps:
            return sound
        last = sound[0].snapshot.size or 0
        return list(takewhile(lambda entry: not has_shrunk(last, entry.snapshot.size), sound))

    def _newly_excluded(self, entry: SnapshotEntry) -> int | None:
        """How many of its bytes the new selection leaves out; None if that is not known."""
        earlier, old = self.earlier, entry.snapshot
        if old.tags.selection == earlier.tags.selection:
            return 0
        new = selection_of(earlier.tags.selection)
        paths = _included(old.tags.selection) - {*new, *Selection.of(old.selection).included}
        by_name = Selection(exclude_databases=earlier.selected.exclude_databases).excluded
        if paths or {*exclusions(new)} - {*old.excluded, *by_name}:
            return None
        names = {name for name in earlier.databases(entry) or () if not earlier.selected.holds(name)}
        manifest = earlier.manifest(entry) if names else None
        sections = [section for section in (manifest.sections if manifest else ()) if section.name in names]
        return sum(section.length for section in sections) if sections or not names else None

    def _without_short_lived(self, backups: Sequence[SnapshotEntry]) -> list[SnapshotEntry]:
        """Pass over the backups with a database that came recently and has gone again."""
        earlier = self.earlier
        gone = {name for entry in backups[:COMPARED] for name in self._gone(entry)}
        first = 0
        for place, entry in enumerate(backups if gone else ()):
            held = earlier.databases(entry)
            if held is None or entry.snapshot.empty:
                break
            had = {name for name in gone if name in held or any(gap.subject == name for gap in entry.gaps)}
            if had != gone:
                first, gone = place, had
            if not gone or earlier.time - entry.snapshot.time > _SHORT_LIFE:
                break
        return list(backups[first:])

    def _gone(self, entry: SnapshotEntry | None) -> list[str]:
        if entry is None or self.existing is None:
            return []
        gone = (self.earlier.databases(entry) or frozenset()) - self.existing
        return sorted(filter(self.earlier.selected.holds, gone))

    def _new(self, usual: int, good: SnapshotEntry | None) -> StoredGap:
        earlier = self.earlier
        text = f"the backup has shrunk to {size(self.size)}; {size(usual)} are usual"
        if gone := self._gone(good):
            text += f"; database {some_of(gone)} has gone"
        event = Gap(SHRUNK, text, hint="if data is lost, restore the last backup without this gap")
        return replace(
            new_gap(event, earlier.tags, earlier.time, good.snapshot if good else None), usual=usual
        )


def _usual(backups: Sequence[SnapshotEntry]) -> int:
    return usual_size(backups[:COMPARED], SnapshotFilter(), but="") or 0


def _included(selection: str) -> set[str]:
    return {name for name in selection_of(selection) if not name.startswith(EXCLUDED)}
