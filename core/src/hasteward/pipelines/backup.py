"""Back up a cluster: the engine dumps into a snapshot that exists only after it was proven.

Order: open the repository, approve the plan and take the Lease, prove every section, save the manifest, and
only then let restic save the data snapshot. If the process is killed earlier, there is no data snapshot.
For a tree the order is the other way round; see `hasteward.ports.tree`.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, cast

from hasteward import __version__
from hasteward.domain.capability import Capability, Feature
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.contents import databases_in
from hasteward.domain.errors import InvalidInput, RunFailed, SourceLost, Unproven
from hasteward.domain.events import PhaseStarted, Progress, StepDone, Warned
from hasteward.domain.gaps import NO_GAPS, BackupGap, gaps_tag
from hasteward.domain.identity import from_tag, to_tag
from hasteward.domain.manifest import Manifest, covers
from hasteward.domain.order import IN_ORDER, follows_tag
from hasteward.domain.reading import Unread, why_not
from hasteward.domain.records import known_damage
from hasteward.domain.selection import WHOLE, Selection
from hasteward.domain.sizes import with_largest_entries
from hasteward.domain.snapshot import (
    PROOF,
    Snapshot,
    SnapshotFilter,
    SnapshotTags,
    SnapshotType,
    data_path,
    entries,
    manifest_path,
)
from hasteward.domain.tags import NO_DATA, TREE_PROOF, selection_of, selection_tag, text_tag
from hasteward.domain.units import some_of
from hasteward.pipelines.approval import guarded, sharing_host
from hasteward.pipelines.catalog import incomplete_in
from hasteward.pipelines.gaps import Baseline, Comparison
from hasteward.pipelines.manifests import ManifestCache, encode, read_manifest
from hasteward.pipelines.owner import identifiers, read_identity
from hasteward.plugins import Engine
from hasteward.ports.context import DumpOptions, DumpProof, EngineContext
from hasteward.ports.repository import Repository, Saved, SaveStream
from hasteward.ports.tree import DAMAGED_PARENT, TreeRepository, Walk

_PROGRESS_SECONDS = 0.2
#: how often a dump begins again because its member has left the cluster
_MAX_RESTARTS = 2
#: The maximum length of the tag `databases`. It is limited because every listing has to read the tag.
_MAX_DATABASES_TAG = 2000
_NO_BASELINE = Baseline()


@dataclass(frozen=True, slots=True)
class BackupOptions:
    """The options of one backup.

    `type` is ``backup`` or ``diverged``; for the latter, `instance` is the ordinal of the member. `source` is
    the member to dump for a backup of the whole cluster; None lets the engine choose. `schedule` and
    `schedule_name` are recorded; see `SnapshotTags`. For `configuration` see `Manifest`, and for the other
    fields `Baseline`.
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


