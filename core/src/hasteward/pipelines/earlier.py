"""The backups before a new one, and what they hold."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Sequence
from datetime import datetime
from functools import cached_property

from hasteward.domain.contents import databases_in, probes
from hasteward.domain.events import Gap
from hasteward.domain.gaps import StoredGap, accepted_ids, stored_gaps
from hasteward.domain.history import by_selection, last_compared, own_backups, was_compared
from hasteward.domain.manifest import Manifest
from hasteward.domain.selection import Selection
from hasteward.domain.shrink import NOISE
from hasteward.domain.sizes import Sizes, path_of, sizes_of
from hasteward.domain.snapshot import Snapshot, SnapshotEntry, SnapshotFilter, SnapshotTags, entries
from hasteward.domain.tags import EXCLUDED, inclusions, selection_of
from hasteward.pipelines.manifests import ManifestReader

#: so many of the newest manifests may be read, and only a few of the older: each takes a start of restic
_RECENT = 15
#: so many backups are tried in search of a manifest that can be read
TRIED = 3


class EarlierBackups:
    """Those before the backup with these `tags`, newest first: `named` at its path, `own` of its cluster, and
    `series` with its selection too. One that was not compared says nothing about gaps, and is only in
    `whole_series`.
    """

    def __init__(
        self,
        listed: Sequence[Snapshot],
        *,
        tags: SnapshotTags,
        path: str,
        time: datetime,
        accepted: Collection[str],
        manifests: ManifestReader,
    ) -> None:
        self.tags, self.path, self.time = tags, path, time
        self.selected = Selection.of(selection_of(tags.selection))
        self.accepted = {*accepted, *accepted_ids(listed)}
        wanted = SnapshotFilter(tags.engine, tags.namespace, tags.cluster, tags.type, path)
        proven = [entry for entry in entries(listed, time) if entry.proven and wanted.matches(entry.snapshot)]
        own = own_backups(proven, tags.identity)
        self.whole_series = by_selection(own).get(tags.selection, [])
        self.named = list(filter(was_compared, proven))
        self.own = list(filter(was_compared, own))
        self.series = list(filter(was_compared, self.whole_series))
        self._listed = {snapshot.id: snapshot for snapshot in listed}
        self._manifests = manifests
        older = (self.own[place] for place in probes([entry.snapshot.size for entry in self.own]))
        self._readable = {entry.manifest_id for entry in (*self.own[:_RECENT], *self.series[:1], *older)}

    @cached_property
    def comparable(self) -> list[SnapshotEntry]:
        """The backups to compare the new backup with. Normally these are its own series. If the selection has
        changed or the cluster was created again, they are the previous series.
        """
        selection = self.tags.selection
        if not self.series and (continued := next(filter(self._is_continued, self.own), None)):
            selection = continued.snapshot.tags.selection
        return by_selection(self.own or self.named).get(selection, [])

    def _is_continued(self, entry: SnapshotEntry) -> bool:
        """Whether the backup is of the same job, or names nothing but what the new backup names."""
        job = self.tags.schedule_name
        if job and job == entry.snapshot.tags.schedule_name:
            return True
        old, new = inclusions(entry.snapshot.selection), inclusions(selection_of(self.tags.selection))
        return old <= new if old else not new

    def of_run(self, run: str) -> SnapshotEntry | None:
        """The backup that this run has made, if it is still there."""
        return next((entry for entry in self.named if entry.snapshot.tags.run == run), None)

    def first_readable(self, backups: Sequence[SnapshotEntry]) -> SnapshotEntry | None:
        """The newest of `backups` that is sound, and whose manifest can be read."""
        sound = [entry for entry in backups if not entry.damaged]
        return next(filter(self.manifest, sound[:TRIED]), None)

    def sizes(self, entry: SnapshotEntry) -> Sizes:
        """The sizes of a backup; only the total if its manifest cannot be read."""
        manifest = self.manifest(entry)
        return sizes_of(manifest) if manifest else Sizes(entry.snapshot.size or 0)

    def last_with_entry(self, name: str, last: SnapshotEntry) -> SnapshotEntry:
        """Return `last`, or a pinned backup if the top-level file or folder `name` had gone by then."""
        if path_of(name) not in self.sizes(last).paths:
            return last
        pinned = [entry for entry in self.comparable if entry.pins and entry.position < last.position]
        for entry in (last, *pinned[:_RECENT]):
            if self.sizes(entry).by_name.get(name, 0) > NOISE:
                return entry
        return last

    def gaps(self, entry: SnapshotEntry) -> tuple[StoredGap, ...]:
        """As they are stored."""
        return stored_gaps(self._listed[entry.manifest_id])

    def lasting(self) -> dict[str, StoredGap]:
        """By key, the gaps of the series' last backup, and of the other series that have a later one."""
        found: dict[str, StoredGap] = {}
        for selection, series in by_selection(self.own).items():
            found |= {gap.key: gap for gap in (*self.gaps(series[0]), *self.gaps(last_compared(series)))}
            if selection == self.tags.selection:
                break
        return found

    def distinct(self) -> list[SnapshotEntry]:
        """The sound ones of the cluster, but only the newest of those that are alike: there may be thousands,
        and as many gaps.
        """
        found: dict[Hashable, SnapshotEntry] = {}
        for entry in (entry for entry in self.own if not entry.damaged):
            tags = self._listed[entry.manifest_id].tags
            holding = tags.databases or (entry.manifest_id in self._readable and entry.manifest_id)
            found.setdefault((tags.selection, holding, *(gap.id for gap in entry.gaps)), entry)
        return list(found.values())

    def covers(self, entry: SnapshotEntry, gap: Gap) -> bool:
        """Whether it was asked for the subject of the gap."""
        old, new = entry.snapshot, selection_of(self.tags.selection)
        if gap.database:
            return not Selection.of(old.selection).lacks(self.selected.only((gap.database,)))
        return {*old.selection} <= {*new} and all(name[0] == EXCLUDED for name in {*new} - {*old.selection})

    def manifest(self, entry: SnapshotEntry) -> Manifest | None:
        """None if it cannot be read, which must not cost the new backup."""
        return self._manifests.read(entry)

    def is_unreadable(self, entry: SnapshotEntry) -> bool:
        """Whether reading its manifest has failed."""
        return self._manifests.has_failed(entry)

    def databases(self, entry: SnapshotEntry) -> frozenset[str] | None:
        """The databases in it; None if that is not known."""
        if tag := self._listed[entry.manifest_id].tags.databases:
            return frozenset(selection_of(tag))
        manifest = self.manifest(entry) if entry.manifest_id in self._readable else None
        return databases_in(manifest.catalog) if manifest else None

    def expected(self) -> set[str]:
        """Implements `DumpOptions.expected`. Nobody reads what an escrow says, so it does not count."""
        names = {gap.database for gap in self.lasting().values() if gap.lost and gap.database}
        for entry in (*self.series, *self.own):
            if not entry.snapshot.tags.reason:
                names.update(self.databases(entry) or ())
                # there may be lost ones among the gaps that have no name
                if not (self.is_unreadable(entry) or any(gap.lost and not gap.subject for gap in entry.gaps)):
                    break
        return set(filter(self.selected.holds, names))
