"""Back up a cluster: the engine dumps into a snapshot that exists only after it was proven.

Order: open the repository, approve the plan, take the Lease and the repository's lock, prove every section,
save the manifest, and only then let restic save the data snapshot. If the process is killed earlier, there is
no data snapshot. For a tree the order is the other way round; see `hasteward.ports.tree`.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import Any

from hasteward import __version__
from hasteward.domain.capability import Capability, Feature
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput, RepositoryLocked, SourceLost
from hasteward.domain.events import StepDone, Warned
from hasteward.domain.plan import Plan
from hasteward.domain.reading import Unread, why_not
from hasteward.domain.snapshots.damage import known_damage
from hasteward.domain.snapshots.descriptions import describe_incomplete
from hasteward.domain.snapshots.gaps import BackupGap
from hasteward.domain.snapshots.identity import Identity, to_tag
from hasteward.domain.snapshots.listing import (
    PROOF,
    Snapshot,
    SnapshotFilter,
    SnapshotTags,
    SnapshotType,
    data_path,
    entries,
)
from hasteward.domain.snapshots.lost_data import LostData, MovedTable
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.origins import DataOrigin
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.snapshots.tags import NO_DATA, text_tag
from hasteward.pipelines.backup.gaps import Baseline
from hasteward.pipelines.backup.lost_connection import lost_connection_named
from hasteward.pipelines.backup.sink import SnapshotSink, SnapshotTreeSink
from hasteward.pipelines.backup.start import BackupStart, RepositoryBusy
from hasteward.pipelines.common.approval import guarded, with_shared_host
from hasteward.pipelines.snapshots.hold import must_wait, shared_lock
from hasteward.pipelines.snapshots.manifests import ManifestCache, read_manifest
from hasteward.pipelines.snapshots.ownership import read_identifiers
from hasteward.plugins import Engine
from hasteward.ports.context import DumpOptions, DumpProof, EngineContext
from hasteward.ports.optional import provides
from hasteward.ports.repository import Repository, SharedRepository
from hasteward.ports.tree import TreeRepository

#: how often a dump begins again because its member has left the cluster
_MAX_RESTARTS = 2
_NO_BASELINE = Baseline()


@dataclass(frozen=True, slots=True)
class BackupOptions:
    """The options of one backup.

    `type` is ``backup`` or ``diverged``; for the latter, `instance` is the ordinal of the member. `source` is
    the member to dump for a backup of the whole cluster; None lets the engine choose. `schedule` and
    `schedule_name` are recorded; see `SnapshotTags`. With `early`, restic locks the repository while the
    engine is still planning, which a dry run must not do. For `configuration` see `Manifest`, and for the
    other fields `Baseline`.
    """

    type: SnapshotType = SnapshotType.BACKUP
    instance: int | None = None
    reason: str = ""
    source: int | None = None
    selection: Selection = WHOLE
    schedule: str = ""
    schedule_name: str = ""
    usual_size: int | None = None
    baseline: str = ""
    accepted: tuple[str, ...] = ()
    configuration: Mapping[str, Any] | None = field(default=None, repr=False, compare=False)
    may_shrink: tuple[str, ...] = ()
    cache: ManifestCache | None = field(default=None, repr=False, compare=False)
    early: bool = False


@dataclass(frozen=True, slots=True)
class BackupResult:
    """The result of a backup.

    Sizes are in bytes; `added` is the new data before compression, `stored` after it. `shrunk_from` is the
    usual size if this dump is much smaller, otherwise None. `incomplete` names databases, as in `Snapshot`.
    Of these, the databases in `left_out` could not be dumped at all, and those in `changing` may lack rows.
    `losses` are the lost tables that no gap names, except for the `recurring_losses` and the `moved_tables`.
    For `not_proven` see `DumpProof`.
    """

    snapshot: str
    manifest: str
    path: str
    member: str
    size: int
    added: int
    sections: int
    seconds: float
    dry_run: bool = False
    shrunk_from: int | None = None
    incomplete: tuple[str, ...] = ()
    left_out: tuple[str, ...] = ()
    changing: tuple[str, ...] = ()
    gaps: tuple[BackupGap, ...] = ()
    dropped: tuple[str, ...] = ()
    baseline: str = ""
    stored: int | None = None
    losses: tuple[LostData, ...] = ()
    recurring_losses: tuple[LostData, ...] = ()
    moved_tables: tuple[MovedTable, ...] = ()
    not_proven: str = ""


def dry_run_result(*, path: str = "", member: str = "") -> BackupResult:
    """Return the result of a backup that was only planned."""
    return BackupResult(
        snapshot="",
        manifest="",
        path=path,
        member=member,
        size=0,
        added=0,
        sections=0,
        seconds=0.0,
        dry_run=True,
    )


def backup(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    options: BackupOptions,
) -> BackupResult:
    """Back up `cluster`. If the repository cannot be opened, this raises before anything is changed.

    If another command needs the repository to itself, the backup waits, without any lock on the cluster.
    """
    engine.require(Capability.DUMP)
    _require_selectable(engine, context, options.selection)
    if options.instance is not None:
        engine.require_options(Capability.DUMP, "-i")
    context = replace(context, databases=options.selection.databases)
    start = BackupStart(engine, context, cluster, repository)
    try:
        return _dump_under_lease(engine, context, cluster, repository, options, start=start)
    except RepositoryBusy:
        pass
    except RepositoryLocked:
        if not provides(repository, SharedRepository):
            raise
        text = "another command has just locked the repository; the dump begins again after it"
        context.reporter.emit(StepDone("lock", text))
    with shared_lock(repository):
        # The server may have changed during the wait, so the backup must not be dated before it either.
        now = context.clock.now().replace(microsecond=0)
        context = replace(context, run=replace(context.run, started=now))
        start = BackupStart(engine, context, cluster, repository, is_open=True)
        return _dump_under_lease(engine, context, cluster, repository, options, start=start)


def _dump_under_lease(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    options: BackupOptions,
    *,
    start: BackupStart,
) -> BackupResult:
    """Save a dump of the cluster, taking the Lease once its plan is approved."""
    identity = start.identity
    context = with_shared_host(engine, context, cluster, reading=True)
    with guarded(context, lock=cluster) as leased:
        cluster_ids = identity.identifiers if identity else {}
        result = save_dump(
            engine,
            leased,
            cluster,
            repository,
            options,
            identity=cluster_ids,
            empty=identity is not None and identity.empty,
            look=identity,
            start=start,
        )
    if identity and isinstance(identity.data, Unread) and not cluster_ids and not result.dry_run:
        text = f"the snapshot does not identify its cluster: {why_not(identity.data)}"
        context.reporter.emit(Warned("backup.unidentified", text))
    return result


def _require_selectable(engine: Engine, context: EngineContext, selection: Selection) -> None:
    """Raise InvalidInput if the engine cannot back up a selection, or if the selection contradicts itself."""
    if selection:
        engine.require_features({Feature.SELECTION: selection.flag}, context.options)
        engine.require_options(Capability.DUMP, selection.flag)
    if both := [name for name in selection.databases if not selection.holds(name)]:
        raise InvalidInput(
            f"--database and --exclude-database both name {both[0]}",
            hint="omit one of them",
            code="setting.conflict",
        )


def save_dump(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    options: BackupOptions,
    *,
    identity: Mapping[str, str] | None = None,
    empty: bool = False,
    look: Identity | None = None,
    start: BackupStart | None = None,
) -> BackupResult:
    """Let the engine dump the cluster, and save the dump as a proven snapshot.

    The caller is responsible for the Lease and for the approval of the plan. `identity` are the cluster's
    identifiers, if the caller has read them already. `empty` means that the server holds no user data, and
    `look` tells where it stands in its history. If the engine has chosen the member to dump, and that member
    leaves the cluster, the dump begins again. Without a `start`, the caller has opened the repository.
    """
    layout = engine.layout(context.options)
    selection = options.selection
    path = data_path(cluster, layout.file, options.instance)
    tags = replace(
        base_tags(context, cluster, options.type, layout.format),
        reason=options.reason,
        identity=to_tag(read_identifiers(engine, context, cluster) if identity is None else identity),
        selection=layout.tag(selection),
        data=NO_DATA if empty else "",
        branch=look.branch.tag if look and look.branch else "",
        boot=text_tag(look.boot) if look else "",
        restored=replace(DataOrigin.of(look.origins), clusters=()).text if look else "",
        host=text_tag(context.run.host),
        version=__version__,
        schedule=text_tag(options.schedule),
        schedule_name=text_tag(options.schedule_name),
    )
    spec = engine.require(Capability.DUMP)
    member = options.source if options.instance is None else options.instance

    def earlier_manifests(names: Sequence[str]) -> Iterator[Manifest]:
        """Yield the manifests of the cluster's intact backups with the selection `names`."""
        wanted = SnapshotFilter(clusters=(cluster,), type=tags.type, path=path, selection=tuple(names))
        for entry in entries(repository.snapshots()):
            if entry.proven and not entry.damaged and wanted.matches(entry.snapshot):
                yield read_manifest(repository, entry)

    def produce(sink: SnapshotSink) -> DumpProof:
        """Call the engine's dump hook, which writes to `sink` and reports its gaps to the comparison."""
        sink.configuration = options.configuration
        can_save_trees = layout.tree_format and provides(repository, TreeRepository)
        trees = SnapshotTreeSink(sink, layout.tree_format) if can_save_trees else None
        dump_options = DumpOptions(
            member,
            trees,
            selection,
            sink.flag_incomplete,
            earlier_manifests,
            announce=sink.announce,
            expected=sink.comparison.expected,
            previous=sink.comparison.previous,
            is_backup=True,
        )
        # Local directories need no stream: restic reads them itself, once it has its lock.
        is_stream = trees is None or context.via is None or bool(context.via.prefix)
        if options.early and is_stream and not must_wait(repository):
            sink.prepare()
        if start:
            start.before_plan()
        approve = partial(_approve_and_wait, context, sink if is_stream else None, start)
        dump_context = replace(context, reporter=sink.comparison, approve=approve)
        with lost_connection_named(context, cluster):
            return spec.dump(context=dump_context, cluster=cluster, sink=sink, options=dump_options)

    known = Baseline(
        usual_size=options.usual_size,
        last=options.baseline,
        accepted=options.accepted,
        may_shrink=options.may_shrink,
        cache=options.cache,
    )
    restarts = _MAX_RESTARTS if member is None else 0
    for _ in range(restarts):
        try:
            return save_proven(context, repository, path, tags, produce, known=known)
        except SourceLost as error:
            context.reporter.emit(Warned(error.code, f"{error.message}; the dump begins again"))
    return save_proven(context, repository, path, tags, produce, known=known)


