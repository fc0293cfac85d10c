"""Collect the gaps of a new backup, and compare it with the earlier ones."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property
from typing import Any, Protocol

from hasteward.domain.backups.loss_history import History, encode_history
from hasteward.domain.backups.size_check import has_shrunk
from hasteward.domain.backups.sizes import BackupPart, sizes_of
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.events import Event, Gap, Warned
from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.descriptions import describe_snapshot
from hasteward.domain.snapshots.dump_catalog import DumpCatalog
from hasteward.domain.snapshots.gaps import (
    INCOMPLETE,
    LASTING,
    MORE_GAPS,
    NOT_COMPARED,
    REJECTED,
    SHRUNK,
    UNREAD_TABLE,
    BackupGap,
    StoredGap,
    accepted_ids,
    digest,
    incomplete_gap,
    new_gap,
    stored_gaps,
)
from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags, SnapshotType
from hasteward.domain.snapshots.lost_data import NAMED_LOSSES, LostData, MovedTable, describe_losses
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.pins import Pin
from hasteward.domain.snapshots.tags import selection_of
from hasteward.domain.units import counted, size, some_of
from hasteward.pipelines.backup.loss_check import LossCheck
from hasteward.pipelines.backup.pins import pins_for_break, pins_for_closed_gaps, record_pin
from hasteward.pipelines.backup.previous_backups import EarlierBackups
from hasteward.pipelines.snapshots.holders import LastGoodBackup, last_without_gap
from hasteward.pipelines.snapshots.manifests import ManifestCache, ManifestReader
from hasteward.pipelines.snapshots.sections import StoredSections, StoredTree
from hasteward.ports.context import EngineContext, RestoreSource
from hasteward.ports.optional import provides
from hasteward.ports.repository import Repository

#: The maximum number of gaps that are stored by name. Their tag has to fit into one argument of restic
_MAX_NAMED_GAPS = 20


@dataclass(frozen=True, slots=True)
class Baseline:
    """What the caller already knows about the earlier backups, which can save listing them.

    `usual_size` is their size, and `last` the fingerprint `BackupComparison.baseline` of the last backup. If
    the new backup agrees with both and has no gap, the repository is not listed. An alert is always based on
    the listing, never on these values. `accepted` are ids of gaps, and `may_shrink` are patterns for the
    parts that raise no alert.
    """

    usual_size: int | None = None
    last: str = ""
    accepted: tuple[str, ...] = ()
    may_shrink: tuple[str, ...] = ()
    cache: ManifestCache | None = None


class _CleaningReporter(Protocol):
    """A reporter that knows the secrets of its run."""

    def clean(self, text: str) -> str:
        """Return the text without them."""


class BackupComparison:
    """The comparison of a new backup with the earlier backups.

    During the dump it is the engine's reporter, and collects the gaps. Afterwards `conclude` sets the
    results: `stored`, `gaps`, `dropped`, `losses`, `recurring_losses`, `moved_tables`, `history` and
    `baseline`.
    """

    def __init__(
        self,
        context: EngineContext,
        repository: Repository,
        known: Baseline,
        *,
        tags: SnapshotTags,
        path: str,
        time: datetime,
    ) -> None:
        """Prepare the comparison for the new backup with these `tags`, `path` and `time`.

        `known` is what the caller remembers of the earlier backups, which can save listing the repository.
        """
        self._context = context
        self._repository = repository
        self._known = known
        self._tags = tags
        self._path = path
        self._time = time
        #: the repository's snapshots if they had to be listed, otherwise empty
        self.seen: Sequence[Snapshot] = ()
        #: the gaps that were reported during the dump, by code and subject
        self._reported: dict[tuple[str, str], Gap] = {}
        self._manifests = ManifestReader(repository, known.cache)
        self._size = 0
        self._pins: list[Pin] = []
        #: the new backup's gaps, in the form for its tags and in the form for the user
        self.stored: list[StoredGap] = []
        self.gaps: tuple[BackupGap, ...] = ()
        #: the databases that were dropped since the last backup
        self.dropped: tuple[str, ...] = ()
        #: the lost tables that no gap names, and those of which that is known to happen regularly
        self.losses: tuple[LostData, ...] = ()
        self.recurring_losses: tuple[LostData, ...] = ()
        self.moved_tables: tuple[MovedTable, ...] = ()
        #: `Manifest.history` of the new backup
        self.history: dict[str, list[Any]] | None = None
        #: a fingerprint of the new backup, which the caller may pass to the next one as `Baseline.last`
        self.baseline = ""
        #: the manifest's tag `history`; see `domain.snapshots.forks`
        self.history_tag = ""

    def emit(self, event: Event) -> None:
        """Pass an event on to the run's reporter, and collect it if it is a gap.

        A gap is passed on only once, as a plain warning, which every release understands.
        """
        if not isinstance(event, Gap):
            self._context.reporter.emit(event)
        elif (event.code, event.subject) not in self._reported:
            self._reported[event.code, event.subject] = self._without_secrets(event)
            self._context.reporter.emit(Warned(event.code, event.text))

    def _without_secrets(self, gap: Gap) -> Gap:
        """Mask the run's secrets in the gap's text, which may quote a program and stays in the repository."""
        reporter = self._context.reporter
        if provides(reporter, _CleaningReporter):
            return replace(gap, text=reporter.clean(gap.text))
        return gap

    def __getattr__(self, name: str) -> object:
        """Delegate to the run's reporter, because an engine may use more of it than `emit`."""
        return getattr(self._context.reporter, name)

    @cached_property
    def listed(self) -> Sequence[Snapshot] | None:
        """The repository's snapshots, or None if they cannot be listed.

        That failure must not fail the new backup, so it is recorded as a gap.
        """
        try:
            self.seen = self._repository.snapshots()
        except HastewardError as error:
            text = "the backup could not be compared with earlier ones"
            self.emit(Warned(NOT_COMPARED, f"{text}: {error.message}"))
            self._reported[NOT_COMPARED, ""] = Gap(NOT_COMPARED, text, hint="make another backup")
            return None
        return self.seen

    def take_listing(self, listed: Sequence[Snapshot]) -> None:
        """Compare with this fresh listing of the repository's snapshots from now on.

        The caller has made it anyway, and an older listing may name backups that a prune has removed since.
        """
        self.listed = listed
        self.seen = listed
        with suppress(AttributeError):
            del self._earlier  # Clears the cached property, if it was computed.

    def start_over_if_pruned(self) -> bool:
        """Take a new listing if a manifest was unreadable and a prune has run. Return whether it did.

        Otherwise a backup that was removed on purpose would count as one that cannot be compared with.
        """
        if not self._manifests.has_failures:
            return False
        try:
            listed = self._repository.snapshots()
        except HastewardError:
            return False
        if {snapshot.id for snapshot in self.seen} <= {snapshot.id for snapshot in listed}:
            return False
        self._manifests = ManifestReader(self._repository, self._known.cache)
        self._pins = []
        self.take_listing(listed)
        return True

    @cached_property
    def _earlier(self) -> EarlierBackups:
        """The earlier backups. The first use lists the repository."""
        return EarlierBackups(
            self.listed or (),
            tags=self._tags,
            path=self._path,
            time=self._time,
            accepted=self._known.accepted,
            manifests=self._manifests,
        )

    def expected(self) -> Collection[str]:
        """Return the databases that should exist according to earlier backups (`DumpOptions.expected`)."""
        return self._earlier.expected()

    def previous(self) -> RestoreSource | None:
        """Return the last comparable backup for the engine to read, or None (`DumpOptions.previous`)."""
        entry = self._earlier.first_readable(self._earlier.comparable)
        manifest = self._earlier.manifest(entry) if entry else None
        if entry is None or manifest is None:
            return None
        source_type = StoredTree if entry.snapshot.is_tree else StoredSections
        return source_type(self._context, self._repository, entry.snapshot, lambda: manifest)

    def conclude(self, manifest: Manifest, incomplete: str, may_shrink: Collection[str]) -> None:
        """Compare the finished dump with the earlier backups, and set the gaps, pins and dropped databases.

        If the dump has no gap, and has the size and fingerprint that the caller expects, the repository is
        not even listed. `incomplete` is the tag that names the databases which were changing during the dump.
        `may_shrink` are the engine's patterns for data whose shrinking raises no alert.
        """
        known = self._known
        self._size = manifest.size
        sizes = sizes_of(manifest)
        databases = DumpCatalog(manifest.catalog).databases
        self._reported |= {(INCOMPLETE, name): incomplete_gap(name) for name in selection_of(incomplete)}
        # With these in the fingerprint, the first backup after a failover or a restart looks for a break.
        branch = BranchPosition.of(self._tags.branch)
        branch_names = [branch.name, self._tags.boot] if branch else []
        self.baseline = digest(sizes.fingerprint, *sorted(databases or ()), *branch_names)
        is_usual = known.usual_size is not None and not has_shrunk(manifest.size, known.usual_size)
        if is_usual and known.last in {"", self.baseline} and not self._reported:
            # Only a backup with an uneventful history hands out its fingerprint.
            self.history = encode_history(History()) if known.last else None
            return
        if (REJECTED, "") in self._reported:
            # The size of a broken dump says nothing about the data. The next backup is compared in its place.
            self.stored = self._limit_gaps(list(self._gaps_with_history(databases)))
            self._show_gaps()
            self.baseline = "gaps"
            return
        earlier = self._earlier
        if databases is not None and self._tags.type == SnapshotType.BACKUP:
            existing = databases | {gap.database for gap in self._reported.values()}
            self.dropped = tuple(sorted(earlier.expected() - existing))
        explained = {*selection_of(incomplete), *self._paths_with_new_gap(sizes.paths)}
        explained.update(gap.subject for gap in self._reported.values() if gap.missing and gap.database)
        reported_gaps = self._limit_gaps(list(self._gaps_with_history(databases)))
        check = LossCheck(earlier, manifest, explained=explained, may_shrink=(*known.may_shrink, *may_shrink))
        findings = check.findings(reported_gaps)
        self.stored = [*findings.gaps, *reported_gaps]
        self.losses = findings.losses
        self.recurring_losses = findings.recurring
        self.moved_tables = findings.moved
        if self.listed is not None and not self._tags.reason:
            self.history = encode_history(findings.history)
        if self._tags.type == SnapshotType.BACKUP:
            self._pins += findings.pins
            self._pins += pins_for_closed_gaps(earlier, self.stored)
            self._pins += pins_for_break(earlier)
            self.history_tag = earlier.history_tag
        self._show_gaps()
        if self.gaps or not findings.history.is_uneventful(self._tags.run):
            self.baseline = "gaps"  # Matches no fingerprint, so the next backup is compared too.

    def _show_gaps(self) -> None:
        """Set `gaps` from the stored gaps, and from the fork of the new backup's branch."""
        earlier = self._earlier
        by_run = {entry.snapshot.tags.run: entry.snapshot for entry in earlier.named if not entry.damaged}
        self.gaps = tuple(
            gap.shown(earlier.accepted, by_run.get(gap.good_run), self._tags.selection, by_run.get)
            for gap in self.stored
        )
        if earlier.fork:
            self.gaps += earlier.fork.gaps

    def _paths_with_new_gap(self, paths: Collection[str]) -> set[str]:
        """Return the paths in which the engine has just found data to be missing.

        The check for losses skips these paths, because one alert for a loss is enough.
        """
        lasting = self._earlier.open_gaps()
        new = [
            gap
            for gap in self._reported.values()
            if gap.missing and digest(gap.code, gap.subject) not in lasting
        ]
        return {path for path in paths if any(gap.subject.startswith(f"{path}/") for gap in new)}

    def record_pins(self) -> None:
        """Store the pins that keep a prune from removing the last backups with the lost data.

        Call this before the new backup is saved: from then on, it can displace the backups that it pins.
        """
        for pin in self._pins:
            record_pin(self._repository, self._earlier, pin, self._context.tuning.stall_seconds)

    @property
    def shrunk_from(self) -> int | None:
        """The usual size if the whole backup has collapsed, otherwise None."""
        return next((gap.usual for gap in self.stored if self._has_collapsed(gap)), None)

    def _has_collapsed(self, gap: StoredGap) -> bool:
        return gap.code == SHRUNK and not gap.subject and has_shrunk(self._size, gap.usual)

    def finish(self) -> None:
        """After the backup is saved, warn of dropped and shrunk data, and record newly accepted gaps."""
        if self.dropped:
            text = f"database {some_of(self.dropped)} has been dropped since the last backup"
            self.emit(Warned("backup.dropped", f"{text}; the earlier backups have it until they are pruned"))
        if self.shrunk_from:
            text = f"the backup has {size(self._size)}, but usually has {size(self.shrunk_from)}"
            self.emit(Warned("backup.shrunk", text))
        for gap in self.stored:
            if gap.code == SHRUNK and not self._has_collapsed(gap):
                self.emit(Warned(SHRUNK, gap.text))
        if self.losses:
            named = self.losses[:NAMED_LOSSES]
            text = describe_losses(named, len(self.losses) - len(named))
            self.emit(Warned("backup.lost_table", f"since the last backup, {text}"))
        for pin in self._pins:
            if pin.left_by is not None and (left := self._earlier.of_run(pin.run)):
                text = (
                    f"the server may lack commits of snapshot {describe_snapshot(left.snapshot)}, as when"
                    " older files were put back, the log was reset or the server was replaced;"
                    " that backup is kept, and restores name it"
                )
                self.emit(Warned("backup.break", text))
        if self.seen:
            self._record_accepted_gaps()

    def _record_accepted_gaps(self) -> None:
        """Record in the repository which open gaps the caller has declared as accepted, unless it has that.

        Other commands and machines then see the acceptance too. A failure is only a warning.
        """
        unrecorded = set(self._known.accepted) - accepted_ids(self.seen)
        open_ids = {gap.id for gap in self._earlier.open_gaps().values()}
        ids = unrecorded & (open_ids | self._earlier.branch_ids)
        if ids:
            cluster = ClusterRef(self._tags.engine, self._tags.namespace, self._tags.cluster)
            try:
                record_acceptance(
                    self._repository, cluster, ids, self._time, self._context.tuning.stall_seconds
                )
            except HastewardError as error:
                self.emit(Warned("accept.failed", f"the acceptance was not recorded: {error.message}"))

    def _gaps_with_history(self, databases: frozenset[str] | None) -> Iterator[StoredGap]:
        """Yield the reported gaps in their stored form, each with the last backup that did not have it.

        A gap that was already open stays as it was first found, so that no prune can change it. `databases`
        are the databases in the new backup, or None if the engine has none.
        """
        open_gaps = self._earlier.open_gaps()
        candidates = self._earlier.distinct() if self._reported else []
        for event in self._reported.values():
            gap = new_gap(event, self._tags, self._time)
            if self._tags.type != SnapshotType.BACKUP:
                yield gap
            elif original := open_gaps.get(gap.key):
                yield replace(original, text=gap.text, hint=gap.hint, torn=gap.torn)
            else:
                good = last_without_gap(
                    self._earlier, event, key=gap.key, backups=candidates, databases=databases
                )
                gap = new_gap(event, self._tags, self._time, good.entry.snapshot if good.entry else None)
                # Without a listing, assume that the missing data was there before.
                is_lost = event.missing and (good.has_data or self.listed is None)
                yield replace(gap, lost=is_lost, losses=self._unread_rows(event, good))

    def _unread_rows(self, gap: Gap, good: LastGoodBackup) -> tuple[LostData, ...]:
        """Return the table of an `UNREAD_TABLE` gap as a loss, so that the gap can name its restore."""
        if gap.code != UNREAD_TABLE or gap.intact or good.entry is None or not good.has_data:
            return ()
        sizes = self._earlier.sizes(good.entry)
        table = BackupPart(gap.database, gap.subject.removeprefix(f"{gap.database}."))
        if not sizes.size(table):
            return ()
        return (LostData(sizes.kind(table), *table, sizes.size(table), 0, good.entry.snapshot.tags.run),)

    def _limit_gaps(self, gaps: Sequence[StoredGap]) -> list[StoredGap]:
        """Keep the 20 most serious gaps, and summarise the rest as one gap, so that all fit into a tag.

        The summary's key is a digest of the gaps in it, so it counts as a new gap whenever they change.
        """
        gaps = sorted(gaps, key=_most_serious_first)
        rest = gaps[_MAX_NAMED_GAPS:]
        if not rest:
            return gaps
        text = f"the backup has {counted(len(rest), 'more gap')}: {some_of([gap.subject for gap in rest])}"
        subject = digest(*sorted(gap.key for gap in rest))
        torn = tuple(part for gap in rest if gap.id not in self._earlier.accepted for part in gap.torn)
        event = Gap(MORE_GAPS, text, subject, hint="a backup's warnings name all", torn=torn)
        summary = replace(new_gap(event, self._tags, self._time), subject="", lost=rest[0].lost)
        summary = replace(summary, good_run=rest[0].good_run, good_time=rest[0].good_time)
        original = self._earlier.open_gaps().get(summary.key, summary)
        return [*gaps[:_MAX_NAMED_GAPS], replace(original, torn=summary.torn)]


def _most_serious_first(gap: StoredGap) -> tuple[bool, bool, bool, int, str]:
    return gap.code != NOT_COMPARED, not gap.lost, gap.code != UNREAD_TABLE, gap.since, gap.subject


def record_acceptance(
    repository: Repository, cluster: ClusterRef, ids: Collection[str], time: datetime, stall_seconds: float
) -> None:
    """Record that a person has accepted the gaps with these ids, so that they raise no more alarms.

    The record is a small snapshot of its own, with the ids in its tag `settles`. No backup is changed.
    """
    name = f"{cluster.engine}/{cluster.namespace}/{cluster.name}"
    # The tags for engine, cluster and namespace stay empty; `subject` names the cluster instead.
    tags = SnapshotTags("", "", "", SnapshotType.ACCEPTED, subject=name, settles="+".join(sorted(ids)))
    stored = (gap for snapshot in repository.snapshots() for gap in stored_gaps(snapshot))
    if any(gap.torn and gap.id in ids for gap in stored):
        tags = replace(tags, reason=LASTING)
    with repository.save("hasteward/accepted.json", tags, time, stall_seconds=stall_seconds) as stream:
        stream.write(json.dumps({"gaps": sorted(ids)}).encode())
        stream.commit()
