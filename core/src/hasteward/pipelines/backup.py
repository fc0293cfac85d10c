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
from functools import cached_property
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
_RESTARTS = 2
#: characters of the tag `databases`, which every listing has to read
_DATABASES = 2000
_UNKNOWN = Baseline()


@dataclass(frozen=True, slots=True)
class BackupOptions:
    """`type` is ``backup`` or ``diverged``; for the latter, `instance` is the ordinal of the member.

    `source` is the member to dump for a backup of the whole cluster; None lets the engine choose. `schedule`
    and `schedule_name` are recorded; see `SnapshotTags`. For `configuration` see the `Manifest`, and for the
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


@dataclass(frozen=True, slots=True)
class BackupResult:
    """The result of a backup. Sizes are in bytes; `added` is the new data in the repository before
    compression.

    `shrunk_from` is the usual size if this dump is much smaller, otherwise None. `incomplete` is as in
    `Snapshot`, and `left_out` are those of them that could not be dumped at all; `changing` may lack rows.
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
    found = read_identity(engine, context, cluster)
    info = repository.open()
    context.reporter.emit(StepDone("repository", f"repository {info.id[:10]} at {info.location} is open"))
    context = sharing_host(engine, context, cluster, reading=True)
    with guarded(context, lock=cluster) as leased:
        identity = found.identifiers if found else {}
        empty = found is not None and found.empty
        result = save_dump(engine, leased, cluster, repository, options, identity=identity, empty=empty)
    if found and isinstance(found.data, Unread) and not identity and not result.dry_run:
        text = f"the snapshot does not identify its cluster: {why_not(found.data)}"
        context.reporter.emit(Warned("backup.unidentified", text))
    return result


def _require_selectable(engine: Engine, context: EngineContext, selection: Selection) -> None:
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
    """Save the dump, for a caller that holds the Lease and has an approved plan.

    `identity` are the cluster's identifiers, if the caller has read them already. `empty` means that its
    server holds no user data.
    """
    layout, selection = engine.layout(context.options), options.selection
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

    def earlier(names: Sequence[str]) -> Iterator[Manifest]:
        wanted = SnapshotFilter(clusters=(cluster,), type=tags.type, path=path, selection=tuple(names))
        for entry in entries(repository.snapshots()):
            if entry.proven and not entry.damaged and wanted.matches(entry.snapshot):
                yield read_manifest(repository, entry)

    def produce(sink: SnapshotSink) -> DumpProof:
        sink.configuration = options.configuration
        able = layout.tree_format and hasattr(repository, "save_tree")
        trees = _Trees(sink, layout.tree_format) if able else None
        asked = DumpOptions(member, trees, selection, sink.flag_incomplete, earlier)
        asked = replace(
            asked,
            announce=sink.announce,
            expected=sink.comparison.expected,
            previous=sink.comparison.previous,
        )
        reporting = replace(context, reporter=sink.comparison)
        return spec.dump(context=reporting, cluster=cluster, sink=sink, options=asked)

    known = Baseline(
        options.usual_size, options.baseline, options.accepted, options.may_shrink, options.cache
    )
    for _ in range(_RESTARTS if member is None else 0):
        try:
            return save(context, repository, path, tags, produce, known=known)
        except SourceLost as error:
            context.reporter.emit(Warned(error.code, f"{error.message}; the dump begins again"))
    return save(context, repository, path, tags, produce, known=known)