def _approve_and_wait(
    context: EngineContext, sink: SnapshotSink | None, start: BackupStart | None, plan: Plan
) -> bool:
    """Have the plan approved, and then hold the dump back until the `sink` has locked the repository."""
    if not context.approve(plan):
        return False
    if sink:
        sink.lock_repository()
    if start:
        start.before_dump()
    return True


def base_tags(
    context: EngineContext, cluster: ClusterRef, kind: SnapshotType, dump_format: str
) -> SnapshotTags:
    """Return the tags that every proven snapshot has."""
    return SnapshotTags(
        engine=cluster.engine,
        cluster=cluster.name,
        namespace=cluster.namespace,
        type=kind,
        job=context.run.job,
        run=context.run.id,
        format=dump_format,
        proof=PROOF,
    )


def save_proven(
    context: EngineContext,
    repository: Repository,
    path: str,
    tags: SnapshotTags,
    produce: Callable[[SnapshotSink], DumpProof],
    *,
    time: datetime | None = None,
    known: Baseline = _NO_BASELINE,
) -> BackupResult:
    """Save what `produce` writes as a snapshot at `path`, which exists only if all of it was proven.

    The snapshot is dated at the start of the run, or at `time` if the data is older. `known` is what the
    caller knows about the earlier backups, with which the new backup is compared.
    """
    time = time or context.run.started
    tags = replace(tags, zone=tags.zone or context.run.zone)
    begun = context.clock.monotonic()
    with contextlib.ExitStack() as stack:
        if known.usual_size is None:
            repository.prefetch("snapshots")  # the comparison will need the listing after the dump
        sink = SnapshotSink(context, repository, stack, path=path, tags=tags, time=time, known=known)
        comparison = sink.comparison
        proof = produce(sink)
        if proof.planned_only:
            return dry_run_result(path=path, member=proof.member)
        saved, manifest = sink.commit(proof)
        context.reporter.emit(StepDone("proof", f"snapshot {saved.snapshot_id[:8]} is saved", routine=True))
        seconds = context.clock.monotonic() - begun
    comparison.finish()
    _warn_of_damage(context, comparison.seen)
    # the databases that were flagged before the dump, as when a restore is still loading them
    loading = sorted(set(sink.incomplete) - set(sink.left_out) - set(sink.changing))
    if loading:
        context.reporter.emit(Warned("backup.incomplete", describe_incomplete(saved.snapshot_id, loading)))
    return BackupResult(
        snapshot=saved.snapshot_id,
        manifest=manifest.snapshot_id,
        path=path,
        member=proof.member,
        size=saved.size,
        added=saved.added,
        stored=saved.stored,
        sections=len(proof.sections),
        seconds=round(seconds, 3),
        shrunk_from=comparison.shrunk_from,
        incomplete=sink.incomplete,
        left_out=sink.left_out,
        changing=sink.changing,
        gaps=comparison.gaps,
        dropped=comparison.dropped,
        baseline=comparison.baseline,
        losses=comparison.losses,
        recurring_losses=comparison.recurring_losses,
        moved_tables=comparison.moved_tables,
        not_proven=proof.not_proven,
    )


def _warn_of_damage(context: EngineContext, listed: Sequence[Snapshot]) -> None:
    """Warn that the new snapshot may be affected if a check has recorded damaged packs in the repository.

    restic does not store data again that it believes it has, even if that data is damaged.
    """
    damage = known_damage(listed)
    if damage and damage.packs:
        text = (
            f"a check has found damage in the repository on {damage.found:%Y-%m-%d}, and this snapshot"
            " may need the damaged data too: run `hasteward check`"
        )
        context.reporter.emit(Warned("repository.damaged", text))
