"""Write a dump or a tree of files to the repository, together with the manifest that proves it."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, cast

from hasteward import __version__
from hasteward.domain.errors import RunFailed, Unproven
from hasteward.domain.events import PhaseStarted, Progress, Warned
from hasteward.domain.snapshots.dump_catalog import DumpCatalog
from hasteward.domain.snapshots.gaps import NO_GAPS, gaps_tag
from hasteward.domain.snapshots.identity import from_tag
from hasteward.domain.snapshots.listing import (
    Snapshot,
    SnapshotFilter,
    SnapshotTags,
    SnapshotType,
    entries,
    manifest_path,
)
from hasteward.domain.snapshots.manifest import Manifest, covers
from hasteward.domain.snapshots.order import IN_ORDER, follows_tag
from hasteward.domain.snapshots.tags import TREE_PROOF, selection_of, selection_tag
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.units import some_of
from hasteward.pipelines.backup.gaps import BackupComparison, Baseline
from hasteward.pipelines.snapshots.manifests import encode_within_limit, without_configuration
from hasteward.ports.context import DumpProof, EngineContext, TreeNode
from hasteward.ports.optional import provides
from hasteward.ports.repository import LockingStream, Repository, Saved, SaveStream
from hasteward.ports.tree import DAMAGED_PARENT, TreeRepository, Walk

_PROGRESS_SECONDS = 0.2
#: The maximum length of the tag `databases`. It is limited because every listing has to read the tag.
_MAX_DATABASES_TAG = 2000


def _new_manifest(context: EngineContext, tags: SnapshotTags, path: str, proof: DumpProof) -> Manifest:
    """Build a backup's manifest from its snapshot's tags and from the engine's proof of what it dumped."""
    via = context.via
    # Messages only name the account, but a restore by snapshot id needs the prefix that switches to it.
    member = via.name if via and via.name and proof.member == str(via) else proof.member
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
        member=member,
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

    `prepare` starts the data snapshot; `lock_repository` or the first byte starts both. The manifest
    is written last, but starts this early because restic needs half a second to open the repository. If that
    restic exits during the dump, the dump stops at once instead of hours later. Neither snapshot exists
    before its commit. Unless the usual size is `known`, the manifest records the order of the backups.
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
        """Prepare to write the snapshot with this `path`, `tags` and `time`. restic is not started yet.

        `stack` will own the restic processes: closing it discards whatever is not committed. `known` is what
        the caller remembers of the earlier backups.
        """
        self._context = context
        self._repository = repository
        self._stack = stack
        self._path = path
        self._tags = tags
        self._time = time
        # Each stream is None until its restic process has been started.
        self._data_stream: SaveStream | None = None
        self._manifest_stream: SaveStream | None = None
        self._needs_lock = False
        self._has_begun = False
        # The manifest's own tags start with their usual values, and are corrected after the dump.
        # `follows` records the true order of backups, in case a clock is wrong. That needs a listing of
        # the repository, which is avoided if the caller knows the usual size.
        records_order = known.usual_size is None and tags.type == SnapshotType.BACKUP
        self._follows = IN_ORDER if records_order else ""
        self._gaps = NO_GAPS
        self._databases = ""
        self.comparison = BackupComparison(context, repository, known, tags=tags, path=path, time=time)
        self._cache = known.cache
        self._last_progress = 0.0
        self._tree: Saved | None = None
        self.position = 0
        self.configuration: Mapping[str, Any] | None = None
        self.incomplete: tuple[str, ...] = ()
        self.left_out: tuple[str, ...] = ()
        self.changing: tuple[str, ...] = ()

    def prepare(self) -> None:
        """Start the data snapshot's restic, which opens the repository while the engine makes its plan."""
        self._open_data()

    def lock_repository(self) -> None:
        """Wait until the data snapshot's restic holds its lock. If the dump begins again, so does this wait.

        A dump that started earlier would keep its locks in the database while it waits for restic, and would
        be made in vain if a prune has the repository.
        """
        self._needs_lock = True
        stream = self._open_data()
        self._open_manifest()
        if provides(stream, LockingStream):
            stream.wait_for_lock()

    def announce(self, databases: Sequence[str]) -> None:
        """Note the dump's databases for the manifest's tags (`DumpOptions.announce`).

        Later backups then see them in a listing, without reading the manifest. After `lock_repository`, the
        manifest's restic has to start again for that. Once the dump has begun, the call is ignored.
        """
        if not self._has_begun:
            self._databases = _databases_tag(databases)
            self._manifest_stream = None

    def flag_incomplete(self, databases: Sequence[str]) -> None:
        """Tag the snapshot as possibly incomplete in these databases (`DumpOptions.flag_incomplete`).

        Raises Unproven once the dump has begun, because restic already has the tags by then.
        """
        if databases and self._has_begun:
            raise Unproven(
                f"{some_of(databases)} was found incomplete after the dump had begun, so nothing is saved",
                hint="run the same command again",
                code="proof.flag",
            )
        incomplete = tuple(sorted({*self.incomplete, *databases}))
        if incomplete != self.incomplete:
            self.incomplete = incomplete
            # Also clear the tag `data`, which may say that the server is empty: the engine may have ignored
            # a flagged database when it decided that.
            self._tags = replace(self._tags, incomplete=selection_tag(incomplete), data="")
            self._discard_streams()  # restic cannot change the tags of a running snapshot
        if self._needs_lock:
            self.lock_repository()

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
        self._discard_streams()
        self.position = 0
        self.left_out = tuple(sorted({*self.left_out, *without}))
        self.changing = tuple(sorted({*self.changing, *changing}))
        self.flag_incomplete(flagged)

    def _discard_streams(self) -> None:
        self._stack.close()
        self._has_begun = False
        self._data_stream = None
        self._manifest_stream = None

    def _start_snapshot(self, path: str, tags: SnapshotTags) -> SaveStream:
        """Start restic for a new snapshot, and return its input. The snapshot exists only after a commit."""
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
        """Return the manifest's tags: those of the data, plus the backup's order, gaps and databases."""
        tags = replace(self._tags, type=SnapshotType.MANIFEST, history=self.comparison.history_tag)
        return replace(tags, follows=self._follows, gaps=self._gaps, databases=self._databases)

    def write(self, data: bytes | memoryview) -> None:
        """Append `data` to the data snapshot, and report progress from time to time."""
        data_stream = self._open_data()
        manifest_stream = self._open_manifest()
        self._has_begun = True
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
        if self._data_stream is not None:
            self._discard_streams()
        self._tags = replace(self._tags, format=tree_format)
        listed = self._repository.snapshots()
        # The engine may be trying again, or the whole backup, after its manifest has met a prune's lock.
        has_earlier_attempt = any(
            (snapshot.tags.run, snapshot.path) == (self._tags.run, self._path) for snapshot in listed
        )
        if self._tree is not None or has_earlier_attempt:
            self._abandon_tree()
        self.comparison.take_listing(listed)
        try:
            self._save_files(Walk(paths, exclude, _parent_snapshot_id(listed, self._tags, self._path)))
        except RunFailed as error:
            if error.code != DAMAGED_PARENT:
                raise
            text = "so all files are read again; this one may need damaged data too: run `hasteward check`"
            self._context.reporter.emit(Warned("repository.damaged", f"{error.message}, {text}"))
            self._abandon_tree()
            self._save_files(Walk(paths, exclude, parent=""))
        # `commit` needs restic's id of the saved tree, which only a new listing has. Start that now.
        self._repository.prefetch("snapshots")

    def list_saved_tree(self, path: str) -> Iterator[TreeNode]:
        """Yield `path` and everything below it in the tree that `save_tree` has stored last."""
        assert self._tree is not None  # noqa: S101  a mistake of the engine
        return cast("TreeRepository", self._repository).list_tree(
            self._tree.snapshot_id, path, recursive=True, stall_seconds=self._context.tuning.stall_seconds
        )

    def _abandon_tree(self) -> None:
        """Give up an attempt to save a tree of files, and use a new run id for the next attempt.

        The abandoned snapshot may already exist. A manifest proves the snapshots with its run id, so with the
        same id it would make that snapshot look like a valid backup.
        """
        self._discard_streams()
        self._tags = replace(self._tags, run=f"{self._tags.run}-2")

    def _save_files(self, walk: Walk) -> None:
        """Save the files as a tree snapshot, which stays unproven until `commit` writes its manifest."""
        tags = replace(self._tags, proof=TREE_PROOF, path=self._path)
        manifest_stream = self._open_manifest()
        self._has_begun = True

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
            raise Unproven(
                "the sections that were proven do not cover what was written",
                hint="report this as a bug of the engine",
                code="proof.gap",
            )
        data_stream = self._open_data()
        data_stream.end()
        context.reporter.emit(Progress("dump", self.position, self.position))
        context.reporter.emit(
            PhaseStarted("proof", "every section is proven; writing the manifest", routine=True)
        )
        self._compare_and_retag(manifest, proof)
        saved_manifest = self._save_manifest(manifest)
        return data_stream.commit(), saved_manifest

    def _prove_tree(self, saved: Saved, manifest: Manifest, proof: DumpProof) -> Saved:
        """Save the manifest of the tree snapshot `saved`, with the tree's size and id, and return it."""
        listed = self._repository.snapshots()
        tree = next((snapshot.tree for snapshot in listed if snapshot.id == saved.snapshot_id), "")
        if not tree:
            raise Unproven(
                f"snapshot {saved.snapshot_id[:8]} is not listed",
                hint=Hint("check the repository: ", Suggestion("check")),
                code="proof.no_snapshot",
            )
        self._context.reporter.emit(Progress("dump", saved.size, saved.size))
        self._context.reporter.emit(
            PhaseStarted("proof", "every file was read; writing the manifest", routine=True)
        )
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
        databases = DumpCatalog(proof.catalog).databases
        initial_tags = self._manifest_tags()
        comparison.conclude(manifest, self._tags.incomplete, proof.may_shrink)
        if comparison.start_over_if_pruned():
            comparison.conclude(manifest, self._tags.incomplete, proof.may_shrink)
        comparison.record_pins()
        self._gaps = gaps_tag(comparison.stored)
        # An empty tag is not recorded for this backup, and stays empty.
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
            self._context.reporter.emit(
                Warned("backup.clock", f"{text}; correct the clock of the machine that made it")
            )

    def _save_manifest(self, manifest: Manifest) -> Saved:
        """Commit the manifest snapshot, and cache the manifest for the comparison of the next backup."""
        manifest = replace(manifest, history=self.comparison.history, configuration=self.configuration)
        encoded = encode_within_limit(manifest)
        stream = self._open_manifest()
        stream.write(encoded)
        stream.end()
        saved = stream.commit()
        if self._cache:
            self._cache.put(saved.snapshot_id, without_configuration(encoded))
        return saved


@dataclass(frozen=True, slots=True)
class SnapshotTreeSink:
    """The `TreeSink` that an engine gets: it saves files through `sink`, tagged with `format`."""

    sink: SnapshotSink
    format: str

    def save(self, paths: Sequence[str], exclude: Sequence[str] = ()) -> None:
        """Let restic save the files at `paths`, except those that match `exclude`."""
        self.sink.save_tree(self.format, paths, exclude)

    def list_saved(self, path: str) -> Iterator[TreeNode]:
        """Yield `path` and everything below it, as `save` has stored it."""
        return self.sink.list_saved_tree(path)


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
