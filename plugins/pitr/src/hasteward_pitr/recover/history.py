"""The backups of a cluster from which a past moment can be recovered."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cached_property, partial

from hasteward.domain.backups.history import own_backups
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.recovery.request import Holdings
from hasteward.domain.snapshots.gaps import accepted_ids
from hasteward.domain.snapshots.identity import Identity, to_tag
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter, entries
from hasteward.domain.snapshots.log_chains import LogChain, log_chains
from hasteward.pipelines.snapshots.dump_choice import dump_filter
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.ownership import if_identifying, read_identity
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward.ports.repository import Repository


@dataclass(frozen=True)
class ClusterHistory:
    """A cluster and its backups."""

    engine: Engine
    context: EngineContext
    cluster: ClusterRef
    repository: Repository
    #: the ids of the backups that the engine has found to precede the target, and to follow it
    earlier: set[str] = field(default_factory=set)
    later: set[str] = field(default_factory=set)
    #: another cluster, whose backups and saved logs take the place of the cluster's own (``--from-cluster``)
    source: ClusterRef | None = None
    #: what the repository has of the cluster, if the run has listed it already
    listed: Holdings | None = None

    @property
    def saved_as(self) -> ClusterRef:
        """The name under which the backups and logs are stored."""
        return self.source or self.cluster

    @cached_property
    def look(self) -> Identity | None:
        """What the live cluster tells about itself; None if it does not, or the history is another's."""
        return None if self.source else read_identity(self.engine, self.context, self.cluster)

    @property
    def live(self) -> Identity | None:
        """The identity of the live cluster; None if it has no identifiers, or the history is another's."""
        return if_identifying(self.look)

    @property
    def identity(self) -> str:
        """The cluster's identifiers, as a tag."""
        return to_tag(self.live.identifiers if self.live else {})

    @cached_property
    def snapshots(self) -> list[Snapshot]:
        """The repository's raw listing."""
        return self.repository.snapshots()

    @cached_property
    def listing(self) -> Sequence[SnapshotEntry]:
        """The repository's data snapshots, newest first."""
        return self.listed.entries if self.listed else entries(self.snapshots)

    @cached_property
    def chains(self) -> Sequence[LogChain]:
        """The chains under the cluster's name, newest first."""
        return self.listed.chains if self.listed else log_chains(self.snapshots, str(self.saved_as))

    @property
    def accepted(self) -> Container[str]:
        """The ids that a person has accepted."""
        return self.listed.accepted if self.listed else accepted_ids(self.snapshots)

    @property
    def wanted(self) -> SnapshotFilter:
        """The filter for the backups under the cluster's name."""
        # None: the cluster's backups, not the snapshots of one diverged member
        return dump_filter(self.engine.layout(self.context.options), self.saved_as, None)

    @cached_property
    def intact_backups(self) -> list[SnapshotEntry]:
        """The proven and undamaged backups under the cluster's name, newest first."""
        wanted = self.wanted
        return [
            entry
            for entry in self.listing
            if entry.proven and not entry.damaged and wanted.matches(entry.snapshot)
        ]

    @cached_property
    def backups(self) -> list[SnapshotEntry]:
        """The `intact_backups` that are the cluster's own."""
        return self.intact_backups if self.source else own_backups(self.intact_backups, self.identity)

    def bases(self, until: datetime | None = None) -> Iterator[StoredSections]:
        """Yield the backups up to `until` from which a recovery can start, newest first.

        None means no limit. Implements `RecoveryOptions.backups`.
        """
        yield from self.sources(
            entry for entry in self.backups if until is None or entry.snapshot.time <= until
        )

    def bases_to_monitor(self) -> Iterator[StoredSections]:
        """Yield the `bases`, but only the newest of each selection.

        An engine that looks for a backup of all databases would otherwise read years of manifests in vain.
        """
        seen = set()
        for entry in self.backups:
            selection = entry.snapshot.tags.selection
            if not (entry.snapshot.incomplete or (selection and selection in seen)):
                seen.add(selection)
                yield from self.sources([entry])

    def later_bases(self, after: datetime | None) -> Iterator[StoredSections]:
        """Yield the backups that are dated later than `after`, oldest first; none if `after` is None.

        Implements `RecoveryOptions.later_backups`.
        """
        yield from self.sources(
            entry for entry in reversed(self.backups) if after and entry.snapshot.time > after
        )

    def precedes(self, backup: Snapshot, time: datetime | None) -> bool:
        """Return whether the backup was made before the recovery's target.

        `time` is None if the target is a transaction. The engine may have placed the backup before the target
        (`earlier`) or after it (`later`), which overrules the backup's date.
        """
        is_dated_before = time is not None and backup.time <= time
        return backup.id in self.earlier or (is_dated_before and backup.id not in self.later)

    def sources(self, backups: Iterable[SnapshotEntry]) -> Iterator[StoredSections]:
        """Yield a reader for each backup, except for backups that are flagged as incomplete."""
        for entry in backups:
            if not entry.snapshot.incomplete:
                manifest = partial(manifest_of, self.repository, entry)
                yield StoredSections(self.context, self.repository, entry.snapshot, manifest)
