"""Restore a proven snapshot into a cluster."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, field, replace
from functools import partial

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.events import StepDone
from hasteward.domain.manifest import Manifest
from hasteward.domain.plan import Plan
from hasteward.domain.snapshot import SnapshotEntry, manifest_path
from hasteward.domain.units import duration
from hasteward.pipelines.catalog import LATEST, LATEST_VERIFIED, manifest_of, require_proven
from hasteward.pipelines.extract import choose, extract, is_capture
from hasteward.pipelines.leased import leased_on_approval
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
    records which cluster the data came from.
    """

    snapshot: str = LATEST
    options: RestoreOptions = field(default_factory=RestoreOptions)
    agreed: bool = False
    command: str = ""
    lineage: Lineage | None = None


@dataclass(frozen=True, slots=True)
class RestoreResult:
    """The result of a restore, and the snapshot that was used."""

    snapshot: str
    outcome: RestoreOutcome
    seconds: float
    dry_run: bool = False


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
    repository.open()
    entry, context = _choose_snapshot(engine, context, cluster, repository, request)
    begun = context.clock.monotonic()
    if is_capture(engine, entry):
        extracted = extract(engine, context, cluster, repository, entry)
        if extracted is None:
            return RestoreResult(entry.snapshot.id, RestoreOutcome(planned_only=True), 0.0, dry_run=True)
        entry = extracted
    with contextlib.ExitStack() as stack:
        source = _open_source(engine, context, repository, entry, agreed=request.agreed, stack=stack)
        context = leased_on_approval(_approve_after_proof(context, source, entry), cluster, stack)
        outcome = spec.restore(context=context, cluster=cluster, source=source, options=request.options)
    seconds = round(context.clock.monotonic() - begun, 3)
    return RestoreResult(entry.snapshot.id, outcome, seconds, dry_run=outcome.planned_only)


def _choose_snapshot(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    request: RestoreRequest,
) -> tuple[SnapshotEntry, EngineContext]:
    """The snapshot, and a context that refuses it if it may be of another cluster."""
    again = f"hasteward restore -e {cluster.engine} -c {cluster.name} -n {cluster.namespace}"
    command = request.command or again
    by_id = request.snapshot not in {LATEST, LATEST_VERIFIED}
    identity, lineage = identify(engine, context, cluster), request.lineage
    owner = None
    if identity is not None:
        origin = lineage.origin(identity.identifiers) if lineage else {}
        owner = Owner(cluster, identity, request.options.force, command, origin)
    entry = choose(
        engine,
        repository,
        request.snapshot,
        engine.layout(context.options),
        cluster=cluster,
        instance=request.options.instance,
        chosen=partial(owner.choose, context) if owner else None,
        tell=context.reporter.emit,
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
    if lineage:
        context = owner.recording_origin(context, entry.snapshot, lineage)
    if by_id:
        owner.tell(context, entry.snapshot)
        return entry, context
    return entry, owner.require_identity(context, entry.snapshot)


def _approve_after_proof(
    context: EngineContext, source: StoredSections, entry: SnapshotEntry
) -> EngineContext:
    """A context whose `approve` first checks the manifest, and adds the expected duration to the plan."""

    def approve(plan: Plan) -> bool:
        _ = source.manifest
        if entry.forecast is None:
            return context.approve(plan)
        text = f"expected duration: {duration(entry.forecast)}, as measured by hasteward verify"
        return context.approve(replace(plan, notes=(*plan.notes, text)))

    return replace(context, approve=approve)


def _open_source(
    engine: Engine,
    context: EngineContext,
    repository: Repository,
    entry: SnapshotEntry,
    *,
    agreed: bool,
    stack: contextlib.ExitStack,
) -> StoredSections:
    """The snapshot's data. restic needs as long to open the repository as the engine for its gates, so the
    manifest is requested now. So is the data, if no confirmation is needed. Nothing is done with it before
    the gates.
    """
    snapshot, chunks = entry.snapshot, None
    require_proven(entry)
    repository.prefetch("read_small", entry.manifest_id, manifest_path(snapshot.path))
    if agreed and not snapshot.is_tree:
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
        context.reporter.emit(
            StepDone("repository", f"snapshot {snapshot.short_id} of {found.started} is proven")
        )
        return found

    source = StoredTree if snapshot.is_tree else StoredSections
    return source(context, repository, snapshot, manifest, chunks)
