"""Turn the captured files of a member into a dump, which can be restored and exported like any other.

The engine starts a scratch server on the files and dumps it. The dump is saved with the job and the time of
the capture, because its data is not newer than that. It is made only once.
"""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.events import PhaseStarted, StepDone
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotType, newest_proven
from hasteward.pipelines.backup.run import base_tags, save_proven
from hasteward.pipelines.common.approval import guarded
from hasteward.pipelines.snapshots.catalog import list_backups
from hasteward.pipelines.snapshots.dump_choice import EXTRACT_REASON, dump_filter, member_of
from hasteward.pipelines.snapshots.hold import snapshot_hold
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward.plugins import Engine
from hasteward.ports.context import Approve, EngineContext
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
    wanted = replace(dump_filter(layout, cluster, member_of(capture)), reason=EXTRACT_REASON)
    dumps = [
        candidate
        for candidate in list_backups(repository, wanted)
        if candidate.snapshot.tags.job == capture.tags.job
        and candidate.snapshot.tags.format == layout.format
        and not candidate.damaged
    ]
    existing = newest_proven(dumps, wanted)
    if existing is not None:
        text = f"snapshot {existing.snapshot.short_id} is the dump of capture {capture.short_id}"
        context.reporter.emit(StepDone("extract", text))
        return existing
    manifest = manifest_of(repository, entry)
    source = StoredSections(context, repository, capture, lambda: manifest)
    context.reporter.emit(
        PhaseStarted("extract", f"making a dump of the files in capture {capture.short_id}")
    )
    tags = replace(
        base_tags(context, cluster, SnapshotType.DIVERGED, layout.format),
        job=capture.tags.job,
        reason=EXTRACT_REASON,
        identity=capture.tags.identity,
        zone=capture.tags.zone,
    )
    hold = snapshot_hold(repository, capture, purpose=LockPurpose.WRITE)
    with guarded(context, confirm=confirm, hold=hold) as guarded_context:
        result = save_proven(
            context,
            repository,
            wanted.path,
            tags,
            lambda sink: spec.extract(context=guarded_context, cluster=cluster, source=source, sink=sink),
            time=capture.time,
        )
    if result.dry_run:
        return None
    dump = Snapshot(result.snapshot, capture.time, wanted.path, tags, tree="", size=result.size)
    return SnapshotEntry(dump, proven=True, manifest_id=result.manifest)