@dataclass(frozen=True, slots=True)
class BackupResult:
    """The result of a backup.

    Sizes are in bytes; `added` is the new data in the repository before compression. `shrunk_from` is the
    usual size if this dump is much smaller, otherwise None. `incomplete` names databases, as in `Snapshot`.
    Of these, the databases in `left_out` could not be dumped at all, and those in `changing` may lack rows.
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
    """Back up `cluster`. If the repository cannot be opened, this raises before anything is changed."""
    engine.require(Capability.DUMP)
    _require_selectable(engine, context, options.selection)
    context = replace(context, databases=options.selection.databases)
    identity = read_identity(engine, context, cluster)
    info = repository.open()
    context.reporter.emit(StepDone("repository", f"repository {info.id[:10]} at {info.location} is open"))
    context = sharing_host(engine, context, cluster, reading=True)
    with guarded(context, lock=cluster) as leased:
        cluster_ids = identity.identifiers if identity else {}
        is_empty = identity is not None and identity.empty
        result = save_dump(engine, leased, cluster, repository, options, identity=cluster_ids, empty=is_empty)
    if identity and isinstance(identity.data, Unread) and not cluster_ids and not result.dry_run:
        text = f"the snapshot does not identify its cluster: {why_not(identity.data)}"
        context.reporter.emit(Warned("backup.unidentified", text))
    return result


def _require_selectable(engine: Engine, context: EngineContext, selection: Selection) -> None:
    """Raise InvalidInput if the engine cannot back up a selection, or if the selection contradicts itself."""
    if selection:
        engine.require_features({Feature.SELECTION: selection.flag}, context.options)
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
) -> BackupResult:
    """Let the engine dump the cluster, and save the dump as a proven snapshot.

    The caller is responsible for the Lease and for the approval of the plan. `identity` are the cluster's
    identifiers, if the caller has read them already. `empty` means that the server holds no user data. If the
    engine has chosen the member to dump, and that member leaves the cluster, the dump begins again.
    """
    layout = engine.layout(context.options)
    selection = options.selection
    path = data_path(cluster, layout.file, options.instance)
    tags = replace(
        tags_of(context, cluster, options.type, layout.format),
        reason=options.reason,
        identity=to_tag(identifiers(engine, context, cluster) if identity is None else identity),
        selection=layout.tag(selection),
        data=NO_DATA if empty else "",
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
        can_save_trees = layout.tree_format and hasattr(repository, "save_tree")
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
        )
        dump_context = replace(context, reporter=sink.comparison)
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
            return save(context, repository, path, tags, produce, known=known)
        except SourceLost as error:
            context.reporter.emit(Warned(error.code, f"{error.message}; the dump begins again"))
    return save(context, repository, path, tags, produce, known=known)


def tags_of(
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


def save(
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
            repository.prefetch("snapshots")
        sink = SnapshotSink(context, repository, stack, path=path, tags=tags, time=time, known=known)
        comparison = sink.comparison
        proof = produce(sink)
        if proof.planned_only:
            return dry_run_result(path=path, member=proof.member)
        saved, manifest = sink.commit(proof)
        context.reporter.emit(StepDone("proof", f"snapshot {saved.snapshot_id[:8]} is saved"))
        seconds = context.clock.monotonic() - begun
    comparison.finish()
    _warn_of_damage(context, comparison.seen)
    loading = sorted(set(sink.incomplete) - set(sink.left_out) - set(sink.changing))
    if loading:
        context.reporter.emit(Warned("backup.incomplete", incomplete_in(saved.snapshot_id, loading)))
    return BackupResult(
        snapshot=saved.snapshot_id,
        manifest=manifest.snapshot_id,
        path=path,
        member=proof.member,
        size=saved.size,
        added=saved.added,
        sections=len(proof.sections),
        seconds=round(seconds, 3),
        shrunk_from=comparison.shrunk_from,
        incomplete=sink.incomplete,
        left_out=sink.left_out,
        changing=sink.changing,
        gaps=comparison.gaps,
        dropped=comparison.dropped,
        baseline=comparison.baseline,
    )


def _warn_of_damage(context: EngineContext, listed: Sequence[Snapshot]) -> None:
    """Warn that the new snapshot may be affected if a check has recorded damaged packs in the repository.

    restic does not store data again that it believes it has, even if that data is damaged.
    """
    damage = known_damage(listed)
    if damage and damage.packs:
        text = (
            f"a check has found damage in the repository on {damage.found:%Y-%m-%d}, and this snapshot"
            " may need the damaged data too: `hasteward check` tells"
        )
        context.reporter.emit(Warned("repository.damaged", text))


def _new_manifest(context: EngineContext, tags: SnapshotTags, path: str, proof: DumpProof) -> Manifest:
    return Manifest(
        run=tags.run,
        job=tags.job,
        engine=tags.engine,
        namespace=tags.namespace,
        cluster=tags.cluster,
        type=tags.type,
        path=path,
        format=tags.format,
        size=sum(section.length for section in proof.sections),
        sections=proof.sections,
        member=proof.member,
        server_version=proof.server_version,
        started=context.run.started.isoformat(timespec="seconds"),
        finished=context.clock.now().isoformat(timespec="seconds"),
        tool_version=__version__,
        catalog=proof.catalog,
        identity=from_tag(tags.identity),
        selection=selection_of(tags.selection),
        zone=tags.zone,
        file_sizes=proof.file_sizes,
    )


class SnapshotSink:
    """The sink of a dump. It writes the data snapshot and the manifest snapshot, and reports progress.

    Both snapshots are started with the first byte, so that a dry run starts none. The manifest is written
    last, but starts this early because restic needs half a second to open the repository. If that restic
    exits during the dump, the dump stops at once instead of hours later. Neither snapshot exists before its
    commit. Unless the usual size is `known`, the manifest records the order of the backups.
    """

    def __init__(
        self,
        context: EngineContext,
        repository: Repository,
        stack: contextlib.ExitStack,
        *,
        path: str,
        tags: SnapshotTags,
        time: datetime,
        known: Baseline,
    ) -> None:
        self._context = context
        self._repository = repository
        self._stack = stack
        self._path = path
        self._tags = tags
        self._time = time
        # Each stream is None until its restic process has been started.
        self._data_stream: SaveStream | None = None
        self._manifest_stream: SaveStream | None = None
        # The manifest's own tags start with their usual values, and are corrected after the dump.
        records_order = known.usual_size is None and tags.type == SnapshotType.BACKUP
        self._follows = IN_ORDER if records_order else ""
        self._gaps = NO_GAPS
        self._databases = ""
        self.comparison = Comparison(context, repository, known, tags=tags, path=path, time=time)
        self._cache = known.cache
        self._last_progress = 0.0
        self._tree: Saved | None = None
        self.position = 0
        self.configuration: Mapping[str, Any] | None = None
        self.incomplete: tuple[str, ...] = ()
        self.left_out: tuple[str, ...] = ()
        self.changing: tuple[str, ...] = ()

    def announce(self, databases: Sequence[str]) -> None:
        """Record the databases of the dump in the manifest's tags, unless the manifest was already started.

        Implements `DumpOptions.announce`.
        """
        if self._manifest_stream is None:
            self._databases = _databases_tag(databases)

    def flag_incomplete(self, databases: Sequence[str]) -> None:
        """Tag the snapshot as possibly incomplete in these databases (`DumpOptions.flag_incomplete`).

        Raises Unproven once the dump has begun, because restic already has the tags by then.
        """
        if databases and self._manifest_stream is not None:
            raise Unproven(
                f"{some_of(databases)} was found incomplete after the dump had begun, so nothing is saved",
                hint="run the same command again",
                code="proof.flag",
            )
        self.incomplete = tuple(sorted({*self.incomplete, *databases}))
        if self.incomplete:
            # `identify` may have ignored a flagged database, so the tag "no data" is not reliable.
            self._tags = replace(self._tags, incomplete=selection_tag(self.incomplete), data="")

    def restart(self, without: Sequence[str], changing: Sequence[str] = ()) -> None:
        """Discard what was written, so that the dump can begin again (`SectionWriter.restart`).

        The new dump leaves out the databases `without`, and may lack rows of the databases `changing`. Both
        are flagged as incomplete. Neither snapshot was committed, so restic keeps no snapshot of the first
        attempt.
        """
        flagged = [*without, *changing]
        if flagged and self._tags.reason == "escrow":
            raise Unproven(
                f"{some_of(flagged)} could not be dumped, and an escrow must be whole",
                hint="run the same command again when the migration has ended",
                code="dump.changing",
            )
        self._stack.close()
        self._data_stream = None
        self._manifest_stream = None
        self.position = 0
        self.left_out = tuple(sorted({*self.left_out, *without}))
        self.changing = tuple(sorted({*self.changing, *changing}))
        self.flag_incomplete(flagged)

    def _start_snapshot(self, path: str, tags: SnapshotTags) -> SaveStream:
        stall = self._context.tuning.stall_seconds
        return self._stack.enter_context(self._repository.save(path, tags, self._time, stall_seconds=stall))

    def _open_data(self) -> SaveStream:
        """Return the stream of the data snapshot, and start it if necessary."""
        if self._data_stream is None:
            self._data_stream = self._start_snapshot(self._path, self._tags)
        return self._data_stream

    def _open_manifest(self) -> SaveStream:
        """Return the stream of the manifest snapshot, and start it with the current tags if necessary."""
        if self._manifest_stream is None:
            self._manifest_stream = self._start_snapshot(manifest_path(self._path), self._manifest_tags())
        return self._manifest_stream

    def _manifest_tags(self) -> SnapshotTags:
        tags = replace(self._tags, type=SnapshotType.MANIFEST)
        return replace(tags, follows=self._follows, gaps=self._gaps, databases=self._databases)

    def write(self, data: bytes | memoryview) -> None:
        """Append `data` to the data snapshot, and report progress from time to time."""
        data_stream = self._open_data()
        manifest_stream = self._open_manifest()
        data_stream.write(data)
        self.position += len(data)
        now = self._context.clock.monotonic()
        if now - self._last_progress >= _PROGRESS_SECONDS:
            self._last_progress = now
            manifest_stream.write(b"")  # Raises if the manifest's restic has exited.
            self._context.reporter.emit(Progress("dump", self.position))

    def save_tree(self, tree_format: str, paths: Sequence[str], exclude: Sequence[str]) -> None:
        """Let restic read the files at `paths` itself. An engine calls this instead of `write`.

        restic skips the files that are unchanged since a parent snapshot. If that parent turns out to be
        damaged, all files are read again.
        """
        self._tags = replace(self._tags, format=tree_format)
        if self._tree is not None:
            self._abandon_tree()
        listed = self._repository.snapshots()
        self.comparison.take_listing(listed)
        try:
            self._save_files(Walk(paths, exclude, _parent_snapshot_id(listed, self._tags, self._path)))
        except RunFailed as error:
            if error.code != DAMAGED_PARENT:
                raise
            text = "so all files are read again; this one may need damaged data too: `hasteward check` tells"
            self._context.reporter.emit(Warned("repository.damaged", f"{error.message}, {text}"))
            self._abandon_tree()
            self._save_files(Walk(paths, exclude, parent=""))
        # only the listing has the id of the tree
        self._repository.prefetch("snapshots")

    def _abandon_tree(self) -> None:
        """Give up an attempt to save a tree, and use a new run id for the next attempt.

        A manifest with the same run id would also prove the snapshot of the abandoned attempt.
        """
        self._stack.close()
        self._manifest_stream = None
        self._tags = replace(self._tags, run=f"{self._tags.run}-2")

    def _save_files(self, walk: Walk) -> None:
        """Save the files as a tree snapshot, which stays unproven until `commit` writes its manifest."""
        tags = replace(self._tags, proof=TREE_PROOF, path=self._path)
        manifest_stream = self._open_manifest()

        def report_progress(done: int) -> None:
            manifest_stream.write(b"")  # Raises if the manifest's restic has exited.
            self._context.reporter.emit(Progress("dump", done))

        self._tree = cast("TreeRepository", self._repository).save_tree(
            walk, tags, self._time, stall_seconds=self._context.tuning.stall_seconds, tell=report_progress
        )

    def commit(self, proof: DumpProof) -> tuple[Saved, Saved]:
        """Complete the backup, and return the data snapshot and the manifest snapshot.

        The manifest of a stream is saved first, so that its data snapshot never exists without a proof.
        """
        context = self._context
        manifest = _new_manifest(context, self._tags, self._path, proof)
        if self._tree is not None:
            return self._tree, self._prove_tree(self._tree, manifest, proof)
        if self.position == 0 or not covers(proof.sections, self.position):
            raise Unproven("the sections that were proven do not cover what was written", code="proof.gap")
        data_stream = self._open_data()
        data_stream.end()
        context.reporter.emit(Progress("dump", self.position, self.position))
        context.reporter.emit(PhaseStarted("proof", "every section is proven; writing the manifest"))
        self._compare_and_retag(manifest, proof)
        saved_manifest = self._save_manifest(manifest)
        return data_stream.commit(), saved_manifest

    def _prove_tree(self, saved: Saved, manifest: Manifest, proof: DumpProof) -> Saved:
        """Save the manifest of the tree snapshot `saved`, with the tree's size and id, and return it."""
        listed = self._repository.snapshots()
        tree = next((snapshot.tree for snapshot in listed if snapshot.id == saved.snapshot_id), "")
        if not tree:
            raise Unproven(f"snapshot {saved.snapshot_id[:8]} is not listed", code="proof.no_snapshot")
        self._context.reporter.emit(Progress("dump", saved.size, saved.size))
        self._context.reporter.emit(PhaseStarted("proof", "every file was read; writing the manifest"))
        self.comparison.take_listing(listed)
        manifest = replace(manifest, size=saved.size, tree=tree)
        self._compare_and_retag(manifest, proof)
        return self._save_manifest(manifest)

    def _compare_and_retag(self, manifest: Manifest, proof: DumpProof) -> None:
        """Compare the dump with the earlier backups, and put the findings into the manifest's tags.

        The manifest snapshot was started with the usual tags: no gaps, and in order. restic cannot change the
        tags of a running snapshot, so if they turn out to be wrong, the manifest is started again.
        """
        comparison = self.comparison
        databases = databases_in(proof.catalog)
        initial_tags = self._manifest_tags()
        comparison.conclude(manifest, self._tags.incomplete, proof.may_shrink)
        comparison.record_pins()
        self._gaps = gaps_tag(comparison.stored)
        if self._databases:
            self._databases = _databases_tag(databases or ())
        if self._follows:
            listed = comparison.listed
            self._follows = "" if listed is None else follows_tag(listed, self._tags, self._path, self._time)
        if self._manifest_tags() != initial_tags:
            self._manifest_stream = None
        if self._follows not in {"", IN_ORDER}:
            text = (
                f"an earlier backup of {self._path} is dated in the future, so a clock was or is wrong (here"
                f" it is {self._time:%Y-%m-%d %H:%M} UTC); this backup counts as the newest"
            )
            self._context.reporter.emit(Warned("backup.clock", text))

    def _save_manifest(self, manifest: Manifest) -> Saved:
        """Commit the manifest snapshot, and cache the manifest for the size check of the next backup."""
        manifest = with_largest_entries(manifest)
        stream = self._open_manifest()
        stream.write(encode(replace(manifest, configuration=self.configuration)))
        stream.end()
        saved = stream.commit()
        if self._cache:
            self._cache.put(saved.snapshot_id, encode(manifest))
        return saved


