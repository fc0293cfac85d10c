"""The backups that precede a new backup, and what they contain."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Sequence
from dataclasses import replace
from datetime import datetime
from functools import cached_property

from hasteward.domain.backups.contents import backups_to_probe
from hasteward.domain.backups.history import by_selection, last_compared, own_backups, was_compared
from hasteward.domain.backups.sizes import WHOLE, Sizes, comparable_sizes, sizes_of
from hasteward.domain.events import Gap
from hasteward.domain.hosts.machine import differ_in_domain
from hasteward.domain.recovery.timeline import Timeline
from hasteward.domain.snapshots.dump_catalog import DumpCatalog
from hasteward.domain.snapshots.forks import ForkedBranch, forked_branches, history_tag
from hasteward.domain.snapshots.gaps import FORKED, StoredGap, acceptance_times, accepted_ids, stored_gaps
from hasteward.domain.snapshots.listing import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    SnapshotTags,
    entries,
    history_tags,
    on_branch,
    proven_backups,
)
from hasteward.domain.snapshots.log_chains import cluster_of, log_chains
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.relation import NOW
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import EXCLUDED, inclusions, selection_of
from hasteward.pipelines.snapshots.manifests import ManifestReader

#: The number of recent manifests that may be read. Older ones are only sampled: each read starts restic.
_RECENT_MANIFESTS = 15
#: the number of backups that are tried in search of a manifest that can be read
MAX_MANIFEST_ATTEMPTS = 3


def _without_fork_gaps(entry: SnapshotEntry, fork: ForkedBranch | None) -> SnapshotEntry:
    """Return the entry on the branch `fork`, with only the gaps that its manifest has stored."""
    if entry.fork is None and fork is None:
        return entry
    return replace(entry, fork=fork, gaps=tuple(gap for gap in entry.gaps if gap.code != FORKED))


def _left_behind(timeline: Timeline, new: Snapshot) -> list[SnapshotEntry]:
    return timeline.left_behind(replace(timeline.backup_state(new), time=NOW))


class EarlierBackups:
    """The proven backups that precede the new backup with these `tags`. All lists are newest first.

    A backup that could not be compared with its own predecessors says nothing about gaps, so only
    `whole_series` includes it.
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
        """Pick from the `listed` snapshots the predecessors of the new backup with these `tags` and `path`.

        `accepted` are ids of gaps that the caller accepts, in addition to those recorded in the repository.
        """
        self.tags = tags
        self.path = path
        self.time = time
        self.selected = Selection.of(selection_of(tags.selection))
        self.accepted = {*accepted, *accepted_ids(listed)}
        wanted = SnapshotFilter(tags.engine, tags.namespace, tags.cluster, tags.type, path)
        proven = [entry for entry in entries(listed, time) if entry.proven and wanted.matches(entry.snapshot)]
        new = Snapshot(id="", time=time, path=path, tags=tags, tree="")
        proven = [
            entry for entry in proven if not differ_in_domain(entry.snapshot.identifiers, new.identifiers)
        ]
        given_up = acceptance_times(listed) | dict.fromkeys(accepted, time)
        with_new = [*proven_backups(proven), new]
        forks = forked_branches(with_new, given_up, history_tags(proven))
        #: the tag `history` of the new backup's manifest
        self.history_tag = history_tag(with_new, history_tags(proven))
        self._new = new
        self._on_all_branches = proven
        #: the new backup's branch, if it has a rival
        self.fork = forks.get(new.id)
        # A stale primary must not be compared with the real one, which would report or close its losses.
        with_forks = (_without_fork_gaps(entry, forks.get(entry.snapshot.id)) for entry in proven)
        proven = on_branch(with_forks, self.fork)
        own = own_backups(proven, tags.identity)
        self.whole_series = by_selection(own).get(tags.selection, [])
        #: the backups at the same path, including those of other clusters with the same name
        self.named = [entry for entry in proven if was_compared(entry)]
        #: the backups of the cluster with the new backup's identity
        self.of_this_cluster = [entry for entry in own if was_compared(entry)]
        #: the backups of this cluster that have the same selection as the new backup
        self.series = [entry for entry in self.whole_series if was_compared(entry)]
        #: the ids by which a person can give up a branch that has backups
        self.branch_ids = {fork.id for fork in forks.values()}
        self._listed = {snapshot.id: snapshot for snapshot in listed}
        self._manifests = manifests
        # Reading a manifest starts restic, so only the recent ones and a sample of the rest may be read.
        sizes = [entry.snapshot.size for entry in self.of_this_cluster]
        sample = [self.of_this_cluster[index] for index in backups_to_probe(sizes)]
        worth_reading = self.of_this_cluster[:_RECENT_MANIFESTS] + self.series[:1] + sample
        self._manifests_worth_reading = {entry.manifest_id for entry in worth_reading}

    @cached_property
    def comparable(self) -> list[SnapshotEntry]:
        """The backups to compare the new backup with.

        Normally these are its own series. If the selection has changed or the cluster was recreated, they
        are the previous series.
        """
        selection = self.tags.selection
        if not self.series:
            for entry in self.of_this_cluster:
                if self._is_continued(entry):
                    selection = entry.snapshot.tags.selection
                    break
        return by_selection(self.of_this_cluster or self.named).get(selection, [])

    def _is_continued(self, entry: SnapshotEntry) -> bool:
        """Return whether the new backup is the successor of `entry`, although it selects different data.

        It is if both are of the same scheduled job, or if it still includes every database or path that
        `entry` included by name. A backup of everything, which names nothing, is only continued by another
        such backup.
        """
        job = self.tags.schedule_name
        if job and job == entry.snapshot.tags.schedule_name:
            return True
        old = inclusions(entry.snapshot.selection)
        new = inclusions(selection_of(self.tags.selection))
        return old <= new if old else not new

    def left_behind(self) -> list[SnapshotEntry]:
        """Return the backups whose commits the new backup may lack, because the server has gone back."""
        # A backup that could not list its predecessors has pinned none of them.
        compared = [entry for entry in self._on_all_branches if was_compared(entry)]
        if not _left_behind(Timeline(compared), self._new):
            return []
        # Saved logs may have the evidence that the backups lack. They are decoded only now, which takes time.
        return _left_behind(
            Timeline(compared, log_chains([*self._listed.values()], cluster_of(self._new))), self._new
        )

    def of_run(self, run: str) -> SnapshotEntry | None:
        """Return the backup that the run with this id has made, or None if it is gone."""
        return next((entry for entry in self.named if entry.snapshot.tags.run == run), None)

    def first_readable(self, backups: Sequence[SnapshotEntry]) -> SnapshotEntry | None:
        """Return the newest undamaged backup whose manifest can be read. Only the first few are tried."""
        intact = [entry for entry in backups if not entry.damaged]
        for entry in intact[:MAX_MANIFEST_ATTEMPTS]:
            if self.manifest(entry):
                return entry
        return None

    def sizes(self, entry: SnapshotEntry, compared_with: Manifest | None = None) -> Sizes:
        """Return the sizes of a backup; only the total if its manifest cannot be read."""
        manifest = self.manifest(entry)
        if manifest is None:
            return Sizes({WHOLE: entry.snapshot.size or 0})
        return comparable_sizes(manifest, compared_with) if compared_with else sizes_of(manifest)

    def gaps(self, entry: SnapshotEntry) -> tuple[StoredGap, ...]:
        """Return a backup's gaps as they are stored in the tags of its manifest."""
        return stored_gaps(self._listed[entry.manifest_id])

    def open_gaps(self) -> dict[str, StoredGap]:
        """Return the gaps that were open before the new backup, by key.

        These are the gaps of the last backup in its series, and of every other series of the cluster that
        has a more recent backup.
        """
        open_gaps: dict[str, StoredGap] = {}
        for selection, series in by_selection(self.of_this_cluster).items():
            for gap in self.gaps(series[0]) + self.gaps(last_compared(series)):
                open_gaps[gap.key] = gap
            if selection == self.tags.selection:
                break
        return open_gaps

    def distinct(self) -> list[SnapshotEntry]:
        """Return the cluster's undamaged backups, keeping only the newest of each group of similar backups.

        Similar backups have the same selection, databases and gaps. The result is searched once for each
        gap, and there may be thousands of both.
        """
        newest: dict[Hashable, SnapshotEntry] = {}
        intact = [entry for entry in self.of_this_cluster if not entry.damaged]
        for entry in intact:
            tags = self._listed[entry.manifest_id].tags
            # Without the tag `databases`, only the manifest lists them. So a backup whose manifest may be
            # read forms a group of its own.
            manifest_id = entry.manifest_id if entry.manifest_id in self._manifests_worth_reading else None
            contents = tags.databases or manifest_id
            gap_ids = tuple(gap.id for gap in entry.gaps)
            newest.setdefault((tags.selection, contents, gap_ids), entry)
        return list(newest.values())

    def covers(self, entry: SnapshotEntry, gap: Gap) -> bool:
        """Return whether the earlier backup `entry` was meant to include the data that a new gap is about.

        If not, its lack of that gap proves nothing. For a gap outside a database, such as a file, the answer
        is yes only if the new selection is the old one, perhaps with further exclusions.
        """
        if gap.database:
            return not Selection.of(entry.snapshot.selection).lacks(self.selected.only((gap.database,)))
        old = set(entry.snapshot.selection)
        new = set(selection_of(self.tags.selection))
        return old <= new and all(name[0] == EXCLUDED for name in new - old)

    def manifest(self, entry: SnapshotEntry) -> Manifest | None:
        """Return a backup's manifest, or None if it cannot be read: that must not fail the new backup."""
        return self._manifests.read(entry)

    def is_unreadable(self, entry: SnapshotEntry) -> bool:
        """Return whether an attempt to read the backup's manifest has failed."""
        return self._manifests.has_failed(entry)

    def databases(self, entry: SnapshotEntry) -> frozenset[str] | None:
        """Return the databases in a backup, from its tag or else its manifest; None if they are unknown."""
        if tag := self._listed[entry.manifest_id].tags.databases:
            return frozenset(selection_of(tag))
        manifest = self.manifest(entry) if entry.manifest_id in self._manifests_worth_reading else None
        return DumpCatalog(manifest.catalog).databases if manifest else None

    def expected(self) -> set[str]:
        """Return the selected databases that the new backup should find (`DumpOptions.expected`).

        These are the databases of the last backup, and those that an open gap reports as lost. An escrow
        does not count as the last backup, because nobody reads its warnings.
        """
        names = {gap.database for gap in self.open_gaps().values() if gap.lost and gap.database}
        for entry in self.series + self.of_this_cluster:
            if entry.snapshot.tags.reason:  # an escrow: the backup that a repair makes first
                continue
            names.update(self.databases(entry) or ())
            # A gap that summarises others may hide lost databases, which only older backups name.
            has_unnamed_losses = any(gap.lost and not gap.subject for gap in entry.gaps)
            if not self.is_unreadable(entry) and not has_unnamed_losses:
                break
        return {name for name in names if self.selected.holds(name)}