def tags_of(
    context: EngineContext, cluster: ClusterRef, kind: SnapshotType, dump_format: str
) -> SnapshotTags:
    """The tags that every proven snapshot has."""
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
    known: Baseline = _UNKNOWN,
) -> BackupResult:
    """Save what `produce` writes as a snapshot at `path`, which exists only if all of it was proven.

    Its time is the start of the run, or `time` if the data is older.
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
            return BackupResult("", "", path, proof.member, 0, 0, 0, 0.0, dry_run=True)
        saved, manifest = sink.commit(proof)
        context.reporter.emit(StepDone("proof", f"snapshot {saved.snapshot_id[:8]} is saved"))
        seconds = context.clock.monotonic() - begun
    comparison.finish()
    _warn_of_damage(context, comparison.seen)
    if loading := sorted({*sink.incomplete} - {*sink.left_out, *sink.changing}):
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
    """Restic does not store data again that it believes to have, even if that is damaged."""
    damage = known_damage(listed)
    if damage and damage.packs:
        text = (
            f"a check has found damage in the repository on {damage.found:%Y-%m-%d}, and this snapshot"
            " may need the damaged data too: `hasteward check` tells"
        )
        context.reporter.emit(Warned("repository.damaged", text))


def _manifest(context: EngineContext, tags: SnapshotTags, path: str, proof: DumpProof) -> Manifest:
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
    """Starts both snapshots with the first byte, so that a dry run starts none. Reports progress.

    The manifest is written last, but restic needs half a second to open the repository, so it starts now as
    well. If that restic exits during the dump, the dump stops at once instead of hours later. Neither
    snapshot exists before its commit. Unless a size is `known`, the manifest records the order of backups.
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
        self._context, self._repository, self._stack = context, repository, stack
        self._path, self._tags, self._time = path, tags, time
        self._follows = IN_ORDER if known.usual_size is None and tags.type == SnapshotType.BACKUP else ""
        self._gaps, self._databases = NO_GAPS, ""
        self.comparison = Comparison(context, repository, known, tags=tags, path=path, time=time)
        self._cache = known.cache
        self._shown = 0.0
        self._tree: Saved | None = None
        self.position = 0
        self.configuration: Mapping[str, Any] | None = None
        self.incomplete: tuple[str, ...] = ()
        self.left_out: tuple[str, ...] = ()
        self.changing: tuple[str, ...] = ()

    def announce(self, databases: Sequence[str]) -> None:
        """Implements `DumpOptions.announce`."""
        if "_proving" not in vars(self):
            self._databases = _databases_tag(databases)

    def flag_incomplete(self, databases: Sequence[str]) -> None:
        """Implements `DumpOptions.flag_incomplete`."""
        if databases and "_proving" in vars(self):
            raise Unproven(
                f"{some_of(databases)} was found incomplete after the dump had begun, so nothing is saved",
                hint="run the same command again",
                code="proof.flag",
            )
        self.incomplete = tuple(sorted({*self.incomplete, *databases}))
        if self.incomplete:
            # `identify` need not count a marked database as data
            self._tags = replace(self._tags, incomplete=selection_tag(self.incomplete), data="")

    def restart(self, without: Sequence[str], changing: Sequence[str] = ()) -> None:
        """Implements `SectionWriter.restart`. Neither snapshot was committed, so restic saves nothing."""
        flagged = [*without, *changing]
        if flagged and self._tags.reason == "escrow":
            raise Unproven(
                f"{some_of(flagged)} could not be dumped, and an escrow must be whole",
                hint="run the same command again when the migration has ended",
                code="dump.changing",
            )
        self._stack.close()
        for stream in ("_data", "_proving"):
            vars(self).pop(stream, None)
        self.position, self.left_out = 0, tuple(sorted({*self.left_out, *without}))
        self.changing = tuple(sorted({*self.changing, *changing}))
        self.flag_incomplete(flagged)

    def _begin(self, path: str, tags: SnapshotTags) -> SaveStream:
        stall = self._context.tuning.stall_seconds
        return self._stack.enter_context(self._repository.save(path, tags, self._time, stall_seconds=stall))

    @cached_property
    def _data(self) -> SaveStream:
        return self._begin(self._path, self._tags)

    @cached_property
    def _proving(self) -> SaveStream:
        return self._begin(manifest_path(self._path), self._manifest_tags())

    def _manifest_tags(self) -> SnapshotTags:
        tags = replace(self._tags, type=SnapshotType.MANIFEST)
        return replace(tags, follows=self._follows, gaps=self._gaps, databases=self._databases)

    def write(self, data: bytes | memoryview) -> None:
        """Implements `DumpSink.write`."""
        stream, proving = self._data, self._proving
        stream.write(data)
        self.position += len(data)
        now = self._context.clock.monotonic()
        if now - self._shown >= _PROGRESS_SECONDS:
            self._shown = now
            proving.write(b"")
            self._context.reporter.emit(Progress("dump", self.position))

    def save_tree(self, tree_format: str, paths: Sequence[str], exclude: Sequence[str]) -> None:
        """Let restic read the files, instead of `write`."""
        self._tags = replace(self._tags, format=tree_format)
        if self._tree is not None:
            self._abandon_tree()
        listed = self._repository.snapshots()
        self.comparison.take_listing(listed)
        try:
            self._walk(Walk(paths, exclude, _parent(listed, self._tags, self._path)))
        except RunFailed as error:
            if error.code != DAMAGED_PARENT:
                raise
            text = "so all files are read again; this one may need damaged data too: `hasteward check` tells"
            self._context.reporter.emit(Warned("repository.damaged", f"{error.message}, {text}"))
            self._abandon_tree()
            self._walk(Walk(paths, exclude, parent=""))
        # only the listing has the id of the tree
        self._repository.prefetch("snapshots")

    def _abandon_tree(self) -> None:
        """Go on as another run: a manifest of the same one would also prove the snapshot of the first try."""
        self._stack.close()
        del self._proving
        self._tags = replace(self._tags, run=f"{self._tags.run}-2")

    def _walk(self, walk: Walk) -> None:
        tags, proving = replace(self._tags, proof=TREE_PROOF, path=self._path), self._proving

        def tell(done: int) -> None:
            proving.write(b"")
            self._context.reporter.emit(Progress("dump", done))

        self._tree = cast("TreeRepository", self._repository).save_tree(
            walk, tags, self._time, stall_seconds=self._context.tuning.stall_seconds, tell=tell
        )

    def commit(self, proof: DumpProof) -> tuple[Saved, Saved]:
        """Make it a backup. Returns the data and the manifest."""
        context, manifest = self._context, _manifest(self._context, self._tags, self._path, proof)
        if self._tree is not None:
            saved, listed = self._tree, self._repository.snapshots()
            tree = next((one.tree for one in listed if one.id == saved.snapshot_id), "")
            if not tree:
                raise Unproven(f"snapshot {saved.snapshot_id[:8]} is not listed", code="proof.no_snapshot")
            context.reporter.emit(Progress("dump", saved.size, saved.size))
            context.reporter.emit(PhaseStarted("proof", "every file was read; writing the manifest"))
            self.comparison.take_listing(listed)
            manifest = replace(manifest, size=saved.size, tree=tree)
            self._compare(manifest, proof)
            return saved, self._prove(manifest)
        if self.position == 0 or not covers(proof.sections, self.position):
            raise Unproven("the sections that were proven do not cover what was written", code="proof.gap")
        self._data.end()
        context.reporter.emit(Progress("dump", self.position, self.position))
        context.reporter.emit(PhaseStarted("proof", "every section is proven; writing the manifest"))
        self._compare(manifest, proof)
        proven = self._prove(manifest)
        return self._data.commit(), proven

    def _compare(self, manifest: Manifest, proof: DumpProof) -> None:
        """The manifest was begun with the usual tags. If they are not true, it begins again."""
        comparison, databases = self.comparison, databases_in(proof.catalog)
        begun = self._manifest_tags()
        comparison.conclude(manifest, self._tags.incomplete, proof.may_shrink)
        comparison.record_pins()
        self._gaps = gaps_tag(comparison.stored)
        self._databases = self._databases and _databases_tag(databases or ())
        if self._follows:
            listed = comparison.listed
            self._follows = "" if listed is None else follows_tag(listed, self._tags, self._path, self._time)
        if self._manifest_tags() != begun:
            del self._proving
        if self._follows not in {"", IN_ORDER}:
            text = (
                f"an earlier backup of {self._path} is dated in the future, so a clock was or is wrong (here"
                f" it is {self._time:%Y-%m-%d %H:%M} UTC); this backup counts as the newest"
            )
            self._context.reporter.emit(Warned("backup.clock", text))

    def _prove(self, manifest: Manifest) -> Saved:
        manifest = with_largest_entries(manifest)
        self._proving.write(encode(replace(manifest, configuration=self.configuration)))
        self._proving.end()
        saved = self._proving.commit()
        if self._cache:
            self._cache.put(saved.snapshot_id, encode(manifest))
        return saved


@dataclass(frozen=True, slots=True)
class _Trees:
    """Implements `TreeSink`."""

    sink: SnapshotSink
    format: str

    def save(self, paths: Sequence[str], exclude: Sequence[str] = ()) -> None:
        self.sink.save_tree(self.format, paths, exclude)


def _databases_tag(databases: Iterable[str]) -> str:
    tag = selection_tag(databases)
    return tag if len(tag) <= _DATABASES else ""


def _parent(listed: Sequence[Snapshot], tags: SnapshotTags, path: str) -> str:
    """The newest tree of the same series, else of the same cluster; it need not be proven."""
    wanted = SnapshotFilter(tags.engine, tags.namespace, tags.cluster, tags.type, path)
    sound = (one.snapshot for one in entries(listed) if not one.damaged)
    trees = [one for one in sound if one.is_tree and wanted.matches(one)]
    return max(trees, key=lambda one: (one.tags.selection == tags.selection, one.time)).id if trees else ""
