"""Restore a proven snapshot into a cluster: choose, gates, plan, confirm, lock, act."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import pairwise

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.events import Event, StepDone, Warned
from hasteward.domain.gaps import SHRUNK, BackupGap
from hasteward.domain.history import by_series
from hasteward.domain.identity import Identity, describe
from hasteward.domain.manifest import Manifest
from hasteward.domain.plan import Plan
from hasteward.domain.selection import WHOLE, Selection
from hasteward.domain.shrink import has_collapsed
from hasteward.domain.skipped import OBJECT_FAILED
from hasteward.domain.snapshot import SnapshotEntry, entries, manifest_path
from hasteward.domain.units import duration, size, some_of
from hasteward.pipelines import elsewhere
from hasteward.pipelines.approval import guarded, sharing_host
from hasteward.pipelines.catalog import LATEST, LATEST_VERIFIED, Choose
from hasteward.pipelines.dropped import OLDER
from hasteward.pipelines.existing_table import ways_forward
from hasteward.pipelines.extract import choose, extract, is_capture
from hasteward.pipelines.holding import snapshot_hold
from hasteward.pipelines.manifests import manifest_of, require_format, require_proven
from hasteward.pipelines.owner import Owner, identify, succession
from hasteward.pipelines.sections import StoredSections, StoredTree
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext, RestoreOptions, RestoreOutcome
from hasteward.ports.lineage import Lineage
from hasteward.ports.repository import Repository


@dataclass(frozen=True, slots=True)
class RestoreParameters:
    """`snapshot` is an id, ``latest`` or ``latest-verified``. `options.instance` selects the capture of that
    member.

    `agreed` is True if the plan needs no confirmation. `command` is the user's command, for hints. `lineage`
    records which cluster the data came from. `selection` is what the cluster's backups are known to hold.
    """

    snapshot: str = LATEST
    options: RestoreOptions = field(default_factory=RestoreOptions)
    agreed: bool = False
    command: str = ""
    lineage: Lineage | None = None
    selection: Selection = WHOLE


@dataclass(frozen=True, slots=True)
class RestoreResult:
    """The result of a restore, and the ids of the snapshot that was used and of its manifest."""

    snapshot: str
    outcome: RestoreOutcome
    seconds: float
    dry_run: bool = False
    manifest: str = ""


def restore(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    request: RestoreParameters,
) -> RestoreResult:
    """Restore `cluster`. The engine's hook checks its own gates and drafts the plan; steps 2 to 5 run when it
    asks for approval, before it changes anything.
    """
    spec = engine.require(Capability.RESTORE)
    engine.require_features(elsewhere.features_of(request.options), context.options)
    elsewhere.require_consistent(request.options, dropped_tables=engine.info.dropped_tables)
    request = replace(request, command=request.command or f"hasteward restore {cluster.flags}")
    repository.open()
    context = sharing_host(engine, context, cluster)
    named = (*request.options.databases, request.options.rename)
    copies_database = bool(request.options.rename) and not request.options.table
    share = replace(context.share, claims=copies_database)
    context = replace(context, databases=tuple(filter(None, named)), share=share)
    run = _Restore(engine, context, cluster, repository, request, identify(engine, context, cluster))

    # 1. choose
    chosen = run.choose()
    begun = context.clock.monotonic()
    entry = run.dump_of(chosen)
    if entry is None:
        return RestoreResult(chosen.snapshot.id, RestoreOutcome(planned_only=True), 0.0, dry_run=True)
    with run.opened(entry) as source:

        def confirm(plan: Plan) -> bool:
            # 2. gates
            manifest = source.manifest  # reading it checks it
            lost = run.require_rows(entry, manifest)
            run.require_identity(chosen)
            if request.options.may_replace_table and plan.gives_up:
                run.require_own_backup(chosen)
            # 3. plan
            plan = run.completed(plan, entry, lost)
            # 4. confirm
            if confirmed := context.approve(plan):
                run.record_origin(chosen)
            return confirmed

        # 5. lock, as soon as `confirm` has returned True
        hold = snapshot_hold(repository, entry.snapshot, early=request.agreed)
        with guarded(context, confirm=confirm, hold=hold, lock=cluster) as leased:
            # 6. act
            try:
                outcome = spec.restore(
                    context=leased, cluster=cluster, source=source, options=request.options
                )
            except HastewardError as error:
                run.add_next_command(error, entry)
                raise
    seconds = round(context.clock.monotonic() - begun, 3)
    return RestoreResult(entry.snapshot.id, outcome, seconds, outcome.planned_only, entry.manifest_id)


@dataclass(slots=True)
class _Restore:
    """The steps of one restore, in their order."""

    engine: Engine
    context: EngineContext
    cluster: ClusterRef
    repository: Repository
    request: RestoreParameters
    identity: Identity | None
    #: set by `choose` if the snapshot is to be the target's own, and the engine identifies clusters
    owner: Owner | None = None
    #: why ``latest`` is not the newest backup; whoever confirms a plan must see it, too
    older: tuple[str, ...] = ()

    @property
    def by_id(self) -> bool:
        return self.request.snapshot not in {LATEST, LATEST_VERIFIED}

    def choose(self) -> SnapshotEntry:
        """The snapshot that the request means."""
        context, request = self.context, self.request
        command, options = request.command, request.options
        chosen: Choose | None = None
        if options.from_cluster:
            elsewhere.require_backups(entries(self.repository.snapshots()), options.from_cluster)
            chosen = partial(elsewhere.newest_of_one, command)
        elif self.identity is not None:
            origin = request.lineage.origin(self.identity.identifiers) if request.lineage else {}
            self.owner = Owner(self.cluster, self.identity, options.force, command, origin)
            chosen = partial(self.owner.choose, context)

        def tell(event: Event) -> None:
            context.reporter.emit(event)
            if isinstance(event, Warned) and event.code == OLDER:
                self.older += (event.text,)

        entry = choose(
            self.engine,
            self.repository,
            request.snapshot,
            self.engine.layout(context.options),
            cluster=options.from_cluster or self.cluster,
            instance=options.instance,
            selected=request.selection,
            chosen=chosen,
            tell=tell,
            now=context.clock.now(),
            databases=options.databases,
            table=options.table,
        )
        if entry.predecessor and not self.by_id:
            # also with --force, which is given for other reasons, too
            raise Refused(
                succession(entry.snapshot, entry.predecessor),
                hint=f"for the data of the earlier cluster: {command} --snapshot"
                f" {entry.predecessor.short_id}; for that of the new one: {command} --snapshot"
                f" {entry.snapshot.short_id}",
                code="snapshot.successor",
            )
        if not self.by_id:
            self._check_size(entry)
        elif self.owner:
            self.owner.tell(context, entry.snapshot)
        return entry

    def _check_size(self, entry: SnapshotEntry) -> None:
        """A new host may have been backed up before its restore, and not all data has identifiers that show
        it. The name of the host does, but not that of a pod, which differs for each backup.
        """
        gap = next((gap for gap in entry.gaps if gap.code == SHRUNK and not gap.accepted), None)
        before, text = (gap.last_without, gap.text) if gap else self._unseen_collapse(entry)
        if not before:
            return
        newest, command = entry.snapshot, f"{self.request.command} --snapshot"
        earlier = f"for the data as it was before: {command} {before[:8]}"
        hosts = {snapshot.id: snapshot.tags.host for snapshot in self.repository.snapshots()}
        moved = hosts.get(before, "") not in {"", newest.tags.host}
        if moved and self.context.via is not None and not newest.identifiers:
            raise Refused(
                f"the newest backup, {newest.short_id}, is of a new host, and {text}",
                hint=f"{earlier}; for that of the new host: {command} {newest.short_id}",
                code="snapshot.successor",
            )
        self.context.reporter.emit(Warned("snapshot.shrunk", f"{text}; {earlier}"))

    def _unseen_collapse(self, entry: SnapshotEntry) -> tuple[str, str]:
        """The first backup in a new repository has nothing to be compared with, but its copy has. Returns the
        id of the last backup before the collapse, and a text.
        """
        newest, now = entry.snapshot, entry.snapshot.size
        if not newest.copied or now is None:
            return "", ""
        series = (
            other
            for other in entries(self.repository.snapshots())
            if other.proven and not other.snapshot.is_recovered and other.position <= entry.position
            if (other.snapshot.path, other.snapshot.tags.selection) == (newest.path, newest.tags.selection)
        )
        for newer, older in pairwise(series):
            if any(gap.code == SHRUNK for gap in newer.gaps):
                break
            usual = older.snapshot.size or 0
            if has_collapsed(max(now, newer.snapshot.size or 0), usual):
                return older.snapshot.id, f"the backup has shrunk to {size(now)}, from {size(usual)}"
        return "", ""

    def dump_of(self, chosen: SnapshotEntry) -> SnapshotEntry | None:
        """Captured files are turned into a dump, with a plan of its own; None if that is not approved."""
        if not is_capture(self.engine, chosen):
            return chosen

        def confirm(plan: Plan) -> bool:
            self.require_identity(chosen)
            return self.context.approve(replace(plan, notes=(*plan.notes, *self.older)))

        return extract(self.engine, self.context, self.cluster, self.repository, chosen, confirm=confirm)

    @contextmanager
    def opened(self, entry: SnapshotEntry) -> Iterator[StoredSections]:
        """The snapshot's data. restic needs as long to open the repository as the engine for its gates, so
        the manifest is requested now. So is the data, if no confirmation is needed. Nothing is done with it
        before the gates.
        """
        repository, snapshot = self.repository, entry.snapshot
        require_proven(entry)
        if entry.manifest is None:
            repository.prefetch("read_small", entry.manifest_id, manifest_path(snapshot.path))
        with ExitStack() as stack:
            chunks = None
            if self.request.agreed and not snapshot.is_tree:
                stall = self.context.tuning.stall_seconds
                chunks = stack.enter_context(repository.read(snapshot.id, snapshot.path, stall_seconds=stall))
            source = StoredTree if snapshot.is_tree else StoredSections
            yield source(self.context, repository, snapshot, partial(self._checked_manifest, entry), chunks)

    def _checked_manifest(self, entry: SnapshotEntry) -> Manifest:
        manifest, snapshot = manifest_of(self.repository, entry), entry.snapshot
        require_format(snapshot, manifest, self.engine.info.name, self.engine.layout(self.context.options))
        elsewhere.require_held(manifest, self.request.options.databases, self.request.options.table)
        text = f"snapshot {snapshot.short_id} of {manifest.dated} is proven"
        self.context.reporter.emit(StepDone("repository", text))
        return manifest

    def require_rows(self, entry: SnapshotEntry, manifest: Manifest) -> tuple[str, ...]:
        """Refuse to empty tables whose rows are not in the backup. Returns what ``--force`` gives up."""
        emptied = elsewhere.emptied(manifest, self.request.options)
        if not emptied or (self.identity and self.identity.empty):
            return ()
        lost = f"the rows of {some_of(emptied)}"
        if not self.request.options.force:
            raise Refused(
                f"snapshot {entry.snapshot.short_id} leaves out {lost}, and would replace them with none",
                hint=f"{self.request.command} --snapshot {entry.snapshot.short_id} --force",
                code="restore.empties",
            )
        return (f"{lost}, which are not in the backup",)

    def require_identity(self, chosen: SnapshotEntry) -> None:
        """It comes after the engine's own gates, which usually know why the cluster does not answer."""
        if self.owner and not self.by_id:
            self.owner.require_identity(chosen.snapshot)

    def require_own_backup(self, chosen: SnapshotEntry) -> None:
        """Replacing a table always needs --force, so the flag does not say that a namesake's rows will do."""
        if self.owner and not self.by_id:
            self.owner.require_own(chosen)

    def completed(self, plan: Plan, entry: SnapshotEntry, lost: tuple[str, ...]) -> Plan:
        """The engine's plan with what only core knows."""
        options = self.request.options
        notes = [
            *plan.notes,
            *elsewhere.notes(entry.snapshot, self.cluster, options),
            *map(_gap_note, entry.gaps),
        ]
        undecided = not (options.original_is_gone or options.only_adds)
        if undecided and self.owner and self.owner.is_foreign(entry.snapshot):
            notes.append(
                "events and jobs in this backup will run here; if the server that it is of still runs,"
                f" restore a copy with --from-cluster {entry.snapshot.cluster}"
            )
        if entry.forecast is not None and not options.table:
            expected = f"{duration(entry.forecast)} for the whole backup"
            notes.append(f"expected duration: {expected}, estimated from hasteward verify")
        # the identifiers tell the cluster from a successor of the same name
        identifiers = describe(self.identity.identifiers) if self.identity else ""
        about = (str(self.cluster), identifiers, entry.snapshot.id, repr(options), *skip_marker(options))
        return replace(plan, gives_up=(*plan.gives_up, *lost), notes=(*notes, *self.older), about=about)

    def add_next_command(self, error: HastewardError, entry: SnapshotEntry) -> None:
        """Complete the hint of an engine, which does not know the user's command."""
        command, short_id = self.request.command, entry.snapshot.short_id
        if error.code == "restore.no_such_table":
            database = shlex.join(self.request.options.databases)
            error.hint += f"\nhasteward ls --snapshot {short_id} --database {database}"
        elif error.code == "restore.no_such_file":
            error.hint += _earlier_backup(self.repository, entry, command)
        elif error.is_of_existing_table:
            error.hint = ways_forward(self.engine, self.request.options, command, snapshot=short_id)
        elif error.is_forcible:
            purpose = "to go on without it" if error.code == OBJECT_FAILED else "to go on anyway"
            error.add_hint(f"{purpose}: {command} --snapshot {short_id} {error.forcing_flag}")

    def record_origin(self, chosen: SnapshotEntry) -> None:
        if self.owner and self.request.lineage and not self.request.options.only_adds:
            self.owner.record_origin(chosen.snapshot, self.request.lineage)


def skip_marker(options: RestoreOptions) -> tuple[str, ...]:
    """For `Plan.about`: the token of an exact restore must not confirm one that skips objects."""
    return ("skip-broken",) if options.skip_broken else ()


def _gap_note(gap: BackupGap) -> str:
    text = f"this backup has {'an accepted' if gap.accepted else 'a'} gap: {gap.text}"
    if gap.last_without_time:
        text += f"; the last one without it is of {gap.last_without_time:%Y-%m-%d %H:%M} UTC"
        text += f" (--snapshot {gap.last_without[:8]})"
    return text


def _earlier_backup(repository: Repository, taken: SnapshotEntry, command: str) -> str:
    """For a hint. A manifest lists no files, so the backup that has a deleted one is not searched for."""
    proven = [entry for entry in entries(repository.snapshots()) if entry.proven]
    for series in by_series(proven):
        for newer, older in pairwise(series):
            if newer.snapshot.id != taken.snapshot.id:
                continue
            snapshot = older.snapshot
            return (
                f"; if it was deleted before this backup, try that of {snapshot.time:%Y-%m-%d %H:%M} UTC:"
                f" {command} --snapshot {snapshot.short_id}"
            )
    return ""
