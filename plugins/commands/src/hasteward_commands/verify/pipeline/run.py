"""Verify a backup: restore it into a scratch server, dump that, and compare the two dumps.

This tests the engine's own restore and dump. Both dumps are compared object by object while they are
streamed. The verdict is stored as a small snapshot next to the data. The source cluster is not contacted.

A restore test has three outcomes: verified, differs, or could not be tried. The last raises `Untried` and
stores no verdict. Every failure means that, unless the stored bytes or their content are shown to be wrong.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from itertools import takewhile

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.events import Warned
from hasteward.domain.recovery.request import LATEST
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.pipelines.common.approval import guarded
from hasteward.pipelines.snapshots.catalog import find_snapshot, holdings_of
from hasteward.pipelines.snapshots.dump_choice import dump_filter
from hasteward.pipelines.snapshots.gap_notes import warnings_about_lacking_data
from hasteward.pipelines.snapshots.hold import snapshot_hold
from hasteward.pipelines.snapshots.manifests import read_manifest, require_format
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward.ports.repository import LockPurpose, Repository
from hasteward_commands.verify.pipeline.scratch_restore import RestoreTestRun
from hasteward_commands.verify.pipeline.verdict import VerdictWriter, VerifyResult
from hasteward_kit.scratch.port import DrillOptions


@dataclass(frozen=True, slots=True)
class VerifyParameters:
    """Which snapshot to verify, and how.

    `snapshot` is as for a restore. `instance` selects the diverged dump of that member. `selection` is what
    ``latest`` should hold. With `early`, restic locks the repository while the manifest is read, and begins
    to read the data while the server starts, which a dry run must not do.
    """

    snapshot: str = LATEST
    instance: int | None = None
    options: DrillOptions = field(default_factory=DrillOptions)
    selection: Selection = WHOLE
    early: bool = False


def verify(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    request: VerifyParameters,
) -> VerifyResult:
    """Restore a snapshot into a scratch server, compare, and store the verdict."""
    begun = context.clock.monotonic()
    engine.require(Capability.DRILL)
    repository.open()
    layout = engine.layout(context.options)
    wanted = dump_filter(layout, cluster, request.instance, request.selection)
    warn = context.reporter.emit
    holdings = holdings_of(repository.snapshots(), context.clock.now())
    entry = find_snapshot(
        repository,
        request.snapshot,
        wanted,
        selections=engine.info.selections,
        tell=warn,
        holdings=holdings,
    )
    untried = _newer_unverified(holdings.entries, entry) if request.snapshot == LATEST else []
    for newer in untried:
        text = f"a newer backup of {', '.join(newer.selection) or 'the whole cluster'} was not tested"
        warn(Warned("verify.other_series", f"{text}; --snapshot {newer.short_id} tries it"))
    hold = snapshot_hold(repository, entry.snapshot, early=request.early, purpose=LockPurpose.READ)
    with guarded(context, hold=hold) as guarded_context, ExitStack() as stack:
        manifest = read_manifest(repository, entry)
        require_format(entry.snapshot, manifest, engine.info.name, layout)
        for warning in warnings_about_lacking_data(entry, manifest):
            warn(warning)
        writer = VerdictWriter(context, repository, entry, stack)
        test = RestoreTestRun(engine, guarded_context, cluster, repository, entry, manifest, writer)
        result = test.run(request.options, early=request.early)
        seconds = round(context.clock.monotonic() - begun, 3)
        return replace(result, seconds=seconds, verdict=writer.commit())


def _newer_unverified(listed: Sequence[SnapshotEntry], taken: SnapshotEntry) -> list[Snapshot]:
    """Return the newest backup of each other selection, if it is newer than `taken` and has no verdict.

    A selection is the set of data that a backup holds. ``verify`` tests only `taken`, and warns that these
    backups stay untested. `listed` is newest first.
    """
    own = taken.snapshot
    same_path = SnapshotFilter(own.tags.engine, type=own.tags.type, path=own.path)
    newer = list(takewhile(lambda entry: entry.snapshot.id != own.id, listed))
    proven = (entry for entry in reversed(newer) if entry.proven and same_path.matches(entry.snapshot))
    newest_by_selection = {entry.snapshot.tags.selection: entry for entry in proven}
    newest_by_selection.pop(own.tags.selection, None)
    return [entry.snapshot for entry in newest_by_selection.values() if entry.verdict is None]
