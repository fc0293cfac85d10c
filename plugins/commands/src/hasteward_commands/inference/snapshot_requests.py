"""Snapshot lookups for the command line. They are requests, so that they can run where a PVC is mounted."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hasteward.domain.errors import RunFailed, Unproven
from hasteward.domain.recovery.named import snapshot_by_id
from hasteward.domain.snapshots.listing import Snapshot, entries
from hasteward.pipelines.snapshots.catalog import with_selection
from hasteward.pipelines.snapshots.manifests import read_manifest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest


@dataclass(frozen=True, slots=True)
class ListSnapshots:
    """List the snapshots that hold data."""

    repository: RepositoryRequest

    def perform(self, run: Execution) -> list[Snapshot]:
        """Return the restorable snapshots, then the damaged or unproven snapshots, each newest first."""
        listed = entries(run.repository(self.repository).snapshots(), run.clock.now())
        return [entry.snapshot for entry in sorted(listed, key=lambda item: item.damaged or not item.proven)]


@dataclass(frozen=True, slots=True)
class FindSnapshot:
    """Find the snapshot whose id begins with `reference`."""

    repository: RepositoryRequest
    reference: str

    def perform(self, run: Execution) -> tuple[Snapshot, str]:
        """Return the snapshot with its selection, and the member or host it was taken from ("" if
        unknown).
        """
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        repository.open()
        entry = snapshot_by_id(entries(repository.snapshots()), self.reference)
        member = ""
        if not entry.proven:
            return entry.snapshot, member
        if engine := run.plugins.engines.get(entry.snapshot.tags.engine):
            entry = with_selection(repository, entry, engine.info.selections)
            with suppress(RunFailed, Unproven):  # the command itself reports a damaged manifest
                member = read_manifest(repository, entry).member
        return entry.snapshot, member
