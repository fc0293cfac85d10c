"""Save a base backup: a copy of the server's files, onto which its logs are replayed.

It is a proven snapshot with a manifest, like a dump. It counts only once a piece names it, which the next
look at the log does, so a killed run leaves nothing that a restore would take.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import cast

from hasteward import __version__
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.snapshots.identity import to_tag
from hasteward.domain.snapshots.listing import SnapshotType, data_path
from hasteward.domain.snapshots.tags import text_tag
from hasteward.pipelines.backup.gaps import Baseline
from hasteward.pipelines.backup.run import BackupResult, base_tags, save_proven
from hasteward.pipelines.backup.sink import SnapshotSink
from hasteward.pipelines.snapshots.hold import shared_lock
from hasteward.plugins import Engine
from hasteward.ports.context import DumpProof, EngineContext
from hasteward.ports.repository import Repository
from hasteward_pitr.logs.pieces import with_evidence
from hasteward_pitr.logs.shared_disk import space_guard
from hasteward_pitr.port import BaseBackupSource

FORMAT = "base-backup-1"
#: A log job starts no second run while this one is active, so this one saves the logs so often.
SAVE_SECONDS = 60
#: the free space is checked after so many bytes
_CHECKED_BYTES = 16 * 1024 * 1024
#: The dumps raise the alerts about lost data. With a usual size, nothing is compared.
_NO_COMPARISON = Baseline(usual_size=0)


@dataclass(slots=True)
class _InterleavedSink:
    """A `DumpSink` that checks the free space and saves the logs between two writes."""

    context: EngineContext
    sink: SnapshotSink
    require_space: Callable[[int], None]
    meanwhile: Callable[[], None] | None
    saved_at: float
    checked_until: int = 0

    @property
    def position(self) -> int:
        return self.sink.position

    def write(self, data: bytes | memoryview) -> None:
        clock = self.context.clock
        if self.position >= self.checked_until:
            self.require_space(_CHECKED_BYTES)
            self.checked_until = self.position + _CHECKED_BYTES
        self.sink.write(data)
        if self.meanwhile and clock.monotonic() - self.saved_at >= SAVE_SECONDS:
            self.meanwhile()
            self.saved_at = clock.monotonic()


def save_base_backup(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    *,
    meanwhile: Callable[[], None] | None,
) -> BackupResult:
    """Save a base backup, and call `meanwhile` every `SAVE_SECONDS`."""
    with shared_lock(repository):
        source = engine.hooks.logs(context=context, cluster=cluster, member="")
        source.require_current()
        tags = replace(
            base_tags(context, cluster, SnapshotType.BASE, FORMAT),
            identity=to_tag(source.identifiers),
            host=text_tag(context.run.host),
            version=__version__,
        )

        def produce(sink: SnapshotSink) -> DumpProof:
            sink.prepare()
            guard = space_guard(repository, source)
            watched = _InterleavedSink(context, sink, guard, meanwhile, context.clock.monotonic())
            return cast("BaseBackupSource", source).back_up(watched, repository.open().id[:8])

        path = data_path(cluster, "base.tar")
        now = context.clock.now().replace(microsecond=0)
        tags = with_evidence(tags, source)
        return save_proven(context, repository, path, tags, produce, time=now, known=_NO_COMPARISON)
