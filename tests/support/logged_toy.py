"""A toy server with a log, and the jobs that back it up, save its log and recover it."""

from __future__ import annotations

import itertools
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any

from hasteward.domain.snapshots.listing import Snapshot, SnapshotType
from hasteward.domain.snapshots.log_chains import NEW_CHAIN, LogChain, log_chains
from hasteward.pipelines.backup.run import BackupOptions, backup
from hasteward.pipelines.restore.run import RestoreParameters
from hasteward.ports.context import RestoreOptions
from hasteward.testing import FakeRepository, ToyWorld
from hasteward_pitr.logs.run import LogsOptions, LogsResult, save_logs
from hasteward_pitr.logs.stored import NeedsListing
from hasteward_pitr.port import RecoveryOptions, RecoveryTarget
from hasteward_pitr.recover.history import ClusterHistory
from hasteward_pitr.recover.run import RecoveryResult, recover
from hasteward_testing.toy.logging_engine import LoggingToyEngine
from hasteward_testing.toy.servers import END

#: about three events
PIECE_BYTES = 80
HOUR = 3600
_sites = itertools.count(1)


@dataclass(slots=True)
class FixedListing(FakeRepository):
    """A view of a repository that lists only the snapshots in `shown`."""

    shown: list[Snapshot] = field(default_factory=list)

    def snapshots(self) -> list[Snapshot]:
        return self.shown


class LoggedToy:
    """A server that shares the repository and the clock of the one `beside` it, if any."""

    def __init__(self, *, has_members: bool = False, beside: LoggedToy | None = None) -> None:
        self.world = world = ToyWorld()
        if beside:
            number = next(_sites)
            world.clock = world.kubernetes.clock = beside.clock
            world.repository = beside.repository
            world.runs = number * 1_000_000
            world.servers.identity = f"other{number}"
        self.logs = world.with_logs(has_members=has_members).logs
        assert isinstance(world.toy, LoggingToyEngine)
        self.toy = world.toy
        self.clock = world.clock
        self.repository = world.repository

    @property
    def rows(self) -> bytes:
        return self.world.servers.live

    @property
    def chains(self) -> list[LogChain]:
        return log_chains(self.repository.listed)

    @property
    def warnings(self) -> list[str]:
        return self.world.reporter.warnings()

    def stored(self, kind: SnapshotType) -> list[Snapshot]:
        return [snapshot for snapshot in self.repository.listed if snapshot.tags.type == kind]

    def snapshot(self, snapshot_id: str) -> Snapshot:
        return next(snapshot for snapshot in self.repository.listed if snapshot.id == snapshot_id)

    def flag_incomplete(self, backup_id: str) -> None:
        """Make a backup look as if a restore had been interrupted in its database."""
        run = self.snapshot(backup_id).tags.run
        self.repository.listed[:] = [
            replace(snapshot, tags=replace(snapshot.tags, incomplete="box"))
            if snapshot.tags.run == run
            else snapshot
            for snapshot in self.repository.listed
        ]

    def forget(self, *ids: str) -> None:
        self.repository.listed[:] = [
            snapshot for snapshot in self.repository.listed if snapshot.id not in ids
        ]

    def moment(self) -> datetime:
        """Return a time after all commits so far, and before all later ones."""
        self.clock.sleep(1)
        return self.clock.now()

    def back_up(self, **options: Any) -> str:
        world = self.world
        context = world.context()
        return backup(
            world.engine, context, world.cluster, self.repository, BackupOptions(**options)
        ).snapshot

    def save(self, shown: Iterable[Snapshot] | None = None, **options: Any) -> LogsResult:
        """Save the log once. The run sees only the snapshots that are `shown`; by default all."""
        world = self.world
        repository = self.repository
        if shown is not None:
            repository = FixedListing(
                on_call=repository.on_call,
                files=repository.files,
                listed=repository.listed,
                clock=self.clock,
                shown=list(shown),
            )
        asked = LogsOptions(**{"piece_bytes": PIECE_BYTES} | options)
        return save_logs(world.engine, world.context(), world.cluster, repository, asked)

    def save_after(self, last_piece: str, **options: Any) -> LogsResult:
        """Save the log as with ``--last-piece``."""
        shown = [snapshot for snapshot in self.repository.listed if snapshot.id == last_piece]
        try:
            return self.save(shown or None, last_piece=last_piece, **options)
        except NeedsListing:
            return self.save(**options)

    def follow_up(self, result: LogsResult) -> LogsResult:
        """Make the backup that a run has asked for, and save the log again."""
        assert result.backup is not None
        self.back_up(reason=NEW_CHAIN, selection=result.backup)
        return self.save()

    def history(self) -> ClusterHistory:
        world = self.world
        return ClusterHistory(world.engine, world.context(), world.cluster, self.repository)

    def recover(self, time: datetime | None = None, **parameters: Any) -> RecoveryResult:
        """Restore the data of `time`, by default the latest."""
        request = RestoreParameters(**{"options": RestoreOptions(), "agreed": True} | parameters)
        target = RecoveryTarget(time, latest=time is None)
        history = replace(self.history(), source=request.options.from_cluster)
        return recover(history, request, RecoveryOptions(target))

    def saved_rows(self, time: datetime | None = None, identity: str = "", **parameters: Any) -> bytes:
        """Return the rows that the repository alone gives to an empty server. Nothing else changes."""
        spare = LoggedToy(beside=self)
        spare.repository = replace(self.repository, listed=list(self.repository.listed))
        spare.world.servers.identity = identity or self.world.servers.identity
        spare.world.servers.live = END
        spare.logs.is_off = True
        spare.recover(time, **parameters)
        return spare.rows


def started(*, has_members: bool = False) -> LoggedToy:
    """Return a server with a backup, and a chain that has two commits."""
    site = LoggedToy(has_members=has_members)
    site.back_up()
    site.logs.write(2)
    site.save()
    return site
