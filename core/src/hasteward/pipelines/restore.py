"""Restore a proven snapshot into a cluster."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, field, replace
from functools import partial

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.events import Event, StepDone, Warned
from hasteward.domain.identity import Identity, describe
from hasteward.domain.manifest import Manifest
from hasteward.domain.plan import Plan
from hasteward.domain.selection import WHOLE, Selection
from hasteward.domain.series import series_of
from hasteward.domain.snapshot import SnapshotEntry, entries, manifest_path
from hasteward.domain.units import duration, some_of
from hasteward.pipelines import elsewhere
from hasteward.pipelines.catalog import LATEST, LATEST_VERIFIED, Choose, manifest_of, require_proven
from hasteward.pipelines.dropped import OLDER
from hasteward.pipelines.extract import choose, extract, is_capture
from hasteward.pipelines.holding import held_on_approval
from hasteward.pipelines.leased import leased_on_approval, sharing_host
from hasteward.pipelines.owner import Owner, identify, succession
from hasteward.pipelines.sections import StoredSections, StoredTree
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext, RestoreOptions, RestoreOutcome
from hasteward.ports.lineage import Lineage
from hasteward.ports.repository import Repository


@dataclass(frozen=True, slots=True)
class RestoreRequest:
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
    request: RestoreRequest,
) -> RestoreResult:
    """Restore `cluster`. The manifest is checked before the plan is approved.

    A capture of a member's files is turned into a dump first, with a plan of its own.
    """
    spec = engine.require(Capability.RESTORE)
    engine.require_features(elsewhere.features_of(request.options), context.options)
    elsewhere.require_consistent(request.options, dropped_tables=engine.info.dropped_tables)
    request = replace(request, command=request.command or f"hasteward restore {cluster.flags}")
    repository.open()
    context = sharing_host(engine, context, cluster)
    named = (*request.options.databases, request.options.rename)
    context = replace(context, databases=tuple(filter(None, named)))
    identity = identify(engine, context, cluster)
    entry, context = _choose_snapshot(engine, context, cluster, repository, request, identity=identity)
    begun = context.clock.monotonic()
    if is_capture(engine, entry):
        extracted = extract(engine, context, cluster, repository, entry)
        if extracted is None:
            return RestoreResult(entry.snapshot.id, RestoreOutcome(planned_only=True), 0.0, dry_run=True)
        entry = extracted
    with contextlib.ExitStack() as stack:
        source = _open_source(engine, context, repository, entry, request, stack=stack)
        context = _approve_after_proof(context, cluster, source, entry, request, identity=identity)
        context = held_on_approval(context, repository, entry.snapshot, stack, agreed=request.agreed)
        context = leased_on_approval(context, cluster, stack, also=context.check_lease)
        try:
            outcome = spec.restore(context=context, cluster=cluster, source=source, options=request.options)
        except InvalidInput as error:
            if error.code == "restore.no_such_file":
                error.hint += _earlier_backup(repository, entry, request.command)
            raise
    seconds = round(context.clock.monotonic() - begun, 3)
    return RestoreResult(entry.snapshot.id, outcome, seconds, outcome.planned_only, entry.manifest_id)


def _earlier_backup(repository: Repository, taken: SnapshotEntry, command: str) -> str:
    """For a hint. A manifest lists no files, so the backup that has a deleted one is not searched for."""
    series = series_of(taken.snapshot), taken.snapshot.path
    for entry in entries(repository.snapshots()):
        snapshot = entry.snapshot
        if (
            entry.proven
            and entry.position < taken.position
            and (series_of(snapshot), snapshot.path) == series
        ):
            return (
                f"; if it was deleted before this backup, try that of {snapshot.time:%Y-%m-%d %H:%M} UTC:"
                f" {command} --snapshot {snapshot.short_id}"
            )
    return ""


def _choose_snapshot(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    request: RestoreRequest,
    *,
    identity: Identity | None,
) -> tuple[SnapshotEntry, EngineContext]:
    """The snapshot, and a context that refuses it if it may be of another cluster."""
    command, options, lineage = request.command, request.options, request.lineage
    by_id = request.snapshot not in {LATEST, LATEST_VERIFIED}
    owner: Owner | None = None
    chosen: Choose | None = None
    if options.from_cluster:
        elsewhere.require_backups(entries(repository.snapshots()), options.from_cluster)
        chosen = partial(elsewhere.newest_of_one, command)
    elif identity is not None:
        origin = lineage.origin(identity.identifiers) if lineage else {}
        owner = Owner(cluster, identity, options.force, command, origin)
        chosen = partial(owner.choose, context)
    older: list[str] = []

    def tell(event: Event) -> None:
        reporter.emit(event)
        if isinstance(event, Warned) and event.code == OLDER:
            older.append(event.text)

    reporter, approve = context.reporter, context.approve
    # whoever confirms the plan must see it, too
    context = replace(context, approve=lambda plan: approve(replace(plan, notes=(*plan.notes, *older))))
    entry = choose(
        engine,
        repository,
        request.snapshot,
        engine.layout(context.options),
        cluster=options.from_cluster or cluster,
        instance=options.instance,
        selected=request.selection,
        chosen=chosen,
        tell=tell,
        now=context.clock.now(),
        databases=options.databases,
        table=options.table,
    )
    if entry.predecessor and not by_id:
        # also with --force, which is given for other reasons, too
        raise Refused(
            succession(entry.snapshot, entry.predecessor),
            hint=f"for the data of the earlier cluster: {command} --snapshot {entry.predecessor.short_id};"
            f" for that of the new one: {command} --snapshot {entry.snapshot.short_id}",
            code="snapshot.successor",
        )
    if owner is None:
        return entry, context
    if lineage and not options.only_adds:
        context = owner.recording_origin(context, entry.snapshot, lineage)
    if by_id:
        owner.tell(context, entry.snapshot)
        return entry, context
    return entry, owner.require_identity(context, entry.snapshot)


def _approve_after_proof(
    context: EngineContext,
    cluster: ClusterRef,
    source: StoredSections,
    entry: SnapshotEntry,
    request: RestoreRequest,
    *,
    identity: Identity | None,
) -> EngineContext:
    """A context whose `approve` first checks the manifest, and adds to the plan what only core knows."""

    def approve(plan: Plan) -> bool:
        emptied = elsewhere.emptied(source.manifest, request.options)
        if emptied and not (identity and identity.empty):
            lost = f"the rows of {some_of(emptied)}"
            if not request.options.force:
                raise Refused(
                    f"snapshot {entry.snapshot.short_id} leaves out {lost}, and would replace them with none",
                    hint=f"{request.command} --snapshot {entry.snapshot.short_id} --force",
                    code="restore.empties",
                )
            plan = replace(plan, gives_up=(*plan.gives_up, f"{lost}, which are not in the backup"))
        notes = [*plan.notes, *elsewhere.notes(entry.snapshot, cluster, request.options)]
        if entry.forecast is not None and not request.options.table:
            expected = f"{duration(entry.forecast)} for the whole backup"
            notes.append(f"expected duration: {expected}, estimated from hasteward verify")
        # the identifiers tell the cluster from a successor of the same name
        identifiers = describe(identity.identifiers) if identity else ""
        about = (str(cluster), identifiers, entry.snapshot.id, repr(request.options))
        return context.approve(replace(plan, notes=tuple(notes), about=about))

    return replace(context, approve=approve)


def _open_source(
    engine: Engine,
    context: EngineContext,
    repository: Repository,
    entry: SnapshotEntry,
    request: RestoreRequest,
    *,
    stack: contextlib.ExitStack,
) -> StoredSections:
    """The snapshot's data. restic needs as long to open the repository as the engine for its gates, so the
    manifest is requested now. So is the data, if no confirmation is needed. Nothing is done with it before
    the gates.
    """
    snapshot, chunks = entry.snapshot, None
    require_proven(entry)
    if entry.manifest is None:
        repository.prefetch("read_small", entry.manifest_id, manifest_path(snapshot.path))
    if request.agreed and not snapshot.is_tree:
        stall = context.tuning.stall_seconds
        chunks = stack.enter_context(repository.read(snapshot.id, snapshot.path, stall_seconds=stall))

    def manifest() -> Manifest:
        found, layout = manifest_of(repository, entry), engine.layout(context.options)
        if not layout.reads(found.format):
            raise Refused(
                f"snapshot {snapshot.short_id} has format {found.format};"
                f" engine {engine.info.name} restores {layout.format}",
                hint="hasteward get backups   # select one of this engine with --snapshot ID",
                code="snapshot.format",
            )
        elsewhere.require_held(found, request.options.databases, request.options.table)
        context.reporter.emit(
            StepDone("repository", f"snapshot {snapshot.short_id} of {found.started} is proven")
        )
        return found

    source = StoredTree if snapshot.is_tree else StoredSections
    return source(context, repository, snapshot, manifest, chunks)
