"""Compare a new backup with the earlier backups, and turn its losses into gaps, pins and a result.

The decisions are in `domain.backups.losses` and `domain.backups.loss_alerts`. This module chooses the backups
to compare with, and keeps the gaps about lost data open until all of it is back.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import pairwise

from hasteward.domain.backups.expected_losses import is_allowed_to_shrink, with_accepted_gaps
from hasteward.domain.backups.history import last_compared
from hasteward.domain.backups.loss_alerts import Alert, Alerts, find_alerts
from hasteward.domain.backups.loss_history import Copy, History, MissingPart, decode_history
from hasteward.domain.backups.losses import TABLE_KINDS, Backup, Comparison, SizeLoss
from hasteward.domain.backups.queues import turnovers_after_upgrade
from hasteward.domain.backups.shrink_hint import losses_inside, shrink_hint
from hasteward.domain.backups.size_check import NOISE_BYTES, has_shrunk
from hasteward.domain.backups.sizes import WHOLE, BackupPart, sizes_of
from hasteward.domain.events import Gap
from hasteward.domain.snapshots.dump_catalog import DumpCatalog
from hasteward.domain.snapshots.gaps import SHRUNK, UNREAD_TABLE, StoredGap, digest, new_gap
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotType
from hasteward.domain.snapshots.lost_data import NAMED_LOSSES, DataKind, LostData, MovedTable, describe_losses
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.pins import Pin
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import NO_DATA, exclusions, inclusions, selection_of
from hasteward.domain.units import size
from hasteward.pipelines.backup.pins import pins_for_losses
from hasteward.pipelines.backup.previous_backups import EarlierBackups
from hasteward.pipelines.snapshots.holders import holder_of_copy

#: The maximum number of gaps about lost data. Their tag has to fit into one argument of restic.
_MAX_GAPS = 10
#: A gap names only as many losses as have this many bytes in their names, for the same reason.
_MAX_NAME_BYTES = 1500
#: The number of backups from which a history is built if they have none, as after an upgrade.
_REPLAYED_BACKUPS = 9


@dataclass(frozen=True, slots=True)
class LossFindings:
    """What a new backup has lost.

    `losses` are the lost tables and collections that no gap names, except for those that are `recurring`,
    and those whose rows have `moved` to another table.
    """

    history: History
    gaps: tuple[StoredGap, ...] = ()
    pins: tuple[Pin, ...] = ()
    losses: tuple[LostData, ...] = ()
    recurring: tuple[LostData, ...] = ()
    moved: tuple[MovedTable, ...] = ()


class LossCheck:
    """The comparison of a new backup, which `manifest` describes, with the `earlier` backups.

    `explained` are the databases, paths and tables (as ``DATABASE.TABLE``) whose loss another gap reports.
    `may_shrink` are patterns for the parts that raise no alert.
    """

    def __init__(
        self,
        earlier: EarlierBackups,
        manifest: Manifest,
        *,
        explained: Collection[str],
        may_shrink: Collection[str],
    ) -> None:
        self._earlier = earlier
        self._manifest = manifest
        self._explained = explained
        self._may_shrink = may_shrink
        tags = earlier.tags
        self._new = Backup(sizes_of(manifest), tags.run, int(earlier.time.timestamp()), tags.data == NO_DATA)

    def findings(self, other_gaps: Sequence[StoredGap]) -> LossFindings:
        """Return the gaps about lost data and the pins. `other_gaps` are the engine's gaps."""
        earlier = self._earlier
        # These snapshots are of arbitrary moments, so they do not form a series.
        if earlier.tags.type in {SnapshotType.RECOVERED, SnapshotType.IMPORTED}:
            return LossFindings(History())
        if not earlier.comparable:
            return LossFindings(History(), pins=self._pins(None, History(), other_gaps))
        history = self._comparison.history
        gaps: dict[str, StoredGap] = {}
        for gap in self._open_gaps:
            history = self._with_parts_of(gap, history)
            if self._is_still_open(gap, history.named_by(gap.key)):
                gaps[gap.key] = gap
        history = history.with_gaps(lambda part, key: key in gaps and not self._is_silenced(part))
        for alert in (*self._new_alerts(), *self._alerts_after_damage()):
            key = digest(SHRUNK, alert.subject.container)
            if key in gaps or len(gaps) < _MAX_GAPS:
                gaps[key] = self._opened(alert, gaps.get(key))
                history = history.with_missing(alert.missing, gap=key)
        history = history.without_pending(self._excused(history))
        described = tuple(self._described(gap, history.named_by(gap.key)) for gap in gaps.values())
        in_gaps = {part for part, loss in history.missing.items() if loss.gap}
        unreported = [loss for loss in self._lost_tables() if loss.part not in in_gaps]
        return LossFindings(
            history,
            described,
            self._pins(self._comparison, history, [*described, *other_gaps]),
            losses=tuple(self._shown_loss(loss) for loss in unreported if not self._recurs(loss)),
            recurring=tuple(self._shown_loss(loss) for loss in unreported if self._recurs(loss)),
            moved=tuple(self._moved_tables()),
        )

    @cached_property
    def _candidates(self) -> list[SnapshotEntry]:
        """The earlier backups that carry the history. The backup before a repair, an escrow, does not.

        An escrow does not know the user's --may-shrink patterns, so it leaves new alerts to the next backup.
        """
        comparable = self._earlier.comparable
        return [entry for entry in comparable if not entry.snapshot.tags.reason] or comparable

    @cached_property
    def _last(self) -> SnapshotEntry:
        return self._earlier.first_readable(self._candidates) or self._candidates[0]

    @cached_property
    def _comparison(self) -> Comparison:
        last = self._backup(self._last)
        known = self._with_queues_of_earlier_release(self._known_history(), last)
        # A size that the engine has corrected makes the peaks before it wrong too.
        corrected = DumpCatalog(self._manifest.catalog).earlier_sizes(last.run)
        peaks = {
            part: peak
            for part, peak in known.peaks.items()
            if (part.member or part.container) not in corrected
        }
        known = replace(known, peaks=peaks)
        earlier = self._earlier
        accepted_keys = {gap.key for gap in earlier.gaps(self._last) if gap.id in earlier.accepted}
        known = with_accepted_gaps(known, last.sizes, accepted_keys)
        open_keys = {gap.key for gap in self._open_gaps}
        return Comparison(last, self._new, known.with_gaps(lambda _, key: key in open_keys))

    def _with_queues_of_earlier_release(self, known: History, last: Backup) -> History:
        """Return the history with the queues that it lacks if the `last` backup is from before 0.2.4."""
        if last.sizes.row_counts or not self._new.sizes.row_counts or known.turnovers:
            return known
        older = self._earlier.first_readable(self._candidates[self._candidates.index(self._last) + 1 :])
        older_sizes = self._backup(older).sizes if older else last.sizes
        return replace(known, turnovers=turnovers_after_upgrade(older_sizes, last.sizes, known, last.time))

    @cached_property
    def _alerts(self) -> Alerts:
        return Alerts(self._comparison, self._is_silenced)

    def _backup(self, entry: SnapshotEntry) -> Backup:
        snapshot = entry.snapshot
        sizes = self._earlier.sizes(entry, compared_with=self._manifest)
        return Backup(sizes, snapshot.tags.run, int(snapshot.time.timestamp()), snapshot.empty)

    def _known_history(self) -> History:
        """Return the history of the last backup. If that has none, build it from the backups before it."""
        history = None
        chain: list[SnapshotEntry] = []
        for entry in self._candidates[self._candidates.index(self._last) :][:_REPLAYED_BACKUPS]:
            manifest = self._earlier.manifest(entry)
            if manifest is None:
                break
            chain.insert(0, entry)
            history = decode_history(manifest.history)
            if history is not None:
                break
        history = history or History()
        for older, newer in pairwise(chain):
            comparison = Comparison(self._backup(older), self._backup(newer), history)
            history = comparison.history
            lost = {loss.part for loss in comparison.losses} & history.missing.keys()
            if any(gap.code == SHRUNK for gap in newer.gaps):
                history = history.with_missing({part: history.missing[part] for part in lost}, gap="")
        return history

    @cached_property
    def _open_gaps(self) -> list[StoredGap]:
        """The last backup's gaps about lost data that nobody has accepted."""
        return self._unaccepted_gaps(SHRUNK)

    def _unaccepted_gaps(self, code: str) -> list[StoredGap]:
        earlier = self._earlier
        if earlier.tags.type != SnapshotType.BACKUP:
            return []
        gaps = earlier.gaps(last_compared(earlier.comparable))
        return [gap for gap in gaps if gap.code == code and gap.id not in earlier.accepted]

    def _subject_of(self, gap: StoredGap) -> BackupPart:
        """Return what a gap is about. Its stored subject may be truncated, so its key finds the name."""
        parts = (part for part in self._new.sizes.containers if digest(SHRUNK, part.container) == gap.key)
        return next(parts, BackupPart(gap.subject))

    def _with_parts_of(self, gap: StoredGap, history: History) -> History:
        """Return the history with the missing parts of a gap that it does not know.

        Releases before 0.2.2 did not record these parts, and a history is lost with its manifest.
        """
        if self._comparison.known.named_by(gap.key):
            return history
        sizes = self._new.sizes
        subject = self._subject_of(gap)
        if not gap.losses and not has_shrunk(sizes.size(subject), gap.usual):
            return history  # the condition on which those releases closed the gap
        missing = {}
        if good := self._earlier.of_run(gap.good_run):
            lost = Comparison(self._backup(good), self._new, History()).history.missing
            missing = {part: loss for part, loss in lost.items() if subject in {WHOLE, part.owner}}
        elif has_shrunk(sizes.size(subject), gap.usual):
            kind = DataKind.DATABASE if gap.database else sizes.kind(subject)
            copy = Copy(gap.usual, gap.good_run, gap.good_time)
            missing = {subject: MissingPart(kind, copy, left=sizes.size(subject), since=gap.since)}
        return history.with_missing(missing, gap=gap.key)

    def _is_still_open(self, gap: StoredGap, missing: Mapping[BackupPart, MissingPart]) -> bool:
        """Return whether some of the data that a gap names is still missing, and still counts."""
        good = self._earlier.of_run(gap.good_run)
        if good and self._is_of_namesake(good):
            return False
        counted = [loss for part, loss in missing.items() if not self._is_silenced(part)]
        if any(loss.kind is not DataKind.FILE for loss in counted):
            return True
        # A lock file that went in the same night as the photos must not keep their gap open.
        return sum(loss.copy.size for loss in counted) > min(NOISE_BYTES, gap.usual // 10)

    def _is_of_namesake(self, good: SnapshotEntry) -> bool:
        """Return whether the backup `good` is of another cluster with the same name that is still in use.

        A recreated cluster is compared with the cluster that it has replaced. But if that other cluster was
        backed up again after this cluster's first backup, the two exist side by side, and their different
        sizes are no sign of a loss.
        """
        own = self._earlier.of_this_cluster
        if not own or good in own:
            return False
        oldest_own = own[-1]
        later = (entry for entry in self._earlier.named if entry.position > oldest_own.position)
        return any(entry.snapshot.tags.identity == good.snapshot.tags.identity for entry in later)

    def _new_alerts(self) -> list[Alert]:
        """Return the alerts that the new backup raises."""
        earlier = self._earlier
        if earlier.tags.reason or not self._are_sizes_comparable:
            return []
        alerts = find_alerts(self._comparison, self._is_silenced)
        # A member's capture, or the first backup of a recreated cluster, is judged only as a whole.
        judges_parts = earlier.tags.type == SnapshotType.BACKUP and bool(earlier.of_this_cluster)
        return [
            alert
            for alert in alerts
            if alert.subject == WHOLE or (judges_parts and not all(map(self._is_explained, alert.missing)))
        ]

    def _alerts_after_damage(self) -> Iterator[Alert]:
        """Yield an alert for each table that the last backup could not read, and whose rows are not back.

        A repair, a TRUNCATE or a DROP ends the damage and its gap, but not the loss.
        """
        if self._earlier.tags.reason:
            return
        unread = {gap.subject for gap in self._unaccepted_gaps(UNREAD_TABLE)}
        sizes = self._new.sizes
        for part, loss in self._comparison.history.missing.items():
            was_unread = f"{part.container}.{part.member}" in unread and part.owner in sizes.by_part
            if was_unread and not (loss.gap or self._is_explained(part) or self._is_silenced(part)):
                usual = sizes.size(part.owner) - sizes.size(part) + loss.copy.size
                yield Alert(part.owner, usual, {part: loss})

    @cached_property
    def _are_sizes_comparable(self) -> bool:
        """Whether the sizes of the last backup would be those of the new backup if nothing had changed.

        They are not if the new selection leaves out files or rows, whose size is not recorded. Files that
        are saved as a tree and as one stream do not compare either: a stream's size includes headers.
        """
        earlier = self._earlier
        old = self._last.snapshot
        new_selection = selection_of(earlier.tags.selection)
        excluded_databases = Selection(exclude_databases=earlier.selected.exclude_databases).excluded
        newly_excluded = set(exclusions(new_selection)) - set(old.excluded) - set(excluded_databases)
        old_databases = Selection.of(old.selection).included
        removed_paths = inclusions(old.selection) - set(new_selection) - set(old_databases)
        are_measured = removed_paths <= set(self._comparison.before.paths)
        return not newly_excluded and are_measured and old.is_tree == bool(self._manifest.tree)

    def _excused(self, history: History) -> list[BackupPart]:
        """Return the missing parts that raise no alert now, and so must not count towards a later one."""
        return [
            part for part in history.missing if not self._are_sizes_comparable or self._is_explained(part)
        ]

    def _is_explained(self, part: BackupPart) -> bool:
        return part.container in self._explained or f"{part.container}.{part.member}" in self._explained

    def _is_silenced(self, part: BackupPart) -> bool:
        """Return whether a part raises no alert, because it is not selected or may shrink."""
        if part == WHOLE:
            return False
        if part.container.startswith("/") and part.container not in self._new.sizes.databases:
            patterns = (*self._may_shrink, *exclusions(selection_of(self._earlier.tags.selection)))
            is_unselected = part.owner not in self._new.sizes.by_part
            return is_unselected or is_allowed_to_shrink(part, patterns, is_path=True)
        if not self._earlier.selected.holds(part.container) or part in self._without_rows:
            return True
        return is_allowed_to_shrink(part, self._may_shrink, is_path=False)

    @cached_property
    def _without_rows(self) -> set[BackupPart]:
        """The tables whose rows the selection has left out."""
        by_database = DumpCatalog(self._manifest.catalog).without_rows
        return {BackupPart(database, table) for database, tables in by_database.items() for table in tables}

    def _opened(self, alert: Alert, open_gap: StoredGap | None) -> StoredGap:
        """Return the gap for an alert. `open_gap` is the gap that its subject has already, if any."""
        earlier = self._earlier
        name = alert.subject.container
        event = Gap(SHRUNK, "", subject=name, database=name if name in self._new.sizes.databases else "")
        oldest = min((loss.copy for loss in alert.missing.values()), key=lambda copy: copy.time)
        good = holder_of_copy(earlier, oldest)
        gap = replace(
            new_gap(event, earlier.tags, earlier.time, good.snapshot if good else None), usual=alert.usual
        )
        if open_gap is None:
            return gap
        # A further loss gets a new id, so that accepting the first does not accept it too.
        return replace(open_gap, id=gap.id, since=gap.since)

    def _described(self, gap: StoredGap, missing: Mapping[BackupPart, MissingPart]) -> StoredGap:
        """Return the gap with the names of its `missing` parts, and with a text and hint that fit them."""
        subject = self._subject_of(gap)
        losses = [self._stored_loss(part, missing[part]) for part in self._in_order(missing)]
        named = _first_few(losses)
        more = len(losses) - len(named)
        inside = losses_inside(subject.container, named)
        label = f"database {subject.container}" if gap.database else subject.container or "the backup"
        text = f"{label} has lost data"
        current = self._alerts.current_size(subject)
        if has_shrunk(current, gap.usual):
            text = f"{label} has shrunk to {size(current)}, from the usual {size(gap.usual)}"
        if inside:
            text += f"; {describe_losses(inside, more)}"
        hint = shrink_hint(subject.container, named, more)
        worded = new_gap(Gap(SHRUNK, text, hint=hint), self._earlier.tags, self._earlier.time)
        return replace(gap, text=worded.text, hint=worded.hint, losses=tuple(named), more_losses=more)

    def _in_order(self, missing: Mapping[BackupPart, MissingPart]) -> list[BackupPart]:
        """Return the parts to name: the largest first, but tables that others refer to before all others.

        A database or path that has gone stands for its members.
        """
        sizes = self._new.sizes
        parents_first = dict.fromkeys((*self._comparison.before.referenced, *sizes.referenced))
        ranks = {part: rank for rank, part in enumerate(parents_first)}
        gone = {part for part in missing if not part.member and part not in sizes.by_part}
        parts = [part for part in missing if not (part.member and part.owner in gone)]
        return sorted(parts, key=lambda part: (ranks.get(part, len(ranks)), -missing[part].copy.size, part))

    def _stored_loss(self, part: BackupPart, loss: MissingPart) -> LostData:
        """Return a missing part as a `StoredGap` has it, which names the backup to restore by its run."""
        after = self._new.sizes.by_part.get(part)
        return LostData(loss.kind, *part, loss.copy.size, after, loss.copy.run, self._is_in_cycle(part))

    def _is_in_cycle(self, part: BackupPart) -> bool:
        return part in self._new.sizes.cyclic

    def _recurs(self, loss: SizeLoss) -> bool:
        """Return whether a loss is expected and has occurred before, so that it gets no warning."""
        return self._comparison.is_expected(loss.part) and loss.part in self._comparison.known.regrown_sizes

    def _lost_tables(self) -> list[SizeLoss]:
        """Return the tables and collections that the new backup has lost from databases that still exist.

        The first backup of a cluster has lost none, even if it is compared with a cluster of the same name.
        """
        has_predecessor = bool(self._earlier.of_this_cluster)
        if self._are_sizes_comparable and has_predecessor:
            return [loss for loss in self._comparison.losses if self._is_lost_table(loss)]
        return []

    def _is_lost_table(self, loss: SizeLoss) -> bool:
        """Return whether a loss is of a table in an existing database, and nothing else accounts for it."""
        part = loss.part
        if loss.is_succeeded or self._is_silenced(part) or self._is_explained(part):
            return False
        database_exists = part.owner in self._new.sizes.by_part
        return loss.kind in TABLE_KINDS and database_exists

    def _shown_loss(self, loss: SizeLoss) -> LostData:
        """Return a loss for the backup's result, with the id of the backup from which to restore it."""
        holder = holder_of_copy(self._earlier, loss.copy_to_restore)
        return LostData(
            kind=loss.kind,
            container=loss.part.container,
            name=loss.part.member,
            before=loss.copy_to_restore.size,
            after=loss.after,
            snapshot=holder.snapshot.id if holder else "",
            in_cycle=self._is_in_cycle(loss.part),
        )

    def _moved_tables(self) -> Iterator[MovedTable]:
        """Yield the tables and collections whose rows are now in another, the largest first."""
        heirs = self._comparison.heirs
        for table in sorted(heirs, key=lambda table: (-self._comparison.before.size(table), table)):
            yield MovedTable(table.container, table.member, heirs[table].member)

    def _pins(
        self, comparison: Comparison | None, history: History, gaps: Sequence[StoredGap]
    ) -> tuple[Pin, ...]:
        """Return the pins for the losses since the last backup, and since any backup that came after it."""
        if self._earlier.tags.type != SnapshotType.BACKUP:
            return ()

        def compare(entry: SnapshotEntry) -> Comparison:
            if comparison and entry is self._last:
                return comparison
            return Comparison(self._backup(entry), self._new, History())

        return tuple(pins_for_losses(self._earlier, compare, history, gaps))


def _first_few(losses: Sequence[LostData]) -> list[LostData]:
    """Return as many of the losses as a gap can name. A name is never truncated, as commands need it."""
    named = []
    name_bytes = 0
    for loss in losses[:NAMED_LOSSES]:
        names = loss.container + loss.name
        # A manifest has the bytes of a name that are not UTF-8 in one of these two forms.
        is_exact = names.isprintable() and "\\x" not in names and "\ufffd" not in names
        if is_exact and name_bytes + len(names.encode()) <= _MAX_NAME_BYTES:
            name_bytes += len(names.encode())
            named.append(loss)
    return named
