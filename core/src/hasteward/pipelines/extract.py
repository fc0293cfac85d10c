"""Turn the captured files of a member into a dump, which can be restored and exported like any other.

The engine starts a scratch server on the files and dumps it. The dump is saved with the job and the time of
the capture, because its data is not newer than that. It is made only once.
"""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.events import PhaseStarted, StepDone
from hasteward.domain.snapshot import (
    Snapshot,
    SnapshotEntry,
    SnapshotType,
    newest_proven,
)
from hasteward.pipelines.approval import guarded
from hasteward.pipelines.backup import save, tags_of
from hasteward.pipelines.catalog import backups
from hasteward.pipelines.dump_choice import (
    REASON,
    member_of,
    wanted_snapshot,
)
from hasteward.pipelines.holding import snapshot_hold
from hasteward.pipelines.manifests import manifest_of
from hasteward.pipelines.sections import StoredSections
from hasteward.plugins import Engine
from hasteward.ports.context import Approve, EngineContext
from hasteward.ports.repository import Repository


def extract(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    entry: SnapshotEntry,
    *,
    confirm: Approve | None = None,
) -> SnapshotEntry | None:
    """Return the proven dump of the capture `entry`, and make that dump if it does not exist yet.

    Return None if the plan was not approved. `confirm` replaces ``context.approve``.
    """
    spec = engine.require(Capability.EXTRACT)
    layout = engine.layout(context.options)
    capture = entry.snapshot
    wanted = replace(wanted_snapshot(layout, cluster, member_of(capture)), reason=REASON)
    dumps = [
        candidate
        for candidate in backups(repository, wanted)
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
        tags_of(context, cluster, SnapshotType.DIVERGED, layout.format),
        job=capture.tags.job,
        reason=REASON,
        identity=capture.tags.identity,
        zone=capture.tags.zone,
    )
    with guarded(context, confirm=confirm, hold=snapshot_hold(repository, capture)) as guarded_context:
        result = save(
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
