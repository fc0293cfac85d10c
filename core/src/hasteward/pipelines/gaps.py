"""Collect the gaps of a new backup, and compare it with the earlier ones."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.contents import databases_in, holds
from hasteward.domain.errors import HastewardError
from hasteward.domain.events import Event, Gap, Warned
from hasteward.domain.gaps import (
    INCOMPLETE,
    MORE,
    NOT_COMPARED,
    SHRUNK,
    BackupGap,
    StoredGap,
    accepted_ids,
    digest,
    incomplete_gap,
    new_gap,
)
from hasteward.domain.manifest import Manifest
from hasteward.domain.pins import Pin
from hasteward.domain.shrink import has_shrunk
from hasteward.domain.sizes import TOTAL, sizes_of
from hasteward.domain.snapshot import Snapshot, SnapshotEntry, SnapshotTags, SnapshotType
from hasteward.domain.tags import selection_of
from hasteward.domain.units import counted, some_of
from hasteward.pipelines.collapse import SizeCheck
from hasteward.pipelines.earlier import EarlierBackups
from hasteward.pipelines.manifests import ManifestCache, ManifestReader
from hasteward.pipelines.pinning import pins_for_closed_gaps, pins_for_losses, record_pin
from hasteward.pipelines.sections import StoredSections, StoredTree
from hasteward.ports.context import EngineContext, RestoreSource
from hasteward.ports.repository import Repository

#: so many gaps are stored by name: the tag has to fit into one argument of restic
_NAMED = 20


@dataclass(frozen=True, slots=True)
class Baseline:
    """What the caller knows of the earlier backups: their `usual_size`, and the `Comparison.baseline` of the
    `last`. If the new one agrees with both and has no gap, they are not listed; but they alone can raise an
    alarm. `accepted` are ids of gaps, and `may_shrink` patterns for the parts that raise no alert.
    """

    usual_size: int | None = None
    last: str = ""
    accepted: tuple[str, ...] = ()
    may_shrink: tuple[str, ...] = ()
    cache: ManifestCache | None = None


class Comparison:
    """The engine reports to it, and `conclude` sets the results: `stored`, `gaps`, `dropped`, `baseline`."""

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
        self._context, self._repository, self._known = context, repository, known
        self._tags, self._path, self._time = tags, path, time
        self._reported: dict[tuple[str, str], Gap] = {}
        self._manifests = ManifestReader(repository, known.cache)
        self._size = 0
        self._pins: list[Pin] = []
        self.stored: list[StoredGap] = []
        self.gaps: tuple[BackupGap, ...] = ()
        self.dropped: tuple[str, ...] = ()
        self.baseline = ""

    def emit(self, event: Event) -> None:
        """Implements `Reporter`. A gap goes on as a plain warning, which every release understands."""
        if not isinstance(event, Gap):
            self._context.reporter.emit(event)
        elif (event.code, event.subject) not in self._reported:
            self._reported[event.code, event.subject] = event
            self._context.reporter.emit(Warned(event.code, event.text))

    def __getattr__(self, name: str) -> object:
        """An engine may use more of the run's reporter than `emit`."""
        return getattr(self._context.reporter, name)

    @cached_property
    def listed(self) -> Sequence[Snapshot] | None:
        """The snapshots; None if they cannot be listed, which must not cost the new backup."""
        try:
            return self._repository.snapshots()
        except HastewardError as error:
            text = "the backup could not be compared with earlier ones"
            self.emit(Warned(NOT_COMPARED, f"{text}: {error.message}"))
            self._reported[NOT_COMPARED, ""] = Gap(NOT_COMPARED, text, hint="make another backup")
            return None

    def take_listing(self, listed: Sequence[Snapshot]) -> None:
        """Use a newer listing that the caller has made anyway. A prune may have run since the last."""
        self.listed = listed
        with suppress(AttributeError):
            del self._earlier

    @property
    def seen(self) -> Sequence[Snapshot]:
        """The snapshots, if they had to be listed."""
        return vars(self).get("listed") or ()

    @cached_property
    def _earlier(self) -> EarlierBackups:
        listed, accepted = self.listed or (), self._known.accepted
        return EarlierBackups(
            listed,
            tags=self._tags,
            path=self._path,
            time=self._time,
            accepted=accepted,
            manifests=self._manifests,
        )

    def expected(self) -> Collection[str]:
        """Implements `DumpOptions.expected`."""
        return self._earlier.expected()

    def previous(self) -> RestoreSource | None:
        """Implements `DumpOptions.previous`."""
        entry = self._earlier.first_readable(self._earlier.comparable)
        manifest = self._earlier.manifest(entry) if entry else None
        if entry is None or manifest is None:
            return None
        kind = StoredTree if entry.snapshot.is_tree else StoredSections
        return kind(self._context, self._repository, entry.snapshot, lambda: manifest)

    def conclude(self, manifest: Manifest, incomplete: str, may_shrink: Collection[str]) -> None:
        """Compare the finished dump. `incomplete` is its tag, and `may_shrink` as in `DumpProof`."""
        known, self._size = self._known, manifest.size
        sizes, databases = sizes_of(manifest), databases_in(manifest.catalog)
        self._reported |= {(INCOMPLETE, name): incomplete_gap(name) for name in selection_of(incomplete)}
        self.baseline = digest(sizes.fingerprint, *sorted(databases or ()))
        is_usual = known.usual_size is not None and not has_shrunk(manifest.size, known.usual_size)
        if is_usual and known.last in {"", self.baseline} and not self._reported:
            return
        earlier, existing = self._earlier, None
        if databases is not None:
            existing = databases | {gap.database for gap in self._reported.values()}
            if self._tags.type == SnapshotType.BACKUP:
                self.dropped = tuple(sorted(earlier.expected() - existing))
        check = SizeCheck(
            earlier,
            sizes,
            is_tree=bool(manifest.tree),
            existing=existing,
            explained={*selection_of(incomplete), *self._paths_with_new_gap(sizes.paths)},
            may_shrink=(*known.may_shrink, *may_shrink),
        )
        self.stored = [*check.gaps(), *self._bounded(list(self._dated(databases)))]
        if self._tags.type == SnapshotType.BACKUP:
            self._pins += pins_for_losses(earlier, sizes, self.stored)
            self._pins += pins_for_closed_gaps(earlier, self.stored)
        by_run = {entry.snapshot.tags.run: entry.snapshot for entry in earlier.named if not entry.damaged}
        self.gaps = tuple(
            gap.shown(earlier.accepted, by_run.get(gap.good_run), self._tags.selection) for gap in self.stored
        )
        if self.stored:
            self.baseline = "gaps"

    def _paths_with_new_gap(self, paths: Collection[str]) -> set[str]:
        """The paths in which the engine has just found data to be missing. One alert for that is enough."""
        lasting = self._earlier.lasting()
        new = [
            gap
            for gap in self._reported.values()
            if gap.missing and digest(gap.code, gap.subject) not in lasting
        ]
        return {path for path in paths if any(gap.subject.startswith(f"{path}/") for gap in new)}

    def record_pins(self) -> None:
        """Call this before the backup is saved: from then on, it can displace the backups that it pins."""
        for pin in self._pins:
            record_pin(self._repository, self._earlier, pin, self._context.tuning.stall_seconds)

    @property
    def shrunk_from(self) -> int | None:
        """The usual size, if it has collapsed."""
        return next((gap.usual for gap in self.stored if gap.usual and gap.subject == TOTAL), None)

    def finish(self) -> None:
        """After the backup is saved: say what was found, and record what the caller has accepted."""
        if self.dropped:
            text = f"database {some_of(self.dropped)} has been dropped since the last backup"
            self.emit(Warned("backup.dropped", f"{text}; the earlier backups have it until they are pruned"))
        if self.shrunk_from:
            text = f"the backup has {self._size} bytes, but {self.shrunk_from} are usual"
            self.emit(Warned("backup.shrunk", text))
        for gap in self.stored:
            if gap.code == SHRUNK and gap.subject != TOTAL:
                self.emit(Warned(SHRUNK, gap.text))
        unrecorded = {*self._known.accepted} - accepted_ids(self.seen)
        if self.seen and (ids := unrecorded & {gap.id for gap in self._earlier.lasting().values()}):
            cluster = ClusterRef(self._tags.engine, self._tags.namespace, self._tags.cluster)
            try:
                accept(self._repository, cluster, ids, self._time, self._context.tuning.stall_seconds)
            except HastewardError as error:
                self.emit(Warned("accept.failed", f"the acceptance was not recorded: {error.message}"))

    def _dated(self, databases: frozenset[str] | None) -> Iterator[StoredGap]:
        """A gap that lasts stays as it was first found, so that no prune can change it."""
        earlier, lasting = self._earlier, self._earlier.lasting()
        candidates = earlier.distinct() if self._reported else []
        for event in self._reported.values():
            gap = new_gap(event, self._tags, self._time)
            if self._tags.type != SnapshotType.BACKUP:
                yield gap
            elif first := lasting.get(gap.key):
                yield replace(first, text=gap.text, hint=gap.hint)
            else:
                good, had = self._last_without(event, gap.key, candidates, databases)
                gap = new_gap(event, self._tags, self._time, good.snapshot if good else None)
                yield replace(gap, lost=event.missing and (had or self.listed is None))

    def _last_without(
        self, gap: Gap, key: str, backups: Sequence[SnapshotEntry], databases: frozenset[str] | None
    ) -> tuple[SnapshotEntry | None, bool]:
        """The last backup without a new gap, and whether it has the subject. In doubt it has."""
        earlier = self._earlier
        is_absent = gap.missing and gap.database and databases is not None and gap.database not in databases
        for entry in backups if is_absent else ():
            has = gap.database in (earlier.databases(entry) or ()) or earlier.is_unreadable(entry)
            if has and gap.database not in entry.snapshot.incomplete:
                return entry, True
        good = next((entry for entry in backups if self._is_without(entry, gap, key)), None)
        if good is None or is_absent or not gap.missing:
            return good, False
        if not gap.database:
            return earlier.last_with_entry(gap.subject, good), True
        table = gap.subject.removeprefix(f"{gap.database}.")
        manifest = earlier.manifest(good)
        return good, not manifest or holds(
            manifest, [gap.database], table * (table != gap.subject)
        ) is not False

    def _is_without(self, entry: SnapshotEntry, gap: Gap, key: str) -> bool:
        earlier = self._earlier
        if not (entry.records_gaps or gap.code == INCOMPLETE) or not earlier.covers(entry, gap):
            return False
        return not any(
            other.key == key or other.code == MORE or (other.lost and other.subject == gap.subject)
            for other in earlier.gaps(entry)
        )

    def _bounded(self, gaps: Sequence[StoredGap]) -> list[StoredGap]:
        """The worst by name, and one for the others. That is a new gap whenever they are not the same."""
        gaps = sorted(gaps, key=lambda gap: (gap.code != NOT_COMPARED, not gap.lost, gap.since, gap.subject))
        if not (rest := gaps[_NAMED:]):
            return gaps
        text = f"the backup has {counted(len(rest), 'more gap')}: {some_of([gap.subject for gap in rest])}"
        event = Gap(MORE, text, digest(*sorted(gap.key for gap in rest)), hint="a backup's warnings name all")
        more = replace(new_gap(event, self._tags, self._time), subject="", lost=rest[0].lost)
        more = replace(more, good_run=rest[0].good_run, good_time=rest[0].good_time)
        return [*gaps[:_NAMED], self._earlier.lasting().get(more.key, more)]


def accept(
    repository: Repository, cluster: ClusterRef, ids: Collection[str], time: datetime, stall_seconds: float
) -> None:
    """Record that the gaps with these ids are accepted. Nothing is removed or changed."""
    name = f"{cluster.engine}/{cluster.namespace}/{cluster.name}"
    tags = SnapshotTags("", "", "", SnapshotType.ACCEPTED, subject=name, settles="+".join(sorted(ids)))
    with repository.save("hasteward/accepted.json", tags, time, stall_seconds=stall_seconds) as stream:
        stream.write(json.dumps({"gaps": sorted(ids)}).encode())
        stream.commit()