@dataclass(frozen=True, slots=True)
class SnapshotTreeSink:
    """The `TreeSink` that an engine gets: it saves files through `sink`, tagged with `format`."""

    sink: SnapshotSink
    format: str

    def save(self, paths: Sequence[str], exclude: Sequence[str] = ()) -> None:
        """Let restic save the files at `paths`, except those that match `exclude`."""
        self.sink.save_tree(self.format, paths, exclude)


def _databases_tag(databases: Iterable[str]) -> str:
    """Return the tag that lists the databases, or "" if it would be too long."""
    tag = selection_tag(databases)
    return tag if len(tag) <= _MAX_DATABASES_TAG else ""


def _parent_snapshot_id(listed: Sequence[Snapshot], tags: SnapshotTags, path: str) -> str:
    """Return the id of the snapshot that restic uses to skip unchanged files, or "" if there is none.

    This is the cluster's newest undamaged tree, preferably with the same selection. It need not be proven.
    """
    wanted = SnapshotFilter(tags.engine, tags.namespace, tags.cluster, tags.type, path)
    intact = [entry.snapshot for entry in entries(listed) if not entry.damaged]
    trees = [snapshot for snapshot in intact if snapshot.is_tree and wanted.matches(snapshot)]
    if not trees:
        return ""
    same_series = [tree for tree in trees if tree.tags.selection == tags.selection]
    return max(same_series or trees, key=lambda tree: tree.time).id
