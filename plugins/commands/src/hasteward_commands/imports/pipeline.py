"""Turn a foreign dump into a proven one, as is done with captured files: load it, and dump the result."""

from __future__ import annotations

from dataclasses import replace

from hasteward import __version__
from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.events import PhaseStarted
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotType, data_path
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import text_tag
from hasteward.pipelines.backup.run import base_tags
from hasteward.pipelines.backup.sink import SnapshotSink
from hasteward.pipelines.extract.run import convert_once
from hasteward.pipelines.snapshots.hold import write_hold
from hasteward.plugins import Engine
from hasteward.ports.context import DumpProof, EngineContext
from hasteward.ports.repository import Repository
from hasteward_commands.holds import Holds
from hasteward_commands.imports.files import StoredDump
from hasteward_kit.scratch.foreign import FOREIGN_FORMAT, ForeignDump
from hasteward_kit.scratch.port import DrillOptions

#: hexadecimal digits of the digest by which the import of a dump is found again
_DIGEST_DIGITS = 32


def import_dump(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    file: StoredDump,
    *,
    database: str = "",
    scratch: DrillOptions,
    saved_as: ClusterRef | None = None,
) -> SnapshotEntry | None:
    """Return the proven snapshot of the dump in `file`; None if the plan to make it was not approved.

    `database` names the database of a dump that has none. `saved_as` is the snapshot's cluster, if that
    is not `cluster`.
    """
    saved_as = saved_as or cluster
    layout = engine.layout(context.options)
    context.reporter.emit(PhaseStarted("import", f"reading {file.name}"))
    foreign = engine.hooks.read_foreign(context=context, cluster=cluster, file=file, database=database)
    # Messages and the order of backups go by the start of a run, and this data is older.
    time = min(file.time, context.run.started).replace(microsecond=0)
    context = replace(context, run=replace(context.run, started=time))
    tags = replace(
        base_tags(context, saved_as, SnapshotType.IMPORTED, layout.format),
        selection=layout.tag(Selection(foreign.databases)),
        subject=file.digest[:_DIGEST_DIGITS],
        details=text_tag(file.name),
        version=__version__,
    )
    # The Go program's commands name no namespace for this. The pod is isolated wherever it runs.
    namespace = scratch.namespace or cluster.namespace
    scratch = replace(scratch, namespace=namespace, settings=(*foreign.settings, *scratch.settings))

    def produce(guarded: EngineContext, sink: SnapshotSink) -> DumpProof:
        guarded = replace(guarded, reporter=sink.comparison)
        manifest = _describe(context, cluster, file, foreign)
        drill = engine.require(Capability.DRILL).drill
        with drill(context=guarded, cluster=cluster, manifest=manifest, options=scratch) as server:
            if server is None:
                return DumpProof(file.name, foreign.server_version, (), planned_only=True)
            context.reporter.emit(PhaseStarted("import", "loading it into a scratch server"))
            return foreign.convert(guarded, server, sink)

    def is_same(entry: SnapshotEntry) -> bool:
        other = entry.snapshot.tags
        if (other.subject, other.selection) != (tags.subject, tags.selection):
            return False
        # The next prune removes one that was released.
        return bool(Holds(repository.snapshots()).in_force(entry.snapshot, context.clock.now()))

    return convert_once(
        context,
        repository,
        data_path(saved_as, layout.file),
        tags,
        produce,
        time=time,
        source=file.name,
        is_same=is_same,
        hold=write_hold(repository),
    )


def _describe(
    context: EngineContext, cluster: ClusterRef, file: StoredDump, foreign: ForeignDump
) -> Manifest:
    """Return the manifest by which the engine starts a scratch server that fits the dump."""
    time = context.run.started.isoformat()
    return Manifest(
        run=context.run.id,
        job=context.run.job,
        engine=cluster.engine,
        namespace=cluster.namespace,
        cluster=cluster.name,
        type=SnapshotType.IMPORTED,
        path=file.name,
        format=FOREIGN_FORMAT,
        size=foreign.size,
        sections=(),
        member="",
        server_version=foreign.server_version,
        started=time,
        finished=time,
        tool_version=__version__,
        catalog=foreign.catalog,
    )
