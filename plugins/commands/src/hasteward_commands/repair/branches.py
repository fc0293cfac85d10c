"""Find the snapshots of the branches that a repair has given up, for ``hasteward diff --rows``."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.snapshots.dump_catalog import DumpCatalog
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter, SnapshotType, newest_proven
from hasteward.pipelines.repair.run import RepairResult
from hasteward.pipelines.snapshots.catalog import list_backups
from hasteward.pipelines.snapshots.dump_choice import dump_and_capture_filters, is_capture
from hasteward.pipelines.snapshots.manifests import read_manifest
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward.ports.repository import Repository


@dataclass(frozen=True, slots=True)
class SavedBranch:
    """The data that a member had. `snapshot` is "" if this run could not look into the repository.

    `is_damaged` means that the snapshot holds files on which no server can start.
    """

    member: str
    ordinal: int
    snapshot: str
    is_damaged: bool = False


def saved_branches(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository | None,
    result: RepairResult,
) -> list[SavedBranch]:
    """Return the snapshots of the data that the repair has given up, to suggest ``diff --rows`` on them.

    Snapshots of an interrupted run that this repair has finished count too. The result is empty if the engine
    cannot compare rows.
    """
    members = _captured_members(result)
    if not members or not engine.compares_rows(context.options):
        return []
    saved = _saved_since(repository, result.settled_job or context.run.job)
    branches = []
    for member, ordinal in members.items():
        if saved is None or repository is None:
            branches.append(SavedBranch(member, ordinal, snapshot=""))
            continue
        wanted = dump_and_capture_filters(engine, engine.layout(context.options), cluster, ordinal)
        entry = newest_proven(saved, *wanted)
        if entry is not None:
            is_damaged = is_capture(engine, entry) and _has_doubt(repository, entry)
            branches.append(SavedBranch(member, ordinal, entry.snapshot.id, is_damaged))
    return branches


def _has_doubt(repository: Repository, capture: SnapshotEntry) -> bool:
    """Return whether the capture's manifest says why no server may start on its files."""
    try:
        return DumpCatalog(read_manifest(repository, capture).catalog).has_doubt
    except HastewardError:
        return False  # the repair has succeeded, and must not fail for a hint


def _captured_members(result: RepairResult) -> dict[str, int]:
    """Return the members whose data the repair has saved and then given up, as ordinals by name.

    A target's `capture` says that its own files were saved. Its `captures` names other members whose files
    were saved.
    """
    targets = (*result.finished, *result.treated)
    # A member that is promoted or starts the cluster may be captured too, but its data stays.
    overwritten = [target for target in targets if target.capture and target.remediation.overwrites]
    members = {target.member: target.ordinal for target in overwritten}
    # These members lose their data because a target is promoted or starts the cluster. Only the reports have
    # their ordinals.
    overruled: set[str] = set()
    for target in targets:
        overruled.update(target.captures)
    reports = [report for report in (result.before, result.after) if report is not None]
    for report in reports:
        for assessment in report.assessments:
            if assessment.member in overruled and assessment.ordinal is not None:
                members[assessment.member] = assessment.ordinal
    return members


def _saved_since(repository: Repository | None, job: str) -> list[SnapshotEntry] | None:
    """Return the diverged snapshots of `job` and of later jobs, or None if the repository cannot be read.

    Job tags sort by time. An older snapshot of the same member would be of another branch.
    """
    if repository is None:
        return None
    try:
        repository.open()
        diverged = list_backups(repository, SnapshotFilter(type=SnapshotType.DIVERGED))
    except HastewardError:
        return None  # the repair has succeeded, and must not fail for a hint
    return [entry for entry in diverged if entry.snapshot.tags.job >= job]
