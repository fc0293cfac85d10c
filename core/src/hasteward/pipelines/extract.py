"""Turn the captured files of a member into a dump, which can be restored and exported like any other.

The engine starts a scratch server on the files and dumps it. The dump is saved with the job and the time of
the capture, because its data is not newer than that. It is made only once.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from functools import partial

from hasteward.domain.capability import Capability, DumpLayout
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.domain.events import Event, PhaseStarted, StepDone
from hasteward.domain.selection import WHOLE, Selection
from hasteward.domain.snapshot import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    SnapshotType,
    data_path,
    newest_proven,
)
from hasteward.pipelines.approval import guarded
from hasteward.pipelines.backup import save, tags_of
from hasteward.pipelines.catalog import Choose, backups, find
from hasteward.pipelines.holding import snapshot_hold
from hasteward.pipelines.manifests import manifest_of
from hasteward.pipelines.sections import StoredSections
from hasteward.plugins import Engine
from hasteward.ports.context import Approve, EngineContext
from hasteward.ports.repository import Repository

#: the `reason` tag of a dump that was made from a capture
REASON = "extract"


def wanted_snapshot(
    layout: DumpLayout, cluster: ClusterRef, instance: int | None, selected: Selection = WHOLE
) -> SnapshotFilter:
    """Matches the dumps of the cluster, or of one member."""
    kind = SnapshotType.BACKUP if instance is None else SnapshotType.DIVERGED
    return SnapshotFilter(
        engine=cluster.engine,
        namespace=cluster.namespace,
        cluster=cluster.name,
        type=kind,
        path=data_path(cluster, layout.file, instance),
        selection=layout.selection,
        excluded=layout.excluded,
        selected=selected,
    )


def wanted_snapshots(
    engine: Engine, layout: DumpLayout, cluster: ClusterRef, instance: int | None, selected: Selection = WHOLE
) -> tuple[SnapshotFilter, ...]:
    """The same, but for a member also its captures. They come before its last dump, which may be older."""
    dump = wanted_snapshot(layout, cluster, instance, selected)
    able = engine.supports(Capability.EXTRACT)
    if instance is None or engine.info.capture is None or not able:
        return (dump,)
    return replace(dump, reason=REASON), wanted_snapshot(engine.info.capture, cluster, instance), dump


def choose(
    engine: Engine,
    repository: Repository,
    reference: str,
    layout: DumpLayout,
    *,
    cluster: ClusterRef,
    instance: int | None,
    selected: Selection = WHOLE,
    chosen: Choose | None = None,
    tell: Callable[[Event], None] = lambda _: None,
    now: datetime | None = None,
    databases: tuple[str, ...] = (),
    table: str = "",
    needs_last_commits: bool = False,
) -> SnapshotEntry:
    """The snapshot that `reference` means (see `catalog.find`): a dump, or a capture that can be turned into
    one. `databases` and `table` are what was asked for by name. `needs_last_commits` overrules
    `EngineInfo.prefers_dump`, because a member can commit between its dump and its capture.

    Raises InvalidInput if the newest data of a member is a capture, and the engine cannot turn it into a
    dump.
    """
    wanted = wanted_snapshots(engine, layout, cluster, instance, selected.only(databases))
    if instance is None:  # an older capture of a member may be of another branch
        wanted = (replace(wanted[0], required=databases, table=table),)
    if len(wanted) > 1 and engine.info.prefers_dump and not needs_last_commits:
        extracted, captured, dumped = wanted
        wanted = (extracted, dumped, captured)
    files = engine.info.capture
    among = partial(
        find, repository, reference, chosen=chosen, selections=engine.info.selections, tell=tell, now=now
    )
    if files is None or instance is None or len(wanted) > 1:
        return among(*wanted)
    entry = among(*wanted, wanted_snapshot(files, cluster, instance))
    if not is_capture(engine, entry):
        return entry
    found = entry.snapshot
    raise InvalidInput(
        f"snapshot {found.short_id} holds the captured files of member {instance} ({found.path}),"
        f" but engine {engine.info.name} cannot turn them into a dump",
        hint=f"hasteward export {cluster.flags} -i {instance} --snapshot {found.short_id} --raw"
        f" -o {files.file}",
        code="snapshot.files",
    )


def is_capture(engine: Engine, entry: SnapshotEntry) -> bool:
    """Whether the snapshot is a capture that `extract` must turn into a dump.

    The path is checked too, because an engine may use the same format for both.
    """
    capture, snapshot = engine.info.capture, entry.snapshot
    if capture is None or snapshot.tags.format != capture.format:
        return False
    of_member = snapshot.path.rpartition("/")[2].partition("-")[2]
    return snapshot.tags.type == SnapshotType.DIVERGED and of_member == capture.file != engine.info.dump_file


def member_of(snapshot: Snapshot) -> int | None:
    """The ordinal of the member whose data a diverged snapshot has; None for other snapshots."""
    prefix = snapshot.path.rpartition("/")[2].partition("-")[0]
    is_of_member = snapshot.tags.type == SnapshotType.DIVERGED and prefix.isdecimal()
    return int(prefix) if is_of_member else None


def extract(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    entry: SnapshotEntry,
    *,
    confirm: Approve | None = None,
) -> SnapshotEntry | None:
    """The proven dump of a capture; made now if there is none. None if the plan was not approved.

    `confirm` is as in `guarded`.
    """
    spec = engine.require(Capability.EXTRACT)
    layout = engine.layout(context.options)
    capture = entry.snapshot
    wanted = replace(wanted_snapshot(layout, cluster, member_of(capture)), reason=REASON)
    made = [
        one
        for one in backups(repository, wanted)
        if one.snapshot.tags.job == capture.tags.job
        and one.snapshot.tags.format == layout.format
        and not one.damaged
    ]
    found = newest_proven(made, wanted)
    if found is not None:
        text = f"snapshot {found.snapshot.short_id} is the dump of capture {capture.short_id}"
        context.reporter.emit(StepDone("extract", text))
        return found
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
    with guarded(context, confirm=confirm, hold=snapshot_hold(repository, capture)) as holding:
        result = save(
            context,
            repository,
            wanted.path,
            tags,
            lambda sink: spec.extract(context=holding, cluster=cluster, source=source, sink=sink),
            time=capture.time,
        )
    if result.dry_run:
        return None
    dump = Snapshot(result.snapshot, capture.time, wanted.path, tags, tree="", size=result.size)
    return SnapshotEntry(dump, proven=True, manifest_id=result.manifest)
