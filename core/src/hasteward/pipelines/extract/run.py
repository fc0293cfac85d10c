"""Turn a member's captured files, or another tool's dump, into a dump that can be restored like any other.

The engine starts a scratch server with that data and dumps it. The dump is saved with the time of its source,
because its data is not newer than that. It is made only once.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import replace
from datetime import datetime
from functools import partial

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.events import PhaseStarted, StepDone
from hasteward.domain.snapshots.listing import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    SnapshotTags,
    SnapshotType,
    data_path,
)
from hasteward.pipelines.backup.run import base_tags, save_proven
from hasteward.pipelines.backup.sink import SnapshotSink
from hasteward.pipelines.common.approval import guarded
from hasteward.pipelines.snapshots.catalog import list_backups
from hasteward.pipelines.snapshots.dump_choice import EXTRACT_REASON, member_of
from hasteward.pipelines.snapshots.hold import snapshot_hold
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward.plugins import Engine
from hasteward.ports.context import Approve, DumpProof, EngineContext
from hasteward.ports.repository import LockPurpose, Repository


def extract(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    entry: SnapshotEntry,
    *,
    confirm: Approve | None = None,
) -> SnapshotEntry | None:
    """Return a proven dump of `entry`, a capture of a member's files, which cannot be restored as they are.

    Unless that dump exists already, the engine makes it with a scratch server, and it is saved with the
    capture's job and time. Returns None if the plan was not approved. `confirm` replaces ``context.approve``.
    """
    spec = engine.require(Capability.EXTRACT)
    layout = engine.layout(context.options)
    capture = entry.snapshot
    tags = replace(
        base_tags(context, cluster, SnapshotType.DIVERGED, layout.format),
        job=capture.tags.job,
        reason=EXTRACT_REASON,
        identity=capture.tags.identity,
        zone=capture.tags.zone,
    )

    def produce(guarded_context: EngineContext, sink: SnapshotSink) -> DumpProof:
        manifest = manifest_of(repository, entry)
        source = StoredSections(context, repository, capture, lambda: manifest)
        text = f"making a dump of the files in capture {capture.short_id}"
        context.reporter.emit(PhaseStarted("extract", text))
        return spec.extract(context=guarded_context, cluster=cluster, source=source, sink=sink)

    return convert_once(
        context,
        repository,
        data_path(cluster, layout.file, member_of(capture)),
        tags,
        produce,
        time=capture.time,
        source=f"capture {capture.short_id}",
        is_same=lambda other: other.snapshot.tags.job == tags.job,
        hold=snapshot_hold(repository, capture, purpose=LockPurpose.WRITE),
        confirm=confirm,
    )


def convert_once(
    context: EngineContext,
    repository: Repository,
    path: str,
    tags: SnapshotTags,
    produce: Callable[[EngineContext, SnapshotSink], DumpProof],
    *,
    time: datetime,
    source: str,
    is_same: Callable[[SnapshotEntry], bool],
    hold: AbstractContextManager[Callable[[], object]],
    confirm: Approve | None = None,
) -> SnapshotEntry | None:
    """Return the intact dump that `is_same` finds to be of `source`, or else save what `produce` writes.

    Returns None if its plan was not approved. For `hold` and `confirm` see `guarded`.
    """
    wanted = SnapshotFilter(tags.engine, tags.namespace, tags.cluster, tags.type, path, tags.reason)
    for entry in list_backups(repository, wanted):
        if (
            entry.proven
            and not entry.damaged
            and entry.snapshot.tags.format == tags.format
            and is_same(entry)
        ):
            context.reporter.emit(
                StepDone(
                    tags.reason or "import", f"snapshot {entry.snapshot.short_id} is the dump of {source}"
                )
            )
            return entry
    with guarded(context, confirm=confirm, hold=hold) as guarded_context:
        result = save_proven(context, repository, path, tags, partial(produce, guarded_context), time=time)
    if result.dry_run:
        return None
    dump = Snapshot(result.snapshot, time, path, tags, tree="", size=result.size)
    return SnapshotEntry(dump, proven=True, manifest_id=result.manifest, gaps=result.gaps)
